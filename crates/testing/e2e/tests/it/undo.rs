//! Rollback, export and import, from the command line and in the console.

use crate::console_pages::{LocalConsole, address};
use crate::ctl::{Ctl, quoratectl};
use e2e::{Browser, Cluster, Setup, binary, etcd_binary, eventually};
use etcd_client::{GetOptions, PutOptions};
use prerequisites::needs;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::process::{Command, Stdio};
use std::time::Duration;

/// One member, and a directory for the files of the commands.
struct Fixture {
    cluster: Cluster,
    ctl: Ctl,
}

impl Fixture {
    fn new(cluster: Cluster) -> Fixture {
        Fixture {
            ctl: quoratectl(&cluster.endpoints()),
            cluster,
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(&self.ctl.binary);
        if line.starts_with("backup ") {
            command = Command::new(binary("QUORATEUTL_BIN", "quorateutl"));
        }
        command
            .args(line.split(' '))
            .env("ETCDCTL_ENDPOINTS", self.cluster.members[0].endpoint());
        command
            .current_dir(self.cluster.dir())
            .env("TMPDIR", self.cluster.dir());
        command
    }

    /// Checks the exit code and a part of the output, and returns the output.
    #[track_caller]
    fn check(&self, line: &str, code: i32, part: &str) -> String {
        let output = self.command(line).output().unwrap();
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(
            output.status.code() == Some(code) && text.contains(part),
            "{line}: {text}"
        );
        text
    }

    async fn keys(&self) -> Vec<(Vec<u8>, Vec<u8>)> {
        let mut client = self.cluster.client().await;
        let response = client
            .get("app/", Some(GetOptions::new().with_prefix()))
            .await
            .unwrap();
        response
            .kvs()
            .iter()
            .map(|kv| (kv.key().to_vec(), kv.value().to_vec()))
            .collect()
    }

    /// Runs `meanwhile` between the preview and its confirmation. Returns whether the command succeeds.
    fn confirm_after(&self, line: &str, meanwhile: &str) -> bool {
        let mut child = self
            .command(line)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().contains("atomic")));
        self.check(meanwhile, 0, "");
        child.stdin.take().unwrap().write_all(b"y\n").unwrap();
        child.wait().unwrap().success()
    }
}

/// Returns the arguments of the command that an output suggests.
fn suggestion(text: &str) -> &str {
    text.lines()
        .find_map(|line| line.strip_prefix("  quoratectl "))
        .expect(text)
}

async fn small_prefix(it: &Fixture) {
    let mut client = it.cluster.client().await;
    client.put("app/a", "010", None).await.unwrap();
    client
        .put(&b"app/\xff\0"[..], &b"\0\xfe"[..], None)
        .await
        .unwrap();
    let good = it.keys().await;
    let lease = client.lease_grant(600, None).await.unwrap().id();
    client
        .put("app/lock", "", Some(PutOptions::new().with_lease(lease)))
        .await
        .unwrap();
    it.check("export app/ -o app.yaml", 0, "Skipped 1 key with a lease");
    it.check("del --prefix app/", 0, "3");

    let list = it.check("rollback app/", 0, "0        0        2  \"app/a\"");
    it.check(&format!("{} --dry-run", suggestion(&list)), 0, "2 to create");
    let rollback = "rollback app/ --to-revision=4";
    let unconfirmed = it.check(rollback, 1, "not confirmed");
    it.check(
        &format!("{rollback} --yes --dry-run"),
        0,
        "create \"app/a\"\n  +010",
    );
    assert!(!it.confirm_after(rollback, "put app/a theirs"));
    let theirs = [(b"app/a".to_vec(), b"theirs".to_vec())];
    assert_eq!(it.keys().await, theirs);
    let done = it.check(&format!("{rollback} --yes"), 0, "This is atomic");
    assert_eq!(it.keys().await, good);
    assert!(it.confirm_after(suggestion(&done), "compaction 7"));
    assert_eq!(it.keys().await, theirs);

    it.check(rollback, 1, "restore-prefix");
    it.check("rollback app/", 0, "before revision 7 has been compacted");
    it.check("export app/ --rev=4 -o app.yaml", 1, "compacted");
    it.check("snapshot save s.db", 0, "");
    let restore = "backup restore-prefix app/ --from=s.db --overwrite --delete-extra --apply";
    it.check(&format!("{restore} --to-revision=4"), 1, "revisions 7 to 8");
    for source in [
        suggestion(&unconfirmed),
        "import app.yaml --prune",
        &format!("{restore} --to-revision=7"),
    ] {
        it.check("put app/extra 1", 0, "");
        it.check(source, 0, "delete \"app/extra\"");
        assert_eq!(it.keys().await, good, "{source}");
        it.check(restore, 0, "");
        assert_eq!(it.keys().await, theirs);
    }
}

