//! The task that connects to one member, reconnects whenever the connection is lost, and sends raft messages on it.

use super::direct::upgrade;
use super::peer::PeerConnection;
use super::{BATCH_TIMEOUT, batch, connect, direct};
use crate::BoxIo;
use crate::identity::{CLUSTER_MISMATCH, REMOVED};
use crate::metrics::ReceiveMetrics;
use crate::proof::Callee;
use crate::release::Release;
use crate::shared::Shared;
use api::quorate::peer::peer_client::PeerClient;
use api::quorate::peer::{ProbeRequest, RaftBatch};
use futures::stream::{BoxStream, Stream};
use futures::{FutureExt, StreamExt};
use model::MemberId;
use std::convert::Infallible;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

/// Interval between measurements of the round-trip time.
const ROUND_TRIP_INTERVAL: Duration = Duration::from_secs(5);
/// Bounds of the exponential backoff between attempts. Short, because an election may be waiting for this member.
const BACKOFF_MIN: Duration = Duration::from_millis(25);
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// A connection that lasted this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(1);
/// Members start one after the other, so the first attempts to connect fail without a fault.
const START_TIME: Duration = Duration::from_secs(10);
/// Pause after one of the two members rejected the other, which does not change within seconds.
const REJECTED_PAUSE: Duration = Duration::from_secs(5);
const NO_RESPONSE: &str = "timed out connecting to peer";
/// Members known only from their own announcement: more than a cluster has.
const SELF_ANNOUNCED_MAX: usize = 16;

/// Starts to connect to a member, or updates the URLs of a known one.
pub(crate) fn add(shared: &Arc<Shared>, id: MemberId, urls: Vec<String>, self_announced: bool) {
    if id == shared.identity.member || *shared.stopped.borrow() {
        return;
    }
    let mut peers = shared.peers.write();
    match peers.get(&id.0) {
        Some(peer) if self_announced => peer.retry_now(),
        Some(peer) => peer.update(urls),
        None if self_announced
            && peers.values().filter(|peer| peer.is_self_announced()).count() >= SELF_ANNOUNCED_MAX => {}
        None => {
            let peer = Arc::new(PeerConnection::new(
                id,
                urls,
                self_announced,
                shared.metrics.peer(id),
            ));
            let task = shared.runtime.spawn(run(peer.clone(), shared.clone()));
            *peer.task.lock() = Some(task.abort_handle());
            peers.insert(id.0, peer);
        }
    }
}

/// Called when a member has connected to this one. It may be unknown yet: a leader must receive responses even if
/// the entry that adds it is among those that it is about to send.
pub(crate) fn on_contact(shared: &Arc<Shared>, id: MemberId, urls: Vec<String>) {
    add(shared, id, urls, true);
}

async fn run(peer: Arc<PeerConnection>, shared: Arc<Shared>) {
    if shared.founded().now_or_never().is_none() {
        tokio::select! {
            () = shared.founded() => {}
            never = report_absence(&peer, &shared) => match never {},
        }
        // Requests for votes from that time would compete with each other.
        peer.bulk.outbox.clear();
    }
    let mut backoff = support::Backoff::new(BACKOFF_MIN, BACKOFF_MAX);
    let started_by = Instant::now() + START_TIME;
    for attempt in 0.. {
        let (url, version) = peer.target(attempt);
        let Some(url) = url else {
            peer.release.send_replace(Release::Accepted);
            peer.retry.notified().await;
            continue;
        };
        let end = run_stream(&peer, &shared, &url, version, started_by).await;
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
            peer.bulk.outbox.clear();
        }
        // Messages in flight are lost, even if there is another route for those that follow.
        if was_connected || !has_reverse_stream {
            shared.report_unreachable(peer.id);
        }
        if was_connected {
            tokio::spawn(crate::connection::liveness::check(peer.clone(), shared.clone()));
        }
        tokio::select! {
            () = tokio::time::sleep(pause) => {}
            () = peer.retry.notified() => {}
        }
    }
}

