//! Accepting connections.

use std::io;
use std::time::Duration;

/// Pause after a failure. Without it, a lack of file descriptors would keep a core busy.
const PAUSE: Duration = Duration::from_millis(50);

/// Returns the next connection of a listener. Logs failures and tries again, because they pass: a client has left, or
/// file descriptors have run out. `endpoint` names the kind of listener in the log.
pub async fn accept<T, F>(endpoint: &'static str, mut attempt: impl FnMut() -> F) -> T
where
    F: Future<Output = io::Result<T>>,
{
    loop {
        match attempt().await {
            Ok(connection) => return connection,
            Err(error) => recover(endpoint, &error).await,
        }
    }
}

/// Logs a failure to accept, and waits until the next attempt is due. For listeners that are a stream of results.
pub async fn recover(endpoint: &'static str, error: &io::Error) {
    tracing::warn!(endpoint, %error, "failed to accept connection");
    tokio::time::sleep(PAUSE).await;
}
