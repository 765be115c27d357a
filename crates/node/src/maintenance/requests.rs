//! Maintenance requests: status, alarms, hashes, defragmentation, snapshots, downgrades, quotas.

use super::Maintenance;
use crate::capabilities::Capability;
use crate::error::unexpected;
use crate::jobs::defragment::defragment;
use crate::state::role::REPLICA;
use crate::{Caller, Error, Result};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::alarm_request::AlarmAction;
use model::pb::etcdserverpb::downgrade_request::DowngradeAction;
use model::pb::membershippb::DowngradeInfoSetRequest;
use model::{LogIndex, MemberId, Rejection, Request, Response, Revision, Term};
use mvcc::{HashKv, Read, View};
use state_machine::membership::{Downgrade, Member, validate_downgrade};
use std::sync::Arc;

/// Data of a backup, as of one applied index.
pub struct SnapshotSource {
    /// Keys and their history. [`View::snapshot`] has all other rows of the store, as of the same moment.
    pub view: Arc<View>,
    /// Newest revision of the view.
    pub revision: Revision,
    /// Applied index and term of the view.
    pub applied: (LogIndex, Term),
    /// Raft configuration at that index, as etcd's `ConfState`.
    pub configuration: bytes::Bytes,
    /// Members at that index.
    pub members: Vec<pb::Member>,
    /// Members that were removed before it.
    pub removed: Vec<MemberId>,
    /// Storage version such as `3.7.0`; empty while undecided.
    pub version: String,
}

