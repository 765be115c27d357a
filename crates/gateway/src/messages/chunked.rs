//! Encodes a response with many values while it frees them. One buffer would double its memory.

use super::grpc_body::GrpcBody;
use super::unary;
use bytes::{BufMut, Bytes, BytesMut};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::response_op::Response as Op;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use std::collections::VecDeque;
use std::mem::take;
use tonic::Status;

const CHUNK_BYTES: usize = 32 << 10;

/// Like [`unary::write`], for the response to a delete or a transaction.
pub(crate) fn write<M: Chunked>(result: Result<tonic::Response<M>, Status>) -> http::Response<GrpcBody> {
    match result {
        Ok(response) if response.get_ref().encoded_len() > CHUNK_BYTES => match encode(response.into_inner())
        {
            Ok(chunks) => unary::ok_response(GrpcBody::Chunks(chunks)),
            Err(status) => unary::error_response(status),
        },
        result => unary::write(result),
    }
}

fn encode(message: impl Chunked) -> Result<VecDeque<Bytes>, Status> {
    let mut out = Chunks::default();
    out.open.put_u8(0);
    out.open.put_u32(unary::check_len(message.encoded_len())?);
    message.move_into(&mut out);
    out.close();
    Ok(out.closed)
}

#[derive(Default)]
pub(crate) struct Chunks {
    closed: VecDeque<Bytes>,
    open: BytesMut,
}

impl Chunks {
    fn close(&mut self) {
        if !self.open.is_empty() {
            // A copy has no spare capacity, for which no client would be charged.
            self.closed.push_back(Bytes::copy_from_slice(&self.open));
            self.open.clear();
        }
    }

    fn begin_field(&mut self, number: u32, len: usize) {
        if self.open.len() + len > CHUNK_BYTES {
            self.close();
        }
        encode_key(number, WireType::LengthDelimited, &mut self.open);
        encode_varint(len as u64, &mut self.open);
    }

    fn message(&mut self, number: u32, message: impl Chunked) {
        self.begin_field(number, message.encoded_len());
        message.move_into(self);
    }

    fn key_values(&mut self, number: u32, encoded: impl IntoIterator<Item = Bytes>) {
        for kv in encoded {
            self.begin_field(number, kv.len());
            if kv.len() < CHUNK_BYTES / 4 {
                self.open.put_slice(&kv);
            } else {
                self.close();
                self.closed.push_back(kv);
            }
        }
    }
}

/// A message that can contain many values.
pub(crate) trait Chunked: Message {
    /// Appends the same bytes as [`Message::encode`].
    fn move_into(self, out: &mut Chunks);
}

impl Chunked for pb::RangeResponse {
    fn move_into(mut self, out: &mut Chunks) {
        if let Some(header) = self.header.take() {
            prost::encoding::message::encode(1, &header, &mut out.open);
        }
        out.key_values(2, take(&mut self.kvs));
        self.encode_raw(&mut out.open);
    }
}

impl Chunked for pb::PutResponse {
    fn move_into(mut self, out: &mut Chunks) {
        let previous = Some(take(&mut self.prev_kv)).filter(|kv| !kv.is_empty());
        self.encode_raw(&mut out.open);
        out.key_values(2, previous);
    }
}

impl Chunked for pb::DeleteRangeResponse {
    fn move_into(mut self, out: &mut Chunks) {
        let previous = take(&mut self.prev_kvs);
        self.encode_raw(&mut out.open);
        out.key_values(3, previous);
    }
}

impl Chunked for pb::TxnResponse {
    fn move_into(mut self, out: &mut Chunks) {
        let responses = take(&mut self.responses);
        self.encode_raw(&mut out.open);
        for op in responses {
            out.begin_field(3, op.encoded_len());
            match op.response {
                Some(Op::ResponseRange(range)) => out.message(1, range),
                Some(Op::ResponsePut(put)) => out.message(2, put),
                Some(Op::ResponseDeleteRange(delete)) => out.message(3, delete),
                Some(Op::ResponseTxn(txn)) => out.message(4, txn),
                None => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_have_the_usual_encoding_and_share_large_values() {
        let header = Some(pb::ResponseHeader {
            revision: 7,
            ..Default::default()
        });
        let large = Bytes::from(vec![1; 100_000]);
        let kvs: Vec<Bytes> = (0..400).map(|len| vec![len as u8; len * 30].into()).collect();
        let txn = |ops: Vec<Option<Op>>| pb::TxnResponse {
            header,
            succeeded: true,
            responses: ops
                .into_iter()
                .map(|response| pb::ResponseOp { response })
                .collect(),
        };
        let mut ops = vec![
            Some(Op::ResponseRange(pb::RangeResponse {
                header,
                kvs: kvs.clone(),
                more: true,
                count: 9,
            })),
            Some(Op::ResponseRange(Default::default())),
            None,
            Some(Op::ResponsePut(pb::PutResponse {
                header,
                prev_kv: large.clone(),
            })),
            Some(Op::ResponseDeleteRange(pb::DeleteRangeResponse {
                header,
                deleted: 3,
                prev_kvs: kvs,
            })),
        ];
        ops.push(Some(Op::ResponseTxn(txn(ops.clone()))));
        let expected = txn(ops.clone()).encode_to_vec();
        let chunks = Vec::from(encode(txn(ops)).unwrap());
        assert!(chunks.concat() == [&[0][..], &(expected.len() as u32).to_be_bytes(), &expected].concat());
        assert!(
            chunks
                .iter()
                .all(|chunk| chunk.len() < 2 * CHUNK_BYTES || chunk.as_ptr() == large.as_ptr())
        );
    }
}
