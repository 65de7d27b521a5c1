//! Runs `async` code that only reads buckets as a machine: its requests come out as [`Call`]s, and answers go in as events.
//!
//! Surveys are nested searches, which read best as plain loops. A [`Task`] polls such code itself, so there is no runtime, no thread and no clock,
//! and the same answers in the same order give the same requests.
//!
//! - The code sees an object, its absence, or that it does not decode after a few reads.
//! - Any other failure of the store is repeated for ever, and shown by [`Task::problem`].

pub(crate) mod calls;

use crate::{
    Answered, Call, CallId, Place,
    format::documents::Document,
    limits::{DAMAGED_READS_MAX, LARGE_READS_MAX, SURVEY_BYTES_MAX, SURVEY_CALLS_MAX},
    store::{ErrorClass, Listed, ObjectError, Request, Response},
    task::calls::{Backoff, Calls},
};
use std::{
    collections::{BTreeMap, VecDeque},
    fmt,
    future::poll_fn,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

/// What a read found.
#[derive(Debug)]
pub(crate) enum Object<T> {
    Whole(T),
    /// It does not decode; [`Reader::damaged`] has the reason.
    Damaged,
    Absent,
}

impl<T> Object<T> {
    pub(crate) fn whole(self) -> Option<T> {
        if let Object::Whole(value) = self { Some(value) } else { None }
    }
}

/// The handle by which the code of a [`Task`] reads.
#[derive(Clone)]
pub(crate) struct Reader {
    shared: Arc<Mutex<Shared>>,
    /// How many of the task's permits each of its requests takes.
    permits: usize,
}

#[derive(Default)]
struct Shared {
    next_ticket: u64,
    asks: BTreeMap<u64, Ask>,
    /// The tickets of requests that are not under way.
    queue: VecDeque<u64>,
    damaged: BTreeMap<(Place, String), String>,
}

struct Ask {
    place: Place,
    request: Request,
    permits: usize,
    waker: Option<Waker>,
    /// The response, or that there is no such object.
    answer: Option<Option<Response>>,
}

impl Reader {
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A handle for objects of many megabytes, of which few are read at once.
    pub(crate) fn large(&self) -> Reader {
        Reader { shared: self.shared.clone(), permits: SURVEY_CALLS_MAX / LARGE_READS_MAX }
    }

    /// A handle for reads of a known size.
    pub(crate) fn sized(&self, bytes: u64) -> Reader {
        let permits = (bytes.clamp(1, SURVEY_BYTES_MAX) * SURVEY_CALLS_MAX as u64).div_ceil(SURVEY_BYTES_MAX);
        Reader { shared: self.shared.clone(), permits: permits as usize }
    }

    /// The store's response; none where it has no such object.
    pub(crate) async fn ask(&self, place: &Place, request: Request) -> Option<Response> {
        let ticket = self.enqueue(Ask { place: place.clone(), request, permits: self.permits, waker: None, answer: None });
        poll_fn(move |context| self.poll_answer(ticket, context.waker())).await
    }

    fn enqueue(&self, ask: Ask) -> u64 {
        let mut shared = self.lock();
        let ticket = shared.next_ticket;
        shared.next_ticket += 1;
        shared.asks.insert(ticket, ask);
        shared.queue.push_back(ticket);
        ticket
    }

    fn poll_answer(&self, ticket: u64, waker: &Waker) -> Poll<Option<Response>> {
        let mut shared = self.lock();
        let ask = shared.asks.get_mut(&ticket).expect("a request stays until its answer is taken");
        let Some(answer) = ask.answer.take() else {
            ask.waker = Some(waker.clone());
            return Poll::Pending;
        };
        shared.asks.remove(&ticket);
        Poll::Ready(answer)
    }

    /// Asks again while the response does not decode, since bytes flip on the way, too.
    pub(crate) async fn read<T>(&self, place: &Place, request: Request, decode: impl Fn(Response) -> Result<T, String>) -> Object<T> {
        let mut reason = String::new();
        for _ in 0..DAMAGED_READS_MAX {
            let Some(response) = self.ask(place, request.clone()).await else { return Object::Absent };
            match decode(response) {
                Ok(value) => return Object::Whole(value),
                Err(why) => reason = why,
            }
        }
        self.note_damaged(place, request.key().to_owned(), reason);
        Object::Damaged
    }

    /// Reads a document, which must be the one of its name.
    pub(crate) async fn document<D: Document>(&self, place: &Place, key: String, is_it: impl Fn(&D) -> bool) -> Object<D> {
        let decode = move |response: Response| {
            let document = D::decode(&response.into_bytes()).map_err(|error| error.to_string())?;
            if is_it(&document) { Ok(document) } else { Err("it is the document of another name".to_owned()) }
        };
        self.read(place, Request::get(key), decode).await
    }

    /// One page of a list, and whether more follow.
    pub(crate) async fn list(&self, place: &Place, prefix: String, after: Option<String>) -> (Vec<Listed>, bool) {
        match self.ask(place, Request::List { prefix, after }).await {
            Some(Response::Page { objects, more }) => (objects, more),
            _ => (Vec::new(), false),
        }
    }

    pub(crate) fn note_damaged(&self, place: &Place, key: String, reason: String) {
        self.lock().damaged.insert((place.clone(), key), reason);
    }

    /// The objects that did not decode so far, with the reason.
    pub(crate) fn damaged(&self) -> BTreeMap<(Place, String), String> {
        self.lock().damaged.clone()
    }
}

/// Whether the code can go on.
struct Woken(AtomicBool);

impl Wake for Woken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Code that reads, as a machine.
pub(crate) struct Task<T> {
    code: Pin<Box<dyn Future<Output = T> + Send>>,
    outcome: Option<T>,
    reader: Reader,
    woken: Arc<Woken>,
    /// Requests under way, by ticket.
    calls: Calls<u64>,
    permits_taken: usize,
    answers: u64,
    backoff: Backoff,
    problem: Option<ObjectError>,
}

impl<T> Task<T> {
    /// Nothing runs before the first step.
    pub(crate) fn new<F: Future<Output = T> + Send + 'static>(code: impl FnOnce(Reader) -> F) -> Task<T> {
        let reader = Reader { shared: Arc::default(), permits: 1 };
        Task {
            code: Box::pin(code(reader.clone())),
            outcome: None,
            reader,
            woken: Arc::new(Woken(AtomicBool::new(true))),
            calls: Calls::default(),
            permits_taken: 0,
            answers: 0,
            backoff: Backoff::default(),
            problem: None,
        }
    }

    /// Runs other code, once the last has finished. Handles that the last one returned stay usable.
    pub(crate) fn restart<F: Future<Output = T> + Send + 'static>(&mut self, code: impl FnOnce(Reader) -> F) {
        (self.code, self.outcome) = (Box::pin(code(self.reader.clone())), None);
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

    /// Takes an answer, or only the time, in milliseconds of a clock that never falls back. Returns what to ask.
    pub(crate) fn step(&mut self, now_ms: u64, answer: Option<(CallId, Answered)>) -> Vec<Call> {
        if let Some((id, answered)) = answer
            && let Some(ticket) = self.calls.end(id)
        {
            self.deliver(now_ms, ticket, answered);
        }
        let waker = Waker::from(self.woken.clone());
        while self.outcome.is_none() && self.woken.0.swap(false, Ordering::Relaxed) {
            if let Poll::Ready(outcome) = self.code.as_mut().poll(&mut Context::from_waker(&waker)) {
                self.outcome = Some(outcome);
            }
        }
        let (mut shared, mut calls) = (self.reader.lock(), Vec::new());
        while self.backoff.is_due(now_ms)
            && self.permits_taken < SURVEY_CALLS_MAX
            && let Some(ticket) = shared.queue.pop_front()
        {
            let Ask { place, request, permits, .. } = &shared.asks[&ticket];
            self.permits_taken += permits;
            calls.push(Call { id: self.calls.begin(ticket), place: place.clone(), request: request.clone() });
        }
        calls
    }

    fn deliver(&mut self, now_ms: u64, ticket: u64, answered: Answered) {
        let mut shared = self.reader.lock();
        let ask = shared.asks.get_mut(&ticket).expect("a request stays until its answer is taken");
        self.permits_taken -= ask.permits;
        match expected(&ask.request, answered) {
            Ok(answer) => {
                (self.answers, self.problem, ask.answer) = (self.answers + 1, None, Some(answer));
                self.backoff.succeed();
                ask.waker.take().into_iter().for_each(Waker::wake);
            }
            Err(error) => {
                self.problem = Some(error);
                self.backoff.fail(now_ms);
                shared.queue.push_front(ticket);
            }
        }
    }
}

impl<T> fmt::Debug for Task<T> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.debug_struct("Task").field("answers", &self.answers).field("problem", &self.problem).finish_non_exhaustive()
    }
}

/// A response of the kind that the request asks for, or none for an absent object.
fn expected(request: &Request, answered: Answered) -> Result<Option<Response>, ObjectError> {
    match (request, answered) {
        (Request::Get { .. }, Ok(response @ Response::Bytes { .. }))
        | (Request::Head { .. }, Ok(response @ Response::Size { .. }))
        | (Request::List { .. }, Ok(response @ Response::Page { .. })) => Ok(Some(response)),
        (_, Ok(_)) => Err(ObjectError::new(ErrorClass::Internal, format!("{}: not an answer to what was asked", request.key()))),
        (_, Err(error)) if error.is_not_found() => Ok(None),
        (_, Err(error)) => Err(error),
    }
}
