//! Publishes the name and client URLs of this member through the log, once per start. The member then counts as
//! started.

use crate::state::inner::NodeInner;
use model::Request;
use model::pb::membershippb::{Attributes, ClusterMemberAttrSetRequest};
use std::sync::Arc;
use std::time::Duration;

/// Interval between attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(node: Arc<NodeInner>) {
    while !node.is_stopping() {
        let request = Request::ClusterMemberAttrSet(ClusterMemberAttrSetRequest {
            member_id: node.member.0,
            member_attributes: Some(Attributes {
                name: node.options.name.clone(),
                client_urls: node.options.client_urls.clone(),
            }),
        });
        match node.propose_internal(request).await {
            Ok(_) => {
                node.notifiers.ready.send_replace(true);
                return;
            }
            Err(error) => {
                tracing::warn!(%error, "failed to publish local member to cluster through raft; will retry")
            }
        }
        tokio::select! {
            biased;
            () = tokio::time::sleep(RETRY_INTERVAL) => {}
            () = node.stopping() => return,
        }
    }
}
