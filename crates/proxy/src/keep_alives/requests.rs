//! The requests of a client's keep-alive stream, which outlive the streams to members.

use super::BATCH_MAX;
use super::unanswered::Unanswered;
use crate::call::messages;
use crate::watches::SmallBuffers;
use bytes::{Bytes, BytesMut};
use futures::StreamExt;
use http_body::Frame;
use http_body_util::StreamBody;
use model::pb::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use parking_lot::Mutex;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};
use tokio::sync::Notify;
use tonic::body::Body;
use tonic::codec::Codec;
use tonic::{Status, Streaming};

/// Passes the renewals of a client to one member at a time, and remembers them until they are answered.
pub(crate) struct Requests(Arc<Shared>);

struct Shared {
    state: Mutex<State>,
    sent: Notify,
}

struct State {
    /// `None` when the client has closed its side.
    client: Option<Streaming<LeaseKeepAliveRequest>>,
    /// Why the client's stream must end, once the member has answered what it has received.
    failure: Option<Status>,
    unanswered: Unanswered,
    /// Number of the body that receives the requests. Earlier ones end.
    current: u64,
    /// Task of that body.
    waker: Option<Waker>,
}

impl Requests {
    pub(crate) fn new(body: Body) -> Requests {
        let decoder = SmallBuffers::<LeaseKeepAliveResponse, LeaseKeepAliveRequest>::default().decoder();
        let state = State {
            // The transport limits the size.
            client: Some(Streaming::new_request(decoder, body, None, Some(usize::MAX))),
            failure: None,
            unanswered: Unanswered::default(),
            current: 0,
            waker: None,
        };
        Requests(Arc::new(Shared {
            state: Mutex::new(state),
            sent: Notify::new(),
        }))
    }

    /// Returns the body of a new stream to a member, and ends the last one. It begins with the unanswered renewals.
    pub(crate) fn restart(&self) -> Body {
        let mut state = self.0.state.lock();
        state.end_body();
        let repeated = state.unanswered.all().unwrap_or_else(|| {
            // Clients open their stream again after this code, and renew all their leases.
            state.fail(Status::unavailable(
                "the proxy has lost its member during a burst of renewals",
            ));
            Vec::new()
        });
        state.unanswered = Unanswered::default();
        repeated.iter().for_each(|lease| state.unanswered.sent(*lease));
        let (shared, number) = (Arc::downgrade(&self.0), state.current);
        let later = futures::stream::poll_fn(move |cx| poll_requests(&shared, number, cx));
        let batches = futures::stream::iter(Some(repeated).filter(|leases| !leases.is_empty())).chain(later);
        Body::new(StreamBody::new(
            batches.map(|leases| Ok::<_, Status>(Frame::data(encode(&leases)))),
        ))
    }

    pub(crate) fn answered(&self, lease: i64) {
        self.0.state.lock().unanswered.answered(lease);
    }

    /// Waits until the member owes a response, or the end of the stream.
    pub(crate) async fn outstanding(&self) {
        while self.0.state.lock().is_idle() {
            self.0.sent.notified().await;
        }
    }

    /// Returns the status for the client after the member has ended its stream without an error.
    pub(crate) fn end(&self) -> Status {
        let failure = self.0.state.lock().failure.take();
        failure.unwrap_or_else(|| Status::ok(""))
    }
}

impl Drop for Requests {
    fn drop(&mut self) {
        self.0.state.lock().end_body();
    }
}

impl State {
    fn is_idle(&self) -> bool {
        self.unanswered.is_empty() && self.client.is_some()
    }

    fn end_body(&mut self) {
        self.current += 1;
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }

    fn fail(&mut self, status: Status) {
        self.client = None;
        self.failure = Some(status);
    }
}

/// Returns the leases of the requests that have arrived, as long as body `number` is the current one.
fn poll_requests(shared: &Weak<Shared>, number: u64, cx: &mut Context<'_>) -> Poll<Option<Vec<i64>>> {
    let Some(shared) = shared.upgrade() else {
        return Poll::Ready(None);
    };
    let mut state = shared.state.lock();
    if state.current != number {
        return Poll::Ready(None);
    }
    let mut leases = Vec::new();
    while leases.len() < BATCH_MAX
        && let Some(client) = &mut state.client
        && let Poll::Ready(request) = client.poll_next_unpin(cx)
    {
        match request {
            Some(Ok(request)) => {
                state.unanswered.sent(request.id);
                leases.push(request.id);
            }
            Some(Err(status)) => state.fail(status),
            None => state.client = None,
        }
    }
    if !state.is_idle() {
        shared.sent.notify_one();
    }
    if !leases.is_empty() {
        Poll::Ready(Some(leases))
    } else if state.client.is_none() {
        Poll::Ready(None)
    } else {
        state.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

fn encode(leases: &[i64]) -> Bytes {
    let mut batch = BytesMut::new();
    for id in leases.iter().copied() {
        batch.extend_from_slice(&messages::encode(&LeaseKeepAliveRequest { id }));
    }
    batch.freeze()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::channel::mpsc;
    use http_body_util::BodyExt;

    /// Returns the data that is ready; `None` at the end of the body.
    fn ready(body: &mut Body) -> Option<Bytes> {
        let frame = body.frame().now_or_never().expect("the body does not wait");
        frame.map(|frame| frame.unwrap().into_data().unwrap())
    }

    /// Fault: pyetcd, which uses a stream for each renewal, waits for its end at a member that hangs.
    #[test]
    fn a_member_owes_the_end_of_a_closed_stream() {
        let requests = Requests::new(Body::empty());
        let mut outstanding = Box::pin(requests.outstanding());
        assert!(outstanding.as_mut().now_or_never().is_none());
        assert_eq!(ready(&mut requests.restart()), None);
        assert!(outstanding.now_or_never().is_some());
    }

    /// Fault: renewals still go to the member that hangs, or the next one misses those that were sent there.
    #[test]
    fn a_new_body_takes_over_from_the_last_one() {
        let (client, frames) = mpsc::unbounded::<Result<Frame<Bytes>, Status>>();
        let send = |leases: &[i64]| client.unbounded_send(Ok(Frame::data(encode(leases)))).unwrap();
        let requests = Requests::new(Body::new(StreamBody::new(frames)));
        let mut first = requests.restart();
        assert!(requests.outstanding().now_or_never().is_none());
        send(&[1, 2]);
        assert_eq!(ready(&mut first), Some(encode(&[1, 2])));
        requests.answered(1);
        assert!(requests.outstanding().now_or_never().is_some());

        let mut second = requests.restart();
        send(&[3]);
        assert_eq!(ready(&mut first), None);
        assert_eq!(ready(&mut second), Some(encode(&[2])));
        assert_eq!(ready(&mut second), Some(encode(&[3])));

        // A burst that is too large to repeat ends the stream, with an error after which clients open a new one.
        send(&[4; 2000]);
        while second.frame().now_or_never().is_some() {}
        assert_eq!(ready(&mut requests.restart()), None);
        assert_eq!(requests.end().code(), tonic::Code::Unavailable);
    }
}
