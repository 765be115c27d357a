//! The grammar of the command line, and environment variables for global flags.

mod action;
pub(crate) mod dispatch;
pub(crate) mod help;
pub(crate) mod offline;
mod table;

use crate::command::coordination::lock;
use crate::exit::report::{Failure, Result};
use crate::global_flags::{Global, PREFIX, variable};
use crate::grammar::{self, ctl_name};
use crate::manual;
use crate::output::log;
use crate::print::Format;
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser};
use help::{COMMON, documented};
use std::ffi::OsString;
use table::{Command, GROUPS};

/// A parsed command line.
#[derive(Debug)]
pub(crate) struct Invocation {
    pub(crate) global: Global,
    pub(crate) command: Command,
    /// Names of the program and the command, such as `quoratectl lease grant`.
    pub(crate) name: String,
}

/// Command-line client for Quorate and etcd
#[derive(Parser, Debug)]
#[command(
    infer_subcommands = true,
    args_override_self = true,
    disable_version_flag = true
)]
pub(crate) struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

impl Command {
    /// Creates the processes that will run the command's jobs. See [`crate::job::Supervisor::fork`].
    pub(crate) fn fork_supervisors(&mut self) -> std::io::Result<()> {
        match self {
            Command::Lock(flags) => flags.fork_supervisor(),
            Command::Register(flags) => flags.fork_supervisors(),
            _ => Ok(()),
        }
    }
}

/// Parses a command line, which begins with the name of the program. If it requests help, prints the help and returns a
/// silent failure with exit code 0.
pub(crate) fn parse(args: Vec<OsString>) -> Result<Invocation> {
    let mut args = grammar::accept_version_flag(args);
    let matches = matches(&args)?;
    if let Some(flags) = matches.subcommand_matches("lock") {
        lock::check_order(flags).map_err(Failure::settings)?;
    }
    let has_format_flag = matches.value_source("write_out") == Some(ValueSource::CommandLine);
    let from_environment = environment(&matches)?;
    let matches = if from_environment.is_empty() {
        matches
    } else {
        let at = args.len().min(1);
        args.splice(at..at, from_environment);
        self::matches(&args)?
    };
    let given = grammar()
        .get_arguments()
        .filter(|arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine))
        .filter_map(|arg| arg.get_long().map(str::to_owned))
        .collect();
    let name = manual::command_name(&ctl_name(), &matches);
    let mut cli = Cli::from_arg_matches(&matches).map_err(Failure::error)?;
    // A profile that exports the variable must still be able to load the completion script.
    if cli.command.formats() == Format::OF_TEXT && !has_format_flag {
        cli.global.write_out = "simple".to_owned();
    }
    Ok(Invocation {
        global: Global { given, ..cli.global },
        command: cli.command,
        name,
    })
}

fn matches(args: &[OsString]) -> Result<ArgMatches> {
    manual::parse(args, grammar(), documented, GROUPS, COMMON)
}

/// Returns the grammar.
pub(crate) fn grammar() -> clap::Command {
    let name = ctl_name();
    grammar::adapt(Cli::command()).name(name.clone()).bin_name(name)
}

/// Returns the global flags that environment variables set.
fn environment(matches: &ArgMatches) -> Result<Vec<OsString>> {
    let mut args = Vec::new();
    let mut known = vec![
        "ETCDCTL_WATCH_KEY".to_owned(),
        "ETCDCTL_WATCH_RANGE_END".to_owned(),
    ];
    for arg in grammar().get_arguments() {
        let Some(long) = arg.get_long() else {
            continue;
        };
        let variable = variable(long);
        known.push(variable.clone());
        let Some(value) = std::env::var_os(&variable).filter(|value| !value.is_empty()) else {
            continue;
        };
        if matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine) {
            let given: Vec<_> = matches
                .get_raw(arg.get_id().as_str())
                .into_iter()
                .flatten()
                .collect();
            if given.join(std::ffi::OsStr::new(",")) == value {
                continue;
            }
            let message = "conflicting environment variable is shadowed by corresponding command-line flag \
                           (either unset environment variable or disable flag))";
            log("fatal", message, &[("environment-variable", &variable)]);
            return Err(Failure::silent(1));
        }
        let mut flag = OsString::from(format!("--{long}="));
        flag.push(value);
        // etcdctl continues after an invalid value, and takes a boolean for false.
        let alone = grammar::adapt(Global::augment_args(
            clap::Command::new("flag").no_binary_name(true),
        ));
        if alone
            .try_get_matches_from([&flag])
            .is_err_and(|error| error.kind() == ErrorKind::ValueValidation)
        {
            let is_boolean = arg.is_require_equals_set();
            let message = match is_boolean {
                true => "environment variable is not a boolean; using false",
                false => "invalid environment variable; using the default",
            };
            log("warn", message, &[("environment-variable", &variable)]);
            args.extend(is_boolean.then(|| format!("--{long}=false").into()));
            continue;
        }
        args.push(flag);
    }
    for (name, value) in std::env::vars_os() {
        let (name, value) = (name.to_string_lossy(), value.to_string_lossy());
        // etcdctl needed it before 3.4, and most tutorials still set it.
        let selects_this_api = name == "ETCDCTL_API" && matches!(value.trim(), "3" | "");
        if name.starts_with(PREFIX) && !selects_this_api && !known.iter().any(|known| *known == name) {
            // The value is left out, because a misspelled variable may hold a password.
            log(
                "warn",
                "unrecognized environment variable",
                &[("environment-variable", &name)],
            );
        }
    }
    Ok(args)
}
