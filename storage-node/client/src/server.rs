//! A server on either side: requests that survive broken connections, and reading keys.

use crate::{
    Result,
    clock::{Timer, pause},
    connection::{Connection, explain},
    endpoint::Endpoint,
    key::{Content, Key, MARKER},
    limits::{PAGE_KEYS, PAGE_STRING_BYTES_MAX, PROGRESS, RECOPIED_BYTES_MAX, RETRY},
    output::log,
    rescan::Rescan,
    wire::{Reply, Request},
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, ErrorKind},
    time::Duration,
};
use strata_kv::format::record::DATABASES;

/// The lines of a reply to INFO.
pub type Info = BTreeMap<String, String>;

/// The code of libraries of functions, by name.
pub type Libraries = BTreeMap<Bytes, Bytes>;

pub struct Server {
    pub endpoint: Endpoint,
    /// Whether it has PEXPIRETIME. Otherwise expire times are computed from PTTL and TIME, and are not exact.
    pub has_expire_time: bool,
    /// How often its connection has broken.
    pub breaks: u64,
    /// `INFO server` of the first connection.
    facts: Info,
    /// The answers of [`Server::has_command`].
    commands: BTreeMap<&'static str, bool>,
    connection: Option<Connection>,
}

impl Server {
    /// Connects without retries: at the start, a failure is most likely a wrong address.
    pub fn connect(endpoint: Endpoint) -> Result<Server> {
        let connection = Connection::open(&endpoint).map_err(|error| explain(&endpoint, &error))?;
        let (facts, commands) = Default::default();
        let mut server = Server { endpoint, has_expire_time: false, breaks: 0, facts, commands, connection: Some(connection) };
        server.facts = server.info("server")?;
        let described = server.try_ask(Request::new("COMMAND INFO pexpiretime"))?;
        server.has_expire_time = matches!(described.items(), [Reply::Array(_)]);
        server.connection.take_if(|connection| leave_untouched(connection).is_err());
        Ok(server)
    }

    /// Waits for a server that is still starting, such as a scratch copy. [`Server::connect`] says what is wrong with one that does not come.
    pub fn await_start(endpoint: &Endpoint, patience: Duration) {
        let (timer, mut told) = (Timer::start(), Timer::start());
        while timer.elapsed() < patience && Connection::open(endpoint).is_err_and(|error| error.kind() != ErrorKind::PermissionDenied) {
            if told.every(PROGRESS) {
                log(format!("waiting for {endpoint} to start"));
            }
            pause(RETRY);
        }
    }

    /// A line of `INFO server`; empty if there is none.
    pub fn fact(&self, name: &str) -> &str {
        self.facts.get(name).map_or("", String::as_str)
    }

    pub fn is_strata(&self) -> bool {
        self.facts.contains_key("strata_version")
    }

    /// Whether all keys of its table lie in slot 0. `None` for Redis, and for a Strata that is too old to say.
    pub fn is_one_slot(&self) -> Option<bool> {
        self.facts.get("strata_slots").map(|slots| slots == "One")
    }

    fn is_kvrocks(&self) -> bool {
        self.facts.contains_key("kvrocks_version")
    }

    /// Whether it has a command that needs arguments. It is called without any, since a server may hide COMMAND.
    pub fn has_command(&mut self, name: &'static str) -> Result<bool> {
        if !self.commands.contains_key(name) {
            let is_unknown = self.try_ask(Request::new(name))?.error().is_some_and(|error| error.contains("unknown command"));
            self.commands.insert(name, !is_unknown);
        }
        Ok(self.commands[name])
    }

    /// Whether DUMP returns values as they are. That of Kvrocks writes `01234` as the number 1234.
    pub fn has_faithful_dump(&mut self) -> Result<bool> {
        Ok(!self.is_kvrocks() && self.has_command("DUMP")?)
    }

    pub fn is_cluster(&self) -> bool {
        ["redis_mode", "server_mode", "kvrocks_mode"].iter().any(|name| self.fact(name) == "cluster")
    }

    fn reconnect(&self) -> Result<Connection> {
        let (timer, endpoint) = (Timer::start(), &self.endpoint);
        let open = || -> io::Result<(Reply, Connection)> {
            let mut connection = Connection::open(endpoint)?;
            leave_untouched(&mut connection)?;
            match connection.call(&Request::new("INFO server"))? {
                Reply::Error(error) => Err(io::Error::other(error)),
                facts => Ok((facts, connection)),
            }
        };
        loop {
            match open() {
                // Any node of Strata will do. Another Redis process has other data, offsets and cursors.
                Ok((facts, connection)) if self.is_strata() || info_of(&facts).get("run_id") == self.facts.get("run_id") => {
                    return Ok(connection);
                }
                Ok(_) => return Err(endpoint.fails("was restarted or replaced")),
                Err(error) if timer.elapsed() >= endpoint.patience => return Err(explain(endpoint, &error)),
                Err(_) => pause(RETRY),
            }
        }
    }

