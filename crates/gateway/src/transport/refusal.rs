//! Refuses requests that were not processed, so that their clients repeat them at another server. The module
//! `quorum_loss` decides when.

use super::client::Client;
use crate::status::rejected;
use http2::{Fingerprint, StreamId};
use model::Rejection;
use std::error::Error;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::time::Instant;
use tonic::Status;

/// Time within which clients send a request that do not wait for the server's settings.
const EARLY_REQUEST_TIME: Duration = Duration::from_millis(100);

/// Maximum length of the frames before the first request. Clients send some settings.
const EARLY_BYTES_MAX: usize = 16 << 10;

const FRAME_HEADER: usize = 9;

/// Refuses a request that was not processed, and sends its client to another member.
pub(crate) fn refuse(stream: StreamId, http2: &mut http2::Connection, client: &Client) {
    if http2.refuse(stream) {
        let departures = &client.transport.departures;
        departures
            .lock()
            .add(client.memory.client(), http2.fingerprint(), Instant::now());
    }
}

/// The trailer after which the connection gets a GOAWAY.
pub(crate) const RECONNECT: &str = "quorate-reconnect";

/// Makes the client use a new connection for its next call, which a load balancer can send to another member.
pub(crate) fn with_reconnection(mut status: tonic::Status) -> tonic::Status {
    status
        .metadata_mut()
        .insert(RECONNECT, tonic::metadata::MetadataValue::from_static("true"));
    status
}

/// Returns whether a new HTTP/2 connection must be closed, because its client was sent away a moment ago, and waits for the
/// server's settings before it sends requests. Appends what it reads to `received`.
pub(crate) async fn rejects_connection(
    client: &Client,
    socket: &mut (impl AsyncRead + Unpin),
    received: &mut Vec<u8>,
) -> bool {
    let (departures, address) = (&client.transport.departures, client.memory.client());
    let arrival = Instant::now();
    if !departures.lock().has(address, arrival) {
        return false;
    }
    let deadline = arrival + EARLY_REQUEST_TIME;
    times_out_reading(has_settings, deadline, socket, received).await;
    let was_sent_away = departures
        .lock()
        .take(address, Fingerprint::parse(received), arrival);
    was_sent_away && times_out_reading(has_request, deadline, socket, received).await
}

/// Returns whether the client uses gRPC's library in C, as those in Python, Ruby and C++ do. It reports a refused request
/// as an error, so it must not choose a member that is still starting.
pub(crate) async fn is_grpc_core(socket: &mut (impl AsyncRead + Unpin), received: &mut Vec<u8>) -> bool {
    /// `GRPC_ALLOW_TRUE_BINARY_METADATA`, which only that library sends.
    const OWN_SETTING: [u8; 2] = [0xfe, 0x03];
    const SETTING_BYTES: usize = 6;
    times_out_reading(
        has_settings,
        Instant::now() + EARLY_REQUEST_TIME,
        socket,
        received,
    )
    .await;
    let frame = received.get(http2::PREFACE.len()..).unwrap_or_default();
    let Some(([a, b, c, ..], payload)) = frame.split_first_chunk::<FRAME_HEADER>() else {
        return false;
    };
    let count = u32::from_be_bytes([0, *a, *b, *c]) as usize / SETTING_BYTES;
    payload
        .chunks(SETTING_BYTES)
        .take(count)
        .any(|setting| setting.starts_with(&OWN_SETTING))
}

fn has_settings(received: &[u8]) -> bool {
    Fingerprint::parse(received).is_some() || has_request(received)
}

/// Leaves a connection without a response while `holds`, as etcd does before its first quorum. Its client then uses other
/// members, or waits. Returns false if the client has given up.
pub(crate) async fn hold(
    holds: impl Fn() -> bool,
    socket: &mut (impl AsyncRead + Unpin),
    received: &mut Vec<u8>,
) -> bool {
    while holds() {
        if !times_out_reading(has_request, Instant::now() + EARLY_REQUEST_TIME, socket, received).await {
            return has_request(received);
        }
    }
    true
}