/// Logs why a member cannot be reached while this one waits for the bootstrap, and so opens no stream.
async fn report_absence(peer: &PeerConnection, shared: &Shared) -> Infallible {
    loop {
        tokio::time::sleep(START_TIME).await;
        let Some(url) = peer.target(0).0 else { continue };
        let request = crate::version_of(&*shared.connector, &url);
        match tokio::time::timeout(shared.connect_timeout, request).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => peer.log_unreachable(&url, &error.to_string(), false),
            Err(_) => peer.log_unreachable(&url, NO_RESPONSE, false),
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

/// Until `started_by`, a failure to connect is logged below the level of a warning.
async fn run_stream(
    peer: &Arc<PeerConnection>,
    shared: &Shared,
    url: &str,
    version: u64,
    started_by: Instant,
) -> StreamEnd {
    let introduce = || tokio::time::timeout(shared.connect_timeout, introduce(peer, shared, url));
    // Also without a connection: the stream that the peer has opened waits for the result.
    let (introduced, ()) = tokio::join!(introduce(), check_release(peer, shared, url));
    let was_refused = matches!(introduced, Ok(Err(crate::Error::Unexpected { .. })));
    let opened = match introduced {
        _ if peer.outdated().is_some() => return StreamEnd::Rejected,
        // A process without data refuses the introduction, but must hear from this member.
        Ok(Ok(()) | Err(crate::Error::Unexpected { .. })) => {
            tokio::time::timeout(shared.connect_timeout, open(peer, shared, url)).await
        }
        Ok(Err(error)) => Ok(Err(OpenError::Unreachable(error.to_string()))),
        Err(elapsed) => Err(elapsed),
    };
    // The peer has finished its start in between. A connection without a proof would end when its port closes.
    if was_refused && matches!(opened, Ok(Ok(_))) && matches!(introduce().await, Ok(Ok(()))) {
        return StreamEnd::Unreachable;
    }
    let (channel, mut response, direct) = match opened {
        Ok(Ok(opened)) => opened,
        Ok(Err(OpenError::Rejected(status))) => return on_rejection(peer, shared, url, &status),
        Ok(Err(OpenError::Unreachable(reason))) => {
            peer.log_unreachable(url, &reason, Instant::now() < started_by);
            return StreamEnd::Unreachable;
        }
        Err(_) => {
            peer.log_unreachable(url, NO_RESPONSE, Instant::now() < started_by);
            return StreamEnd::Unreachable;
        }
    };
    tracing::info!(peer = %peer.id, url, direct = direct.bulk.is_some(), "peer became active");
    // Bitnami's start script waits for this text of etcd.
    tracing::info!("remote-peer-id" = %peer.id, "established TCP streaming connection with remote peer");
    let since = Instant::now();
    // These were queued for the previous connection.
    peer.urgent.outbox.clear();
    peer.connected(channel.clone(), since);
    shared.connections.send_replace(());
    let mut probing = pin!(probe(peer, shared, url, channel));
    let mut bulk = pin!(async {
        let socket = upgrade::retry(direct.bulk, shared, peer.id, url).await;
        drop(direct.fallback);
        direct::send::run(peer, &peer.bulk, socket).await
    });
    let mut urgent = pin!(async {
        let socket = upgrade::retry(direct.urgent, shared, peer.id, url).await;
        direct::send::run(peer, &peer.urgent, socket).await
    });
    let received = shared.metrics.source(peer.id);
    let mut last_received = since;
    let end = loop {
        tokio::select! {
            error = &mut bulk => break Some(Status::unavailable(error.to_string())),
            error = &mut urgent => break Some(Status::unavailable(error.to_string())),
            never = &mut probing => match never {},
            response = tokio::time::timeout_at(last_received + BATCH_TIMEOUT, response.message()) => match response {
                Ok(Ok(Some(batch))) => {
                    last_received = Instant::now();
                    peer.heard(last_received);
                    if let Err(status) = receive_reverse(shared, peer.id, &received, batch) {
                        break Some(status);
                    }
                }
                Ok(Ok(None)) => break None,
                Ok(Err(status)) => break Some(status),
                Err(_) => break Some(Status::deadline_exceeded("timed out waiting for raft messages")),
            },
            () = peer.bulk.outbox.overflowed() => shared.report_unreachable(peer.id),
            () = peer.retry.notified() => {
                if peer.urls_version() != version {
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
            let stable = since.elapsed() >= STABLE_AFTER;
            // A member that is starting accepts the connection, and ends the stream at once.
            match stable || since >= started_by {
                true => tracing::warn!(peer = %peer.id, url, reason, "peer became inactive"),
                false => tracing::info!(peer = %peer.id, url, reason, "peer became inactive"),
            }
            StreamEnd::Lost { stable }
        }
    }
}

/// Steps a batch from the response stream into raft. Messages that raft rejects are dropped, as on any route: raft resends
/// what matters. Returns an error if the connection must be reopened.
fn receive_reverse(
    shared: &Shared,
    from: MemberId,
    metrics: &ReceiveMetrics,
    batch: RaftBatch,
) -> Result<(), Status> {
    metrics.count(&batch);
    let result = shared.step(from, [batch]).inspect_err(|_| metrics.failures.inc());
    result.or_else(|status| match status.code() {
        Code::DataLoss => Err(status),
        _ => Ok(()),
    })
}

/// Measures the round-trip time to the member periodically.
async fn probe(peer: &PeerConnection, shared: &Shared, url: &str, channel: Channel) -> Infallible {
    let mut client = PeerClient::new(channel);
    loop {
        tokio::time::sleep(ROUND_TRIP_INTERVAL).await;
        let mut request = Request::new(ProbeRequest {});
        shared.add_sender_headers(request.metadata_mut(), peer.id);
        let sent = Instant::now();
        if let Ok(Ok(response)) = tokio::time::timeout(ROUND_TRIP_INTERVAL, client.probe(request)).await {
            peer.metrics.round_trip.observe(sent.elapsed().as_secs_f64());
            crate::connection::clock_drift::check(peer.id, response.metadata(), sent.elapsed());
        }
        if shared
            .authenticator
            .as_ref()
            .is_some_and(|it| it.awaits_endorsement(peer.id))
        {
            // The stream reports every error that matters.
            let _ = introduce(peer, shared, url).await;
        }
    }
}

/// Exchanges keys with a member, so that the following requests have a proof.
async fn introduce(peer: &PeerConnection, shared: &Shared, url: &str) -> Result<(), crate::Error> {
    let Some(authenticator) = &shared.authenticator else {
        return Ok(());
    };
    let callee = match peer.is_self_announced() {
        true => Callee::Announced(peer.id),
        false => Callee::Listed(peer.id),
    };
    authenticator.introduce(url, callee).await.map(drop)
}

/// The direct streams that could be opened.
struct DirectSockets {
    bulk: Option<BoxIo>,
    urgent: Option<BoxIo>,
    /// Without `bulk`, the gRPC stream carries the messages until this is dropped.
    fallback: oneshot::Sender<()>,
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
) -> Result<(Channel, Streaming<RaftBatch>, DirectSockets), OpenError> {
    let direct = || upgrade::attempt(shared, peer.id, url, shared.connect_timeout / 2);
    let channel = connect(&shared.connector, url, shared.connect_timeout);
    let (channel, first, second) = tokio::join!(channel, direct(), direct());
    let (fallback, fallback_end) = oneshot::channel();
    let mut sockets = [first, second].into_iter().flatten();
    let direct = DirectSockets {
        bulk: sockets.next(),
        urgent: sockets.next(),
        fallback,
    };
    let channel = channel.map_err(|error| OpenError::Unreachable(error.to_string()))?;
    let mut request = Request::new(match direct.bulk {
        Some(_) => Batches::empty(),
        None => Batches::new(peer.clone(), fallback_end),
    });
    shared.add_sender_headers(request.metadata_mut(), peer.id);
    let mut client = PeerClient::new(channel.clone()).max_decoding_message_size(shared.message_bytes_max);
    match client.raft(request).await {
        Ok(response) => Ok((channel, response.into_inner(), direct)),
        Err(status) if is_rejection(&status) => Err(OpenError::Rejected(status)),
        Err(status) => Err(OpenError::Unreachable(status.message().to_owned())),
    }
}

/// Asks a peer for its release, and records the result.
async fn check_release(peer: &PeerConnection, shared: &Shared, url: &str) {
    let request = crate::http::call::<crate::Versions>(&*shared.connector, url, "/version", None);
    let outdated = match tokio::time::timeout(shared.connect_timeout / 2, request).await {
        Ok(Ok((cluster, versions))) if cluster == Some(shared.identity.cluster) => versions.outdated(),
        _ => None,
    };
    let release = outdated.clone().map_or(Release::Accepted, Release::Outdated);
    if peer.release.send_replace(release.clone()) != release
        && let Some(error) = outdated
    {
        tracing::error!(peer = %peer.id, url, %error, "refusing a peer that runs an outdated release");
    }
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

    fn new(peer: Arc<PeerConnection>, end: oneshot::Receiver<()>) -> Self {
        let next = |peer: Arc<PeerConnection>| async move {
            let batch = batch(peer.messages()).await;
            Some((batch, peer))
        };
        let messages = futures::stream::unfold(peer, next).take_until(end);
        Self(messages.chain(Self::empty()).boxed())
    }
}

impl Stream for Batches {
    type Item = RaftBatch;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<RaftBatch>> {
        self.0.as_mut().poll_next(context)
    }
}

fn is_rejection(status: &Status) -> bool {
    matches!(status.code(), Code::FailedPrecondition | Code::InvalidArgument)
}

fn on_rejection(peer: &PeerConnection, shared: &Shared, url: &str, status: &Status) -> StreamEnd {
    if status.message() == REMOVED {
        shared.removed.send_replace(true);
    } else if status.message() == CLUSTER_MISMATCH {
        // Bitnami's start script looks for this field of etcd.
        let error = "cluster ID mismatch";
        let advice = "one of the two was started or restored apart from the other; run `quorateutl member set-aside` on \
                      that one, and start it again";
        tracing::warn!(peer = %peer.id, url, cluster = %shared.identity.cluster, error, advice, "{CLUSTER_MISMATCH}");
    } else {
        tracing::warn!(peer = %peer.id, url, reason = status.message(), "peer rejected this member");
    }
    StreamEnd::Rejected
}
