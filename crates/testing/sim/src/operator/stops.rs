//! The ways in which a member may end.

use startup::{Error, Refusal};

/// The errors that reach the start as text, by a part of it.
const FAILURES: [(&str, &str); 8] = [
    ("needs a data directory with data", "stops: nothing to force"),
    ("the flags lack this member", "stops: not in its flags"),
    (
        "missing from --initial-advertise-peer-urls",
        "stops: not in its flags",
    ),
    ("the store is corrupt", "stops: corrupt"),
    ("the log has lost all entries", "stops: corrupt"),
    ("but the log ends at", "stops: corrupt"),
    ("WAL is corrupt", "stops: corrupt"),
    (
        "cannot bootstrap the cluster from its backup",
        "stops: no restore",
    ),
];

/// Returns the name under which an end is counted, or `None` if no step of an operator may cause it.
pub(super) fn outcome(error: &Error) -> Option<&'static str> {
    Some(match error {
        Error::Removed => "stops: removed",
        Error::Restart => "starts again for a promotion",
        Error::Refused(Refusal::Dropped, _) => "stops: dropped",
        Error::Refused(Refusal::OldSite, _) => "stops: old site",
        Error::Refused(Refusal::TooManyLearners, _) => "stops: too many learners",
        Error::Refused(Refusal::Replaced, _) => "stops: replaced",
        Error::Refused(Refusal::AddressTaken, _) => "stops: removed",
        Error::Refused(Refusal::Usurper, _) => "stops: usurper",
        Error::Refused(Refusal::HasYielded, _) => "stops: has yielded",
        Error::Refused(Refusal::Outvoted, _) => "stops: outvoted",
        Error::Refused(Refusal::UsedId, _) => "stops: used ID",
        Error::Refused(Refusal::Copy, _) => "stops: copy",
        Error::Refused(Refusal::SecondForce, _) => "stops: second force",
        Error::Refused(Refusal::UnclearForce, _) => "stops: unclear force",
        Error::Refused(Refusal::Alone, _) => "stops: alone",
        Error::Refused(Refusal::NoCluster, _) => "stops: no cluster",
        Error::Refused(Refusal::NotListed, _) => "stops: not listed",
        Error::Refused(Refusal::NoRestore, _) => "stops: no restore",
        Error::Refused(Refusal::DifferentRestores, _) => "stops: different restores",

        _ => {
            FAILURES
                .iter()
                .find(|(part, _)| error.to_string().contains(part))?
                .1
        }
    })
}
