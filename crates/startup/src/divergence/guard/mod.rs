//! All decisions of a running member about its own history and that of its peers, without I/O.

mod targets;

pub(crate) use targets::Target;

use super::absences::{Absences, Finding};
use super::conflict::{Conflict, judge};
use super::contacts::{Contacts, Problem};
use super::file::{FirstServed, History};
use super::gate::Gate;
use super::objection::{Founders, Objection};
use super::profile::{Origin, Profile, Usage, overlap};
use super::promotion;
use super::rivals::{Kept, Rivals};
use super::witness::{RoundTrip, Witness};
use crate::founding::{Founder, LISTEN_TIME, Quorum, Stage, View};
use crate::{NodeView, PromotionBug};
use model::MemberId;
use state_machine::membership::Member;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time after its start for which a new history waits for the finding of a cluster that has called it.
const FINDING_WAIT: Duration = Duration::from_secs(3);
/// Time after a force in which the removed machines may return, and are therefore asked.
const FORMER_LIFETIME_MS: u64 = 7 * 24 * 3600 * 1000;
/// Time after a start in which each of them has been asked.
const FORMER_WAIT: Duration = Duration::from_secs(60);
/// Removed members in a profile. Any others learn of their removal when they connect.
const REMOVED_MAX: usize = 1024;

/// The state machine of one member. After each call, the caller must make a changed [`Guard::profile`] and
/// [`Guard::history`] durable, and then call [`Guard::admit`]. Times count from the opening of the peer ports.
pub(crate) struct Guard {
    founder: Founder,
    own: Profile,
    history: History,
    /// Digest of `--initial-cluster-token`. It may be meant for a new cluster, on a machine that was not wiped.
    token: Option<u32>,
    /// Digest of `--initial-cluster`.
    listed: Option<u32>,
    /// Term of the last applied entry.
    term: u64,
    /// Term at which the history has last taken the lineage.
    recorded_term: Option<u64>,
    contacts: Contacts,
    witness: Witness,
    /// Time until which a cluster with data holds this member back, if it is empty.
    held_until: Duration,
    /// The latest choice that an operator has made in this data directory.
    kept: Option<Kept>,
    /// Members that have called from another address than the listed one.
    moved: BTreeSet<MemberId>,
    /// The profile that a promoted member has left in the backup's destination.
    mark: Option<Profile>,
    gate: Arc<Gate>,
    /// Members and processes that may pass the gate once their data directories are recorded.
    accepted: Vec<(u64, Option<u64>)>,
}

impl Guard {
    pub(crate) fn new(
        own: Profile,
        history: History,
        absences: Absences,
        view: &NodeView,
        quorum: Quorum,
        random: u128,
        gate: Arc<Gate>,
    ) -> Guard {
        let mut guard = Guard {
            founder: Founder::new(own.record().clone(), founder_view(view), quorum, random),
            token: own.details.as_ref().and_then(|details| details.token),
            listed: None,
            own,
            history,
            term: 0,
            recorded_term: None,
            contacts: Contacts::default(),
            witness: Witness::new(absences),
            held_until: Duration::ZERO,
            kept: None,
            moved: BTreeSet::new(),
            mark: None,
            gate,
            accepted: Vec::new(),
        };
        guard.set_view(view, &|_| false);
        guard
    }

    /// Makes the history record this digest of `--initial-cluster` as soon as the member has a quorum.
    pub(crate) fn with_listed(self, listed: u32) -> Guard {
        Guard {
            listed: Some(listed),
            ..self
        }
    }

    pub(crate) fn profile(&self) -> &Profile {
        &self.own
    }

    pub(crate) fn history(&self) -> &History {
        &self.history
    }

    pub(crate) fn absences(&self) -> &Absences {
        &self.witness.absences
    }

    /// Returns the time of day of the last view, in milliseconds.
    pub(crate) fn time_of_day(&self) -> u64 {
        self.witness.now()
    }

    /// Returns the term of the last applied entry. Two histories can part only at an election.
    pub(crate) fn term(&self) -> u64 {
        self.term
    }

    pub(crate) fn is_held_back(&self) -> bool {
        self.founder.is_held_back() && self.own.status.has_heard
    }

    /// Returns the peer URLs of the initial members without which the bootstrap cannot begin.
    pub(crate) fn missing_founders(&self) -> Vec<String> {
        let missing: BTreeSet<u64> = self.founder.missing().collect();
        let members = self.own.peers().filter(|member| missing.contains(&member.id.0));
        members.map(|member| member.peer_urls.join(",")).collect()
    }

