//! Control over an accepted connection.

use crate::proof::{Authenticator, Claim};
use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// Senders on one connection. A proxy can bring several.
const CLAIMS_MAX: usize = 64;

/// Control over the connection of a request, among the extensions of the request.
#[derive(Clone, Default)]
pub(crate) struct ConnectionHandle(Arc<ConnectionState>);

#[derive(Default)]
struct ConnectionState {
    remote_addr: String,
    authenticated: AtomicBool,
    /// Of the requests that were accepted as those of members.
    claims: Mutex<Vec<Claim>>,
    close: Notify,
    /// Serves the connection after an upgrade.
    upgraded: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl ConnectionHandle {
    pub(super) fn new(remote_addr: String) -> ConnectionHandle {
        ConnectionHandle(Arc::new(ConnectionState {
            remote_addr,
            ..ConnectionState::default()
        }))
    }

    pub(super) fn remote_addr(&self) -> &str {
        &self.0.remote_addr
    }

    /// Returns the same claim from an earlier request, whose signature need not be checked again.
    pub(super) fn recall(&self, claim: Claim) -> Claim {
        let claims = self.0.claims.lock();
        claims
            .iter()
            .find(|known| known.is_like(&claim))
            .cloned()
            .unwrap_or(claim)
    }

    /// Records an accepted claim. Closes the connection and returns `false` if there is no room for it.
    pub(super) fn remember(&self, claim: Claim) -> bool {
        let mut claims = self.0.claims.lock();
        claims.retain(|known| !known.is_like(&claim));
        claims.push(claim);
        let has_room = claims.len() <= CLAIMS_MAX;
        if !has_room {
            self.close();
        }
        has_room
    }

    /// Returns whether all requests would still be accepted.
    pub(super) fn is_proved(&self, authenticator: &Authenticator) -> bool {
        let mut claims = self.0.claims.lock();
        claims.iter_mut().all(|claim| authenticator.accepts(claim))
    }

    /// Records that a member has identified itself on this connection and was accepted. Connections without this are
    /// closed first when there are too many.
    pub(crate) fn set_authenticated(&self) {
        self.0.authenticated.store(true, Ordering::Relaxed);
    }

    /// Closes the connection without waiting for requests or for data that the client does not read.
    pub(crate) fn close(&self) {
        self.0.close.notify_one();
    }

    /// Runs `upgraded` when HTTP has ended. The connection still counts for the limit, and is closed with the listener.
    pub(crate) fn continue_with(&self, upgraded: BoxFuture<'static, ()>) {
        *self.0.upgraded.lock() = Some(upgraded);
    }

    pub(super) fn take_upgraded(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.upgraded.lock().take()
    }

    /// Completes after [`ConnectionHandle::close`].
    pub(super) async fn closed(&self) {
        self.0.close.notified().await;
    }

    pub(super) fn is_authenticated(&self) -> bool {
        self.0.authenticated.load(Ordering::Relaxed)
    }
}
