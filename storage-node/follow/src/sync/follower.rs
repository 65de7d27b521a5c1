//! Applies the snapshot and the stream of one primary to the target.

use super::{
    Run,
    resume::{self, Saved},
    unreadable,
};
use crate::{
    compare,
    limits::{NAMED_KEYS_MAX, POLL, READY_LAG_MAX},
    marker::{self, Claim, Position},
    replay::{Batch, Replay},
    spool::Spool,
};
use std::{
    io::{BufReader, Read},
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use strata_client::{
    Result,
    clock::{Timer, pause},
    key::{Content, Key},
    limits::{BATCH_BYTES_MAX, BATCH_MAX, PAGE_KEYS, PROGRESS},
    output::{Tally, log, size},
    server::Server,
    source::own_slots,
    target::Target,
    wire::{self, Reply, Request},
};
use strata_rdb::{Item, Reader};

pub struct Follower<'a> {
    run: &'a Run,
    claim: &'a Claim,
    spool: &'a Spool,
    primary: Server,
    /// The slots of the primary before its snapshot.
    slots: String,
    target: Target,
    replay: Replay,
    replication_id: String,
    /// Where the last command ends that was read. Between batches the target has every write up to here.
    offset: u64,
    /// A killed run may have been writing the commands up to this offset. A frozen node may apply those writes much later.
    doubted_until: u64,
    commands: u64,
    /// The position in the marker, with the version of the left-out keys and the number of doubted keys that were saved with it.
    published: Option<(Position, (u64, usize))>,
}

/// Measures how long the target takes to reach an offset that the primary had.
struct Lag {
    offset: u64,
    since: Timer,
    reached_after: Option<Duration>,
    /// The last measurement, or the age of one that takes longer.
    latest: Duration,
    is_ready: bool,
}

impl<'a> Follower<'a> {
    /// A follower whose stream begins at a replication id and an offset.
    pub fn new(
        (run, claim, spool): (&'a Run, &'a Claim, &'a Spool),
        (primary, slots): (Server, String),
        target: Target,
        (replication_id, offset): (String, u64),
    ) -> Follower<'a> {
        let (replay, doubted_until, commands, published) = Default::default();
        Follower { run, claim, spool, primary, slots, target, replay, replication_id, offset, doubted_until, commands, published }
    }

    /// Takes the state of an earlier run, in the place of a snapshot.
    pub fn resume(&mut self, saved: Saved) -> Result<()> {
        (self.replay, self.target.doubted) = (Replay::resumed(saved.database, saved.left_out), saved.doubted);
        let now = self.primary.offset()?;
        self.doubted_until = now.min(self.offset + BATCH_BYTES_MAX);
        self.log(format!("resumed, {} behind", size(now.saturating_sub(self.offset))));
        Ok(())
    }

    fn log(&self, line: impl std::fmt::Display) {
        log(format!("{}: {line}", self.primary.endpoint));
    }

    /// Writes all keys of the snapshot.
    pub fn copy(&mut self, snapshot: &mut Reader<impl Read>) -> Result<()> {
        let (started, mut progress) = (Timer::start(), Timer::start());
        let (mut items, mut count, mut batch_start) = (Vec::new(), 0_u64, 0);
        while let Some(item) = snapshot.read().map_err(|error| unreadable(&self.primary.endpoint, error))? {
            match item {
                Item::Key { database, key, value, expire_ms } => {
                    let key = Key { database, name: key };
                    let content = Content::of(&key, value, expire_ms);
                    items.push((key, content));
                    count += 1;
                }
                Item::ModuleData => self.log("left out: data that a module keeps outside of keys"),
                Item::Library(_) => {}
            }
            if items.len() >= BATCH_MAX || snapshot.offset() - batch_start >= BATCH_BYTES_MAX {
                self.put(std::mem::take(&mut items), &[])?;
                self.check()?;
                batch_start = snapshot.offset();
                if progress.every(PROGRESS) {
                    self.log(format!("copying: {count} keys, {} done, {} waiting", size(batch_start), size(self.spool.bytes_waiting())));
                }
            }
        }
        self.put(items, &[])?;
        self.log(format!("snapshot copied: {count} keys in {:.1} s", started.elapsed().as_secs_f64()));
        Ok(())
    }

    /// Writes keys, each of which was read at its offset. Those of the snapshot have none.
    fn put(&mut self, mut items: Vec<(Key, Content)>, offsets: &[u64]) -> Result<()> {
        self.target.put(&mut items)?;
        items.into_iter().enumerate().for_each(|(nth, (key, content))| self.replay.copied(key, content, offsets.get(nth).copied()));
        Ok(())
    }

