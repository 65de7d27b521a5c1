//! Runs `async` code as a machine: its requests to the store come out as [`Call`]s, and answers and the time go in as events.
//!
//! Searches, deletions and takeovers read best as plain loops. A [`Task`] polls such code itself, so there is no runtime, no thread and no clock,
//! and the same events in the same order give the same requests.
//!
//! - The code sees an object, its absence, or that it does not decode after a few reads.
//! - Any other failure of the store is repeated after a pause, and shown by [`Task::problem`]. That goes on for ever, unless the task
//!   [has a limit](Task::with_attempts).

pub(crate) mod calls;
mod client;
mod progress;

pub(crate) use client::{Client, Object};
pub(crate) use progress::Progress;

use crate::{
    Answered, Call, CallId, Place,
    limits::SURVEY_CALLS_MAX,
    store::{ErrorClass, ObjectError, Request, Response},
};
use calls::{Backoff, Calls};
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

/// An event for a machine that waits only for the store and the clock.
#[derive(Clone, Debug)]
pub enum TaskEvent {
    /// The machine begins, or time has passed. Send one at least every 100 ms.
    Tick,
    /// The store answered.
    Answered {
        /// Which call.
        id: CallId,
        /// What it said.
        answered: Answered,
    },
}

impl From<Option<(CallId, Answered)>> for TaskEvent {
    fn from(answer: Option<(CallId, Answered)>) -> TaskEvent {
        answer.map_or(TaskEvent::Tick, |(id, answered)| TaskEvent::Answered { id, answered })
    }
}

/// The state that a task shares with its clients.
#[derive(Default)]
struct Shared {
    now_ms: u64,
    tickets: u64,
    requests: BTreeMap<u64, Pending>,
    /// The tickets of requests that are not under way, including abandoned ones.
    queue: VecDeque<u64>,
    /// When each sleeper is due, by ticket.
    timers: BTreeMap<u64, (u64, Waker)>,
    damaged: BTreeMap<(Place, String), String>,
}

/// A request whose answer the code has not taken.
struct Pending {
    place: Place,
    request: Request,
    permits: usize,
    on_failure: OnFailure,
    check: Check,
    failures: u32,
    waker: Option<Waker>,
    answer: Option<Result<Option<Response>, ObjectError>>,
}

/// What the task does when a request fails.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnFailure {
    /// Reports the problem, pauses, and sends the request again.
    Repeat,
    /// Reports the problem, pauses, and returns the error to the code.
    Return,
    /// Only returns the error.
    Ignore,
}

/// Says why the bytes of an object are damaged, which then counts as a failure of the store.
type Check = fn(&[u8]) -> Result<(), String>;

/// Whether the code can go on.
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// `async` code as a machine.
pub(crate) struct Task<T> {
    code: Pin<Box<dyn Future<Output = T> + Send>>,
    outcome: Option<T>,
    client: Client,
    woken: Arc<Woken>,
    /// The ticket and the permits of each request under way.
    calls: Calls<(u64, usize)>,
    permits_taken: usize,
    answers: u64,
    backoff: Backoff,
    problem: Option<ObjectError>,
    attempts_max: Option<u32>,
    has_given_up: bool,
}

impl<T> Task<T> {
    /// Nothing runs before the first step.
    pub(crate) fn new<F: Future<Output = T> + Send + 'static>(code: impl FnOnce(Client) -> F) -> Task<T> {
        let client = Client::new();
        Task {
            code: Box::pin(code(client.clone())),
            outcome: None,
            client,
            woken: Arc::new(Woken(AtomicBool::new(true))),
            calls: Calls::default(),
            permits_taken: 0,
            answers: 0,
            backoff: Backoff::default(),
            problem: None,
            attempts_max: None,
            has_given_up: false,
        }
    }

    /// Runs other code, once the last has finished. Handles that the last one returned stay usable.
    pub(crate) fn restart<F: Future<Output = T> + Send + 'static>(&mut self, code: impl FnOnce(Client) -> F) {
        (self.code, self.outcome) = (Box::pin(code(self.client.clone())), None);
        self.woken.0.store(true, Ordering::Relaxed);
    }

    pub(crate) fn finished_mut(&mut self) -> Option<&mut T> {
        self.outcome.as_mut()
    }

    pub(crate) fn finished(&self) -> Option<&T> {
        self.outcome.as_ref()
    }

    /// What keeps it from going on, while the store fails.
    pub(crate) fn problem(&self) -> Option<&ObjectError> {
        self.problem.as_ref()
    }

    /// How many requests were answered.
    pub(crate) fn answers(&self) -> u64 {
        self.answers
    }

    /// Gives up once one request has failed so often: the code then never runs again.
    pub(crate) fn with_attempts(self, attempts_max: u32) -> Task<T> {
        Task { attempts_max: Some(attempts_max), ..self }
    }

    /// Why it gave up, if it did.
    pub(crate) fn failure(&self) -> Option<&ObjectError> {
        self.problem.as_ref().filter(|_| self.has_given_up)
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back. Returns what to ask.
    pub(crate) fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        if let TaskEvent::Answered { id, answered } = event
            && !self.has_given_up
            && let Some((ticket, permits)) = self.calls.end(id)
        {
            self.permits_taken -= permits;
            self.deliver(now_ms, ticket, answered);
        }
        if self.has_given_up {
            return Vec::new();
        }
        self.run(now_ms);
        let (mut shared, mut calls) = (self.client.lock(), Vec::new());
        while self.backoff.is_due(now_ms)
            && self.permits_taken < SURVEY_CALLS_MAX
            && let Some(ticket) = shared.queue.pop_front()
        {
            let Some(Pending { place, request, permits, .. }) = shared.requests.get(&ticket) else { continue };
            self.permits_taken += permits;
            calls.push(Call { id: self.calls.begin((ticket, *permits)), place: place.clone(), request: request.clone() });
        }
        calls
    }

    /// Polls the code until it waits for the store or for a later time.
    fn run(&mut self, now_ms: u64) {
        self.client.lock().now_ms = now_ms;
        self.client.lock().timers.extract_if(.., |_, (due_ms, _)| *due_ms <= now_ms).for_each(|(_, (_, waker))| waker.wake());
        let waker = Waker::from(self.woken.clone());
        while self.outcome.is_none() && self.woken.0.swap(false, Ordering::Relaxed) {
            if let Poll::Ready(outcome) = self.code.as_mut().poll(&mut Context::from_waker(&waker)) {
                self.outcome = Some(outcome);
            }
        }
    }

    fn deliver(&mut self, now_ms: u64, ticket: u64, answered: Answered) {
        let mut shared = self.client.lock();
        let Some(pending) = shared.requests.get_mut(&ticket) else { return };
        let answer = expected(&pending.request, pending.check, answered);
        match &answer {
            Ok(_) => {
                (self.answers, self.problem) = (self.answers + 1, None);
                self.backoff.succeed();
            }
            Err(_) if pending.on_failure == OnFailure::Ignore => {}
            Err(error) => {
                self.problem = Some(error.clone());
                self.backoff.fail(now_ms);
            }
        }
        if answer.is_err() && pending.on_failure == OnFailure::Repeat {
            pending.failures = pending.failures.saturating_add(1);
            self.has_given_up = Some(pending.failures) == self.attempts_max;
            shared.queue.push_front(ticket);
        } else {
            pending.answer = Some(answer);
            pending.waker.take().into_iter().for_each(Waker::wake);
        }
    }
}

