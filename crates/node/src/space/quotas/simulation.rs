//! A model of tenants that share a store, with compactions in steps, restarts and a full store.
//!
//! `QUORATE_SEEDS` selects other seeds.

use super::{Measurement, Quota, QuotaScope, QuotaUsage, Step, StoreSpace};
use crate::space::SpaceBug;
use crate::space::recovery::Compactor;
use bytes::Bytes;
use model::pb::etcdserverpb::PutRequest;
use model::{KeyRange, Request, Revision};
use mvcc::{Progress, Read, Store, Writer};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use state_machine::auth::{AuthSnapshot, Principal};
use std::sync::Arc;
use storage::memory::MemoryBackend;

const TENANTS: [&str; 2] = ["/a/", "/b/"];
const TENANT_BYTES: u64 = 20_000;
const STORE_BYTES: u64 = 200_000;
/// Accounted size of a version, apart from its KeyValue.
const VERSION_BYTES: i64 = 48;

type Outcome = Result<(), String>;

macro_rules! ensure {
    ($holds:expr, $($message:tt)*) => {
        if !$holds {
            return Err(format!($($message)*));
        }
    };
}

struct Member {
    backend: Arc<MemoryBackend>,
    store: Store,
    writer: Writer,
    quotas: Vec<Quota>,
    usage: QuotaUsage,
    measurement: Measurement,
    auth: Arc<AuthSnapshot>,
    /// Each obsolete version: its key, its size, and the first revision whose compaction removes it.
    obsolete: Vec<(Bytes, i64, i64)>,
}

impl Member {
    fn open(backend: Arc<MemoryBackend>) -> Member {
        let (store, writer) = Store::open(backend.clone(), mvcc::Options::default()).unwrap();
        let quota = |prefix: &'static str| Quota {
            scope: QuotaScope::Prefix(prefix.into()),
            keys_max: None,
            bytes_max: Some(TENANT_BYTES),
        };
        Member {
            backend,
            store,
            writer,
            quotas: TENANTS.map(quota).into(),
            usage: QuotaUsage::default(),
            measurement: Measurement::default(),
            auth: Arc::default(),
            obsolete: Vec::new(),
        }
    }

    /// Measures the usage. `between` runs between the steps.
    fn measure(&mut self, mut between: impl FnMut(&mut Member)) {
        let auth = self.auth.clone();
        self.measurement
            .update_parts(&self.quotas, auth, &self.store, &self.usage);
        self.write("/started".into(), Some(0));
        while self
            .measurement
            .step(&self.store, &self.usage, &|| false)
            .unwrap()
            != Step::Idle
        {
            between(self);
        }
    }

    /// Puts a value of this size, or deletes the key.
    fn write(&mut self, key: Bytes, size: Option<usize>) {
        let before = self.store.view().get(&key).unwrap();
        let mut tx = self.writer.begin();
        match size {
            Some(size) => drop(tx.put(key.clone(), vec![b'x'; size].into(), 0).unwrap()),
            None => drop(tx.delete_range(&KeyRange::Single(key.clone())).unwrap()),
        }
        let revision = tx.finish().0;
        let changes = self.writer.commit().unwrap();
        let Some(before) = before else { return };
        let bytes = |kv: &Bytes| kv.len() as i64 + VERSION_BYTES;
        self.obsolete
            .push((key.clone(), bytes(&before.encoded), revision));
        if size.is_none() {
            self.obsolete
                .push((key, bytes(&changes[0].changes[0].kv), revision + 1));
        }
    }

    /// Puts a value if the quotas allow it.
    fn put(&mut self, key: Bytes, size: usize) -> bool {
        let request = Request::Put(PutRequest {
            key: key.clone(),
            value: vec![b'x'; size].into(),
            ..Default::default()
        });
        let space = StoreSpace {
            quota: Some(STORE_BYTES),
            in_use: self.store.sizes().in_use,
        };
        let principal = Principal {
            user: "",
            revision: 0,
        };
        let view = self.store.view();
        let checked = self
            .usage
            .check(&self.quotas, &request, principal, &self.auth, &view, space);
        if checked.is_ok() {
            self.write(key, Some(size));
        }
        checked.is_ok()
    }

    fn compact(&mut self, revision: Revision) {
        if self.writer.compact(revision).is_ok() {
            self.writer.commit().unwrap();
        }
    }

    fn finish_compaction(&self) {
        while self.store.compaction_step(1000).unwrap() != Progress::Idle {}
    }

    fn size_of(&self, key: &[u8]) -> Option<usize> {
        self.store.view().get(key).unwrap().map(|kv| kv.value.len())
    }

    fn check_usage(&self) -> Outcome {
        let view = self.store.view();
        for (number, tenant) in TENANTS.iter().enumerate() {
            let usage = self.usage.reported(number, &view).ok_or("the usage is unknown")?;
            let history_after = |compacted: Revision| -> i64 {
                let of_tenant = self
                    .obsolete
                    .iter()
                    .filter(|(key, ..)| key.starts_with(tenant.as_bytes()));
                let stored = of_tenant.filter(|(.., removed_by)| *removed_by > compacted.0);
                stored.map(|(_, bytes, _)| bytes).sum()
            };
            // One value, unless a compaction is in progress.
            let expected =
                history_after(view.compacted())..=history_after(self.store.finished_compact_revision());
            ensure!(
                expected.contains(&usage.history),
                "{tenant}: {usage:?}, history {expected:?}"
            );
        }
        let in_use = self.store.sizes().in_use;
        ensure!(
            in_use < STORE_BYTES,
            "the tenants have filled the store: {in_use}"
        );
        Ok(())
    }
}

