//! Limits of a connection.

use super::request;
use crate::socket::AllowedProtocols;
use crate::transport::client::Client;
use admission::memory::{Charge, SMALL_BYTES};
use admission::saturation::{Limit, Reached};

/// Output that the client has not read, from which on no further input is processed.
pub(super) const OUTPUT_MAX: usize = 256 << 10;
/// Bytes that a client may send on a stream before the handler has read them. The memory account counts them for streams
/// without a reader (see [`admission::memory::UNREAD_BYTES`]). 64 KiB allow 64 MB/s per stream on a network with a latency of a
/// millisecond.
const STREAM_WINDOW: u32 = admission::memory::UNREAD_BYTES as u32;
/// The same for all streams of a connection.
const CONNECTION_WINDOW: u32 = 8 << 20;
/// Maximum size of a request's headers; tokens can be long.
const HEADERS_BYTES_MAX: u32 = 256 * 1024;
/// Concurrent calls per connection if `--max-concurrent-streams` is not set. etcd's default is no limit, but each call
/// costs about 5 KiB. Tens of thousands that end with their connection block their thread for seconds.
const CONCURRENT_STREAMS_DEFAULT: u32 = 10_000;

/// Returns the limits for a new connection.
pub(super) fn limits(client: &Client) -> http2::Options {
    let options = &client.transport.options;
    // etcd serves gRPC over TLS through another HTTP server if the port also accepts other requests, and that one does not
    // limit pings. Its users have clients that ping every second.
    let limits_pings = client.certificate.is_none() || client.protocols == AllowedProtocols::Grpc;
    http2::Options {
        unary_methods: request::unary_methods(),
        concurrent_streams_max: streams_max(client),
        stream_window: STREAM_WINDOW,
        connection_window: CONNECTION_WINDOW,
        header_bytes_max: HEADERS_BYTES_MAX,
        ping_interval_min: Some(options.ping_interval_min).filter(|min| limits_pings && !min.is_zero()),
    }
}

fn streams_max(client: &Client) -> u32 {
    match client.transport.options.concurrent_streams_max {
        u32::MAX => CONCURRENT_STREAMS_DEFAULT,
        set => set,
    }
}

/// Makes a connection at its limits visible to the rest of the server.
#[derive(Default)]
pub(super) struct Pressure {
    /// The client's further calls wait in its own library, where nobody sees them.
    streams: Option<Reached>,
    /// For output that the socket does not take. Without a charge, the connection would never be closed for its memory.
    output: Option<std::sync::Arc<Charge>>,
    /// For headers that no call has been charged for yet.
    headers: Option<Charge>,
}

impl Pressure {
    /// Call after input has been processed. Closes the connection if there is no memory for its incomplete headers.
    #[inline]
    pub(super) fn update_headers(&mut self, client: &Client, http2: &mut http2::Connection) {
        if http2.unannounced_bytes() >= SMALL_BYTES || self.headers.is_some() {
            self.charge_headers(client, http2);
        }
    }

    #[cold]
    fn charge_headers(&mut self, client: &Client, http2: &mut http2::Connection) {
        let mut charge = |bytes| {
            match &self.headers {
                _ if bytes < SMALL_BYTES => self.headers = None,
                Some(charge) => charge.resize(bytes)?,
                None => self.headers = Some(client.memory.charge(bytes)?),
            }
            Ok::<(), tonic::Status>(())
        };
        if charge(http2.unannounced_bytes()).is_ok() {
            return;
        }
        http2.refuse_unannounced();
        if charge(http2.unannounced_bytes()).is_err() {
            client.memory.evict();
        }
    }

    /// Call after each attempt to send the output.
    pub(super) fn update(&mut self, client: &Client, http2: &http2::Connection, has_sent: bool) {
        let is_full = http2.open_streams() >= streams_max(client) as usize;
        if is_full != self.streams.is_some() {
            self.streams = is_full.then(|| client.transport.memory.saturation().reach(Limit::Streams));
        }
        match &self.output {
            _ if http2.output_len() < SMALL_BYTES => self.output = None,
            Some(charge) if has_sent => charge.note_progress(),
            Some(_) => {}
            None => self.output = Some(client.memory.transfer(http2.output_len().min(OUTPUT_MAX))),
        }
    }
}