async fn large_prefix(it: &Fixture) {
    let file: String = (0..300).map(|n| format!("{n}: {n:05000}\n")).collect();
    std::fs::write(it.cluster.dir().join("plain.yaml"), file).unwrap();
    it.check("import plain.yaml --prune", 128, "the prefix is empty");
    it.check("rollback  --to-revision=1 --yes", 128, "not empty");
    it.check(
        "import plain.yaml --prefix=app/ --max-txn-ops=300",
        0,
        "not atomic",
    );
    let mut expected = it.keys().await;
    it.check("export app/ -o app.json --max-recv-bytes=100000", 0, "301 keys");
    it.check("del --prefix app/", 0, "301");
    assert!(!it.confirm_after(
        suggestion(&it.check("rollback app/", 0, "301")),
        "put app/0 theirs"
    ));
    expected[0].1 = b"theirs".to_vec();
    assert!(it.keys().await == expected);
    it.check("import app.json --prune -w json", 0, "\"written\":1}");
}

/// Fault: the list skips a change between long runs of other keys' changes, or misses a compaction within such a run.
#[tokio::test(flavor = "multi_thread")]
async fn the_list_passes_the_changes_of_other_keys() {
    let it = Fixture::new(Cluster::start(1).await);
    let mut client = it.cluster.client().await;
    let mut revisions = Vec::new();
    for key in ["app/a", "app/b", "app/c"] {
        let response = client.put(key, "v", None).await.unwrap();
        revisions.insert(0, response.header().unwrap().revision());
        let others = (0..1100).map(|_| {
            let mut client = client.kv_client();
            async move { client.put("other", "v", None).await.unwrap() }
        });
        futures::future::join_all(others).await;
    }
    let listed = |end: &str| -> Vec<i64> {
        let list = it.check("rollback app/", 0, end);
        let numbers = list.lines().filter_map(|line| line.split_whitespace().next());
        numbers.filter_map(|number| number.parse().ok()).collect()
    };
    assert_eq!(listed(""), revisions);
    for (compacted, left) in [(revisions[2] + 500, 2), (revisions[1], 1), (revisions[0] + 1, 0)] {
        client.compact(compacted, None).await.unwrap();
        let end = format!("before revision {compacted} has been compacted");
        assert_eq!(listed(&end), revisions[..left]);
    }
}

/// Fault: the list suggests a rollback that changes nothing.
async fn changes_that_cannot_be_undone(it: &Fixture) {
    let lease = it
        .cluster
        .client()
        .await
        .lease_grant(600, None)
        .await
        .unwrap()
        .id();
    for line in [
        "put shop/color blue",
        "put shop/color wrong",
        "put shop/color wrong",
        "put shop/instance a",
        &format!("put shop/instance b --lease={lease:x}"),
        "lock shop/report true",
    ] {
        it.check(line, 0, "");
    }
    let list = it.check("rollback shop/ --limit=1", 0, "shop/color");
    it.check(&format!("{} --yes", suggestion(&list)), 0, "");
    it.check("get shop/color", 0, "blue");
}

/// Fault: a rollback revives a lock or overwrites a concurrent write, or a command that it prints does not work.
#[tokio::test(flavor = "multi_thread")]
async fn prefixes_are_rolled_back_exported_and_imported() {
    let it = Fixture::new(Setup::default().flag("--bcrypt-cost=4").start(1).await);
    small_prefix(&it).await;
    large_prefix(&it).await;
    changes_that_cannot_be_undone(&it).await;
    for line in [
        "user add root:secret",
        "user add ada:secret",
        "role add app",
        "role grant-permission app readwrite --prefix=true app/",
        "user grant-role ada app",
        "auth enable",
    ] {
        it.check(line, 0, "");
    }
    let list = it.check("--user=ada:secret rollback app/", 0, "--user=ada rollback");
    it.check(
        &format!("{} --password=secret --yes", suggestion(&list)),
        0,
        "Changed 1 of 1",
    );
    it.check("--user=ada:secret export --all", 1, "permission denied");
    // The first key of a prefix says nothing about the others.
    it.check("--user=root:secret role grant-permission app read shop/", 0, "");
    it.check("--user=ada:secret rollback shop/", 1, "permission denied");
}

