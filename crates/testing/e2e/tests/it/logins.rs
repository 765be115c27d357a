//! Tokens of clients that never log in a second time, as jetcd and Node's etcd3 don't for their streams.

use crate::restore::ok;
use e2e::{Cluster, Member, Setup};
use prerequisites::needs;
use serde_json::{Value, json};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

fn call(member: &Member, path: &str, token: &str, request: Value) -> Value {
    let output = Command::new("curl")
        .args([
            "--silent",
            "--max-time",
            "30",
            "--header",
            &format!("Authorization: {token}"),
        ])
        .args(["--data", &request.to_string()])
        .arg(format!("http://127.0.0.1:{}/v3/{path}", member.client_port))
        .output();
    serde_json::from_slice(&output.unwrap().stdout).unwrap()
}

fn log_in(member: &Member, user: &str) -> String {
    let response = call(
        member,
        "auth/authenticate",
        "",
        json!({ "name": user, "password": "secret" }),
    );
    response["token"].as_str().expect("a token").to_owned()
}

fn accepts(member: &Member, token: &str) -> bool {
    let response = call(
        member,
        "kv/range",
        token,
        json!({ "key": "YQ==", "serializable": true }),
    );
    let is_accepted = response["header"].is_object();
    assert!(
        is_accepted || response["message"] == "etcdserver: invalid auth token",
        "{response}"
    );
    is_accepted
}

async fn start(flag: &str) -> Cluster {
    let cluster = Setup::default().flag("--bcrypt-cost=4").flag(flag).start(3).await;
    let mut client = cluster.client().await;
    for user in ["root", "ada"] {
        client.user_add(user, "secret", None).await.unwrap();
        client.user_grant_role(user, "root").await.unwrap();
    }
    client.auth_enable().await.unwrap();
    cluster
}

async fn restart(member: &mut Member, meanwhile: impl Future) {
    member.stop().await;
    meanwhile.await;
    restart_stopped(member).await;
}

async fn restart_stopped(member: &mut Member) {
    member.start();
    let port = member.client_port;
    e2e::eventually(Duration::from_secs(60), || async move {
        anyhow::ensure!(e2e::get(port, "/readyz").await?.0 == 200);
        Ok(())
    })
    .await;
}

#[needs("curl")]
#[tokio::test]
async fn a_rolling_restart_keeps_tokens_unless_their_password_changes() {
    let key = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../state-machine/tests/auth/keys/ed25519.pem"
    );
    for kind in [
        "simple".to_owned(),
        format!("jwt,sign-method=EdDSA,priv-key={key}"),
    ] {
        let mut cluster = start(&format!("--auth-token={kind}")).await;
        let [kept, revoked] = ["root", "ada"].map(|user| log_in(&cluster.members[0], user));
        change_password(&cluster.members[0], &kept, "ada", "another");
        for member in &mut cluster.members {
            restart(member, async {}).await;
            assert!(accepts(member, &kept) && !accepts(member, &revoked), "{kind}");
        }
    }
}

#[needs("curl")]
#[tokio::test]
async fn only_a_token_in_use_outlives_its_ttl_on_the_other_members() {
    let mut cluster = start("--auth-token-ttl=8").await;
    let [used, idle, absent] = &mut cluster.members[..] else {
        unreachable!()
    };
    let mut tokens = [String::new(), String::new()];
    restart(absent, async {
        tokens = [(); 2].map(|()| log_in(used, "ada"));
        for _ in 0..13 {
            assert!(accepts(used, &tokens[0]));
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    })
    .await;
    for member in [idle, absent] {
        assert_eq!(
            tokens.each_ref().map(|token| accepts(member, token)),
            [true, false]
        );
    }
}

fn change_password(member: &Member, root: &str, user: &str, password: &str) {
    let change = json!({ "name": user, "password": password });
    assert!(call(member, "auth/user/changepw", root, change)["header"].is_object());
}

async fn wait_until_ready(cluster: &Cluster) {
    for member in &cluster.members {
        e2e::eventually(Duration::from_secs(60), async || {
            anyhow::ensure!(e2e::get(member.client_port, "/readyz").await?.0 == 200);
            Ok(())
        })
        .await;
    }
}

async fn wait_until_saved(cluster: &Cluster) {
    for member in &cluster.members {
        let file = member.data_dir().join("member/tokens");
        e2e::eventually(Duration::from_secs(60), async || Ok(std::fs::metadata(&file)?)).await;
    }
}

/// Returns whether a file under `directory` contains the secret part of a token.
fn reveals(directory: &Path, token: &str) -> bool {
    let (secret, _) = token.split_once('.').unwrap();
    let grep = Command::new("grep")
        .args(["-rqF", secret])
        .arg(directory)
        .status();
    match grep.unwrap().code() {
        Some(code @ (0 | 1)) => code == 0,
        other => panic!("grep failed with {other:?}"),
    }
}

/// The second token is issued, and the third revoked, too late for the members to save that.
#[needs("curl")]
#[tokio::test]
async fn tokens_survive_a_crash_of_all_members_unless_they_are_revoked() {
    let mut cluster = start("--auth-token=simple").await;
    let [old, revoked] = ["root", "ada"].map(|user| log_in(&cluster.members[0], user));
    for crashes in [false, true] {
        wait_until_saved(&cluster).await;
        if crashes {
            change_password(&cluster.members[0], &old, "ada", "secret");
        }
        let new = log_in(&cluster.members[1], "root");
        for member in &mut cluster.members {
            if crashes {
                member.kill();
            } else {
                member.stop().await;
            }
        }
        cluster.start_all();
        wait_until_ready(&cluster).await;
        for member in &cluster.members {
            let accepted = [&old, &new, &revoked].map(|token| accepts(member, token));
            assert_eq!(accepted, [true, true, !crashes]);
            assert!(!reveals(&member.data_dir().join("member/tokens"), &old));
        }
    }
}

#[needs("curl")]
#[tokio::test]
async fn a_forced_recovery_drops_all_tokens() {
    let mut cluster = start("--auth-token=simple").await;
    let token = log_in(&cluster.members[0], "ada");
    wait_until_saved(&cluster).await;
    for member in &mut cluster.members {
        member.stop().await;
    }
    let survivor = &mut cluster.members[0];
    survivor.replace_flag("force-new-cluster", &["--force-new-cluster".to_owned()]);
    restart_stopped(survivor).await;
    assert!(!accepts(survivor, &token) && accepts(survivor, &log_in(survivor, "ada")));
}

#[needs("curl")]
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_no_token_and_restores_past_its_logins() {
    let destination = tempfile::TempDir::new().unwrap();
    let from = destination.path().to_str().unwrap();
    let cluster = start(&format!("--backup-destination={from}")).await;
    ok(&["backup", "snapshot", "--from", from, "--wait=2m"]);
    let member = &cluster.members[0];
    let token = log_in(member, "root");
    // In base64, the value is "written after the login".
    let put = json!({ "key": "YQ==", "value": "d3JpdHRlbiBhZnRlciB0aGUgbG9naW4=" });
    assert!(call(member, "kv/put", &token, put)["header"].is_object());
    e2e::eventually(Duration::from_secs(60), async || {
        anyhow::ensure!(reveals(destination.path(), "written after the login."));
        Ok(())
    })
    .await;
    assert!(!reveals(destination.path(), &token));
    ok(&["backup", "verify", "--from", from]);
}
