//! Authentication in clusters of etcd and Quorate. Needs `ETCD_BIN`, like the other tests of mixed clusters.

use crate::mixed_cluster::{move_leader, set_program};
use e2e::{Setup, etcd_binary, eventually};
use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, DeleteOptions, Error, GetOptions, Permission, PermissionType,
    Txn, TxnOp,
};
use prerequisites::needs;
use std::time::Duration;
use support::SplitMix64;

const USERS: &[&str] = &["alice", "bob"];
const ROLES: &[&str] = &["readers", "writers"];
const KEYS: &[&str] = &["a", "b", "b5", "c", "d", "d3", "e", "f"];

/// Changes the permission of a random role, or writes as a random user through a random member. Ranges can end before
/// they begin: whether etcd allows those depends on the order of earlier grants.
async fn step(
    random: &mut SplitMix64,
    root: &mut Client,
    users: &mut [Client],
    is_since_3_7: bool,
) -> Result<(), Error> {
    let (key, end) = (random.pick(KEYS), random.pick(KEYS));
    if random.one_in(4) {
        let role = random.pick(ROLES);
        if random.one_in(3) {
            let options = etcd_client::RoleRevokePermissionOptions::new().with_range_end(end);
            return root
                .role_revoke_permission(role, key, Some(options))
                .await
                .map(drop);
        }
        let kinds = [
            PermissionType::Read,
            PermissionType::Write,
            PermissionType::Readwrite,
        ];
        let permission = Permission::new(random.pick(&kinds), key);
        let permission = match random.one_in(4) {
            true => permission,
            false => permission.with_range_end(end),
        };
        return root.role_grant_permission(role, permission).await.map(drop);
    }
    let user = random.below(users.len() as u64) as usize;
    let client = &mut users[user];
    let written = random.pick(KEYS);
    // etcd 3.7 has changed its interval tree, and judges inverted ranges differently than older versions.
    let (key, end) = match is_since_3_7 {
        true => (key, end),
        false if key == end => (key, ""),
        false => (key.min(end), key.max(end)),
    };
    match random.below(3) {
        0 => client.put(written, "value", None).await.map(drop),
        1 => {
            let options = DeleteOptions::new().with_range(end);
            client.delete(key, Some(options)).await.map(drop)
        }
        _ if !is_since_3_7 => {
            let compare = Compare::version(key, CompareOp::Greater, -1).with_range(end);
            let txn = Txn::new()
                .when([compare])
                .and_then([TxnOp::put(written, "txn", None)]);
            client.txn(txn).await.map(drop)
        }
        _ => {
            let range = TxnOp::get(key, Some(GetOptions::new().with_range(end)));
            let txn = Txn::new().and_then([TxnOp::put(written, "txn", None), range]);
            client.txn(txn).await.map(drop)
        }
    }
}

/// Catches a member that allows what another one rejects, after which their data would differ for good, and tokens that
/// only the members of one kind accept.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn members_of_both_kinds_judge_users_alike() {
    let etcd = etcd_binary();
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").prepare(3);
    for member in 0..3 {
        set_program(&mut cluster, member, (member != 0).then_some(&etcd));
    }
    cluster.start_all();
    cluster.wait_ready().await;
    let mut admin = cluster.client().await;
    for name in [&["root"], USERS].concat() {
        admin.user_add(name, name, None).await.expect("a user");
    }
    for role in [&["root"], ROLES].concat() {
        admin.role_add(role).await.expect("a role");
    }
    admin.user_grant_role("root", "root").await.expect("granted");
    for (user, role) in [("alice", "readers"), ("alice", "writers"), ("bob", "writers")] {
        admin.user_grant_role(user, role).await.expect("granted");
    }

    // Before 3.7, only the member that was asked checks the ranges of a transaction, so etcd's own members diverge.
    let version = cluster.status(1).await.unwrap().version().to_owned();
    let is_since_3_7 = !version.starts_with("3.5.") && !version.starts_with("3.6.");
    let mut random = SplitMix64(7);
    for leader in [0, 1] {
        move_leader(&mut cluster, leader).await;
        admin.auth_enable().await.expect("authentication is on");
        // Each client logs in through one member, and sends its requests to all of them.
        let endpoints = cluster.endpoints();
        let connect = async |user: &str| {
            let options = ConnectOptions::new()
                .with_user(user, user)
                .with_timeout(Duration::from_secs(8));
            Client::connect(&endpoints, Some(options)).await.expect("a login")
        };
        let mut root = connect("root").await;
        let mut users = Vec::new();
        for user in USERS {
            users.push(connect(user).await);
        }
        // etcd waits only for the entry before a login, and then rejects its token. One more login through each member
        // makes sure that all have applied the ones above.
        for endpoint in &endpoints {
            let options = ConnectOptions::new().with_user("root", "root");
            Client::connect([endpoint], Some(options)).await.expect("a login");
        }
        let (mut accepted, mut denied) = (0, 0);
        for number in 0..1500 {
            match step(&mut random, &mut root, &mut users, is_since_3_7).await {
                Ok(()) => accepted += 1,
                Err(Error::GRpcStatus(status)) => {
                    let message = status.message();
                    let expected = [
                        "permission denied",
                        // The permission ends before it begins, or the role does not have it.
                        "invalid auth management",
                        "permission is not granted",
                        // The member is behind the change of a permission.
                        "revision of auth store is old",
                    ];
                    assert!(
                        expected.iter().any(|text| message.contains(text)),
                        "step {number}: {status:?}"
                    );
                    denied += 1;
                }
                Err(error) => panic!("step {number}: {error}"),
            }
        }
        println!("leader {leader}: {accepted} requests accepted, {denied} denied");
        assert!(accepted > 100 && denied > 100);
        root.auth_disable().await.expect("authentication is off");
        cluster.wait_ready().await;
        cluster.assert_same_hash().await;
    }
}

/// Catches a follower that forwards a promotion without the token, which an etcd leader rejects.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn root_promotes_a_learner_through_a_follower_of_etcd() {
    let etcd = etcd_binary();
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").prepare(2);
    set_program(&mut cluster, 1, Some(&etcd));
    cluster.start_all();
    cluster.wait_ready().await;
    move_leader(&mut cluster, 1).await;
    let learner = cluster.add_member(true).await;
    cluster.members[learner].start();
    let id = cluster.member_id(learner).await;
    let status = cluster.status(1).await.expect("a status");
    let version: Vec<u32> = status
        .version()
        .split('.')
        .map_while(|part| part.parse().ok())
        .collect();
    let mut admin = cluster.client_of(0).await;
    admin.user_add("root", "root", None).await.expect("a user");
    admin.user_grant_role("root", "root").await.expect("granted");
    admin.auth_enable().await.expect("authentication is on");
    let options = ConnectOptions::new().with_user("root", "root");
    let login = async |member: usize| {
        let endpoint = [cluster.members[member].endpoint()];
        Client::connect(endpoint, Some(options.clone()))
            .await
            .expect("a login")
    };
    let mut root = login(0).await;
    // An older leader ignores the token of a forwarded promotion, also from etcd. It must be asked directly.
    if version < vec![3, 5, 28] || (vec![3, 6, 0]..vec![3, 6, 6]).contains(&version) {
        root.member_promote(id)
            .await
            .expect_err("the leader ignores the token");
        root = login(1).await;
    }
    eventually(Duration::from_secs(30), || async {
        Ok(root.clone().member_promote(id).await?)
    })
    .await;
}
