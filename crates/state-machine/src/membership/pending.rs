//! Pending voters: added by an operator, but not yet part of Raft's configuration.
//!
//! If the quorum would depend on a new voter, a wrong URL would stop the cluster for good, because no correction could be
//! committed. Such a voter is only listed at first, so that it can join. The leader adds it after its first contact.
//!
//! The log has a pending voter as an update of an unknown member, which etcd and 0.6 reject without any effect. Its
//! removal and its updates are ordinary changes, which they reject too. Pending voters therefore never decide whether
//! a change of the real members is accepted.

use crate::membership::rows;
use crate::membership::{Change, Member, Row};
use model::MemberId;
use std::collections::BTreeMap;

/// The pending voters of a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct PendingVoters(pub(crate) BTreeMap<MemberId, Member>);

impl PendingVoters {
    /// Returns whether a change is about a pending voter alone. Its ID must not be that of a member.
    pub(crate) fn is_subject_of(&self, change: &Change) -> bool {
        match change {
            Change::AddPending(_) => true,
            Change::Remove(id) | Change::Update(id, _) => self.0.contains_key(id),
            Change::Add(_) | Change::Promote(_) => false,
        }
    }

    /// Applies a change for which [`PendingVoters::is_subject_of`] holds.
    pub(crate) fn apply(&mut self, change: &Change) -> Vec<Row> {
        let id = change.member();
        let Some(urls) = change.peer_urls() else {
            self.0.remove(&id);
            return vec![rows::no_pending_voter(id)];
        };
        let voter = Member::unnamed(id, urls.to_vec());
        let mut rows = self.give_way_to(&voter);
        rows.push(rows::pending_voter(&voter));
        self.0.insert(id, voter);
        rows
    }

    /// Removes the pending voters that have the ID or a URL of `member`.
    pub(crate) fn give_way_to(&mut self, member: &Member) -> Vec<Row> {
        let mut rows = Vec::new();
        self.0.retain(|id, voter| {
            let is_replaced = *id == member.id || voter.has_any_url(&member.peer_urls);
            rows.extend(is_replaced.then(|| rows::no_pending_voter(*id)));
            !is_replaced
        });
        rows
    }
}
