//! Test of a machine that vanishes without closing its connections. Time is simulated; connections are in-memory pipes.

use crate::util::{CLUSTER, Network, Node};
use futures::FutureExt;
use futures::StreamExt;
use futures::future::BoxFuture;
use peer::{BoxIo, Connector, IncomingConnection};
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};
use tokio::sync::mpsc;
use url::Url;

/// Opens pipes to the only other member. All data on them is dropped once `drops_data` is set.
struct PipeConnector {
    other: mpsc::UnboundedSender<io::Result<IncomingConnection>>,
    drops_data: Arc<AtomicBool>,
}

impl Connector for PipeConnector {
    fn connect(&self, _: Url) -> BoxFuture<'static, io::Result<BoxIo>> {
        let (here, there) = tokio::io::duplex(1 << 20);
        let accepted = IncomingConnection {
            remote_addr: String::new(),
            handshake: async { Ok(Box::new(there) as BoxIo) }.boxed(),
        };
        let sent = self
            .other
            .send(Ok(accepted))
            .map_err(|_| io::ErrorKind::ConnectionRefused.into());
        let end = PipeEnd {
            pipe: here,
            drops_data: self.drops_data.clone(),
        };
        async move { sent.map(|()| Box::new(end) as BoxIo) }.boxed()
    }
}

struct PipeEnd {
    pipe: DuplexStream,
    drops_data: Arc<AtomicBool>,
}

impl AsyncRead for PipeEnd {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.drops_data.load(Ordering::Relaxed) {
            return Poll::Pending;
        }
        Pin::new(&mut self.pipe).poll_read(context, buf)
    }
}

impl AsyncWrite for PipeEnd {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.drops_data.load(Ordering::Relaxed) {
            return Poll::Ready(Ok(buf.len()));
        }
        Pin::new(&mut self.pipe).poll_write(context, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.pipe).poll_shutdown(context)
    }
}

/// Connects two members. Each flag concerns the connections that one of them opens.
async fn pair(a_drops_data: Arc<AtomicBool>, b_drops_data: Arc<AtomicBool>) -> (Node, Node) {
    let (to_b, b_incoming) = mpsc::unbounded_channel();
    let (to_a, a_incoming) = mpsc::unbounded_channel();
    let node = |id, url: &str, incoming, other, drops_data| {
        let incoming = tokio_stream::wrappers::UnboundedReceiverStream::new(incoming).boxed();
        let pipe = Arc::new(PipeConnector { other, drops_data });
        Node::start_with(CLUSTER, id, url.to_owned(), incoming, pipe, Network::new())
    };
    let a = node(1, "http://a:1", a_incoming, to_b, a_drops_data);
    let b = node(2, "http://b:1", b_incoming, to_a, b_drops_data);
    a.add_peer(&b);
    a.connected(&b).await;
    b.connected(&a).await;
    (a, b)
}

#[tokio::test(start_paused = true)]
async fn a_dead_connection_is_detected_within_seconds() {
    let drops_data = Arc::new(AtomicBool::new(false));
    let (a, b) = pair(drops_data.clone(), drops_data.clone()).await;

    // An idle connection stays open, because keepalive pings are acknowledged.
    tokio::time::sleep(Duration::from_secs(300)).await;
    assert!(a.peers.connected_for(b.id).expect("connected") >= Duration::from_secs(300));
    assert!(a.raft.now().unreachable.is_empty());

    drops_data.store(true, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(6)).await;
    assert_eq!(a.peers.connected_for(b.id), None);
    assert!(!a.raft.now().unreachable.is_empty());
    assert_eq!(b.peers.connected_for(a.id), None);
}

/// Catches: a member keeps its clients until a silent connection is closed, which short leases do not survive.
#[tokio::test(start_paused = true)]
async fn a_silent_connection_counts_as_broken_before_it_is_closed() {
    let drops_data = Arc::new(AtomicBool::new(false));
    let (a, b) = pair(drops_data.clone(), Arc::default()).await;
    for _ in 0..100 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(a.peers.can_call(b.id));
    }
    drops_data.store(true, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_millis(2100)).await;
    assert!(a.peers.connected_for(b.id).is_some());
    assert!(!a.peers.can_call(b.id) && b.peers.can_call(a.id));
}
