//! Restores a backup: converts etcd's buckets to our rows.

use crate::database::BboltReader;
use crate::history::parse_version_key;
use crate::{Error, Result};
use bytes::Bytes;
use model::pb::etcdserverpb::AlarmMember;
use model::{KeyRange, Revision};
use mvcc::{Read, Store, Writer};
use prost::Message;
use std::collections::HashSet;
use std::ops::ControlFlow;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily};

/// Bytes of uncommitted rows from which a batch is written.
const BATCH_BYTES: usize = 8 << 20;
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
        let (store, mut writer) = Store::open(backend.clone(), mvcc::Options::default())?;
        if writer.revision() != Revision::EMPTY_STORE {
            return Err(Error::Corrupt("restore requires an empty store".into()));
        }
        let (newest, compacted) = self.import_keys(&mut writer)?;
        let (newest, compacted) = match i64::try_from(bump) {
            Ok(0) => (newest, compacted),
            Ok(bump) => {
                let bumped = newest.0.checked_add(bump).map(Revision);
                let bumped = bumped.ok_or_else(|| Error::Corrupt("revision bump is too large".into()))?;
                (bumped, bumped)
            }
            Err(_) => return Err(Error::Corrupt("revision bump is too large".into())),
        };
        writer.import_position(newest, compacted)?;
        writer.commit()?;

        let mut batch = Batch::new();
        let leases = self.leases(&mut batch)?;
        self.auth(&mut batch)?;
        self.cluster(&mut batch)?;
        backend.write(batch)?;
        let keys = attach_keys(&store, &*backend, &leases)?;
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

    fn import_keys(&self, writer: &mut Writer) -> Result<(Revision, Revision)> {
        let (newest, compacted) = self.position()?;
        let mut rows = self.rows("key")?;
        while let Some((key, value)) = rows.next()? {
            let (at, kind) = parse_version_key(key)?;
            // An empty row only reserves its revision.
            if value.is_empty() {
                continue;
            }
            writer.import(at, kind, value)?;
            if writer.pending_bytes() > BATCH_BYTES {
                writer.commit()?;
            }
        }
        Ok((newest, compacted))
    }

    /// Restores leases with their full TTL.
    fn leases(&self, batch: &mut Batch) -> Result<HashSet<i64>> {
        let mut leases = HashSet::new();
        let mut rows = self.rows("lease")?;
        while let Some((key, value)) = rows.next()? {
            let id = key.try_into().map_err(|_| invalid_row("lease", key))?;
            leases.insert(i64::from_be_bytes(id));
            put(batch, ColumnFamily::Lease, key, value);
        }
        Ok(leases)
    }

    fn auth(&self, batch: &mut Batch) -> Result<()> {
        for (bucket, prefix) in [("authUsers", &b"user/"[..]), ("authRoles", b"role/")] {
            let mut rows = self.rows(bucket)?;
            while let Some((key, value)) = rows.next()? {
                put(batch, ColumnFamily::Auth, &[prefix, key].concat(), value);
            }
        }
        for (etcd_key, key) in [("authEnabled", &b"enabled"[..]), ("authRevision", b"revision")] {
            if let Some(value) = self.get("auth", etcd_key.as_bytes())? {
                put(batch, ColumnFamily::Auth, key, &value);
            }
        }
        Ok(())
    }

    fn cluster(&self, batch: &mut Batch) -> Result<()> {
        for (etcd_key, key) in [
            ("clusterVersion", "cluster/version"),
            ("downgrade", "cluster/downgrade"),
        ] {
            if let Some(value) = self.get("cluster", etcd_key.as_bytes())? {
                put(batch, ColumnFamily::Meta, key.as_bytes(), &value);
            }
        }
        let mut rows = self.rows("alarm")?;
        while let Some((key, _)) = rows.next()? {
            let alarm = AlarmMember::decode(key).map_err(|_| invalid_row("alarm", key))?;
            let mut row = b"alarm/".to_vec();
            row.extend(alarm.alarm.to_be_bytes());
            row.extend(alarm.member_id.to_be_bytes());
            put(batch, ColumnFamily::Meta, &row, b"");
        }
        Ok(())
    }
}

/// Attaches live keys to their leases. Returns the number of live keys.
fn attach_keys(store: &Store, backend: &dyn Backend, leases: &HashSet<i64>) -> Result<u64> {
    let mut keys = 0;
    let mut batch = Batch::new();
    let mut result = Ok(());
    store.view().scan(&KeyRange::all(), &mut |kv| {
        keys += 1;
        // As in etcd, keys of a lease that does not exist remain without it.
        if leases.contains(&kv.lease) {
            let key = [&kv.lease.to_be_bytes(), &kv.key[..]].concat();
            put(&mut batch, ColumnFamily::LeaseKeys, &key, b"");
        }
        if batch.ops().len() == BATCH_ROWS {
            result = backend.write(std::mem::take(&mut batch));
        }
        match result {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    })?;
    result?;
    backend.write(batch)?;
    Ok(keys)
}

fn put(batch: &mut Batch, family: ColumnFamily, key: &[u8], value: &[u8]) {
    batch.put(family, Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
}

fn invalid_row(bucket: &str, key: &[u8]) -> Error {
    Error::Database(format!("cannot decode row {} of {bucket}", key.escape_ascii()))
}
