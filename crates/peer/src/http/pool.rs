//! Reuses HTTP/1 connections. Members that start together send each other hundreds of small requests. With a TLS handshake
//! for each, a busy machine misses the timeouts, and the repeated requests keep it busy.

use crate::Connector;
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use net::http1::{self, Connection};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use url::Url;

/// Time for which a connection gets further requests. Short, because its URL can come to mean another machine.
const LIFETIME: Duration = Duration::from_secs(3);

/// The idle connections of a [`Connector`].
#[derive(Clone, Default)]
pub struct Pool(Arc<Mutex<Vec<Pooled>>>);

struct Pooled {
    url: Url,
    expiry: Instant,
    connection: Connection<Full<Bytes>>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Connect(#[from] io::Error),
    #[error(transparent)]
    Http(#[from] http1::Error),
}

impl Pool {
    fn take(&self, url: &Url) -> Option<Pooled> {
        let (mut idle, now) = (self.0.lock(), Instant::now());
        let position = idle.iter().rposition(|it| it.url == *url && it.expiry > now)?;
        Some(idle.remove(position))
    }

    fn put(&self, pooled: Pooled) {
        let (pool, expiry) = (self.clone(), pooled.expiry);
        self.0.lock().push(pooled);
        tokio::spawn(async move {
            tokio::time::sleep_until(expiry).await;
            pool.0.lock().retain(|it| it.expiry > expiry);
        });
    }
}

impl Pooled {
    /// Returns to the pool only after a complete response.
    async fn exchange(
        mut self,
        pool: Option<&Pool>,
        request: Request<Bytes>,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, http1::Error> {
        let response = self.connection.send(request.map(Full::new)).await?;
        let response = http1::read(response, bytes_max).await?;
        if let Some(pool) = pool {
            pool.put(self);
        }
        Ok(response)
    }
}

/// Sends a request, and receives a response of up to `bytes_max` bytes. The peer may have closed an idle connection, so the
/// request is repeated on a new one, and can arrive twice.
pub(super) async fn exchange(
    connector: &dyn Connector,
    url: Url,
    request: Request<Bytes>,
    bytes_max: usize,
) -> Result<Response<Bytes>, Error> {
    let pool = connector.pool();
    if let Some(idle) = pool.and_then(|pool| pool.take(&url)) {
        match idle.exchange(pool, request.clone(), bytes_max).await {
            Err(http1::Error::Connection(_)) => {}
            result => return Ok(result?),
        }
    }
    let connection = Connection::new(connector.connect(url.clone()).await?).await?;
    let opened = Pooled {
        url,
        expiry: Instant::now() + LIFETIME,
        connection,
    };
    Ok(opened.exchange(pool, request, bytes_max).await?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::{call, join::serve_without_member, json};
    use crate::{BoxIo, IncomingConnection};
    use futures::channel::mpsc;
    use futures::future::BoxFuture;
    use futures::{FutureExt, StreamExt};
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
    use tokio::task::JoinHandle;

    /// Starting processes that respond with their names, and the connector to them.
    #[derive(Default)]
    struct Network {
        listeners: Mutex<Vec<(Url, mpsc::UnboundedSender<io::Result<IncomingConnection>>)>>,
        connections: AtomicUsize,
        are_closed: Arc<AtomicBool>,
        pool: Pool,
    }

    impl Connector for Network {
        fn connect(&self, url: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
            self.connections.fetch_add(1, SeqCst);
            let (near, far) = tokio::io::duplex(4096);
            let accepted = IncomingConnection {
                remote_addr: String::new(),
                handshake: async { Ok(Box::new(far) as BoxIo) }.boxed(),
            };
            let listeners = self.listeners.lock();
            let (_, newest) = listeners.iter().rfind(|(own, _)| *own == url).unwrap();
            newest.unbounded_send(Ok(accepted)).unwrap();
            async { Ok(Box::new(near) as BoxIo) }.boxed()
        }

        fn pool(&self) -> Option<&Pool> {
            Some(&self.pool)
        }
    }

    impl Network {
        fn start(&self, url: &str, name: &'static str) -> JoinHandle<()> {
            let ((sender, incoming), is_closed) = (mpsc::unbounded(), self.are_closed.clone());
            self.listeners.lock().push((url.parse().unwrap(), sender));
            tokio::spawn(async move {
                let is_open = || !is_closed.load(SeqCst);
                serve_without_member(&mut incoming.boxed(), is_open, |_| Some(json(&name))).await;
            })
        }

        async fn ask(&self, url: &str) -> Option<String> {
            Some(call(self, url, "/", None).await.ok()?.1)
        }
    }

    /// Faults: each request costs a handshake, goes to another URL's process, or leaves its connection open for good.
    #[tokio::test(start_paused = true)]
    async fn requests_share_the_connection_to_their_url() {
        let network = Network::default();
        let processes = [("http://a:1", "a"), ("http://b:1", "b")];
        for (url, name) in processes {
            network.start(url, name);
        }
        for (url, name) in processes.repeat(50) {
            assert_eq!(network.ask(url).await.unwrap(), name);
        }
        assert_eq!(network.connections.load(SeqCst), 2);
        tokio::time::sleep(2 * LIFETIME).await;
        assert!(network.pool.0.lock().is_empty());
    }

    /// Faults: a restart fails a request, or a process responds although it has lost its URL or has got data.
    #[tokio::test(start_paused = true)]
    async fn the_present_process_responds() {
        let (network, url) = (Network::default(), "http://a:1");
        let first = network.start(url, "first");
        assert_eq!(network.ask(url).await.unwrap(), "first");
        first.abort();
        first.await.unwrap_err();
        network.start(url, "restarted");
        assert_eq!(network.ask(url).await.unwrap(), "restarted");

        network.start(url, "elsewhere");
        for _ in 0..10 {
            network.ask(url).await.unwrap();
            tokio::time::sleep(LIFETIME / 10).await;
        }
        assert_eq!(network.ask(url).await.unwrap(), "elsewhere");

        network.are_closed.store(true, SeqCst);
        assert_eq!(network.ask(url).await, None);
    }

    /// Fault: idle connections take all places of a starting process, and further callers wait for them to end.
    #[tokio::test(start_paused = true)]
    async fn idle_connections_keep_no_caller_waiting() {
        let (network, url) = (Network::default(), "http://a:1");
        network.start(url, "a");
        let began = Instant::now();
        futures::future::join_all((0..200).map(|_| async { network.ask(url).await.unwrap() })).await;
        assert_eq!(began.elapsed(), Duration::ZERO);
    }
}
