//! Which writes a node refuses, and why: a full disk, a full archive log, a table at its quota, or an archive that somebody else continues.

use super::prefetch::Purpose;
use crate::host::shard::context::LoopContext;
use strata_archive::write::log::Fence;
use strata_base::{
    TableId,
    planted::{Mistake, planted},
};
use strata_kv::{
    ErrorReply,
    command::{Run, Spec},
    connection::cross_shard::{HOLD_OF_SCRIPT, StepKind},
    view::scripts::Shortage,
};

impl<T> LoopContext<'_, T> {
    /// Whether this node may propose anything of its own accord, such as documents to agree on.
    pub(crate) fn may_propose(&self) -> bool {
        !self.node.is_reserve_spent() && !self.archive.is_behind()
    }

    /// Whether it may propose a step of maintenance. Steps that free space go on for as long as deletes do.
    pub(super) fn may_maintain(&self, purpose: Purpose) -> bool {
        let has_room = match purpose {
            Purpose::Expiry | Purpose::Freeze | Purpose::Trim => self.node.has_room_to_delete(),
            // Deletes wait for the shard's role.
            Purpose::Stream => !self.node.is_disk_exhausted(),
            _ => !self.node.is_reserve_spent(),
        };
        has_room && !self.archive.is_behind()
    }

    pub(super) fn refusals(&self, table: TableId) -> Refusals {
        let (of_writes, is_fenced) = match self.archive.memory.fence {
            Some(Fence::TakenOver) if planted(Mistake::TakeoverIgnored) => (None, false),
            Some(Fence::TakenOver) => (Some(TAKEN_OVER), true),
            Some(Fence::Superseded) => (Some(SUPERSEDED), true),
            None if self.node.has_room_to_delete() => (None, false),
            None if self.node.is_disk_exhausted() => (Some(DISK_EXHAUSTED), false),
            None => (Some(RATION_SPENT), false),
        };
        let is_archive_full = self.shared.is_archive_full(&self.env.settings, self.archive);
        let shortage = if !self.node.is_disk_full() {
            is_archive_full.then_some(&ARCHIVE_AT_BOUND)
        } else if is_archive_full || self.node.has_less_than(self.node.disk.reserve_bytes / 8 * 5) {
            // Scripts must leave room for deletes, which are rationed below half of the reserve.
            Some(&FAR_BELOW_RESERVE)
        } else {
            Some(&BELOW_RESERVE)
        };
        Refusals { of_writes, is_fenced, shortage, is_at_quota: self.node.tables_at_quota.contains(&table) }
    }
}

/// What commands are answered that must not be done now.
pub(crate) struct Refusals {
    /// All that write.
    of_writes: Option<ErrorReply>,
    /// Whether that is because somebody else continues the archive.
    is_fenced: bool,
    /// Those that may grow the data.
    shortage: Option<&'static Shortage>,
    /// Whether the table has reached its quota of storage.
    is_at_quota: bool,
}

/// Whether a command asks to write. A transaction across shards does so by its Holds, and must then be able to end.
pub(super) fn begins_write(command: &Spec) -> bool {
    if let Run::Step(kind) = command.run { kind == StepKind::WritingHold } else { command.is_write() }
}

impl Refusals {
    /// Whether long replies are stored. Where disk or archive are full, a pop must take no more room than a delete.
    pub(super) fn has_room_for_replies(&self) -> bool {
        self.shortage.is_none()
    }

    /// Why a command may not add data. A standby must take all that its primary has, and users belong to all tables.
    pub(super) fn shortage_of(&self, command: &Spec) -> Option<&'static Shortage> {
        let is_at_quota = self.is_at_quota && !matches!(command.name, "mirror|apply" | "shared|change");
        // The stricter one counts.
        self.shortage.filter(|shortage| !(is_at_quota && shortage.has_room_for_scripts)).or(is_at_quota.then_some(&AT_QUOTA))
    }

    pub(crate) fn of(&self, command: &Spec) -> Option<ErrorReply> {
        if self.is_at_quota && command.is_write() && planted(Mistake::QuotaRefusesDeletes) {
            return Some(QUOTA_REACHED);
        }
        let of_writes = self.of_writes.clone().filter(|_| match command.run {
            Run::Step(kind) if self.is_fenced => !kind.only_reads(),
            _ => begins_write(command),
        });
        // A script is judged while it runs, by its flags and its calls.
        let is_script = || matches!(command.name, "eval" | "evalsha" | "fcall" | "fcall|write");
        let is_exempt = |shortage: &Shortage| is_script() || (command.name == HOLD_OF_SCRIPT && shortage.has_room_for_scripts);
        of_writes.or_else(|| {
            self.shortage_of(command).filter(|shortage| command.denies_oom() && !is_exempt(shortage)).map(|shortage| shortage.error.clone())
        })
    }
}

static BELOW_RESERVE: Shortage = Shortage { error: DISK_FULL, has_room_for_scripts: true };
static FAR_BELOW_RESERVE: Shortage = Shortage { error: DISK_FULL, has_room_for_scripts: false };
static ARCHIVE_AT_BOUND: Shortage = Shortage { error: ARCHIVE_FULL, has_room_for_scripts: false };
static AT_QUOTA: Shortage = Shortage { error: QUOTA_REACHED, has_room_for_scripts: false };

