//! Performs the effects of all machines. Only control's write of the identity waits for the disk: all else goes to other threads.

use super::{HostHandle, Surroundings, Token};
use crate::{
    host::{AppendId, Effect, Event, FilesWork, HostEvent, MachineId},
    limits,
    routes::RouteTable,
    shell::{
        integrity::restart,
        peer::snapshot::{self, SnapshotError},
        runtime::{rate_limit::Pace, workers::Slow},
    },
};
use crossbeam_channel::Sender;
use std::{future::pending, sync::Arc, time::Duration};
use strata_engine::{log::LogBatch, tablet::Tablet};
use tokio::sync::watch;

pub(super) struct Performer {
    pub(super) handle: HostHandle,
    pub(super) around: Surroundings,
    pub(super) publish: watch::Sender<Arc<RouteTable>>,
    pub(super) log: Sender<(AppendId, LogBatch)>,
    pub(super) slow: Sender<Slow>,
    pub(super) files: Sender<FilesWork>,
    pub(super) backfill: Sender<FilesWork>,
    pub(super) checksums: Sender<FilesWork>,
    pub(super) pace: Arc<Pace>,
}

impl Performer {
    /// An error is the reason why the process must end.
    pub(super) fn perform(&self, from: MachineId, effect: Effect<Token>) -> Result<(), String> {
        let HostHandle { inboxes, readers, .. } = &self.handle;
        match effect {
            Effect::Post { to, mail } => inboxes.ports[&to].inbox.post(mail),
            Effect::Place(placement) => inboxes.placement.store(placement),
            Effect::WriteLog { batch, id } => send(&self.log, (id, batch))?,
            Effect::Send { to, messages } => self.around.peers.send(from, to, messages),
            Effect::SendSnapshot { to, shard, from_peer, to_peer, bytes, tablet, generation, begun_ms } => {
                self.send_snapshot(snapshot::Head { to, shard, from_peer, generation, to_peer, bytes }, tablet, begun_ms);
            }
            Effect::PaceCopies(bytes_per_second) => self.pace.set(bytes_per_second),
            Effect::Tell { table, publications } => {
                for publication in publications {
                    self.around.clients.publish(&table, publication);
                }
            }
            // Nobody listens before clients are served. The shard asks again.
            Effect::Recover(recovery) => drop(self.around.clients.recoveries.send(*recovery)),
            Effect::Flush { shard, generation, applied, tablet } => send(&self.slow, Slow::Flush { shard, generation, applied, tablet })?,
            Effect::RetainTablet { shard, keep, closes } => send(&self.slow, Slow::Retain { shard, keep, closes })?,
            Effect::Make(making) => send(&self.slow, Slow::Make(making))?,
            Effect::PurgeLog => send(&self.slow, Slow::Purge)?,
            Effect::StoreIdentity(identity) => identity.store(&self.around.data_dir).map_err(|error| error.to_string())?,
            Effect::StoreSyncHistory(history) => send(&self.slow, Slow::StoreSyncHistory(history))?,
            Effect::Restart(purpose) => return Err(restart::request(&self.around.data_dir, &purpose)),
            Effect::Done { token, outcome } => drop(token.send(outcome)),
            Effect::Read(read) => readers.read(*read).into_iter().for_each(|returned| inboxes.reply(Event::DiskReadReturned(returned))),
            Effect::ReadLog(read) => readers.read_log(read),
            Effect::Prefetch(job) => readers.prefetch(job).into_iter().for_each(|refused| inboxes.reply(Event::Prefetched(refused))),
            Effect::Answer { ticket, answer } => inboxes.answer(ticket, answer),
            Effect::Call(call) => {
                if let Some(objects) = &self.around.objects {
                    let (id, inboxes) = (call.id, inboxes.clone());
                    objects.call(call, move |answered| inboxes.reply(Event::Answered { id, answered }));
                }
            }
            // A look or a count only passes through, and must not wait for a checkpoint of terabytes.
            Effect::Files(work @ (FilesWork::Supply { .. } | FilesWork::Pack { .. } | FilesWork::Census { .. })) => {
                send(&self.backfill, work)?
            }
            Effect::Files(work @ FilesWork::Checkpoint { .. }) => send(&self.checksums, work)?,
            Effect::Files(work) => send(&self.files, work)?,
            Effect::Log(event) => {
                self.handle.integrity.observe(&event);
                write_line(&event);
            }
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
                host.offer(Event::SnapshotOnItsWay { shard, to, done_bytes, total_bytes });
            };
            let sent = snapshot::send(&peers, (&folder, pace), &head, Arc::clone(&tablet), tell).await;
            if let Err(error) = &sent {
                tracing::warn!(%shard, to = %head.to, %error, "cannot send snapshot");
                // The next attempt follows at once, and begins with a flush. Damage is told without delay.
                if !matches!(error, SnapshotError::Damaged(_)) {
                    let _ = tokio::time::timeout(Duration::from_millis(limits::SNAPSHOT_PAUSE_MILLIS), pending::<()>()).await;
                }
            }
            if let Err(SnapshotError::Damaged(reason)) = &sent {
                let reason = reason.clone();
                handle.give(Event::TabletDamaged { shard, tablet, reason });
            }
            let is_rejected = matches!(sent, Err(SnapshotError::NotTaken(_)));
            handle.give(Event::SnapshotSent { shard, to, begun_ms, succeeded: sent.is_ok(), is_rejected });
        });
    }
}

fn send<W>(worker: &Sender<W>, work: W) -> Result<(), String> {
    worker.send(work).map_err(|_| "a thread of the event loop stopped".to_owned())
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
