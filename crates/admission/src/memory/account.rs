//! The server's memory account.

use super::activity::Activity;
use super::connection::{CALL_BYTES, ConnectionMemory};
use super::headroom::Headroom;
use super::policy::{self, Holding};
use super::uploads::Uploads;
use super::waiting::Turns;
use crate::saturation::{Limit, Saturation};
use api::status::rejected;
use model::Rejection;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;
use tonic::Status;

/// Memory that all clients together may use. Cheap to ask rarely: connections take memory from it in steps.
pub struct MemoryAccount {
    limit: usize,
    /// See [`MemoryAccount::share_with`].
    shared: OnceLock<Arc<AtomicUsize>>,
    headroom: OnceLock<Headroom>,
    ledger: Mutex<Ledger>,
    /// What remains of a further quarter of `limit`, from which connections borrow a little without the ledger.
    pool: AtomicUsize,
    pub(super) turns: Turns,
    pub(super) uploads: Uploads,
    saturation: Saturation,
}

const POOL_BYTES_MIN: usize = 16 << 20;

/// Memory that others may take from evicted connections before these have freed it.
const EVICTED_BYTES_MAX: usize = 8 << 20;

/// Returns the limit for new calls. A small account gets room for as many as the smallest default one: about a thousand.
fn with_calls(limit: usize) -> usize {
    limit.saturating_add((8 << 20).clamp(limit / 8, limit / 2))
}

/// How much a reservation may take from others.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Claim {
    /// For a buffer that only saves work: leaves half of the memory to others.
    Spare,
    /// Takes only free memory.
    Free,
    /// Also closes connections that have stopped reading or sending.
    Patient,
    /// Closes connections as `policy` allows, because the request fails otherwise.
    Urgent,
    /// The same, for a new call. It may exceed the limit a little, so that it can wait for the memory of its response.
    Call,
    /// The same, for a connection that has many calls already. It cannot use the room that is kept for data.
    FurtherCall,
    /// For the window of a stream, which its client rarely fills. It may exceed the limit further than calls before it is
    /// `Urgent`, because a failure ends the stream, and with it leases and watches.
    Window,
    /// Never fails. For data that was charged a moment ago in another form.
    Transfer,
}

#[derive(Default)]
struct Ledger {
    /// Sum over all open connections.
    reserved: usize,
    next_id: u64,
    connections: HashMap<u64, Entry>,
    /// Bytes that evicted connections still hold, because their tasks have not run yet.
    evicted: HashMap<u64, usize>,
    /// Calls of connections that have been closed since [`MemoryAccount::take_calls`].
    closed_calls: HashMap<Option<IpAddr>, usize>,
}

/// Limit for the clients in [`Ledger::closed_calls`].
const CLOSED_CLIENTS_MAX: usize = 1000;

/// Recent calls and open connections of one address.
pub struct ClientCalls {
    pub address: Option<IpAddr>,
    pub calls: usize,
    pub connections: usize,
}

struct Entry {
    client: Option<IpAddr>,
    reserved: usize,
    activity: Arc<Activity>,
}

impl MemoryAccount {
    /// Creates an account of `limit` bytes.
    pub fn new(limit: usize) -> Arc<MemoryAccount> {
        Arc::new(MemoryAccount {
            limit,
            shared: OnceLock::new(),
            headroom: OnceLock::new(),
            ledger: Mutex::default(),
            pool: AtomicUsize::new((limit / 4).max(POOL_BYTES_MIN)),
            turns: Turns::default(),
            uploads: Uploads::default(),
            saturation: Saturation::default(),
        })
    }

    /// Lowers the limit by as many bytes as `taken` has at any time, but at most by half. Only the first call counts.
    pub fn share_with(&self, taken: Arc<AtomicUsize>) {
        self.shared.get_or_init(|| taken);
    }

    /// Gives clients less while the bytes that the process has `used` are close to `limit`. Only the first call counts.
    pub fn keep_process_within(&self, limit: usize, used: fn() -> Option<usize>) {
        self.headroom.get_or_init(|| Headroom::new(limit, used));
    }

    /// Opens the account of a connection from `client`; `None` for a Unix socket.
    pub fn connect(self: &Arc<Self>, client: Option<IpAddr>) -> Arc<ConnectionMemory> {
        let mut ledger = self.ledger.lock();
        let id = ledger.next_id;
        ledger.next_id += 1;
        let activity = Arc::new(Activity::default());
        ledger.connections.insert(
            id,
            Entry {
                client,
                reserved: 0,
                activity: Arc::clone(&activity),
            },
        );
        drop(ledger);
        Arc::new(ConnectionMemory::new(Arc::clone(self), id, activity))
    }

