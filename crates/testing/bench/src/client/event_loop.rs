//! Event loop for the sockets of one thread.

use super::http2::{Connection, Event, EventKind, Failure, Windows};
use crate::clock::{self, Nanos};
use mio::net::TcpStream;
use mio::{Events, Interest, Poll, Token};
use std::io::{self, ErrorKind, Read, Write};
use std::time::Duration;

const READ_BYTES: usize = 256 * 1024;

/// Longest time between checks whether the loop must end.
const WAIT_MAX: Nanos = 20_000_000;

/// Calls that a thread makes with its connections.
pub(crate) trait Load {
    /// Begins the first calls.
    fn start(&mut self, event_loop: &mut EventLoop, now: Nanos);
    /// Handles a message of the call with this tag.
    fn message(&mut self, tag: u64, message: &[u8], now: Nanos);
    /// Continues a call after a message, or handles its end.
    fn on_ready(&mut self, event_loop: &mut EventLoop, at: At, end: Option<Result<(), Failure>>, now: Nanos);
    /// Does the work that is due. Returns the latest time for the next call of this function.
    fn due(&mut self, event_loop: &mut EventLoop, now: Nanos) -> Option<Nanos>;
    /// Returns whether all work is done.
    fn finished(&self) -> bool;
}

/// Identifies a call by its connection, its stream and its tag.
#[derive(Clone, Copy, Debug)]
pub(crate) struct At {
    pub connection: usize,
    pub stream: u32,
    pub tag: u64,
}

struct SocketState {
    socket: TcpStream,
    connection: Connection,
    /// Whether the connection is not read any more, to simulate a slow reader.
    reading_stopped: bool,
}

/// Event loop with its connections.
pub(crate) struct EventLoop {
    poll: Poll,
    sockets: Vec<SocketState>,
    buffer: Vec<u8>,
}

impl EventLoop {
    /// Opens `count` connections, distributed over the endpoints.
    pub(crate) fn connect(endpoints: &[String], count: usize, windows: Windows) -> io::Result<EventLoop> {
        let mut event_loop = EventLoop {
            poll: Poll::new()?,
            sockets: Vec::new(),
            buffer: vec![0; READ_BYTES],
        };
        for endpoint in endpoints.iter().cycle().take(count) {
            event_loop.add(endpoint, windows)?;
        }
        Ok(event_loop)
    }

    /// Opens another connection and returns its number.
    pub(crate) fn add(&mut self, endpoint: &str, windows: Windows) -> io::Result<usize> {
        let (authority, address) = super::resolve(endpoint)?;
        let failed = |error: io::Error| io::Error::new(error.kind(), format!("{endpoint}: {error}"));
        let socket =
            std::net::TcpStream::connect_timeout(&address, Duration::from_secs(5)).map_err(failed)?;
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        let mut socket = TcpStream::from_std(socket);
        let number = self.sockets.len();
        let interest = Interest::READABLE | Interest::WRITABLE;
        self.poll
            .registry()
            .register(&mut socket, Token(number), interest)?;
        self.sockets.push(SocketState {
            socket,
            connection: Connection::new(authority, windows),
            reading_stopped: false,
        });
        Ok(number)
    }

    /// Returns the number of connections.
    pub(crate) fn connections(&self) -> usize {
        self.sockets.len()
    }

    /// Begins a call, see [`Connection::call`].
    pub(crate) fn call(
        &mut self,
        connection: usize,
        path: &'static str,
        tag: u64,
        message: &[u8],
        last: bool,
    ) -> At {
        let stream = self.sockets[connection].connection.call(path, tag, message, last);
        At {
            connection,
            stream,
            tag,
        }
    }

    /// Sends another message of a call.
    pub(crate) fn send(&mut self, at: At, message: &[u8]) {
        self.sockets[at.connection]
            .connection
            .send(at.stream, message, false);
    }

    /// Cancels a call.
    pub(crate) fn cancel(&mut self, at: At) {
        self.sockets[at.connection].connection.cancel(at.stream);
    }

    /// Stops reading from a connection, so that the server's buffers fill up.
    pub(crate) fn stop_reading(&mut self, connection: usize) {
        self.sockets[connection].reading_stopped = true;
    }

    /// Runs the load until it is finished or `stop` returns true.
    pub(crate) fn run(&mut self, load: &mut impl Load, stop: impl Fn() -> bool) -> io::Result<()> {
        let mut events = Events::with_capacity(1024);
        load.start(self, clock::now());
        loop {
            let now = clock::now();
            let wake = load.due(self, now).unwrap_or(now + WAIT_MAX).min(now + WAIT_MAX);
            for number in 0..self.sockets.len() {
                self.flush(number)?;
            }
            if load.finished() || stop() {
                return Ok(());
            }
            let wait = wake.saturating_sub(clock::now());
            // The kernel waits in whole milliseconds, so poll without waiting if something is due sooner.
            let wait = if wait < 1_000_000 { 0 } else { wait };
            match self.poll.poll(&mut events, Some(Duration::from_nanos(wait))) {
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                polled => polled?,
            }
            for event in &events {
                let number = event.token().0;
                if event.is_readable() && !self.sockets[number].reading_stopped {
                    self.read(number, load)?;
                }
            }
        }
    }

    fn read(&mut self, number: usize, load: &mut impl Load) -> io::Result<()> {
        loop {
            let state = &mut self.sockets[number];
            let received = match state.socket.read(&mut self.buffer) {
                Ok(0) => {
                    state.connection.lost("the server closed the connection");
                    0
                }
                Ok(received) => received,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                Err(error) => {
                    state.connection.lost(&error.to_string());
                    0
                }
            };
            state.connection.receive(&self.buffer[..received]);
            let now = clock::now();
            while let Some(Event { tag, stream, kind }) = self.sockets[number].connection.next_event() {
                let at = At {
                    connection: number,
                    stream,
                    tag,
                };
                let end = match kind {
                    EventKind::Message(body) => {
                        load.message(tag, self.sockets[number].connection.bytes(&body), now);
                        None
                    }
                    EventKind::End(result) => Some(result),
                };
                load.on_ready(self, at, end, now);
            }
            if received == 0 {
                return Err(io::Error::other("a server closed a connection; see its log"));
            }
            self.flush(number)?;
            if received < self.buffer.len() {
                return Ok(());
            }
        }
    }

    fn flush(&mut self, number: usize) -> io::Result<()> {
        let state = &mut self.sockets[number];
        let output = state.connection.output();
        let mut sent = 0;
        while sent < output.len() {
            match state.socket.write(&output[sent..]) {
                Ok(written) => sent += written,
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        output.drain(..sent);
        Ok(())
    }
}
