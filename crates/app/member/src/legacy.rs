//! What released versions have logged, for the scripts that search for it.

use startup::{Error, Refusal};

/// Returns the phrase by which the manual of version 0.5 identified the error that has stopped a member, if its message has
/// changed since.
pub fn former_wording(error: &anyhow::Error) -> Option<&'static str> {
    match error.downcast_ref()? {
        Error::Refused(Refusal::Outvoted, _) => Some("belongs to another founding of this cluster"),
        Error::Refused(Refusal::Dropped, _) => Some("an operator has kept another history"),
        Error::Refused(Refusal::HasYielded, _) => Some("this member has yielded to another history"),
        Error::Refused(Refusal::NoRestore, _) => Some("cannot found the cluster from its backup"),
        _ => None,
    }
}
