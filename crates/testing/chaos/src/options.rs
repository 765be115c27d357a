//! The command line.

use crate::history::Check;
use crate::plan::{Engine, Fault};
use crate::twin::options::TwinOptions;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

/// Runs clusters of real processes under random, overlapping faults, and checks what their clients saw. Needs root.
#[derive(clap::Parser)]
#[command(name = "quorate-chaos", args_conflicts_with_subcommands = true)]
pub(crate) struct Options {
    #[command(subcommand)]
    pub command: Option<Command>,
    /// One seed, or a range such as 0..100
    #[arg(long, default_value = "0..10", value_parser = crate::seeds::parse)]
    pub seeds: Range<u64>,
    /// Begin no further seed after this time
    #[arg(long)]
    pub minutes: Option<u64>,
    /// Seeds that run at the same time
    #[arg(long, default_value = "1")]
    pub jobs: NonZeroUsize,
    /// The server, with quoratectl and quorateutl beside it [default: quorate beside this program]
    #[arg(long, env = "QUORATE_BIN")]
    server: Option<PathBuf>,
    /// An earlier release or a program named etcd, which some members run until they are upgraded
    #[arg(long)]
    pub other: Option<PathBuf>,
    /// Number of members. Fewer than three get only power cuts, kills, pauses and some load [default: 3 or 5, by seed]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=7))]
    pub members: Option<u8>,
    /// Number of further members with --replica. With three, move-leader switches between the sites
    #[arg(long, default_value = "0", value_parser = clap::value_parser!(u8).range(0..=3), conflicts_with = "other")]
    pub replicas: u8,
    /// Storage engine [default: by seed]
    #[arg(long)]
    pub engine: Option<Engine>,
    /// Constant round trip between members, such as 0.5 [default: 0, 1, 4 or 20, by seed]
    #[arg(long = "round-trip-millis", value_name = "MILLIS", value_parser = bench::relay::parse_millis)]
    pub round_trip: Option<Duration>,
    /// Kinds of faults [default: a subset, by seed]
    #[arg(long, value_delimiter = ',')]
    pub faults: Vec<Fault>,
    /// Kinds of faults to leave out
    #[arg(long, value_delimiter = ',')]
    pub without: Vec<Fault>,
    /// Number of faults in a run
    #[arg(long, default_value = "16")]
    pub steps: usize,
    /// Duration of each fault [default: 100 to 6000, by seed]
    #[arg(long)]
    pub fault_millis: Option<u64>,
    /// Most faults at the same time [default: 1 to 4, by seed]
    #[arg(long)]
    pub at_once: Option<NonZeroUsize>,
    /// Checks whose violations do not fail a run
    #[arg(long, value_delimiter = ',')]
    pub ignore: Vec<Check>,
    /// Pause of each client between two calls
    #[arg(long, default_value = "75")]
    pause_millis: u64,
    /// Time in which the cluster must heal after the last fault
    #[arg(long, default_value = "40")]
    heal_seconds: u64,
    /// Print the timeline of runs that pass, too
    #[arg(long)]
    pub timeline: bool,
}

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Runs the same schedules on etcd, the last release and this build, and compares the outcomes
    Twin(TwinOptions),
    /// Sends heavy but valid requests to members under a memory limit
    Memory(crate::memory::MemoryOptions),
}

impl Options {
    pub(crate) fn server(&self) -> PathBuf {
        let beside = || {
            std::env::current_exe()
                .unwrap_or_default()
                .with_file_name("quorate")
        };
        self.server.clone().unwrap_or_else(beside)
    }

    pub(crate) fn other_is_etcd(&self) -> bool {
        self.other.as_ref().is_some_and(|other| other.ends_with("etcd"))
    }

    pub(crate) fn pause(&self) -> Duration {
        Duration::from_millis(self.pause_millis)
    }

    pub(crate) fn heal_time(&self) -> Duration {
        Duration::from_secs(self.heal_seconds)
    }
}
