//! Lets transactions with very many operations take turns.
//!
//! `max-txn-ops` limits each level of a transaction, so a nested one can have 200,000 operations. Each takes a few bytes on
//! the wire, for which its client is charged, but hundreds once it is decoded and answered.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use tokio::sync::{Semaphore, SemaphorePermit};

/// The most comparisons and operations that a transaction has without nesting, at the default `max-txn-ops`.
pub(super) const ORDINARY_OPERATIONS_MAX: u32 = 3 * 128;
/// Operations of all large transactions that are under way. A transaction with more runs alone.
const RUNNING_OPERATIONS_MAX: u32 = 1 << 16;
/// prost rejects messages that are nested more deeply.
const DEPTH_MAX: u32 = 100;

/// Field numbers of `TxnRequest` and `RequestOp`.
const SUCCESS: u32 = 2;
const FAILURE: u32 = 3;
const NESTED_TXN: u32 = 4;

/// Shared by all RPC threads, because the memory limit applies to the whole process.
pub(crate) static LARGE_TXNS: LargeTxns = LargeTxns::new();

/// The queue in which large transactions wait.
pub(crate) struct LargeTxns(Semaphore);

impl LargeTxns {
    const fn new() -> LargeTxns {
        LargeTxns(Semaphore::const_new(RUNNING_OPERATIONS_MAX as usize))
    }

    /// Waits until an encoded `TxnRequest` may be decoded. Hold the result until its response is encoded.
    pub(crate) async fn turn(&self, txn: &[u8]) -> Option<SemaphorePermit<'_>> {
        let operations = operations_if_large(txn)?.min(RUNNING_OPERATIONS_MAX);
        self.0.acquire_many(operations).await.ok()
    }
}

/// Returns the number of operations in an encoded `TxnRequest` if it has to wait for its turn.
pub(crate) fn operations_if_large(txn: &[u8]) -> Option<u32> {
    Some(items_and_lists(txn, 0).0).filter(|count| *count > ORDINARY_OPERATIONS_MAX)
}

/// Returns the numbers of comparisons and operations, and of the lists that contain them.
pub(super) fn items_and_lists(txn: &[u8], depth: u32) -> (u32, u32) {
    let (mut items, mut lists, mut previous) = (0, 0, None);
    for (number, operation) in embedded_messages(txn) {
        items += 1;
        lists += u32::from(previous.replace(number) != Some(number));
        if matches!(number, SUCCESS | FAILURE) && depth < DEPTH_MAX {
            for (_, txn) in embedded_messages(operation).filter(|(number, _)| *number == NESTED_TXN) {
                let nested = items_and_lists(txn, depth + 1);
                items += nested.0;
                lists += nested.1;
            }
        }
    }
    (items, lists)
}

/// Returns field numbers and contents. Ends at malformed bytes, which the decoder reports.
fn embedded_messages(mut bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !bytes.is_empty() {
            let (number, wire_type) = decode_key(&mut bytes).ok()?;
            if wire_type == WireType::LengthDelimited {
                let len = usize::try_from(decode_varint(&mut bytes).ok()?).ok()?;
                return Some((number, bytes.split_off(..len)?));
            }
            skip_field(wire_type, number, &mut bytes, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use model::pb::etcdserverpb::{RequestOp, TxnRequest, request_op::Request};
    use prost::Message;

    fn nested(widths: &[usize]) -> TxnRequest {
        let request = Some(match &widths[1..] {
            [] => Request::RequestRange(Default::default()),
            inner => Request::RequestTxn(nested(inner)),
        });
        TxnRequest {
            compare: vec![Default::default()],
            success: vec![
                RequestOp {
                    request: request.clone()
                };
                widths[0] - 1
            ],
            failure: vec![RequestOp { request }],
        }
    }

    #[test]
    fn operations_are_counted_at_all_levels() {
        let txn = nested(&[3, 4, 5]).encode_to_vec();
        assert_eq!(items_and_lists(&txn, 0).0, 4 + 3 * 5 + 12 * 6);
        let after_unknown_field = [&[0x78, 1], &txn[..]].concat();
        assert_eq!(items_and_lists(&after_unknown_field, 0).0, 91);
        assert!((0..txn.len()).all(|cut| items_and_lists(&txn[..cut], 0).0 < 91));
    }

    #[test]
    fn only_large_transactions_wait_for_each_other() {
        let (line, large) = (LargeTxns::new(), nested(&[42, 42, 42]).encode_to_vec());
        let first = line.turn(&large).now_or_never().unwrap();
        assert!(line.turn(&large).now_or_never().is_none());
        assert!(
            line.turn(&nested(&[128]).encode_to_vec())
                .now_or_never()
                .is_some()
        );
        drop(first);
        assert!(line.turn(&large).now_or_never().is_some());
    }
}
