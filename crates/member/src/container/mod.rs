//! The server's part in the images and the Helm chart.
//!
//! Their scripts ask `quorate container` what a setting or a secret means, so that they cannot disagree with the server. The
//! chart's pods and hooks run `quorate container chart`. The command is internal, and help does not list it.

mod chart;
mod engine;
mod secret;
mod settings;
mod variables;

use config::Config;
use config::command_line::{self, Request};
use state_machine::membership::ReplacementPolicy;
use std::io::Read;
use std::process::ExitCode;
use std::time::Duration;
use storage_engines::Engines;
use variables::{AWAITED_VOTERS, CONVERT_STORE, is_on, optional};

/// Runs the command; `args` are the arguments after `container`.
pub fn run(args: &[String], engines: Engines) -> ExitCode {
    let result = match args.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        Some(("chart", args)) => return chart::run(args, engines),
        Some(("settings", flags)) => match settings::assignments(flags, engines) {
            Ok(text) => Ok(text),
            Err(error) => return error.report(),
        },
        Some(("possible-members", flags)) => possible_members(flags, engines),
        Some(("client-url", [])) => Ok(settings::client_url(engines)),
        Some(("value", [])) => input().and_then(|bytes| secret::value(&bytes)),
        Some(("password", [])) => input().and_then(|bytes| secret::password(&bytes)),
        _ => Err("usage: quorate container settings [FLAGS] | possible-members [FLAGS] | client-url | value | password | chart".into()),
    };
    match result {
        Ok(text) => command_line::print(&text),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Checks the volumes and converts the member's data before its start, or keeps it from founding, if the environment asks for that.
pub fn prepare(config: &mut Config) -> Result<(), String> {
    for warning in config.check_volumes().map_err(|error| error.0)? {
        tracing::warn!("{warning}");
    }
    if is_on(CONVERT_STORE) {
        engine::convert(config)?;
    }
    if let Some(voters) = optional(AWAITED_VOTERS)? {
        await_cluster(config, voters);
    }
    Ok(())
}

/// Makes a server without data wait until it can join. The script stops it as soon as it has.
fn await_cluster(config: &mut Config, target_voters: usize) {
    config.join = true;
    config.restore_on_start = false;
    // Any other server exits if no member responds.
    if !config.node.is_replica {
        config.replacement.get_or_insert(ReplacementPolicy {
            target_voters,
            replace_after: Duration::from_secs(3600),
            learners_max: config.node.learners_max,
        });
    }
}

/// Returns the other initial members that do not confirm that they belong to no cluster, separated by spaces.
fn possible_members(flags: &[String], engines: Engines) -> Result<String, String> {
    let request = command_line::environment(std::env::vars_os())
        .and_then(|variables| command_line::parse(flags.to_vec(), variables, engines));
    let Ok(Request::Run(config)) = request else {
        return Err("the settings are not those of a member".into());
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let names = runtime.block_on(crate::possible_members(&config));
    // A DNS lookup cannot be canceled.
    runtime.shutdown_background();
    Ok(names.map_err(|error| format!("{error:#}"))?.join(" "))
}

fn input() -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    match std::io::stdin().read_to_end(&mut bytes) {
        Ok(_) => Ok(bytes),
        Err(error) => Err(format!("cannot read the value: {error}")),
    }
}
