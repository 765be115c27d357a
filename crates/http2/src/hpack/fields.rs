//! Fields that the connection or gRPC knows by name.

/// Name of a header field with its own slot in a [`Head`](crate::Head).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Known {
    /// `:method`
    Method,
    /// `:scheme`
    Scheme,
    /// `:authority`
    Authority,
    /// `:path`
    Path,
    /// `content-type`
    ContentType,
    /// `content-length`
    ContentLength,
    /// `te`
    Te,
    /// `grpc-timeout`
    GrpcTimeout,
    /// `grpc-encoding`
    GrpcEncoding,
    /// `token`: etcd's name for credentials.
    Token,
    /// `authorization`
    Authorization,
    /// `hasleader`: the client requires a member that knows a leader.
    HasLeader,
    /// `client-api-version`
    ClientApiVersion,
    /// `traceparent`: the span of the client.
    TraceParent,
    /// `host`
    Host,
    /// Any other name.
    Other,
    /// A field that makes a request malformed: an unknown pseudo-header, a name that is only valid in HTTP/1, or invalid
    /// characters.
    Invalid,
}

impl Known {
    /// Number of names with a slot.
    pub(crate) const SLOTS: usize = Known::Other as usize;

    /// Returns whether the name starts with a colon.
    pub(crate) fn is_pseudo(self) -> bool {
        self as u8 <= Known::Path as u8
    }

    /// Checks a field that was received, and finds its slot.
    pub(crate) fn classify(name: &[u8], value: &[u8]) -> Known {
        let known = match name {
            b":method" => Known::Method,
            b":scheme" => Known::Scheme,
            b":authority" => Known::Authority,
            b":path" => Known::Path,
            b"content-type" => Known::ContentType,
            b"content-length" => Known::ContentLength,
            b"te" => Known::Te,
            b"grpc-timeout" => Known::GrpcTimeout,
            b"grpc-encoding" => Known::GrpcEncoding,
            b"token" => Known::Token,
            b"authorization" => Known::Authorization,
            b"hasleader" => Known::HasLeader,
            b"client-api-version" => Known::ClientApiVersion,
            b"traceparent" => Known::TraceParent,
            b"host" => Known::Host,
            b"connection" | b"keep-alive" | b"proxy-connection" | b"transfer-encoding" | b"upgrade" => {
                Known::Invalid
            }
            name if !name.is_empty() && name.iter().all(|byte| is_name_byte(*byte)) => Known::Other,
            _ => Known::Invalid,
        };
        let is_valid = match known {
            Known::Te => value.eq_ignore_ascii_case(b"trailers"),
            // Never interpreted as a host without a check.
            _ => value.iter().all(|byte| is_value_byte(*byte)),
        };
        if is_valid { known } else { Known::Invalid }
    }
}

/// Returns whether a header name may contain the byte: a token character (RFC 9110, section 5.6.2) in lower case.
fn is_name_byte(byte: u8) -> bool {
    matches!(byte,
        b'a'..=b'z' | b'0'..=b'9' | b'!' | b'#' | b'$' | b'%' | b'&' | b'\'' | b'*' | b'+' | b'-' | b'.' | b'^'
        | b'_' | b'`' | b'|' | b'~')
}

/// Returns whether a header value may contain the byte: no control characters except tabs, as in Go.
fn is_value_byte(byte: u8) -> bool {
    byte == b'\t' || byte >= b' ' && byte != 0x7f
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_that_go_rejects_are_invalid() {
        for (name, value) in [
            ("", ""),
            ("Upper", ""),
            ("a b", ""),
            ("a:b", ""),
            (":status", "200"),
            (":unknown", ""),
            ("connection", "close"),
            ("transfer-encoding", "chunked"),
            ("te", "gzip"),
            ("a", "line\r\nfeed: x"),
            ("a", "nul\0"),
            (":path", "/\u{7f}"),
        ] {
            let known = Known::classify(name.as_bytes(), value.as_bytes());
            assert_eq!(known, Known::Invalid, "{name}: {value}");
        }
    }

    /// Catches the reason for which old clients were rejected: their authority is a URL or an internal name.
    #[test]
    fn any_authority_is_accepted() {
        for authority in ["http://127.0.0.1:2379", "#initially=[https://a:2379]", "", "a b"] {
            assert_eq!(
                Known::classify(b":authority", authority.as_bytes()),
                Known::Authority
            );
        }
    }
}
