//! Responses of streaming handlers.

use super::grpc_body::GrpcBody;
use super::unary;
use crate::transport::error_text::bounded_status;
use futures::{StreamExt, stream};
use http::{HeaderMap, Response};
use http_body::Frame;
use http_body_util::StreamBody;
use prost::Message;
use std::pin::Pin;
use tonic::Status;

/// A stream of responses.
pub(crate) type Responses<T> = Pin<Box<dyn futures::Stream<Item = Result<T, Status>> + Send>>;

/// Encodes each response of a subscription into a buffer of its own. tonic's encoder would keep the size of the largest
/// one, uncharged, for as long as the stream is idle.
pub(crate) fn write<M: Message + 'static>(
    result: Result<tonic::Response<Responses<M>>, Status>,
) -> Response<GrpcBody> {
    let responses = match result {
        Ok(response) => response.into_inner(),
        Err(status) => return unary::error_response(status),
    };
    let frames = stream::unfold(Some(responses), |responses| async move {
        let mut responses = responses?;
        let end = match responses.next().await.map(|next| unary::frame(&next?)) {
            Some(Ok(framed)) => return Some((Ok(Frame::data(framed)), Some(responses))),
            Some(Err(status)) => bounded_status(status),
            None => Status::ok(""),
        };
        let mut trailers = HeaderMap::new();
        let added = end.add_header(&mut trailers);
        Some((added.map(|()| Frame::trailers(trailers)), None))
    });
    let body = tonic::body::Body::new(StreamBody::new(frames.fuse()));
    unary::ok_response(GrpcBody::Stream(body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::PutRequest;
    use std::future::poll_fn;

    /// Fault: an idle stream keeps the allocation of a response that its client has read.
    #[tokio::test]
    async fn a_subscription_keeps_nothing_of_a_sent_response() {
        let large = PutRequest {
            value: vec![7; 100_000].into(),
            ..Default::default()
        };
        let responses: Responses<_> =
            Box::pin(stream::iter([Ok(large.clone()), Err(Status::unknown("gone"))]));
        let mut body = write(Ok(tonic::Response::new(responses))).into_body();
        let mut next = async || poll_fn(|cx| body.poll_frame(cx)).await.map(Result::unwrap);
        let data = next().await.unwrap().into_data().unwrap();
        assert!(data.is_unique());
        assert_eq!(PutRequest::decode(&data[unary::HEADER..]), Ok(large));
        let trailers = next().await.unwrap().into_trailers().unwrap();
        assert_eq!(trailers["grpc-message"], "gone");
        assert!(next().await.is_none());
    }
}
