//! Connection to one member, reopened whenever it is lost, and the stream of raft messages on it.

use crate::checksum;
use crate::direct::{self, DirectSender};
use crate::identity::{CLUSTER_MISMATCH, REMOVED};
use crate::metrics::PeerMetrics;
use crate::outbox::Outbox;
use crate::peers::Shared;
use crate::routes::{ReverseReceiver, Routes};
use crate::{BoxIo, Connector, Error};
use api::quorate::peer::peer_client::PeerClient;
use api::quorate::peer::{ProbeRequest, RaftBatch};
use bytes::Bytes;
use futures::stream::{BoxStream, Stream};
use futures::{FutureExt, StreamExt};
use hyper_util::rt::TokioIo;
use model::MemberId;
use parking_lot::Mutex;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use url::Url;

/// Interval and timeout of HTTP/2 keepalive pings on an idle connection. They detect within seconds a machine that
/// vanished without closing its connections.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(2);
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// Longest pause between two batches on a stream of raft messages. An empty batch is sent if there are no messages.
pub(crate) const BATCH_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout for the next batch on a stream. A corrupted length prefix makes everything that follows count as part of one
/// message, perhaps for hours, while HTTP/2 pings are still acknowledged.
pub(crate) const BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// Interval between measurements of the round-trip time.
const ROUND_TRIP_INTERVAL: Duration = Duration::from_secs(5);

/// HTTP/2 windows, large enough that a burst of entries or a part of a snapshot does not wait for a round trip.
pub(crate) const STREAM_WINDOW_BYTES: u32 = 8 << 20;
pub(crate) const CONNECTION_WINDOW_BYTES: u32 = 16 << 20;

/// Bounds of the exponential backoff between attempts. Short, because an election may be waiting for this member.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_millis(500);

/// A connection that lasted this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// Pause after the peer rejected this member, which does not change within seconds.
const REJECTED_PAUSE: Duration = Duration::from_secs(5);

/// Connection to one other member.
pub(crate) struct PeerConnection {
    pub(crate) id: MemberId,
    pub(crate) outbox: Outbox,
    pub(crate) direct: DirectSender,
    metrics: PeerMetrics,
    state: Mutex<State>,
    /// Ends the backoff: the URLs changed, or the peer is probably reachable again.
    retry: Notify,
    pub(crate) routes: Routes,
    task: Mutex<Option<AbortHandle>>,
    /// Task that sends a snapshot to the member.
    pub(crate) snapshot: Mutex<Option<AbortHandle>>,
}

#[derive(Default)]
struct State {
    urls: Vec<String>,
    /// Number of changes to the URLs.
    version: u64,
    /// Whether the URLs come from the member itself, not from the cluster's membership.
    self_announced: bool,
    connection: Option<Connection>,
    /// Last logged reason why the member could not be reached.
    last_error: String,
}

struct Connection {
    channel: Channel,
    since: Instant,
}

impl PeerConnection {
    pub(crate) fn start(
        id: MemberId,
        urls: Vec<String>,
        self_announced: bool,
        shared: &Arc<Shared>,
    ) -> Arc<Self> {
        let peer = Arc::new(Self {
            id,
            outbox: Outbox::default(),
            direct: DirectSender::default(),
            metrics: shared.metrics.peer(id),
            state: Mutex::new(State {
                urls,
                self_announced,
                ..State::default()
            }),
            retry: Notify::new(),
            routes: Routes::default(),
            task: Mutex::new(None),
            snapshot: Mutex::new(None),
        });
        let task = shared.runtime.spawn(run(peer.clone(), shared.clone()));
        *peer.task.lock() = Some(task.abort_handle());
        peer
    }

    pub(crate) fn update(&self, urls: Vec<String>) {
        let mut state = self.state.lock();
        state.self_announced = false;
        if state.urls != urls {
            state.urls = urls;
            state.version += 1;
            self.retry.notify_one();
        }
    }

    /// Ends the backoff if the member is not connected. Called when the member has contacted this one.
    pub(crate) fn retry_now(&self) {
        if self.state.lock().connection.is_none() {
            self.retry.notify_one();
        }
    }