#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn the_same_commands_work_with_etcd() {
    let mut cluster = Setup::default().prepare(1);
    cluster.members[0].set_binary(&etcd_binary());
    cluster.start_all();
    cluster.wait_ready().await;
    let it = Fixture::new(cluster);
    small_prefix(&it).await;
    large_prefix(&it).await;
    it.check("rollback app/ --to-time=1m", 1, "use --to-revision");
}

/// Fault: the undo of a large import leaves a part of it, deletes the keys of others, or depends on the member.
#[needs(etcd)]
#[tokio::test(flavor = "multi_thread")]
async fn a_large_import_is_one_change_beside_etcd() {
    let mut cluster = Setup::default().flag("--max-txn-ops=64").prepare(3);
    cluster.members[0].set_binary(&etcd_binary());
    cluster.start_all();
    cluster.wait_ready().await;
    let mut it = Fixture::new(cluster);
    let file: String = (0..200).map(|n| format!("{n:03}: new\n")).collect();
    std::fs::write(it.cluster.dir().join("f.yaml"), file).unwrap();
    it.check("put app/000 old", 0, "");
    let old = it.keys().await;
    // The fixture's commands go to etcd.
    let import = "import f.yaml --prefix=app/ --message=v7";
    let done = it.check(import, 0, "--change 3-6\n");
    it.check("rollback --change=4 --dry-run", 0, "so only 4 is undone");
    it.check(&format!("{} --yes", suggestion(&done)), 0, "Changed 200 of 200");
    assert_eq!(it.keys().await, old);

    it.check(import, 0, "--change 11-14\n");
    it.check("put app/001 theirs", 0, "");
    it.check("put app/other theirs", 0, "");
    it.cluster.members[1].kill();
    it.cluster.members[1].start();
    it.cluster.wait_ready().await;
    let ctl = quoratectl(&[it.cluster.members[1].endpoint()]);
    let list = ctl.ok(&["rollback", "app/", "--limit=3"]);
    let row = list.lines().nth(3).unwrap();
    assert!(
        row.contains(" 11 ") && row.contains(" 199 ") && row.ends_with("anonymous: \"v7\""),
        "{list}"
    );
    assert!(
        ctl.ok(&["history", "--users", "app/199"])
            .contains("client: \"v7\"")
    );
    let (is_done, output) = ctl.run(&["rollback", "--change=13", "--yes"], "");
    assert!(
        !is_done && output.contains("keep \"app/001\" (changed again)"),
        "{output}"
    );
    let left = "app/000\nold\napp/001\ntheirs\napp/other\ntheirs\n";
    assert_eq!(ctl.ok(&["get", "--prefix", "app/"]), left);

    ctl.ok(&["del", "--prefix", "--batch=1", "app/"]);
    let list = ctl.ok(&["rollback", "app/", "--limit=1"]);
    let first = list.split_once("--change ").unwrap().1.split('-').next().unwrap();
    ctl.ok(&["rollback", "--change", first, "--yes"]);
    assert_eq!(ctl.ok(&["get", "--prefix", "app/"]), left);
    it.cluster.assert_same_hash().await;

    ctl.ok(&["compaction", "12"]);
    let (is_done, output) = ctl.run(&["rollback", "--change=14", "--yes"], "");
    assert!(!is_done && output.contains("began at revision 11"), "{output}");
}

/// Fault: a time selects the wrong side of a change, or one from before the history is taken for its beginning.
#[tokio::test(flavor = "multi_thread")]
async fn a_time_selects_the_state_at_that_time() {
    let it = Fixture::new(Cluster::start(1).await);
    let history =
        |key: &str| serde_json::from_str::<Value>(&it.ctl.ok(&["history", key, "-w", "json"])).unwrap();
    let bounds = |key: &str| {
        let time = &history(key)["times"][0];
        let (time_ms, error_ms) = (time["time_ms"].as_i64()?, time["error_ms"].as_i64()?);
        Some((time_ms - error_ms, time_ms + error_ms))
    };
    // The member dates revisions once per second, so this waits for a gap between the two changes.
    let wait_for_gap = async |key: &str| {
        eventually(Duration::from_secs(60), || async {
            if bounds(key).is_none() {
                it.ctl.ok(&["put", key, "good"]);
            }
            it.ctl.ok(&["put", "clock", ""]);
            let gap = bounds(key)
                .zip(bounds("clock"))
                .filter(|(old, new)| old.1 + 2 < new.0);
            gap.map(|(old, _)| old.1 + 1)
                .ok_or_else(|| anyhow::anyhow!("no gap yet"))
        })
        .await
    };
    let between = wait_for_gap("app/a").await;
    it.check("put app/a bad", 0, "");
    it.check("put app/b bad", 0, "");
    wait_for_gap("app/b").await;
    let rollback = |ms: i64| {
        let time = format!("--date=@{}.{:03}", ms / 1000, ms % 1000);
        let date = Command::new("date")
            .args(["-u", &time, "+%FT%T.%3NZ"])
            .output()
            .unwrap();
        format!(
            "rollback app/ --yes --to-time={}",
            String::from_utf8_lossy(&date.stdout).trim()
        )
    };
    let (from, to) = bounds("app/b").unwrap();
    it.check(&rollback(from.midpoint(to)), 1, "may be before or after");
    it.check(&rollback(between), 0, "Changed 2 of 2");
    assert_eq!(it.ctl.ok(&["get", "--prefix", "app/"]), "app/a\ngood\n");
    it.check(
        &format!("compaction {}", history("app/a")["header"]["revision"]),
        0,
        "",
    );
    it.check(&rollback(between), 1, "cannot tell the state");
}

