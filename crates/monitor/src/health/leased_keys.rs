//! Reports leased keys before they exhaust the memory. A member keeps all their names in memory, and no budget limits them.

use console::pb::Finding;
use console::pb::finding::Kind;

/// Share of the memory from which the names are a problem. The store and the clients can use most of the rest.
const PERCENT_MAX: u64 = 15;

/// `memory_bytes` is the memory that the member may use.
pub(super) fn finding(key_bytes: u64, memory_bytes: u64) -> Option<Finding> {
    let percent = key_bytes.saturating_mul(100).checked_div(memory_bytes)?;
    (percent >= PERCENT_MAX).then(|| {
        Kind::MemoryNearLimit.found(format!(
            "the names of keys with a lease take {percent} % of its memory ({} MiB); attach fewer keys to leases, or give \
             it more memory",
            key_bytes >> 20
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_share_of_known_memory_is_reported() {
        let detail = finding(64 << 20, 256 << 20).unwrap().detail;
        assert!(detail.contains("take 25 % of its memory (64 MiB)"), "{detail}");
        for memory_bytes in [0, 1 << 30, u64::MAX] {
            assert_eq!(finding(64 << 20, memory_bytes), None);
        }
    }
}
