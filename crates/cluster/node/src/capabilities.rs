//! The one gate for features that would stop a member with an earlier version, such as a new kind of entry.

use crate::state::inner::NodeInner;
use model::MemberId;
use std::time::Duration;

const PEER_TIMEOUT: Duration = Duration::from_secs(5);

/// A feature that may be used only while all members support it.
#[derive(Clone, Copy)]
pub(crate) enum Capability {
    StoreFormat3,
}

impl Capability {
    /// Returns the name in the peer protocol, which never changes.
    fn name(self) -> &'static str {
        match self {
            Capability::StoreFormat3 => "store-format-3",
        }
    }
}

/// Returns the capabilities that follow from the newest store format that a member accepts.
pub(crate) fn of_store_format(format: u8) -> Vec<String> {
    Vec::from_iter((format >= 3).then(|| Capability::StoreFormat3.name().to_owned()))
}

/// Asks all other members, because any of them may have been rolled back since its last response. A member that does not
/// respond supports nothing. Call only after this member is ready: until then, it may not know all others.
pub(crate) async fn all_support(node: &NodeInner, capability: Capability) -> bool {
    let cluster = node.state.cluster();
    for member in cluster.members().filter(|member| member.id != node.member) {
        let names = tokio::time::timeout(PEER_TIMEOUT, of_member(node, member.id)).await;
        if !names
            .into_iter()
            .flatten()
            .flatten()
            .any(|name| name == capability.name())
        {
            return false;
        }
    }
    true
}

async fn of_member(node: &NodeInner, member: MemberId) -> Option<Vec<String>> {
    match node.options.peers.capabilities(member).await {
        Some(names) => Some(names),
        None => node.options.peers.store_format(member).await.map(of_store_format),
    }
}
