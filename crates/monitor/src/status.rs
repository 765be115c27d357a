//! State of this member and of the cluster.

use crate::health::reports;
use crate::monitor::{Monitor, Peers};
use crate::recent::{Audience, Event};
use crate::system::{disk, resident_bytes, time_ms};
use console::pb::finding::Kind;
use console::pb::{
    Finding, MemberHealth, MemberOverview, MemberStatus, OverviewRequest, OverviewResponse, ReplicaStatus,
};
use futures::future::join_all;
use model::pb::etcdserverpb::Member;
use model::{KeyRange, MemberId};
use mvcc::Read;
use std::time::Duration;

/// Time limit for the status of another member.
pub(crate) const FETCH_TIMEOUT: Duration = Duration::from_secs(1);
/// Entries that a member can be behind while the times at which it applies them still count as those of the writes.
const CURRENT_LAG_MAX: u64 = 1000;

impl Monitor {
    /// Returns the state of the cluster. `audience` is called after the other members have responded, because a role can be
    /// revoked meanwhile.
    pub async fn overview(
        &self,
        request: &OverviewRequest,
        audience: impl FnOnce() -> Audience,
    ) -> mvcc::Result<OverviewResponse> {
        overview(self, request, audience).await
    }

    /// Returns the state of this member. `lag` contains only the entries that it knows to be committed.
    pub fn member_status(&self) -> MemberStatus {
        with_disk(self, disk(&self.options.data_dir).ok())
    }
}

async fn overview(
    monitor: &Monitor,
    request: &OverviewRequest,
    audience: impl FnOnce() -> Audience,
) -> mvcc::Result<OverviewResponse> {
    let node = &monitor.node;
    let cluster = node.cluster();
    let (mut members, mut health) =
        tokio::join!(members(monitor, request.local), health(monitor, request.local));
    let replicas = members.iter().filter_map(replica_status).collect();
    let audience = audience();
    if audience != Audience::Administrator {
        health.iter_mut().for_each(reports::redact);
    }
    for status in members.iter_mut().filter_map(|member| member.status.as_mut()) {
        status.recent_events.clear();
        status.fsyncs = None;
        status.round_trips.clear();
        if audience != Audience::Administrator {
            status.clients.clear();
        }
    }
    let view = node.view();
    let mut overview = OverviewResponse {
        header: Some(node.header()),
        cluster_version: cluster
            .version()
            .map(|version| version.major_minor())
            .unwrap_or_default(),
        leader: node.leader().map_or(0, |leader| leader.0),
        members,
        alarms: node.alarms().list(0),
        problems: Vec::new(),
        keys: view.count(&KeyRange::all(), 0)? as i64,
        compact_revision: view.compacted().0.max(0),
        leases: node.leases().read(|leases| leases.len()) as i64,
        auth_enabled: node.auth().is_enabled(),
        time_ms: time_ms(),
        samples: Vec::new(),
        events: Vec::new(),
        member_samples: Vec::new(),
        replicas,
        health,
    };
    if !request.local {
        overview.problems = console::problems(&overview);
    }
    if request.with_timeline {
        let recorded = monitor.recorded.lock();
        overview.samples = recorded.series.after(request.samples_after_ms);
        overview.member_samples = recorded.member_series.after(request.samples_after_ms);
        overview.events = recorded.events.visible_to(audience);
    }
    Ok(overview)
}

/// Returns the other members that run Quorate.
pub(crate) fn peers(monitor: &Monitor) -> Vec<u64> {
    let (cluster, others) = (monitor.node.cluster(), monitor.options.peers.as_deref());
    let ids = cluster
        .members()
        .map(|member| member.id)
        .filter(|id| *id != monitor.node.member_id());
    ids.filter(|id| others.is_some_and(|others| !others.runs_etcd(*id)))
        .map(|id| id.0)
        .collect()
}

async fn health(monitor: &Monitor, local: bool) -> Vec<MemberHealth> {
    let others = monitor.options.peers.as_deref().filter(|_| !local);
    let fetch = |id| async move {
        tokio::time::timeout(FETCH_TIMEOUT, others?.health(MemberId(id)))
            .await
            .ok()?
    };
    let responses = join_all(peers(monitor).into_iter().map(fetch)).await;
    responses
        .into_iter()
        .flatten()
        .chain([monitor.member_health()])
        .collect()
}

/// Returns the events about the clients that the other members have rejected lately.
pub(crate) async fn rejections(monitor: &Monitor) -> Vec<Event> {
    // Without authentication there are none, which saves a call to each member.
    let others = monitor
        .options
        .peers
        .as_deref()
        .filter(|_| monitor.node.auth().is_enabled());
    let fetch = |id| async move {
        let fetched = tokio::time::timeout(FETCH_TIMEOUT, others?.rejected_clients(MemberId(id)));
        let clients = fetched.await.ok()??;
        Some(clients.into_iter().map(move |client| Event::from(client).at(id)))
    };
    let responses = join_all(peers(monitor).into_iter().map(fetch)).await;
    responses.into_iter().flatten().flatten().collect()
}

