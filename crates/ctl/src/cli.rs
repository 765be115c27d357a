//! The grammar of the command line, and environment variables for global flags.

use crate::command::{
    alarm, auth, check, compact, completion, defrag, delete, diff, downgrade, elect, endpoint, events, get,
    history, lease, lock, make_mirror, member, migrate, move_leader, put, role, search, snapshot, top, tree,
    txn, user, watch,
};
use crate::completion::words;
use crate::exit::{Failure, Result};
use crate::help::{COMMON, GROUPS, documented};
use crate::manual;
use crate::{grammar, log, ui, web};
use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{ArgAction, ArgMatches, Args, CommandFactory, FromArgMatches, Parser, Subcommand, ValueHint};
use std::ffi::OsString;
use std::time::Duration;

const PREFIX: &str = "ETCDCTL_";

/// A parsed command line.
#[derive(Debug)]
pub struct Invocation {
    pub global: Global,
    pub command: Command,
    /// Names of the program and the command, such as `quoratectl lease grant`.
    pub name: String,
    /// Global flags from the command line or the environment.
    given: Vec<String>,
}

impl Invocation {
    /// Returns whether a global flag was given.
    pub fn is_given(&self, flag: &str) -> bool {
        self.given.iter().any(|given| given == flag)
    }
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

/// Flags of all commands. `options` lists them.
#[derive(Args, Clone, Debug)]
pub struct Global {
    /// Addresses of the cluster's members, separated by commas
    #[arg(
        long,
        global = true,
        value_delimiter = ',',
        value_parser = unquote,
        default_value = "127.0.0.1:2379",
        value_name = "ADDRESSES"
    )]
    pub endpoints: Vec<String>,
    /// Output format: simple, table, json, fields or protobuf
    #[arg(short, long, global = true, default_value = "simple", value_name = "FORMAT", add = words(FORMATS))]
    pub write_out: String,
    /// Print byte strings and IDs in hexadecimal
    #[arg(long, global = true)]
    pub hex: bool,
    /// Timeout for connecting
    #[arg(long, global = true, default_value = "2s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub dial_timeout: Duration,
    /// Timeout for short commands
    #[arg(long, global = true, default_value = "5s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub command_timeout: Duration,
    /// Idle time after which the connection is checked with a ping
    #[arg(long, global = true, default_value = "2s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub keepalive_time: Duration,
    /// Timeout for the response to a ping
    #[arg(long, global = true, default_value = "6s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub keepalive_timeout: Duration,
    /// Largest request in bytes, 0 for 2 MiB
    #[arg(long, global = true, default_value = "0", value_parser = grammar::parse_size, value_name = "BYTES")]
    pub max_request_bytes: usize,
    /// Largest response in bytes, 0 for 2 GiB
    #[arg(long, global = true, default_value = "0", value_parser = grammar::parse_size, value_name = "BYTES")]
    pub max_recv_bytes: usize,
    /// Connect without TLS unless an address or a certificate flag requires it
    #[arg(long, global = true, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", hide_possible_values = true, action = ArgAction::Set)]
    pub insecure_transport: bool,
    /// Accept addresses without TLS from DNS
    #[arg(long, global = true, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", hide_possible_values = true, action = ArgAction::Set)]
    pub insecure_discovery: bool,
    /// Accept any server certificate (insecure, for tests only)
    #[arg(long, global = true)]
    pub insecure_skip_tls_verify: bool,
    /// Client certificate (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, global = true, default_value = "", hide_default_value = true)]
    pub cert: String,
    /// Private key of the client certificate (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, global = true, default_value = "", hide_default_value = true)]
    pub key: String,
    /// CA certificates to verify servers with (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, global = true, default_value = "", hide_default_value = true)]
    pub cacert: String,
    /// JSON Web Token to authenticate with instead of a password
    #[arg(
        value_name = "TOKEN",
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub auth_jwt_token: String,
    /// User name. Asks for the password if none is given
    #[arg(
        value_name = "USER[:PASSWORD]",
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub user: String,
    /// Password of the user
    #[arg(long, global = true, default_value = "", hide_default_value = true)]
    pub password: String,
    /// Domain whose SRV records list the endpoints
    #[arg(
        value_name = "DOMAIN",
        short = 'd',
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub discovery_srv: String,
    /// Service name in the SRV records
    #[arg(
        value_name = "NAME",
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub discovery_srv_name: String,
    /// Print the values of all global flags to standard error
    #[arg(long, global = true)]
    pub debug: bool,
}

