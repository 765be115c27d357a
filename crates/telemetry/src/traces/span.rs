//! A recorded operation.

use crate::traces::{SpanContext, SpanId};
use std::borrow::Cow;
use std::time::Duration;

/// A finished operation of a trace.
#[derive(Clone, PartialEq, Debug)]
pub struct Span {
    /// Trace and id.
    pub context: SpanContext,
    /// The span that caused this one. `None` for the first one of a trace.
    pub parent: Option<SpanId>,
    /// Name of the operation.
    pub name: Cow<'static, str>,
    /// Side of a call.
    pub kind: Kind,
    /// Start, since the Unix epoch.
    pub start: Duration,
    /// End, since the Unix epoch.
    pub end: Duration,
    /// Details.
    pub attributes: Vec<(&'static str, Value)>,
    /// Description of the error with which the operation failed.
    pub error: Option<&'static str>,
}

/// Side of a call that a span describes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// No call: an operation within a member.
    Internal,
    /// The server's side.
    Server,
}

/// Value of an attribute.
#[derive(Clone, PartialEq, Debug)]
pub enum Value {
    /// A text.
    Text(Cow<'static, str>),
    /// A number.
    Number(i64),
}

impl Span {
    /// Creates the span of an operation within a member, with a random id. Times are since the Unix epoch.
    pub fn internal(parent: &SpanContext, name: &'static str, start: Duration, end: Duration) -> Span {
        Span {
            context: SpanContext {
                trace_id: parent.trace_id,
                span_id: random_id(),
            },
            parent: Some(parent.span_id),
            name: Cow::Borrowed(name),
            kind: Kind::Internal,
            start,
            // Clocks can be set back.
            end: end.max(start),
            attributes: Vec::new(),
            error: None,
        }
    }
}

/// Returns an id for a new span.
pub(crate) fn random_id() -> SpanId {
    // Zero is not valid.
    rand::random::<u64>().max(1).to_be_bytes()
}
