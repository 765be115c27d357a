//! Requests of administrators: members, alarms and maintenance. None of them removes the only member.

use super::rng::SeededRng;
use crate::differential::step::Step;
use model::pb::etcdserverpb::*;

/// ID of a member that does not exist.
const UNKNOWN_MEMBER: u64 = 4711;

pub(super) fn any(rng: &mut SeededRng) -> Vec<Step> {
    let step = match rng.below(16) {
        0..=2 => {
            let linearizable = rng.one_in(2);
            Step::new("Cluster/MemberList", &MemberListRequest { linearizable })
        }
        3 => Step::new("Maintenance/Status", &StatusRequest {}),
        4 => Step::new("Maintenance/Defragment", &DefragmentRequest {}),
        5 => Step::new(
            "Cluster/MemberRemove",
            &MemberRemoveRequest { id: UNKNOWN_MEMBER },
        ),
        6 => Step::new(
            "Cluster/MemberPromote",
            &MemberPromoteRequest { id: UNKNOWN_MEMBER },
        ),
        7 => {
            let peer_urls = urls(rng);
            let id = UNKNOWN_MEMBER;
            Step::new("Cluster/MemberUpdate", &MemberUpdateRequest { id, peer_urls })
        }
        8 => bad_member(rng),
        9 => {
            let target_id = if rng.one_in(2) { 0 } else { UNKNOWN_MEMBER };
            Step::new("Maintenance/MoveLeader", &MoveLeaderRequest { target_id })
        }
        10..=11 => downgrade(rng),
        12 => alarm(0, rng),
        13 => alarm(2, rng),
        _ => return alarmed(rng),
    };
    vec![step]
}

fn urls(rng: &mut SeededRng) -> Vec<String> {
    let urls = &[
        "",
        "localhost",
        "http://127.0.0.1",
        "http://",
        "http://a/b",
        "http://%zz:1",
    ];
    (0..rng.below(3)).map(|_| (rng.pick(urls)).to_owned()).collect()
}

/// Returns the addition of an invalid member. After a valid one, the cluster would wait for the new member.
fn bad_member(rng: &mut SeededRng) -> Step {
    let mut peer_urls = urls(rng);
    if rng.one_in(2) {
        peer_urls = vec!["http://127.0.0.1:2380".to_owned()];
    }
    let request = MemberAddRequest {
        peer_urls,
        is_learner: rng.one_in(2),
    };
    Step::new("Cluster/MemberAdd", &request)
}

fn downgrade(rng: &mut SeededRng) -> Step {
    let versions = &[
        "", "3", "3.5", "3.6", "3.6.0", "3.7.0", "3.8.0", "x.y", "4.0.0", "v3.6.0",
    ];
    let request = DowngradeRequest {
        action: rng.pick(&[0, 0, 0, 2, 3, -1]),
        version: (rng.pick(versions)).to_owned(),
    };
    Step::new("Maintenance/Downgrade", &request)
}

fn alarm(action: i32, rng: &mut SeededRng) -> Step {
    let request = AlarmRequest {
        action,
        member_id: rng.pick(&[0, 1, UNKNOWN_MEMBER]),
        alarm: rng.variant(3),
    };
    Step::new("Maintenance/Alarm", &request)
}

/// Raises an alarm, sends some requests, and clears the alarm.
fn alarmed(rng: &mut SeededRng) -> Vec<Step> {
    let kind = 1 + rng.below(2) as i32;
    let set_alarm = |action| {
        let request = AlarmRequest {
            action,
            member_id: 1,
            alarm: kind,
        };
        Step::new("Maintenance/Alarm", &request)
    };
    let mut steps = vec![set_alarm(1)];
    for _ in 0..8 {
        steps.extend(match rng.below(6) {
            0 => super::kv::range(rng),
            1 => super::kv::put(rng),
            2 => super::kv::delete(rng),
            3 => super::kv::txn(rng),
            4 => super::kv::compact(rng),
            _ => super::lease::any(rng),
        });
    }
    steps.push(set_alarm(2));
    steps
}
