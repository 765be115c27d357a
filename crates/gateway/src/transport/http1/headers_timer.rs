//! Decides how long a connection may wait for the headers of its next request.
//!
//! hyper has one time limit for idle connections and for incomplete headers. But load balancers and pools reuse a connection
//! after minutes, and do not repeat a POST that meets a closed one.

use super::socket::ReadState;
use hyper::rt::{Sleep, Timer};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// Idle time after which a connection gives way, if the limit of connections is reached.
pub(super) const IDLE_MIN: Duration = Duration::from_secs(30);
/// Time limit from the first byte of a request to the end of its headers.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(30);

/// hyper's timer. A server uses it only to wait for headers.
pub(super) struct HeadersTimer {
    state: Arc<ReadState>,
    full_listeners: watch::Receiver<usize>,
}

impl HeadersTimer {
    pub(crate) fn new(state: Arc<ReadState>, full_listeners: watch::Receiver<usize>) -> HeadersTimer {
        HeadersTimer {
            state,
            full_listeners,
        }
    }
}

impl Timer for HeadersTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(self.now() + duration)
    }

    fn sleep_until(&self, idle_end: Instant) -> Pin<Box<dyn Sleep>> {
        self.state.await_request();
        let (state, mut full_listeners) = (Arc::clone(&self.state), self.full_listeners.clone());
        let displaced = async move {
            tokio::time::sleep_until(idle_end.into()).await;
            let _ = full_listeners.wait_for(|count| *count > 0).await;
        };
        // Needs no waker: hyper polls its timer after each read that leaves the headers incomplete.
        let begun = poll_fn(move |_| match state.has_begun() {
            true => Poll::Ready(()),
            false => Poll::Pending,
        });
        Box::pin(Expiry(Box::pin(async {
            tokio::select! {
                biased;
                () = begun => tokio::time::sleep(HEADERS_TIMEOUT).await,
                () = displaced => {}
            }
        })))
    }

    fn now(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }
}

struct Expiry(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl Future for Expiry {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl Sleep for Expiry {}

#[cfg(test)]
mod tests {
    use super::super::socket::Http1Socket;
    use super::*;
    use http_body_util::Empty;
    use hyper::server::conn::http1::Builder;
    use hyper_util::rt::TokioIo;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\n\r\n";

    /// Returns a connection whose first request has been answered.
    async fn connect(full_listeners: &watch::Sender<usize>) -> DuplexStream {
        let (mut client, server) = tokio::io::duplex(1024);
        let state = Arc::new(ReadState::new(
            admission::memory::MemoryAccount::new(0).connect(None),
        ));
        let socket = Http1Socket::new(REQUEST.to_vec(), server, Arc::clone(&state));
        let respond = |_| async { Ok::<_, String>(http::Response::new(Empty::<&[u8]>::new())) };
        let served = Builder::new()
            .timer(HeadersTimer::new(state, full_listeners.subscribe()))
            .header_read_timeout(IDLE_MIN)
            .serve_connection(TokioIo::new(socket), hyper::service::service_fn(respond));
        tokio::spawn(served);
        assert_ne!(client.read(&mut [0; 1024]).await.unwrap(), 0);
        client
    }

    async fn closes_within(client: &mut DuplexStream, time: Duration) -> bool {
        tokio::time::timeout(time, client.read_to_end(&mut Vec::new()))
            .await
            .is_ok()
    }

    /// Fault: a pool finds its connection closed, or incomplete headers hold one for ever.
    #[tokio::test(start_paused = true)]
    async fn the_time_limit_begins_with_the_request() {
        let full_listeners = watch::Sender::new(0);
        let mut client = connect(&full_listeners).await;
        client.write_all(b"\r\n").await.unwrap();
        assert!(!closes_within(&mut client, 1000 * IDLE_MIN).await);
        for byte in &REQUEST[..3] {
            client.write_all(&[*byte]).await.unwrap();
            assert!(!closes_within(&mut client, HEADERS_TIMEOUT / 4).await);
        }
        assert!(closes_within(&mut client, HEADERS_TIMEOUT / 2).await);
    }

    /// Fault: a program that leaks connections locks all other clients out.
    #[tokio::test(start_paused = true)]
    async fn idle_connections_give_way_at_the_limit() {
        let full_listeners = watch::Sender::new(0);
        let mut old = connect(&full_listeners).await;
        assert!(!closes_within(&mut old, 2 * IDLE_MIN).await);
        let mut recent = connect(&full_listeners).await;
        full_listeners.send_replace(1);
        assert!(closes_within(&mut old, IDLE_MIN / 10).await);
        assert!(!closes_within(&mut recent, IDLE_MIN / 2).await);
    }
}
