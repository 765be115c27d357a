//! `quoratectl`: etcdctl's commands, flags, environment variables, exit codes and output, on top of the client crate.
//!
//! Does not depend on the server. Pure functions of the responses ([`mod@print`]) make the output, so that tests of its
//! format need no server.

#![deny(clippy::print_stdout)]

#[macro_use]
mod output;

mod advertised;
mod advice;
mod blocking;
mod cli;
mod command;
pub mod completion;
mod confirmation;
mod context;
mod exit;
mod file_access;
mod global_flags;
pub mod go;
pub mod grammar;
mod job;
pub mod manual;
pub mod print;
pub mod progress;
mod replay;
mod shell;
pub mod ui;
mod undo;
mod web;

pub use cli::help::documented as command_line;
pub use command::access::application::prefix_permissions;
pub use command::access::user::new_password;
pub use command::completion::{PAGES as COMPLETION_PAGES, script as completion_script};
pub use command::keys::txn;
pub use confirmation::confirm;
pub use exit::report::Failure;
pub use {
    blocking::BlockingClient, command::transfer::parse_time, file_access::inherit_access, shell::with_flags,
};

// Only its features matter.
use shared_features as _;
use std::ffi::OsString;
use std::process::ExitCode;

/// Writes to standard output without buffering. A terminal gets control characters as escapes.
pub fn write_out(bytes: &[u8]) -> Result<(), Failure> {
    Ok(output::write_out(bytes)?)
}

/// Runs a command line, which begins with the name of the program.
pub fn run(args: Vec<OsString>) -> ExitCode {
    if let Some(result) = manual::serve(&args, command_line, &cli::help::pages()) {
        return result.map_or_else(Failure::report, |()| ExitCode::SUCCESS);
    }
    if let Some(args) = cli::offline::arguments(&args) {
        return cli::offline::run(&args).report();
    }
    let mut invocation = match cli::parse(args) {
        Ok(invocation) => invocation,
        Err(failure) => return failure.report(),
    };
    if let Err(error) = invocation.command.fork_supervisors() {
        return Failure::error(format!("cannot start a process: {}", go::io_error(&error))).report();
    }
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return Failure::io(error).report(),
    };
    let command = invocation.name.clone();
    let result = runtime.block_on(cli::dispatch::run(invocation));
    // Without waiting for a read of standard input, which cannot be interrupted.
    runtime.shutdown_background();
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            let is_ctrl_c = matches!(failure.cause(), Some(exit::Cause::CtrlC));
            let code = Failure::from(failure).with_usage(&command).report();
            if is_ctrl_c {
                job::die_of_ctrl_c();
            }
            code
        }
    }
}
