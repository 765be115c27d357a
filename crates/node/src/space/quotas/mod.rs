//! Quotas for prefixes and users.
//!
//! The member that receives a write checks them against its own state, before it proposes the write. The result of a log
//! entry therefore does not depend on them, and members can have different settings, other versions, or run etcd. In
//! return, writes that are proposed at the same time can exceed a quota together.
//!
//! The usage of a user is that of all keys that it may write, including those that other users wrote. It follows from the
//! replicated state, so no owner is stored with a key.
//!
//! Writes that arrive while a member is still counting its keys after startup can also exceed a quota. History has its own
//! limit, since a user could otherwise not free space by deleting keys.
//!
//! While the store is less than 80% full, the history under a single quota may use half of the store. Beyond that, it is
//! limited to the size of the quota, or less if the quotas add up to nearly the whole store. There is no such limit with
//! `compact-when-full`, or without a quota for the store.

mod idle;
mod limits;
mod measurement;
#[cfg(test)]
mod simulation;

pub(crate) use limits::StoreSpace;
pub(crate) use measurement::{Measurement, Step};

use super::SpaceBug;
use crate::Result;
use arc_swap::{ArcSwap, ArcSwapOption};
use bytes::Bytes;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::{PutRequest, RequestOp, TxnRequest};
use model::{KeyRange, Request};
use mvcc::{Read, Usage, UsageChanges, View};
use state_machine::auth::{AuthSnapshot, Principal};
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use support::seeded_bugs::seeded_bug;

/// Approximate size of a new key apart from its key and value: revisions, version and lease.
const KEY_OVERHEAD: usize = 16;

/// The most that a request reads of a quota whose usage is not measured yet.
const READ_MAX: Usage = Usage {
    keys: 2000,
    bytes: 4 << 20,
};

/// Limits for the live keys of a scope. The limit of their history follows from `bytes_max` and the quota of the store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Quota {
    /// The keys that count.
    pub scope: QuotaScope,
    /// Maximum number of keys.
    pub keys_max: Option<u64>,
    /// Maximum size of keys and values in bytes.
    pub bytes_max: Option<u64>,
}

/// Keys that a quota limits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum QuotaScope {
    /// Keys that begin with this.
    Prefix(Bytes),
    /// Keys that this user may write. Limits only writes of this user.
    User(String),
}

impl QuotaScope {
    /// Returns the kind of scope, for metrics.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            QuotaScope::Prefix(_) => "prefix",
            QuotaScope::User(_) => "user",
        }
    }

    /// Returns the prefix or the name of the user, for people.
    pub(crate) fn name(&self) -> String {
        match self {
            QuotaScope::Prefix(prefix) => prefix.escape_ascii().to_string(),
            QuotaScope::User(user) => user.clone(),
        }
    }

    /// Returns the ranges of the keys that count.
    fn ranges(&self, auth: &AuthSnapshot) -> Vec<KeyRange> {
        match self {
            QuotaScope::Prefix(prefix) => vec![KeyRange::prefix(prefix.clone())],
            QuotaScope::User(user) => auth.writable(user),
        }
    }

    /// Returns whether a put of `key` by `user` is limited.
    fn limits(&self, key: &[u8], user: &str) -> bool {
        match self {
            QuotaScope::Prefix(prefix) => key.starts_with(prefix),
            QuotaScope::User(name) => name == user,
        }
    }

    /// Returns whether a put of some key from `first` to `last` would be limited.
    fn may_limit(&self, (first, last): Span<'_>, user: &str) -> bool {
        let is_within = |prefix: &Bytes| (first..=last).contains(&&prefix[..]);
        self.limits(first, user) || matches!(self, QuotaScope::Prefix(prefix) if is_within(prefix))
    }
}

impl fmt::Display for QuotaScope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.name())
    }
}

/// The key space, split where a quota begins or ends.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Parts {
    /// First key of each part but the first, in order.
    pub(crate) starts: Vec<Bytes>,
    /// Numbers of the parts that each quota consists of. The first part, number 0, belongs to none.
    pub(crate) of_quotas: Vec<Vec<usize>>,
}

