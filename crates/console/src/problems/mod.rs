//! Finds problems in the state of a cluster, and says what to do about them.

pub(crate) mod causes;
mod kinds;
mod remedies;
mod reported;
mod space;
#[cfg(test)]
mod tests;

use causes::Cause;
use model::pb::etcdserverpb::AlarmType;
use model::pb::quorate::console::v1::finding::Kind;
use model::pb::quorate::console::v1::problem::Severity::{self, Critical, Warning};
use model::pb::quorate::console::v1::{
    Certificate, MemberHealth, MemberOverview, MemberStatus, OverviewResponse, Problem,
};

/// Entries that a healthy member can lag behind under load.
const LAG_MAX: u64 = 5000;
/// Free space of a disk, in percent, below which a problem is reported.
const DISK_FREE_PERCENT: i64 = 10;
/// Used share of a limit, in percent, above which a problem is reported.
const USED_PERCENT: i64 = 85;
/// Time before its end from which a certificate can be a problem.
const EXPIRY_MS: i64 = 21 * DAY_MS;
const DAY_MS: i64 = 86_400_000;

/// Returns the problems in the other fields of the response, most urgent first.
pub fn problems(overview: &OverviewResponse) -> Vec<Problem> {
    causes::merge(symptoms(overview))
}

/// Returns everything that is wrong, with its cause if other symptoms can share it.
fn symptoms(overview: &OverviewResponse) -> Vec<(Option<Cause>, Problem)> {
    let health = &overview.health[..];
    let mut found = Found::default();
    if is_removed(overview) {
        // The others reject its requests, so they would all seem to be down.
        found.add(
            None,
            Warning,
            0,
            "This member was removed from the cluster, and no longer knows its state.".to_owned(),
            "Ask one of the remaining members.",
        );
        return found.symptoms;
    }
    let has_leader = overview.leader != 0
        || health
            .iter()
            .any(|health| !reported::has(&health.findings, Kind::NoLeader));
    reported::add_outages(overview, health, &mut found);
    let cut_off = reported::add_links(overview, health, &mut found);
    // Otherwise only the member that was asked lacks the leader.
    if overview.leader != 0 || !has_leader {
        quorum(overview, &cut_off, &mut found);
    }
    alarms(overview, health, &mut found);
    for member in &overview.members {
        let health = health.iter().find(|health| health.member == member.id);
        match &member.status {
            Some(status) => {
                // Its health is a call of its own, which can fail.
                let findings = health.map_or(&status.faults, |health| &health.findings);
                reported::add(member, findings, has_leader, &mut found);
                check(member, status, health, &mut found);
            }
            None if member.runs_etcd || cut_off.contains(&member.id) => {}
            None => missing(member, has_quorum(overview), &mut found),
        }
    }
    backup(overview, &mut found);
    certificates(overview, &mut found);
    versions(overview, &mut found);
    migration(overview, &mut found);
    unchecked(overview, health, &mut found);
    found.symptoms
}

/// Returns whether the member that reports is missing from its own list of members.
fn is_removed(overview: &OverviewResponse) -> bool {
    let own = overview.header.map_or(0, |header| header.member_id);
    own != 0 && !overview.members.is_empty() && overview.members.iter().all(|member| member.id != own)
}

/// Returns the kinds of the problems that follow from the figures of one member.
pub fn kinds_in_status(status: MemberStatus, time_ms: i64) -> Vec<Kind> {
    let (mut member, mut found) = (MemberOverview::default(), Found::default());
    check(&member, &status, None, &mut found);
    member.status = Some(status);
    certificates(
        &OverviewResponse {
            members: vec![member],
            time_ms,
            ..Default::default()
        },
        &mut found,
    );
    found.kinds
}

#[derive(Default)]
struct Found {
    symptoms: Vec<(Option<Cause>, Problem)>,
    kinds: Vec<Kind>,
}

