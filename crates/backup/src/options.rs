//! Settings of continuous backup.

use crate::Key;
use std::time::Duration;

/// Settings of continuous backup.
#[derive(Clone, Debug)]
pub struct Options {
    /// Name of the destination, for messages.
    pub destination: String,
    /// Time between two uploads of the log.
    pub interval: Duration,
    /// Time between two base snapshots.
    pub snapshot_interval: Duration,
    /// Every point of this time remains restorable.
    pub retention: Duration,
    /// Encrypts new objects.
    pub key: Option<Key>,
}
