//! `strata-follow cut-over`: ends `sync` at a point where the target has every write that the source acknowledged.
//!
//! ```text
//! rehearse ─► source refuses writes ─► target reaches its offsets ─► sync stops ─► marker removed
//!                    └──────────────── on any failure the source takes writes again ◄──────┘
//! ```
//!
//! Writes are refused and not paused: a paused write would be acknowledged by the source when the pause ends, and be lost. `sync` must stop before clients write to the
//! target, since the source goes on to delete what expires.

use crate::{
    limits::POLL,
    marker::{self, Position},
};
use clap::Args;
use std::time::Duration;
use strata_client::{
    Error, Result,
    clock::{Timer, pause},
    endpoint::BothArguments,
    output::{log, say},
    server::Server,
    source::Source,
    target::Target,
    wire::Request,
};

/// The setting by which a primary refuses writes, and a value that none can satisfy.
const FENCE: &str = "min-replicas-to-write";
const FENCED: u64 = 1_000_000;

/// What to cut over.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
    /// How long the target may take to catch up, in seconds. After that the source takes writes again, and `sync` goes on.
    #[arg(long, default_value_t = 5)]
    timeout_seconds: u64,
    /// Cut over although keys were left out.
    #[arg(long)]
    skip_unsupported: bool,
    /// You have stopped all writers: do not change the configuration of the source.
    #[arg(long)]
    writers_stopped: bool,
}

struct CutOver<'a> {
    arguments: &'a Arguments,
    primaries: Vec<Server>,
    target: Server,
    /// The earlier value of [`FENCE`] on each of the first primaries, where it may have been changed.
    before: Vec<u64>,
}

/// Cuts over, or leaves the source as it was.
pub fn run(arguments: &Arguments) -> Result<()> {
    let primaries = Source::connect(&arguments.servers.source()?)?.primaries;
    let mut target = Target::connect(arguments.servers.target()?)?.server;
    if !marker::exists(&mut target)? {
        return Err(target.endpoint.fails("follows no source: it was cut over already, or `strata-follow sync` has not begun"));
    }
    let mut cut_over = CutOver { arguments, primaries, target, before: Vec::new() };
    let is_resumed = cut_over.was_interrupted()?;
    if !is_resumed {
        // What fails here would also fail while writes stand still.
        cut_over.catch_up()?;
        cut_over.require_living_sync()?;
    }
    let timer = Timer::start();
    let left_out = cut_over.switch(is_resumed).map_err(|error| cut_over.give_up(error))?;
    marker::remove(&mut cut_over.target).map_err(|error| Error::Failed(format!("{error}; the copy is complete: run `cut-over` again")))?;
    say(format!("cut over in {} ms, {left_out} keys left out: point the clients to the target now", timer.elapsed().as_millis()));
    Ok(())
}

