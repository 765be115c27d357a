//! Lasting faults that only a member itself knows, such as corrupt files, on their way into the overview of another one.
//!
//! `MemberStatus` has no field for them, and a new one would break programs that construct this released type. So they
//! travel as one of its recent events, which earlier releases show as such.

use console::pb::cluster_event::Kind;
use console::pb::{ClusterEvent, MemberStatus};
use model::Rejection;

const PREFIX: &str = "Still reports: ";
/// Earlier releases add the event to their list once for each time that it has.
const REPEAT_MS: i64 = 600_000;

/// Returns the faults that slow a member down, and that its status does not name.
pub(super) fn of_speed(node: &node::Handle) -> Vec<String> {
    let fault = match node.raft().status().disk_stalled {
        true => Some("its disk has not completed a write of the log for an election timeout"),
        false => node
            .lag_watch()
            .borrow()
            .then_some("it lags so far behind that it refuses requests"),
    };
    fault.into_iter().map(str::to_owned).collect()
}

/// Adds those errors of a member's status that the overview does not show otherwise.
pub(super) fn add(errors: &[String], time_ms: i64, status: &mut MemberStatus) {
    let is_shown = |error: &str| {
        error == Rejection::NoLeader.message()
            || error.starts_with("memberID:")
            || error.contains("continuous backup")
    };
    let faults: Vec<&str> = errors
        .iter()
        .map(String::as_str)
        .filter(|error| !is_shown(error))
        .collect();
    if !faults.is_empty() {
        status.recent_events.push(ClusterEvent {
            time_ms: time_ms - time_ms % REPEAT_MS,
            kind: Kind::Repair as i32,
            member: 0,
            description: format!("{PREFIX}{}", faults.join("; ")),
            is_warning: true,
        });
    }
}

/// Removes and returns the faults in a status; empty if there are none.
pub(super) fn take(status: &mut MemberStatus) -> String {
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
            "etcdserver: no leader".to_owned(),
            "memberID:1 alarm:NOSPACE".to_owned(),
        ];
        add(&errors, 1, &mut status);
        assert_eq!(take(&mut status), "");
        errors.push("the store is corrupt: bad block".into());
        add(&errors, 1, &mut status);
        assert_eq!(take(&mut status), "the store is corrupt: bad block");
        assert_eq!(status, MemberStatus::default());
    }
}
