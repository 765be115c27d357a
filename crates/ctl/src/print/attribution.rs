//! Tables that say who holds a lease, who causes load, and what uses the space.

use super::age::period;
use super::console::{columns, padded, printable, time};
use crate::go;
use lease::lock::Queue;
use model::{LeaseId, service_prefix};
use rpc_client::pb::quorate::attribution::v1::*;
use rpc_client::pb::quorate::console::v1::{LockClaim, LockQueue};
use std::collections::{BTreeMap, HashMap};

const UNKNOWN: &str = "unknown";
/// Characters of a value in a table.
const VALUE_CHARS: usize = 100;
/// A longer cell does not widen its column.
const COLUMN_WIDTH_MAX: usize = 100;

/// The figure by which users and prefixes are ranked.
#[derive(Clone, Copy, Debug, Default, clap::ValueEnum)]
pub(crate) enum Figure {
    #[default]
    Requests,
    Written,
    Read,
    Events,
}

impl Figure {
    pub(crate) fn of(self, row: &LoadRow) -> f64 {
        match self {
            Figure::Requests => row.requests,
            Figure::Written => row.written_bytes,
            Figure::Read => row.read_bytes,
            Figure::Events => row.watch_events,
        }
    }
}

/// Aligns rows under comma-separated titles. The first `numbers` columns are aligned to the right.
fn table(titles: &str, numbers: usize, rows: impl IntoIterator<Item = Vec<String>>) -> String {
    let titles: Vec<String> = titles.split(',').map(str::to_owned).collect();
    let mut widths = vec![0; titles.len()];
    let rows: Vec<Vec<String>> = std::iter::once(titles).chain(rows).collect();
    for row in &rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = columns(cell).min(COLUMN_WIDTH_MAX).max(*width);
        }
    }
    let mut out = String::new();
    for row in &rows {
        let cells = row
            .iter()
            .zip(&widths)
            .enumerate()
            .map(|(column, (cell, width))| {
                if column < numbers {
                    format!("{cell:>width$}")
                } else {
                    padded(cell, *width)
                }
            });
        out += cells.collect::<Vec<_>>().join("  ").trim_end();
        out.push('\n');
    }
    out
}

/// Returns the cells TTL, USER, ADDRESS and LIBRARY.
fn lease_cells(lease: Option<&LeaseInfo>) -> Vec<String> {
    let remaining = lease.map(|lease| lease.remaining_ms).filter(|ms| *ms >= 0);
    let ttl = remaining.map_or(UNKNOWN.into(), period);
    let Some(owner) = lease.and_then(|lease| lease.owner.as_ref()) else {
        return vec![ttl, UNKNOWN.into(), UNKNOWN.into(), UNKNOWN.into()];
    };
    let cell = |text: &str, missing: &str| printable(if text.is_empty() { missing } else { text }.as_bytes());
    let name = if owner.user.is_empty() {
        &owner.certificate
    } else {
        &owner.user
    };
    vec![
        ttl,
        cell(name, "-"),
        cell(&owner.address, UNKNOWN),
        cell(&owner.library, UNKNOWN),
    ]
}

fn since(start_ms: i64, now_ms: i64) -> String {
    if start_ms == 0 {
        return UNKNOWN.into();
    }
    period(now_ms.saturating_sub(start_ms))
}

fn short_value(value: &[u8]) -> String {
    let text = printable(value);
    match text.char_indices().nth(VALUE_CHARS) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text,
    }
}

/// Returns a line for each lease.
pub(crate) fn leases(leases: &[LeaseInfo]) -> String {
    let row = |lease: &LeaseInfo| {
        let last_seen = match lease.owner.as_ref().filter(|owner| owner.age_ms >= 0) {
            Some(owner) if owner.renewed => format!("renewed {} ago", period(owner.age_ms)),
            Some(owner) => format!("granted {} ago", period(owner.age_ms)),
            None => UNKNOWN.into(),
        };
        [
            vec![format!("{:016x}", lease.id)],
            lease_cells(Some(lease)),
            vec![last_seen],
        ]
        .concat()
    };
    table(
        "LEASE,TTL,USER,ADDRESS,LIBRARY,LAST SEEN",
        0,
        leases.iter().map(row),
    )
}

/// Returns whether an entry of a queue is another key that the later claims wait for.
pub(crate) fn is_blocker(lock: &LockQueue, entry: &LockClaim) -> bool {
    Queue::name_of(&entry.key, LeaseId(entry.lease)) != Some(&lock.name)
}

