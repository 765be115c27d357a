//! Distinct types for ids, so that they cannot be confused.

use std::fmt;

macro_rules! id {
    ($(#[$doc:meta])* $name:ident($int:ty), $format:literal) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub $int);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, $format, self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "(", $format, ")"), self.0)
            }
        }
    };
}

id!(
    /// Id of a member. The id of a removed member is never used again. Shown in hexadecimal, as in etcd.
    MemberId(u64),
    "{:x}"
);
id!(
    /// Id of a cluster. Members of other clusters are rejected.
    ClusterId(u64),
    "{:x}"
);
id!(
    /// Id of a lease. Any value except 0, including negative ones; 0 on the wire means "no lease".
    LeaseId(i64),
    "{:x}"
);
id!(
    /// Index in the raft log; the first entry has index 1.
    LogIndex(u64),
    "{}"
);
id!(
    /// Raft term.
    Term(u64),
    "{}"
);
