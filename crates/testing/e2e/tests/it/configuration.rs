//! Imports that must not do damage, history that outlasts restarts, and the watchers of a key.

use e2e::{Cluster, Setup, binary, etcd_binary, eventually};
use prerequisites::needs;
use std::process::Command;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(30);

/// Runs a tool against the first member. Fails unless it ends with this code and prints `part`.
fn run(cluster: &Cluster, line: &str, code: i32, part: &str) -> anyhow::Result<String> {
    let (variable, name) = if line.starts_with("backup ") {
        ("QUORATEUTL_BIN", "quorateutl")
    } else {
        ("QUORATECTL_BIN", "quoratectl")
    };
    let mut command = Command::new(binary(variable, name));
    command
        .args(line.split(' '))
        .current_dir(cluster.dir())
        .env("TMPDIR", cluster.dir());
    let output = command
        .env("ETCDCTL_ENDPOINTS", cluster.members[0].endpoint())
        .output()?;
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    anyhow::ensure!(
        output.status.code() == Some(code) && text.contains(part),
        "{line}: {text}"
    );
    Ok(text)
}

fn script(cluster: &Cluster, lines: &str) {
    lines
        .split("; ")
        .for_each(|line| drop(run(cluster, line, 0, "").unwrap()));
}

const ACCOUNTS: &str = "user add root:r; user grant-role root root; user add shop:s; role add shop; user grant-role shop shop; \
    role grant-permission shop readwrite a/ --prefix; role grant-permission shop readwrite c/ --prefix; \
    role grant-permission shop read d/ --prefix; auth enable";

