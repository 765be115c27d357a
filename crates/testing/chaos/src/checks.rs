//! Checks of the members' resources and data, and of the times that clients have waited.

use crate::clients::ledger::revision;
use crate::history::{Call, Check, Record, Request};
use crate::testbed::{CLIENT_MEMORY_BYTES, QUOTA_BYTES, STORAGE_MEMORY_BYTES, Testbed};
use anyhow::ensure;
use clap::ValueEnum;
use std::cell::Cell;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::time::Duration;

/// The settings, and the parts of docs/operate/sizing.md that have none: 32 MiB of log entries, connections and recent events.
const MEMORY_LIMIT: u64 = STORAGE_MEMORY_BYTES + CLIENT_MEMORY_BYTES + (32 << 20) + (96 << 20);
/// Size of the files of a store once it has freed its compacted history. The data is far below the quota.
const STORE_LIMIT: u64 = 2 * QUOTA_BYTES;
/// Size of the journals of fjall, which do not depend on the data (docs/operate/sizing.md).
const JOURNALS_LIMIT: u64 = 200 << 20;
/// A read is late if writes that began after it have been succeeding for this long.
const READ_DELAY: Duration = Duration::from_millis(250);

/// Checks the memory of all members again and again, and records its peak.
pub(crate) async fn observe_memory(testbed: &Testbed, peak: &Cell<u64>) {
    loop {
        for member in testbed.members().filter(|member| !testbed.runs_etcd(*member)) {
            let bytes = testbed
                .member(member)
                .pid()
                .and_then(anonymous_memory)
                .unwrap_or(0);
            if bytes > MEMORY_LIMIT.max(peak.get()) {
                testbed.history.violation(
                    Check::Memory,
                    format!("m{member} uses {} MiB of memory", bytes >> 20),
                );
            }
            peak.set(peak.get().max(bytes));
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}

fn anonymous_memory(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("RssAnon:"))?;
    Some(line.split_whitespace().next()?.parse::<u64>().ok()? << 10)
}

/// Checks that the stores have freed the space of compacted history.
pub(crate) fn disk(testbed: &Testbed) -> anyhow::Result<()> {
    for (member, host) in testbed.hosts.iter().enumerate() {
        let entries = std::fs::read_dir(host.data.join("member/store"))
            .into_iter()
            .flatten();
        let (journals, others): (Vec<_>, Vec<_>) = entries
            .filter_map(|entry| Some(entry.ok()?.path()))
            .partition(|path| path.extension().is_some_and(|it| it == "jnl"));
        let [journals, bytes] = [journals, others].map(|paths| paths.iter().map(|it| size(it)).sum::<u64>());
        ensure!(
            journals <= JOURNALS_LIMIT,
            "the journals of m{member} take {} MiB",
            journals >> 20
        );
        ensure!(
            bytes <= STORE_LIMIT,
            "the store of m{member} takes {} MiB, with a quota of {} MiB",
            bytes >> 20,
            QUOTA_BYTES >> 20
        );
    }
    Ok(())
}

fn size(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flatten().map(|entry| size(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| 512 * file.blocks()),
    }
}

/// Checks that all members have the same keys and history.
pub(crate) async fn hashes(testbed: &Testbed) -> anyhow::Result<()> {
    let newest = revision(testbed.client(0).get("0", None).await?.header());
    let mut hashes = Vec::new();
    for member in testbed.members() {
        testbed.client(member).get("0", None).await?;
        let response = testbed.client(member).hash_kv(newest).await?;
        hashes.push((response.hash(), response.compact_version()));
    }
    ensure!(
        hashes.iter().all(|hash| *hash == hashes[0]),
        "hashes and compacted revisions at revision {newest}: {hashes:?}"
    );
    Ok(())
}

/// Checks that each member has responded to every kind of request since a time. One holder is enough for the lock.
pub(crate) fn served_since(record: &Record, members: usize, since: Duration) -> anyhow::Result<()> {
    for (member, request) in (0..members).flat_map(|member| {
        Request::value_variants()
            .iter()
            .map(move |request| (member, *request))
    }) {
        let mut recent = record
            .calls
            .iter()
            .rev()
            .take_while(|call| call.time.end >= since);
        let is_served = |call: &Call| {
            call.is_ok && call.request == request && (call.member == member || request == Request::Lock)
        };
        ensure!(
            recent.any(is_served),
            "no {request:?} has succeeded at m{member} since the faults ended"
        );
    }
    Ok(())
}

/// Checks that reads continue as soon as writes do. Both use one connection, so a busy machine slows them alike.
pub(crate) fn read_delay(record: &Record) -> anyhow::Result<()> {
    let slow = |call: &&Call| {
        call.request == Request::Read && call.is_ok && call.time.end - call.time.start > READ_DELAY
    };
    for read in record
        .calls
        .iter()
        .filter(slow)
        .filter(|read| !record.excuses(read))
    {
        let overtakes = |call: &&Call| {
            let is_write = matches!(call.request, Request::Put | Request::Txn) && call.is_ok;
            is_write
                && call.member == read.member
                && read.time.start < call.time.start
                && call.time.end < read.time.end
        };
        let ends: Vec<Duration> = record
            .calls
            .iter()
            .filter(overtakes)
            .map(|call| call.time.end)
            .collect();
        ensure!(
            ends.len() < 3 || ends[ends.len() - 1] - ends[0] < READ_DELAY,
            "a read at m{} waited during {:.3?}, while {} later writes succeeded there",
            read.member,
            read.time,
            ends.len()
        );
    }
    Ok(())
}

/// Returns the longest wait for each kind of request: of all calls, and of those that no fault excuses.
pub(crate) fn longest_waits(record: &Record) -> String {
    let describe = |request: &Request| {
        let calls = record.calls.iter().filter(|call| call.request == *request);
        let millis = |call: &Call| (call.time.end - call.time.start).as_millis();
        let all = calls.clone().map(millis).max().unwrap_or(0);
        let unexcused = calls
            .filter(|call| !record.excuses(call))
            .map(millis)
            .max()
            .unwrap_or(0);
        format!("{request:?} {all} ({unexcused})")
    };
    Request::value_variants()
        .iter()
        .map(describe)
        .collect::<Vec<_>>()
        .join(", ")
}
