//! The findings of a member as one text, for `MemberOverview.error` and for members that run version 0.2 or earlier.
//!
//! Those have no `MemberHealth`. They send and expect the text as one of the recent events in a status.

use model::pb::quorate::console::v1::finding::Kind;
use model::pb::quorate::console::v1::{ClusterEvent, Finding, MemberStatus, cluster_event};

const PREFIX: &str = "Still reports: ";
/// Earlier releases add the event to their list once for each time that it has.
const REPEAT_MS: i64 = 600_000;

/// Adds those findings that the overview does not show otherwise.
pub fn add_faults(findings: &[Finding], time_ms: i64, status: &mut MemberStatus) {
    let shown = [
        Kind::NoLeader,
        Kind::StoreFull,
        Kind::DataDiffers,
        Kind::BackupBehind,
    ];
    let faults = findings.iter().filter(|finding| !shown.contains(&finding.kind()));
    let faults: Vec<&str> = faults.map(|finding| &*finding.detail).collect();
    if !faults.is_empty() {
        status.recent_events.push(ClusterEvent {
            time_ms: time_ms - time_ms % REPEAT_MS,
            kind: cluster_event::Kind::Repair as i32,
            member: 0,
            description: format!("{PREFIX}{}", faults.join("; ")),
            is_warning: true,
            member_name: String::new(),
        });
    }
}

/// Removes and returns the faults in a status; empty if there are none.
pub fn take_faults(status: &mut MemberStatus) -> String {
    let event = status
        .recent_events
        .pop_if(|event| event.description.starts_with(PREFIX));
    event.map_or_else(String::new, |event| event.description[PREFIX.len()..].to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the overview calls a member healthy that knows of corrupt files, or reports an alarm twice.
    #[test]
    fn only_faults_without_another_report_are_passed_on() {
        let mut status = MemberStatus::default();
        let mut errors = vec![
            Kind::NoLeader.found("etcdserver: no leader"),
            Kind::StoreFull.found("memberID:1 alarm:NOSPACE"),
        ];
        add_faults(&errors, 1, &mut status);
        assert_eq!(take_faults(&mut status), "");
        errors.push(Kind::CorruptFiles.found("the store is corrupt: bad block"));
        add_faults(&errors, 1, &mut status);
        assert_eq!(take_faults(&mut status), "the store is corrupt: bad block");
        assert_eq!(status, MemberStatus::default());
    }
}
