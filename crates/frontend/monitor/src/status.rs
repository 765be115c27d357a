//! State of this member and of the cluster.

use super::faults;
use crate::options::StatusExchange;
use crate::shared::{Shared, recorded};
use crate::status::status as to_status;
use console::pb::finding::Kind;
use console::pb::{
    MemberHealth, MemberOverview, MemberStatus, OverviewExtension, OverviewRequest, OverviewResponse,
    ReplicaStatus,
};
use futures::future::join_all;
use model::pb::etcdserverpb::Member;
use model::{KeyRange, MemberId};
use mvcc::Read;
use node::Caller;
use std::path::Path;
use std::time::Duration;
use tonic::Status;

/// Time limit for the status of another member.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
/// Entries that a member can be behind while the times at which it applies them still count as those of the writes.
const CURRENT_LAG_MAX: u64 = 1000;

/// Returns the state of the cluster, with the fields that its struct does not have.
pub(super) async fn overview(
    shared: &Shared,
    caller: &Caller,
    request: &OverviewRequest,
) -> Result<(OverviewResponse, OverviewExtension), Status> {
    let node = &shared.node;
    node.authorize_user(caller).map_err(to_status)?;
    let cluster = node.cluster();
    let (mut members, health) = tokio::join!(members(shared, request.local), health(shared, request.local));
    let mut extension = OverviewExtension::default();
    extension.health = health;
    extension.replicas = members.iter().filter_map(replica_status).collect();
    let is_root = node.authorize_root(caller).is_ok();
    if !is_root {
        extension
            .health
            .iter_mut()
            .for_each(crate::shared::health::auth_failures::redact);
    }
    for status in members.iter_mut().filter_map(|member| member.status.as_mut()) {
        status.recent_events.clear();
        timeline::Latency::remove_all(status);
        if !is_root {
            status.clients.clear();
        }
    }
    let view = node.view();
    let mut overview = OverviewResponse {
        header: Some(shared.header()),
        cluster_version: cluster
            .version()
            .map(|version| version.major_minor())
            .unwrap_or_default(),
        leader: node.leader().map_or(0, |leader| leader.0),
        members,
        alarms: node.alarms().list(0),
        problems: Vec::new(),
        keys: view.count(&KeyRange::all(), 0).map_err(super::read_error)? as i64,
        compact_revision: view.compacted().0.max(0),
        leases: node.lessor().lock().len() as i64,
        auth_enabled: node.auth().is_enabled(),
        time_ms: recorded::time_ms(),
        samples: Vec::new(),
        events: Vec::new(),
    };
    if !request.local {
        overview.problems = console::problems_with_health(&overview, &extension.health);
    }
    if request.with_timeline {
        shared
            .recorder
            .add_to_overview(&mut overview, request.samples_after_ms);
        overview
            .events
            .retain(|event| is_root || !timeline::names_client(event));
    }
    Ok((overview, extension))
}

/// Returns the other members that run Quorate.
pub(super) fn peers(shared: &Shared) -> Vec<u64> {
    let (cluster, exchange) = (shared.node.cluster(), shared.options.console.exchange.as_deref());
    let others = cluster
        .members()
        .map(|member| member.id)
        .filter(|id| *id != shared.node.member_id());
    others
        .filter(|id| exchange.is_some_and(|exchange| !exchange.runs_etcd(*id)))
        .map(|id| id.0)
        .collect()
}

async fn health(shared: &Shared, local: bool) -> Vec<MemberHealth> {
    let exchange = shared.options.console.exchange.as_deref().filter(|_| !local);
    let fetch = |id| async move {
        tokio::time::timeout(FETCH_TIMEOUT, exchange?.fetch_health(MemberId(id)))
            .await
            .ok()?
    };
    let others = join_all(peers(shared).into_iter().map(fetch)).await;
    others
        .into_iter()
        .flatten()
        .chain([shared.member_health()])
        .collect()
}

fn replica_status(member: &MemberOverview) -> Option<ReplicaStatus> {
    let (status, mut replica) = (member.status.as_ref()?, ReplicaStatus::default());
    replica.lag_us = timeline::Latency::replica_lag_us(status)?;
    (replica.member, replica.lag_entries) = (member.id, status.lag);
    Some(replica)
}

/// Returns all members with their status, or with `local` only this one.
pub(super) async fn members(shared: &Shared, local: bool) -> Vec<MemberOverview> {
    let node = &shared.node;
    let cluster = node.cluster();
    let exchange = shared.options.console.exchange.as_deref();
    let members = cluster
        .members()
        .filter(|member| !local || member.id == node.member_id());
    let members = members.map(|member| async move {
        let status = match member.id == node.member_id() {
            true => Ok(member_status(shared)),
            false => fetch(exchange, member.id).await,
        };
        let runs_etcd = exchange.is_some_and(|exchange| exchange.runs_etcd(member.id));
        describe(member.to_pb(), status, runs_etcd)
    });
    let mut members = join_all(members).await;
    set_lags(&mut members);
    members
}

/// Returns whether this member has applied nearly all entries that it knows to be committed.
pub(super) fn is_current(shared: &Shared) -> bool {
    let status = shared.node.status(&shared.node.root());
    status.is_ok_and(|status| status.raft_index <= status.raft_applied_index + CURRENT_LAG_MAX)
}