impl<T> fmt::Debug for Task<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Task").field("answers", &self.answers).field("problem", &self.problem).finish_non_exhaustive()
    }
}

/// A response of the kind that the request asks for, or none for an absent object.
fn expected(request: &Request, check: Check, answered: Answered) -> Result<Option<Response>, ObjectError> {
    if let (Request::Get { key, range }, Ok(Response::Bytes { bytes, size })) = (request, &answered) {
        range.require_whole(key, bytes, *size)?;
        check(bytes).map_err(|reason| ObjectError::damaged(request.key(), reason))?;
    }
    match (request, answered) {
        (Request::Get { .. }, Ok(response @ Response::Bytes { .. }))
        | (Request::Head { .. }, Ok(response @ Response::Size { .. }))
        | (Request::Put { .. } | Request::Delete { .. } | Request::AbortUpload { .. }, Ok(response @ Response::Done))
        | (Request::ListUploads { .. }, Ok(response @ Response::Uploads { .. }))
        | (Request::List { .. }, Ok(response @ Response::Page { .. })) => Ok(Some(response)),
        (_, Ok(_)) => Err(ObjectError::new(ErrorClass::Internal, format!("{}: not an answer to what was asked", request.key()))),
        (_, Err(error)) if error.is_not_found() && !matches!(request, Request::Put { .. }) => Ok(None),
        (_, Err(error)) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::{join_all, select};
    use std::pin::pin;

    fn put() -> Request {
        Request::put("key", b"value".as_slice())
    }

    fn refused(call: &Call, class: ErrorClass) -> TaskEvent {
        TaskEvent::Answered { id: call.id, answered: Err(ObjectError::new(class, "refused")) }
    }

    #[test]
    fn a_put_that_finds_nothing_is_repeated_up_to_the_limit() {
        let mut task = Task::new(async |client| client.ask(&Place::default(), put()).await).with_attempts(3);
        for now_ms in [0, 1_000, 2_000] {
            assert_eq!(task.failure(), None);
            let calls = task.step(now_ms, TaskEvent::Tick);
            assert_eq!(task.step(now_ms, refused(&calls[0], ErrorClass::NotFound)), []);
        }
        assert_eq!(task.step(60_000, TaskEvent::Tick), []);
        assert!(task.failure().is_some() && task.finished().is_none());
    }

    #[test]
    fn an_answer_that_breaks_off_is_asked_for_again() {
        let mut task = Task::new(async |client| client.ask(&Place::default(), Request::get("key")).await.map(Response::into_bytes));
        for (now_ms, bytes) in [(0, "va"), (1_000, "value")] {
            for Call { id, .. } in task.step(now_ms, TaskEvent::Tick) {
                task.step(now_ms, TaskEvent::Answered { id, answered: Ok(Response::Bytes { bytes: bytes.into(), size: 5 }) });
            }
        }
        assert_eq!(task.finished(), Some(&Some("value".into())));
    }

    #[test]
    fn a_single_attempt_returns_its_failure() {
        let mut task = Task::new(async |client| client.ask_once(&Place::default(), put()).await.is_err());
        let calls = task.step(0, TaskEvent::Tick);
        task.step(0, refused(&calls[0], ErrorClass::Internal));
        assert_eq!(task.finished(), Some(&true));
    }

    #[test]
    fn requests_that_a_timer_outran_are_neither_sent_nor_repeated() {
        let mut task = Task::new(async |client| {
            let (client, place) = (client.limited(2), Place::default());
            select(join_all((0..5).map(|_| client.ask(&place, put()))), pin!(client.wait_until(500))).await;
            client.now_ms()
        });
        let calls = task.step(0, TaskEvent::Tick);
        assert_eq!(calls.len(), 2);
        for now_ms in [499, 500] {
            task.step(now_ms, TaskEvent::Tick);
        }
        assert_eq!(task.finished(), Some(&500));
        assert_eq!([task.step(600, refused(&calls[0], ErrorClass::Internal)), task.step(60_000, TaskEvent::Tick)], [[], []]);
    }
}
