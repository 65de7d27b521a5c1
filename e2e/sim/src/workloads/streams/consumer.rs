//! Consumers. They pause, come back on other nodes, and begin anew at any id and with any slots.

use super::{
    phase::Phase,
    reader::{Reader, Round},
    router::{self, Router},
    writer,
};
use crate::{
    checkers::{committed::CommittedLog, contents::PAIR},
    models::cluster::Cluster,
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI, SECOND},
    violation::Violation,
};
use strata_base::{Hlc, SLOT_COUNT, SlotRange, TableId};
use strata_kv::{
    StreamId,
    format::change_stream::{NoteKind, hlc_of},
};
use strata_node::change_stream::Audience;

#[derive(Default)]
pub(crate) struct Consumer {
    reader: Option<Reader>,
    paused_until: u64,
}

impl Consumer {
    /// Reads on, unless it pauses.
    pub(super) fn step(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        phase: Phase,
        is_first: bool,
    ) -> Result<(), Violation> {
        if cx.now() >= self.paused_until {
            self.reader = Some(self.consume(cx, cluster, committed, router, phase, is_first)?);
        }
        Ok(())
    }

    /// Returns the reader with which the consumer goes on.
    fn consume(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        committed: &mut CommittedLog,
        router: &mut Router,
        phase: Phase,
        is_first: bool,
    ) -> Result<Reader, Violation> {
        let mut reader = self.reader.take().unwrap_or_else(|| draw_reader(cx, cluster, committed, is_first));
        let (table, slots) = (reader.table, reader.cursor.slots());
        let resume = |after, node| Reader::new(table, slots, Audience::Consumer, after, node);
        // While the writers rest, it wants to know that nothing has happened until now.
        let goal = if writer::is_resting(cx) { Hlc::from_millis(EPOCH_MILLIS + cx.now() / MILLI) } else { Hlc::ZERO };
        match reader.advance(cx, cluster, committed, router, goal)? {
            Round::UnderWay => return Ok(reader),
            Round::Lost(earliest) => return Ok(resume(earliest, router::any_node(cx, cluster))),
            Round::Merged => {}
        }
        let dice = cx.rng.streams.u8(..60);
        // It stops amid what is ready, and so also amid a command.
        let events = reader.take_changes(cx, committed, if dice < 3 { usize::from(dice) + 1 } else { usize::MAX }, StreamId::MAX)?;
        cx.trace.note(events.iter().map(|event| event.to_event(slots).size()).sum::<usize>());
        cx.counts.streams.events += events.len() as u64;
        cx.counts.streams.resets += events.iter().filter(|event| event.note.kind == NoteKind::Reset).count() as u64;
        match dice {
            0..3 => reader = resume(events.last().map_or(reader.position, |last| last.id), router::any_node(cx, cluster)),
            _ if phase == Phase::Draining => {}
            3 => self.paused_until = cx.now() + cx.rng.streams.u64(..3 * SECOND),
            4..9 if !is_first => reader = draw_reader(cx, cluster, committed, is_first),
            _ => {}
        }
        Ok(reader)
    }

    /// Whether it has got the last event of its slots that it can get so far.
    pub(super) fn is_done(&self, cx: &Context, committed: &CommittedLog) -> Result<(), String> {
        if let Some(reader) = &self.reader {
            let mut left = committed.stream(reader.table).after(reader.position, reader.cursor.slots());
            if let Some(next) = left.find(|change| change.is_event())
                && !committed.must_wait_for(reader.table, reader.cursor.slots(), hlc_of(next.id), EPOCH_MILLIS + cx.now() / MILLI)
            {
                return Err(format!("{} does not get the event {}", reader.describe(), next.id));
            }
        }
        Ok(())
    }
}

/// The first consumer reads the whole default table from its beginning, and never jumps.
fn draw_reader(cx: &mut Context, cluster: &Cluster, committed: &CommittedLog, is_first: bool) -> Reader {
    let (node, has_pair, rng) = (router::any_node(cx, cluster), cx.options.has_pair(), &mut cx.rng.streams);
    if is_first {
        return Reader::new(TableId::DEFAULT, SlotRange::ALL, Audience::Consumer, StreamId::ZERO, node);
    }
    let table = PAIR.get(rng.usize(..3)).copied().filter(|_| has_pair).unwrap_or(TableId::DEFAULT);
    let slots = SlotRange::new(rng.u16(..SLOT_COUNT), rng.u16(..SLOT_COUNT)).unwrap_or(SlotRange::ALL);
    let reach = 1 << rng.u32(4..13);
    let id = committed.stream(table).id_from_end(rng.usize(..reach));
    let after = if rng.bool() { id } else { StreamId::new(id.millis() + rng.u64(..100), 0) };
    Reader::new(table, slots, Audience::Consumer, after, node)
}
