//! Decodes raft entries of this version, and of all etcd versions that can be in the log.

use crate::Error;
use crate::membership::convert_v2_request;
use bytes::Bytes;
use model::{Command, LogIndex, V2Request};

/// Decodes a raft entry. Returns `None` for a request of etcd's v2 API that has no effect on this state machine.
///
/// Fails for a request that this version does not know. Other members may know it, and skipping it would make this
/// member diverge from them.
pub fn decode_entry(index: LogIndex, data: Bytes) -> Result<Option<Command>, Error> {
    let source = match Command::decode(data.clone()) {
        Ok(command) => return Ok(Some(command)),
        Err(error) => error,
    };
    let index = index.0;
    let request = V2Request::from_entry(&data).ok_or(Error::UnknownEntry { index, source })?;
    let converted = convert_v2_request(&request)?;
    Ok(converted.map(|converted| Command::new(request.id, converted)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a member that does not know a request skips it, and has another state than the others from then on.
    #[test]
    fn an_unknown_request_is_an_error() {
        // Field 1400, one byte long.
        let entry = Bytes::from_static(b"\xc2\x57\x01\x00");
        let error = decode_entry(LogIndex(7), entry).unwrap_err();
        assert!(matches!(error, Error::UnknownEntry { index: 7, .. }), "{error}");
    }

    #[test]
    fn a_v2_request_without_effect_is_skipped() {
        let entry = Bytes::from_static(b"\x08\x07\x12\x04SYNC");
        assert!(matches!(decode_entry(LogIndex(7), entry), Ok(None)));
    }
}