/// Fault: the console overwrites a concurrent write, revives a lock, or cannot restore a value that it lists.
#[needs(chromium)]
#[tokio::test(flavor = "multi_thread")]
async fn the_console_rolls_back_restores_and_imports() {
    let browser = Browser::start().expect("Chromium is installed");
    let mut tab = browser.tab().await;
    // Without the service, `quoratectl console` runs the queries itself, as it does for etcd.
    for has_service in [true, false] {
        let it = Fixture::new(
            Setup::default()
                .flag(&format!("--enable-console={has_service}"))
                .start(1)
                .await,
        );
        let console = LocalConsole::start(&it.cluster.endpoints(), &[]);
        let mut client = it.cluster.client().await;
        client.put("app/a", "good", None).await.unwrap();
        client.put(&b"app/\xff"[..], "", None).await.unwrap();
        let good = it.keys().await;
        let lease = client.lease_grant(600, None).await.unwrap().id();
        client
            .put("app/lock", "", Some(PutOptions::new().with_lease(lease)))
            .await
            .unwrap();
        it.check("export app/ -o app.json", 0, "");
        it.check("compaction 4", 0, "");
        it.check("del --prefix app/", 0, "3");
        it.check("lock app/later true", 0, "");

        let local = format!("{}#/keys/app/*", console.url);
        tab.open(&if has_service {
            address(&it.cluster.members[0], "keys/app/*")
        } else {
            local
        })
        .await;
        tab.click("header label", "Editing").await;
        tab.click("button", "Undo last change…").await;
        tab.wait_for_text("Skipping 1 key with a lease").await;
        it.check("put app/a theirs", 0, "");
        tab.click("dialog button", "Roll back 2 keys").await;
        tab.wait_for_text("nothing was changed").await;
        assert_eq!(it.ctl.ok(&["get", "--prefix", "app/"]), "app/a\ntheirs\n");
        tab.click("dialog button", "Close").await;
        tab.wait_for("!document.querySelector('dialog')").await;
        tab.click(".change .revision", "5").await;
        tab.click("button", "app/…").await;
        tab.click("dialog button", "Roll back 2 keys").await;
        tab.wait_for_text("rollback --change 9").await;
        assert_eq!(it.keys().await, good);
        tab.click("dialog button", "Close").await;
        tab.click("button", "Compare revisions").await;
        tab.fill(".inline-form input[required]", "8").await;
        tab.click("button", "Roll back…").await;
        tab.click("dialog button", "Roll back 2 keys").await;
        tab.wait_for_text("rollback --change 10").await;
        assert_eq!(it.ctl.ok(&["get", "--prefix", "app/"]), "app/a\ntheirs\n");
        tab.click("dialog button", "Close").await;

        let file = json!(std::fs::read_to_string(it.cluster.dir().join("app.json")).unwrap());
        let choose = format!(
            "{{ const data = new DataTransfer(); data.items.add(new File([{file}], 'app.json')); \
             const input = document.querySelector('input[type=file]'); input.files = data.files; \
             input.dispatchEvent(new Event('change')); }}"
        );
        tab.eval(&choose).await.unwrap();
        tab.click("dialog button", "Write 2 keys").await;
        tab.wait_for_text("Done: 2 keys").await;
        assert_eq!(it.keys().await, good);
        tab.click("dialog button", "Close").await;

        it.check("put app/a bad", 0, "");
        tab.eval("location.hash = '#/keys/app/a'").await.unwrap();
        tab.click("button", "History").await;
        tab.click(".change .revision", "2").await;
        tab.click("button", "Restore this version").await;
        tab.click("dialog button", "Restore").await;
        tab.wait_for_text("Restored as revision").await;
        assert_eq!(it.keys().await, good);
        if has_service {
            tab.open(&console.url).await;
            tab.wait_for(
                "fetch('../v3/console/overview', { method: 'POST', body: '{}', headers: { 'Content-Type': 'application/json' } })\
                 .then((response) => response.json()).then(({ health }) => health?.length === 1)",
            )
            .await;
        }
        assert_eq!(tab.errors, Vec::<String>::new());
    }
}

