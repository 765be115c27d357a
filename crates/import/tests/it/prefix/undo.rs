//! A model of undo. Between the transactions of an import, other clients write, run imports of their own and forge tags.
//! The member restarts, runs an earlier version for a while, and compacts. The model keeps its own record of the import.
//! They also write during the undo, whose change can have keys with leases.

use crate::prefix::plans::ensure;
use crate::prefix::{Keys, Member, open};
use bytes::Bytes;
use import::prefix::{
    Action, CallError, Change, ChangeError, Cluster, Difference, EventVisitor, History, Plan, Revisions,
    Scope, UndoBug, new_kv,
};
use model::pb::etcdserverpb::request_op::Request as Op;
use model::pb::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RangeRequest, RangeResponse, RequestOp, TxnRequest,
};
use model::pb::quorate::attribution::v1::DescribeChangeResponse;
use model::{ChangeTag, KeyRange, Rejection, Request, Response, Revision};
use mvcc::{ChangesLimit, Kv, Read, View};
use state_machine::changes::{ChangeBug, Operation};
use std::collections::{BTreeMap, BTreeSet};
use std::env::temp_dir;
use std::io;
use std::sync::Arc;
use storage::{Backend, Batch, ColumnFamily};

const SEEDS: u64 = 300;
const OWNER: &str = "ada";
const MESSAGE: &str = "release 7";
const LIMIT: ChangesLimit = ChangesLimit {
    revisions: 1,
    bytes: 1,
};

type Contents = Option<(Bytes, i64)>;

struct World {
    member: Member,
    /// Whether the server lacks the description of changes, as etcd does.
    is_etcd: bool,
    /// Whether others write before each call.
    is_busy: bool,
    /// The keys that they have written.
    disturbed: BTreeSet<Bytes>,
    /// Whether an earlier version applies the next transactions.
    is_rolled_back: bool,
    readable: KeyRange,
    operations_max: usize,
    /// The revisions of the owner's transactions, and each key's contents before and after them.
    revisions: Vec<i64>,
    effects: BTreeMap<Bytes, (Contents, Contents)>,
}

fn rejected(error: mvcc::Error) -> CallError {
    match error {
        mvcc::Error::Rejected(rejection) => CallError::Rejected(rejection),
        error => panic!("{error}"),
    }
}

fn put(key: &Bytes, value: &'static str) -> PutRequest {
    PutRequest {
        key: key.clone(),
        value: value.into(),
        ..Default::default()
    }
}

impl World {
    fn new(seed: u64) -> World {
        let mut member = Member::new(seed);
        member.change(40);
        World {
            is_etcd: member.random.one_in(4),
            operations_max: member.random.pick(&[2, 3, 5, 100]),
            member,
            is_busy: false,
            disturbed: BTreeSet::new(),
            is_rolled_back: false,
            readable: KeyRange::all(),
            revisions: Vec::new(),
            effects: BTreeMap::new(),
        }
    }

    fn view(&self) -> Arc<View> {
        self.member.machine.applied_state().store.view()
    }

    /// Lets another client write: plainly, as the owner's next import, or as a stranger who claims to be a part of the import.
    fn disturb(&mut self) {
        let key = self.member.random_key();
        self.disturbed.insert(key.clone());
        let (user, first) = match self.member.random.below(4) {
            0 => (OWNER, 0),
            1 => ("eve", self.revisions.first().copied().unwrap_or(2)),
            _ => return self.member.write(key),
        };
        let write = vec![RequestOp {
            request: Some(Op::RequestPut(put(&key, "theirs"))),
        }];
        let request = TxnRequest {
            compare: vec![ChangeTag { first, message: "" }.condition(key.clone(), true)],
            success: write.clone(),
            failure: write,
        };
        self.member.apply_as(user, Request::Txn(request)).unwrap();
    }

