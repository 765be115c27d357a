//! Host for the members of `quorate dev`.

use config::command_line::{CommandLineError, Request, parse};
use member::occupancy::Occupancy;
use std::path::Path;
use storage_engines::Engines;
use telemetry::logging::{Options, Output};
use tracing_subscriber::filter::LevelFilter;

/// Runs a member of a temporary cluster in this process, on one of these engines.
pub(crate) struct Members(pub(crate) Engines);

impl dev_cluster::Host for Members {
    fn run_member(&self, mut flags: Vec<String>, log: &Path, verbose: bool) -> Result<(), String> {
        // The same setting as for any other member. Memory use may be higher if it fails.
        _ = rustix::thread::disable_transparent_huge_pages(true);
        let engine = self.0.preferred().name();
        if engine != storage_engines::DEFAULT_NAME {
            flags.push(format!("--storage-backend={engine}"));
        }
        // Environment variables are meant for single members.
        let config = match parse(flags, [], self.0) {
            Ok(Request::Run(config)) => *config,
            Ok(Request::Print(text)) => return Err(text),
            Err(CommandLineError::Usage(error)) => return Err(error.to_string()),
            Err(CommandLineError::Settings(error)) => return Err(error),
        };
        let mut outputs = vec![Output::File(log.display().to_string())];
        outputs.extend(verbose.then_some(Output::Stderr));
        let options = Options {
            level: LevelFilter::INFO,
            json: false,
            outputs,
            rotation: None,
        };
        telemetry::logging::init(&options).map_err(|error| error.0)?;
        // `quorate dev` only ever kills its members.
        let (_never_sent, stop) = tokio::sync::oneshot::channel();
        member::run::run(config, Occupancy::Shared { stop }).map_err(|error| format!("{error:#}"))
    }
}