    /// Sends each request once. Those that a broken connection leaves unanswered get the error `UNKNOWN`.
    pub fn send(&mut self, requests: &[Request]) -> Result<Vec<Reply>> {
        self.send_within(requests, u64::MAX)
    }

    fn send_within(&mut self, requests: &[Request], budget: u64) -> Result<Vec<Reply>> {
        let mut connection = self.connection.take().map_or_else(|| self.reconnect(), Ok)?;
        let mut replies = Vec::with_capacity(requests.len());
        match connection.pipeline(requests, &mut replies, budget) {
            Ok(()) => self.connection = Some(connection),
            Err(error) if error.kind() == ErrorKind::Unsupported => return Err(explain(&self.endpoint, &error)),
            Err(error) => {
                self.breaks += 1;
                replies.resize(requests.len(), Reply::Error(format!("UNKNOWN {error}")));
            }
        }
        for (request, reply) in requests.iter().zip(&replies) {
            let remedy = match reply.code() {
                Some("NOPERM") if reply.error().is_some_and(|error| error.contains(" key")) => {
                    "let the user access all keys concerned; a merge also writes strata-merge:*"
                }
                Some("NOPERM" | "NOAUTH") => "use a user that may run it",
                Some("MOVED" | "ASK") => "do not move slots or fail over meanwhile",
                Some("READONLY") => "name the primary",
                Some("NOREPLICAS") if !reply.is_temporary() => "allow writes with CONFIG SET min-replicas-to-write 0",
                _ => continue,
            };
            return Err(self.endpoint.fails(format!("refuses {} ({}): {remedy}", request.name(), reply.error().unwrap_or_default())));
        }
        Ok(replies)
    }

    /// Sends requests that may be repeated, all of them each time, until none fails temporarily.
    pub fn ask_all(&mut self, requests: &[Request]) -> Result<Vec<Reply>> {
        self.ask_each(requests, requests.len())
    }

    /// Likewise for independent groups of `width` requests. Those before the first failure are not sent again, since a busy node may never
    /// get through the whole pipeline within its deadline.
    pub fn ask_each(&mut self, requests: &[Request], width: usize) -> Result<Vec<Reply>> {
        self.ask_each_within(requests, width, u64::MAX)
    }

    /// Likewise, but strings beyond `budget` bytes in all are [skipped](Reply::Skipped).
    pub(crate) fn ask_each_within(&mut self, requests: &[Request], width: usize, mut budget: u64) -> Result<Vec<Reply>> {
        let (mut answered, mut stuck_since) = (Vec::new(), Timer::start());
        loop {
            let mut replies = self.send_within(&requests[answered.len()..], budget)?;
            let Some(first) = replies.iter().position(Reply::is_temporary) else {
                answered.append(&mut replies);
                return Ok(answered);
            };
            let failed = replies.swap_remove(first);
            replies.truncate(first - first % width);
            if !replies.is_empty() {
                stuck_since = Timer::start();
            }
            budget = budget.saturating_sub(replies.iter().filter_map(Reply::bytes).map(|bytes| bytes.len() as u64).sum());
            answered.append(&mut replies);
            self.back_off(stuck_since, &failed)?;
        }
    }

    /// Pauses before a retry, or gives up if the first try was too long ago.
    pub fn back_off(&self, since: Timer, failed: &Reply) -> Result<()> {
        if since.elapsed() >= self.endpoint.patience {
            let error = failed.error().unwrap_or_default();
            return Err(self.endpoint.fails(format!("keeps failing ({error}): repair it, or raise --patience-seconds")));
        }
        pause(RETRY);
        Ok(())
    }

    /// The reply to a request that may be repeated. It may be an error.
    pub fn try_ask(&mut self, request: Request) -> Result<Reply> {
        Ok(self.ask_all(&[request])?.remove(0))
    }

    /// The reply to a request that may be repeated, and must succeed.
    pub fn ask(&mut self, request: Request) -> Result<Reply> {
        let name = request.name();
        match self.try_ask(request)? {
            Reply::Error(error) => Err(self.endpoint.fails(format!("refuses {name} ({error})"))),
            reply => Ok(reply),
        }
    }

