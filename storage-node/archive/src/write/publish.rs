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
    limits::PUBLISH_RETRY_MS,
    store::{ObjectError, Request},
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

    /// Deletes a cluster document that has admitted nobody. It tries once: a late repetition could delete a document of another copy of the
    /// volumes. If that fails, the other copy overwrites the document once it counts as abandoned.
    pub fn withdraw(at: ParentReference, number: u64) -> Operation {
        Operation(Task::new(|client| async move {
            client.ask_best_effort(&at.place, Request::Delete { key: at.path.key(Name::Cluster(at.incarnation, number)) }).await;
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
        store::{ErrorClass, SimulatedObjects},
        testing::{INCARNATION, World, at, layout},
    };

    /// Runs an operation whose first write times out while `meanwhile` happens. Returns the outcome and the keys of all writes.
    fn run(world: &World, mut operation: Operation, meanwhile: impl Fn()) -> (Option<Outcome>, Vec<String>) {
        let mut writes = Vec::new();
        for now_ms in (0..10_000).step_by(100) {
            let mut calls = operation.step(now_ms, TaskEvent::Tick);
            while let Some(Call { id, request, .. }) = calls.pop() {
                writes.extend(request.is_write().then(|| request.key().to_owned()));
                let answered = if request.is_write() && writes.len() == 1 {
                    meanwhile();
                    Err(ObjectError::new(ErrorClass::Timeout, "no answer"))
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
        assert_eq!(run(&world, Operation::withdraw(at(1), 4), || {}), (Some(Outcome::Withdrawn), once));
    }
}
