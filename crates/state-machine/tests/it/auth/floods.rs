//! A model of two members, at which one client logs in for each request. The other clients must not notice.

use crate::auth::cluster_member::{Disk, Entry, Member, run_round};
use model::pb::etcdserverpb as pb;
use model::{Request, Response};
use state_machine::auth::EvictionBug;
use std::time::Duration;

/// Fills the table of tokens in four seconds.
const LOGINS_PER_TICK: usize = 12_500;
const TICK: Duration = Duration::from_millis(500);

struct World {
    members: [Member; 2],
    now: Duration,
}

impl World {
    fn new() -> World {
        let start = |run| Member::start("simple", Disk::default(), 1, &[], run, Duration::ZERO);
        let mut world = World {
            members: [0, 1].map(start),
            now: Duration::ZERO,
        };
        for name in ["root", "shared", "other"] {
            world.commit(Request::AuthUserAdd(pb::AuthUserAddRequest {
                name: name.into(),
                hashed_password: "hash".into(),
                ..Default::default()
            }));
        }
        let (user, role) = ("root".into(), "root".into());
        world.commit(Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
            user,
            role,
        }));
        world.commit(Request::AuthEnable(Default::default()));
        world.tick();
        world
    }

    fn commit(&mut self, request: Request) -> Response {
        let entry = Entry { term: 1, request };
        let [response, _] = self
            .members
            .each_mut()
            .map(|member| member.apply(&entry, self.now));
        response
    }

    fn log_in(&mut self, user: &str) -> String {
        let response = self.commit(Request::Authenticate(pb::InternalAuthenticateRequest {
            name: user.into(),
            simple_token: format!("{:016}", self.members[0].state.applied),
            ..Default::default()
        }));
        let Response::Authenticate(response) = response else {
            unreachable!()
        };
        response.token
    }

    fn tick(&mut self) {
        self.now += TICK;
        for (at, member) in self.members.iter().enumerate() {
            member.store.tokens().remove_expired(self.now);
            run_round(&self.members, at, &[0, 1], self.now)
                .unwrap()
                .deliver(member);
        }
    }

    fn works(&self, at: usize, token: &str) -> bool {
        self.members[at]
            .store
            .tokens()
            .identify(self.members[at].store.snapshot(), token, self.now, 0)
            .is_ok()
    }
}

/// Returns whether the tokens of three clients work on the member that they have never used, after its first eviction.
fn survivors() -> [bool; 3] {
    let mut world = World::new();
    let [idle, polling, streaming] = ["other", "shared", "shared"].map(|user| world.log_in(user));
    let _stream = world.members[0].store.tokens().hold(&streaming, world.now);
    (0..7).for_each(|_| world.tick());
    assert!(world.works(0, &polling));
    let evictions = (0..20).find_map(|_| {
        (0..LOGINS_PER_TICK).for_each(|_| drop(world.log_in("shared")));
        let evictions = world.members[1].store.tokens().take_evictions();
        // A round could bring an evicted token back.
        if evictions.is_none() {
            world.tick();
        }
        evictions
    });
    let evictions = evictions.expect("the number of tokens is bounded");
    assert!(evictions.tokens > 0 && (evictions.user == "shared" || EvictionBug::UsersNotSeparated.is_on()));
    [idle, polling, streaming].map(|token| world.works(1, &token))
}

#[test]
fn a_flood_of_logins_evicts_neither_another_user_nor_a_token_in_use() {
    assert_eq!(survivors(), [true; 3]);
}

support::seeded_bugs::test_detection!(the_model_finds_bugs_in_eviction, EvictionBug, || survivors()
    != [true; 3]);
