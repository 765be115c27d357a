//! Imports the database of an etcd member as the store of one of ours, at the same position in the raft log.

use crate::database::BboltReader;
use crate::schema::ConfState;
use crate::{Error, Restored, Result};
use bytes::Bytes;
use model::{LogIndex, MemberId, Term};
use prost::Message;
use state_machine::ConsistentIndex;
use state_machine::membership::rows::Kind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};
use storage::{Backend, Batch, ColumnFamily};
use support::member_dir;

/// Returns the path of the database if the data directory belongs to etcd, that is, if it has no store of ours. With
/// one, the database is only a leftover of an earlier import. A store counts even if its link is missing or dangling.
/// One that was never finished (`store.unfinished`) does not count.
pub fn etcd_database(data_dir: &Path) -> io::Result<Option<PathBuf>> {
    let member = member_dir::path(data_dir);
    let database = member.join(member_dir::DATABASE);
    if !database.is_file() || crate::is_placeholder(&fs::File::open(&database)?)? {
        return Ok(None);
    }
    for entry in fs::read_dir(&member)? {
        let name = entry?.file_name();
        let name = name.to_string_lossy();
        if member_dir::is_store(&name) {
            return Ok(None);
        }
    }
    Ok(Some(database))
}

impl BboltReader {
    /// Returns index and term of the last raft log entry that the database includes.
    ///
    /// Fails for a database written by an etcd before 3.5, which does not store them.
    pub fn applied(&self) -> Result<(LogIndex, Term)> {
        Ok((
            LogIndex(self.number("consistent_index")?),
            Term(self.number("term")?),
        ))
    }

    /// Fills an empty store with the whole database, including the members and the position in the raft log, so that
    /// the member can continue from there. The store is durable when this returns.
    ///
    /// Takes the voters from the row `confState`, which is reliable only in a database that Quorate wrote. The crate
    /// `startup` imports those of etcd.
    pub fn import_data_dir(&self, backend: Arc<dyn Backend>) -> Result<Restored> {
        let mut rows = Batch::new();
        self.members(&mut rows)?;
        let (index, term) = self.applied()?;
        let configuration = self.configuration()?.into();
        ConsistentIndex {
            index,
            term,
            configuration,
        }
        .store(&mut rows, true);
        self.take_over(backend, rows)
    }

    /// Returns the members and the removed members as rows of a store.
    pub fn member_rows(&self) -> Result<Batch> {
        let mut rows = Batch::new();
        self.members(&mut rows)?;
        Ok(rows)
    }

    fn members(&self, batch: &mut Batch) -> Result<()> {
        for (bucket, kind) in [("members", Kind::Member), ("members_removed", Kind::Removed)] {
            let mut rows = self.rows(bucket)?;
            while let Some((key, value)) = rows.next()? {
                let id = std::str::from_utf8(key)
                    .ok()
                    .and_then(|id| u64::from_str_radix(id, 16).ok())
                    .ok_or_else(|| {
                        Error::Database(format!("invalid key {} in {bucket}", key.escape_ascii()))
                    })?;
                let value = if kind == Kind::Member { value } else { b"" };
                let key = kind.key(MemberId(id));
                batch.put(ColumnFamily::Members, key, Bytes::copy_from_slice(value));
            }
        }
        Ok(())
    }

    fn configuration(&self) -> Result<Vec<u8>> {
        let json = self
            .get("meta", b"confState")?
            .ok_or_else(|| missing("confState"))?;
        let state: ConfState = serde_json::from_slice(&json)
            .map_err(|error| Error::Database(format!("raft's configuration: {error}")))?;
        Ok(state.encode_to_vec())
    }

    fn number(&self, name: &str) -> Result<u64> {
        let row = self.get("meta", name.as_bytes())?.ok_or_else(|| missing(name))?;
        let row = <[u8; 8]>::try_from(&row[..])
            .map_err(|_| Error::Database(format!("{name} has {} bytes", row.len())))?;
        Ok(u64::from_be_bytes(row))
    }
}

fn missing(name: &str) -> Error {
    Error::Database(format!(
        "{name} is missing; the database was never used, or only by an etcd before 3.5"
    ))
}
