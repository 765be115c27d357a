//! Playing a history to one server whose files are read afterwards.

use crate::differential::dialect::ApiVersion;
use crate::differential::process::Server;
use crate::differential::session::{Outcome, Session};
use crate::differential::step::Step;
use prost_reflect::DynamicMessage;
use std::path::Path;

/// Starts a server with additional flags on a data directory, plays the history, and stops the server. Returns the
/// response to each step, `None` for a rejected one.
pub async fn record(
    binary: &Path,
    data_dir: &Path,
    flags: &[&str],
    history: &[Step],
) -> anyhow::Result<Vec<Option<DynamicMessage>>> {
    let server = Server::start(binary, data_dir, flags).await?;
    let outcomes = Session::new(&server.endpoint, ApiVersion::V37)
        .play(history)
        .await;
    server.stop().await?;
    let response = |outcome| match outcome {
        Outcome::Response(response) => Some(response),
        _ => None,
    };
    Ok(outcomes.into_iter().map(response).collect())
}