/// Returns whether a queue is known to be a lock or an election. The instances of a service can have the same keys as candidates.
pub(crate) fn is_confirmed(lock: &LockQueue) -> bool {
    let is_lock_claim = |entry: &LockClaim| entry.value.is_empty() && !is_blocker(lock, entry);
    lock.is_election || lock.claims.iter().any(is_lock_claim)
}

/// Returns whether a key is named after its lease, like the claims of locks and elections.
fn is_named_after_lease(key: &LeasedKey) -> bool {
    let lease = key.lease.as_ref().map_or(0, |lease| lease.id);
    Queue::name_of(&key.key, LeaseId(lease)).is_some()
}

/// Returns whether a key claims a lock, or is known to be a candidate in an election.
pub(crate) fn is_claim(key: &LeasedKey) -> bool {
    match key.origin() {
        leased_key::Origin::Campaign => true,
        leased_key::Origin::Registration => false,
        leased_key::Origin::Unknown => key.value.is_empty() && is_named_after_lease(key),
    }
}

/// Returns whether an instance could as well be a candidate in an election.
pub(crate) fn may_be_candidate(instance: &LeasedKey) -> bool {
    instance.origin() == leased_key::Origin::Unknown && is_named_after_lease(instance)
}

/// Returns a line for each holder and waiter, and for each key that blocks a waiter.
pub(crate) fn locks(locks: &[LockQueue], owners: &OwnersResponse) -> String {
    // A key that was created again between the two queries is another claim.
    let known: HashMap<_, _> = owners
        .keys
        .iter()
        .map(|key| ((&key.key[..], key.create_revision), key))
        .collect();
    let mut rows = Vec::new();
    for lock in locks {
        let is_confirmed = is_confirmed(lock);
        for (position, claim) in lock.claims.iter().enumerate() {
            if is_blocker(lock, claim) {
                if !is_confirmed {
                    continue;
                }
                let mut row = vec![printable(&lock.name), "blocked".into()];
                row.resize(8, "-".into());
                row.push(format!("by the key {}", short_value(&claim.key)));
                rows.push(row);
                continue;
            }
            let key = known.get(&(&claim.key[..], claim.create_revision));
            let (state, start_ms) = match position {
                _ if !is_confirmed => (UNKNOWN, key.map(|key| key.created_ms)),
                0 if lock.is_partial => (UNKNOWN, key.map(|key| key.created_ms)),
                0 if claim.value.is_empty() => ("holding", key.map(|key| key.held_since_ms)),
                0 => ("leading", key.map(|key| key.held_since_ms)),
                _ => ("waiting", key.map(|key| key.created_ms)),
            };
            let mut row = vec![
                printable(&lock.name),
                state.into(),
                since(start_ms.unwrap_or(0), owners.time_ms),
            ];
            row.extend(lease_cells(key.and_then(|key| key.lease.as_ref())));
            row.extend([format!("{:016x}", claim.lease), short_value(&claim.value)]);
            rows.push(row);
        }
        if let more @ 1.. = lock.count.saturating_sub(lock.claims.len() as i64) {
            rows.push(vec![printable(&lock.name), format!("{more} more")]);
        }
    }
    table("NAME,STATE,FOR,TTL,USER,ADDRESS,LIBRARY,LEASE,VALUE", 0, rows)
}

/// Returns a line for each service.
pub(crate) fn services(instances: &[LeasedKey]) -> String {
    let mut counts: BTreeMap<&[u8], (usize, bool)> = BTreeMap::new();
    for instance in instances {
        let service = service_prefix(&instance.key).unwrap_or(&instance.key);
        let (count, is_confirmed) = counts.entry(service).or_default();
        *count += 1;
        *is_confirmed |= !may_be_candidate(instance);
    }
    let rows = counts.iter().map(|(name, (count, is_confirmed))| {
        let doubt = if *is_confirmed { "" } else { " (or an election)" };
        vec![count.to_string(), printable(name) + doubt]
    });
    table("INSTANCES,SERVICE", 1, rows)
}

/// Returns a line for each instance.
pub(crate) fn instances(response: &LeasedKeysResponse) -> String {
    let row = |key: &LeasedKey| {
        let mut row = vec![printable(&key.key), since(key.created_ms, response.time_ms)];
        row.extend(lease_cells(key.lease.as_ref()));
        row.push(short_value(&key.value));
        row
    };
    table(
        "KEY,AGE,TTL,USER,CLIENT,LIBRARY,VALUE",
        0,
        response.keys.iter().map(row),
    )
}

