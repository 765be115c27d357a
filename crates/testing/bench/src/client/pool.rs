//! Connections that outlast restarts of the servers. As in etcd's client, calls go to the connected endpoints in turn.

use super::http2::{Connection, EventKind, Failure, Windows};
use crate::clock::{self, Nanos, SECOND};
use mio::net::TcpStream;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::ops::ControlFlow;

const RECONNECT_INTERVAL: Nanos = SECOND / 10;
/// Bytes read from one connection at a time, so that a busy watch does not delay the other calls.
const READ_BYTES: usize = 256 * 1024;

/// Part of a server's answer to a call.
pub(crate) struct Reply<'a> {
    pub(crate) tag: u64,
    pub(crate) endpoint: usize,
    pub(crate) time: Nanos,
    /// A message, or the reason why no more will follow.
    pub(crate) message: Result<&'a [u8], Option<Failure>>,
}

/// A gRPC channel, which has its own connection to every endpoint.
#[derive(Default)]
struct Channel {
    links: Vec<Link>,
    calls: usize,
    is_paused: bool,
}

struct Link {
    endpoint: usize,
    socket: TcpStream,
    connection: Connection,
    is_closed: bool,
}

/// A set of channels. None of its functions blocks.
pub(crate) struct Pool {
    addresses: Vec<SocketAddr>,
    channels: Vec<Channel>,
    next_reconnect: Nanos,
    buffer: Vec<u8>,
}

impl Pool {
    pub(crate) fn new(addresses: Vec<SocketAddr>, channels: usize) -> Pool {
        Pool {
            addresses,
            channels: (0..channels).map(|_| Channel::default()).collect(),
            next_reconnect: 0,
            buffer: vec![0; READ_BYTES],
        }
    }

    /// Replaces the connections that are lost, or that their server is closing.
    pub(crate) fn reconnect(&mut self, now: Nanos) {
        if now < self.next_reconnect {
            return;
        }
        self.next_reconnect = now + RECONNECT_INTERVAL;
        for Channel { links, .. } in &mut self.channels {
            for (endpoint, address) in self.addresses.iter().enumerate() {
                if !links
                    .iter()
                    .any(|link| link.endpoint == endpoint && !link.connection.is_draining())
                {
                    links.extend(Link::connect(endpoint, *address).ok());
                }
            }
        }
    }

    /// Returns whether every channel has a connection to every endpoint.
    pub(crate) fn is_connected(&self) -> bool {
        let ready = |channel: &Channel| {
            channel
                .links
                .iter()
                .filter(|link| link.connection.is_ready())
                .count()
        };
        self.channels
            .iter()
            .all(|channel| ready(channel) == self.addresses.len())
    }

    /// Begins a call, see [`Connection::call`]. Returns its endpoint, or `None` if the channel has no connection.
    pub(crate) fn call(
        &mut self,
        channel: usize,
        path: &'static str,
        tag: u64,
        message: &[u8],
        last: bool,
    ) -> Option<usize> {
        let Channel { links, calls, .. } = &mut self.channels[channel];
        let count = links.len();
        for _ in 0..count {
            *calls += 1;
            // The offset keeps the channels from sending their first calls, such as watches, to the same endpoints.
            let link = &mut links[(channel + *calls) % count];
            if link.connection.is_ready() {
                link.connection.call(path, tag, message, last);
                return Some(link.endpoint);
            }
        }
        None
    }

    /// Stops or resumes reading from a channel.
    pub(crate) fn set_paused(&mut self, channel: usize, is_paused: bool) {
        self.channels[channel].is_paused = is_paused;
    }

    /// Sends as much as the sockets accept.
    pub(crate) fn flush(&mut self) {
        for link in self.channels.iter_mut().flat_map(|channel| &mut channel.links) {
            let output = link.connection.output();
            // A broken connection also fails the next read, after the responses that it still holds.
            if !output.is_empty()
                && let Ok(sent) = link.socket.write(output)
            {
                output.drain(..sent);
            }
        }
    }

    /// Passes the replies that have arrived to `handle`, which cancels a call by breaking. Returns whether more are waiting.
    pub(crate) fn receive(
        &mut self,
        mut handle: impl FnMut(Reply<'_>) -> ControlFlow<()>,
    ) -> io::Result<bool> {
        let active = self.channels.iter_mut().filter(|channel| !channel.is_paused);
        let links: Vec<_> = active.flat_map(|channel| &mut channel.links).collect();
        let mut polled: Vec<_> = links
            .iter()
            .map(|link| PollFd::new(&link.socket, PollFlags::IN))
            .collect();
        rustix::io::retry_on_intr(|| poll(&mut polled, Some(&Timespec::default())))?;
        let readable: Vec<_> = polled.iter().map(|socket| !socket.revents().is_empty()).collect();
        let mut has_more = false;
        for (link, is_readable) in links.into_iter().zip(readable) {
            if is_readable {
                has_more |= link.read(&mut self.buffer) == READ_BYTES;
                link.dispatch(&mut handle);
            }
        }
        for channel in &mut self.channels {
            channel.links.retain(|link| !link.is_closed);
        }
        Ok(has_more)
    }
}

impl Link {
    fn connect(endpoint: usize, address: SocketAddr) -> io::Result<Link> {
        let socket = TcpStream::connect(address)?;
        socket.set_nodelay(true)?;
        Ok(Link {
            endpoint,
            socket,
            connection: Connection::new(&address.to_string(), Windows::WIDE),
            is_closed: false,
        })
    }

    fn read(&mut self, buffer: &mut [u8]) -> usize {
        let reason = match self.socket.read(buffer) {
            Ok(0) => "the server closed the connection".to_owned(),
            Ok(received) => {
                self.connection.receive(&buffer[..received]);
                return received;
            }
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => return 0,
            Err(error) => error.to_string(),
        };
        self.connection.lost(&reason);
        self.is_closed = true;
        0
    }

    fn dispatch(&mut self, handle: &mut impl FnMut(Reply<'_>) -> ControlFlow<()>) {
        let time = clock::now();
        while let Some(event) = self.connection.next_event() {
            let message = match &event.kind {
                EventKind::Message(body) => Ok(self.connection.bytes(body)),
                EventKind::End(result) => Err(result.clone().err()),
            };
            let reply = Reply {
                tag: event.tag,
                endpoint: self.endpoint,
                time,
                message,
            };
            if handle(reply).is_break() {
                self.connection.cancel(event.stream);
            }
        }
        self.is_closed |= self.connection.is_draining() && self.connection.is_idle();
    }
}
