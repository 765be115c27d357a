//! A model: random differences are restored into a member's state machine, with concurrent writers, leases that
//! expire, limits, and calls that fail before or after they are executed.

mod plans;
mod restricted;
mod undo;

use bytes::Bytes;
use import::prefix::{Action, CallError, Cluster, Policy, PrefixBug, Revisions};
use model::pb::etcdserverpb::{
    DeleteRangeRequest, LeaseGrantRequest, LeaseRevokeRequest, PutRequest, RangeRequest, RangeResponse,
    TxnRequest,
};
use model::{ClusterId, Command, KeyRange, LogIndex, Rejection, Request, Response, Term};
use mvcc::Read;
use state_machine::{Client, StateMachine};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;
use support::SplitMix64;

const SEEDS: u64 = 150;
const PREFIX: &[u8] = b"p/";

/// Value and lease of each key.
type Keys = BTreeMap<Bytes, (Bytes, i64)>;

struct Member {
    machine: StateMachine,
    backend: Arc<MemoryBackend>,
    leases: BTreeSet<i64>,
    random: SplitMix64,
    has_faults: bool,
    /// Keys that another client has written since the run read them.
    raced: BTreeSet<Bytes>,
    /// The run has read all keys before this one.
    read_until: Bytes,
}

fn open(backend: &Arc<MemoryBackend>) -> StateMachine {
    let options = state_machine::Options {
        cluster: ClusterId(1),
        quota_bytes: None,
        mvcc: mvcc::Options::default(),
        lease: lease::Options::default(),
        tokens: Arc::new(state_machine::auth::Tokens::open("", Duration::ZERO).unwrap()),
        learners_max: 1,
    };
    StateMachine::open(backend.clone(), options).unwrap()
}

impl Member {
    fn new(seed: u64) -> Member {
        let backend = Arc::new(MemoryBackend::new());
        let mut member = Member {
            machine: open(&backend),
            backend,
            leases: (1..4).collect(),
            random: SplitMix64(seed),
            has_faults: false,
            raced: BTreeSet::new(),
            read_until: Bytes::new(),
        };
        for id in 1..4 {
            let grant = LeaseGrantRequest { id, ttl: 100 };
            member.apply(Request::LeaseGrant(grant)).unwrap();
        }
        member
    }

    fn apply(&mut self, request: Request) -> Result<Response, Rejection> {
        self.apply_as("", request)
    }

    fn apply_as(&mut self, user: &str, request: Request) -> Result<Response, Rejection> {
        let index = LogIndex(self.machine.applied().index.0 + 1);
        let mut command = Command::new(index.0, request);
        command.username = user.into();
        let applied = self.machine.apply(index, Term(1), &command, Client::Waits(None));
        self.machine.commit().unwrap();
        applied.unwrap().result
    }

    fn random_key(&mut self) -> Bytes {
        let prefix = self.random.pick(&["p/", "p/", "p/", "p/", "p", "p0"]);
        // A key and its direct successor test the borders of pages.
        let suffix = self.random.pick(&["", "\0"]);
        format!("{prefix}{}{suffix}", self.random.below(10)).into()
    }

    fn write(&mut self, key: Bytes) {
        let request = match self.random.one_in(3) {
            true => Request::DeleteRange(DeleteRangeRequest {
                key,
                ..Default::default()
            }),
            false => Request::Put(PutRequest {
                key,
                value: self.random.below(3).to_string().into(),
                lease: self.random.pick(&[0, 0, 0, 1, 2, 3]),
                ..Default::default()
            }),
        };
        // The lease can be gone.
        let _ = self.apply(request);
    }

    fn expire_lease(&mut self) {
        let id = self.random.pick(&[1, 2, 3]);
        if self.leases.remove(&id) {
            self.apply(Request::LeaseRevoke(LeaseRevokeRequest { id }))
                .unwrap();
        }
    }

    fn change(&mut self, writes: u64) {
        for _ in 0..writes {
            let key = self.random_key();
            self.write(key);
        }
    }

    fn keys(&self) -> Keys {
        let mut keys = Keys::new();
        let view = self.machine.applied_state().store.view();
        let mut add = |kv: mvcc::Kv| {
            keys.insert(kv.key, (kv.value, kv.lease));
            ControlFlow::Continue(())
        };
        view.scan(&KeyRange::all(), &mut add).unwrap();
        keys
    }

    fn fail(&mut self) -> Result<(), CallError> {
        match self.has_faults && self.random.one_in(25) {
            true => Err(CallError::Failed("timeout".to_owned())),
            false => Ok(()),
        }
    }

