//! A mirror's connection to one of its two clusters. Each failure becomes a condition of the standby.

use super::{CHANGES_LOST, Condition, Outcome, condition};
use crate::limits::MIRROR_SILENCE_MAX;
use std::io::{self, ErrorKind};
use strata_client::{
    Result,
    connection::Connection,
    endpoint::Endpoint,
    wire::{Reply, Request},
};
use strata_kv::format::mirror::{NEXT, NO_PAGE, ShardStatus};

/// One of the two clusters.
pub struct Cluster<'a> {
    /// Read for each connection, since passwords and certificates are rotated.
    endpoint: &'a (dyn Fn() -> Result<Endpoint> + Sync),
    /// The beginning of the reasons that blame it.
    side: &'static str,
    connection: Option<(Endpoint, Connection)>,
    /// Whether the node of that connection knows `MIRROR READ NEXT`.
    reads_ahead: bool,
}

impl<'a> Cluster<'a> {
    pub fn new(endpoint: &'a (dyn Fn() -> Result<Endpoint> + Sync), side: &'static str) -> Cluster<'a> {
        Cluster { endpoint, side, connection: None, reads_ahead: false }
    }

    /// Connects, unless it is connected, and finds out whether the node lets a mirror read ahead.
    pub fn connect_for_pages(&mut self) -> Outcome<()> {
        if self.connection.is_none() {
            let (endpoint, mut connection) = self.connect()?;
            let reply = connection.call(&Request::new("MIRROR READ").words(NEXT)).map_err(|error| self.broken(&endpoint, &error))?;
            (self.connection, self.reads_ahead) = (Some((endpoint, connection)), reply.error() == Some(NO_PAGE.text()));
        }
        Ok(())
    }

    /// Gives its connection away, if it can read ahead. The next call then opens another.
    pub fn take_for_reading_ahead(&mut self) -> Option<Connection> {
        self.connection.take_if(|_| self.reads_ahead).map(|(_, connection)| connection)
    }

    pub fn disconnect(&mut self) {
        self.connection = None;
    }

    pub fn status(&mut self) -> Outcome<Vec<ShardStatus>> {
        let replies = self.call(&[Request::new("MIRROR STATUS")])?;
        let shards = replies.iter().flat_map(Reply::items).map(|shard| ShardStatus::decode(shard.field(ShardStatus::FIELD)?.bytes()?));
        let mut shards: Vec<_> = shards.collect::<Option<_>>().ok_or_else(|| self.unreadable())?;
        shards.sort_by_key(|shard| shard.slots);
        if !strata_base::SlotRange::cover_all(shards.iter().map(|shard| shard.slots.served())) {
            return Err(condition(
                "Incompatible",
                format!("the {} names only some of its shards: use its port for plain clients", self.side.to_lowercase()),
            ));
        }
        Ok(shards)
    }

    pub fn unreadable(&self) -> Condition {
        condition(
            "Incompatible",
            format!("the {}'s reply does not decode: use the same release in both clusters", self.side.to_lowercase()),
        )
    }

    /// The replies. A batch that a shard is past is no failure: the next pass finds its position.
    pub fn call(&mut self, requests: &[Request]) -> Outcome<Vec<Reply>> {
        let was_open = self.connection.is_some();
        let (endpoint, mut connection) = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let mut replies = Vec::new();
        match connection.pipeline(requests, &mut replies, u64::MAX) {
            // A server may close an idle connection. Every request of a mirror can be repeated.
            Err(error) if was_open && !matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::WouldBlock) => return self.call(requests),
            sent => sent.map_err(|error| self.broken(&endpoint, &error))?,
        };
        let Some(refusal) = replies.iter().find(|reply| reply.code().is_some_and(|code| code != "MIRRORPOSITION")) else {
            self.connection = Some((endpoint, connection));
            return Ok(replies);
        };
        // The next connection may reach a healthier node.
        let reason = match refusal.code() {
            Some("CHANGESLOST") => CHANGES_LOST.to_owned(),
            Some("CHANGESOFF") => "ChangesOff".to_owned(),
            Some("MIRRORDIVERGED") => "Diverged".to_owned(),
            Some("NOPERM" | "NOAUTH") => format!("{}AccessDenied", self.side),
            _ if refusal.is_temporary() => format!("{}Unavailable", self.side),
            _ => "Incompatible".to_owned(),
        };
        Err(condition(&reason, format!("{endpoint} answers: {}", refusal.error().unwrap_or_default())))
    }

    fn connect(&self) -> Outcome<(Endpoint, Connection)> {
        let mut endpoint = (self.endpoint)().map_err(|error| condition(&format!("{}AccessDenied", self.side), error))?;
        if endpoint.user.is_some() {
            // Without a login, it would get the default table.
            endpoint.password.get_or_insert_default();
        }
        let opened = Connection::open(&endpoint).and_then(|connection| connection.set_patience(MIRROR_SILENCE_MAX).map(|()| connection));
        opened.map_err(|error| self.broken(&endpoint, &error)).map(|connection| (endpoint, connection))
    }

    /// The message names no flag, since it is read in the status of a KVCluster.
    fn broken(&self, endpoint: &Endpoint, error: &io::Error) -> Condition {
        let (kind, what, remedy) = match error.kind() {
            ErrorKind::PermissionDenied => ("AccessDenied", "refuses the login", "the mirror's user and password"),
            _ if endpoint.tls.is_some() => ("Unavailable", "cannot be reached", "the address, that it runs with TLS, and the certificates"),
            _ => ("Unavailable", "cannot be reached", "the address, and that it runs without TLS"),
        };
        condition(&format!("{}{kind}", self.side), format!("{endpoint} {what} ({error}): check {remedy}"))
    }
}
