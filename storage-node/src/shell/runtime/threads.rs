//! The threads around a host. One runs its turns, one writes the log, one does the slow work of tablets, two that of files; many read
//! what is not in memory.

use super::{
    clock::SystemClock,
    files::FilesWorker,
    inbox::{Inbox, Kind},
    log_writer::LogWriter,
    rate_limit::Pace,
    readers::Readers,
    slowest_turn::SlowestTurn,
    workers::{Slow, SlowWorker, look_at_disk},
};
use crate::{
    host::{
        Command, DiskRead, Effect, Event, FilesWork, Host, HostEvent, HostSettings, Leased, NotDone, Outcome, PrefetchJob, ReadLease,
        Stores, Wants,
    },
    limits,
    routes::RouteTable,
    shell::{
        client::registry::Clients,
        peer::{
            client::Peers,
            snapshot::{self, SnapshotError},
        },
        s3::{cold_values::Segments, object_stores::ObjectStores},
    },
};
use arc_swap::{ArcSwap, Guard};
use crossbeam_channel::Sender;
use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    thread::{Builder, JoinHandle},
    time::Duration,
};
use strata_base::StoreId;
use strata_engine::{EngineError, log::LogBatch, tablet::Tablet};
use strata_kv::command::Call;
use strata_node_api::{Answer, Order, Report};
use tokio::sync::{oneshot, watch};

pub use super::token::Token;

/// Looks at a host between two turns.
pub type Look = Box<dyn FnOnce(&Host<Token>) + Send>;

/// What reaches the host's thread.
pub enum Input {
    /// For the host.
    Event(Event<Token>),
    /// An order, and where its answer goes.
    Order(Box<Order>, oneshot::Sender<Answer>),
    /// Looks at the host between two turns.
    Look(Look),
}

impl Input {
    fn kind(&self) -> Kind {
        let Input::Event(Event::Commands(commands)) = self else { return Kind::Urgent };
        match commands.iter().filter(|command| command.is_beside_queue).count() {
            0 => Kind::Writes,
            reads if reads == commands.len() => Kind::Reads,
            _ => Kind::Urgent,
        }
    }
}

/// Who led what at one moment. Its leases keep tablets open, so an idle connection holds none.
pub type Routes = Guard<Arc<RouteTable>>;

/// The way to a host.
#[derive(Clone)]
pub struct HostHandle {
    inbox: Arc<Inbox<Input>>,
    readers: Arc<Readers>,
    /// Who leads what, as far as the host knows.
    pub routes: watch::Receiver<Arc<RouteTable>>,
    /// The same for commands, which read it without a lock. It is never the older of the two.
    current_routes: Arc<ArcSwap<RouteTable>>,
    /// The store of this node.
    pub store: StoreId,
    /// The clocks that the host lives by.
    pub clock: SystemClock,
    /// How long it was busy at most.
    pub slowest_turn: Arc<SlowestTurn>,
}

impl HostHandle {
    /// Who leads what, now.
    pub fn current_routes(&self) -> Routes {
        self.current_routes.load()
    }

    /// Gives an event to the host; it comes back where the host's queue is full.
    pub fn offer(&self, input: Input) -> Result<(), Input> {
        let kind = input.kind();
        self.inbox.offer(input, kind)
    }

    /// Gives an event to the host from a thread that may wait.
    pub fn give(&self, input: Input) {
        // A host that is gone takes nothing; its process is ending.
        let kind = input.kind();
        self.inbox.give(input, kind);
    }