/// Fault: the list repeats the revisions before a recovery, or fails because the skipped ones count as compacted.
#[tokio::test(flavor = "multi_thread")]
async fn the_list_of_revisions_continues_before_a_recovery() {
    for is_compacted in [false, true] {
        let mut it = Fixture::new(Cluster::start(1).await);
        for key in ["old", "older", "before"] {
            it.check(&format!("put app/{key} 1"), 0, "OK");
        }
        if is_compacted {
            it.check("compaction 3", 0, "compacted");
        }
        let member = &mut it.cluster.members[0];
        member.stop().await;
        member.replace_flag("force-new-cluster", &["--force-new-cluster".to_owned()]);
        member.start();
        it.cluster.wait_ready().await;
        it.check("put app/after 1", 0, "OK");
        let list = it.check("rollback --all", 0, "app/after");
        assert_eq!(list.matches("app/before").count(), 1, "{list}");
    }
}

/// Fault: the history from before a restore is called compacted, although a rollback can still reach it.
#[tokio::test(flavor = "multi_thread")]
async fn the_way_to_the_history_before_a_restore_is_shown() {
    let old = Fixture::new(Cluster::start(1).await);
    for value in ["good", "bad"] {
        old.check(&format!("put app/a {value}"), 0, "OK");
    }
    old.check("snapshot save s.db", 0, "");
    let mut cluster = Setup::default().prepare(1);
    let member = &cluster.members[0];
    crate::restore::ok(&[
        "snapshot",
        "restore",
        old.cluster.dir().join("s.db").to_str().unwrap(),
        &format!("--name={}", member.name),
        &format!("--data-dir={}", member.data_dir().display()),
        &format!("--initial-cluster={}", cluster.initial_cluster()),
        &format!("--initial-advertise-peer-urls={}", member.peer_url()),
    ]);
    cluster.start_all();
    cluster.wait_ready().await;
    let it = Fixture::new(cluster);

    for (line, code) in [("rollback app/", 0), ("rollback --change=3", 1)] {
        let text = it.check(line, code, "rollback PREFIX --to-revision");
        assert!(!text.contains("compacted"), "{text}");
    }
    it.check("rollback --change=2..3", 1, "before a restore");
    for line in ["user add root:pw", "user add ada:pw --prefix=app/", "auth enable"] {
        it.check(line, 0, "");
    }
    it.check("rollback --change=3 --user=ada:pw", 1, "has been restored");
    it.check("auth disable --user=root:pw", 0, "");
    it.check("history --prefix app/", 0, "revision 2: created app/a");
    it.check("rollback app/ --to-revision=2 --yes", 0, "");
    assert_eq!(it.keys().await, [(b"app/a".to_vec(), b"good".to_vec())]);

    let status = it.check("get app/a -w json", 0, "");
    let status: Value = serde_json::from_str(&status).unwrap();
    it.check(&format!("compaction {}", status["header"]["revision"]), 0, "");
    it.check("rollback app/", 0, "has been compacted");
    it.check("rollback --change=3", 1, "have been compacted");
}

/// Faults: a deletion is too large for one response, or an undo that fills the store loses the values that it has not written.
#[tokio::test(flavor = "multi_thread")]
async fn a_large_deletion_is_read_whole_and_saved_if_its_undo_fails() {
    let it = Fixture::new(
        Setup::default()
            .flag("--quota-backend-bytes=8000000")
            .start(1)
            .await,
    );
    let mut client = it.cluster.client().await;
    for number in 0..50 {
        client
            .put(format!("app/{number}"), "v".repeat(100_000), None)
            .await
            .unwrap();
    }
    it.check("del --prefix app/", 0, "50");
    let failed = it.check(
        "rollback --change 52 --yes --max-recv-bytes=3000000",
        1,
        "space exceeded",
    );
    it.check("del --prefix app/", 0, "");
    let now = client
        .get("app/", None)
        .await
        .unwrap()
        .header()
        .unwrap()
        .revision();
    it.check(&format!("compaction {now} --physical"), 0, "");
    it.check("defrag", 0, "");
    it.check("alarm disarm", 0, "");
    let file = failed.split(' ').find(|word| word.ends_with(".json")).unwrap();
    it.check(&format!("import {file} --yes"), 0, "Changed 50");
}