impl Maintenance<'_> {
    /// Activates, deactivates or lists alarms. Any known user may list them; the rest needs root.
    pub async fn alarm(self, request: pb::AlarmRequest, caller: &Caller) -> Result<pb::AlarmResponse> {
        match request.action == AlarmAction::Get as i32 {
            true => self.node.authorize_user(caller)?,
            false => self.node.authorize_root(caller)?,
        }
        match self.node.propose(Request::Alarm(request), caller).await? {
            Response::Alarm(response) => Ok(response),
            other => Err(unexpected(&other)),
        }
    }

    /// Returns the status of this member, without a quorum. `version` is taken from the options.
    pub fn status(self, caller: &Caller) -> Result<pb::StatusResponse> {
        self.node.authorize_user(caller)?;
        let engine = &self.node.engine;
        let sizes = self.node.state.store.sizes();
        let leader = self.node.leader();
        let errors = self.status_errors();
        let downgrade = match self.node.state.cluster().downgrade() {
            Downgrade::Off => pb::DowngradeInfo::default(),
            Downgrade::To(version) => pb::DowngradeInfo {
                enabled: true,
                target_version: version.to_string(),
            },
        };
        Ok(pb::StatusResponse {
            header: Some(self.node.header()),
            version: self.node.options.version.clone(),
            db_size: sizes.allocated as i64,
            db_size_in_use: sizes.in_use as i64,
            db_size_quota: self.node.quota.bytes().map_or(0, |quota| quota as i64),
            leader: leader.map_or(0, |leader| leader.0),
            raft_index: engine.committed(),
            raft_term: engine.term(),
            raft_applied_index: self.node.applied_index.get().0,
            errors,
            is_learner: self.node.is_learner(),
            storage_version: self.node.cluster_version().unwrap_or_default(),
            downgrade_info: Some(downgrade),
        })
    }

    /// Returns the hash of the keys up to a revision, 0 for the current one. Reads all keys, on a blocking thread. The
    /// hash of a revision stays the same after the history is compacted up to it.
    pub async fn hash_kv(self, revision: Revision, caller: &Caller) -> Result<pb::HashKvResponse> {
        self.node.authorize_root(caller)?;
        self.node.catch_up_with_followers().await;
        self.compute_hash(move |store| store.hash_kv_cached(revision))
            .await
    }

    /// Returns the hash for other members, which need no credentials. It is always computed from the current data, so
    /// that they detect corruption.
    pub async fn hash_kv_unchecked(self, revision: Revision) -> Result<pb::HashKvResponse> {
        self.compute_hash(move |store| store.hash_kv(revision)).await
    }

    async fn compute_hash(
        self,
        hash: impl FnOnce(&mvcc::Store) -> mvcc::Result<HashKv> + Send + 'static,
    ) -> Result<pb::HashKvResponse> {
        let store = self.node.state.store.clone();
        let timer = self.node.metrics.hash_kv.start_timer();
        let hash = self
            .node
            .blocking_read(move || hash(&store))
            .await?
            .map_err(Error::from)?;
        timer.observe_duration();
        Ok(pb::HashKvResponse {
            header: Some(self.node.header()),
            hash: hash.hash,
            compact_revision: hash.compact_revision.0,
            hash_revision: hash.hash_revision.0,
        })
    }

    /// Returns the hash of the whole replicated state.
    pub async fn hash(self, caller: &Caller) -> Result<pb::HashResponse> {
        self.node.authorize_root(caller)?;
        self.node.catch_up_with_followers().await;
        let store = self.node.state.store.clone();
        let timer = self.node.metrics.hash.start_timer();
        let (hash, revision) = self
            .node
            .blocking_read(move || store.hash())
            .await?
            .map_err(Error::from)?;
        timer.observe_duration();
        Ok(pb::HashResponse {
            header: Some(pb::ResponseHeader {
                revision: revision.0,
                ..self.node.header()
            }),
            hash,
        })
    }

    /// Defragments the store. Only the caller waits: other requests continue.
    pub async fn defragment(self, caller: &Caller) -> Result<()> {
        self.node.authorize_root(caller)?;
        let node = self.node.clone();
        self.node
            .blocking(move || defragment(&node))
            .await?
            .map_err(Error::from)
    }

    /// Returns a consistent snapshot of the whole state. Also works on a learner.
    pub async fn snapshot(self, caller: &Caller) -> Result<SnapshotSource> {
        Ok(self.snapshot_with_warning(caller).await?.0)
    }

    /// Like [`Maintenance::snapshot`], with a warning for the operator if the snapshot may lack acknowledged writes. It does not
    /// fail then, because it may be the last copy of the data.
    pub async fn snapshot_with_warning(
        self,
        caller: &Caller,
    ) -> Result<(SnapshotSource, Option<&'static str>)> {
        self.node.authorize_root(caller)?;
        let is_current = self.node.catch_up_with_followers().await && self.node.leader().is_some();
        let warning = (!is_current).then_some(
            "the snapshot may lack writes that other members have acknowledged, because this member reaches no working quorum",
        );
        if let Some(warning) = warning {
            tracing::warn!("{warning}");
        }
        Ok((self.snapshot_unchecked()?, warning))
    }

    /// Returns the names of the capabilities that this member reports to the others.
    pub fn capabilities(self) -> Vec<String> {
        let mut names = Vec::from(Capability::ALL.map(|capability| capability.name().to_owned()));
        names.extend(self.node.is_replica().then(|| REPLICA.to_owned()));
        names
    }

    /// Starts to time a snapshot for a client. The time is recorded when the result is dropped.
    pub fn time_snapshot(self) -> prometheus::HistogramTimer {
        self.node.metrics.backend_snapshot.start_timer()
    }

    /// Returns a snapshot for continuous backup, which needs no credentials. It includes everything that was committed
    /// before the call.
    pub async fn snapshot_for_archive(self) -> Result<SnapshotSource> {
        self.node.read_barrier().await?;
        self.snapshot_unchecked()
    }

    fn snapshot_unchecked(self) -> Result<SnapshotSource> {
        let view = self.node.state.store.view();
        let applied = state_machine::ConsistentIndex::load(view.snapshot().as_ref());
        let applied = applied.map_err(|error| Error::Fault(error.to_string()))?;
        let cluster = state_machine::load_cluster(view.snapshot().as_ref(), self.node.cluster);
        let cluster = cluster.map_err(|error| Error::Fault(error.to_string()))?;
        Ok(SnapshotSource {
            revision: view.revision(),
            applied: (applied.index, applied.term),
            configuration: applied.configuration,
            members: cluster.members().map(Member::to_pb).collect(),
            removed: cluster.removed().collect(),
            version: self.node.cluster_version().unwrap_or_default(),
            view,
        })
    }

    /// Validates, enables or cancels a downgrade. Returns the cluster version as `major.minor`. Succeeds if there is no
    /// downgrade to cancel.
    pub async fn downgrade(
        self,
        request: pb::DowngradeRequest,
        caller: &Caller,
    ) -> Result<pb::DowngradeResponse> {
        self.node.require_voter_or_replica()?;
        self.node.authorize_root(caller)?;
        let action = DowngradeAction::try_from(request.action).map_err(|_| Rejection::UnknownMethod)?;
        self.node.read_barrier().await?;
        let cluster = self.node.state.cluster();
        let job = match action {
            DowngradeAction::Validate | DowngradeAction::Enable => {
                let target = validate_downgrade(cluster.version(), cluster.downgrade(), &request.version)?;
                (action == DowngradeAction::Enable).then(|| DowngradeInfoSetRequest {
                    enabled: true,
                    ver: target.to_string(),
                })
            }
            DowngradeAction::Cancel => match cluster.downgrade() {
                Downgrade::Off => None,
                Downgrade::To(_) => Some(DowngradeInfoSetRequest::default()),
            },
        };
        if let Some(job) = job {
            self.node.propose(Request::DowngradeInfoSet(job), caller).await?;
            self.node.notifiers.versions.notify_one();
        }
        let version = cluster.version().ok_or(Rejection::ClusterVersionUnavailable)?;
        Ok(pb::DowngradeResponse {
            header: Some(pb::ResponseHeader {
                revision: self.node.state.store.view().revision().0,
                ..Default::default()
            }),
            version: version.major_minor(),
        })
    }

    /// Replaces the quota with that of the voters. This member then enforces it only as a voter in a cluster without etcd.
    /// The node must have started with a quota, or with an inherited one.
    pub fn inherit_quota(self, bytes: Option<u64>) {
        self.node.quota.inherit(bytes);
        self.node
            .metrics
            .quota
            .set(bytes.map_or(-1, |bytes| bytes as i64));
    }

    /// Returns the size at which this member would discard history, for its quota or its disk. `None` without
    /// `compact_when_full`.
    pub fn history_quota(self) -> Option<u64> {
        self.node.history_quota()
    }

    /// Returns the size of the store without its history. `None` without `compact_when_full`, until the keys
    /// have been read after a start, and while a member runs etcd, because history then still fills the store.
    pub fn live_size(self) -> Option<u64> {
        if self.node.resources.peers.has_etcd_members() {
            return None;
        }
        self.node.live_size()
    }
}
