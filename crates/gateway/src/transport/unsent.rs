//! Charges the responses that no service has charged, such as errors and pages, until they have been sent.

use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES};
use bytes::Bytes;
use http::Response;
use http_body::{Body, Frame, SizeHint};
use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

/// Extension of a response whose body is charged already.
#[derive(Clone, Copy)]
pub(crate) struct Charged;

/// Returns the length of a complete body that is not charged yet. Streams charge their parts while they produce them.
pub(super) fn uncharged_len(response: &Response<impl Body>) -> Option<usize> {
    let len = response.body().size_hint().exact()? as usize;
    response.extensions().get::<Charged>().is_none().then_some(len)
}

/// Charges for parts of the output of an HTTP/2 connection. Headers have no flow control, so any number can be in it.
#[derive(Default)]
pub(super) struct UnsentHeaders {
    sent_bytes: u64,
    /// With the value of `sent_bytes` at which each ends.
    charges: VecDeque<(u64, Charge)>,
}

impl UnsentHeaders {
    /// Keeps a charge until the present output has been sent.
    pub(super) fn hold(&mut self, charge: Charge, output_len: usize) {
        self.charges
            .push_back((self.sent_bytes + output_len as u64, charge));
    }

    pub(super) fn note_sent(&mut self, bytes: usize) {
        self.sent_bytes += bytes as u64;
        while self
            .charges
            .front()
            .is_some_and(|(end, _)| *end <= self.sent_bytes)
        {
            self.charges.pop_front();
        }
    }
}

/// The body of an HTTP/1 response. A connection has only one at a time, so its charge need not fail.
pub(super) struct Http1Body<B> {
    body: Pin<Box<B>>,
    charge: Option<Arc<Charge>>,
}

impl<B: Body> Http1Body<B> {
    pub(super) fn charge(response: Response<B>, memory: &Arc<ConnectionMemory>) -> Response<Http1Body<B>> {
        let len = uncharged_len(&response).filter(|len| *len >= SMALL_BYTES);
        response.map(|body| Http1Body {
            body: Box::pin(body),
            charge: len.map(|len| memory.transfer(len)),
        })
    }
}

impl<B: Body<Data = Bytes>> Body for Http1Body<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let polled = self.body.as_mut().poll_frame(cx);
        polled.map_ok(|frame| match &self.charge {
            Some(charge) => frame.map_data(|data| Arc::clone(charge).attach(data)),
            None => frame,
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
#[test]
fn headers_are_charged_until_their_last_byte_is_sent() {
    let memory = admission::memory::MemoryAccount::new(1 << 20).connect(None);
    let mut unsent = UnsentHeaders::default();
    unsent.hold(memory.charge(1000).unwrap(), 1500);
    unsent.note_sent(1000);
    unsent.hold(memory.charge(300).unwrap(), 800);
    let used = [499, 1, 299, 1].map(|bytes| {
        unsent.note_sent(bytes);
        memory.used()
    });
    assert_eq!(used, [1300, 300, 300, 0]);
}
