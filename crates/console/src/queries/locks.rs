//! Finds locks and elections. Their keys are those of Go's `concurrency` package: `NAME/LEASE`, attached to the lease.
//!
//! A client waits for every older key below `NAME/`, so other keys there can have a place in the queue too.

use crate::cursor::{self, Cursor};
use crate::error::Result;
use crate::execution::budget::{CHECK_STEPS, Held, Host};
use crate::execution::query::{Query, limit};
use crate::execution::reader::Reader;
use crate::execution::source::{Leases, VersionVisitor};
use crate::ranges::with_prefix;
use bytes::Bytes;
use lease::lock::Queue;
use model::LeaseId;
use model::pb::quorate::console::v1::{LockClaim, LockQueue, LocksRequest, LocksResponse};
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// Claims per lock in the response.
const CLAIMS_MAX: usize = 100;
/// Keys of a lease that are checked. Sessions have a few, and other leases can have millions.
const LEASE_KEYS_MAX: usize = 1000;
/// Leases whose keys are requested together.
const LEASES_AT_ONCE: usize = 16;
/// Memory for the names and claims of one response, unless a single lock needs more.
const FOUND_BYTES_MAX: usize = 4 << 20;
/// Memory for a name in a map, for a claim in a list, and for a lease while all are sorted.
const NAME_BYTES: usize = 256;
const CLAIM_BYTES: usize = 64;
const LEASE_BYTES: usize = 24;

/// The first locks in order of names.
struct Found<'a> {
    /// Leases of the claims, by name.
    locks: BTreeMap<Bytes, Vec<LeaseId>>,
    locks_max: usize,
    /// Whether locks after the last one were left out.
    has_more: bool,
    held: Held<'a>,
}

impl Query<LocksResponse> {
    /// Prepares the query for locks.
    pub fn locks(request: LocksRequest, leases: Box<dyn Leases>, host: Box<dyn Host>) -> Result<Self> {
        let after = Cursor::decode(&request.cursor)?.map(|cursor| cursor.position);
        let range = with_prefix(&request.prefix);
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let reader = &run.reader;
            let revision = reader.resolve(0)?;
            let mut found = Found {
                locks: BTreeMap::new(),
                locks_max: limit(request.limit, 100, 1000),
                has_more: false,
                held: reader.budget.hold(0)?,
            };
            // Names are not empty.
            let after = after.unwrap_or_default();
            let includes = |name: &[u8]| name > &after[..] && name.starts_with(&request.prefix);
            found.search(reader, &*leases, includes).await?;
            let (mut locks, mut last) = (Vec::new(), None);
            for (name, leases) in &found.locks {
                if reader.budget.is_full() {
                    found.has_more = true;
                    break;
                }
                last = Some(name.clone());
                locks.extend(queue(reader, name, leases).await?);
            }
            Ok(LocksResponse {
                header: run.header(revision),
                locks,
                cursor: cursor::encode(revision, last.filter(|_| found.has_more)),
                restricted: run.is_restricted(),
            })
        }))
    }
}

impl Found<'_> {
    async fn search(
        &mut self,
        reader: &Reader<'_>,
        leases: &dyn Leases,
        includes: impl Fn(&[u8]) -> bool,
    ) -> Result<()> {
        let mut held = reader.budget.hold(0)?;
        let all = leases.list(&mut |count| held.grow(count * LEASE_BYTES))?;
        for some in all.chunks(LEASES_AT_ONCE) {
            reader.budget.pause(CHECK_STEPS).await;
            let (mut current, mut checked, mut result) = (None, 0, Ok(()));
            leases.keys(some, &mut |lease, key| {
                checked = if current.replace(lease) == Some(lease) {
                    checked + 1
                } else {
                    1
                };
                let name = Queue::name_of(key, lease).filter(|name| includes(name) && reader.may_read(key));
                if let (Some(name), Ok(())) = (name, &result) {
                    result = self.add(name, lease);
                }
                checked < LEASE_KEYS_MAX && result.is_ok()
            })?;
            result?;
        }
        Ok(())
    }

    fn add(&mut self, name: &[u8], lease: LeaseId) -> Result<()> {
        let is_beyond = self
            .locks
            .last_key_value()
            .is_some_and(|(last, _)| name > &last[..]);
        if self.has_more && is_beyond {
            return Ok(());
        }
        self.held.grow(CLAIM_BYTES)?;
        if let Some(leases) = self.locks.get_mut(name) {
            leases.push(lease);
        } else {
            self.held.grow(NAME_BYTES + name.len())?;
            self.locks.insert(Bytes::copy_from_slice(name), vec![lease]);
        }
        while (self.locks.len() > self.locks_max
            || self.held.bytes() > FOUND_BYTES_MAX && self.locks.len() > 1)
            && let Some((name, leases)) = self.locks.pop_last()
        {
            self.held
                .shrink(NAME_BYTES + name.len() + CLAIM_BYTES * leases.len());
            self.has_more = true;
        }
        Ok(())
    }
}