    /// Takes note of the applied state, and of the connections.
    pub(crate) fn set_view(&mut self, view: &NodeView, is_connected: &dyn Fn(MemberId) -> bool) {
        self.founder.set_view(founder_view(view));
        // A member that joins passes through earlier lists, which lack itself and perhaps all present members.
        let id = MemberId(self.own.record().member);
        if view.cluster.member(id).is_some() || view.cluster.is_removed(id) {
            // A pending voter must find itself in the list, but does not count.
            let entry = |member: &Member| Member {
                is_learner: member.is_learner || view.cluster.member(member.id).is_none(),
                ..member.clone()
            };
            let members: Vec<Member> = view.cluster.listed().map(entry).collect();
            // The last response from the address of an added member is from a process before it.
            for added in members
                .iter()
                .filter(|member| self.own.members.iter().all(|known| known.id != member.id))
            {
                self.contacts.forget(&added.peer_urls);
            }
            self.own.members = members;
        }
        let history = &mut self.history;
        let voters = |members: &[Member]| members.iter().filter(|member| !member.is_learner).count();
        history.alone_until = match (voters(&history.members), voters(&self.own.members)) {
            (_, ..=1) => 0,
            (1, _) => view.lineage.head,
            _ => history.alone_until,
        };
        history.members.clone_from(&self.own.members);
        let peers = &history.members;
        if view.is_ready {
            history.token = self.token;
            history.listed = self.listed;
            history.former.retain(|former| {
                !peers
                    .iter()
                    .any(|peer| overlap(&peer.peer_urls, &former.peer_urls))
            });
        }
        history.auth_revision = view.auth_revision;
        if history.origin == Origin::Forced && history.promoted.is_some() && !history.has_served {
            history.descent.promoted_with = Some(view.auth_revision);
        }
        let now = view.time_of_day.as_millis() as u64;
        if let Some(details) = &mut self.own.details {
            let write_age_ms = details
                .usage
                .filter(|_| self.own.status.is_ready)
                .and_then(|before| match before.revision == view.revision {
                    true => Some(before.write_age_ms? + now.saturating_sub(self.witness.now())),
                    false => Some(0),
                });
            details.usage = Some(Usage {
                revision: view.revision,
                write_age_ms,
                clients: view.clients,
            });
            details.has_leader = view.has_leader;
            let is_present =
                |id: &MemberId| is_connected(*id) && !self.gate.denies(id.0) && !self.moved.contains(id);
            let others = history
                .members
                .iter()
                .map(|member| member.id)
                .filter(|other| *other != id);
            details.present = others.filter(is_present).map(|id| id.0).collect();
            details.former.clone_from(&history.former);
            details.removed = view.cluster.removed().take(REMOVED_MAX).map(|id| id.0).collect();
            details.lineage.head = view.lineage.head;
            details.lineage.terms.clone_from(&view.lineage.terms);
            if view.is_ready && self.recorded_term.replace(view.term) != Some(view.term) {
                history.lineage.clone_from(&details.lineage);
            }
        }
        self.term = view.term;
        self.witness.observe(now, &self.own, &|member| {
            is_connected(member) && !self.gate.denies(member.0)
        });
        self.sync();
    }

    /// Lets time pass.
    pub(crate) fn tick(&mut self, now: Duration) {
        self.contacts.expire(now);
        if now >= self.held_until {
            self.founder.forget_calls();
        }
        self.founder.tick(now);
        let age_ms = self.own.details.as_ref().and_then(|details| details.age_ms);
        // An earlier version has not recorded the time of the force.
        if now >= FORMER_WAIT && age_ms.unwrap_or(now.as_millis() as u64) > FORMER_LIFETIME_MS {
            self.history
                .former
                .retain(|former| self.contacts.has_rival_at(&self.own, &former.peer_urls));
        }
        self.sync();
        if !self.history.has_served
            && self.own.status.is_ready
            && self.has_listened(now)
            && self.conflict().is_none()
        {
            self.history.has_served = true;
            let first = FirstServed {
                at_ms: self.time_of_day(),
                peer_urls: self.own.advertised().to_vec(),
            };
            self.history.first_served = Some(first).filter(|first| first.at_ms > 0);
            self.sync();
        }
    }

    /// Returns whether a cluster that counts on this address has had the time to object. The verdict is the same if it
    /// calls later, but clients have then seen the wrong data.
    fn has_listened(&self, now: Duration) -> bool {
        let is_disputed = self
            .contacts
            .rivals(&self.own)
            .any(|rival| rival.profile.has_leader());
        match self.history.origin {
            _ if self.own.is_founder() && is_disputed => now >= FINDING_WAIT,
            Origin::Restored => now >= LISTEN_TIME,
            _ => true,
        }
    }

