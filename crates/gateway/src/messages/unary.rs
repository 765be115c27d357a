//! Decodes and encodes unary calls, which are nearly all calls.
//!
//! tonic treats them as streams of one message, with the buffers, decoders and boxes of a stream. Here the request is
//! decoded in place from the connection's bytes. The response is encoded once, into a buffer of exactly its size.

use crate::messages::decoded_size;
use crate::messages::grpc_body::GrpcBody;
use crate::messages::large_txns::operations_if_large;
use crate::messages::request_body::RequestBody;
use crate::transport::error_text::bounded_status;
use crate::transport::refusal::malformed;
use admission::memory::Charge;
use api::methods::Rpc;
use api::outcome::Outcome;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderValue, Request, Response, header};
use http_body_util::BodyExt;
use node::RequestStats;
use prost::Message;
use std::collections::VecDeque;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

/// Length of a message's gRPC header: compression flag and length.
pub(crate) const HEADER: usize = 5;
/// Maximum memory reserved for a message before its bytes have arrived.
const RESERVED_MAX: usize = 256 << 10;

/// Decodes the request of a call, which has been [received](receive).
///
/// The charge covers the memory of a large request and must be held until the request has been handled.
pub(crate) fn read<M: Message + Default>(
    request: Request<RequestBody>,
) -> Result<(tonic::Request<M>, Option<Charge>), Status> {
    let (parts, mut body) = request.into_parts();
    let message = decode(body.take_received()).map_err(|status| Outcome::NotApplied.add_to(status))?;
    let request = tonic::Request::from_parts(
        MetadataMap::from_headers(parts.headers),
        parts.extensions,
        message,
    );
    Ok((request, body.take_charge()))
}

/// Receives the only message of a call, with its gRPC header.
pub(crate) async fn receive(parts: &http::request::Parts, body: &mut RequestBody) -> Result<Bytes, Status> {
    let mut bytes = Bytes::new();
    let mut joined = BytesMut::new();
    while let Some(frame) = body.frame().await {
        let Ok(data) = frame?.into_data() else {
            continue;
        };
        if data.is_empty() {
            continue;
        }
        // Messages of up to 16 KiB arrive in one frame and are not copied.
        if bytes.is_empty() && joined.is_empty() {
            if is_whole(&data) {
                check_single(&data)?;
                bytes = data;
                continue;
            }
            body.check_caller(parts, frame_len(&data)).await?;
            // The announced length is only a claim: its bytes may never arrive.
            joined.reserve(frame_len(&data).min(RESERVED_MAX).max(data.len()));
        } else if !bytes.is_empty() || is_whole(&joined) {
            return Err(second_message());
        }
        joined.put(data);
        check_single(&joined)?;
    }
    if !joined.is_empty() {
        bytes = joined.freeze();
    }
    RequestStats::update(|stats| stats.request_bytes = bytes.len());
    let message = bytes.get(HEADER..).unwrap_or_default();
    decoded_size::check(body.method(), message, body.memory().limit())?;
    // Describing a transaction decodes it, so a large one waits for its turn first.
    if let Some(account) = body.account()
        && !(body.method() == Rpc::Txn && operations_if_large(message).is_some())
    {
        account.describe(&bytes);
    }
    Ok(bytes)
}

/// Rejects data after the first message. A body can deliver several frames together.
fn check_single(bytes: &[u8]) -> Result<(), Status> {
    match is_whole(bytes) && bytes.len() > frame_len(bytes) {
        true => Err(second_message()),
        false => Ok(()),
    }
}

fn second_message() -> Status {
    malformed(Status::internal(
        "grpc: received more than one message for a unary call",
    ))
}

/// Returns whether `bytes` contains a complete message.
fn is_whole(bytes: &[u8]) -> bool {
    bytes.len() >= HEADER && bytes.len() >= frame_len(bytes)
}

/// Returns the length of the message that starts here, including its header. The body has already rejected messages
/// that are too large.
fn frame_len(bytes: &[u8]) -> usize {
    match bytes.first_chunk::<HEADER>() {
        Some([_, len @ ..]) => HEADER + u32::from_be_bytes(*len) as usize,
        None => 0,
    }
}

fn decode<M: Message + Default>(mut bytes: Bytes) -> Result<M, Status> {
    let Some([compressed, ..]) = bytes.first_chunk::<HEADER>() else {
        return Err(Status::internal("Missing request message."));
    };
    if *compressed != 0 {
        return Err(Status::unimplemented(
            "grpc: a compressed message needs the header grpc-encoding: gzip",
        ));
    }
    let len = frame_len(&bytes) - HEADER;
    bytes.advance(HEADER);
    if bytes.len() < len {
        return Err(Status::internal("unexpected EOF"));
    }
    bytes.truncate(len);
    M::decode(bytes).map_err(|error| Status::internal(format!("grpc: error unmarshalling request: {error}")))
}