impl Found {
    /// Adds a problem with the usual severity and advice of its kind.
    fn add_kind(&mut self, kind: Kind, member: u64, description: String) -> &mut Problem {
        let position = self.symptoms.len();
        self.add(
            Some(Cause::of(kind, member)),
            kinds::of(kind).severity,
            member,
            description,
            &remedies::advice(kind),
        );
        self.kinds.push(kind);
        &mut self.symptoms[position].1
    }

    /// Adds a problem that no single member can find.
    fn add(
        &mut self,
        cause: Option<Cause>,
        severity: Severity,
        member: u64,
        description: String,
        advice: &str,
    ) {
        self.symptoms.push((
            cause,
            Problem {
                severity: severity as i32,
                member,
                // It quotes names and errors, which can contain anything.
                description: support::quoting::escape(&description),
                advice: advice.to_owned(),
            },
        ));
    }
}

fn name(member: &MemberOverview) -> String {
    format!("Member {}", name_or_id(member))
}

fn name_or_id(member: &MemberOverview) -> String {
    match member.name.is_empty() {
        true => format!("{:x}", member.id),
        false => member.name.clone(),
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

fn quorum(overview: &OverviewResponse, cut_off: &[u64], found: &mut Found) {
    let is_down = |member: &MemberOverview| member.status.is_none() && !cut_off.contains(&member.id);
    let cause = if overview.members.iter().any(is_down) {
        Cause::MissingMembers
    } else {
        Cause::Cluster(Kind::BrokenLink)
    };
    let (total, alive) = voters(overview);
    let quorum = total / 2 + 1;
    let has_etcd = overview.members.iter().any(|member| member.runs_etcd);
    if overview.leader == 0 && alive >= quorum && !has_etcd {
        found.add(
            Some(cause),
            Critical,
            0,
            format!("There is no leader, although {alive} of {total} voting members respond."),
            "An election takes a few seconds. If this lasts, look in `quoratectl events` for disks that hang, and check the \
             network between the other members. Don't use `--force-new-cluster` or restore a backup.\nSee docs/recover/outage.md#no-quorum",
        );
    } else if !has_quorum(overview) {
        found.add(
            Some(cause),
            Critical,
            0,
            match (overview.leader, has_etcd) {
                (0, true) => format!("There is no leader: {quorum} of {total} voting members are needed."),
                (0, false) => format!("There is no leader: {alive} of {total} voting members respond, and {quorum} are needed."),
                _ => format!("The quorum is in doubt: {alive} of {total} voting members respond, and {quorum} are needed."),
            },
            "This is the view of one member. If it is only partitioned, the others still work: ask each of them first.\n\
             Safe: start the missing members, and repair the network. No acknowledged write is lost.\n\
             Not safe while they may return: forcing a new cluster, a restore, or deleting data.\n\
             See docs/recover/outage.md#no-quorum. If the majority is lost for good: docs/recover/outage.md#continue-from-one-member",
        );
    } else if total > 1 && alive <= quorum && alive < total {
        found.add(
            Some(cause),
            Critical,
            0,
            format!(
                "The cluster stops if it loses one more member: {alive} of {total} voting members respond."
            ),
            "Bring back the missing members before any maintenance.",
        );
    } else if total == 2 {
        found.add(
            None,
            Warning,
            0,
            "The cluster stops if it loses one of its 2 voting members.".to_owned(),
            match overview.members.iter().any(|member| member.is_learner) {
                true => "If the learner is meant to vote, run `quoratectl member promote` once it has caught up. Otherwise add a third member.",
                false => "Add a third member with `quoratectl member add`.",
            },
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
        false if found.kinds.contains(&Kind::SplitBrain) => {
            let description = format!("{name} does not respond: {}.", member.error);
            return found.add(
                Some(Cause::MissingMembers),
                Warning,
                member.id,
                description,
                "It may be the other side of the split brain. Resolve that first.",
            );
        }
        false => (
            format!("{name} does not respond: {}.", member.error),
            "Check that it is running, and that the other members can reach its peer URLs. If it is repairing itself, \
             it will rejoin automatically.",
        ),
    };
    let if_lost = match has_quorum {
        true => {
            "If it is lost for good, replace it with `quoratectl member remove` and `member add`. See docs/operate/members.md#replace-one-member"
        }
        false => "Members cannot be removed or added without a quorum.",
    };
    found.add(
        Some(Cause::MissingMembers),
        Warning,
        member.id,
        description,
        &format!("{check}\n{if_lost}"),
    );
}

fn alarms(overview: &OverviewResponse, health: &[MemberHealth], found: &mut Found) {
    let first = match has_quorum(overview) {
        true => "",
        false => "Restore the quorum first. ",
    };
    let mut is_full = false;
    for alarm in &overview.alarms {
        match alarm.alarm() {
            // Each member can raise it, and it stops the writes of all.
            AlarmType::Nospace if std::mem::replace(&mut is_full, true) => {}
            AlarmType::Nospace => {
                let members = overview.members.iter();
                let fullest = members.max_by_key(|member| {
                    member
                        .status
                        .as_ref()
                        .map(|status| percent(status.db_in_use_bytes, status.db_quota_bytes))
                });
                let health = health.iter().max_by_key(|health| health.history_bytes);
                let status = fullest.and_then(|member| member.status.as_ref());
                // The size of an etcd member's store is not known here.
                let has_etcd = overview.members.iter().any(|member| member.runs_etcd);
                let has_room = !has_etcd && status.is_some_and(|status| space::has_room(status, health));
                let steps = if has_room {
                    "There is room again. Run `quoratectl alarm disarm`.".to_owned()
                } else {
                    let cause = fullest.and_then(|member| space::smaller_quota(member, &overview.members));
                    cause.unwrap_or_default()
                        + &space::advice(status, health, " and `quoratectl alarm disarm`")
                };
                let description = "The store is full, and the cluster rejects writes.".to_owned();
                let problem = found.add_kind(Kind::StoreFull, 0, description);
                if has_room {
                    problem.description =
                        "The cluster still rejects writes, because its store was full.".to_owned();
                    // Only the link, because the usual advice is to raise the quota.
                    problem.advice = format!("\n{}", problem.advice.lines().last().unwrap_or_default());
                }
                problem
                    .advice
                    .insert_str(0, &format!("{first}Reads and deletions still work. {steps} "));
            }
            AlarmType::Corrupt => {
                let description = "The data of this member differs from that of the others.".to_owned();
                found
                    .add_kind(Kind::DataDiffers, alarm.member_id, description)
                    .advice
                    .insert_str(0, first);
            }
            AlarmType::None => {}
        }
    }
}

fn check(member: &MemberOverview, status: &MemberStatus, health: Option<&MemberHealth>, found: &mut Found) {
    let name = name(member);
    if status.lag > LAG_MAX {
        let problem = found.add_kind(
            Kind::Lagging,
            member.id,
            format!("{name} is {} log entries behind the leader.", status.lag),
        );
        problem
            .advice
            .insert_str(0, "After a restart or a new member, this ends by itself. ");
    }
    // With `compact-when-full`, a store that is full of history is healthy.
    let live = health.map(|health| health.live_bytes).filter(|live| *live > 0);
    let used = percent(live.unwrap_or(status.db_in_use_bytes), status.db_quota_bytes);
    if used >= USED_PERCENT {
        let is_advised = found
            .kinds
            .iter()
            .any(|kind| matches!(kind, Kind::StoreFull | Kind::StoreFillsUp));
        let problem = found.add_kind(
            Kind::StoreFillsUp,
            member.id,
            format!(
                "The store of member {} has reached {used} % of its quota.",
                name_or_id(member)
            ),
        );
        problem.advice = match is_advised {
            true => String::new(),
            false => format!("{} {}", space::advice(Some(status), health, ""), problem.advice),
        };
    }
    let free = percent(status.disk_free_bytes, status.disk_total_bytes);
    if status.disk_total_bytes > 0 && free < DISK_FREE_PERCENT {
        let problem = found.add_kind(
            Kind::DiskFillsUp,
            member.id,
            format!(
                "The disk of member {} has only {free} % free space.",
                name_or_id(member)
            ),
        );
        problem.set_severity(if free < 2 { Critical } else { Warning });
    }
    let used = percent(status.memory_bytes, status.memory_limit_bytes);
    if used >= USED_PERCENT {
        found.add_kind(
            Kind::MemoryNearLimit,
            member.id,
            format!("{name} uses {used} % of its memory limit."),
        );
    }
}

/// Reports the backup once, because all members watch the same destination. The uploader knows the cause best.
fn backup(overview: &OverviewResponse, found: &mut Found) {
    let members = overview.members.iter();
    let backups = members.filter_map(|member| Some((member, member.status.as_ref()?.backup.as_ref()?)));
    let failing = backups.filter(|(_, backup)| !backup.problem.is_empty());
    if let Some((member, backup)) = failing.max_by_key(|(_, backup)| backup.uploading) {
        found.add_kind(
            Kind::BackupBehind,
            member.id,
            format!("{} reports: {}.", name(member), backup.problem),
        );
    }
}

/// Returns whether a certificate should have been renewed by now. Spares those that are renewed every few days.
pub fn expires_soon(not_before_ms: i64, not_after_ms: i64, time_ms: i64) -> bool {
    let lifetime = not_after_ms.saturating_sub(not_before_ms);
    not_after_ms.saturating_sub(time_ms) < EXPIRY_MS.min(lifetime / 4)
}

/// Returns the end of a sentence about a certificate, such as "expires in 5 days".
pub fn describe_expiry(remaining_ms: i64) -> String {
    match remaining_ms {
        ..=0 => "has expired".to_owned(),
        ms if ms < 2 * DAY_MS => format!("expires in {} h", ms / 3_600_000),
        ms => format!("expires in {} days", ms / DAY_MS),
    }
}

/// Reports the certificate of each member that expires first, if it does so soon.
fn certificates(overview: &OverviewResponse, found: &mut Found) {
    for member in &overview.members {
        let mut certificates = member.status.iter().flat_map(|status| &status.certificates);
        let remaining = |certificate: &Certificate| certificate.not_after_ms.saturating_sub(overview.time_ms);
        let expiring = certificates.find(|certificate| {
            expires_soon(
                certificate.not_before_ms,
                certificate.not_after_ms,
                overview.time_ms,
            )
        });
        let Some(certificate) = expiring else { continue };
        let when = describe_expiry(remaining(certificate));
        let severity = if remaining(certificate) < 2 * DAY_MS {
            Critical
        } else {
            Warning
        };
        let Certificate { subject, file, .. } = certificate;
        let description = format!(
            "{} uses a certificate that {when}: {subject} in {file}.",
            name(member)
        );
        found
            .add_kind(Kind::CertificateExpires, member.id, description)
            .set_severity(severity);
    }
}

fn migration(overview: &OverviewResponse, found: &mut Found) {
    let total = overview.members.len();
    let etcd = overview.members.iter().filter(|member| member.runs_etcd).count();
    if etcd > 0 {
        found.add(
            None,
            Warning,
            0,
            format!("A migration is in progress: {etcd} of {total} members run etcd, and their health is not checked here."),
            "`quoratectl migrate status` checks them, and names the next step.",
        );
    }
}

fn unchecked(overview: &OverviewResponse, health: &[MemberHealth], found: &mut Found) {
    let is_silent = |member: &&MemberOverview| {
        member.status.is_some() && health.iter().all(|health| health.member != member.id)
    };
    let names: Vec<&str> = overview
        .members
        .iter()
        .filter(is_silent)
        .map(|member| &*member.name)
        .collect();
    if !health.is_empty() && !names.is_empty() {
        found.add(
            None,
            Warning,
            0,
            format!(
                "These members do not report whether they serve their clients: {}.",
                names.join(", ")
            ),
            "Check them with `quoratectl endpoint health --cluster`, and complete their upgrade.",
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
            None,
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
