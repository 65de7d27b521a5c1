//! Commands for other keys overtake a long write, so that it delays only those who share its keys or its pipeline.
//!
//! ```text
//! queue ─┬─ other keys ──────────────► evaluated, and what they write is noted
//!        └─ its keys, its pipeline ──► held back until it is proposed
//! long write ─► has read none of that, and nothing that has expired since? ─┬─ yes ─► proposed, with a new HLC
//!                                                                           └─ no ──► evaluated again, while all wait
//! ```
//!
//! A script may use keys that it does not name, so the names only avoid [conflicts](super::conflicts), and do not rule them out.
//!
//! Nobody overtakes in a shard with a change stream. A standby takes the id of a staged value for the place at which its write began.

use super::conflicts::{ReadKeys, WrittenKeys};
use crate::{
    host::{
        NotDone, ReplyRoom,
        shard::{
            context::LoopContext,
            write::{
                WriteState,
                queue::{Queued, size, take_overdue},
            },
        },
    },
    limits,
};
use std::collections::{BTreeMap, VecDeque};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};
use strata_kv::{
    Effect, Evaluation, Facts,
    command::{Call, Run},
    connection::{cross_shard::Claim, transaction},
};
use xxhash_rust::xxh3::xxh3_64;

/// What is known of a command from its earlier evaluations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Known {
    Nothing,
    /// It is too long for the event loop, which need not find that out again while another long write runs.
    IsLong,
    /// It is long, and those who overtook it have outdated its result.
    WasOutdated,
}

/// The kinds of writes that a leader lets nobody overtake, since one of them was outdated after a long run. Each is kept until a monotonic time.
#[derive(Debug, Default)]
pub(crate) struct SlowKinds(BTreeMap<u64, u64>);

impl SlowKinds {
    /// The command, and the text or the name of its script.
    fn kind_of(call: &Call) -> u64 {
        let script = call.arguments.get(1).filter(|_| call.spec.group == "scripting");
        xxh3_64(script.map_or(call.spec.name.as_bytes(), |script| script))
    }

    pub(super) fn contains(&self, call: &Call) -> bool {
        self.0.len() >= limits::SLOW_KINDS_MAX || (!self.0.is_empty() && self.0.contains_key(&SlowKinds::kind_of(call)))
    }

    /// At each tick.
    pub(crate) fn age(&mut self, now_ms: u64) {
        self.0.retain(|_, until_ms| now_ms < *until_ms);
    }
}

/// What a long write needs to be overtaken.
#[derive(Debug)]
pub(super) struct Overtaking {
    claim: Claim,
    /// The last id that it may give to a payload. Those who overtake it take later HLCs.
    last_id: Hlc,
    /// None until somebody has overtaken it.
    written: Option<WrittenKeys>,
}

/// The keys of a call that may overtake, or be overtaken. Steps of transactions across shards do neither.
fn claim_of(call: &Call) -> Option<Claim> {
    let is_plain = matches!(call.spec.run, Run::Keyed { .. } | Run::Watch(_));
    let has_few_keys = || match transaction::is_transaction(call) {
        // To find its keys is to parse all of it.
        true => call.arguments.len() <= limits::OVERTAKING_TRANSACTION_WORDS_MAX,
        false => call.key_positions().nth(limits::OVERTAKING_CALL_KEYS_MAX).is_none(),
    };
    (is_plain && has_few_keys()).then(|| Claim::of(call, false)).filter(|claim| !claim.is_empty())
}

impl Overtaking {
    /// None if all must wait for this write. A blocking one may have a place in a line, which the writes of others would move.
    pub(super) fn of(call: &Call, hlc: Hlc, facts: &Facts) -> Option<Overtaking> {
        let claim = claim_of(call).filter(|_| call.patience().is_none() && !facts.may_stream)?;
        Some(Overtaking { claim, last_id: Hlc::from_u64(hlc.as_u64() + limits::OVERTAKEN_IDS_MAX), written: None })
    }

    pub(super) fn has_begun(&self) -> bool {
        self.written.is_some()
    }

    pub(super) fn has_room(&self) -> bool {
        self.written.as_ref().is_none_or(WrittenKeys::has_room)
    }

    /// Whether the write has given out only its own ids.
    pub(super) fn covers(&self, evaluation: &Evaluation) -> bool {
        evaluation.hlc <= self.last_id
    }

    /// Whether the write would come to the same at this HLC.
    pub(super) fn allows(&self, evaluation: &Evaluation, read: &ReadKeys, hlc: Hlc) -> bool {
        let is_in_time = evaluation.valid_until_ms.is_none_or(|until_ms| hlc.millis() <= until_ms);
        self.written.as_ref().is_none_or(|written| self.covers(evaluation) && is_in_time && !written.conflict_with(read))
    }
}

/// The commands that wait for a long write outside the queue, in their order. Their bytes count as the queue's.
pub(crate) struct HeldBack<T> {
    commands: VecDeque<Queued<T>>,
    /// Their pipelines and that of the long write, by the [id](ReplyRoom::id) of each room.
    rooms: BTreeMap<usize, ReplyRoom>,
    /// Whether one of them was woken for an element. Later commands could take that, so they wait in the queue.
    has_woken: bool,
}

