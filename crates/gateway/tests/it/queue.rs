//! Locks and elections.

use crate::auth::{token, with_token};
use crate::support::{Server, enable_auth, get, put, rejection, within};
use model::pb::etcdserverpb as pb;
use model::pb::v3electionpb::{CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest};
use model::pb::v3lockpb::{LockRequest, UnlockRequest};
use std::time::Duration;
use tonic::Code;

async fn lease(server: &Server, id: i64) {
    server
        .lease()
        .await
        .lease_grant(pb::LeaseGrantRequest { ttl: 100, id })
        .await
        .unwrap();
}

/// Waits until the queue has `count` keys.
async fn wait_for_keys(server: &Server, count: i64) {
    let mut kv = server.kv().await;
    within(async {
        let request = pb::RangeRequest {
            range_end: "q0".into(),
            ..get("q/")
        };
        while kv.range(request.clone()).await.unwrap().into_inner().count < count {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
}

fn lock(lease: i64) -> LockRequest {
    LockRequest {
        name: "q".into(),
        lease,
    }
}

#[tokio::test]
async fn locks_are_granted_in_order_of_arrival() {
    let server = Server::start().await;
    for id in 1..=4 {
        lease(&server, id).await;
    }
    let first = server.lock().await.lock(lock(1)).await.unwrap().into_inner();
    assert_eq!(first.key, "q/1");
    assert!(first.header.unwrap().revision > 0);
    let mut waiters = Vec::new();
    for id in 2..=4 {
        let mut client = server.lock().await;
        waiters.push(tokio::spawn(async move {
            client.lock(lock(id)).await.unwrap().into_inner().key
        }));
        wait_for_keys(&server, id).await;
    }
    let mut holder = first.key;
    for (waiter, expected) in waiters.into_iter().zip(["q/2", "q/3", "q/4"]) {
        assert!(!waiter.is_finished());
        server
            .lock()
            .await
            .unlock(UnlockRequest { key: holder })
            .await
            .unwrap();
        holder = within(waiter).await.unwrap();
        assert_eq!(holder, expected);
    }
    server.stop().await;
}

#[tokio::test]
async fn locks_are_reentrant_by_lease_and_released_with_it() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    let mut client = server.lock().await;
    for _ in 0..2 {
        assert_eq!(client.lock(lock(1)).await.unwrap().into_inner().key, "q/1");
    }
    let mut other = server.lock().await;
    let waiter = tokio::spawn(async move { other.lock(lock(2)).await });
    wait_for_keys(&server, 2).await;
    server
        .lease()
        .await
        .lease_revoke(pb::LeaseRevokeRequest { id: 1 })
        .await
        .unwrap();
    assert_eq!(within(waiter).await.unwrap().unwrap().into_inner().key, "q/2");
    server.stop().await;
}

#[tokio::test]
async fn canceled_lock_requests_delete_their_key() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    server.lock().await.lock(lock(1)).await.unwrap();
    let mut other = server.lock().await;
    let waiter = tokio::spawn(async move { other.lock(lock(2)).await });
    // As in etcd, a call that is canceled before it knows its key leaves it: a repeated call may own the lock with it.
    within(async {
        while server.node.watch_hub().stats().watchers == 0 {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
    waiter.abort();
    let mut kv = server.kv().await;
    within(async {
        while kv.range(get("q/2")).await.unwrap().into_inner().count > 0 {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    })
    .await;
    server.stop().await;
}

#[tokio::test]
async fn waiting_fails_if_the_lease_expires() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    let held = server.lock().await.lock(lock(1)).await.unwrap().into_inner();
    let mut other = server.lock().await;
    let waiter = tokio::spawn(async move { other.lock(lock(2)).await });
    wait_for_keys(&server, 2).await;
    server
        .lease()
        .await
        .lease_revoke(pb::LeaseRevokeRequest { id: 2 })
        .await
        .unwrap();
    server
        .lock()
        .await
        .unlock(UnlockRequest { key: held.key })
        .await
        .unwrap();
    assert_eq!(
        rejection(within(waiter).await.unwrap()),
        (Code::Unknown, "mutex: session is expired".into())
    );
    let unknown = rejection(server.lock().await.lock(lock(99)).await);
    assert_eq!(
        unknown,
        (Code::Unknown, "etcdserver: requested lease not found".into())
    );
    server.stop().await;
}

#[tokio::test]
async fn leadership_passes_to_the_next_candidate() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    let campaign = |lease: i64, value: &'static str| CampaignRequest {
        name: "q".into(),
        lease,
        value: value.into(),
    };
    let mut client = server.election().await;
    let name = || LeaderRequest { name: "q".into() };
    assert_eq!(
        rejection(client.leader(name()).await),
        (Code::Unknown, "election: no leader".into())
    );

    let mut observer = server
        .election()
        .await
        .observe(name())
        .await
        .unwrap()
        .into_inner();
    let first = client
        .campaign(campaign(1, "one"))
        .await
        .unwrap()
        .into_inner()
        .leader
        .unwrap();
    assert_eq!(
        (&first.name[..], &first.key[..], first.lease),
        (&b"q"[..], &b"q/1"[..], 1)
    );
    let seen = within(observer.message()).await.unwrap().unwrap();
    assert_eq!(seen.kv.unwrap().value, "one");

    let mut other = server.election().await;
    let waiter = tokio::spawn(async move { other.campaign(campaign(2, "two")).await });
    wait_for_keys(&server, 2).await;
    let proclaim = ProclaimRequest {
        leader: Some(first.clone()),
        value: "one again".into(),
    };
    client.proclaim(proclaim.clone()).await.unwrap();
    let seen = within(observer.message()).await.unwrap().unwrap();
    assert_eq!(seen.kv.unwrap().value, "one again");
    let leader = client.leader(name()).await.unwrap().into_inner();
    assert_eq!(leader.kv.unwrap().value, "one again");

    client
        .resign(ResignRequest {
            leader: Some(first.clone()),
        })
        .await
        .unwrap();
    within(waiter).await.unwrap().unwrap();
    let seen = within(observer.message()).await.unwrap().unwrap();
    assert_eq!(seen.kv.unwrap().value, "two");
    assert_eq!(
        rejection(client.proclaim(proclaim).await),
        (Code::Unknown, "election: not leader".into())
    );
    client
        .resign(ResignRequest { leader: Some(first) })
        .await
        .unwrap();
    server.stop().await;
}

#[tokio::test]
async fn a_candidate_whose_lease_has_ended_does_not_lead() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    let campaign = |lease| CampaignRequest {
        name: "q".into(),
        lease,
        value: "v".into(),
    };
    let mut client = server.election().await;
    client.campaign(campaign(1)).await.unwrap();
    let waiter = tokio::spawn(async move { client.campaign(campaign(2)).await });
    wait_for_keys(&server, 2).await;
    for id in [2, 1] {
        server
            .lease()
            .await
            .lease_revoke(pb::LeaseRevokeRequest { id })
            .await
            .unwrap();
    }
    assert_eq!(
        rejection(within(waiter).await.unwrap()),
        (Code::Unknown, "election: not leader".into())
    );
    server.stop().await;
}

#[tokio::test]
async fn a_waiting_lock_outlives_an_unrelated_change_of_roles() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    enable_auth(&server).await;
    let root = token(&server, "root").await;
    let mut client = server.lock().await;
    let key = client
        .lock(with_token(lock(1), "token", &root))
        .await
        .unwrap()
        .into_inner()
        .key;
    let (mut other, request) = (client.clone(), with_token(lock(2), "token", &root));
    let waiter = tokio::spawn(async move { other.lock(request).await });
    let mut kv = server.kv().await;
    within(async {
        while kv
            .range(with_token(get("q/2"), "token", &root))
            .await
            .unwrap()
            .into_inner()
            .count
            == 0
        {}
    })
    .await;

    let role = pb::AuthRoleAddRequest { name: "other".into() };
    server
        .auth()
        .await
        .role_add(with_token(role, "token", &root))
        .await
        .unwrap();
    client
        .unlock(with_token(UnlockRequest { key }, "token", &root))
        .await
        .unwrap();
    assert_eq!(within(waiter).await.unwrap().unwrap().into_inner().key, "q/2");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_is_handed_on_while_roles_change_without_pause() {
    let server = Server::start().await;
    lease(&server, 1).await;
    lease(&server, 2).await;
    enable_auth(&server).await;
    let root = token(&server, "root").await;
    let (mut client, mut kv) = (server.lock().await, server.kv().await);
    for round in 0..20 {
        let held = client.lock(with_token(lock(1), "token", &root)).await.unwrap();
        let (mut other, request) = (client.clone(), with_token(lock(2), "token", &root));
        let waiter = tokio::spawn(async move { other.lock(request).await });
        within(async {
            let queued = || with_token(get("q/2"), "token", &root);
            while kv.range(queued()).await.unwrap().into_inner().count == 0 {}
        })
        .await;

        let (mut auth, token) = (server.auth().await, root.clone());
        let changes = tokio::spawn(async move {
            for number in 0..10 {
                let name = format!("role-{round}-{number}");
                let request = with_token(pb::AuthRoleAddRequest { name }, "token", &token);
                auth.role_add(request).await.unwrap();
            }
        });
        // A new request may fail for its old revision, as in etcd. The waiting call must not.
        let key = held.into_inner().key;
        let unlock = || with_token(UnlockRequest { key: key.clone() }, "token", &root);
        within(async { while client.unlock(unlock()).await.is_err() {} }).await;
        let key = within(waiter).await.unwrap().unwrap().into_inner().key;
        changes.await.unwrap();
        let unlock = with_token(UnlockRequest { key }, "token", &root);
        client.unlock(unlock).await.unwrap();
    }
    server.stop().await;
}

#[tokio::test]
async fn campaigning_again_proclaims_the_new_value() {
    let server = Server::start().await;
    lease(&server, 1).await;
    let mut client = server.election().await;
    for value in ["one", "two"] {
        let request = CampaignRequest {
            name: "q".into(),
            lease: 1,
            value: value.into(),
        };
        client.campaign(request).await.unwrap();
        let leader = client
            .leader(LeaderRequest { name: "q".into() })
            .await
            .unwrap()
            .into_inner();
        assert_eq!(leader.kv.unwrap().value, value);
    }
    for rejected in [
        rejection(client.resign(ResignRequest { leader: None }).await),
        rejection(client.proclaim(ProclaimRequest::default()).await),
    ] {
        assert_eq!(
            rejected,
            (Code::Unknown, "\"leader\" field must be provided".into())
        );
    }
    let other = LeaderKey {
        name: "q".into(),
        key: "q/1".into(),
        rev: 1,
        lease: 1,
    };
    let request = ProclaimRequest {
        leader: Some(other),
        value: "x".into(),
    };
    assert_eq!(
        rejection(client.proclaim(request).await),
        (Code::Unknown, "election: not leader".into())
    );
    server.stop().await;
}

#[tokio::test]
async fn locks_without_a_lease_are_granted_one() {
    let server = Server::start().await;
    let mut client = server.etcd().await;
    let held = client.lock("mine", None).await.unwrap();
    assert!(held.key().starts_with(b"mine/"));
    assert_eq!(client.leases().await.unwrap().leases().len(), 1);
    client.unlock(held.key()).await.unwrap();
    server.kv().await.put(put("a", "1")).await.unwrap();
    server.stop().await;
}