    pub(crate) fn urls(&self) -> Vec<String> {
        self.state.lock().urls.clone()
    }

    pub(crate) fn is_self_announced(&self) -> bool {
        self.state.lock().self_announced
    }

    pub(crate) fn connected_for(&self) -> Option<Duration> {
        self.state
            .lock()
            .connection
            .as_ref()
            .map(|connection| connection.since.elapsed())
    }

    pub(crate) fn channel(&self) -> Option<Channel> {
        self.state
            .lock()
            .connection
            .as_ref()
            .map(|connection| connection.channel.clone())
    }

    pub(crate) fn stop(&self) {
        for task in [&self.task, &self.snapshot] {
            if let Some(task) = task.lock().take() {
                task.abort();
            }
        }
        self.disconnected();
        self.outbox.clear();
    }

    /// Logs why the member cannot be reached: as a warning if the reason is new, otherwise at debug level.
    fn log_unreachable(&self, url: &str, reason: &str) {
        let mut state = self.state.lock();
        let last_error = format!("{url}: {reason}");
        if state.last_error == last_error {
            drop(state);
            tracing::debug!(peer = %self.id, url, error = reason, "peer is not reachable");
            return;
        }
        state.last_error = last_error;
        drop(state);
        tracing::warn!(peer = %self.id, url, error = reason, "peer is not reachable");
    }

    fn connected(&self, channel: Channel, since: Instant) {
        self.state.lock().connection = Some(Connection { channel, since });
        self.routes.set_connected(true);
        self.metrics.active.set(1);
    }

    fn disconnected(&self) {
        if self.state.lock().connection.take().is_some() {
            self.routes.set_connected(false);
            self.metrics.active.set(0);
            self.metrics.disconnected.inc();
        }
    }

    /// Waits for messages and returns up to one batch of them. Supports only one caller at a time.
    pub(crate) async fn messages(&self) -> Vec<Bytes> {
        let messages = self.outbox.batch().await;
        self.count_sent(&messages);
        messages
    }

    pub(crate) fn count_sent(&self, messages: &[Bytes]) {
        let bytes: usize = messages.iter().map(Bytes::len).sum();
        self.metrics.sent.inc_by(bytes as u64);
    }

    fn target(&self, attempt: usize) -> (Option<String>, u64) {
        let state = self.state.lock();
        let url = attempt
            .checked_rem(state.urls.len())
            .map(|index| state.urls[index].clone());
        (url, state.version)
    }
}

async fn run(peer: Arc<PeerConnection>, shared: Arc<Shared>) {
    if shared.founded().now_or_never().is_none() {
        shared.founded().await;
        // Requests for votes from that time would compete with each other.
        peer.outbox.clear();
    }
    let mut backoff = support::Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
    for attempt in 0.. {
        let (url, version) = peer.target(attempt);
        let Some(url) = url else {
            peer.retry.notified().await;
            continue;
        };
        let end = run_stream(&peer, &shared, &url, version).await;
        let was_connected = matches!(end, StreamEnd::Lost { .. });
        let pause = match end {
            StreamEnd::UrlsChanged => continue,
            StreamEnd::Lost { stable: true } => {
                backoff.reset();
                backoff.pause()
            }
            StreamEnd::Lost { stable: false } | StreamEnd::Unreachable => backoff.pause(),
            StreamEnd::Rejected => REJECTED_PAUSE,
        };
        peer.metrics.send_failures.inc();
        let has_reverse_stream = peer.routes.has_reverse_stream();
        if !has_reverse_stream {
            peer.outbox.clear();
        }
        // Messages in flight are lost, even if there is another route for those that follow.
        if was_connected || !has_reverse_stream {
            shared.report_unreachable(peer.id);
        }
        if was_connected {
            tokio::spawn(crate::liveness::check(peer.clone(), shared.clone()));
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = peer.retry.notified() => {}
        }
    }
}

enum StreamEnd {
    /// The URLs changed.
    UrlsChanged,
    /// The connection was lost; `stable` if it had lasted for [`STABLE_AFTER`].
    Lost {
        stable: bool,
    },
    Unreachable,
    Rejected,
}