/// The commands. `s`, `t` and `u` are aliases, because etcdctl accepts them and has no other commands with these letters.
#[derive(Subcommand, Debug)]
pub enum Command {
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
    /// Show health, status and data hashes of members
    Endpoint(endpoint::Flags),
    /// Transfer leadership to another member
    MoveLeader(move_leader::Flags),
    /// List, add, update, promote and remove members
    #[command(subcommand, infer_subcommands = true)]
    Member(member::Command),
    /// Save a backup of the store
    #[command(subcommand, infer_subcommands = true, alias = "s")]
    Snapshot(snapshot::Command),
    /// Prepare a downgrade of the cluster
    #[command(subcommand, infer_subcommands = true)]
    Downgrade(downgrade::Command),
    /// Acquire a lock, optionally running a command while holding it
    Lock(lock::Flags),
    /// Campaign in a leader election, or observe it
    Elect(elect::Flags),
    /// Enable, disable and inspect authentication
    #[command(subcommand, infer_subcommands = true)]
    Auth(auth::Command),
    /// Manage users and their roles
    #[command(subcommand, infer_subcommands = true, alias = "u")]
    User(user::Command),
    /// Manage roles and their permissions
    #[command(subcommand, infer_subcommands = true)]
    Role(role::Command),
    /// Copy keys to another cluster and keep them up to date
    MakeMirror(make_mirror::Flags),
    /// Prepare the replacement of an etcd cluster
    #[command(subcommand, infer_subcommands = true)]
    Migrate(migrate::Command),
    /// Show where the keys are, like a directory
    Tree(tree::Flags),
    /// Find keys by a text or pattern in their names and values
    Search(search::Flags),
    /// Show the changes of a key
    History(history::Flags),
    /// Compare two revisions
    Diff(diff::Flags),
    /// Show the load and the problems of the cluster
    Top(top::Flags),
    /// Show elections, alarms and other events of the cluster
    Events(events::Flags),
    /// Serve the web console on this machine, with your certificates and login
    Console(web::Flags),
    /// Explore the cluster on the whole terminal
    Ui(ui::Flags),
    /// Test the performance of the cluster
    #[command(subcommand, infer_subcommands = true)]
    Check(check::Command),
    /// Print the version
    Version,
    /// Print a completion script for a shell
    Completion(completion::Flags),
    /// List the flags that all commands accept
    Options,
}

const FORMATS: &[&str] = &["simple", "table", "json", "fields", "protobuf"];

/// Parses a command line, which begins with the name of the program. If it requests help, prints the help and returns a
/// silent failure with exit code 0.
pub fn parse(args: Vec<OsString>) -> Result<Invocation> {
    let mut args = grammar::accept_version_flag(args);
    let matches = matches(&args)?;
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
    let name = manual::command_name(&program_name(), &matches);
    let cli = Cli::from_arg_matches(&matches).map_err(Failure::error)?;
    Ok(Invocation {
        global: cli.global,
        command: cli.command,
        name,
        given,
    })
}

fn matches(args: &[OsString]) -> Result<ArgMatches> {
    manual::parse(args, grammar(), documented, GROUPS, COMMON)
}

/// Returns the grammar.
pub fn grammar() -> clap::Command {
    let name = program_name();
    grammar::adapt(Cli::command()).name(name.clone()).bin_name(name)
}

/// Returns `etcdctl` if the program is installed under that name, else `quoratectl`.
pub fn program_name() -> String {
    grammar::program_name("etcdctl", "quoratectl")
}

/// Removes spaces and quotes. etcdctl reads the list as CSV, and `docker run --env-file` keeps the quotes of a value.
fn unquote(endpoint: &str) -> std::result::Result<String, std::convert::Infallible> {
    Ok(endpoint.trim().trim_matches(['"', '\'']).trim().to_owned())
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
        if name.starts_with(PREFIX) && !known.iter().any(|known| *known == name) {
            let setting = format!("{name}={value}");
            log(
                "warn",
                "unrecognized environment variable",
                &[("environment-variable", &setting)],
            );
        }
    }
    Ok(args)
}

/// Returns the environment variable for a flag.
pub fn variable(flag: &str) -> String {
    format!("{PREFIX}{}", flag.to_uppercase().replace('-', "_"))
}
