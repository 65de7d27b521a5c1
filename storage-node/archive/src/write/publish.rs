//! What the leader of the first shard does in the bucket to publish cluster documents.
//!
//! ```text
//! register with the parent ─► audit ─► upload ─► audit, which reads it back ─► withdraw, if the volumes turn out to be behind
//! ```
//!
//! The host runs one [`Operation`] at a time. Between two of them it checks what only it knows: that it still leads, and what its volumes hold.
//! No write is repeated without a new read, since a rival may have taken the name meanwhile.

use super::audit::{Subject, Verdict, audit};
use crate::{
    Call, TaskEvent,
    format::{
        documents::{ChildDocument, ClusterDocument, Document, ParentReference},
        layout::Name,
    },
    limits::{KEY_WRITE_PERIOD_MS, PUBLISH_RETRY_MS, RETRY_MS_MAX},
    store::{ErrorClass, ObjectError, Request},
    task::{Client, Object, Task},
};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::IncarnationId;

/// How an [`Operation`] ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The parent names the child.
    Registered,
    /// The verdict on this agreed document.
    Audited(Arc<ClusterDocument>, Box<Verdict>),
    /// The upload was attempted. Only an audit tells whether the document is there.
    Sent,
    /// The deletion was attempted.
    Withdrawn,
}

/// One operation on the bucket. It begins with the first step.
#[derive(Debug)]
pub struct Operation(Task<Outcome>);

impl Operation {
    /// Writes `child` at the first free number among the children of `parent` and reads it back, unless it is there already.
    pub fn register(parent: ParentReference, child: IncarnationId) -> Operation {
        Operation(Task::new(|client| register(client, parent, child)))
    }

    /// Runs an [audit](super::audit), which only reads.
    pub fn audit(subject: Subject) -> Operation {
        Operation(Task::new(|client| async move {
            let verdict = audit(&client, &subject).await;
            Outcome::Audited(subject.agreed, Box::new(verdict))
        }))
    }

    /// Uploads a cluster document, whose number an audit has just found free.
    pub fn upload(at: ParentReference, number: u64, document: Bytes) -> Operation {
        Operation(Task::new(|client| async move {
            put_once(&client, &at, Name::Cluster(at.incarnation, number), document).await;
            Outcome::Sent
        }))
    }

    /// Deletes a cluster document that has admitted nobody. If that fails, another copy of the volumes overwrites it once it counts as abandoned.
    pub fn withdraw(at: ParentReference, number: u64, document: Bytes) -> Operation {
        Operation(Task::new(|client| async move {
            withdraw(&client, &at, number, document).await;
            Outcome::Withdrawn
        }))
    }

    /// The last error, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// The outcome, once it has ended.
    pub fn finished(&self) -> Option<&Outcome> {
        self.0.finished()
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.0.step(now_ms, event)
    }
}

async fn register(client: Client, parent: ParentReference, child: IncarnationId) -> Outcome {
    let (incarnation, mut number) = (parent.incarnation, 0);
    loop {
        let name = Name::Child(incarnation, number);
        match client.document(&parent.place, parent.path.key(name), |_: &ChildDocument| true).await {
            Object::Whole(found) if found.child == child => return Outcome::Registered,
            // A damaged document may name another child, too.
            Object::Whole(_) | Object::Damaged => number += 1,
            Object::Absent => put_once(&client, &parent, name, ChildDocument { incarnation, number, child }.encode()).await,
        }
    }
}

/// A store may throttle the deletion because the upload was just before it. Only then is it repeated, once and soon: a late repetition could
/// delete a document of the other copy.
async fn withdraw(client: &Client, at: &ParentReference, number: u64, document: Bytes) {
    let (key, until_ms) = (at.path.key(Name::Cluster(at.incarnation, number)), client.now_ms() + RETRY_MS_MAX);
    let deleted = client.ask_once(&at.place, Request::Delete { key: key.clone() }).await;
    if deleted.is_err_and(|error| error.class == ErrorClass::Throttled) {
        client.wait_until(client.now_ms() + KEY_WRITE_PERIOD_MS).await;
        let found = client.ask_best_effort(&at.place, Request::get(key.clone())).await;
        if found.is_some_and(|found| found.into_bytes() == document) && client.now_ms() < until_ms {
            client.ask_best_effort(&at.place, Request::Delete { key }).await;
        }
    }
}