    /// What was read from the reply to a command, or the error that it could not be.
    pub fn understood<T>(&self, command: &str, read: Option<T>) -> Result<T> {
        read.ok_or_else(|| {
            self.endpoint.fails(format!("does not answer {command} as Redis does: enable the command, or upgrade the server"))
        })
    }

    pub fn info(&mut self, section: &'static str) -> Result<Info> {
        Ok(info_of(&self.ask(Request::new("INFO").words(section))?))
    }

    /// The server's time, in milliseconds since the Unix epoch.
    pub fn now_ms(&mut self) -> Result<u64> {
        let time = self.ask(Request::new("TIME"))?;
        self.understood("TIME", millis_of(&time))
    }

    /// The replication offset of a primary.
    pub fn offset(&mut self) -> Result<u64> {
        let role = self.ask(Request::new("ROLE"))?;
        self.offset_of(&role)
    }

    fn offset_of(&self, role: &Reply) -> Result<u64> {
        match role.items() {
            [role, offset, ..] if role.text() == "master" => self.understood("ROLE", offset.number()),
            _ => Err(self.endpoint.fails("is not a primary: name the primary")),
        }
    }

    /// The databases that may have keys.
    pub fn databases(&mut self) -> Result<BTreeSet<u64>> {
        // A node of Strata lists only what its own shards have.
        if self.is_strata() && !self.is_cluster() {
            // Builds of record format 1 have one database.
            let selected = self.ask_all(&[Request::new("SELECT 1"), Request::new("SELECT 0")])?;
            let has_one = selected[0].error().is_some_and(|error| error.contains("out of range"));
            return Ok((0..if has_one { 1 } else { DATABASES.into() }).collect());
        }
        Ok(self.info("keyspace")?.keys().filter_map(|name| name.strip_prefix("db")?.parse().ok()).chain([0]).collect())
    }

    /// Visits all keys but the marker, in pages that are not empty. A key may come twice.
    pub fn scan(&mut self, mut visit: impl FnMut(&mut Server, &[Key]) -> Result<()>) -> Result<()> {
        for database in self.databases()? {
            let (mut cursor, mut rescan) = (Bytes::from("0"), Rescan::default());
            loop {
                let page = self.ask(Request::new("SCAN").on(database).bytes(&cursor).words("COUNT").text(PAGE_KEYS))?;
                let [Reply::Bytes(next), Reply::Array(names)] = page.items() else { return self.understood("SCAN", None) };
                let keys = names.iter().filter_map(Reply::bytes).map(|name| Key { database, name });
                let keys: Vec<Key> = keys.filter(|key| *key != MARKER).collect();
                let keys = if self.is_kvrocks() { rescan.unvisited(keys) } else { keys };
                keys.chunks(PAGE_KEYS).try_for_each(|keys| visit(self, keys))?;
                if next == "0" {
                    break;
                }
                cursor = next.clone();
            }
            if rescan.is_behind {
                return Err(self.endpoint.fails("has forgotten the cursor of a SCAN: run CONFIG SET redis-cursor-compatible no there"));
            }
        }
        Ok(())
    }

    /// The reply to EXISTS for each of these keys.
    pub fn exist(&mut self, keys: &[Key]) -> Result<Vec<Reply>> {
        self.ask_each(&keys.iter().map(|key| key.request("EXISTS")).collect::<Vec<Request>>(), 1)
    }

    /// What these keys hold, by DUMP. Strings beyond [`PAGE_STRING_BYTES_MAX`] count as unsupported, and are left to plain reads.
    pub fn read(&mut self, keys: &[Key]) -> Result<Vec<Content>> {
        let requests: Vec<Request> = keys.iter().flat_map(|key| self.reads_of(key)).collect();
        let Some(each) = requests.len().checked_div(keys.len()) else { return Ok(Vec::new()) };
        let (replies, mut contents, mut bytes) = (self.ask_each(&requests, each)?, Vec::with_capacity(keys.len()), 0);
        for (key, replies) in keys.iter().zip(replies.chunks(each)) {
            let content = self.content_of(key, replies)?;
            let length = if let Content::Present(strata_kv::format::rdb::Value::String(string), _) = &content { string.len() } else { 0 };
            if bytes + length > PAGE_STRING_BYTES_MAX {
                contents.push(Content::Unsupported("too many long strings at once".to_owned()));
            } else {
                bytes += length;
                contents.push(content);
            }
        }
        Ok(contents)
    }

