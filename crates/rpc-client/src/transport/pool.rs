//! Connections to one endpoint for any number of calls that stay open.
//!
//! A server limits the concurrent calls of a connection. Further calls wait until one ends, which a watch never does.
//! A pool reads the limit from the server's first SETTINGS frame, and opens another connection when it is reached.

use super::connection::{Dialer, Socket, transport};
use super::link::Link;
use crate::{Options, Result};
use http::Uri;
use hyper_util::rt::TokioIo;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tonic::Status;
use tonic::transport::{Channel, Endpoint};

/// Length of the header of a frame, and of one setting (RFC 9113, 4.1 and 6.5.1).
const FRAME_HEADER_LEN: usize = 9;
const SETTING_LEN: usize = 6;
const SETTINGS_MAX_CONCURRENT_STREAMS: [u8; 2] = [0, 3];

/// Connections to one endpoint, as many as the open calls need.
pub struct ChannelPool {
    endpoint: Endpoint,
    dialer: Dialer,
    calls_max: usize,
    /// Each call has a reference to its connection.
    connections: Mutex<Vec<Arc<Connection>>>,
}

/// Room for one call on a connection. Keep it until the call has ended.
pub struct PooledChannel(Arc<Connection>);

struct Connection {
    channel: Channel,
    /// The connection that the endpoint's link had when this one was opened.
    generation: u64,
    state: watch::Sender<State>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum State {
    /// The first call opens the connection. Others wait, because they may not fit.
    Opening,
    /// The server allows this number of concurrent calls.
    Open(usize),
    /// Not used for new calls, because the next server at this address may have another limit.
    Closed,
}

impl ChannelPool {
    /// Creates a pool without connections. A connection carries up to `calls_max` calls, and each call can have
    /// `window` bytes of unread responses.
    pub fn new(endpoint: &str, options: &Options, calls_max: usize, window: u32) -> Result<ChannelPool> {
        let dialer = Dialer::new(endpoint, options, "h2")?;
        Ok(ChannelPool {
            endpoint: transport(endpoint, &dialer, options)?.initial_stream_window_size(window),
            dialer,
            calls_max,
            connections: Mutex::default(),
        })
    }

    /// Returns a connection with room for a call. For errors, `is_unprocessed` holds.
    ///
    /// Once the endpoint's `link` has given up a silent connection, those of the pool are not used again either. TCP
    /// retransmits ever more rarely, so they can stay silent for a minute after a dead machine has returned.
    pub async fn acquire<T>(&self, link: &Link<T>) -> Result<PooledChannel, Status> {
        loop {
            let state = match self.try_acquire(link.connection()) {
                Ok(channel) => return Ok(channel),
                Err(opening) => opening,
            };
            let mut changes = state.subscribe();
            let opened = async { changes.wait_for(|state| *state != State::Opening).await.is_ok() };
            if tokio::time::timeout(self.dialer.timeout(), opened).await.is_err() {
                end_opening(&state, State::Closed);
            }
            if *state.borrow() == State::Closed {
                let error = format!("cannot connect to {}", self.dialer.authority());
                return Err(Status::from_error(Box::new(tonic::ConnectError(error.into()))));
            }
        }
    }

    /// Returns a connection with room, or the state of one that is being opened.
    fn try_acquire(&self, generation: u64) -> Result<PooledChannel, watch::Sender<State>> {
        let mut connections = self.connections.lock().unwrap_or_else(PoisonError::into_inner);
        let calls = |connection: &Arc<Connection>| Arc::strong_count(connection) - 1;
        // One idle connection stays for the next call.
        let mut has_idle = false;
        connections.retain(|connection| {
            *connection.state.borrow() != State::Closed
                && connection.generation >= generation
                && (calls(connection) > 0 || !std::mem::replace(&mut has_idle, true))
        });
        let mut opening = None;
        for connection in connections.iter() {
            match *connection.state.borrow() {
                State::Open(limit) if calls(connection) < limit.clamp(1, self.calls_max.max(1)) => {
                    return Ok(PooledChannel(Arc::clone(connection)));
                }
                State::Opening => opening = Some(connection),
                State::Open(_) | State::Closed => {}
            }
        }
        if let Some(connection) = opening {
            return Err(connection.state.clone());
        }
        let connection = Arc::new(self.open(generation));
        connections.push(Arc::clone(&connection));
        Ok(PooledChannel(connection))
    }

