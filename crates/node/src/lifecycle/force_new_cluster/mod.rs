//! `--force-new-cluster`: a member continues alone with its data after the others were lost permanently.
//!
//! The log gets committed entries that make this member a voter, raise the revision and remove all others. The next start
//! applies them like any other entries. Entries beyond the stored commit index are committed too: that index lags behind, so they may
//! be the last copy of acknowledged writes.
//!
//! The promotion of a standby does the same, but keeps the other replicas of its site. They get
//! these entries like any others, so they need no snapshot.

use crate::SiteBug;
use model::MemberId;
use prost::Message;
use raft_engine::ChangeKind;
use raft_engine::consensus::HardState;
use startup::{Fault, Promotion};
use state_machine::membership::{Change, Cluster, Member, Raise, SiteChange};
use std::collections::BTreeSet;
use support::seeded_bugs::seeded_bug;
use wal::{Record, Recovered, Wal};

#[cfg(test)]
mod tests;

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub enum ForceBug {
        /// Entries beyond the stored commit index are dropped.
        DropsEntries,
        /// A member that only the log adds stays in the cluster.
        KeepsAddedMember,
        /// A member that only the log adds as a learner is not promoted.
        StaysLearner,
    }
}

/// etcd's types of configuration changes.
const ADD_VOTER: i32 = 0;
const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
const ADD_LEARNER: i32 = 3;

/// etcd's `ConfChange`.
#[derive(Clone, PartialEq, Message)]
struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    member: u64,
    #[prost(bytes = "bytes", tag = "4")]
    context: bytes::Bytes,
}

/// Appends the changes that make `own` the only voter. The others are those in `cluster`, which comes from the store,
/// and those that the log adds.
#[seeded_bug(ForceBug::DropsEntries, !removes(entry, own) => false)]
pub(crate) fn force_single_voter(
    wal: &mut Wal,
    recovered: &Recovered,
    own: MemberId,
    cluster: &Cluster,
    promotion: Option<&Promotion>,
    raise: Option<Raise>,
) -> Result<(), Fault> {
    let unreadable = || Fault::other("the WAL contains no readable hard state");
    let state = HardState::decode(recovered.hard_state.clone()).ok_or_else(unreadable)?;
    let committed = state.commit.max(recovered.marker.index);
    // This member could not continue after its own removal.
    let kept = recovered
        .entries
        .iter()
        .filter(|entry| entry.index > committed)
        .take_while(|entry| !removes(entry, own));
    let (mut index, term) = kept.last().map_or((committed, state.term), |entry| {
        (entry.index, entry.term.max(state.term))
    });
    // Entries of a later term end the wait for those that the log has lost, which the operator has just given up.
    let lost = wal.lost_tail().map(|lost| lost.last);
    let term = lost.map_or(term, |(lost_term, _)| term.max(lost_term + 1));
    let replicas: Vec<MemberId> = promotion.into_iter().flat_map(Promotion::replicas).collect();
    let others: BTreeSet<u64> = known_members(recovered, index, cluster)
        .filter(|id| *id != own.0 && !replicas.contains(&MemberId(*id)))
        .collect();
    let mut changes = promotions(own, cluster);
    changes.extend(promotion.into_iter().flat_map(|it| site_changes(own, it)));
    let unconfirmed_entries = u32::try_from(index - committed).unwrap_or(u32::MAX);
    changes.extend(raise.map(|raise| {
        ConfChange {
            kind: UPDATE,
            member: own.0,
            context: Raise {
                unconfirmed_entries,
                ..raise
            }
            .encode(),
        }
    }));
    changes.extend(others.iter().map(|id| ConfChange {
        kind: REMOVE,
        member: *id,
        context: Change::Remove(MemberId(*id)).encode(),
    }));
    tracing::warn!(
        removed = others.len(),
        dropped = recovered
            .entries
            .iter()
            .filter(|entry| entry.index > index)
            .count(),
        replicas = replicas.len(),
        "forcing a new cluster with this member only"
    );
    let entries: Vec<(u64, Vec<u8>)> = changes
        .into_iter()
        .map(|change| {
            index += 1;
            (index, change.encode_to_vec())
        })
        .collect();
    let state = HardState {
        term,
        commit: index,
        ..state
    }
    .encode();
    let mut group: Vec<Record<'_>> = entries
        .iter()
        .map(|(index, data)| Record::Entry {
            kind: wal::Entry::CONF_CHANGE,
            index: *index,
            term,
            data,
        })
        .collect();
    group.push(Record::State(&state));
    wal.append(&group)
        .and_then(|()| wal.sync())
        .map_err(|error| Fault::of(&error, &error))
}

/// Returns the changes of a promotion. The replicas are demoted before any removal, because the log may end with the
/// promotion of one.
#[seeded_bug(SiteBug::RevisionNotRaised, Some(raise) => None)]
fn site_changes(own: MemberId, promotion: &Promotion) -> Vec<ConfChange> {
    let encode = |kind, change: SiteChange| ConfChange {
        kind,
        member: change.step().1.0,
        context: change.encode(),
    };
    let raise = encode(UPDATE, SiteChange::RaiseRevision(own, promotion.revision()));
    let demotions = promotion
        .replicas()
        .map(|id| encode(ADD_LEARNER, SiteChange::Demote(id)));
    demotions.chain(Some(raise)).collect()
}

/// Returns whether an entry removes a member.
fn removes(entry: &wal::Entry, member: MemberId) -> bool {
    !entry.is_normal()
        && raft_engine::ConfChange::decode(entry.kind, entry.data.clone()).is_ok_and(|change| {
            change
                .steps
                .iter()
                .any(|step| step.kind == ChangeKind::Remove && step.member == member.0)
        })
}

/// Returns the changes that make this member a voter. A learner could not elect itself. The log may change the member
/// before them, and a change that is no longer needed has no effect. There is always an addition, by which the store
/// recognizes the force.
#[seeded_bug(ForceBug::StaysLearner, vec![unknown, Change::Promote(own)] => vec![unknown])]
fn promotions(own: MemberId, cluster: &Cluster) -> Vec<ConfChange> {
    let unknown = Change::Add(Member {
        id: own,
        peer_urls: Vec::new(),
        is_learner: false,
        name: String::new(),
        client_urls: Vec::new(),
    });
    let changes = match cluster.member(own) {
        Some(member) if !member.is_learner => vec![Change::Add(member.clone())],
        _ => vec![unknown, Change::Promote(own)],
    };
    let encode = |change: Change| ConfChange {
        kind: ADD_VOTER,
        member: own.0,
        context: change.encode(),
    };
    changes.into_iter().map(encode).collect()
}

/// Returns the members in the store and those that entries up to `commit` add.
#[seeded_bug(ForceBug::KeepsAddedMember, entry.index <= commit => false)]
fn known_members(recovered: &Recovered, commit: u64, cluster: &Cluster) -> impl Iterator<Item = u64> {
    let stored: Vec<u64> = cluster.members().map(|member| member.id.0).collect();
    let added = recovered
        .entries
        .iter()
        .filter(move |entry| !entry.is_normal() && entry.index <= commit)
        .filter_map(|entry| raft_engine::ConfChange::decode(entry.kind, entry.data.clone()).ok())
        .flat_map(|change| change.steps)
        .filter(|step| step.kind != ChangeKind::Remove)
        .map(|step| step.member);
    stored.into_iter().chain(added.collect::<Vec<_>>())
}
