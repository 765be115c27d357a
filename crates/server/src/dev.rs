//! Host for the members of `quorate dev`.

use config::command_line::{CommandLineError, Request, parse};
use logging::{Options, Output};
use member::occupancy::Occupancy;
use member::run::run_in;
use std::path::Path;
use tokio::sync::oneshot;
use tracing_subscriber::filter::LevelFilter;

/// Runs the members of a temporary cluster in this process.
pub struct Members;

impl dev_cluster::Host for Members {
    fn prepare(&self, log: &Path, verbose: bool) -> Result<(), String> {
        // The same setting as for a single member. Memory use may be higher if it fails.
        _ = rustix::thread::disable_transparent_huge_pages(true);
        let mut outputs = vec![Output::File(log.display().to_string())];
        outputs.extend(verbose.then_some(Output::Stderr));
        let options = Options {
            level: LevelFilter::INFO,
            json: false,
            outputs,
            rotation: None,
        };
        logging::init(&options).map_err(|error| error.0)
    }

    fn run_member(&self, mut flags: Vec<String>, stop: oneshot::Receiver<()>) -> Result<(), String> {
        if cfg!(not(feature = "rocksdb-engine")) {
            flags.push("--storage-backend=fjall".to_owned());
        }
        // Environment variables are meant for single members.
        let config = match parse(flags, []) {
            Ok(Request::Run(config)) => *config,
            Ok(Request::Print(text)) => return Err(text),
            Err(CommandLineError::Usage(error)) => return Err(error.to_string()),
            Err(CommandLineError::Settings(error)) => return Err(error),
        };
        let process = Occupancy::Shared {
            members: dev_cluster::MEMBERS,
            stop,
        };
        run_in(config, process)
            .map(|_| ())
            .map_err(|error| format!("{error:#}"))
    }
}