#[tokio::test]
async fn a_missing_slash_changes_no_neighbour() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await;
    script(
        &cluster,
        "put shop/a 1; export shop -o shop.yaml; snapshot save db",
    );
    for line in [
        "import shop.yaml --prune",
        "rollback shop --to-revision 2 -y",
        "backup restore-prefix shop --from db --delete-extra --apply",
    ] {
        script(&cluster, "put shop-eu/a kept");
        run(&cluster, line, 1, "You probably mean \"shop/\"")?;
        run(&cluster, "get shop-eu/a", 0, "kept")?;
        let output = run(
            &cluster,
            &format!("{line} --exact-prefix"),
            0,
            "delete \"shop-eu/a\"",
        )?;
        if let Some((_, undo)) = output.split_once("quoratectl ") {
            run(
                &cluster,
                &format!("{} -y", undo.trim()),
                0,
                "create \"shop-eu/a\"",
            )?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn a_prune_that_keeps_no_key_needs_a_flag() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await;
    std::fs::write(
        cluster.dir().join("keys.json"),
        r#"{"code":5,"message":"Not Found"}"#,
    )?;
    script(&cluster, "put shop/a kept");
    for flags in ["--prune", "--prune --dry-run", "--prune --yes --format=json"] {
        run(
            &cluster,
            &format!("import keys.json --prefix=shop/ {flags}"),
            3,
            "--replace-all",
        )?;
    }
    assert_eq!(run(&cluster, "get --prefix shop/", 0, "")?, "shop/a\nkept\n");
    script(
        &cluster,
        "import keys.json --prefix=empty/ --prune; import keys.json --prefix=shop/ --prune --replace-all",
    );
    let keys = run(&cluster, "get --prefix --keys-only ", 0, "")?;
    assert_eq!(
        Vec::from_iter(keys.split_whitespace()),
        ["empty/code", "empty/message", "shop/code", "shop/message"]
    );
    Ok(())
}

/// Fault: a directory is imported in parts or with its leftovers, or something is written that nobody has reviewed.
#[needs(etcd)]
#[tokio::test]
async fn a_directory_is_imported_as_it_was_reviewed() -> anyhow::Result<()> {
    for server in [e2e::server_binary(), etcd_binary()] {
        let mut cluster = Setup::default().prepare(1);
        cluster.members[0].set_binary(&server);
        cluster.start_all();
        cluster.wait_ready().await;
        for (name, text) in [
            ("repo/a.yaml", "a: 1\n"),
            ("repo/a.yaml.orig", "a: 0\n"),
            ("repo/README.md", "Settings\n"),
            ("repo/.git/b.json", "{"),
            ("repo/db/.env", "b=1\n"),
            ("other/b.toml", "b = 1\n"),
        ] {
            let path = cluster.dir().join(name);
            std::fs::create_dir_all(path.parent().unwrap())?;
            std::fs::write(path, text)?;
        }
        run(
            &cluster,
            "import repo other/b.toml",
            3,
            "in both repo/db/.env and other/b.toml",
        )?;
        // The file db/.env is new, so it has none of the existing keys.
        let import = "import repo --prefix=p/ --prune --replace-all";
        let review = || -> anyhow::Result<i64> {
            script(&cluster, "del --prefix p/; put p/a 0; put p/old 0");
            let output = run(
                &cluster,
                &format!("{import} --dry-run -w json"),
                0,
                "--if-revision",
            )?;
            let report: serde_json::Value = serde_json::from_str(output.lines().next().unwrap())?;
            let keys = [("p/a", "change"), ("p/b", "create"), ("p/old", "delete")];
            let keys = keys.map(|(key, action)| serde_json::json!({"key": key, "action": action}));
            assert_eq!(report["keys"], serde_json::json!(keys));
            Ok(report["revision"].as_i64().unwrap())
        };
        for write in [
            "put p/a 1",
            "put p/a 0",
            "del p/a",
            "put p/b 1",
            "del p/old",
            "put p/new 1",
        ] {
            let revision = review()?;
            script(&cluster, write);
            let before = run(&cluster, "get --prefix p/ -w json", 0, "")?;
            let cause = format!("{:?} has changed", write.split(' ').nth(1).unwrap());
            run(&cluster, &format!("{import} --if-revision={revision}"), 1, &cause)?;
            assert_eq!(run(&cluster, "get --prefix p/ -w json", 0, "")?, before);
        }
        let revision = review()?;
        script(&cluster, &format!("put q 1; compaction {}", revision + 1));
        run(
            &cluster,
            &format!("{import} --if-revision={revision}"),
            1,
            "compacted",
        )?;
        let revision = review()?;
        script(&cluster, &format!("put q 2; {import} --if-revision={revision}"));
        assert_eq!(run(&cluster, "get --prefix p/", 0, "")?, "p/a\n1\np/b\n1\n");
        run(
            &cluster,
            "get q -w json",
            0,
            &format!("\"revision\":{}", revision + 2),
        )?;
    }
    Ok(())
}

#[needs(etcd)]
#[tokio::test]
async fn a_dry_run_predicts_the_import() -> anyhow::Result<()> {
    for server in [e2e::server_binary(), etcd_binary()] {
        let mut cluster = Setup::default().flag("--bcrypt-cost=4").prepare(1);
        cluster.members[0].set_binary(&server);
        cluster.start_all();
        cluster.wait_ready().await;
        script(&cluster, ACCOUNTS);
        let many: String = (0..300).map(|number| format!("a/{number}=1\n")).collect();
        let write = |text: String| std::fs::write(cluster.dir().join("f.env"), text);
        let large = |bytes| format!("c/big={}", "x".repeat(bytes));
        for (last, cause) in [
            (large(1_700_000), "max-request-bytes"),
            (large(3_000_000), "c/big"),
            ("d/x=1".into(), "d/x"),
        ] {
            write(format!("{many}{last}"))?;
            run(&cluster, "--user shop:s import f.env --dry-run", 1, cause)?;
            run(&cluster, "--user shop:s import f.env", 1, cause)?;
        }
        write("d/x=1".into())?;
        run(
            &cluster,
            "--user shop:s import f.env --dry-run",
            0,
            "you may only read",
        )?;
        write(format!("{many}c/x=1"))?;
        let output = run(&cluster, "--user shop:s import f.env", 0, "Changed 301 of 301")?;
        // etcd shows a change only to a user who names the prefixes.
        let commands = output
            .lines()
            .filter_map(|line| line.strip_prefix("  quoratectl "));
        for command in commands {
            run(&cluster, &format!("{command} --password=s --yes"), 0, "Changed")?;
        }
        assert_eq!(
            run(&cluster, "--user root:r get --from-key a", 0, "")?,
            "",
            "{output}"
        );
    }
    Ok(())
}

#[needs(etcd)]
#[tokio::test]
async fn a_dry_run_adds_no_log_entry_and_raises_no_alarm() -> anyhow::Result<()> {
    for (server, is_etcd) in [(e2e::server_binary(), false), (etcd_binary(), true)] {
        let setup = Setup::default()
            .flag("--bcrypt-cost=4")
            .flag("--quota-backend-bytes=1048576");
        let mut cluster = setup.flag("--max-request-bytes=1300000").prepare(1);
        cluster.members[0].set_binary(&server);
        cluster.start_all();
        cluster.wait_ready().await;
        let index = |user: &str| -> anyhow::Result<u64> {
            let status = run(
                &cluster,
                &format!("{user}endpoint status -w json"),
                0,
                "raftIndex",
            )?;
            anyhow::ensure!(!status.contains("NOSPACE"), "{status}");
            let status: serde_json::Value = serde_json::from_str(&status)?;
            Ok(status[0]["Status"]["raftIndex"].as_u64().unwrap())
        };
        script(&cluster, "put settled yes");
        // etcd 3.5 does not report its quota.
        let status = run(&cluster, "endpoint status -w json", 0, "")?;
        let knows_quota = !is_etcd || status.contains("dbSizeQuota");
        for user in ["", "--user root:r ", "--user shop:s "] {
            if user.contains("root") {
                script(&cluster, ACCOUNTS);
            }
            for (keys, bytes, code, part) in [
                (300, 1, 0, "300 to create"),
                (100, 11_000, 1, "database space exceeded"),
                (100, 13_000, 1, "max-request-bytes"),
                (300, 11_000, 0, "NOSPACE"),
            ] {
                let is_predictable = knows_quota || bytes != 11_000;
                let (code, part) = if is_predictable {
                    (code, part)
                } else {
                    (0, "dry run")
                };
                let lines = (0..keys).map(|number| format!("a/{number}={}\n", "v".repeat(bytes)));
                std::fs::write(cluster.dir().join("f.env"), String::from_iter(lines))?;
                // Logging in takes an entry.
                let start = index(user)?;
                run(&cluster, &format!("{user}get a/0"), 0, "")?;
                let before = index(user)?;
                run(
                    &cluster,
                    &format!("{user}import f.env --dry-run --keys-only"),
                    code,
                    part,
                )?;
                // Only its log can tell what a user of etcd may write.
                let probes = u64::from(is_etcd && user.contains("shop"));
                assert_eq!(index(user)? - before, before - start + probes, "{user}{part}");
            }
        }
    }
    Ok(())
}

#[tokio::test]
async fn authors_and_times_outlast_a_restart_but_not_damage() -> anyhow::Result<()> {
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").start(1).await;
    script(&cluster, ACCOUNTS);
    let file = cluster.members[0].data_dir().join("member/authors");
    eventually(PATIENCE, || async { Ok(file.metadata()?) }).await;
    script(&cluster, "--user shop:s put a/mode fast");
    for is_damaged in [false, false, true] {
        cluster.members[0].stop().await;
        if is_damaged {
            std::fs::write(&file, &std::fs::read(&file)?[1..])?;
        }
        cluster.members[0].start();
        let user = if is_damaged {
            "\"a/mode\"   unknown"
        } else {
            "\"a/mode\"   shop"
        };
        let list = eventually(PATIENCE, || async {
            run(&cluster, "--user root:r rollback a/", 0, user)
        })
        .await;
        assert_eq!(list.contains("unknown"), is_damaged, "{list}");
    }
    Ok(())
}

#[tokio::test]
async fn watchers_of_all_members_are_listed() -> anyhow::Result<()> {
    let mut cluster = Setup::default().flag("--bcrypt-cost=4").start(3).await;
    script(&cluster, ACCOUNTS);
    let options = etcd_client::ConnectOptions::new().with_user("shop", "s");
    let mut client = eventually(PATIENCE, || async {
        Ok(etcd_client::Client::connect([cluster.members[1].endpoint()], Some(options.clone())).await?)
    })
    .await;
    let _watch = client
        .watch("a/", Some(etcd_client::WatchOptions::new().with_prefix()))
        .await?;
    client.put("a/mode", "fast", None).await?;
    let ask = "--user shop:s history --watchers a/mode";
    eventually(PATIENCE, || async {
        run(&cluster, ask, 0, "up to date  m1      shop  127.0.0.1")
    })
    .await;
    run(&cluster, "--user shop:s history --watchers c/x", 0, "No watchers")?;
    run(
        &cluster,
        "--user shop:s history --watchers b",
        1,
        "permission denied",
    )?;
    cluster.members[1].kill();
    eventually(PATIENCE, || async {
        run(&cluster, ask, 0, "did not report their watchers: m1")
    })
    .await;
    Ok(())
}