    /// Applies the stream until `cut-over` asks to stop.
    pub fn follow(&mut self, input: &mut BufReader<&Spool>, applied: &AtomicU64) -> Result<()> {
        let offset = self.primary.offset()?;
        let mut lag = Lag { offset, since: Timer::start(), reached_after: None, latest: Duration::ZERO, is_ready: false };
        let mut progress = Timer::start();
        self.name_left_out();
        let mut named = self.replay.left_out.len();
        while !self.claim.is_asked_to_stop(&mut self.target.server)? {
            // A little patience makes batches, each of which costs the target its fsyncs.
            if self.spool.bytes_waiting() < BATCH_BYTES_MAX && input.buffer().is_empty() {
                pause(POLL);
            }
            let is_doubted = self.offset < self.doubted_until;
            let (before, batch) = (self.offset, self.read_batch(input)?);
            // This process may have stood still while another took over. That one doubts only commands that the source had by then.
            if self.offset != before {
                self.claim.is_asked_to_stop(&mut self.target.server)?;
            }
            self.apply(batch, is_doubted)?;
            applied.store(self.offset, Ordering::Relaxed);
            self.publish()?;
            self.measure(&mut lag)?;
            if progress.every(PROGRESS) {
                self.log(format!(
                    "following: {} ms behind, {} waiting; {}",
                    lag.latest.as_millis(),
                    size(self.spool.bytes_waiting()),
                    self.counts()
                ));
                if std::mem::replace(&mut named, self.replay.left_out.len()) != named {
                    self.name_left_out();
                }
            }
        }
        self.finish()
    }

    /// Writes the position into the marker if it has changed, together with what a later run needs to go on from there.
    fn publish(&mut self) -> Result<()> {
        let (position, keys) = (self.position(), (self.replay.left_out_version, self.target.doubted.len()));
        let before = self.published.replace((position, keys));
        if before == self.published {
            return Ok(());
        }
        let mut fields = vec![resume::stream_field(&self.replication_id, self.replay.database, &self.slots)];
        if before.is_none_or(|(_, saved)| saved != keys) {
            fields.push(resume::keys_field(&self.replay.left_out, &self.target.doubted));
        }
        marker::publish(&mut self.target.server, &self.primary, position, &fields)
    }

    /// Reads the commands that have arrived, up to the limits of a batch.
    fn read_batch(&mut self, input: &mut BufReader<&Spool>) -> Result<Batch> {
        let consumed = |input: &BufReader<&Spool>| self.spool.bytes_read() - input.buffer().len() as u64;
        let (mut batch, start_offset, start_bytes) = (Batch::default(), self.offset, consumed(input));
        while batch.writes.len() + batch.foreign.len() < BATCH_MAX
            && self.offset - start_offset < BATCH_BYTES_MAX
            && batch.flush.is_none()
            && (!input.buffer().is_empty() || self.spool.is_readable())
        {
            let command = wire::decode(input).map_err(|error| unreadable(&self.primary.endpoint, error))?;
            self.offset = start_offset + (consumed(input) - start_bytes);
            self.commands += 1;
            self.replay.take(command.items().iter().filter_map(Reply::bytes).collect(), self.offset, &mut batch)?;
        }
        Ok(batch)
    }

    fn apply(&mut self, batch: Batch, is_doubted: bool) -> Result<()> {
        self.resolve(&batch.foreign)?;
        if !batch.writes.is_empty() {
            let replies = self.target.write(&batch.writes.iter().map(|write| write.request.clone()).collect::<Vec<_>>())?;
            let now_ms = self.target.server.now_ms()?;
            for (write, reply) in batch.writes.iter().zip(&replies) {
                // What a late write has changed may be moved or copied to other keys.
                if is_doubted || reply.is_unknown() || write.keys.iter().any(|key| self.target.doubted.contains(key)) {
                    self.target.doubted.extend(write.written().iter().cloned());
                }
                self.replay.settle(write, reply, now_ms);
            }
        }
        if let Some(flush) = &batch.flush {
            if self.run.spools.len() > 1 {
                return Err(self.primary.endpoint.fails("was flushed, which cannot be followed for one primary of several"));
            }
            self.target.insist(flush)?;
            self.claim.renew(&mut self.target.server)?;
        }
        // A flush has removed their names from the marker.
        if batch.changes_libraries || batch.flush.is_some() {
            self.run.copy_libraries(&mut self.target)?;
        }
        self.copy_stale(is_doubted)
    }

