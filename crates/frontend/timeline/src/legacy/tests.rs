//! The texts here are copied from released versions. If a test fails, a format has changed: don't adapt the test.

use super::*;
use crate::{Audience, Events};
use model::pb::quorate::console::v1::finding::Kind;
use model::pb::quorate::console::v1::{MemberStatus, cluster_event};
use model::{MemberEvent, MemberId, Revision};

#[test]
fn a_rejected_client_of_version_0_5_is_hidden_from_users() {
    let released = |description: &str| ClusterEvent {
        description: description.to_owned(),
        ..Default::default()
    };
    let named = released("Rejected a login by user billing from 10.0.0.7: authentication failed.");
    let (user, address) = (Some("billing"), "10.0.0.7".parse().ok());
    let party = Sender { user, address }.into();
    assert_eq!(read(named.clone()).topic, Topic::RejectedClient(party));
    let mut events = Events::default();
    events.add(named);
    events.add(released("Rejected a client's credentials."));
    events.add(released("Restarted."));
    assert_eq!(events.visible_to(Audience::User), [released("Restarted.")]);
}

/// Fault: after a rollback, version 0.4 shows the names in the file to every user.
#[test]
fn released_versions_find_no_names_in_the_file() {
    let mut events = Events::default();
    events.record(Event::rejected_client(1, Sender::default(), "billing".into()));
    let released: ClusterEvent = prost::Message::decode(&events.to_file()[14..]).unwrap();
    assert_eq!(released.description, "Rejected a client's credentials.");
}

#[test]
fn faults_have_the_released_format() {
    let mut status = MemberStatus::default();
    add_faults(
        &[Kind::Lagging.found("a"), Kind::Settings.found("b")],
        700_000,
        &mut status,
    );
    let released = ClusterEvent {
        time_ms: 600_000,
        kind: cluster_event::Kind::Repair as i32,
        member: 0,
        description: "Still reports: a; b".into(),
        is_warning: true,
        member_name: String::new(),
    };
    assert_eq!(status.recent_events, [released]);
    assert_eq!(take_faults(&mut status), "a; b");
}

#[test]
fn latencies_have_the_released_format() {
    let mut status = MemberStatus::default();
    Latency::fsync(3, 0.5, &[1, 2]).add_to(&mut status);
    Latency::round_trip(26, 2, 0.25).add_to(&mut status);
    Latency::replica_lag(2.0).add_to(&mut status);
    let sent = status.calls.iter();
    let sent = sent.map(|calls| (&*calls.method, &*calls.latencies, calls.succeeded + calls.failed));
    let released: [(&str, &[i64], i64); 3] = [
        ("#fsync", &[3, 500_000, 1, 2], 0),
        ("#round-trip/26", &[2, 250_000], 0),
        ("#replica-lag", &[0, 2_000_000], 0),
    ];
    assert_eq!(Vec::from_iter(sent), released);
}

#[rustfmt::skip]
fn all_events() -> Vec<MemberEvent> {
    use MemberEvent::*;
    let (to, member, part, reason, index) = (MemberId(0xab), MemberId(0xab), "log", "why", 7);
    vec![
        TransferStarted,
        SlowSync,
        HandoverForSpeed { to, reason, own_ms: 90, successor_ms: 2 },
        HandoverForPriority { to },
        StoreStalled,
        StoreRecovered,
        LogStalled,
        LogRecovered,
        Lagging,
        CaughtUp,
        RemovingMember { member, reason: reason.into() },
        AddingReplacement { member, reason },
        TornWrite { what: "torn".into() },
        CorruptFiles { part, reason: reason.into() },
        Repairing { part },
        Repaired { part, kept: "old*".into() },
        ForcedNewCluster,
        CompactingForQuota,
        SnapshotCreated { index },
        SnapshotInstalled { index },
        InstallationResumed,
        BaseSnapshotUploaded { revision: Revision(5) },
        BackupFailed { error: "no {route}".into() },
        BackupRecovered,
    ]
}

/// Fault: another member misses a handover, or takes an ordinary event for a handover, a rejected client or a fault.
#[test]
fn events_keep_their_topic_in_the_released_format_of_a_status() {
    assert_eq!(HANDOVER, "Hands over the leadership");
    for happened in all_events() {
        let (event, mut status) = (Event::of_member(1, &happened), MemberStatus::default());
        status.recent_events.push(event.shown.clone());
        assert_eq!(take_faults(&mut status), "");
        assert_eq!(read(status.recent_events.remove(0)), event);
    }
}