/// The history of each quota is counted exactly, and keeps tenants from filling the store.
fn tenants_share_a_store(rng: &mut StdRng) -> Outcome {
    let mut member = Member::open(Arc::new(MemoryBackend::new()));
    member.measure(|_| {});
    for _ in 0..400 {
        let key = Bytes::from(format!(
            "{}{}",
            TENANTS[rng.random_range(0..2)],
            rng.random_range(0..6)
        ));
        match rng.random_range(0..200) {
            0 => member.compact(Revision(rng.random_range(1..=member.writer.revision().0))),
            1..3 => {
                let obsolete = std::mem::take(&mut member.obsolete);
                member = Member {
                    obsolete,
                    ..Member::open(member.backend.clone())
                };
                member.measure(|member| {
                    member.store.compaction_step(1).unwrap();
                    member.write(key.clone(), None);
                });
            }
            3..30 => drop(member.store.compaction_step(rng.random_range(1..8)).unwrap()),
            30..50 => member.write(key, None),
            _ => drop(member.put(key, rng.random_range(0..5000))),
        }
        member.check_usage()?;
    }
    Ok(())
}

/// A tenant that has used all of its quota can mark an object as deleted, and cannot grow without end.
fn a_full_tenant_deletes(rng: &mut StdRng) -> Outcome {
    let mut member = Member::open(Arc::new(MemoryBackend::new()));
    member.measure(|_| {});
    let pod = rng.random_range(100..5000);
    ensure!(
        member.put("/a/pod".into(), pod) && member.put("/a/log".into(), 1),
        "no room"
    );
    let compacts = rng.random();
    let grow = |member: &mut Member, key: &'static str, bytes: usize| {
        if compacts {
            member.compact(member.writer.revision());
            member.finish_compaction();
        }
        member.put(key.into(), member.size_of(key.as_bytes()).unwrap() + bytes)
    };
    let step = rng.random_range(129..1000);
    let grows = |member: &mut Member, step| (0..200).all(|_| grow(member, "/a/log", step));
    ensure!(!grows(&mut member, step), "updates of {step} bytes have no limit");
    ensure!(grow(&mut member, "/a/pod", 15), "the pod cannot be deleted");
    ensure!(!grows(&mut member, 128), "small updates have no limit");
    ensure!(member.put("/b/lease".into(), 100), "the other tenant is stopped");
    Ok(())
}

/// A quota holds before, during and after the measurement that follows a start.
fn quotas_hold_while_they_are_measured(rng: &mut StdRng) -> Outcome {
    let mut member = Member::open(Arc::new(MemoryBackend::new()));
    let mut written = 0;
    for key in 0..60 {
        match rng.random_range(0..8) {
            0 => member = Member::open(member.backend.clone()),
            1 => member.measurement.update_parts(
                &member.quotas,
                member.auth.clone(),
                &member.store,
                &member.usage,
            ),
            2 | 3 => drop(member.measurement.step(&member.store, &member.usage, &|| false)),
            _ => {}
        }
        written += u64::from(member.put(format!("/a/{key}").into(), 1000)) * 1000;
    }
    ensure!(written == TENANT_BYTES - 1000, "{written} bytes were written");
    Ok(())
}

