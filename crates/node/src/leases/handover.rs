//! Carries the remaining times of leases to the next leader: over the network after a transfer, and through a file if
//! this member stops as leader. [`lease::Handover`] has the rules.
//!
//! The file is `member/lease-times`. It has the applied index, the term, pairs of lease ID and milliseconds (8 bytes each),
//! and a CRC-32C, all big-endian. It is ignored if it is corrupt or the index doesn't match.

use crate::state::core::Core;
use crate::state::shared::Shared;
use bytes::{Buf, BufMut};
use lease::Handover;
use model::{LeaseId, MemberId};
use std::path::PathBuf;
use std::time::Duration;
use std::{fs, io};
use support::member_dir;

/// Leases in one request, and under one lock of the successor's lessor.
const LEASES_PER_REQUEST: usize = 20_000;
/// Interval between two questions whether the successor has taken up the leases.
const RETRY: Duration = Duration::from_millis(20);
/// Size of a lease in the file: id and milliseconds.
const LEASE_BYTES: usize = 16;

/// Sends the times to the member to which the leadership of `term` was transferred. If that fails, or takes longer
/// than an election timeout, the other leases keep their full TTL.
pub(crate) async fn send(node: &Core, term: u64, successor: MemberId) {
    if node.state.lessor.lock().is_empty() {
        return;
    }
    let send = |leases: &[(LeaseId, Duration)]| {
        let leases = leases.to_vec();
        node.resources
            .peers
            .hand_over_leases(successor, Handover { term, leases })
    };
    let handover = async {
        // These two steps establish the order that `Lessor::hand_over` requires.
        while !send(&[]).await.ok()? {
            tokio::time::sleep(RETRY).await;
        }
        node.read_barrier().await.ok()?;
        let handover = node.state.lessor.lock().hand_over(term, node.clock.now())?;
        for leases in handover.leases.chunks(LEASES_PER_REQUEST) {
            send(leases).await.ok()?;
        }
        Some(())
    };
    let result = tokio::time::timeout(node.options.election_timeout, handover).await;
    if result != Ok(Some(())) {
        tracing::info!(to = %successor, "cannot pass on the remaining times of leases; they get their full TTL");
    }
}

/// Saves the times if this member was the leader until its engine stopped. The file is not synced: after a loss of
/// power, leases get their full TTL, as after any crash.
pub(crate) fn save(node: &Shared) {
    let mut lessor = node.state.lessor.lock();
    let handover = lessor
        .primary_term()
        .and_then(|term| lessor.hand_over(term, node.clock.now()));
    drop(lessor);
    let Some(handover) = handover.filter(|handover| !handover.leases.is_empty()) else {
        return;
    };
    if let Err(error) = fs::write(path(node), encode(&handover, node.applied_index.get().0)) {
        tracing::warn!(%error, "cannot save the remaining times of leases; they get their full TTL");
    }
}

/// Takes up the saved times, if the store has not changed since. Call before the engine starts.
pub(crate) fn load(node: &Shared, applied: u64) {
    let path = path(node);
    match fs::read(&path) {
        Ok(bytes) => {
            if let Some(handover) = decode(&bytes, applied) {
                node.state.lessor.lock().resume(handover);
            }
            // A file that stays is harmless, because a member leads in each term at most once.
            let _ = fs::remove_file(path);
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        Err(error) => {
            tracing::warn!(%error, "cannot read the remaining times of leases; they get their full TTL")
        }
    }
}

fn path(node: &Shared) -> PathBuf {
    member_dir::join(&node.resources.data_dir, member_dir::LEASE_TIMES)
}

fn encode(handover: &Handover, applied: u64) -> Vec<u8> {
    let mut bytes = Vec::with_capacity((handover.leases.len() + 2) * LEASE_BYTES);
    bytes.put_u64(applied);
    bytes.put_u64(handover.term);
    for (id, remaining) in &handover.leases {
        bytes.put_i64(id.0);
        bytes.put_u64(remaining.as_nanos().div_ceil(1_000_000) as u64);
    }
    bytes.put_u32(crc32c::crc32c(&bytes));
    bytes
}

/// Returns `None` if the file is damaged, or belongs to another applied index.
fn decode(bytes: &[u8], applied: u64) -> Option<Handover> {
    let (mut bytes, crc) = bytes.split_last_chunk()?;
    if crc32c::crc32c(bytes) != u32::from_be_bytes(*crc) || bytes.try_get_u64().ok()? != applied {
        return None;
    }
    let term = bytes.try_get_u64().ok()?;
    let lease = |mut bytes: &[u8]| (LeaseId(bytes.get_i64()), Duration::from_millis(bytes.get_u64()));
    let leases = bytes.as_chunks::<LEASE_BYTES>().0.iter();
    let leases = leases.map(|bytes| lease(bytes)).collect();
    Some(Handover { term, leases })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_file_of_the_same_store_is_used() {
        let handover = Handover {
            term: 7,
            leases: vec![
                (LeaseId(-1), Duration::from_millis(1500)),
                (LeaseId(2), Duration::ZERO),
            ],
        };
        let bytes = encode(&handover, 40);
        assert_eq!(decode(&bytes, 40), Some(handover));
        assert_eq!(decode(&bytes, 41), None);
        for position in 0..bytes.len() {
            assert_eq!(decode(&bytes[..position], 40), None);
            let mut flipped = bytes.clone();
            flipped[position] ^= 1;
            assert_eq!(decode(&flipped, 40), None);
        }
    }
}