fn replica_status(member: &MemberOverview) -> Option<ReplicaStatus> {
    let status = member.status.as_ref()?;
    Some(ReplicaStatus {
        member: member.id,
        lag_us: status.replica_lag_us?,
        lag_entries: status.lag,
    })
}

/// Returns all members with their status, or with `local` only this one.
pub(crate) async fn members(monitor: &Monitor, local: bool) -> Vec<MemberOverview> {
    let node = &monitor.node;
    let cluster = node.cluster();
    let others = monitor.options.peers.as_deref();
    let members = cluster
        .members()
        .filter(|member| !local || member.id == node.member_id());
    let members = members.map(|member| async move {
        let status = match member.id == node.member_id() {
            true => Ok(monitor.member_status()),
            false => fetch(others, member.id).await,
        };
        let runs_etcd = others.is_some_and(|others| others.runs_etcd(member.id));
        describe(member.to_pb(), status, runs_etcd)
    });
    let mut members = join_all(members).await;
    set_lags(&mut members);
    members
}

/// Returns whether this member has applied nearly all entries that it knows to be committed.
pub(crate) fn is_current(monitor: &Monitor) -> bool {
    let status = monitor.node.maintenance().status(&monitor.node.root());
    status.is_ok_and(|status| status.raft_index <= status.raft_applied_index + CURRENT_LAG_MAX)
}

async fn fetch(others: Option<&dyn Peers>, member: MemberId) -> Result<MemberStatus, String> {
    let Some(others) = others else {
        return Err("this member cannot ask others for their status".into());
    };
    let fetched = tokio::time::timeout(FETCH_TIMEOUT, others.status(member)).await;
    let status = fetched.map_err(|_| format!("no response within {FETCH_TIMEOUT:?}"))??;
    Ok(crate::upgrade::without_inventions(status))
}

fn describe(member: Member, status: Result<MemberStatus, String>, runs_etcd: bool) -> MemberOverview {
    let (status, error) = match status {
        Ok(status) => {
            let error = Vec::from_iter(status.faults.iter().map(|fault| &*fault.detail)).join("; ");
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

/// Like [`Monitor::member_status`], with a result of [`disk`].
pub(crate) fn with_disk(monitor: &Monitor, disk: Option<(i64, i64)>) -> MemberStatus {
    let node = &monitor.node;
    let options = &monitor.options;
    // Fails only for callers without permission.
    let status = node.maintenance().status(&node.root()).unwrap_or_default();
    let (disk_free_bytes, disk_total_bytes) = disk.unwrap_or_default();
    let findings = node.maintenance().findings();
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
        client_memory_bytes: monitor.frontend.memory().reserved() as i64,
        client_memory_max_bytes: monitor.frontend.memory().limit() as i64,
        connections: monitor.frontend.memory().connections() as i64,
        watchers: node.watch_hub().stats().watchers as i64,
        uptime_us: monitor.options.started.elapsed().as_micros() as i64,
        calls: monitor.frontend.calls(),
        leadership: node.leadership(),
        replica_lag_us: node.members().replica_lag().map(|lag| lag.as_micros() as i64),
        faults: faults(&findings),
        ..Default::default()
    };
    add_recorded(monitor, &mut member);
    // The recorded metrics are seconds old, and after a start they would deny that there is a backup.
    if let Some((revision, time)) = node.maintenance().backup_restorable() {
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

/// Returns those findings that an overview does not show otherwise.
fn faults(findings: &[Finding]) -> Vec<Finding> {
    let shown = [
        Kind::NoLeader,
        Kind::StoreFull,
        Kind::DataDiffers,
        Kind::BackupBehind,
    ];
    let faults = findings.iter().filter(|finding| !shown.contains(&finding.kind()));
    faults.cloned().collect()
}

fn add_recorded(monitor: &Monitor, status: &mut MemberStatus) {
    let mut recorded = monitor.recorded.lock();
    // A member that has just seen an election asks for its reason.
    recorded.take_events(&monitor.node);
    status.backup.clone_from(&recorded.gauges.backup);
    status.certificates.clone_from(&recorded.gauges.certificates);
    status.fsyncs.clone_from(&recorded.gauges.fsyncs);
    status.round_trips.clone_from(&recorded.gauges.round_trips);
    status.clients.clone_from(&recorded.clients);
    // The other members show these events to every user.
    status.recent_events = recorded.own_events.visible_to(Audience::User, time_ms());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the overview calls a member healthy that knows of corrupt files, or reports an alarm twice.
    #[test]
    fn only_faults_without_another_report_are_passed_on() {
        let findings = [
            Kind::NoLeader.found("etcdserver: no leader"),
            Kind::StoreFull.found("memberID:1 alarm:NOSPACE"),
            Kind::CorruptFiles.found("the store is corrupt: bad block"),
        ];
        let status = MemberStatus {
            faults: faults(&findings),
            ..Default::default()
        };
        assert_eq!(
            describe(Member::default(), Ok(status), false).error,
            "the store is corrupt: bad block"
        );
    }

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
}
