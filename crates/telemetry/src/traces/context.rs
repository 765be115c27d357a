//! Identity of spans, and its form in requests.

/// Identifies a trace. Never all zeros.
pub type TraceId = [u8; 16];

/// Identifies a span within its trace. Never all zeros.
pub type SpanId = [u8; 8];

/// Identifies a span and its trace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SpanContext {
    /// The trace.
    pub trace_id: TraceId,
    /// The span.
    pub span_id: SpanId,
}

/// The span of a client that has called this member.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RemoteParent {
    /// The client's span.
    pub(crate) context: SpanContext,
    /// Whether the client records the trace.
    pub(crate) is_sampled: bool,
}

/// A request in the Raft log that belongs to a trace.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TracedRequest {
    /// Id of the request in its log entry.
    pub id: u64,
    /// The span to which all members add theirs.
    pub parent: SpanContext,
}

impl RemoteParent {
    /// Length of a `traceparent` header of version 0.
    const LEN: usize = 55;

    /// Parses a `traceparent` header (W3C Trace Context, section 3.2). Returns `None` if it is invalid: the call then
    /// counts as one without a parent.
    pub fn parse(header: &[u8]) -> Option<RemoteParent> {
        let (known, rest) = header.split_at_checked(Self::LEN)?;
        let [version] = hex(&known[..2])?;
        // Later versions may append fields.
        let has_valid_end = match version {
            0 => rest.is_empty(),
            0xff => false,
            _ => rest.first().is_none_or(|next| *next == b'-'),
        };
        if !has_valid_end || [2, 35, 52].iter().any(|dash| known[*dash] != b'-') {
            return None;
        }
        let context = SpanContext {
            trace_id: hex(&known[3..35])?,
            span_id: hex(&known[36..52])?,
        };
        let [flags] = hex(&known[53..])?;
        let is_valid = context.trace_id != [0; 16] && context.span_id != [0; 8];
        is_valid.then_some(RemoteParent {
            context,
            is_sampled: flags & 1 != 0,
        })
    }
}

/// Decodes lower-case hexadecimal digits, the only ones that are valid in this header.
fn hex<const N: usize>(digits: &[u8]) -> Option<[u8; N]> {
    let digit = |byte: u8| match byte {
        b'0'..=b'9' => Some(byte - b'0'),
        b'a'..=b'f' => Some(byte - b'a' + 10),
        _ => None,
    };
    let mut bytes = [0; N];
    for (byte, pair) in bytes.iter_mut().zip(digits.as_chunks::<2>().0) {
        *byte = digit(pair[0])? << 4 | digit(pair[1])?;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    const VALID: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    fn parse(header: &str) -> Option<RemoteParent> {
        RemoteParent::parse(header.as_bytes())
    }

    #[test]
    fn the_parent_is_read_from_the_header() {
        let parent = parse(VALID).unwrap();
        assert!(parent.is_sampled);
        assert_eq!(parent.context.trace_id[..3], [0x0a, 0xf7, 0x65]);
        assert_eq!(
            parent.context.span_id,
            [0xb7, 0xad, 0x6b, 0x71, 0x69, 0x20, 0x33, 0x31]
        );
        // Other flags are reserved, and must be ignored.
        for (flags, is_sampled) in [("00", false), ("02", false), ("03", true), ("ff", true)] {
            let header = format!("{}{flags}", &VALID[..53]);
            assert_eq!(parse(&header).unwrap().is_sampled, is_sampled, "{flags}");
        }
    }

    #[test]
    fn later_versions_can_have_more_fields() {
        let later = VALID.replacen("00", "cc", 1);
        assert_eq!(parse(&later), parse(VALID));
        assert_eq!(parse(&format!("{later}-what-comes")), parse(VALID));
        assert_eq!(parse(&format!("{later}x")), None);
        assert_eq!(parse(&format!("{VALID}-more")), None);
        assert_eq!(parse(&VALID.replacen("00", "ff", 1)), None);
    }

    #[test]
    fn invalid_headers_are_ignored() {
        for header in [
            "",
            &VALID[..54],
            &VALID.to_uppercase(),
            &VALID.replace('-', "_"),
            "00-00000000000000000000000000000000-b7ad6b7169203331-01",
            "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
            "00-0af7651916cd43dd8448eb211c80319g-b7ad6b7169203331-01",
        ] {
            assert_eq!(parse(header), None, "{header}");
        }
    }
}
