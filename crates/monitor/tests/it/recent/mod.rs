//! Events that follow from a series of observations.

use model::pb::etcdserverpb::{AlarmMember, AlarmType, Member};
use model::pb::quorate::console::v1::{ClusterEvent, Leadership, MemberOverview, MemberStatus};
use monitor::recent::{Audience, Changes, ClusterState, Event, Events, RecentEvents};
use std::time::Duration;

/// Three members that have run for an hour, as member 1 sees them. Member 3 leads.
struct Cluster {
    time_ms: i64,
    state: ClusterState,
    members: Vec<MemberOverview>,
    changes: Changes,
    events: Events,
}

impl Cluster {
    fn new() -> Cluster {
        let member = |id| Member {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("http://m{id}")],
            ..Default::default()
        };
        let overview = |id| MemberOverview {
            id,
            name: format!("m{id}"),
            error: "refused".into(),
            status: Some(MemberStatus {
                uptime_us: 3_600_000_000,
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut cluster = Cluster {
            time_ms: 3_600_000,
            state: ClusterState {
                own: 1,
                leader: 3,
                term: 2,
                members: (1..=3).map(member).collect(),
                ..Default::default()
            },
            members: (1..=3).map(overview).collect(),
            changes: Changes::default(),
            events: Events::default(),
        };
        cluster.report_leadership(0, false);
        assert_eq!(
            cluster.second(),
            ["1 Started. This list begins here.", "3 Elected leader (term 2)."]
        );
        cluster
    }

    /// Lets a second pass, and returns the new events. Warnings have a mark.
    fn second(&mut self) -> Vec<String> {
        let before = self.events.all().to_vec();
        self.time_ms += 1000;
        if self
            .changes
            .observe(self.time_ms, self.state.clone(), &mut self.events)
        {
            self.changes.polled(self.time_ms, &self.members, &mut self.events);
        }
        let is_old = |event: &ClusterEvent| {
            let mut before = before.iter();
            before.any(|old| (old.time_ms, &old.description) == (event.time_ms, &event.description))
        };
        let new = self.events.all().iter().filter(|event| !is_old(event));
        let mark = |event: &ClusterEvent| if event.is_warning { "!" } else { "" };
        new.map(|event| format!("{}{} {}", event.member, mark(event), event.description))
            .collect()
    }

    fn elect(&mut self, leader: u64) -> Vec<String> {
        (self.state.leader, self.state.term) = (leader, self.state.term + 1);
        self.second()
    }

    /// Lets the leader say when and how it was elected, which version 0.6 does not do.
    fn report_leadership(&mut self, age_ms: i64, is_handed_over: bool) {
        let leader = &mut self.members[self.state.leader as usize - 1];
        leader.status.as_mut().unwrap().leadership = Some(Leadership {
            term: self.state.term,
            age_ms,
            is_handed_over,
        });
    }

    /// Lets a second pass with a poll, and returns the descriptions of the new events.
    fn poll(&mut self) -> Vec<String> {
        let known = self.events.all().len();
        self.time_ms += 1000;
        self.changes.polled(self.time_ms, &self.members, &mut self.events);
        let new = self.events.all()[known..].iter();
        new.map(|event| format!("{} {}", event.member, event.description))
            .collect()
    }

    fn leader_status(&mut self) -> &mut MemberStatus {
        self.members[2].status.as_mut().unwrap()
    }
}

#[test]
fn elections_have_their_reason() {
    let mut cluster = Cluster::new();
    cluster.members[2].status = None;
    let reason = "2! Elected leader (term 3). The previous leader m3 has stopped or is unreachable.";
    assert_eq!(cluster.elect(2), ["3! Does not respond: refused.", reason]);

    let mut cluster = Cluster::new();
    cluster.leader_status().uptime_us = 500_000;
    let reason = "2! Elected leader (term 3). The previous leader m3 has restarted.";
    assert_eq!(cluster.elect(2), ["3! Restarted.", reason]);

    let mut cluster = Cluster::new();
    let (time_ms, mut recent) = (cluster.time_ms + 500, RecentEvents::new());
    recent.record(Event::of_member(time_ms, &model::MemberEvent::TransferStarted));
    cluster.leader_status().recent_events = recent.visible_to(Audience::User, time_ms);
    let reason = "2 Elected leader (term 3). The previous leader m3 handed over.";
    assert_eq!(cluster.elect(2), ["3 Hands over the leadership.", reason]);

    // An old handover does not explain a later election.
    cluster.elect(3);
    cluster.time_ms += 60_000;
    cluster.second();
    assert!(cluster.elect(1)[0].contains("m3 still runs"));
}

#[test]
fn only_a_long_time_without_a_leader_is_an_event() {
    let mut cluster = Cluster::new();
    cluster.state.leader = 0;
    let events: Vec<usize> = (0..5).map(|_| cluster.second().len()).collect();
    assert_eq!(events, [0, 1, 0, 0, 0]);
    cluster.state.leader = 3;
    assert!(cluster.second()[0].starts_with("1 Hears the leader again"));
}

#[test]
fn members_alarms_and_compactions_are_reported_once() {
    let mut cluster = Cluster::new();
    let old = cluster.state.members.remove(1);
    cluster.state.members.push(Member {
        id: 4,
        is_learner: true,
        ..old
    });
    cluster.state.alarms.push(AlarmMember {
        member_id: 1,
        alarm: AlarmType::Nospace as i32,
    });
    cluster.state.compact_revision = 7;
    let expected = [
        "2 Was removed from the cluster: m2 http://m2",
        "4 Was added as a learner: http://m2",
        "1! The alarm NOSPACE was raised.",
        "0 The history before revision 7 was compacted.",
    ];
    assert_eq!(cluster.second(), expected);
    assert!(cluster.second().is_empty());
    cluster.state.members[2].is_learner = false;
    cluster.state.alarms.clear();
    assert_eq!(
        cluster.second(),
        ["4 Was promoted to a voter.", "1 The alarm NOSPACE was cleared."]
    );
}

/// Fault: a member that is lost before its first response is never named, or one that starts a moment later is.
#[test]
fn a_member_that_has_never_responded_is_named_once() {
    let mut members = Cluster::new().members;
    members[1].status = None;
    let (mut changes, mut events) = (Changes::default(), Events::default());
    let counts = [0, 500, 10_000, 20_000].map(|time_ms| {
        changes.polled(time_ms, &members, &mut events);
        events.all().len()
    });
    assert_eq!(counts, [0, 0, 1, 1]);
    assert_eq!(events.all()[0].description, "Does not respond: refused.");
}

/// Fault: each restart repeats the last election, so a rolling restart looks like a leader that changes all the time.
#[test]
fn a_restart_is_no_election() {
    let started = "1 Started. It has not recorded what happened while it was down.";
    for (down_ms, age_ms) in [(0, 1000), (60_000, 61_000), (60_000, 30_000)] {
        let mut cluster = Cluster::new();
        cluster.changes = Changes::default();
        cluster.time_ms += down_ms;
        cluster.report_leadership(age_ms, false);
        assert_eq!(cluster.second(), [started]);
    }
    // An election just before the start is not dated at the start.
    let mut cluster = Cluster::new();
    cluster.changes = Changes::default();
    cluster.time_ms += 60_000;
    cluster.state.term += 1;
    cluster.report_leadership(3000, false);
    assert_eq!(cluster.second(), ["3 Elected leader (term 3).", started]);
    // All members restart.
    let mut cluster = Cluster::new();
    cluster.changes = Changes::default();
    cluster.time_ms += 60_000;
    cluster.state.term += 1;
    cluster.report_leadership(300, false);
    assert_eq!(cluster.second(), [started, "3 Elected leader (term 3)."]);
}

/// Fault: the first election is missing, because the leader did not answer the first poll.
#[test]
fn the_first_election_waits_for_its_leader() {
    let mut cluster = Cluster::new();
    cluster.changes = Changes::default();
    cluster.time_ms += 60_000;
    cluster.state.term += 1;
    let status = cluster.members[2].status.take();
    assert!(cluster.second().iter().all(|line| !line.contains("Elected")));
    cluster.members[2].status = status;
    cluster.report_leadership(1300, false);
    assert_eq!(cluster.second(), ["3 Elected leader (term 3)."]);
}

/// Fault: a leader that hands over and stops looks like one that has crashed.
#[test]
fn the_successor_tells_a_handover_from_a_crash() {
    for (is_handed_over, expected) in [
        (
            true,
            "2 Elected leader (term 3). The previous leader m3 handed over.",
        ),
        (
            false,
            "2! Elected leader (term 3). The previous leader m3 has stopped or is unreachable.",
        ),
    ] {
        let mut cluster = Cluster::new();
        cluster.members[2].status = None;
        (cluster.state.leader, cluster.state.term) = (2, 3);
        cluster.report_leadership(100, is_handed_over);
        assert_eq!(cluster.second()[1], expected);
    }
}

/// Fault: a member that was frozen or cut off says that the healthy members did not respond.
#[test]
fn a_member_does_not_blame_the_others_for_its_own_outage() {
    let mut cluster = Cluster::new();
    let healthy = cluster.members.clone();
    (cluster.members[1].status, cluster.members[2].status) = (None, None);
    cluster.changes.stalled_in_poll(cluster.time_ms);
    assert!(cluster.poll().is_empty());
    cluster.time_ms += 20_000;
    let _ = cluster.changes.resumed(cluster.time_ms, Duration::from_secs(20));
    assert!(cluster.poll().is_empty());

    cluster.time_ms += 10_000;
    assert_eq!(
        cluster.poll(),
        ["1 Reaches no other member. Either it is partitioned from them, or they have all stopped."]
    );
    assert!(cluster.poll().is_empty());
    cluster.members[1] = healthy[1].clone();
    assert_eq!(
        cluster.poll(),
        ["1 Reaches other members again.", "3 Does not respond: refused."]
    );
}

/// Fault: a member that was paused dates an election at the end of its pause.
#[test]
fn an_election_during_a_pause_has_its_own_time() {
    let mut cluster = Cluster::new();
    cluster.time_ms += 20_000;
    let _ = cluster.changes.resumed(cluster.time_ms, Duration::from_secs(20));
    (cluster.state.leader, cluster.state.term) = (2, 3);
    cluster.report_leadership(15_000, false);
    cluster.second();
    assert_eq!(
        cluster.events.all().last().unwrap().time_ms,
        cluster.time_ms - 15_000
    );
}

#[test]
fn a_removed_member_keeps_its_name() {
    let mut cluster = Cluster::new();
    cluster.state.members.remove(2);
    cluster.second();
    let mut restarted = Events::default();
    restarted.add_file(&cluster.events.to_file());
    let of_removed = restarted.all().iter().filter(|event| event.member == 3);
    assert_eq!(
        Vec::from_iter(of_removed.map(|event| &event.member_name)),
        ["m3", "m3"]
    );
}
