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
    Error, Result,
    clock::{Timer, pause},
    endpoint::BothArguments,
    limits::POLL,
    marker::{self, Position},
    output::{log, say},
    server::Server,
    source::Source,
    target::Target,
    wire::Request,
};
use clap::Args;
use std::time::Duration;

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
    // What fails here would also fail while writes stand still.
    cut_over.catch_up()?;
    let timer = Timer::start();
    let left_out = cut_over.switch().inspect_err(|_| cut_over.unfence())?;
    say(format!("cut over in {} ms, {left_out} keys left out: point the clients to the target now", timer.elapsed().as_millis()));
    Ok(())
}

impl CutOver<'_> {
    /// Returns how many keys were left out.
    fn switch(&mut self) -> Result<u64> {
        // Writers do not wait for a target that is down.
        let patience = std::mem::replace(&mut self.target.endpoint.patience, Duration::from_secs(self.arguments.timeout_seconds));
        if !self.arguments.writers_stopped {
            self.fence()?;
        }
        self.catch_up()?;
        // From here on `sync` cannot go on, so giving up costs the whole copy.
        self.target.endpoint.patience = patience;
        self.stop(patience).map_err(Error::incomplete)
    }

    fn stop(&mut self, patience: Duration) -> Result<u64> {
        marker::ask_to_stop(&mut self.target)?;
        let left_out = self.wait(patience, "stopped following", |_, position| position.is_stopped)?;
        marker::remove(&mut self.target)?;
        Ok(left_out)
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
            let mut get = |name| primary.try_ask(Request::new("CONFIG GET").words(name)).map(|reply| reply.items().get(1)?.number());
            // A maximum lag of 0 switches the other setting off.
            let (Some(before), Some(1..)) = (get(FENCE)?, get("min-replicas-max-lag")?) else {
                return Err(primary
                    .endpoint
                    .fails(format!("cannot refuse writes by {FENCE}: stop the writers, and add --writers-stopped")));
            };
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