impl Parts {
    pub(crate) fn new(quotas: &[Quota], auth: &AuthSnapshot) -> Parts {
        let ranges: Vec<Vec<KeyRange>> = quotas.iter().map(|quota| quota.scope.ranges(auth)).collect();
        let mut starts: Vec<Bytes> = ranges.iter().flatten().flat_map(ends).collect();
        starts.sort_unstable();
        starts.dedup();
        let parts_of = |ranges: &Vec<KeyRange>| {
            let inside = |(_, start): &(usize, &Bytes)| ranges.iter().any(|range| range.contains(start));
            let parts = starts.iter().enumerate().filter(inside);
            parts.map(|(number, _)| number + 1).collect()
        };
        let of_quotas = ranges.iter().map(parts_of).collect();
        Parts { starts, of_quotas }
    }

    /// Adds up the live keys of a part, for as long as `flow` continues.
    fn read(&self, part: usize, view: &View, flow: &dyn Fn() -> ControlFlow<()>) -> mvcc::Result<Usage> {
        let mut live = Usage::default();
        if let Some(range) = self.range(part) {
            view.visit(&range, 0, &mut |found| {
                let bytes = found.bytes() as i64;
                live += Usage { keys: 1, bytes };
                Ok(flow())
            })?;
        }
        Ok(live)
    }

    /// Returns the keys of a part; `None` if no quota limits them.
    pub(crate) fn range(&self, part: usize) -> Option<KeyRange> {
        let start = self.starts.get(part.checked_sub(1)?)?.clone();
        if !self.of_quotas.iter().any(|parts| parts.contains(&part)) {
            return None;
        }
        Some(match self.starts.get(part) {
            Some(end) => KeyRange::Interval(start, end.clone()),
            None => KeyRange::From(start),
        })
    }
}

/// Returns the first key of a range, and the first one after it.
fn ends(range: &KeyRange) -> Vec<Bytes> {
    match range {
        KeyRange::Single(key) => vec![key.clone(), [key, &b"\0"[..]].concat().into()],
        KeyRange::Interval(start, end) => vec![start.clone(), end.clone()],
        KeyRange::From(start) => vec![start.clone()],
    }
}

/// Usage of one quota.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct ScopeUsage {
    pub(crate) live: Usage,
    /// Bytes of the versions that a compaction can remove.
    pub(crate) history: i64,
    /// Bytes of the live keys when counting began.
    pub(crate) initial_bytes: i64,
}

/// Usage of all quotas of this member.
#[derive(Default)]
pub(crate) struct QuotaUsage {
    measured: ArcSwap<Measured>,
    /// A newer result, read while the store did not count. The next write outdates it, so it must not reject any.
    idle: ArcSwapOption<Vec<ScopeUsage>>,
    /// Permissions of users that the parts of the measurement follow from.
    auth: ArcSwapOption<AuthSnapshot>,
}

/// Result of measuring the usage of each quota.
#[derive(Default)]
pub(crate) enum Measured {
    /// Not measured since the start, or since a snapshot replaced the store.
    #[default]
    Unknown,
    /// Last known usage of each quota, while it is being measured for other ranges.
    Last(Vec<ScopeUsage>),
    /// Usage of each part of the key space, without what has changed since counting began.
    Counted {
        parts: Parts,
        /// Identifies the count.
        count: Arc<UsageChanges>,
        base: Vec<Usage>,
        history_base: Vec<i64>,
    },
}

impl QuotaUsage {
    pub(crate) fn set(&self, measured: Measured) {
        self.measured.store(Arc::new(measured));
        self.idle.store(None);
    }

    /// Like [`Self::get`], for metrics: does not wait for the write with which counting begins.
    pub(crate) fn reported(&self, quota: usize, view: &View) -> Option<ScopeUsage> {
        match &*self.idle.load() {
            Some(usage) => usage.get(quota).copied(),
            None => self.get(quota, view),
        }
    }

    /// Returns the usage of a quota, by its position in the options; `None` if it is not known yet.
    pub(crate) fn get(&self, quota: usize, view: &View) -> Option<ScopeUsage> {
        match &**self.measured.load() {
            Measured::Unknown => None,
            Measured::Last(usage) => usage.get(quota).copied(),
            Measured::Counted {
                parts,
                count,
                base,
                history_base,
            } => {
                let changes = view
                    .usage_changes()
                    .filter(|changes| changes.is_same_count(count))?;
                let mut usage = ScopeUsage::default();
                for &part in parts.of_quotas.get(quota)? {
                    usage.initial_bytes += base.get(part)?.bytes;
                    usage.live += *base.get(part)?;
                    usage.live += *changes.changes().get(part)?;
                    usage.history += history_base.get(part)? + changes.history_change(part)?;
                }
                Some(usage)
            }
        }
    }

