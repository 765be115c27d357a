//! One row for each command. The grammar, the overview in the help, the examples and the dispatch all come from it.
//!
//! A row is a variant of [`Command`], and its comment is the description in the help. The parentheses name the type that holds
//! the command's arguments, and bind them for the fields of the row:
//!
//! | Field | Meaning |
//! | --- | --- |
//! | `name` | The word on the command line |
//! | `run` | [`connected`] or [`local`], with the module that has the type of the arguments, `PAGES` and `run` |
//! | `formats` | The values of `--write-out`. They are checked before the command runs, so that a refusal changes nothing |
//! | `is_write` | Whether the command makes one change and ends. Its errors then say whether the change was applied |

use super::action::{Action, connected, local};
use crate::command::*;
use crate::manual::{Group, Page};
use crate::print::Format;
use crate::{ui, web};

macro_rules! commands {
    ($($title:literal { $(
        $(#[$attribute:meta])*
        $variant:ident($binding:tt: $args:ident) {
            name: $name:literal,
            run: $action:ident($($module:ident)::+),
            formats: $formats:expr,
            is_write: $is_write:expr,
        }
    )* })*) => {
        /// The commands. The aliases are abbreviations that etcdctl or a release accepts, and that newer commands would make
        /// ambiguous.
        #[derive(clap::Subcommand, Debug)]
        pub(crate) enum Command {
            $($($(#[$attribute])* #[command(name = $name)] $variant($($module)::+::$args),)*)*
        }

        /// The sections of the overview.
        pub(super) const GROUPS: &[Group] = &[$(($title, &[$($name),*]),)*];

        /// The arguments and examples of each command.
        pub(super) const PAGES: &[&[Page]] = &[$($($($module)::+::PAGES,)*)*];

        #[allow(unused_variables, reason = "a row can use its arguments in one field only")]
        impl Command {
            pub(super) fn formats(&self) -> &'static [Format] {
                match self { $($(Command::$variant($binding) => $formats,)*)* }
            }

            pub(super) fn is_write(&self) -> bool {
                match self { $($(Command::$variant($binding) => $is_write,)*)* }
            }

            pub(super) fn action(self) -> Action {
                match self { $($(Command::$variant(args) => $action($($module)::+::run, args),)*)* }
            }
        }
    };
}

commands! {
    "Keys and values:" {
        /// Read a key or a range of keys
        Get(_: Flags) {
            name: "get", run: connected(keys::get), formats: Format::OF_RESPONSE, is_write: false,
        }
        /// Write a key
        Put(_: Flags) {
            name: "put", run: connected(keys::put), formats: Format::OF_RESPONSE, is_write: true,
        }
        /// Delete a key or a range of keys
        Del(_: Flags) {
            name: "del", run: connected(keys::delete), formats: Format::OF_RESPONSE, is_write: true,
        }
        /// Execute a transaction read from standard input
        #[command(alias = "t")]
        Txn(_: Flags) {
            name: "txn", run: connected(keys::txn), formats: Format::OF_RESPONSE, is_write: true,
        }
        /// Print changes to a key or a range of keys
        Watch(_: Flags) {
            name: "watch", run: connected(keys::watch), formats: Format::OF_RESPONSE, is_write: false,
        }
        /// Compact the event history up to a revision
        Compaction(_: Flags) {
            name: "compaction", run: connected(keys::compact), formats: Format::OF_SUMMARY, is_write: true,
        }
    }
    "Exploration:" {
        /// Serve the web console on this machine, with your certificates and login
        Console(_: Flags) {
            name: "console", run: connected(web), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// Explore the cluster in a full-screen terminal UI
        #[command(hide = true)]
        Ui(_: Flags) {
            name: "ui", run: connected(ui), formats: Format::OF_TEXT, is_write: false,
        }
        /// Browse keys like a directory tree
        Tree(_: Flags) {
            name: "tree", run: connected(exploration::tree), formats: Format::OF_NESTED, is_write: false,
        }
        /// Show which prefixes use the most space, including their history
        Du(_: Flags) {
            name: "du", run: connected(exploration::du), formats: Format::OF_NESTED, is_write: false,
        }
        /// Search keys and values for text or a regular expression
        Search(_: Flags) {
            name: "search", run: connected(exploration::search), formats: Format::OF_NESTED, is_write: false,
        }
        /// Show how a key has changed, when, and by whom
        History(_: Flags) {
            name: "history", run: connected(exploration::history),
            formats: Format::OF_NESTED, is_write: false,
        }
        /// Compare two revisions
        Diff(_: Flags) {
            name: "diff", run: connected(exploration::diff), formats: Format::OF_NESTED, is_write: false,
        }
    }
    "Undo, export and import:" {
        /// List recent changes under a prefix, or undo them
        Rollback(_: Flags) {
            name: "rollback", run: connected(transfer::rollback), formats: Format::OF_NESTED, is_write: false,
        }
        /// Save a prefix as a readable JSON or YAML file
        Export(flags: Flags) {
            name: "export", run: connected(transfer::export), formats: flags.formats(), is_write: false,
        }
        /// Import keys from an export or a configuration file
        Import(_: Flags) {
            name: "import", run: connected(transfer::import), formats: Format::OF_NESTED, is_write: false,
        }
    }
    "Leases, locks and elections:" {
        /// Grant, renew, inspect and revoke leases
        #[command(subcommand, infer_subcommands = true)]
        Lease(command: Command) {
            name: "lease", run: connected(coordination::lease),
            formats: command.formats(), is_write: command.is_write(),
        }
        /// Keep a key registered, optionally for as long as a command runs
        Register(_: Flags) {
            name: "register", run: connected(coordination::register), formats: Format::ALL, is_write: false,
        }
        /// Acquire a lock, optionally running a command while holding it
        #[command(aliases = ["lo", "loc"])]
        Lock(flags: Flags) {
            name: "lock", run: connected(coordination::lock), formats: flags.formats(), is_write: false,
        }
        /// Campaign in a leader election, or observe it
        Elect(_: Flags) {
            name: "elect", run: connected(coordination::elect), formats: Format::OF_RESPONSE, is_write: false,
        }
        /// Show who holds each lock or leads each election, and who is waiting
        Locks(_: Flags) {
            name: "locks", run: connected(coordination::locks), formats: Format::OF_NESTED, is_write: false,
        }
        /// List services and their live instances
        Services(_: Flags) {
            name: "services", run: connected(coordination::services),
            formats: Format::OF_NESTED, is_write: false,
        }
    }
    "Cluster maintenance:" {
        /// Show cluster health, load, and the busiest users and prefixes
        Top(_: Flags) {
            name: "top", run: connected(cluster::top), formats: Format::OF_NESTED, is_write: false,
        }
        /// Show elections, alarms and other cluster events
        Events(_: Flags) {
            name: "events", run: connected(cluster::events), formats: Format::OF_NESTED, is_write: false,
        }
        /// Show members' health, status and data hashes
        Endpoint(_: Flags) {
            name: "endpoint", run: connected(cluster::endpoint), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// List, add, update, promote and remove members
        #[command(subcommand, infer_subcommands = true)]
        Member(command: Command) {
            name: "member", run: connected(cluster::member),
            formats: command.formats(), is_write: command.is_write(),
        }
        /// Transfer leadership to another member
        MoveLeader(_: Flags) {
            name: "move-leader", run: connected(cluster::move_leader),
            formats: Format::WITHOUT_FIELDS, is_write: true,
        }
        /// Move the cluster to a standby site of replicas
        #[command(subcommand, infer_subcommands = true)]
        Site(_: Command) {
            name: "site", run: connected(site), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// List and clear alarms
        #[command(subcommand, infer_subcommands = true)]
        Alarm(command: Command) {
            name: "alarm", run: connected(cluster::alarm),
            formats: Format::OF_RESPONSE, is_write: command.is_write(),
        }
        /// Defragment storage and release free disk space
        Defrag(_: Flags) {
            name: "defrag", run: connected(cluster::defrag), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// Save a backup of the store
        #[command(subcommand, infer_subcommands = true, alias = "s")]
        Snapshot(_: Command) {
            name: "snapshot", run: connected(cluster::snapshot), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// Prepare the cluster for a downgrade to the previous minor version of etcd
        #[command(subcommand, infer_subcommands = true, hide = true)]
        Downgrade(command: Command) {
            name: "downgrade", run: connected(cluster::downgrade),
            formats: Format::WITHOUT_FIELDS, is_write: command.is_write(),
        }
    }
    "Authentication:" {
        /// Enable, disable and inspect authentication
        #[command(subcommand, infer_subcommands = true)]
        Auth(command: Command) {
            name: "auth", run: connected(access::auth),
            formats: command.formats(), is_write: command.is_write(),
        }
        /// Manage users and their roles
        #[command(subcommand, infer_subcommands = true, alias = "u")]
        User(command: Command) {
            name: "user", run: connected(access::user),
            formats: command.formats(), is_write: command.is_write(),
        }
        /// Manage roles and their permissions
        #[command(subcommand, infer_subcommands = true, aliases = ["r", "ro", "rol"])]
        Role(command: Command) {
            name: "role", run: connected(access::role),
            formats: Format::OF_RESPONSE, is_write: command.is_write(),
        }
    }
    "Tools:" {
        /// Copy keys to another cluster and keep them up to date
        MakeMirror(_: Flags) {
            name: "make-mirror", run: connected(make_mirror), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// Plan and track a migration from etcd
        #[command(subcommand, infer_subcommands = true)]
        Migrate(_: Command) {
            name: "migrate", run: connected(migrate), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// Test the cluster's performance
        #[command(subcommand, infer_subcommands = true)]
        Check(_: Command) {
            name: "check", run: connected(check), formats: Format::OF_SUMMARY, is_write: false,
        }
        /// Print a completion script for a shell
        Completion(_: Flags) {
            name: "completion", run: local(completion), formats: Format::OF_TEXT, is_write: false,
        }
        /// List the flags that all commands accept
        Options(_: Flags) {
            name: "options", run: local(options), formats: Format::OF_TEXT, is_write: false,
        }
        /// Print the version
        Version(_: Flags) {
            name: "version", run: local(version), formats: Format::OF_SUMMARY, is_write: false,
        }
    }
}
