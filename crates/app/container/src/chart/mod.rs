//! What the pods and hooks of the Helm chart run. `rules` makes the decisions, and the other modules do the I/O.
//!
//! During an upgrade or a rollback, the other pods can run the shell scripts of chart 0.4. These read and write the same files
//! on a volume, and take an open port 2382 or 2383 for a state. So those two ports are open only in their state.

mod child;
mod cluster;
mod flags;
mod founding;
mod hooks;
mod network;
mod pod;
mod rules;
mod volume;

use rules::release::Release;
use std::process::ExitCode;
use std::str::FromStr;
use std::time::Duration;
use tracing::{error, info};

/// Pause between two attempts of anything that waits for other pods.
const ROUND: Duration = Duration::from_secs(1);

/// Runs the command; `args` are the arguments after `chart`.
pub(crate) fn run(args: &[String]) -> ExitCode {
    if let Ok(log) = logging::Options::new("info", "json", vec!["default".into()]) {
        let _ = logging::init(&log);
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let result = runtime.map_err(|error| error.to_string()).and_then(|runtime| {
        let result = runtime.block_on(dispatch(args));
        // A DNS lookup cannot be canceled.
        runtime.shutdown_background();
        result
    });
    result.unwrap_or_else(|cause| {
        error!("{cause}");
        ExitCode::FAILURE
    })
}

async fn dispatch(args: &[String]) -> Result<ExitCode, String> {
    match args.split_first().map(|(first, rest)| (first.as_str(), rest)) {
        // Fails with older images, which is how the chart's scripts recognize them.
        Some(("check", [])) => {}
        Some(("start", settings)) => return pod::run(settings).await,
        Some(("pre-stop", [])) => hooks::pre_stop().await?,
        Some(("scale-down", [])) => hooks::scale_down().await?,
        _ => {
            return Err(
                "usage: quorate container chart check | start [FLAGS] | pre-stop | scale-down".into(),
            );
        }
    }
    Ok(ExitCode::SUCCESS)
}

/// Reads the release from the variables that the manifests set.
fn release() -> Result<Release, String> {
    Ok(Release {
        set: required("SET_NAME")?,
        domain: required("PEER_DOMAIN")?,
        replicas: required("REPLICAS")?,
        voters: optional("VOTERS")?.filter(|voters| *voters > 0),
    })
}

/// Returns the number of this pod.
fn own_pod(release: &Release) -> Result<u32, String> {
    let name: String = required("POD_NAME")?;
    let number = release.pod_at(&format!("{name}.{}", release.domain));
    number.ok_or_else(|| format!("POD_NAME={name} is not a pod of {}", release.set))
}

/// Returns the value of a variable, unless it is empty.
fn optional<T: FromStr>(name: &str) -> Result<Option<T>, String> {
    let Some(text) = std::env::var_os(name).filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let value = text.to_str().and_then(|text| text.parse().ok());
    value
        .map(Some)
        .ok_or_else(|| format!("{name} has an invalid value"))
}

fn required<T: FromStr>(name: &str) -> Result<T, String> {
    optional(name)?.ok_or_else(|| format!("{name} is not set; the Helm chart sets it"))
}

/// Log of a loop, which omits a message that it has just written.
#[derive(Default)]
struct Progress {
    last: String,
}

impl Progress {
    fn log(&mut self, message: String) {
        if message != self.last {
            info!("{message}");
            self.last = message;
        }
    }
}
