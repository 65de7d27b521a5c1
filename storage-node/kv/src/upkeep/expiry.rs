//! The leader's step over what is due: removes it in the order of time, within a budget.
//!
//! A key whose time has come is invisible at once, to every command; this step takes it from the disk, from the counts and from the index. So it is with fields of
//! hashes. Payloads that nothing names any more were never visible; it takes them from the disk, too.
//! The host runs it as a command of its own: with an HLC, a view, and effects that go into an entry like those of any command.
//!
//! ```
//! use strata_base::Hlc;
//! use strata_kv::{Overlay, View, command, testing::MapStore, upkeep::expiry};
//!
//! let (tablet, mut overlay) = (MapStore::default(), Overlay::default());
//! let call = command::parse(["SET", "lease", "v", "PX", "5"].map(Into::into).to_vec()).expect("a well-formed call");
//! call.evaluate(&mut View::new(&tablet, &mut overlay, Hlc::from_millis(1_000)));
//!
//! let mut view = View::new(&tablet, &mut overlay, Hlc::from_millis(1_004));
//! let step = expiry::remove_due(&mut view, expiry::Work::of(100)).expect("a map is always readable");
//! assert_eq!((step.removed, step.next_due_ms), (0, Some(1_006)), "the last millisecond of a life still counts");
//! ```

use crate::{
    Failure, ReadError, View,
    format::{
        change_stream::Role,
        cold::Wanted,
        record::{self, Due, Prefix},
    },
    limits,
    view::Budget,
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::planted::{Mistake, planted};

/// Where a step begins and what it may do.
#[derive(Clone, Debug)]
pub struct Work {
    /// The index is empty before this key: [`Step::resume_at`] of the step before.
    pub from: Bytes,
    /// The most keys, stale entries and records of payloads to remove.
    pub records_max: usize,
    /// How far past the view's time the step looks for [`Step::next_due_ms`], in milliseconds. Looking passes deleted entries, which takes time.
    pub horizon_ms: u64,
    /// The due entries that it handles. Only a dry run takes less than all.
    pub share: Share,
    /// Whether the entries of keys outside the shard's slots stay. [`Step::resume_at`] then passes entries, so the first step without this must
    /// begin where the last such step ended.
    pub keeps_foreign: bool,
}

/// Every `of`-th due entry, starting with number `nth`.
#[derive(Clone, Copy, Debug)]
pub struct Share {
    /// Less than `of`.
    pub nth: usize,
    /// The number of shares.
    pub of: usize,
}

impl Work {
    /// A first step, which looks at everything that is due.
    pub fn of(records_max: usize) -> Work {
        Work { from: Bytes::new(), records_max, horizon_ms: u64::MAX, share: Share { nth: 0, of: 1 }, keeps_foreign: false }
    }

    /// Splits the step into dry runs that together read what it reads, so that several threads can prefetch its records.
    pub fn split(&self, of: usize) -> impl Iterator<Item = Work> {
        (0..of).map(move |nth| Work { share: Share { nth, of }, ..self.clone() })
    }
}

/// What a step came to.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// Keys removed.
    pub removed: usize,
    /// Fields of hashes removed, and rows that a sweep has passed.
    pub fields: usize,
    /// Entries of the index that named no record that expires then; they are gone, too.
    pub stale: usize,
    /// Records removed that nothing named any more; a range counts for [`limits::RANGE_COST`].
    pub reclaimed: usize,
    /// Side records removed, such as those of locks and of ONCE.
    pub sides: usize,
    /// When the next step has something to do, in milliseconds since the Unix epoch: not later than now where the budget was not enough,
    /// `None` where nothing is due within the horizon. The payloads of keys that this step removed are due besides.
    pub next_due_ms: Option<u64>,
    /// The index is empty before this key now, but for [`Step::first_held`]: the next step need not pass what was removed there.
    pub resume_at: Bytes,
    /// Where the entries begin that were passed over since transactions hold their keys. After a release, a step must begin there.
    pub first_held: Option<Bytes>,
    /// The slabs that sweeps wait for. The host brings them home.
    pub wanted: Vec<Wanted>,
}

impl Step {
    /// An entry of the index stays, so the next step begins there or earlier.
    fn leave(&mut self, due_ms: u64, task: &Task) {
        self.next_due_ms = Some(self.next_due_ms.unwrap_or(u64::MAX).min(due_ms.saturating_add(1)));
        let key = match task {
            Task::Key(meta_key) => record::due_key(due_ms, Due::Key(meta_key)),
            // RENAME moves a hash's overdue entry to another place within its millisecond.
            Task::Fields(_) | Task::Payload(..) | Task::Side(_) => record::due_key(due_ms, Due::Fields(&[])),
        };
        self.resume_at = key.min(std::mem::take(&mut self.resume_at));
    }
}

