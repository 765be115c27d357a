//! Settings for a directory, the membership or the backup that have no effect, because they are misspelled or because a
//! configuration file overrides them.
//!
//! etcd ignores such a setting, and then serves an empty store or forms a cluster of its own. Here it stops the start,
//! unless the disk shows that it does no harm. [`check`] gathers the facts, and [`rule`] decides. The module
//! `protection` judges the ignored security settings.

pub(crate) mod check;
mod rule;
pub(crate) mod spelling;
#[cfg(test)]
mod tests;

/// A value that the member does not use.
#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Ignored {
    /// The flag that it is meant for. `None` if nothing resembles its name.
    pub(crate) flag: Option<&'static str>,
    pub(crate) value: String,
    pub(crate) source: Source,
}

/// Where an ignored value comes from.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Source {
    /// A flag beside a file.
    Flag,
    /// A variable beside a file, with its name.
    Variable(String),
    /// A key, variable or flag that sets nothing, with a message that says where it is and what was probably meant.
    Unknown(String),
    /// A key that comes again later in its file, with a message that says where.
    Repeated(String),
}

/// What a guarded setting decides.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Subject {
    DataDir,
    LogDir,
    /// The member's entry in a new cluster, and its default data directory.
    Name,
    /// Whether a member without data has a cluster to find.
    OtherMembers,
    /// The rest of what a member without data needs.
    Bootstrap,
    /// What every start does about the membership.
    Membership,
    Backup,
    /// How a backup is made, if there is one.
    BackupDetail,
}

/// Returns `None` for the settings that may be ignored with a warning.
fn subject(flag: &str) -> Option<Subject> {
    Some(match flag {
        "data-dir" => Subject::DataDir,
        "wal-dir" => Subject::LogDir,
        "name" => Subject::Name,
        "initial-cluster" | "initial-cluster-state" => Subject::OtherMembers,
        "discovery" | "discovery-endpoints" | "discovery-srv" | "discovery-token" => Subject::OtherMembers,
        "config-file" | "discovery-srv-name" | "initial-cluster-token" => Subject::Bootstrap,
        "initial-advertise-peer-urls" | "listen-peer-urls" => Subject::Bootstrap,
        "force-new-cluster" | "replace-after" | "replica" | "target-voters" => Subject::Membership,
        "backup-destination" => Subject::Backup,
        _ if flag.starts_with("backup-") => Subject::BackupDetail,
        _ => return None,
    })
}
