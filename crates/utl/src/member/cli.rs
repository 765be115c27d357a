//! The grammar of `member`.

use super::plan::{Plan, REVISION_LIMIT};
use crate::point_cli::{Point, Users};
use clap::{Args, Subcommand, ValueHint, value_parser};
use ctl::manual::Page;
use std::path::{Path, PathBuf};

#[derive(Subcommand, Debug)]
pub(crate) enum Member {
    /// Restore a snapshot or the continuous backup at a revision that no client has seen
    Restore(Box<Restore>),
    /// Force a new single-member cluster at the next start, at a revision that no client has seen
    Force(Force),
    /// Save a stopped member's data as a snapshot
    Export(Export),
    /// Move the data to a set-aside directory on the same volume, so that the member starts empty
    SetAside(Settings),
}

#[derive(Args, Debug)]
pub(crate) struct Settings {
    /// Path to the member's configuration file [default: the ETCD_ environment variables, or else /etc/quorate/quorate.yaml]
    #[arg(long, value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) config_file: Option<String>,
}

#[derive(Args, Debug)]
pub(crate) struct Floor {
    /// Lowest revision at which the cluster may resume
    #[arg(long, value_name = "REVISION", value_parser = value_parser!(i64).range(1..REVISION_LIMIT))]
    pub(crate) min_revision: Option<i64>,
}

#[derive(Args, Debug)]
pub(crate) struct Restore {
    pub(crate) args: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) settings: Settings,
    #[command(flatten)]
    pub(crate) point: Point,
    #[command(flatten)]
    pub(crate) users: Users,
    /// Plan printed by the restore on the first voter. Ensures that all voters restore the same state
    #[arg(long, value_name = "PLAN")]
    pub(crate) plan: Option<Plan>,
    #[command(flatten)]
    pub(crate) floor: Floor,
    /// Voters of the restored cluster [default: the member's initial-cluster, corrected for replaced machines]
    #[arg(long, value_name = "NAME=URL,...")]
    pub(crate) initial_cluster: Option<String>,
    /// Make this member the only voter
    #[arg(long)]
    pub(crate) alone: bool,
    /// Location of the continuous backup [default: from the member's configuration]
    #[arg(long, value_name = "DIR|URL", value_hint = ValueHint::DirPath)]
    pub(crate) from: Option<String>,
    /// Backup encryption key. Repeat the flag if the key was rotated [default: from the member's configuration]
    #[arg(long = "encryption-key-file", value_name = "FILE", value_hint = ValueHint::FilePath)]
    pub(crate) encryption_key_files: Vec<PathBuf>,
    /// Use only this timeline, as printed by backup list
    #[arg(long, value_name = "TIMELINE")]
    pub(crate) timeline: Option<backup::Timeline>,
    /// Skip the snapshot's integrity check. Required for a database file copied from etcd's data directory
    #[arg(long)]
    pub(crate) skip_hash_check: bool,
}

#[derive(Args, Debug)]
pub(crate) struct Force {
    #[command(flatten)]
    pub(crate) settings: Settings,
    #[command(flatten)]
    pub(crate) floor: Floor,
}

#[derive(Args, Debug)]
pub(crate) struct Export {
    pub(crate) args: Vec<PathBuf>,
    #[command(flatten)]
    pub(crate) settings: Settings,
    /// Export set-aside data instead: the name of its directory, or 1 for the most recent, 2 for the one before, and so on
    #[arg(long, value_name = "NUMBER|DIR", value_parser = parse_previous)]
    pub(crate) previous: Option<Previous>,
}

/// One generation of set-aside data.
#[derive(Clone, Debug)]
pub(crate) enum Previous {
    /// Counted from the most recent, which is 1.
    Age(usize),
    Directory(PathBuf),
}

fn parse_previous(text: &str) -> Result<Previous, &'static str> {
    let name = Path::new(text).file_name().and_then(|name| name.to_str());
    match text.parse() {
        Ok(age @ 1..) => Ok(Previous::Age(age)),
        _ if name.and_then(super::aside_number).is_some() => Ok(Previous::Directory(text.into())),
        _ => Err("expected a number from 1, or a directory such as set-aside-1"),
    }
}

pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "member restore",
        args: &[("[FILE]", "Snapshot to restore instead of the continuous backup")],
        examples: &[
            (
                "Restore to a point in time. This prints the command to run on the other voters",
                "quorateutl member restore --to-time=2026-12-18T16:45:00Z",
            ),
            ("Restore a snapshot", "quorateutl member restore backup.db"),
        ],
    },
    Page {
        path: "member force",
        args: &[],
        examples: &[(
            "Recover from the last surviving member",
            "quorateutl member force",
        )],
    },
    Page {
        path: "member export",
        args: &[("FILE", "Snapshot to create")],
        examples: &[(
            "Save the data from before the last restore",
            "quorateutl member export previous.db --previous=1",
        )],
    },
    Page {
        path: "member set-aside",
        args: &[],
        examples: &[(
            "Prepare a machine to join as a new member",
            "quorateutl member set-aside",
        )],
    },
];
