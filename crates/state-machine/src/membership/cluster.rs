//! Replicated state of the cluster membership.

use crate::membership::id::cluster_id;
use crate::membership::pending::PendingVoters;
use crate::membership::rows::{self, Stored};
use crate::membership::{Change, Downgrade, Error, InitialCluster, Member, Row, SiteChange, Version};
use bytes::Bytes;
use model::pb::membershippb;
use model::{ClusterId, MemberId, Rejection};
use std::collections::{BTreeMap, BTreeSet};

/// Members, removed ids, cluster version and downgrade state: the same on every member at the same applied index.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Cluster {
    id: ClusterId,
    members: BTreeMap<MemberId, Member>,
    pending: PendingVoters,
    removed: BTreeSet<MemberId>,
    /// The members that a site change has named. They stay after a removal, which earlier versions may apply too.
    site_members: BTreeSet<MemberId>,
    version: Option<Version>,
    downgrade: Downgrade,
}

impl Cluster {
    /// Creates a cluster without members, for a member that learns them from the log or a snapshot.
    pub fn new(id: ClusterId) -> Cluster {
        Cluster {
            id,
            members: BTreeMap::new(),
            pending: PendingVoters::default(),
            removed: BTreeSet::new(),
            site_members: BTreeSet::new(),
            version: None,
            downgrade: Downgrade::Off,
        }
    }

    /// Creates the initial cluster. Ids are computed from the URLs and `--initial-cluster-token`.
    pub fn bootstrap(initial: &InitialCluster, token: &str) -> Result<Cluster, Error> {
        let mut cluster = Cluster::new(ClusterId(0));
        for (name, urls) in &initial.members {
            let member = Member::new(name, urls, token, None, false)?;
            // raft uses 0 for "no member".
            if member.id.0 == 0 {
                return Err(Error::BadInitialCluster(format!(
                    "member {name} would have the id 0"
                )));
            }
            if let Some(same) = cluster.members.insert(member.id, member) {
                return Err(Error::SameId(same.id.0));
            }
        }
        cluster.id = cluster_id(cluster.members.keys().copied());
        Ok(cluster)
    }

    /// Creates a cluster from the member list of a running cluster.
    pub fn from_members(id: ClusterId, members: Vec<Member>) -> Cluster {
        Cluster {
            members: members.into_iter().map(|member| (member.id, member)).collect(),
            ..Cluster::new(id)
        }
    }

    /// Adds the IDs of removed members, for the rows of a new store.
    pub fn with_removed(mut self, removed: impl IntoIterator<Item = MemberId>) -> Cluster {
        self.removed.extend(removed);
        self
    }

    /// Like [`Cluster::load`], for the rows and the cluster version in a database of etcd. After a restore by etcd 3.4, a
    /// member there can have the ID of one that the old cluster had removed.
    pub fn load_from_etcd(
        mut members: Vec<(Bytes, Bytes)>,
        version: Option<Bytes>,
    ) -> Result<Cluster, Error> {
        let mut outdated = Vec::new();
        for (key, value) in &members {
            if let Stored::Member(member) = rows::decode(key, value)? {
                outdated.push(rows::removed(member.id).key);
            }
        }
        members.retain(|(key, _)| !outdated.contains(key));
        let version = version.map(|version| (Bytes::from_static(rows::VERSION), version));
        Cluster::load(ClusterId(0), members, version)
    }

    /// Loads the cluster from the rows (key, value) of the members column family, and those of the meta column family
    /// whose key begins with [`Cluster::META_PREFIX`]. Ignores other rows.
    pub fn load(
        id: ClusterId,
        members: impl IntoIterator<Item = (Bytes, Bytes)>,
        meta: impl IntoIterator<Item = (Bytes, Bytes)>,
    ) -> Result<Cluster, Error> {
        let mut cluster = Cluster::new(id);
        for (key, value) in members {
            match rows::decode(&key, &value)? {
                Stored::Member(member) => {
                    cluster.members.insert(member.id, member);
                }
                Stored::Removed(id) => {
                    cluster.removed.insert(id);
                }
            }
        }
        if let Some(id) = cluster.members.keys().find(|id| cluster.removed.contains(*id)) {
            return Err(Error::CorruptRow(format!(
                "member {id} is both present and removed"
            )));
        }
        for (key, value) in meta {
            match &key[..] {
                rows::VERSION => cluster.version = Some(rows::decode_version(&value)?),
                rows::DOWNGRADE => cluster.downgrade = rows::decode_downgrade(&value)?,
                key => {
                    cluster.site_members.extend(rows::decode_site_member(key));
                    let voter = rows::decode_pending_voter(key, &value)?;
                    // An earlier version leaves the row when it applies the addition.
                    let is_pending =
                        |voter: &Member| cluster.check(&Change::Add(voter.clone()), None).is_ok();
                    let voter = voter.filter(is_pending);
                    cluster.pending.0.extend(voter.map(|voter| (voter.id, voter)));
                }
            }
        }
        Ok(cluster)
    }

