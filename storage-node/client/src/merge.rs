//! Writes keys into a table that serves clients.
//!
//! ```text
//! put ─► batch ─ one pipeline ─► target ─► unconfirmed ─ WAITARCHIVED ─► forgotten
//!   └─► large: a temporary key, renamed        └─ the connection broke ─► written again
//! ```
//!
//! - Each key changes at once or not at all. One that the target refuses keeps its old value, and is named.
//! - Every write may be repeated, so none waits for the outcome of an earlier attempt.
//! - Success means that the archive has all writes, if there is an archive. After a restore, `WAITARCHIVED` knows nothing of lost ones.

mod batch;
mod staged;

use crate::{
    Error, Result,
    clock::{Timer, pause},
    endpoint::Endpoint,
    key::{Content, Key},
    limits::{
        BATCH_BYTES_MAX, BATCH_MAX, BATCHES_PER_SECOND, EXAMPLES_MAX, RESTARTS_MAX, RETRY, SKEW_MILLIS_MAX, UNCONFIRMED_BYTES_MAX,
        UNCONFIRMED_MAX, WAIT_ARCHIVED_MILLIS,
    },
    output::{Tally, log, say},
    plain::Piece,
    scan::slot_range,
    server::Server,
    target::Target,
    values::TakePiece,
    wire::{Reply, Request},
};
use batch::Batch;
use bytes::Bytes;
use clap::Args;
use staged::{Outcome, Staged};
use std::{num::NonZeroU64, time::Duration};
use strata_base::{SlotRange, rfc3339};

/// How to merge.
#[derive(Args, Clone, Default, PartialEq)]
pub struct MergeOptions {
    /// Write only keys that do not exist, and delete none.
    #[arg(long)]
    pub only_new: bool,
    /// Maximum number of keys a second. Default: as many as the target takes.
    #[arg(long, value_name = "KEYS", value_parser = rate)]
    pub rate: Option<NonZeroU64>,
    /// Only the keys of these hash slots, such as 0-8191: to divide the work, or to resume it.
    #[arg(long, value_name = "FIRST-LAST", value_parser = slot_range)]
    pub slots: Option<SlotRange>,
    /// Count what would be written and deleted, and change nothing.
    #[arg(long)]
    pub dry_run: bool,
    /// Refuse to start unless the user of --to is bound to this table.
    #[arg(long, value_name = "TABLE")]
    pub to_table: Option<String>,
}

fn rate(text: &str) -> std::result::Result<NonZeroU64, &'static str> {
    text.parse().map_err(|_| "give a whole number of at least 1, or leave the flag out for no limit")
}

/// Numbers of keys. A write whose outcome was unknown counts by its second attempt.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counts {
    pub written: u64,
    /// Deletions of keys that existed; in a dry run, all deletions.
    pub deleted: u64,
    /// Keys that `--only-new` has left alone.
    pub spared: u64,
}

/// What must be written again if the connection breaks.
enum Written {
    Commands(Vec<Request>),
    Large(Key, Content),
}

/// A merge under way.
pub struct Merger {
    /// The target. Others may read from it.
    pub server: Server,
    pub counts: Counts,
    pub left_out: Tally,
    /// Up to this key, all that were put are written and confirmed.
    pub confirmed: Option<Key>,
    options: MergeOptions,
    has_archive: bool,
    /// The target's time at the start, in milliseconds since the Unix epoch.
    pub now_ms: u64,
    batch: Batch,
    last: Option<Key>,
    /// Runs from the first write on, and the time by it at which the rate allows the next one.
    pace: Option<(Timer, Duration)>,
    /// How long the last pipeline took.
    round_trip: Duration,
    unconfirmed: Unconfirmed,
}

struct Unconfirmed {
    writes: Vec<Written>,
    bytes: u64,
    since: Timer,
    /// [`Server::breaks`] before the first of them.
    breaks: u64,
}

impl Unconfirmed {
    fn new(server: &Server) -> Unconfirmed {
        Unconfirmed { writes: Vec::new(), bytes: 0, since: Timer::start(), breaks: server.breaks }
    }
}

