//! `mirror`: carries the changes of a table to its standby, for ever. [`strata_kv::format::mirror`] decides; this talks to both clusters.
//!
//! It keeps no state, and ends only for wrong arguments. Whatever else holds it up is logged, and told to the standby for its status.

use crate::limits::{MIRROR_REST, MIRROR_SILENCE_MAX, POLL};
use std::io::{self, ErrorKind};
use strata_client::{
    Result,
    clock::{Timer, pause},
    connection::Connection,
    endpoint::{BothArguments, Endpoint},
    limits::PROGRESS,
    output::log,
    wire::{Reply, Request},
};
use strata_kv::{
    format::mirror::{Page, ShardStatus},
    upkeep::mirror::{Plan, plan},
};

/// The primary is the source, and the standby the target. Their users choose the tables.
#[derive(clap::Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
}

/// The reason and the message of the standby's condition.
#[derive(Clone, PartialEq, Eq)]
struct Condition(String, String);

type Outcome<T> = std::result::Result<T, Condition>;

const FOLLOWING: &str = "Following";

fn condition(reason: &str, message: impl ToString) -> Condition {
    Condition(reason.to_owned(), message.to_string())
}

/// One of the two clusters.
struct Cluster<'a> {
    /// Read for each connection, since passwords and certificates are rotated.
    endpoint: &'a dyn Fn() -> Result<Endpoint>,
    /// The beginning of the reasons that blame it.
    side: &'static str,
    connection: Option<(Endpoint, Connection)>,
}

/// Runs the mirror.
pub fn run(Arguments { servers }: &Arguments) -> Result<()> {
    log(format_args!("mirroring {} to {}", servers.source()?, servers.target()?));
    let mut source = Cluster { endpoint: &|| servers.source(), side: "Source", connection: None };
    let mut standby = Cluster { endpoint: &|| servers.target(), side: "Standby", connection: None };
    let (mut last, mut reported) = (None, Timer::start());
    loop {
        let (Ok(now) | Err(now)) = pass(&mut source, &mut standby);
        let (is_new, Condition(reason, message)) = (last.replace(now.clone()).as_ref() != Some(&now), &now);
        if is_new {
            log(format_args!("{reason}: {message}"));
        }
        if reported.every(PROGRESS) || is_new {
            // If the standby does not hear it, its status says that the mirror is silent.
            let _ = standby.call(&[Request::new("MIRROR REPORT 0").text(reason).text(message)]);
        }
        if reason != FOLLOWING {
            pause(if is_new { POLL } else { MIRROR_REST });
        }
    }
}

fn pass(source: &mut Cluster<'_>, standby: &mut Cluster<'_>) -> Outcome<Condition> {
    let own = standby.status()?;
    let pass = match plan(&own, &source.status()?).map_err(|trouble| condition(&format!("{trouble:?}"), trouble))? {
        Plan::Idle => return Ok(condition("Primary", "this table takes writes, and the other cluster is its standby")),
        Plan::AwaitPromotion => {
            return Ok(condition("AwaitingPromotion", "this table is demoted, and the other one is a standby: promote one of them"));
        }
        Plan::Pass(pass) => pass,
    };
    let read = source.call(&[Request::new("MIRROR READ").bytes(&pass.read.encode())])?;
    let page = read.first().and_then(Reply::bytes).and_then(Page::decode).ok_or_else(|| source.unreadable())?;
    standby.call(&pass.batches(&page).iter().map(|batch| Request { database: 0, arguments: batch.words() }).collect::<Vec<_>>())?;
    Ok(condition(FOLLOWING, "the standby follows its source"))
}

impl Cluster<'_> {
    fn status(&mut self) -> Outcome<Vec<ShardStatus>> {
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

    fn unreadable(&self) -> Condition {
        condition(
            "Incompatible",
            format!("the {}'s reply does not decode: use the same release in both clusters", self.side.to_lowercase()),
        )
    }

    /// The replies. A batch that a shard is past is no failure: the next pass finds its position.
    fn call(&mut self, requests: &[Request]) -> Outcome<Vec<Reply>> {
        let (endpoint, mut connection) = self.connection.take().map_or_else(|| self.connect(), Ok)?;
        let mut replies = Vec::new();
        connection.pipeline(requests, &mut replies, u64::MAX).map_err(|error| self.broken(&endpoint, &error))?;
        let Some(refusal) = replies.iter().find(|reply| reply.code().is_some_and(|code| code != "MIRRORPOSITION")) else {
            self.connection = Some((endpoint, connection));
            return Ok(replies);
        };
        // The next connection may reach a healthier node.
        let reason = match refusal.code() {
            Some("CHANGESLOST") => "ChangesLost".to_owned(),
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