    /// Returns the address of a connection's client; `None` for a Unix socket.
    pub(super) fn client(&self, id: u64) -> Option<IpAddr> {
        self.ledger.lock().connections.get(&id)?.client
    }

    /// Reserves `more` bytes for a connection, or fails with `too many requests`.
    pub(super) fn reserve(&self, id: u64, more: usize, claim: Claim, now: Instant) -> Result<(), Status> {
        let ledger = &mut *self.ledger.lock();
        let is_granted = claim == Claim::Transfer || self.make_room(ledger, id, more, claim, now);
        match (ledger.connections.get_mut(&id), ledger.evicted.get_mut(&id)) {
            (Some(entry), _) if is_granted => {
                entry.reserved += more;
                ledger.reserved += more;
            }
            (_, Some(held)) if claim == Claim::Transfer => *held += more,
            _ => return Err(rejected(Rejection::TooManyRequests)),
        }
        Ok(())
    }

    fn make_room(&self, ledger: &mut Ledger, id: u64, more: usize, claim: Claim, now: Instant) -> bool {
        let evicted: usize = ledger.evicted.values().sum();
        let held = ledger.reserved + evicted;
        if claim == Claim::Window && held + more <= with_calls(self.limit).saturating_add(self.limit / 4) {
            return true;
        }
        let mut limit = self.limit();
        if let Some(headroom) = self.headroom.get() {
            if !matches!(claim, Claim::Call | Claim::FurtherCall) {
                let own = ledger.connections.get(&id).map_or(0, |entry| entry.reserved);
                limit = headroom.lower(limit, held, own, now);
            } else if headroom.is_used_up(held, now) && ledger.open_calls() * CALL_BYTES > limit / 4 {
                // The charge for a call is only an estimate, so thousands of them must not decide the member's fate.
                self.saturation.reach(Limit::Memory);
                return false;
            }
        }
        // Calls such as watches never end by themselves, and must leave room for the data that they wait for.
        if held.saturating_add(more) > limit && !matches!(claim, Claim::Spare | Claim::FurtherCall) {
            limit = limit.max(ledger.call_bytes().min(self.limit).saturating_add(limit / 4));
        }
        let free = limit.saturating_sub(ledger.reserved);
        match claim {
            Claim::Spare => return held + more <= limit / 2,
            Claim::Free => return held + more <= limit,
            _ if more > limit.max(self.limit()).saturating_mul(2).saturating_sub(held) => return false,
            // An evicted connection can keep its memory for seconds, while its write is being applied.
            _ if held > limit + EVICTED_BYTES_MAX && evicted > EVICTED_BYTES_MAX => return false,
            _ if more <= free => return true,
            Claim::Call | Claim::FurtherCall
                if held + more <= with_calls(limit) && ledger.call_bytes() < limit / 2 =>
            {
                return true;
            }
            _ => {}
        }
        let (missing, holdings) = (ledger.reserved + more - limit, ledger.holdings(id, now));
        let victims = if claim == Claim::Patient {
            policy::choose_stalled(holdings, id, missing)
        } else {
            self.saturation.reach(Limit::Memory);
            policy::choose(&holdings, id, more, free, limit)
        };
        victims
            .iter()
            .flatten()
            .for_each(|victim| ledger.evict(*victim, now, limit));
        victims.is_some()
    }

