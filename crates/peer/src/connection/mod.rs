//! Connections to the other members, and the streams of raft messages on them.

pub(crate) mod clock_drift;
pub(crate) mod dial;
pub(crate) mod direct;
mod liveness;
pub(crate) mod outbox;
pub(crate) mod peer;
pub(crate) mod routes;

use crate::{Connector, Error, checksum};
use api::quorate::peer::RaftBatch;
use bytes::Bytes;
use hyper_util::rt::TokioIo;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tonic::transport::{Channel, Endpoint};
use url::Url;

/// Interval and timeout of HTTP/2 keepalive pings on an idle connection. They detect within seconds a machine that
/// vanished without closing its connections. Both are fixed, like the 5 s after which etcd gives up a silent stream: a
/// longer election timeout must not delay the repair of a connection.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Longest pause between two batches on a stream of raft messages. An empty batch is sent if there are no messages.
pub(crate) const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for the next batch on a stream. A corrupted length prefix makes everything that follows count as part of one
/// message, perhaps for hours, while HTTP/2 pings are still acknowledged.
pub(crate) const BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// HTTP/2 windows, large enough that a burst of entries or a part of a snapshot does not wait for a round trip.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 8 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// Returns the last multiple of [`BATCH_INTERVAL`] since a fixed time. All streams send their signs of life at these times, so
/// that they share one wake-up here, and one at each peer.
fn last_beat() -> Instant {
    static FIRST: LazyLock<Instant> = LazyLock::new(Instant::now);
    let (first, now) = (*FIRST, Instant::now());
    let since = now.saturating_duration_since(first).as_nanos() % BATCH_INTERVAL.as_nanos();
    now - Duration::from_nanos(since as u64)
}

/// Returns a timer that ticks at once, and then at the times for signs of life.
pub(crate) fn beats() -> Interval {
    let mut beats = tokio::time::interval_at(last_beat(), BATCH_INTERVAL);
    beats.set_missed_tick_behavior(MissedTickBehavior::Skip);
    beats
}

/// Collects messages into a batch, which is empty if none arrive until the next sign of life is due.
pub(crate) async fn batch(messages: impl Future<Output = Vec<Bytes>>) -> RaftBatch {
    let messages = tokio::time::timeout_at(last_beat() + BATCH_INTERVAL, messages).await;
    checksum::batch(messages.unwrap_or_default())
}

/// Opens a new connection to a peer URL.
pub(crate) async fn connect(
    connector: &Arc<dyn Connector>,
    url: &str,
    timeout: Duration,
) -> Result<Channel, Error> {
    let unreachable = |reason: String| Error::Unreachable {
        peer: url.to_owned(),
        reason,
    };
    let target = Url::parse(url).map_err(|error| unreachable(error.to_string()))?;
    let connector = connector.clone();
    let dial = tower::service_fn(move |_: http::Uri| {
        let connecting = connector.connect(target.clone());
        async { Ok::<_, std::io::Error>(TokioIo::new(connecting.await?)) }
    });
    // The connector knows the address and whether to use TLS. HTTP needs only a placeholder.
    let endpoint = Endpoint::from_static("http://peer")
        .connect_timeout(timeout)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        // Late responses to canceled calls count as errors, and must not close the connection.
        .http2_max_local_error_reset_streams(None)
        .http2_keep_alive_interval(PROBE_INTERVAL)
        .keep_alive_timeout(PROBE_TIMEOUT)
        .keep_alive_while_idle(true);
    let connecting = endpoint.connect_with_connector(dial);
    connecting.await.map_err(|error| unreachable(chain(&error)))
}

/// Formats an error with its causes, because tonic's own text is only "transport error".
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let causes = std::iter::successors(error.source(), |&cause| cause.source());
    // Some errors print their cause themselves.
    causes
        .map(ToString::to_string)
        .fold(error.to_string(), |text, cause| match text.ends_with(&cause) {
            true => text,
            false => format!("{text}: {cause}"),
        })
}
