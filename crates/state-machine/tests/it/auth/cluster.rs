//! A model of logins in a cluster whose members restart, are partitioned, and catch up from the log or from snapshots. The
//! whole cluster can also crash, or be restored.
//!
//! The oracle knows only when each token was accepted, what the administrator has done, and when the cluster crashed.

use crate::auth::cluster_member::{Disk, Entry, Member, TTL, run_round};
use model::pb::etcdserverpb as pb;
use model::{LogIndex, MemberId, Request, Response};
use state_machine::auth::{AccountBug, Principal, SavingBug, SharingBug};
use std::collections::BTreeMap;
use std::time::Duration;
use support::SplitMix64;

/// Seconds by which the members may disagree about a deadline.
const SLACK: u64 = 6;
/// A crash of all members may forget the uses of this many seconds.
const UNSAVED: u64 = 4;
const USERS: [&str; 3] = ["a", "b", "c"];

struct Login {
    user: &'static str,
    password: String,
    token: String,
    /// The auth revision of the streams that the client opened at its login. A restore ends them.
    revision: Option<u64>,
    issued: u64,
    used: u64,
    /// The times of the login and of the later uses that the cluster must remember.
    remembered: Vec<u64>,
    /// The client stops using its token at this time.
    busy_until: u64,
    is_revoked: bool,
    is_deleted: bool,
}

struct World {
    kind: String,
    random: SplitMix64,
    now: u64,
    founding: u128,
    log: Vec<Entry>,
    members: Vec<Member>,
    away: Option<usize>,
    logins: Vec<Login>,
    passwords: BTreeMap<&'static str, String>,
    backup: Option<(Disk, BTreeMap<&'static str, String>)>,
}

impl World {
    fn time(&self) -> Duration {
        Duration::from_secs(self.now)
    }

    fn present(&self) -> Vec<usize> {
        (0..3).filter(|member| self.away != Some(*member)).collect()
    }

    fn any_member(&mut self) -> usize {
        let present = self.present();
        present[self.random.below(present.len() as u64) as usize]
    }

    fn commit(&mut self, request: Request) -> Response {
        let (now, term) = (self.time(), self.founding as u64);
        let entry = Entry { term, request };
        let mut responses = Vec::from_iter(
            self.present()
                .into_iter()
                .map(|at| self.members[at].apply(&entry, now)),
        );
        self.log.push(entry);
        responses.remove(0)
    }

    /// Valid base64, and different each time like a salted hash.
    fn hash(&self) -> String {
        format!("{:02}{:06}", self.founding, self.log.len())
    }

    fn new_password(&mut self, user: &'static str) -> String {
        self.passwords.insert(user, self.hash());
        self.hash()
    }

    fn add_user(&mut self, name: &'static str) {
        let hashed_password = self.new_password(name);
        self.commit(Request::AuthUserAdd(pb::AuthUserAddRequest {
            name: name.into(),
            hashed_password,
            ..Default::default()
        }));
    }

    fn log_in(&mut self) {
        let user = USERS[self.random.below(3) as usize];
        let Response::Authenticate(response) =
            self.commit(Request::Authenticate(pb::InternalAuthenticateRequest {
                name: user.into(),
                simple_token: self.hash().repeat(2),
                ..Default::default()
            }))
        else {
            unreachable!()
        };
        let store = &self.members[self.present()[0]].store;
        let signed = store.tokens().sign(store.snapshot(), user, 0);
        self.logins.push(Login {
            user,
            token: signed.map_or(response.token, Result::unwrap),
            password: self.passwords[user].clone(),
            revision: Some(store.snapshot().revision()),
            issued: self.now,
            used: self.now,
            remembered: vec![self.now],
            busy_until: self.now + self.random.below(3) * 2 * TTL,
            is_revoked: false,
            is_deleted: false,
        });
    }

