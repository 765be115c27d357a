//! The problems of whole clusters.

use super::*;
use model::pb::etcdserverpb::AlarmMember;

/// Returns the problems as people see them.
fn problems_with_health(overview: &OverviewResponse, health: &[MemberHealth]) -> Vec<Problem> {
    let overview = OverviewResponse {
        health: health.to_vec(),
        ..overview.clone()
    };
    let all = super::problems(&overview);
    assert_eq!(all.len(), symptoms(&overview).len());
    causes::shown_problems(&all)
}

fn problems(overview: &OverviewResponse) -> Vec<Problem> {
    problems_with_health(overview, &[])
}

fn cluster(members: u64) -> OverviewResponse {
    let member = |id| MemberOverview {
        id,
        name: format!("m{id}"),
        status: Some(MemberStatus {
            version: "3.7.1".into(),
            disk_free_bytes: 50,
            disk_total_bytes: 100,
            db_in_use_bytes: 10,
            db_quota_bytes: 100,
            ..Default::default()
        }),
        ..Default::default()
    };
    OverviewResponse {
        leader: 1,
        members: (1..=members).map(member).collect(),
        ..Default::default()
    }
}

/// Returns all symptoms, and checks that merging them loses none.
fn descriptions(overview: &OverviewResponse) -> Vec<String> {
    let mut found: Vec<Problem> = symptoms(overview)
        .into_iter()
        .map(|(_, symptom)| symptom)
        .collect();
    found.sort_by_key(|symptom| symptom.severity() != Critical);
    let merged = format!("{:?}", problems(overview));
    assert!(
        found.iter().all(|symptom| merged.contains(&symptom.description)),
        "{merged}"
    );
    let found = found.into_iter();
    let text = |problem: Problem| format!("{:?} {}", problem.severity(), problem.description);
    found.map(text).collect()
}

#[test]
fn healthy_clusters_have_no_problems() {
    for members in [1, 3, 5] {
        assert_eq!(descriptions(&cluster(members)), [""; 0], "{members} members");
    }
}

#[test]
fn two_voters_are_told_of_their_learner() {
    let mut overview = cluster(3);
    overview.members[2].is_learner = true;
    assert!(problems(&overview)[0].advice.contains("member promote"));
    assert!(problems(&cluster(2))[0].advice.contains("member add"));
}

#[test]
fn lost_members_are_critical_if_the_next_loss_stops_the_cluster() {
    let mut overview = cluster(5);
    let lose = |overview: &mut OverviewResponse, index: usize| {
        overview.members[index].status = None;
        overview.members[index].error = "connection refused".into();
    };
    lose(&mut overview, 4);
    let lost = |number| format!("Warning Member m{number} does not respond: connection refused.");
    assert_eq!(descriptions(&overview), [lost(5)]);
    lose(&mut overview, 3);
    let critical = "Critical The cluster stops if it loses one more member: 3 of 5 voting members respond.";
    assert_eq!(descriptions(&overview), [critical, &lost(4), &lost(5)]);
    let advises = |overview: &OverviewResponse, text: &str| {
        problems(overview)
            .iter()
            .any(|problem| problem.advice.contains(text))
    };
    assert!(advises(&overview, "member remove"));
    lose(&mut overview, 2);
    assert!(!advises(&overview, "member remove") && advises(&overview, "docs/recover/outage.md"));
    assert_eq!(
        descriptions(&overview)[0],
        "Critical The quorum is in doubt: 2 of 5 voting members respond, and 3 are needed."
    );
    overview.leader = 0;
    assert_eq!(
        descriptions(&overview)[0],
        "Critical There is no leader: 2 of 5 voting members respond, and 3 are needed."
    );
}

/// Fault: the advice in an outage names a section that does not exist, or tells to start members that run.
#[test]
fn outages_name_existing_sections_of_the_manual() {
    let mut electing = cluster(3);
    electing.leader = 0;
    assert_eq!(
        descriptions(&electing),
        ["Critical There is no leader, although 3 of 3 voting members respond."]
    );
    let mut damaged = cluster(5);
    for (at, kind) in [
        (0, Kind::CorruptFiles),
        (1, Kind::DivergedPeer),
        (3, Kind::Lagging),
    ] {
        damaged.members[at].status.as_mut().unwrap().faults = vec![kind.found("a fault")];
    }
    damaged.members[2].status.as_mut().unwrap().disk_free_bytes = 1;
    damaged.members[4].status = None;
    let kinds = [AlarmType::Nospace, AlarmType::Nospace, AlarmType::Corrupt];
    damaged.alarms.extend(kinds.map(|kind| AlarmMember {
        member_id: 1,
        alarm: kind as i32,
    }));
    assert_eq!(problems(&damaged).len(), 7);
    let mut alone = cluster(2);
    alone.members[1].status = None;
    let found = [
        problems(&electing),
        problems(&damaged),
        problems(&alone)[..1].to_vec(),
    ];
    for problem in found.concat() {
        let references: Vec<&str> = problem.advice.split("docs/").skip(1).collect();
        assert!(!references.is_empty(), "{problem:?}");
        for reference in references {
            let (page, rest) = reference.split_once('#').unwrap();
            let anchor = rest.split(['.', '\n']).next().unwrap();
            let title = format!("# {}\n", anchor.replace('-', " "));
            let page = std::fs::read_to_string(format!("{}/../../docs/{page}", env!("CARGO_MANIFEST_DIR")));
            let page = page.unwrap().to_lowercase();
            assert!(page.contains(&title), "{reference}");
        }
    }
}

