//! All decisions of a running member about its own history and that of its peers, without I/O.

use super::conflict::{Conflict, judge};
use super::file::History;
use super::gate::Gate;
use super::profile::{Origin, Profile, overlap};
use super::promotion;
use crate::founding::{Founder, LISTEN_TIME, Quorum, Stage, View};
use crate::lobby::CALLERS_MAX;
use crate::{NodeView, PromotionBug};
use membership::Member;
use model::MemberId;
use seeded_bugs::seeded_bug;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Time after which a profile is forgotten.
const PROFILE_LIFETIME: Duration = Duration::from_secs(5);
/// Removed members in a profile. Any others learn of their removal when they connect.
const REMOVED_MAX: usize = 1024;

/// A member whose address must be asked.
pub(crate) struct Target {
    pub id: MemberId,
    pub urls: Vec<String>,
    /// Whether it gets this member's profile. Former members and a possible twin are only observed.
    pub is_peer: bool,
    /// Whether a process without data at its address must hear from this member.
    pub is_called: bool,
    /// Whether a process with its ID has called from another address. A connection then says nothing about `urls`.
    pub has_moved: bool,
}

/// The state machine of one member. After each call, the caller must make a changed [`Guard::profile`] and
/// [`Guard::history`] durable, and then call [`Guard::admit`]. Times count from the opening of the peer ports.
pub(crate) struct Guard {
    founder: Founder,
    own: Profile,
    history: History,
    /// Term of the last applied entry.
    term: u64,
    /// Term at which the history has last taken the lineage.
    recorded_term: Option<u64>,
    /// Latest profiles by the URL that they came from, and by the IDs of callers, with their times.
    responses: BTreeMap<String, (Duration, Profile)>,
    callers: BTreeMap<(u64, u64), (Duration, Profile)>,
    /// Members that have called from another address than the listed one.
    moved: BTreeSet<MemberId>,
    /// The reason to stop that the backup's destination has given.
    marked: Option<Conflict>,
    gate: Arc<Gate>,
    /// Members and processes that may pass the gate once their data directories are recorded.
    accepted: Vec<(u64, Option<u64>)>,
}

impl Guard {
    pub fn new(
        own: Profile,
        history: History,
        view: &NodeView,
        quorum: Quorum,
        random: u128,
        gate: Arc<Gate>,
    ) -> Guard {
        let mut guard = Guard {
            founder: Founder::new(own.record().clone(), founder_view(view), quorum, random),
            own,
            history,
            term: 0,
            recorded_term: None,
            responses: BTreeMap::new(),
            callers: BTreeMap::new(),
            moved: BTreeSet::new(),
            marked: None,
            gate,
            accepted: Vec::new(),
        };
        guard.set_view(view);
        guard
    }

    pub fn profile(&self) -> &Profile {
        &self.own
    }

    pub fn history(&self) -> &History {
        &self.history
    }

    /// Returns the term of the last applied entry. Two histories can part only at an election.
    pub fn term(&self) -> u64 {
        self.term
    }

    pub fn is_held_back(&self) -> bool {
        self.founder.is_held_back() && self.own.status.has_heard
    }

    /// Takes note of the applied state.
    pub fn set_view(&mut self, view: &NodeView) {
        self.founder.set_view(founder_view(view));
        // A member that joins passes through earlier lists, which lack itself and perhaps all present members.
        let id = MemberId(self.own.record().member);
        if view.cluster.member(id).is_some() || view.cluster.is_removed(id) {
            let members: Vec<Member> = view.cluster.members().cloned().collect();
            // The last response from the address of an added member is from a process before it.
            for added in members
                .iter()
                .filter(|it| self.own.members.iter().all(|known| known.id != it.id))
            {
                self.responses.retain(|url, _| !added.peer_urls.contains(url));
            }
            // An operator removes the address of a rival after stopping it. One that still runs calls again.
            if members.len() < self.own.members.len() {
                self.callers.clear();
            }
            self.own.members = members;
        }
        let history = &mut self.history;
        let voters = |members: &[Member]| members.iter().filter(|it| !it.is_learner).count();
        history.alone_until = match (voters(&history.members), voters(&self.own.members)) {
            (_, ..=1) => 0,
            (1, _) => view.lineage.head,
            _ => history.alone_until,
        };
        history.members.clone_from(&self.own.members);
        let peers = &history.members;
        if view.is_ready {
            history
                .former
                .retain(|it| !peers.iter().any(|peer| overlap(&peer.peer_urls, &it.peer_urls)));
        }
        if let Some(details) = &mut self.own.details {
            details.has_leader = view.has_leader;
            details.former.clone_from(&history.former);
            details.removed = view.cluster.removed().take(REMOVED_MAX).map(|id| id.0).collect();
            details.lineage.head = view.lineage.head;
            details.lineage.terms.clone_from(&view.lineage.terms);
            if view.is_ready && self.recorded_term.replace(view.term) != Some(view.term) {
                history.lineage.clone_from(&details.lineage);
            }
        }
        self.term = view.term;
        self.sync();
    }