    fn administer(&mut self) {
        let user = USERS[self.random.below(3) as usize];
        let action = self.random.below(12);
        match action {
            0 | 1 => {
                let hashed_password = self.new_password(user);
                self.commit(Request::AuthUserChangePassword(
                    pb::AuthUserChangePasswordRequest {
                        name: user.into(),
                        hashed_password,
                        ..Default::default()
                    },
                ));
            }
            2 => {
                self.commit(Request::AuthUserDelete(pb::AuthUserDeleteRequest {
                    name: user.into(),
                }));
                self.add_user(user);
            }
            // The threat model says that this is no way to revoke a JWT.
            3 if self.kind == "simple" => {
                self.commit(Request::AuthDisable(Default::default()));
                self.commit(Request::AuthEnable(Default::default()));
            }
            _ => {
                return drop(self.commit(Request::AuthRoleAdd(pb::AuthRoleAddRequest { name: self.hash() })));
            }
        }
        for login in self
            .logins
            .iter_mut()
            .filter(|login| login.user == user || action == 3)
        {
            login.is_revoked = true;
            login.is_deleted |= action == 2;
        }
    }

    /// The administrator can act while the last response is on its way.
    fn run_round(&mut self, at: usize, is_overtaken: bool) {
        let (present, now) = (self.present(), self.time());
        let Some(responses) = run_round(&self.members, at, &present, now) else {
            return;
        };
        if is_overtaken {
            self.administer();
        }
        responses.deliver(&self.members[at]);
    }

    fn start(&mut self, at: usize, disk: Disk) {
        let (run, now) = (self.random.below(1 << 40), self.time());
        self.members[at] = Member::start(&self.kind, disk, self.founding, &self.log, run, now);
    }

    fn restart(&mut self, at: usize) {
        let (now, member) = (self.time(), &mut self.members[at]);
        let disk = if self.random.one_in(2) {
            member.stop(now)
        } else {
            member.crash()
        };
        self.start(at, disk);
    }

    fn come_back(&mut self, at: usize) {
        if self.random.one_in(2) {
            self.restart(at);
        }
        let (state, now) = (self.members[self.present()[0]].state.clone(), self.time());
        let member = &mut self.members[at];
        if self.random.one_in(2) {
            member.install(state);
        }
        for entry in &self.log[member.state.applied..] {
            member.apply(entry, now);
        }
        self.away = None;
    }

    fn last_changes(&mut self) {
        for _ in 0..self.random.below(6) {
            match self.random.below(3) {
                0 => self.log_in(),
                _ => self.administer(),
            }
        }
    }

    /// Stops all members at once, before they can save or share the latest changes.
    fn outage(&mut self) {
        // Members without tokens leave their disks alone, so a crash may forget the logins of its very second.
        let is_quiet = self.logins.iter().all(|login| login.issued + TTL / 4 < self.now);
        self.last_changes();
        let (now, crashes) = (self.time(), self.random.percent(75));
        let flushes = self.random.one_in(2);
        let truncates = flushes && self.random.one_in(3);
        let disks = Vec::from_iter(self.members.iter_mut().map(|member| {
            if flushes {
                member.flush(truncates);
            }
            if crashes { member.crash() } else { member.stop(now) }
        }));
        for login in self.logins.iter_mut().filter(|_| crashes) {
            let is_saved = |time: &u64| *time == login.issued && !is_quiet || time + UNSAVED <= self.now;
            login.remembered.retain(|time| is_saved(time) && !truncates);
        }
        self.now += self
            .random
            .pick(&[0, 1, TTL / 4, TTL / 4, TTL - 5, TTL + SLACK + 1]);
        for (at, disk) in disks.into_iter().enumerate() {
            self.start(at, disk);
        }
    }

    /// Leaves each member's saved tokens in place, although a real restore removes them with the rest of its directory.
    fn restore(&mut self) {
        if self.backup.is_none() || self.random.one_in(3) {
            self.back_up();
        }
        let (backup, passwords) = self.backup.take().unwrap();
        self.last_changes();
        self.log.truncate(backup.store.applied);
        (self.founding, self.passwords, self.away) = (self.founding + 1, passwords, None);
        for at in 0..3 {
            let tokens = self.members[at].crash().tokens;
            self.start(
                at,
                Disk {
                    tokens,
                    ..backup.clone()
                },
            );
        }
        for login in &mut self.logins {
            login.is_revoked = self.kind == "simple" || login.password != self.passwords[login.user];
            login.revision = None;
        }
    }

