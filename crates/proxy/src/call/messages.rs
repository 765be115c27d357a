//! The messages in the bodies of gRPC calls.

use bytes::{BufMut, Bytes};
use futures::{StreamExt, TryStreamExt};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Response};
use http_body::Frame;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost::Message;
use tonic::Status;
use tonic::body::Body;

/// Bytes before a message: the compression flag and the length.
pub(crate) const PREFIX_LEN: usize = 5;

/// A body that has been received to its end.
pub(crate) struct Received {
    /// The message with its prefix; `None` if it is missing or incomplete.
    pub(crate) message: Option<Bytes>,
    /// The trailers; empty without any.
    pub(crate) trailers: HeaderMap,
}

/// Receives a body with at most one message. `admit` gets the length of the message before its content has arrived.
pub(crate) async fn receive(
    body: &mut Body,
    mut admit: impl FnMut(usize) -> Result<(), Status>,
) -> Result<Received, Status> {
    let (mut bytes, mut expected, mut trailers) = (Vec::<u8>::new(), None, HeaderMap::new());
    while let Some(frame) = body.frame().await {
        match frame?.into_data() {
            Ok(data) => bytes.extend_from_slice(&data),
            Err(frame) => trailers = frame.into_trailers().unwrap_or_default(),
        }
        if let (None, Some([_, len @ ..])) = (expected, bytes.first_chunk::<PREFIX_LEN>()) {
            let len = u32::from_be_bytes(*len) as usize;
            admit(len)?;
            expected = Some(PREFIX_LEN + len);
        }
        if expected.is_some_and(|expected| bytes.len() > expected) {
            return Err(Status::internal("grpc: received more than one message"));
        }
    }
    bytes.shrink_to_fit();
    Ok(Received {
        message: (expected == Some(bytes.len())).then(|| bytes.into()),
        trailers,
    })
}

/// Changes each message of a member's stream. Keeps only the bytes of a message that is not complete yet.
pub(crate) fn map<T: Message + Default>(body: Body, change: impl Fn(T) -> T + Send + 'static) -> Body {
    let mut partial = Vec::new();
    let mut convert = move |data: Bytes| -> Result<Bytes, Status> {
        partial.extend_from_slice(&data);
        let (mut rest, mut output) = (&partial[..], Vec::new());
        while let Some([_, len @ ..]) = rest.first_chunk::<PREFIX_LEN>()
            && let Some((message, after)) =
                rest.split_at_checked(PREFIX_LEN + u32::from_be_bytes(*len) as usize)
        {
            output.extend_from_slice(&encode(&change(decode(&Bytes::copy_from_slice(message))?)));
            rest = after;
        }
        if rest.len() < partial.len() {
            partial = rest.to_vec();
        }
        Ok(output.into())
    };
    let frames = BodyStream::new(body).map(move |frame| match frame?.into_data() {
        Ok(data) => convert(data).map(Frame::data),
        Err(trailers) => Ok(trailers),
    });
    let has_content =
        |frame: &Frame<Bytes>| std::future::ready(!frame.data_ref().is_some_and(Bytes::is_empty));
    Body::new(StreamBody::new(frames.try_filter(has_content)))
}

/// Encodes a message with its prefix.
pub(crate) fn encode(message: &impl Message) -> Bytes {
    let len = message.encoded_len();
    let mut bytes = Vec::with_capacity(PREFIX_LEN + len);
    bytes.put_u8(0);
    bytes.put_u32(u32::try_from(len).unwrap_or(u32::MAX));
    message.encode_raw(&mut bytes);
    bytes.into()
}

/// Decodes a complete message with its prefix.
pub(crate) fn decode<T: Message + Default>(message: &Bytes) -> Result<T, Status> {
    if message[0] != 0 {
        return Err(Status::unimplemented(
            "grpc: a compressed message needs the header grpc-encoding: gzip",
        ));
    }
    T::decode(message.slice(PREFIX_LEN..))
        .map_err(|error| Status::internal(format!("grpc: error unmarshalling message: {error}")))
}

/// Returns the response of a successful call. `message` has its prefix.
pub(crate) fn response(message: Bytes) -> Response<Body> {
    let trailers = HeaderMap::from_iter([(Status::GRPC_STATUS, HeaderValue::from_static("0"))]);
    let frames = [Frame::data(message), Frame::trailers(trailers)].map(Ok::<_, Status>);
    response_with(Body::new(StreamBody::new(futures::stream::iter(frames))))
}

/// Returns a gRPC response whose body has its messages and its status.
pub(crate) fn response_with(body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let content_type = HeaderValue::from_static("application/grpc");
    response.headers_mut().insert(CONTENT_TYPE, content_type);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: a message that spans frames, or shares one, is lost or passes unchanged.
    #[tokio::test]
    async fn every_message_is_changed_wherever_the_frames_end() {
        let stream = |texts: [&str; 3]| texts.map(|text| encode(&text.to_owned())).concat();
        let input = stream(["first", "", "third"]);
        for size in 1..=input.len() {
            let frames = input
                .chunks(size)
                .map(|data| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(data))));
            let body = Body::new(StreamBody::new(futures::stream::iter(Vec::from_iter(frames))));
            let output = map(body, |text: String| text + "!").collect().await.unwrap();
            assert_eq!(output.to_bytes(), stream(["first!", "!", "third!"]), "{size}");
        }
    }
}
