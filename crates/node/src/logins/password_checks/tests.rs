//! A model of logins in simulated time. It knows only the users' plain passwords and what a client can observe.

use super::{Address, AddressCredit, Login, LoginBug, PasswordChecks};
use bytes::Bytes;
use model::pb::etcdserverpb as pb;
use model::{LogIndex, Request};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use state_machine::auth::{AuthStore, PasswordCacheBug, Tokens};
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

const BCRYPT: Duration = Duration::from_millis(70);
const MOMENT: Duration = Duration::from_millis(1);

fn tokens() -> Arc<Tokens> {
    Arc::new(Tokens::open("simple", Duration::from_secs(300)).unwrap())
}

/// A follower, and the leader from which it gets commands or snapshots.
struct World {
    leader: AuthStore,
    rows: BTreeMap<Bytes, Bytes>,
    member: AuthStore,
    checks: Arc<PasswordChecks>,
    passwords: BTreeMap<String, String>,
    hashed: Arc<AtomicUsize>,
    index: u64,
}

impl World {
    fn new() -> World {
        let member = AuthStore::new(tokens());
        let mut world = World {
            leader: AuthStore::new(tokens()),
            rows: BTreeMap::new(),
            checks: PasswordChecks::new(member.tokens().clone(), 2),
            member,
            passwords: BTreeMap::new(),
            hashed: Arc::default(),
            index: 0,
        };
        world.set_password("root", Some("right"), false);
        let (user, role) = ("root".into(), "root".into());
        world.apply(
            Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest { user, role }),
            false,
        );
        world.apply(Request::AuthEnable(pb::AuthEnableRequest {}), false);
        world
    }

    fn apply(&mut self, request: Request, by_snapshot: bool) {
        self.index += 1;
        let mut rows = Vec::new();
        self.leader.apply(&request, LogIndex(self.index), &mut rows);
        for row in rows {
            match row.value {
                Some(value) => self.rows.insert(row.key, value),
                None => self.rows.remove(&row.key),
            };
        }
        if by_snapshot {
            self.member.skip_to(self.leader.snapshot());
            self.member = AuthStore::load(self.rows.clone(), self.member.tokens().clone()).unwrap();
        } else {
            self.member.apply(&request, LogIndex(self.index), &mut Vec::new());
        }
    }

    /// `None` deletes the user.
    fn set_password(&mut self, user: &str, password: Option<&str>, by_snapshot: bool) {
        // Valid base64, and different each time like a salted hash.
        let (name, hashed_password) = (user.to_owned(), format!("{:08}", self.index));
        let request = match (password, self.passwords.remove(user)) {
            (None, _) => Request::AuthUserDelete(pb::AuthUserDeleteRequest { name }),
            (_, None) => Request::AuthUserAdd(pb::AuthUserAddRequest {
                name,
                hashed_password,
                ..Default::default()
            }),
            _ => Request::AuthUserChangePassword(pb::AuthUserChangePasswordRequest {
                name,
                hashed_password,
                ..Default::default()
            }),
        };
        self.passwords
            .extend(password.map(|password| (user.into(), password.into())));
        self.apply(request, by_snapshot);
    }

    /// Resolves to whether the verdict was the right one.
    fn login(&self, address: u32, user: &str, password: &str) -> impl Future<Output = bool> + use<> {
        let auth = self.member.snapshot();
        let hash = auth
            .credentials(user)
            .map_or_else(|_| auth.dummy_hash(user), |found| found.hash);
        let is_correct = self.passwords.get(user).is_some_and(|known| known == password);
        let (checks, hashed) = (self.checks.clone(), self.hashed.clone());
        let (user, password) = (user.to_owned(), password.to_owned());
        async move {
            let login = Login {
                address: Some(Ipv4Addr::from(address).into()),
                user: &user,
                stored_hash: &hash,
                password: &password,
            };
            let bcrypt = async move {
                sleep(BCRYPT).await;
                hashed.fetch_add(1, Ordering::Relaxed);
                Some(is_correct)
            };
            checks.check(login, bcrypt).await == Some(is_correct)
        }
    }
}

async fn verdicts_follow_the_passwords(seed: u64) -> bool {
    let (mut world, mut rng, mut logins) = (World::new(), StdRng::seed_from_u64(seed), JoinSet::new());
    world.member.tokens().passwords().set_capacity(seed as usize % 4);
    for _ in 0..200 {
        let user = ["a", "b", "c"][rng.random_range(0..3)];
        let password = ["x", "y", ""][rng.random_range(0..3)];
        match rng.random_range(0..10) {
            0 => world.set_password(user, None, rng.random()),
            1 | 2 => world.set_password(user, Some(password), rng.random()),
            3 | 4 => sleep(MOMENT * rng.random_range(0..150)).await,
            5 => drop(timeout(MOMENT, world.login(rng.random_range(0..3), user, password)).await),
            _ => drop(logins.spawn(world.login(rng.random_range(0..3), user, password))),
        }
    }
    !logins.join_all().await.contains(&false)
}

