//! Host for the members of `quorate dev`.

use config::command_line::{CommandLineError, Request, parse_with};
use logging::{Options, Output};
use member::occupancy::Occupancy;
use member::run::run_in;
use std::path::Path;
use storage_engines::Engines;
use tokio::sync::oneshot;
use tracing_subscriber::filter::LevelFilter;

/// Runs the members of a temporary cluster in this process.
pub struct Members;

impl dev_cluster::Host for Members {
    fn prepare(&self, log: &Path, verbose: bool) -> Result<(), String> {
        MembersOn(Engines::built_in()).prepare(log, verbose)
    }

    fn run_member(&self, flags: Vec<String>, stop: oneshot::Receiver<()>) -> Result<(), String> {
        MembersOn(Engines::built_in()).run_member(flags, stop)
    }
}

/// Like [`Members`], with the engines of this program.
pub(crate) struct MembersOn(pub(crate) Engines);

impl dev_cluster::Host for MembersOn {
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
        let engine = self.0.preferred().name();
        if engine != storage_engines::DEFAULT_NAME {
            flags.push(format!("--storage-backend={engine}"));
        }
        // Environment variables are meant for single members.
        let config = match parse_with(flags, [], self.0) {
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
