//! Encodes the responses of a watch stream. tonic would copy every event into a buffer per watcher. Here, events
//! encoded once for many watchers are sent without a copy.

use crate::messages::responses::Responses;
use bytes::{BufMut, Bytes, BytesMut};
use http::HeaderMap;
use http_body::Frame;
use prost::Message;
use std::task::{Context, Poll};
use tonic::{Code, Status};
use watch::EncodedEvents;

/// Length of a message's gRPC header: compression flag and length.
const HEADER: usize = 5;
/// Shared events up to this size are copied next to the rest of the message: sending them separately costs more.
const COPIED_MAX: usize = 4 << 10;
/// Responses that are ready are batched into one frame up to this size.
const BATCH_BYTES: usize = 32 << 10;

/// Body of a watch stream, which ends only when one side ends it.
pub(crate) struct LongLivedBody {
    source: Responses<watch::Response>,
    batch: BytesMut,
    /// Shared events of the last message in `batch`, which are sent after it.
    shared: Bytes,
    /// Final status, sent after everything before it.
    end: Option<Status>,
    done: bool,
}

impl LongLivedBody {
    pub fn new(source: Responses<watch::Response>) -> LongLivedBody {
        LongLivedBody {
            source,
            batch: BytesMut::new(),
            shared: Bytes::new(),
            end: None,
            done: false,
        }
    }

    pub fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Frame<Bytes>>> {
        if self.done {
            return Poll::Ready(None);
        }
        if !self.shared.is_empty() {
            return Poll::Ready(Some(Frame::data(std::mem::take(&mut self.shared))));
        }
        while self.end.is_none() && self.shared.is_empty() && self.batch.len() < BATCH_BYTES {
            match self.source.as_mut().poll_next(cx) {
                Poll::Ready(Some(Ok(response))) => self.push(response),
                Poll::Ready(Some(Err(status))) => self.end = Some(status),
                Poll::Ready(None) => self.end = Some(Status::new(Code::Ok, "")),
                Poll::Pending if self.batch.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        if !self.batch.is_empty() {
            return Poll::Ready(Some(Frame::data(self.batch.split().freeze())));
        }
        self.done = true;
        let mut trailers = HeaderMap::new();
        if let Some(status) = &self.end {
            // Fails only if the message is not a valid header value. All messages used here are valid.
            let _ = status.add_header(&mut trailers);
        }
        Poll::Ready(Some(Frame::trailers(trailers)))
    }

    /// Returns whether the trailers have been sent.
    pub fn is_done(&self) -> bool {
        self.done
    }

    fn push(&mut self, response: watch::Response) {
        let watch::Response { message, encoded } = response;
        let shared = encoded.map(EncodedEvents::into_bytes).unwrap_or_default();
        let own_len = message.encoded_len();
        let Ok(len) = u32::try_from(own_len + shared.len()) else {
            let text = "grpc: trying to send message larger than max";
            self.end = Some(Status::new(Code::ResourceExhausted, text));
            return;
        };
        let is_short = shared.len() <= COPIED_MAX;
        let room = HEADER + own_len + if is_short { shared.len() } else { 0 };
        self.batch.reserve(room);
        self.batch.put_u8(0);
        self.batch.put_u32(len);
        message.encode_raw(&mut self.batch);
        if is_short {
            self.batch.put_slice(&shared);
        } else {
            self.shared = shared;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::transport::body::grpc_frames::GrpcFrameParser;
    use futures::stream;
    use model::pb::etcdserverpb::WatchResponse;
    use std::task::Waker;

    /// Returns a response with events of `bytes` bytes, either shared or its own.
    fn response(watch_id: i64, bytes: usize, is_shared: bool) -> watch::Response {
        let event = Bytes::from(vec![7; bytes]);
        let message = WatchResponse {
            watch_id,
            events: if is_shared {
                Vec::new()
            } else {
                vec![event.clone()]
            },
            ..Default::default()
        };
        watch::Response {
            message,
            encoded: is_shared.then(|| EncodedEvents::new(&[event])),
        }
    }

    fn body(responses: Vec<Result<watch::Response, Status>>) -> LongLivedBody {
        LongLivedBody::new(Box::pin(stream::iter(responses)))
    }

    /// Reads the body to its end. Returns its data frames and trailers.
    fn read(mut body: LongLivedBody) -> (Vec<Bytes>, HeaderMap) {
        let mut data = Vec::new();
        let mut cx = Context::from_waker(Waker::noop());
        loop {
            match body.poll_frame(&mut cx) {
                Poll::Ready(Some(frame)) => match frame.into_data() {
                    Ok(bytes) => data.push(bytes),
                    Err(frame) => {
                        assert!(body.is_done());
                        assert!(matches!(body.poll_frame(&mut cx), Poll::Ready(None)));
                        return (data, frame.into_trailers().expect("data or trailers"));
                    }
                },
                other => panic!("{other:?} of a stream that has ended"),
            }
        }
    }

    #[test]
    fn shared_and_own_events_arrive_in_order() {
        for len in [0, 1, COPIED_MAX - 10, COPIED_MAX + 1, 3 * BATCH_BYTES] {
            let sent: Vec<_> = (0..5).map(|id| response(id, len, id % 2 == 0)).collect();
            let (data, trailers) = read(body(sent.iter().cloned().map(Ok).collect()));
            assert_eq!(trailers["grpc-status"], "0");
            let mut rest = data.concat();
            for response in sent {
                let (header, body) = rest.split_at(HEADER);
                let length = u32::from_be_bytes(header[1..].try_into().expect("four bytes"));
                let (body, after) = body.split_at(length as usize);
                assert_eq!(WatchResponse::decode(body), Ok(response.into_message()));
                rest = after.to_vec();
            }
            assert!(rest.is_empty());
        }
    }

    /// Copying large shared events would use the memory that sharing them saves.
    #[test]
    fn large_shared_events_are_sent_without_a_copy() {
        let large = response(1, COPIED_MAX + 1, true);
        let (data, _) = read(body(vec![Ok(response(0, 10, true)), Ok(large.clone())]));
        assert_eq!(data.len(), 2);
        let encoded = large.encoded.expect("it is shared");
        assert_eq!(data[1].as_ptr(), encoded.bytes().as_ptr());
        // The header of the second message was sent with the first: the stream must not be terminated here.
        let mut frames = GrpcFrameParser::default();
        frames.feed(&data[0], usize::MAX).expect("there is no limit");
        assert_ne!(frames.partial_len(), 0);
    }

    #[test]
    fn an_error_is_sent_after_the_responses_before_it() {
        let (data, trailers) = read(body(vec![
            Ok(response(0, 10, false)),
            Err(Status::unavailable("gone")),
            Ok(response(1, 10, false)),
        ]));
        assert_eq!(data.len(), 1);
        assert_eq!(trailers["grpc-status"], "14");
        assert_eq!(trailers["grpc-message"], "gone");
    }
}
