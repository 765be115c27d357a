//! etcd's Range with all options, and the quirks that clients may rely on (etcd server/etcdserver/txn/range.go).

use super::encoded_range::{EncodedRange, KvsEncoder};
use super::reader::Reader;
use super::version::{Arena, Order, VersionRef};
use crate::Result;
use crate::counts::page_cache::PageCount;
use crate::counts::range_count::{self, RangeCounter};
use crate::format::kv::{Fields, around_value, without_value};
use bytes::Bytes;
use model::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, ResponseHeader};
use model::{KeyRange, Revision};
use std::cmp::Ordering;
use std::ops::ControlFlow;

impl Reader<'_> {
    pub(crate) fn range(&self, request: &RangeRequest) -> Result<RangeResponse> {
        let revision = self.resolve_revision(request.revision)?;
        let keys = KeyRange::new(request.key.clone(), request.range_end.clone());
        let mut response = RangeResponse {
            header: Some(ResponseHeader {
                revision: self.revision.0,
                ..Default::default()
            }),
            ..Default::default()
        };
        if request.count_only {
            response.count = range_count::count(self, &keys, revision)? as i64;
            return Ok(response);
        }
        let plan = Plan::new(request);
        if let KeyRange::Single(key) = &keys {
            if let Some(found) = self.get_at(key, revision)? {
                response.count = 1;
                if plan.passes_filters(found.head())? {
                    let kv = plan.strip(found, &mut Arena::default())?;
                    if let Some(memory) = self.memory {
                        memory.grow(kv.len())?;
                    }
                    response.kvs.push(plan.strip_after_sort(kv)?);
                }
            }
            return Ok(response);
        }
        let mut selection = Selection::new(&plan);
        response.count = self.scan_range(request, &keys, revision, &plan, &mut selection)? as i64;
        (response.kvs, response.more) = selection.finish()?;
        Ok(response)
    }

    pub(crate) fn range_wire(&self, request: &RangeRequest) -> Result<EncodedRange> {
        let revision = self.resolve_revision(request.revision)?;
        let keys = KeyRange::new(request.key.clone(), request.range_end.clone());
        let plan = Plan::new(request);
        let mut encoded = EncodedRange {
            revision: self.revision,
            ..Default::default()
        };
        // Sorted responses and single keys are collected first and encoded afterwards.
        if request.count_only || plan.sort.is_some() || matches!(keys, KeyRange::Single(_)) {
            let response = self.range(request)?;
            let mut kvs = KvsEncoder::default();
            response.kvs.into_iter().for_each(|kv| kvs.push_shared(kv));
            (encoded.more, encoded.count) = (response.more, response.count);
            kvs.finish(&mut encoded);
            return Ok(encoded);
        }
        let mut page = Page::new(&plan);
        encoded.count = self.scan_range(request, &keys, revision, &plan, &mut page)? as i64;
        encoded.more = page.has_more;
        page.kvs.finish(&mut encoded);
        Ok(encoded)
    }

    /// Passes keys to `sink` until it is full, and returns the number of keys in the range.
    fn scan_range(
        &self,
        request: &RangeRequest,
        keys: &KeyRange,
        revision: Revision,
        plan: &Plan<'_>,
        sink: &mut impl RangeSink,
    ) -> Result<u64> {
        let mut counter = RangeCounter::new(self, keys, revision, plan.order);
        let mut charged = 0;
        let complete = self.visit(keys.bounds(), plan.order, revision, |key, found| {
            counter.pass(key);
            if !sink.is_full() {
                // Before it is read, or each of hundreds of concurrent ranges would hold a value that nobody pays for.
                if let Some(memory) = self.memory
                    && found.full_len() >= CHARGED_AHEAD_MIN
                    && sink.takes_values()
                    && plan.passes_filters(found.head())?
                {
                    let needed = charged.max(sink.collected_bytes() + found.full_len());
                    memory.grow(needed - charged)?;
                    charged = needed;
                }
                sink.push(key, found)?;
                if let Some(memory) = self.memory
                    && sink.collected_bytes() >= charged + CHARGE_STEP
                {
                    memory.grow(sink.collected_bytes() - charged)?;
                    charged = sink.collected_bytes();
                }
            }
            Ok(if sink.is_full() && counter.can_stop(key) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })?;
        // A transaction can have many ranges below one step.
        if let Some(memory) = self.memory {
            memory.grow(sink.collected_bytes().saturating_sub(charged))?;
        }
        if complete {
            return Ok(counter.passed());
        }
        let total = self.total(request, keys, revision, &counter)?;
        if let (Some(counts), true, Some((len, last))) = (self.page_counts, plan.is_page(), sink.page()?) {
            counts.put(PageCount {
                revision,
                start: [last, &[0]].concat().into(),
                end: request.range_end.clone(),
                count: total.saturating_sub(len as u64),
            });
        }
        Ok(total)
    }

    fn total(
        &self,
        request: &RangeRequest,
        keys: &KeyRange,
        revision: Revision,
        counter: &RangeCounter,
    ) -> Result<u64> {
        if let Some(total) = counter.total(self, keys)? {
            return Ok(total);
        }
        let cache = self.page_counts;
        match cache.and_then(|counts| counts.get(revision, &request.key, &request.range_end)) {
            Some(total) => Ok(total),
            None => range_count::count(self, keys, revision),
        }
    }
}

