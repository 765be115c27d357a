//! The log entry with which a cluster continues from a state that may lack acknowledged writes.
//!
//! It is a configuration change that changes no member, so that it is applied in a batch of its own. Its context is not
//! JSON, so etcd and version 0.6 stop at it instead of continuing with other revisions than the rest of the cluster.

use crate::membership::ChangeKind;
use crate::membership::next_revision;
use bytes::Bytes;
use model::Revision;

const PREFIX: &str = "quorate:recover:";

/// Skips the revisions that a lost history may have used.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Raise {
    /// The revision at which to continue, if the store is below it.
    pub lowest: Revision,
    /// Whether clients may have seen other writes with the earlier revisions too, as after a split brain, or after the
    /// restore of another cluster's snapshot.
    pub has_unknown_past: bool,
    /// Whether a member has not confirmed that it knows this entry. It must then get a snapshot in its place.
    pub has_unknown_member: bool,
    /// Number of entries before this one that a forced member has committed by itself. Clients may have seen others in their place.
    pub unconfirmed_entries: u32,
}

impl Raise {
    /// The type of the configuration change.
    pub const KIND: ChangeKind = ChangeKind::Update;

    /// Encodes the context of the configuration change.
    pub fn encode(self) -> Bytes {
        let context = format!(
            "{PREFIX}{}:{}:{}",
            self.lowest.0, self.has_unknown_past, self.has_unknown_member
        );
        // Any other raise must fit into a vote.
        match self.unconfirmed_entries {
            0 => context.into(),
            count => format!("{context}:{count}").into(),
        }
    }

    /// Decodes the context of a configuration change. Returns `None` for any other one.
    pub fn decode(context: &[u8]) -> Option<Raise> {
        let mut fields = str::from_utf8(context).ok()?.strip_prefix(PREFIX)?.split(':');
        let raise = Raise {
            lowest: Revision(fields.next()?.parse().ok()?),
            has_unknown_past: fields.next()?.parse().ok()?,
            has_unknown_member: fields.next()?.parse().ok()?,
            unconfirmed_entries: fields.next().map_or(Ok(0), str::parse).ok()?,
        };
        // A revision close to the maximum would leave none for further writes.
        (raise.lowest.0 < i64::MAX / 2 && fields.next().is_none()).then_some(raise)
    }

    /// Returns the revision with which a store at `current` continues.
    pub fn applied_to(self, current: Revision) -> Revision {
        Revision(next_revision::above(current.0, self.lowest.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::membership::{Change, SiteChange};
    use model::MemberId;

    /// Fault: a program without this entry takes it for another change, and continues with its own revisions.
    #[test]
    fn only_its_own_decoder_accepts_it() {
        let raise = Raise {
            lowest: Revision(1 << 44),
            has_unknown_past: true,
            has_unknown_member: false,
            unconfirmed_entries: 0,
        };
        let forced = Raise {
            unconfirmed_entries: 3,
            ..raise
        };
        assert_eq!(Raise::decode(&forced.encode()), Some(forced));
        let context = raise.encode();
        assert_eq!(context, "quorate:recover:17592186044416:true:false");
        assert_eq!(Raise::decode(&context), Some(raise));
        assert_eq!(SiteChange::decode(Raise::KIND, MemberId(7), &context), None);
        assert!(Change::decode(Raise::KIND, MemberId(7), &context).is_err());
    }
}
