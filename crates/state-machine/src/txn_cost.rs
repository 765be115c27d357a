//! Cost of a transaction, checked before it is proposed.
//!
//! A small transaction can contain thousands of ranges over all keys. Every member would execute it in the thread that
//! applies all writes, which then wait. A transaction may therefore visit only a limited number of keys. One that visits
//! no key twice is always accepted, like a single range or delete.

use model::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::{Compare, RangeRequest, RequestOp, TxnRequest};
use model::{KeyRange, Rejection};
use mvcc::{Read, View};

/// Default for the number of keys that a transaction may visit. That many take a second or two.
pub const TXN_KEYS_MAX: u64 = 1_000_000;

/// Keys that counting a range visits at most: those of the two chunks of the count index at its ends.
const COUNT_KEYS_MAX: u64 = 2048;

/// Number of ranges above which deleted keys matter. Their number is unknown, but few ranges cannot multiply it much.
const UNMEASURED_RANGES_MAX: usize = 16;

/// Returns the number of operations and comparisons that can visit more than one key.
pub fn ranges(request: &TxnRequest) -> usize {
    let compares = request.compare.iter();
    let ops = request.success.iter().chain(&request.failure);
    compares.filter(|compare| !compare.range_end.is_empty()).count()
        + ops
            .map(|op| match &op.request {
                Some(Op::RequestRange(range)) => usize::from(!range.range_end.is_empty()),
                Some(Op::RequestDeleteRange(delete)) => usize::from(!delete.range_end.is_empty()),
                Some(Op::RequestTxn(nested)) => ranges(nested),
                Some(Op::RequestPut(_)) | None => 0,
            })
            .sum::<usize>()
}

/// Rejects a transaction that would visit more than `keys_max` keys, and more than there are. Uses only memory.
pub fn check(view: &View, request: &TxnRequest, keys_max: u64) -> Result<(), Rejection> {
    match txn_keys(view, request) > limit(view, keys_max) {
        true => Err(Rejection::TooManyTxnKeys),
        false => Ok(()),
    }
}

/// Returns whether a transaction with this number of [`ranges`] also needs [`check_rows`].
pub fn needs_row_check(ranges: usize) -> bool {
    ranges > UNMEASURED_RANGES_MAX
}

/// Like [`check`], but also counts the deleted keys that are not compacted yet. Reads from the store, up to twice the
/// limit, because it includes both branches.
pub fn check_rows(view: &View, request: &TxnRequest, keys_max: u64) -> mvcc::Result<()> {
    let mut rows_left = limit(view, keys_max).saturating_mul(2);
    measure_txn(view, request, &mut rows_left)
}

/// Returns the number of keys that a transaction may visit: never fewer than there are.
fn limit(view: &View, keys_max: u64) -> u64 {
    keys_max.max(view.count_max(&KeyRange::all()))
}

fn txn_keys(view: &View, request: &TxnRequest) -> u64 {
    let compares = request
        .compare
        .iter()
        .map(|compare| match compare.range_end.is_empty() {
            true => 0,
            false => view.count_max(&compared(compare)),
        });
    let success = branch_keys(view, &request.success);
    let failure = branch_keys(view, &request.failure);
    compares.fold(success.max(failure), u64::saturating_add)
}

fn branch_keys(view: &View, ops: &[RequestOp]) -> u64 {
    let keys = ops.iter().map(|op| match &op.request {
        Some(Op::RequestRange(range)) if !range.range_end.is_empty() => {
            let keys = KeyRange::new(range.key.clone(), range.range_end.clone());
            view.count_max(&keys).min(visited_keys_max(view, range))
        }
        Some(Op::RequestDeleteRange(delete)) if !delete.range_end.is_empty() => {
            view.count_max(&KeyRange::new(delete.key.clone(), delete.range_end.clone()))
        }
        Some(Op::RequestTxn(nested)) => txn_keys(view, nested),
        _ => 0,
    });
    keys.fold(0, u64::saturating_add)
}

fn measure_txn(view: &View, request: &TxnRequest, rows_left: &mut u64) -> mvcc::Result<()> {
    for compare in &request.compare {
        measure(view, &compared(compare), 0, u64::MAX, rows_left)?;
    }
    for op in request.success.iter().chain(&request.failure) {
        match &op.request {
            Some(Op::RequestRange(range)) => {
                let keys = KeyRange::new(range.key.clone(), range.range_end.clone());
                measure(
                    view,
                    &keys,
                    range.revision,
                    visited_keys_max(view, range),
                    rows_left,
                )?;
            }
            Some(Op::RequestDeleteRange(delete)) => {
                let keys = KeyRange::new(delete.key.clone(), delete.range_end.clone());
                measure(view, &keys, 0, u64::MAX, rows_left)?;
            }
            Some(Op::RequestTxn(nested)) => measure_txn(view, nested, rows_left)?,
            Some(Op::RequestPut(_)) | None => {}
        }
    }
    Ok(())
}

fn measure(
    view: &View,
    range: &KeyRange,
    revision: i64,
    keys_max: u64,
    rows_left: &mut u64,
) -> mvcc::Result<()> {
    if range.is_empty() || matches!(range, KeyRange::Single(_)) {
        return Ok(());
    }
    // Even the revision that is the newest now may be old when the transaction is applied.
    *rows_left -= match revision {
        ..=0 => view.scanned_newest_rows(range, keys_max, *rows_left)?,
        _ => view.scanned_rows(range, keys_max, *rows_left)?,
    };
    match *rows_left {
        0 => Err(Rejection::TooManyTxnKeys.into()),
        _ => Ok(()),
    }
}

fn compared(compare: &Compare) -> KeyRange {
    KeyRange::new(compare.key.clone(), compare.range_end.clone())
}

/// Returns how many keys a range visits at most, however many it has.
fn visited_keys_max(view: &View, request: &RangeRequest) -> u64 {
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    let newest = request.revision <= 0 || request.revision >= view.revision().0;
    let in_key_order =
        request.sort_order == SortOrder::None as i32 || request.sort_target == SortTarget::Key as i32;
    if !newest {
        u64::MAX
    } else if request.count_only {
        COUNT_KEYS_MAX
    } else if request.limit > 0 && in_key_order && filters == [0; 4] {
        COUNT_KEYS_MAX.saturating_add(request.limit as u64)
    } else {
        u64::MAX
    }
}