async fn run_stream(peer: &Arc<PeerConnection>, shared: &Shared, url: &str, version: u64) -> StreamEnd {
    let opened = tokio::time::timeout(shared.connect_timeout, open(peer, shared, url)).await;
    let (channel, mut response, direct) = match opened {
        Ok(Ok(opened)) => opened,
        Ok(Err(OpenError::Rejected(status))) => return on_rejection(peer, shared, url, &status),
        Ok(Err(OpenError::Unreachable(reason))) => {
            peer.log_unreachable(url, &reason);
            return StreamEnd::Unreachable;
        }
        Err(_) => {
            tracing::debug!(peer = %peer.id, url, "timed out connecting to peer");
            return StreamEnd::Unreachable;
        }
    };
    tracing::info!(peer = %peer.id, url, direct = direct.is_some(), "peer became active");
    // Bitnami's start script waits for this text of etcd.
    tracing::info!("remote-peer-id" = %peer.id, "established TCP streaming connection with remote peer");
    peer.state.lock().last_error.clear();
    let since = Instant::now();
    peer.connected(channel.clone(), since);
    let mut probing = pin!(probe(peer, shared, channel));
    let mut direct = pin!(direct::run(peer, direct));
    let reverse = ReverseReceiver::new(peer.id, shared);
    let mut last_received = since;
    let end = loop {
        tokio::select! {
            error = &mut direct => break Some(Status::unavailable(error.to_string())),
            never = &mut probing => match never {},
            response = tokio::time::timeout_at(last_received + BATCH_TIMEOUT, response.message()) => match response {
                Ok(Ok(Some(batch))) => {
                    last_received = Instant::now();
                    if let Err(status) = reverse.receive(batch) {
                        break Some(status);
                    }
                }
                Ok(Ok(None)) => break None,
                Ok(Err(status)) => break Some(status),
                Err(_) => break Some(Status::deadline_exceeded("timed out waiting for raft messages")),
            },
            () = peer.outbox.overflowed() => shared.report_unreachable(peer.id),
            () = peer.retry.notified() => {
                if peer.state.lock().version != version {
                    peer.disconnected();
                    return StreamEnd::UrlsChanged;
                }
            }
        }
    };
    peer.disconnected();
    match end {
        Some(status) if is_rejection(&status) => on_rejection(peer, shared, url, &status),
        end => {
            let reason = end.map_or_else(
                || "stream closed by peer".to_owned(),
                |status| status.message().to_owned(),
            );
            tracing::warn!(peer = %peer.id, url, reason, "peer became inactive");
            StreamEnd::Lost {
                stable: since.elapsed() >= STABLE_AFTER,
            }
        }
    }
}

/// Measures the round-trip time to the member periodically.
async fn probe(peer: &PeerConnection, shared: &Shared, channel: Channel) -> Infallible {
    let mut client = PeerClient::new(channel);
    loop {
        tokio::time::sleep(ROUND_TRIP_INTERVAL).await;
        let mut request = Request::new(ProbeRequest {});
        shared.add_sender_headers(request.metadata_mut(), peer.id);
        let sent = Instant::now();
        if let Ok(Ok(response)) = tokio::time::timeout(ROUND_TRIP_INTERVAL, client.probe(request)).await {
            peer.metrics.round_trip.observe(sent.elapsed().as_secs_f64());
            crate::clock_drift::check(peer.id, response.metadata(), sent.elapsed());
        }
    }
}

enum OpenError {
    Unreachable(String),
    Rejected(Status),
}

