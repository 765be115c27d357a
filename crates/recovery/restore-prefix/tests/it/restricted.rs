//! Imports by a user with a few permitted prefixes, into a cluster with a limit for values.

use crate::Member;
use crate::plans::ensure;
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use model::{KeyRange, Rejection};
use restore_prefix::{CallError, Cluster, Neighbours, Plan, Scope, new_kv};
use std::collections::BTreeMap;

const READABLE: [&str; 3] = ["a/x/", "p/", "read-only/"];

struct Restricted(Member);

impl Cluster for Restricted {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        let covers = |prefix: &str| {
            request.key.starts_with(prefix.as_bytes())
                && request.range_end != "\0"
                && Some(&request.range_end) <= KeyRange::after_prefix(prefix.as_bytes()).as_ref()
        };
        match READABLE.into_iter().any(covers) {
            true => self.0.range(request),
            false => Err(CallError::Rejected(Rejection::PermissionDenied)),
        }
    }

    fn txn(&mut self, request: TxnRequest) -> Result<bool, CallError> {
        let refusal = request.success.iter().find_map(|op| match &op.request {
            Some(Request::RequestPut(put)) if put.value.len() > 100 => Some(Rejection::RequestTooLarge),
            Some(Request::RequestPut(put)) if put.key.starts_with(b"read-only/") => {
                Some(Rejection::PermissionDenied)
            }
            _ => None,
        });
        refusal.map_or_else(
            || self.0.txn(request),
            |rejection| Err(CallError::Rejected(rejection)),
        )
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        self.0.has_lease(id)
    }
}

pub(crate) fn check(seed: u64) -> Result<(), &'static str> {
    let mut member = Member::new(seed);
    member.change(20);
    let (before, random) = (member.keys(), &mut member.random);
    let mut wanted = BTreeMap::new();
    for _ in 0..=random.below(10) {
        let prefix = if random.one_in(20) {
            READABLE[2]
        } else {
            random.pick(&READABLE[..2])
        };
        wanted.insert(
            format!("{prefix}{}", random.below(10)),
            vec![b'v'; if random.one_in(20) { 200 } else { 1 }],
        );
    }
    wanted.retain(|key, _| before.get(key.as_bytes()).is_none_or(|(_, lease)| *lease == 0));
    let scope = Scope {
        range: KeyRange::all(),
        writes_max: random.pick(&[2, 5, 8]),
        revision: member.machine.revision().0,
        prune: false,
        temp_dir: std::env::temp_dir(),
    };
    let cluster = &mut Restricted(member);
    let mut keys = wanted
        .iter()
        .map(|(key, value)| Ok(new_kv(key.as_bytes(), value, 0)));
    let plan =
        Plan::new(&mut keys, &scope, cluster, &mut |_, _| {}).or(Err("readable keys can be compared"))?;
    let passes = plan.rehearse(cluster).is_ok();
    ensure(cluster.0.keys() == before, "a rehearsal changes nothing")?;
    _ = plan.apply(cluster, &mut |_, _| {});
    let (after, undo) = (cluster.0.keys(), plan.undo_prefixes(b""));
    let is_done = wanted
        .iter()
        .all(|(key, value)| after.get(key.as_bytes()).is_some_and(|(found, _)| found == value));
    ensure(
        passes == is_done,
        "exactly the plans that pass a rehearsal can be applied",
    )?;
    let can_undo = |key: &String| {
        READABLE.iter().any(|prefix| {
            key.starts_with(prefix)
                && undo
                    .iter()
                    .any(|undo| undo.starts_with(prefix.as_bytes()) && key.as_bytes().starts_with(undo))
        })
    };
    ensure(wanted.keys().all(can_undo), "the user may run the undo")
}

#[test]
fn a_prefix_is_a_slip_if_it_names_a_folder_and_changes_its_neighbour() {
    for (prefix, kept, written, is_slip) in [
        ("shop", "shop/a", "shop-eu/a", true),
        ("shop", "shop-eu/a", "shop/a", false),
        ("shop", "shop/a", "shop", false),
        ("sho", "shop/a", "shop-eu/a", false),
        ("", "/a", "b", false),
    ] {
        let mut neighbours = Neighbours::new(prefix.as_bytes());
        neighbours.add(written.as_bytes(), true);
        neighbours.add(kept.as_bytes(), false);
        assert_eq!(neighbours.check().is_err(), is_slip, "{prefix}");
    }
}
