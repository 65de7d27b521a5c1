//! The inboxes of all machines, and the way of an event into the right ones.

use super::Token;
use crate::{
    host::{Event, Machine, MachineId, Placement},
    limits,
    shell::runtime::{
        inbox::{Inbox, Kind},
        slowest_turn::SlowestTurn,
    },
};
use arc_swap::ArcSwap;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};
use strata_node_api::Answer;
use tokio::sync::oneshot;

/// Looks at a machine between two turns.
pub(super) type Look = Box<dyn FnOnce(&Machine<Token>) + Send>;

/// What reaches the thread of a machine, beside mail.
pub(super) enum Input {
    Event(Event<Token>),
    Look(Look),
}

/// What other threads share with that of one machine. It has cache lines of its own.
#[repr(align(128))]
pub(super) struct Port {
    pub(super) inbox: Inbox<Input>,
    pub(super) slowest_turn: SlowestTurn,
    /// The time of all its turns.
    pub(super) busy_micros: std::sync::atomic::AtomicU64,
}

/// The way to every machine.
pub struct Inboxes {
    pub(super) placement: ArcSwap<Placement>,
    pub(super) ports: BTreeMap<MachineId, Port>,
    tickets: Mutex<Tickets>,
}

/// The orders that wait for an answer, from whichever machine.
#[derive(Default)]
struct Tickets {
    last: u64,
    waiting: BTreeMap<u64, oneshot::Sender<Answer>>,
}

impl Inboxes {
    pub(super) fn new(placement: Arc<Placement>) -> Inboxes {
        let port = |id| (id, Port { inbox: Inbox::new(limits::EVENTS_MAX), slowest_turn: SlowestTurn::default(), busy_micros: 0.into() });
        Inboxes { ports: placement.machines().map(port).collect(), placement: ArcSwap::new(placement), tickets: Mutex::default() }
    }

    /// Gives an event to its machines. The parts that find an inbox full go to `refused`.
    pub fn offer(&self, event: Event<Token>, mut refused: impl FnMut(Event<Token>)) {
        self.dispatch(event, |inbox, input, kind| {
            if let Err(Input::Event(event)) = inbox.offer(input, kind) {
                refused(event);
            }
        });
    }

    /// Likewise from a thread that may wait for room.
    pub fn give(&self, event: Event<Token>) {
        self.dispatch(event, Inbox::give);
    }

    /// Likewise for the result of an effect, from a thread that all machines depend on. It neither waits nor is refused.
    pub fn reply(&self, event: Event<Token>) {
        self.dispatch(event, Inbox::push);
    }

    /// A new ticket, and where its answer arrives.
    pub(super) fn ticket(&self) -> (u64, oneshot::Receiver<Answer>) {
        let (mut tickets, (sender, answer)) = (self.tickets(), oneshot::channel());
        let Tickets { last, waiting } = &mut *tickets;
        *last += 1;
        waiting.retain(|_, sender| !sender.is_closed());
        waiting.insert(*last, sender);
        (*last, answer)
    }

    pub(super) fn answer(&self, ticket: u64, answer: Answer) {
        if let Some(sender) = self.tickets().waiting.remove(&ticket) {
            // Who asked may have gone.
            let _ = sender.send(answer);
        }
    }

    fn tickets(&self) -> MutexGuard<'_, Tickets> {
        self.tickets.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn dispatch(&self, event: Event<Token>, mut put: impl FnMut(&Inbox<Input>, Input, Kind)) {
        self.placement.load().dispatch(event, |to, event| {
            let kind = kind_of(&event);
            put(&self.ports[&to].inbox, Input::Event(event), kind);
        });
    }
}

fn kind_of(event: &Event<Token>) -> Kind {
    match event {
        Event::Commands(commands) => match commands.iter().filter(|command| command.is_beside_queue).count() {
            0 => Kind::Writes,
            reads if reads == commands.len() => Kind::Reads,
            _ => Kind::Urgent,
        },
        Event::Synced { .. } => Kind::Quiet,
        _ => Kind::Urgent,
    }
}
