//! A model of an import's checks: random files are reviewed, other clients write and compact, and then the import runs.
//! What it may do follows from the log of those writes, not from a second comparison.

use crate::key_file::{Contents, ImportBug, Merger, Options, read};
use crate::prefix::{CallError, Cluster, Difference, EventVisitor, History, Kv, Plan, Revisions, Scope};
use bytes::Bytes;
use model::pb::etcdserverpb::{RangeRequest, RangeResponse, TxnRequest};
use model::pb::quorate::attribution::v1::DescribeChangeResponse;
use model::{KeyRange, Rejection};
use std::collections::{BTreeMap, BTreeSet};
use support::SplitMix64;

const SEEDS: u64 = 2000;
const NAMES: [&str; 4] = ["p/a", "p/b", "p/c", "p/d"];
const OUTSIDE: &str = "q/a";
/// Has a lease whenever it exists.
const LOCK: &str = "p/lock";

type State = BTreeMap<&'static str, (&'static str, i64)>;

/// The value and the mod revision of each key, at each revision.
struct Store {
    states: Vec<State>,
    compacted: i64,
}

impl Store {
    fn revision(&self) -> i64 {
        self.states.len() as i64 - 1
    }

    fn now(&self) -> &State {
        self.states.last().unwrap()
    }

    /// Puts or deletes a key, and returns it.
    fn write(&mut self, random: &mut SplitMix64) -> &'static str {
        let key = random.pick(&[&NAMES[..], &[OUTSIDE, LOCK]].concat());
        let mut state = self.now().clone();
        if random.one_in(2) || state.remove(key).is_none() {
            state.insert(key, (random.pick(&["1", "2"]), self.revision() + 1));
        }
        self.states.push(state);
        key
    }
}

impl Cluster for Store {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        if request.revision < self.compacted {
            return Err(CallError::Rejected(Rejection::Compacted));
        }
        // A member would refuse a future revision, but only as long as the cluster has not caught up with it.
        let state = self.states.get(request.revision as usize).unwrap_or(self.now());
        let range = KeyRange::new(request.key, request.range_end);
        let found = state.iter().filter(|(key, _)| range.contains(key.as_bytes()));
        let encode = |(key, (value, modified)): (&&str, &(&str, i64))| -> Bytes {
            model::encode_key_value(
                key.as_bytes(),
                1,
                *modified,
                1,
                value.as_bytes(),
                (*key == LOCK).into(),
            )
        };
        Ok(RangeResponse {
            kvs: found.map(encode).collect(),
            ..RangeResponse::default()
        })
    }

    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        assert!(
            request.success.is_empty() && request.failure.is_empty(),
            "a check has written"
        );
        Ok(None)
    }

    fn has_lease(&mut self, _: i64) -> Result<bool, CallError> {
        Ok(true)
    }
}

impl History for Store {
    fn describe(&mut self, _: i64) -> Result<Option<DescribeChangeResponse>, CallError> {
        Ok(None)
    }

    /// Visits only keys and revisions. Like a watch, it begins one revision early.
    fn events(
        &mut self,
        range: &KeyRange,
        revisions: &Revisions,
        visit: &mut EventVisitor<'_>,
    ) -> Result<std::io::Result<()>, CallError> {
        let (first, last) = revisions.bounds().unwrap().into_inner();
        for revision in first - 1..=last {
            let [before, after] = [revision - 1, revision].map(|at| &self.states[at as usize]);
            for key in before.keys().chain(after.keys()) {
                if range.contains(key.as_bytes()) && before.get(key) != after.get(key) {
                    let encoded = model::encode_key_value(key.as_bytes(), 0, revision, 0, &[], 0);
                    visit(None, Kv::decode(encoded).unwrap()).unwrap();
                }
            }
        }
        Ok(Ok(()))
    }
}

fn merge(files: &[String], prefix: Option<&str>) -> std::io::Result<Contents> {
    let options = Options {
        name: "a.yaml".into(),
        prefix: prefix.map(Vec::from),
        keeps_nested_exports: true,
        ..Options::default()
    };
    let mut merger = Merger::new(&options);
    for (number, text) in files.iter().enumerate() {
        merger.add(
            &format!("file{number}"),
            read(&mut text.as_bytes(), &options, &mut || {}),
        )?;
    }
    merger.finish()
}

fn scope(contents: &Contents, revision: i64, prune: bool) -> Scope {
    Scope {
        range: contents.range(prune),
        revision,
        prune,
        writes_max: 128,
        message: String::new(),
        temp_dir: std::env::temp_dir(),
    }
}

/// Returns the plan, the keys that it writes, and the numbers of the keys that it deletes and keeps.
fn plan(contents: &Contents, store: &mut Store, prune: bool) -> (Plan, BTreeSet<Vec<u8>>, usize, usize) {
    let mut written = BTreeSet::new();
    let mut deleted = 0;
    let mut kept = 0;
    let scope = scope(contents, store.revision(), prune);
    let mut report = |key: &[u8], difference: Difference<'_>| match difference {
        Difference::Change { before, after } => {
            written.insert(key.to_vec());
            deleted += usize::from(after.is_none());
            kept += usize::from(before.and(after).is_some());
        }
        Difference::Unchanged => kept += 1,
        Difference::Leased | Difference::ChangedAgain => {}
    };
    let plan = Plan::new(&mut contents.keys(), &scope, store, &mut report).unwrap();
    (plan, written, deleted, kept)
}

