//! Control over an accepted connection.

use futures::future::BoxFuture;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// Control over the connection of a request, among the extensions of the request.
#[derive(Clone, Default)]
pub struct ConnectionHandle(Arc<ConnectionState>);

#[derive(Default)]
struct ConnectionState {
    authenticated: AtomicBool,
    close: Notify,
    /// Serves the connection after an upgrade.
    upgraded: Mutex<Option<BoxFuture<'static, ()>>>,
}

impl ConnectionHandle {
    /// Records that a member has identified itself on this connection and was accepted. Connections without this are
    /// closed first when there are too many.
    pub fn set_authenticated(&self) {
        self.0.authenticated.store(true, Ordering::Relaxed);
    }

    /// Closes the connection without waiting for requests or for data that the client does not read.
    pub fn close(&self) {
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
