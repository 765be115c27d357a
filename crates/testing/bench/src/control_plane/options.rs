//! Options of the `control-plane` command.

use clap::{Args, value_parser};
use std::path::PathBuf;

#[derive(Args, Clone, Debug)]
pub(crate) struct Options {
    /// Client URLs of the members, without TLS. The store must have no keys under /registry/.
    #[arg(long, value_delimiter = ',', required = true)]
    pub(super) endpoints: Vec<String>,
    /// Number of Kubernetes nodes, which determines the request rates.
    #[arg(long, value_parser = value_parser!(u64).range(1..=10_000_000))]
    pub(super) nodes: u64,
    /// Preload more pods and events until the values add up to this many gigabytes.
    #[arg(long, default_value_t = 0.0, value_name = "GB", value_parser = between(0.0, 1000.0))]
    pub(super) store_gb: f64,
    /// Duration of the measurement in seconds.
    #[arg(long, default_value_t = 60.0, value_parser = between(0.1, 1e6))]
    pub(super) seconds: f64,
    /// Measure until standard input is closed, instead of for --seconds.
    #[arg(long, conflicts_with_all = ["seconds", "pause"])]
    pub(super) until_eof: bool,
    /// Duration of the warm-up in seconds.
    #[arg(long, default_value_t = 25.0, value_parser = between(0.0, 1e6))]
    pub(super) warmup: f64,
    /// Number of API servers that watch the node leases, nodes and pods.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u8).range(1..=64))]
    pub(super) watchers: u8,
    /// Time for which the first watcher stops reading, halfway through the measurement.
    #[arg(long, default_value_t = 0.0, value_name = "SECONDS", value_parser = between(0.0, 1e6))]
    pub(super) pause: f64,
    /// Time to live of Kubernetes events. The API server's default is 3600.
    #[arg(long, default_value_t = 20, value_name = "SECONDS", value_parser = value_parser!(u32).range(1..))]
    pub(super) event_ttl: u32,
    /// Time between compactions. The API server's default is 300.
    #[arg(long, default_value_t = 20.0, value_name = "SECONDS", value_parser = between(0.1, 1e6))]
    pub(super) compact_every: f64,
    /// Time between paged lists of a namespace's pods.
    #[arg(long, default_value_t = 10.0, value_name = "SECONDS", value_parser = between(0.1, 1e6))]
    pub(super) list_every: f64,
    /// Give up when a request or a watcher is this far behind.
    #[arg(long, default_value_t = 60.0, value_name = "SECONDS", value_parser = between(1.0, 1e6))]
    pub(super) timeout: f64,
    /// IDs of server processes on this machine, to report their resource usage.
    #[arg(long, value_delimiter = ',')]
    pub(super) server_pid: Vec<u32>,
    /// File to write the result to.
    #[arg(long)]
    pub(super) json: Option<PathBuf>,
    /// Label of this run in reports.
    #[arg(long, default_value = "")]
    pub(super) label: String,
}

fn between(least: f64, most: f64) -> impl Fn(&str) -> Result<f64, String> + Clone {
    move |text| {
        let number = text.parse().ok().filter(|number| (least..=most).contains(number));
        number.ok_or_else(|| format!("expected a number from {least} to {most}"))
    }
}