    /// Lets another client write a key that the run has read already.
    fn race(&mut self) {
        let key = self.random_key();
        if self.has_faults && key < self.read_until {
            let put = PutRequest {
                key: key.clone(),
                value: "concurrent".into(),
                ..Default::default()
            };
            self.apply(Request::Put(put)).unwrap();
            self.raced.insert(key);
        }
    }
}

impl Cluster for Member {
    fn range(&mut self, request: RangeRequest) -> Result<RangeResponse, CallError> {
        self.fail()?;
        if request.limit > 4 {
            return Err(CallError::Rejected(Rejection::ResponseTooLarge));
        }
        self.read_until = request.key.clone();
        Ok(self.machine.applied_state().store.view().range(&request).unwrap())
    }

    fn txn(&mut self, request: TxnRequest) -> Result<Option<i64>, CallError> {
        self.race();
        if self.has_faults && self.random.one_in(20) {
            self.expire_lease();
        }
        self.fail()?;
        if request.compare.len().max(request.success.len()) > 5 {
            return Err(CallError::Rejected(Rejection::TooManyOps));
        }
        let response = self.apply(Request::Txn(request)).map_err(CallError::Rejected)?;
        self.fail()?;
        Ok(matches!(response, Response::Txn(txn) if txn.succeeded).then(|| self.machine.revision().0))
    }

    fn has_lease(&mut self, id: i64) -> Result<bool, CallError> {
        self.fail()?;
        Ok(self.leases.contains(&id))
    }
}

/// Returns the keys that an undisturbed run must leave.
fn expected(saved: &Keys, member: &Member, policy: Policy) -> Keys {
    let mut keys = member.keys();
    if policy.delete_extra {
        keys.retain(|key, (_, lease)| !key.starts_with(PREFIX) || saved.contains_key(key) || *lease != 0);
    }
    for (key, (value, lease)) in saved.iter().filter(|(key, _)| key.starts_with(PREFIX)) {
        let may_write = keys
            .get(key)
            .is_none_or(|(_, lease)| policy.overwrite && *lease == 0);
        if may_write && (*lease == 0 || (policy.include_expired && !member.leases.contains(lease))) {
            keys.insert(key.clone(), (value.clone(), 0));
        }
    }
    keys
}

fn check(seed: u64) -> Result<(), String> {
    let ensure = |holds: bool, rule: &str| holds.then_some(()).ok_or(format!("seed {seed}: {rule}"));
    let mut member = Member::new(seed);
    member.change(50);
    let (view, saved) = (member.machine.applied_state().store.view(), member.keys());
    member.expire_lease();
    member.change(40);
    let policy = Policy {
        apply: true,
        overwrite: member.random.one_in(2),
        delete_extra: member.random.one_in(2),
        include_expired: member.random.one_in(2),
    };
    let range = KeyRange::new(PREFIX.into(), "p0".into());
    let run = |member: &mut Member, policy| {
        let mut actions = Vec::new();
        let mut report = |action, key: &[u8]| actions.push((Bytes::copy_from_slice(key), action));
        let result = import::prefix::run(
            &*view,
            &range,
            member,
            policy,
            &mut Revisions::default(),
            &mut report,
        );
        actions.sort();
        result.ok().map(|()| actions)
    };
    let preview = Policy {
        apply: false,
        ..policy
    };

    let before = member.keys();
    let previewed = run(&mut member, preview).ok_or("the preview fails")?;
    ensure(member.keys() == before, "the preview changes nothing")?;
    member.has_faults = true;
    let disturbed = run(&mut member, policy);
    member.has_faults = false;
    let after = member.keys();
    let is_kept = |key| after.get(key).is_some_and(|(value, _)| value == "concurrent");
    ensure(member.raced.iter().all(is_kept), "concurrent writes stay")?;
    let is_complete = disturbed.is_none_or(|actions| {
        let mut keys = saved.keys().filter(|key| key.starts_with(PREFIX));
        keys.all(|key| actions.iter().any(|(reported, _)| reported == key))
    });
    ensure(is_complete, "a successful run reports each key")?;
    let is_inside = |(key, _): &(Bytes, Action)| key.starts_with(PREFIX);
    ensure(previewed.iter().all(is_inside), "other keys are not considered")?;

    member.change(10);
    let wanted = expected(&saved, &member, policy);
    let previewed = run(&mut member, preview);
    ensure(run(&mut member, policy) == previewed, "the run does as previewed")?;
    ensure(member.keys() == wanted, "another run completes the restore")?;
    let revision = member.machine.revision();
    run(&mut member, policy).ok_or("the repeated run fails")?;
    ensure(
        member.machine.revision() == revision,
        "a repeated run writes nothing",
    )
}

#[test]
fn runs_restore_the_prefix_and_nothing_else() {
    (0..SEEDS).try_for_each(check).unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, PrefixBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
