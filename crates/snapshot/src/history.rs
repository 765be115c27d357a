//! Status, revisions and hashes of a database, without restoring it.

use crate::database::BboltReader;
use crate::{Error, Result};
use crc32c::crc32c_append;
use model::pb::mvccpb::KeyValue;
use model::{EventKind, Rejection, Revision, RevisionKey};
use mvcc::HashKv;
use prost::Message;
use std::collections::{HashMap, HashSet};

/// Status of a snapshot, as etcd's tools show it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    /// CRC-32C over all buckets.
    pub hash: u32,
    /// Newest stored revision.
    pub revision: i64,
    /// Number of live keys at that revision.
    pub keys: u64,
    /// Size of all pages in bytes.
    pub bytes: u64,
    /// Storage version such as `3.7.0`; empty if none is stored.
    pub version: String,
}

impl BboltReader {
    /// Reads the whole database and returns its status. Holds the name of every live key in memory.
    pub fn status(&self) -> Result<Status> {
        let mut status = Status {
            hash: 0,
            revision: 0,
            keys: 0,
            bytes: self.bytes(),
            version: self.storage_version()?.unwrap_or_default(),
        };
        let mut live = HashSet::new();
        for name in self.buckets()? {
            status.hash = crc32c_append(status.hash, &name);
            let mut rows = self.bucket(&name)?;
            while let Some((key, value)) = rows.next()? {
                status.hash = crc32c_append(crc32c_append(status.hash, key), value);
                if name != b"key" {
                    continue;
                }
                let (at, kind) = parse_version_key(key)?;
                status.revision = at.main.0;
                let kv = KeyValue::decode(value).map_err(|_| invalid_key_value(at))?;
                match kind {
                    EventKind::Put => live.insert(kv.key),
                    EventKind::Delete => live.remove(&kv.key),
                };
            }
        }
        status.keys = live.len() as u64;
        Ok(status)
    }

    /// Calls `visit` with every version and its encoded `KeyValue`, in the order of their revisions.
    pub fn versions(&self, mut visit: impl FnMut(RevisionKey, EventKind, &[u8])) -> Result<()> {
        let mut rows = self.rows("key")?;
        while let Some((key, value)) = rows.next()? {
            let (at, kind) = parse_version_key(key)?;
            visit(at, kind, value);
        }
        Ok(())
    }

    /// Returns the storage version, if one is stored.
    pub fn storage_version(&self) -> Result<Option<String>> {
        let version = self.get("meta", b"storageVersion")?;
        Ok(version.map(|version| String::from_utf8_lossy(&version).into_owned()))
    }

    /// Returns the newest and the compacted revision, as an etcd that opens the database has them. A scheduled
    /// compaction counts as done.
    pub fn position(&self) -> Result<(Revision, Revision)> {
        let mut compacted = Revision::NEVER_COMPACTED;
        for name in ["scheduledCompactRev", "finishedCompactRev"] {
            if let Some(row) = self.get("meta", name.as_bytes())? {
                compacted = compacted.max(parse_version_key(&row)?.0.main);
            }
        }
        let mut newest = compacted.max(Revision::EMPTY_STORE);
        if let Some(key) = self.last_key("key")? {
            newest = newest.max(parse_version_key(&key)?.0.main);
        }
        Ok((newest, compacted))
    }

    /// Returns etcd's HashKV at `revision`; 0 means the newest. Reads the history twice, and holds all keys in memory,
    /// if part of it is compacted.
    ///
    /// Rejects a revision that is compacted or in the future.
    pub fn hash_kv(&self, revision: Revision) -> Result<HashKv> {
        let (newest, compacted) = self.position()?;
        let revision = match revision {
            Revision(0) => newest,
            asked if asked.0 > 0 && asked < compacted => return Err(rejected(Rejection::Compacted)),
            asked if asked > newest => return Err(rejected(Rejection::FutureRevision)),
            asked => asked,
        };
        let live = match compacted.0 > 0 {
            true => Some(self.live(revision)?),
            false => None,
        };
        let live = live.filter(|live| !live.is_empty());
        let mut hash = crc32c::crc32c(b"key");
        let mut rows = self.rows("key")?;
        while let Some((key, value)) = rows.next()? {
            let (at, kind) = parse_version_key(key)?;
            if at.main > revision {
                break;
            }
            let obsolete = at.main <= compacted && live.as_ref().is_some_and(|live| !live.contains(&at));
            // Some versions of etcd remove these deletions, others keep them.
            let last_deletion = at.main == compacted && kind == EventKind::Delete;
            if !obsolete && !last_deletion {
                hash = crc32c_append(crc32c_append(hash, key), value);
            }
        }
        Ok(HashKv {
            hash,
            compact_revision: compacted,
            hash_revision: revision,
        })
    }

    /// Returns the versions of all keys that are live at `revision`.
    fn live(&self, revision: Revision) -> Result<HashSet<RevisionKey>> {
        let mut newest: HashMap<_, RevisionKey> = HashMap::new();
        let mut rows = self.rows("key")?;
        while let Some((key, value)) = rows.next()? {
            let (at, kind) = parse_version_key(key)?;
            if at.main > revision {
                break;
            }
            let key = KeyValue::decode(value).map_err(|_| invalid_key_value(at))?.key;
            match kind {
                EventKind::Put => newest.insert(key, at),
                EventKind::Delete => newest.remove(&key),
            };
        }
        Ok(newest.into_values().collect())
    }
}

fn rejected(rejection: Rejection) -> Error {
    Error::Keys(mvcc::Error::Rejected(rejection))
}

pub(crate) fn invalid_key_value(at: RevisionKey) -> Error {
    Error::Database(format!("revision {}/{} has an invalid KeyValue", at.main, at.sub))
}

/// Decodes a key of the bucket `key`; the inverse of `schema::bucket_key`.
pub(crate) fn parse_version_key(key: &[u8]) -> Result<(RevisionKey, EventKind)> {
    let invalid = || Error::Database(format!("{} is not a revision", key.escape_ascii()));
    let (main, rest) = key.split_first_chunk().ok_or_else(invalid)?;
    let (underscore, rest) = rest.split_first().ok_or_else(invalid)?;
    let (sub, suffix) = rest.split_first_chunk().ok_or_else(invalid)?;
    let kind = match suffix {
        b"" => EventKind::Put,
        b"t" => EventKind::Delete,
        _ => return Err(invalid()),
    };
    let at = RevisionKey {
        main: Revision(i64::from_be_bytes(*main)),
        sub: i64::from_be_bytes(*sub),
    };
    if *underscore != b'_' || at.main.0 < 0 || at.sub < 0 {
        return Err(invalid());
    }
    Ok((at, kind))
}