/// Returns a line for each arrival and departure.
pub(crate) fn events(events: &[LeasedKeyEvent]) -> String {
    let row = |event: &LeasedKeyEvent| {
        let what = match event.kind() {
            leased_key_event::Kind::Arrived => "registered",
            leased_key_event::Kind::Deleted => "deleted",
            leased_key_event::Kind::LeaseEnded => "expired or revoked",
            leased_key_event::Kind::Detached => "detached from lease",
        };
        let when = if event.time_ms == 0 {
            UNKNOWN.into()
        } else {
            time(event.time_ms)
        };
        vec![
            when,
            what.into(),
            printable(&event.key),
            short_value(&event.value),
        ]
    };
    table("TIME,EVENT,KEY,VALUE", 0, events.iter().map(row))
}

/// Returns a line for each watcher, and a summary.
pub(crate) fn watchers(response: &WatchersResponse, member_name: &dyn Fn(u64) -> String) -> String {
    let WatchersResponse {
        revision,
        count,
        behind,
        ..
    } = response;
    if *count == 0 {
        return "No watchers were found for this key.\n".to_owned();
    }
    let rows = response.watchers.iter().map(|watcher| {
        let mut cells = lease_cells(Some(&LeaseInfo {
            owner: watcher.client.clone(),
            ..Default::default()
        }));
        cells[0] = match watcher.state() {
            key_watcher::State::UpToDate => "up to date",
            key_watcher::State::Behind => "behind",
            key_watcher::State::Filtered => "filtered out",
        }
        .to_owned();
        cells.insert(
            1,
            member_name(watcher.client.as_ref().map_or(0, |client| client.member)),
        );
        cells
    });
    let table = table("STATE,MEMBER,USER,ADDRESS,LIBRARY", 0, rows);
    format!("{table}Watchers: {count}. Of these, {behind} have not received revision {revision}.\n")
}

/// Returns the end of the first line of a change.
pub(crate) fn author(author: Option<&Author>) -> String {
    let user: String = match author.map(|author| (author.kind(), &*author.user)) {
        Some((author::Kind::Write, "")) => "by an anonymous client".into(),
        Some((author::Kind::Write, user)) => format!("by {}", printable(user.as_bytes())),
        Some((author::Kind::LeaseEnded, _)) => "lease expired or revoked".into(),
        Some((author::Kind::Unknown, _)) | None => "user unknown".into(),
    };
    user + &author.map(message).unwrap_or_default()
}

/// Returns what follows the name of an author: the message of the change on one line, if it has one.
pub(crate) fn message(author: &Author) -> String {
    match author.message.as_bytes() {
        [] => String::new(),
        message => format!(": {}", crate::go::quote(message)),
    }
}

/// Returns the rankings of users and prefixes, which have totals or else rates.
pub(crate) fn load(load: &LoadResponse, totals: bool, member_name: &dyn Fn(u64) -> String) -> String {
    let titles = if totals {
        "REQUESTS,WRITTEN,READ,WATCH EVENTS"
    } else {
        "REQ/S,WRITTEN/S,READ/S,WATCH EVENTS/S"
    };
    let digits = usize::from(!totals);
    let row = |row: &LoadRow| {
        vec![
            format!("{:.digits$}", row.requests),
            go::bytes(row.written_bytes as u64),
            go::bytes(row.read_bytes as u64),
            format!("{:.digits$}", row.watch_events),
            if row.name.is_empty() {
                "(all keys)".to_owned()
            } else {
                printable(&row.name)
            },
        ]
    };
    let users = table(&format!("{titles},USER"), 4, load.users.iter().map(row));
    let prefixes = table(&format!("{titles},PREFIX"), 4, load.prefixes.iter().map(row));
    let mut out = format!("{users}\n{prefixes}");
    if totals {
        out += "A member's share of these totals is lost when it restarts. `du` shows what is in the store now.\n";
    }
    if load.restricted {
        out += "Only your own user and the prefixes that you may read are shown.\n";
    }
    if !load.missing_members.is_empty() {
        out += &format!(
            "The load of these members is missing: {}.\n",
            Vec::from_iter(load.missing_members.iter().map(|id| member_name(*id))).join(", ")
        );
    }
    out
}