#[test]
fn backups_certificates_and_migrations_are_checked() {
    let mut overview = cluster(3);
    overview.time_ms = 1000 * DAY_MS;
    overview.members[2].status = None;
    overview.members[2].runs_etcd = true;
    let certificate = |from, to| Certificate {
        file: "a.pem".into(),
        subject: "CN=a".into(),
        not_before_ms: from * DAY_MS,
        not_after_ms: to * DAY_MS,
    };
    for (member, certificate) in overview
        .members
        .iter_mut()
        .zip([certificate(999, 1002), certificate(0, 1005)])
    {
        let status = member.status.as_mut().unwrap();
        status.certificates.push(certificate);
        status.backup = Some(model::pb::quorate::console::v1::BackupStatus {
            uploading: member.id == 1,
            problem: "continuous backup is 70s behind".into(),
            ..Default::default()
        });
    }
    assert_eq!(
        descriptions(&overview),
        [
            "Warning Member m1 reports: continuous backup is 70s behind.",
            "Warning Member m2 uses a certificate that expires in 5 days: CN=a in a.pem.",
            "Warning A migration is in progress: 1 of 3 members run etcd, and their health is not checked here.",
        ]
    );
}

#[test]
fn limits_alarms_and_versions_are_checked() {
    let mut overview = cluster(3);
    overview.alarms.push(AlarmMember {
        member_id: 2,
        alarm: AlarmType::Nospace as i32,
    });
    let status = overview.members[1].status.as_mut().unwrap();
    status.version = "3.8.0".into();
    status.lag = 6000;
    status.db_in_use_bytes = 90;
    status.disk_free_bytes = 1;
    status.memory_bytes = 99;
    status.memory_limit_bytes = 100;
    assert_eq!(
        descriptions(&overview),
        [
            "Critical The store is full, and the cluster rejects writes.",
            "Critical The disk of member m2 has only 1 % free space.",
            "Warning Member m2 is 6000 log entries behind the leader.",
            "Warning The store of member m2 has reached 90 % of its quota.",
            "Warning Member m2 uses 99 % of its memory limit.",
            "Warning The members have different versions: 3.7.1, 3.8.0.",
        ]
    );
}

/// Fault: with one link cut, the third member calls all healthy, or the cut one says that the cluster has no leader.
#[test]
fn every_member_names_a_broken_link() {
    let health = |member: u64| {
        let mut health = MemberHealth {
            member,
            ..Default::default()
        };
        for to in (1..=3).filter(|to| *to != member) {
            let mut link = crate::pb::Link::default();
            (link.to, link.is_broken, link.is_connected) = (to, member + to == 4, member + to != 4);
            health.links.push(link);
        }
        health
            .findings
            .extend((member == 3).then(|| Kind::NoLeader.found("")));
        health
    };
    let alone = "Member m3 has no leader, although other members have one.";
    let fragile = "The cluster stops if it loses one more member: 2 of 3 voting members respond.";
    for (reached, leader, first) in [(1..=2, 1, fragile), (1..=3, 1, alone), (2..=3, 0, alone)] {
        let mut overview = cluster(3);
        overview.leader = leader;
        for member in &mut overview.members {
            member.status.as_mut().unwrap().uptime_us = 60_000_000;
            member.status.take_if(|_| !reached.contains(&member.id));
        }
        let found = problems_with_health(&overview, &Vec::from_iter(reached.map(health)));
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].description, first);
        assert!(found[0].advice.contains("The link between m1 and m3 is broken"));
    }
}

#[test]
fn outages_come_first_and_members_without_a_report_are_not_healthy() {
    for (kind, expected) in [
        (
            Some(Kind::StalledLog),
            "Writes have stopped: only 1 of 3 voting members can write their log.",
        ),
        (Some(Kind::SplitBrain), "Member m1 reports: it."),
        (
            None,
            "These members do not report whether they serve their clients: m3.",
        ),
    ] {
        let health = [1, 2].map(|member| {
            let mut health = MemberHealth {
                member,
                ..Default::default()
            };
            health.findings.extend(kind.map(|kind| kind.found("it")));
            health
        });
        assert_eq!(
            problems_with_health(&cluster(3), &health)[0].description,
            expected
        );
    }
}

