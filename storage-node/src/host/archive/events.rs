//! A turn of the archiver: tasks of control, the feed of the shard loops, events, and what is due at a tick.

use super::{Archiver, context::ArchiveContext, object_calls::Requester};
use crate::{
    agreement::AgreementKind,
    host::{
        Event, FilesDone, PeerMessage,
        archive_state::ArchiveGossip,
        mail::message::{ArchiveTask, Feed},
    },
    limits,
};
use std::collections::BTreeMap;
use strata_archive::{
    Entry,
    write::{checkpoint::CheckpointEvent, log::ArchiveEvent},
};
use strata_base::{ShardId, StoreId};
use strata_node_api::{Answer, OrderKind};

impl Archiver {
    pub(crate) fn run<T>(&mut self, cx: &mut ArchiveContext<'_, T>, events: impl Iterator<Item = Event<T>>) {
        self.open_successor(cx);
        self.step_told(cx);
        events.for_each(|event| self.on_event(cx, event));
        self.step_told(cx);
        self.begin_planning(cx);
        self.watch_catalog(cx);
        self.continue_freezing(cx);
        self.answer_refused_calls(cx);
        self.read_log_for_archive(cx);
        self.reserve_memory();
        self.update_memory(cx);
    }

    pub(crate) fn on_task<T>(&mut self, cx: &mut ArchiveContext<'_, T>, task: ArchiveTask) {
        match task {
            ArchiveTask::Open { ticket, claim, first } => {
                self.open_archive(cx, claim, first);
                ticket.into_iter().for_each(|ticket| cx.env.answer(ticket, Answer::Done));
            }
            ArchiveTask::Order { ticket, order } => {
                let answer = self.obey(cx, order);
                cx.env.answer(ticket, answer);
            }
            ArchiveTask::Create { ticket, descriptor, origin } => self.create_restored(cx, Some(ticket), descriptor, Some(origin)),
            ArchiveTask::Load { table, missing } => self.load(cx, &table, missing),
            ArchiveTask::EndLoad(table) => self.end_load(cx, &table),
            ArchiveTask::Postpone { said_ms, true_ms } => self.postponed = Some((said_ms, true_ms)),
        }
        cx.env.post.publish_state();
    }

    pub(crate) fn on_feed<T>(&mut self, cx: &mut ArchiveContext<'_, T>, feed: Feed) {
        match feed {
            Feed::Lead(replica) => self.tell_lead(&replica),
            Feed::Committed { shard, entries } => self.tell(ArchiveEvent::Committed { shard, entries }),
            Feed::Closed { shard, term, hlc, pending_bytes, ends_version } => {
                self.tell(ArchiveEvent::Closed { shard, hlc, pending_bytes });
                self.compare_with_archive(cx, shard, term, ends_version);
            }
            Feed::Hint { shard, archived, anchor } => {
                self.copy_check.iter_mut().for_each(|(_, check)| check.forget(shard));
                self.hole_watch.forget(shard);
                anchor.into_iter().for_each(|object| self.tell(ArchiveEvent::Anchor { shard, object }));
                let fork_epoch = cx.shards.status(shard).map_or(0, |replica| replica.fork_epoch());
                self.tell(ArchiveEvent::Hint { shard, fork_epoch, archived });
            }
            Feed::Recover(shard) => self.recovering.ask(shard),
            Feed::Follow(shard) => {
                self.tell(ArchiveEvent::Follow { shard });
                self.abandon_checkpoint(cx, shard);
                self.compared.remove(&shard);
            }
            Feed::Skipped { shard, last, bytes } => self.tell(ArchiveEvent::Skipped { shard, last, bytes }),
            Feed::Created(shard) => self.note_created(cx, shard),
            Feed::FetchFrame { shard, stub, call } => self.call(cx, Requester::Thaw(shard, stub), *call),
            Feed::Proposed { shard, kind: AgreementKind::Checkpoint, taken_in: None, .. } => self.propose_checkpoint_again(shard),
            Feed::Proposed { term, taken_in, .. } => {
                assert_eq!(taken_in.unwrap_or(term), term, "a document is proposed in the term that it was made for")
            }
            Feed::Stamped { shard, index } => self.force_checkpoint(shard, index),
            Feed::Stepped { shard, attempt, kept } => self.on_stepped(shard, attempt, kept),
        }
    }

    fn obey<T>(&mut self, cx: &mut ArchiveContext<'_, T>, order: OrderKind) -> Answer {
        match order {
            OrderKind::Restore { restore } => self.order_restore(cx, restore),
            OrderKind::Checkpoint { shard, not_before_millis } => self.order_checkpoint(cx, shard, not_before_millis),
            OrderKind::RecordBackup { backup, checkpoints, ends } => self.order_record(cx, backup, checkpoints, ends),
            OrderKind::ReleaseBackup { backup, grace_millis } => self.order_release(cx, backup, grace_millis),
            OrderKind::TrimArchive { before_millis, keep, retention_millis, earlier_except } => {
                self.order_trim(cx, before_millis, keep, retention_millis, earlier_except)
            }
            _ => unreachable!("control passes on no other order"),
        }
    }

