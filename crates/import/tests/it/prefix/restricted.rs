//! Imports by a user with a few permitted prefixes, into a cluster with limits. It either understands rehearsals, or makes
//! its checks where etcd does.

use crate::prefix::Member;
use crate::prefix::plans::ensure;
use bytes::Bytes;
use import::prefix::{CallError, Cluster, Neighbours, Plan, Revisions, Scope, new_kv};
use model::pb::etcdserverpb::request_op::Request;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use model::{Command, KeyRange, Rejection};
use prost::Message;
use std::collections::BTreeMap;

const WRITABLE: [&str; 2] = ["a/x/", "p/"];
const READABLE: [&str; 3] = ["a/x/", "p/", "m-read-only/"];
const REQUEST_BYTES_MAX: usize = 1000;

struct Restricted {
    member: Member,
    is_etcd: bool,
    is_root: bool,
    free_bytes: u64,
    has_alarm: bool,
    log: Vec<TxnRequest>,
}

impl Restricted {
    fn permits(&self, prefixes: &[&str], key: &Bytes, end: &Bytes) -> Result<(), Rejection> {
        let covers = |prefix: &&str| {
            key.starts_with(prefix.as_bytes())
                && end != "\0"
                && Some(end) <= KeyRange::after_prefix(prefix.as_bytes()).as_ref()
        };
        if self.is_root || prefixes.iter().any(covers) {
            return Ok(());
        }
        Err(Rejection::PermissionDenied)
    }

    /// Runs the checks of a write, which is appended to the log halfway through them.
    fn admit(&mut self, request: &TxnRequest) -> Result<(), Rejection> {
        let cost = state_machine::quota::txn(request);
        if cost > 0 && cost >= self.free_bytes {
            self.has_alarm = true;
            return Err(Rejection::NoSpace);
        }
        if Command::new(u64::MAX, model::Request::Txn(request.clone()))
            .encode()
            .len()
            > REQUEST_BYTES_MAX
        {
            return Err(Rejection::RequestTooLarge);
        }
        self.log.push(request.clone());
        let mut operations = request.success.iter().chain(&request.failure);
        operations.try_for_each(|operation| match &operation.request {
            Some(Request::RequestPut(put)) => self.permits(&WRITABLE, &put.key, &Bytes::new()),
            Some(Request::RequestDeleteRange(delete)) => {
                self.permits(&WRITABLE, &delete.key, &delete.range_end)
            }
            _ => Ok(()),
        })
    }
}

impl Cluster for Restricted {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        self.permits(&READABLE, &request.key, &request.range_end)
            .map_err(CallError::Rejected)?;
        self.member.range(request)
    }

    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        if request.encoded_len() > REQUEST_BYTES_MAX + (512 << 10) {
            return Err(CallError::Rejected(Rejection::RequestTooLarge));
        }
        state_machine::validate::txn(&request, 5).map_err(CallError::Rejected)?;
        if let Some(rehearsed) = import::prefix::rehearsed(&request).filter(|_| !self.is_etcd) {
            let before = (self.has_alarm, self.log.clone());
            let result = self.admit(&rehearsed);
            (self.has_alarm, self.log) = before;
            return result.map(|()| Some(0)).map_err(CallError::Rejected);
        }
        if !state_machine::txn::is_read_only(&request) {
            self.admit(&request).map_err(CallError::Rejected)?;
            self.free_bytes -= state_machine::quota::txn(&request);
        }
        self.member.txn(request)
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        self.member.has_lease(id)
    }

    fn free_bytes(&mut self) -> Option<u64> {
        Some(self.free_bytes)
    }

    fn permits_everything(&mut self) -> bool {
        self.is_root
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
            vec![
                b'v';
                if random.one_in(6) {
                    random.pick(&[500, 500, 1200])
                } else {
                    1
                }
            ],
        );
    }
    wanted.retain(|key, _| before.get(key.as_bytes()).is_none_or(|(_, lease)| *lease == 0));
    let (is_etcd, is_root) = (random.one_in(2), random.one_in(4));
    let free_bytes = if random.one_in(4) {
        random.below(3000)
    } else {
        1 << 20
    };
    let scope = Scope {
        range: KeyRange::all(),
        writes_max: random.pick(&[2, 5, 8]),
        revision: member.machine.revision().0,
        prune: false,
        temp_dir: std::env::temp_dir(),
        message: String::new(),
    };
    let cluster = &mut Restricted {
        member,
        is_etcd,
        is_root,
        free_bytes,
        has_alarm: false,
        log: Vec::new(),
    };
    let mut keys = wanted
        .iter()
        .map(|(key, value)| Ok(new_kv(key.as_bytes(), value, 0)));
    let plan =
        Plan::new(&mut keys, &scope, cluster, &mut |_, _| {}).or(Err("readable keys can be compared"))?;
    let passes = plan.rehearse(cluster).is_ok_and(|warnings| warnings.is_empty());
    let is_read_only = plan.is_read_only(cluster);
    ensure(cluster.member.keys() == before, "a rehearsal changes nothing")?;
    ensure(!cluster.has_alarm, "a rehearsal raises no alarm")?;
    let is_harmless =
        |entry: &TxnRequest| is_etcd && !is_root && entry.success.is_empty() && entry.encoded_len() < 50;
    ensure(
        cluster.log.iter().all(is_harmless),
        "only etcd logs something, and only to check permissions",
    )?;
    let is_denied = |key: &String| !is_root && key.starts_with(READABLE[2]);
    let is_known = plan.writes() == wanted.len() && free_bytes > 3000;
    ensure(
        !is_known || is_read_only == wanted.keys().all(is_denied),
        "a user who can only read is recognized",
    )?;
    _ = plan.apply(cluster, &mut Revisions::default(), &mut |_, _| {});
    let (after, undo) = (cluster.member.keys(), plan.undo_prefixes(b""));
    let is_done = wanted
        .iter()
        .all(|(key, value)| after.get(key.as_bytes()).is_some_and(|(found, _)| found == value));
    ensure(
        passes == is_done,
        "exactly the plans that pass a rehearsal can be applied",
    )?;
    let can_undo = |key: &String| {
        is_root
            || READABLE.iter().any(|prefix| {
                key.starts_with(prefix)
                    && undo
                        .iter()
                        .any(|undo| undo.starts_with(prefix.as_bytes()) && key.as_bytes().starts_with(undo))
            })
    };
    ensure(wanted.keys().all(can_undo), "the user may run the undo")
}

/// Fault: a key of megabytes gives an error of four times its size.
#[test]
fn errors_quote_only_the_beginning_of_a_key() {
    let key = Bytes::from([&b"shop"[..], &[0xff; 1 << 20]].concat());
    let mut neighbours = Neighbours::new(b"shop");
    neighbours.add(&key, true);
    neighbours.add(b"shop/a", false);
    let source = CallError::Rejected(Rejection::PermissionDenied);
    let denied = import::prefix::Error::Call { key, source }.to_string();
    for error in [neighbours.check().unwrap_err(), denied] {
        assert!(error.len() < 1000 && error.contains("\"..."), "{error:.1000}");
    }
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
