//! Keys that are attached to a lease, such as the instances of a service.

use crate::cursor::{self, Cursor};
use crate::error::{QueryError, Result};
use crate::execution::budget::{Budget, CHECK_STEPS, Held, Host};
use crate::execution::query::{Query, limit};
use crate::execution::reader::Reader;
use crate::execution::source::{Leases, VersionVisitor};
use crate::ranges::{self, with_prefix};
use bytes::Bytes;
use model::KeyRange;
use model::pb::quorate::attribution::v1::{LeaseInfo, LeasedKey, LeasedKeysRequest, LeasedKeysResponse};
use mvcc::Kv;
use std::collections::BTreeSet;
use std::ops::ControlFlow;

/// Bytes of a value that are returned.
const VALUE_BYTES: usize = 1024;
/// Scanning is preferred if more than one in this many keys is leased. With etcd, each lookup is a round trip.
const LOOKUP_COST: usize = 64;
/// Keys of one lease that are visited. Applying entries waits meanwhile, and a lease can have millions.
const LEASE_KEYS_MAX: usize = 1000;
/// Leases whose keys are requested together.
const LEASES_AT_ONCE: usize = 16;
/// Memory for the keys that are found through leases, for each of them besides its bytes, and for a listed lease.
const FOUND_BYTES_MAX: usize = 8 << 20;
const KEY_BYTES: usize = 128;
const LEASE_BYTES: usize = 24;

/// The keys of one response.
struct Page {
    start: Bytes,
    keys_max: usize,
    keys: Vec<LeasedKey>,
    /// The first key of the next page.
    next: Option<Bytes>,
    /// Number of leased keys on all pages.
    count: i64,
}

impl Query<LeasedKeysResponse> {
    /// Prepares the query for leased keys. The host adds what it knows about their leases.
    pub fn leased_keys(
        request: LeasedKeysRequest,
        leases: Box<dyn Leases>,
        host: Box<dyn Host>,
    ) -> Result<Self> {
        let mut page = Page {
            start: Cursor::decode(&request.cursor)?.map_or(Bytes::new(), |cursor| cursor.position),
            keys_max: limit(request.limit, 1000, 10_000),
            keys: Vec::new(),
            next: None,
            count: 0,
        };
        let range = with_prefix(&request.prefix);
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let reader = &run.reader;
            let revision = reader.resolve(0)?;
            let mut held = reader.budget.hold(0)?;
            match find_through_leases(reader, &run.range, &*leases, &mut held).await {
                Ok(Some(keys)) => page.look_up(reader, &keys).await?,
                // etcd may refuse to list the leases for a user who can read the keys.
                Ok(None) | Err(QueryError::Remote { .. }) => {
                    drop(held);
                    page.scan(reader, &run.range).await?;
                }
                Err(error) => return Err(error),
            }
            Ok(LeasedKeysResponse {
                header: run.header(revision),
                keys: page.keys,
                cursor: cursor::encode(revision, page.next),
                count: page.count,
                restricted: run.is_restricted(),
                ..Default::default()
            })
        }))
    }
}

/// Returns the readable leased keys in a range, or `None` if scanning the range is the better way to find them.
async fn find_through_leases(
    reader: &Reader<'_>,
    range: &KeyRange,
    leases: &dyn Leases,
    held: &mut Held<'_>,
) -> Result<Option<BTreeSet<Bytes>>> {
    let lookups_max = reader.count(range).await? as usize / LOOKUP_COST;
    let mut prefers_scan = false;
    let all = leases.list(&mut |count| {
        prefers_scan = count > lookups_max;
        if prefers_scan {
            // Only an error keeps the leases from being copied.
            return Err(QueryError::Invalid("too many leases".into()));
        }
        held.grow(count * LEASE_BYTES)
    });
    if prefers_scan {
        return Ok(None);
    }
    let all = all?;
    let mut found = BTreeSet::new();
    for some in all.chunks(LEASES_AT_ONCE) {
        reader.budget.pause(CHECK_STEPS).await;
        let mut current = None;
        let mut visited = 0;
        leases.keys(some, &mut |lease, key| {
            if current.replace(lease) != Some(lease) {
                visited = 0;
            }
            visited += 1;
            prefers_scan |=
                visited > LEASE_KEYS_MAX || found.len() > lookups_max || held.bytes() > FOUND_BYTES_MAX;
            if !prefers_scan && range.contains(key) && reader.may_read(key) {
                // A scan needs less memory.
                prefers_scan = held.grow(KEY_BYTES + key.len()).is_err();
                if !prefers_scan {
                    found.insert(Bytes::copy_from_slice(key));
                }
            }
            !prefers_scan
        })?;
        if prefers_scan {
            return Ok(None);
        }
    }
    Ok(Some(found))
}

impl Page {
    async fn look_up(&mut self, reader: &Reader<'_>, keys: &BTreeSet<Bytes>) -> Result<()> {
        for key in keys {
            // Permissions can have changed since the key was found, and it may end up in the cursor.
            if !reader.may_read(key) || !self.admit(key, &reader.budget) {
                continue;
            }
            let mut held = reader.budget.hold(0)?;
            match reader.version(key, 0, &mut held).await? {
                Some(kv) if kv.lease != 0 => self.push(&kv, &reader.budget)?,
                _ => self.count -= 1,
            }
        }
        Ok(())
    }

    async fn scan(&mut self, reader: &Reader<'_>, range: &KeyRange) -> Result<()> {
        let budget = &reader.budget;
        let visit: &mut VersionVisitor<'_> = &mut |version| {
            if version.lease()? != 0 && self.admit(version.key(), budget) {
                let mut held = budget.hold(0)?;
                self.push(&version.read(&mut held)?, budget)?;
            }
            Ok(ControlFlow::Continue(()))
        };
        let mut rest = range.clone();
        while let Some(next) = reader.visit(&rest, 0, true, visit).await? {
            rest = ranges::rest(range, &next);
        }
        Ok(())
    }

    /// Counts the next leased key. Returns whether it belongs on this page.
    fn admit(&mut self, key: &[u8], budget: &Budget) -> bool {
        self.count += 1;
        if key < &self.start[..] || self.next.is_some() {
            return false;
        }
        if self.keys.len() >= self.keys_max || budget.is_full() {
            self.next = Some(Bytes::copy_from_slice(key));
        }
        self.next.is_none()
    }

    fn push(&mut self, kv: &Kv, budget: &Budget) -> Result<()> {
        let value = &kv.value[..kv.value.len().min(VALUE_BYTES)];
        budget.keep(kv.key.len() + value.len())?;
        self.keys.push(LeasedKey {
            // Copies, because a slice would keep the whole value in memory.
            key: Bytes::copy_from_slice(&kv.key),
            value: Bytes::copy_from_slice(value),
            value_bytes: kv.value.len() as i64,
            create_revision: kv.create,
            mod_revision: kv.modified,
            lease: Some(LeaseInfo {
                id: kv.lease,
                remaining_ms: -1,
                ..Default::default()
            }),
            ..Default::default()
        });
        Ok(())
    }
}