/// Encodes the response to a call.
pub(crate) fn write<M: Message>(result: Result<tonic::Response<M>, Status>) -> Response<GrpcBody> {
    let framed = result.and_then(|response| {
        let (metadata, message, _) = response.into_parts();
        Ok((frame(&message)?, metadata))
    });
    match framed {
        Ok((framed, metadata)) => {
            let mut response = ok_response(GrpcBody::message(framed));
            response.headers_mut().extend(metadata.into_headers());
            response
        }
        Err(status) => error_response(status),
    }
}

/// Encodes a message with its gRPC header.
pub(super) fn frame(message: &impl Message) -> Result<Bytes, Status> {
    let len = message.encoded_len();
    let mut framed = start_message(len, len)?;
    // Cannot fail, because the buffer grows as needed.
    message.encode_raw(&mut framed);
    Ok(framed.freeze())
}

/// Encodes a response that contains already encoded `fields`, between the fields of `before` and those of `after`.
pub(crate) fn write_with_encoded_fields<M: Message>(
    before: &M,
    fields: Vec<Bytes>,
    after: &M,
) -> Response<GrpcBody> {
    let len: usize = fields.iter().map(Bytes::len).sum();
    let (len_before, len_after) = (before.encoded_len(), after.encoded_len());
    let is_short = len <= JOINED_MAX;
    let capacity = if is_short {
        len_before + len + len_after
    } else {
        len_before
    };
    let mut framed = match start_message(len_before + len + len_after, capacity) {
        Ok(framed) => framed,
        Err(status) => return error_response(status),
    };
    before.encode_raw(&mut framed);
    if is_short {
        fields.into_iter().for_each(|chunk| framed.put(chunk));
        after.encode_raw(&mut framed);
        return ok_response(GrpcBody::message(framed.freeze()));
    }
    let mut chunks = VecDeque::with_capacity(fields.len() + 2);
    chunks.push_back(framed.freeze());
    chunks.extend(fields);
    chunks.push_back(after.encode_to_vec().into());
    chunks.retain(|chunk| !chunk.is_empty());
    ok_response(GrpcBody::Chunks(chunks))
}

/// Up to this size, chunks are copied into one buffer: sending each separately costs more.
const JOINED_MAX: usize = 4 << 10;

/// Allocates `capacity` bytes after a gRPC header for a message of `len` bytes.
fn start_message(len: usize, capacity: usize) -> Result<BytesMut, Status> {
    let announced = check_len(len)?;
    let mut framed = BytesMut::with_capacity(HEADER + capacity);
    framed.put_u8(0);
    framed.put_u32(announced);
    Ok(framed)
}

/// Returns the length of a message as its gRPC header contains it, or an error if it is too long.
pub(crate) fn check_len(len: usize) -> Result<u32, Status> {
    let text = "grpc: trying to send message larger than max";
    u32::try_from(len).map_err(|_| Status::new(Code::ResourceExhausted, text))
}

/// Returns a successful response with the given body.
pub(crate) fn ok_response(body: GrpcBody) -> Response<GrpcBody> {
    let mut response = Response::new(body);
    response
        .headers_mut()
        .insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

/// Returns the response to a failed call.
pub(crate) fn error_response(status: Status) -> Response<GrpcBody> {
    bounded_status(status)
        .into_http::<tonic::body::Body>()
        .map(GrpcBody::Stream)
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::pb::etcdserverpb::PutRequest;

    fn framed(message: &PutRequest) -> Bytes {
        let mut bytes = BytesMut::new();
        bytes.put_u8(0);
        bytes.put_u32(message.encoded_len() as u32);
        message.encode_raw(&mut bytes);
        bytes.freeze()
    }

    #[test]
    fn requests_are_decoded_without_a_copy() {
        let put = PutRequest {
            key: "key".into(),
            value: "value".into(),
            ..Default::default()
        };
        let bytes = framed(&put);
        let decoded: PutRequest = decode(bytes.clone()).unwrap();
        assert_eq!(decoded, put);
        assert!(bytes.as_ptr_range().contains(&decoded.value.as_ptr()));
    }

    #[test]
    fn a_second_message_is_rejected_as_soon_as_it_begins() {
        let message = framed(&PutRequest::default());
        for len in 0..=message.len() {
            assert!(check_single(&message[..len]).is_ok());
        }
        let next = [&message[..], &[0]].concat();
        assert_eq!(check_single(&next).unwrap_err().code(), Code::Internal);
    }

    #[test]
    fn invalid_requests_are_rejected() {
        let put = PutRequest {
            key: "key".into(),
            ..Default::default()
        };
        let bytes = framed(&put);
        for len in 0..bytes.len() {
            assert_eq!(
                decode::<PutRequest>(bytes.slice(..len)).unwrap_err().code(),
                Code::Internal
            );
        }
        let compressed = [&[1], &bytes[1..]].concat();
        assert_eq!(
            decode::<PutRequest>(compressed.into()).unwrap_err().code(),
            Code::Unimplemented
        );
        let garbage = Bytes::from_static(&[0, 0, 0, 0, 1, 0xff]);
        assert_eq!(decode::<PutRequest>(garbage).unwrap_err().code(), Code::Internal);
    }
}
