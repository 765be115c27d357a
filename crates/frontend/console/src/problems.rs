//! Finds problems in the state of a cluster, and says what to do about them.

use model::pb::etcdserverpb::AlarmType;
use model::pb::quorate::console::v1::problem::Severity::{self, Critical, Warning};
use model::pb::quorate::console::v1::{Certificate, MemberOverview, MemberStatus, OverviewResponse, Problem};

/// Entries that a healthy member can lag behind under load.
const LAG_MAX: u64 = 5000;
/// Free space of a disk, in percent, below which a problem is reported.
const DISK_FREE_PERCENT: i64 = 10;
/// Used share of a limit, in percent, above which a problem is reported.
const USED_PERCENT: i64 = 85;
/// A certificate is a problem if it expires within this time, and within a quarter of its lifetime.
const EXPIRY_MS: i64 = 21 * DAY_MS;
const DAY_MS: i64 = 86_400_000;

/// Returns the problems in the other fields of the response, most urgent first.
pub fn problems(overview: &OverviewResponse) -> Vec<Problem> {
    let mut found = Found(Vec::new());
    quorum(overview, &mut found);
    alarms(overview, &mut found);
    for member in &overview.members {
        match &member.status {
            Some(status) => {
                fault(member, &mut found);
                check(member, status, &mut found);
            }
            None if member.runs_etcd => {}
            None => missing(member, has_quorum(overview), &mut found),
        }
    }
    backup(overview, &mut found);
    certificates(overview, &mut found);
    versions(overview, &mut found);
    migration(overview, &mut found);
    // Stable, so that the order above decides among equals.
    found.0.sort_by_key(|problem| problem.severity != Critical as i32);
    found.0
}

struct Found(Vec<Problem>);

impl Found {
    fn add(&mut self, severity: Severity, member: u64, description: String, advice: &str) {
        self.0.push(Problem {
            severity: severity as i32,
            member,
            description,
            advice: advice.to_owned(),
        });
    }
}

fn name(member: &MemberOverview) -> String {
    match member.name.is_empty() {
        true => format!("Member {:x}", member.id),
        false => format!("Member {}", member.name),
    }
}

/// Returns the number of voters, and of those that may be alive.
fn voters(overview: &OverviewResponse) -> (usize, usize) {
    let voters = overview.members.iter().filter(|member| !member.is_learner);
    // The state of a member that runs etcd is unknown, which `migration` reports.
    let alive = voters
        .clone()
        .filter(|member| member.status.is_some() || member.runs_etcd);
    (voters.count(), alive.count())
}

/// Returns whether the cluster can change its members. A member names its leader for a moment after the quorum is lost.
fn has_quorum(overview: &OverviewResponse) -> bool {
    let (total, alive) = voters(overview);
    overview.leader != 0 && alive > total / 2
}

fn quorum(overview: &OverviewResponse, found: &mut Found) {
    let (total, alive) = voters(overview);
    let quorum = total / 2 + 1;
    let has_etcd = overview.members.iter().any(|member| member.runs_etcd);
    if overview.leader == 0 && alive >= quorum && !has_etcd {
        found.add(
            Critical,
            0,
            format!("There is no leader, although {alive} of {total} voting members respond."),
            "An election takes a few seconds. If this lasts, look in `quoratectl events` for disks that hang, and check the \
             network between the other members. Neither force nor restore.\nSee docs/emergency.md#no-quorum",
        );
    } else if !has_quorum(overview) {
        found.add(
            Critical,
            0,
            match (overview.leader, has_etcd) {
                (0, true) => format!("There is no leader: {quorum} of {total} voting members are needed."),
                (0, false) => format!("There is no leader: {alive} of {total} voting members respond, and {quorum} are needed."),
                _ => format!("The quorum is in doubt: {alive} of {total} voting members respond, and {quorum} are needed."),
            },
            "This is the view of one member. If it is only cut off, the others still work: ask each of them first.\n\
             Safe: start the missing members, and repair the network. No acknowledged write is lost.\n\
             Not safe while they may return: forcing a new cluster, a restore, or deleting data.\n\
             See docs/emergency.md#no-quorum. If the majority is lost for good: docs/emergency.md#continue-from-one-member",
        );
    } else if total > 1 && alive <= quorum && alive < total {
        found.add(
            Critical,
            0,
            format!(
                "The cluster stops if it loses one more member: {alive} of {total} voting members respond."
            ),
            "Bring back the missing members before any maintenance.",
        );
    } else if total == 2 {
        found.add(
            Warning,
            0,
            "The cluster stops if it loses one of its 2 voting members.".to_owned(),
            "Add a third member with `quoratectl member add`.",
        );
    }
}

