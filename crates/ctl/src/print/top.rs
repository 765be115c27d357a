//! The overview that `top` shows.

use super::console::{columns, padded, printable, time};
use super::counted;
use crate::go;
use rpc_client::pb::quorate::console::v1::finding::Kind;
use rpc_client::pb::quorate::console::v1::problem::Severity;
use rpc_client::pb::quorate::console::v1::{MemberOverview, MemberStatus, OverviewResponse};
use std::collections::BTreeSet;
use std::fmt::Write;

/// Titles of the columns. The first two are aligned to the left.
const TITLES: [&str; 10] = [
    "MEMBER",
    "STATE",
    "LAG",
    "STORE",
    "DISK FREE",
    "MEMORY",
    "CLIENTS",
    "REQ/S",
    "ERR/S",
    "LATENCY",
];

/// Returns Quorate's own versions, if a member reports one.
fn version(overview: &OverviewResponse) -> String {
    let statuses = overview
        .members
        .iter()
        .filter_map(|member| member.status.as_ref());
    let own = statuses.map(|status| printable(status.quorate_version.as_bytes()));
    let own = BTreeSet::from_iter(own.filter(|version| !version.is_empty()));
    if own.is_empty() {
        return format!("Version {}", overview.cluster_version);
    }
    format!("Quorate {}", Vec::from_iter(own).join(" and "))
}

/// Returns the state of the cluster. The rates are those since the response `before`.
pub fn render(now: &OverviewResponse, before: Option<&OverviewResponse>) -> String {
    let leader = now.members.iter().find(|member| member.id == now.leader);
    let mut out = format!(
        "{}, {}, leader {}, revision {}, {}, {}\n",
        version(now),
        counted(now.members.len(), "member"),
        leader.map_or_else(|| "none".to_owned(), name),
        now.header.unwrap_or_default().revision,
        counted(now.keys, "key"),
        counted(now.leases, "lease"),
    );
    let own = now.header.unwrap_or_default().member_id;
    if let Some(own) = now
        .members
        .iter()
        .find(|member| member.id == own && now.time_ms != 0)
    {
        let _ = writeln!(out, "Reported by {} at {}", name(own), time(now.time_ms));
    }
    out.push('\n');
    let mut rows = vec![TITLES.map(str::to_owned).to_vec()];
    for member in &now.members {
        let find = |overview: &OverviewResponse| -> Option<MemberStatus> {
            let mut members = overview.members.iter();
            members.find(|found| found.id == member.id)?.status.clone()
        };
        // A leader that only the asked member lacks is not a problem of the whole cluster.
        let is_critical = |id| {
            now.problems
                .iter()
                .any(|problem| problem.member == id && problem.severity() == Severity::Critical)
        };
        let lacks_leader = now.leader == 0 && (is_critical(0) || is_critical(member.id) || !is_critical(own));
        // One that only this member lacks is reported by the member itself.
        let health = now.health.iter().filter(|health| health.member == member.id);
        let mut findings = health.flat_map(|health| &health.findings);
        let lacks_leader = lacks_leader || findings.any(|finding| finding.kind() == Kind::NoLeader);
        rows.push(row(
            member,
            (!lacks_leader).then_some(now.leader),
            before.and_then(find),
        ));
    }
    let width = |column: usize| {
        let cells = rows.iter().filter_map(|row| row.get(column));
        cells.map(|cell| columns(cell)).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..TITLES.len()).map(width).collect();
    for row in &rows {
        let cells = row.iter().zip(&widths).enumerate();
        let cells = cells.map(|(column, (cell, width))| match column {
            0 | 1 => padded(cell, *width),
            _ => format!("{cell:>width$}"),
        });
        out += cells.collect::<Vec<_>>().join("  ").trim_end();
        out.push('\n');
    }
    if let Some(backup) = backup(now) {
        let _ = writeln!(out, "\nBackup: {backup}");
    }
    for member in now
        .members
        .iter()
        .filter(|member| member.status.is_none() && !member.runs_etcd)
        .filter(|member| !now.problems.iter().any(|problem| problem.member == member.id))
    {
        let _ = writeln!(
            out,
            "\n{} does not respond: {}",
            name(member),
            printable(member.error.as_bytes())
        );
    }
    for problem in console::shown_problems(&now.problems) {
        let severity = match problem.severity() {
            Severity::Critical => "CRITICAL",
            Severity::Warning => "WARNING",
        };
        let description = printable(problem.description.as_bytes());
        let _ = writeln!(out, "\n{severity}: {description}");
        for line in problem.advice.lines() {
            let _ = writeln!(out, "  {}", printable(line.as_bytes()));
        }
    }
    out
}