fn holds(seed: u64) -> bool {
    let random = &mut SplitMix64(seed);
    let entries =
        Vec::from_iter((0..=random.below(3)).map(|_| (random.pick(&NAMES), random.pick(&["1", "2"]))));
    let files = Vec::from_iter(
        entries
            .iter()
            .map(|(key, value)| format!("{}: {value}", &key[2..])),
    );
    let wanted = BTreeMap::from_iter(entries.iter().copied());
    let Ok(contents) = merge(&files, Some("p/")) else {
        return wanted.len() < entries.len();
    };
    let mut store = Store {
        states: vec![State::new(); 2],
        compacted: 0,
    };
    (0..random.below(8)).for_each(|_| _ = store.write(random));
    let prune = random.one_in(2);
    let reviewed = store.revision();
    let (_, listed, ..) = plan(&contents, &mut store, prune);

    let touched = Vec::from_iter((0..random.below(3)).map(|_| store.write(random)));
    let now = store.revision();
    if random.one_in(5) {
        store.compacted = now;
    }
    let (plan, written, deleted, kept) = plan(&contents, &mut store, prune);
    let mut passes = |revision| {
        let scope = scope(&contents, revision, prune);
        contents.check_review(&plan, now, &scope, &mut store).is_ok()
    };
    let has_passed = passes(reviewed);
    let trusts_future = passes(now + 1);
    let must_fail = written != listed || touched.iter().any(|key| listed.contains(key.as_bytes()));
    let is_affected = |key: &&str| wanted.contains_key(key) || (prune && NAMES.contains(key));
    let must_pass = store.compacted <= reviewed && !touched.iter().any(is_affected);

    let existing = Vec::from_iter(NAMES.into_iter().filter(|key| store.now().contains_key(key)));
    let replaces_all = prune && !existing.is_empty() && !existing.iter().any(|key| wanted.contains_key(key));
    let has_new_file = wanted.keys().any(|key| !existing.contains(key));
    wanted.len() == entries.len()
        && contents.doubtful_file(&plan).unwrap().is_some() == has_new_file
        && (if has_passed { !must_fail } else { !must_pass })
        && !trusts_future
        && contents.check_deletions(deleted, kept, false).is_err() == replaces_all
        && contents.check_deletions(deleted, kept, true).is_ok()
}

fn export(prefix: &str) -> String {
    format!("quorate-prefix: {prefix}\nquorate-keys:\n  a: x\nquorate-end: true\n")
}

/// The keys of `config/db/` belong to neither export.
fn exports_prune_only_a_named_prefix() -> bool {
    let files = [export("config/shop/"), export("config/search/")];
    let [unnamed, named] = [None, Some("config/")].map(|prefix| merge(&files, prefix).unwrap());
    let keys = |contents: &Contents| Vec::from_iter(contents.keys().map(|kv| kv.unwrap().key));
    [&unnamed, &named].iter().all(|contents| {
        keys(contents) == ["config/search/a", "config/shop/a"] && contents.prefix == "config/"
    }) && unnamed.check_deletions(1, 1, true).is_err()
        && named.check_deletions(1, 1, false).is_ok()
}

fn an_empty_file_adds_and_deletes_nothing() -> bool {
    ["", "# later\n"].into_iter().all(|empty| {
        let contents = merge(&["a: 1".to_owned(), empty.to_owned()], Some("p/")).unwrap();
        contents.keys().count() == 1
            && contents.check_deletions(0, 1, false).is_ok()
            && contents.check_deletions(1, 1, false).is_err()
            && merge(&[empty.to_owned()], Some("p/")).is_err()
    })
}

#[test]
fn an_empty_file_among_others_is_harmless() {
    assert!(an_empty_file_adds_and_deletes_nothing());
}

/// Fault: a failed download among several files loses its keys to a prune.
#[test]
fn each_file_must_have_an_existing_key() {
    let state = State::from([("p/a", ("1", 1)), ("p/b", ("1", 1))]);
    let mut store = Store {
        states: vec![state; 2],
        compacted: 0,
    };
    for page in ["404: Not Found", "{}"] {
        let contents = merge(&["a: 1".to_owned(), page.to_owned()], Some("p/")).unwrap();
        let (plan, ..) = plan(&contents, &mut store, true);
        let doubt = contents.doubtful_file(&plan).unwrap().expect(page);
        assert!(doubt.contains("file1 has none"), "{doubt}");
    }
}

#[test]
fn an_import_runs_exactly_if_it_was_reviewed_and_keeps_a_key() {
    assert_eq!((0..SEEDS).find(|seed| !holds(*seed)), None);
}

#[test]
fn exports_of_two_prefixes_stay_apart() {
    assert!(exports_prune_only_a_named_prefix());
    let error = merge(&[export("a/"), export("b/")], Some("c/")).err().unwrap();
    assert!(error.to_string().contains("would mix"), "{error}");
    let error = merge(&[export("a/"), export("b/"), export("a/")], None)
        .err()
        .unwrap();
    assert!(
        error.to_string().contains("\"a/a\" is in both file0 and file2"),
        "{error}"
    );
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, ImportBug, || !((0..SEEDS).all(holds)
    && an_empty_file_adds_and_deletes_nothing()
    && exports_prune_only_a_named_prefix()));
