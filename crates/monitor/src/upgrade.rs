//! Reads the status of a member that still runs 0.6 during a rolling upgrade. That version passes some facts as invented
//! methods and events.

use model::pb::quorate::console::v1::MemberStatus;

const INVENTED_METHOD: char = '#';
/// Its second latency is the lag in microseconds.
const REPLICA_LAG: &str = "#replica-lag";
const INVENTED_EVENT: &str = "Still reports: ";
const HANDOVER: &str = "Hands over the leadership";

/// Removes what clients would take for real calls and events. Keeps what marks a replica and a handover, because a
/// warning depends on each.
pub(crate) fn without_inventions(mut status: MemberStatus) -> MemberStatus {
    if let Some(lag) = status.calls.iter().find(|calls| calls.method == REPLICA_LAG) {
        status.replica_lag_us = lag.latencies.get(1).copied();
    }
    status
        .calls
        .retain(|calls| !calls.method.starts_with(INVENTED_METHOD));
    status
        .recent_events
        .retain(|event| !event.description.starts_with(INVENTED_EVENT));
    for event in &mut status.recent_events {
        event.is_handover |= event.description.starts_with(HANDOVER);
    }
    status
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::quorate::console::v1::{ClusterEvent, MethodCalls};

    /// Fault: the events show a repair that never happened, or a replica is promoted without a warning.
    #[test]
    fn only_real_calls_and_events_remain() {
        let calls = |method: &str| MethodCalls {
            method: method.to_owned(),
            latencies: vec![0, 1500],
            ..Default::default()
        };
        let event = |description: &str| ClusterEvent {
            description: description.to_owned(),
            ..Default::default()
        };
        let sent = MemberStatus {
            calls: ["Put", "#fsync", "#round-trip/7", "#replica-lag"]
                .map(calls)
                .into(),
            recent_events: ["Repaired the store", "Still reports: the disk is full"]
                .map(event)
                .into(),
            ..Default::default()
        };
        let expected = MemberStatus {
            calls: vec![calls("Put")],
            recent_events: vec![event("Repaired the store")],
            replica_lag_us: Some(1500),
            ..Default::default()
        };
        assert_eq!(without_inventions(sent), expected);
        assert_eq!(without_inventions(expected.clone()), expected);
    }

    /// Fault: the next election is reported as a failure of the leader.
    #[test]
    fn a_handover_is_recognized() {
        let mut sent = MemberStatus::default();
        sent.recent_events.push(ClusterEvent {
            description: "Hands over the leadership.".to_owned(),
            ..Default::default()
        });
        assert!(without_inventions(sent).recent_events[0].is_handover);
    }
}