async fn fetch(exchange: Option<&dyn StatusExchange>, member: MemberId) -> Result<MemberStatus, String> {
    let Some(exchange) = exchange else {
        return Err("this member cannot ask others for their status".into());
    };
    let fetched = tokio::time::timeout(FETCH_TIMEOUT, exchange.fetch(member)).await;
    fetched.unwrap_or_else(|_| Err(format!("no response within {FETCH_TIMEOUT:?}")))
}

fn describe(member: Member, status: Result<MemberStatus, String>, runs_etcd: bool) -> MemberOverview {
    let (status, error) = match status {
        Ok(mut status) => {
            let error = faults::take(&mut status);
            (Some(status), error)
        }
        Err(error) => (None, error),
    };
    MemberOverview {
        id: member.id,
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        is_learner: member.is_learner,
        runs_etcd: status.is_none() && runs_etcd,
        error,
        status,
    }
}

/// Computes the lags from the newest commit index. A member that is disconnected does not know it.
fn set_lags(members: &mut [MemberOverview]) {
    let status = members.iter().filter_map(|member| member.status.as_ref());
    let committed = status.map(|status| status.raft_applied_index + status.lag).max();
    for status in members.iter_mut().filter_map(|member| member.status.as_mut()) {
        status.lag = committed.unwrap_or(0).saturating_sub(status.raft_applied_index);
    }
}

/// Returns the state of this member. `lag` contains only the entries that it knows to be committed.
pub(crate) fn member_status(shared: &Shared) -> MemberStatus {
    with_disk(shared, disk(&shared.options.console.data_dir))
}

/// Like [`member_status`], with a result of [`disk`].
pub(super) fn with_disk(shared: &Shared, disk: Option<(i64, i64)>) -> MemberStatus {
    let node = &shared.node;
    let options = &shared.options.console;
    // Fails only for callers without permission.
    let status = node.status(&node.root()).unwrap_or_default();
    let (disk_free_bytes, disk_total_bytes) = disk.unwrap_or_default();
    let mut member = MemberStatus {
        version: status.version,
        quorate_version: env!("CARGO_PKG_VERSION").to_owned(),
        raft_term: status.raft_term,
        raft_applied_index: status.raft_applied_index,
        lag: status.raft_index.saturating_sub(status.raft_applied_index),
        revision: node.view().revision().0,
        db_bytes: status.db_size,
        db_in_use_bytes: status.db_size_in_use,
        db_quota_bytes: status.db_size_quota,
        disk_free_bytes,
        disk_total_bytes,
        memory_bytes: resident_bytes().unwrap_or(0) + net::socket_memory() as i64,
        memory_limit_bytes: options.memory_limit as i64,
        client_memory_bytes: shared.memory.reserved() as i64,
        client_memory_max_bytes: shared.memory.limit() as i64,
        connections: shared.memory.connections() as i64,
        watchers: node.watch_hub().stats().watchers as i64,
        uptime_us: shared.started.elapsed().as_micros() as i64,
        calls: shared.metrics.calls(),
        ..Default::default()
    };
    shared.recorder.add_to_status(node.member_id().0, &mut member);
    if let Some(lag) = node.replica_lag() {
        timeline::Latency::replica_lag(lag.as_secs_f64()).add_to(&mut member);
    }
    let findings = node.findings();
    faults::add(&findings, recorded::time_ms(), &mut member);
    // The recorded metrics are seconds old, and after a start they would deny that there is a backup.
    if let Some((revision, time)) = node.backup_restorable() {
        let backup = member.backup.get_or_insert_default();
        (backup.restorable_revision, backup.restorable_ms) = (revision.0, 1000 * time.as_secs() as i64);
    }
    if let Some(backup) = &mut member.backup {
        let finding = findings
            .into_iter()
            .find(|finding| finding.kind() == Kind::BackupBehind);
        backup.problem = finding.unwrap_or_default().detail;
    }
    member
}

/// Returns the space that the member can still use on a disk, and its size.
pub(super) fn disk(directory: &Path) -> Option<(i64, i64)> {
    let disk = rustix::fs::statvfs(directory).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(disk.f_frsize) as i64;
    // Some blocks are reserved for root, and neither free nor used for others.
    let used = disk.f_blocks.saturating_sub(disk.f_bfree);
    Some((bytes(disk.f_bavail), bytes(used + disk.f_bavail)))
}

/// Returns the physical memory of the process.
fn resident_bytes() -> Option<i64> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kib: i64 = line.trim().strip_suffix("kB")?.trim().parse().ok()?;
    kib.checked_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a member that is cut off shows no lag, because it does not know the newer entries.
    #[test]
    fn lags_are_relative_to_the_newest_commit_index() {
        let member = |raft_applied_index, lag| MemberOverview {
            status: Some(MemberStatus {
                raft_applied_index,
                lag,
                ..Default::default()
            }),
            ..Default::default()
        };
        let mut members = [member(100, 5), member(70, 0), MemberOverview::default()];
        set_lags(&mut members);
        let lag = |member: &MemberOverview| member.status.as_ref().map(|status| status.lag);
        assert_eq!(members.each_ref().map(lag), [Some(5), Some(35), None]);
    }

    #[test]
    fn the_process_knows_its_memory_and_disk() {
        assert!(resident_bytes().is_some_and(|bytes| bytes > 1 << 20));
        assert!(disk(Path::new("/")).is_some_and(|(free, total)| free <= total && total > 0));
    }
}
