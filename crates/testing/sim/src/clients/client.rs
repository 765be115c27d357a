//! One client: its calls, and the user on whose behalf it calls.

use super::shared::{Outcome, SharedState, Waiting};
use crate::call::{Call, User, is_definite};
use crate::world::rng::Rng;
use crate::world::time::Nanos;
use crate::world::transport::{Endpoint, Message};
use node::Error;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::SeededBug;
use tokio::sync::oneshot;

/// One client.
pub(super) struct Client {
    /// Name, unique within the run.
    pub name: String,
    /// Source of random numbers.
    pub rng: Rng,
    pub(super) shared: Arc<Mutex<SharedState>>,
    /// Position of the preferred member, if the client has one.
    pub(super) pinned: Option<usize>,
    pub(super) identity: Identity,
}

/// Users on whose behalf a client calls.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Identity {
    /// Anonymous: authentication is off.
    Anonymous,
    /// Always root.
    Root,
    /// A random user for each call, or an anonymous caller.
    Mixed,
}

impl Client {
    /// Calls the preferred or a random member, and waits for the response for a limited time.
    pub(super) async fn call(&mut self, call: Call) -> Outcome {
        let to = {
            let shared = self.shared.lock();
            match self.pinned {
                Some(at) if self.rng.percent(90) => shared.endpoints[at % shared.endpoints.len()],
                _ => *self.rng.pick(&shared.endpoints),
            }
        };
        let outcome = self.call_member(to, call.clone()).await;
        if SeededBug::ClientRetries.is_on() && outcome == Outcome::Unknown {
            let to = *self.rng.pick(&self.shared.lock().endpoints.clone());
            return self.call_member(to, call).await;
        }
        outcome
    }

    /// Calls one member.
    pub(super) async fn call_member(&mut self, to: usize, call: Call) -> Outcome {
        let deadline = Duration::from_millis(self.rng.within(300, 8000));
        let user = self.user();
        let response = {
            let mut shared = self.shared.lock();
            shared.next += 1;
            let number = shared.next;
            let now = shared.now;
            let on_behalf = match self.identity {
                Identity::Mixed => format!(" for {:?}", user.name),
                _ => String::new(),
            };
            shared.record(&format!(
                "#{number} {} calls h{to}{on_behalf}: {}",
                self.name,
                show_call(&call)
            ));
            let (sender, response) = oneshot::channel();
            let pending = shared.checker.begin(call.clone(), user.clone(), now);
            shared.waiting.insert(
                number,
                Waiting {
                    member: to,
                    pending,
                    response: sender,
                },
            );
            let message = Message::Call(number, call, user);
            shared.outbox.put(Endpoint::Clients, Endpoint::Host(to), message);
            response
        };
        match tokio::time::timeout(deadline, response).await {
            Ok(Ok(Ok(done))) => Outcome::Done(done),
            Ok(Ok(Err(error))) => match error {
                Error::Rejected(rejection) if is_definite(&error) => Outcome::Rejected(rejection),
                _ => Outcome::Unknown,
            },
            _ => {
                self.shared.lock().checker.gave_up();
                Outcome::Unknown
            }
        }
    }

    /// Returns the user for the next call: root, an ordinary user, an unknown user, or an anonymous caller.
    ///
    /// Most tokens have the current auth revision, some an older one.
    fn user(&mut self) -> User {
        match self.identity {
            Identity::Anonymous => User::default(),
            Identity::Root => User::root(),
            Identity::Mixed => {
                let mut user = match self.rng.below(20) {
                    0..6 => User::root(),
                    6..18 => User::named(&format!("u{}", self.rng.below(super::auth::USERS))),
                    18 => User::named("stranger"),
                    _ => return User::default(),
                };
                if self.rng.percent(15) {
                    let newest = self.shared.lock().checker.auth.current().revision;
                    user.revision = newest.saturating_sub(self.rng.below(3)).max(1);
                }
                user
            }
        }
    }

    /// Sleeps for a random time within the bounds.
    pub(super) async fn sleep(&mut self, low_ms: u64, high_ms: u64) {
        let time = self.rng.within(low_ms, high_ms.max(low_ms));
        tokio::time::sleep(Duration::from_millis(time)).await;
    }

    /// Returns whether the client must stop.
    pub(super) fn is_over(&self) -> bool {
        self.shared.lock().stop
    }

    /// Returns the members with an active NOSPACE alarm.
    pub(super) fn alarms(&self) -> Vec<u64> {
        self.shared.lock().checker.auth.members_without_space().collect()
    }

    /// Returns whether all faults have ended.
    pub(super) fn is_healed(&self) -> bool {
        self.shared.lock().healed
    }

    /// Returns true time.
    pub(super) fn now(&self) -> Nanos {
        self.shared.lock().now
    }

    /// Returns a value that no client has written before.
    pub(super) fn fresh_value(&mut self) -> bytes::Bytes {
        let mut shared = self.shared.lock();
        shared.next += 1;
        format!("{}.{}", self.name, shared.next).into()
    }
}

fn show_call(call: &Call) -> String {
    match call {
        Call::Put(put) if put.lease != 0 => {
            format!("put {:?} = {:?} on lease {:x}", put.key, put.value, put.lease)
        }
        Call::Put(put) => format!("put {:?} = {:?}", put.key, put.value),
        Call::Range(range) => format!(
            "range {:?}..{:?} at {}{}",
            range.key,
            range.range_end,
            range.revision,
            if range.serializable { " serializable" } else { "" }
        ),
        Call::Delete(delete) => format!("delete {:?}..{:?}", delete.key, delete.range_end),
        other => {
            let text = format!("{other:?}");
            text.chars().take(160).collect()
        }
    }
}