    fn back_up(&mut self) {
        let at = self.any_member();
        self.backup = Some((self.members[at].snapshot(), self.passwords.clone()));
    }

    fn use_token(&mut self, number: usize, at: usize) -> Result<(), &'static str> {
        let now = self.time();
        let (login, store) = (&mut self.logins[number], &self.members[at].store);
        let auth = store.snapshot();
        let identity = store.tokens().identify(auth, &login.token, now, 0);
        let works = identity
            .is_ok_and(|found| found.user == login.user && auth.require_user(found.principal()).is_ok());
        let (idle, is_remembered) = if self.kind == "simple" {
            let is_recent = |time: &u64| self.now - time < TTL / 2;
            (
                self.now - login.used,
                login.remembered.last().is_some_and(is_recent),
            )
        } else {
            (0, true)
        };
        if works {
            login.used = self.now;
            login.remembered.push(self.now);
        }
        let earlier = login.revision.map(|revision| Principal {
            user: login.user,
            revision,
        });
        // A snapshot does not show that authentication was off for a while.
        let has_old_password = login.is_revoked && self.kind != "simple";
        let rules = [
            (works && login.is_revoked, "a revoked token works"),
            (works && idle > TTL + SLACK, "an expired token works"),
            (
                !works && !login.is_revoked && is_remembered,
                "a token in use is rejected",
            ),
            (
                login.is_deleted && earlier.is_some_and(|it| auth.has_same_user(it)),
                "a stream outlives its user",
            ),
            (
                has_old_password && earlier.is_some_and(|it| auth.has_same_credentials(it)),
                "a request outlives its password",
            ),
        ];
        rules
            .into_iter()
            .find(|(is_broken, _)| *is_broken)
            .map_or(Ok(()), |(_, rule)| Err(rule))
    }

    fn pass_a_second(&mut self) -> Result<(), &'static str> {
        self.now += 1;
        let member = self.any_member();
        // Without logins and changes, only the use of tokens makes the members save them.
        let is_calm = self.now % 200 >= 130;
        match (self.random.below(60), self.away) {
            (0..27, _) if is_calm => {}
            (0..15, _) => self.log_in(),
            (15..18, _) => self.administer(),
            (18..21, _) => self.run_round(member, true),
            (21, Some(away)) => self.come_back(away),
            (22 | 23, None) => self.away = Some(member),
            (24..27, None) => self.restart(member),
            (27, _) => self.outage(),
            (28, _) => self.members[member].flush(true),
            (29, _) => self.back_up(),
            (30, _) if self.random.one_in(2) => self.restore(),
            _ => {}
        }
        self.exchange();
        for number in 0..self.logins.len() {
            let present = self.present();
            if self.random.one_in(60) {
                let elsewhere = self.any_member();
                self.use_token(number, elsewhere)?;
            } else if self.now < self.logins[number].busy_until && self.random.one_in(4) {
                self.use_token(number, present[number % present.len()])?;
            }
        }
        self.exchange();
        Ok(())
    }

    fn exchange(&mut self) {
        for member in &self.members {
            member.store.tokens().remove_expired(self.time());
        }
        for at in self.present() {
            self.run_round(at, false);
        }
        let now = self.time();
        self.members.iter_mut().for_each(|member| member.save_if_due(now));
    }
}