    fn open(&self, generation: u64) -> Connection {
        let state = watch::Sender::new(State::Opening);
        let (dialer, reported) = (self.dialer.clone(), state.clone());
        let connector = tower::service_fn(move |_: Uri| {
            let (dialer, state) = (dialer.clone(), reported.clone());
            async move {
                io::Result::Ok(TokioIo::new(ObservedSocket {
                    socket: dialer.connect().await?,
                    first_frame: Some(Vec::new()),
                    state,
                }))
            }
        });
        Connection {
            channel: self.endpoint.connect_with_connector_lazy(connector),
            generation,
            state,
        }
    }
}

impl PooledChannel {
    /// Returns the channel for the call.
    pub fn channel(&self) -> Channel {
        self.0.channel.clone()
    }
}

impl Drop for PooledChannel {
    fn drop(&mut self) {
        // If the first call ends before the server has spoken, the calls that wait for it must not go on waiting.
        end_opening(&self.0.state, State::Closed);
    }
}

fn end_opening(state: &watch::Sender<State>, result: State) {
    state.send_if_modified(|state| {
        let is_opening = *state == State::Opening;
        if is_opening {
            *state = result;
        }
        is_opening
    });
}

/// Returns the limit of concurrent calls in the SETTINGS frame that a server begins with; `None` if it is incomplete.
fn calls_allowed(received: &[u8]) -> Option<usize> {
    let (header, rest) = received.split_first_chunk::<FRAME_HEADER_LEN>()?;
    let len = u32::from_be_bytes([0, header[0], header[1], header[2]]);
    let mut settings = rest.get(..len as usize)?.as_chunks::<SETTING_LEN>().0.iter();
    let limit = settings.rfind(|setting| setting.starts_with(&SETTINGS_MAX_CONCURRENT_STREAMS));
    Some(limit.map_or(usize::MAX, |[_, _, value @ ..]| {
        u32::from_be_bytes(*value) as usize
    }))
}

/// A socket that reports the server's limit, which tonic does not expose, and its own end.
struct ObservedSocket {
    socket: Socket,
    /// Received bytes, until they contain the first frame.
    first_frame: Option<Vec<u8>>,
    state: watch::Sender<State>,
}

impl Drop for ObservedSocket {
    fn drop(&mut self) {
        self.state.send_replace(State::Closed);
    }
}

impl AsyncRead for ObservedSocket {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buf.filled().len();
        ready!(Pin::new(&mut this.socket).poll_read(cx, buf))?;
        if let Some(received) = &mut this.first_frame {
            received.extend_from_slice(&buf.filled()[before..]);
            if let Some(limit) = calls_allowed(received) {
                this.first_frame = None;
                end_opening(&this.state, State::Open(limit));
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ObservedSocket {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_known_when_the_first_frame_is_complete() {
        let frame = b"\0\0\x0c\x04\0\0\0\0\0\0\x04\0\0\0\x03\0\x03\0\0\x01\x02";
        for len in 0..frame.len() {
            assert_eq!(calls_allowed(&frame[..len]), None);
        }
        assert_eq!(calls_allowed(frame), Some(258));
        // Bytes behind an empty frame are not settings.
        assert_eq!(
            calls_allowed(b"\0\0\0\x04\0\0\0\0\0\0\x03\0\0\0\x01"),
            Some(usize::MAX)
        );
    }

    fn endpoint() -> (ChannelPool, Link<()>) {
        let (address, options) = ("127.0.0.1:1", Options::default());
        let pool = ChannelPool::new(address, &options, 10, 1 << 16).unwrap();
        (pool, Link::new(address, &options, ()).unwrap())
    }

    /// Fault: renewals and watches return to a member over a connection that has died with its machine.
    #[tokio::test]
    async fn a_connection_is_given_up_with_that_of_the_link() {
        let (pool, link) = endpoint();
        let first = pool.acquire(&link).await.unwrap();
        first.0.state.send_replace(State::Open(10));
        assert!(Arc::ptr_eq(&first.0, &pool.acquire(&link).await.unwrap().0));
        link.reconnect(link.connection());
        assert!(!Arc::ptr_eq(&first.0, &pool.acquire(&link).await.unwrap().0));
    }

    /// Fault: calls wait for ever for a connection that has failed, or all later calls do.
    #[tokio::test]
    async fn waiting_calls_fail_with_the_call_that_opens_the_connection() {
        let (pool, link) = endpoint();
        let first = pool.acquire(&link).await.unwrap();
        let (second, ()) = tokio::join!(biased; pool.acquire(&link), async { drop(first) });
        assert!(crate::is_unprocessed(&second.err().unwrap()));
        assert!(pool.acquire(&link).await.is_ok());
    }
}
