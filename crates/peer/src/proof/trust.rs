//! What a member knows about the keys of the others, and whom it therefore accepts. Without I/O.

use super::bugs::ProofBug;
use super::keys::{PublicKey, SecretKey, Signature, Statement};
use model::{ClusterId, MemberId};
use serde::{Deserialize, Serialize};
use state_machine::membership::{Cluster, Member};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Weak};
use support::seeded_bugs::seeded_bug;

/// Endorsements that a member keeps of its own key. One of them must come from a member that the receiver knows.
const ENDORSEMENTS_MAX: usize = 32;
/// Endorsements that a member keeps of other keys. Each replacement among three members adds about five.
const CHAIN_MAX: usize = 128;

/// Who must prove to be a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Demand {
    /// Nobody: peers have certificates, or clients need no credentials either.
    Nobody,
    /// Everyone, until this member has caught up with a quorum. It may have missed `auth enable`.
    UntilCaughtUp,
    /// Everyone, because clients need credentials.
    Everyone,
}

/// The state of a member that decides about its peers.
#[derive(Clone)]
pub struct Roster {
    pub(super) cluster: Arc<Cluster>,
    pub(super) demand: Demand,
}

impl Roster {
    /// A member that joins passes through earlier lists, which lack itself and perhaps all present members. It then goes by the
    /// list from its start.
    #[seeded_bug(ProofBug::JoinerKnowsNobody, applied.listed().any(..) => true)]
    pub fn new(own: MemberId, applied: Arc<Cluster>, at_start: &[Member], demand: Demand) -> Roster {
        let cluster = match applied.listed().any(|member| member.id == own) {
            true => applied,
            false => {
                let members = at_start.iter().filter(|member| !applied.is_removed(member.id));
                let cluster = Cluster::from_members(applied.id(), members.cloned().collect());
                Arc::new(cluster.with_removed(applied.removed()))
            }
        };
        Roster { cluster, demand }
    }

    /// Returns whether this member has applied neither the addition nor the removal of another one.
    pub(super) fn lacks(&self, id: MemberId) -> bool {
        self.listed(id).is_none() && !self.cluster.is_removed(id)
    }

    pub(super) fn listed(&self, id: MemberId) -> Option<&Member> {
        self.cluster.listed().find(|member| member.id == id)
    }
}

/// The sender that a request names, and its proof.
#[derive(Clone)]
pub(crate) struct Claim {
    pub(crate) member: Option<MemberId>,
    proof: Option<Signature>,
    /// The key that has signed the proof, once that was checked. It is in use as long as the claim exists.
    signer: Option<Arc<PublicKey>>,
}

impl Claim {
    pub(crate) fn new(member: Option<MemberId>, proof: Option<Signature>) -> Claim {
        Claim {
            member,
            proof,
            signer: None,
        }
    }

    /// Returns whether both have the same sender and proof.
    pub(crate) fn is_like(&self, other: &Claim) -> bool {
        (self.member, &self.proof) == (other.member, &other.proof)
    }
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Endorsement {
    pub(super) by: u64,
    pub(super) signature: Signature,
}

/// An endorsement, with what it is about.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Link {
    member: u64,
    key: PublicKey,
    endorsement: Endorsement,
}

impl Link {
    fn new(member: u64, key: &PublicKey, endorsement: &Endorsement) -> Link {
        Link {
            member,
            key: key.clone(),
            endorsement: endorsement.clone(),
        }
    }
}

/// What a member sends when it connects. All of it is public.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Introduction {
    pub(super) cluster: u64,
    pub(super) member: u64,
    pub(super) key: PublicKey,
    pub(super) endorsements: Vec<Endorsement>,
    /// The endorsements of its endorsers, and of theirs.
    #[serde(default)]
    pub(super) chain: Vec<Link>,
}

