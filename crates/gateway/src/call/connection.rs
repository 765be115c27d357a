//! State of the calls of one connection.

use super::client_version::ClientVersion;
use super::failover::Failover;
use crate::services::Services;
use crate::shared::rpc_thread::RpcThread;
use crate::status::rejected;
use crate::transport::client::Client;
use crate::transport::refusal::refusal;
use api::methods::Quorum;
use model::Rejection;
use std::sync::Arc;

/// State shared by all requests of one connection. A WebSocket keeps a clone after the HTTP connection has ended.
#[derive(Clone)]
pub(crate) struct Connection {
    pub(crate) client: Arc<Client>,
    pub(crate) rpc_thread: Arc<RpcThread>,
    pub(crate) services: Arc<Services>,
    pub(crate) version: ClientVersion,
    pub(crate) failover: Arc<Failover>,
}

impl Connection {
    /// Holds a request back until the member serves all of them. Refuses a client that can use another member.
    ///
    /// gRPC's own libraries would never have chosen an etcd in this state. They repeat a refused request unnoticed, and
    /// their next connection [is held](crate::transport::refusal::hold).
    pub(crate) async fn wait_until_open(&self, grpc_agent: Option<&str>) -> Result<(), tonic::Status> {
        let libraries = ["grpc-go/", "grpc-java", "grpc-c/", "grpc-node-js/"];
        if grpc_agent.is_some_and(|agent| libraries.iter().any(|library| agent.contains(library))) {
            return Err(refusal());
        }
        let _charge = self.client.memory.start_call()?;
        let shared = &self.rpc_thread.shared;
        let mut phase = shared.phase.clone();
        tokio::select! {
            biased;
            true = shared.opening.wait() => Ok(()),
            () = shared.quorum_loss.wait_until_lost(Quorum::Always) => Err(refusal()),
            _ = phase.changed() => Err(rejected(Rejection::Stopped)),
        }
    }
}
