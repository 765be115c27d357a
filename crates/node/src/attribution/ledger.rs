//! What a member remembers of the commands that it has applied, and of the lease requests that it has served.

use crate::attribution::authors::{Authors, SavedAuthor};
use crate::attribution::bugs::LedgerBug;
use crate::attribution::claims::{Claim, Claims, lock_name};
use crate::attribution::leased_version::LeasedVersion;
use crate::attribution::names::{KEY_BYTES_MAX, Party};
use crate::attribution::origins::Origins;
use crate::attribution::owners::{Entry, LeaseClient, Owners};
use model::pb::quorate::attribution::v1 as pb;
use model::pb::quorate::attribution::v1::leased_key::Origin;
use model::pb::quorate::attribution::v1::leased_key_event::Kind;
use model::{Command, KeyRange, LeaseId, Request, Revision};
use mvcc::{KeyChange, RevisionChanges};
use std::sync::Arc;
use std::time::Duration;
use support::fair_table::FairQueue;
use support::seeded_bugs::seeded_bug;

const VALUE_BYTES_MAX: usize = 256;

/// Limits of a [`Ledger`].
#[derive(Clone, Copy)]
pub struct Limits {
    /// Users whose revisions are remembered.
    pub users: usize,
    /// Runs of consecutive revisions by one user.
    pub runs: usize,
    /// Memory for the owners of leases.
    pub owner_bytes: usize,
    /// Memory for the claims of locks, and again for the origins of keys.
    pub claim_bytes: usize,
    /// Arrivals and departures of leased keys.
    pub events: usize,
}

impl Limits {
    /// Returns the limits for a process with this much memory. They add up to about 11 MiB of 256, and 44 MiB at most.
    pub fn for_memory(bytes: u64) -> Limits {
        let share = (bytes / 64).clamp(2 << 20, 16 << 20) as usize;
        Limits {
            users: share / 1024,
            runs: share / 64,
            owner_bytes: share,
            claim_bytes: share / 4,
            events: 2048,
        }
    }
}

/// An arrival or departure.
struct Event {
    kind: Kind,
    lease: i64,
    revision: i64,
    key_len: usize,
    key_and_value: Vec<u8>,
}

/// Authors of revisions, owners of leases, holders of locks, and the latest arrivals and departures of leased keys.
pub struct Ledger {
    limits: Limits,
    authors: Authors,
    owners: Owners,
    claims: Claims,
    origins: Origins,
    events: FairQueue<Party, Event>,
    /// Revisions since the last commit in which a lease has ended, in order, with the user of that lease.
    revocations: Vec<(i64, Option<Party>)>,
}

impl Ledger {
    /// Creates an empty ledger.
    pub fn new(limits: Limits) -> Ledger {
        Ledger {
            limits,
            authors: Authors::new(limits.users, limits.runs),
            owners: Owners::new(limits.owner_bytes),
            claims: Claims::new(limits.claim_bytes),
            origins: Origins::new(limits.claim_bytes),
            events: FairQueue::new(limits.events),
            revocations: Vec::new(),
        }
    }

    /// Records a command that has succeeded, with the revision that it created, if any.
    #[seeded_bug(LedgerBug::OwnerOutlivesLease, self.owners.remove(..) => ())]
    pub fn applied(&mut self, command: &Command, revision: Option<Revision>) {
        let mut user = Some(command.username.as_str());
        match &command.request {
            Request::LeaseGrant(grant) if !command.username.is_empty() => {
                let client = LeaseClient::new(&command.username, "", "", "");
                self.owners.set(
                    LeaseId(grant.id),
                    Entry {
                        client,
                        time: None,
                        renewed: false,
                    },
                    || true,
                );
            }
            Request::LeaseRevoke(revoke) => {
                let owner = self.owners.user_of(LeaseId(revoke.id));
                self.owners.remove(LeaseId(revoke.id));
                self.revocations
                    .extend(revision.map(|revision| (revision.0, owner)));
                // Leaders revoke expired leases in the name of root.
                user = None;
            }
            Request::Txn(txn) => {
                if let Some(revision) = revision {
                    self.origins.applied(txn, revision.0);
                }
            }
            _ => {}
        }
        if let Some(revision) = revision {
            self.authors.record(revision.0, user);
        }
    }

    /// Records the changes of the commands since the last call. Can be skipped if no key has gained or lost a lease.
    pub fn committed(&mut self, revisions: &[Arc<RevisionChanges>]) {
        for revision in revisions {
            for change in &revision.changes {
                self.changed(revision.revision.0, change);
            }
        }
        self.revocations.clear();
        self.origins.committed();
    }

    /// Notes a revision whose changes were too large to be passed to [`Ledger::committed`].
    #[seeded_bug(LedgerBug::LargeRevisionIgnored, return)]
    pub fn missed_revision(&mut self, may_change: impl Fn(&KeyRange) -> bool) {
        self.claims.forget(&may_change);
        self.origins.forget(may_change);
    }

    /// Forgets the present, which a snapshot has replaced. Authors and events remain true.
    #[seeded_bug(LedgerBug::KeptAfterSnapshot, return)]
    pub fn snapshot_installed(&mut self) {
        self.owners = Owners::new(self.limits.owner_bytes);
        self.claims = Claims::new(self.limits.claim_bytes);
        self.origins = Origins::new(self.limits.claim_bytes);
    }