    /// Lets time pass.
    pub fn tick(&mut self, now: Duration) {
        self.responses.retain(|_, (at, _)| now < *at + PROFILE_LIFETIME);
        self.callers.retain(|_, (at, _)| now < *at + PROFILE_LIFETIME);
        self.founder.tick(now);
        self.sync();
        if self.own.status.is_ready && self.has_listened(now) && self.conflict().is_none() {
            self.history.has_served = true;
            self.sync();
        }
    }

    /// Returns whether a cluster that counts on this address would have called by now. A restored member that is alone
    /// needs no other member's answer, so it cannot learn of such a cluster in any other way.
    pub fn has_listened(&self, now: Duration) -> bool {
        self.history.has_served || self.history.origin != Origin::Restored || now >= LISTEN_TIME
    }

    /// Handles the response from the peer URL of a target.
    pub fn on_response(&mut self, target: &Target, url: String, mut other: Profile, now: Duration) {
        if target.is_peer {
            if !other.has_founding {
                other.status.record.member = target.id.0;
            }
            self.learn(&other, other.record().member == target.id.0, now);
        }
        self.responses.insert(url, (now, other));
    }

    /// Forgets the responses of a target that no longer responds.
    pub fn on_silence(&mut self, target: &Target) {
        self.responses.retain(|url, _| !target.urls.contains(url));
    }

    /// Handles the profile that another member has sent.
    pub fn on_call(&mut self, other: Profile, now: Duration) {
        self.learn(&other, false, now);
        let ids = (other.record().cluster, other.record().member);
        let listed = self.own.members.iter().find(|it| it.id.0 == ids.1);
        if let Some((listed, details)) = listed.zip(other.details.as_ref())
            && !overlap(&listed.peer_urls, &details.peer_urls)
        {
            self.moved.insert(listed.id);
        }
        if self.callers.len() < CALLERS_MAX || self.callers.contains_key(&ids) {
            self.callers.insert(ids, (now, other));
        }
    }

    /// Handles the profile that a promoted member has left in the backup's destination.
    #[seeded_bug(PromotionBug::MarkIgnored, return)]
    pub fn on_mark(&mut self, other: &Profile) {
        let url = other.own_entry().and_then(|it| it.peer_urls.first());
        let conflict = url.and_then(|url| promotion::judge(&self.own, url, other));
        // A replica can follow only a member that responds.
        self.marked = conflict.filter(|it| matches!(it, Conflict::Promoted(_)));
    }

    /// Handles a rejected request of a member with this cluster's ID.
    pub fn on_rejected_request(&mut self, member: u64) {
        self.founder.on_call(member);
        self.sync();
    }

    fn learn(&mut self, other: &Profile, is_at_its_address: bool, now: Duration) {
        let record = other.record();
        let process = other.details.as_ref().map(|it| it.process);
        if record.cluster != self.own.record().cluster {
            if self.is_claimed_by(other) {
                self.founder.on_foreign(record);
            }
        } else {
            let is_foreign = self.own.is_foreign_to(other);
            if self.own.has_diverged_from(other) || self.own.knows_lost_disk_of(other) {
                self.founder.on_foreign(record);
            } else if other.has_founding || self.own.record().stage == Stage::New {
                self.founder.on_status(other.status.clone(), now);
            }
            match is_foreign {
                true => self.gate.reject(record.member, process, is_at_its_address),
                false => self.accepted.push((record.member, process)),
            }
        }
        self.sync();
    }

    /// Opens the gate for the members that were accepted since the last call.
    pub fn admit(&mut self) {
        for (member, process) in self.accepted.drain(..) {
            self.gate.admit(member, process);
        }
    }

    /// Returns the reason to stop, if there is one.
    pub fn conflict(&self) -> Option<Conflict> {
        let responses: Vec<_> = self.responses.iter().map(|(url, (_, it))| (url, it)).collect();
        let callers: Vec<_> = self.callers.values().map(|(_, it)| it).collect();
        judge(&self.own, &responses, &callers).or_else(|| self.marked.clone())
    }

    /// Returns the peer URLs of the members with another history that have this cluster's addresses, or claim this one's.
    pub fn foreign_urls(&self) -> Vec<String> {
        let is_foreign =
            |other: &Profile| self.own.is_foreign_to(other) && !promotion::awaits(&self.own, other);
        let responses = self.responses.iter().filter(|(url, (_, other))| {
            self.own.member_at(std::slice::from_ref(url)).is_some() && is_foreign(other)
        });
        let callers = self.callers.values().map(|(_, other)| other);
        let callers = callers.filter(|other| self.is_claimed_by(other) && is_foreign(other));
        let callers = callers.filter_map(|other| other.own_entry()?.peer_urls.first());
        let mut urls: Vec<String> = responses.map(|(url, _)| url).chain(callers).cloned().collect();
        urls.sort();
        urls.dedup();
        urls
    }