    /// Prefix of the keys in the meta column family.
    pub const META_PREFIX: &[u8] = b"cluster/";

    /// Returns all rows, for a new store.
    pub fn rows(&self) -> Vec<Row> {
        let members = self.members.values().map(rows::member);
        let removed = self.removed.iter().copied().map(rows::removed);
        let version = self.version.map(rows::version);
        let downgrade = (self.downgrade != Downgrade::Off).then(|| rows::downgrade(self.downgrade));
        let sites = self.site_members.iter().copied().map(rows::site_member);
        members
            .chain(removed)
            .chain(version)
            .chain(downgrade)
            .chain(sites)
            .chain(self.pending_voters().map(rows::pending_voter))
            .collect()
    }

    /// Returns the cluster id.
    pub fn id(&self) -> ClusterId {
        self.id
    }

    /// Returns all members, ordered by id.
    pub fn members(&self) -> impl ExactSizeIterator<Item = &Member> {
        self.members.values()
    }

    /// Returns the voters that do not count until their first contact, ordered by id. They are not members yet.
    pub fn pending_voters(&self) -> impl Iterator<Item = &Member> {
        self.pending.0.values()
    }

    /// Returns the members and the pending voters, ordered by id: the list for clients and for members that join.
    pub fn listed(&self) -> impl Iterator<Item = &Member> {
        let mut listed = Vec::from_iter(self.members().chain(self.pending_voters()));
        listed.sort_unstable_by_key(|member| member.id);
        listed.into_iter()
    }

