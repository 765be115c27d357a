//! Repeats the writes that a change to users or roles has overtaken on their way into the log.
//!
//! As in etcd, every member rejects an entry that names an old auth revision. That is what stops a revoked token at a member
//! that has yet to hear of the revocation. Once the member has applied the rejected entry, it knows every change from before
//! the call. If the credentials are still valid, it proposes the write again, with a revision that nothing can overtake.
//! Permissions are checked when that second entry is applied.

use super::LoginState;
use crate::error::to_rejection;
use crate::state::core::Core;
use crate::state::shared::Shared;
use bytes::Bytes;
use model::{Command, Rejection};
use parking_lot::Mutex;
use state_machine::LeaseKeys;
use state_machine::auth::Principal;
use std::sync::Arc;
use tokio::sync::Notify;

/// Entries that wait for their second proposal, because the apply thread must not propose. Each has a waiting caller.
#[derive(Default)]
pub(super) struct OvertakenWrites {
    entries: Mutex<Vec<Bytes>>,
    added: Notify,
}

impl LoginState {
    /// Call before applying a command. Returns whether it will be rejected and repeated, so that its caller must keep waiting.
    pub(crate) fn repeat_if_overtaken(&self, node: &Shared, command: &Command) -> bool {
        if command.auth_revision == 0 {
            return false;
        }
        // Changes to users and roles are published at once, so the command will be applied to this state.
        let auth = node.state.auth();
        let principal = Principal {
            user: &command.username,
            revision: command.auth_revision,
        };
        let leases = LeaseKeys(&node.state.lessor);
        let is_overtaken = principal.revision < auth.revision()
            && node.requests.contains(command.id)
            && !node.may_differ_on_old_etcd(&command.request)
            && auth.has_same_credentials(principal)
            && auth.authorize(principal, &command.request, &leases) == Err(Rejection::AuthOldRevision);
        if is_overtaken {
            let repeated = Command {
                auth_revision: u64::MAX,
                ..command.clone()
            };
            self.overtaken_writes.entries.lock().push(repeated.encode());
            self.overtaken_writes.added.notify_one();
        }
        is_overtaken
    }
}

pub(crate) async fn run(node: Core, state: Arc<LoginState>) {
    loop {
        tokio::select! {
            biased;
            () = node.stopping() => return,
            () = state.overtaken_writes.added.notified() => {}
        }
        let entries = std::mem::take(&mut *state.overtaken_writes.entries.lock());
        for entry in entries {
            if let Err(error) = node.engine.propose(vec![entry.clone()]) {
                node.requests.fail(&entry, to_rejection(error));
            }
        }
    }
}
