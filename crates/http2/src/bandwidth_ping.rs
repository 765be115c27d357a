//! Delays the answer to the pings with which grpc-go measures the bandwidth.
//!
//! That client sends such a ping whenever data arrives and the last one has been answered. On a connection with small
//! messages, such as lease renewals, this doubles the packets and wakeups on both sides. The client only uses the answer
//! to enlarge its flow-control windows, and sets no timeout for it (`internal/transport/bdp_estimator.go`). So the answer
//! can wait until there is enough data for the windows to matter. Every other ping is answered at once.
//!
//! The client takes the wait for a long round trip. Its windows therefore grow a few round trips later, once.

use crate::frame::{self, flag};
use crate::output::Output;

/// The opaque data of these pings. Those that check whether the server is alive have zeros.
const PAYLOAD: &[u8] = &[2, 4, 16, 16, 9, 14, 7, 7];
/// Output since the last answer that makes the next one due. A window has at least four times as much.
const DUE_BYTES: usize = 16 << 10;

#[derive(Default)]
pub(crate) struct BandwidthPing {
    pub(crate) may_wait: bool,
    is_waiting: bool,
    sent_bytes: usize,
}

impl BandwidthPing {
    /// Returns whether the answer to a ping waits. Earlier pings are answered first.
    pub(crate) fn delays(&mut self, payload: &[u8], output: &mut Output) -> bool {
        self.answer(output);
        self.is_waiting = self.may_wait && payload == PAYLOAD;
        self.is_waiting
    }

    pub(crate) fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    pub(crate) fn note_sent(&mut self, bytes: usize) {
        self.sent_bytes = self.sent_bytes.saturating_add(bytes);
    }

    pub(crate) fn answer_if_due(&mut self, output: &mut Output) {
        if self.is_waiting && self.sent_bytes.saturating_add(output.len()) >= DUE_BYTES {
            self.answer(output);
        }
    }

    pub(crate) fn answer(&mut self, output: &mut Output) {
        if std::mem::take(&mut self.is_waiting) {
            output.frame(frame::PING, flag::ACK, 0, PAYLOAD);
            self.sent_bytes = 0;
        }
    }
}
