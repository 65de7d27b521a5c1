//! A client of the mirrored tables that counts with ONCE and takes a lock. It loses replies, and tries again at either table.

use super::{
    phase::Phase,
    router::{self, Router, Sent},
};
use crate::{
    checkers::contents::PAIR,
    models::cluster::Cluster,
    runtime::Context,
    violation::{Check, Violation},
};
use bytes::Bytes;
use strata_base::SlotRange;
use strata_kv::{Reply, command, protocol::slot::slot_of};

const KEY: &str = "retried";

#[derive(Default)]
pub(crate) struct Retrier {
    open: Option<[Sent; 1]>,
    /// The number of increments whose replies it has taken.
    counted: i64,
    /// The last fencing token that it has got.
    token: u64,
    /// The number of its attempts to take the lock. Each names another owner.
    owners: u64,
}

impl Retrier {
    pub(super) fn step(&mut self, cx: &mut Context, cluster: &Cluster, router: &mut Router, phase: Phase) -> Result<(), Violation> {
        let Some(sent) = &self.open else {
            self.open = (phase != Phase::Draining && !super::writer::is_resting(cx) && cx.rng.streams.u8(..4) == 0)
                .then(|| self.send(cx, cluster, router))
                .flatten();
            return Ok(());
        };
        let Some(replies) = router.take_replies(cx, sent) else { return Ok(()) };
        self.open = None;
        match &replies[..] {
            [Some(Reply::Integer(count))] if *count != self.counted + 1 => {
                return Err(Check::Mirror.says(format!("increment {} with ONCE returns {count}", self.counted + 1)));
            }
            [Some(Reply::Integer(_))] => self.counted += i64::from(cx.rng.streams.u8(..8) == 0),
            [Some(Reply::Bulk(token))] => {
                let token = String::from_utf8_lossy(token).parse().expect("a token is a number");
                if token <= std::mem::replace(&mut self.token, token) {
                    return Err(Check::Mirror.says(format!("the fencing token {token} is no higher than the one before")));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn send(&mut self, cx: &mut Context, cluster: &Cluster, router: &mut Router) -> Option<[Sent; 1]> {
        // A flush begins the count anew, and a jump of the clocks expires the reply.
        let may_count = !cx.options.streams?.flushes_all && cx.options.time_is_sound;
        self.owners += 1;
        let line = if may_count && cx.rng.streams.bool() {
            format!("once client {} incr {KEY}", self.counted + 1)
        } else if cx.rng.streams.bool() {
            format!("unlock {{{KEY}}}lock {}", self.token)
        } else {
            format!("lock {{{KEY}}}lock {} 5", self.owners)
        };
        let call = command::parse(line.split(' ').map(|word| Bytes::from(word.to_owned())).collect()).expect("it is well-formed");
        let (node, table, slot) = (router::any_node(cx, cluster), PAIR[cx.rng.streams.usize(..2)], slot_of(KEY.as_bytes()));
        let route = router::routes_at(cluster, node, table, SlotRange::new(slot, slot)?)?.pop()?;
        Some([router.send(cx, cluster, &route, call)])
    }
}