    /// Records a grant or renewal that this member has served, if the lease still `exists`.
    pub fn served(
        &mut self,
        id: LeaseId,
        client: Arc<LeaseClient>,
        renewed: bool,
        now: Duration,
        exists: impl FnOnce() -> bool,
    ) {
        self.owners.set(
            id,
            Entry {
                client,
                time: Some(now),
                renewed,
            },
            exists,
        );
    }

    /// Returns the owner of a lease, as far as this member knows it.
    pub fn owner(&self, id: LeaseId, member: u64, now: Duration) -> Option<pb::Owner> {
        self.owners.get(id, member, now)
    }

    /// Returns the author of a revision, without a time.
    pub fn author(&self, revision: i64) -> pb::Author {
        let (kind, user) = match self.authors.find(revision) {
            None => (pb::author::Kind::Unknown, ""),
            Some(None) => (pb::author::Kind::LeaseEnded, ""),
            Some(Some(user)) => (pb::author::Kind::Write, user),
        };
        pb::Author {
            revision,
            kind: kind as i32,
            user: user.to_owned(),
            ..Default::default()
        }
    }

    /// Returns the authors, to be kept over a restart.
    pub fn save_authors(&self) -> Vec<SavedAuthor> {
        self.authors.save()
    }

    /// Adds an author that was saved in the same history.
    pub fn restore_author(&mut self, author: SavedAuthor) {
        self.authors.restore(author);
    }

    /// Returns the revision at which the first claim of a lock became the first.
    pub fn held_since(&self, key: &[u8], create_revision: i64, lease: i64) -> Option<i64> {
        self.claims.held_since(&claim(key, create_revision, lease)?)
    }

    /// Returns how a key `NAME/LEASE` with a value was created.
    pub fn origin(&self, key: &[u8]) -> Origin {
        self.origins.get(key)
    }

    /// Returns the latest arrivals and departures of the wanted keys, newest first, without users and times.
    pub fn events(&self, max: usize, wants: impl Fn(&[u8]) -> bool) -> Vec<pb::LeasedKeyEvent> {
        let events = self.events.iter().rev().filter_map(|(_, event)| {
            let (key, value) = event.key_and_value.split_at(event.key_len);
            wants(key).then(|| pb::LeasedKeyEvent {
                kind: event.kind as i32,
                key: key.to_vec().into(),
                value: value.to_vec().into(),
                lease: event.lease,
                revision: event.revision,
                ..Default::default()
            })
        });
        events.take(max).collect()
    }

    fn changed(&mut self, revision: i64, change: &KeyChange) {
        let old = LeasedVersion::parse(&change.prev_kv);
        let new = LeasedVersion::parse(&change.kv);
        if old.as_ref().map(|kv| kv.lease) == new.as_ref().map(|kv| kv.lease) {
            return;
        }
        if let Some(old) = &old {
            let claim = claim(old.key, old.create, old.lease);
            let mut is_queued = false;
            if let Some(claim) = &claim {
                self.claims.leave(claim, revision);
                is_queued = self.origins.leave(old.key) == Origin::Campaign || old.value.is_empty();
            }
            let kind = match change.kind {
                model::EventKind::Put => Kind::Detached,
                _ if self.revocation(revision).is_some() => Kind::LeaseEnded,
                _ => Kind::Deleted,
            };
            if new.is_none() && !is_queued {
                self.add_event(kind, revision, old);
            }
        }
        if let Some(new) = &new {
            let claim = claim(new.key, new.create, new.lease);
            let is_queued = claim.is_some()
                && (new.value.is_empty() || self.origins.arrive(new.key, revision) == Origin::Campaign);
            // A busy lock would push out all other events.
            if !is_queued {
                self.add_event(Kind::Arrived, revision, new);
            }
            if let Some(claim) = claim.filter(|_| new.create == revision) {
                self.claims.join(claim);
            }
        }
    }

    fn revocation(&self, revision: i64) -> Option<&(i64, Option<Party>)> {
        let position = self
            .revocations
            .binary_search_by_key(&revision, |(revision, _)| *revision);
        self.revocations.get(position.ok()?)
    }

    fn add_event(&mut self, kind: Kind, revision: i64, kv: &LeasedVersion<'_>) {
        if kv.key.len() > KEY_BYTES_MAX {
            return;
        }
        let user = match self.revocation(revision) {
            Some((_, user)) => *user,
            None => self.owners.user_of(LeaseId(kv.lease)),
        };
        // Without a user, the parent of the key tells services apart.
        let parent = || Party::new(&kv.key[..kv.key.iter().rposition(|byte| *byte == b'/').unwrap_or(0)]);
        self.events.push(
            user.unwrap_or_else(parent),
            Event {
                kind,
                lease: kv.lease,
                revision,
                key_len: kv.key.len(),
                key_and_value: [kv.key, &kv.value[..kv.value.len().min(VALUE_BYTES_MAX)]].concat(),
            },
        );
    }
}

fn claim(key: &[u8], create_revision: i64, lease: i64) -> Option<Claim> {
    Some((lock_name(key, lease)?.into(), create_revision, lease))
}