    /// Commands, in their order; where the queue is full, they had no effect. Those that a lease granted their read go past the host.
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
        let commands: Vec<_> = commands.into_iter().filter_map(granted).collect();
        if commands.is_empty() {
            return;
        }
        if let Err(Input::Event(Event::Commands(commands))) = self.offer(Input::Event(Event::Commands(commands))) {
            for command in commands {
                // A client that went away takes no reply.
                let _ = command.token.send(Outcome::NotDone(NotDone::Busy));
            }
        }
    }

    /// Answers a read beside the queue at once, where a lease allows it; otherwise it is to be submitted. Readers have it where it takes long, and the host answers
    /// it as soon as a quorum has confirmed the leader.
    pub fn read_now(&self, command: Command<Token>) -> Option<Command<Token>> {
        let lease = self.current_routes().lease(command.shard).filter(|_| command.is_beside_queue && !command.room.is_spent()).cloned();
        match lease.map(|lease| self.read_by_lease(&lease, &command.call)) {
            Some(Leased::Reply(reply)) => {
                command.room.take(&reply);
                // A client that went away takes no reply.
                let _ = command.token.send(Outcome::Reply(reply));
                None
            }
            Some(Leased::Disk(grant)) => Some(Command { grant: Some(grant), ..command }),
            Some(Leased::Host) | None => Some(command),
        }
    }

    /// Reads what the host needs in memory. Called by its own thread, so that nothing may wait.
    fn prefetch(&self, job: Box<PrefetchJob>) {
        if let Some(refused) = self.readers.prefetch(job) {
            // Where its inbox is full, too, it goes on after a while.
            let _ = self.offer(Input::Event(Event::Prefetched(refused)));
        }
    }

    /// Reads at once where this node may.
    pub fn read_by_lease(&self, lease: &ReadLease, call: &Call) -> Leased {
        lease.read(call, || self.clock.monotonic_ms())
    }

    /// What the node says of itself; `None` where the host does not answer in time.
    pub async fn report(&self) -> Option<Report> {
        self.look(Host::report).await
    }

    /// What is seen of the host between two turns; `None` where it does not answer in time.
    pub async fn look<R: Send + 'static>(&self, see: impl FnOnce(&Host<Token>) -> R + Send + 'static) -> Option<R> {
        let (sender, receiver) = oneshot::channel();
        // Who asked may have gone.
        let look = move |host: &Host<Token>| drop(sender.send(see(host)));
        self.offer(Input::Look(Box::new(look))).ok()?;
        tokio::time::timeout(Duration::from_millis(limits::COMMAND_DEADLINE_MILLIS), receiver).await.ok()?.ok()
    }
}

/// What a driver needs beside the host.
pub struct Surroundings {
    /// The clocks.
    pub clock: SystemClock,
    /// The other nodes.
    pub peers: Peers,
    /// The connections.
    pub clients: Arc<Clients>,
    /// The node's disk.
    pub data_dir: PathBuf,
    /// The store of the archive, where one is declared.
    pub objects: Option<ObjectStores>,
    /// The same store for values that clients read there: uploads must not keep them waiting.
    pub cold_objects: Option<ObjectStores>,
    /// Told once, with the reason, when the process must end.
    pub fatal: Fatal,
}

/// Ends the process: a failed write of the log may have dropped what it was to make durable.
#[derive(Clone)]
pub struct Fatal {
    sender: Arc<Mutex<Option<oneshot::Sender<String>>>>,
}

impl Fatal {
    /// The signal, and where it arrives.
    pub fn channel() -> (Fatal, oneshot::Receiver<String>) {
        let (sender, receiver) = oneshot::channel();
        (Fatal { sender: Arc::new(Mutex::new(Some(sender))) }, receiver)
    }

    /// Ends the process with a reason.
    pub fn raise(&self, reason: String) {
        if let Some(sender) = self.sender.lock().unwrap_or_else(PoisonError::into_inner).take() {
            let _ = sender.send(reason);
        }
    }
}