    /// Returns whether the counts are those of the keys that the quota has now.
    fn is_current(&self, quota: &Quota, auth: &AuthSnapshot) -> bool {
        // In this order, because a measurement discards its counts before it records new permissions.
        let has_same_keys = matches!(quota.scope, QuotaScope::Prefix(_))
            || self
                .auth
                .load()
                .as_deref()
                .is_some_and(|known| std::ptr::eq(known, auth));
        has_same_keys && matches!(**self.measured.load(), Measured::Counted { .. })
    }

    /// Rejects a write that would exceed a quota. Deletes are always allowed. Puts that the user has no permission for are
    /// left out: they are rejected later, and an error here would reveal which keys exist.
    #[seeded_bug(SpaceBug::UnmeasuredIsUnlimited, read_usage(..)? => continue)]
    pub(crate) fn check(
        &self,
        quotas: &[Quota],
        request: &Request,
        principal: Principal<'_>,
        auth: &AuthSnapshot,
        view: &View,
        store: StoreSpace,
    ) -> Result<()> {
        let user = if auth.is_enabled() { principal.user } else { "" };
        let Some(keys) = span_of_puts(request) else {
            return Ok(());
        };
        for (number, quota) in quotas.iter().enumerate() {
            if !quota.scope.may_limit(keys, user) {
                continue;
            }
            let is_limited = |put: &PutRequest| {
                quota.scope.limits(&put.key, user)
                    && auth
                        .require_write(principal, &KeyRange::Single(put.key.clone()))
                        .is_ok()
            };
            let most = growth(request, &mut |put| match is_limited(put) {
                true => Ok(of_new_key(put)),
                false => Ok(Usage::default()),
            })?;
            if most.keys == 0 {
                continue;
            }
            let is_current = self.is_current(quota, auth);
            let usage = match self.get(number, view) {
                Some(usage) if is_current => usage,
                last => read_usage(&quota.scope.ranges(auth), view, last.unwrap_or_default())?,
            };
            let history_max = quota.history_max(quotas, store);
            if quota.admits(usage, most, history_max).is_ok() {
                continue;
            }
            // Only now is it worth reading the keys that are replaced.
            let growth = growth(request, &mut |put| match is_limited(put) {
                true => of_put(put, view),
                false => Ok(Usage::default()),
            })?;
            quota.admits(usage, growth, history_max)?;
        }
        Ok(())
    }
}

/// Reads the usage of a quota that is not measured yet. A request must stay cheap, so for a large quota the result is
/// only a lower bound, or the `last` known usage.
fn read_usage(ranges: &[KeyRange], view: &View, last: ScopeUsage) -> Result<ScopeUsage> {
    let is_enough = |live: Usage| live.keys >= READ_MAX.keys || live.bytes >= READ_MAX.bytes;
    let mut live = Usage::default();
    for range in ranges {
        view.visit(range, 0, &mut |found| {
            let bytes = found.bytes() as i64;
            live += Usage { keys: 1, bytes };
            Ok(match is_enough(live) {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            })
        })?;
        if is_enough(live) {
            live.keys = live.keys.max(last.live.keys);
            live.bytes = live.bytes.max(last.live.bytes);
            break;
        }
    }
    Ok(ScopeUsage { live, ..last })
}

/// The lowest and the highest of some keys.
type Span<'a> = (&'a [u8], &'a [u8]);

/// Lets a large transaction pass the quotas of other tenants without a look at each of its keys.
fn span_of_puts(request: &Request) -> Option<Span<'_>> {
    match request {
        Request::Put(put) => Some((&put.key, &put.key)),
        Request::Txn(txn) => span_of_txn(txn),
        _ => None,
    }
}

fn span_of_txn(txn: &TxnRequest) -> Option<Span<'_>> {
    let ops = txn.success.iter().chain(&txn.failure);
    let spans = ops.filter_map(|op| match &op.request {
        Some(Op::RequestPut(put)) => Some((&put.key[..], &put.key[..])),
        Some(Op::RequestTxn(txn)) => span_of_txn(txn),
        _ => None,
    });
    spans.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1)))
}

