//! Rules that the judge breaks on purpose, to see that its checks notice.
//!
//! Each is a mistake that somebody could make: a line that was forgotten, a comparison that was thought to be superfluous. The places that can make
//! it ask [`planted`], which is `false` at compile time unless the feature `planted` is on; no program that serves can be built with it.

/// Declares the mistakes, and the names by which `make planted` calls them.
macro_rules! mistakes {
    ($($(#[doc = $text:literal])+ $mistake:ident = $name:literal,)+) => {
        /// A rule to break.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Mistake {
            $($(#[doc = $text])+ $mistake,)+
        }

        impl Mistake {
            /// All of them.
            pub const ALL: &[Mistake] = &[$(Mistake::$mistake,)+];

            /// What it is called.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Mistake::$mistake => $name,)+
                }
            }
        }
    };
}

mistakes! {
    /// A write is answered when its entry was proposed, not when it was applied.
    AnswerBeforeCommit = "answer-before-commit",
    /// Messages that promise what is in the log leave before the append is durable.
    SendBeforeSync = "send-before-sync",
    /// An append of entries is not synced.
    AppendUnsynced = "append-unsynced",
    /// Term and vote are not written.
    HardStateForgotten = "hard-state-forgotten",
    /// The commands of one round share an HLC.
    OneHlcForRound = "one-hlc-for-round",
    /// A new leader goes on from its own last HLC, not from that of the log.
    HlcOfOwn = "hlc-of-own",
    /// What was evaluated and never committed is still seen after leadership was lost.
    OverlayKept = "overlay-kept",
    /// A write that a full disk refuses is done all the same.
    RefusedAndDone = "refused-and-done",
    /// What a refused command had written by then stays.
    UndoForgotten = "undo-forgotten",
    /// A transaction that writes too much keeps the calls that fitted.
    HalfTransaction = "half-transaction",
    /// RENAME reclaims the payload that the new name uses.
    ReclaimLiving = "reclaim-living",
    /// The payload of an overwritten value is not reclaimed.
    PayloadLeaked = "payload-leaked",
    /// The due entry of a key stays when its expire time goes.
    DueLeft = "due-left",
    /// Any command overtakes a write that is evaluated aside, and nobody looks for conflicts.
    AsideOvertaken = "aside-overtaken",
    /// The rows of a staged write have no guard, so nothing reclaims them if its last entry never comes.
    StagedWithoutGuard = "staged-without-guard",
    /// The last entry of a staged write is proposed before the others are applied, and the next command misses their rows.
    StagedUnapplied = "staged-unapplied",
    /// Writes that are applied while a prefetch runs do not reach its records.
    PrefetchJournalIgnored = "prefetch-journal-ignored",
    /// Writes that are applied after a prefetch has ended do not reach its records.
    ReadSetNotUpdated = "read-set-not-updated",
    /// A row that is deleted stays in the record cache.
    CacheEntryStale = "cache-entry-stale",
    /// The record cache keeps the rows of a deleted range.
    CacheMissesRangeDelete = "cache-misses-range-delete",
    /// The tablet of a snapshot finds the cached rows of the tablet that it replaces.
    CacheKeptAcrossSnapshot = "cache-kept-across-snapshot",
    /// A command that changed nothing is answered at once, though what it saw is not committed.
    IdleAtOnce = "idle-at-once",
    /// Commands that are answered by the index of their entry, whoever proposed what lies there.
    IndexWithoutTerm = "index-without-term",
    /// A write whose deadline has passed is said not to have happened.
    DeadlineAsRefusal = "deadline-as-refusal",
    /// A leader evaluates before it has applied an entry of its own term.
    ServeBeforeOwnTerm = "serve-before-own-term",
    /// A leader reads without asking whether it still leads.
    ReadWithoutProof = "read-without-proof",
    /// A read goes beside the queue although its connection wrote before.
    ReadPassesWrite = "read-passes-write",
    /// A write goes into the queue before reads that its connection began earlier.
    WritePassesRead = "write-passes-read",
    /// A member that pledged votes all the same.
    PledgeIgnored = "pledge-ignored",
    /// A process that starts thinks it has pledged nothing.
    PledgeForgotten = "pledge-forgotten",
    /// A lease outlives the transfer of leadership.
    LeaseInTransfer = "lease-in-transfer",
    /// Keys expire by the wall clock of the node.
    LocalClock = "local-clock",
    /// A node that has just started evaluates by its own clock.
    TimeUnheard = "time-unheard",
    /// The commit index is taken from the log alone, though the tablet is further.
    CommitBehindTablet = "commit-behind-tablet",
    /// A flush counts for what was applied when it ended, not when it began.
    FlushCountsLater = "flush-counts-later",
    /// The log is cut behind what is flushed, archived or not.
    CutBeforeArchive = "cut-before-archive",
    /// The log is cut to its budget though a copy on its way needs more of it.
    CopyOutrun = "copy-outrun",
    /// A record that cannot be read is told to be absent.
    DamageRead = "damage-read",
    /// A record in a file that a restore has not fetched yet is told not to exist.
    AbsentRead = "absent-read",
    /// A snapshot is installed without its last HLC.
    SnapshotWithoutHlc = "snapshot-without-hlc",
    /// The old tablets of a replica that was removed go late, and with them what came since.
    RemovalWithoutBound = "removal-without-bound",
    /// A leader that its shard removed leads on.
    RemovedLeads = "removed-leads",
    /// A replica that its shard removed stays.
    RemovedStays = "removed-stays",
    /// A follower is read by a leader's word that nobody confirmed, and before it has applied what it heard of.
    FollowersUnproven = "followers-unproven",
    /// A volume is deleted although a shard counts on it.
    VolumeInUse = "volume-in-use",
    /// A change of members is obeyed whatever members it was made for.
    OrderWithoutEpoch = "order-without-epoch",
    /// A member does not answer a leader that was added after what it has applied.
    StrangersUnanswered = "strangers-unanswered",
    /// A tablet that a crash left without its record counts.
    UnrecordedTablet = "unrecorded-tablet",
    /// A member that is being restored takes a snapshot.
    SnapshotAmidRestore = "snapshot-amid-restore",
    /// An order to create a shard creates it again.
    CreatedTwice = "created-twice",
    /// The archive is promised what a leader gave it, whether it still led or not.
    PromiseWithoutProof = "promise-without-proof",
    /// A new leader takes what it has applied for archived.
    ArchivedAssumed = "archived-assumed",
    /// A checkpoint says what is applied when it is ready, not when it was made.
    CheckpointIndexLate = "checkpoint-index-late",
    /// A checkpoint is agreed on while its files are still on their way.
    DocumentBeforeFiles = "document-before-files",
    /// Parts go on to an upload that the store forgot.
    UploadTrusted = "upload-trusted",
    /// The end of an archive is where a listing ends.
    ListingBelieved = "listing-believed",
    /// A restored replica ends where its own files end.
    CutPerReplica = "cut-per-replica",
    /// A path is taken before its owner's beat was watched.
    OwnerUnwatched = "owner-unwatched",
    /// Volumes are taken for as new as the archive.
    VolumesTrusted = "volumes-trusted",
    /// A store is taken for the one that holds the archive.
    StoreTrusted = "store-trusted",
    /// A node writes to its store as soon as gossip says that it is registered.
    GossipOpensStore = "gossip-opens-store",
    /// A restore to a time stops reading at the first objects after that time, though older entries may arrive late.
    WindowEndsByMade = "window-ends-by-made",
    /// A restore reports a gap without looking further back for the entries that it lacks.
    HoleNotWidened = "hole-not-widened",
    /// A checkpoint that a keeper began for an earlier leader counts for this leader's moment.
    StaleOfferCovers = "stale-offer-covers",
    /// The archive that is added to a running cluster says that its shards began empty.
    AddedFromEmpty = "added-from-empty",
    /// Replicas keep the positions of an abandoned archive.
    AbandonedPositionsKept = "abandoned-positions-kept",
    /// The first cluster document of a child does not name its parent.
    ParentForgotten = "parent-forgotten",
    /// A restore begins from the oldest incarnation of a path, leaf or not.
    OldestForLeaf = "oldest-for-leaf",
    /// A new leader gives its first segment the number of the shard's last one.
    SegmentNumberReused = "segment-number-reused",
    /// The archive is trimmed up to the newest checkpoint, whatever must stay restorable.
    TrimmedTooFar = "trimmed-too-far",
    /// Cluster documents become tombstones although restores still read them.
    NeededDocumentFreed = "needed-document-freed",
    /// The log between the checkpoints of a backup and its moment is trimmed.
    BackupLogRemoved = "backup-log-removed",
    /// A restore does not compare the log that it finds with the end that its backup has recorded.
    BackupEndIgnored = "backup-end-ignored",
    /// A review changes the record of a backup, and the next document still names the old object.
    BackupRecordStale = "backup-record-stale",
    /// The checkpoints of an earlier incarnation are removed, whatever its backups need.
    EarlierBackupRemoved = "earlier-backup-removed",
    /// Segments are removed by the floor alone, whatever backups need.
    BackupSegmentsRemoved = "backup-segments-removed",
    /// A census ends before the last key, so a segment that keys need counts as garbage.
    SegmentDetachedInUse = "segment-detached-in-use",
    /// A value is frozen though somebody wrote to its key since it was looked at.
    FrozenOverWrite = "frozen-over-write",
    /// An element is written although it lives in a slab.
    WrittenWhileCold = "written-while-cold",
    /// A new slab takes a row that has left the old one since.
    GoneRowTaken = "gone-row-taken",
    /// A new slab takes a local row that was written since.
    MovedOverWrite = "moved-over-write",
    /// A row comes home although it has left its slab before.
    StaleRowComesHome = "stale-row-comes-home",
    /// A row whose slab was not fetched counts as absent.
    FetchErrorIsAbsent = "fetch-error-is-absent",
    /// A row comes home, and its summary still lists it.
    HomeKeepsFingerprint = "home-keeps-fingerprint",
    /// A range delete leaves the summaries that it covers.
    RangeKeepsSummary = "range-keeps-summary",
    /// A new slab takes the rows of one that is gone, as after a flush.
    StepIgnoresFlush = "step-ignores-flush",
    /// The trim after a split counts only local keys.
    TrimSkipsSlabs = "trim-skips-slabs",
    /// A payload with slabs becomes a frame of its local rows.
    FrameWithoutSlabs = "frame-without-slabs",
    /// A census counts frames only, so a segment of slabs counts as garbage.
    CensusSkipsSlabs = "census-skips-slabs",
    /// Summaries name a segment before it is in the bucket.
    SummaryBeforeUpload = "summary-before-upload",
    /// A node obeys an order of an epoch older than one that it obeyed.
    EpochIgnored = "epoch-ignored",
    /// An operator goes on in the epoch of the one before it.
    EpochShared = "epoch-shared",
    /// A new store joins whatever life the status names, whether anybody lives in it or not.
    JoinsTheDead = "joins-the-dead",
    /// Volumes are adopted of which a minority is left.
    MinorityAdopted = "minority-adopted",
    /// A rollout restarts the next pod whatever else is down.
    RolloutUngated = "rollout-ungated",
    /// Pods may be evicted whatever copies are missing.
    BudgetOpen = "budget-open",
    /// Clients reach a table before the one that it replaces is closed.
    SwitchUnfenced = "switch-unfenced",
    /// Clients reach a table before the bucket knows of it.
    SwitchUnpublished = "switch-unpublished",
    /// A shard loop proposes a task that was made for another term.
    TaskOfOtherTerm = "task-of-other-term",
    /// Control passes an order on without storing its epoch.
    EpochUnstored = "epoch-unstored",
    /// The archiver is not told that its mailbox has dropped entries.
    FeedGap = "feed-gap",
    /// Shard loops begin before they know the states of control and the archiver.
    StartWithoutStates = "start-without-states",
    /// Control steps the clock without asking the shard loops.
    StepUnannounced = "step-unannounced",
    /// A node counts as healthy while one of its machines hangs.
    SilentLoopHidden = "silent-loop-hidden",
    /// A leader keeps its lease while its shard splits.
    LeaseInSplit = "lease-in-split",
    /// A shard evaluates commands that were routed by the slots that it had before a split.
    SlotsUnchecked = "slots-unchecked",
    /// The parent of a split drops the child's keys before a cluster document names the child.
    TrimUnpublished = "trim-unpublished",
    /// The child of a split reports writes as archived before a cluster document names it.
    ChildArchivedEarly = "child-archived-early",
    /// The child of a split deletes its parent's segments once it has copied its own values.
    SharedSegmentDeleted = "shared-segment-deleted",
    /// The parent of a split gives up segments that the child still reads.
    LentSegmentDetached = "lent-segment-detached",
    /// The parent of a split deletes segments that the child has pinned.
    PinIgnored = "pin-ignored",
    /// A survivor goes on without the entries that only the bucket has.
    RecoveryWithoutTail = "recovery-without-tail",
    /// A survivor reports writes as archived before a cluster document records its fork.
    ForkUnpublished = "fork-unpublished",
    /// A retry that changes nothing leaves no mark, so its delayed original takes effect.
    IdleRetryUnmarked = "idle-retry-unmarked",
    /// A write is evaluated although a later one of its pipeline was.
    RetryOvertakes = "retry-overtakes",
    /// A retry is evaluated while its original is proposed and not applied.
    RetryBesideOriginal = "retry-beside-original",
    /// A replica that has lost its marks takes their absence for proof.
    MarksWithoutFloor = "marks-without-floor",
    /// A write counts as not executed because its last attempt was refused.
    UncertaintyForgotten = "uncertainty-forgotten",
    /// Nobody wakes the clients that wait for a lock when its lease ends.
    LeaseEndUnnoticed = "lease-end-unnoticed",
    /// A lock counts as expired by a time that no entry records.
    LockRevived = "lock-revived",
    /// A flush deletes the entries by which locks and stored replies expire.
    SideRecordsLeaked = "side-records-leaked",
    /// A read by the lease misses a write that was acknowledged on receipt.
    ReceivedUnread = "received-unread",
    /// A leader says that its change stream is complete up to its clock, and not up to its last applied entry.
    WatermarkFromClock = "watermark-from-clock",
    /// A value that moves to the bucket or back appears in the change stream.
    FreezeEmitted = "freeze-emitted",
    /// Entries that two log objects hold are replayed twice.
    DuplicateRun = "duplicate-run",
    /// A standby removes expired keys by its own clock.
    StandbyExpires = "standby-expires",
    /// A standby applies changes in one entry, and stores its position in a later one.
    PositionApart = "position-apart",
    /// A mirror forgets the changes that the furthest shard of its standby has.
    WindowPassesShard = "window-passes-shard",
    /// A mirror sends a shard the changes that only a slower one lacks.
    WindowRepeatsChanges = "window-repeats-changes",
    /// A mirror reports the end of its window as the position of the table, while shards lack changes.
    PositionOverstated = "position-overstated",
    /// A standby ignores the locks and the replies of its source.
    SidesUnmirrored = "sides-unmirrored",
    /// A promoted standby goes on by its own clock, below the fencing tokens of its source.
    PromotedBehindSource = "promoted-behind-source",
    /// A seed follows its source from the time at which it has arrived, and not from its cut.
    SeedPassesCut = "seed-passes-cut",
    /// A staged seed takes the role of the table that it is to replace.
    SeedTakesRole = "seed-takes-role",
    /// A leader tells readers of a promise that no other voter has kept.
    PromiseUnkept = "promise-unkept",
    /// A leader tells readers of a promise before its earlier entries are applied.
    PromiseBeforeApply = "promise-before-apply",
    /// A vote does not carry the voter's promises.
    VoteWithoutPromise = "vote-without-promise",
    /// A node forgets its promises when it restarts.
    PromisesForgotten = "promises-forgotten",
    /// After a start, a node takes Raft messages from a peer whose memory it has not checked.
    PeersUnchecked = "peers-unchecked",
    /// Syncs are compared by their numbers alone.
    BootIgnored = "boot-ignored",
    /// A node tells a peer of new syncs before it has checked that peer's memory.
    SyncsToldEarly = "syncs-told-early",
    /// A node keeps the syncs of its peers only in memory.
    PeerSyncsUnstored = "peer-syncs-unstored",
    /// A member takes a heartbeat that commits entries which its log has lost.
    HeartbeatUnchecked = "heartbeat-unchecked",
    /// A store whose loss was accepted is quarantined again by a leader that remembers more.
    AcceptedLossQuarantined = "accepted-loss-quarantined",
    /// A first member whose replica was never created does not vote.
    AbsentMemberSilent = "absent-member-silent",
    /// A leader with a damaged tablet keeps its leadership.
    DamagedLeaderStays = "damaged-leader-stays",
    /// A replica with a damaged tablet neither votes nor appends.
    DamagedReplicaSilent = "damaged-replica-silent",
    /// A repair switches to the new tablet before the appends of the replica are durable.
    RepairUndrained = "repair-undrained",
    /// A cluster whose path was taken over goes on taking writes.
    TakeoverIgnored = "takeover-ignored",
    /// A process does not look for a cluster document that replaces it.
    TwinUnnoticed = "twin-unnoticed",
    /// A log object counts as archived without a later check that its process is still the writer.
    UploadUnchecked = "upload-unchecked",
    /// `Ready` keeps its value, however old the evidence is.
    ReadyKept = "ready-kept",
    /// A quarantined store is discarded although a shard has no sound majority.
    DiscardUnsafe = "discard-unsafe",
    /// The volume of a deleted machine is replaced although a shard has no sound majority.
    StrandedVolumeUnsafe = "stranded-volume-unsafe",
    /// The operator waits for a deleted machine as for a silent one.
    DeletedMachineAwaited = "deleted-machine-awaited",
    /// Stores that joined amid a total loss keep the restore from beginning.
    JoinedStoresKept = "joined-stores-kept",
    /// A restore that has lost a majority begins again on new volumes, although it was published.
    PublishedRestoreAbandoned = "published-restore-abandoned",
    /// An added archive is not complete until clocks that were set back have passed the last write.
    ArchiveAwaitsClocks = "archive-awaits-clocks",
    /// A log object counts like any other although it landed behind the seal of its process.
    SealIgnored = "seal-ignored",
    /// A replica whose flush has failed stops, and so loses its vote.
    FailedFlushStops = "failed-flush-stops",
    /// A change stream stands still until clocks that were set back have passed the last write.
    StreamAwaitsClocks = "stream-awaits-clocks",
    /// A shard without any copy is not restored while other shards have one.
    LostShardAwaited = "lost-shard-awaited",
    /// Reads outside the queue pass the keys that transactions across shards hold.
    StripesIgnored = "stripes-ignored",
    /// A new leader serves without the holds of its intents.
    IntentsUnloaded = "intents-unloaded",
    /// A step counts for whichever hold its transaction has by then.
    PermitUnchecked = "permit-unchecked",
    /// An inquiry is answered without a read barrier.
    InquiryUnproven = "inquiry-unproven",
    /// A transaction that only reads lets go of each shard before it has the others.
    ReaderReleasedEarly = "reader-released-early",
    /// A Prepare is answered before its entry is committed.
    PrepareUncommitted = "prepare-uncommitted",
    /// A step is answered with its own HLC, and not with that of its entry.
    StepUnstamped = "step-unstamped",
    /// The client of a transaction is answered before its intents are resolved.
    ReplyBeforeResolve = "reply-before-resolve",
    /// The commit row is deleted while intents are still being resolved.
    EarlyForget = "early-forget",
    /// A shard splits while transactions hold its keys.
    SplitUndrained = "split-undrained",
    /// A held row moves into a slab.
    SlabOverHeldKey = "slab-over-held-key",
    /// A clone that becomes a standby keeps its intents and commit rows.
    StandbyResolvesIntents = "standby-resolves-intents",
    /// A shard moves by load although it has just moved.
    LoadWithoutRest = "load-without-rest",
    /// The balance of the numbers of leaders ignores load, and undoes what was moved for it.
    CountsUndoLoad = "counts-undo-load",
    /// A node whose load is unknown counts as idle.
    UnknownIsIdle = "unknown-is-idle",
    /// A node with a slow disk gives its leaders to another such node.
    GivesWayToSlow = "gives-way-to-slow",
    /// A table at its quota of storage refuses deletes, too.
    QuotaRefusesDeletes = "quota-refuses-deletes",
    /// A new member of a sorted set is counted in its run, and not in its parent.
    ParentSkipped = "parent-skipped",
    /// The last parent of a sorted set stays when its members go.
    ParentLeft = "parent-left",
    /// The counters that a leader has cached do not follow its writes.
    CountersStale = "counters-stale",
    /// The rest of a pipeline overtakes its long write.
    PipelineOvertakes = "pipeline-overtakes",
}

#[cfg(feature = "planted")]
mod chosen {
    use super::Mistake;
    use std::cell::Cell;

    std::thread_local!(static CHOSEN: Cell<Option<Mistake>> = const { Cell::new(None) });

    /// Chooses the mistake that this thread makes from now on.
    pub fn plant(mistake: Option<Mistake>) {
        CHOSEN.set(mistake);
    }

    /// Whether this thread makes the mistake.
    pub fn planted(mistake: Mistake) -> bool {
        CHOSEN.get() == Some(mistake)
    }
}

#[cfg(feature = "planted")]
pub use chosen::{plant, planted};

/// Whether a mistake is made: never.
#[cfg(not(feature = "planted"))]
#[inline(always)]
pub const fn planted(_: Mistake) -> bool {
    false
}

/// Whether mistakes can be made. Programs that serve refuse to be compiled then.
pub const CAN_PLANT: bool = cfg!(feature = "planted");