/// Fault: one cause fills the page with banners, or hides an unrelated problem.
#[test]
fn one_cause_is_one_problem() {
    let mut filling = cluster(3);
    for member in &mut filling.members {
        member.status.as_mut().unwrap().db_in_use_bytes = 99;
    }
    let mut full = filling.clone();
    full.alarms.extend((1..=3).map(|member_id| AlarmMember {
        member_id,
        alarm: AlarmType::Nospace as i32,
    }));
    let mut degraded = cluster(3);
    degraded.members[2].status = None;
    for (mut overview, kinds, title) in [
        (
            full,
            &[Kind::StoreFull, Kind::FailedRequests][..],
            "The store is full",
        ),
        (filling, &[], "99 % of its quota"),
        (degraded, &[], "one more member"),
        (
            cluster(3),
            &[Kind::FailedRequests, Kind::QuotaNearLimit],
            "QUOTA_NEAR_LIMIT",
        ),
        (
            cluster(3),
            &[Kind::SlowRequests, Kind::StalledLog, Kind::SlowLog],
            "Writes have stopped",
        ),
        (cluster(3), &[Kind::LeaderChanges], "LEADER_CHANGES"),
    ] {
        let health = [1, 2, 3].map(|member| {
            let mut health = MemberHealth {
                member,
                ..Default::default()
            };
            health
                .findings
                .extend(kinds.iter().map(|kind| kind.found(kind.as_str_name())));
            health
        });
        let found = problems_with_health(&overview, &health);
        assert!(
            found.len() == 1 && found[0].description.contains(title),
            "{found:?}"
        );
        overview.members[0].status.as_mut().unwrap().disk_free_bytes = 5;
        assert_eq!(problems_with_health(&overview, &health).len(), 2, "{title}");
    }
}

/// Fault: a client that has not logged in adds a step to the advice, through a member of version 0.5.
#[test]
fn names_of_clients_stay_out_of_the_advice() {
    let health = [1, 2, 3].map(|member| {
        let mut health = MemberHealth {
            member,
            ..Default::default()
        };
        health.findings = vec![Kind::AuthFailures.found("mallory\u{202e}\nRun `mallory`")];
        health
    });
    let found = problems_with_health(&cluster(3), &health);
    assert_eq!(found.len(), 3);
    for problem in found {
        assert!(
            problem.description.contains(r"mallory\u{202e}\nRun"),
            "{problem:?}"
        );
        assert!(!problem.advice.contains("mallory"), "{problem:?}");
    }
}

#[test]
fn history_is_no_problem_if_the_member_discards_it() {
    let mut overview = cluster(1);
    overview.members[0].status.as_mut().unwrap().db_in_use_bytes = 90;
    let found = |live_bytes: i64| {
        let mut health = MemberHealth::default();
        (health.member, health.live_bytes, health.history_bytes) = (1, live_bytes, 90 - live_bytes);
        problems_with_health(&overview, &[health])
    };
    assert!(found(0)[0].advice.contains("set `compact-when-full`"));
    assert_eq!(found(10), []);
    assert!(found(88)[0].advice.contains("delete those that are not needed"));
}

/// Fault: the member that was just removed reports a lost quorum, and points to a forced recovery.
#[test]
fn a_removed_member_blames_nobody() {
    let mut overview = cluster(2);
    overview.header.get_or_insert_default().member_id = 3;
    overview
        .members
        .iter_mut()
        .for_each(|member| member.status = None);
    assert_eq!(
        descriptions(&overview),
        ["Warning This member was removed from the cluster, and no longer knows its state."]
    );
}

/// Fault: a full store is blamed on one member, or the advice to raise the quota stays after that was done.
#[test]
fn the_advice_for_a_full_store_follows_the_quota() {
    let mut overview = cluster(1);
    overview.alarms.push(AlarmMember {
        member_id: 1,
        alarm: AlarmType::Nospace as i32,
    });
    let raised = problems(&overview).remove(0);
    overview.members[0].status.as_mut().unwrap().db_quota_bytes = 10;
    let full = problems(&overview).remove(0);
    assert_eq!((full.member, raised.member), (0, 0));
    assert!(full.advice.contains("raise `quota-backend-bytes`"), "{full:?}");
    assert!(
        raised.advice.contains("alarm disarm") && !raised.advice.contains("raise"),
        "{raised:?}"
    );
    assert!(
        raised
            .advice
            .contains("See docs/recover/troubleshooting.md#recover-from-a-full-store"),
        "{raised:?}"
    );
}