/// Returns a lock with its claims in order of their creation; `None` if all have ended since they were found.
async fn queue(reader: &Reader<'_>, name: &Bytes, leases: &[LeaseId]) -> Result<Option<LockQueue>> {
    let budget = &reader.budget;
    let read = async |lease: LeaseId, held: &mut Held<'_>| -> Result<_> {
        held.grow(name.len())?;
        let key = Bytes::from([&name[..], b"/", lease.to_string().as_bytes()].concat());
        // The key can have been deleted since, or attached to another lease.
        Ok(reader
            .version(&key, 0, held)
            .await?
            .filter(|kv| kv.lease == lease.0))
    };
    // The values are read again, because those of all claims together can be large.
    let mut order = Vec::new();
    for lease in leases {
        let kv = read(*lease, &mut budget.hold(0)?).await?;
        order.extend(kv.map(|kv| (kv.create, *lease)));
    }
    order.sort_unstable();
    let mut claims = Vec::new();
    for (_, lease) in order.iter().take(CLAIMS_MAX) {
        if budget.is_full() {
            break;
        }
        let mut held = budget.hold(0)?;
        if let Some(kv) = read(*lease, &mut held).await? {
            budget.keep(kv.encoded.len())?;
            claims.push(LockClaim {
                key: kv.key,
                lease: lease.0,
                create_revision: kv.create,
                value: kv.value,
            });
        }
    }
    let mut count = order.len() as i64;
    if !claims.is_empty()
        && let Some(blocker) = blocker(reader, name, &order).await?
    {
        count += 1;
        let position = claims.partition_point(|claim| claim.create_revision <= blocker.create_revision);
        if position < claims.len() {
            budget.keep(blocker.key.len())?;
            claims.insert(position, blocker);
            claims.truncate(CLAIMS_MAX);
        }
    }
    Ok((!claims.is_empty()).then(|| LockQueue {
        name: name.clone(),
        claims,
        count,
        // The keys do not show that.
        is_election: false,
        is_partial: !reader.may_read_all(&Queue::new(name).keys()),
    }))
}

/// Returns the oldest key that a claim waits for and that is no claim itself. `order` has the claims, oldest first.
async fn blocker(reader: &Reader<'_>, name: &Bytes, order: &[(i64, LeaseId)]) -> Result<Option<LockClaim>> {
    let mut before = order.last().map_or(0, |(created, _)| *created);
    // The range of the queue, and the key that was found.
    let _range = reader.budget.hold(4 * name.len())?;
    let mut held = reader.budget.hold(0)?;
    let mut oldest = None;
    let visit: &mut VersionVisitor<'_> = &mut |version| {
        let created = version.created()?;
        let first = order.partition_point(|(other, _)| *other < created);
        // etcd can leave out the lease together with the value, so a claim is recognized by its name.
        let mut claims = order[first..].iter().take_while(|(other, _)| *other == created);
        if created < before && !claims.any(|(_, lease)| Queue::name_of(version.key(), *lease) == Some(name)) {
            before = created;
            held.shrink(held.bytes());
            oldest = Some(LockClaim {
                key: version.copy_key(&mut held)?,
                lease: version.lease()?,
                create_revision: created,
                value: Bytes::new(),
            });
        }
        Ok(ControlFlow::Continue(()))
    };
    reader.scan(&Queue::new(name).keys(), visit).await?;
    Ok(oldest)
}