/// Starts the threads of a host.
pub fn start(settings: HostSettings, stores: Stores, around: Surroundings) -> Result<(HostHandle, Vec<JoinHandle<()>>), EngineError> {
    let inbox = Arc::new(Inbox::new(limits::EVENTS_MAX));
    let (publish, routes) = watch::channel(Arc::new(RouteTable::default()));
    let segments =
        around.cold_objects.clone().zip(settings.tier.as_ref()).map(|(objects, tier)| Segments::new(objects, tier.layout.clone()));
    let readers = Arc::new(Readers::start(inbox.clone(), around.clock, segments));
    let (current_routes, slowest_turn) = Default::default();
    let handle = HostHandle { inbox, readers, routes, current_routes, store: stores.identity.store, clock: around.clock, slowest_turn };
    let tick = Duration::from_millis(settings.tick_millis);
    let (log, tablets) = (stores.log.clone(), stores.tablets.clone());
    let mut host = Host::new(settings, stores, around.clock.now())?;
    host.trace_stages(Token::enter);

    let (log_sender, log_receiver) = crossbeam_channel::bounded(limits::EVENTS_MAX);
    let (slow_sender, slow_receiver) = crossbeam_channel::bounded(limits::EVENTS_MAX);
    let mut threads = Vec::new();
    let mut spawn = |name: &str, run: Box<dyn FnOnce() + Send>| {
        threads.push(
            Builder::new().name(name.to_owned()).stack_size(strata_kv::script::STACK_BYTES).spawn(run).expect("the system starts a thread"),
        );
    };
    let writer = LogWriter { log: log.clone(), handle: handle.clone(), clock: around.clock, fatal: around.fatal.clone() };
    spawn("log", Box::new(move || writer.run(&log_receiver)));
    let (files_sender, files_receiver) = crossbeam_channel::bounded(limits::EVENTS_MAX);
    let pace = Arc::new(Pace::new(around.clock));
    let files = FilesWorker { tablets: tablets.clone(), host: handle.clone(), data_dir: around.data_dir.clone(), pace: pace.clone() };
    // Clients wait for absent files, so these do not queue behind the checkpoint of another shard.
    let ((backfill_sender, backfill_receiver), backfill) = (crossbeam_channel::bounded(limits::EVENTS_MAX), files.clone());
    spawn("backfill", Box::new(move || backfill.run(&backfill_receiver)));
    // Checksums of a whole tablet take minutes, in which the uploads of other shards go on.
    let ((checksums_sender, checksums_receiver), checksums) = (crossbeam_channel::bounded(limits::EVENTS_MAX), files.clone());
    spawn("checksums", Box::new(move || checksums.run(&checksums_receiver)));
    spawn("files", Box::new(move || files.run(&files_receiver)));
    let worker = SlowWorker { log, tablets, handle: handle.clone(), data_dir: around.data_dir.clone() };
    spawn("tablets", Box::new(move || worker.run(&slow_receiver)));
    let looper = Looper {
        host,
        tick,
        handle: handle.clone(),
        around,
        publish,
        log: log_sender,
        slow: slow_sender,
        files: files_sender,
        backfill: backfill_sender,
        checksums: checksums_sender,
        pace,
        tickets: BTreeMap::new(),
        next_ticket: 0,
        taken: VecDeque::new(),
    };
    // In its first turn: a node that leads at once would fill a disk of which it knows nothing.
    look_at_disk(&handle, &looper.around.data_dir);
    spawn("host", Box::new(move || looper.run()));
    Ok((handle, threads))
}

struct Looper {
    host: Host<Token>,
    tick: Duration,
    handle: HostHandle,
    around: Surroundings,
    publish: watch::Sender<Arc<RouteTable>>,
    log: Sender<(LogBatch, u64)>,
    slow: Sender<Slow>,
    files: Sender<FilesWork>,
    backfill: Sender<FilesWork>,
    checksums: Sender<FilesWork>,
    pace: Arc<Pace>,
    tickets: BTreeMap<u64, oneshot::Sender<Answer>>,
    next_ticket: u64,
    /// Out of the inbox, and for the next turns.
    taken: VecDeque<Input>,
}

impl Looper {
    /// Events that one turn takes at most, so that ticks are never late by much.
    const EVENTS_PER_TURN: usize = 1_024;

    /// From so many commands on that end in one turn, their clients are woken together.
    const TOLD_TOGETHER: usize = 4;

    /// The longest wait for what the host wants while something else may be in the inbox.
    const PATIENCE: Duration = Duration::from_millis(5);

    fn run(mut self) {
        let reason = self.run_turns();
        self.handle.inbox.close();
        self.around.fatal.raise(reason);
    }

