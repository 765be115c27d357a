//! The grammar of the commands for continuous backups.

use crate::cli::NewMember;
use crate::point_cli::Point;
use clap::{Args, Subcommand, ValueHint};
use ctl::go;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// A continuous backup.
#[derive(Args, Debug)]
pub struct Source {
    /// Destination of the backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath)]
    pub from: String,
    /// Key of an encrypted backup. Repeat it if the key was changed
    #[arg(long = "encryption-key-file", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub encryption_key_files: Vec<PathBuf>,
    /// Use only this timeline, as printed by backup list
    #[arg(long, value_name = "TIMELINE")]
    pub timeline: Option<archive::Timeline>,
}

#[derive(Args, Debug)]
pub struct PointInTime {
    #[command(flatten)]
    pub source: Source,
    #[command(flatten)]
    pub point: Point,
    /// Create this snapshot file instead of a data directory. etcd can restore it, too
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub output: Option<PathBuf>,
    #[command(flatten)]
    pub member: NewMember,
}

#[derive(Subcommand, Debug)]
pub enum Backup {
    /// Show what can be restored
    List(Source),
    /// Read every object, replay the log, and compare hashes with those of the cluster
    Verify(Verify),
    /// Restore the keys of one prefix into a running cluster
    RestorePrefix(Box<RestorePrefix>),
    /// Delete old objects of one timeline, or a whole timeline
    Prune(Prune),
    /// Allow a new cluster with restore-on-start to start empty
    Init(Init),
    /// Make the cluster upload a base snapshot now, and wait for it
    Snapshot(RequestSnapshot),
    /// Name the timeline that restores use if two could be meant
    Choose(Choose),
}

#[derive(Args, Debug)]
pub struct Choose {
    /// Destination of the backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath)]
    pub from: String,
    /// History of the cluster in use, as printed by backup list
    #[arg(long, value_name = "TIMELINE")]
    pub timeline: archive::Timeline,
}

#[derive(Args, Debug)]
pub struct Init {
    /// Destination of the backup: a directory, or an s3://, gs:// or az:// URL
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath)]
    pub destination: String,
}

#[derive(Args, Debug)]
pub struct RequestSnapshot {
    #[command(flatten)]
    pub source: Source,
    /// Fail if there is no new base snapshot after this time
    #[arg(long, value_name = "DURATION", default_value = "30m", value_parser = go::parse_duration)]
    pub wait: Duration,
}

#[derive(Args, Debug)]
pub struct Prune {
    #[command(flatten)]
    pub source: Source,
    /// Keep every point of this time before the newest write restorable, such as 48h
    #[arg(long, value_name = "DURATION", value_parser = go::parse_duration)]
    pub retention: Option<Duration>,
    /// Select all objects of --timeline, which a later timeline must have replaced
    #[arg(long)]
    pub all: bool,
    /// With --all, select them even if the newest timeline lacks their writes
    #[arg(long)]
    pub accept_loss: bool,
    /// Delete the objects. Without it, only show them
    #[arg(long)]
    pub apply: bool,
}

#[derive(Args, Debug)]
pub struct Verify {
    #[command(flatten)]
    pub source: Source,
    /// Only check in a listing that the log has no gap. Downloads nothing
    #[arg(long)]
    pub quick: bool,
    /// Do not fail because of gaps that a later base snapshot has closed
    #[arg(long)]
    pub accept_old_gaps: bool,
    /// Directory for temporary files [default: that of the system]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub temp_dir: Option<PathBuf>,
}

#[derive(Args, Debug)]
pub struct RestorePrefix {
    pub args: Vec<OsString>,
    #[command(flatten)]
    pub source: Source,
    #[command(flatten)]
    pub point: Point,
    /// Write to the cluster. Without it, only show the changes
    #[arg(long)]
    pub apply: bool,
    /// Also replace keys that differ from the backup
    #[arg(long)]
    pub overwrite: bool,
    /// Also delete keys that the backup does not have
    #[arg(long)]
    pub delete_extra: bool,
    /// Also restore keys whose lease has expired, without a lease
    #[arg(long)]
    pub include_expired: bool,
    /// Directory for temporary files [default: that of the system]
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    pub temp_dir: Option<PathBuf>,
    #[command(flatten)]
    pub connection: Connection,
}

/// A running cluster. Flags and variables are those of quoratectl.
#[derive(Args, Debug)]
pub struct Connection {
    /// Addresses of the cluster's members, separated by commas
    #[arg(
        long,
        env = "ETCDCTL_ENDPOINTS",
        value_name = "ADDRESSES",
        value_delimiter = ',',
        default_value = "127.0.0.1:2379"
    )]
    pub endpoints: Vec<String>,
    /// CA certificates to verify servers with (PEM file)
    #[arg(long, env = "ETCDCTL_CACERT", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub cacert: Option<PathBuf>,
    /// Client certificate (PEM file)
    #[arg(long, env = "ETCDCTL_CERT", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub cert: Option<PathBuf>,
    /// Private key of the client certificate (PEM file)
    #[arg(long, env = "ETCDCTL_KEY", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub key: Option<PathBuf>,
    /// User name
    #[arg(
        long,
        env = "ETCDCTL_USER",
        hide_env_values = true,
        value_name = "USER[:PASSWORD]"
    )]
    pub user: Option<String>,
    /// Password of the user
    #[arg(long, env = "ETCDCTL_PASSWORD", hide_env_values = true)]
    pub password: Option<String>,
    /// Timeout for each request
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = go::parse_duration)]
    pub command_timeout: Duration,
}
