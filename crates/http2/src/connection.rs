//! State of a connection, and the loop over its frames.

mod control;
mod requests;
mod responses;
#[cfg(test)]
mod tests;

use crate::bandwidth_ping::BandwidthPing;
use crate::budget::{self, Budget};
use crate::error::{Error, Reason};
use crate::event::Event;
use crate::fingerprint::Fingerprint;
use crate::frame::{self, FrameHeader, HEADER_LEN, PAYLOAD_MAX, PREFACE, setting};
use crate::head_cache::HeadCache;
use crate::hpack::Decoder;
use crate::options::{DEFAULT_WINDOW, Options};
use crate::output::Output;
use crate::ping_policy::PingPolicy;
use crate::streams::{StreamId, Streams};
use std::collections::VecDeque;
use std::time::Instant;

/// Server side of an HTTP/2 connection. See the [crate](crate) for an example.
pub struct Connection {
    options: Options,
    progress: Progress,
    /// Error that has ended the connection.
    error: Option<Error>,
    decoder: Decoder,
    heads: HeadCache,
    /// Header block whose end has not arrived.
    partial_block: Option<PartialBlock>,
    /// Memory of the heads that [`Stream::held`](crate::streams::Stream::held) contains, in bytes.
    held_memory: usize,
    streams: Streams,
    /// Highest number that the client has used.
    last_stream: u32,
    /// Streams that this side has reset. The client may have sent more frames for them.
    recent_resets: VecDeque<StreamId>,
    /// Bytes of all streams that the application has not released.
    unreleased: u32,
    /// Released bytes that the client does not know of.
    released: u32,
    budget: Budget,
    pings: PingPolicy,
    bandwidth_ping: BandwidthPing,
    shutdown: Shutdown,
    output: Output,
    /// Bytes that the client accepts on all streams together.
    window: i64,
    /// Bytes that the client accepts on a new stream.
    initial_window: i64,
    /// Streams with data that only wait for the connection's window or for room in the output.
    sendable: VecDeque<StreamId>,
    /// Streams whose queue is empty again.
    drained: VecDeque<StreamId>,
    /// Length of all queues.
    blocked_len: usize,
}

/// Beginning of the connection.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Preface,
    /// The next frame must contain the client's settings.
    Settings,
    Open(Fingerprint),
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Shutdown {
    No,
    /// New requests are accepted until the client has seen the announcement.
    Announced,
    /// Requests with higher numbers are ignored.
    After(StreamId),
    /// The client sends no more requests.
    ByClient,
}

struct PartialBlock {
    stream: StreamId,
    is_end: bool,
    bytes: Vec<u8>,
}

/// Opaque data of the ping that follows the announcement of a shutdown.
const SHUTDOWN_PING: &[u8] = b"shutdown";

impl Connection {
    /// Creates a connection from which nothing has been read yet. Its output already contains the server's settings.
    pub fn new(options: &Options) -> Connection {
        let options = options.clone().normalized();
        let mut output = Output::default();
        let settings = [
            (setting::MAX_CONCURRENT_STREAMS, options.concurrent_streams_max),
            (setting::INITIAL_WINDOW_SIZE, options.stream_window),
            (setting::MAX_HEADER_LIST_SIZE, options.header_bytes_max),
        ];
        let mut payload = Vec::with_capacity(6 * settings.len());
        for (number, value) in settings {
            payload.extend_from_slice(&number.to_be_bytes());
            payload.extend_from_slice(&value.to_be_bytes());
        }
        output.frame(frame::SETTINGS, 0, 0, &payload);
        if options.connection_window > DEFAULT_WINDOW {
            output.window_update(0, options.connection_window - DEFAULT_WINDOW);
        }
        let budget = Budget::new(options.concurrent_streams_max);
        let pings = PingPolicy::new(options.ping_interval_min);
        Connection {
            options,
            progress: Progress::Preface,
            error: None,
            decoder: Decoder::default(),
            heads: HeadCache::default(),
            partial_block: None,
            held_memory: 0,
            streams: Streams::new(),
            last_stream: 0,
            recent_resets: VecDeque::new(),
            unreleased: 0,
            released: 0,
            budget,
            pings,
            bandwidth_ping: BandwidthPing::default(),
            shutdown: Shutdown::No,
            output,
            window: DEFAULT_WINDOW.into(),
            initial_window: DEFAULT_WINDOW.into(),
            sendable: VecDeque::new(),
            drained: VecDeque::new(),
            blocked_len: 0,
        }
    }