/// Something that is due, on its own.
enum Task {
    Key(Bytes),
    Fields(Bytes),
    Payload(Prefix, u64),
    Side(Bytes),
}

/// About how much of [`Work::records_max`] it takes to remove an entry of the index with this value, and what the entry names.
pub fn cost_of_entry(value: &[u8]) -> usize {
    cost_of_records(value.first_chunk().map_or(0, |records| u64::from_be_bytes(*records)))
}

fn cost_of_records(records: u64) -> usize {
    if records > limits::RECLAIMED_BY_KEY_MAX { limits::RANGE_COST } else { (records as usize).max(1) }
}

/// Removes what is due at the view's time, or less of it where keys are long.
///
/// It stops at the first record that is not in memory, and fails with [`ReadError::Cold`] only if it could do nothing before that.
pub fn remove_due(view: &mut View<'_>, work: Work) -> Result<Step, Failure> {
    // Later commands add entries from this time on. Only the stored effects of a transaction may add earlier ones.
    let mut step = Step { resume_at: Bytes::copy_from_slice(&view.now_ms().to_be_bytes()), ..Step::default() };
    let mut left = Budget { records: work.records_max, bytes: limits::DUE_BYTES_MAX };
    let tasks = find_tasks(view, &work, &mut left, &mut step)?;
    left.bytes = limits::DUE_BYTES_MAX;
    for (done, (due_ms, task)) in tasks.into_iter().skip(work.share.nth).step_by(work.share.of).enumerate() {
        // Each task takes one row at least, however long, and all of them must fit one entry.
        if left.bytes == 0 {
            step.leave(due_ms, &task);
            break;
        }
        let savepoint = view.savepoint();
        match run_task(view, due_ms, &task, &mut left, &mut step) {
            Err(Failure::Read(ReadError::Cold)) if done > 0 => {
                view.restore(savepoint);
                step.leave(due_ms, &task);
                break;
            }
            result => result?,
        }
    }
    Ok(Step { wanted: std::mem::take(&mut view.awaited), ..step })
}

/// The meta keys whose records a step would read first.
pub fn keys_due(view: &View<'_>, work: &Work) -> Result<Vec<Bytes>, Failure> {
    let tasks = find_tasks(view, work, &mut Budget { records: work.records_max, bytes: limits::DUE_BYTES_MAX }, &mut Step::default())?;
    let key_of = |(_, task)| if let Task::Key(meta_key) | Task::Fields(meta_key) = task { Some(meta_key) } else { None };
    Ok(tasks.into_iter().skip(work.share.nth).step_by(work.share.of).filter_map(key_of).collect())
}

/// The due entries that the budget allows, in order, each with its time.
fn find_tasks(view: &View<'_>, work: &Work, left: &mut Budget, step: &mut Step) -> Result<Vec<(u64, Task)>, Failure> {
    let (now_ms, mut tasks, mut cost) = (view.now_ms(), Vec::new(), 0);
    let scanned = view.scan_due(&work.from, now_ms.saturating_add(work.horizon_ms), &mut |due_ms, due, records| {
        let task = match due {
            Due::Key(meta_key) => Task::Key(Bytes::copy_from_slice(meta_key)),
            Due::Fields(meta_key) => Task::Fields(Bytes::copy_from_slice(meta_key)),
            Due::Payload(prefix) => Task::Payload(prefix, records),
            Due::Side(key) => Task::Side(Bytes::copy_from_slice(key)),
        };
        // The last millisecond still counts as life. Payloads are finished one after the other, since each visit passes what was removed of one before.
        if due_ms >= now_ms || left.is_spent() || cost >= work.records_max {
            // Going back within the millisecond could meet the same foreign or held entries for ever.
            let exact = (work.keeps_foreign || step.first_held.is_some()).then(|| record::due_key(due_ms, due).min(step.resume_at.clone()));
            step.leave(due_ms, &task);
            if let Some(exact) = exact {
                step.resume_at = exact;
            }
            return ControlFlow::Break(());
        }
        left.take(1, if let Task::Key(meta_key) | Task::Fields(meta_key) | Task::Side(meta_key) = &task { meta_key.len() } else { 0 });
        cost += cost_of_records(records);
        match due {
            Due::Key(meta_key) | Due::Fields(meta_key) if work.keeps_foreign && view.is_foreign(meta_key) => {}
            Due::Key(meta_key) | Due::Fields(meta_key) if view.is_held(meta_key) => {
                step.first_held.get_or_insert_with(|| Bytes::copy_from_slice(&due_ms.to_be_bytes()));
            }
            _ => tasks.push((due_ms, task)),
        }
        ControlFlow::Continue(())
    });
    match (scanned, tasks.last()) {
        (Err(Failure::Read(ReadError::Cold)), Some((due_ms, task))) => step.leave(*due_ms, task),
        (scanned, _) => scanned?,
    }
    Ok(tasks)
}

