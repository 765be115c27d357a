//! Quotas for prefixes and users.

use crate::cluster::{Cluster, eventually, put, within};
use model::pb::authpb::{Permission, permission::Type};
use model::pb::etcdserverpb as pb;
use model::pb::etcdserverpb::request_op::Request as Op;
use model::{KeyRange, Request, Response};
use node::{Caller, Error, Handle, Options, Quota, QuotaScope};

fn quota(scope: QuotaScope, keys_max: Option<u64>, bytes_max: Option<u64>) -> Quota {
    Quota {
        scope,
        keys_max,
        bytes_max,
    }
}

fn prefix(prefix: &'static str) -> QuotaScope {
    QuotaScope::Prefix(prefix.into())
}

fn exceeds(result: &node::Result<i64>, expected: &str) -> bool {
    matches!(result, Err(Error::QuotaExceeded(text)) if text.contains(expected))
}

async fn delete(node: &Handle, range: KeyRange) {
    let request = pb::DeleteRangeRequest {
        key: range.start().clone(),
        range_end: range.range_end(),
        ..Default::default()
    };
    let caller = Caller::anonymous();
    let deleted = within(node.propose(Request::DeleteRange(request), &caller)).await;
    assert!(matches!(deleted, Ok(Response::DeleteRange(_))));
}

/// Catches keys that a quota does not count, counts twice, or still counts after they are deleted; and a quota that forgets
/// the keys from before a restart.
#[tokio::test(flavor = "multi_thread")]
async fn a_prefix_can_have_a_limited_number_of_keys() {
    let adjust = |options: &mut Options| {
        options.space.quotas = vec![
            quota(prefix("/a/"), Some(3), None),
            quota(prefix("/b/"), None, Some(200)),
        ];
    };
    let mut cluster = Cluster::start_with(1, adjust).await;
    for restart in [false, true] {
        if restart {
            cluster.stop(1).await;
            within(cluster.run(1, adjust).ready()).await;
        }
        let node = cluster.node(1);
        for key in ["/a/1", "/a/2", "/a/3"] {
            put(node, key, "1").await.unwrap();
        }
        // The existing keys are counted in the background.
        eventually("the rejection", async || {
            let rejected = put(node, "/a/4", "1").await;
            if rejected.is_ok() {
                delete(node, KeyRange::Single("/a/4".into())).await;
            }
            exceeds(&rejected, "prefix /a/ uses 3 of 3 keys, and the request adds 1")
        })
        .await;
        // Existing keys can be replaced, and other prefixes are not affected.
        put(node, "/a/3", "a longer value").await.unwrap();
        put(node, "/a", "1").await.unwrap();
    }
    let node = cluster.node(1);
    let put_op = |key: &'static str| pb::RequestOp {
        request: Some(Op::RequestPut(pb::PutRequest {
            key: key.into(),
            ..Default::default()
        })),
    };
    let txn = async |keys: [&'static str; 2]| {
        let request = pb::TxnRequest {
            success: keys.map(put_op).into(),
            ..Default::default()
        };
        within(node.propose(Request::Txn(request), &Caller::anonymous())).await
    };
    assert!(matches!(
        txn(["/a/1", "/a/4"]).await,
        Err(Error::QuotaExceeded(_))
    ));
    delete(node, KeyRange::Single("/a/1".into())).await;
    assert!(matches!(
        txn(["/a/4", "/a/5"]).await,
        Err(Error::QuotaExceeded(_))
    ));
    txn(["/a/2", "/a/4"]).await.unwrap();
    assert!(exceeds(&put(node, "/a/5", "1").await, "3 of 3 keys"));

    put(node, "/b/1", &"x".repeat(100)).await.unwrap();
    assert!(exceeds(
        &put(node, "/b/2", &"x".repeat(100)).await,
        "of 200 bytes"
    ));
    assert!(exceeds(
        &put(node, "/b/1", &"x".repeat(300)).await,
        "of 200 bytes"
    ));
    put(node, "/b/1", &"y".repeat(100)).await.unwrap();
    delete(node, KeyRange::Single("/b/1".into())).await;
    put(node, "/b/2", &"x".repeat(100)).await.unwrap();
}

/// Catches a user that fills the store, one that is limited by keys of others, and errors that reveal keys.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_can_have_a_limited_number_of_keys() {
    let cluster = Cluster::start_with(1, |options| {
        let ada = QuotaScope::User("ada".into());
        options.space.quotas = vec![quota(ada, Some(2), None), quota(prefix("/full/"), Some(0), None)];
    })
    .await;
    let node = cluster.node(1);
    put(node, "/other/1", "1").await.unwrap();
    put(node, "/other/2", "1").await.unwrap();
    let propose = async |request| within(node.propose(request, &Caller::anonymous())).await.unwrap();
    for (name, role) in [("root", "root"), ("ada", "r")] {
        propose(Request::AuthUserAdd(pb::AuthUserAddRequest {
            name: name.to_owned(),
            hashed_password: within(node.logins().hash_password("x".to_owned())).await.unwrap(),
            ..Default::default()
        }))
        .await;
        propose(Request::AuthRoleAdd(pb::AuthRoleAddRequest {
            name: role.to_owned(),
        }))
        .await;
        propose(Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
            user: name.to_owned(),
            role: role.to_owned(),
        }))
        .await;
    }
    propose(Request::AuthRoleGrantPermission(
        pb::AuthRoleGrantPermissionRequest {
            name: "r".to_owned(),
            perm: Some(Permission {
                perm_type: Type::Readwrite as i32,
                key: "/ada/".into(),
                range_end: "/ada0".into(),
            }),
        },
    ))
    .await;
    propose(Request::AuthEnable(pb::AuthEnableRequest {})).await;

    let caller = |name: &str| Caller {
        username: name.to_owned(),
        auth_revision: node.auth().revision(),
        memory: None,
    };
    let put_as = async |name: &str, key: &str| {
        let request = Request::Put(pb::PutRequest {
            key: key.to_owned().into(),
            ..Default::default()
        });
        within(node.propose(request, &caller(name))).await.map(|_| 0)
    };
    put_as("ada", "/ada/1").await.unwrap();
    put_as("root", "/ada/2").await.unwrap();
    let mut number = 2;
    eventually("the rejection", async || {
        number += 1;
        exceeds(&put_as("ada", &format!("/ada/{number}")).await, "user ada uses")
    })
    .await;
    put_as("ada", "/ada/1").await.unwrap();
    put_as("root", "/ada/new").await.unwrap();

    assert_eq!(
        put_as("ada", "/full/1").await,
        Err(Error::Rejected(model::Rejection::PermissionDenied))
    );
    assert!(exceeds(&put_as("root", "/full/1").await, "prefix /full/"));
}
