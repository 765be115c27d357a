//! Comparison of the results of two servers.

use crate::differential::session::Outcome;
use crate::differential::step::Step;
use crate::differential::watch_stream::WatchTranscript;
use prost_reflect::{DynamicMessage, ReflectMessage as _};
use std::collections::BTreeMap;
use std::fmt;

/// The first difference between two servers. `ours` is the first server.
#[derive(Clone, Debug)]
pub enum Difference {
    /// Responses to one request.
    Response {
        /// Number of the step.
        index: usize,
        /// Response of our server.
        ours: String,
        /// Response of the other server.
        theirs: String,
    },
    /// Responses of a watcher.
    Watch {
        /// Stream and watcher.
        watcher: String,
        /// Index of the response.
        index: usize,
        /// Response of our server, `None` if there are no more.
        ours: Option<String>,
        /// Response of the other server.
        theirs: Option<String>,
    },
}

impl Difference {
    /// Returns the kind of difference without its details, so that shrinking keeps to the same difference.
    pub(crate) fn kind(&self, history: &[Step]) -> String {
        match self {
            Difference::Response { index, .. } => history[*index].name(),
            Difference::Watch { .. } => "watch".to_owned(),
        }
    }

    /// Returns the number of the last step that can have caused the difference.
    pub(crate) fn last_step(&self, history: &[Step]) -> usize {
        match self {
            Difference::Response { index, .. } => *index,
            Difference::Watch { .. } => history.len() - 1,
        }
    }
}

/// Returns the first step whose outcomes differ.
pub(crate) fn outcomes(ours: &[Outcome], theirs: &[Outcome]) -> Option<usize> {
    ours.iter()
        .zip(theirs)
        .position(|(ours, theirs)| ours != theirs && !is_stored_hash_difference(ours, theirs))
}

/// Returns whether the outcomes differ only in a hash that a compaction stored on one of the servers. After a
/// compaction to revision 0, etcd stores the hash under that number and returns it as the newest ever after. It also
/// stores the hash of a compaction to the revision that deleted the last keys. Quorate stores neither. Each server
/// keeps ten hashes. See this module's README.md.
fn is_stored_hash_difference(ours: &Outcome, theirs: &Outcome) -> bool {
    match (ours, theirs) {
        (Outcome::Response(ours), Outcome::Response(theirs)) => {
            let ([Some(our), Some(their)], same_header) = (
                [ours, theirs].map(Hash::of),
                ours.get_field_by_name("header") == theirs.get_field_by_name("header"),
            ) else {
                return false;
            };
            let to_a_deletion =
                our.revision == their.revision && !our.can_be_stored() && their.can_be_stored();
            same_header && (their.revision == 0 || to_a_deletion)
        }
        (Outcome::Response(stored), Outcome::Rejection { message, .. })
        | (Outcome::Rejection { message, .. }, Outcome::Response(stored)) => {
            message == COMPACTED && Hash::of(stored).is_some_and(|hash| hash.can_be_stored())
        }
        _ => false,
    }
}

const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";

/// Revisions to which a HashKV response applies.
struct Hash {
    revision: i64,
    compacted: i64,
}

impl Hash {
    /// Returns `None` for other responses.
    fn of(response: &DynamicMessage) -> Option<Hash> {
        let number = |field| response.get_field_by_name(field).and_then(|value| value.as_i64());
        (response.descriptor().name() == "HashKVResponse").then(|| Hash {
            revision: number("hash_revision").unwrap_or(0),
            compacted: number("compact_revision").unwrap_or(0),
        })
    }

    /// Returns whether a compaction can have stored the hash: the history is not compacted up to its end.
    fn can_be_stored(&self) -> bool {
        self.compacted < self.revision
    }
}

/// Returns the first watcher with different responses.
pub(crate) fn transcripts(
    ours: &BTreeMap<String, WatchTranscript>,
    theirs: &BTreeMap<String, WatchTranscript>,
) -> Option<Difference> {
    let nothing = WatchTranscript::default();
    for name in ours.keys().chain(theirs.keys()) {
        let [ours, theirs] = [ours, theirs].map(|transcripts| transcripts.get(name).unwrap_or(&nothing));
        for id in ours.watchers.keys().chain(theirs.watchers.keys()) {
            let events =
                [ours, theirs].map(|transcript| transcript.watchers.get(id).map_or(&[][..], Vec::as_slice));
            let length = events[0].len().max(events[1].len());
            if let Some(index) = (0..length).find(|index| events[0].get(*index) != events[1].get(*index)) {
                return Some(Difference::Watch {
                    watcher: format!("{name}, watcher {id}"),
                    index,
                    ours: events[0].get(index).cloned(),
                    theirs: events[1].get(index).cloned(),
                });
            }
        }
        if ours.end != theirs.end {
            return Some(Difference::Watch {
                watcher: format!("{name}, end"),
                index: 0,
                ours: ours.end.clone(),
                theirs: theirs.end.clone(),
            });
        }
    }
    None
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Difference::Response { index, ours, theirs } => {
                write!(f, "step {index}\n  ours:   {ours}\n  theirs: {theirs}")
            }
            Difference::Watch {
                watcher,
                index,
                ours,
                theirs,
            } => {
                let text = |events: &Option<String>| events.clone().unwrap_or_else(|| "nothing".to_owned());
                let (ours, theirs) = (text(ours), text(theirs));
                write!(
                    f,
                    "watch stream of {watcher}, message {index}\n  ours:   {ours}\n  theirs: {theirs}"
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::differential::catalog::POOL;

    fn hash(text: &str) -> Outcome {
        let kind = POOL.get_message_by_name("etcdserverpb.HashKVResponse").unwrap();
        Outcome::Response(DynamicMessage::parse_text_format(kind, text).unwrap())
    }

    #[test]
    fn only_hashes_that_a_compaction_left_may_differ() {
        let cases = [
            // etcd stores the hash of the earlier history for a compaction to the revision that deleted the last keys.
            (
                "hash: 1 compact_revision: 9 hash_revision: 9",
                "hash: 2 compact_revision: 4 hash_revision: 9",
                true,
            ),
            (
                "hash: 1 compact_revision: 9 hash_revision: 9",
                "hash: 2 compact_revision: 9 hash_revision: 9",
                false,
            ),
            (
                "hash: 1 compact_revision: 4 hash_revision: 9",
                "hash: 2 compact_revision: 4 hash_revision: 9",
                false,
            ),
            (
                "hash: 1 compact_revision: 9 hash_revision: 9",
                "hash: 2 compact_revision: 4 hash_revision: 8",
                false,
            ),
            // The hash of a compaction to revision 0, returned as the newest.
            ("hash: 1 hash_revision: 9", "hash: 2 compact_revision: -1", true),
            (
                "header { revision: 9 } hash: 1 hash_revision: 9",
                "header { revision: 8 } hash: 2",
                false,
            ),
        ];
        for (ours, theirs, allowed) in cases {
            assert_eq!(
                outcomes(&[hash(ours)], &[hash(theirs)]).is_none(),
                allowed,
                "{ours} and {theirs}"
            );
        }
    }
}
