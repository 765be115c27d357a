//! Changes of the members and of the leader, and the replicas of other sites.

pub(crate) mod changes;
pub(crate) mod pending_voters;
pub(crate) mod sites;

use crate::state::core::Core;
use sites::replica::ReplicaState;

/// The list of members, and changes to it.
#[derive(Clone, Copy)]
pub struct Members<'a> {
    node: &'a Core,
    state: &'a MemberState,
}

impl<'a> Members<'a> {
    pub(crate) fn new(node: &'a Core, state: &'a MemberState) -> Self {
        Members { node, state }
    }
}

/// What this member knows about the membership besides the replicated list.
#[derive(Default)]
pub(crate) struct MemberState {
    /// Held during a membership change proposed by this member.
    changing: tokio::sync::Mutex<()>,
    replica: ReplicaState,
}