/// Memory is charged in steps of this size.
const CHARGE_STEP: usize = 256 << 10;
/// Values of this size are charged before they are read.
const CHARGED_AHEAD_MIN: usize = 64 << 10;

/// Receiver of the keys that a scan finds.
trait RangeSink {
    /// Returns the memory that the collected keys and values take.
    fn collected_bytes(&self) -> usize;

    /// Returns whether the value of the next key would be read.
    fn takes_values(&self) -> bool;

    /// Returns whether no further key can change the response.
    fn is_full(&self) -> bool;

    fn push(&mut self, key: &[u8], found: VersionRef<'_>) -> Result<()>;

    /// Returns the number of keys in the page and the last one; `None` for an empty page.
    fn page(&self) -> Result<Option<(usize, &[u8])>>;
}

/// Execution plan of a request.
struct Plan<'a> {
    request: &'a RangeRequest,
    order: Order,
    /// `None` for the order of the scan.
    sort: Option<(SortTarget, SortOrder)>,
    /// The scan stops when more than this many keys have passed the filters.
    scan_limit: Option<usize>,
    /// Maximum number of keys in the response.
    limit: Option<usize>,
}

impl<'a> Plan<'a> {
    fn new(request: &'a RangeRequest) -> Plan<'a> {
        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0);
        // The gateway rejects values that the enums do not have.
        let target = SortTarget::try_from(request.sort_target).unwrap_or(SortTarget::Key);
        let order = SortOrder::try_from(request.sort_order).unwrap_or(SortOrder::None);
        let mut plan = Plan {
            request,
            order: Order::Ascending,
            sort: None,
            scan_limit: limit,
            limit,
        };
        match (target, order) {
            (SortTarget::Key, SortOrder::None | SortOrder::Ascend) => {}
            (SortTarget::Key, SortOrder::Descend) => plan.order = Order::Descending,
            // A target without an order sorts ascending, but only the keys within the limit. If a filter is set, etcd
            // fetches everything first, and all keys are sorted.
            (target, SortOrder::None) => {
                plan.sort = Some((target, SortOrder::Ascend));
                if plan.has_filters() {
                    plan.scan_limit = None;
                }
            }
            (target, order) => {
                plan.sort = Some((target, order));
                plan.scan_limit = None;
            }
        }
        plan
    }

    /// Returns whether the response has the first keys of the range, so that a next page can follow.
    fn is_page(&self) -> bool {
        self.order == Order::Ascending && self.sort.is_none() && !self.has_filters()
    }

    fn has_filters(&self) -> bool {
        let request = self.request;
        [
            request.max_mod_revision,
            request.min_mod_revision,
            request.max_create_revision,
            request.min_create_revision,
        ] != [0; 4]
    }

