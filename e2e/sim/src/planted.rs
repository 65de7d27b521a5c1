//! Mistakes put into the simulated world, or into the nodes, on purpose.

use serde::{Deserialize, Serialize};
use strata_base::planted::{CAN_PLANT, Mistake};

/// A mistake put into the simulated world on purpose, to see that the checks notice it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub enum Planted {
    /// The disk says that an append is durable, and a crash takes it all the same.
    ForgetfulLog,
    /// Now and then a command reaches the node twice.
    CommandsTwice,
    /// A command that writes two keys reaches the node without the second one.
    PairsTorn,
    /// The disk says that an append is durable which failed: it is not there.
    FailedAppendBelieved,
    /// A client takes "not done" for "done".
    RefusalsBelieved,
    /// One replica gets a record that the others do not have.
    StrayRecord,
    /// The archive promises three seconds more than it has.
    PromisesTooMuch,
    /// Reads are answered by a follower's tablet.
    StaleReads,
    /// Readers look at a clock that is behind that of their host.
    LateClocks,
    /// A snapshot or a checkpoint of a tablet that cannot be read in whole is made of what can be read.
    DamageSpread,
    /// Kubernetes takes a status whatever version it was decided from.
    BlindWrites,
    /// A scratch copy may write to the bucket, and is ordered to archive.
    CopyArchives,
    /// A rule of the nodes is broken.
    Rule(Mistake),
}

impl Planted {
    /// Mistakes of the world around the nodes.
    const OF_WORLD: [(Planted, &str); 12] = [
        (Planted::ForgetfulLog, "forgetful-log"),
        (Planted::FailedAppendBelieved, "failed-append-believed"),
        (Planted::CommandsTwice, "commands-twice"),
        (Planted::PairsTorn, "pairs-torn"),
        (Planted::RefusalsBelieved, "refusals-believed"),
        (Planted::StrayRecord, "stray-record"),
        (Planted::PromisesTooMuch, "promises-too-much"),
        (Planted::StaleReads, "stale-reads"),
        (Planted::LateClocks, "late-clocks"),
        (Planted::DamageSpread, "damage-spread"),
        (Planted::BlindWrites, "blind-writes"),
        (Planted::CopyArchives, "copy-archives"),
    ];

    /// All that there are, whether this build can make them or not.
    fn known() -> impl Iterator<Item = Planted> {
        let rules = Mistake::ALL.iter().map(|rule| Planted::Rule(*rule));
        Planted::OF_WORLD.into_iter().map(|(mistake, _)| mistake).chain(rules)
    }

    /// All that this build can make: rules of the nodes are broken only where the feature `planted` is on.
    pub fn all() -> Vec<Planted> {
        Planted::known().filter(|mistake| mistake.can_be_made()).collect()
    }

    /// Whether it is of the world around the nodes, so that any build can make it.
    pub fn is_of_world(self) -> bool {
        self.rule().is_none()
    }

    /// Whether this build can make it.
    pub fn can_be_made(self) -> bool {
        self.is_of_world() || CAN_PLANT
    }

