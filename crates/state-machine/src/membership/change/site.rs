//! The configuration changes of a standby site, which etcd and earlier versions do not have.
//!
//! Their context is not JSON, so those programs stop at them. With JSON, they would reject the change and continue with
//! other voters than the rest of the cluster.

use crate::membership::ChangeKind;
use bytes::Bytes;
use model::{MemberId, Revision};

const DEMOTE: &str = "quorate:demote";
const RAISE_REVISION: &str = "quorate:raise-revision:";

/// A change that belongs to a switch of sites, or to the promotion of a standby.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SiteChange {
    /// Makes a member a replica.
    Demote(MemberId),
    /// Raises the revision to at least this one, and compacts the history before it. Names the promoted member.
    RaiseRevision(MemberId, Revision),
}

impl SiteChange {
    /// Returns the type of the raft conf change, and its member.
    pub fn step(self) -> (ChangeKind, MemberId) {
        match self {
            SiteChange::Demote(id) => (ChangeKind::AddLearner, id),
            SiteChange::RaiseRevision(id, _) => (ChangeKind::Update, id),
        }
    }

    /// Encodes the context of the conf change.
    pub fn encode(self) -> Bytes {
        match self {
            SiteChange::Demote(_) => DEMOTE.into(),
            SiteChange::RaiseRevision(_, revision) => format!("{RAISE_REVISION}{}", revision.0).into(),
        }
    }

    /// Decodes a conf change. Returns `None` for any other one.
    pub fn decode(kind: ChangeKind, member: MemberId, context: &[u8]) -> Option<SiteChange> {
        match (kind, str::from_utf8(context).ok()?) {
            (ChangeKind::AddLearner, DEMOTE) => Some(SiteChange::Demote(member)),
            (ChangeKind::Update, text) => {
                let revision = text.strip_prefix(RAISE_REVISION)?.parse().ok()?;
                // A revision close to the maximum would leave none for further writes.
                (revision < i64::MAX / 2).then_some(SiteChange::RaiseRevision(member, Revision(revision)))
            }
            _ => None,
        }
    }

    /// Returns the revision with which a store at `current` continues after [`SiteChange::RaiseRevision`] to `lowest`.
    pub(crate) fn raised(current: Revision, lowest: Revision) -> Revision {
        Revision(current.0.saturating_add(crate::membership::next_revision::MARGIN)).max(lowest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::{Change, Cluster, InitialCluster, RowFamily};
    use model::Rejection;

    const CHANGES: &[SiteChange] = &[
        SiteChange::Demote(MemberId(7)),
        SiteChange::RaiseRevision(MemberId(7), Revision(1 << 44)),
    ];

    /// Fault: an earlier version takes such an entry for an ordinary change.
    #[test]
    fn the_decoder_of_earlier_versions_fails() {
        for change in CHANGES {
            let ((kind, member), context) = (change.step(), change.encode());
            assert_eq!(SiteChange::decode(kind, member, &context), Some(*change));
            assert!(Change::decode(kind, member, &context).is_err());
        }
    }

    /// Fault: a restart makes a demoted member an ordinary learner, or the cluster loses its last voter.
    #[test]
    fn a_demotion_is_stored_and_leaves_a_voter() {
        let initial = InitialCluster::parse("a=http://a:1,b=http://b:1").unwrap();
        let mut cluster = Cluster::bootstrap(&initial, "").unwrap();
        let [a, b] = ["a", "b"].map(|name| cluster.member_by_name(name).unwrap().id);
        let mut rows = cluster.rows();
        rows.extend(cluster.apply_site_change(SiteChange::Demote(a)).unwrap());
        let mut demote = |id| cluster.apply_site_change(SiteChange::Demote(id));
        assert_eq!(demote(b), Err(Rejection::MemberNotEnoughStarted));
        assert_eq!(demote(MemberId(7)), Err(Rejection::MemberNotFound));
        let of = |family| {
            let rows = rows.iter().filter(move |row| row.family == family);
            rows.map(|row| (row.key.clone(), row.value.clone().unwrap()))
        };
        let loaded = Cluster::load(cluster.id(), of(RowFamily::Members), of(RowFamily::Meta)).unwrap();
        assert!(
            loaded.member(a).unwrap().is_learner && loaded.is_site_member(a) && !loaded.is_site_member(b)
        );
        assert_eq!(loaded, cluster);
    }
}