    /// Returns the members to ask.
    pub fn targets(&self) -> Vec<Target> {
        let id = self.own.record().member;
        // Until a forced cluster has its size again, the machines that it has lost may return without data.
        let is_short = self.own.members.len() < self.history.size_before_force;
        let target = |member: &Member, is_peer| Target {
            id: member.id,
            urls: member.peer_urls.clone(),
            is_peer,
            is_called: is_peer || (is_short && member.id.0 != id),
            has_moved: self.moved.contains(&member.id),
        };
        let members = &self.own.members;
        let peers = members.iter().filter(|it| it.id.0 != id);
        let has_moved = |own: &&Member| members.len() > 1 && !overlap(&own.peer_urls, self.advertised());
        let observed = self
            .history
            .former
            .iter()
            .chain(self.own.own_entry().filter(has_moved));
        let observed = observed.filter(|it| it.id.0 == id || !members.iter().any(|peer| peer.id == it.id));
        (peers
            .map(|it| target(it, true))
            .chain(observed.map(|it| target(it, false))))
        .collect()
    }

    fn advertised(&self) -> &[String] {
        self.own.details.as_ref().map_or(&[], |it| &it.peer_urls)
    }

    fn is_claimed_by(&self, other: &Profile) -> bool {
        other.member_at(self.advertised()).is_some()
    }

    /// Copies the state of the founding and the history into the profile.
    fn sync(&mut self) {
        self.own.status.clone_from(self.founder.status());
        if let Some(details) = &mut self.own.details {
            details.lineage.founding = self.own.status.record.stage.id().map(|id| id.0);
            details.has_served = self.history.has_served;
            // A cluster of etcd or an earlier version gets its ID between two elections.
            if self.recorded_term.is_some() {
                self.history.lineage.founding = details.lineage.founding;
            }
        }
    }
}

fn founder_view(view: &NodeView) -> View {
    let (members, voters) = (view.cluster.members(), view.cluster.voters());
    View {
        members: members.map(|it| (it.id.0, !it.client_urls.is_empty())).collect(),
        voters: voters.map(|it| (it.id.0, it.peer_urls.clone())).collect(),
        revision: view.revision,
        is_ready: view.is_ready,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::founding::{FoundingId, Record, Start};
    use crate::history::unnamed;
    use membership::Cluster;
    use model::ClusterId;

    /// Returns a member of the cluster with the IDs up to `size`. Each ID has the same address in every cluster.
    fn member(id: u64, size: u64, founding: u128) -> (Profile, History) {
        let member = |id: u64| Member {
            name: format!("m{id}"),
            client_urls: vec![format!("http://{id}:2")],
            ..unnamed(id, vec![format!("http://{id}:1")])
        };
        let history = History {
            origin: Origin::Empty,
            has_served: true,
            members: (1..=size).map(member).collect(),
            ..History::default()
        };
        let record = Record::at_start(None, (9, id), Start::Force(FoundingId(founding)), id);
        (
            Profile::of_files(record, &history, id, &member(id).peer_urls),
            history,
        )
    }

    /// Catches a cluster that stops calling a member's address while it is connected to a copy of that member elsewhere.
    #[test]
    fn a_call_from_another_address_is_noted() {
        let ((own, history), (mut other, _)) = (member(1, 3, 7), member(2, 3, 7));
        let view = NodeView::new(Arc::new(Cluster::from_members(
            ClusterId(9),
            history.members.clone(),
        )));
        let mut guard = Guard::new(own, history, &view, Quorum::Majority, 0, Arc::default());
        let moved = |guard: &Guard| Vec::from_iter(guard.targets().iter().map(|it| it.has_moved));
        guard.on_call(other.clone(), Duration::ZERO);
        assert_eq!(moved(&guard), [false, false]);
        other.details.as_mut().unwrap().peer_urls = vec!["http://copy:1".to_owned()];
        guard.on_call(other, Duration::ZERO);
        assert_eq!(moved(&guard), [true, false]);
    }

    /// Catches a cluster that yields for good to a member that the operator has just stopped and removed.
    #[test]
    fn an_earlier_call_does_not_count_after_a_removal() {
        let ((own, history), (rival, _)) = (member(1, 3, 7), member(3, 4, 8));
        let view = |size: usize| {
            let cluster = Cluster::from_members(ClusterId(9), history.members[..size].to_vec());
            NodeView::new(Arc::new(cluster))
        };
        let mut guard = Guard::new(
            own,
            history.clone(),
            &view(3),
            Quorum::Majority,
            0,
            Arc::default(),
        );
        guard.on_call(rival.clone(), Duration::ZERO);
        assert_eq!(guard.conflict(), None);
        guard.set_view(&view(2));
        assert_eq!(guard.conflict(), None);
        guard.on_call(rival, Duration::ZERO);
        assert!(matches!(guard.conflict(), Some(Conflict::Usurper(_))));
    }
}
