//! Known bugs of Kafka's, put in on purpose: tests switch one on and show that the simulator of brokers finds it. They
//! are there under debug assertions only, which no release has. The quickstart's servers have them, but only tests call [`set`].

/// A bug, named after what it does; the issue where Kafka had it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mutant {
    /// a follower cuts its log to the high watermark, not where its leader's parts from it (KIP-101)
    CutToHighWatermark,
    /// a follower takes the end of an epoch that it does not have for the place where the logs part (KIP-279)
    TrustOtherEpoch,
    /// a follower cuts its log and keeps no copy of the records
    CutWithoutCopy,
    /// a follower cuts records of later leader epochs than that of its role
    CutLaterEpochs,
    /// a follower that is about to cut its log counts as having what is in it (KAFKA-13141)
    CountDiverging,
    /// a follower joins the ISR before it has what was there when the leader's epoch began
    JoinBeforeEpochStart,
    /// replicas that leave the ISR stop counting before the controller has written the change
    ShrinkAtOnce,
    /// a leader that has missed an epoch believes that followers have what they had fetched
    TrustFormerPositions,
    /// a controller writes even after another has replaced it (KAFKA-6082)
    WriteUnfenced,
    /// a broker obeys a controller of the past (KAFKA-3083)
    ObeyFormerController,
    /// a broker obeys what was meant for its former run (KAFKA-7235)
    ObeyForFormerRun,
    /// a broker obeys what was meant for a later registration, which may be another broker's
    ObeyForLaterEpoch,
    /// a broker takes whichever broker answers at an address for the one that it has dialled
    TrustAddress,
    /// a broker that is stopping joins the ISR (KAFKA-14140)
    LetStoppingJoin,
    /// a broker leads a partition whose log is missing, from an empty log
    MissingLogLeads,
    /// the second start without a disk takes its logs for ones that the broker never had
    ForgetMissingLog,
    /// a missing log counts as an empty one, so that a replica that is out of sync leads
    MissingLogHandsOn,
    /// a log that the broker never had counts as missing
    SuspectNewPartition,
    /// an older copy of a disk counts as the current one
    TrustOlderDisk,
    /// the ISR of an older ZooKeeper decides the election
    TrustOlderZooKeeper,
    /// the replica that reports last leads, whatever its log has
    LastReporterLeads,
    /// any live replica may lead
    LeadOutsideIsr,
    /// a broker that does not answer is taken for an ended process
    SilenceIsDeath,
    /// a broker behind a firewall that rejects is taken for an ended process
    RefusalIsDeath,
    /// a suspected broker is replaced at once, while it holds its lease
    ReplaceWithoutChallenge,
    /// a broker acknowledges and coordinates after its lease has ended
    ServeWithoutLease,
    /// a broker refuses requests as soon as its lease has ended, though a renewal is on its way
    RefuseWhileInDoubt,
    /// a broker that has registered again leads its former partitions before it is sent their state
    ResumeBeforeLeaderAndIsr,
    /// a broker takes over from one that its vouch still covers
    IgnoreOwnVouch,
    /// an early replacement leads to an unclean election
    ElectUncleanEarly,
    /// an early replacement leaves a partition without a leader
    DropLeaderEarly,
    /// an append with acks=all is answered when the leader has it
    AcknowledgeAtOnce,
    /// of an offset that was committed several times a new coordinator knows the first (KAFKA-5600)
    LoadFirstCommit,
    /// a consumer does not learn that the log was truncated where it had read (KIP-320)
    ForgetReadersEpoch,
    /// a commit is answered before it is in the log
    CommitAtOnce,
    /// a record that arrives after its transaction's end opens a transaction that never ends (KIP-890)
    TakeLateRecords,
    /// readers of committed records get what is in open transactions
    ReadUndecided,
    /// a commit is acknowledged to the producer before it is in the log
    DecideAtOnce,
    /// a new coordinator of transactions does not end what the last one has decided
    ForgetDecided,
    /// a leader on a full disk keeps its partitions
    FullLeaderKeepsLeading,
    /// a follower on a full disk stays in the ISR for replica.lag.time.max.ms
    FullFollowerStaysInIsr,
    /// a follower on a full disk learns neither the high watermark nor the start of its leader's log
    FullFollowerLearnsNothing,
    /// a leader on a full disk hands over to a follower that does not have all of its records
    HandOverBeforeCaughtUp,
    /// a member of a consumer group gets a partition that another member has not given up yet
    AssignBeforeRevoked,
    /// the partitions of a member that has left a consumer group never become free
    KeepPartitionsOfRemoved,
    /// a consumer group accepts the commit of a member that it has removed
    AcceptCommitOfRemoved,
    /// an acknowledgement in a share group succeeds before the coordinator has stored it
    ConfirmBeforeStored,
    /// the stored state of a share group has locked records as acknowledged
    StoreLockedAsEnded,
    /// a leader does not call a share group's coordinator again after a failure
    NeverRetryStateCall,
    /// retention and compaction work on a log that has no role
    RetainWithoutRole,
    /// deletion by age believes the time of day at once
    TrustClockStep,
    /// a log whose settings cannot be read deletes by the broker's defaults
    UnreadableMeansDefault,
    /// a read sends batches without a look at their checksums
    ServeUnchecked,
    /// a log whose oldest segments are gone starts with the first one that is left
    OverlookLostStart,
    /// replicas purge tombstones while another one is outside the ISR
    PurgeDuringAbsence,
    /// a follower purges the tombstones that its leader holds
    FollowerIgnoresHold,
    /// an election by logs changes the leader or the ISR within one leader epoch
    ElectInSameEpoch,
    /// a follower takes all its records for committed
    FollowerCommitsAlone,
    /// a watcher takes a connection that was reset for one that an ending process has closed
    ResetIsOrderly,
    /// a broker renews its lease although its registration is marked as replaced
    RenewWhileReplaced,
    /// a broker registers before it has left the ISRs of logs that may have lost records
    RegisterBeforeSurvey,
    /// a broker offers to leave ISRs only for damage, and not for a full disk
    OfferOnlyForDamage,
    /// a broker gives a repair up after its first round
    RepairOnce,
    /// a producer's batches overlap although only some replicas announce that they search their logs
    OverlapForOneAnnouncement,
    /// a broker announces that it searches its log for a retry, and knows only the batches in its memory
    SkipSearchForRetry,
    /// the second batch of a new producer overtakes its refused first one (KAFKA-15591)
    OvertakeRefused,
    /// a segment gets entries in the journal before its note is on the disk
    JournalBeforeNoteIsSynced,
    /// a truncation leaves the journal's entries valid
    TruncateWithJournalNote,
    /// a compaction or a repair leaves the journal's entries valid
    ReplaceWithJournalNote,
    /// a segment loses its journal note while only the journal has its last records
    RemoveJournalNoteUnsynced,
    /// a journal note outlasts the run of another broker
    KeepForeignJournalNote,
    /// the journal uses blocks again whose segments are not synced
    CheckpointWithoutSync,
    /// a deletion removes the journal before the segments of the other logs are synced
    RemoveJournalUnsynced,
    /// a replay removes the journal before the segments are synced
    ReplayWithoutSync,
    /// a replay writes entries beyond the end of a segment
    ReplayPastGap,
    /// a replay takes a damaged block for the end of the journal
    TakeDamagedBlockForTorn,
    /// a follower fetches again, and so acknowledges its records, before it has synced them
    FetchBeforeSync,
    /// a follower acknowledges the unsynced records that it has from a former role or a killed run
    SyncOnlyAfterAppend,
    /// a leader commits records that only its followers have synced
    CommitBeforeOwnSync,
}

#[cfg(debug_assertions)]
thread_local! {
    static ACTIVE: std::cell::Cell<Option<Mutant>> = const { std::cell::Cell::new(None) };
}

/// Puts a bug into whatever runs on this thread from now on, or takes it out.
#[cfg(debug_assertions)]
pub fn set(mutant: Option<Mutant>) {
    ACTIVE.set(mutant);
}

/// Runs `work` with a bug. Only this crate's unit tests are compiled with it.
#[cfg(test)]
pub(crate) fn run_with<T>(mutant: Mutant, work: impl FnOnce() -> T) -> T {
    set(Some(mutant));
    let result = work();
    set(None);
    result
}

/// Whether this bug is in.
#[cfg(debug_assertions)]
pub fn is_active(mutant: Mutant) -> bool {
    ACTIVE.get() == Some(mutant)
}

/// Never.
#[cfg(not(debug_assertions))]
#[inline(always)]
pub const fn is_active(_: Mutant) -> bool {
    false
}
