//! `quorate dev`: a throwaway cluster of three members, with a prompt.
//!
//! Members run as in production. The server passes them in as a [`Host`], because it depends on this crate. They
//! run in child processes, as do the commands of `quoratectl`.

mod action;
mod addresses;
mod args;
mod child;
mod cluster;
mod completion;
mod control;
mod directory;
mod host;
mod line;
mod load;
mod member;
mod output;
mod process;
mod prompt;
mod sample;
mod script;
mod session;
mod shutdown;

pub use host::Host;

use addresses::{Network, Ports};
use args::Args;
use cluster::Cluster;
use directory::Directory;
use output::print_error;
use session::Session;
use shutdown::Shutdown;
use std::io::IsTerminal;
use std::process::ExitCode;
use std::sync::Arc;

/// Runs the command with the arguments after `quorate dev`.
pub fn run(args: Vec<String>, host: &dyn Host) -> ExitCode {
    if let Some(code) = child::run(&args, host) {
        return code;
    }
    let args = match Args::parse_from(args) {
        Ok(args) => args,
        Err(error) => {
            _ = error.print();
            return ExitCode::from(error.exit_code() as u8);
        }
    };
    let ended = match args.command.as_ref().map(args::Command::words) {
        Some((command, member)) => control::send(command, member).map(|()| 0),
        None => start_and_serve(args),
    };
    match ended {
        Ok(code) => ExitCode::from(code),
        Err(error) => {
            print_error!("Error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn start_and_serve(args: Args) -> Result<u8, String> {
    let is_prompt = args.program.is_empty() && std::io::stdin().is_terminal();
    let ports = Ports::reserve(args.port.filter(|port| *port != 0))?;
    for path in directory::remove_abandoned() {
        print_error!("Deleted {}, which a killed run had left behind.", path.display());
    }
    let directory = match &args.keep {
        None => Directory::temporary()?,
        Some(None) => Directory::kept(&directory::default_kept()?)?,
        Some(Some(path)) => Directory::kept(path)?,
    };
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("dev")
        .enable_all()
        .build()
        .map_err(|error| format!("cannot start threads: {error}"))?;
    // From here on, signals are handled: the directory must not outlive the process.
    let shutdown = Shutdown::watch(&runtime, directory)?;
    let served = serve(&args, &runtime, &ports, &shutdown, is_prompt);
    shutdown.end();
    if let Some(path) = &args.keep {
        let value = path
            .as_ref()
            .map_or(String::new(), |path| format!("={}", path.display()));
        print_error!("The data is kept in {}.", shutdown.directory().path().display());
        print_error!("Continue with: quorate dev --keep{value}");
    }
    served
}

fn serve(
    args: &Args,
    runtime: &tokio::runtime::Runtime,
    ports: &Ports,
    shutdown: &Shutdown,
    is_prompt: bool,
) -> Result<u8, String> {
    let directory = shutdown.directory();
    let network = Network::of(directory.path())?;
    let cluster = Arc::new(runtime.block_on(Cluster::new(directory, ports, network, args.verbose))?);
    shutdown.set_cluster(&cluster);
    runtime.block_on(cluster.start())?;
    let mut session = Session::new(runtime, cluster, directory.log());
    let sample = args.sample.then(|| session.write_sample()).transpose()?;
    if args.load {
        session.start_load()?;
    }
    if !args.program.is_empty() {
        shutdown.ignore_interrupt();
        return session.run_program(&args.program);
    }
    if !is_prompt {
        return script::run(&mut session);
    }
    session.print_introduction(directory, sample.as_deref());
    shutdown.ignore_interrupt();
    prompt::run(&mut session)?;
    Ok(0)
}