    fn passes_filters(&self, kv: &[u8]) -> Result<bool> {
        if !self.has_filters() {
            return Ok(true);
        }
        let Fields { create, modified, .. } = Fields::parse(kv)?;
        let request = self.request;
        let within = |value, min, max| (min == 0 || value >= min) && (max == 0 || value <= max);
        Ok(
            within(modified, request.min_mod_revision, request.max_mod_revision)
                && within(create, request.min_create_revision, request.max_create_revision),
        )
    }

    /// Returns the bytes to keep. A keys-only request keeps the value if sorting needs it.
    fn strip(&self, found: VersionRef<'_>, arena: &mut Arena) -> Result<Bytes> {
        if self.request.keys_only && !self.sorts_by_value() {
            return Ok(arena.join(around_value(found.head())?));
        }
        found.into_bytes(arena)
    }

    fn strip_after_sort(&self, kv: Bytes) -> Result<Bytes> {
        if self.request.keys_only && self.sorts_by_value() {
            without_value(&kv)
        } else {
            Ok(kv)
        }
    }

    fn sorts_by_value(&self) -> bool {
        self.request.sort_target == SortTarget::Value as i32
    }
}

/// Candidate keys of a response that has to be collected before it is encoded.
struct Selection<'a> {
    plan: &'a Plan<'a>,
    arena: Arena,
    entries: Vec<SortEntry>,
    bytes: usize,
    /// The numeric sort key that a further candidate must beat. It loses a tie, because its key is higher.
    cutoff: Option<i64>,
}

struct SortEntry {
    kv: Bytes,
    sort_key: SortKey,
}

/// Sort criterion. Equal ones are ordered by key, which etcd leaves open.
enum SortKey {
    Unsorted,
    Number(i64),
    Value(Bytes),
}

impl Selection<'_> {
    /// Minimum number of candidates at which the worst are dropped. A sorted and limited response from a large range
    /// thus takes the memory of the response, not of the range.
    const PRUNE_LEN_MIN: usize = 8;

    fn new<'a>(plan: &'a Plan<'a>) -> Selection<'a> {
        Selection {
            plan,
            arena: Arena::default(),
            entries: Vec::new(),
            bytes: 0,
            cutoff: None,
        }
    }

    fn prune(&mut self) {
        let (Some((_, order)), Some(limit)) = (self.plan.sort, self.plan.limit) else {
            return;
        };
        // Keeps one more than the limit, to detect that there are more.
        if self.entries.len() >= limit.saturating_add(1).saturating_mul(2).max(Self::PRUNE_LEN_MIN) {
            self.entries
                .select_nth_unstable_by(limit, |a, b| a.compare(b, order));
            self.entries.truncate(limit + 1);
            if let SortKey::Number(worst) = self.entries[limit].sort_key {
                self.cutoff = Some(worst);
            }
            self.bytes = self.entries.iter().map(SortEntry::bytes).sum();
        }
    }

    fn finish(mut self) -> Result<(Vec<Bytes>, bool)> {
        if let Some((_, order)) = self.plan.sort {
            self.entries.sort_unstable_by(|a, b| a.compare(b, order));
        }
        let more = self.plan.limit.is_some_and(|limit| self.entries.len() > limit);
        if let Some(limit) = self.plan.limit {
            self.entries.truncate(limit);
        }
        let kvs = self
            .entries
            .into_iter()
            .map(|entry| self.plan.strip_after_sort(entry.kv));
        Ok((kvs.collect::<Result<_>>()?, more))
    }
}

