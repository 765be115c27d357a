//! The error of a start, and of the supervisor.

use crate::{Cause, Fault, files, repair};

/// The reason why a member does not start, or does not continue.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Error {
    /// Its cluster has removed it.
    #[error("the member has been permanently removed from the cluster")]
    Removed,
    /// It must start again at once, to begin or to follow a promoted history.
    #[error("the member starts again for the promotion of its site")]
    Restart,
    /// It has decided not to serve. The text names the way out.
    #[error("{1}")]
    Refused(Refusal, String),
    /// Any other reason, with the operator's next step.
    #[error("{0}")]
    Failed(String),
    /// A local failure, whose cause decides about a repair.
    #[error("{0}")]
    Fault(Fault),
}

impl Error {
    /// Returns the cause of a local failure.
    pub fn fault_cause(&self) -> Option<Cause> {
        match self {
            Error::Fault(fault) => fault.cause,
            _ => None,
        }
    }
}

/// The rule by which a member does not serve.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// Its settings describe no cluster that it could found or join.
    Settings,
    /// No member of the cluster that it should join responds.
    NoCluster,
    /// That cluster does not list it.
    NotListed,
    /// That cluster has no room for another learner.
    TooManyLearners,
    /// Its member ID has been used with other data.
    UsedId,
    /// It is forced at an address that its cluster has given to another member.
    AddressTaken,
    /// Another member of its cluster was forced before.
    SecondForce,
    /// Its `--force-new-cluster` may be left over from an earlier recovery.
    UnclearForce,
    /// It has bootstrapped alone, and its settings list other members.
    Alone,
    /// Its backup cannot be restored.
    NoRestore,
    /// The founders have restored different states.
    DifferentRestores,
    /// It is a copy of a running member.
    Copy,
    /// A quorum of its own voters has other data.
    Outvoted,
    /// Its cluster was forced or restored without it.
    Replaced,
    /// A standby site was promoted.
    OldSite,
    /// It has taken the place of a member of a working cluster.
    Usurper,
    /// An operator has kept another history.
    Dropped,
    /// It has yielded to another history at an earlier start.
    HasYielded,
}

impl From<files::Error> for Error {
    fn from(error: files::Error) -> Error {
        Error::Fault(error.into())
    }
}

impl From<repair::Error> for Error {
    fn from(error: repair::Error) -> Error {
        Error::Fault(error.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::error::At;
    use std::io;
    use std::path::Path;
    use storage::ErrorKind;

    /// Returns the cause that remains of an error after all conversions of a start.
    fn after_start(error: impl std::error::Error + 'static) -> Option<Cause> {
        let error = Err::<(), _>(error)
            .at(Path::new("the store is corrupt"))
            .unwrap_err();
        Error::from(repair::Error::from(error)).fault_cause()
    }

    #[test]
    fn the_cause_outlasts_all_layers() {
        let engine = |kind| storage::Error::of_kind(kind, "MDB_FAILED");
        for (kind, cause) in [
            (ErrorKind::Damage, Cause::Damage),
            (ErrorKind::DiskFull, Cause::DiskFull),
            (ErrorKind::PermissionDenied, Cause::PermissionDenied),
        ] {
            assert_eq!(after_start(engine(kind)), Some(cause));
            assert_eq!(after_start(io::Error::other(engine(kind))), Some(cause));
            assert_eq!(after_start(snapshot::Error::Storage(engine(kind))), Some(cause));
            let applied = state_machine::Error::Keys(engine(kind).into());
            assert_eq!(
                after_start(raft_engine::Fault::Machine(applied.into())),
                Some(cause)
            );
        }
        let full = wal::Error::Io {
            operation: "write",
            file: String::new(),
            source: io::ErrorKind::StorageFull.into(),
        };
        assert_eq!(after_start(full), Some(Cause::DiskFull));
        assert_eq!(
            after_start(state_machine::Error::Meta("row")),
            Some(Cause::Damage)
        );
        assert_eq!(
            after_start(raft_engine::Error::Contradiction(String::new())),
            Some(Cause::Mismatch)
        );
    }

    #[test]
    fn words_in_a_message_or_a_path_are_no_cause() {
        assert_eq!(
            after_start(storage::Error::Engine("it is corrupt".to_owned())),
            None
        );
        assert_eq!(after_start(io::Error::other("log and store do not match")), None);
    }
}