    /// Applies a transaction as version 0.6 does, which leaves the rows of changes as they are.
    fn apply_unrecorded(&mut self, request: TxnRequest) -> Result<Response, Rejection> {
        let known = self
            .member
            .backend
            .get(ColumnFamily::Meta, b"changes-known")
            .unwrap();
        let before = self.member.machine.revision();
        let response = self.member.apply_as(OWNER, Request::Txn(request));
        let (revision, mut batch) = (self.member.machine.revision(), Batch::new());
        if revision > before {
            batch.put(ColumnFamily::Meta, "changes-known", known.unwrap());
            batch.delete(
                ColumnFamily::Meta,
                [&b"changes/"[..], &revision.0.to_be_bytes()].concat(),
            );
            self.member.backend.write(batch).unwrap();
        }
        self.restart();
        response
    }

    fn restart(&mut self) {
        self.member.machine = open(&self.member.backend);
    }

    fn scope(&self, range: KeyRange, prune: bool, message: &str) -> Scope {
        Scope {
            range,
            revision: self.member.machine.revision().0,
            prune,
            writes_max: 128,
            temp_dir: temp_dir(),
            message: message.to_owned(),
        }
    }

    /// Imports random keys. Returns the revisions that the undo command would name.
    fn import(&mut self) -> Result<Revisions, &'static str> {
        let mut wanted = BTreeMap::new();
        for _ in 0..self.member.random.pick(&[3, 25]) {
            wanted.insert(self.member.random_key(), self.member.random.below(5).to_string());
        }
        let prune = self.member.random.one_in(2);
        let scope = self.scope(KeyRange::all(), prune, MESSAGE);
        let mut keys = wanted
            .iter()
            .map(|(key, value)| Ok(new_kv(key, value.as_bytes(), 0)));
        let plan = Plan::new(&mut keys, &scope, self, &mut |_, _| {}).unwrap();
        let mut revisions = Revisions::default();
        self.is_busy = true;
        let result = plan.apply(self, &mut revisions, &mut |_, _| {});
        self.is_busy = false;
        ensure(result.is_ok(), "an import follows the member's limit")?;
        ensure(
            revisions.iter().eq(self.revisions.iter().copied()),
            "an import knows its revisions",
        )?;
        Ok(revisions)
    }

    fn note_effects(&mut self, before: &Keys, after: &Keys) {
        for key in before.keys().chain(after.keys()) {
            let (before, after) = (before.get(key).cloned(), after.get(key).cloned());
            if before != after {
                self.effects.insert(key.clone(), (before, after));
            }
        }
    }

    /// Puts and deletes random keys in one transaction, with and without leases. Returns its revision.
    fn write_with_leases(&mut self) -> Revisions {
        let mut success = vec![Op::RequestPut(put(&"new".into(), "1"))];
        for key in BTreeSet::from_iter((0..12).map(|_| self.member.random_key())) {
            success.push(match self.member.random.pick(&[None, Some(0), Some(1)]) {
                Some(lease) => Op::RequestPut(PutRequest {
                    lease,
                    ..put(&key, "ours")
                }),
                None => Op::RequestDeleteRange(DeleteRangeRequest {
                    key,
                    ..Default::default()
                }),
            });
        }
        let request = TxnRequest {
            success: Vec::from_iter(success.into_iter().map(|op| RequestOp { request: Some(op) })),
            ..Default::default()
        };
        let before = self.member.keys();
        self.member.apply_as(OWNER, Request::Txn(request)).unwrap();
        self.note_effects(&before, &self.member.keys());
        Revisions::from_iter([self.member.machine.revision().0])
    }

    /// Returns the change, and the keys that it names as changed again.
    fn undo(&mut self, named: &Revisions) -> Result<(Change, BTreeSet<Bytes>), ChangeError> {
        let change = Change::read(self, named, &Bytes::new(), &temp_dir())?;
        let (scope, mut again) = (self.scope(change.range.clone(), false, ""), BTreeSet::new());
        let plan = Plan::undo(&change, &scope, self, &mut |key, difference| {
            if matches!(difference, Difference::ChangedAgain) {
                again.insert(Bytes::copy_from_slice(key));
            }
        })?;
        plan.apply(self, &mut Revisions::default(), &mut |_, _| {})?;
        Ok((change, again))
    }

    fn compact(&mut self, revision: i64) {
        let request = CompactionRequest {
            revision,
            physical: false,
        };
        self.member.apply(Request::Compaction(request)).unwrap();
    }
}

