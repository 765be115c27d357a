//! The grammar of the command line.

use crate::Result;
use crate::backup_cli::{Backup, PointInTime};
use crate::engine::Engine;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueHint};
use ctl::completion::words;
use ctl::manual::{self, Group, Page};
use ctl::{go, grammar};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use storage_engines::{DEFAULT_NAME as DEFAULT_ENGINE, Engines};
use support::UnsafeAllow;

/// Manage Quorate and etcd snapshots, backups and data directories
#[derive(Parser, Debug)]
#[command(
    infer_subcommands = true,
    args_override_self = true,
    disable_version_flag = true
)]
pub(crate) struct Cli {
    #[command(flatten)]
    pub(crate) global: Global,
    #[command(subcommand)]
    pub(crate) command: Command,
}

/// Flags of all commands.
#[derive(Args, Clone, Debug)]
pub(crate) struct Global {
    /// How long to wait for a file that is locked by another process (0 waits forever)
    #[arg(value_name = "DURATION", long, global = true, default_value = "10s", value_parser = go::parse_duration)]
    pub(crate) timeout: Duration,
    /// Output format: simple, table, json or fields
    #[arg(value_name = "FORMAT", add = words(&["simple", "table", "json", "fields"]), short, long, global = true, default_value = "simple")]
    pub(crate) write_out: String,
    /// Unsafe behaviors of etcd to bring back, such as keep-revision
    #[arg(value_name = "NAMES", long, global = true, env = UnsafeAllow::VARIABLE, default_value = "", hide_default_value = true, hide_env_values = true)]
    pub(crate) unsafe_allow: UnsafeAllow,
}

/// The commands.
#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Create the certificates and configuration files for a secure cluster
    Setup(crate::setup::cli::Setup),
    /// Defragment a stopped member's data directory to reclaim disk space
    Defrag(Defrag),
    /// Print a hash of all keys and their history
    Hashkv(HashKv),
    /// Check a snapshot, or restore it as etcdutl does
    // This abbreviation is older than `split-brain`.
    #[command(subcommand, infer_subcommands = true, alias = "s")]
    Snapshot(Snapshot),
    /// With --output, write a point of a continuous backup to a snapshot file
    Restore(Box<PointInTime>),
    /// List, verify and maintain continuous backups
    #[command(subcommand, infer_subcommands = true)]
    Backup(Backup),
    /// Restore a cluster from a backup, or recover a stopped member
    #[command(subcommand, infer_subcommands = true)]
    Member(crate::member::cli::Member),
    /// Change the etcd version that a data directory is marked with
    // This abbreviation is older than `member`.
    #[command(alias = "m", hide = true)]
    Migrate(Migrate),
    /// Go back to etcd: rewrite a stopped member's data in etcd's format
    Revert(Revert),
    /// Move a stopped member's data to a different storage engine
    Convert(Convert),
    /// Reset the root password the next time the member starts
    Passwd(Passwd),
    /// Compare the sides of a split brain and choose which to keep
    #[command(subcommand, infer_subcommands = true)]
    SplitBrain(crate::command::split_brain::SplitBrain),
    /// Print the version
    Version,
    /// Print a shell completion script
    // These abbreviations are older than `convert`.
    #[command(aliases = ["c", "co"])]
    Completion(Completion),
}

#[derive(Args, Debug)]
pub(crate) struct Defrag {
    /// Path to a Quorate or etcd data directory
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) data_dir: PathBuf,
}

#[derive(Args, Debug)]
pub(crate) struct Passwd {
    /// Path to the data directory of any voting member
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) data_dir: PathBuf,
}

