//! Headers and bodies of requests.

use super::{Connection, PartialBlock, Shutdown};
use crate::budget;
use crate::error::{Error, Reason};
use crate::event::{Event, UnaryRequest};
use crate::frame::{self, FrameHeader, HEADER_LEN, flag};
use crate::head::Head;
use crate::streams::{Stream, StreamId};
use std::sync::Arc;

type Result<'a> = std::result::Result<Option<Event<'a>>, Error>;

/// Memory of all heads that are held back until their message arrives. Requests beyond it are announced without their
/// message, so that the application can count them.
const HELD_MEMORY_MAX: usize = 256 << 10;

/// Result of a DATA frame.
pub(super) enum Data<'a> {
    /// The frame has been processed.
    Event(Option<Event<'a>>),
    /// The request must be announced first. The frame has not been processed.
    Announce(Event<'a>),
}

impl Connection {
    /// Returns the memory of the headers that no event has announced: an incomplete block, and heads that wait for their
    /// message.
    #[inline]
    pub fn unannounced_bytes(&self) -> usize {
        self.held_memory
            + self
                .partial_block
                .as_ref()
                .map_or(0, |block| block.bytes.capacity())
    }

    /// Refuses the requests whose heads wait for their message. The client can repeat them.
    pub fn refuse_unannounced(&mut self) {
        let held = self
            .streams
            .iter_mut()
            .filter(|(_, stream)| stream.held.is_some());
        for stream in Vec::from_iter(held.map(|(id, _)| id)) {
            self.reset(stream, Reason::REFUSED_STREAM);
        }
    }

    pub(super) fn headers(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        if header.stream.is_multiple_of(2) {
            return Err(Error::protocol("HEADERS on a stream that a client cannot open"));
        }
        let mut block = without_padding(header, payload)?;
        if header.has(flag::PRIORITY) {
            let (priority, rest) = block
                .split_at_checked(5)
                .ok_or(Error::frame_size("HEADERS without its priority"))?;
            super::control::check_dependency(header, priority)?;
            block = rest;
        }
        let stream = StreamId(header.stream);
        let is_end = header.has(flag::END_STREAM);
        if header.has(flag::END_HEADERS) {
            return self.header_block(stream, is_end, block);
        }
        self.partial_block = Some(PartialBlock {
            stream,
            is_end,
            bytes: block.to_vec(),
        });
        Ok(None)
    }

    pub(super) fn continuation(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        // Without a price, a client could send empty frames for ever.
        self.budget.spend(budget::FRAME)?;
        let Some(mut block) = self.partial_block.take() else {
            return Ok(None);
        };
        // Compression never makes a valid block longer than its fields.
        if block.bytes.len() + payload.len() > self.options.header_bytes_max as usize {
            return Err(Error::new(Reason::ENHANCE_YOUR_CALM, "header block too large"));
        }
        block.bytes.extend_from_slice(payload);
        if header.has(flag::END_HEADERS) {
            return self.header_block(block.stream, block.is_end, &block.bytes);
        }
        self.partial_block = Some(block);
        Ok(None)
    }

    fn header_block(&mut self, id: StreamId, is_end: bool, block: &[u8]) -> Result<'static> {
        // Always decoded, because it can change the table.
        let head = self.heads.decode(&mut self.decoder, block, &self.options)?;
        if id.0 <= self.last_stream {
            return self.trailers(id, is_end, &head);
        }
        self.last_stream = id.0;
        if let Shutdown::After(_) = self.shutdown {
            self.budget.spend(budget::FRAME)?;
            return Ok(None);
        }
        if self.streams.len() >= self.options.concurrent_streams_max as usize {
            self.budget.spend(budget::FRAME)?;
            self.write_reset(id, Reason::REFUSED_STREAM);
            return Ok(None);
        }
        if head.is_too_large() {
            self.budget.spend(budget::REQUEST)?;
            self.output
                .headers(id, true, |encoder, block| encoder.status(block, 431));
            if !is_end {
                self.write_reset(id, Reason::NO_ERROR);
            }
            return Ok(None);
        }
        let content_left = head.content_length().unwrap_or_default();
        if head.check_request().is_err() || is_end && content_left.unwrap_or(0) != 0 {
            self.budget.spend(budget::REQUEST)?;
            self.write_reset(id, Reason::PROTOCOL_ERROR);
            return Ok(None);
        }
        let memory = head.memory();
        let is_held =
            !is_end && head.unary_method().is_some() && self.held_memory + memory <= HELD_MEMORY_MAX;
        if is_held {
            self.held_memory += memory;
        }
        self.streams.insert(
            id,
            Stream {
                held: is_held.then(|| Arc::clone(&head)),
                is_receiving: !is_end,
                content_left,
                unreleased: 0,
                released: 0,
                window: self.initial_window,
                has_response: false,
                queue: None,
            },
        );
        Ok((!is_held).then_some(Event::Request {
            stream: id,
            head,
            is_end,
        }))
    }

    fn trailers(&mut self, id: StreamId, is_end: bool, head: &Head) -> Result<'static> {
        let Some(stream) = self.streams.get_mut(id) else {
            self.budget.spend(budget::FRAME)?;
            return match self.recent_resets.contains(&id) {
                true => Ok(None),
                false => Err(Error::new(Reason::STREAM_CLOSED, "HEADERS on a closed stream")),
            };
        };
        if !stream.is_receiving {
            return self.fail_stream(id, Reason::STREAM_CLOSED);
        }
        let is_complete = stream.content_left.unwrap_or(0) == 0;
        if !is_end || !is_complete || head.is_too_large() || head.check_trailers().is_err() {
            return self.fail_stream(id, Reason::PROTOCOL_ERROR);
        }
        stream.is_receiving = false;
        Ok(Some(match stream.held.take() {
            Some(head) => {
                self.held_memory -= head.memory();
                Event::Request {
                    stream: id,
                    head,
                    is_end,
                }
            }
            None => Event::Data {
                stream: id,
                data: &[],
                is_end,
            },
        }))
    }

    /// Processes a DATA frame. `rest` is the input after it.
    pub(super) fn data<'a>(
        &mut self,
        header: &FrameHeader,
        payload: &'a [u8],
        rest: &mut &'a [u8],
    ) -> std::result::Result<Data<'a>, Error> {
        let id = self.used_stream(header)?;
        let data = without_padding(header, payload)?;
        let mut is_end = header.has(flag::END_STREAM);
        let mut stream = self.streams.get_mut(id);
        let mut unary = None;
        if let Some(stream) = &mut stream
            && let Some(head) = stream.held.take()
        {
            self.held_memory -= head.memory();
            // Some clients end the stream with an empty frame of its own, which is nearly always in the same read.
            if !is_end && rest.starts_with(&frame::header(frame::DATA, flag::END_STREAM, id.0, 0)) {
                *rest = &rest[HEADER_LEN..];
                is_end = true;
            }
            if !is_end {
                return Ok(Data::Announce(Event::Request {
                    stream: id,
                    head,
                    is_end,
                }));
            }
            unary = Some(head);
        }

        let len = payload.len() as u32;
        if self.unreleased + self.released + len > self.options.connection_window {
            return Err(Error::new(
                Reason::FLOW_CONTROL_ERROR,
                "more data than the window allows",
            ));
        }
        if data.is_empty() && !is_end {
            self.budget.spend(budget::FRAME)?;
        }
        let Some(stream) = stream else {
            return self.data_after_end(id, len).map(Data::Event);
        };
        let is_too_much = stream.unreleased + stream.released + len > self.options.stream_window;
        let content_left = stream
            .content_left
            .map(|left| left.checked_sub(data.len() as u64));
        let error = match content_left {
            _ if !stream.is_receiving => Some(Reason::STREAM_CLOSED),
            _ if is_too_much => Some(Reason::FLOW_CONTROL_ERROR),
            Some(None) => Some(Reason::PROTOCOL_ERROR),
            Some(Some(1..)) if is_end => Some(Reason::PROTOCOL_ERROR),
            _ => None,
        };
        if let Some(reason) = error {
            self.release_connection(len);
            let event = self.fail_stream(id, reason)?;
            return Ok(Data::Event(event.filter(|_| unary.is_none())));
        }
        stream.content_left = content_left.flatten();
        stream.is_receiving = !is_end;
        if let Some(head) = unary {
            self.release_connection(len);
            return Ok(Data::Event(Some(Event::Unary(UnaryRequest {
                stream: id,
                head,
                body: data,
            }))));
        }
        let padding = len - data.len() as u32;
        stream.released += padding;
        stream.unreleased += data.len() as u32;
        self.unreleased += data.len() as u32;
        self.release_connection(padding);
        Ok(Data::Event(Some(Event::Data {
            stream: id,
            data,
            is_end,
        })))
    }

    /// Handles data for a stream that this side has closed: the client may not know yet.
    fn data_after_end(&mut self, id: StreamId, len: u32) -> Result<'static> {
        self.budget.spend(budget::FRAME)?;
        self.release_connection(len);
        if !self.recent_resets.contains(&id) {
            self.write_reset(id, Reason::STREAM_CLOSED);
        }
        Ok(None)
    }

    /// Lets the client send `len` more bytes on a stream. Call it when the application has processed data.
    pub fn release(&mut self, stream: StreamId, len: usize) {
        // The bytes of closed streams have been released already.
        let Some(state) = self.streams.get_mut(stream) else {
            return;
        };
        let len = (len as u32).min(state.unreleased);
        state.unreleased -= len;
        state.released += len;
        if state.is_receiving && state.released >= self.options.stream_window / 2 {
            self.output.window_update(stream.0, state.released);
            state.released = 0;
        }
        self.unreleased -= len;
        self.release_connection(len);
    }

    fn release_connection(&mut self, len: u32) {
        self.released += len;
        if self.released >= self.options.connection_window / 2 {
            self.output.window_update(0, self.released);
            self.released = 0;
        }
    }

    /// Resets a stream after an error of the client. (CVE-2025-8671, "MadeYouReset")
    pub(super) fn fail_stream(&mut self, id: StreamId, reason: Reason) -> Result<'static> {
        self.budget.spend(budget::REQUEST)?;
        let Some(stream) = self.close(id) else {
            return Ok(None);
        };
        self.write_reset(id, reason);
        let is_known = stream.held.is_none();
        Ok(is_known.then_some(Event::Reset { stream: id, reason }))
    }

    /// Refuses a request that was not processed, and asks the client to send this and all further requests on another
    /// connection. Open requests can finish. Returns false if the client has been asked before.
    pub fn refuse(&mut self, stream: StreamId) -> bool {
        let is_first = self.shutdown == Shutdown::No;
        // Precedes the reset, so that the client does not repeat the request here.
        self.shut_down();
        self.reset(stream, Reason::REFUSED_STREAM);
        is_first
    }

    /// Resets a stream, for example because its response cannot be completed.
    pub fn reset(&mut self, stream: StreamId, reason: Reason) {
        if self.close(stream).is_some() {
            self.write_reset(stream, reason);
        }
    }

    /// Forgets a stream, and releases everything that belongs to it.
    pub(super) fn close(&mut self, id: StreamId) -> Option<Stream> {
        let stream = self.streams.remove(id)?;
        if let Some(head) = &stream.held {
            self.held_memory -= head.memory();
        }
        if let Some(queue) = &stream.queue {
            self.blocked_len -= queue.len;
            if queue.is_listed {
                self.sendable.retain(|listed| *listed != id);
            }
        }
        if stream.unreleased > 0 {
            self.unreleased -= stream.unreleased;
            self.release_connection(stream.unreleased);
        }
        Some(stream)
    }

    pub(super) fn write_reset(&mut self, id: StreamId, reason: Reason) {
        /// The client can have sent frames for as many streams before it has seen their resets.
        const RECENT_RESETS_MAX: usize = 256;
        if self.recent_resets.len() == RECENT_RESETS_MAX {
            self.recent_resets.pop_front();
        }
        self.recent_resets.push_back(id);
        self.output
            .frame(frame::RST_STREAM, 0, id.0, &reason.0.to_be_bytes());
    }
}

/// Removes the padding of HEADERS and DATA.
fn without_padding<'a>(header: &FrameHeader, payload: &'a [u8]) -> std::result::Result<&'a [u8], Error> {
    if !header.has(flag::PADDED) {
        return Ok(payload);
    }
    payload
        .split_first()
        .and_then(|(padding, rest)| rest.get(..rest.len().checked_sub((*padding).into())?))
        .ok_or(Error::protocol("padding longer than its frame"))
}
