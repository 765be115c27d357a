//! One relayed connection: its two sockets, and the bytes in flight between them.

use super::kernel;
use mio::event::Event;
use mio::net::TcpStream;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::net::Shutdown;
use std::time::Duration;

/// Bytes that may wait for a receiver that does not read. Beyond that, the sender has to wait too.
const BACKLOG_MAX: usize = 64 << 20;

/// Lane N carries the bytes from socket N to the other one.
pub(super) struct Connection {
    sockets: [TcpStream; 2],
    lanes: [Lane; 2],
}

/// One direction of a connection.
#[derive(Default)]
struct Lane {
    /// Chunks with their due times. An empty chunk is the end of the stream.
    in_flight: VecDeque<(Duration, Vec<u8>)>,
    in_flight_bytes: usize,
    /// Bytes of the first chunk that are delivered.
    offset: usize,
    /// The sender's socket may have input.
    is_readable: bool,
    /// The input ends with the end of the stream or an error, for which no further event comes.
    is_closing: bool,
    /// No more input is read.
    is_closed: bool,
    /// The receiver's socket is full, or not connected yet.
    is_blocked: bool,
}

impl Connection {
    pub(super) fn new(sockets: [TcpStream; 2]) -> Connection {
        Connection {
            sockets,
            lanes: Default::default(),
        }
    }

    /// Notes what the socket of one side is ready for.
    pub(super) fn on_event(&mut self, side: usize, event: &Event) {
        let lane = &mut self.lanes[side];
        lane.is_closing |= event.is_read_closed() || event.is_error();
        lane.is_readable |= event.is_readable() || lane.is_closing;
        if event.is_writable() || event.is_write_closed() {
            self.lanes[1 - side].is_blocked = false;
        }
    }

    /// Returns the time of the next delivery that waits only for its time.
    pub(super) fn next_due(&self) -> Option<Duration> {
        let lanes = self.lanes.iter().filter(|lane| !lane.is_blocked);
        lanes.filter_map(|lane| Some(lane.in_flight.front()?.0)).min()
    }

    pub(super) fn has_input(&self) -> bool {
        self.lanes.iter().any(Lane::has_input)
    }

    pub(super) fn has_ended(&self) -> bool {
        let has_ended = |lane: &Lane| lane.is_closed && lane.in_flight.is_empty();
        self.lanes.iter().all(has_ended)
    }

    /// Reads once from each socket that has input, so that a long stream does not delay other connections.
    pub(super) fn receive(&mut self, buffer: &mut [u8], delay: Duration) {
        for (side, socket) in self.sockets.iter().enumerate() {
            if !self.lanes[side].has_input() {
                continue;
            }
            let (length, arrival) = match kernel::receive(socket, buffer) {
                Ok(received) => received,
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    self.lanes[side].is_readable = false;
                    continue;
                }
                // The bytes that this socket has sent before still arrive.
                Err(_) => {
                    self.lanes[1 - side].abandon();
                    (0, kernel::now())
                }
            };
            let lane = &mut self.lanes[side];
            lane.in_flight
                .push_back((arrival + delay, buffer[..length].to_vec()));
            lane.in_flight_bytes += length;
            lane.is_closed = length == 0;
            lane.is_readable = length == buffer.len() || lane.is_closing;
        }
    }

    /// Writes the bytes that are due by this time.
    pub(super) fn deliver(&mut self, horizon: Duration) {
        for (lane, socket) in self.lanes.iter_mut().zip(self.sockets.iter().rev()) {
            match lane.deliver(socket, horizon) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => lane.is_blocked = true,
                Err(_) => lane.abandon(),
            }
        }
    }
}

impl Lane {
    fn has_input(&self) -> bool {
        self.is_readable && !self.is_closed && !(self.is_blocked && self.in_flight_bytes > BACKLOG_MAX)
    }

    fn deliver(&mut self, mut socket: &TcpStream, horizon: Duration) -> io::Result<()> {
        while !self.is_blocked
            && let Some((_, chunk)) = self.in_flight.front().filter(|(due, _)| *due <= horizon)
        {
            match chunk.is_empty() {
                true => socket.shutdown(Shutdown::Write)?,
                false => self.offset += socket.write(&chunk[self.offset..])?,
            }
            if self.offset == chunk.len() {
                self.in_flight_bytes -= std::mem::take(&mut self.offset);
                self.in_flight.pop_front();
            }
        }
        Ok(())
    }

    /// Ends a lane whose receiver is gone.
    fn abandon(&mut self) {
        *self = Lane {
            is_closed: true,
            ..Lane::default()
        };
    }
}
