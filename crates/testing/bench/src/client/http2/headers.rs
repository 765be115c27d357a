//! Headers of gRPC calls, with the compression of [`http2::hpack`].
//!
//! Requests use the dynamic table like ordinary clients: the first request of a method adds its headers, and later
//! requests refer to them by index. Of a response, only the headers with the status of the call are kept.

use super::Failure;
use http2::hpack::{Decoder, put_integer, put_string};

const STATIC_ENTRIES: usize = 61;

/// Encoder of request headers, one per connection.
pub(super) struct RequestHeaders {
    authority: String,
    /// Paths, with the numbers of their entries in the server's table.
    paths: Vec<(&'static str, usize)>,
    /// Number of entries added so far.
    added: usize,
}

/// Headers of every request other than the path: index of the name in the static table or 0, name, value.
const COMMON: &[(u8, &str, &str)] = &[
    (31, "content-type", "application/grpc"),
    (0, "te", "trailers"),
    (
        58,
        "user-agent",
        concat!("quorate-bench/", env!("CARGO_PKG_VERSION")),
    ),
];

/// Entries that the first request adds, in this order: authority, path, [`COMMON`].
const AUTHORITY: usize = 0;
const FIRST_COMMON: usize = 2;

impl RequestHeaders {
    pub(super) fn new(authority: &str) -> Self {
        RequestHeaders {
            authority: authority.to_owned(),
            paths: Vec::new(),
            added: 0,
        }
    }

    /// Appends the header block of a request. Pseudo-headers, which begin with a colon, must come first.
    pub(super) fn write(&mut self, path: &'static str, out: &mut Vec<u8>) {
        // :method POST, :scheme http.
        out.extend_from_slice(&[0x83, 0x86]);
        let first = self.added == 0;
        if first {
            literal(1, "", &self.authority, out);
            self.added += 1;
        } else {
            self.indexed(AUTHORITY, out);
        }
        match self.paths.iter().find(|(known, _)| *known == path) {
            Some((_, entry)) => self.indexed(*entry, out),
            None => {
                literal(4, "", path, out);
                self.paths.push((path, self.added));
                self.added += 1;
            }
        }
        for (at, (index, name, value)) in COMMON.iter().enumerate() {
            if first {
                literal(*index, name, value, out);
                self.added += 1;
            } else {
                self.indexed(FIRST_COMMON + at, out);
            }
        }
    }

    /// Appends a reference to an entry by its number. The newest entry has the lowest index.
    fn indexed(&self, entry: usize, out: &mut Vec<u8>) {
        put_integer(out, 0x80, 7, STATIC_ENTRIES + self.added - entry);
    }
}

/// Appends a header that is added to the table.
fn literal(static_name: u8, name: &str, value: &str, out: &mut Vec<u8>) {
    out.push(0x40 | static_name);
    if static_name == 0 {
        put_string(out, name.as_bytes());
    }
    put_string(out, value.as_bytes());
}

/// Decoder of response headers, one per connection.
#[derive(Default)]
pub(super) struct ResponseHeaders(Decoder);

/// Status of a call from one header block.
#[derive(Default)]
pub(super) struct CallStatus {
    http: Option<u16>,
    status: Option<u32>,
    message: String,
}

impl CallStatus {
    /// Returns the result of a call that ended with these headers.
    pub(super) fn result(self) -> Result<(), Failure> {
        match (self.status, self.http) {
            (Some(0), _) => Ok(()),
            (Some(code), _) => Err(Failure {
                code,
                message: self.message,
            }),
            (None, http) => Err(Failure {
                code: 2,
                message: format!("no grpc-status; HTTP status {}", http.unwrap_or_default()),
            }),
        }
    }
}

impl ResponseHeaders {
    /// Decodes a complete header block. Returns `None` if it is malformed.
    pub(super) fn read(&mut self, block: &[u8]) -> Option<CallStatus> {
        let mut call = CallStatus::default();
        let decoded = self.0.decode(block, |_, name, value| match name {
            b":status" => call.http = number(value),
            b"grpc-status" => call.status = Some(number(value).unwrap_or(2)),
            b"grpc-message" => call.message = String::from_utf8_lossy(value).replace("%20", " "),
            _ => {}
        });
        decoded.ok().map(|()| call)
    }
}

fn number<N: std::str::FromStr>(text: &[u8]) -> Option<N> {
    str::from_utf8(text).ok()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_second_request_of_a_method_is_a_few_indexes() {
        let mut headers = RequestHeaders::new("localhost:2379");
        let mut out = Vec::new();
        headers.write("/etcdserverpb.KV/Put", &mut out);
        headers.write("/etcdserverpb.KV/Range", &mut out);
        out.clear();
        headers.write("/etcdserverpb.KV/Put", &mut out);
        // Six entries: authority, three common ones, Put and Range. The newest has index 62.
        assert_eq!(
            out,
            [0x83, 0x86, 0x80 | 67, 0x80 | 66, 0x80 | 65, 0x80 | 64, 0x80 | 63]
        );
    }

    #[test]
    fn a_status_is_found_by_its_index() {
        let mut block = vec![0x88];
        literal(0, "grpc-status", "0", &mut block);
        literal(0, "grpc-message", "", &mut block);
        let mut headers = ResponseHeaders::default();
        assert_eq!(headers.read(&block).unwrap().result(), Ok(()));
        assert_eq!(headers.read(&[0x80 | 63, 0x80 | 62]).unwrap().result(), Ok(()));
    }

    #[test]
    fn an_error_keeps_its_message() {
        let mut block = Vec::new();
        literal(0, "grpc-status", "11", &mut block);
        literal(0, "grpc-message", "etcdserver:%20mvcc", &mut block);
        let result = ResponseHeaders::default().read(&block).unwrap().result();
        assert_eq!(
            result.unwrap_err(),
            Failure {
                code: 11,
                message: "etcdserver: mvcc".into()
            }
        );
    }
}