fn world(seed: u64) -> World {
    let kind = match seed % 4 {
        3 => format!(
            "jwt,sign-method=HS256,priv-key={}/tests/auth/keys/ed25519.pem",
            env!("CARGO_MANIFEST_DIR")
        ),
        _ => "simple".to_owned(),
    };
    let mut world = World {
        members: Vec::from_iter(
            (0..3).map(|run| Member::start(&kind, Disk::default(), 1, &[], run, Duration::ZERO)),
        ),
        kind,
        random: SplitMix64(seed),
        now: 0,
        founding: 1,
        passwords: BTreeMap::new(),
        backup: None,
        log: Vec::new(),
        away: None,
        logins: Vec::new(),
    };
    USERS
        .iter()
        .chain(&["root"])
        .for_each(|user| world.add_user(user));
    let (user, role) = ("root".into(), "root".into());
    world.commit(Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
        user,
        role,
    }));
    world.commit(Request::AuthEnable(Default::default()));
    world.exchange();
    world
}

/// An idle token is used once, at a restarted member that the others have not asked yet.
fn single_use_after_a_restart() -> Result<(), &'static str> {
    let mut world = world(0);
    world.log_in();
    for second in 0..TTL + SLACK {
        world.now = second;
        if second == TTL - SLACK {
            world.restart(0);
            world.run_round(0, false);
            world.use_token(0, 0)?;
        }
        world.exchange();
    }
    world.use_token(0, 1)
}

fn violation() -> Option<String> {
    if let Err(rule) = single_use_after_a_restart() {
        return Some(rule.to_owned());
    }
    support::seeds(0..160).find_map(|seed| {
        let mut world = world(seed);
        let rule = (0..400).try_for_each(|_| world.pass_a_second()).err()?;
        Some(format!("seed {seed}, second {}: {rule}", world.now))
    })
}

#[test]
fn tokens_in_use_work_everywhere_and_dead_ones_nowhere() {
    assert_eq!(violation(), None);
}

fn is_detected() -> bool {
    violation().is_some()
}

support::seeded_bugs::test_detection!(the_model_finds_bugs_in_sharing, SharingBug, is_detected);
support::seeded_bugs::test_detection!(the_model_finds_bugs_in_saving, SavingBug, is_detected);
support::seeded_bugs::test_detection!(the_model_finds_bugs_in_accounts, AccountBug, is_detected);

#[test]
fn a_restarted_member_gets_many_tokens_in_pages() {
    let mut world = world(0);
    (0..10_000).for_each(|_| world.log_in());
    world.restart(0);
    let [new, source] = [0, 1].map(|at| world.members[at].sharing());
    let (applied, id) = (LogIndex(world.log.len() as u64), MemberId(1));
    let mut round = new.begin(world.time(), applied);
    let pages = std::iter::successors(Some(0), |from| {
        let page = source.respond(&new.request(&round, id, *from), applied, 100, world.time());
        new.receive(&mut round, id, &page)
    });
    assert!(pages.count() > 1);
    assert_eq!(
        (0..10_000).try_for_each(|number| world.use_token(number, 0)),
        Ok(())
    );
}

/// Fault: a member believes a part of a damaged file, or a file whose age it cannot tell.
#[test]
fn only_a_whole_file_from_the_past_is_believed() {
    let survives = |change: &dyn Fn(&mut Vec<u8>), restarted_at: u64| {
        let mut world = world(0);
        world.now = 100;
        world.exchange();
        world.log_in();
        let now = world.time();
        let disks = Vec::from_iter(world.members.iter_mut().map(|member| member.stop(now)));
        world.now = restarted_at;
        for (at, mut disk) in disks.into_iter().enumerate() {
            let file = disk.tokens.as_mut().unwrap();
            let secret = world.logins[0].token.split_once('.').unwrap().0.as_bytes();
            assert!(!file.windows(secret.len()).any(|part| part == secret));
            change(file);
            world.start(at, disk);
        }
        world.exchange();
        let store = &world.members[0].store;
        store
            .tokens()
            .identify(store.snapshot(), &world.logins[0].token, world.time(), 0)
            .is_ok()
    };
    assert!(survives(&|_| (), 101));
    assert!(!survives(&|_| (), 99));
    for at in (0..200).step_by(7) {
        assert!(!survives(&|file| file[at] ^= 1, 101));
        assert!(!survives(&|file| file.truncate(at), 101));
    }
}
