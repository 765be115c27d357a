//! The command line of the twin test.

use super::compare::Kind;
use super::known_failures::KNOWN_FAILURES;
use super::schedule::{Ingredient, Procedure, Schedule, guests};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;

/// One of the servers that run a schedule.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, serde::Serialize, serde::Deserialize)]
pub(crate) enum Twin {
    Etcd,
    Release,
    Build,
}

impl Twin {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Twin::Etcd => "etcd",
            Twin::Release => "release",
            Twin::Build => "build",
        }
    }
}

#[derive(clap::Args)]
pub(crate) struct TwinOptions {
    /// Seeds and ranges, such as 7,20..30. A single seed prints its steps, and keeps its logs and data
    #[arg(long, default_value = "0..10", value_delimiter = ',', value_parser = crate::seeds::parse)]
    seeds: Vec<Range<u64>>,
    /// Begin no further seed after this time
    #[arg(long)]
    pub minutes: Option<u64>,
    /// Clusters that run at the same time. More than three for each core cause false differences
    #[arg(long, default_value = "3")]
    pub jobs: NonZeroUsize,
    /// This build, with quoratectl and quorateutl beside it [default: quorate beside this program]
    #[arg(long, env = "QUORATE_BIN")]
    server: Option<PathBuf>,
    /// etcd, with etcdctl and etcdutl beside it
    #[arg(long, env = "ETCD_BIN")]
    etcd: PathBuf,
    /// The server of the last release, with its tools beside it
    #[arg(long, env = "QUORATE_PREVIOUS")]
    pub release: Option<PathBuf>,
    /// Kinds of ingredients of the schedules
    #[arg(
        long,
        value_delimiter = ',',
        default_value = "procedures,mistakes,disks,links,hosts,delays"
    )]
    ingredients: Vec<Ingredient>,
    /// Draw only these procedures
    #[arg(long, value_delimiter = ',')]
    procedures: Vec<Procedure>,
    /// Run etcd as the voters, and compare a replica with a learner that runs etcd
    #[arg(long, conflicts_with_all = ["ingredients", "procedures"])]
    guests: bool,
    /// Further runs that must all show a difference before it counts
    #[arg(long, default_value = "2")]
    pub repeats: usize,
    /// Kinds of differences from etcd that are printed and counted, but do not fail the test
    #[arg(long, value_delimiter = ',')]
    known: Vec<Kind>,
    /// The same for all differences from etcd that the last release has too
    #[arg(long, requires = "release")]
    pub regressions_only: bool,
    /// Replay known-failures.txt. Fails if one of its schedules is worse than etcd in a way that is not listed
    #[arg(long, conflicts_with_all = ["seeds", "ingredients", "procedures", "guests", "known", "regressions_only"])]
    pub known_failures: bool,
    /// Print the schedules without running them
    #[arg(long)]
    pub list: bool,
}

impl TwinOptions {
    pub(crate) fn seeds(&self) -> impl Iterator<Item = u64> {
        let ranges = if self.known_failures {
            KNOWN_FAILURES
                .iter()
                .map(|known| known.seed..known.seed + 1)
                .collect()
        } else {
            self.seeds.clone()
        };
        ranges.into_iter().flatten()
    }

    /// Returns whether this schedule may be worse than etcd in this respect.
    pub(super) fn is_known(&self, seed: u64, kind: Kind) -> bool {
        if self.known_failures {
            KNOWN_FAILURES
                .iter()
                .any(|known| known.seed == seed && known.kinds.contains(&kind))
        } else {
            self.known.contains(&kind)
        }
    }

    pub(crate) fn is_replay(&self) -> bool {
        self.seeds().nth(1).is_none()
    }

    pub(crate) fn schedule(&self, seed: u64) -> Schedule {
        match self.guests {
            true => guests::draw(seed),
            false => Schedule::draw(seed, &self.ingredients, &self.procedures),
        }
    }

    /// Returns the path of a server, if it takes part.
    pub(crate) fn server(&self, twin: Twin) -> Option<PathBuf> {
        let beside = || Some(std::env::current_exe().ok()?.with_file_name("quorate"));
        let path = match twin {
            Twin::Etcd => self.etcd.clone(),
            Twin::Release => self.release.clone()?,
            Twin::Build => self.server.clone().or_else(beside)?,
        };
        std::path::absolute(path).ok()
    }
}
