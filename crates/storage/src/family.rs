//! The column families of the store. Their names are part of the file format.

/// A separate key space. Engines store each one in a column family, keyspace or map of that name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[repr(u8)]
pub enum ColumnFamily {
    /// Newest version of each user key.
    Current,
    /// All changes in order of revision. Appended at the end, deleted from the front.
    Log,
    /// The revisions that changed each user key.
    Versions,
    /// Number of keys between fences, so that counting needs no scan.
    Counts,
    /// Leases.
    Lease,
    /// The keys attached to each lease.
    LeaseKeys,
    /// Users, roles, and whether authentication is on.
    Auth,
    /// Members of the cluster, and IDs of removed members.
    Members,
    /// Applied index and term, compacted revision, cluster version, alarms, format version.
    Meta,
}

impl ColumnFamily {
    /// All column families, in the order of their discriminants.
    pub const ALL: [ColumnFamily; 9] = [
        ColumnFamily::Current,
        ColumnFamily::Log,
        ColumnFamily::Versions,
        ColumnFamily::Counts,
        ColumnFamily::Lease,
        ColumnFamily::LeaseKeys,
        ColumnFamily::Auth,
        ColumnFamily::Members,
        ColumnFamily::Meta,
    ];

    /// Returns the name used in files, which must never change.
    pub fn name(self) -> &'static str {
        match self {
            ColumnFamily::Current => "current",
            ColumnFamily::Log => "log",
            ColumnFamily::Versions => "versions",
            ColumnFamily::Counts => "counts",
            ColumnFamily::Lease => "lease",
            ColumnFamily::LeaseKeys => "lease_keys",
            ColumnFamily::Auth => "auth",
            ColumnFamily::Members => "members",
            ColumnFamily::Meta => "meta",
        }
    }
}
