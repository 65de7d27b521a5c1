//! One machine of a node: its private state, and what it last heard of the others.

pub(super) mod report;

pub use report::ReportPart;

use super::{
    Effect, Event, Mail, Mailbox, Wants,
    archive::{ArchiveContext, Archiver},
    archive_state::ArchiveState,
    control::{Control, ControlContext},
    env::Env,
    mail::{Published, message::Message},
    node_state::NodeState,
    shard::{Loops, ShardLoop, ShardTurn},
};
use crate::clock::{FollowingClock, Moment};
use std::{fmt, sync::Arc};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};
use strata_engine::{
    EngineError,
    log::sync_history::SyncHistory,
    tablet::{Tablet, TabletStore},
};

/// Names a machine within its node. Mail is sent, and read, in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MachineId {
    /// A shard loop, numbered from 0.
    Loop(usize),
    /// Control.
    Control,
    /// The archiver. A node without a bucket has none.
    Archiver,
}

impl fmt::Display for MachineId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MachineId::Loop(number) => write!(out, "loop-{number}"),
            MachineId::Control => out.write_str("control"),
            MachineId::Archiver => out.write_str("archiver"),
        }
    }
}

/// A shard loop, control or the archiver.
pub struct Machine<T> {
    id: MachineId,
    pub(super) env: Env<T>,
    pub(super) core: Core<T>,
    pub(super) node: Arc<NodeState>,
    pub(super) archive: Arc<ArchiveState>,
    pub(super) loops: Loops,
    clock: FollowingClock,
}

/// The private state of a machine.
pub(super) enum Core<T> {
    Loop(Box<ShardLoop<T>>),
    Control(Box<Control>),
    Archiver(Box<Archiver>),
}

/// A machine at work.
pub(super) enum Working<'a, T> {
    Loop(ShardTurn<'a, T>),
    Control(&'a mut Control, ControlContext<'a, T>),
    Archiver(&'a mut Archiver, ArchiveContext<'a, T>),
}

impl<T> Machine<T> {
    pub(super) fn open(
        id: MachineId,
        env: Env<T>,
        node: Arc<NodeState>,
        tablets: &dyn TabletStore,
        history: &SyncHistory,
    ) -> Result<Machine<T>, EngineError> {
        let core = match id {
            MachineId::Loop(number) => Core::Loop(Box::new(ShardLoop::new(number, env.settings.loops, node.life))),
            MachineId::Control => Core::Control(Box::new(Control::new(NodeState::clone(&node), history.clone()))),
            MachineId::Archiver => {
                let settings = env.settings.tier.clone().expect("an archiver has a bucket");
                let memory = history.archive.of(node.identity.archive_epoch);
                Core::Archiver(Box::new(Archiver::new(settings, memory, &env.settings.memory)))
            }
        };
        let (loops, clock) = (Loops::new(env.settings.loops), FollowingClock::new(&node.clock));
        let mut machine = Machine { id, env, core, node, archive: Arc::default(), loops, clock };
        match machine.working() {
            Working::Loop(mut shards) => shards.open_replicas(tablets)?,
            Working::Control(control, mut cx) => control.reopen_archive(&mut cx),
            Working::Archiver(..) => {}
        }
        Ok(machine)
    }

    /// Which one it is.
    pub fn id(&self) -> MachineId {
        self.id
    }

    /// The tablets of the node, as control or the archiver has last heard of them.
    pub fn tablets(&self) -> Vec<(ShardId, Arc<dyn Tablet>)> {
        self.loops.statuses().filter_map(|replica| Some((replica.shard, replica.tablet()?))).collect()
    }

