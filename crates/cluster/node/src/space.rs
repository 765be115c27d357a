//! Settings for a store that fills up, apart from its quota.

use crate::Quota;
use std::time::Duration;

/// Reactions to a store that fills up. The default is none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SpaceOptions {
    /// Deactivate the NOSPACE alarm of this member after a tenth of the quota has been free for this time. `None`: only
    /// clients deactivate it, as in etcd.
    pub alarm_clear_delay: Option<Duration>,
    /// Log a warning when the store reaches this percentage of its quota; `None` for no warning.
    pub warning_percent: Option<u64>,
    /// Limits for prefixes and users. Members can have different ones, but each checks only the writes that it receives.
    pub quotas: Vec<Quota>,
}