/// The usage is right after a start, a snapshot, a compaction or a change of a quota's keys, although no write follows.
fn usage_is_known_without_a_write(rng: &mut StdRng) -> Outcome {
    let mut member = Member::open(Arc::new(MemoryBackend::new()));
    let mut keys = std::collections::BTreeSet::new();
    let mut prefix = "/";
    for _ in 0..60 {
        let key = format!("{}{}", TENANTS[rng.random_range(0..2)], rng.random_range(0..6));
        match rng.random_range(0..6) {
            0 => {
                let obsolete = std::mem::take(&mut member.obsolete);
                member = Member {
                    obsolete,
                    ..Member::open(member.backend.clone())
                };
            }
            1 => (prefix, member.auth) = (["/", "/a/1", "/b"][rng.random_range(0..3)], Arc::default()),
            2 => member.compact(member.writer.revision()),
            3 => member.finish_compaction(),
            _ => {
                member.write(key.clone().into(), Some(100));
                keys.insert(key);
            }
        }
        if rng.random() {
            member.writer.restore(member.backend.clone()).unwrap();
        }
        // Stands for a user whose roles change.
        let mut quotas = member.quotas.clone();
        quotas.push(Quota {
            scope: QuotaScope::Prefix(prefix.into()),
            ..quotas[0]
        });
        let (store, usage) = (&member.store, &member.usage);
        member
            .measurement
            .update_parts(&quotas, member.auth.clone(), store, usage);
        while member.measurement.step(store, usage, &|| false).unwrap() == Step::Read {}
        member.check_usage()?;
        let found = usage
            .reported(TENANTS.len(), &store.view())
            .map(|usage| usage.live.keys);
        let expected = keys.iter().filter(|key| key.starts_with(prefix)).count() as i64;
        ensure!(
            found == Some(expected),
            "{prefix} has {expected} keys, not {found:?}"
        );
    }
    Ok(())
}

/// A full store is compacted if, and only if, an API server compacts it. It keeps its newer history.
fn a_full_store_recovers(rng: &mut StdRng) -> Outcome {
    let mut member = Member::open(Arc::new(MemoryBackend::new()));
    let compactor = Compactor::default();
    let (has_key, announces) = (rng.random(), rng.random_bool(0.25));
    if has_key {
        member.write("compact_rev_key".into(), Some(1));
    }
    if announces {
        compactor.announce();
    }
    let is_full_of_keys = rng.random_bool(0.25);
    let keys_percent = match is_full_of_keys {
        true => 92,
        false => [0, 74][rng.random_range(0..2)],
    };
    while member.store.sizes().in_use < STORE_BYTES / 100 * keys_percent {
        member.write(
            format!("/nodes/{}", member.store.view().revision()).into(),
            Some(2000),
        );
    }
    // More live keys would leave a full store too little history to be worth a compaction.
    let pods = if is_full_of_keys { 1 } else { 5 };
    while member.store.sizes().in_use < STORE_BYTES {
        member.write(format!("/pods/{}", rng.random_range(0..pods)).into(), Some(2000));
    }
    for _ in 0..100 {
        if let Some(target) = compactor
            .next_target(&member.store, STORE_BYTES, &|| false)
            .unwrap()
        {
            member.compact(target);
        }
        member.store.compaction_step(rng.random_range(1..10)).unwrap();
    }
    let (view, in_use) = (member.store.view(), member.store.sizes().in_use);
    if (has_key || announces) && !is_full_of_keys {
        ensure!(in_use < STORE_BYTES / 10 * 9, "the store is still full");
        ensure!(
            in_use > STORE_BYTES / 3 && view.compacted() < view.revision(),
            "too much was compacted: {in_use} bytes are left"
        );
    } else {
        ensure!(view.compacted().0 < 0, "history was removed unasked or in vain");
    }
    Ok(())
}

fn run(seeds: std::ops::Range<u64>) -> Outcome {
    for seed in seeds {
        for scenario in [
            a_full_store_recovers,
            a_full_tenant_deletes,
            quotas_hold_while_they_are_measured,
            tenants_share_a_store,
            usage_is_known_without_a_write,
        ] {
            scenario(&mut StdRng::seed_from_u64(seed)).map_err(|error| format!("seed {seed}: {error}"))?;
        }
    }
    Ok(())
}

#[test]
fn quotas_and_recovery_follow_the_model() {
    assert_eq!(run(support::seeds(0..16)), Ok(()));
}

support::seeded_bugs::test_detection!(the_model_finds_seeded_bugs, SpaceBug, || run(0..16).is_err());