    /// Names the function that is told when a command enters a stage, for traces.
    pub fn trace_stages(&mut self, on_stage: fn(&mut T, &'static str)) {
        self.env.on_stage = on_stage;
    }

    /// Reads its mail, takes the events that [`Placement::dispatch`] has given it, and returns what follows from them.
    pub fn turn(&mut self, now: Moment, mailbox: Mailbox, events: impl IntoIterator<Item = Event<T>>) -> Vec<Effect<T>> {
        (self.env.now, self.env.turns) = (now, self.env.turns + 1);
        self.read_clock();
        mailbox.into_mail().for_each(|mail| self.read_mail(mail));
        let (id, events) = (self.id, events.into_iter());
        match self.working() {
            Working::Loop(mut shards) => shards.run(events),
            Working::Control(control, mut cx) => control.run(&mut cx, events),
            Working::Archiver(archiver, mut cx) => archiver.run(&mut cx, events),
        }
        self.env.send_queued();
        if self.env.post.is_due() {
            let state = self.state();
            let is_peer = |to: &MachineId| std::mem::discriminant(to) != std::mem::discriminant(&id);
            let (receivers, settings) = (self.node.placement.machines().filter(is_peer), &self.env.settings);
            let mail = self.env.post.take(receivers, &state, &settings.memory, settings.feed_bytes_max);
            self.env.effects.extend(mail.into_iter().map(|(to, mail)| Effect::Post { to, mail }));
        }
        // Behind the mail: a loop knows of a catalog before the commands that it allows.
        if let Working::Control(control, mut cx) = self.working() {
            control.publish_routes(&mut cx);
        }
        std::mem::take(&mut self.env.effects)
    }

    /// What would be begun at once if it came now: the rest is queued or held until what is under way has ended.
    pub fn wants(&self) -> Wants {
        if let Core::Loop(shards) = &self.core { shards.wants() } else { Wants::ALL }
    }

    /// Whether it needs another turn even without an event.
    pub fn has_work(&self) -> bool {
        matches!(&self.core, Core::Loop(shards) if shards.has_work())
    }

    /// The state of the node, as this machine knows it.
    pub(super) fn node(&self) -> &NodeState {
        if let Core::Control(control) = &self.core { control.state() } else { &self.node }
    }

    pub(super) fn working(&mut self) -> Working<'_, T> {
        let Machine { env, node, archive, loops, .. } = self;
        match &mut self.core {
            Core::Loop(shards) => Working::Loop(shards.turn(env, node, archive)),
            Core::Control(control) => Working::Control(control, ControlContext { env, shards: loops, archive }),
            Core::Archiver(archiver) => Working::Archiver(archiver, ArchiveContext { env, node, shards: loops }),
        }
    }

    fn state(&mut self) -> Published {
        match self.working() {
            Working::Loop(shards) => Published::Loop(Arc::new(shards.status())),
            Working::Control(control, _) => Published::Node(control.next_state()),
            Working::Archiver(archiver, cx) => Published::Archive(archiver.next_state(&cx.view())),
        }
    }

    fn read_clock(&mut self) {
        let now = self.env.now;
        let now_ms = if let Core::Control(control) = &mut self.core { control.read_clock(now) } else { self.clock.now_ms(now) };
        self.env.now_ms = if planted(Mistake::LocalClock) { now.wall_ms } else { now_ms };
    }

    fn read_mail(&mut self, mail: Mail) {
        let (state, messages) = mail.open();
        let from = state.sender();
        match state {
            Published::Loop(status) => self.loops.update(status),
            Published::Archive(archive) => self.archive = archive,
            Published::Node(node) => {
                self.clock.follow(&node.clock);
                self.read_clock();
                let before = std::mem::replace(&mut self.node, node);
                if let Working::Loop(mut shards) = self.working() {
                    shards.on_node_state(&before);
                }
            }
        }
        let mut working = self.working();
        if let Working::Control(control, cx) = &mut working {
            control.on_state(cx, from);
        }
        for message in messages {
            match (&mut working, message) {
                (Working::Loop(shards), Message::Task(shard, task)) => shards.on_task(shard, task),
                (Working::Control(control, _), Message::Route(change)) => control.on_route_change(change),
                (Working::Control(control, cx), Message::Relay(shard, task)) => control.relay(cx, shard, task),
                (Working::Archiver(archiver, cx), Message::Archive(task)) => archiver.on_task(cx, *task),
                (Working::Archiver(archiver, cx), Message::Feed(feed)) => archiver.on_feed(cx, feed),
                _ => unreachable!("each kind of message is posted to one kind of machine"),
            }
        }
    }
}
