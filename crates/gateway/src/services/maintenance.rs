//! Maintenance service: alarms, status, hashes, defragmentation, snapshots, leadership transfer, downgrades.

use super::snapshot;
use crate::messages::responses::Responses;
use crate::shared::Shared;
use crate::status::{rejected, status};
use admission::client_identity::CertificateName;
use api::etcdserverpb::maintenance_server;
use api::methods::Rpc;
use model::pb::etcdserverpb as pb;
use model::{MemberId, Rejection, Revision};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, async_trait};

/// Name and version of this program.
const PROGRAM: &str = concat!("quorate/", env!("CARGO_PKG_VERSION"));

pub(crate) struct Maintenance(pub Arc<Shared>);

#[async_trait]
impl maintenance_server::Maintenance for Maintenance {
    async fn alarm(&self, request: Request<pb::AlarmRequest>) -> Result<Response<pb::AlarmResponse>, Status> {
        let caller = self.0.caller(&request).await?;
        let is_list = request.get_ref().action() == pb::alarm_request::AlarmAction::Get;
        let mut response = self
            .0
            .node
            .maintenance()
            .alarm(request.into_inner(), &caller)
            .await
            .map_err(status)?;
        // `etcdctl endpoint health` relies on this call to fail if the disk of the member hangs.
        if is_list {
            self.0.node.check_wal_responsive().await.map_err(status)?;
        }
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    async fn status(
        &self,
        request: Request<pb::StatusRequest>,
    ) -> Result<Response<pb::StatusResponse>, Status> {
        let caller = self.0.caller_of(Rpc::Status, &request).await?;
        self.0.node.wait_for_early_commits().await;
        let mut response = self.0.node.maintenance().status(&caller).map_err(status)?;
        self.0.fill(&mut response.header);
        let mut response = Response::new(response);
        // The response itself is that of etcd. Tools need this to tell the members of a mixed cluster apart.
        response
            .metadata_mut()
            .insert("server", MetadataValue::from_static(PROGRAM));
        Ok(response)
    }

    async fn defragment(
        &self,
        request: Request<pb::DefragmentRequest>,
    ) -> Result<Response<pb::DefragmentResponse>, Status> {
        let caller = self.0.root_caller(&request).await?;
        let _running = Defragmenting::start(&self.0.defragmenting);
        // The work goes on when its client gives up, as etcdctl does after 5 seconds. The task still logs its end.
        let task = tokio::spawn(defragment_and_log(Arc::clone(&self.0), caller));
        task.await.map_err(|_| rejected(Rejection::Stopped))??;
        Ok(Response::new(pb::DefragmentResponse { header: None }))
    }

    async fn hash(&self, request: Request<pb::HashRequest>) -> Result<Response<pb::HashResponse>, Status> {
        let caller = self.0.root_caller(&request).await?;
        let mut response = self.0.node.maintenance().hash(&caller).await.map_err(status)?;
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    async fn hash_kv(
        &self,
        request: Request<pb::HashKvRequest>,
    ) -> Result<Response<pb::HashKvResponse>, Status> {
        let caller = self.0.root_caller(&request).await?;
        let revision = Revision(request.get_ref().revision);
        let mut response = self
            .0
            .node
            .maintenance()
            .hash_kv(revision, &caller)
            .await
            .map_err(status)?;
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }

    type SnapshotStream = Responses<pb::SnapshotResponse>;

    async fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let caller = self.0.root_caller(&request).await?;
        let Some(writer) = self.0.options.resources.snapshot_writer.clone() else {
            return Err(Status::unimplemented(
                "snapshots are not supported by this server",
            ));
        };
        let is_certified = request.extensions().get::<CertificateName>().is_some();
        if !(is_certified || self.0.node.auth().is_enabled() || self.0.options.snapshots_without_quorum) {
            confirm_no_login_is_needed(&self.0.node).await?;
        }
        let (source, warning) = self
            .0
            .node
            .maintenance()
            .snapshot_with_warning(&caller)
            .await
            .map_err(status)?;
        let mut response = Response::new(snapshot::blobs(Arc::clone(&self.0), source, writer).await?);
        if let Some(warning) = warning {
            let warning = tonic::metadata::MetadataValue::from_static(warning);
            response.metadata_mut().insert("quorate-warning", warning);
        }
        Ok(response)
    }

    async fn move_leader(
        &self,
        request: Request<pb::MoveLeaderRequest>,
    ) -> Result<Response<pb::MoveLeaderResponse>, Status> {
        let caller = self.0.root_caller(&request).await?;
        let target = MemberId(request.get_ref().target_id);
        self.0
            .node
            .members()
            .move_leader(target, &caller)
            .await
            .map_err(status)?;
        Ok(Response::new(pb::MoveLeaderResponse { header: None }))
    }

    async fn downgrade(
        &self,
        request: Request<pb::DowngradeRequest>,
    ) -> Result<Response<pb::DowngradeResponse>, Status> {
        let caller = self.0.root_caller(&request).await?;
        let mut response = self
            .0
            .node
            .maintenance()
            .downgrade(request.into_inner(), &caller)
            .await
            .map_err(status)?;
        self.0.fill(&mut response.header);
        Ok(Response::new(response))
    }
}

/// Catches up with a quorum, because the member may have missed `auth enable`.
async fn confirm_no_login_is_needed(node: &node::Handle) -> Result<(), Status> {
    // Longer than an election.
    match tokio::time::timeout(3 * node.election_timeout(), node.read_barrier()).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(_)) | Err(_) => Err(Status::failed_precondition(format!(
            "quorate: this member has no quorum, so it cannot know whether you need a password. To save its data, stop it \
             and run `quorateutl member export` on its machine, or restart it with {}",
            support::Unsafe::SnapshotWithoutQuorum
        ))),
    }
}

/// Defragments the store. The log has etcd's phrases, which scripts search for.
async fn defragment_and_log(shared: Arc<Shared>, caller: node::Caller) -> Result<(), Status> {
    tracing::info!("starting defragment");
    let begin = Instant::now();
    let result = shared
        .node
        .maintenance()
        .defragment(&caller)
        .await
        .map_err(status);
    match &result {
        Ok(()) => tracing::info!(took = ?begin.elapsed(), "finished defragment"),
        Err(error) => tracing::warn!(error = error.message(), "failed to defragment"),
    }
    result
}

/// Counts a running defragmentation for the health service until dropped, which includes a canceled call.
struct Defragmenting<'a>(&'a watch::Sender<usize>);

impl<'a> Defragmenting<'a> {
    fn start(running: &'a watch::Sender<usize>) -> Defragmenting<'a> {
        running.send_modify(|running| *running += 1);
        Defragmenting(running)
    }
}

impl Drop for Defragmenting<'_> {
    fn drop(&mut self) {
        self.0.send_modify(|running| *running -= 1);
    }
}
