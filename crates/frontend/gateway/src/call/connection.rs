//! State of the calls of one connection.

use super::client_version::ClientVersion;
use super::mobility::Mobility;
use crate::services::Services;
use crate::shared::rpc_thread::RpcThread;
use crate::transport::client::Client;
use std::sync::Arc;

/// State shared by all requests of one connection. A WebSocket keeps a clone after the HTTP connection has ended.
#[derive(Clone)]
pub(crate) struct Connection {
    pub client: Arc<Client>,
    pub rpc_thread: Arc<RpcThread>,
    pub services: Arc<Services>,
    pub version: ClientVersion,
    pub mobility: Arc<Mobility>,
}

impl Connection {
    /// Holds a request back until the member serves all of them.
    pub async fn wait_until_open(&self) -> Result<(), tonic::Status> {
        let _charge = self.client.memory.start_call()?;
        self.rpc_thread.shared.opened().await
    }
}
