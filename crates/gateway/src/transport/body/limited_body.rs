//! Limits on the size, time and memory of the request messages of a call.

use super::client_body::MESSAGE_TIMEOUT;
use super::grpc_frames::{FrameStats, GrpcFrameParser};
use super::gzip::Decompressor;
use crate::transport::refusal::malformed;
use admission::memory::{Charge, ConnectionMemory, SMALL_BYTES, UNREAD_BYTES};
use api::methods::Kind;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::HeaderMap;
use http_body::{Body, Frame, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::time::Sleep;
use tonic::Status;

type Waiting = BoxFuture<'static, Result<(Charge, Frame<Bytes>), Status>>;

/// A charge that never ends makes a connection look stalled, so the buffer for shorter messages of a stream has none.
const KEPT_BYTES_FREE: usize = 16 << 10;

/// The request messages of a call. Charges and decompresses them, and rejects messages that are too large or too slow.
pub(crate) struct LimitedBody<B> {
    source: B,
    kind: Kind,
    bytes_max: usize,
    frames: GrpcFrameParser,
    memory: Arc<ConnectionMemory>,
    /// Charge for a message that does not arrive in one piece.
    charge: Option<Charge>,
    /// Received bytes that are not handled yet.
    received: usize,
    /// Whether the handler has taken data and not asked for more: the client may send on meanwhile.
    is_unread: bool,
    /// Set while a message has been received in part.
    deadline: Option<Pin<Box<Sleep>>>,
    decompressor: Option<Box<Decompressor>>,
    /// Length of the longest message of the decompressor, or of a large one in a stream. It stays charged: the handler of
    /// a stream keeps its buffer.
    longest: usize,
    /// Data of a stream that has not been passed on.
    rest: Option<Bytes>,
    /// Memory of the decompressor while it pauses.
    paused: usize,
    /// Set while the request waits for memory. Yields the frame that did not fit.
    waiting: Option<Waiting>,
    /// Bytes that were charged after such a wait, before they had all arrived.
    prepaid: usize,
}

impl<B: Body<Data = Bytes, Error = Status> + Unpin> LimitedBody<B> {
    /// Wraps the body of a call whose messages can have `bytes_max` bytes each. Takes their encoding from `headers`.
    pub(crate) fn new(
        source: B,
        headers: &mut HeaderMap,
        kind: Kind,
        bytes_max: usize,
        memory: Arc<ConnectionMemory>,
    ) -> LimitedBody<B> {
        LimitedBody {
            source,
            kind,
            bytes_max,
            frames: GrpcFrameParser::default(),
            memory,
            charge: None,
            received: 0,
            is_unread: false,
            deadline: None,
            decompressor: Decompressor::take(headers),
            longest: 0,
            rest: None,
            paused: 0,
            waiting: None,
            prepaid: 0,
        }
    }

    /// Returns the body that this one wraps.
    pub(crate) fn source(&self) -> &B {
        &self.source
    }

    /// Returns the decompressor, if the messages can be compressed.
    pub(crate) fn decompressor(&mut self) -> Option<&mut Decompressor> {
        self.decompressor.as_deref_mut()
    }

    /// Returns the charge for the request, to be held until it has been handled.
    pub(crate) fn take_charge(&mut self) -> Option<Charge> {
        self.charge.take().inspect(Charge::note_complete)
    }

    /// Returns the account of the connection that the request came from.
    pub(crate) fn memory(&self) -> &Arc<ConnectionMemory> {
        &self.memory
    }

    /// Returns the next frame. Passes the messages that begin in it to `count`.
    pub(crate) fn poll_counted(
        &mut self,
        cx: &mut Context<'_>,
        count: impl FnOnce(FrameStats),
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let Some(mut decompressor) = self.decompressor.take() else {
            return self.poll_source(cx, count);
        };
        let polled = self.poll_decompressed(cx, &mut decompressor);
        self.decompressor = Some(decompressor);
        Poll::Ready(ready!(polled).transpose().map(|message| {
            let message = message?;
            // Has no error: the decompressor has checked the length.
            count(
                GrpcFrameParser::default()
                    .feed(&message, usize::MAX)
                    .unwrap_or_default(),
            );
            Ok(Frame::data(message))
        }))
    }

    /// Returns the next whole message.
    fn poll_decompressed(
        &mut self,
        cx: &mut Context<'_>,
        decompressor: &mut Decompressor,
    ) -> Poll<Result<Option<Bytes>, Status>> {
        loop {
            self.paused = 0;
            let polled = decompressor.poll_next(cx, self.bytes_max, |len| {
                self.longest = self.longest.max(len);
                self.charge_received(0)
            })?;
            let Poll::Ready(message) = polled else {
                self.paused = decompressor.buffered();
                self.charge_received(0)?;
                return Poll::Pending;
            };
            if message.is_some() {
                return Poll::Ready(Ok(message));
            }
            match ready!(self.poll_source(cx, |_| {})).transpose()? {
                Some(frame) => decompressor.push(frame.data_ref().map_or(&[], |data| data)),
                None if decompressor.buffered() == 0 => return Poll::Ready(Ok(None)),
                None => return Poll::Ready(Err(Status::internal("unexpected EOF"))),
            }
        }
    }

    fn poll_source(
        &mut self,
        cx: &mut Context<'_>,
        count: impl FnOnce(FrameStats),
    ) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if self.waiting.is_some() {
            return self.poll_memory(cx).map(Some);
        }
        let polled = match self.kind {
            Kind::BidiStream => self.poll_slice(cx),
            _ => Pin::new(&mut self.source).poll_frame(cx),
        };
        if polled.is_pending() {
            self.is_unread = false;
            // Has no error: the charge can only become smaller.
            let _ = self.charge_received(0);
        }
        if polled.is_pending() && self.is_overdue(cx) {
            let text = format!("grpc: message not complete after {MESSAGE_TIMEOUT:?}");
            return Poll::Ready(Some(Err(Status::deadline_exceeded(text))));
        }
        let frame = match ready!(polled) {
            Some(Ok(frame)) => frame,
            end => return Poll::Ready(end),
        };
        let Some(data) = frame.data_ref() else {
            return Poll::Ready(Some(Ok(frame)));
        };
        self.is_unread = true;
        match self.frames.feed(data, self.bytes_max) {
            Ok(stats) => count(stats),
            Err(error) => {
                let status = malformed(Status::resource_exhausted(error.to_string()));
                return Poll::Ready(Some(Err(status)));
            }
        }
        match self.charge_received(data.len()) {
            Err(_) if self.can_wait() => {
                self.prepaid = self.received + self.frames.missing_len();
                let wait = Arc::clone(&self.memory).charge_upload(self.charge.take(), self.prepaid);
                self.waiting = Some(Box::pin(async { Ok((wait.await?, frame)) }));
                self.poll_memory(cx).map(Some)
            }
            charged => Poll::Ready(Some(charged.map(|()| frame))),
        }
    }

    /// Returns the next frame of a stream, in slices. A burst of small messages would make the handler's buffer grow.
    fn poll_slice(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut data = match self.rest.take() {
            Some(rest) => rest,
            None => match ready!(Pin::new(&mut self.source).poll_frame(cx))
                .transpose()?
                .map(Frame::into_data)
            {
                Some(Ok(data)) => data,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            },
        };
        self.rest = (data.len() > SMALL_BYTES).then(|| data.split_off(SMALL_BYTES));
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    /// Returns the bytes that a stream is charged for besides `longest`, and updates that.
    fn unhandled_len(&mut self) -> usize {
        let mut partial = self.frames.partial_len();
        if partial >= KEPT_BYTES_FREE {
            self.longest = self.longest.max(partial + SMALL_BYTES);
            partial = 0;
        }
        partial + if self.is_unread { UNREAD_BYTES } else { 0 }
    }

    /// Returns whether the size of the request is known, so that it can wait for that much memory.
    fn can_wait(&self) -> bool {
        self.kind != Kind::BidiStream
    }

    fn poll_memory(&mut self, cx: &mut Context<'_>) -> Poll<Result<Frame<Bytes>, Status>> {
        let waiting = self.waiting.as_mut().expect("the request waits");
        let result = ready!(waiting.as_mut().poll(cx));
        self.waiting = None;
        let (charge, frame) = result?;
        self.charge = Some(charge);
        Poll::Ready(Ok(frame))
    }

    /// Charges what has been received and not handled yet. The part of a message that a stream has handled is gone; the
    /// only message of other calls stays until [`take_charge`](Self::take_charge).
    fn charge_received(&mut self, len: usize) -> Result<(), Status> {
        let bytes = match self.kind {
            Kind::BidiStream => self.unhandled_len(),
            _ => self.received + len,
        };
        let has_progressed = bytes / UNREAD_BYTES > self.received / UNREAD_BYTES;
        self.received = bytes;
        let bytes = bytes.max(self.paused) + self.longest;
        match &self.charge {
            Some(charge) if bytes < self.prepaid => {
                if has_progressed {
                    charge.note_progress();
                }
                Ok(())
            }
            // An open charge counts as a lack of progress, whatever its size.
            Some(_) if bytes < SMALL_BYTES => {
                self.charge = None;
                Ok(())
            }
            Some(charge) => charge.resize(bytes),
            None if self.kind == Kind::BidiStream && bytes == UNREAD_BYTES && self.is_unread => {
                self.charge = Some(self.memory.charge_window()?);
                Ok(())
            }
            None if bytes >= SMALL_BYTES => {
                self.charge = Some(self.memory.charge(bytes)?);
                Ok(())
            }
            None => Ok(()),
        }
    }

    /// Returns whether the current message has exceeded [`MESSAGE_TIMEOUT`]. The part received so far occupies memory.
    fn is_overdue(&mut self, cx: &mut Context<'_>) -> bool {
        if self.frames.partial_len() == 0 {
            self.deadline = None;
            return false;
        }
        let deadline = self
            .deadline
            .get_or_insert_with(|| Box::pin(tokio::time::sleep(MESSAGE_TIMEOUT)));
        deadline.as_mut().poll(cx).is_ready()
    }
}

impl<B: Body<Data = Bytes, Error = Status> + Unpin> Body for LimitedBody<B> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        self.get_mut().poll_counted(cx, |_| {})
    }

    fn is_end_stream(&self) -> bool {
        let is_decompressed = self.decompressor.as_ref().is_none_or(|rest| rest.buffered() == 0);
        self.source.is_end_stream() && self.rest.is_none() && self.waiting.is_none() && is_decompressed
    }

    fn size_hint(&self) -> SizeHint {
        match (&self.decompressor, &self.waiting, &self.rest) {
            (None, None, None) => self.source.size_hint(),
            _ => SizeHint::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use admission::memory::{FREE_BYTES, MemoryAccount};
    use flate2::{Compression, write::GzEncoder};
    use futures::FutureExt;
    use http_body_util::{BodyExt, StreamBody};
    use std::io::Write;
    use std::time::Duration;
    use tokio::time::timeout;
    use tonic::Code;

    const MIB: usize = 1 << 20;

    fn framed(flag: u8, message: &[u8]) -> Vec<u8> {
        [&[flag][..], &(message.len() as u32).to_be_bytes(), message].concat()
    }

    fn compressed(len: usize) -> Vec<u8> {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
        encoder.write_all(&vec![7; len]).unwrap();
        framed(1, &encoder.finish().unwrap())
    }

    fn body(
        bytes: &[u8],
        chunk: usize,
        memory_max: usize,
    ) -> LimitedBody<impl Body<Data = Bytes, Error = Status> + Unpin + use<>> {
        let frames = bytes
            .chunks(chunk)
            .map(|data| Ok(Frame::data(Bytes::copy_from_slice(data))));
        let source = StreamBody::new(futures::stream::iter(frames.collect::<Vec<_>>()));
        let mut headers = HeaderMap::new();
        headers.insert("grpc-encoding", "gzip".parse().unwrap());
        let memory = MemoryAccount::new(memory_max).connect(None);
        LimitedBody::new(source, &mut headers, Kind::BidiStream, MIB, memory)
    }

    fn upload(
        sent: &[u8],
        memory: &Arc<ConnectionMemory>,
    ) -> LimitedBody<impl Body<Data = Bytes, Error = Status> + Unpin + use<>> {
        let source = body(sent, 16 << 10, 0).source;
        LimitedBody::new(
            source,
            &mut HeaderMap::new(),
            Kind::Unary,
            2 * MIB,
            Arc::clone(memory),
        )
    }

    /// Fault: a put is rejected because responses to the same client fill the memory for a moment.
    #[tokio::test(start_paused = true)]
    async fn a_large_request_waits_for_busy_memory() {
        let sent = framed(0, &Vec::from_iter((0..500_000u32).map(|n| (n % 251) as u8)));
        for free in [0, 200_000, 490_000] {
            let memory = MemoryAccount::new(16 * MIB).connect(None);
            let responses = memory.charge(16 * MIB + FREE_BYTES - free).unwrap();
            let mut request = upload(&sent, &memory);
            let mut receiving = (&mut request).collect();
            assert!(timeout(Duration::from_secs(2), &mut receiving).await.is_err());
            drop(responses);
            assert!(receiving.await.unwrap().to_bytes() == sent);
            assert_eq!(memory.used(), sent.len());
            drop(request);
            assert_eq!(memory.used(), 0);
        }
    }

    /// Fault: an idle stream keeps the buffer of its largest message or burst, and nobody counts it.
    #[tokio::test]
    async fn a_stream_gets_bursts_in_slices_and_stays_charged_for_a_large_message() {
        let small = framed(0, b"lease");
        for (sent, kept) in [(small.repeat(50_000), 0), (framed(0, &[7; 500_000]), 500_000)] {
            let memory = MemoryAccount::new(16 * MIB).connect(None);
            let frames = [sent.clone(), small.clone()].map(|data| Ok(Frame::data(Bytes::from(data))));
            let frames = futures::StreamExt::chain(futures::stream::iter(frames), futures::stream::pending());
            let (source, headers) = (StreamBody::new(frames), &mut HeaderMap::new());
            let mut stream = LimitedBody::new(source, headers, Kind::BidiStream, MIB, Arc::clone(&memory));
            let mut received = Vec::new();
            while let Some(frame) = stream.frame().now_or_never() {
                let data = frame.unwrap().unwrap().into_data().unwrap();
                assert!(data.len() <= SMALL_BYTES);
                received.extend_from_slice(&data);
            }
            assert!(received == [sent, small.clone()].concat());
            assert!(
                (kept..kept + SMALL_BYTES).contains(&memory.used()),
                "{}",
                memory.used()
            );
        }
    }

    /// Fault: a renewal ends its stream, because a burst of large reads has filled the memory.
    #[tokio::test]
    async fn small_messages_of_a_stream_arrive_while_the_memory_is_full() {
        let renewals = framed(0, b"lease").repeat(3);
        for (held, is_served) in [(16, true), (25, true), (29, false)] {
            let memory = MemoryAccount::new(16 * MIB).connect(None);
            let _responses = memory.transfer(held * MIB + FREE_BYTES);
            let source = body(&renewals, 10, 0).source;
            let stream = LimitedBody::new(source, &mut HeaderMap::new(), Kind::BidiStream, MIB, memory);
            assert_eq!(stream.collect().await.is_ok(), is_served, "{held} MiB");
        }
    }

    /// Fault: any number of requests wait with data in hand, they wait for ever, or their places are never freed.
    #[tokio::test(start_paused = true)]
    async fn few_requests_wait_and_not_for_long() {
        let memory = MemoryAccount::new(16 * MIB).connect(None);
        let _responses = memory.charge(16 * MIB + FREE_BYTES).unwrap();
        let sent = framed(0, &[7; MIB]);
        for _ in 0..2 {
            let mut requests = Vec::from_iter((0..10).map(|_| upload(&sent, &memory).collect()));
            requests.retain_mut(|request| request.now_or_never().is_none());
            assert_eq!(requests.len(), 3);
            for request in requests {
                let error = request.await.unwrap_err();
                assert_eq!(error.message(), "etcdserver: too many requests");
            }
        }
    }

    #[tokio::test]
    async fn compressed_and_plain_messages_can_alternate_in_any_chunks() {
        let sent = [compressed(0), framed(0, b"plain"), compressed(70_000)].concat();
        let expected = [framed(0, b""), framed(0, b"plain"), framed(0, &[7; 70_000])].concat();
        for chunk in [1, 7, sent.len()] {
            let received = body(&sent, chunk, MIB).collect().await.unwrap();
            assert_eq!(received.to_bytes(), expected);
        }
    }

    /// Fault: input without output holds the thread, or a pause within a header or a trailer damages the message.
    #[tokio::test]
    async fn costly_input_lets_other_tasks_run() {
        let member = &compressed(1)[5..];
        let four_empty_blocks = [0x02, 0x08, 0x20, 0x80, 0x00];
        let padded = [
            &member[..10],
            &four_empty_blocks.repeat(20_000),
            &member[10..],
            &member.repeat(300),
        ]
        .concat();
        let other = tokio::spawn(async {});
        let received = body(&framed(1, &padded), MIB, 8 * MIB).collect().await.unwrap();
        assert!(other.is_finished());
        assert_eq!(received.to_bytes(), framed(0, &[7; 301]));
    }

    /// Fault: one frame expands to many messages at once, or a decompressed message is not charged.
    #[tokio::test]
    async fn messages_are_decompressed_and_charged_one_at_a_time() {
        let sent = compressed(MIB).repeat(5);
        let mut body = body(&sent, sent.len(), 2 * MIB);
        for _ in 0..5 {
            let frame = body.frame().await.unwrap().unwrap();
            assert_eq!(frame.into_data().unwrap().len(), 5 + MIB);
            assert!((MIB..2 * MIB).contains(&body.memory().used()));
        }
        assert!(body.frame().await.is_none());
    }

    #[tokio::test]
    async fn limits_apply_to_the_decompressed_message() {
        let valid = compressed(MIB);
        for (sent, memory_max, code, text) in [
            (
                compressed(MIB + 1),
                8 * MIB,
                Code::ResourceExhausted,
                "after decompression",
            ),
            (valid.clone(), MIB / 2, Code::Unknown, "too many requests"),
            (valid[..100].to_vec(), 8 * MIB, Code::Internal, "unexpected EOF"),
            (
                framed(1, &valid[5..100]),
                8 * MIB,
                Code::Internal,
                "failed to decompress",
            ),
            (
                framed(1, b"not gzip at all"),
                8 * MIB,
                Code::Internal,
                "failed to decompress",
            ),
        ] {
            let error = body(&sent, 1000, memory_max).collect().await.unwrap_err();
            assert!(error.code() == code && error.message().contains(text), "{error}");
        }
    }
}
