//! The flags of all commands, and their environment variables.

use crate::completion::words;
use crate::{go, grammar};
use clap::{ArgAction, Args, ValueHint};
use std::time::Duration;
use support::UnsafeAllow;

/// Prefix of the environment variables.
pub(crate) const PREFIX: &str = "ETCDCTL_";
const FORMATS: &[&str] = &["simple", "table", "json", "fields", "protobuf"];

/// Flags of all commands. `options` lists them.
#[derive(Args, Clone, Debug)]
pub(crate) struct Global {
    /// Comma-separated addresses of cluster members
    #[arg(
        long,
        global = true,
        value_delimiter = ',',
        value_parser = unquote,
        default_value = "127.0.0.1:2379",
        value_name = "ADDRESSES"
    )]
    pub(crate) endpoints: Vec<String>,
    /// Output format: simple, table, json, fields or protobuf
    #[arg(short, long, global = true, default_value = "simple", value_name = "FORMAT", add = words(FORMATS))]
    pub(crate) write_out: String,
    /// Print byte strings and IDs in hexadecimal
    #[arg(long, global = true)]
    pub(crate) hex: bool,
    /// Connection timeout
    #[arg(long, global = true, default_value = "2s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub(crate) dial_timeout: Duration,
    /// Timeout for short commands
    #[arg(long, global = true, default_value = "5s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub(crate) command_timeout: Duration,
    /// Idle time before a keepalive ping is sent
    #[arg(long, global = true, default_value = "2s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub(crate) keepalive_time: Duration,
    /// How long to wait for a keepalive response
    #[arg(long, global = true, default_value = "6s", value_parser = grammar::parse_timeout, value_name = "DURATION")]
    pub(crate) keepalive_timeout: Duration,
    /// Maximum request size in bytes, 0 for 2 MiB
    #[arg(long, global = true, default_value = "0", value_parser = grammar::parse_size, value_name = "BYTES")]
    pub(crate) max_request_bytes: usize,
    /// Maximum response size in bytes, 0 for 2 GiB
    #[arg(long, global = true, default_value = "0", value_parser = grammar::parse_size, value_name = "BYTES")]
    pub(crate) max_recv_bytes: usize,
    /// Connect without TLS unless an address or a certificate flag requires it
    #[arg(long, global = true, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", hide_possible_values = true, action = ArgAction::Set)]
    pub(crate) insecure_transport: bool,
    /// Accept non-TLS endpoints from DNS discovery
    #[arg(long, global = true, default_value = "true", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL", hide_possible_values = true, action = ArgAction::Set)]
    pub(crate) insecure_discovery: bool,
    /// Accept any server certificate (insecure, for tests only)
    #[arg(long, global = true)]
    pub(crate) insecure_skip_tls_verify: bool,
    /// Client certificate (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, global = true, default_value = "", hide_default_value = true)]
    pub(crate) cert: String,
    /// Private key of the client certificate (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, global = true, default_value = "", hide_default_value = true)]
    pub(crate) key: String,
    /// CA certificates to verify servers with (PEM file)
    #[arg(value_name = "FILE", value_hint = ValueHint::FilePath, long, global = true, default_value = "", hide_default_value = true)]
    pub(crate) cacert: String,
    /// JSON Web Token to authenticate with instead of a password
    #[arg(
        value_name = "TOKEN",
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) auth_jwt_token: String,
    /// User name. Prompts for the password if none is given
    #[arg(
        value_name = "USER[:PASSWORD]",
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) user: String,
    /// The user's password
    #[arg(long, global = true, default_value = "", hide_default_value = true)]
    pub(crate) password: String,
    /// Domain whose SRV records list the endpoints
    #[arg(
        value_name = "DOMAIN",
        short = 'd',
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) discovery_srv: String,
    /// Service name in the SRV records
    #[arg(
        value_name = "NAME",
        long,
        global = true,
        default_value = "",
        hide_default_value = true
    )]
    pub(crate) discovery_srv_name: String,
    /// Unsafe behaviors of etcd to bring back, such as keep-revision
    #[arg(value_name = "NAMES", long, global = true, env = UnsafeAllow::VARIABLE, default_value = "", hide_default_value = true, hide_env_values = true)]
    pub(crate) unsafe_allow: UnsafeAllow,
    /// Print the values of all global flags to standard error, without passwords and tokens
    #[arg(long, global = true)]
    pub(crate) debug: bool,
    /// Names of the flags that the command line or the environment has set.
    #[arg(skip)]
    pub(crate) given: Vec<String>,
}

impl Global {
    /// Returns whether a flag was given.
    pub(crate) fn is_given(&self, flag: &str) -> bool {
        self.given.iter().any(|given| given == flag)
    }
}

/// Prints the global flags as environment variables, for `--debug`. Its output ends up in logs and tickets.
pub(crate) fn show_flags(global: &Global) {
    let user = match global.user.split_once(':') {
        Some((name, password)) => format!("{name}:{}", mask(password)),
        None => global.user.clone(),
    };
    let endpoints = global
        .endpoints
        .iter()
        .map(|endpoint| match endpoint.rsplit_once('@') {
            Some((login, address)) if !endpoint.starts_with("unix") => format!("{}@{address}", mask(login)),
            _ => endpoint.clone(),
        });
    let mut flags = vec![
        ("endpoints", format!("[{}]", Vec::from_iter(endpoints).join(","))),
        ("write-out", global.write_out.clone()),
        ("hex", global.hex.to_string()),
        ("dial-timeout", go::format_duration(global.dial_timeout)),
        ("command-timeout", go::format_duration(global.command_timeout)),
        ("keepalive-time", go::format_duration(global.keepalive_time)),
        ("keepalive-timeout", go::format_duration(global.keepalive_timeout)),
        ("max-request-bytes", global.max_request_bytes.to_string()),
        ("max-recv-bytes", global.max_recv_bytes.to_string()),
        ("insecure-transport", global.insecure_transport.to_string()),
        ("insecure-discovery", global.insecure_discovery.to_string()),
        (
            "insecure-skip-tls-verify",
            global.insecure_skip_tls_verify.to_string(),
        ),
        ("cert", global.cert.clone()),
        ("key", global.key.clone()),
        ("cacert", global.cacert.clone()),
        ("auth-jwt-token", mask(&global.auth_jwt_token).to_owned()),
        ("user", user),
        ("password", mask(&global.password).to_owned()),
        ("discovery-srv", global.discovery_srv.clone()),
        ("discovery-srv-name", global.discovery_srv_name.clone()),
        ("debug", global.debug.to_string()),
    ];
    flags.sort();
    for (flag, value) in flags {
        print_error!("{}={value}", variable(flag));
    }
}

/// Shows only whether a secret is set.
fn mask(secret: &str) -> &'static str {
    if secret.is_empty() { "" } else { "***" }
}

/// Removes spaces and quotes. etcdctl reads the list as CSV, and `docker run --env-file` keeps the quotes of a value.
fn unquote(endpoint: &str) -> std::result::Result<String, std::convert::Infallible> {
    Ok(endpoint.trim().trim_matches(['"', '\'']).trim().to_owned())
}

/// Returns the environment variable for a flag.
pub(crate) fn variable(flag: &str) -> String {
    format!("{PREFIX}{}", flag.to_uppercase().replace('-', "_"))
}