#[derive(Args, Debug)]
pub(crate) struct HashKv {
    pub(crate) args: Vec<PathBuf>,
    /// Highest revision to include (0 for the latest)
    #[arg(value_name = "REVISION", long, default_value = "0", value_parser = grammar::parse_int)]
    pub(crate) rev: i64,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Snapshot {
    /// Create a data directory from a snapshot
    Restore(Box<Restore>),
    /// Verify a snapshot's checksum, and print its size and revision
    Status(Status),
}

#[derive(Args, Debug)]
pub(crate) struct Status {
    pub(crate) args: Vec<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct Restore {
    pub(crate) args: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) member: NewMember,
    /// Skip the snapshot's integrity check. Required for a database file copied from etcd's data directory
    #[arg(long)]
    pub(crate) skip_hash_check: bool,
    /// Accepted for compatibility with etcdutl. Has no effect
    #[arg(value_name = "BYTES", long, default_value = "10737418240")]
    pub(crate) initial_memory_map_size: u64,
}

const DEFAULT_NAME: &str = "default";
const DEFAULT_CLUSTER: &str = "default=http://localhost:2380";
const DEFAULT_TOKEN: &str = "etcd-cluster";
const DEFAULT_PEER_URL: &str = "http://localhost:2380";

/// The member that a restore creates.
#[derive(Args, Debug)]
pub(crate) struct NewMember {
    /// Data directory to create [default: NAME.etcd]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) data_dir: Option<PathBuf>,
    /// WAL directory to create [default: inside the data directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) wal_dir: Option<PathBuf>,
    /// Members of the new cluster and their peer URLs
    #[arg(
        value_name = "NAME=URL,...",
        long,
        default_value = DEFAULT_CLUSTER
    )]
    pub(crate) initial_cluster: String,
    /// Token that distinguishes clusters with the same member names and URLs
    #[arg(value_name = "TOKEN", long, default_value = DEFAULT_TOKEN)]
    pub(crate) initial_cluster_token: String,
    /// Peer URLs that other members use to reach this member
    #[arg(
        value_name = "URLS",
        long,
        default_value = DEFAULT_PEER_URL,
        value_delimiter = ','
    )]
    pub(crate) initial_advertise_peer_urls: Vec<String>,
    /// Name of this member
    #[arg(long, default_value = DEFAULT_NAME)]
    pub(crate) name: String,
    /// Number of revisions to skip. The cluster skips enough by itself, unless the clock is wrong
    #[arg(value_name = "NUMBER", long, default_value = "0")]
    pub(crate) bump_revision: u64,
    /// Mark all earlier revisions as compacted. Required by --bump-revision
    #[arg(long)]
    pub(crate) mark_compacted: bool,
    /// Storage engine for the new data directory. Must match the server's configuration
    #[arg(value_name = "ENGINE", long, value_parser = Engine::parser(Engines::built_in()), default_value = DEFAULT_ENGINE)]
    pub(crate) storage_backend: Engine,
}

impl NewMember {
    /// Returns a flag that differs from its default.
    pub(crate) fn changed_flag(&self) -> Option<&'static str> {
        let flags = [
            ("--bump-revision", self.bump_revision > 0),
            ("--mark-compacted", self.mark_compacted),
            ("--data-dir", self.data_dir.is_some()),
            ("--wal-dir", self.wal_dir.is_some()),
            ("--name", self.name != DEFAULT_NAME),
            ("--initial-cluster", self.initial_cluster != DEFAULT_CLUSTER),
            (
                "--initial-cluster-token",
                self.initial_cluster_token != DEFAULT_TOKEN,
            ),
            (
                "--initial-advertise-peer-urls",
                self.initial_advertise_peer_urls != [DEFAULT_PEER_URL],
            ),
            ("--storage-backend", self.storage_backend.name() != DEFAULT_ENGINE),
        ];
        flags
            .into_iter()
            .find_map(|(flag, is_changed)| is_changed.then_some(flag))
    }
}

