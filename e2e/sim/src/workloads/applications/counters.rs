//! Counters with one writer each, who therefore knows every reply in advance.

use super::{
    application::{Application, World, fresh_key, request},
    forwarding::Request,
};
use strata_base::Hlc;
use strata_kv::{Reply, limits::ONCE_MILLIS, protocol::reply_codec};
use strata_node::host::Outcome;

/// A plain client. Its GETDEL often finds nothing, and then changes nothing.
#[derive(Default)]
pub(crate) struct Pipelined {
    /// None after an unknown outcome.
    key: Option<String>,
    count: i64,
    sent: Vec<&'static str>,
}

impl Application for Pipelined {
    fn step(&mut self, outcomes: Vec<Outcome>, world: &mut World<'_>) -> Result<Request, String> {
        for (line, outcome) in self.sent.iter().zip(&outcomes) {
            let (expected, next) = match (*line, self.count) {
                ("incr @", count) => (Reply::Integer(count + 1), count + 1),
                (_, 0) => (Reply::Null, 0),
                (_, count) => (Reply::Bulk(count.to_string().into()), 0),
            };
            match outcome {
                Outcome::NotDone(_) | Outcome::Reply(Reply::Error(_)) => {}
                Outcome::Reply(reply) if *reply == expected => self.count = next,
                Outcome::Reply(_) => return Err(format!("{:?} gave {outcomes:?}, where {expected:?} was due", self.sent)),
                Outcome::Unknown(_) => {
                    (self.key, self.count) = (None, 0);
                    break;
                }
            }
        }
        let is_forwarded = world.rng.u8(..3) > 0;
        let length = if is_forwarded { world.rng.usize(1..4) } else { 1 };
        self.sent = (0..length).map(|_| if world.rng.bool() { "incr @" } else { "getdel @" }).collect();
        Ok(request(self.key.get_or_insert_with(|| fresh_key(world.rng)), &self.sent, is_forwarded))
    }
}

/// A client some of whose increments need memory for their replies. Without it they are undone, and the rest of their pipeline is refused.
#[derive(Default)]
pub(crate) struct LongReplies {
    /// None after an unknown outcome.
    key: Option<String>,
    count: i64,
}

impl Application for LongReplies {
    fn step(&mut self, outcomes: Vec<Outcome>, world: &mut World<'_>) -> Result<Request, String> {
        const SHORT: &str = "bitfield @ incrby i32 0 1";
        for outcome in &outcomes {
            match outcome {
                Outcome::Reply(Reply::Error(error)) if *error == reply_codec::LOST => {
                    // A stored reply expires after a minute, which passes here only when clocks jump.
                    if world.time_is_sound {
                        return Err(format!("increments gave {outcomes:?}, though no reply is too long to store"));
                    }
                    self.count += 1;
                }
                Outcome::NotDone(_) | Outcome::Reply(Reply::Error(_)) => {}
                Outcome::Reply(Reply::Array(counts)) if counts.first() == Some(&Reply::Integer(self.count + 1)) => self.count += 1,
                Outcome::Reply(_) => return Err(format!("increments gave {outcomes:?}, where {} was due", self.count + 1)),
                Outcome::Unknown(_) => {
                    *self = LongReplies::default();
                    break;
                }
            }
        }
        let long = format!("{SHORT}{}", " get i32 0".repeat(5));
        let lines = [(); 3].map(|()| if world.rng.bool() { SHORT } else { long.as_str() });
        Ok(request(self.key.get_or_insert_with(|| fresh_key(world.rng)), &lines, true))
    }
}

/// A client that repeats each ONCE until it has a reply.
#[derive(Default)]
pub(crate) struct Once {
    key: Option<String>,
    count: i64,
    /// A time of its shard before the current number was first sent, in milliseconds.
    since_ms: u64,
}

impl Once {
    /// Whether the shard may have forgotten the current number. That takes an hour, which passes here only when clocks jump.
    fn may_be_forgotten(&self, world: &World<'_>) -> bool {
        !world.time_is_sound && (world.applied)().is_none_or(|now| now.millis() >= self.since_ms + ONCE_MILLIS)
    }
}

impl Application for Once {
    fn step(&mut self, outcomes: Vec<Outcome>, world: &mut World<'_>) -> Result<Request, String> {
        match &outcomes[..] {
            [Outcome::Reply(Reply::Integer(count))] if *count == self.count + 1 => {
                self.count += 1;
                if !world.time_is_sound {
                    self.since_ms = (world.applied)().map_or(self.since_ms, Hlc::millis);
                }
            }
            [Outcome::Reply(Reply::Integer(count))] if *count > self.count && self.may_be_forgotten(world) => *self = Once::default(),
            [Outcome::Reply(Reply::Error(error))] if !error.text().starts_with("STALE") => {}
            [Outcome::Reply(reply)] => return Err(format!("ONCE number {} of a counter gave {reply:?}", self.count + 1)),
            _ => {}
        }
        Ok(request(self.key.get_or_insert_with(|| fresh_key(world.rng)), &[&format!("once @ {} incr @", self.count + 1)], false))
    }
}