    /// What it is called.
    pub fn name(self) -> &'static str {
        match self {
            Planted::Rule(rule) => rule.name(),
            of_world => Planted::OF_WORLD.iter().find(|(mistake, _)| *mistake == of_world).map_or("", |(_, name)| name),
        }
    }

    /// The rule of the nodes that it breaks.
    pub(crate) fn rule(self) -> Option<Mistake> {
        if let Planted::Rule(rule) = self { Some(rule) } else { None }
    }

    /// Whether it can only show after an archive was abandoned.
    pub fn needs_new_archive(self) -> bool {
        self == Planted::Rule(Mistake::AbandonedPositionsKept)
    }

    /// Whether it can only show where an earlier incarnation is trimmed.
    pub fn needs_earlier_trim(self) -> bool {
        self == Planted::Rule(Mistake::EarlierBackupRemoved)
    }

    /// Whether it can only show where operators look after the cluster.
    pub fn needs_operators(self) -> bool {
        use Mistake::{AddedFromEmpty, BudgetOpen, EpochIgnored, EpochShared, JoinsTheDead, MinorityAdopted, RolloutUngated};
        let of_operators = [AddedFromEmpty, BudgetOpen, EpochIgnored, EpochShared, JoinsTheDead, MinorityAdopted, RolloutUngated];
        self == Planted::BlindWrites
            || self.needs_new_archive()
            || self.needs_earlier_trim()
            || self.needs_repair()
            || self.needs_recovery()
            || self.needs_table()
            || self.needs_load_moves()
            || self == Planted::Rule(Mistake::QuotaRefusesDeletes)
            || (self.needs_transactions() && self.needs_bucket())
            || self.rule().is_some_and(|rule| of_operators.contains(&rule))
    }

    /// Whether it can only show where leaders move by load.
    pub(crate) fn needs_load_moves(self) -> bool {
        matches!(self.rule(), Some(Mistake::CountsUndoLoad | Mistake::LoadWithoutRest | Mistake::UnknownIsIdle))
    }

    /// Whether it can only show where a table is replaced.
    pub(crate) fn needs_table(self) -> bool {
        matches!(self.rule(), Some(Mistake::SwitchUnfenced | Mistake::SwitchUnpublished))
    }

    /// Whether it can only show where a shard splits.
    pub(crate) fn needs_splits(self) -> bool {
        matches!(self.rule(), Some(Mistake::LeaseInSplit | Mistake::SlotsUnchecked | Mistake::SplitUndrained | Mistake::TrimSkipsSlabs))
            || self.needs_archived_splits()
    }

    /// Whether it can only show where rows move into slabs.
    pub(crate) fn needs_slabs(self) -> bool {
        use Mistake::{
            CensusSkipsSlabs, FetchErrorIsAbsent, FrameWithoutSlabs, GoneRowTaken, HomeKeepsFingerprint, MovedOverWrite, RangeKeepsSummary,
            StaleRowComesHome, StepIgnoresFlush, SummaryBeforeUpload, TrimSkipsSlabs, WrittenWhileCold,
        };
        let of_rows = [FetchErrorIsAbsent, GoneRowTaken, HomeKeepsFingerprint, MovedOverWrite, StaleRowComesHome, WrittenWhileCold];
        let of_ranges = [FrameWithoutSlabs, RangeKeepsSummary, StepIgnoresFlush, TrimSkipsSlabs];
        self.rule().is_some_and(|rule| {
            [&of_rows[..], &of_ranges, &[CensusSkipsSlabs, Mistake::SlabOverHeldKey, SummaryBeforeUpload]].concat().contains(&rule)
        })
    }

    /// Whether only transactions across shards can show it.
    pub(crate) fn needs_transactions(self) -> bool {
        use Mistake::{
            EarlyForget, InquiryUnproven, IntentsUnloaded, PermitUnchecked, PrepareUncommitted, ReaderReleasedEarly, ReplyBeforeResolve,
            SlabOverHeldKey, SplitUndrained, StandbyResolvesIntents, StepUnstamped, StripesIgnored,
        };
        let of_commits = [EarlyForget, InquiryUnproven, PermitUnchecked, PrepareUncommitted, ReplyBeforeResolve, StepUnstamped];
        let of_holds = [IntentsUnloaded, ReaderReleasedEarly, SlabOverHeldKey, SplitUndrained, StandbyResolvesIntents, StripesIgnored];
        self.rule().is_some_and(|rule| of_commits.contains(&rule) || of_holds.contains(&rule))
    }

    /// Whether only the applications can show it.
    pub(crate) fn needs_applications(self) -> bool {
        use Mistake::{
            IdleRetryUnmarked, LeaseEndUnnoticed, LockRevived, MarksWithoutFloor, RetryBesideOriginal, RetryOvertakes, SideRecordsLeaked,
            UncertaintyForgotten,
        };
        let of_retries = matches!(
            self.rule(),
            Some(IdleRetryUnmarked | MarksWithoutFloor | RetryBesideOriginal | RetryOvertakes | UncertaintyForgotten)
        );
        of_retries || matches!(self.rule(), Some(LeaseEndUnnoticed | LockRevived | SideRecordsLeaked))
    }

    /// Whether only a consumer or a mirror can show it.
    pub fn needs_streams(self) -> bool {
        use Mistake::{DuplicateRun, FreezeEmitted, PositionApart, StandbyExpires, StreamAwaitsClocks, WatermarkFromClock};
        matches!(self.rule(), Some(DuplicateRun | FreezeEmitted | PositionApart | StandbyExpires | StreamAwaitsClocks | WatermarkFromClock))
            || matches!(self.rule(), Some(Mistake::WindowPassesShard | Mistake::WindowRepeatsChanges | Mistake::PositionOverstated))
            || matches!(self.rule(), Some(Mistake::SidesUnmirrored | Mistake::PromiseBeforeApply | Mistake::PromotedBehindSource))
            || self.needs_slower_successor()
            || self.needs_seeds()
    }

    fn needs_seeds(self) -> bool {
        matches!(self.rule(), Some(Mistake::SeedPassesCut | Mistake::SeedTakesRole))
    }

    /// Whether it can only show where a leader's clock is behind that of the one before.
    pub(crate) fn needs_slower_successor(self) -> bool {
        matches!(self.rule(), Some(Mistake::PromiseUnkept | Mistake::PromisesForgotten | Mistake::VoteWithoutPromise))
    }

    fn needs_archived_splits(self) -> bool {
        use Mistake::{ChildArchivedEarly, LentSegmentDetached, SharedSegmentDeleted, TrimUnpublished};
        matches!(self.rule(), Some(ChildArchivedEarly | LentSegmentDetached | SharedSegmentDeleted | TrimUnpublished))
            || self.needs_recovery()
    }

    fn needs_repair(self) -> bool {
        use Mistake::{
            AbsentMemberSilent, AcceptedLossQuarantined, ArchiveAwaitsClocks, DeletedMachineAwaited, DiscardUnsafe, HeartbeatUnchecked,
            JoinedStoresKept, ReadyKept, StrandedVolumeUnsafe,
        };
        let rules = [
            AbsentMemberSilent,
            AcceptedLossQuarantined,
            ArchiveAwaitsClocks,
            DeletedMachineAwaited,
            DiscardUnsafe,
            HeartbeatUnchecked,
            JoinedStoresKept,
            Mistake::PublishedRestoreAbandoned,
            ReadyKept,
            StrandedVolumeUnsafe,
        ];
        self.rule().is_some_and(|rule| rules.contains(&rule))
    }

    /// Whether it can only show where two clusters use one path.
    pub(crate) fn needs_second_cluster(self) -> bool {
        matches!(self.rule(), Some(Mistake::SealIgnored | Mistake::TakeoverIgnored | Mistake::TwinUnnoticed | Mistake::UploadUnchecked))
    }

    fn needs_recovery(self) -> bool {
        matches!(self.rule(), Some(Mistake::RecoveryWithoutTail | Mistake::ForkUnpublished | Mistake::LostShardAwaited))
    }

    /// Whether it can only show where leaders read by leases, or where they do not.
    pub(crate) fn needs_leases(self) -> Option<bool> {
        use Mistake::{LeaseInTransfer, PledgeForgotten, PledgeIgnored, ReadWithoutProof};
        match self.rule() {
            Some(Mistake::ReceivedUnread | Mistake::LeaseInSplit | LeaseInTransfer | PledgeForgotten | PledgeIgnored) => Some(true),
            Some(ReadWithoutProof) => Some(false),
            _ => (self == Planted::LateClocks).then_some(true),
        }
    }

    /// Whether it can only show beside a bucket.
    pub fn needs_bucket(self) -> bool {
        use Mistake::{
            AbsentRead, AddedFromEmpty, ArchivedAssumed, BackupLogRemoved, BackupSegmentsRemoved, CheckpointIndexLate, CutBeforeArchive,
            CutPerReplica, DocumentBeforeFiles, FrozenOverWrite, GossipOpensStore, HoleNotWidened, JoinsTheDead, ListingBelieved,
            MinorityAdopted, OldestForLeaf, OwnerUnwatched, ParentForgotten, PromiseWithoutProof, SegmentDetachedInUse,
            SegmentNumberReused, SnapshotAmidRestore, StaleOfferCovers, StoreTrusted, TrimmedTooFar, UploadTrusted, VolumesTrusted,
            WindowEndsByMade,
        };
        let of_tier = [
            FrozenOverWrite,
            SegmentDetachedInUse,
            SegmentNumberReused,
            TrimmedTooFar,
            AbsentRead,
            BackupLogRemoved,
            Mistake::BackupEndIgnored,
            Mistake::BackupRecordStale,
            Mistake::NeededDocumentFreed,
            Mistake::PinIgnored,
            Mistake::StandbyResolvesIntents,
            BackupSegmentsRemoved,
            ArchivedAssumed,
            CheckpointIndexLate,
            CutBeforeArchive,
            CutPerReplica,
            DocumentBeforeFiles,
            GossipOpensStore,
            JoinsTheDead,
            ListingBelieved,
            MinorityAdopted,
            OldestForLeaf,
            OwnerUnwatched,
            ParentForgotten,
            PromiseWithoutProof,
            SnapshotAmidRestore,
            StoreTrusted,
            UploadTrusted,
            VolumesTrusted,
            WindowEndsByMade,
            HoleNotWidened,
            StaleOfferCovers,
            AddedFromEmpty,
        ];
        matches!(self, Planted::PromisesTooMuch | Planted::CopyArchives | Planted::Rule(Mistake::FeedGap | Mistake::TaskOfOtherTerm))
            || self.needs_new_archive()
            || self.needs_earlier_trim()
            || self.needs_second_cluster()
            || matches!(self.rule(), Some(Mistake::ArchiveAwaitsClocks | Mistake::JoinedStoresKept | Mistake::PublishedRestoreAbandoned))
            || self.needs_archived_splits()
            || self.needs_slabs()
            || self.needs_seeds()
            || self.needs_table()
            || self.rule().is_some_and(|rule| of_tier.contains(&rule))
    }
}

impl From<Planted> for String {
    fn from(mistake: Planted) -> String {
        mistake.name().to_owned()
    }
}

impl TryFrom<String> for Planted {
    type Error = String;

    fn try_from(name: String) -> Result<Planted, String> {
        let found = Planted::known().find(|mistake| mistake.name() == name);
        found.ok_or_else(|| {
            let names: Vec<&str> = Planted::known().map(Planted::name).collect();
            format!("there is no mistake called {name:?}; choose one of {}", names.join(", "))
        })
    }
}
