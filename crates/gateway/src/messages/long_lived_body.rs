//! Encodes the responses of a watch stream. tonic would copy every event into a buffer per watcher. Here, events
//! encoded once for many watchers are sent without a copy.

use crate::messages::responses::Responses;
use admission::memory::ConnectionMemory;
use bytes::{BufMut, Bytes, BytesMut};
use http::HeaderMap;
use http_body::Frame;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tonic::{Code, Status};
use watch::EncodedEvents;

/// Length of a message's gRPC header: compression flag and length.
const HEADER: usize = 5;
/// Field number of `events` in `WatchResponse`.
const EVENTS: u32 = 11;
/// Shared events up to this size are copied next to the rest of the message: sending them separately costs more.
const COPIED_MAX: usize = 4 << 10;
/// Responses that are ready are batched into one frame up to this size.
const BATCH_BYTES: usize = 32 << 10;

/// A response on its way to the client.
pub(crate) enum Outgoing {
    Whole(watch::Response),
    /// Encoded and charged pieces of one or more messages.
    Pieces(Responses<Bytes>),
}

/// Body of a watch stream, which ends only when one side ends it.
pub(crate) struct LongLivedBody {
    source: Responses<Outgoing>,
    memory: Arc<ConnectionMemory>,
    frames: VecDeque<Bytes>,
    /// Follows `frames`.
    pieces: Option<Responses<Bytes>>,
    /// Final status, sent after everything before it.
    end: Option<Status>,
    done: bool,
}

impl LongLivedBody {
    pub(crate) fn new(source: Responses<Outgoing>, memory: Arc<ConnectionMemory>) -> LongLivedBody {
        LongLivedBody {
            source,
            memory,
            frames: VecDeque::new(),
            pieces: None,
            end: None,
            done: false,
        }
    }

    pub(crate) fn poll_frame(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        while !self.done {
            if let Some(data) = self.frames.pop_front() {
                return Poll::Ready(Some(Ok(Frame::data(data))));
            } else if let Some(pieces) = &mut self.pieces {
                match ready!(pieces.as_mut().poll_next(cx)) {
                    Some(piece) => return Poll::Ready(Some(piece.map(Frame::data))),
                    None => self.pieces = None,
                }
            } else if let Some(status) = &self.end {
                self.done = true;
                let mut trailers = HeaderMap::new();
                // Fails only if the message is not a valid header value. All messages used here are valid.
                let _ = status.add_header(&mut trailers);
                return Poll::Ready(Some(Ok(Frame::trailers(trailers))));
            } else {
                ready!(self.poll_batch(cx));
            }
        }
        Poll::Ready(None)
    }

    /// Returns whether the trailers have been sent.
    pub(crate) fn is_done(&self) -> bool {
        self.done
    }

    /// Encodes the responses that are ready, and takes over their charge from the hub.
    fn poll_batch(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        // The hub no longer charges the remaining fragments of a response.
        let (mut batch, mut has_fragments) = (BytesMut::new(), false);
        while self.end.is_none()
            && self.pieces.is_none()
            && (has_fragments || self.frames.is_empty() && batch.len() < BATCH_BYTES)
        {
            match self.source.as_mut().poll_next(cx) {
                Poll::Ready(Some(Ok(Outgoing::Whole(response)))) => {
                    has_fragments = response.message.fragment;
                    self.end = self.push(response, &mut batch).err();
                }
                Poll::Ready(Some(Ok(Outgoing::Pieces(pieces)))) => self.pieces = Some(pieces),
                Poll::Ready(Some(Err(status))) => self.end = Some(status),
                Poll::Ready(None) => self.end = Some(Status::new(Code::Ok, "")),
                Poll::Pending if batch.is_empty() && self.frames.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        self.frames.extend((!batch.is_empty()).then(|| batch.freeze()));
        self.memory.transfer_chunks(&mut self.frames);
        Poll::Ready(())
    }

    fn push(&mut self, response: watch::Response, batch: &mut BytesMut) -> Result<(), Status> {
        let watch::Response { mut message, encoded } = response;
        let mut shared = encoded.map(EncodedEvents::into_bytes).unwrap_or_default();
        let len = message.encoded_len() + shared.len();
        let large_event = message
            .events
            .pop_if(|last| last.len() >= BATCH_BYTES && shared.is_empty());
        let uncopied = large_event.as_ref().unwrap_or(&shared).len();
        batch.reserve(HEADER + len - if uncopied > COPIED_MAX { uncopied } else { 0 });
        put_header(batch, len)?;
        message.encode_raw(batch);
        if let Some(event) = large_event {
            encode_key(EVENTS, WireType::LengthDelimited, batch);
            encode_varint(event.len() as u64, batch);
            shared = event;
        }
        match shared.len() {
            ..=COPIED_MAX => batch.put_slice(&shared),
            _ => self.frames.extend([std::mem::take(batch).freeze(), shared]),
        }
        Ok(())
    }
}

/// Appends the gRPC header of a message of `len` bytes.
pub(crate) fn put_header(out: &mut BytesMut, len: usize) -> Result<(), Status> {
    let len = u32::try_from(len)
        .map_err(|_| Status::resource_exhausted("grpc: trying to send message larger than max"))?;
    out.put_u8(0);
    out.put_u32(len);
    Ok(())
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
        let responses = responses
            .into_iter()
            .map(|response| response.map(Outgoing::Whole));
        LongLivedBody::new(
            Box::pin(stream::iter(responses)),
            admission::memory::MemoryAccount::new(1 << 30).connect(None),
        )
    }

    /// Reads the body to its end. Returns its data frames and trailers.
    fn read(mut body: LongLivedBody) -> (Vec<Bytes>, HeaderMap) {
        let mut data = Vec::new();
        let mut cx = Context::from_waker(Waker::noop());
        loop {
            match body.poll_frame(&mut cx) {
                Poll::Ready(Some(frame)) => match frame.unwrap().into_data() {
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