/// Returns the state of the continuous backup, if there is one.
fn backup(overview: &OverviewResponse) -> Option<String> {
    let backups = overview
        .members
        .iter()
        .filter_map(|member| member.status.as_ref()?.backup.as_ref());
    let newest = backups.max_by_key(|backup| (backup.restorable_revision, backup.restorable_ms))?;
    Some(match newest.restorable_ms {
        0 => "no restorable backup has been confirmed yet".to_owned(),
        ms => format!(
            "restorable up to {}, revision {}",
            time(ms),
            newest.restorable_revision
        ),
    })
}

pub(crate) fn name(member: &MemberOverview) -> String {
    match member.name.is_empty() {
        true => format!("{:x}", member.id),
        false => printable(member.name.as_bytes()),
    }
}

fn row(member: &MemberOverview, leader: Option<u64>, before: Option<MemberStatus>) -> Vec<String> {
    let Some(status) = &member.status else {
        let state = if member.runs_etcd {
            "runs etcd"
        } else {
            "unreachable"
        };
        return vec![name(member), state.into()];
    };
    let state = match Some(member.id) == leader {
        true => "leader",
        false if member.is_learner => "learner",
        false if leader.is_none() => "no leader",
        false => "follower",
    };
    let store = match status.db_quota_bytes {
        0 => go::bytes(status.db_in_use_bytes as u64),
        quota => format!("{} %", status.db_in_use_bytes.saturating_mul(100) / quota),
    };
    let free = match status.disk_total_bytes {
        0 => "?".to_owned(),
        total => format!("{} %", status.disk_free_bytes.saturating_mul(100) / total),
    };
    let [requests, errors, latency] = rates(status, before.as_ref());
    vec![
        name(member),
        state.to_owned(),
        status.lag.to_string(),
        store,
        free,
        go::bytes(status.memory_bytes as u64),
        status.connections.to_string(),
        requests,
        errors,
        latency,
    ]
}

/// Returns successful and failed requests per second, and the mean latency of the successful ones.
fn rates(now: &MemberStatus, before: Option<&MemberStatus>) -> [String; 3] {
    let sums = |status: &MemberStatus| {
        let mut sums = [0; 3];
        for calls in &status.calls {
            sums[0] += calls.succeeded;
            sums[1] += calls.failed;
            sums[2] += calls.total_us - calls.failed_us;
        }
        sums
    };
    // After a restart, the counters begin again.
    let before = before.filter(|before| before.uptime_us < now.uptime_us);
    let Some(before) = before else {
        return ["-".to_owned(), "-".to_owned(), "-".to_owned()];
    };
    let (new, old) = (sums(now), sums(before));
    let [calls, failed, us] = std::array::from_fn(|index| (new[index] - old[index]) as f64);
    let seconds = (now.uptime_us - before.uptime_us) as f64 / 1e6;
    let latency = match calls > 0.0 {
        true => format!("{:.1} ms", us / calls / 1000.0),
        false => "-".to_owned(),
    };
    [
        format!("{:.0}", calls / seconds),
        format!("{:.0}", failed / seconds),
        latency,
    ]
}