/// Reads until `is_complete` holds, or the connection ends. Returns true if the deadline has come first.
async fn times_out_reading(
    is_complete: impl Fn(&[u8]) -> bool,
    deadline: Instant,
    socket: &mut (impl AsyncRead + Unpin),
    received: &mut Vec<u8>,
) -> bool {
    let reading = async {
        while !is_complete(received) {
            if !matches!(socket.read_buf(received).await, Ok(1..)) {
                return;
            }
        }
    };
    tokio::time::timeout_at(deadline, reading).await.is_err()
}

/// Returns whether the first bytes of a connection contain a request, or more than a client sends before one.
fn has_request(received: &[u8]) -> bool {
    const HEADERS: u8 = 1;
    let mut frames = received.get(http2::PREFACE.len()..).unwrap_or_default();
    while let [a, b, c, kind, ..] = *frames {
        if kind == HEADERS {
            return true;
        }
        let len = u32::from_be_bytes([0, a, b, c]) as usize;
        frames = frames.get(FRAME_HEADER + len..).unwrap_or_default();
    }
    received.len() > EARLY_BYTES_MAX
}

/// Marks the status of a request that was not processed. Only such a request may be refused at the level of HTTP/2.
#[derive(Debug)]
struct NotProcessed;

impl fmt::Display for NotProcessed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the request was not processed")
    }
}

impl Error for NotProcessed {}

/// Returns the status of a refused request. Metrics count it, and the client sees a reset stream.
pub(crate) fn refusal() -> Status {
    not_processed(rejected(Rejection::NoLeader))
}

/// Turns a status into a [`refusal`] with another reason.
pub(crate) fn not_processed(mut status: Status) -> Status {
    status.set_source(Arc::new(NotProcessed));
    status
}

/// Returns whether a status comes from [`refusal`].
pub(crate) fn is_refusal(status: &Status) -> bool {
    status.source().is_some_and(|source| source.is::<NotProcessed>())
}

/// Marks the status of a request whose framing is invalid. Its client cannot be expected to end it.
#[derive(Debug, thiserror::Error)]
#[error("the request is malformed")]
struct Malformed;

/// Marks a status, so that it is sent without waiting for the end of the request.
pub(crate) fn malformed(mut status: Status) -> Status {
    status.set_source(Arc::new(Malformed));
    status
}

/// Returns whether a status comes from [`malformed`].
pub(super) fn is_malformed(status: &Status) -> bool {
    status.source().is_some_and(|source| source.is::<Malformed>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_held_connection_is_served_later_unless_its_client_leaves() {
        let ((client, mut socket), open) = (tokio::io::duplex(64), Instant::now() + Duration::from_secs(60));
        assert!(hold(|| Instant::now() < open, &mut socket, &mut Vec::new()).await && Instant::now() >= open);
        drop(client);
        assert!(!hold(|| true, &mut socket, &mut Vec::new()).await);
    }

    #[tokio::test]
    async fn the_library_in_c_is_known_by_its_own_setting() {
        for (second, expected) in [([0xfe, 3, 0, 0, 0, 1], true), ([0, 4, 0xfe, 3, 0, 0], false)] {
            let sent = [&[0, 0, 12, 4, 0, 0, 0, 0, 0, 0, 2, 0, 0, 0, 0][..], &second].concat();
            assert_eq!(
                is_grpc_core(&mut &sent[..], &mut http2::PREFACE.to_vec()).await,
                expected
            );
        }
    }

    /// Catches: a client that does not wait for settings loses its write together with the connection.
    #[test]
    fn requests_are_found_behind_settings() {
        let settings = [0, 0, 6, 4, 0, 0, 0, 0, 0, 0, 4, 0, 1, 0, 0];
        let mut received = [http2::PREFACE, &settings].concat();
        assert!(!has_request(&received));
        received.extend([0, 0, 9, 1, 4]);
        assert!(has_request(&received));
        assert!(!has_request(&received[..30]));
        assert!(has_request(&vec![0; EARLY_BYTES_MAX + 100]));
    }
}
