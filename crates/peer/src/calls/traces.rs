//! Announcements of traced requests as messages.

use api::quorate::peer as pb;
use telemetry::traces::{SpanContext, TracedRequest};

/// Creates the announcement of requests.
pub(crate) fn encode(requests: &[TracedRequest]) -> pb::TraceAnnouncement {
    let message = |request: &TracedRequest| pb::TracedRequest {
        id: request.id,
        trace_id: request.parent.trace_id.to_vec().into(),
        span_id: request.parent.span_id.to_vec().into(),
    };
    pb::TraceAnnouncement {
        requests: requests.iter().map(message).collect(),
    }
}

/// Returns the announced requests, without those whose ids have a wrong length.
pub(crate) fn decode(announcement: pb::TraceAnnouncement) -> Vec<TracedRequest> {
    let request = |request: &pb::TracedRequest| {
        let parent = SpanContext {
            trace_id: request.trace_id[..].try_into().ok()?,
            span_id: request.span_id[..].try_into().ok()?,
        };
        Some(TracedRequest {
            id: request.id,
            parent,
        })
    };
    announcement.requests.iter().filter_map(request).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn malformed_announcements_are_ignored() {
        let valid = TracedRequest {
            id: 7,
            parent: SpanContext {
                trace_id: [1; 16],
                span_id: [2; 8],
            },
        };
        let mut announcement = encode(&[valid, valid, valid]);
        announcement.requests[0].trace_id.truncate(15);
        announcement.requests[1].span_id.clear();
        assert_eq!(decode(announcement), [valid]);
    }
}