    /// Asks the primary for the keys of commands that Strata does not know.
    fn resolve(&mut self, foreign: &[(Request, u64)]) -> Result<()> {
        let questions: Vec<Request> =
            foreign.iter().map(|(request, _)| Request::new("COMMAND GETKEYS").all(request.arguments.clone())).collect();
        for ((request, offset), names) in foreign.iter().zip(self.primary.ask_all(&questions)?) {
            let keys: Vec<Key> =
                names.items().iter().filter_map(Reply::bytes).map(|name| Key { database: request.database, name }).collect();
            if keys.is_empty() {
                return Err(self
                    .primary
                    .endpoint
                    .fails(format!("ran {}, which names no keys and cannot be followed: avoid it", request.name())));
            }
            self.replay.copy_again(&keys, *offset, &request.name());
        }
        Ok(())
    }

    fn copy_stale(&mut self, is_doubted: bool) -> Result<()> {
        let stale = self.replay.take_stale(self.offset);
        for keys in self.primary.pages(&stale) {
            let (contents, offsets): (Vec<Content>, Vec<u64>) = self.primary.read_at_offsets(keys)?.into_iter().unzip();
            self.put(keys.iter().cloned().zip(contents).collect(), &offsets)?;
            self.target.doubted.extend(keys.iter().filter(|_| is_doubted).cloned());
        }
        Ok(())
    }

    /// Fails if following on would not give a true copy, or would take too much memory.
    fn check(&mut self) -> Result<()> {
        // A key that moves is deleted in one stream and created in another, and the two have no order.
        if own_slots(&mut self.primary)? != self.slots {
            return Err(self.primary.endpoint.fails("has other slots than at the start: do not reshard or fail over meanwhile"));
        }
        if self.replay.is_full() || self.target.doubted.len() > NAMED_KEYS_MAX {
            return Err(self.primary.endpoint.fails("has too many keys that expire, do not fit or must be copied again: use a bulk load"));
        }
        self.claim.is_asked_to_stop(&mut self.target.server).map(drop)
    }

    /// Updates the lag, and says when the run becomes ready for the cut-over or ceases to be.
    fn measure(&mut self, lag: &mut Lag) -> Result<()> {
        let age = lag.since.elapsed();
        lag.reached_after = lag.reached_after.or((self.offset >= lag.offset).then_some(age));
        // If the next measurement is overdue, a batch has stalled for at least that long.
        lag.latest = lag.reached_after.unwrap_or(lag.latest.max(age)).max(age.saturating_sub(READY_LAG_MAX));
        let is_ready = lag.latest < READY_LAG_MAX && (lag.is_ready || lag.reached_after.is_some());
        if is_ready != std::mem::replace(&mut lag.is_ready, is_ready) {
            let all = self.run.spools.len();
            if is_ready && self.run.ready.fetch_add(1, Ordering::Relaxed) + 1 == all {
                log("ready to cut over: the target is less than a second behind");
            } else if !is_ready && self.run.ready.fetch_sub(1, Ordering::Relaxed) == all {
                log("the target has fallen behind: wait with the cut-over");
            }
        }
        if age >= READY_LAG_MAX {
            self.check()?;
            if lag.reached_after.take().is_some() {
                (lag.offset, lag.since) = (self.primary.offset()?, Timer::start());
            }
        }
        Ok(())
    }

    /// The source takes no more writes, and the target has all. Looks once more at the keys that a late write may have changed.
    fn finish(&mut self) -> Result<()> {
        let doubted: Vec<Key> = std::mem::take(&mut self.target.doubted).into_iter().collect();
        for keys in doubted.chunks(PAGE_KEYS) {
            let differing = compare::differing(&mut self.primary, &mut self.target.server, keys)?;
            self.replay.invalidate(&differing, "late");
        }
        self.copy_stale(false)?;
        self.check()?;
        let position = Position { is_stopped: true, ..self.position() };
        marker::publish(&mut self.target.server, &self.primary, position, &[])?;
        self.log(format!("stopped: {}", self.counts()));
        self.name_left_out();
        Ok(())
    }

    fn position(&self) -> Position {
        Position { offset: self.offset, left_out: self.replay.left_out.len() as u64, is_stopped: false }
    }

    fn counts(&self) -> String {
        let mut text = format!("{} commands, {} keys left out", self.commands, self.replay.left_out.len());
        let copies: Vec<String> = self.replay.copies.iter().map(|(reason, count)| format!("{reason} {count}")).collect();
        if !copies.is_empty() {
            text += &format!("; copied again: {}", copies.join(", "));
        }
        if !self.target.doubted.is_empty() {
            text += &format!("; {} keys in doubt, which the cut-over compares", self.target.doubted.len());
        }
        if self.replay.cross_slot > 0 {
            text += &format!("; {} writes need spec.slots: One or spec.transactions: Table", self.replay.cross_slot);
        }
        text
    }

    fn name_left_out(&self) {
        let mut tally = Tally::default();
        self.replay.left_out.iter().for_each(|(key, reason)| tally.add(reason, key));
        tally.say("left out");
    }
}
