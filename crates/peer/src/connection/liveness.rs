//! Tells a dead process from a broken connection.
//!
//! When a process ends, its kernel closes its connections and refuses new ones. A member counts as down if it has no
//! connection in either direction, and all its URLs refuse. A machine that is off, frozen or cut off refuses nothing, and
//! is left to the election timeout.

use super::peer::PeerConnection;
use crate::shared::Shared;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

/// Pauses before the attempts, in milliseconds. The sockets of a process close one after the other, and its last
/// messages may still revive it in the eyes of raft, so neither the first attempt nor the first report is enough.
const PAUSES_MS: [u64; 8] = [0, 5, 10, 20, 40, 80, 160, 320];

/// Reports a member as down whose connection was just lost, unless it is connected again.
pub(crate) async fn check(peer: Arc<PeerConnection>, shared: Arc<Shared>) {
    for pause in PAUSES_MS {
        if pause > 0 {
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
        if peer.routes.is_connected() || shared.peer(peer.id).is_none() {
            return;
        }
        if !peer.routes.has_reverse_stream() && refuses(&peer, &shared).await {
            shared.report_down(peer.id);
        }
    }
}

async fn refuses(peer: &PeerConnection, shared: &Shared) -> bool {
    let urls = peer.urls();
    for url in &urls {
        let Ok(url) = url.parse() else { return false };
        let attempt = tokio::time::timeout(shared.connect_timeout, shared.connector.connect(url)).await;
        if !matches!(attempt, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused) {
            return false;
        }
    }
    !urls.is_empty()
}
