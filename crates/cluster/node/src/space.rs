//! Settings for a store that fills up, apart from its quota.

mod recovery;

pub(crate) use recovery::{Compactor, announces_compaction};

use crate::Quota;
use std::time::Duration;

/// Reactions to a store that fills up. The default is none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SpaceOptions {
    /// Deactivate the NOSPACE alarm of this member after a tenth of the quota has been free for this time. `None`: only
    /// clients deactivate it, as in etcd, and a full store is not compacted for Kubernetes.
    pub alarm_clear_delay: Option<Duration>,
    /// Log a warning when the store reaches this percentage of its quota; `None` for no warning.
    pub warning_percent: Option<u64>,
    /// Limits for prefixes and users. Members can have different ones, but each checks only the writes that it receives.
    pub quotas: Vec<Quota>,
}

seeded_bugs::declare! {
    /// Bugs in quotas and in the recovery of a full store, which the model in `quotas/simulation.rs` must find.
    pub enum SpaceBug {
        /// The history of a quota has no limit.
        HistoryUnlimited,
        /// The history from before the start does not count.
        HistoryNotMeasured,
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
    }
}
