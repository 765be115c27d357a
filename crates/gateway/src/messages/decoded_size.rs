//! Estimates the memory of requests, and rejects those that would exhaust the memory while they are decoded. An empty item of a list takes two bytes on the
//! wire, and over a hundred afterwards. Permissions can only be checked after that.

use super::large_txns::{ORDINARY_OPERATIONS_MAX, items_and_lists};
use crate::status::rejected;
use admission::memory::SMALL_BYTES;
use api::methods::Rpc;
use model::Rejection;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{Kind, MessageDescriptor};
use tonic::Status;

/// Several times what any method accepts, apart from transactions.
const FIELDS_MAX: usize = 1 << 16;
/// Memory for an operation of a transaction and its response.
const TXN_ITEM_BYTES: usize = 256;
/// Even a list of one operation has room for four.
const TXN_LIST_BYTES: usize = 3 * TXN_ITEM_BYTES;
/// Memory that any member grants a transaction. It is enough for 250,000 operations.
const TXN_BYTES_MIN: usize = 64 << 20;
/// Memory for a field of any other request.
const FIELD_BYTES: usize = 128;
/// A longer message arrives in several frames, which are charged as they come.
pub(crate) const FRAME_BYTES: usize = 16 << 10;

/// Returns the memory that a call keeps for its message while it waits, as far as nothing else accounts for it.
pub(crate) fn held_bytes(method: Rpc, message: &[u8]) -> usize {
    let decoded = match method {
        Rpc::Range | Rpc::Put | Rpc::DeleteRange => 0,
        Rpc::Txn => match items_and_lists(message, 0) {
            // It is only decoded when it has its turn.
            (items, _) if items > ORDINARY_OPERATIONS_MAX => 0,
            counts => txn_bytes(counts),
        },
        // Not worth counting, because a field takes at least two bytes.
        _ if message.len() / 2 * FIELD_BYTES < SMALL_BYTES => 0,
        _ => fields(method, message) * FIELD_BYTES,
    };
    message.len().min(FRAME_BYTES) + decoded
}

fn txn_bytes((items, lists): (u32, u32)) -> usize {
    items as usize * TXN_ITEM_BYTES + lists as usize * TXN_LIST_BYTES
}

fn fields(method: Rpc, message: &[u8]) -> usize {
    let mut count = 0;
    if let Some(descriptor) = crate::audit::request_descriptor(method) {
        count_fields(&descriptor, message, &mut count);
    }
    count
}

/// Checks a message without its gRPC header. `memory_limit` is the memory for all clients.
pub(crate) fn check(method: Rpc, message: &[u8], memory_limit: usize) -> Result<(), Status> {
    if message.len() <= FIELDS_MAX {
        return Ok(());
    }
    if method == Rpc::Txn {
        if txn_bytes(items_and_lists(message, 0)) > memory_limit.max(TXN_BYTES_MIN) {
            return Err(rejected(Rejection::TooManyOps));
        }
        return Ok(());
    }
    if fields(method, message) > FIELDS_MAX {
        return Err(Status::invalid_argument(format!(
            "a request can have at most {FIELDS_MAX} fields and list items"
        )));
    }
    Ok(())
}

/// Ends at malformed bytes, as the decoder does. Only transactions can contain themselves, so this recursion is shallow.
fn count_fields(descriptor: &MessageDescriptor, mut bytes: &[u8], count: &mut usize) -> Option<()> {
    while !bytes.is_empty() && *count <= FIELDS_MAX {
        *count += 1;
        let (number, wire_type) = decode_key(&mut bytes).ok()?;
        if wire_type != WireType::LengthDelimited {
            let before = bytes.len();
            let skipped = skip_field(wire_type, number, &mut bytes, DecodeContext::default());
            // The audit log's decoder keeps the fields of an unknown group.
            if wire_type == WireType::StartGroup {
                *count += (before - bytes.len()) / 2;
            }
            skipped.ok()?;
            continue;
        }
        let len = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
        let value = bytes.split_off(..len)?;
        match descriptor.get_field(number).map(|field| field.kind()) {
            Some(Kind::Message(nested)) => count_fields(&nested, value, count)?,
            Some(Kind::String | Kind::Bytes) | None => {}
            // A packed list of varints.
            Some(_) => *count += value.iter().filter(|byte| **byte < 0x80).count(),
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn field(number: u32, value: Vec<u8>) -> Vec<u8> {
        let mut out = Vec::new();
        prost::encoding::bytes::encode(number, &value, &mut out);
        out
    }

    #[test]
    fn a_transaction_must_fit_into_the_memory() {
        let nest = |txn| field(2, field(4, txn));
        let puts = field(2, field(2, field(1, b"k".to_vec()))).repeat(42);
        let widest = nest(nest(puts).repeat(43)).repeat(43);
        assert!(check(Rpc::Txn, &widest.repeat(3), 0).is_ok());
        let chain = (0..40).fold(Vec::new(), |txn, _| nest(txn));
        for txn in [
            b"\x12\0".repeat(300_000),
            nest(b"\x0a\0".repeat(300_000)),
            chain.repeat(4000),
        ] {
            let error = check(Rpc::Txn, &txn, 64 << 20).unwrap_err();
            assert_eq!(error.message(), "etcdserver: too many operations in txn request");
            assert!(check(Rpc::Txn, &txn, 1 << 30).is_ok());
        }
    }

    #[test]
    fn other_requests_have_few_fields() {
        let group = [&[0xa3, 0x06][..], &b"\x78\0".repeat(100_000), &[0xa4, 0x06]].concat();
        for (method, request, is_accepted) in [
            (Rpc::Put, field(2, vec![0; 1 << 20]), true),
            (
                Rpc::Owners,
                field(2, b"some/long/key".to_vec()).repeat(10_000),
                true,
            ),
            (Rpc::Owners, field(1, vec![1; 100_000]), false),
            (Rpc::Authors, b"\x0a\0".repeat(100_000), false),
            (Rpc::Resign, field(1, b"\x78\0".repeat(100_000)), false),
            (Rpc::Status, group, false),
        ] {
            assert_eq!(
                check(method, &request, 1 << 30).is_ok(),
                is_accepted,
                "{method:?}"
            );
        }
    }
}
