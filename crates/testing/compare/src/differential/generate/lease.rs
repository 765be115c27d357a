//! Requests for leases. Long leases do not expire during a history. Short ones are revoked at once, because two servers
//! do not expire them at the same moment.

use super::rng::SeededRng;
use crate::differential::step::Step;
use model::pb::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseLeasesRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest,
};

/// Seconds that are longer than any history.
const LONG: &[i64] = &[3600, 86_400, 9_000_000_000, 8_999_999_999];
const TOO_LONG: &[i64] = &[9_000_000_001, i64::MAX];
const SHORT: &[i64] = &[i64::MIN, -1, 0, 1, 2];

pub(super) fn any(rng: &mut SeededRng) -> Vec<Step> {
    let id = rng.lease();
    match rng.below(16) {
        0..=4 => vec![grant(id, rng.pick(LONG))],
        5 => vec![grant(id, rng.pick(TOO_LONG))],
        6 => short(rng),
        7..=8 => vec![revoke(id)],
        9 => vec![Step::new("Lease/LeaseKeepAlive", &LeaseKeepAliveRequest { id })],
        10 => vec![Step::new("Lease/LeaseLeases", &LeaseLeasesRequest {})],
        11 => vec![time_to_live(0, rng.one_in(2))],
        _ => vec![time_to_live(id, rng.one_in(2))],
    }
}

/// Grants a short lease under an unused ID, and revokes it.
fn short(rng: &mut SeededRng) -> Vec<Step> {
    let id = 1000 + rng.below(1 << 40);
    vec![grant(id, rng.pick(SHORT)), revoke(id)]
}

fn grant(id: i64, ttl: i64) -> Step {
    Step::new("Lease/LeaseGrant", &LeaseGrantRequest { ttl, id })
}

fn revoke(id: i64) -> Step {
    Step::new("Lease/LeaseRevoke", &LeaseRevokeRequest { id })
}

fn time_to_live(id: i64, keys: bool) -> Step {
    Step::new("Lease/LeaseTimeToLive", &LeaseTimeToLiveRequest { id, keys })
}

/// Reads all leases.
pub(super) fn everything() -> Vec<Step> {
    let mut steps = vec![Step::new("Lease/LeaseLeases", &LeaseLeasesRequest {})];
    steps.extend((1..=5).map(|id| time_to_live(id, true)));
    steps
}
