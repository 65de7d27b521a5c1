//! The clients of the mirrored tables. They mostly write to the primary, and now and then try the other table.

use super::{
    pair::Pair,
    phase::Phase,
    router::{self, Router, Sent},
};
use crate::{
    checkers::contents::PAIR,
    limits::{WRITERS_PERIOD, WRITERS_REST},
    models::cluster::Cluster,
    runtime::Context,
    violation::{Check, Violation},
    workloads::mixture,
};
use fastrand::Rng;
use std::collections::BTreeMap;
use strata_base::SlotRange;
use strata_e2e::history::Call;
use strata_kv::{Reply, protocol::slot::slot_of};

/// What they do beside the [`mixture`]. `@` and `K` are keys of one slot, `T` is a time to live, and `L` a value that small entries must stage.
const COMMANDS: &[&str] = &[
    "set @ short",
    "set @ L",
    "set @ L px T",
    "set @ short px T",
    "append @ tail",
    "setrange @ 3 patch",
    "mset @ L K short",
    "pexpire @ T",
    "persist @",
    "persist @",
    "getex @ persist",
    "get @",
    "rename @ K",
    "rename @ K",
    "copy @ K replace",
    "move @ 1",
    "del @",
    "multi ; del @ ; hset @ a L b L ; hpexpire @ T fields 1 a",
    "multi ; set @ L ; rename @ K",
    "multi ; append @ head ; rename @ K ; append K tail",
    "multi ; select 1 ; set @ short px T",
];

const COUNTER: &str = "counter:";

#[derive(Default)]
pub(crate) struct Writers {
    open: [Option<Open>; 3],
    /// The highest acknowledged value of each counter, whichever table gave it.
    counters: BTreeMap<String, i64>,
}

struct Open {
    sent: [Sent; 1],
    key: String,
    name: &'static str,
    /// Of a counter, its highest acknowledged value when the call was sent.
    floor: i64,
}

fn choose(rng: &mut Rng, flushes_all: bool) -> (String, Call) {
    let tag = rng.u8(..8);
    let [key, other] = [(); 2].map(|()| format!("{{{tag}}}:{}", rng.u8(..2)));
    let line = match rng.u8(..200) {
        0 if flushes_all => "flushall",
        1 | 2 => "multi ; select 1 ; exists @ ; flushdb",
        3..30 if !flushes_all => return (format!("{COUNTER}{tag}"), Call::with("incr", format!("{COUNTER}{tag}"))),
        30..100 => COMMANDS[rng.usize(..COMMANDS.len())],
        _ => return mixture::choose(rng, true),
    };
    let mut words = line.split(' ');
    let name = words.next().unwrap_or_default();
    let draw = |word| match word {
        "@" => key.clone(),
        "K" => other.clone(),
        "T" => rng.u32(20..1_500).to_string(),
        "L" => (0..rng.u8(8..100)).map(|_| rng.alphanumeric()).collect(),
        word => String::from(word),
    };
    let arguments = words.map(draw).collect();
    (key, Call { name, arguments })
}

pub(super) fn is_resting(cx: &Context) -> bool {
    !cx.options.time_is_sound && cx.now() % WRITERS_PERIOD >= WRITERS_PERIOD - WRITERS_REST
}

impl Writers {
    pub(super) fn step(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        router: &mut Router,
        pair: &Pair,
        phase: Phase,
    ) -> Result<(), Violation> {
        for nth in 0..self.open.len() {
            self.open[nth] = match self.open[nth].take() {
                None if phase == Phase::Draining || is_resting(cx) || cx.rng.streams.bool() => None,
                None => self.begin_write(cx, cluster, router, pair),
                Some(open) => match router.take_replies(cx, &open.sent).as_deref() {
                    None => Some(open),
                    Some([Some(Reply::Integer(number))]) => self.judge(open, *number).map(|()| None)?,
                    Some(_) => None,
                },
            };
        }
        Ok(())
    }

    fn begin_write(&self, cx: &mut Context, cluster: &Cluster, router: &mut Router, pair: &Pair) -> Option<Open> {
        let (node, rng) = (router::any_node(cx, cluster), &mut cx.rng.streams);
        let (key, call) = choose(rng, cx.options.streams?.flushes_all);
        let (table, slot) = (PAIR[pair.primary ^ usize::from(rng.u8(..4) == 0)], slot_of(key.as_bytes()));
        let route = router::routes_at(cluster, node, table, SlotRange::new(slot, slot)?)?.pop()?;
        let floor = self.counters.get(&key).copied().unwrap_or(0);
        Some(Open { sent: [router.send(cx, cluster, &route, mixture::for_shard(&call))], key, name: call.name, floor })
    }

    fn judge(&mut self, Open { key, name, floor, .. }: Open, number: i64) -> Result<(), Violation> {
        // A standby shows no half of a transaction either.
        if name == "eval_ro" && number != 0 {
            return Err(Check::Mirror.says(format!("the audit of {key} is off by {number}")));
        }
        if key.starts_with(COUNTER) {
            if number <= floor {
                return Err(Check::Mirror.says(format!("an increment of {key} returns {number}, after {floor} was acknowledged")));
            }
            let highest = self.counters.entry(key).or_default();
            *highest = number.max(*highest);
        }
        Ok(())
    }
}