/// What a member tells anyone who asks for its key.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(super) cluster: u64,
    pub(super) member: u64,
    pub(super) key: PublicKey,
    pub(super) challenge: u128,
    /// Of the key in the introduction.
    pub(super) endorsement: Option<Signature>,
    /// The members whose keys it has fetched.
    #[serde(default)]
    pub(super) with_key: Vec<u64>,
    /// What backs the endorsement, oldest first.
    #[serde(default)]
    pub(super) chain: Vec<Link>,
}

/// What has last responded at the listed URL of a member.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fetched {
    Key(PublicKey),
    /// etcd or Quorate 0.6.
    NoKey,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Endorsed {
    key: PublicKey,
    by: u64,
}

/// The part that outlasts a restart.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Stored {
    cluster: u64,
    member: u64,
    secret: SecretKey,
    fetched: BTreeMap<u64, Fetched>,
    endorsed: BTreeMap<u64, Endorsed>,
    /// Of the own key, oldest first.
    endorsements: VecDeque<Endorsement>,
    /// From the greetings of the endorsers, oldest first.
    #[serde(default)]
    chain: VecDeque<Link>,
}

pub(super) struct Trust {
    stored: Stored,
    is_saved: bool,
    key: PublicKey,
    challenge: u128,
    /// The members whose listed URLs did not respond to the last request for their key.
    silent: BTreeSet<u64>,
    /// The keys that have last proved a member. Its open connections keep them alive.
    in_use: BTreeMap<u64, Weak<PublicKey>>,
    /// A member without a key that only the others list, because it has joined while this one was down.
    pub(super) newcomer: Option<MemberId>,
}

impl Trust {
    /// Continues with `stored` if that belongs to this member, and otherwise starts with `secret`.
    #[seeded_bug(ProofBug::KeysNotStored, stored.filter(..) => _.map(|it| Stored { fetched: BTreeMap::new(), ..it }))]
    pub(super) fn new(
        (ClusterId(cluster), MemberId(member)): (ClusterId, MemberId),
        stored: Option<Stored>,
        secret: SecretKey,
        challenge: u128,
    ) -> Trust {
        let own = stored.filter(|stored| (stored.cluster, stored.member) == (cluster, member));
        let is_saved = own.is_some();
        let stored = own.unwrap_or(Stored {
            cluster,
            member,
            secret,
            fetched: BTreeMap::new(),
            endorsed: BTreeMap::new(),
            endorsements: VecDeque::new(),
            chain: VecDeque::new(),
        });
        Trust {
            key: stored.secret.public(),
            stored,
            is_saved,
            challenge,
            silent: BTreeSet::new(),
            in_use: BTreeMap::new(),
            newcomer: None,
        }
    }

    /// Returns the state to store, if it has changed. It no longer has the removed members.
    pub(super) fn take_unsaved(&mut self, roster: Option<&Roster>) -> Option<Stored> {
        if std::mem::replace(&mut self.is_saved, true) {
            return None;
        }
        let stays = |member: &u64| !roster.is_some_and(|it| it.cluster.is_removed(MemberId(*member)));
        self.stored.fetched.retain(|member, _| stays(member));
        self.stored.endorsed.retain(|member, _| stays(member));
        self.silent.retain(stays);
        self.in_use.retain(|member, _| stays(member));
        Some(self.stored.clone())
    }

    pub(super) fn introduction(&self) -> Introduction {
        Introduction {
            cluster: self.stored.cluster,
            member: self.stored.member,
            key: self.key.clone(),
            endorsements: self.stored.endorsements.iter().cloned().collect(),
            chain: self.stored.chain.iter().cloned().collect(),
        }
    }

    /// Returns the response to a request for the key.
    pub(super) fn greeting(&self, to: Option<&Introduction>) -> Greeting {
        let (cluster, member) = (self.stored.cluster, self.stored.member);
        let endorsement = to.filter(|other| self.has_fetched(other)).map(|other| {
            self.stored.secret.sign(&Statement::Endorsement {
                cluster,
                by: member,
                member: other.member,
                key: &other.key,
            })
        });
        let known = self.stored.fetched.keys().copied();
        let own = self
            .stored
            .endorsements
            .iter()
            .map(|it| Link::new(member, &self.key, it));
        let chain = self.stored.chain.iter().cloned().chain(own);
        Greeting {
            chain: endorsement.as_ref().map_or_else(Vec::new, |_| chain.collect()),
            with_key: known.filter(|other| self.fetched_key(*other).is_some()).collect(),
            cluster,
            member,
            key: self.key.clone(),
            challenge: self.challenge,
            endorsement,
        }
    }