/// Returns a line for each child, and one for the whole prefix.
pub(crate) fn sizes(response: &SizesResponse) -> String {
    let row = |node: &SizeNode, name: String| {
        let about = if node.estimated { "~" } else { "" };
        let sizes = [
            node.bytes.saturating_add(node.history_bytes),
            node.bytes,
            node.history_bytes,
        ];
        let mut row = sizes
            .map(|size| format!("{about}{}", go::bytes(size as u64)))
            .to_vec();
        row.extend([node.keys.to_string(), node.history_versions.to_string(), name]);
        row
    };
    let nodes = response.nodes.iter().map(|node| row(node, printable(&node.name)));
    let total = response.total.iter().map(|total| row(total, "(total)".into()));
    table(
        "SIZE,CURRENT,HISTORY,KEYS,OLD VERSIONS,NAME",
        5,
        nodes.chain(total),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use rpc_client::pb::quorate::console::v1::LockClaim;

    /// Fault: the time spent waiting counts as holding, a new claim lends its owner to an old one, or a name adds a line.
    #[test]
    fn locks_show_what_is_known_about_each_claim() {
        let claim = |lease: i64| LockClaim {
            key: format!("job/{lease}").into(),
            lease,
            create_revision: lease,
            ..Default::default()
        };
        let owner = Owner {
            certificate: "cron".into(),
            address: "10.0.0.7".into(),
            library: "a\n\x1b".into(),
            ..Default::default()
        };
        let key = |(lease, create_revision)| LeasedKey {
            key: claim(lease).key,
            create_revision,
            created_ms: 10_000,
            held_since_ms: 55_000,
            lease: Some(LeaseInfo {
                remaining_ms: 8000,
                owner: Some(owner.clone()),
                ..Default::default()
            }),
            ..Default::default()
        };
        let owners = OwnersResponse {
            keys: [(1, 1), (2, 2), (3, 9)].map(key).into(),
            time_ms: 60_000,
            ..Default::default()
        };
        let lock = LockQueue {
            name: "job".into(),
            claims: [1, 2, 3].map(claim).into(),
            count: 5,
            ..LockQueue::default()
        };
        let expected = r"
NAME  STATE    FOR      TTL      USER     ADDRESS   LIBRARY    LEASE             VALUE
job   holding  5 s      8 s      cron     10.0.0.7  a\n\u{1b}  0000000000000001
job   waiting  50 s     8 s      cron     10.0.0.7  a\n\u{1b}  0000000000000002
job   waiting  unknown  unknown  unknown  unknown   unknown    0000000000000003
job   2 more
";
        assert_eq!(locks(std::slice::from_ref(&lock), &owners), expected.trim_start());
        let partial = LockQueue {
            is_partial: true,
            ..lock
        };
        assert!(!locks(&[partial], &owners).contains("holding"));
    }

    /// Fault: instances that are named after their leases get a leader, or an election is listed as a service.
    #[test]
    fn only_known_candidates_lead_and_only_known_instances_are_a_service() {
        let mut lock = LockQueue {
            name: "web".into(),
            claims: vec![LockClaim {
                key: "web/7".into(),
                lease: 7,
                create_revision: 1,
                value: "10.0.0.1".into(),
            }],
            count: 1,
            ..LockQueue::default()
        };
        let state = |lock: &LockQueue| {
            let table = locks(std::slice::from_ref(lock), &OwnersResponse::default());
            table
                .lines()
                .nth(1)
                .unwrap()
                .split_whitespace()
                .nth(1)
                .unwrap()
                .to_owned()
        };
        assert_eq!(state(&lock), "unknown");
        lock.is_election = true;
        assert_eq!(state(&lock), "leading");

        let key = |origin: leased_key::Origin| LeasedKey {
            key: "web/7".into(),
            value: "10.0.0.1".into(),
            lease: Some(LeaseInfo {
                id: 7,
                ..Default::default()
            }),
            origin: origin.into(),
            ..Default::default()
        };
        assert!(is_claim(&key(leased_key::Origin::Campaign)) && !is_claim(&key(leased_key::Origin::Unknown)));
        assert!(services(&[key(leased_key::Origin::Registration)]).ends_with("1  web/\n"));
        assert!(services(&[key(leased_key::Origin::Unknown)]).ends_with("1  web/ (or an election)\n"));
    }

    #[test]
    fn a_name_cannot_reverse_its_line() {
        assert_eq!(printable("root\u{202e}z".as_bytes()), r"root\u{202e}z");
    }

    #[test]
    fn instances_are_grouped_by_their_parent() {
        let keys = ["a/web/10.0.0.1:80", "a/web/http://b/v1", "solo", "user.rpc/7587"];
        let keys = keys.map(|key| LeasedKey {
            key: key.into(),
            ..Default::default()
        });
        assert_eq!(
            services(&keys),
            "INSTANCES  SERVICE\n        2  a/web/\n        1  solo\n        1  user.rpc/\n"
        );
    }
}
