//! The handle by which the code of a task uses the store and the clock.

use super::{Check, OnFailure, Pending, Shared};
use crate::{
    Place,
    format::documents::Document,
    limits::{DAMAGED_READS_MAX, LARGE_READS_MAX, SURVEY_BYTES_MAX, SURVEY_CALLS_MAX},
    store::{Listed, ObjectError, Request, Response},
};
use std::{
    collections::BTreeMap,
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::Poll,
};

/// What a read found.
#[derive(Debug)]
pub(crate) enum Object<T> {
    Whole(T),
    /// It does not decode; [`Client::damaged`] has the reason.
    Damaged,
    Absent,
}

impl<T> Object<T> {
    pub(crate) fn whole(self) -> Option<T> {
        if let Object::Whole(value) = self { Some(value) } else { None }
    }
}

/// Sends the requests of one task. Dropping one of its futures abandons the request, which the store may still carry out.
#[derive(Clone)]
pub(crate) struct Client {
    shared: Arc<Mutex<Shared>>,
    /// How many of the task's permits each of its requests takes.
    permits: usize,
}

/// Names a request or a timer, and withdraws it when dropped.
struct Ticket<'a> {
    client: &'a Client,
    number: u64,
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        let mut shared = self.client.lock();
        shared.requests.remove(&self.number);
        shared.timers.remove(&self.number);
    }
}

impl Client {
    pub(super) fn new() -> Client {
        Client { shared: Arc::default(), permits: 1 }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A handle with at most `calls` requests under way.
    pub(crate) fn limited(&self, calls: usize) -> Client {
        Client { shared: self.shared.clone(), permits: SURVEY_CALLS_MAX.div_ceil(calls) }
    }

    /// A handle for objects of many megabytes, of which few are read at once.
    pub(crate) fn large(&self) -> Client {
        self.limited(LARGE_READS_MAX)
    }

    /// A handle for reads of a known size.
    pub(crate) fn sized(&self, bytes: u64) -> Client {
        let permits = (bytes.clamp(1, SURVEY_BYTES_MAX) * SURVEY_CALLS_MAX as u64).div_ceil(SURVEY_BYTES_MAX);
        Client { shared: self.shared.clone(), permits: permits as usize }
    }

    /// The time of the current step.
    pub(crate) fn now_ms(&self) -> u64 {
        self.lock().now_ms
    }

    /// Returns in the first step at or after `due_ms`.
    pub(crate) async fn wait_until(&self, due_ms: u64) {
        let ticket = self.ticket();
        poll_fn(|context| {
            let mut shared = self.lock();
            if due_ms <= shared.now_ms {
                return Poll::Ready(());
            }
            shared.timers.insert(ticket.number, (due_ms, context.waker().clone()));
            Poll::Pending
        })
        .await;
    }

    /// The store's response; none where it has no such object. The task repeats a request that fails.
    pub(crate) async fn ask(&self, place: &Place, request: Request) -> Option<Response> {
        self.send(place, request, OnFailure::Repeat, |_| Ok(())).await.expect("a repeated request never returns its failure")
    }

    /// Like [`Client::ask`], but returns a failure: for a write that must not be repeated without checking its precondition again. The task
    /// still pauses before its next request.
    pub(crate) async fn ask_once(&self, place: &Place, request: Request) -> Result<Option<Response>, ObjectError> {
        self.send(place, request, OnFailure::Return, |_| Ok(())).await
    }

    /// One attempt at a request that nothing depends on. Its failure is not reported, and causes no pause.
    pub(crate) async fn ask_best_effort(&self, place: &Place, request: Request) -> Option<Response> {
        self.send(place, request, OnFailure::Ignore, |_| Ok(())).await.ok().flatten()
    }

    /// Reads a document until it decodes or is absent. Meanwhile the damage is the task's problem.
    pub(crate) async fn intact_document<D: Document>(&self, place: &Place, key: String) -> Option<D> {
        let check: Check = |bytes| D::decode(bytes).map(drop).map_err(|error| error.to_string());
        let answer = self.send(place, Request::get(key), OnFailure::Repeat, check).await;
        let response = answer.expect("a repeated request never returns its failure")?;
        Some(D::decode(&response.into_bytes()).expect("the task has checked it"))
    }

    async fn send(&self, place: &Place, request: Request, on_failure: OnFailure, check: Check) -> Result<Option<Response>, ObjectError> {
        let ticket = self.ticket();
        let pending =
            Pending { place: place.clone(), request, permits: self.permits, on_failure, check, failures: 0, waker: None, answer: None };
        self.lock().requests.insert(ticket.number, pending);
        self.lock().queue.push_back(ticket.number);
        poll_fn(|context| {
            let mut shared = self.lock();
            let pending = shared.requests.get_mut(&ticket.number).expect("a request stays as long as its ticket");
            pending.waker = Some(context.waker().clone());
            pending.answer.take().map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    fn ticket(&self) -> Ticket<'_> {
        let mut shared = self.lock();
        shared.tickets += 1;
        Ticket { client: self, number: shared.tickets }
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

    /// All pages of a list.
    pub(crate) fn pages<'a>(&'a self, place: &'a Place, prefix: String, after: Option<String>) -> Pages<'a> {
        Pages { client: self, place, prefix, after, more: true }
    }

    pub(crate) fn note_damaged(&self, place: &Place, key: String, reason: String) {
        self.lock().damaged.insert((place.clone(), key), reason);
    }

    /// The objects that did not decode so far, with the reason.
    pub(crate) fn damaged(&self) -> BTreeMap<(Place, String), String> {
        self.lock().damaged.clone()
    }
}

/// A list that is requested page by page, in the order of keys.
pub(crate) struct Pages<'a> {
    client: &'a Client,
    place: &'a Place,
    prefix: String,
    after: Option<String>,
    more: bool,
}

impl Pages<'_> {
    /// The next page, which is never empty.
    pub(crate) async fn next(&mut self) -> Option<Vec<Listed>> {
        if !self.more {
            return None;
        }
        let (objects, more) = self.client.list(self.place, self.prefix.clone(), self.after.clone()).await;
        self.more = more;
        self.after = Some(objects.last()?.key.clone());
        Some(objects)
    }

    /// Whether the store has said that nothing follows. An empty page ends the list even without that, since it does not say where to go on.
    pub(crate) fn is_complete(&self) -> bool {
        !self.more
    }
}
