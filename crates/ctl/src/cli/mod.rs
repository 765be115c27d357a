//! The grammar of the command line, and environment variables for global flags.

pub mod dispatch;
mod formats;
pub mod help;
pub mod offline;

use crate::command::access::{auth, role, user};
use crate::command::cluster::{
    alarm, defrag, downgrade, endpoint, events, member, move_leader, snapshot, top,
};
use crate::command::coordination::{elect, lease, lock, locks, register, services};
use crate::command::exploration::{diff, du, history, search, tree};
use crate::command::keys::{compact, delete, get, put, txn, watch};
use crate::command::transfer::{export, import, rollback};
use crate::command::{check, completion, make_mirror, migrate, site};
use crate::exit::report::{Failure, Result};
use crate::global_flags::{Global, PREFIX, variable};
use crate::grammar::{self, ctl_name};
use crate::output::log;
use crate::print::Format;
use crate::{manual, ui, web};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use help::{COMMON, GROUPS, documented};
use std::ffi::OsString;

/// A parsed command line.
#[derive(Debug)]
pub(crate) struct Invocation {
    pub global: Global,
    pub command: Command,
    /// The output formats that the command has.
    pub formats: &'static [Format],
    /// Names of the program and the command, such as `quoratectl lease grant`.
    pub name: String,
}

/// Command-line client for Quorate and etcd
#[derive(Parser, Debug)]
#[command(
    infer_subcommands = true,
    args_override_self = true,
    disable_version_flag = true
)]
pub struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

/// The commands. The aliases are abbreviations that etcdctl or a release accepts, and that newer commands would make ambiguous.
#[derive(Subcommand, Debug)]
pub(crate) enum Command {
    /// Read a key or a range of keys
    Get(get::Flags),
    /// Write a key
    Put(put::Flags),
    /// Delete a key or a range of keys
    Del(delete::Flags),
    /// Execute a transaction read from standard input
    #[command(alias = "t")]
    Txn(txn::Flags),
    /// Compact the event history up to a revision
    Compaction(compact::Flags),
    /// Print changes to a key or a range of keys
    Watch(watch::Flags),
    /// Grant, renew, inspect and revoke leases
    #[command(subcommand, infer_subcommands = true)]
    Lease(lease::Command),
    /// List and clear alarms
    #[command(subcommand, infer_subcommands = true)]
    Alarm(alarm::Command),
    /// Defragment storage and release free disk space
    Defrag(defrag::Flags),
    /// Show members' health, status and data hashes
    Endpoint(endpoint::Flags),
    /// Transfer leadership to another member
    MoveLeader(move_leader::Flags),
    /// List, add, update, promote and remove members
    #[command(subcommand, infer_subcommands = true)]
    Member(member::Command),
    /// Move the cluster to a standby site of replicas
    #[command(subcommand, infer_subcommands = true)]
    Site(site::Command),
    /// Save a backup of the store
    #[command(subcommand, infer_subcommands = true, alias = "s")]
    Snapshot(snapshot::Command),
    /// Prepare the cluster for a downgrade to the previous minor version of etcd
    #[command(subcommand, infer_subcommands = true, hide = true)]
    Downgrade(downgrade::Command),
    /// Acquire a lock, optionally running a command while holding it
    #[command(aliases = ["lo", "loc"])]
    Lock(lock::Flags),
    /// Show who holds each lock or leads each election, and who is waiting
    Locks(locks::Flags),
    /// Keep a key registered, optionally for as long as a command runs
    Register(register::Flags),
    /// List services and their live instances
    Services(services::Flags),
    /// Campaign in a leader election, or observe it
    Elect(elect::Flags),
    /// Enable, disable and inspect authentication
    #[command(subcommand, infer_subcommands = true)]
    Auth(auth::Command),
    /// Manage users and their roles
    #[command(subcommand, infer_subcommands = true, alias = "u")]
    User(user::Command),
    /// Manage roles and their permissions
    #[command(subcommand, infer_subcommands = true, aliases = ["r", "ro", "rol"])]
    Role(role::Command),
    /// Copy keys to another cluster and keep them up to date
    MakeMirror(make_mirror::Flags),
    /// Plan and track a migration from etcd
    #[command(subcommand, infer_subcommands = true)]
    Migrate(migrate::Command),
    /// Browse keys like a directory tree
    Tree(tree::Flags),
    /// Show which prefixes use the most space, including their history
    Du(du::Flags),
    /// Search keys and values for text or a regular expression
    #[command(alias = "se")]
    Search(search::Flags),
    /// Show how a key has changed, when, and by whom
    History(history::Flags),
    /// Compare two revisions
    Diff(diff::Flags),
    /// List recent changes under a prefix, or undo them
    Rollback(rollback::Flags),
    /// Save a prefix as a readable JSON or YAML file
    Export(export::Flags),
    /// Import keys from an export or a configuration file
    Import(import::Flags),
    /// Show cluster health, load, and the busiest users and prefixes
    Top(top::Flags),
    /// Show elections, alarms and other cluster events
    Events(events::Flags),
    /// Serve the web console on this machine, with your certificates and login
    Console(web::Flags),
    /// Explore the cluster in a full-screen terminal UI
    #[command(hide = true)]
    Ui(ui::Flags),
    /// Test the cluster's performance
    #[command(subcommand, infer_subcommands = true)]
    Check(check::Command),
    /// Print the version
    Version,
    /// Print a completion script for a shell
    Completion(completion::Flags),
    /// List the flags that all commands accept
    Options,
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
    let formats = formats::of(&cli.command);
    // A profile that exports the variable must still be able to load the completion script.
    if formats == Format::OF_TEXT && !has_format_flag {
        cli.global.write_out = "simple".to_owned();
    }
    Ok(Invocation {
        global: Global { given, ..cli.global },
        command: cli.command,
        formats,
        name,
    })
}

fn matches(args: &[OsString]) -> Result<ArgMatches> {
    manual::parse(args, grammar(), documented, GROUPS, COMMON)
}

/// Returns the grammar.
pub fn grammar() -> clap::Command {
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
