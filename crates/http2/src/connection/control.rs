//! Frames that do not belong to a request's headers or body.

use super::{Connection, SHUTDOWN_PING, Shutdown};
use crate::budget;
use crate::error::{Error, Reason};
use crate::event::Event;
use crate::frame::{self, FrameHeader, PAYLOAD_MAX, flag, setting};
use crate::options::WINDOW_MAX;
use crate::streams::StreamId;

type Result<'a> = std::result::Result<Option<Event<'a>>, Error>;

impl Connection {
    pub(super) fn settings(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        self.budget.spend(budget::FRAME)?;
        if header.stream != 0 {
            return Err(Error::protocol("SETTINGS on a stream"));
        }
        if header.has(flag::ACK) {
            return match payload {
                [] => Ok(None),
                _ => Err(Error::frame_size("SETTINGS acknowledgement with a payload")),
            };
        }
        let (settings, rest) = payload.as_chunks::<6>();
        if !rest.is_empty() {
            return Err(Error::frame_size("SETTINGS with an incomplete setting"));
        }
        for [a, b, value @ ..] in settings {
            let value = u32::from_be_bytes(*value);
            match u16::from_be_bytes([*a, *b]) {
                setting::HEADER_TABLE_SIZE => self.output.encoder.resize(value as usize),
                setting::ENABLE_PUSH if value > 1 => {
                    return Err(Error::protocol("invalid SETTINGS_ENABLE_PUSH"));
                }
                setting::INITIAL_WINDOW_SIZE => self.resize_windows(value)?,
                setting::MAX_FRAME_SIZE if !(PAYLOAD_MAX..1 << 24).contains(&(value as usize)) => {
                    return Err(Error::protocol("invalid SETTINGS_MAX_FRAME_SIZE"));
                }
                _ => {}
            }
        }
        self.output.frame(frame::SETTINGS, flag::ACK, 0, &[]);
        Ok(None)
    }

    /// Changes the windows of all streams by the difference to the previous value.
    fn resize_windows(&mut self, value: u32) -> std::result::Result<(), Error> {
        /// Streams whose windows are changed for the price of a frame.
        const STREAMS_PER_FRAME: usize = 64;
        if value > WINDOW_MAX {
            let detail = "invalid SETTINGS_INITIAL_WINDOW_SIZE";
            return Err(Error::new(Reason::FLOW_CONTROL_ERROR, detail));
        }
        let price = self.streams.len() / STREAMS_PER_FRAME;
        self.budget.spend(price as u32)?;
        let difference = i64::from(value) - self.initial_window;
        self.initial_window = value.into();
        for (id, stream) in self.streams.iter_mut() {
            stream.window += difference;
            if stream.window > WINDOW_MAX.into() {
                return Err(WINDOW_TOO_LARGE);
            }
            if let Some(queue) = &mut stream.queue
                && !queue.is_listed
                && stream.window > 0
            {
                queue.is_listed = true;
                self.sendable.push_back(id);
            }
        }
        Ok(())
    }

    pub(super) fn window_update(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        self.budget.spend(budget::FRAME)?;
        let increment = match frame::number(payload) {
            Some(increment) if payload.len() == 4 => i64::from(increment & WINDOW_MAX),
            _ => return Err(Error::frame_size("invalid length of WINDOW_UPDATE")),
        };
        if header.stream == 0 {
            self.window += increment;
            return match self.window {
                _ if increment == 0 => Err(Error::protocol("WINDOW_UPDATE of zero")),
                window if window > WINDOW_MAX.into() => Err(WINDOW_TOO_LARGE),
                _ => Ok(None),
            };
        }
        let id = self.used_stream(header)?;
        let Some(stream) = self.streams.get_mut(id) else {
            return Ok(None);
        };
        if increment == 0 {
            return self.fail_stream(id, Reason::PROTOCOL_ERROR);
        }
        stream.window += increment;
        if stream.window > WINDOW_MAX.into() {
            return self.fail_stream(id, Reason::FLOW_CONTROL_ERROR);
        }
        if let Some(queue) = &mut stream.queue
            && !queue.is_listed
            && stream.window > 0
        {
            queue.is_listed = true;
            self.sendable.push_back(id);
        }
        Ok(None)
    }

