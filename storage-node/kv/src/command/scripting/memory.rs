//! The memory that scripts get from their node.
//!
//! Nobody knows how much a script needs before it has run. While others have the large allowances it runs with a small one. If that is too
//! little, it is undone, waits for a large one, and runs again. It holds no allowance while it waits, so scripts cannot block each other.

use crate::{
    ErrorReply, Failure, ReadError, Reply, View,
    view::scripts::{Allowance, MemoryUse, Need, Reach, ScriptBudget},
};
use strata_lua::{Budget, MEMORY_BYTES_MAX, Memory};

/// Ends a run that lacks memory. Clients get the error of [`too_large`] instead.
pub(crate) const NEEDS_MORE: ErrorReply = ErrorReply::fixed("OOM the script needs a larger part of the memory limit");

impl ScriptBudget {
    /// Waits for an allowance. Fails with [`ReadError::Long`] if none comes in time.
    pub(super) fn with_memory(self, needs_large: bool) -> Result<(Budget, Allowance), ReadError> {
        let ScriptBudget { steps, clock, is_brief, is_prefetch, is_coordinated, node } = self;
        let need = match () {
            () if is_prefetch => Need::Prefetch,
            () if is_brief => Need::Brief,
            () if is_coordinated => Need::Coordinated { is_large: needs_large },
            () if needs_large => Need::Large,
            () => Need::Any,
        };
        let allowance = match node {
            Some(node) => node.script_allowance(need).ok_or(ReadError::Long)?,
            None => Allowance { memory: Memory::AMPLE, is_small: false, turn: None },
        };
        Ok((Budget { steps, clock, is_brief, memory: allowance.memory }, allowance))
    }
}

impl Allowance {
    /// The failure of a run that has used this up.
    pub(super) fn exhausted(&self, is_brief: bool) -> Failure {
        match () {
            () if is_brief => ReadError::Long.into(),
            () if self.is_small => NEEDS_MORE.into(),
            () => too_large(self.memory).into(),
        }
    }
}

/// The error of a script that can never fit.
pub(super) fn too_large(memory: Memory) -> ErrorReply {
    if memory.bytes_max >= MEMORY_BYTES_MAX {
        return ErrorReply::fixed("ERR script was stopped: it needs more than 64 MiB of memory");
    }
    ErrorReply::new(format!(
        "OOM the script needs more than the {} MiB that this node's memory limit allows, and changed nothing: split its work, or add memory",
        memory.bytes_max >> 20
    ))
}

/// Whether the running script has written and published more than its allowance.
pub(super) fn is_exceeded(view: &View<'_>) -> bool {
    let MemoryUse { bytes_max, earlier_bytes, published_bytes, .. } = view.script_memory;
    bytes_max.is_some_and(|bytes_max| view.effect_memory_bytes().saturating_sub(earlier_bytes) + published_bytes > bytes_max)
}

/// Evaluates a script, and once more if it needs a large allowance.
pub(super) fn with_enough(view: &mut View<'_>, evaluate: impl Fn(&mut View<'_>) -> Result<Reply, Failure>) -> Result<Reply, Failure> {
    view.script_memory.earlier_bytes = view.effect_memory_bytes();
    let (before, used, steps) = (view.savepoint(), view.script_memory, view.script_steps);
    match evaluate(view) {
        // A coordinator cannot undo single calls, so it begins the whole transaction again.
        Err(Failure::Reply(error)) if error == NEEDS_MORE && !matches!(view.reach, Reach::Table(_)) => {
            view.restore(before);
            (view.script_memory, view.script_steps) = (MemoryUse { needs_large: true, ..used }, steps);
            evaluate(view)
        }
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Facts, LocalNode, Lookups, Overlay, command, testing::MapStore, view::scripts::RunningScript};
    use bytes::Bytes;
    use std::sync::{Arc, atomic::AtomicBool};
    use strata_base::{Hlc, TableId};

    /// A node whose large allowance is never free at once.
    #[derive(Debug)]
    struct Crowded;

    impl LocalNode for Crowded {
        fn script_allowance(&'static self, need: Need) -> Option<Allowance> {
            let is_small = need != Need::Large;
            let memory = Memory { bytes_max: if is_small { 1 << 20 } else { 4 << 20 }, kept_bytes_max: 0, ..Memory::AMPLE };
            Some(Allowance { memory, is_small, turn: None })
        }

        fn answer(&self, _: TableId, _: &[Bytes]) -> Reply {
            Reply::Null
        }

        fn begin_script(&self, _: TableId, _: Option<Arc<[Bytes]>>) -> Arc<AtomicBool> {
            Arc::default()
        }

        fn running_scripts(&self, _: TableId) -> Vec<RunningScript> {
            Vec::new()
        }

        fn stream_block_entries(&self) -> u64 {
            1
        }

        fn count_lookups(&self, _: Lookups) {}

        fn count_conflict(&self, _: TableId, _: Option<&[u8]>, _: bool) {}

        fn count_expired(&self, _: u64) {}
    }

    #[test]
    fn a_large_script_takes_effect_once_and_one_that_never_fits_not_at_all() {
        for work in [
            "s:rep(n)",
            "for i = 1, n do redis.pcall('SET', '{k}' .. i, s) end",
            "for i = 1, n do redis.pcall('PUBLISH', 'c', s) end",
            "redis.call('SET', '{k}s', s) local t = {} for i = 1, n do t[i] = '{k}s' end assert(#redis.pcall('MGET', unpack(t)) == n)",
        ] {
            strata_lua::release_state();
            let (store, mut overlay) = (MapStore::default(), Overlay::default());
            let mut run = |size: u64| {
                let code = format!("local count, s, n = redis.call('INCR', 'k'), ('x'):rep(1e5), {size} {work} return count");
                let call = command::parse(vec!["EVAL".into(), code.into(), "1".into(), "k".into()]).expect("it is well formed");
                let node: &'static dyn LocalNode = &Crowded;
                let facts = Facts { node: Some((node, TableId::DEFAULT)), ..Facts::default() };
                let mut view = View::with_facts(&store, &mut overlay, Hlc::from_millis(size), facts);
                (call.evaluate(&mut view), view.finish().effects.is_empty())
            };
            assert_eq!(run(20), (Reply::Integer(1), false), "{work}");
            assert_eq!(run(50), (Reply::Error(too_large(Memory { bytes_max: 4 << 20, ..Memory::AMPLE })), true), "{work}");
        }
    }
}