/// Pauses after a failure. The task's own pauses would stay short, since the reads between two attempts succeed.
async fn put_once(client: &Client, at: &ParentReference, name: Name, bytes: Bytes) {
    if client.ask_once(&at.place, Request::put(at.path.key(name), bytes)).await.is_err() {
        client.wait_until(client.now_ms() + PUBLISH_RETRY_MS).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        store::SimulatedObjects,
        testing::{INCARNATION, World, at, layout},
    };

    /// Runs an operation whose first write times out while `meanwhile` happens. Returns the outcome and the keys of all writes.
    fn run(world: &World, operation: Operation, meanwhile: impl Fn()) -> (Option<Outcome>, Vec<String>) {
        run_failing(world, operation, ErrorClass::Timeout, meanwhile)
    }

    fn run_failing(world: &World, mut operation: Operation, class: ErrorClass, meanwhile: impl Fn()) -> (Option<Outcome>, Vec<String>) {
        let mut writes = Vec::new();
        for now_ms in (0..10_000).step_by(100) {
            let mut calls = operation.step(now_ms, TaskEvent::Tick);
            while let Some(Call { id, request, .. }) = calls.pop() {
                writes.extend(request.is_write().then(|| request.key().to_owned()));
                let answered = if request.is_write() && writes.len() == 1 {
                    meanwhile();
                    Err(ObjectError::new(class, "it has failed"))
                } else {
                    world.bucket.answer(now_ms, request).result
                };
                calls.extend(operation.step(now_ms, TaskEvent::Answered { id, answered }));
            }
        }
        (operation.finished().cloned(), writes)
    }

    #[test]
    fn a_child_registers_once_and_overwrites_no_sibling() {
        let (world, register) = (World::new(&[(1, None)]), || Operation::register(at(1), IncarnationId(9)));
        world.put_child(1, 0, 2);
        world.put(Name::Child(INCARNATION, 1), "damaged".into());
        let writes = [2, 3].map(|number| layout().key(Name::Child(INCARNATION, number)));
        assert_eq!(run(&world, register(), || world.put_child(1, 2, 3)), (Some(Outcome::Registered), writes.to_vec()));
        assert_eq!(run(&world, register(), || {}), (Some(Outcome::Registered), Vec::new()));
    }

    #[test]
    fn neither_an_upload_nor_a_withdrawal_is_repeated() {
        let (world, once) = (World::new(&[(1, None)]), vec![layout().key(Name::Cluster(INCARNATION, 4))]);
        assert_eq!(run(&world, Operation::upload(at(1), 4, "document".into()), || {}), (Some(Outcome::Sent), once.clone()));
        world.put(Name::Cluster(INCARNATION, 4), "document".into());
        assert_eq!(run(&world, Operation::withdraw(at(1), 4, "document".into()), || {}), (Some(Outcome::Withdrawn), once));
    }

    #[test]
    fn a_throttled_withdrawal_is_repeated_unless_the_document_was_replaced() {
        for (stored, attempts) in [("ours", 2), ("theirs", 1)] {
            let (world, operation) = (World::new(&[(1, None)]), Operation::withdraw(at(1), 4, "ours".into()));
            let store = || world.put(Name::Cluster(INCARNATION, 4), stored.into());
            let (outcome, writes) = run_failing(&world, operation, ErrorClass::Throttled, store);
            assert_eq!((outcome, writes.len()), (Some(Outcome::Withdrawn), attempts), "{stored}");
        }
    }
}
