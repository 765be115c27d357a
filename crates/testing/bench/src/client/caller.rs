//! Client for single calls beside the load of a workload.

use super::event_loop::{At, EventLoop, Load};
use super::http2::{Failure, Windows};
use crate::clock::Nanos;
use crate::{Error, Result};
use prost::Message;

/// A connection for one call at a time.
pub(crate) struct Caller {
    event_loop: EventLoop,
}

impl Caller {
    /// Connects to one endpoint.
    pub(crate) fn connect(endpoint: &str) -> Result<Caller> {
        let event_loop = EventLoop::connect(&[endpoint.to_owned()], 1, Windows::WIDE)?;
        Ok(Caller { event_loop })
    }

    /// Sends a request and returns its response.
    pub(crate) fn call<R: Message + Default>(
        &mut self,
        path: &'static str,
        request: &impl Message,
    ) -> Result<R> {
        let mut response = None;
        self.stream(path, request, |message| response = Some(R::decode(message)))?;
        match response {
            Some(Ok(response)) => Ok(response),
            _ => Err(Error::Malformed(path)),
        }
    }

    /// Sends a request and passes every message to `each` until the server ends the call.
    pub(crate) fn stream(
        &mut self,
        path: &'static str,
        request: &impl Message,
        each: impl FnMut(&[u8]),
    ) -> Result<()> {
        let mut call = Call {
            path,
            request: request.encode_to_vec(),
            each,
            end: None,
        };
        self.event_loop.run(&mut call, || false)?;
        match call.end {
            Some(Err(failure)) => Err(Error::Rejected { path, failure }),
            _ => Ok(()),
        }
    }
}

struct Call<F> {
    path: &'static str,
    request: Vec<u8>,
    each: F,
    end: Option<std::result::Result<(), Failure>>,
}

impl<F: FnMut(&[u8])> Load for Call<F> {
    fn start(&mut self, event_loop: &mut EventLoop, _: Nanos) {
        event_loop.call(0, self.path, 0, &self.request, true);
    }

    fn message(&mut self, _: u64, message: &[u8], _: Nanos) {
        (self.each)(message);
    }

    fn on_ready(
        &mut self,
        _: &mut EventLoop,
        _: At,
        end: Option<std::result::Result<(), Failure>>,
        _: Nanos,
    ) {
        if end.is_some() {
            self.end = end;
        }
    }

    fn due(&mut self, _: &mut EventLoop, _: Nanos) -> Option<Nanos> {
        None
    }

    fn finished(&self) -> bool {
        self.end.is_some()
    }
}