    /// Returns the voting members, ordered by id.
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| !member.is_learner)
    }

    /// Returns the learners, ordered by id.
    pub fn learners(&self) -> impl Iterator<Item = &Member> {
        self.members.values().filter(|member| member.is_learner)
    }

    /// Returns a member.
    pub fn member(&self, id: MemberId) -> Option<&Member> {
        self.members.get(&id)
    }

    /// Returns the member with a name, for the initial members of a cluster.
    pub fn member_by_name(&self, name: &str) -> Option<&Member> {
        self.members.values().find(|member| member.name == name)
    }

    /// Returns whether the id was removed. A removed id is never used again.
    pub fn is_removed(&self, id: MemberId) -> bool {
        self.removed.contains(&id)
    }

    /// Returns the removed ids, in order.
    pub fn removed(&self) -> impl Iterator<Item = MemberId> + '_ {
        self.removed.iter().copied()
    }

    /// Returns whether a site change has named a member. As a learner, it is then a replica, whatever its settings are.
    pub fn is_site_member(&self, id: MemberId) -> bool {
        self.site_members.contains(&id)
    }

    /// Returns whether the log has had a site change.
    pub fn has_site_changes(&self) -> bool {
        !self.site_members.is_empty()
    }

    /// Returns the cluster version; `None` while undecided.
    pub fn version(&self) -> Option<Version> {
        self.version
    }

    /// Returns the downgrade state.
    pub fn downgrade(&self) -> Downgrade {
        self.downgrade
    }

    /// Checks whether a change is currently valid. Called before the proposal, so that it fails early, and again by
    /// [`Cluster::apply`]. `learners_max` is the maximum number of learners, `None` for no limit.
    ///
    /// A temporary loss of the quorum is checked separately ([`Cluster::may_add`] and similar). The last voter can
    /// never be removed.
    pub fn check(&self, change: &Change, learners_max: Option<usize>) -> Result<(), Rejection> {
        let id = change.member();
        if self.removed.contains(&id) {
            return Err(Rejection::MemberNotFound);
        }
        let existing = self.members.get(&id);
        match (change, existing) {
            (_, None) if id.0 != 0 && self.pending.is_subject_of(change) => {
                self.check_urls_free(id, change.peer_urls().unwrap_or_default())
            }
            (Change::Add(_), Some(_)) => Err(Rejection::MemberExists),
            // raft uses 0 for "no member".
            (Change::Add(_), None) if id.0 == 0 => Err(Rejection::MemberExists),
            (Change::Add(member), None) => {
                self.check_urls_free(id, &member.peer_urls)?;
                let full = learners_max.is_some_and(|max| self.learners().count() >= max);
                if member.is_learner && full {
                    Err(Rejection::TooManyLearners)
                } else {
                    Ok(())
                }
            }
            (_, None) => Err(Rejection::MemberNotFound),
            (Change::Promote(_), Some(member)) if !member.is_learner => Err(Rejection::MemberNotLearner),
            (Change::Promote(_), Some(_)) => Ok(()),
            (Change::Remove(_), Some(member)) if !member.is_learner && self.voters().count() == 1 => {
                Err(Rejection::MemberNotEnoughStarted)
            }
            (Change::Remove(_), Some(_)) => Ok(()),
            (Change::Update(_, urls) | Change::AddPending(Member { peer_urls: urls, .. }), Some(_)) => {
                self.check_urls_free(id, urls)
            }
        }
    }

    fn check_urls_free(&self, id: MemberId, urls: &[String]) -> Result<(), Rejection> {
        let mut others = self.members.values().filter(|member| member.id != id);
        match others.any(|member| member.has_any_url(urls)) {
            true => Err(Rejection::PeerUrlExists),
            false => Ok(()),
        }
    }

    /// Applies or rejects a committed change, with the same result on every member. If it is rejected, raft must be
    /// told that nothing changed.
    ///
    /// `learners_max` must be equal on all members: otherwise their configurations would diverge.
    pub fn apply(&mut self, change: &Change, learners_max: Option<usize>) -> Result<Vec<Row>, Rejection> {
        self.check(change, learners_max)?;
        let id = change.member();
        if !self.members.contains_key(&id) && self.pending.is_subject_of(change) {
            return Ok(self.pending.apply(change));
        }
        let changed = match change {
            Change::Add(member) => self.members.entry(id).or_insert_with(|| member.clone()),
            Change::Remove(_) => {
                self.members.remove(&id);
                self.removed.insert(id);
                return Ok(vec![rows::no_member(id), rows::removed(id)]);
            }
            Change::Promote(_) => {
                let member = self.members.get_mut(&id).ok_or(Rejection::MemberNotFound)?;
                member.is_learner = false;
                member
            }
            Change::Update(_, urls) | Change::AddPending(Member { peer_urls: urls, .. }) => {
                let member = self.members.get_mut(&id).ok_or(Rejection::MemberNotFound)?;
                member.peer_urls.clone_from(urls);
                member
            }
        };
        let mut rows = vec![rows::member(changed)];
        rows.extend(self.pending.give_way_to(changed));
        Ok(rows)
    }

    /// Like [`Cluster::apply`], for a site change. The limit for learners does not apply, because no member is added.
    pub(crate) fn apply_site_change(&mut self, change: SiteChange) -> Result<Vec<Row>, Rejection> {
        let (id, voters) = (change.step().1, self.voters().count());
        let member = self.members.get_mut(&id).ok_or(Rejection::MemberNotFound)?;
        match change {
            SiteChange::Demote(_) if !member.is_learner && voters == 1 => {
                return Err(Rejection::MemberNotEnoughStarted);
            }
            SiteChange::Demote(_) => member.is_learner = true,
            SiteChange::RaiseRevision(..) => {}
        }
        self.site_members.insert(id);
        Ok(vec![rows::member(member), rows::site_member(id)])
    }

    /// Applies the name and client URLs that a member published. Ignores unknown and removed members.
    pub fn apply_attributes(&mut self, request: &membershippb::ClusterMemberAttrSetRequest) -> Vec<Row> {
        let attributes = request.member_attributes.clone().unwrap_or_default();
        let Some(member) = self.members.get_mut(&MemberId(request.member_id)) else {
            return Vec::new();
        };
        member.name = attributes.name;
        member.client_urls = attributes.client_urls;
        vec![rows::member(member)]
    }

    /// Sets the cluster version, also to a lower one: the leader decides, see [`crate::membership::decide_cluster_version`]. Ignores
    /// an invalid version.
    pub fn apply_version(&mut self, request: &membershippb::ClusterVersionSetRequest) -> Vec<Row> {
        let Ok(version) = request.ver.parse::<Version>() else {
            return Vec::new();
        };
        self.version = Some(version);
        vec![rows::version(version)]
    }

    /// Starts or ends a downgrade. Ignores an invalid target.
    pub fn apply_downgrade(&mut self, request: &membershippb::DowngradeInfoSetRequest) -> Vec<Row> {
        self.downgrade = match request.ver.parse::<Version>() {
            _ if !request.enabled => Downgrade::Off,
            Ok(target) => Downgrade::To(target.cluster()),
            Err(_) => return Vec::new(),
        };
        vec![rows::downgrade(self.downgrade)]
    }
}