impl Cluster for World {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        while self.is_busy && self.member.random.one_in(2) {
            self.disturb();
        }
        let (view, header) = (self.view(), Default::default());
        let mut response = view.range(&request).map_err(rejected)?;
        response.header.get_or_insert(header).revision = view.revision().0;
        Ok(response)
    }

    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        state_machine::validate::txn(&request, self.operations_max).map_err(CallError::Rejected)?;
        while self.is_busy && self.member.random.one_in(2) {
            self.disturb();
        }
        if self.is_busy && self.member.random.one_in(10) {
            self.restart();
        }
        let before = self.member.keys();
        let response = match self.is_rolled_back && self.member.random.one_in(2) {
            true => self.apply_unrecorded(request),
            false => self.member.apply_as(OWNER, Request::Txn(request)),
        };
        if !matches!(response.map_err(CallError::Rejected)?, Response::Txn(txn) if txn.succeeded) {
            return Ok(None);
        }
        let (after, revision) = (self.member.keys(), self.member.machine.revision().0);
        if self.is_busy {
            self.revisions.push(revision);
            self.note_effects(&before, &after);
        }
        Ok(Some(revision))
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        self.member.has_lease(id)
    }
}

impl History for World {
    fn describe(&mut self, revision: i64) -> Result<Option<DescribeChangeResponse>, CallError> {
        if self.is_etcd {
            return Ok(None);
        }
        let described =
            state_machine::changes::describe(&self.view(), revision, std::slice::from_ref(&self.readable));
        described.map(Some).map_err(rejected)
    }

    /// Like a watch of etcd, it succeeds from the compacted revision on, without the previous versions of that revision.
    fn events(
        &mut self,
        range: &KeyRange,
        revisions: &Revisions,
        visit: &mut EventVisitor<'_>,
    ) -> Result<io::Result<()>, CallError> {
        let view = self.view();
        for revision in revisions.bounds().unwrap() {
            let all = view.changes(Revision(revision), LIMIT).map_err(rejected)?;
            for change in all[0].changes.iter().filter(|change| range.contains(&change.key)) {
                let has_previous = !change.prev_kv.is_empty() && revision > view.compacted().0;
                let before = has_previous.then(|| Kv::decode(change.prev_kv.clone()).unwrap());
                visit(before, Kv::decode(change.kv.clone()).unwrap()).unwrap();
            }
        }
        Ok(Ok(()))
    }
}

/// Returns the keys that an undo must leave, and those that it must name.
fn expected(world: &World) -> (Keys, BTreeSet<Bytes>) {
    let (mut keys, mut again) = (world.member.keys(), BTreeSet::new());
    for (key, (before, after)) in &world.effects {
        let now = keys.get(key).cloned();
        if now == *after {
            keys.remove(key);
            keys.extend(before.clone().map(|contents| (key.clone(), contents)));
        } else if now != *before {
            again.insert(key.clone());
        }
    }
    (keys, again)
}