    /// Runs turns until one cannot be performed; why.
    fn run_turns(&mut self) -> String {
        let mut next_tick = self.around.clock.micros();
        loop {
            let now = self.around.clock.micros();
            let mut batch = Vec::new();
            if now >= next_tick {
                batch.push(Event::Tick);
                // After a pause of the process one tick is due, not all that were missed: elections must not follow from sleep.
                next_tick = now.max(next_tick) + self.tick.as_micros() as u64;
            }
            if self.taken.is_empty() {
                let patience = if batch.is_empty() { Duration::from_micros(next_tick - now) } else { Duration::ZERO };
                self.taken = self.take_inputs(patience).into();
            }
            let mut commands = 0;
            while batch.len() < Self::EVENTS_PER_TURN
                && commands < limits::COMMANDS_PER_TURN
                && let Some(input) = self.taken.pop_front()
            {
                commands += if let Input::Event(Event::Commands(more)) = &input { more.len() } else { 0 };
                self.take(input, &mut batch);
            }
            if batch.is_empty() {
                continue;
            }
            let _turn = tracing::trace_span!("turn", events = batch.len(), commands).entered();
            let begun = self.around.clock.micros();
            let effects = self.host.turn(self.around.clock.now(), batch);
            let mut done = Vec::new();
            for effect in effects {
                match effect {
                    Effect::Done { token, outcome } => done.push((token, outcome)),
                    effect => {
                        if let Err(reason) = self.perform(effect) {
                            return reason;
                        }
                    }
                }
            }
            self.tell(done);
            self.handle.slowest_turn.note(begun, self.around.clock.micros());
        }
    }

    /// Wakes the clients whose commands ended in this turn. Many of them are woken by one task among theirs, which costs less than waking each
    /// from here: the runtime's workers would be called through a lock for every one.
    fn tell(&self, done: Vec<(Token, Outcome)>) {
        // A client that went away takes no reply.
        let tell = |done: Vec<(Token, Outcome)>| done.into_iter().for_each(|(token, outcome)| drop(token.send(outcome)));
        if done.len() < Self::TOLD_TOGETHER {
            return tell(done);
        }
        self.around.peers.run(async move { tell(done) });
    }

    fn take_inputs(&self, patience: Duration) -> Vec<Input> {
        let wants = self.host.wants();
        let patience = if wants == Wants::ALL { patience } else { patience.min(Self::PATIENCE) };
        self.handle.inbox.take(wants, patience)
    }

    fn take(&mut self, input: Input, batch: &mut Vec<Event<Token>>) {
        match input {
            Input::Event(event) => batch.push(event),
            Input::Order(order, answer) => {
                self.next_ticket += 1;
                self.tickets.insert(self.next_ticket, answer);
                batch.push(Event::Order { order, ticket: self.next_ticket });
            }
            Input::Look(look) => look(&self.host),
        }
    }

