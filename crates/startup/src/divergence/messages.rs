//! The messages with which a member stops because of another history. Each names the way out.

use super::conflict::Conflict;
use super::profile::Profile;
use crate::files::Layout;
use crate::files::error::REJOIN;

/// Returns the command that keeps the history of this member.
pub(crate) fn keep_command(layout: &Layout) -> String {
    format!("`quorateutl split-brain keep --data-dir {}`", layout.shell_word())
}

impl Conflict {
    /// Returns the message for the operator.
    pub(crate) fn explain(&self, own: &Profile, layout: &Layout) -> String {
        let (member, dir) = (own.record().member, layout.data_dir().display());
        let keep = format!(
            "run {} and start again, which stops the other side",
            keep_command(layout)
        );
        let choice = format!(
            "Its data is unchanged. To keep the other data, {REJOIN}. To keep this data instead, {keep}"
        );
        match self {
            Conflict::Removed => "the member has been permanently removed from the cluster".to_owned(),
            Conflict::Follows(url) => format!("the replica at {url} was promoted"),
            Conflict::Promoted(urls) => format!(
                "the standby site at {} was promoted, and continues without the data directory {dir}. Its data is \
                 unchanged, and may have writes that the standby site lacks. To make this member a replica, run \
                 `quorateutl member set-aside`, and start it with --replica and the new site in --initial-cluster. To go back to this data instead, \
                 {keep}",
                urls.join(", "),
            ),
            Conflict::Copy(urls) => format!(
                "the data directory {dir} is a copy of member {member:x}, which is running at {}; two processes must \
                 not share a member ID. Stop one of them, or start this one with --force-new-cluster to use the copy alone",
                urls.join(", ")
            ),
            Conflict::LostDisk(urls) | Conflict::Outvoted(urls)
                if own.record().is_empty() || matches!(self, Conflict::LostDisk(_)) =>
            {
                format!(
                    "member {member:x} has already been bootstrapped in the cluster at {}: its data directory {dir} is \
                     lost or wrong; mount the right one, or {REJOIN}",
                    urls.join(", ")
                )
            }
            Conflict::LostDisk(urls) | Conflict::Outvoted(urls) => format!(
                "this member has diverged: the data directory {dir} belongs to another bootstrap of this cluster than the \
                 members at {}, or has other writes. They were started empty, restored, rolled back or forced to a new \
                 cluster, or this directory was. Its data is unchanged. If it is the right data, stop those members and \
                 start them on their previous directories, or start this one with --force-new-cluster. Otherwise \
                 {REJOIN}",
                urls.join(", ")
            ),
            Conflict::Replaced(urls) => format!(
                "the member has been permanently removed from the cluster: the cluster at {} was forced or restored \
                 without the data directory {dir}. {choice}",
                urls.join(", ")
            ),
            Conflict::SecondCluster(urls) => format!(
                "this member has diverged: the data directory {dir} belongs to a separate cluster, but the cluster at {} \
                 has other data and lists this address as its member. {choice}",
                urls.join(", ")
            ),
            Conflict::Dropped(urls) => format!(
                "this member has diverged: an operator has kept the other side, at {}, instead of the data directory \
                 {dir}. {choice}",
                urls.join(", ")
            ),
        }
    }
}