#[derive(Args, Debug)]
pub(crate) struct Migrate {
    /// Path to a Quorate or etcd data directory
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) data_dir: PathBuf,
    /// Target version, 3.5 or newer
    #[arg(long, value_name = "VERSION")]
    pub(crate) target_version: String,
    /// Change the version even if there is no known migration
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Args, Debug)]
pub(crate) struct Revert {
    /// Path to the Quorate data directory
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) data_dir: PathBuf,
    /// Path to the WAL directory [default: inside the data directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) wal_dir: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct Convert {
    #[command(flatten)]
    pub(crate) member: Revert,
    /// Storage engine to convert to
    #[arg(long, value_name = "ENGINE", value_parser = Engine::parser(Engines::built_in()))]
    pub(crate) storage_backend: Engine,
}

#[derive(Args, Debug)]
pub(crate) struct Completion {
    pub(crate) args: Vec<String>,
}

const GROUPS: &[Group] = &[
    ("Setup:", &["setup"]),
    (
        "Backups and disaster recovery:",
        &["member", "backup", "restore", "split-brain"],
    ),
    ("Offline maintenance:", &["revert", "convert", "passwd"]),
    ("Compatibility with etcdutl:", &["snapshot", "defrag", "hashkv"]),
    ("Tools:", &["completion", "version"]),
];

const PAGES: &[Page] = &[
    Page {
        path: "",
        args: &[],
        examples: &[
            (
                "Prepare a new cluster",
                "quorateutl setup cluster node1=10.0.0.1 node2=10.0.0.2 node3=10.0.0.3",
            ),
            (
                "Restore a cluster from a snapshot",
                "quorateutl member restore backup.db",
            ),
        ],
    },
    Page {
        path: "convert",
        args: &[],
        examples: &[(
            "Switch a member to the fjall storage engine",
            "quorateutl convert --data-dir=/var/lib/quorate --storage-backend=fjall",
        )],
    },
    Page {
        path: "defrag",
        args: &[],
        examples: &[(
            "Reclaim disk space while the member is stopped",
            "quorateutl defrag --data-dir=/var/lib/quorate",
        )],
    },
    Page {
        path: "passwd",
        args: &[],
        examples: &[(
            "Reset a lost root password",
            "quorateutl passwd --data-dir=/var/lib/quorate",
        )],
    },
    Page {
        path: "hashkv",
        args: &[("FILE", "Snapshot, etcd database file or data directory")],
        examples: &[(
            "Compare two snapshots",
            "quorateutl hashkv monday.db\nquorateutl hashkv tuesday.db",
        )],
    },
    Page {
        path: "snapshot restore",
        args: &[("FILE", "Snapshot to restore")],
        examples: &[
            (
                "To restore a member in place and keep its previous data, use member restore",
                "quorateutl member restore backup.db",
            ),
            (
                "Restore a single-member cluster",
                "quorateutl snapshot restore backup.db --data-dir=/var/lib/quorate",
            ),
            (
                "Restore the first of three members. Repeat on the others with their own names and URLs",
                "quorateutl snapshot restore backup.db --data-dir=/var/lib/quorate --name=n1 \\\n  \
                 --initial-cluster=n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380 \\\n  \
                 --initial-advertise-peer-urls=http://10.0.0.1:2380",
            ),
        ],
    },
    Page {
        path: "snapshot status",
        args: &[("FILE", "Snapshot to check")],
        examples: &[("Check a backup", "quorateutl snapshot status backup.db -w table")],
    },
    Page {
        path: "restore",
        args: &[],
        examples: &[
            (
                "Write the latest state to a snapshot file, for use with quorateutl member restore",
                "quorateutl restore --from=/mnt/backup --latest --output=latest.db",
            ),
            (
                "To return a cluster to the time before a mistake, use member restore",
                "quorateutl member restore --to-time=2026-12-18T16:45:00Z",
            ),
        ],
    },
    Page {
        path: "backup list",
        args: &[],
        examples: &[(
            "Show the time ranges that can be restored",
            "quorateutl backup list --from=/mnt/backup",
        )],
    },
    Page {
        path: "backup verify",
        args: &[],
        examples: &[
            (
                "Verify every object",
                "quorateutl backup verify --from=/mnt/backup",
            ),
            (
                "Check only for gaps",
                "quorateutl backup verify --from=/mnt/backup --quick",
            ),
        ],
    },
    Page {
        path: "backup prune",
        args: &[],
        examples: &[
            (
                "Preview deleting everything older than two days",
                "quorateutl backup prune --from=/mnt/backup --retention=48h",
            ),
            (
                "Delete the timeline of a cluster that was replaced",
                "quorateutl backup prune --from=/mnt/backup --timeline=cdf818194e3a8c32-1797611000123-8e9e --all --apply",
            ),
        ],
    },
    Page {
        path: "backup choose",
        args: &[],
        examples: &[(
            "Choose the production timeline after a test cluster wrote to the same destination",
            "quorateutl backup choose --from=/mnt/backup --timeline=cdf818194e3a8c32-1797611000123-8e9e",
        )],
    },
    Page {
        path: "backup init",
        args: &[],
        examples: &[(
            "Initialize the destination for a new cluster",
            "quorateutl backup init --destination=/mnt/backup",
        )],
    },
    Page {
        path: "backup restore-prefix",
        args: &[("PREFIX", "Key prefix to restore")],
        examples: &[(
            "Preview the accidentally deleted keys, then restore them",
            "quorateutl backup restore-prefix /app/ --from=/mnt/backup --to-revision=1234\n\
             quorateutl backup restore-prefix /app/ --from=/mnt/backup --to-revision=1234 --apply",
        )],
    },
    Page {
        path: "migrate",
        args: &[],
        examples: &[(
            "Downgrade an etcd 3.6 data directory to 3.5",
            "quorateutl migrate --data-dir=/var/lib/etcd --target-version=3.5",
        )],
    },
    Page {
        path: "revert",
        args: &[],
        examples: &[(
            "Roll a member back to etcd",
            "quorateutl revert --data-dir=/var/lib/etcd",
        )],
    },
    Page {
        path: "version",
        args: &[],
        examples: &[("Print the version", "quorateutl version")],
    },
];

