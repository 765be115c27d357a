//! The names and the contents of objects.
//!
//! The following objects are written under the destination. Times are in milliseconds since 1970. In names, times and
//! revisions are decimal, and all other numbers are hexadecimal.
//!
//! | Object | Name | Content |
//! | --- | --- | --- |
//! | timeline | cluster `-` time `-` member | the objects below |
//! | base snapshot | `snapshot/` index `-` revision `-` time `-` member | whether there is a hash (1), HashKV (4), compacted revision (8), revision (8), then the database in the `snapshot` crate's format |
//! | log segment | `log/` first index `-` last index `-` revision `-` time `-` checksum `-` member | entries |
//! | new-cluster marker | `new-cluster`, next to the timelines | plain text that is never read; from `quorateutl backup init` |
//! | claim | `claim/` first index that the log lacks | the name of the next segment, a line break, then the index and time of each entry with a new time, as differences in varints. Never encrypted |
//! | founding | `founding/` founding ID | empty |
//! | request | `request/` name of the newest base snapshot | one line break, without the header of `seal` |
//! | members | `members/` applied index `-` serial number `-` CRC-32C of the key's ID and the content | the members in etcd's JSON. The greatest name is valid |
//! | choice | `chosen/` time | one line break, without the header of `seal`; from `quorateutl backup choose` |
//! | use | `outlives/` time | empty. The cluster was still running while a diverged timeline had this rank |
//! | fork | `fork/` timeline | empty. The named timeline was in use when this one began, and has diverged from it |
//! | continuation | `continues/` index `-` timeline | empty. This timeline matches the named one up to the index |
//! | late entries | `untimed/` first index `-` last index `-` time `-` time | empty. The entries were committed between the two times |
//!
//! A timeline's *rank* is the time at which it began or was last chosen, whichever is later (`catalog/usage.rs`). The
//! checksum in a segment's name is `state_machine::lineage::checksum` at its last entry, or 0 if the uploader hadn't seen a command by
//! then.
//!
//! An entry consists of four varints, which are its index, term, time and the length of its command plus one, followed by
//! the command. Entries that don't affect the data, such as membership changes, have length 0 and no command. In a login,
//! the secret is replaced by a stand-in with the same length and CRC-32C, so every release computes the same checksums.
//!
//! A `promoted-FOUNDING` object holds the profile of the promoted member that replaced the cluster with that founding ID.
//!
//! The numbers that precede the database in a base snapshot are little-endian. `seal` describes the header and the frames
//! around the content of each object, and `trailer` what can follow them.

pub(crate) mod claim;
mod compress;
pub(crate) mod entry;
pub(crate) mod item;
pub(crate) mod key;
pub(crate) mod names;
pub(crate) mod seal;
pub(crate) mod snapshot;
pub(crate) mod trailer;
