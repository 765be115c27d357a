//! Describes everything that clients can read from a store, one fact in each line.

use super::sample;
use crate::compatibility::TIMEOUT;
use anyhow::{Context, Result, bail, ensure};
use e2e::Cluster;
use etcd_client::{
    AlarmAction, AlarmType, Client, GetOptions, KeyValue, LeaseTimeToLiveOptions, WatchOptions,
};

/// Begins the lines that a restore changes.
const MEMBER: &str = "member ";

pub(super) async fn describe(cluster: &Cluster) -> Result<String> {
    let client = &mut sample::root(cluster).await?;
    let mut lines = Vec::new();
    keys(client, &mut lines).await?;
    leases(client, &mut lines).await?;
    users(client, &mut lines).await?;
    let alarms = client.alarm(AlarmAction::Get, AlarmType::None, None).await?;
    lines.push(format!("alarms {}", alarms.alarms().len()));
    let members = client.member_list().await?;
    let cluster_id = members.header().context("a header")?.cluster_id();
    for member in members.members() {
        let (id, name, urls) = (member.id(), member.name(), member.peer_urls());
        lines.push(format!("{MEMBER}{id:x} of {cluster_id:x} {name} {urls:?}"));
    }
    Ok(lines.join("\n") + "\n")
}

/// Fails at the first difference between two descriptions.
pub(super) fn compare(expected: &str, found: &str, with_members: bool) -> Result<()> {
    let is_compared = |line: &&str| with_members || !line.starts_with(MEMBER);
    let (mut expected, mut found) = (
        expected.lines().filter(is_compared),
        found.lines().filter(is_compared),
    );
    loop {
        match (expected.next(), found.next()) {
            (None, None) => return Ok(()),
            (expected, found) if expected == found => {}
            (expected, found) => bail!("the content differs\nexpected: {expected:?}\nfound:    {found:?}"),
        }
    }
}

/// Describes the keys at the oldest and the newest revision, a checksum of those at each other one, and all events.
async fn keys(client: &mut Client, lines: &mut Vec<String>) -> Result<()> {
    let hash = client.hash_kv(0).await?;
    let (oldest, newest) = (
        hash.compact_version(),
        hash.header().context("a header")?.revision(),
    );
    lines.push(format!("revisions {oldest} to {newest}, hash {}", hash.hash()));
    let at = |revision| Some(GetOptions::new().with_all_keys().with_revision(revision));
    ensure!(
        client.get("", at(oldest - 1)).await.is_err(),
        "a compacted revision can be read"
    );
    for revision in oldest..=newest {
        let response = client.get("", at(revision)).await?;
        let keys: Vec<String> = response.kvs().iter().map(key_value).collect();
        let checksum = crc32c::crc32c(keys.join("\n").as_bytes());
        lines.push(format!(
            "at {revision}: {} keys, checksum {checksum:08x}",
            response.count()
        ));
        if revision == oldest || revision == newest {
            lines.extend(keys.iter().map(|key| format!("at {revision}: {key}")));
        }
    }
    let options = WatchOptions::new()
        .with_all_keys()
        .with_prev_key()
        .with_start_revision(oldest + 1);
    let mut stream = client.watch("", Some(options)).await?;
    let mut seen = oldest;
    while seen < newest {
        let response = tokio::time::timeout(TIMEOUT, stream.message()).await??;
        let response = response
            .filter(|response| !response.canceled())
            .context("the watch ended")?;
        for event in response.events() {
            let kv = event.kv().context("an event has a key")?;
            let previous = event.prev_kv().map(|kv| format!(", was {}", bytes(kv.value())));
            lines.push(format!(
                "{:?} {}{}",
                event.event_type(),
                key_value(kv),
                previous.unwrap_or_default()
            ));
            seen = kv.mod_revision();
        }
    }
    Ok(())
}

async fn leases(client: &mut Client, lines: &mut Vec<String>) -> Result<()> {
    let mut ids: Vec<i64> = client
        .leases()
        .await?
        .leases()
        .iter()
        .map(|lease| lease.id())
        .collect();
    ids.sort();
    for id in ids {
        let lease = client
            .lease_time_to_live(id, Some(LeaseTimeToLiveOptions::new().with_keys()))
            .await?;
        let mut keys: Vec<String> = lease.keys().iter().map(|key| bytes(key)).collect();
        keys.sort();
        lines.push(format!(
            "lease {id:x} for {} s [{}]",
            lease.granted_ttl(),
            keys.join(" ")
        ));
    }
    Ok(())
}

async fn users(client: &mut Client, lines: &mut Vec<String>) -> Result<()> {
    for user in client.user_list().await?.users() {
        lines.push(format!("user {user} {:?}", client.user_get(user).await?.roles()));
    }
    for role in client.role_list().await?.roles() {
        lines.push(format!("role {role}"));
        for permission in client.role_get(role).await?.permissions() {
            let (key, end) = (bytes(permission.key()), bytes(permission.range_end()));
            // The client turns these two kinds of ends into flags.
            let (prefix, from) = (permission.is_prefix(), permission.is_from_key());
            lines.push(format!(
                "role {role} type {} {key} to {end}, prefix {prefix}, from key {from}",
                permission.get_type()
            ));
        }
    }
    Ok(())
}

fn key_value(kv: &KeyValue) -> String {
    format!(
        "{} = {} created {} modified {} version {} lease {:x}",
        bytes(kv.key()),
        bytes(kv.value()),
        kv.create_revision(),
        kv.mod_revision(),
        kv.version(),
        kv.lease(),
    )
}

fn bytes(bytes: &[u8]) -> String {
    match bytes.len() {
        ..=32 => format!("\"{}\"", bytes.escape_ascii()),
        len => format!("({len} bytes, checksum {:08x})", crc32c::crc32c(bytes)),
    }
}
