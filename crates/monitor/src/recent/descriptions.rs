//! Describes the events of a member.

use crate::recent::event::{Event, event};
use model::MemberEvent;
use model::pb::quorate::console::v1::cluster_event::Kind::{
    self, Backup, Compaction, Disk, Election, Membership, Repair, Snapshot,
};

impl Event {
    /// Returns an event of a member. `Event::at` adds its ID.
    pub fn of_member(time_ms: i64, happened: &MemberEvent) -> Event {
        let (kind, is_warning, description) = describe(happened);
        // Errors and paths can contain anything.
        let mut event = event(
            time_ms,
            kind,
            0,
            is_warning,
            support::quoting::escape(&description),
        );
        event.shown.is_handover = matches!(
            happened,
            MemberEvent::TransferStarted
                | MemberEvent::HandoverForSpeed { .. }
                | MemberEvent::HandoverForPriority { .. }
        );
        event
    }
}

/// Returns the kind, whether it is a warning, and the description.
#[rustfmt::skip]
fn describe(event: &MemberEvent) -> (Kind, bool, String) {
    use MemberEvent::*;
    match event {
        TransferStarted => (Election, false, "Hands over the leadership.".into()),
        HandoverForSpeed { to, reason, own_ms, successor_ms } =>
            (Election, true, format!("Hands over the leadership to member {to}, because {reason}: {own_ms} ms instead of {successor_ms} ms.")),
        HandoverForPriority { to } => (Election, false, format!("Hands over the leadership to member {to}, which has a higher priority.")),
        StoreStalled => (Disk, true, "The store has not applied an entry for two election timeouts.".into()),
        StoreRecovered => (Disk, false, "The store applies entries again.".into()),
        LogStalled => (Disk, true, "The disk has not completed a write of the log for an election timeout.".into()),
        LogRecovered => (Disk, false, "The disk completes writes of the log again.".into()),
        SlowSync => (Disk, true, "The disk is slow: an fsync of the log took more than 0.5 s.".into()),
        Lagging => (Disk, true, "Lags so far behind the leader that clients should use other members.".into()),
        CaughtUp => (Disk, false, "Has stopped lagging.".into()),
        RemovingMember { member, reason } => (Membership, true, format!("Removes member {member} to replace it: {reason}.")),
        AddingReplacement { member, reason } => (Membership, false, format!("Adds member {member} as a replacement: {reason}.")),
        TornWrite { what } => (Repair, true, format!("Removed an incomplete write from the end of the log: {what}.")),
        CorruptFiles { part, reason } => (Disk, true, format!("Found corrupt files in its {part}: {reason}.")),
        Repairing { part } => (Repair, true, format!("Stopped serving to repair its {part}.")),
        Repaired { part, kept } =>
            (Repair, false, format!("Repaired its {part} with the data of another member. The corrupt files are {kept}.")),
        ForcedNewCluster => (Repair, true, "Was forced to form a new cluster alone.".into()),
        CompactingForQuota => (Compaction, false, "Discards the oldest history to stay within the quota.".into()),
        SnapshotCreated { index } => (Snapshot, false, format!("Created a snapshot at index {index} for a member that is behind.")),
        SnapshotInstalled { index } => (Snapshot, false, format!("Replaced its data with the leader's snapshot at index {index}.")),
        InstallationResumed => (Repair, true, "Finishes the installation of a snapshot that was interrupted.".into()),
        BaseSnapshotUploaded { revision } => (Backup, false, format!("Uploaded a base snapshot at revision {}.", revision.0)),
        BackupFailed { error } => (Backup, true, format!("Cannot upload the continuous backup: {error}.")),
        BackupRecovered => (Backup, false, "Uploads the continuous backup again.".into()),
    }
}
