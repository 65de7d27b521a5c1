//! The marker: a hash on the target that exists while a copy is incomplete. `sync` and `cut-over` talk through it.
//!
//! | field | value |
//! | --- | --- |
//! | `owner` | the run that writes to this target |
//! | `offset:RUN_ID` | the target has all writes of that primary up to this offset |
//! | `left-out:RUN_ID` | how many of its keys the target lacks |
//! | `setting:RUN_ID` | what undoes the refusal of writes on that primary |
//! | `stop` | set by `cut-over` when the source takes no more writes |
//! | `stopped:RUN_ID` | nothing more is written for that primary |
//! | `asked` | set by a run that wants to resume, and by `cut-over`; an owner that is alive removes it |
//!
//! `sync` adds fields by which it can be resumed.

use crate::limits::POLL;
use bytes::Bytes;
use std::time::Duration;
pub use strata_client::key::MARKER as KEY;
use strata_client::{
    Error, Result,
    clock::{Timer, pause},
    limits::IN_FLIGHT_MAX,
    server::Server,
    wire::Reply,
};

/// How far the target is with one primary.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Position {
    pub offset: u64,
    pub left_out: u64,
    pub is_stopped: bool,
}

/// The right of one run to write to a target.
pub struct Claim(String);

pub fn require_empty(target: &mut Server) -> Result<()> {
    if exists(target)? {
        return Err(target.endpoint.fails("holds the incomplete copy of another run: if that has ended, empty the target with FLUSHALL"));
    }
    target.scan(|target, keys| {
        Err(target.endpoint.fails(format!(
            "is not empty (it has {}): it may be cut over already, or in use; name an empty target, or use copy --merge",
            keys[0]
        )))
    })
}

impl Claim {
    /// Takes a target that is empty.
    pub fn take(target: &mut Server) -> Result<Claim> {
        require_empty(target)?;
        let claim = Claim::new(target)?;
        claim.renew(target)?;
        Ok(claim)
    }

    /// Takes a target from a run that shows no sign of life. By then its last writes have left the queues of the target.
    pub fn take_over(target: &mut Server, owner: &str) -> Result<Claim> {
        let claim = Claim::new(target)?;
        target.ask(KEY.request("HSET").words("asked").text(&claim.0))?;
        pause(IN_FLIGHT_MAX);
        match target.ask(KEY.request("HMGET").words("owner asked"))?.items() {
            [now, asked] if now.text() == owner && asked.text() == claim.0 => {}
            [Reply::Null, _] => {
                target.ask(KEY.request("HDEL").words("asked"))?;
                return Err(target.endpoint.fails("was cut over or emptied just now: start again only if it is empty"));
            }
            _ => return Err(target.endpoint.fails("is being written to by another `sync`: leave that running, or end it first")),
        }
        target.ask(KEY.request("HSET").words("owner").text(&claim.0))?;
        claim.is_asked_to_stop(target)?;
        Ok(claim)
    }

    fn new(target: &mut Server) -> Result<Claim> {
        Ok(Claim(format!("{}-{}", target.now_ms()?, std::process::id())))
    }

    /// Writes the marker where there is none.
    pub fn renew(&self, target: &mut Server) -> Result<()> {
        target.ask(KEY.request("HSETNX").words("owner").text(&self.0))?;
        self.is_asked_to_stop(target).map(drop)
    }

    /// An error if the claim is lost. Shows a run that wants to resume that this one is alive.
    pub fn is_asked_to_stop(&self, target: &mut Server) -> Result<bool> {
        match target.ask(KEY.request("HMGET").words("owner stop asked"))?.items() {
            [owner, stop, asked] if owner.text() == self.0 => {
                if asked.bytes().is_some() {
                    target.ask(KEY.request("HDEL").words("asked"))?;
                }
                Ok(stop.bytes().is_some())
            }
            _ => Err(Error::Replaced(target.endpoint.to_string())),
        }
    }
}

/// The name of a field that exists for each primary.
pub fn field(name: &str, primary: &Server) -> Bytes {
    format!("{name}:{}", primary.fact("run_id")).into()
}

fn fields(primary: &Server) -> [Bytes; 3] {
    ["offset", "left-out", "stopped"].map(|name| field(name, primary))
}

/// Writes a position, and with it more fields of that primary.
pub fn publish(target: &mut Server, primary: &Server, position: Position, more: &[(&str, Bytes)]) -> Result<()> {
    let pairs = fields(primary).into_iter().zip([position.offset, position.left_out, position.is_stopped.into()]);
    let request = pairs.fold(KEY.request("HSET"), |request, (field, value)| request.bytes(&field).text(value));
    target.ask(request.all(more.iter().flat_map(|(name, value)| [field(name, primary), value.clone()]))).map(drop)
}

/// `None` until the snapshot of the primary is copied.
pub fn position(target: &mut Server, primary: &Server) -> Result<Option<Position>> {
    let values = target.ask(KEY.request("HMGET").all(fields(primary)))?;
    let numbers: Vec<u64> = values.items().iter().filter_map(|value| value.number()).collect();
    Ok(<[u64; 3]>::try_from(numbers).ok().map(|[offset, left_out, stopped]| Position { offset, left_out, is_stopped: stopped == 1 }))
}

pub fn exists(target: &mut Server) -> Result<bool> {
    has(target, "owner")
}

pub fn has(target: &mut Server, field: &'static str) -> Result<bool> {
    Ok(target.ask(KEY.request("HEXISTS").words(field))?.number() == Some(1))
}

/// The setting that a primary had before the first cut-over changed it: `current`, unless an earlier run has left it here.
pub fn remember_setting(target: &mut Server, primary: &Server, current: u64) -> Result<u64> {
    let field = format!("setting:{}", primary.fact("run_id"));
    target.ask(KEY.request("HSETNX").text(&field).text(current))?;
    Ok(target.ask(KEY.request("HGET").text(&field))?.number().unwrap_or(current))
}

/// Whether the owner answers within a time.
pub fn is_owner_alive(target: &mut Server, timeout: Duration) -> Result<bool> {
    target.ask(KEY.request("HSET").words("asked cut-over"))?;
    let timer = Timer::start();
    while has(target, "asked")? {
        if timer.elapsed() >= timeout {
            return Ok(false);
        }
        pause(POLL);
    }
    Ok(true)
}

pub fn ask_to_stop(target: &mut Server) -> Result<()> {
    target.ask(KEY.request("HSET").words("stop 1")).map(drop)
}

pub fn remove(target: &mut Server) -> Result<()> {
    target.ask(KEY.request("DEL")).map(drop)
}
