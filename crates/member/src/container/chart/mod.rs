//! What the pods and hooks of the Helm chart run. `rules` makes the decisions, and the other modules do the I/O.

mod authentication;
mod child;
mod cluster;
mod flags;
mod founding;
mod hooks;
mod kubernetes;
mod network;
mod pod;
mod progress;
mod rules;
mod secrets;
mod volume;

use std::process::ExitCode;
use storage_engines::Engines;
use tracing::error;

/// Runs the command; `args` are the arguments after `chart`.
pub(crate) fn run(args: &[String], engines: Engines) -> ExitCode {
    if let Ok(log) = telemetry::logging::Options::new("info", "json", vec!["default".into()]) {
        let _ = telemetry::logging::init(&log);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(|error| error.to_string()).and_then(|runtime| {
        let result = runtime.block_on(dispatch(args, engines));
        // A DNS lookup cannot be canceled.
        runtime.shutdown_background();
        result
    });
    result.unwrap_or_else(|cause| {
        error!("{cause}");
        ExitCode::FAILURE
    })
}

async fn dispatch(args: &[String], engines: Engines) -> Result<ExitCode, String> {
    match args.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        // After a rollback, the scripts of chart 0.6 ask this before they run any other command.
        Some(("check", [])) => {}
        Some(("secrets", [])) => secrets::run().await?,
        Some(("start", settings)) => return pod::run(settings, engines).await,
        Some(("pre-stop", [])) => hooks::pre_stop().await?,
        Some(("scale-down", [])) => hooks::scale_down().await?,
        _ => {
            return Err(
                "usage: quorate container chart check | secrets | start [FLAGS] | pre-stop | scale-down"
                    .into(),
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}
