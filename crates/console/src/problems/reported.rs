//! Turns the findings of each member into problems of the cluster.

use super::kinds::{self, Listing};
use super::{Cause, Found, name, voters};
use crate::pb::finding::Kind;
use crate::pb::problem::Severity::Critical;
use crate::pb::{Finding, MemberHealth, MemberOverview, OverviewResponse};

/// Time after its start in which the others may still report a member as unreachable.
const STARTING_US: i64 = 20_000_000;

pub(super) fn has(findings: &[Finding], kind: Kind) -> bool {
    findings.iter().any(|finding| finding.kind() == kind)
}

/// Adds those findings of a member that the overview does not report once for the whole cluster.
pub(super) fn add(member: &MemberOverview, findings: &[Finding], has_leader: bool, found: &mut Found) {
    let name = name(member);
    let causes = [
        Kind::NoLeader,
        Kind::StoreFull,
        Kind::DataDiffers,
        Kind::ClientsLimited,
    ];
    for finding in findings {
        let (kind, detail) = (finding.kind(), &finding.detail);
        if kind == Kind::FailedRequests && causes.iter().any(|cause| has(findings, *cause)) {
            continue;
        }
        let (id, description) = match kinds::of(kind).listing {
            Listing::Named => (member.id, format!("{name} reports: {detail}.")),
            Listing::Anonymous => (0, format!("The {detail}.")),
            // The check of the quorum covers only a leader that all members lack.
            Listing::OwnCheck if kind == Kind::NoLeader && has_leader => (
                member.id,
                format!("{name} has no leader, although other members have one."),
            ),
            Listing::OwnCheck => continue,
        };
        found.add_kind(kind, id, description);
    }
}

/// Adds the problems that concern all clients, and explain those of single members.
pub(super) fn add_outages(overview: &OverviewResponse, health: &[MemberHealth], found: &mut Found) {
    let find = |member: &MemberOverview, kind: Kind| {
        let health = health.iter().find(|health| health.member == member.id)?;
        health.findings.iter().find(|finding| finding.kind() == kind)
    };
    if let Some((member, finding)) = overview
        .members
        .iter()
        .find_map(|member| Some((member, find(member, Kind::SplitBrain)?)))
    {
        found.add_kind(
            Kind::SplitBrain,
            member.id,
            format!("{} reports: {}.", name(member), finding.detail),
        );
    }
    let (total, alive) = voters(overview);
    let stalled = overview.members.iter().filter(|member| {
        !member.is_learner && member.status.is_some() && find(member, Kind::StalledLog).is_some()
    });
    let working = alive - stalled.count();
    if alive > total / 2 && working <= total / 2 {
        let description =
            format!("Writes have stopped: only {working} of {total} voting members can write their log.");
        found.add(
            Some(Cause::Cluster(Kind::StalledLog)),
            Critical,
            0,
            description,
            "Repair the disks named below. Don't use `--force-new-cluster` or restore a backup.\nSee docs/reference/alerts.md#memberlags",
        );
    }
}

/// Adds each broken link between two members that run. Returns the members at their ends.
pub(super) fn add_links(overview: &OverviewResponse, health: &[MemberHealth], found: &mut Found) -> Vec<u64> {
    let links = || {
        health
            .iter()
            .flat_map(|health| health.links.iter().map(|link| (health.member, link)))
    };
    let runs = |member: &&MemberOverview| match &member.status {
        Some(status) => status.uptime_us > STARTING_US,
        None => links().any(|(_, link)| link.to == member.id && link.is_connected),
    };
    let is_broken =
        |one: u64, other: u64| links().any(|(from, link)| from == one && link.to == other && link.is_broken);
    let running: Vec<&MemberOverview> = overview.members.iter().filter(runs).collect();
    let mut ends = Vec::new();
    for (position, one) in running.iter().enumerate() {
        for other in &running[position + 1..] {
            if is_broken(one.id, other.id) || is_broken(other.id, one.id) {
                let description = format!(
                    "The link between {} and {} is broken, although both are running.",
                    one.name, other.name
                );
                found.add_kind(
                    Kind::BrokenLink,
                    if other.status.is_none() { other.id } else { one.id },
                    description,
                );
                ends.extend([one.id, other.id]);
            }
        }
    }
    ends
}
