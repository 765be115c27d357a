//! The latest profiles of other processes, and the other histories among them, without I/O.

use super::absences::{Absences, Finding};
use super::profile::{Profile, overlap};
use super::promotion;
use super::witness::{RoundTrip, examine};
use crate::startup_state::CALLERS_MAX;
use crate::{AuthorityBug, StartBug};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;

/// Time after which a profile is forgotten.
const PROFILE_LIFETIME: Duration = Duration::from_secs(5);

/// The processes that have responded or called.
#[derive(Default)]
pub(crate) struct Contacts {
    /// By the URL that they came from.
    responses: BTreeMap<String, Contact>,
    /// By the IDs of cluster, member and data directory.
    callers: BTreeMap<[u64; 3], Contact>,
}

struct Contact {
    at: Duration,
    times: RoundTrip,
    profile: Profile,
}

/// A member of another history that shares an address with this one.
pub(crate) struct Rival<'a> {
    url: &'a String,
    pub(crate) profile: &'a Profile,
    /// Whether a member has served clients there. Otherwise only `member add` has named the address.
    shares_clients: bool,
}

/// The report of a member about other histories.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Problem {
    /// Peer URLs of their members.
    pub(crate) urls: BTreeSet<String>,
    /// Whether clients can write to one of them and to this one.
    pub(crate) is_split_brain: bool,
}

impl Contacts {
    pub(crate) fn on_response(&mut self, url: String, profile: Profile, times: RoundTrip, at: Duration) {
        self.responses.insert(url, Contact { at, times, profile });
    }

    pub(crate) fn on_call(&mut self, profile: Profile, at: Duration) {
        let record = profile.record();
        let ids = [record.cluster, record.member, record.directory];
        if self.callers.len() < CALLERS_MAX || self.callers.contains_key(&ids) {
            self.callers.insert(
                ids,
                Contact {
                    at,
                    times: RoundTrip::default(),
                    profile,
                },
            );
        }
    }

    /// Forgets the responses from these URLs.
    pub(crate) fn forget(&mut self, urls: &[String]) {
        self.responses.retain(|url, _| !urls.contains(url));
    }

    pub(crate) fn expire(&mut self, now: Duration) {
        self.responses
            .retain(|_, contact| now < contact.at + PROFILE_LIFETIME);
        self.callers
            .retain(|_, contact| now < contact.at + PROFILE_LIFETIME);
    }

    pub(crate) fn responses(&self) -> impl Iterator<Item = (&String, &Profile)> {
        self.responses
            .iter()
            .map(|(url, contact)| (url, &contact.profile))
    }

    pub(crate) fn callers(&self) -> impl Iterator<Item = &Profile> {
        self.callers.values().map(|contact| &contact.profile)
    }

    /// Returns the findings about the processes that have responded, by their numbers.
    pub(crate) fn findings(&self, own: &Profile, absences: &Absences) -> BTreeMap<u64, Finding> {
        let responses = self.responses.iter();
        responses
            .filter_map(|(url, contact)| examine(absences, own, url, &contact.profile, contact.times))
            .collect()
    }

    #[seeded_bug(AuthorityBug::CallerNotReported, profile.finding(own) => return None)]
    pub(crate) fn rivals<'a>(&'a self, own: &'a Profile) -> impl Iterator<Item = Rival<'a>> {
        let responders = self.responses().filter_map(|(url, profile)| {
            let shares_clients = shares_address(own, profile, std::slice::from_ref(url))?;
            Some(Rival {
                url,
                profile,
                shares_clients,
            })
        });
        let callers = self.callers().filter_map(|profile| {
            // The caller may spell this address differently, or have got it from an operator's choice.
            let has_found = profile.finding(own).is_some() || profile.round_against(own) > 0;
            let shares_clients =
                shares_address(profile, own, own.advertised()).or(has_found.then_some(true))?;
            let url = profile
                .advertised()
                .first()
                .or(profile.own_entry().and_then(|entry| entry.peer_urls.first()))?;
            Some(Rival {
                url,
                profile,
                shares_clients,
            })
        });
        // A test copy may have kept the URLs of its original.
        let responders = responders.filter(|rival| {
            own.place_of(rival.url, rival.profile).is_some() || !rival.profile.refutes_address_of(own)
        });
        let all = responders.chain(callers.filter(|rival| !own.refutes_address_of(rival.profile)));
        all.filter(|rival| own.is_foreign_to(rival.profile) && !promotion::awaits(own, rival.profile))
    }

    pub(crate) fn has_rival_at(&self, own: &Profile, urls: &[String]) -> bool {
        self.rivals(own).any(|rival| urls.contains(rival.url))
    }

    pub(crate) fn problem(&self, own: &Profile) -> Problem {
        let serves = |member: &Profile| member.has_leader() && member.has_served();
        Problem {
            urls: self.rivals(own).map(|rival| rival.url.clone()).collect(),
            is_split_brain: serves(own)
                && self
                    .rivals(own)
                    .any(|rival| rival.shares_clients && serves(rival.profile)),
        }
    }
}

/// Returns whether the clients of `lister` may use `urls`, where `other` runs. `None` if that address is not one of its own.
#[seeded_bug(StartBug::SiblingsContinue, was_listed && is_same_cluster => false)]
fn shares_address(lister: &Profile, other: &Profile, urls: &[String]) -> Option<bool> {
    // A machine that a force has removed is free for any other cluster.
    let was_listed = lister
        .former()
        .iter()
        .any(|member| overlap(&member.peer_urls, urls));
    let has_left = other.has_removed(lister.record().member) && lister.was_forced_from(other);
    let is_same_cluster = lister.record().cluster == other.record().cluster && !has_left;
    // A restore gives the machines of a cluster new IDs, and they keep their clients.
    let is_restored = lister.awaits_founder_at(urls)
        && lister
            .descent()
            .is_some_and(|descent| descent.restored_from.contains(&other.record().member));
    match lister.peers().find(|member| overlap(&member.peer_urls, urls)) {
        _ if was_listed && is_same_cluster => Some(true),
        _ if is_restored => Some(true),
        listed => Some(!listed?.client_urls.is_empty() || listed?.id.0 == other.record().member),
    }
}
