//! What connections, peers and the admin ports do with a host, without knowing its machines.

use super::{Inboxes, Token, inboxes::Input};
use crate::{
    host::{Command, DiskRead, Event, Leased, Machine, MachineId, NotDone, Outcome, ReportPart},
    limits,
    memory::Account,
    routes::RouteTable,
    shell::integrity::Findings,
    shell::runtime::{clock::SystemClock, inbox::Kind, readers::Readers},
    shell::s3::history::ArchivedLog,
};
use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use std::{
    cmp::Reverse,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64},
    },
    time::Duration,
};
use strata_base::StoreId;
use strata_node_api::{Answer, HotKey, NodeLoad, Order, Report};
use tokio::sync::{oneshot, watch};

/// Who led what at one moment. Its leases keep tablets open, so an idle connection holds none.
pub type Routes = Guard<Arc<RouteTable>>;

/// The way to a host.
#[derive(Clone)]
pub struct HostHandle {
    pub(super) inboxes: Arc<Inboxes>,
    pub(super) readers: Arc<Readers>,
    /// Who leads what, as far as the host knows.
    pub routes: watch::Receiver<Arc<RouteTable>>,
    /// The same for commands, which read it without a lock. It is never the older of the two.
    pub(super) current_routes: Arc<ArcSwap<RouteTable>>,
    /// The store of this node.
    pub store: StoreId,
    /// The clocks that the host lives by.
    pub clock: SystemClock,
    /// The cluster's log in the bucket, if it has one.
    pub archived_log: Option<Arc<ArchivedLog>>,
    /// For its size.
    pub record_cache: Arc<strata_engine::tablet::RecordCache>,
    /// The number of times that a tablet has begun to keep committed entries waiting.
    pub write_stalls: Arc<AtomicU64>,
    /// How busy the node is; none in its first seconds.
    pub(super) load: Arc<ArcSwapOption<NodeLoad>>,
    /// What is known of damage on the disk.
    pub integrity: Arc<Findings>,
    /// The account of the node's memory.
    pub memory: Account,
    /// Set just before the Raft log is closed. Workers still run then, and their writes fail.
    pub is_log_closed: Arc<AtomicBool>,
}

impl HostHandle {
    /// Who leads what, now.
    pub fn current_routes(&self) -> Routes {
        self.current_routes.load()
    }

    /// Gives an event to the host. Returns false if an inbox was full, so that some of it is lost.
    pub fn offer(&self, event: Event<Token>) -> bool {
        let mut is_taken = true;
        self.inboxes.offer(event, |_| is_taken = false);
        is_taken
    }

    /// Gives the host the result of one of its effects.
    pub fn give(&self, event: Event<Token>) {
        self.inboxes.reply(event);
    }

    /// Gives an order. Returns where its answer arrives; none if the node is too busy to take it.
    pub fn order(&self, order: Order) -> Option<oneshot::Receiver<Answer>> {
        let (ticket, answer) = self.inboxes.ticket();
        self.offer(Event::Order { order: Box::new(order), ticket }).then_some(answer)
    }

    /// Commands, in their order; where a queue is full, they had no effect. Those that a lease granted their read go past the host.
    pub fn submit(&self, mut commands: Vec<Command<Token>>) {
        commands.iter_mut().for_each(|command| command.token.enter("queue"));
        let granted = |command: Command<Token>| match DiskRead::by_lease(command, || self.clock.monotonic_ms()) {
            Ok(read) => {
                // A read by a lease never comes back.
                drop(self.readers.read(read));
                None
            }
            Err(command) => Some(command),
        };
        self.inboxes.offer(Event::Commands(commands.into_iter().filter_map(granted).collect()), |refused| {
            if let Event::Commands(commands) = refused {
                // A client that went away takes no reply.
                commands.into_iter().for_each(|command| drop(command.token.send(Outcome::NotDone(NotDone::Busy))));
            }
        });
    }

    /// Answers a read beside the queue at once, where a lease allows it; otherwise it is to be submitted. Readers have it where it takes long, and the host answers
    /// it as soon as a quorum has confirmed the leader.
    pub fn read_now(&self, command: Command<Token>) -> Option<Command<Token>> {
        let lease = self.current_routes().lease(command.shard).filter(|_| command.is_beside_queue && !command.room.is_spent()).cloned();
        match lease.map(|lease| lease.read_into(&command.room, &command.call, command.slots, || self.clock.monotonic_ms())) {
            Some(Leased::Reply(reply)) => {
                command.room.take(&reply);
                // A client that went away takes no reply.
                let _ = command.token.send(Outcome::Reply(reply));
                None
            }
            Some(Leased::Disk(grant)) => Some(Command { grant: Some(grant), ..command }),
            Some(Leased::Host) | None => {
                let Some(why) = command.room.shortage() else { return Some(command) };
                let _ = command.token.send(Outcome::NotDone(why));
                None
            }
        }
    }

    /// What the node says of itself; `None` where a machine does not answer in time.
    pub async fn report(&self) -> Option<Report> {
        let mut report = ReportPart::join(self.look_at_all(Machine::report).await?);
        report.integrity.scrub = self.integrity.scrub().map(|status| status.report);
        Some(Report { load: self.load(), ..report })
    }

    /// How busy the node is; none in its first seconds.
    pub fn load(&self) -> Option<NodeLoad> {
        self.load.load().as_deref().cloned()
    }

    /// The hottest keys of the shards that the node leads, the hottest first; `None` where a machine does not answer in time.
    pub async fn hot_keys(&self) -> Option<Vec<HotKey>> {
        let mut keys = self.look_at_all(Machine::hot_keys).await?.concat();
        keys.sort_by_key(|key| Reverse(key.work));
        keys.truncate(strata_kv::limits::HOT_KEYS_SHOWN_MAX);
        Some(keys)
    }

    /// What is seen of each machine between two turns; `None` where one does not answer in time. Control is first: a shard that it calls closed
    /// has then applied its last entry.
    pub async fn look_at_all<R: Send + 'static>(&self, see: fn(&Machine<Token>) -> R) -> Option<Vec<R>> {
        let control = self.look_at(MachineId::Control, see).await?;
        self.look_at_each(|id| *id != MachineId::Control, see).await.into_iter().chain([Some(control)]).collect()
    }

    /// Likewise of some machines, each by itself.
    pub async fn look_at_each<R: Send + 'static>(&self, is_asked: fn(&MachineId) -> bool, see: fn(&Machine<Token>) -> R) -> Vec<Option<R>> {
        let ids: Vec<MachineId> = self.inboxes.ports.keys().copied().filter(is_asked).collect();
        futures_util::future::join_all(ids.into_iter().map(|id| self.look_at(id, see))).await
    }

    /// Likewise of one machine.
    pub async fn look_at<R: Send + 'static>(&self, id: MachineId, see: fn(&Machine<Token>) -> R) -> Option<R> {
        let (sender, receiver) = oneshot::channel();
        // Who asked may have gone.
        let look = move |machine: &Machine<Token>| drop(sender.send(see(machine)));
        self.inboxes.ports.get(&id)?.inbox.offer(Input::Look(Box::new(look)), Kind::Urgent).ok()?;
        tokio::time::timeout(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS), receiver).await.ok()?.ok()
    }

    /// The slowest turn of any shard loop, of late.
    pub fn slowest_turn_micros(&self) -> u64 {
        let loops = self.inboxes.ports.iter().filter(|(id, _)| matches!(id, MachineId::Loop(_)));
        loops.map(|(_, port)| port.slowest_turn.micros()).max().unwrap_or(0)
    }
}
