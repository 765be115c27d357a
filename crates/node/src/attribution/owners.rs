//! The client that last granted or renewed each lease through this member.
//!
//! Renewals reach the leader without their clients, so a query asks all members and takes the latest request. That costs
//! nothing while nobody asks, and survives an election.

use crate::attribution::bugs::LedgerBug;
use crate::attribution::names::{Party, shorten};
use model::LeaseId;
use model::pb::quorate::attribution::v1 as pb;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use support::fair_table::Shares;
use support::seeded_bugs::seeded_bug;

/// Memory of an entry and its client apart from the names, in trees that are half full.
const ENTRY_BYTES: usize = 224;

/// The sender of a grant, a renewal or a watch.
pub struct LeaseClient {
    user: Box<str>,
    certificate: Box<str>,
    address: Box<str>,
    library: Box<str>,
}

impl LeaseClient {
    /// Creates a client. Names that are unknown are empty.
    pub fn new(user: &str, certificate: &str, address: &str, library: &str) -> Arc<LeaseClient> {
        let [user, certificate, address, library] =
            [user, certificate, address, library].map(|name| shorten(name).into());
        Arc::new(LeaseClient {
            user,
            certificate,
            address,
            library,
        })
    }

    /// Returns the same client, logged in as `user`.
    pub fn with_user(self: Arc<Self>, user: &str) -> Arc<LeaseClient> {
        if *self.user == *user {
            return self;
        }
        LeaseClient::new(user, &self.certificate, &self.address, &self.library)
    }

    /// Returns the name of the user, which is empty if it is unknown.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Describes it as a client of `member`.
    pub fn at(&self, member: u64) -> pb::Owner {
        pb::Owner {
            user: self.user.to_string(),
            certificate: self.certificate.to_string(),
            address: self.address.to_string(),
            library: self.library.to_string(),
            member,
            ..Default::default()
        }
    }

    fn party(&self) -> Party {
        let name = if self.user.is_empty() {
            &self.address
        } else {
            &self.user
        };
        Party::new(name.as_bytes())
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.user.len() + self.certificate.len() + self.address.len() + self.library.len()
    }
}

pub(crate) struct Entry {
    pub(crate) client: Arc<LeaseClient>,
    /// `None` for a grant that is known only from the log.
    pub(crate) time: Option<Duration>,
    pub(crate) renewed: bool,
}

/// When it is full, a party with many leases makes room for those with few. Otherwise new leases stay unknown until others
/// end, because eviction would only cycle through the leases.
pub(crate) struct Owners {
    entries: BTreeMap<LeaseId, Entry>,
    by_party: BTreeSet<(Party, LeaseId)>,
    shares: Shares<Party>,
    has_users: bool,
    free_bytes: usize,
}

impl Owners {
    pub(crate) fn new(bytes_max: usize) -> Owners {
        Owners {
            entries: BTreeMap::new(),
            by_party: BTreeSet::new(),
            shares: Shares::new(bytes_max),
            has_users: false,
            free_bytes: bytes_max,
        }
    }

    /// Replaces the entry of a lease. Nothing would remove the entry of a lease that no longer `exists`.
    #[seeded_bug(LedgerBug::StaleOwnerWhenFull, self.remove(id) => if entry.client.bytes() <= self.free_bytes { _ })]
    pub(crate) fn set(&mut self, id: LeaseId, entry: Entry, exists: impl FnOnce() -> bool) {
        match self.entries.get_mut(&id) {
            Some(old) if Arc::ptr_eq(&old.client, &entry.client) => {
                *old = entry;
                return;
            }
            Some(_) => self.remove(id),
            None => {}
        }
        self.has_users |= !entry.client.user.is_empty();
        let (party, bytes) = (entry.client.party(), entry.client.bytes());
        while bytes > self.free_bytes {
            match self.lease_to_forget(party) {
                Some(other) => self.remove(other),
                None => return,
            }
        }
        if exists() {
            self.free_bytes -= bytes;
            self.shares.add(&party, bytes);
            self.by_party.insert((party, id));
            self.entries.insert(id, entry);
        }
    }

    fn lease_to_forget(&self, newcomer: Party) -> Option<LeaseId> {
        let dominant = self
            .shares
            .dominant()
            .filter(|_| !self.shares.exceeds_share(&newcomer))?;
        let (_, id) = self.by_party.range((*dominant, LeaseId(i64::MIN))..).next()?;
        Some(*id)
    }

    pub(crate) fn remove(&mut self, id: LeaseId) {
        if let Some(Entry { client, .. }) = self.entries.remove(&id) {
            let party = client.party();
            self.free_bytes += client.bytes();
            self.shares.remove(&party, client.bytes());
            self.by_party.remove(&(party, id));
        }
    }

    /// Returns the user of a lease, unless users are not in use. Unknown leases share one, because a flood makes its own unknown.
    pub(crate) fn user_of(&self, id: LeaseId) -> Option<Party> {
        match self.entries.get(&id) {
            Some(Entry { client, .. }) => (!client.user.is_empty()).then(|| client.party()),
            None => self.has_users.then(|| Party::new(b"")),
        }
    }

    pub(crate) fn get(&self, id: LeaseId, member: u64, now: Duration) -> Option<pb::Owner> {
        let Entry {
            client,
            time,
            renewed,
        } = self.entries.get(&id)?;
        Some(pb::Owner {
            renewed: *renewed,
            age_ms: time.map_or(-1, |time| now.saturating_sub(time).as_millis() as i64),
            ..client.at(time.map_or(0, |_| member))
        })
    }
}

/// Adds what another member knows about a lease. Compares ages, because the members' clocks can differ.
pub fn merge_lease(known: &mut pb::LeaseInfo, other: pb::LeaseInfo) {
    known.remaining_ms = known.remaining_ms.max(other.remaining_ms);
    let owners = known.owner.take().into_iter().chain(other.owner);
    known.owner = owners.min_by_key(|owner| (!owner.renewed, owner.age_ms < 0, owner.age_ms));
}