impl Merger {
    /// Connects, and writes nothing yet.
    pub fn connect(endpoint: Endpoint, options: MergeOptions) -> Result<Merger> {
        let mut server = Target::connect(endpoint)?.server;
        if let Some(wanted) = options.to_table.as_deref().filter(|wanted| *wanted != server.fact("strata_table")) {
            return Err(server.endpoint.fails(match server.fact("strata_table") {
                "" => "does not name its table: upgrade it, or leave out --to-table".to_owned(),
                found => format!("shows this user the table {found}, and not {wanted}: use a user that is bound to {wanted}"),
            }));
        }
        let has_archive = server.is_strata()
            && match server.try_ask(Request::new("WAITARCHIVED 0"))? {
                Reply::Error(error) if error.contains("has no archive") => false,
                reply => server.understood("WAITARCHIVED", reply.number()).map(|_| true)?,
            };
        let (now_ms, batch, unconfirmed) = (server.now_ms()?, Batch::new(&server, options.only_new), Unconfirmed::new(&server));
        let (counts, left_out, confirmed, last, pace, round_trip) = Default::default();
        Ok(Merger { server, counts, left_out, confirmed, options, has_archive, now_ms, batch, last, pace, round_trip, unconfirmed })
    }

    /// Makes a key hold its content, by [`Merger::finish`] at the latest. A value that has expired deletes the key.
    pub fn put(&mut self, key: Key, content: Content) -> Result<()> {
        let is_gone = matches!(content, Content::Present(_, Some(expire_ms)) if expire_ms <= self.now_ms) || content == Content::Absent;
        match content {
            Content::Unsupported(reason) => self.leave_out(&reason, &key),
            _ if is_gone && self.options.only_new => self.counts.spared += 1,
            _ if is_gone && self.options.dry_run => self.counts.deleted += 1,
            _ if self.options.dry_run => self.counts.written += 1,
            Content::Present(ref value, expire_ms) if !is_gone => {
                if !self.batch.write(&key, value, expire_ms) {
                    self.flush()?;
                    self.wait_for_turn(1)?;
                    self.write_large(key.clone(), content)?;
                }
            }
            _ => self.batch.delete(&key),
        }
        self.last = Some(key);
        if self.batch.keys >= batch_keys(self.options.rate, self.round_trip) || self.batch.bytes >= BATCH_BYTES_MAX {
            self.flush()?;
        }
        let is_due = self.unconfirmed.bytes >= UNCONFIRMED_BYTES_MAX || self.unconfirmed.since.elapsed() >= UNCONFIRMED_MAX;
        if self.batch.keys == 0 && is_due { self.finish() } else { Ok(()) }
    }