    /// Takes bytes from the pool, if it has them.
    pub(super) fn borrow_from_pool(&self, bytes: usize) -> bool {
        self.pool
            .try_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
                left.checked_sub(bytes)
            })
            .is_ok()
    }

    pub(super) fn return_to_pool(&self, bytes: usize) {
        self.pool.fetch_add(bytes, Ordering::Relaxed);
    }

    /// Returns the reporter for this and the other limits of the server.
    pub fn saturation(&self) -> &Saturation {
        &self.saturation
    }

    /// Takes everything from a connection and tells it to close.
    pub(super) fn evict(&self, id: u64, now: Instant) {
        self.ledger.lock().evict(id, now, self.limit);
    }

    /// Returns `bytes` that a connection had reserved.
    pub(super) fn release(&self, id: u64, bytes: usize) {
        let mut ledger = self.ledger.lock();
        if let Some(entry) = ledger.connections.get_mut(&id) {
            entry.reserved -= bytes;
            ledger.reserved -= bytes;
        } else if let Some(held) = ledger.evicted.get_mut(&id) {
            *held -= bytes;
        }
    }

    /// Closes the account of a connection.
    pub(super) fn disconnect(&self, id: u64) {
        let mut ledger = self.ledger.lock();
        ledger.remove(id);
        ledger.evicted.remove(&id);
    }

    /// Returns the number of open connections.
    pub fn connections(&self) -> usize {
        self.ledger.lock().connections.len()
    }

    /// Returns the calls of each client since the last time.
    pub fn take_calls(&self) -> Vec<ClientCalls> {
        let mut ledger = self.ledger.lock();
        let closed = ledger.closed_calls.drain();
        let mut clients: HashMap<_, _> = closed.map(|(client, calls)| (client, (calls, 0))).collect();
        for entry in ledger.connections.values() {
            let (calls, connections) = clients.entry(entry.client).or_default();
            *calls += entry.activity.take_calls();
            *connections += 1;
        }
        let client = |(address, (calls, connections))| ClientCalls {
            address,
            calls,
            connections,
        };
        clients.into_iter().map(client).collect()
    }

    /// Returns the bytes that are reserved.
    pub fn reserved(&self) -> usize {
        self.ledger.lock().reserved
    }

    /// Returns the limit in bytes.
    pub fn limit(&self) -> usize {
        let taken = self.shared.get().map_or(0, |taken| taken.load(Ordering::Relaxed));
        self.limit - taken.min(self.limit / 2)
    }
}

impl Ledger {
    fn call_bytes(&self) -> usize {
        let calls = self.connections.values().map(|entry| entry.activity.many_calls());
        calls.sum::<usize>() * CALL_BYTES
    }

    fn open_calls(&self) -> usize {
        self.connections
            .values()
            .map(|entry| entry.activity.open_calls())
            .sum()
    }

    fn holdings(&self, requester: u64, now: Instant) -> Vec<Holding> {
        let connections = self.connections.iter();
        connections
            .filter(|(id, entry)| entry.reserved > 0 || **id == requester)
            .map(|(id, entry)| Holding {
                id: *id,
                client: entry.client,
                bytes: entry.reserved,
                stalled: entry.activity.stalled(now),
            })
            .collect()
    }

    fn remove(&mut self, id: u64) -> Option<Entry> {
        let entry = self.connections.remove(&id)?;
        self.reserved -= entry.reserved;
        self.count_closed_calls(entry.client, entry.activity.take_calls());
        Some(entry)
    }

    /// Only the busiest clients are shown. In a full table, all counts pay for the quieter half (Misra-Gries), so that many
    /// quiet addresses cannot hide a busy one.
    fn count_closed_calls(&mut self, client: Option<IpAddr>, calls: usize) {
        if self.closed_calls.len() >= CLOSED_CLIENTS_MAX {
            let mut counts = Vec::from_iter(self.closed_calls.values().copied());
            let median = *counts.select_nth_unstable(CLOSED_CLIENTS_MAX / 2).1;
            self.closed_calls.retain(|_, calls| {
                *calls = calls.saturating_sub(median);
                *calls > 0
            });
        }
        *self.closed_calls.entry(client).or_default() += calls;
    }

    /// Takes everything from a connection and tells it to close.
    fn evict(&mut self, id: u64, now: Instant, limit: usize) {
        let Some(entry) = self.remove(id) else {
            return;
        };
        tracing::warn!(
            client = entry.client.map(|client| client.to_string()),
            bytes = entry.reserved,
            stalled = ?entry.activity.stalled(now),
            limit,
            "closing client connection: it holds memory that other clients need"
        );
        self.evicted.insert(id, entry.reserved);
        entry.activity.evict();
    }
}

#[cfg(test)]
#[test]
fn many_quiet_addresses_do_not_hide_a_busy_one() {
    let (account, busy) = (MemoryAccount::new(1 << 20), Some(IpAddr::from([10, 0, 0, 1])));
    for number in 0..5000 {
        let quiet = Some(std::net::Ipv6Addr::from_bits(number).into());
        for client in [Some(quiet), (number >= 2000).then_some(busy)]
            .into_iter()
            .flatten()
        {
            account.connect(client).start_call().unwrap();
        }
    }
    let clients = account.take_calls();
    let found = clients.iter().find(|client| client.address == busy).unwrap();
    assert!(clients.len() <= CLOSED_CLIENTS_MAX && (2990..=3000).contains(&found.calls));
}
