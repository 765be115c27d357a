//! The task of a connection.

use super::calls::{Call, Calls};
use super::delayed_ping::DelayedPing;
use super::direct_calls::{DirectCalls, Dispatch, Responses};
use super::incoming::Incoming;
use super::keepalive::{Due, Keepalive};
use super::limits::{OUTPUT_MAX, Pressure, limits};
use super::shared_connection::SharedConnection;
use crate::transport::application::Handler;
use crate::transport::client::{Client, Phase};
use bytes::Bytes;
use http2::{Event, FRAME_LEN_MAX, Reason};
use std::cell::Cell;
use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::Instant;

/// Size of the read buffer. Holds the requests of several hundred small calls.
const INPUT_LEN: usize = 64 << 10;
/// Maximum number of slices in one write. A large frame takes two.
const SLICES_MAX: usize = 16;
/// Rounds of reading and writing before other connections get their turn.
const ROUNDS_MAX: usize = 16;
/// Time for the client to read the reason why its connection ends.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

thread_local! {
    /// Buffers for the next turn. Connections hold them only while they have unprocessed data, so idle ones use no memory.
    static SPARE_INPUT: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
    static SPARE_OUTPUT: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Serves an HTTP/2 connection until one side ends it. `input` has been received already.
pub(crate) async fn serve<S>(client: Arc<Client>, handler: Arc<impl Handler>, socket: S, input: Vec<u8>)
where
    S: AsyncRead + AsyncWrite + Unpin,
{
    let mut phase = client.transport.phase.subscribe();
    let memory = Arc::clone(&client.memory);
    let mut task = Task::new(client, handler, socket, input);
    let ended = tokio::select! {
        ended = poll_fn(|cx| task.poll(cx)) => Some(ended),
        _ = phase.wait_for(|phase| *phase != Phase::Serving) => None,
        () = memory.evicted() => return,
    };
    let ended = match ended {
        Some(ended) => ended,
        None => {
            task.shared.lock().http2.shut_down();
            tokio::select! {
                ended = poll_fn(|cx| task.poll(cx)) => ended,
                _ = phase.wait_for(|phase| *phase == Phase::Closed) => return,
                () = memory.evicted() => return,
            }
        }
    };
    if ended == Ended::ByServer {
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, task.close()).await;
    }
}

/// The way in which a connection has ended.
#[derive(PartialEq, Eq)]
enum Ended {
    ByClient,
    /// Output must still be sent.
    ByServer,
    /// Output is dropped.
    Evicted,
}

impl From<io::Error> for Ended {
    fn from(_: io::Error) -> Ended {
        Ended::ByClient
    }
}

struct Task<S, H> {
    client: Arc<Client>,
    handler: Arc<H>,
    socket: S,
    shared: Arc<SharedConnection>,
    calls: Calls,
    direct: Box<dyn DirectCalls>,
    /// Received bytes that have not been processed.
    input: Vec<u8>,
    /// Whether `input` can contain complete frames.
    has_input: bool,
    /// Whether the socket accepts no data at the moment.
    is_blocked: bool,
    keepalive: Keepalive,
    delayed_ping: DelayedPing,
    pressure: Pressure,
}

