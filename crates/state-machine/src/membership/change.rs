//! Membership changes and their encoding in the raft log.

mod raise;
mod site;

pub use raise::Raise;
pub use site::SiteChange;

use crate::membership::rows::json;
use crate::membership::{Error, Member};
use bytes::Bytes;
use model::MemberId;
use serde::{Deserialize, Serialize};

/// Type of the raft conf change for a [`Change`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ChangeKind {
    /// raft's AddNode: a new voter, or a learner that becomes one.
    AddVoter,
    /// raft's AddLearnerNode.
    AddLearner,
    /// raft's RemoveNode.
    Remove,
    /// raft's UpdateNode: no change for raft itself.
    Update,
}

/// A change of the membership.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// Adds a voter or learner.
    Add(Member),
    /// Lists a voter that does not count until it is added. If its ID is that of a member, this is an update, as in etcd.
    AddPending(Member),
    /// Promotes a learner to voter.
    Promote(MemberId),
    /// Removes a member permanently.
    Remove(MemberId),
    /// Replaces the peer URLs of a member and changes nothing else.
    Update(MemberId, Vec<String>),
}

impl Change {
    /// Returns the id of the changed member.
    pub fn member(&self) -> MemberId {
        match self {
            Change::Add(member) | Change::AddPending(member) => member.id,
            Change::Promote(id) | Change::Remove(id) | Change::Update(id, _) => *id,
        }
    }

    /// Returns the peer URLs that the change sets.
    pub(crate) fn peer_urls(&self) -> Option<&[String]> {
        match self {
            Change::Add(member) | Change::AddPending(member) => Some(&member.peer_urls),
            Change::Update(_, urls) => Some(urls),
            Change::Promote(_) | Change::Remove(_) => None,
        }
    }

    /// Returns the type of the raft conf change.
    pub fn kind(&self) -> ChangeKind {
        match self {
            Change::Add(member) if member.is_learner => ChangeKind::AddLearner,
            Change::Add(_) | Change::Promote(_) => ChangeKind::AddVoter,
            Change::Remove(_) => ChangeKind::Remove,
            Change::Update(..) | Change::AddPending(_) => ChangeKind::Update,
        }
    }

    /// Encodes the context of the conf change: etcd's JSON, empty for a removal.
    pub fn encode(&self) -> Bytes {
        let context = |member, is_promote| Context {
            member,
            is_promote,
            is_pending: matches!(self, Change::AddPending(_)),
        };
        let context = match self {
            Change::Add(member) | Change::AddPending(member) => context(member.clone(), None),
            Change::Promote(id) => context(Member::unnamed(*id, Vec::new()), Some(true)),
            Change::Update(id, peer_urls) => context(Member::unnamed(*id, peer_urls.clone()), None),
            Change::Remove(_) => return Bytes::new(),
        };
        json(&context)
    }

    /// Decodes a conf change that was encoded by [`Change::encode`] or etcd.
    pub fn decode(kind: ChangeKind, member: MemberId, context: &[u8]) -> Result<Change, Error> {
        if kind == ChangeKind::Remove {
            return Ok(Change::Remove(member));
        }
        let context: Context =
            serde_json::from_slice(context).map_err(|error| Error::CorruptChange(error.to_string()))?;
        let found = context.member;
        if found.id != member {
            return Err(Error::CorruptChange(format!(
                "conf change of member {member} has the context of member {}",
                found.id
            )));
        }
        match kind {
            ChangeKind::Update if context.is_pending => {
                Ok(Change::AddPending(Member::unnamed(member, found.peer_urls)))
            }
            ChangeKind::Update => Ok(Change::Update(member, found.peer_urls)),
            ChangeKind::AddVoter if context.is_promote == Some(true) => Ok(Change::Promote(member)),
            _ if found.is_learner != (kind == ChangeKind::AddLearner) => Err(Error::CorruptChange(format!(
                "{kind:?} does not fit member {member}"
            ))),
            _ => Ok(Change::Add(found)),
        }
    }
}

/// etcd's JSON: a member, and an additional field for a promotion. Only Quorate knows `isPending`.
#[derive(Serialize, Deserialize)]
struct Context {
    #[serde(flatten)]
    member: Member,
    #[serde(rename = "isPromote", default, skip_serializing_if = "Option::is_none")]
    is_promote: Option<bool>,
    #[serde(rename = "isPending", default, skip_serializing_if = "std::ops::Not::not")]
    is_pending: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn contexts_are_equal_to_those_of_etcd() {
        let mut member = Member::unnamed(MemberId(7), vec!["http://a:1".into()]);
        let promote = Change::Promote(MemberId(7));
        let update = Change::Update(MemberId(7), vec!["http://b:1".into()]);
        let add = Change::Add(member.clone());
        member.is_learner = true;
        member.name = "m".into();
        let learner = Change::Add(member);
        for (change, kind, context) in [
            (
                promote,
                ChangeKind::AddVoter,
                r#"{"id":7,"peerURLs":[],"isPromote":true}"#,
            ),
            (
                update,
                ChangeKind::Update,
                r#"{"id":7,"peerURLs":["http://b:1"]}"#,
            ),
            (add, ChangeKind::AddVoter, r#"{"id":7,"peerURLs":["http://a:1"]}"#),
            (
                learner,
                ChangeKind::AddLearner,
                r#"{"id":7,"peerURLs":["http://a:1"],"isLearner":true,"name":"m"}"#,
            ),
            (Change::Remove(MemberId(7)), ChangeKind::Remove, ""),
            (
                Change::AddPending(Member::unnamed(MemberId(7), vec!["http://a:1".into()])),
                ChangeKind::Update,
                r#"{"id":7,"peerURLs":["http://a:1"],"isPending":true}"#,
            ),
        ] {
            assert_eq!(change.kind(), kind);
            assert_eq!(change.encode(), context);
            assert_eq!(Change::decode(kind, MemberId(7), context.as_bytes()), Ok(change));
        }
    }

    #[test]
    fn characters_are_escaped_like_in_go() {
        let mut member = Member::unnamed(MemberId(7), Vec::new());
        member.name = "<a & b>".into();
        let add = Change::Add(member);
        let encoded = add.encode();
        assert_eq!(
            encoded,
            r#"{"id":7,"peerURLs":[],"name":"\u003ca \u0026 b\u003e"}"#
        );
        assert_eq!(
            Change::decode(ChangeKind::AddVoter, MemberId(7), &encoded),
            Ok(add)
        );
    }

    #[test]
    fn null_lists_written_by_go_are_accepted() {
        let promote = r#"{"id":7,"peerURLs":null,"isPromote":true}"#;
        let promote = Change::decode(ChangeKind::AddVoter, MemberId(7), promote.as_bytes());
        assert_eq!(promote, Ok(Change::Promote(MemberId(7))));
    }

    #[test]
    fn inconsistent_contexts_are_rejected() {
        for (kind, context) in [
            (ChangeKind::AddVoter, ""),
            (ChangeKind::AddVoter, "[]"),
            (ChangeKind::AddVoter, r#"{"id":8}"#),
            (ChangeKind::AddVoter, r#"{"id":7,"isLearner":true}"#),
            (ChangeKind::AddLearner, r#"{"id":7}"#),
            (ChangeKind::Update, r#"{"id":-7}"#),
        ] {
            let change = Change::decode(kind, MemberId(7), context.as_bytes());
            assert!(matches!(change, Err(Error::CorruptChange(_))), "{context}");
        }
    }
}
