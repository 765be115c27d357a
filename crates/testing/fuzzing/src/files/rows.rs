//! Rows of leases, users, roles, members and alarms, as in the store or snapshot of another member.

use crate::wire::Input;
use bytes::Bytes;
use lease::Lessor;
use model::ClusterId;
use state_machine::membership::{Cluster, RowFamily};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

static TOKENS: LazyLock<Arc<state_machine::auth::Tokens>> = LazyLock::new(|| {
    let tokens = state_machine::auth::Tokens::open("simple", Duration::ZERO);
    Arc::new(tokens.expect("simple tokens need no file"))
});

/// Loads rows. The first byte selects their kind. Length-prefixed keys and values follow.
pub(crate) fn run(data: &[u8]) -> bool {
    let mut input = Input(data);
    let Some(kind) = input.byte() else {
        return false;
    };
    let mut rows: Vec<(Bytes, Bytes)> = Vec::new();
    while let (Some(key), Some(value)) = (input.bytes(), input.bytes()) {
        rows.push((key, value));
    }
    match kind % 4 {
        0 => leases(rows),
        1 => users(rows),
        2 => members(rows),
        _ => rows.iter().any(|(key, value)| {
            lease::rows::decode_attachment(key).is_ok() | mvcc::Kv::decode(value.clone()).is_ok()
        }),
    }
}

fn leases(rows: Vec<(Bytes, Bytes)>) -> bool {
    // Keys of leases have 8 bytes. All others are attachments of keys to leases.
    let (leases, attachments): (Vec<_>, Vec<_>) = rows.into_iter().partition(|(key, _)| key.len() == 8);
    let attachments = attachments.into_iter().map(|(key, _)| key);
    let Ok(mut lessor) = Lessor::load(lease::Options::default(), leases, attachments) else {
        return false;
    };
    lessor.promote(Duration::from_secs(1), Duration::from_secs(1));
    let _ = lessor.next_wakeup(Duration::from_secs(2));
    let _ = lessor.leases(Duration::from_secs(2));
    let _ = lessor.expired(Duration::from_secs(u64::from(u32::MAX)), 100);
    true
}

fn users(rows: Vec<(Bytes, Bytes)>) -> bool {
    let names: Vec<String> = rows
        .iter()
        .map(|(key, _)| String::from_utf8_lossy(key).into_owned())
        .collect();
    let Ok(store) = state_machine::auth::AuthStore::load(rows, TOKENS.clone()) else {
        return false;
    };
    let rules = store.snapshot();
    for name in &names {
        let name = name.rsplit('/').next().unwrap_or_default();
        let _ = (rules.is_root(name), rules.credentials(name).is_ok());
    }
    true
}

fn members(rows: Vec<(Bytes, Bytes)>) -> bool {
    let meta = |key: &Bytes| key.starts_with(Cluster::META_PREFIX);
    let (meta, members): (Vec<_>, Vec<_>) = rows.into_iter().partition(|(key, _)| meta(key));
    let Ok(cluster) = Cluster::load(ClusterId(1), members, meta) else {
        return false;
    };
    for member in cluster.members() {
        let _ = member.to_pb();
    }
    let rows = |family| {
        let rows = cluster.rows().into_iter().filter(move |row| row.family == family);
        rows.filter_map(|row| Some((row.key, row.value?)))
    };
    let (members, meta) = (rows(RowFamily::Members), rows(RowFamily::Meta));
    let again = Cluster::load(ClusterId(1), members, meta).expect("a loaded cluster can be loaded again");
    assert_eq!(again, cluster);
    true
}
