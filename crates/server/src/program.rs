//! The commands of the server program.

use config::command_line::{self, Request};
use member::occupancy::Occupancy;
use member::{run, signal};
#[cfg(feature = "proxies")]
use proxy::commands::{gateway_command, grpc_proxy_command};
use rustix::fs::Mode;
use rustix::process::umask;
use std::process::ExitCode;
use storage_engines::Engines;
use tracing::{error, warn};

/// Runs the command of this process. `watch_memory` is the part of its allocator that starts with a member.
pub fn main(engines: Engines, watch_memory: fn()) -> ExitCode {
    member::enable_import_previews();
    let status = run_command(engines, watch_memory);
    telemetry::logging::flush();
    status
}

fn run_command(engines: Engines, watch_memory: fn()) -> ExitCode {
    #[cfg(feature = "failpoints")]
    support::failpoint::start();
    let args = match command_line::arguments(std::env::args_os().skip(1)) {
        Ok(args) => args,
        Err(error) => return error.report(),
    };
    #[cfg(feature = "dev")]
    if args.first().is_some_and(|first| first == "dev") {
        return dev_cluster::run(args[1..].to_vec(), &crate::dev::Members(engines));
    }
    if let Err(error) = signal::exit_on_signal_as_init().and_then(|()| signal::ignore_reload_signals()) {
        eprintln!("cannot catch signals: {error}");
        return ExitCode::FAILURE;
    }
    // Files and directories are created readable only for their owner, because they hold keys and values.
    let inherited = umask(Mode::from_raw_mode(0o077));
    umask(inherited | Mode::from_raw_mode(0o077));
    match args.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        Some(("check", args)) => return member::check::run(args, engines),
        Some(("container", args)) => return member::container::run(args, engines),
        #[cfg(feature = "proxies")]
        Some(("gateway", args)) => return gateway_command::run(args.iter().cloned()),
        #[cfg(feature = "proxies")]
        Some(("grpc-proxy", args)) => return grpc_proxy_command::run(args.iter().cloned()),
        Some((command, _)) if ["dev", "gateway", "grpc-proxy"].contains(&command) => {
            return report_missing(command);
        }
        _ => {}
    }
    let parsed = command_line::environment(std::env::vars_os())
        .and_then(|environment| command_line::parse(args, environment, engines));
    let mut config = match parsed {
        Ok(Request::Run(config)) => *config,
        Ok(Request::Print(text)) => return command_line::print(&text),
        Err(error) => return error.report(),
    };
    if let Err(error) = telemetry::logging::init(&config.log) {
        eprintln!("{error}");
        return ExitCode::FAILURE;
    }
    for warning in config.warnings.iter().chain(&config.notices) {
        warn!("{warning}");
    }
    // The allocator requests huge pages. With many small objects of different lifetimes, they cost some 40 MB without a
    // measurable gain.
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        warn!(%error, "cannot disable transparent huge pages; memory use may be higher");
    }
    watch_memory();
    let prepared = member::container::prepare(&mut config);
    let run = |()| run::run(config, Occupancy::Alone).map_err(|error| format!("{error:#}"));
    match prepared.and_then(run) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            error!(error, "the member stopped");
            command_line::print_to_terminal(&error);
            ExitCode::FAILURE
        }
    }
}

fn report_missing(command: &str) -> ExitCode {
    let feature = if command == "dev" { "dev" } else { "proxies" };
    eprintln!(
        "`quorate {command}` needs the feature `{feature}`, which this build lacks; build it with --features {feature}"
    );
    ExitCode::FAILURE
}