    fn perform(&mut self, effect: Effect<Token>) -> Result<(), String> {
        let gone = |_| "a thread of the event loop stopped".to_owned();
        match effect {
            Effect::WriteLog { batch, number } => self.log.send((batch, number)).map_err(|_| gone(()))?,
            Effect::Send { to, messages } => self.around.peers.send(to, messages),
            Effect::SendSnapshot { to, shard, from_peer, to_peer, bytes, tablet, generation, begun_ms } => {
                self.send_snapshot(snapshot::Head { to, shard, from_peer, generation, to_peer, bytes }, tablet, begun_ms);
            }
            Effect::PaceCopies(bytes_per_second) => self.pace.set(bytes_per_second),
            Effect::Tell { table, publications } => {
                for publication in publications {
                    self.around.clients.publish(&table, publication);
                }
            }
            Effect::Flush { shard, generation, applied, tablet } => {
                self.slow.send(Slow::Flush { shard, generation, applied, tablet }).map_err(|_| gone(()))?;
            }
            Effect::RetainTablet { shard, keep, closes } => self.slow.send(Slow::Retain { shard, keep, closes }).map_err(|_| gone(()))?,
            Effect::Make(making) => self.slow.send(Slow::Make(making)).map_err(|_| gone(()))?,
            Effect::PurgeLog => self.slow.send(Slow::Purge).map_err(|_| gone(()))?,
            Effect::StoreIdentity(identity) => identity.store(&self.around.data_dir).map_err(|error| error.to_string())?,
            Effect::Done { token, outcome } => self.tell(vec![(token, outcome)]),
            Effect::Read(read) => {
                if let Some(returned) = self.handle.readers.read(*read) {
                    // Where the inbox is full, too, the host waits for it in vain, and not for long.
                    let _ = self.handle.offer(Input::Event(Event::DiskReadReturned(returned)));
                }
            }
            Effect::Prefetch(job) => self.handle.prefetch(job),
            Effect::Answer { ticket, answer } => {
                if let Some(sender) = self.tickets.remove(&ticket) {
                    let _ = sender.send(answer);
                }
            }
            Effect::Call(call) => {
                if let Some(objects) = &self.around.objects {
                    let (id, handle) = (call.id, self.handle.clone());
                    objects.call(call, move |answered| handle.give(Input::Event(Event::Answered { id, answered })));
                }
            }
            // A look only passes through, and must not wait for a checkpoint of terabytes.
            Effect::Files(work @ (FilesWork::Supply { .. } | FilesWork::Pack { .. })) => self.backfill.send(work).map_err(|_| gone(()))?,
            Effect::Files(work @ FilesWork::Checkpoint { .. }) => self.checksums.send(work).map_err(|_| gone(()))?,
            Effect::Files(work) => self.files.send(work).map_err(|_| gone(()))?,
            Effect::Log(event) => write_line(&event),
            Effect::Publish(routes) => {
                self.around.peers.set_nodes(&routes);
                self.handle.current_routes.store(routes.clone());
                self.publish.send_replace(routes);
            }
        }
        Ok(())
    }

    /// Sends a tablet's files, and tells the host how far that is and what came of it.
    fn send_snapshot(&self, head: snapshot::Head, tablet: Arc<dyn Tablet>, begun_ms: u64) {
        let (folder, pace) = (self.around.data_dir.join(snapshot::OUTGOING), self.pace.clone());
        let (peers, handle, shard, to) = (self.around.peers.clone(), self.handle.clone(), head.shard, head.to_peer);
        self.around.peers.run(async move {
            let host = handle.clone();
            let tell = move |done_bytes, total_bytes| {
                // A host that is busy hears the next one.
                let _ = host.offer(Input::Event(Event::SnapshotOnItsWay { shard, to, done_bytes, total_bytes }));
            };
            let sent = snapshot::send(&peers, (&folder, pace), &head, Arc::clone(&tablet), tell).await;
            if let Err(error) = &sent {
                tracing::warn!(%shard, to = %head.to, %error, "cannot send snapshot");
                // The next attempt follows at once, and begins with a flush. Damage is told without delay.
                if !matches!(error, SnapshotError::Damaged(_)) {
                    let _ = tokio::time::timeout(Duration::from_millis(limits::SNAPSHOT_PAUSE_MILLIS), pending::<()>()).await;
                }
            }
            let _ = tokio::task::spawn_blocking(move || {
                if let Err(SnapshotError::Damaged(reason)) = &sent {
                    let reason = reason.clone();
                    handle.give(Input::Event(Event::TabletDamaged { shard, tablet, reason }));
                }
                handle.give(Input::Event(Event::SnapshotSent { shard, to, begun_ms, succeeded: sent.is_ok() }));
            })
            .await;
        });
    }
}

/// Writes an event of the host into the node's log.
fn write_line(event: &HostEvent) {
    let (shard, term, store) = event.subject();
    let (shard, store) = (shard.map(tracing::field::display), store.map(tracing::field::display));
    if event.is_warning() {
        tracing::warn!(shard, term, store, "{event}");
    } else {
        tracing::info!(shard, term, store, "{event}");
    }
}
