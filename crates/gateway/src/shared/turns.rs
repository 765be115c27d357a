//! Lets each client do one thing at a time, so that its other requests do not stand in the way of other clients.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::{Arc, Weak};
use tokio::sync::OwnedMutexGuard;

/// Source of queries that shares one place in the queue.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Client {
    User(String),
    /// Without authentication; `None` for a Unix socket.
    Address(Option<IpAddr>),
}

/// The clients that have a turn, or wait for one.
#[derive(Default)]
pub(super) struct Turns(Mutex<HashMap<Client, Weak<tokio::sync::Mutex<()>>>>);

impl Turns {
    /// Waits until the client has no other turn. Its next one waits until the result is dropped.
    pub(super) async fn take(&self, client: &Client) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.0.lock();
            turns.get(client).and_then(Weak::upgrade).unwrap_or_else(|| {
                turns.retain(|_, turn| turn.strong_count() > 0);
                let turn = Arc::default();
                turns.insert(client.clone(), Arc::downgrade(&turn));
                turn
            })
        };
        turn.lock_owned().await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a user with a thousand queries gets a thousand slices for each of another user.
    #[tokio::test]
    async fn a_client_waits_only_for_its_own_turn() {
        use futures::FutureExt;
        let turns = Turns::default();
        let [ada, bob] = ["ada", "bob"].map(|name| Client::User(name.into()));
        let first = turns.take(&ada).await;
        let mut second = Box::pin(turns.take(&ada));
        assert!((&mut second).now_or_never().is_none());
        assert!(turns.take(&bob).now_or_never().is_some());
        drop(first);
        drop(second.await);
        drop(turns.take(&Client::Address(None)).await);
        assert_eq!(turns.0.lock().len(), 1);
    }
}
