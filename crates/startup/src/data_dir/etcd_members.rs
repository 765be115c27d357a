//! Derives the members of a stopped etcd, as that etcd would at its next start.
//!
//! No version reads the row `confState` of the database, which a restore leaves as it was in the old cluster.
//!
//! | etcd | voters and learners | names and URLs |
//! | --- | --- | --- |
//! | 3.7 and 3.8 | the database | the database |
//! | 3.6 | the last snapshot, then the log | the database |
//! | 3.5 | the last snapshot, then the log | the v2 store in the last snapshot, then the log |
//!
//! etcd 3.5 never reads the members of its database, so errors there go unnoticed. Up to 3.5.19, it did not record
//! promotions, names or new URLs there. A restore by 3.4 and `--force-new-cluster` can leave members that do not exist.

use crate::bugs::DataDirBug;
use crate::data_dir::log::membership_change;
use crate::divergence::unnamed;
use crate::files::Result;
use crate::files::error::fail;
use model::{LogIndex, MemberId, Request};
use raft_engine::Configuration;
use serde_json::Value as Json;
use state_machine::membership::{Change, Cluster, Member, Version};
use std::collections::{BTreeMap, BTreeSet};
use support::seeded_bugs::seeded_bug;
use wal::Entry;

/// Members, and the IDs that cannot be used again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Membership {
    pub(crate) members: BTreeMap<MemberId, Member>,
    pub(crate) removed: BTreeSet<MemberId>,
}

/// The sources for the members at one index of the log.
pub(crate) struct Sources<'a> {
    /// Members and cluster version in the database.
    pub(crate) database: &'a Cluster,
    /// Raft's configuration in the last snapshot; empty without a snapshot, and `None` if it is unknown.
    pub(crate) configuration: Option<Configuration>,
    /// The v2 store in the last snapshot; empty if it is unknown.
    pub(crate) v2_store: &'a [u8],
    /// The entries after the snapshot that the database includes.
    pub(crate) entries: &'a [Entry],
    /// The member itself.
    pub(crate) own: Option<MemberId>,
}

impl Membership {
    fn of(cluster: &Cluster) -> Membership {
        Membership {
            members: cluster
                .members()
                .map(|member| (member.id, member.clone()))
                .collect(),
            removed: cluster.removed().collect(),
        }
    }

    /// Returns the members of an etcd that starts.
    #[seeded_bug(DataDirBug::MembersFromDatabase, version >= Some(..) => true)]
    pub(crate) fn at_start(sources: &Sources<'_>) -> Result<Membership> {
        let version = sources.database.version();
        match version >= Some(Version::new(3, 7)) {
            true => Ok(Membership::of(sources.database)),
            false => Membership::of_raft(sources),
        }
    }

    /// Returns the members that Raft's snapshot and the entries after it result in.
    pub(crate) fn of_raft(sources: &Sources<'_>) -> Result<Membership> {
        let database = Membership::of(sources.database);
        let Some(configuration) = &sources.configuration else {
            return Ok(database);
        };
        let v2 = parse_v2_store(sources.v2_store);
        let uses_v2 = sources.database.version() < Some(Version::new(3, 6));
        let mut result = Membership::default();
        for id in configuration.members().into_iter().map(MemberId) {
            let known = v2.members.get(&id).or(database.members.get(&id));
            let mut member = known.cloned().unwrap_or_else(|| unnamed(id.0, Vec::new()));
            member.is_learner = !configuration.is_voter(id.0);
            result.members.insert(id, member);
        }
        for entry in sources.entries {
            match membership_change(entry)? {
                Some(change) => result.replay(change, &database, sources.own),
                None if uses_v2 => result.replay_attributes(entry),
                None => {}
            }
        }
        for member in result.members.values_mut() {
            if let Some(stored) = database.members.get(&member.id).filter(|_| !uses_v2) {
                *member = Member {
                    is_learner: member.is_learner,
                    ..stored.clone()
                };
            }
            if member.peer_urls.is_empty() {
                fail!(
                    "raft has member {}, but neither the database nor the snapshot has its address",
                    member.id
                );
            }
        }
        let removed = v2.removed.union(&database.removed);
        result
            .removed
            .extend(removed.filter(|id| !result.members.contains_key(id)));
        Ok(result)
    }

