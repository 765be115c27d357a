//! The memory that a response takes as JSON. A watch reserves it before its events are converted.

/// Charged for the chunks of one response that have not been sent: as much as the HTTP library buffers.
pub(crate) const UNSENT_BYTES_MAX: usize = 1 << 20;

/// Returns the memory for the text of a message, in addition to the message itself. Short values become several times as
/// long, because of the names of their fields.
pub(crate) fn text_bytes(message_len: usize) -> usize {
    message_len.saturating_mul(4).min(UNSENT_BYTES_MAX)
}
