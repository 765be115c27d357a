//! Random histories, determined by a seed.

mod admin;
mod auth;
mod kv;
mod lease;
mod rng;
mod watch;

use crate::differential::dialect::ApiVersion;
use crate::differential::step::Step;
use rng::SeededRng;

/// A generator of related requests.
type Family = fn(&mut SeededRng) -> Vec<Step>;

const FAMILIES: &[Family] = &[
    kv::range,
    kv::put,
    kv::delete,
    kv::txn,
    kv::compact,
    kv::hash,
    lease::any,
    watch::any,
    auth::any,
    admin::any,
];
/// Possible weights of the families. Each history chooses its own: some faults show only if one kind of request is
/// rare, or if there is no other.
const WEIGHTS: &[&[u32]] = &[
    &[4, 16, 32],
    &[4, 16, 32],
    &[1, 4, 16],
    &[0, 4, 16],
    &[0, 1, 4],
    &[1, 4],
    &[0, 1, 4, 16],
    &[0, 1, 4, 16],
    &[0, 0, 1],
    &[0, 1],
];
/// One of this many histories has authentication enabled.
const WITH_USERS: u32 = 4;

/// Returns a history of about `steps` steps. It contains only requests that the dialect supports.
pub fn generate(seed: u64, steps: usize, dialect: ApiVersion) -> Vec<Step> {
    let mut rng = SeededRng::new(seed);
    let mut history = Vec::with_capacity(steps);
    let mut weights: Vec<u32> = WEIGHTS.iter().map(|choices| rng.pick(choices)).collect();
    let with_users = rng.one_in(WITH_USERS) && dialect.has_users();
    if with_users {
        history.extend(auth::prologue(&mut rng));
        weights[8] = rng.pick(&[1, 4, 16]);
    }
    while history.len() < steps {
        let mut some = FAMILIES[rng.weighted(&weights)](&mut rng);
        if with_users {
            let user = auth::sender(&mut rng);
            for step in &mut some {
                step.user.get_or_insert_with(|| user.clone());
            }
        }
        history.extend(some);
    }
    history.extend(epilogue(with_users));
    history.retain(|step| dialect.supports(step));
    history
}

/// Reads all data and its hash.
fn epilogue(with_users: bool) -> Vec<Step> {
    let mut last = [kv::everything(), lease::everything(), kv::hash_now()].concat();
    if with_users {
        let mut as_root = last.clone();
        for step in &mut as_root {
            step.user = Some("root".to_owned());
        }
        last.push(auth::login("root"));
        last.extend(as_root);
    }
    last
}