    pub(super) fn reset_by_client(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        let reason = match frame::number(payload) {
            Some(reason) if payload.len() == 4 => Reason(reason),
            _ => return Err(Error::frame_size("invalid length of RST_STREAM")),
        };
        let stream = self.used_stream(header)?;
        let Some(closed) = self.close(stream) else {
            self.budget.cancel(budget::FRAME)?;
            // Nothing more may follow on this stream, although this side has reset it as well.
            self.recent_resets.retain(|reset| *reset != stream);
            return Ok(None);
        };
        // Streams that have been answered for a while, such as watches, end in this way.
        let price = if closed.has_response {
            budget::FRAME
        } else {
            budget::REQUEST
        };
        self.budget.cancel(price)?;
        let is_known = closed.held.is_none();
        Ok(is_known.then_some(Event::Reset { stream, reason }))
    }

    pub(super) fn pinged(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        self.budget.spend(budget::FRAME)?;
        if header.stream != 0 {
            return Err(Error::protocol("PING on a stream"));
        }
        if payload.len() != 8 {
            return Err(Error::frame_size("invalid length of PING"));
        }
        if !header.has(flag::ACK) {
            if !self.bandwidth_ping.delays(payload, &mut self.output) {
                self.output.frame(frame::PING, flag::ACK, 0, payload);
            }
            self.pings.received()?;
        } else if payload == SHUTDOWN_PING && self.shutdown == Shutdown::Announced {
            self.shutdown = Shutdown::After(StreamId(self.last_stream));
            self.go_away(self.last_stream, Error::new(Reason::NO_ERROR, ""));
        }
        Ok(None)
    }

    pub(super) fn left_by_client(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        self.budget.spend(budget::FRAME)?;
        if header.stream != 0 {
            return Err(Error::protocol("GOAWAY on a stream"));
        }
        if payload.len() < 8 {
            return Err(Error::frame_size("invalid length of GOAWAY"));
        }
        if !matches!(self.shutdown, Shutdown::After(_)) {
            self.shutdown = Shutdown::ByClient;
        }
        Ok(None)
    }

    /// Priorities are deprecated. Only their format is checked.
    pub(super) fn priority(&mut self, header: &FrameHeader, payload: &[u8]) -> Result<'static> {
        self.budget.spend(budget::FRAME)?;
        if header.stream == 0 {
            return Err(Error::protocol("PRIORITY without a stream"));
        }
        if payload.len() != 5 {
            return Err(Error::frame_size("invalid length of PRIORITY"));
        }
        check_dependency(header, payload)?;
        Ok(None)
    }

    /// Returns the stream of a frame that is not allowed before the stream's headers.
    pub(super) fn used_stream(&self, header: &FrameHeader) -> std::result::Result<StreamId, Error> {
        match header.stream {
            0 => Err(Error::protocol("frame without a stream")),
            stream if stream > self.last_stream || stream % 2 == 0 => {
                Err(Error::protocol("frame for a stream that has not begun"))
            }
            stream => Ok(StreamId(stream)),
        }
    }
}

/// A stream cannot depend on itself (RFC 7540, section 5.3.1).
pub(super) fn check_dependency(header: &FrameHeader, priority: &[u8]) -> std::result::Result<(), Error> {
    match frame::number(priority) {
        Some(dependency) if dependency & WINDOW_MAX == header.stream => {
            Err(Error::protocol("stream depends on itself"))
        }
        _ => Ok(()),
    }
}

const WINDOW_TOO_LARGE: Error = Error {
    reason: Reason::FLOW_CONTROL_ERROR,
    detail: "window larger than allowed",
};
