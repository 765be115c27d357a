//! The server's part in the images and the Helm chart.
//!
//! Their scripts ask `quorate container` what a setting or a secret means, so that they cannot disagree with the server. The
//! chart's pods and hooks run `quorate container chart`. The command is internal, and help does not list it.

mod chart;
mod engine;
mod secret;
mod settings;
mod variables;
mod volumes;

use config::Config;
use config::command_line;
use std::io::Read;
use std::process::ExitCode;
use variables::{CONVERT_STORE, FIND_DATA, is_on};

/// Runs the command; `args` are the arguments after `container`.
#[doc(hidden)]
pub fn run(args: &[String]) -> ExitCode {
    let result = match args.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        Some(("chart", args)) => return chart::run(args),
        Some(("settings", flags)) => match settings::assignments(flags, is_on(FIND_DATA)) {
            Ok(text) => Ok(text),
            Err(error) => return error.report(),
        },
        Some(("client-url", [])) => Ok(settings::client_url()),
        Some(("value", [])) => input().and_then(|bytes| secret::value(&bytes)),
        Some(("password", [])) => input().and_then(|bytes| secret::password(&bytes)),
        _ => Err("usage: quorate container settings [FLAGS] | client-url | value | password | chart".into()),
    };
    match result {
        Ok(text) => command_line::print(&text),
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}

/// Finds and converts the member's data before its start, if the environment asks for that.
#[doc(hidden)]
pub fn prepare(config: &mut Config) -> Result<(), String> {
    if is_on(FIND_DATA) {
        volumes::relocate(config);
        volumes::warn_of_other_data(config);
    }
    if is_on(CONVERT_STORE) {
        engine::convert(config)?;
    }
    Ok(())
}

fn input() -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    match std::io::stdin().read_to_end(&mut bytes) {
        Ok(_) => Ok(bytes),
        Err(error) => Err(format!("cannot read the value: {error}")),
    }
}