    fn on_event<T>(&mut self, cx: &mut ArchiveContext<'_, T>, event: Event<T>) {
        match event {
            Event::Tick => self.on_tick(cx),
            Event::Answered { id, answered } => self.on_answered(cx, id, answered),
            Event::Files(done) => self.on_files(cx, *done),
            Event::Messages { from, .. } if cx.node.is_banned(from) => {}
            Event::Messages { from, messages } => messages.into_iter().for_each(|message| self.on_message(cx, from, message)),
            _ => unreachable!("the placement gives the archiver no other event"),
        }
    }

    fn on_message<T>(&mut self, cx: &mut ArchiveContext<'_, T>, store: StoreId, message: PeerMessage) {
        let Some(message) = message.in_archive(self.state.memory.epoch) else { return };
        match message {
            PeerMessage::ArchiveEnds { ends } => {
                self.note_ends(ends.into_iter().collect());
                self.await_objections(&cx.view());
            }
            PeerMessage::VolumesBehind { archived_until_ms } => self.volumes_are_behind(cx, archived_until_ms),
            PeerMessage::Fenced(fence) => self.open().into_iter().for_each(|open| open.told_fence = Some(fence)),
            PeerMessage::CheckpointDue { shard, number } => self.note_checkpoint_due(shard, number),
            PeerMessage::CheckpointAsk { shard, number, min_index } => self.on_checkpoint_ask(cx, store, shard, number, min_index),
            PeerMessage::CheckpointAnswer { shard, number, answer } => self.on_checkpoint_answer(cx, store, shard, number, answer),
            PeerMessage::Gossip { life, registered, sighting, horizon, log_objects, .. } => {
                self.hear_gossip(cx, store, life, ArchiveGossip { registered, sighting, horizon, log_objects })
            }
            _ => unreachable!("the placement gives the archiver no other message"),
        }
    }

    fn on_files<T>(&mut self, cx: &mut ArchiveContext<'_, T>, done: FilesDone) {
        match done {
            FilesDone::Checkpointed { shard, attempt, result } => self.on_linked(cx, shard, attempt, result),
            FilesDone::CheckpointRead { shard, attempt, name, offset, bytes } => {
                self.step_upload(cx, shard, attempt, CheckpointEvent::FileRead { name, offset, bytes });
            }
            FilesDone::Packed { attempt, result } => self.on_packed(attempt, result),
            FilesDone::Counted { attempt, result } => self.on_counted(attempt, result, cx.env.now.monotonic_ms),
            FilesDone::Supplied { attempt, offset, result } => self.on_supplied(cx, attempt, offset, result),
            done => self.on_fetched_files(cx, done),
        }
    }

    fn on_tick<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        cx.env.begin_tick();
        self.run_backfill(cx);
        self.run_recoveries(cx);
        if !cx.env.tick.is_multiple_of(limits::TIER_TICKS) {
            return;
        }
        cx.node.log_bound(&cx.env.settings).into_iter().for_each(|bytes| self.tell(ArchiveEvent::LogBound(bytes)));
        self.step_told(cx);
        self.run_publication(cx);
        self.step_archive(cx, ArchiveEvent::Tick);
        // This node hears its own number of log objects as the others do.
        self.note_log_objects(cx.node.identity.store, self.state.gossip.log_objects);
        self.run_copy_check(cx);
        self.checkpoint_children(cx);
        self.run_checkpoints(cx);
        self.run_restore(cx);
        self.run_freezing(cx);
        self.run_retention(cx);
    }

    fn step_told<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        merge_committed(std::mem::take(&mut self.inbox)).into_iter().for_each(|event| self.step_archive(cx, event));
    }
}

/// Each step of the log archive looks at all shards. So the entries of a shard that no other kind of event separates take one step.
fn merge_committed(events: Vec<ArchiveEvent>) -> Vec<ArchiveEvent> {
    let (mut merged, mut committed) = (Vec::new(), BTreeMap::<ShardId, Vec<Entry>>::new());
    let told = |(shard, entries)| ArchiveEvent::Committed { shard, entries };
    for event in events {
        match event {
            ArchiveEvent::Committed { shard, entries } => committed.entry(shard).or_default().extend(entries),
            event => merged.extend(std::mem::take(&mut committed).into_iter().map(told).chain([event])),
        }
    }
    merged.extend(committed.into_iter().map(told));
    merged
}