/// Connects and opens the stream of raft messages. Returns once the peer has accepted this member.
async fn open(
    peer: &Arc<PeerConnection>,
    shared: &Shared,
    url: &str,
) -> Result<(Channel, Streaming<RaftBatch>, Option<BoxIo>), OpenError> {
    let direct = tokio::time::timeout(shared.connect_timeout / 2, direct::connect(shared, peer.id, url));
    let (channel, direct) = tokio::join!(connect(&shared.connector, url, shared.connect_timeout), direct);
    // The gRPC stream reports every error that matters.
    let direct = direct.ok().and_then(Result::ok);
    let channel = channel.map_err(|error| OpenError::Unreachable(error.to_string()))?;
    let mut request = Request::new(match direct {
        Some(_) => Batches::empty(),
        None => Batches::new(peer.clone()),
    });
    shared.add_sender_headers(request.metadata_mut(), peer.id);
    let mut client = PeerClient::new(channel.clone()).max_decoding_message_size(shared.message_bytes_max);
    match client.raft(request).await {
        Ok(response) => Ok((channel, response.into_inner(), direct)),
        Err(status) if is_rejection(&status) => Err(OpenError::Rejected(status)),
        Err(status) => Err(OpenError::Unreachable(status.message().to_owned())),
    }
}

/// Collects messages into a batch, which is empty if none arrive within [`BATCH_INTERVAL`].
pub(crate) async fn batch(messages: impl Future<Output = Vec<Bytes>>) -> RaftBatch {
    let messages = tokio::time::timeout(BATCH_INTERVAL, messages).await;
    let mut batch = RaftBatch {
        messages: messages.unwrap_or_default(),
        crc: 0,
    };
    batch.crc = checksum::of_batch(&batch);
    batch
}

/// Stream of batches from the outbox. A named type around the boxed stream, because inside a call to tonic the compiler
/// no longer knows that the box borrows nothing.
struct Batches(BoxStream<'static, RaftBatch>);

impl Batches {
    fn empty() -> Self {
        Self(
            futures::stream::repeat(())
                .then(|()| batch(std::future::pending()))
                .boxed(),
        )
    }

    fn new(peer: Arc<PeerConnection>) -> Self {
        let next = |peer: Arc<PeerConnection>| async move {
            let batch = batch(peer.messages()).await;
            Some((batch, peer))
        };
        Self(futures::stream::unfold(peer, next).boxed())
    }
}

impl Stream for Batches {
    type Item = RaftBatch;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<RaftBatch>> {
        self.0.as_mut().poll_next(context)
    }
}

fn is_rejection(status: &Status) -> bool {
    matches!(
        status.code(),
        tonic::Code::FailedPrecondition | tonic::Code::InvalidArgument
    )
}

fn on_rejection(peer: &PeerConnection, shared: &Shared, url: &str, status: &Status) -> StreamEnd {
    if status.message() == REMOVED {
        shared.on_removed();
    } else if status.message() == CLUSTER_MISMATCH {
        // Bitnami's start script looks for this field of etcd.
        let error = "cluster ID mismatch";
        tracing::warn!(peer = %peer.id, url, cluster = %shared.identity.cluster, error, "{CLUSTER_MISMATCH}");
    } else {
        tracing::warn!(peer = %peer.id, url, reason = status.message(), "peer rejected this member");
    }
    StreamEnd::Rejected
}

/// Opens a new connection to a peer URL.
pub(crate) async fn connect(
    connector: &Arc<dyn Connector>,
    url: &str,
    timeout: Duration,
) -> Result<Channel, Error> {
    let unreachable = |reason: String| Error::Unreachable {
        peer: url.to_owned(),
        reason,
    };
    let target = Url::parse(url).map_err(|error| unreachable(error.to_string()))?;
    let connector = connector.clone();
    let dial = tower::service_fn(move |_: http::Uri| {
        let connecting = connector.connect(target.clone());
        async { Ok::<_, std::io::Error>(TokioIo::new(connecting.await?)) }
    });
    // The connector knows the address and whether to use TLS. HTTP needs only a placeholder.
    Endpoint::from_static("http://peer")
        .connect_timeout(timeout)
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .http2_keep_alive_interval(PROBE_INTERVAL)
        .keep_alive_timeout(PROBE_TIMEOUT)
        .keep_alive_while_idle(true)
        .connect_with_connector(dial)
        .await
        .map_err(|error| unreachable(chain(&error)))
}

/// Formats an error with its causes, because tonic's own text is only "transport error".
pub(crate) fn chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(error) = source {
        text.push_str(": ");
        text.push_str(&error.to_string());
        source = error.source();
    }
    text
}