    /// Cuts keys into pages whose strings may be in memory together.
    pub fn pages<'k>(&mut self, keys: &'k [Key]) -> Vec<&'k [Key]> {
        let mut pages = Vec::new();
        for keys in keys.chunks(PAGE_KEYS) {
            let requests: Vec<Request> = keys.iter().map(|key| key.request("STRLEN")).collect();
            // The user need not have the right to STRLEN. The read that follows reports any other failure.
            let lengths = if keys.len() > 1 { self.send(&requests).unwrap_or_default() } else { Vec::new() };
            pages.extend(cut_by_length(keys, &lengths));
        }
        pages
    }

    /// What these keys hold, each with the replication offset at which it was read.
    pub fn read_at_offsets(&mut self, keys: &[Key]) -> Result<Vec<(Content, u64)>> {
        let transaction = |key: &Key| {
            let [multi, role, exec] = ["MULTI", "ROLE", "EXEC"].map(|name| Request::new(name).on(key.database));
            [multi, role].into_iter().chain(self.reads_of(key)).chain([exec])
        };
        let requests: Vec<Request> = keys.iter().flat_map(transaction).collect();
        let Some(each) = requests.len().checked_div(keys.len()) else { return Ok(Vec::new()) };
        let replies = self.ask_each(&requests, each)?;
        let read = |(key, replies): (&Key, &[Reply])| {
            let (role, replies) = self.understood("DUMP within MULTI", replies[each - 1].items().split_first())?;
            Ok((self.content_of(key, replies)?, self.offset_of(role)?))
        };
        keys.iter().zip(replies.chunks(each)).map(read).collect()
    }

    pub(crate) fn reads_of(&self, key: &Key) -> Vec<Request> {
        self.with_expiry(key.request("DUMP"), key)
    }

    /// A request, followed by those that tell when the key expires.
    pub fn with_expiry(&self, request: Request, key: &Key) -> Vec<Request> {
        if self.has_expire_time {
            vec![request, key.request("PEXPIRETIME")]
        } else {
            vec![request, key.request("PTTL"), Request::new("TIME").on(key.database)]
        }
    }

    /// The expire time in the replies to those, in milliseconds since the Unix epoch.
    pub fn expire_time_of(&self, replies: &[Reply]) -> Result<Option<u64>> {
        let [expiry @ Reply::Integer(_), time @ ..] = replies else { return self.understood("PTTL", None) };
        let since_ms = self.understood("TIME", time.first().map_or(Some(0), millis_of))?;
        Ok(expiry.number().map(|millis| since_ms.saturating_add(millis)))
    }

    pub(crate) fn content_of(&self, key: &Key, replies: &[Reply]) -> Result<Content> {
        Ok(match replies {
            [Reply::Null, ..] | [_, Reply::Integer(-2), ..] => Content::Absent,
            [Reply::Error(error), ..] if !error.contains("unknown command") => Content::Unsupported(format!("DUMP fails with {error}")),
            [Reply::Bytes(payload), expiry @ ..] => {
                let expire_ms = self.expire_time_of(expiry)?;
                strata_rdb::read_payload(payload).map_or_else(Content::Unsupported, |value| Content::of(key, value, expire_ms))
            }
            _ => return self.understood("DUMP", None),
        })
    }

    /// Its libraries; none if it is too old to have any.
    pub fn libraries(&mut self) -> Result<Libraries> {
        let field = |library: &Reply, name: &str| library.field(name)?.bytes();
        let listed = self.try_ask(Request::new("FUNCTION LIST WITHCODE"))?;
        let all = listed.items().iter().map(|library| field(library, "library_name").zip(field(library, "library_code")));
        self.understood("FUNCTION LIST", all.collect())
    }
}

/// Reading must not make cold keys look used. Servers before Redis 7.2 refuse this, which does no other harm.
fn leave_untouched(connection: &mut Connection) -> io::Result<Reply> {
    connection.call(&Request::new("CLIENT NO-TOUCH ON"))
}

/// A key without a length, such as a collection, counts as empty.
fn cut_by_length<'k, K>(keys: &'k [K], lengths: &[Reply]) -> Vec<&'k [K]> {
    let (mut pages, mut first, mut bytes) = (Vec::new(), 0, 0_u64);
    for (nth, length) in lengths.iter().map(|length| length.number().unwrap_or(0)).enumerate() {
        bytes = bytes.saturating_add(length);
        if bytes > RECOPIED_BYTES_MAX && nth > first {
            pages.push(&keys[first..nth]);
            (first, bytes) = (nth, length);
        }
    }
    pages.push(&keys[first..]);
    pages
}

fn info_of(reply: &Reply) -> Info {
    reply.text().lines().filter_map(|line| line.split_once(':')).map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn millis_of(time: &Reply) -> Option<u64> {
    let [seconds, micros] = time.items() else { return None };
    seconds.number()?.checked_mul(1_000)?.checked_add(micros.number()? / 1_000)
}

#[cfg(test)]
mod tests;
