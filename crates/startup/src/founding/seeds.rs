//! Decides whether a running cluster is the one that the settings of an empty member mean.
//!
//! One wrong URL can lead to any cluster, and names and tokens are often equal in all clusters of a site. Therefore two
//! entries of the settings must fit, unless they have only one for another member.

use crate::founding::Record;
use state_machine::membership::{Cluster, InitialCluster, member_id};
use support::seeded_bugs::seeded_bug;

support::seeded_bugs::declare! {
    /// Bugs that the test of wrong URLs must find.
    pub enum SeedBug {
        /// Any cluster that responds is joined.
        OneUrlSuffices,
        /// A member of another name counts for an entry.
        NameNotCompared,
    }
}

/// The members that the settings list.
#[derive(Clone, Copy, Debug)]
pub struct Seeds<'a> {
    /// Their names and peer URLs.
    pub members: &'a InitialCluster,
    /// The token from which their IDs were computed, if they are the initial members.
    pub token: &'a str,
    /// The name of this member, which may be missing in `members`.
    pub own: &'a str,
    /// Whether the names are those of the members. DNS records have none.
    pub has_names: bool,
}

/// A cluster that has responded.
#[derive(Clone, Copy, Debug)]
pub struct Candidate<'a> {
    /// Its ID and members.
    pub cluster: &'a Cluster,
    /// The URLs of the settings at which it has responded.
    pub urls: &'a [String],
    /// The record of one of its members, which has the former members too.
    pub record: Option<&'a Record>,
}

impl Seeds<'_> {
    /// Returns whether this member may join the cluster.
    #[seeded_bug(SeedBug::OneUrlSuffices, others.members.len().clamp(..) => 1)]
    pub fn confirm(&self, candidate: &Candidate<'_>) -> bool {
        let mut others = self.members.clone();
        others.members.remove(self.own);
        let is_initial = |members: &InitialCluster| {
            members.members.len() > 1
                && Cluster::bootstrap(members, self.token)
                    .is_ok_and(|cluster| cluster.id() == candidate.cluster.id())
        };
        let entries = self.members.members.iter();
        let fitting = entries.filter(|(name, urls)| self.fits(name, urls, candidate));
        let needed = others.members.len().clamp(1, 2);
        is_initial(self.members) || is_initial(&others) || fitting.count() >= needed
    }

    /// Returns whether an entry stands for a present or former member.
    #[seeded_bug(SeedBug::NameNotCompared, member.name == name => true)]
    fn fits(&self, name: &str, urls: &[String], candidate: &Candidate<'_>) -> bool {
        let overlaps = |others: &[String]| others.iter().any(|url| urls.contains(url));
        if let Some(member) = candidate
            .cluster
            .members()
            .find(|member| overlaps(&member.peer_urls))
        {
            let is_named = self.has_names && member.is_started();
            return !is_named || member.name == name;
        }
        let id = member_id(urls, self.token, None);
        overlaps(candidate.urls)
            || candidate
                .record
                .is_some_and(|record| record.directories.contains_key(&id.0))
    }
}
