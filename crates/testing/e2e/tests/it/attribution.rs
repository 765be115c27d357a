//! Who holds a lock, who changed a key and who causes load, on three members with TLS and passwords.

use anyhow::{Result, ensure};
use base64::prelude::{BASE64_STANDARD, Engine};
use e2e::{Authority, Cluster, Identity, Setup, binary, eventually};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(90);
const LIBRARY: &str = "shop/1.0 <b>";

fn encoded(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// Reads a 64-bit number, which is a string in JSON and absent if it is 0.
fn number(value: &Value) -> i64 {
    value.as_str().map_or(0, |text| text.parse().unwrap())
}

/// Returns a field with bytes from each element of a list.
fn decoded(list: &Value, field: &str) -> Vec<String> {
    let decode = |item: &Value| BASE64_STANDARD.decode(item[field].as_str().unwrap()).unwrap();
    list.as_array()
        .into_iter()
        .flatten()
        .map(|item| String::from_utf8(decode(item)).unwrap())
        .collect()
}

fn output(command: &mut Command) -> Result<Vec<u8>> {
    let output = command.output()?;
    ensure!(output.status.success(), "{command:?}: {output:?}");
    Ok(output.stdout)
}

struct Fixture {
    cluster: Cluster,
    authority: Authority,
    identity: Identity,
}

impl Fixture {
    /// Starts a cluster in which ada and bob may use `app/`, and eve `other/`.
    async fn start() -> Fixture {
        let authority = Authority::new();
        let server = authority.issue("server", 2);
        let setup = Setup::default()
            .peer_tls(&authority)
            .secure(true, true)
            .flag("--bcrypt-cost=4")
            .flag(&format!("--cert-file={}", server.certificate))
            .flag(&format!("--key-file={}", server.key))
            .flag(&format!("--trusted-ca-file={}", authority.file()));
        let fixture = Fixture {
            cluster: setup.launch(3),
            identity: authority.issue("shop-7", 3),
            authority,
        };
        for member in 0..3 {
            eventually(TIMEOUT, async || {
                let revision = fixture.put(member, "", "ready", 0).await;
                ensure!(number(&fixture.author(member, "", "ready", revision).await["time_ms"]) > 0);
                Ok(())
            })
            .await;
        }
        for (user, prefix) in [
            ("root", "none/"),
            ("ada", "app/"),
            ("bob", "app/"),
            ("eve", "other/"),
        ] {
            fixture.ctl(0, "", &format!("user add {user}:secret"));
            fixture.ctl(0, "", &format!("role add {user}"));
            fixture.ctl(
                0,
                "",
                &format!("role grant-permission {user} --prefix readwrite {prefix}"),
            );
            fixture.ctl(0, "", &format!("user grant-role {user} {user}"));
        }
        fixture.ctl(0, "", "auth enable");
        fixture
    }

    fn ctl(&self, member: usize, user: &str, words: &str) {
        let mut command = Command::new(binary("QUORATECTL_BIN", "quoratectl"));
        command
            .args([
                "--dial-timeout=60s",
                "--command-timeout=60s",
                "--cacert",
                &self.authority.file(),
            ])
            .args(["--endpoints", &self.cluster.members[member].endpoint()])
            .args(self.identity.flags())
            .args((!user.is_empty()).then(|| format!("--user={user}:secret")));
        output(command.args(words.split(' '))).unwrap();
    }

    fn curl(&self, member: usize, user: &str, path: &str, body: &Value) -> Result<Command> {
        let mut command = Command::new("curl");
        command
            .args([
                "-sSN",
                "--fail-with-body",
                "--noproxy",
                "*",
                "--max-time",
                "60",
                "-A",
                LIBRARY,
            ])
            .args(["--cacert", &self.authority.file(), "-d", &body.to_string()])
            .args(["--cert", &self.identity.certificate, "--key", &self.identity.key])
            .arg(format!("{}/v3/{path}", self.cluster.members[member].endpoint()));
        if !user.is_empty() {
            let login = json!({"name": user, "password": "secret"});
            let login: Value = serde_json::from_slice(&output(&mut self.curl(
                member,
                "",
                "auth/authenticate",
                &login,
            )?)?)?;
            command.args([
                "-H",
                &format!("Authorization: {}", login["token"].as_str().unwrap()),
            ]);
        }
        Ok(command)
    }

    /// Repeats a call until its response is the wanted one. On a busy machine, any member can be missing for a moment.
    async fn until(
        &self,
        member: usize,
        user: &str,
        path: &str,
        body: Value,
        wants: impl Fn(&Value) -> bool,
    ) -> Value {
        eventually(TIMEOUT, async || {
            let response = serde_json::from_slice(&output(&mut self.curl(member, user, path, &body)?)?)?;
            ensure!(wants(&response), "{path} on member {member}: {response}");
            Ok(response)
        })
        .await
    }

    async fn call(&self, member: usize, user: &str, path: &str, body: Value) -> Value {
        self.until(member, user, path, body, |response| response["error"].is_null())
            .await
    }

    async fn put(&self, member: usize, user: &str, key: &str, lease: i64) -> i64 {
        let body = json!({"key": encoded(key), "lease": lease});
        number(&self.call(member, user, "kv/put", body).await["header"]["revision"])
    }

    async fn author(&self, member: usize, user: &str, key: &str, revision: i64) -> Value {
        let body = json!({"changes": [{"key": encoded(key), "revision": revision}]});
        let is_current = |response: &Value| number(&response["header"]["revision"]) >= revision;
        self.until(member, user, "console/authors", body, is_current)
            .await["authors"][0]
            .take()
    }

    /// Returns bob's claim, once its times are known and exactly `missing` members do not respond.
    async fn claim(&self, member: usize, missing: usize) -> Value {
        let is_complete = |response: &Value| {
            let key = &response["keys"][0];
            response["missing_members"].as_array().map_or(0, Vec::len) == missing
                && [
                    &key["created_ms"],
                    &key["held_since_ms"],
                    &key["lease"]["remaining_ms"],
                ]
                .iter()
                .all(|ms| number(ms) > 0)
        };
        let body = json!({"keys": [encoded("app/lock/2")]});
        self.until(member, "ada", "console/owners", body, is_complete)
            .await["keys"][0]
            .take()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_member_names_owners_authors_and_load_across_a_failover() {
    let mut fixture = Fixture::start().await;
    let mut leader = 0;
    for member in 0..3 {
        let status = fixture
            .call(member, "root", "maintenance/status", json!({}))
            .await;
        if status["leader"] == status["header"]["member_id"] {
            leader = member;
        }
    }
    let [second, third] = [1, 2].map(|offset| (leader + offset) % 3);
    for (user, lease) in [("ada", 1), ("bob", 2)] {
        fixture
            .call(leader, user, "lease/grant", json!({"ID": lease, "TTL": 3600}))
            .await;
        fixture
            .put(leader, user, &format!("app/lock/{lease}"), lease)
            .await;
    }
    let registered = fixture.put(second, "ada", "app/api/host", 1).await;
    let revoked =
        number(&fixture.call(third, "ada", "lease/revoke", json!({"ID": 1})).await["header"]["revision"]);
    for member in 0..3 {
        let owner = &fixture.claim(member, 0).await["lease"]["owner"];
        let names = ["user", "certificate", "address", "library"].map(|field| &owner[field]);
        assert_eq!(names, ["bob", "shop-7", "127.0.0.1", LIBRARY]);
        assert_eq!(
            fixture.author(member, "bob", "app/api/host", registered).await["user"],
            "ada"
        );
    }
    assert_eq!(
        fixture.author(third, "bob", "app/api/host", revoked).await["kind"],
        "LEASE_ENDED"
    );
    let leased = fixture.call(third, "bob", "console/leased-keys", json!({})).await;
    assert_eq!(leased["keys"][0]["lease"]["owner"]["user"], "bob");
    assert_eq!(decoded(&leased["events"], "key"), ["app/api/host"; 2]);
    assert_eq!(
        [&leased["events"][0]["kind"], &leased["events"][1]["user"]],
        ["LEASE_ENDED", "ada"]
    );
    check_load(&fixture, registered).await;
    check_privacy(&fixture, registered).await;

    // Only the leader has seen bob's connection, but his name is in the log.
    fixture.cluster.members[leader].kill();
    let now_ms = || std::time::UNIX_EPOCH.elapsed().unwrap().as_millis() as i64;
    let sent_at = now_ms();
    let missed = fixture.put(second, "bob", "app/setting", 0).await;
    let written_by = now_ms();
    assert_eq!(
        fixture.claim(third, 1).await["lease"]["owner"],
        json!({"user": "bob", "age_ms": "-1"})
    );
    fixture.ctl(second, "ada", "lease keep-alive --once 2");
    let owner = &fixture.claim(third, 1).await["lease"]["owner"];
    assert_eq!([&owner["user"], &owner["address"]], ["ada", "127.0.0.1"]);
    assert_eq!(owner["renewed"], true);

    // A restarted member gets the lock's times from the others, and at most bounds the time of what it catches up on.
    fixture.cluster.members[leader].start();
    assert_eq!(fixture.claim(leader, 0).await["lease"]["owner"]["user"], "ada");
    let author = fixture.author(leader, "ada", "app/setting", missed).await;
    assert_eq!(author["user"], "bob");
    let period = |author: &Value| {
        let [time, error] =
            ["time_ms", "error_ms"].map(|field| author[field].as_str().map(|ms| ms.parse::<i64>().unwrap()));
        Some(time? - error.unwrap_or(0)..=time? + error.unwrap_or(0))
    };
    assert!(
        period(&author).is_none_or(|period| *period.start() <= written_by && *period.end() >= sent_at),
        "{author}"
    );
    // What it replays has the time that it saved before the kill, if any.
    let author = fixture.author(leader, "ada", "app/api/host", registered).await;
    assert!(
        period(&author).is_none_or(|period| *period.start() < sent_at),
        "{author}"
    );
}

/// Sends a write, two kinds of reads and a watch to different members, and finds all of them in the rankings.
async fn check_load(fixture: &Fixture, revision: i64) {
    fixture.ctl(0, "eve", &format!("put other/big/key {}", "x".repeat(10_000)));
    fixture.ctl(1, "eve", "get other/big/key");
    fixture.ctl(2, "eve", "get --prefix other/big/");
    let watch = json!({"create_request": {"key": encoded("other/big/key"), "start_revision": revision}});
    let mut watch = fixture
        .curl(1, "eve", "watch", &watch)
        .unwrap()
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let has_event = BufReader::new(watch.stdout.take().unwrap())
        .lines()
        .any(|line| line.unwrap().contains("events"));
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert!(has_event);
    let is_complete = |response: &Value| response["missing_members"].is_null();
    let load = fixture
        .until(2, "root", "console/load", json!({"totals": true}), is_complete)
        .await;
    for (list, name) in [("users", "eve"), ("prefixes", "other/big/")] {
        let row = &load[list][decoded(&load[list], "name")
            .iter()
            .position(|found| found == name)
            .unwrap()];
        let values = |field: &str| (row[field].as_f64().unwrap() / 10_000.0).round();
        assert_eq!(
            [values("written_bytes"), values("read_bytes")],
            [1.0, 3.0],
            "{load}"
        );
        assert_eq!(row["watch_events"], 1.0);
        assert!(row["requests"].as_f64() >= Some(3.0));
    }
    assert!(
        decoded(&load["users"], "name").contains(&"shop-7".into()),
        "{load}"
    );
}

/// Checks that eve learns nothing about `app/`, where `revision` has changed a key.
async fn check_privacy(fixture: &Fixture, revision: i64) {
    for key in ["app/api/host", "other/big/key"] {
        assert_eq!(
            fixture.author(0, "eve", key, revision).await,
            json!({"revision": revision.to_string()})
        );
    }
    fixture
        .call(0, "eve", "lease/grant", json!({"ID": 3, "TTL": 3600}))
        .await;
    let request = json!({"leases": [2, 3], "keys": [encoded("app/lock/2")]});
    for (user, lease, keys) in [("eve", "3", 0), ("ada", "2", 1)] {
        let owners = fixture.call(0, user, "console/owners", request.clone()).await;
        assert_eq!(
            Vec::from_iter(
                owners["leases"]
                    .as_array()
                    .unwrap()
                    .iter()
                    .map(|lease| &lease["id"])
            ),
            [lease]
        );
        assert_eq!(decoded(&owners["keys"], "key").len(), keys);
    }
    let leased = fixture.call(0, "eve", "console/leased-keys", json!({})).await;
    assert!(leased["keys"].is_null() && leased["events"].is_null(), "{leased}");
    let load = fixture
        .call(0, "eve", "console/load", json!({"totals": true}))
        .await;
    assert_eq!(decoded(&load["users"], "name"), ["eve"]);
    assert_eq!(decoded(&load["prefixes"], "name"), ["other/big/"]);
}
