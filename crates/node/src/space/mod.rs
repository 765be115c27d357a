//! A store that fills up: quotas for prefixes and users, the forecast of growth, and the compaction of a full store.

pub(crate) mod enforcement;
pub(crate) mod growth;
pub(crate) mod history_limit;
pub(crate) mod log_retention;
pub(crate) mod purge;
pub(crate) mod quotas;
pub(crate) mod recovery;
pub(crate) mod store_quota;
pub(crate) mod voter_quotas;

/// Returns the size in use up to which space counts as available. The gap to the quota keeps the alarm from flapping.
pub(crate) fn available_below(quota: u64) -> u64 {
    quota - quota / 10
}

support::seeded_bugs::declare! {
    /// Bugs in quotas and in the recovery of a full store, which the model in `quotas/simulation.rs` must find.
    pub(crate) enum SpaceBug {
        /// The history of a quota has no limit.
        HistoryUnlimited,
        /// The history from before the start does not count.
        HistoryNotMeasured,
        /// The usage is unknown or outdated until the next write.
        IdleNotMeasured,
        /// Nothing is rejected until the usage is measured.
        UnmeasuredIsUnlimited,
        /// A full quota rejects every growth.
        NoReserve,
        /// Small writes can grow without a limit.
        ReserveUnbounded,
        /// A full store loses its history although no client compacts it.
        CompactsUnasked,
        /// A full store loses more history than necessary.
        CompactsTooMuch,
        /// A full store waits for the API server's next turn, although it has its key.
        IgnoresCompactorKey,
        /// A store loses its history although its live keys fill it.
        CompactsLiveStore,
        /// A store loses all its history, because the live keys leave less than a quarter free.
        AimsBelowLiveKeys,
    }
}

support::seeded_bugs::declare! {
    /// Bugs in the compactions that members start by themselves, which the simulator must find.
    pub enum CompactionBug {
        /// A burst of writes raises the alarm, although the store is full of history.
        HistoryCounts,
        /// Live keys never raise the alarm.
        LiveKeysUnlimited,
        /// A full store loses all its history.
        DiscardsTooMuch,
        /// A full store waits for a leader that has a larger quota.
        OnlyLeaderCompacts,
        /// One voter with a small quota discards the history of all.
        OneVoterDecides,
        /// A store loses its history although its live keys fill it.
        CompactsInVain,
        /// A deletion from a full store is final at once.
        DeletionNotKept,
        /// A deletion keeps its extra space for good.
        DeletionKeptForever,
        /// The history fills a disk that is smaller than the quota.
        DiskIgnored,
        /// Writes go on at full speed while the compaction falls behind.
        WritesOutrunCompaction,
        /// A member discards the history of an etcd cluster.
        CompactsBesideEtcd,
        /// A restart makes the history young again.
        AgesForgotten,
        /// The history ages with the time of day.
        AgesByWallClock,
    }
}
