//! The comparison of data with members that run etcd, which no operator has asked for.
//!
//! etcd holds its writes while it scans its keys for a hash. It scans for every revision from its compacted one on. For an
//! older revision, it returns the hash that it has kept from a compaction, or an error.

use super::hash_checks::differing_from;
use crate::{Handle, Result};
use model::{MemberId, Revision};
use mvcc::{HashKv, Read};
use support::seeded_bugs::seeded_bug;

/// Largest store that others are asked to scan. etcd takes about 5 ms for each megabyte.
const SCAN_BYTES_MAX: u64 = 2 << 20;

support::seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub(crate) enum ComparisonBug {
        /// A learner asks for hashes.
        LearnerAsks,
        /// A large store is scanned.
        SizeIgnored,
        /// The hash of the newest compaction is requested, which a restarted etcd has to compute.
        NewestCompactionAsked,
    }
}

/// Regular comparisons that cause the other members no noticeable work.
#[derive(Default)]
pub struct DataComparison {
    /// Compacted revision at the last turn. The others have had a whole interval to apply that compaction.
    compacted: Revision,
    /// The last compaction that was compared.
    compared: Revision,
}

struct OwnState {
    votes: bool,
    bytes: u64,
    compacted: Revision,
    /// Hashes of compactions, oldest first.
    hashes: Vec<HashKv>,
}

enum Subject {
    AllData,
    Compaction(HashKv),
}

impl DataComparison {
    /// Returns the members whose data is found to differ. Call about once a minute. A learner compares nothing.
    pub async fn turn(&mut self, handle: &Handle) -> Result<Vec<MemberId>> {
        let maintenance = handle.maintenance();
        let store = &maintenance.node.state.store;
        let own = OwnState {
            votes: maintenance.node.votes(),
            bytes: store.sizes().allocated,
            compacted: store.view().compacted(),
            hashes: store.compaction_hashes(),
        };
        match self.choose(&own) {
            None => Ok(Vec::new()),
            Some(Subject::AllData) => maintenance.differing_members().await,
            Some(Subject::Compaction(hash)) => Ok(differing_from(maintenance.node, hash).await),
        }
    }

    #[seeded_bug(ComparisonBug::LearnerAsks, !own.votes => false)]
    #[seeded_bug(ComparisonBug::SizeIgnored, own.bytes <= SCAN_BYTES_MAX => true)]
    #[seeded_bug(ComparisonBug::NewestCompactionAsked, hash.hash_revision < settled => hash.hash_revision <= settled)]
    fn choose(&mut self, own: &OwnState) -> Option<Subject> {
        let settled = std::mem::replace(&mut self.compacted, own.compacted);
        if !own.votes {
            return None;
        }
        if own.bytes <= SCAN_BYTES_MAX {
            return Some(Subject::AllData);
        }
        let hash = own.hashes.iter().rfind(|hash| hash.hash_revision < settled)?;
        let is_new = std::mem::replace(&mut self.compared, hash.hash_revision) != hash.hash_revision;
        is_new.then_some(Subject::Compaction(*hash))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TURNS: i64 = 8;

    #[derive(Default)]
    struct Work {
        requests: u32,
        scans: u32,
    }

    /// Returns the work of an etcd that is one turn behind, and has lost its hashes. Each bit of `compactions` is a turn.
    fn work_of_etcd(votes: bool, bytes: u64, compactions: u8) -> Work {
        let (mut comparison, mut work) = (DataComparison::default(), Work::default());
        let mut own = OwnState {
            votes,
            bytes,
            compacted: Revision::NEVER_COMPACTED,
            hashes: Vec::new(),
        };
        for turn in 0..=TURNS {
            let (compacted_at_etcd, newest) = (own.compacted, Revision(turn + 1));
            if turn < TURNS && compactions & (1 << turn) != 0 {
                own.hashes.push(HashKv {
                    hash: 0,
                    compact_revision: own.compacted,
                    hash_revision: newest,
                });
                own.compacted = newest;
            }
            let asked = match comparison.choose(&own) {
                None => continue,
                Some(Subject::AllData) => newest,
                Some(Subject::Compaction(hash)) => hash.hash_revision,
            };
            work.requests += 1;
            work.scans += u32::from(asked >= compacted_at_etcd);
        }
        work
    }

    fn is_wrong(compactions: u8) -> bool {
        let large = work_of_etcd(true, 20 << 20, compactions);
        large.scans > 0
            || large.requests != compactions.count_ones().saturating_sub(1)
            || work_of_etcd(true, 100_000, compactions).scans == 0
            || [100_000, 20 << 20]
                .into_iter()
                .any(|bytes| work_of_etcd(false, bytes, compactions).requests > 0)
    }

    /// Fault: etcd holds its writes every minute, or a voter never compares its data.
    #[test]
    fn only_voters_ask_and_etcd_never_scans_a_large_store() {
        assert_eq!((0..=u8::MAX).find(|compactions| is_wrong(*compactions)), None);
    }

    support::seeded_bugs::test_detection!(seeded_bugs_are_found, ComparisonBug, || (0..=u8::MAX)
        .any(is_wrong));
}
