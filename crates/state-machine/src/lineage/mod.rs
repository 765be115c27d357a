//! Decides whether two copies of the data have the same history.
//!
//! An index, a term, a revision or a time cannot show that: a cloned or rolled back disk reaches the same numbers with
//! other writes. A [`Lineage`] therefore has evidence, and [`compare`] is the only function that judges it.
//!
//! | evidence | shows |
//! | --- | --- |
//! | the founding, and the foundings that it branched from | that a cluster was created, restored or forced separately |
//! | the digest of the data with which the founding began | that members were restored from different snapshots |
//! | the checksum of an entry | that two logs are equal up to that entry |
//! | the indexes of each term, with the checksum of its first command | the same for every index of the term |
//!
//! Each command has a request ID that no other process uses, and Raft appends it to one log only. The checksum of a
//! command therefore stands for the whole log before it, like a running hash. Unlike a running hash, it can be computed
//! again after a snapshot from etcd or from a version without lineages.
//!
//! One process leads a term, so a term costs one checksum. That fails only for a machine that is cloned with its memory:
//! both copies then continue the term. Checksums of single entries, which the backup uses, separate those too.

mod compare;
mod terms;

pub use compare::{Relation, compare};
pub use terms::Terms;

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

support::seeded_bugs::declare! {
    /// Bugs that the tests of this module must find.
    pub enum LineageBug {
        /// The longer of two logs counts as the continuation of the shorter one.
        IndexMeansSameHistory,
        /// Two terms with the same number count as one.
        TermMeansSameLeader,
    }
}

/// The known facts about the history of one copy of the data. Any of them may be missing.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Lineage {
    /// Index of the last entry that the copy contains.
    pub head: u64,
    /// ID of the founding that the copy belongs to.
    #[serde(with = "hex")]
    pub founding: Option<u128>,
    /// The foundings whose log this one continues, oldest first.
    pub ancestors: Vec<Branch>,
    /// Digest of the data with which the founding began.
    pub base: Option<u64>,
    /// The latest terms up to `head`.
    pub terms: Terms,
    /// Results of [`checksum`] for some entries, by index.
    pub checksums: BTreeMap<u64, u32>,
}

/// The point at which a history left an earlier founding.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Branch {
    /// ID of the earlier founding, if it had one.
    #[serde(with = "hex")]
    pub founding: Option<u128>,
    /// Index of the last entry that was taken from it.
    pub index: u64,
}

impl Lineage {
    /// Returns the lineage of a copy that ends at `head`, without any evidence.
    pub fn at(head: u64) -> Lineage {
        Lineage {
            head,
            ..Lineage::default()
        }
    }
}

/// Returns the checksum of the log at an entry. An entry without a command is not unique, so its checksum continues
/// `previous`, that of the entry before.
pub fn checksum(previous: u32, index: u64, term: u64, command: Option<&[u8]>) -> u32 {
    let start = if command.is_some() { 0 } else { previous };
    let sum = crc32c::crc32c_append(start, &index.to_le_bytes());
    let sum = crc32c::crc32c_append(sum, &term.to_le_bytes());
    crc32c::crc32c_append(sum, command.unwrap_or_default())
}

/// IDs as hexadecimal text, because many readers of JSON lose numbers of 128 bits.
mod hex {
    use serde::de::Error;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<S: Serializer>(id: &Option<u128>, out: S) -> Result<S::Ok, S::Error> {
        id.map(|id| format!("{id:032x}")).serialize(out)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(input: D) -> Result<Option<u128>, D::Error> {
        let parse = |text: String| u128::from_str_radix(&text, 16).map_err(D::Error::custom);
        Option::<String>::deserialize(input)?.map(parse).transpose()
    }
}