fn missing(member: &MemberOverview, has_quorum: bool, found: &mut Found) {
    let name = name(member);
    // A member gets its name at its first start.
    let (description, check) = match member.name.is_empty() {
        true => (
            format!("{name} was added, and has not started yet."),
            "Start it with `initial-cluster-state: existing` and the peer URLs that it was added with.",
        ),
        false => (
            format!("{name} does not respond: {}.", member.error),
            "Check that its process runs, and that the other members can reach its peer URLs. If its log says that it \
             repairs itself, wait: it returns by itself.",
        ),
    };
    let if_lost = match has_quorum {
        true => {
            "If it is lost for good, replace it with `quoratectl member remove` and `member add`. See docs/emergency.md#replace-one-member"
        }
        false => "Members cannot be removed or added without a quorum.",
    };
    found.add(Warning, member.id, description, &format!("{check}\n{if_lost}"));
}

/// Reports a fault that a member knows of itself.
fn fault(member: &MemberOverview, found: &mut Found) {
    if member.error.is_empty() {
        return;
    }
    let (severity, advice) = if member.error.contains(" is corrupt: ") {
        (
            Critical,
            "With `auto-repair`, it stops and fetches the data of another member as soon as the cluster can spare it. Keep \
             the others running, and check its disk.\nSee docs/corruption.md#the-repair",
        )
    } else if member.error.contains("another history") {
        (
            Critical,
            "Keep all data directories. `quorateutl history show` on its machine compares both sides.\n\
             See docs/emergency.md#two-histories-have-met",
        )
    } else {
        (
            Warning,
            "Check its disk and its log. Writes stop if this affects a majority.\nSee docs/troubleshooting.md#slow-requests",
        )
    };
    found.add(
        severity,
        member.id,
        format!("{} reports: {}.", name(member), member.error),
        advice,
    );
}

fn alarms(overview: &OverviewResponse, found: &mut Found) {
    let first = match has_quorum(overview) {
        true => "",
        false => "Restore the quorum first. ",
    };
    let mut is_full = false;
    for alarm in &overview.alarms {
        match alarm.alarm() {
            // Each member can raise it, and it stops the writes of all.
            AlarmType::Nospace if std::mem::replace(&mut is_full, true) => {}
            AlarmType::Nospace => found.add(
                Critical,
                alarm.member_id,
                "The store is full, and the cluster rejects writes.".to_owned(),
                &format!("{first}Reads and deletions still work. Delete keys that are not needed, then run `quoratectl compaction REVISION`, `quoratectl defrag --cluster` and \
                 `quoratectl alarm disarm`. Or raise `quota-backend-bytes`.\nSee docs/troubleshooting.md#database-space-exceeded"),
            ),
            AlarmType::Corrupt => found.add(
                Critical,
                alarm.member_id,
                "The data of this member differs from that of the others.".to_owned(),
                &format!("{first}Compare the members with `quoratectl endpoint hashkv --cluster`, and replace the one that differs from \
                 the majority. Then run `quoratectl alarm disarm`.\nSee docs/emergency.md#replace-one-member"),
            ),
            AlarmType::None => {}
        }
    }
}

fn check(member: &MemberOverview, status: &MemberStatus, found: &mut Found) {
    let name = name(member);
    if status.lag > LAG_MAX {
        found.add(
            Warning,
            member.id,
            format!("{name} is {} log entries behind the leader.", status.lag),
            "Check the load of its disk and processor. After a restart or a new member, this ends by itself.",
        );
    }
    let used = percent(status.db_in_use_bytes, status.db_quota_bytes);
    if used >= USED_PERCENT {
        found.add(
            Warning,
            member.id,
            format!("The store of {name} has reached {used} % of its quota."),
            "Set `auto-compaction-retention`, delete keys that are not needed, or raise `quota-backend-bytes`.",
        );
    }
    let free = percent(status.disk_free_bytes, status.disk_total_bytes);
    if status.disk_total_bytes > 0 && free < DISK_FREE_PERCENT {
        found.add(
            if free < 2 { Critical } else { Warning },
            member.id,
            format!("The disk of {name} has only {free} % free space."),
            "A member stops when its disk is full. Remove other files, or use a larger disk. Never delete files of \
             the member.\nSee docs/troubleshooting.md#the-disk-is-full",
        );
    }
    let used = percent(status.memory_bytes, status.memory_limit_bytes);
    if used >= USED_PERCENT {
        found.add(
            Warning,
            member.id,
            format!("{name} uses {used} % of its memory limit."),
            "Raise the limit, or lower `storage.memory-bytes` and `client-memory-bytes`.",
        );
    }
}

