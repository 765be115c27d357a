//! Single-decree Paxos without messages of its own: each member reacts to the records of its partners.

use crate::founding::{Ballot, FoundingBug, FoundingId, Proposal, Record, Stage};
use std::collections::BTreeMap;
use support::seeded_bugs::seeded_bug;

/// The members that take part in the agreement, as one of them sees them.
pub(crate) struct Agreement<'a> {
    /// Latest records of the other members.
    pub(crate) partners: Vec<&'a Record>,
    /// Number of members that a ballot needs.
    pub(crate) quorum: usize,
    /// Random number of this process, from which it derives the IDs that it proposes.
    pub(crate) random: u128,
}

impl Agreement<'_> {
    /// Begins a ballot that is higher than all known ones.
    pub(crate) fn begin_ballot(&self, own: &mut Record) {
        own.promised = Ballot {
            round: self.highest_ballot(own).round.saturating_add(1),
            directory: own.directory,
        };
    }

    /// Takes all steps that the records allow.
    pub(crate) fn advance(&self, own: &mut Record) {
        own.promised = self.highest_ballot(own);
        let has_accepted = own
            .accepted
            .as_ref()
            .is_some_and(|accepted| accepted.ballot == own.promised);
        if !has_accepted && let Some(proposal) = self.proposal(own) {
            own.accepted = Some(proposal);
        }
        self.learn(own);
    }

    fn highest_ballot(&self, own: &Record) -> Ballot {
        let ballots = self.partners.iter().map(|partner| partner.promised);
        ballots.fold(own.promised, Ballot::max)
    }

    /// Returns the proposal of the promised ballot, if there is one yet.
    #[seeded_bug(FoundingBug::AcceptedIdDropped, promisers.iter().all(..) => false)]
    fn proposal(&self, own: &Record) -> Option<Proposal> {
        let ballot = own.promised;
        if ballot.directory != own.directory {
            let mut accepted = self
                .partners
                .iter()
                .filter_map(|partner| partner.accepted.as_ref());
            return accepted
                .find(|proposal| proposal.ballot == ballot && fits(proposal, own))
                .cloned();
        }
        let mut promisers = self.partners.clone();
        promisers.retain(|partner| partner.promised == ballot);
        promisers.push(own);
        if ballot.round == 0 || promisers.len() < self.quorum {
            return None;
        }
        // With a founder's disk, writes may be lost that were acknowledged under the earlier ID. The history that begins
        // here would then be a second one.
        let earlier = promisers
            .iter()
            .filter_map(|promiser| promiser.accepted.as_ref())
            .max_by_key(|proposal| proposal.ballot)
            .filter(|proposal| promisers.iter().all(|promiser| fits(proposal, promiser)));
        let (id, mut founders) = match earlier {
            Some(earlier) => (earlier.id, earlier.founders.clone()),
            None => {
                let id = self.random.wrapping_add(ballot.round.into());
                (FoundingId(id), BTreeMap::new())
            }
        };
        founders.extend(
            promisers
                .iter()
                .map(|promiser| (promiser.member, promiser.directory)),
        );
        Some(Proposal { ballot, id, founders })
    }

    /// Takes the ID that a quorum has accepted in one ballot.
    fn learn(&self, own: &mut Record) {
        let Some(proposal) = own.accepted.clone() else {
            return;
        };
        let mut acceptors = self.partners.clone();
        acceptors.retain(|acceptor| {
            acceptor
                .accepted
                .as_ref()
                .is_some_and(|accepted| accepted.ballot == proposal.ballot)
        });
        if acceptors.len() + 1 >= self.quorum {
            own.stage = Stage::Identified(proposal.id);
            own.directories = proposal.founders;
            for acceptor in acceptors {
                own.add_directory(acceptor.member, acceptor.directory);
            }
        }
    }
}

/// Returns whether a proposal does not rely on another directory of this member.
#[seeded_bug(FoundingBug::IdOutlivesFounder, return true)]
fn fits(proposal: &Proposal, record: &Record) -> bool {
    let directory = proposal.founders.get(&record.member);
    directory.is_none_or(|recorded| *recorded == record.directory)
}
