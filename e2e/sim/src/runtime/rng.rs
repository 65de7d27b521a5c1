//! Choices that are neither options nor faults, by subject: what one subject draws more or less does not change what another one draws.

use fastrand::Rng;

/// A stream of choices for each subject, all from one seed.
pub(crate) struct Rngs {
    /// What clients ask, where, how long they wait and pause.
    pub(crate) clients: Rng,
    /// What becomes of messages.
    pub(crate) network: Rng,
    /// How long disks take, and what a crash leaves on them.
    pub(crate) disks: Rng,
    /// When the admin acts, and which of its orders come late.
    pub(crate) admin: Rng,
    /// How long the store of objects takes, and which requests fail.
    pub(crate) store: Rng,
    /// Seeds, ticks and turns of nodes.
    pub(crate) nodes: Rng,
    /// When replicas are looked at.
    pub(crate) looks: Rng,
    /// What operators see, when they act, and what becomes of it.
    pub(crate) operator: Rng,
    /// The moments of scratch copies, and all that happens to them.
    pub(crate) copies: Rng,
    /// What the applications ask, and what becomes of their links.
    pub(crate) applications: Rng,
    /// What consumers, mirrors and their writers do.
    pub(crate) streams: Rng,
    /// What transactions across shards do, and what befalls their coordinators.
    pub(crate) transactions: Rng,
}

impl Rngs {
    pub(crate) fn of(seed: u64) -> Rngs {
        let mut root = Rng::with_seed(seed);
        Rngs {
            clients: root.fork(),
            network: root.fork(),
            disks: root.fork(),
            admin: root.fork(),
            store: root.fork(),
            nodes: root.fork(),
            looks: root.fork(),
            operator: root.fork(),
            copies: root.fork(),
            applications: root.fork(),
            streams: root.fork(),
            transactions: root.fork(),
        }
    }
}
