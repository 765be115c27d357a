//! A running query. Every request for keys becomes one, and its host runs it slice by slice.

use super::budget::{Budget, Host, next_slice};
use super::reader::{Access, Reader};
use super::source::Source;
use crate::error::Result;
use model::KeyRange;
use model::pb::etcdserverpb::ResponseHeader;
use parking_lot::Mutex;
use prost::Message;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Time after which a stream gets a response without results, so that clients can show progress.
const RESPONSE_INTERVAL: Duration = Duration::from_secs(1);

/// A query with responses of type `R`. Its memory is charged to its [`Host`] until it is dropped.
pub struct Query<R> {
    work: Pin<Box<dyn Future<Output = Result<R>> + Send>>,
    run: Arc<Run<R>>,
    is_serializable: bool,
    has_responded: bool,
}

/// Result of a slice.
#[derive(Debug)]
pub enum Step<R> {
    /// The time of the slice is over.
    Paused,
    /// A response of a stream. It stays charged until the next slice.
    Response(R),
    /// The last response. No slice may follow.
    Done(R),
}

/// State that the code of a query shares with its [`Query`].
pub(crate) struct Run<R> {
    pub(crate) reader: Reader<'static>,
    /// The requested keys.
    pub(crate) range: KeyRange,
    output: Mutex<Output<R>>,
}

struct Output<R> {
    response: Option<R>,
    sent_at: Duration,
    is_restricted: bool,
}

impl<R: Message + 'static> Query<R> {
    pub(crate) fn new<F: Future<Output = Result<R>> + Send + 'static>(
        range: KeyRange,
        is_serializable: bool,
        host: Box<dyn Host>,
        work: impl FnOnce(Arc<Run<R>>) -> F,
    ) -> Query<R> {
        let output = Output {
            response: None,
            sent_at: host.now(),
            is_restricted: false,
        };
        let run = Arc::new(Run {
            reader: Reader::new(Budget::new(host)),
            range,
            output: Mutex::new(output),
        });
        Query {
            work: Box::pin(work(Arc::clone(&run))),
            run,
            is_serializable,
            has_responded: false,
        }
    }

    /// Returns the requested keys.
    pub fn range(&self) -> &KeyRange {
        &self.run.range
    }

    /// Returns whether the request accepts an outdated state.
    pub fn is_serializable(&self) -> bool {
        self.is_serializable
    }

    /// Runs for about `time`, on the sorted parts of the range that the caller may read now. The first slice reports an
    /// invalid request. No slice may follow an error.
    pub fn slice(&mut self, source: Arc<dyn Source>, keys: Vec<KeyRange>, time: Duration) -> Result<Step<R>> {
        let Run {
            reader,
            range,
            output,
        } = &*self.run;
        let budget = &reader.budget;
        if std::mem::take(&mut self.has_responded) {
            budget.release_response();
        }
        output.lock().is_restricted |= keys != std::slice::from_ref(range);
        reader.set_access(Some(Access { source, keys }));
        budget.begin_slice(time);
        let polled = self.work.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        reader.set_access(None);
        let step = match polled {
            Poll::Ready(last) => Step::Done(last?),
            Poll::Pending => output.lock().response.take().map_or(Step::Paused, Step::Response),
        };
        if let Step::Response(response) | Step::Done(response) = &step {
            budget.keep_response(response.encoded_len())?;
            self.has_responded = true;
        }
        budget.end_slice();
        Ok(step)
    }
}

impl<R> Run<R> {
    pub(crate) fn host(&self) -> &dyn Host {
        &*self.reader.budget.host
    }

    /// Returns the header for a response at a revision.
    pub(crate) fn header(&self, revision: i64) -> Option<ResponseHeader> {
        Some(ResponseHeader {
            revision,
            ..self.host().header()
        })
    }

    /// Returns whether keys were left out, because the caller may not read them.
    pub(crate) fn is_restricted(&self) -> bool {
        self.output.lock().is_restricted
    }

    /// Sends a response of a stream, if it has results or the client has waited long.
    pub(crate) async fn send(&self, response: R, has_results: bool) {
        let now = self.host().now();
        {
            let mut output = self.output.lock();
            if !has_results && now < output.sent_at + RESPONSE_INTERVAL {
                return;
            }
            (output.response, output.sent_at) = (Some(response), now);
        }
        next_slice().await;
    }
}

/// Returns the requested number of results within its limits.
pub(crate) fn limit(requested: i64, default: usize, max: usize) -> usize {
    match usize::try_from(requested) {
        Ok(0) | Err(_) => default,
        Ok(requested) => requested.min(max),
    }
}
