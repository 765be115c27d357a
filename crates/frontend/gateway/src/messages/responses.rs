//! Responses of streaming handlers.

use std::pin::Pin;

/// A stream of responses.
pub(crate) type Responses<T> = Pin<Box<dyn futures::Stream<Item = Result<T, tonic::Status>> + Send>>;