fn run_task(view: &mut View<'_>, due_ms: u64, task: &Task, left: &mut Budget, step: &mut Step) -> Result<(), Failure> {
    // Its place in the budget, at least, was kept for what has parts.
    let before = left.records + 1;
    match task {
        Task::Key(meta_key) if view.is_foreign(meta_key) => view.drop_due(due_ms, Due::Key(meta_key))?,
        Task::Fields(meta_key) if view.is_foreign(meta_key) => view.drop_due(due_ms, Due::Fields(meta_key))?,
        // Its source says when they go: a PERSIST may be on its way. The entries stay, for the time after a promotion.
        Task::Key(meta_key) if waits_for_source(view)? => step.stale += usize::from(view.drop_if_stale(due_ms, Due::Key(meta_key))?),
        Task::Fields(meta_key) if waits_for_source(view)? => step.stale += usize::from(view.drop_if_stale(due_ms, Due::Fields(meta_key))?),
        Task::Key(meta_key) if view.expire(due_ms, meta_key)? => step.removed += 1,
        Task::Key(_) => step.stale += 1,
        Task::Side(key) => {
            view.remove_side(key.clone(), due_ms)?;
            step.sides += 1;
        }
        Task::Fields(meta_key) => {
            left.records = before;
            match view.expire_fields(due_ms, meta_key, left)? {
                Some(next_due_ms) => next_due_ms.into_iter().for_each(|due_ms| step.leave(due_ms, task)),
                None => step.stale += 1,
            }
            step.fields += before - left.records;
        }
        Task::Payload(prefix, records) => {
            left.records = before;
            if !view.reclaim(due_ms, *prefix, *records, left)? {
                step.leave(due_ms, task);
            }
            step.reclaimed += before - left.records;
        }
    }
    Ok(())
}

fn waits_for_source(view: &mut View<'_>) -> Result<bool, Failure> {
    Ok(view.role()? == Role::Standby && !planted(Mistake::StandbyExpires))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Facts, Overlay, command, protocol::slot::slot_of, testing::MapStore};
    use strata_base::{Hlc, SlotRange};

    /// Takes short steps until nothing is due. Returns the number of keys that were removed.
    fn drain(tablet: &mut MapStore, slots: SlotRange, keeps_foreign: bool) -> usize {
        let (mut from, mut removed) = (Bytes::new(), 0);
        for now_ms in 9_000..9_100 {
            let (reader, mut overlay) = (tablet.clone(), Overlay::default());
            let mut view = View::with_facts(&reader, &mut overlay, Hlc::from_millis(now_ms), Facts { slots, ..Facts::default() });
            let step = remove_due(&mut view, Work { from, keeps_foreign, ..Work::of(3) }).expect("a map is always readable");
            view.finish().effects.iter().for_each(|effect| tablet.apply(effect));
            (from, removed) = (step.resume_at, removed + step.removed);
        }
        removed
    }

    #[test]
    fn a_step_counts_the_side_records_that_it_removes() {
        let (tablet, mut overlay) = (MapStore::default(), Overlay::default());
        let facts = Facts { level: strata_base::FeatureLevel::NEWEST, ..Facts::default() };
        let mut view = View::with_facts(&tablet, &mut overlay, Hlc::from_millis(1_000), facts);
        command::parse("ONCE client 1 INCR k".split(' ').map(Bytes::from).collect()).expect("it is well-formed").evaluate(&mut view);
        drop(view.finish());
        let mut view = View::with_facts(&tablet, &mut overlay, Hlc::from_millis(1 << 40), facts);
        let step = remove_due(&mut view, Work::of(3)).expect("a map is always readable");
        assert_eq!((step.sides, step.removed), (1, 0));
    }

    #[test]
    fn own_keys_expire_while_foreign_ones_keep_their_entries() {
        let (mut tablet, lower) = (MapStore::default(), SlotRange::split_evenly(2)[0]);
        let lines = |n| [format!("HSET h{n} a 1 b 2"), format!("HPEXPIREAT h{n} 2000 FIELDS 1 a"), format!("SET k{n} v PXAT 3000")];
        for (now_ms, line) in (1_000..).zip((0..20).flat_map(lines)) {
            let (reader, mut overlay) = (tablet.clone(), Overlay::default());
            let mut view = View::new(&reader, &mut overlay, Hlc::from_millis(now_ms));
            let words = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
            command::parse(words).expect("it is well-formed").evaluate(&mut view);
            view.finish().effects.iter().for_each(|effect| tablet.apply(effect));
        }
        let own = (0..20).filter(|n| lower.contains(slot_of(format!("k{n}").as_bytes()))).count();
        assert_eq!(drain(&mut tablet, lower, true), own);
        assert_eq!(drain(&mut tablet, SlotRange::ALL, false), 20 - own, "a restored parent expires the others");
    }
}