impl<T> Default for HeldBack<T> {
    fn default() -> HeldBack<T> {
        HeldBack { commands: VecDeque::new(), rooms: BTreeMap::new(), has_woken: false }
    }
}

impl<T> HeldBack<T> {
    pub(crate) fn len(&self) -> usize {
        self.commands.len()
    }

    pub(super) fn hold_pipeline(&mut self, room: &ReplyRoom) {
        self.rooms.entry(room.id()).or_insert_with(|| room.clone());
    }

    pub(crate) fn take_overdue(&mut self, now_ms: u64) -> VecDeque<Queued<T>> {
        take_overdue(&mut self.commands, now_ms)
    }
}

impl<T> WriteState<T> {
    /// Whether the queue goes on, as far as long writes are concerned.
    pub(crate) fn may_overtake(&self) -> bool {
        let is_open = |overtaking: &Option<Overtaking>| overtaking.as_ref().is_some_and(Overtaking::has_room);
        !self.held_back.has_woken && self.offloaded.as_ref().is_none_or(|offloaded| is_open(&offloaded.overtaking))
    }

    /// Returns the next command of the queue, unless it must wait for a long write.
    pub(crate) fn admit_beside_long_write(&mut self, queued: Queued<T>) -> Option<Queued<T>> {
        let follows = !self.held_back.rooms.is_empty() && self.held_back.rooms.contains_key(&queued.command.room.id());
        let overtaking = self.offloaded.as_mut().and_then(|offloaded| offloaded.overtaking.as_mut());
        let meets = |long: &Overtaking| {
            queued.known != Known::Nothing || claim_of(&queued.command.call).is_none_or(|claim| claim.meets(&long.claim))
        };
        if (follows && !planted(Mistake::PipelineOvertakes)) || overtaking.as_deref().is_some_and(meets) {
            self.hold_back(queued);
            return None;
        }
        if let Some(overtaking) = overtaking {
            overtaking.written.get_or_insert_with(WrittenKeys::default);
            self.hlc = self.hlc.max(overtaking.last_id);
        }
        Some(queued)
    }

    /// Has a command wait until no long write runs, and the rest of its pipeline with it.
    pub(crate) fn hold_back(&mut self, queued: Queued<T>) {
        self.held_back.hold_pipeline(&queued.command.room);
        self.held_back.has_woken |= queued.woken_by.is_some();
        self.queue_bytes += size(&queued);
        self.held_back.commands.push_back(queued);
    }

    /// Puts the commands that were held back in front of the queue. Blocked commands that were woken stay first, in their order.
    pub(crate) fn release_held_back(&mut self) {
        if self.held_back.rooms.is_empty() {
            return;
        }
        let mut first = Vec::from(std::mem::take(&mut self.held_back).commands);
        first.extend(std::iter::from_fn(|| self.queue.pop_front_if(|queued| queued.woken_by.is_some())));
        first.sort_by_key(|queued| (queued.woken_by.is_none(), queued.woken_by.as_ref().and(queued.waiting_place)));
        first.into_iter().rev().for_each(|queued| self.queue.push_front(queued));
    }

    /// A command was evaluated, perhaps beside a long write.
    pub(crate) fn note_overtaking(&mut self, effects: &[Effect]) {
        if let Some(written) = self.offloaded.as_mut().and_then(|offloaded| offloaded.overtaking.as_mut()?.written.as_mut()) {
            written.note(effects);
        }
    }

    /// Has a write evaluated again whose result others have outdated, while everybody waits. Its first run began at `begun_ms`, which is monotonic.
    pub(super) fn repeat_overtaken(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, begun_ms: u64) {
        let (now_ms, room) = (cx.env.now.monotonic_ms, queued.command.room.id());
        let run_ms = now_ms - begun_ms;
        if run_ms >= limits::SLOW_WRITE_MILLIS_MIN {
            self.slow_kinds.0.insert(SlowKinds::kind_of(&queued.command.call), now_ms + limits::SLOW_KIND_MILLIS);
        }
        let has_time = now_ms + 2 * run_ms <= queued.deadline_ms;
        // Its pipeline is among those that are held back, and blocked commands may be ahead of it.
        self.queue_bytes += size(&queued);
        self.held_back.commands.push_front(Queued { known: Known::WasOutdated, ..queued });
        self.release_held_back();
        if !has_time {
            self.send_back_pipeline(cx, room);
        }
    }

    /// Refuses the queued commands of one pipeline, which the client's node then sends again with new deadlines. To halt their room would
    /// refuse its commands for other shards, too.
    fn send_back_pipeline(&mut self, cx: &mut LoopContext<'_, T>, room: usize) {
        for queued in std::mem::take(&mut self.queue) {
            if queued.command.room.id() == room {
                self.queue_bytes -= size(&queued);
                cx.env.refuse(queued.command.token, NotDone::Busy);
            } else {
                self.queue.push_back(queued);
            }
        }
    }
}
