//! Another KVCluster that claims the path of a living one, by the claim that nodes make. It must be refused.

use crate::{
    models::{
        bucket::{layout, place},
        cluster::Cluster,
    },
    runtime::{
        Context,
        action::{Action, RivalStep},
    },
    time::{MILLI, SECOND},
    violation::Check,
};
use strata_archive::{
    TaskEvent,
    format::{
        documents::{OwnedIncarnation, Owner},
        layout::Name,
    },
    store::SimulatedObjects,
    write::ownership::{Claim, Intent, Takeover, TakeoverEffect},
};
use strata_base::IncarnationId;

/// Its incarnation, which no cluster of a run has.
const INCARNATION: IncarnationId = IncarnationId(1 << 32);

/// The other KVCluster.
#[derive(Default)]
pub(crate) struct Rival {
    /// The claim under way.
    takeover: Option<Takeover>,
    /// The number of claims so far, which names the last one.
    number: u64,
}

impl Rival {
    /// Somebody else is told to use the path; `may_continue` to go on with what lies there. Whether there is an owner, and no such claim.
    pub(super) fn begin(&mut self, cx: &mut Context, cluster: &Cluster, may_continue: bool) -> bool {
        let is_owned = cluster.bucket.as_ref().is_some_and(|bucket| bucket.store.inner().peek(&layout().key(Name::Owner)).is_some());
        if !is_owned || self.takeover.is_some() {
            return false;
        }
        self.number += 1;
        let owner = Owner {
            cluster: "rival".to_owned(),
            namespace_uid: "elsewhere".to_owned(),
            kv_cluster_uid: "rival".to_owned(),
            incarnation: INCARNATION,
            incarnations: vec![OwnedIncarnation { id: INCARNATION, parent: None, retired: false }],
        };
        let intent = if may_continue { Intent::Continue } else { Intent::Initialise };
        let claim = Claim { place: place(), layout: layout(), intent, owner, retire: Vec::new(), gone: None };
        self.takeover = Some(Takeover::new(claim));
        self.step(cx, cluster, self.number, RivalStep::Tick);
        true
    }

    pub(super) fn give_up(&mut self) {
        self.takeover = None;
    }

    /// Something befalls a claim, unless it was given up.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, number: u64, step: RivalStep) {
        let now_ms = cx.now() / MILLI;
        let Some(takeover) = self.takeover.as_mut().filter(|_| self.number == number) else { return };
        let event = match step {
            RivalStep::Tick => {
                cx.queue.after(SECOND, Action::Rival { number, step: RivalStep::Tick });
                TaskEvent::Tick
            }
            RivalStep::Ask(call) => {
                let Some(bucket) = &cluster.bucket else { return };
                let answer = bucket.store.answer(now_ms, call.request);
                let delay = cx.rng.store.u64(MILLI..20 * MILLI) + answer.after_ms * MILLI;
                return cx.queue.after(delay, Action::Rival { number, step: RivalStep::Answered(call.id, answer.result) });
            }
            RivalStep::Answered(id, answered) => TaskEvent::Answered { id, answered },
        };
        for effect in takeover.step(now_ms, event) {
            match effect {
                TakeoverEffect::Call(call) => cx.queue.after(MILLI, Action::Rival { number, step: RivalStep::Ask(call) }),
                TakeoverEffect::Refused(refusal) => {
                    self.give_up();
                    return cx.tell(format!("the other KVCluster is refused: {refusal}"));
                }
                TakeoverEffect::Taken(owner) => {
                    // Troubles are shorter than the watch of a beat that stands.
                    return cx.fail(Check::Bucket.says(format!("the path was taken from a cluster that lives: {owner:?}")));
                }
            }
        }
    }
}