fn check_bulk(seed: u64) -> Result<(), &'static str> {
    let world = &mut World::new(seed);
    let has_gap = world.member.random.one_in(5);
    world.is_rolled_back = has_gap;
    let printed = world.import()?;
    world.is_rolled_back = false;
    let Some((first, last)) = printed.bounds().map(|bounds| bounds.into_inner()) else {
        return Ok(());
    };
    (0..world.member.random.pick(&[0, 8])).for_each(|_| world.disturb());
    let compacted = world.member.random.pick(&[2, first - 1, first - 1, first]);
    world.compact(compacted);
    world.restart();
    let one = world.member.random.pick(&[first, last]);
    let is_listed = world.member.random.one_in(3);
    let is_abridged = !is_listed && world.member.random.one_in(3);
    let named = if is_listed {
        printed.clone()
    } else if is_abridged {
        printed.abridged()
    } else {
        Revisions::from_iter([one])
    };
    let is_restricted = !world.is_etcd && world.member.random.one_in(6);
    if is_restricted {
        world.readable = KeyRange::prefix("p/".into());
    }
    let is_hidden = is_restricted && world.effects.keys().any(|key| !world.readable.contains(key));

    let (before, (wanted, changed_again)) = (world.member.keys(), expected(world));
    let (change, named_keys) = match world.undo(&named) {
        Ok(undone) => undone,
        Err(error) => {
            ensure(world.member.keys() == before, "a refused undo changes nothing")?;
            let is_justified = match error {
                ChangeError::Compacted(_) => compacted >= first,
                ChangeError::LostBeginning(_) => compacted >= first || (has_gap && !is_listed),
                ChangeError::Unrecorded(_) => is_abridged && (world.is_etcd || has_gap),
                ChangeError::Restricted => is_hidden,
                _ => false,
            };
            ensure(is_justified, "only an impossible undo is refused")?;
            return check_rows_end(world);
        }
    };
    if change.warning.is_some() && !is_abridged {
        ensure(
            world.is_etcd || has_gap,
            "a member with the record needs no warning",
        )?;
        if change.revisions != printed {
            let after = world.member.keys();
            let is_safe = |key: &Bytes| [before.get(key), wanted.get(key)].contains(&after.get(key));
            return ensure(
                before.keys().chain(after.keys()).all(is_safe),
                "a partial undo does nothing else",
            );
        }
    }
    ensure(
        world.member.keys() == wanted,
        "an undo changes exactly its own change",
    )?;
    ensure(
        named_keys == changed_again,
        "an undo names the keys that have changed again",
    )?;
    ensure(
        world.is_etcd || has_gap || change.message == MESSAGE,
        "the message is kept",
    )?;
    let revision = world.member.machine.revision();
    let (_, named_again) = world.undo(&named).or(Err("an undo can be repeated"))?;
    let is_same = world.member.machine.revision() == revision && named_again == changed_again;
    ensure(is_same, "a repeated undo changes nothing")?;
    check_rows_end(world)
}

/// Undoes a change while others write before each of its reads and transactions.
fn check_busy_undo(seed: u64) -> Result<(), &'static str> {
    let world = &mut World::new(seed);
    let named = match world.member.random.one_in(2) {
        true => world.import()?,
        false => world.write_with_leases(),
    };
    if named.bounds().is_none() {
        return Ok(());
    }
    if world.member.random.one_in(2) {
        world.member.expire_lease();
    }
    let effects = std::mem::take(&mut world.effects);
    world.is_busy = true;
    let change = Change::read(world, &named, &Bytes::new(), &temp_dir()).or(Err("a change can be read"))?;
    let (scope, compared) = (world.scope(change.range.clone(), false, ""), world.member.keys());
    world.disturbed.clear();
    let (mut leased, mut conflicts) = (BTreeSet::new(), BTreeSet::new());
    let plan = Plan::undo(&change, &scope, world, &mut |key, difference| {
        leased.extend(matches!(difference, Difference::Leased).then(|| Bytes::copy_from_slice(key)));
    });
    let plan = plan.or(Err("an undo can be planned"))?;
    let result = plan.apply(world, &mut Revisions::default(), &mut |action, key| {
        conflicts.extend((action == Action::Conflict).then(|| Bytes::copy_from_slice(key)));
    });
    ensure(result.is_ok(), "an undo follows the member's limit")?;

    let written = &world.effects;
    let is_inverse = |(key, (from, to)): (&Bytes, &(Contents, Contents))| {
        effects.get(key) == Some(&(to.clone(), from.clone()))
    };
    ensure(
        written.iter().all(is_inverse),
        "an undo overwrites no concurrent write",
    )?;
    let is_justified = match plan.is_atomic() {
        true => conflicts.is_empty() || !conflicts.is_disjoint(&world.disturbed),
        false => conflicts.is_subset(&world.disturbed),
    };
    ensure(is_justified, "only a concurrent write is a conflict")?;
    for (key, (before, after)) in &effects {
        let now = compared.get(key);
        let has_lease = before.iter().chain(after).any(|(_, lease)| *lease != 0);
        let is_named = has_lease && now != before.as_ref();
        ensure(
            leased.contains(key) == is_named,
            "an undo names the keys with leases",
        )?;
        let is_due = !has_lease && now == after.as_ref() && !conflicts.contains(key);
        ensure(
            written.contains_key(key) == is_due,
            "an undo reverts the other keys, and no lock",
        )?;
    }
    Ok(())
}