    /// Returns whether the key in an introduction is the one from its sender's listed URL.
    pub(super) fn has_fetched(&self, other: &Introduction) -> bool {
        other.cluster == self.stored.cluster && self.fetched_key(other.member) == Some(&other.key)
    }

    /// Returns the proof for the process that has sent a greeting.
    pub(super) fn proof_for(&self, other: &Greeting) -> Signature {
        let statement = self.proof(self.stored.member, other.member, other.challenge);
        self.stored.secret.sign(&statement)
    }

    #[seeded_bug(ProofBug::ChallengeIgnored, Statement::Proof {..} => Statement::Proof { cluster: 0, from, to, challenge: 0 })]
    fn proof(&self, from: u64, to: u64, challenge: u128) -> Statement<'static> {
        let cluster = self.stored.cluster;
        Statement::Proof {
            cluster,
            from,
            to,
            challenge,
        }
    }

    /// Handles the response from a listed URL of a member, or the silence of all of them.
    #[seeded_bug(ProofBug::KeyInUseReplaced, self.is_in_use(member) => false)]
    pub(super) fn on_fetched(&mut self, MemberId(member): MemberId, fetched: Option<Fetched>) {
        let Some(fetched) = fetched else {
            self.silent.insert(member);
            return;
        };
        self.silent.remove(&member);
        if self.is_in_use(member) {
            return;
        }
        self.is_saved &= self.stored.endorsed.remove(&member).is_none();
        self.is_saved &= self.stored.fetched.insert(member, fetched.clone()) == Some(fetched);
    }

    /// Returns whether the fetched key of a member has proved a connection that is still open.
    fn is_in_use(&self, member: u64) -> bool {
        let key = self.in_use.get(&member).and_then(Weak::upgrade);
        key.is_some_and(|key| self.fetched_key(member) == Some(&*key))
    }

    /// Stops keeping the port open for a member, unless it has responded meanwhile. Its next request causes another fetch.
    pub(super) fn forget_no_key(&mut self, member: MemberId) {
        if self.has_no_key(member) && self.silent.contains(&member.0) {
            self.stored.fetched.remove(&member.0);
            self.is_saved = false;
        }
    }

    /// Keeps the endorsement of the own key in a greeting, and what backs it.
    pub(super) fn on_greeting(&mut self, other: &Greeting) {
        let Some(signature) = other.endorsement.clone() else {
            return;
        };
        let endorsement = Endorsement {
            by: other.member,
            signature,
        };
        let is_new = !self.stored.endorsements.contains(&endorsement);
        // Full chains would otherwise push out each other's links with every greeting.
        if is_new || self.stored.chain.len() < CHAIN_MAX {
            self.inherit(&other.chain);
        }
        let kept = &mut self.stored.endorsements;
        if is_new {
            kept.retain(|earlier| earlier.by != endorsement.by);
            kept.drain(..kept.len().saturating_sub(ENDORSEMENTS_MAX - 1));
            kept.push_back(endorsement);
            self.is_saved = false;
        }
    }

    fn inherit(&mut self, chain: &[Link]) {
        let kept = &mut self.stored.chain;
        for link in &chain[chain.len().saturating_sub(CHAIN_MAX)..] {
            let is_useful = link.member != self.stored.member && !kept.contains(link);
            if is_useful && link.key.is_well_formed_with(&link.endorsement.signature) {
                kept.push_back(link.clone());
                self.is_saved = false;
            }
        }
        kept.drain(..kept.len().saturating_sub(CHAIN_MAX));
    }

    /// Returns whether a member has a key, and has not endorsed this one's yet.
    pub(super) fn awaits_endorsement(&self, MemberId(member): MemberId) -> bool {
        self.fetched_key(member).is_some() && self.stored.endorsements.iter().all(|it| it.by != member)
    }

    /// Accepts the key in an introduction if a known member has endorsed it, directly or through the chain.
    #[seeded_bug(ProofBug::EndorsementIgnored, return)]
    #[seeded_bug(ProofBug::ChainIgnored, self.follow_chain(..) => ())]
    pub(super) fn on_introduction(&mut self, other: &Introduction, roster: &Roster) {
        if !self.accept_endorsed(other, roster) {
            self.follow_chain(&other.chain, roster);
            self.accept_endorsed(other, roster);
        }
    }

    #[seeded_bug(ProofBug::EndorsersFormCircle, *key == other.key => false)]
    fn accept_endorsed(&mut self, other: &Introduction, roster: &Roster) -> bool {
        // Another endorser could be one that this member has endorsed itself, and such a circle leads to no known member.
        if self
            .known_keys(MemberId(other.member), roster)
            .any(|key| *key == other.key)
        {
            return true;
        }
        // The newest, because its member is the least likely to be removed soon.
        let newest = other.endorsements.iter().rev().take(ENDORSEMENTS_MAX);
        let mut links = newest.map(|endorsement| Link::new(other.member, &other.key, endorsement));
        let valid = links.find(|link| self.check(link, roster) == Some(true));
        valid.inspect(|link| self.accept(link)).is_some()
    }

    /// Learns the keys of the members that have joined while this one was down.
    fn follow_chain(&mut self, chain: &[Link], roster: &Roster) {
        let mut open = Vec::from_iter(chain.iter().rev().take(CHAIN_MAX));
        // Anyone can send signatures, and each takes time.
        let mut failures = 0;
        while failures < ENDORSEMENTS_MAX {
            open.retain(|link| {
                let member = MemberId(link.member);
                link.member != self.stored.member
                    && !roster.cluster.is_removed(member)
                    && self.known_keys(member, roster).next().is_none()
            });
            let mut links = open.iter().enumerate();
            let Some((index, is_valid)) =
                links.find_map(|(index, link)| Some((index, self.check(link, roster)?)))
            else {
                return;
            };
            let link = open.remove(index);
            match is_valid {
                true => self.accept(link),
                false => failures += 1,
            }
        }
    }

    /// Returns whether a link has the signature of its endorser, or `None` if that is no known member.
    #[seeded_bug(ProofBug::RemovedEndorses, roster.cluster.is_removed(..) => false)]
    #[seeded_bug(ProofBug::EndorsementUnchecked, key.has_signed(..) => true)]
    fn check(&self, link: &Link, roster: &Roster) -> Option<bool> {
        let Endorsement { by, signature } = &link.endorsement;
        if roster.cluster.is_removed(MemberId(*by)) {
            return None;
        }
        let statement = Statement::Endorsement {
            cluster: self.stored.cluster,
            by: *by,
            member: link.member,
            key: &link.key,
        };
        let own = (*by == self.stored.member).then_some(&self.key);
        let mut keys = own
            .into_iter()
            .chain(self.known_keys(MemberId(*by), roster))
            .peekable();
        keys.peek()?;
        Some(keys.any(|key| key.has_signed(&statement, signature)))
    }

    fn accept(&mut self, link: &Link) {
        let (key, by) = (link.key.clone(), link.endorsement.by);
        let endorsed = Endorsed { key, by };
        self.is_saved &= self.stored.endorsed.insert(link.member, endorsed.clone()) == Some(endorsed);
    }

    fn fetched_key(&self, member: u64) -> Option<&PublicKey> {
        match self.stored.fetched.get(&member)? {
            Fetched::Key(key) => Some(key),
            Fetched::NoKey => None,
        }
    }

    pub(super) fn has_no_key(&self, MemberId(member): MemberId) -> bool {
        self.stored.fetched.get(&member) == Some(&Fetched::NoKey)
    }

    /// Returns the keys that prove a member. It need not be listed, because a restart can go back to an earlier list.
    #[seeded_bug(ProofBug::RemovedKeepsAccess, roster.cluster.is_removed(id) => false)]
    fn keys_of(&self, id: MemberId, roster: &Roster) -> impl Iterator<Item = &PublicKey> {
        let is_member = !roster.cluster.is_removed(id);
        self.known_keys(id, roster).filter(move |_| is_member)
    }

    fn known_keys(&self, id: MemberId, roster: &Roster) -> impl Iterator<Item = &PublicKey> {
        let fetched = self.fetched_key(id.0);
        let endorsed = self.stored.endorsed.get(&id.0).filter(|_| {
            // What responds at the listed URL decides, because an endorsement can be of an earlier key.
            (fetched.is_none() || self.silent.contains(&id.0)) && self.leads_to_member(id.0, roster)
        });
        fetched.into_iter().chain(endorsed.map(|endorsed| &endorsed.key))
    }

    /// Returns whether the endorsers of an unlisted member lead to a known one, without passing a removed one.
    #[seeded_bug(ProofBug::RemovedEndorses, roster.cluster.is_removed(..) => false)]
    #[seeded_bug(ProofBug::ChainOutlivesRemoval, self.stored.endorsed.get(..) => _.filter(|_| member == first))]
    fn leads_to_member(&self, first: u64, roster: &Roster) -> bool {
        let mut member = first;
        for _ in 0..=CHAIN_MAX {
            let endorsed = self.stored.endorsed.get(&member);
            match endorsed.filter(|_| roster.listed(MemberId(member)).is_none()) {
                Some(endorsed) if roster.cluster.is_removed(MemberId(endorsed.by)) => return false,
                Some(endorsed) => member = endorsed.by,
                None => return true,
            }
        }
        false
    }

    /// Returns the members that run etcd or Quorate 0.6.
    #[seeded_bug(ProofBug::StaysOpen, roster.listed(*id).is_some() => true)]
    pub(super) fn members_without_key(&self, roster: &Roster) -> Vec<MemberId> {
        let known = self.stored.fetched.keys().copied().map(MemberId);
        known
            .filter(|id| self.has_no_key(*id) && roster.listed(*id).is_some())
            .chain(self.newcomer.filter(|id| roster.lacks(*id)))
            .collect()
    }

    /// Returns whether requests need no proof.
    #[seeded_bug(ProofBug::OpenWithoutQuorum, roster.demand == Demand::Nobody => roster.demand != Demand::Everyone)]
    pub(super) fn is_open(&self, roster: &Roster) -> bool {
        roster.demand == Demand::Nobody || !self.members_without_key(roster).is_empty()
    }

    /// Returns whether this member may stay connected to one that has named its own URLs.
    pub(super) fn knows(&self, id: MemberId, roster: &Roster) -> bool {
        roster.listed(id).is_some() || self.keys_of(id, roster).next().is_some() || self.is_open(roster)
    }

    /// Returns whether a request may pass.
    pub(super) fn accepts(&mut self, claim: &mut Claim, roster: &Roster) -> bool {
        if self.is_open(roster) {
            return true;
        }
        let (Some(member), Some(proof)) = (claim.member, &claim.proof) else {
            return false;
        };
        let statement = self.proof(member.0, self.stored.member, self.challenge);
        let is_signer =
            |key: &&PublicKey| claim.signer.as_deref() == Some(*key) || key.has_signed(&statement, proof);
        let signer = self.keys_of(member, roster).find(is_signer).cloned();
        claim.signer = signer.map(|key| {
            let in_use = self.in_use.entry(member.0).or_default();
            let shared = in_use.upgrade().filter(|it| **it == key);
            let shared = shared.unwrap_or_else(|| Arc::new(key));
            *in_use = Arc::downgrade(&shared);
            shared
        });
        claim.signer.is_some()
    }
}
