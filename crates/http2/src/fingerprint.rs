//! Tells client libraries apart before they have sent a request.

use crate::frame::{self, FrameHeader, HEADER_LEN, PREFACE};
use std::hash::{DefaultHasher, Hash, Hasher};

/// Hash of the settings that a client begins with. They depend on its library and options, so they are the same on all
/// of its connections.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Fingerprint(u64);

impl Fingerprint {
    /// Reads it from the first bytes of a connection. Returns `None` unless they contain the client's settings.
    pub fn parse(received: &[u8]) -> Option<Fingerprint> {
        let frames = received.strip_prefix(PREFACE)?;
        let header = FrameHeader::parse(frames).filter(|header| header.kind == frame::SETTINGS)?;
        frames
            .get(HEADER_LEN..HEADER_LEN + header.len)
            .map(Fingerprint::of)
    }

    pub(crate) fn of(settings: &[u8]) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        settings.hash(&mut hasher);
        Fingerprint(hasher.finish())
    }
}
