//! The server without its optional parts.

use e2e::Setup;
use prerequisites::needs;
use std::path::PathBuf;
use std::process::Command;

fn binary() -> PathBuf {
    std::env::var_os("QUORATE_MINIMAL_BIN").unwrap().into()
}

#[needs(minimal_server)]
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_survives_its_leader_and_takes_a_complete_member() {
    let mut cluster = Setup::default().prepare(3);
    cluster
        .members
        .iter_mut()
        .for_each(|member| member.set_binary(&binary()));
    cluster.start_all();
    cluster.wait_ready().await;
    cluster.client().await.put("a", "1", None).await.unwrap();
    let leader = cluster.leader().await;
    cluster.members[leader].kill();
    cluster
        .client_of((leader + 1) % 3)
        .await
        .put("b", "2", None)
        .await
        .unwrap();
    cluster.members[leader].set_binary(&e2e::server_binary());
    cluster.members[leader].start();
    cluster.wait_ready().await;
    assert_eq!(cluster.assert_same_hash().await, 3);
}

#[needs(minimal_server)]
#[test]
fn a_missing_part_is_named() {
    for (arguments, feature) in [
        ("dev", "dev"),
        ("gateway start", "proxies"),
        ("grpc-proxy start", "proxies"),
        ("check --backup-destination=/backup", "backup"),
        ("check --backup-destination=s3://bucket", "cloud"),
        ("check --backup-restore-on-start", "backup"),
        ("check --backup-interval=7s", "backup"),
        ("check --storage-backend=fjall", "fjall-engine"),
        ("check --console-descriptors=types", "console"),
    ] {
        let output = Command::new(binary())
            .args(arguments.split(' '))
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(
            !output.status.success() && text.contains(&format!("--features {feature}")),
            "{arguments}: {text}"
        );
    }
}

#[needs(minimal_server)]
#[test]
fn defaults_and_settings_without_effect_are_accepted() {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../config/node.yaml");
    let leftovers = [
        "--discovery-fallback=proxy",
        "--discovery-dial-timeout=5s",
        "--distributed-tracing-instance-id=a",
    ];
    for arguments in [&["--config-file", file][..], &leftovers] {
        let output = Command::new(binary())
            .arg("check")
            .args(arguments)
            .output()
            .unwrap();
        assert!(
            String::from_utf8_lossy(&output.stdout).contains("settings of member"),
            "{output:?}"
        );
    }
}
