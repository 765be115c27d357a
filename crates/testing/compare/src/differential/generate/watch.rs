//! Watchers.

use super::rng::SeededRng;
use crate::differential::step::Step;
use model::pb::etcdserverpb::watch_request::RequestUnion;
use model::pb::etcdserverpb::{WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchRequest};

pub(super) fn any(rng: &mut SeededRng) -> Vec<Step> {
    let union = match rng.below(16) {
        0 => None,
        1..=2 => Some(RequestUnion::ProgressRequest(WatchProgressRequest {})),
        3..=6 => Some(RequestUnion::CancelRequest(WatchCancelRequest {
            watch_id: id(rng),
        })),
        _ => Some(RequestUnion::CreateRequest(create(rng))),
    };
    vec![Step::new("Watch/Watch", &WatchRequest { request_union: union })]
}

fn create(rng: &mut SeededRng) -> WatchCreateRequest {
    let (key, range_end) = rng.range();
    let filters = match rng.below(6) {
        0 => vec![0],
        1 => vec![1],
        2 => vec![rng.variant(2), rng.variant(2)],
        _ => Vec::new(),
    };
    WatchCreateRequest {
        key,
        range_end,
        start_revision: if rng.one_in(2) { 0 } else { rng.revision() },
        progress_notify: rng.one_in(4),
        filters,
        prev_kv: rng.one_in(3),
        watch_id: if rng.one_in(2) { 0 } else { id(rng) },
        fragment: rng.one_in(4),
    }
}

fn id(rng: &mut SeededRng) -> i64 {
    match rng.below(20) {
        0 => rng.pick(&[-1, i64::MAX, i64::MIN]),
        _ => rng.below(12),
    }
}