const QUOTA_REACHED: ErrorReply =
    ErrorReply::fixed("OOM command not allowed when the table has reached its quota.storage: delete data, or raise that quota");

const TAKEN_OVER: ErrorReply = ErrorReply::fixed(
    "MISCONF writes are disabled: another node or cluster has taken the archive's path over; use that one, or restore from the archive",
);

const SUPERSEDED: ErrorReply = ErrorReply::fixed(
    "MISCONF writes are disabled: the archive has gone on without this data, because the volumes were rolled back or a copy of them was started; \
     use that copy, or restore from the archive",
);

const DISK_FULL: ErrorReply =
    ErrorReply::fixed("OOM command not allowed when the disk is below its reserve of free space: delete data, or grow the volume");

const RATION_SPENT: ErrorReply = ErrorReply::fixed(
    "OOM the disk is below half of its reserve of free space, and takes only some deletes each second: retry them, or grow the volume",
);

const DISK_EXHAUSTED: ErrorReply = ErrorReply::fixed(
    "OOM writes are disabled, even deletes: the disk is below half of its reserve of free space; grow the volume, or free disk space",
);

const ARCHIVE_FULL: ErrorReply = ErrorReply::fixed(
    "OOM command not allowed when the log that is not archived yet has reached its bound: see the conditions of the KVCluster, or the log of a standalone node",
);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::{
        Event,
        testing::{Leader, host_with_voters},
    };
    use std::sync::atomic::Ordering::Relaxed;
    use strata_kv::command::lookup;

    #[test]
    fn only_the_entries_that_a_node_proposes_spend_its_ration() {
        let mut leader = Leader::new();
        let refusal = |leader: &mut Leader| leader.host.shards().cx.refusals(TableId::DEFAULT).of_writes;
        leader.run(&format!("SET key {}", "v".repeat(300 << 10)));
        let disk = &mut leader.host.state_mut().disk;
        (disk.total_bytes, disk.reserve_bytes, disk.free_bytes) = (1 << 30, 256 << 20, 100 << 20);
        assert_eq!(refusal(&mut leader), Some(RATION_SPENT));

        leader.take(Event::Disk { total_bytes: 1 << 30, free_bytes: 100 << 20 });
        for (followed_mib, expected) in [(5, None), (20, Some(DISK_EXHAUSTED))] {
            leader.host.state_mut().common.written_bytes.fetch_add(followed_mib << 20, Relaxed);
            assert_eq!(refusal(&mut leader), expected);
        }
    }

    #[test]
    fn just_below_the_reserve_a_transaction_may_add_data_only_as_a_script_may() {
        let of = |shortage: &'static Shortage, name: &str| {
            let hold = strata_kv::connection::transaction::call_of(&[name.to_owned().into()]).expect("it is a step");
            Refusals { of_writes: None, is_fenced: false, shortage: Some(shortage), is_at_quota: false }.of(hold.spec).is_some()
        };
        assert_eq!(["hold|write", HOLD_OF_SCRIPT, "hold|grow"].map(|name| of(&BELOW_RESERVE, name)), [false, false, true]);
        assert_eq!(["hold|write", HOLD_OF_SCRIPT, "hold|grow"].map(|name| of(&FAR_BELOW_RESERVE, name)), [false, true, true]);
    }

    #[test]
    fn a_table_at_its_quota_refuses_only_what_its_own_clients_add() {
        let mut host = host_with_voters(1);
        host.state_mut().tables_at_quota.insert(TableId(1));
        let cx = host.shards().cx;
        let mirror = lookup(b"mirror").and_then(|spec| spec.subcommand(b"apply")).expect("a command");
        let of = |table, name: &str| cx.refusals(TableId(table)).of(lookup(name.as_bytes()).expect("a command"));
        assert_eq!(["set", "del", "lpop", "flushall", "get"].map(|name| of(1, name)), [Some(QUOTA_REACHED), None, None, None, None]);
        assert_eq!((of(0, "set"), cx.refusals(TableId(1)).of(mirror)), (None, None));
    }

    #[test]
    fn below_half_of_the_reserve_deletes_and_expiry_have_a_ration() {
        for (free_mib, written_mib, refusal) in
            [(200, 1, None), (100, 0, None), (100, 1, Some(RATION_SPENT)), (31, 0, Some(DISK_EXHAUSTED))]
        {
            let mut host = host_with_voters(1);
            let node = host.state_mut();
            (node.disk.total_bytes, node.disk.reserve_bytes, node.disk.free_bytes) = (1 << 30, 256 << 20, free_mib << 20);
            node.common.written_bytes.store(written_mib << 20, Relaxed);
            node.common.proposed_bytes.store(written_mib << 20, Relaxed);
            let cx = host.shards().cx;
            let of = |name: &str| cx.refusals(TableId::DEFAULT).of(lookup(name.as_bytes()).expect("a command"));
            assert!(of("set").is_some() && of("get").is_none());
            for name in ["del", "flushall", "eval"] {
                assert_eq!(of(name), refusal, "{name} with {free_mib} MiB");
            }
            assert_eq!(cx.may_maintain(Purpose::Expiry), refusal.is_none());
            assert_eq!(cx.may_maintain(Purpose::Stream), refusal != Some(DISK_EXHAUSTED));
        }
    }
}