    /// Processes frames from the front of `input` up to the next event. Returns `None` if the rest is incomplete. Call
    /// again with the rest and what follows it; a complete frame has at most [`FRAME_LEN_MAX`](crate::FRAME_LEN_MAX)
    /// bytes.
    ///
    /// After an error, send the output, which tells the client the reason, and close the connection.
    pub fn next_event<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Event<'a>>, Error> {
        if let Some(error) = self.error {
            return Err(error);
        }
        self.receive(input).inspect_err(|error| {
            self.error = Some(*error);
            self.go_away(self.last_stream, *error);
        })
    }

    /// Tells the time, which pays for frames without progress, and limits pings. Call it whenever input has arrived.
    pub fn advance(&mut self, now: Instant) {
        self.budget.advance(now);
        self.pings.advance(now);
    }

    fn receive<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Event<'a>>, Error> {
        if self.progress == Progress::Preface && !self.take_preface(input)? {
            return Ok(None);
        }
        while let Some(header) = FrameHeader::parse(input) {
            if header.len > PAYLOAD_MAX {
                return Err(Error::frame_size("frame larger than allowed"));
            }
            let frame = *input;
            let Some(payload) = frame.get(HEADER_LEN..HEADER_LEN + header.len) else {
                return Ok(None);
            };
            *input = &frame[HEADER_LEN + header.len..];
            self.check_order(&header, payload)?;
            let event = match header.kind {
                frame::DATA => match self.data(&header, payload, input)? {
                    requests::Data::Event(event) => event,
                    requests::Data::Announce(event) => {
                        // The frame is processed by the next call.
                        *input = frame;
                        Some(event)
                    }
                },
                frame::HEADERS => self.headers(&header, payload)?,
                frame::CONTINUATION => self.continuation(&header, payload)?,
                frame::RST_STREAM => self.reset_by_client(&header, payload)?,
                frame::SETTINGS => self.settings(&header, payload)?,
                frame::PING => self.pinged(&header, payload)?,
                frame::GOAWAY => self.left_by_client(&header, payload)?,
                frame::WINDOW_UPDATE => self.window_update(&header, payload)?,
                frame::PRIORITY => self.priority(&header, payload)?,
                frame::PUSH_PROMISE => return Err(Error::protocol("PUSH_PROMISE from a client")),
                // Unknown types must be ignored.
                _ => {
                    self.budget.spend(budget::FRAME)?;
                    None
                }
            };
            if event.is_some() {
                return Ok(event);
            }
        }
        Ok(None)
    }

    /// Returns the fingerprint of the client, once its settings have arrived.
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        match self.progress {
            Progress::Open(fingerprint) => Some(fingerprint),
            Progress::Preface | Progress::Settings => None,
        }
    }

    fn take_preface(&mut self, input: &mut &[u8]) -> Result<bool, Error> {
        let len = input.len().min(PREFACE.len());
        if input[..len] != PREFACE[..len] {
            return Err(Error::protocol("invalid connection preface"));
        }
        if len < PREFACE.len() {
            return Ok(false);
        }
        *input = &input[len..];
        self.progress = Progress::Settings;
        Ok(true)
    }

    fn check_order(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<(), Error> {
        if self.progress == Progress::Settings {
            if header.kind != frame::SETTINGS || header.has(frame::flag::ACK) {
                return Err(Error::protocol("first frame is not SETTINGS"));
            }
            self.progress = Progress::Open(Fingerprint::of(payload));
        }
        match &self.partial_block {
            Some(block) if header.kind != frame::CONTINUATION || header.stream != block.stream.0 => {
                Err(Error::protocol("another frame within a header block"))
            }
            None if header.kind == frame::CONTINUATION => {
                Err(Error::protocol("CONTINUATION without a header block"))
            }
            _ => Ok(()),
        }
    }

    fn go_away(&mut self, last_stream: u32, error: Error) {
        let payload = [
            &last_stream.to_be_bytes()[..],
            &error.reason.0.to_be_bytes(),
            error.detail.as_bytes(),
        ];
        self.output.frame(frame::GOAWAY, 0, 0, &payload.concat());
    }

    /// Begins a graceful shutdown: asks the client to send no further requests. Open requests can finish.
    pub fn shut_down(&mut self) {
        if self.shutdown == Shutdown::No {
            self.shutdown = Shutdown::Announced;
            let last = crate::options::WINDOW_MAX;
            self.go_away(last, Error::new(Reason::NO_ERROR, ""));
            self.output.frame(frame::PING, 0, 0, SHUTDOWN_PING);
        }
    }

    /// Sends a ping. The client answers, so that any later input shows that it is alive.
    pub fn ping(&mut self) {
        self.output.frame(frame::PING, 0, 0, b"is alive");
    }

    /// Lets the answers to grpc-go's bandwidth pings wait for more output. The caller limits the time, with
    /// [`answer_delayed_ping`](Self::answer_delayed_ping).
    pub fn delay_bandwidth_pings(&mut self) {
        self.bandwidth_ping.may_wait = true;
    }

    /// Returns whether such an answer waits.
    pub fn has_delayed_ping(&self) -> bool {
        self.bandwidth_ping.is_waiting()
    }

    /// Sends that answer.
    pub fn answer_delayed_ping(&mut self) {
        self.bandwidth_ping.answer(&mut self.output);
    }

    /// Returns whether no request is open and no further one will be served.
    pub fn is_finished(&self) -> bool {
        let is_shut_down = matches!(self.shutdown, Shutdown::After(_) | Shutdown::ByClient);
        is_shut_down && self.streams.len() == 0
    }

    /// Returns the number of open requests.
    pub fn open_streams(&self) -> usize {
        self.streams.len()
    }
}
