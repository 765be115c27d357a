//! What the tasks of this module share with the apply thread and with requests.

use crate::Resources;
use auth::{SavedTokens, TokenSharing};
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::Notify;

/// Entries that wait for their second proposal, because the apply thread must not propose. Each has a waiting caller.
#[derive(Default)]
pub(crate) struct OvertakenWrites {
    pub(super) entries: Mutex<Vec<Bytes>>,
    pub(super) added: Notify,
}

pub(crate) struct TokenExchange {
    pub(crate) sharing: TokenSharing,
    pub(super) saved: SavedTokens,
    /// Locked while the file of `saved` is written. Has whether the last write failed.
    pub(super) writing: Arc<tokio::sync::Mutex<bool>>,
    /// Starts the next round early.
    pub(crate) wanted: Notify,
    /// Tells waiting clients that a page has arrived, or that a round has ended.
    pub(crate) progress: Notify,
}

impl TokenExchange {
    pub(crate) fn new(resources: &Resources) -> Option<TokenExchange> {
        if !resources.peers.can_share_tokens() {
            return None;
        }
        let sharing = TokenSharing::new(&resources.tokens, resources.environment.random() as u64)?;
        Some(TokenExchange {
            saved: SavedTokens::new(&sharing),
            writing: Arc::default(),
            sharing,
            wanted: Notify::new(),
            progress: Notify::new(),
        })
    }
}