    /// Handles the response from the peer URL of a target, to a request from the time of day `sent`. Returns the number of
    /// a process that must yield if this cluster confirms its quorum, see [`Guard::on_quorum`].
    pub(crate) fn on_response(
        &mut self,
        target: &Target,
        url: String,
        mut other: Profile,
        sent: u64,
        now: Duration,
    ) -> Option<u64> {
        let process = other.process();
        if target.is_peer {
            if !other.has_founding {
                other.status.record.member = target.id.0;
            }
            self.learn(&other, other.record().member == target.id.0, now);
        }
        let times = RoundTrip {
            sent,
            received: self.time_of_day(),
        };
        self.contacts.on_response(url, other, times, now);
        self.sync();
        let findings = self.contacts.findings(&self.own, self.absences());
        process.filter(|process| findings.get(process) == Some(&Finding::KeptWorking))
    }

    /// Handles a read barrier that began after the response of this process.
    pub(crate) fn on_quorum(&mut self, process: u64) {
        self.witness.on_quorum(process);
        self.sync();
    }

    /// Forgets the responses of a target that no longer responds.
    pub(crate) fn on_silence(&mut self, target: &Target) {
        self.contacts.forget(&target.urls);
        self.sync();
    }

    /// Handles a target whose machine is reachable, and runs no process with data.
    pub(crate) fn on_vacancy(&mut self, target: &Target) {
        self.witness.on_vacancy(target.id);
        self.on_silence(target);
    }

    /// Handles the choice that an operator has made in this data directory.
    pub(crate) fn on_kept(&mut self, kept: Kept) {
        self.history.choices.merge(&kept.choices);
        self.kept = Some(kept);
        self.sync();
    }

    /// Handles the profile that another member has sent.
    pub(crate) fn on_call(&mut self, other: Profile, now: Duration) {
        self.learn(&other, false, now);
        let listed = self
            .own
            .members
            .iter()
            .find(|member| member.id.0 == other.record().member);
        if let Some((listed, details)) = listed.zip(other.details.as_ref())
            && !overlap(&listed.peer_urls, &details.peer_urls)
        {
            self.moved.insert(listed.id);
        }
        self.contacts.on_call(other, now);
    }

    /// Handles the profile that a promoted member has left in the backup's destination.
    #[seeded_bug(PromotionBug::MarkIgnored, return)]
    pub(crate) fn on_mark(&mut self, other: &Profile) {
        self.mark = Some(other.clone());
    }

    /// Handles a rejected request of a member with this cluster's ID.
    pub(crate) fn on_rejected_request(&mut self, member: u64, now: Duration) {
        self.founder.on_call(member);
        self.held_until = now + Objection::Lasting.lifetime();
        self.sync();
    }