    /// Likewise for a value that is too large to hold. `read` hands over its pieces from the first one, each time that it is called.
    pub fn put_pieces(&mut self, key: &Key, mut read: impl FnMut(&mut TakePiece<'_>) -> Result<()>) -> Result<()> {
        if self.options.dry_run {
            self.counts.written += 1;
            return Ok(());
        }
        self.flush()?;
        self.wait_for_turn(1)?;
        let counts = self.counts;
        for _ in 0..RESTARTS_MAX {
            let breaks = self.server.breaks;
            let is_written = self.stage(key, &mut read)?;
            self.finish()?;
            if !is_written || !self.has_archive || self.server.breaks == breaks {
                return Ok(());
            }
            self.counts = counts;
        }
        Err(self.server.endpoint.fails(format!("loses its connection again and again within {key}: repair it")))
    }

    /// Loads a library of functions, in place of one with its name.
    pub fn put_library(&mut self, name: &Bytes, code: &Bytes) -> Result<()> {
        if self.options.dry_run || (self.options.only_new && self.server.libraries()?.contains_key(name)) {
            return Ok(());
        }
        self.wait_for_turn(1)?;
        let request = Request::new("FUNCTION LOAD REPLACE").bytes(code);
        self.server.ask(request.clone())?;
        self.keep(request.size(), Written::Commands(vec![request]));
        Ok(())
    }

    /// Writes what is left, and waits until the archive has all of it. The merge may go on afterwards.
    pub fn finish(&mut self) -> Result<()> {
        self.flush()?;
        let timer = Timer::start();
        // Also without a write: an earlier run may have made all of them, and failed to see them archived.
        while self.has_archive && !self.options.dry_run {
            if self.server.breaks != self.unconfirmed.breaks && !self.unconfirmed.writes.is_empty() {
                self.server.back_off(timer, &Reply::Error("its connection breaks before the archive has the writes".to_owned()))?;
                self.write_again()?;
                continue;
            }
            match self.server.send(&[Request::new("WAITARCHIVED").text(WAIT_ARCHIVED_MILLIS)])?.remove(0) {
                Reply::Integer(1) => break,
                Reply::Integer(_) => {
                    log(format!("waiting for the archive of {}", self.server.endpoint));
                    self.server.back_off(timer, &Reply::Error("its archive does not get the writes".to_owned()))?;
                }
                failed => self.server.back_off(timer, &failed)?,
            }
        }
        self.unconfirmed = Unconfirmed::new(&self.server);
        if self.left_out.total() == 0 {
            self.confirmed = self.last.clone();
        }
        Ok(())
    }

    /// Says what was done. Keys that were left out are an error, unless they are accepted.
    pub fn conclude(&self, accepts_left_out: bool) -> Result<()> {
        let (Counts { written, deleted, spared }, left_out) = (self.counts, self.left_out.total());
        self.left_out.say("left out");
        let spared = if self.options.only_new { format!(", {spared} spared") } else { String::new() };
        match (self.options.dry_run, self.has_archive) {
            (true, _) => say(format!("dry run: {written} keys would be written, {deleted} deleted{spared}, {left_out} left out")),
            (_, true) => {
                say(format!("{written} keys written, {deleted} deleted{spared}, {left_out} left out; the archive has all changes"))
            }
            (_, false) => say(format!("{written} keys written, {deleted} deleted{spared}, {left_out} left out")),
        }
        if left_out > 0 && !accepts_left_out {
            return Err(Error::Failed(format!("{left_out} keys were left as they are: remove the causes above, and run it again")));
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        if self.batch.keys == 0 {
            return Ok(());
        }
        self.wait_for_turn(self.batch.keys)?;
        let (requests, timer) = (self.batch.take(), Timer::start());
        self.write_commands(requests)?;
        self.round_trip = timer.elapsed();
        Ok(())
    }

    /// Waits as the rate demands. Before the first write, it names a moment that lies before that write by the clocks of all nodes.
    fn wait_for_turn(&mut self, keys: u64) -> Result<()> {
        if self.pace.is_none() && self.has_archive {
            say(format!("the state before this merge is that of {}", rfc3339(self.server.now_ms()?)));
            pause(Duration::from_millis(SKEW_MILLIS_MAX));
        }
        let (timer, due) = self.pace.get_or_insert_with(|| (Timer::start(), Duration::ZERO));
        if let Some(rate) = self.options.rate {
            let (now, cost) = (timer.elapsed(), Duration::from_secs_f64(keys as f64 / rate.get() as f64));
            pause(due.saturating_sub(now));
            // Time that was lost is made up for only briefly, so that no burst follows a stall.
            *due = (*due).max(now.saturating_sub(RETRY)) + cost;
        }
        Ok(())
    }

    fn write_commands(&mut self, mut open: Vec<Request>) -> Result<()> {
        let (mut done, mut failing_since) = (Vec::with_capacity(open.len()), None::<Timer>);
        while !open.is_empty() {
            let (replies, mut failure, mut is_locked) = (self.server.send(&open)?, None, false);
            let is_patient = failing_since.is_none_or(|since| since.elapsed() < self.server.endpoint.patience);
            for (request, reply) in std::mem::take(&mut open).into_iter().zip(replies) {
                match reply.code() {
                    None | Some("BUSYKEY") => {
                        batch::count(&request, &reply, &mut self.counts);
                        done.push(request);
                    }
                    _ if reply.is_temporary() => {
                        open.push(request);
                        failure = Some(reply);
                    }
                    // One key must not hold up the others of its command.
                    _ if batch::key_count(&request) > 1 => open.extend(batch::one_by_one(&request)),
                    Some("LOCKED") if is_patient => {
                        open.push(request);
                        is_locked = true;
                    }
                    Some(_) => self.leave_out(&refusal(&reply), &batch::first_key(&request)),
                }
            }
            if failing_since.is_none() && (failure.is_some() || is_locked) {
                let cause = failure.as_ref().and_then(Reply::error).unwrap_or("a key is locked");
                log(format!("{}: waiting to write again ({cause})", self.server.endpoint));
                failing_since = Some(Timer::start());
            }
            match failure.zip(failing_since) {
                Some((failed, since)) => self.server.back_off(since, &failed)?,
                None if is_locked => pause(RETRY),
                None => {}
            }
        }
        self.keep(done.iter().map(Request::size).sum(), Written::Commands(done));
        Ok(())
    }

    fn write_large(&mut self, key: Key, content: Content) -> Result<()> {
        if self.options.only_new && self.server.ask(key.request("EXISTS"))? == Reply::Integer(1) {
            self.counts.spared += 1;
            return Ok(());
        }
        let whole = || Piece { nth: 0, content: content.clone(), is_first: true, is_last: true };
        if self.stage(&key, &mut |take| take(whole()).map(drop))? {
            // Its size is counted already.
            self.keep(0, Written::Large(key, content));
        }
        Ok(())
    }

    /// Writes a value through a temporary key. False if the key was left out.
    fn stage(&mut self, key: &Key, read: &mut dyn FnMut(&mut TakePiece<'_>) -> Result<()>) -> Result<bool> {
        let mut failing_since = None;
        for attempt in 0.. {
            let mut staged = Staged::new(&mut self.server, key, attempt)?;
            let outcome = read(&mut |piece| staged.add(piece)).and_then(|()| staged.publish(self.options.only_new));
            let bytes = staged.remove();
            match outcome? {
                Outcome::Written => self.counts.written += 1,
                Outcome::Spared => self.counts.spared += 1,
                Outcome::Expired if self.options.only_new => self.counts.spared += 1,
                Outcome::Expired => self.batch.delete(key),
                Outcome::Vanished => {}
                Outcome::Refused(reason) => {
                    self.leave_out(&reason, key);
                    return Ok(false);
                }
                Outcome::Failed(reply) => {
                    log(format!("{}: {key} begins again ({})", self.server.endpoint, reply.error().unwrap_or_default()));
                    // One attempt may take longer than all the patience.
                    let since = if attempt < RESTARTS_MAX { Timer::start() } else { *failing_since.get_or_insert_with(Timer::start) };
                    self.server.back_off(since, &reply)?;
                    continue;
                }
            }
            self.keep(bytes, Written::Commands(Vec::new()));
            break;
        }
        Ok(true)
    }

    /// Names the first keys at once, since the program may be killed before its end.
    fn leave_out(&mut self, reason: &str, key: &Key) {
        if self.left_out.total() < EXAMPLES_MAX {
            log(format!("{key} is left as it is: {reason}"));
        }
        self.left_out.add(reason, key);
    }

    fn keep(&mut self, bytes: u64, written: Written) {
        if self.has_archive {
            self.unconfirmed.bytes += bytes;
            self.unconfirmed.writes.push(written);
        }
    }

    /// The cluster may have been restored meanwhile, without the writes that its archive lacked.
    fn write_again(&mut self) -> Result<()> {
        log(format!("{}: the connection broke; writing again what the archive had not confirmed", self.server.endpoint));
        let (counts, lost) = (self.counts, std::mem::replace(&mut self.unconfirmed, Unconfirmed::new(&self.server)));
        for written in lost.writes {
            match written {
                Written::Commands(requests) => {
                    self.wait_for_turn(requests.iter().map(batch::key_count).sum())?;
                    self.write_commands(requests)?;
                }
                Written::Large(key, content) => self.write_large(key, content)?,
            }
        }
        self.flush()?;
        self.counts = counts;
        Ok(())
    }
}

/// The keys of one pipeline: few, so that clients wait little behind it, but enough to reach the rate although each waits for the one before.
fn batch_keys(rate: Option<NonZeroU64>, round_trip: Duration) -> u64 {
    let millis = (round_trip.min(RETRY).as_millis() as u64).max(1_000 / BATCHES_PER_SECOND);
    rate.map_or(u64::MAX, |rate| rate.get().saturating_mul(millis).div_ceil(1_000)).min(BATCH_MAX as u64)
}

/// Why a key is left out.
fn refusal(reply: &Reply) -> String {
    // What follows a comma may repeat the arguments.
    format!("the target answers {}", reply.error().and_then(|error| error.split(',').next()).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_target_gets_longer_pipelines_and_a_stall_no_burst() {
        let keys = |millis| batch_keys(NonZeroU64::new(200), Duration::from_millis(millis));
        assert_eq!([0, 50, 60_000].map(keys), [1, 10, 40]);
        assert_eq!(batch_keys(None, Duration::ZERO), BATCH_MAX as u64);
    }
}