impl CutOver<'_> {
    /// Whether an earlier run has told `sync` to stop, and the source has refused writes since. Its offsets go on all the same, as keys expire.
    fn was_interrupted(&mut self) -> Result<bool> {
        if !marker::has(&mut self.target, "stop")? {
            return Ok(false);
        }
        let fences = self.primaries.iter_mut().map(|primary| setting(primary, FENCE)).collect::<Result<Vec<_>>>()?;
        Ok(fences.iter().all(|fence| *fence == Some(FENCED)))
    }

    /// The target of an idle source has caught up even if `sync` is dead. Two kinds are not asked: one that was told to stop, and one of a release without resume, which does not answer.
    fn require_living_sync(&mut self) -> Result<()> {
        let can_resume =
            self.target.ask(marker::KEY.request("HEXISTS").all([marker::field("stream", &self.primaries[0])]))?.number() == Some(1);
        let timeout = Duration::from_secs(self.arguments.timeout_seconds.max(1));
        if !can_resume || marker::has(&mut self.target, "stop")? || marker::is_owner_alive(&mut self.target, timeout)? {
            return Ok(());
        }
        let seconds = timeout.as_secs();
        Err(Error::Failed(format!(
            "no sign of life within {seconds} s: check that `sync` runs, or start it again so that it resumes; no write was refused"
        )))
    }

    /// Lets the source take writes again, unless clients may be writing to the target by now.
    fn give_up(&mut self, error: Error) -> Error {
        if marker::exists(&mut self.target) == Ok(false) {
            return self.target.endpoint.fails("was cut over by another run, or emptied: the source still refuses writes; run `compare`");
        }
        self.unfence();
        error
    }

    /// Returns how many keys were left out.
    fn switch(&mut self, is_resumed: bool) -> Result<u64> {
        // Writers do not wait for a target that is down.
        let patience = std::mem::replace(&mut self.target.endpoint.patience, Duration::from_secs(self.arguments.timeout_seconds));
        if !self.arguments.writers_stopped {
            self.fence()?;
        }
        if !is_resumed {
            self.catch_up()?;
        }
        // From here on `sync` cannot go on, so giving up costs the whole copy.
        self.target.endpoint.patience = patience;
        self.stop(patience).map_err(Error::incomplete)
    }

    fn stop(&mut self, patience: Duration) -> Result<u64> {
        marker::ask_to_stop(&mut self.target)?;
        self.wait(patience, "stopped following", |_, position| position.is_stopped)
    }

    /// Waits until the target has what the source has now.
    fn catch_up(&mut self) -> Result<()> {
        let offsets = self.primaries.iter_mut().map(Server::offset).collect::<Result<Vec<_>>>()?;
        let timeout = Duration::from_secs(self.arguments.timeout_seconds);
        match self.wait(timeout, "caught up with", |nth, position| position.offset >= offsets[nth])? {
            left_out @ 1.. if !self.arguments.skip_unsupported => Err(Error::Failed(format!(
                "{left_out} keys were left out, which `sync` names: change or delete them on the source, or accept their loss with --skip-unsupported"
            ))),
            _ => Ok(()),
        }
    }

    /// Waits until the position of each primary is as wanted. Returns how many keys were left out.
    fn wait(&mut self, timeout: Duration, what: &str, is_wanted: impl Fn(usize, &Position) -> bool) -> Result<u64> {
        let (timer, mut left_out) = (Timer::start(), 0);
        for (nth, primary) in self.primaries.iter().enumerate() {
            left_out += loop {
                match marker::position(&mut self.target, primary)?.filter(|position| is_wanted(nth, position)) {
                    Some(position) => break position.left_out,
                    None if timer.elapsed() < timeout => pause(POLL),
                    None => {
                        let (source, seconds) = (&primary.endpoint, timeout.as_secs());
                        return Err(Error::Failed(format!(
                            "the target has not {what} {source} within {seconds} s: check that `sync` runs and is ready"
                        )));
                    }
                }
            };
        }
        Ok(left_out)
    }

    fn fence(&mut self) -> Result<()> {
        for primary in &mut self.primaries {
            // A maximum lag of 0 switches the other setting off; and before Redis 7, scripts write despite it.
            let major = primary.fact("redis_version").split('.').next().and_then(|major| major.parse::<u32>().ok());
            let (Some(7..), Some(before), Some(1..)) = (major, setting(primary, FENCE)?, setting(primary, "min-replicas-max-lag")?) else {
                return Err(primary
                    .endpoint
                    .fails(format!("cannot refuse writes by {FENCE}: stop the writers, and add --writers-stopped")));
            };
            let before = marker::remember_setting(&mut self.target, primary, before)?;
            log(format!("{}: refusing writes from now on; to undo: CONFIG SET {FENCE} {before}", primary.endpoint));
            self.before.push(before);
            primary.ask(Request::new("CONFIG SET").words(FENCE).text(FENCED))?;
        }
        Ok(())
    }

    fn unfence(&mut self) {
        for (primary, before) in self.primaries.iter_mut().zip(&self.before) {
            match primary.ask(Request::new("CONFIG SET").words(FENCE).text(before)) {
                Ok(_) => log(format!("{}: {FENCE} is {before} again", primary.endpoint)),
                Err(error) => log(format!("{error}; it may still refuse writes: run CONFIG SET {FENCE} {before} there")),
            }
        }
    }
}

fn setting(primary: &mut Server, name: &'static str) -> Result<Option<u64>> {
    primary.try_ask(Request::new("CONFIG GET").words(name)).map(|reply| reply.items().get(1)?.number())
}