/// A guesser cancels each slow attempt, and has the right password in every 400th place of its list. In the two seconds
/// that this takes, bcrypt tests fewer than 60 guesses.
async fn guessing_is_slow(addresses: u32) -> bool {
    let (world, mut found) = (World::new(), 0);
    world.login(0, "root", "right").await;
    for guess in 1..=2000 {
        let password = if guess % 400 == 0 {
            "right".into()
        } else {
            guess.to_string()
        };
        let login = world.login(1 + guess % addresses, "root", &password);
        found += usize::from(timeout(MOMENT, login).await.is_ok() && password == "right");
    }
    found <= 1
}

async fn guessers_do_not_delay_other_addresses() -> bool {
    let (world, mut guessers) = (World::new(), JoinSet::new());
    world.login(0, "root", "right").await;
    for guess in 0..1000 {
        guessers.spawn(world.login(1 + guess % 50, "root", &guess.to_string()));
    }
    sleep(BCRYPT * 3 / 2).await;
    let fleet = JoinSet::from_iter((0..1000).map(|number| world.login(100 + number % 500, "root", "right")));
    timeout(MOMENT, fleet.join_all()).await.is_ok()
}

async fn outdated_passwords_do_not_delay_their_address() -> bool {
    let (world, mut outdated) = (World::new(), JoinSet::new());
    world.login(0, "root", "right").await;
    for service in 0..50 {
        world.login(0, "root", &service.to_string()).await;
    }
    for instance in 0..200 {
        outdated.spawn(world.login(0, "root", &(instance % 50).to_string()));
    }
    sleep(MOMENT).await;
    timeout(MOMENT, world.login(0, "root", "right")).await.is_ok()
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn violation() -> Option<String> {
    for seed in 0..100 {
        if !verdicts_follow_the_passwords(seed).await {
            return Some(format!("wrong verdict with seed {seed}"));
        }
    }
    for addresses in [1, 7, 1_000_000] {
        if !guessing_is_slow(addresses).await {
            return Some(format!("guessing from {addresses} addresses is fast"));
        }
    }
    if !outdated_passwords_do_not_delay_their_address().await {
        return Some("a correct login waits for outdated ones".into());
    }
    (!guessers_do_not_delay_other_addresses().await).then(|| "the fleet waits for guessers".into())
}

#[test]
fn logins_match_the_model() {
    assert_eq!(violation(), None);
}

support::seeded_bugs::test_detection!(the_model_finds_bugs_of_the_checks, LoginBug, || violation()
    .is_some());
support::seeded_bugs::test_detection!(the_model_finds_bugs_of_the_cache, PasswordCacheBug, || violation(
)
.is_some());

#[tokio::test(start_paused = true)]
async fn a_fleet_needs_one_check_unless_the_cache_is_off() {
    for (capacity, addresses, expected) in [(10, 1, 1), (10, 500, 1), (0, 500, 500)] {
        let world = World::new();
        world.member.tokens().passwords().set_capacity(capacity);
        let fleet =
            JoinSet::from_iter((0..500).map(|number| world.login(number % addresses, "root", "right")));
        assert!(!fleet.join_all().await.contains(&false));
        assert_eq!(world.hashed.load(Ordering::Relaxed), expected);
    }
}

#[test]
fn a_snapshot_ends_the_tokens_of_changed_users() {
    let mut world = World::new();
    let tokens = ["kept", "changed", "deleted"].map(|user| {
        world.set_password(user, Some("x"), false);
        let token = format!("abcdefghijklmnop.{}", world.index);
        let request = pb::InternalAuthenticateRequest {
            name: user.into(),
            simple_token: "abcdefghijklmnop".into(),
            ..Default::default()
        };
        world.apply(Request::Authenticate(request), false);
        token
    });
    world.set_password("changed", Some("y"), true);
    world.set_password("deleted", None, true);
    let works = tokens.map(|token| {
        world
            .member
            .tokens()
            .identify(&Default::default(), &token, MOMENT, 0)
            .is_ok()
    });
    assert_eq!(works, [true, false, false]);
}

/// A busy thread would otherwise serve one waiting login in each round of its tasks.
#[test]
fn a_returned_credit_does_not_wait_for_a_task_that_has_yet_to_run() {
    let address = Arc::new(Address::default());
    let mut cx = std::task::Context::from_waker(std::task::Waker::noop());
    let [mut first, mut second, mut third] = [(); 3].map(|()| Box::pin(AddressCredit::take(address.clone())));
    let credit = first.as_mut().poll(&mut cx);
    assert!(second.as_mut().poll(&mut cx).is_pending() && third.as_mut().poll(&mut cx).is_pending());
    drop(credit);
    assert!(third.as_mut().poll(&mut cx).is_ready() && second.as_mut().poll(&mut cx).is_ready());
}