impl<S: AsyncRead + AsyncWrite + Unpin, H: Handler> Task<S, H> {
    fn new(client: Arc<Client>, handler: Arc<H>, socket: S, input: Vec<u8>) -> Task<S, H> {
        let options = &client.transport.options;
        let mut http2 = http2::Connection::new(&limits(&client));
        http2.delay_bandwidth_pings();
        let shared = SharedConnection::new(http2);
        Task {
            socket,
            calls: Calls::new(Arc::clone(&shared.task)),
            shared,
            direct: Arc::clone(&handler).direct_calls(),
            has_input: !input.is_empty(),
            input,
            is_blocked: false,
            pressure: Pressure::default(),
            delayed_ping: DelayedPing::default(),
            keepalive: Keepalive::new(
                options.keepalive_interval,
                options.keepalive_timeout,
                Instant::now(),
            ),
            client,
            handler,
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Ended> {
        self.shared.task.begin(cx.waker());
        self.take_buffers();
        let polled = self.run(cx);
        self.return_buffers();
        match polled {
            Ok(()) => Poll::Pending,
            Err(ended) => Poll::Ready(ended),
        }
    }

    /// Works until there is nothing to do. Fails when the connection has ended.
    fn run(&mut self, cx: &mut Context<'_>) -> Result<(), Ended> {
        let now = Instant::now();
        while let Some(due) = self.keepalive.poll(now, cx) {
            match due {
                Due::Ping => self.shared.lock().http2.ping(),
                Due::Close => return Err(Ended::ByClient),
            }
        }
        for _ in 0..ROUNDS_MAX {
            self.poll_direct_calls(cx);
            self.poll_calls();
            let has_read = self.receive(now, cx)?;
            // The next turn can come after those of a thousand others, which would all keep their uncharged input.
            if self.client.memory.is_evicted() {
                return Err(Ended::Evicted);
            }
            self.poll_calls();
            let was_blocked = self.is_blocked;
            self.send(now, cx)?;
            // While the socket is blocked, input can wait.
            let is_released = was_blocked && !self.is_blocked;
            if has_read || is_released || self.has_work() {
                continue;
            }
            self.shared.task.end();
            // Calls that were woken by other threads until now did not wake this task.
            if !self.has_work() {
                return Ok(());
            }
            self.shared.task.begin(cx.waker());
        }
        self.shared.task.end();
        cx.waker().wake_by_ref();
        Ok(())
    }

    /// Returns whether another round would make progress.
    fn has_work(&self) -> bool {
        let has_output = || self.shared.lock().http2.has_output();
        self.calls.has_ready() || !self.is_blocked && (self.has_input || has_output())
    }

    fn poll_calls(&mut self) {
        let shared = &self.shared;
        self.calls
            .poll(|stream| shared.lock().http2.reset(stream, Reason::INTERNAL_ERROR));
    }

    fn poll_direct_calls(&mut self, cx: &mut Context<'_>) {
        let mut state = self.shared.lock();
        let mut responses = Responses {
            http2: &mut state.http2,
            calls: &mut self.calls,
            shared: &self.shared,
            client: &self.client,
        };
        self.direct.poll(cx, &mut responses);
    }

    /// Reads once, and processes what has arrived. Returns whether there was anything.
    fn receive(&mut self, now: Instant, cx: &mut Context<'_>) -> Result<bool, Ended> {
        if !self.has_input {
            if self.is_blocked && self.shared.lock().http2.output_len() > OUTPUT_MAX {
                return Ok(false);
            }
            match pin!(self.socket.read_buf(&mut self.input)).poll(cx) {
                Poll::Pending => return Ok(false),
                Poll::Ready(Ok(0)) => return Err(Ended::ByClient),
                Poll::Ready(read) => read?,
            };
            self.keepalive.received(now);
        } else if self.is_blocked {
            return Ok(false);
        }
        self.process(now).map_err(|error| {
            tracing::debug!(%error, "closing HTTP/2 connection after an error of its client");
            Ended::ByServer
        })?;
        Ok(true)
    }

    /// Processes the complete frames of the input.
    fn process(&mut self, now: Instant) -> Result<(), http2::Error> {
        let mut cancelled = Vec::new();
        let mut state = self.shared.lock();
        state.http2.advance(now.into_std());
        let mut input = &self.input[..];
        let result = loop {
            // The rest is processed when the output has been sent.
            self.has_input = state.http2.output_len() > OUTPUT_MAX;
            if self.has_input {
                break Ok(());
            }
            let event = match state.http2.next_event(&mut input) {
                Ok(Some(event)) => event,
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            };
            let mut incoming = Incoming {
                client: &self.client,
                handler: &self.handler,
                shared: &self.shared,
                state: &mut state,
                calls: &mut self.calls,
            };
            match event {
                Event::Unary(request) => {
                    // A blocked client must wait, and its calls are counted meanwhile.
                    let dispatch = match self.is_blocked {
                        true => Dispatch::Declined,
                        false => self.direct.call(&request, &mut incoming.responses()),
                    };
                    if let Dispatch::Declined = dispatch {
                        let body = Bytes::copy_from_slice(request.body);
                        incoming.start(request.stream, &request.head, Some(body));
                    }
                }
                Event::Request { stream, head, is_end } => {
                    incoming.start(stream, &head, is_end.then(Bytes::new));
                }
                Event::Data { stream, data, is_end } => state.receive(stream, data, is_end),
                Event::Reset { stream, .. } => {
                    state.forget(stream);
                    match self.calls.cancel(stream) {
                        Some(call) => cancelled.push(call),
                        None => self.direct.cancel(stream),
                    }
                }
            }
        };
        let processed = self.input.len() - input.len();
        self.pressure.update_headers(&self.client, &mut state.http2);
        drop(state);
        drop::<Vec<Call>>(cancelled);
        self.input.drain(..processed);
        self.direct.end_batch();
        result
    }

    /// Sends the output as far as the client reads.
    fn send(&mut self, now: Instant, cx: &mut Context<'_>) -> Result<(), Ended> {
        let mut state = self.shared.lock();
        self.delayed_ping.poll(&mut state.http2, now, cx);
        let (mut is_blocked, mut has_sent) = (false, false);
        loop {
            let mut slices = [IoSlice::new(&[]); SLICES_MAX];
            let count = state.http2.output_slices(&mut slices);
            if count == 0 {
                break;
            }
            match Pin::new(&mut self.socket).poll_write_vectored(cx, &slices[..count]) {
                Poll::Ready(Ok(0)) => return Err(Ended::ByClient),
                Poll::Ready(sent) => {
                    let sent = sent?;
                    state.http2.consume_output(sent);
                    state.unsent.note_sent(sent);
                    has_sent = true;
                }
                Poll::Pending => {
                    is_blocked = true;
                    break;
                }
            }
        }
        state.wake_drained();
        self.pressure.update(&self.client, &state.http2, has_sent);
        if !is_blocked && state.http2.is_finished() {
            return Err(Ended::ByServer);
        }
        drop(state);
        if let Poll::Ready(flushed) = Pin::new(&mut self.socket).poll_flush(cx) {
            flushed?;
        } else {
            is_blocked = true;
        }
        self.is_blocked = is_blocked;
        self.client.backpressure.set(is_blocked);
        Ok(())
    }

    /// Sends the rest of the output and closes the socket. Reads on until the client closes it as well: closing a socket
    /// with unread data would discard the output.
    async fn close(&mut self) -> io::Result<()> {
        loop {
            let output = self.shared.lock().http2.output().to_vec();
            if output.is_empty() {
                break;
            }
            self.socket.write_all(&output).await?;
            self.shared.lock().http2.consume_output(output.len());
        }
        self.socket.shutdown().await?;
        let mut discarded = vec![0; 4096];
        while self.socket.read(&mut discarded).await? > 0 {}
        Ok(())
    }

    fn take_buffers(&mut self) {
        if self.input.capacity() < INPUT_LEN {
            let mut spare = SPARE_INPUT.take();
            spare.reserve(INPUT_LEN);
            spare.extend_from_slice(&self.input);
            self.input = spare;
        }
        let mut state = self.shared.lock();
        if let Some(own) = state.http2.take_buffer() {
            state.http2.give_buffer(larger(own, SPARE_OUTPUT.take()));
        }
    }

    fn return_buffers(&mut self) {
        if self.input.len() < FRAME_LEN_MAX && !self.has_input {
            let rest = self.input.to_vec();
            let mut spare = std::mem::replace(&mut self.input, rest);
            spare.clear();
            SPARE_INPUT.set(spare);
        }
        if let Some(own) = self.shared.lock().http2.take_buffer() {
            SPARE_OUTPUT.set(larger(own, SPARE_OUTPUT.take()));
        }
    }
}

/// Returns the buffer with the larger capacity, unless it is too large to be kept.
fn larger(a: Vec<u8>, b: Vec<u8>) -> Vec<u8> {
    let (smaller, larger) = if a.capacity() < b.capacity() {
        (a, b)
    } else {
        (b, a)
    };
    if larger.capacity() <= 2 * OUTPUT_MAX {
        larger
    } else {
        smaller
    }
}

impl<S, H> Drop for Task<S, H> {
    fn drop(&mut self) {
        // Bodies can be read by other tasks.
        self.shared.lock().close();
    }
}