fn check_rows_end(world: &mut World) -> Result<(), &'static str> {
    world.member.apply(Request::Put(put(&"last".into(), ""))).unwrap();
    let revision = world.member.machine.revision().0;
    world.compact(revision);
    let is_gone = (1..=revision).all(|revision| Operation::of(&world.view(), revision).unwrap().is_none());
    ensure(is_gone, "the record ends with the history")
}

/// Undoes a list of three writes of a key, or of the outer two.
fn check_list(is_interleaved: bool) -> Result<(), &'static str> {
    let (world, key) = (&mut World::new(0), Bytes::from("k"));
    for value in ["old", "one", "two", "three"] {
        world.member.apply(Request::Put(put(&key, value))).unwrap();
    }
    let last = world.member.machine.revision().0;
    let ends = Revisions::from_iter(last - 2..=last).abridged();
    let is_refused = matches!(
        world.undo(&ends),
        Err(ChangeError::SeveralChanges(_) | ChangeError::Unrecorded(_))
    );
    ensure(is_refused, "the ends of several changes are no range")?;
    let named = (last - 2..=last).filter(|revision| !is_interleaved || *revision != last - 1);
    let (_, again) = world.undo(&named.collect()).or(Err("a list can be undone"))?;
    let value = if is_interleaved { "three" } else { "old" };
    let is_right = world.member.keys()[&key].0 == value && again.contains(&key) == is_interleaved;
    ensure(is_right, "a write between the named ones stays")
}

fn check(seed: u64) -> Result<(), &'static str> {
    if seed < 2 {
        check_list(seed == 0)?;
    }
    check_bulk(seed)?;
    check_busy_undo(seed)
}

#[test]
fn an_undo_changes_exactly_its_own_change() {
    for seed in 0..SEEDS {
        assert_eq!(check(seed), Ok(()), "seed {seed}");
    }
}

/// Fault: each change is searched for in all later rows, so the undo of a range takes the square of its imports.
#[test]
fn the_rows_after_a_change_are_not_read() {
    let world = &mut World::new(0);
    world.operations_max = 2;
    let revisions = world.import().unwrap();
    let (first, last) = revisions.bounds().unwrap().into_inner();
    // Reading this row would fail.
    let mut batch = Batch::new();
    let later = [&b"changes/"[..], &(last + 1_000).to_be_bytes()].concat();
    batch.put(ColumnFamily::Meta, later, "truncated");
    world.member.backend.write(batch).unwrap();
    world.restart();
    let found = state_machine::changes::describe(&world.view(), first, &[KeyRange::all()]).unwrap();
    assert!(last > first && revisions.iter().eq(found.revisions));
}

support::seeded_bugs::test_detection!(bugs_of_the_undo_are_found, UndoBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
support::seeded_bugs::test_detection!(bugs_of_the_record_are_found, ChangeBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
