//! Reuses HTTP/1 connections. Members that start together send each other hundreds of small requests. With a TLS handshake
//! for each, a busy machine misses the timeouts, and the repeated requests keep it busy.

use crate::{BoxIo, Connector};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use net::http1::{self, Connection};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::time::Instant;
use url::Url;

/// Time for which a connection gets further requests. Short, because its URL can come to mean another machine.
const LIFETIME: Duration = Duration::from_secs(3);

/// The idle connections of a [`Connector`].
#[derive(Default)]
pub struct Pool(Mutex<HashMap<Url, Weak<Idle>>>);

/// The idle connections to one URL. Owned by the requests that use them, and by the tasks that close them.
#[derive(Default)]
struct Idle(Mutex<Vec<Pooled>>);

struct Pooled {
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
    fn idle(&self, url: &Url) -> Arc<Idle> {
        let mut urls = self.0.lock();
        urls.retain(|_, idle| idle.strong_count() > 0);
        let idle = urls.get(url).and_then(Weak::upgrade).unwrap_or_default();
        urls.insert(url.clone(), Arc::downgrade(&idle));
        idle
    }
}

impl Idle {
    fn take(&self) -> Option<Pooled> {
        let (mut idle, now) = (self.0.lock(), Instant::now());
        idle.retain(|it| it.expiry > now);
        idle.pop()
    }

    fn put(self: Arc<Self>, pooled: Pooled) {
        let expiry = pooled.expiry;
        self.0.lock().push(pooled);
        tokio::spawn(async move {
            tokio::time::sleep_until(expiry).await;
            self.0.lock().retain(|it| it.expiry > expiry);
        });
    }
}

impl Pooled {
    async fn new(io: BoxIo) -> Result<Pooled, http1::Error> {
        Ok(Pooled {
            connection: Connection::new(io).await?,
            expiry: Instant::now() + LIFETIME,
        })
    }

    /// Becomes idle again only after a complete response.
    async fn exchange(
        mut self,
        idle: Option<Arc<Idle>>,
        request: Request<Bytes>,
        bytes_max: usize,
    ) -> Result<Response<Bytes>, http1::Error> {
        let response = self.connection.send(request.map(Full::new)).await?;
        let response = http1::read(response, bytes_max).await?;
        if let Some(idle) = idle {
            idle.put(self);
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
    let idle = connector.pool().map(|pool| pool.idle(&url));
    if let Some(reused) = idle.as_deref().and_then(Idle::take) {
        match reused.exchange(idle.clone(), request.clone(), bytes_max).await {
            Err(http1::Error::Connection(_)) => {}
            result => return Ok(result?),
        }
    }
    let opened = Pooled::new(connector.connect(url).await?).await?;
    Ok(opened.exchange(idle, request, bytes_max).await?)
}

/// Replaces the idle connections to a URL by one to its present owner. Requests that follow without a pause get that one,
/// because the last connection to become idle is taken first.
pub(super) async fn renew(
    connector: &dyn Connector,
    url: Url,
    handshake_timeout: Duration,
) -> io::Result<()> {
    let Some(pool) = connector.pool() else {
        return Ok(());
    };
    let io = connector.connect_within(url.clone(), handshake_timeout).await?;
    let opened = Pooled::new(io).await.map_err(io::Error::other)?;
    let idle = pool.idle(&url);
    idle.0.lock().clear();
    idle.put(opened);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::{call, foundings::caller_of, join::serve_without_member, json};
    use crate::{IncomingConnection, Prober};
    use futures::channel::mpsc;
    use futures::future::BoxFuture;
    use futures::{FutureExt, StreamExt};
    use startup::{Caller, Network as _, StartupState};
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

        async fn renew(&self, url: &str) {
            renew(self, url.parse().unwrap(), LIFETIME).await.unwrap();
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
        assert!(
            network
                .pool
                .0
                .lock()
                .values()
                .all(|idle| idle.strong_count() == 0)
        );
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

    /// Fault: the calls of a member go to the former owner of a URL, while an empty process there founds another cluster.
    #[tokio::test(start_paused = true)]
    async fn a_call_reaches_the_new_owner_of_a_url_at_once() {
        let (network, url) = (Arc::new(Network::default()), "http://a:1");
        network.start(url, "former");
        futures::future::join_all([network.ask(url), network.ask(url)]).await;
        let mut unfinished = Box::pin(network.ask(url));
        assert!(futures::poll!(&mut unfinished).is_pending());

        let ((sender, incoming), state) = (mpsc::unbounded(), StartupState::default());
        network.listeners.lock().push((url.parse().unwrap(), sender));
        let prober = Prober::new(network.clone(), Arc::default());
        let caller = Caller {
            cluster: 7,
            member: 8,
            peer_urls: Vec::new(),
        };
        let respond = |request: &Request<_>| {
            let (cluster, _) = caller_of(request.headers())?;
            assert_eq!(cluster.0, 7);
            state.on_call(caller.clone());
            None
        };
        let mut incoming = incoming.boxed();
        tokio::select! {
            () = serve_without_member(&mut incoming, || true, respond) => unreachable!(),
            _ = prober.probe(url, Some(&caller)) => {}
        }
        assert_eq!(state.heard(), [7].into());

        assert_eq!(unfinished.await.unwrap(), "former");
        network.start(url, "new");
        network.renew(url).await;
        assert_eq!(network.ask(url).await.unwrap(), "new");
    }

    /// Fault: a call that the next one overtakes needs a second handshake, so that slowness doubles the load.
    #[tokio::test(start_paused = true)]
    async fn a_slow_call_keeps_its_connection() {
        let (network, url) = (Network::default(), "http://a:1");
        network.start(url, "a");
        let mut introduction = Box::pin(network.ask(url));
        assert!(futures::poll!(&mut introduction).is_pending());
        network.renew(url).await;
        let mut next_call = Box::pin(network.ask(url));
        assert!(futures::poll!(&mut next_call).is_pending());
        introduction.await.unwrap();
        network.ask(url).await.unwrap();
        assert_eq!(network.connections.load(SeqCst), 2);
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