/// Reports the backup once, because all members watch the same destination. The uploader knows the cause best.
fn backup(overview: &OverviewResponse, found: &mut Found) {
    let members = overview.members.iter();
    let backups = members.filter_map(|member| Some((member, member.status.as_ref()?.backup.as_ref()?)));
    let failing = backups.filter(|(_, backup)| !backup.problem.is_empty());
    if let Some((member, backup)) = failing.max_by_key(|(_, backup)| backup.uploading) {
        found.add(
            Warning,
            member.id,
            format!("{} reports: {}.", name(member), backup.problem),
            "Check that the members can reach the destination of the backup and write to it. `quorateutl backup list` \
             shows what can be restored.",
        );
    }
}

/// Reports the certificate of each member that expires first, if it does so soon.
fn certificates(overview: &OverviewResponse, found: &mut Found) {
    for member in &overview.members {
        let mut certificates = member.status.iter().flat_map(|status| &status.certificates);
        let remaining = |certificate: &Certificate| certificate.not_after_ms.saturating_sub(overview.time_ms);
        // Spares certificates that are renewed every few days.
        let expiring = certificates.find(|certificate| {
            let lifetime = certificate.not_after_ms.saturating_sub(certificate.not_before_ms);
            remaining(certificate) < EXPIRY_MS.min(lifetime / 4)
        });
        let Some(certificate) = expiring else { continue };
        let (severity, when) = match remaining(certificate) {
            ..=0 => (Critical, "has expired".to_owned()),
            ms if ms < 2 * DAY_MS => (Critical, format!("expires in {} h", ms / 3_600_000)),
            ms => (Warning, format!("expires in {} days", ms / DAY_MS)),
        };
        let Certificate { subject, file, .. } = certificate;
        found.add(
            severity,
            member.id,
            format!(
                "{} uses a certificate that {when}: {subject} in {file}.",
                name(member)
            ),
            "Replace the file. The member reloads it without a restart.",
        );
    }
}

fn migration(overview: &OverviewResponse, found: &mut Found) {
    let total = overview.members.len();
    let etcd = overview.members.iter().filter(|member| member.runs_etcd).count();
    if etcd > 0 {
        found.add(
            Warning,
            0,
            format!("A migration is in progress: {etcd} of {total} members run etcd, and their health is not checked here."),
            "`quoratectl migrate status` checks them, and names the next step.",
        );
    }
}

fn versions(overview: &OverviewResponse, found: &mut Found) {
    let status = overview
        .members
        .iter()
        .filter_map(|member| member.status.as_ref());
    let version = |status: &MemberStatus| match &*status.quorate_version {
        "" => status.version.clone(),
        own => format!("Quorate {own}"),
    };
    let mut versions: Vec<String> = status.map(version).collect();
    versions.sort();
    versions.dedup();
    if versions.len() > 1 {
        found.add(
            Warning,
            0,
            format!("The members have different versions: {}.", versions.join(", ")),
            "Complete the upgrade of all members.",
        );
    }
}

/// Returns `part` in percent of `whole`; 0 if there is no limit.
fn percent(part: i64, whole: i64) -> i64 {
    match whole {
        ..=0 => 0,
        _ => (part as f64 / whole as f64 * 100.0) as i64,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::AlarmMember;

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

    fn descriptions(overview: &OverviewResponse) -> Vec<String> {
        let found = problems(overview).into_iter();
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
        let critical =
            "Critical The cluster stops if it loses one more member: 3 of 5 voting members respond.";
        assert_eq!(descriptions(&overview), [critical, &lost(4), &lost(5)]);
        let advises = |overview: &OverviewResponse, text: &str| {
            problems(overview)
                .iter()
                .any(|problem| problem.advice.contains(text))
        };
        assert!(advises(&overview, "member remove"));
        lose(&mut overview, 2);
        assert!(!advises(&overview, "member remove") && advises(&overview, "docs/emergency.md"));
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
        damaged.members[0].error = "the store is corrupt: bad block".into();
        damaged.members[1].error = "another history".into();
        damaged.members[2].status.as_mut().unwrap().disk_free_bytes = 1;
        damaged.members[3].error = "its disk has not completed a write".into();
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
                let title = format!("## {}\n", rest.split('.').next().unwrap().replace('-', " "));
                let page =
                    std::fs::read_to_string(format!("{}/../../../docs/{page}", env!("CARGO_MANIFEST_DIR")));
                assert!(page.unwrap().to_lowercase().contains(&title), "{reference}");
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
                "Critical The disk of Member m2 has only 1 % free space.",
                "Warning Member m2 is 6000 log entries behind the leader.",
                "Warning The store of Member m2 has reached 90 % of its quota.",
                "Warning Member m2 uses 99 % of its memory limit.",
                "Warning The members have different versions: 3.7.1, 3.8.0.",
            ]
        );
    }
}