    /// Applies a change, unless etcd has rejected it.
    fn replay(&mut self, change: Change, database: &Membership, own: Option<MemberId>) {
        let id = change.member();
        match change {
            Change::Add(member) => {
                // The outcome depended on a flag, the limit of learners. The database has every accepted addition,
                // except that by which `--force-new-cluster` adds the member itself.
                let was_accepted =
                    database.members.contains_key(&id) || database.removed.contains(&id) || own == Some(id);
                if was_accepted && !self.removed.contains(&id) {
                    self.members.entry(id).or_insert(member);
                }
            }
            Change::Promote(_) => {
                self.members
                    .entry(id)
                    .and_modify(|member| member.is_learner = false);
            }
            Change::Remove(_) => {
                if self.members.remove(&id).is_some() {
                    self.removed.insert(id);
                }
            }
            Change::Update(_, urls) | Change::AddPending(Member { peer_urls: urls, .. }) => {
                let mut others = self.members.values().filter(|member| member.id != id);
                if !others.any(|member| member.peer_urls.iter().any(|url| urls.contains(url))) {
                    self.members
                        .entry(id)
                        .and_modify(|member| member.peer_urls = urls);
                }
            }
        }
    }

    /// Applies an entry if a member publishes its name and client URLs with it.
    fn replay_attributes(&mut self, entry: &Entry) {
        // The entry is applied already, so one that this version does not know is harmless.
        let Ok(Some(command)) = state_machine::decode_entry(LogIndex(entry.index), entry.data.clone()) else {
            return;
        };
        if let Request::ClusterMemberAttrSet(request) = command.request
            && let Some(member) = self.members.get_mut(&MemberId(request.member_id))
        {
            let attributes = request.member_attributes.unwrap_or_default();
            (member.name, member.client_urls) = (attributes.name, attributes.client_urls);
        }
    }

    /// Returns the IDs of the members that `database` has in another role, or that only one of both has.
    pub(crate) fn differences(&self, database: &Cluster) -> Vec<MemberId> {
        let role = |member: &Member| (member.id, member.is_learner);
        let ours: BTreeSet<_> = self.members.values().map(role).collect();
        let theirs: BTreeSet<_> = database.members().map(role).collect();
        let ids: BTreeSet<_> = ours.symmetric_difference(&theirs).map(|(id, _)| *id).collect();
        ids.into_iter().collect()
    }
}

/// Returns the members in etcd's v2 store: a tree of nodes in JSON, whose values are JSON again.
fn parse_v2_store(json: &[u8]) -> Membership {
    let store: Json = serde_json::from_slice(json).unwrap_or_default();
    let children = |name: &str| {
        let children = store["Root"]["Children"]["0"]["Children"][name]["Children"].as_object();
        let children = children.into_iter().flatten();
        children.filter_map(|(id, node)| Some((MemberId(u64::from_str_radix(id, 16).ok()?), node)))
    };
    let member = |(id, node): (MemberId, &Json)| {
        let mut fields = serde_json::Map::from_iter([("id".to_owned(), id.0.into())]);
        for part in ["raftAttributes", "attributes"] {
            if let Some(text) = node["Children"][part]["Value"].as_str() {
                fields.append(&mut serde_json::from_str(text).ok()?);
            }
        }
        Some((id, serde_json::from_value(fields.into()).ok()?))
    };
    Membership {
        members: children("members").filter_map(member).collect(),
        removed: children("removed_members").map(|(id, _)| id).collect(),
    }
}