    fn learn(&mut self, other: &Profile, is_at_its_address: bool, now: Duration) {
        let record = other.record();
        let process = other.details.as_ref().map(|details| details.process);
        if record.cluster != self.own.record().cluster {
            let founders = Founders {
                cluster: self.own.record().cluster,
                members: &self.own.members,
                token: self.own.details.as_ref().and_then(|details| details.token),
                own: self.own.advertised(),
            };
            let objection = founders.objection_of(other);
            if objection != Objection::None && other.member_at(founders.own).is_some() {
                self.held_until = self.held_until.max(now + objection.lifetime());
                self.founder.on_foreign(record);
            }
        } else {
            let is_foreign = self.own.is_foreign_to(other);
            if is_foreign {
                self.held_until = now + Objection::Lasting.lifetime();
            }
            if let Some(choices) = self.own.shared_choices(other) {
                self.history.choices.merge(choices);
            }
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
    pub(crate) fn admit(&mut self) {
        for (member, process) in self.accepted.drain(..) {
            self.gate.admit(member, process);
        }
    }

    /// Returns the reason to stop, if there is one.
    pub(crate) fn conflict(&self) -> Option<Conflict> {
        let (responses, callers): (Vec<_>, Vec<_>) = (
            self.contacts.responses().collect(),
            self.contacts.callers().collect(),
        );
        judge(&self.own, &responses, &callers).or_else(|| {
            let mark = self.mark.as_ref().filter(|mark| !self.own.is_kept_beside(mark))?;
            let conflict = promotion::judge(&self.own, mark.own_entry()?.peer_urls.first()?, mark);
            // A replica can follow only a member that responds.
            conflict.filter(|conflict| matches!(conflict, Conflict::Promoted(_)))
        })
    }

    /// Returns the other histories that have this cluster's addresses, or list this member's.
    pub(crate) fn problem(&self) -> Problem {
        self.contacts.problem(&self.own)
    }

    /// Describes this history and those others.
    pub(crate) fn rivals(&self) -> Rivals {
        let peers = self
            .contacts
            .responses()
            .map(|(_, other)| other)
            .filter(|other| !self.own.is_foreign_to(other));
        let rivals = self.contacts.rivals(&self.own).map(|rival| rival.profile);
        Rivals::new(
            self.time_of_day(),
            &self.own,
            peers.chain(rivals).chain(&self.mark),
        )
    }

    /// Copies the state of the founding and the history into the profile.
    fn sync(&mut self) {
        self.check_invariants();
        self.own.status.clone_from(self.founder.status());
        let mut findings = self.contacts.findings(&self.own, self.absences());
        for (process, finding) in &mut findings {
            *finding = self.witness.attest(*process, *finding);
        }
        if let Some(details) = &mut self.own.details {
            let first = self.history.first_served.as_ref();
            details.age_ms = first.and_then(|first| self.witness.now().checked_sub(first.at_ms));
            (details.findings, details.unused) = (findings, self.witness.unused());
            details.descent = Some(self.history.descent.clone());
            details.choices.clone_from(&self.history.choices);
            details.token = self.history.token.or(self.token);
            details.auth_revision = self.history.auth_revision;
            details.lineage.founding = self.own.status.record.stage.id().map(|id| id.0);
            details.has_served = self.history.has_served;
            // A cluster of etcd or an earlier version gets its ID between two elections.
            if self.recorded_term.is_some() {
                self.history.lineage.founding = details.lineage.founding;
            }
        }
    }

    /// Compares the new state with the profile, which other members may have seen.
    fn check_invariants(&self) {
        let (sent, record) = (self.own.record(), self.founder.record());
        let identity = |record: &crate::founding::Record| (record.cluster, record.member, record.directory);
        assert_eq!(
            identity(sent),
            identity(record),
            "a running member keeps its identity"
        );
        assert!(
            self.history.has_served || !self.own.has_served(),
            "a history that has served is never new again"
        );
        let choices = self.own.details.iter().flat_map(|details| &details.choices.0);
        for choice in choices {
            let round = self.history.choices.round(choice.dropped);
            debug_assert!(
                round == 0 || round >= choice.round,
                "a choice is never taken back"
            );
        }
    }
}

fn founder_view(view: &NodeView) -> View {
    let (members, voters) = (view.cluster.members(), view.cluster.voters());
    View {
        members: members
            .map(|member| (member.id.0, !member.client_urls.is_empty()))
            .collect(),
        voters: voters
            .map(|voter| (voter.id.0, voter.peer_urls.clone()))
            .collect(),
        revision: view.revision,
        is_ready: view.is_ready,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::divergence::unnamed;
    use crate::founding::{FoundingId, Record, Start};
    use model::ClusterId;
    use state_machine::membership::Cluster;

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

    fn start(own: Profile, history: History) -> (Guard, NodeView) {
        let view = NodeView::new(Arc::new(Cluster::from_members(
            ClusterId(9),
            history.members.clone(),
        )));
        (
            Guard::new(
                own,
                history,
                Absences::default(),
                &view,
                Quorum::Majority,
                0,
                Arc::default(),
            ),
            view,
        )
    }

    /// Catches a cluster that stops calling a member's address while it is connected to a copy of that member elsewhere.
    #[test]
    fn a_call_from_another_address_is_noted() {
        let ((own, history), (mut other, _)) = (member(1, 3, 7), member(2, 3, 7));
        let (mut guard, _) = start(own, history);
        let moved = |guard: &Guard| Vec::from_iter(guard.targets().iter().map(|target| target.has_moved));
        guard.on_call(other.clone(), Duration::ZERO);
        assert_eq!(moved(&guard), [false, false]);
        other.details.as_mut().unwrap().peer_urls = vec!["http://copy:1".to_owned()];
        guard.on_call(other, Duration::ZERO);
        assert_eq!(moved(&guard), [true, false]);
    }

    /// Catches a member that was not wiped, and blocks the new cluster whose flags it has got.
    #[test]
    fn a_new_token_counts_only_after_a_quorum() {
        let (mut own, mut history) = member(1, 3, 7);
        (history.token, own.details.as_mut().unwrap().token) = (Some(1), Some(2));
        let (mut guard, mut view) = start(own, history);
        for (is_ready, token) in [(false, 1), (true, 2)] {
            view.is_ready = is_ready;
            guard.set_view(&view, &|_| false);
            assert_eq!(guard.profile().details.as_ref().unwrap().token, Some(token));
            assert_eq!(guard.history().token, Some(token));
        }
    }

    /// Catches a forced cluster that calls the machines of its former members for ever.
    #[test]
    fn former_addresses_expire() {
        let (own, mut history) = member(1, 1, 7);
        history.former = vec![unnamed(2, vec!["http://2:1".to_owned()])];
        history.first_served = Some(FirstServed {
            at_ms: 1,
            peer_urls: Vec::new(),
        });
        let (mut guard, mut view) = start(own, history);
        for (days, targets) in [(6, 1), (8, 0)] {
            view.time_of_day = Duration::from_secs(days * 86_400);
            guard.set_view(&view, &|_| false);
            guard.tick(FORMER_WAIT);
            assert_eq!(guard.targets().len(), targets, "after {days} days");
        }
    }
}