impl RangeSink for Selection<'_> {
    fn collected_bytes(&self) -> usize {
        self.bytes
    }

    fn takes_values(&self) -> bool {
        !self.plan.request.keys_only || self.plan.sorts_by_value()
    }

    fn is_full(&self) -> bool {
        self.plan.scan_limit.is_some_and(|max| self.entries.len() > max)
    }

    fn push(&mut self, _key: &[u8], found: VersionRef<'_>) -> Result<()> {
        if !self.plan.passes_filters(found.head())? {
            return Ok(());
        }
        if let (Some(cutoff), Some((target, order))) = (self.cutoff, self.plan.sort)
            && let Some(number) = sort_number(target, &Fields::parse(found.head())?)
            && (number == cutoff || (number < cutoff) == (order == SortOrder::Descend))
        {
            return Ok(());
        }
        let mut kv = self.plan.strip(found, &mut self.arena)?;
        // A candidate must not keep a chunk alive whose other keys were pruned.
        if self.plan.scan_limit != self.plan.limit && !kv.is_unique() {
            kv = Bytes::copy_from_slice(&kv);
        }
        let sort_key = match self.plan.sort {
            None => SortKey::Unsorted,
            Some((target, _)) => SortKey::of(target, &kv)?,
        };
        let entry = SortEntry { kv, sort_key };
        self.bytes += entry.bytes();
        self.entries.push(entry);
        self.prune();
        Ok(())
    }

    fn page(&self) -> Result<Option<(usize, &[u8])>> {
        let len = self.plan.limit.unwrap_or(usize::MAX).min(self.entries.len());
        let last = self.entries[..len].last();
        last.map(|last| Ok((len, Fields::parse(&last.kv)?.key)))
            .transpose()
    }
}

/// A response in scan order, encoded during the scan.
struct Page<'a> {
    plan: &'a Plan<'a>,
    kvs: KvsEncoder,
    len: usize,
    /// Last key within the limit.
    last: Vec<u8>,
    /// Whether there is a key beyond the limit.
    has_more: bool,
}

impl Page<'_> {
    fn new<'a>(plan: &'a Plan<'a>) -> Page<'a> {
        Page {
            plan,
            kvs: KvsEncoder::default(),
            len: 0,
            last: Vec::new(),
            has_more: false,
        }
    }
}

impl RangeSink for Page<'_> {
    fn collected_bytes(&self) -> usize {
        self.kvs.bytes()
    }

    fn takes_values(&self) -> bool {
        !self.plan.request.keys_only && self.plan.limit != Some(self.len)
    }

    fn is_full(&self) -> bool {
        self.has_more
    }

    fn push(&mut self, key: &[u8], found: VersionRef<'_>) -> Result<()> {
        if !self.plan.passes_filters(found.head())? {
            return Ok(());
        }
        if self.plan.limit == Some(self.len) {
            self.has_more = true;
            return Ok(());
        }
        if self.plan.request.keys_only {
            self.kvs.push_without_value(found.head())?;
        } else {
            self.kvs.push(found)?;
        }
        self.len += 1;
        if self.plan.limit == Some(self.len) {
            self.last = key.to_vec();
        }
        Ok(())
    }

    fn page(&self) -> Result<Option<(usize, &[u8])>> {
        Ok((self.len > 0).then_some((self.len, &self.last[..])))
    }
}

impl SortEntry {
    fn bytes(&self) -> usize {
        self.kv.len() + size_of::<SortEntry>()
    }

    fn compare(&self, other: &SortEntry, order: SortOrder) -> Ordering {
        let by_sort_key = match (&self.sort_key, &other.sort_key) {
            (SortKey::Number(a), SortKey::Number(b)) => a.cmp(b),
            (SortKey::Value(a), SortKey::Value(b)) => a.cmp(b),
            _ => Ordering::Equal,
        };
        let by_sort_key = if order == SortOrder::Descend {
            by_sort_key.reverse()
        } else {
            by_sort_key
        };
        by_sort_key.then_with(|| self.key().cmp(other.key()))
    }

    fn key(&self) -> &[u8] {
        // `SortKey::of` has already parsed it, so this cannot fail.
        Fields::parse(&self.kv).map_or(&[], |fields| fields.key)
    }
}

impl SortKey {
    fn of(target: SortTarget, kv: &Bytes) -> Result<SortKey> {
        let fields = Fields::parse(kv)?;
        Ok(match target {
            SortTarget::Value => SortKey::Value(kv.slice_ref(fields.value)),
            _ => sort_number(target, &fields).map_or(SortKey::Unsorted, SortKey::Number),
        })
    }
}

fn sort_number(target: SortTarget, fields: &Fields<'_>) -> Option<i64> {
    match target {
        SortTarget::Version => Some(fields.version),
        SortTarget::Create => Some(fields.create),
        SortTarget::Mod => Some(fields.modified),
        SortTarget::Key | SortTarget::Value => None,
    }
}
