//! Restores a backup: converts etcd's buckets to our rows.

use crate::database::BboltReader;
use crate::history::parse_version_key;
use crate::{Error, Result};
use bytes::Bytes;
use lease::rows::{attachment_key, decode_lease_key};
use model::pb::etcdserverpb::AlarmMember;
use model::{LeaseId, MemberId, Revision};
use mvcc::BulkLoad;
use prost::Message;
use state_machine::Alarms;
use std::collections::HashSet;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily};

/// Maximum number of lease attachments in one batch.
const BATCH_ROWS: usize = 10_000;

/// Result of a restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Restored {
    /// Newest revision.
    pub revision: Revision,
    /// Compacted revision.
    pub compacted: Revision,
    /// Number of live keys at the newest revision.
    pub keys: u64,
}

impl BboltReader {
    /// Fills an empty store with everything in the database except its members: keys with their history, leases, users,
    /// roles, alarms, the cluster version. `rows` are written last and complete the same state: the members, and the
    /// next index of their log. The store is durable when this returns.
    ///
    /// `bump` is added to the newest revision, and everything before the result is compacted. So a client that has seen
    /// newer revisions than those of the database never sees a revision twice.
    pub fn restore(&self, backend: Arc<dyn Backend>, bump: u64, rows: Batch) -> Result<Restored> {
        self.load(backend, bump, rows, bump == 0)
    }

    /// Like [`BboltReader::restore`], for a member that continues the history of the database.
    pub fn take_over(&self, backend: Arc<dyn Backend>, rows: Batch) -> Result<Restored> {
        // Only a restore by etcd's own tool leaves data in term 1, because the first election begins term 2.
        let is_restored = self.applied().is_ok_and(|(_, term)| term.0 == 1);
        self.load(backend, 0, rows, is_restored)
    }

    fn load(&self, backend: Arc<dyn Backend>, bump: u64, rows: Batch, is_fork: bool) -> Result<Restored> {
        let Some(mut load) = BulkLoad::begin(&*backend, self.bytes())? else {
            return Err(Error::Corrupt("restore requires an empty store".into()));
        };
        let (newest, compacted) = self.position()?;
        let (newest, compacted) = match i64::try_from(bump) {
            Ok(0) => (newest, compacted),
            Ok(bump) => {
                let bumped = newest.0.checked_add(bump).map(Revision);
                let bumped = bumped.ok_or_else(|| Error::Corrupt("revision bump is too large".into()))?;
                (bumped, bumped)
            }
            Err(_) => return Err(Error::Corrupt("revision bump is too large".into())),
        };
        if is_fork {
            load.note_fork();
        }
        self.import_keys(&mut load)?;

        let mut batch = Batch::new();
        let leases = self.leases(&mut batch)?;
        self.auth(&mut batch)?;
        self.cluster(&mut batch)?;
        backend.write(batch)?;
        let mut attachments = Vec::new();
        let keys = load.finish(newest, compacted, &mut |key, lease| {
            // As in etcd, keys of a lease that does not exist remain without it.
            if leases.contains(&lease) {
                attachments.push((lease as u64, attachment_key(LeaseId(lease), key)));
            }
            if attachments.len() == BATCH_ROWS {
                attach(&*backend, &mut attachments)?;
            }
            Ok(())
        })?;
        attach(&*backend, &mut attachments)?;
        // The applied index must not become durable before the data that it covers.
        backend.flush()?;
        backend.write(rows)?;
        backend.flush()?;
        Ok(Restored {
            revision: newest,
            compacted,
            keys,
        })
    }

    fn import_keys(&self, load: &mut BulkLoad<'_>) -> Result<()> {
        let mut rows = self.rows("key")?;
        while let Some((key, value)) = rows.next()? {
            let (at, kind) = parse_version_key(key)?;
            // An empty row only reserves its revision.
            if value.is_empty() {
                continue;
            }
            load.add(at, kind, value)?;
        }
        Ok(())
    }

    /// Restores leases with their full TTL.
    fn leases(&self, batch: &mut Batch) -> Result<HashSet<i64>> {
        let mut leases = HashSet::new();
        let mut rows = self.rows("lease")?;
        while let Some((key, value)) = rows.next()? {
            let id = decode_lease_key(key).ok_or_else(|| invalid_row("lease", key))?;
            leases.insert(id.0);
            put(batch, ColumnFamily::Lease, key, value);
        }
        Ok(leases)
    }

    fn auth(&self, batch: &mut Batch) -> Result<()> {
        for (bucket, prefix) in [
            ("authUsers", state_machine::auth::rows::USER),
            ("authRoles", state_machine::auth::rows::ROLE),
        ] {
            let mut rows = self.rows(bucket)?;
            while let Some((key, value)) = rows.next()? {
                put(batch, ColumnFamily::Auth, &[prefix, key].concat(), value);
            }
        }
        for (etcd_key, key) in [
            ("authEnabled", state_machine::auth::rows::ENABLED),
            ("authRevision", state_machine::auth::rows::REVISION),
        ] {
            if let Some(value) = self.get("auth", etcd_key.as_bytes())? {
                put(batch, ColumnFamily::Auth, key, &value);
            }
        }
        Ok(())
    }

    fn cluster(&self, batch: &mut Batch) -> Result<()> {
        for (etcd_key, key) in [
            ("clusterVersion", state_machine::membership::rows::VERSION),
            ("downgrade", state_machine::membership::rows::DOWNGRADE),
        ] {
            if let Some(value) = self.get("cluster", etcd_key.as_bytes())? {
                put(batch, ColumnFamily::Meta, key, &value);
            }
        }
        let mut rows = self.rows("alarm")?;
        while let Some((key, _)) = rows.next()? {
            let alarm = AlarmMember::decode(key).map_err(|_| invalid_row("alarm", key))?;
            let row = Alarms::row(alarm.alarm, MemberId(alarm.member_id));
            batch.put(ColumnFamily::Meta, row, Bytes::new());
        }
        Ok(())
    }
}

/// Writes and removes rows of `lease_keys`, each with its lease. They come in the order of their keys.
fn attach(backend: &dyn Backend, attachments: &mut Vec<(u64, Bytes)>) -> storage::Result<()> {
    // The engine ingests sorted rows faster.
    attachments.sort_by_key(|(lease, _)| *lease);
    let mut batch = Batch::new();
    for (_, row) in attachments.drain(..) {
        batch.put(ColumnFamily::LeaseKeys, row, Bytes::new());
    }
    backend.write(batch)
}

fn put(batch: &mut Batch, family: ColumnFamily, key: &[u8], value: &[u8]) {
    batch.put(family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
}

fn invalid_row(bucket: &str, key: &[u8]) -> Error {
    Error::Database(format!("cannot decode row {} of {bucket}", key.escape_ascii()))
}