/// Returns the documentation pages of all commands.
pub(crate) fn pages() -> Vec<Page> {
    [
        PAGES,
        crate::setup::cli::PAGES,
        crate::command::split_brain::PAGES,
        crate::member::cli::PAGES,
        ctl::COMPLETION_PAGES,
    ]
    .concat()
}

/// Returns the documented form of the grammar, see [`manual`].
pub(crate) fn documented(engines: Engines) -> clap::Command {
    manual::document(
        &with_engines(Cli::command(), engines).name(program_name()),
        &pages(),
    )
}

/// Parses a command line, which begins with the name of the program. If it requests help, prints the help and returns a
/// silent failure with exit code 0. Returns the command and its name.
pub(crate) fn parse(args: Vec<OsString>, engines: Engines) -> Result<(Cli, String)> {
    let args = grammar::accept_version_flag(args);
    let matches = manual::parse(
        &args,
        grammar(engines),
        || documented(engines),
        GROUPS,
        &["write-out", "timeout", "unsafe-allow"],
    )?;
    let cli = Cli::from_arg_matches(&matches).map_err(ctl::Failure::error)?;
    Ok((cli, manual::command_name(&program_name(), &matches)))
}

fn grammar(engines: Engines) -> clap::Command {
    let name = program_name();
    grammar::adapt(with_engines(Cli::command(), engines))
        .name(name.clone())
        .bin_name(name)
}

/// Lets every `--storage-backend` accept the engines of this program.
fn with_engines(command: clap::Command, engines: Engines) -> clap::Command {
    command
        .mut_args(|arg| match arg.get_long() {
            Some("storage-backend") => arg.value_parser(Engine::parser(engines)),
            _ => arg,
        })
        .mut_subcommands(|command| with_engines(command, engines))
}

/// Returns `etcdutl` if the program is installed under that name, else `quorateutl`.
pub(crate) fn program_name() -> String {
    grammar::program_name("etcdutl", "quorateutl")
}
