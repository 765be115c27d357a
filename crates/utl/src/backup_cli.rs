//! The grammar of the commands for continuous backups.

use crate::cli::NewMember;
use crate::point_cli::{Point, Users};
use clap::{Args, Subcommand, ValueHint};
use ctl::go;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// A continuous backup.
#[derive(Args, Debug)]
pub(crate) struct Source {
    /// Backup location: a directory, or an s3://, gs:// or az:// URL
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath, default_value = "", hide_default_value = true)]
    pub(crate) from: String,
    /// Take the backup's location and key from this member configuration file, instead of --from
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) config_file: Option<String>,
    /// Backup encryption key. Repeat the flag if the key was rotated
    #[arg(long = "encryption-key-file", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) encryption_key_files: Vec<PathBuf>,
    /// Use only this timeline, as printed by backup list
    #[arg(long, value_name = "TIMELINE")]
    pub(crate) timeline: Option<backup::Timeline>,
}

#[derive(Args, Debug)]
pub(crate) struct PointInTime {
    #[command(flatten)]
    pub(crate) source: Source,
    #[command(flatten)]
    pub(crate) point: Point,
    #[command(flatten)]
    pub(crate) users: Users,
    /// Snapshot file to write. Without this flag, the command creates a data directory
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) output: Option<PathBuf>,
    #[command(flatten, next_help_heading = "Flags for creating a data directory instead")]
    pub(crate) member: NewMember,
}

#[derive(Subcommand, Debug)]
pub(crate) enum Backup {
    /// Show what can be restored
    List(Source),
    /// Read every object, replay the log, and compare the result with the cluster's hashes
    Verify(Verify),
    /// Restore the keys under a prefix into a running cluster
    RestorePrefix(Box<RestorePrefix>),
    /// Delete old objects from a timeline, or an entire timeline
    Prune(Prune),
    /// Allow a new cluster with restore-on-start to start empty
    Init(Init),
    /// Make the cluster upload a base snapshot now, and wait for it
    Snapshot(RequestSnapshot),
    /// Choose which timeline to restore from when there is more than one
    Choose(Choose),
}

#[derive(Args, Debug)]
pub(crate) struct Choose {
    /// Backup location: a directory, or an s3://, gs:// or az:// URL
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath)]
    pub(crate) from: String,
    /// Timeline of the cluster that you want to keep, as printed by backup list
    #[arg(long, value_name = "TIMELINE")]
    pub(crate) timeline: backup::Timeline,
}

#[derive(Args, Debug)]
pub(crate) struct Init {
    /// Backup location: a directory, or an s3://, gs:// or az:// URL
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath)]
    pub(crate) destination: String,
}

#[derive(Args, Debug)]
pub(crate) struct RequestSnapshot {
    #[command(flatten)]
    pub(crate) source: Source,
    /// How long to wait for the new base snapshot
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = go::parse_duration)]
    pub(crate) wait: Duration,
}

#[derive(Args, Debug)]
pub(crate) struct Prune {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Period to keep, counting back from the latest write, such as 48h or 7d
    #[arg(long, value_name = "DURATION", value_parser = go::parse_duration)]
    pub(crate) retention: Option<Duration>,
    /// Prune the entire --timeline, which must have been superseded by a newer one
    #[arg(long)]
    pub(crate) all: bool,
    /// With --all, prune the timeline even if it has writes that the latest one doesn't
    #[arg(long)]
    pub(crate) accept_loss: bool,
    /// Delete the objects instead of showing a preview
    #[arg(long)]
    pub(crate) apply: bool,
}

#[derive(Args, Debug)]
pub(crate) struct Verify {
    #[command(flatten)]
    pub(crate) source: Source,
    /// Only check the object listing for gaps, without downloading anything
    #[arg(long)]
    pub(crate) quick: bool,
    /// Ignore gaps that are followed by a newer base snapshot
    #[arg(long)]
    pub(crate) accept_old_gaps: bool,
    /// Directory for temporary files [default: the system's temporary directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) temp_dir: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub(crate) struct RestorePrefix {
    pub(crate) args: Vec<OsString>,
    #[command(flatten)]
    pub(crate) source: Source,
    #[command(flatten)]
    pub(crate) point: Point,
    /// Write the changes to the cluster instead of showing a preview
    #[arg(long)]
    pub(crate) apply: bool,
    /// Also replace keys that differ from the backup
    #[arg(long)]
    pub(crate) overwrite: bool,
    /// Also delete keys that are not in the backup
    #[arg(long)]
    pub(crate) delete_extra: bool,
    /// Also restore keys whose lease has expired, without a lease
    #[arg(long)]
    pub(crate) include_expired: bool,
    /// Use the prefix as typed, even if it seems to lack a slash
    #[arg(long)]
    pub(crate) exact_prefix: bool,
    /// Directory for temporary files [default: the system's temporary directory]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub(crate) temp_dir: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) connection: Connection,
}

/// A running cluster. Flags and variables are those of quoratectl.
#[derive(Args, Debug)]
pub(crate) struct Connection {
    /// Comma-separated list of cluster endpoints
    #[arg(
        long,
        env = "ETCDCTL_ENDPOINTS",
        value_name = "ADDRESSES",
        value_delimiter = ',',
        default_value = "127.0.0.1:2379"
    )]
    pub(crate) endpoints: Vec<String>,
    /// CA certificates to verify servers with (PEM file)
    #[arg(long, env = "ETCDCTL_CACERT", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) cacert: Option<PathBuf>,
    /// Client certificate (PEM file)
    #[arg(long, env = "ETCDCTL_CERT", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) cert: Option<PathBuf>,
    /// Private key for the client certificate (PEM file)
    #[arg(long, env = "ETCDCTL_KEY", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) key: Option<PathBuf>,
    /// User name
    #[arg(
        long,
        env = "ETCDCTL_USER",
        hide_env_values = true,
        value_name = "USER[:PASSWORD]"
    )]
    pub(crate) user: Option<String>,
    /// Password for --user
    #[arg(long, env = "ETCDCTL_PASSWORD", hide_env_values = true)]
    pub(crate) password: Option<String>,
    /// Timeout for each request
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = go::parse_duration)]
    pub(crate) command_timeout: Duration,
}