/// Adds up what the puts of a request add to the usage. Counts the larger branch of a transaction, and no deletes.
fn growth(request: &Request, of_put: &mut dyn FnMut(&PutRequest) -> Result<Usage>) -> Result<Usage> {
    match request {
        Request::Put(put) => of_put(put),
        Request::Txn(txn) => of_branches([&txn.success, &txn.failure], of_put),
        _ => Ok(Usage::default()),
    }
}

fn of_branches(
    branches: [&Vec<RequestOp>; 2],
    of_put: &mut dyn FnMut(&PutRequest) -> Result<Usage>,
) -> Result<Usage> {
    let mut most = Usage::default();
    for branch in branches {
        let mut sum = Usage::default();
        for op in branch {
            match &op.request {
                Some(Op::RequestPut(put)) => sum += of_put(put)?,
                Some(Op::RequestTxn(txn)) => sum += of_branches([&txn.success, &txn.failure], of_put)?,
                _ => {}
            }
        }
        most.keys = most.keys.max(sum.keys);
        most.bytes = most.bytes.max(sum.bytes);
    }
    Ok(most)
}

fn of_new_key(put: &PutRequest) -> Usage {
    Usage {
        keys: 1,
        bytes: (put.key.len() + put.value.len() + KEY_OVERHEAD) as i64,
    }
}

fn of_put(put: &PutRequest, view: &View) -> Result<Usage> {
    let Some(replaced) = view.get(&put.key)? else {
        return Ok(of_new_key(put));
    };
    let bytes = match put.ignore_value {
        true => 0,
        false => put.value.len() as i64 - replaced.value.len() as i64,
    };
    Ok(Usage { keys: 0, bytes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn prefix(prefix: &'static str) -> Quota {
        Quota {
            scope: QuotaScope::Prefix(Bytes::from_static(prefix.as_bytes())),
            keys_max: Some(10),
            bytes_max: Some(1000),
        }
    }

    /// Catches keys that count for the wrong quota, or twice, if quotas are nested or adjacent.
    #[test]
    fn each_key_is_in_the_parts_of_its_quotas() {
        let quotas = ["/a/", "/a/b/", "/a0", "", "/z"].map(prefix);
        let parts = Parts::new(&quotas, &AuthSnapshot::default());
        for key in [
            "/", "/a", "/a/", "/a/a", "/a/b/", "/a/b/c", "/a/c", "/a0", "/a01", "/b", "/z9", "~",
        ] {
            let part = parts.starts.partition_point(|start| &start[..] <= key.as_bytes());
            assert!(parts.range(part).unwrap().contains(key.as_bytes()), "{key}");
            for (quota, parts) in quotas.iter().zip(&parts.of_quotas) {
                let expected = quota.scope.limits(key.as_bytes(), "");
                assert_eq!(parts.contains(&part), expected, "{key} in {}", quota.scope);
            }
        }
    }

    /// Fault: a transaction escapes a quota because its other keys are on both sides of the prefix.
    #[test]
    fn a_span_includes_the_quotas_of_all_its_keys() {
        let keys = ["/", "/a", "/a/", "/a/b", "/a0", "/b"].map(str::as_bytes);
        for scope in ["", "/a", "/a/", "/b"].map(|name| prefix(name).scope) {
            for first in 0..keys.len() {
                for last in first..keys.len() {
                    let is_limited = keys[first..=last].iter().any(|key| scope.limits(key, ""));
                    assert_eq!(scope.may_limit((keys[first], keys[last]), ""), is_limited);
                }
            }
        }
    }

    #[test]
    fn the_error_names_quota_limit_and_remedy() {
        let used = Usage { keys: 10, bytes: 500 };
        let error = prefix("/a/")
            .allows(used, Usage { keys: 1, bytes: 5 })
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "etcdserver: quota exceeded: prefix /a/ uses 10 of 10 keys, and the request adds 1; delete keys, or raise \
             quota-prefixes"
        );
        assert!(prefix("/a/").allows(used, Usage { keys: 0, bytes: 501 }).is_err());
        // After the limit was lowered, replacing a value by one that is not longer must still work.
        let used = Usage {
            keys: 20,
            bytes: 5000,
        };
        assert_eq!(prefix("/a/").allows(used, Usage { keys: 0, bytes: 0 }), Ok(()));
    }
}
