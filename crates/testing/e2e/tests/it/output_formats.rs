//! Every command of `quoratectl` and `quorateutl` prints the format that was asked for, or refuses it before it acts.

use anyhow::ensure;
use e2e::{Cluster, binary, eventually};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;
use std::io::{Read, Seek, Write};
use std::process::{Command, Output, Stdio};
use std::time::Duration;
use test_support::process::{ReservedPort, reserve_port_on_all_addresses};

const TIMEOUT: Duration = Duration::from_secs(120);
/// Exit status for a format that a command does not have.
const REFUSED: Option<i32> = Some(4);

// Words in capitals stand for values of the test.

const WITH_ONE_MEMBER: &[&str] = &[
    "ctl version",
    "ctl put a/1 one",
    "ctl put a/2 two",
    "ctl get a/1",
    "ctl del a/2",
    "ctl txn --interactive",
    "ctl tree",
    "ctl du",
    "ctl search one",
    "ctl history a/1 --users",
    "ctl diff 2 0",
    "ctl export a/",
    "ctl export a/ -o export.yaml",
    "ctl import export.yaml --prefix=b/",
    "ctl rollback b/",
    "ctl rollback b/ --to-revision=1 --yes",
    "ctl compaction 2",
    "ctl lease grant 600",
    "ctl lease timetolive LEASE",
    "ctl lease keep-alive --once LEASE",
    "ctl lease list",
    "ctl lease owners",
    "ctl lease revoke LEASE",
    "ctl locks",
    "ctl services",
    "ctl top",
    "ctl events",
    "ctl endpoint health",
    "ctl endpoint status",
    "ctl endpoint hashkv",
    "ctl alarm list",
    "ctl alarm disarm",
    "ctl defrag",
    "ctl snapshot save saved.db",
    "ctl snapshot status saved.db",
    "ctl migrate check",
    "ctl migrate status",
    "ctl move-leader m0",
    "ctl site switch m0 --dry-run",
    "ctl site switch m0",
    "ctl role add reader",
    "ctl role grant-permission reader read a",
    "ctl role get reader",
    "ctl role list",
    "ctl user add ada",
    "ctl user passwd ada",
    "ctl user grant-role ada reader",
    "ctl user get ada",
    "ctl user get ada --detail",
    "ctl user list",
    "ctl user revoke-role ada reader",
    "ctl user delete ada",
    "ctl role revoke-permission reader a",
    "ctl role delete reader",
    "ctl user add root:secret",
    "ctl auth enable",
    "ctl auth status --user=root",
    "ctl auth disable --user=root",
    "ctl member add unstarted --learner --peer-urls=NOWHERE",
    "ctl member list",
];

/// With a learner that never starts.
const WITH_LEARNER: &[&str] = &[
    "ctl member update LEARNER --peer-urls=NOWHERE",
    "ctl member remove LEARNER",
];

/// These run until they are interrupted.
const STREAMS: &[&str] = &[
    "ctl watch a/1 --rev=2",
    "ctl elect election candidate",
    "ctl lock lock",
    "ctl console",
    "ctl make-mirror ENDPOINT --prefix=a/ --dest-prefix=mirror/",
];

/// These are interrupted as soon as they write, and may then report a failed check.
const LOADS: &[&str] = &[
    "ctl check perf --prefix=load/",
    "ctl check datascale --prefix=load/",
];

const WITH_BACKUP: &[&str] = &[
    "utl version",
    "utl backup list --from=backup",
    "utl backup verify --from=backup",
    "utl backup verify --from=backup --quick",
    "utl backup snapshot --from=backup",
    "utl backup prune --from=backup --retention=48h",
    "utl backup restore-prefix a/ --from=backup --latest --endpoints=ENDPOINT",
    "utl backup choose --from=backup --timeline=TIMELINE",
    "utl backup init --destination=backup",
    "utl restore --from=backup --latest --output=latest.db",
    "utl restore --from=backup --latest --data-dir=latest",
    "utl snapshot status saved.db",
    "utl snapshot restore saved.db --data-dir=restored",
    "utl hashkv saved.db",
];

const WITH_REPLICA: &[&str] = &[
    "ctl member list",
    "ctl site promote --dry-run --force --endpoints=REPLICA",
    "ctl downgrade validate 3.6",
    "ctl member promote m1",
    "ctl downgrade enable 3.6",
    "ctl downgrade cancel",
];

const WHEN_STOPPED: &[&str] = &[
    "utl defrag --data-dir=DATA",
    "utl migrate --data-dir=DATA --target-version=3.7",
    "utl convert --data-dir=DATA --storage-backend=fjall",
    "utl revert --data-dir=latest",
    "utl passwd --data-dir=DATA",
    "utl split-brain show --data-dir=DATA",
    "utl member export exported.db --config-file=member.yaml",
    "utl member force --config-file=member.yaml",
    "utl member set-aside --config-file=member.yaml",
    "utl member restore saved.db --config-file=member.yaml",
];

const WITH_RIVALS: &[&str] = &[
    "utl split-brain show --data-dir=DATA",
    "utl split-brain keep --data-dir=DATA",
];

/// The output is that of the job.
const JOBS: &[&str] = &["ctl lock lock true", "ctl register key value true"];

const APPLY: &str = "utl setup apply --dry-run";

const TEXTS: &[&str] = &[
    "ctl completion bash",
    "ctl options",
    "ctl export a/ --format=yaml",
    "ctl ui",
    "utl completion bash",
    "utl setup cluster a=a.example",
    "utl setup installer a",
    "utl setup client shop",
    "utl setup renew",
];

fn program(name: &str) -> Command {
    let name = format!("quorate{name}");
    Command::new(binary(&format!("{}_BIN", name.to_uppercase()), &name))
}

/// Fault: a new command is not tested here.
#[test]
fn every_command_is_listed() {
    let dir = tempfile::tempdir().unwrap();
    // Hidden commands have a manual page too.
    for name in ["ctl", "utl"] {
        assert!(
            program(name)
                .arg("man")
                .arg(dir.path())
                .status()
                .unwrap()
                .success()
        );
    }
    let page = |entry: std::io::Result<fs::DirEntry>| {
        format!("{}-", entry.unwrap().path().file_stem().unwrap().display())
    };
    let pages = Vec::from_iter(fs::read_dir(dir.path()).unwrap().map(page));
    assert!(
        pages.contains(&"quoratectl-check-datascale-".to_owned()),
        "{pages:?}"
    );
    let lists = [
        WITH_ONE_MEMBER,
        WITH_LEARNER,
        STREAMS,
        LOADS,
        WITH_BACKUP,
        WITH_REPLICA,
        WHEN_STOPPED,
        WITH_RIVALS,
        JOBS,
        TEXTS,
        &[APPLY],
    ];
    let lines = Vec::from_iter(
        lists
            .concat()
            .iter()
            .map(|line| format!("quorate{}-", line.replace(' ', "-"))),
    );
    let missing = Vec::from_iter(
        pages
            .iter()
            .filter(|page| !lines.iter().any(|line| line.starts_with(*page))),
    );
    assert!(missing.is_empty(), "{missing:?}");
}

/// Fault: a script or a screen is printed for JSON, or a variable in a profile breaks the shell's completion.
#[test]
fn texts_refuse_the_flag_and_ignore_the_variable() {
    let dir = tempfile::tempdir().unwrap();
    for line in TEXTS {
        let (name, args) = line.split_once(' ').unwrap();
        let mut command = program(name);
        let output = command
            .current_dir(&dir)
            .args(args.split(' '))
            .arg("-w=json")
            .output()
            .unwrap();
        assert!(
            output.status.code() == REFUSED && output.stdout.is_empty(),
            "{line}: {output:?}"
        );
    }
    assert_eq!(fs::read_dir(&dir).unwrap().count(), 0);
    let script = |format| {
        let mut command = program("ctl");
        command
            .args(["completion", "bash"])
            .env("ETCDCTL_WRITE_OUT", format)
            .output()
            .unwrap()
    };
    assert!(script("json").status.success());
    assert_eq!(script("json"), script(""));
}

/// Fault: a script gets no report when a machine cannot be reached.
#[prerequisites::needs(namespaces)]
#[test]
fn setup_apply_prints_json_or_refuses() {
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &str| {
        let mut command = Command::new("unshare");
        command.arg("--net").arg(program("utl").get_program());
        command.current_dir(&dir).args(args.split(' ').skip(1));
        command.output().unwrap()
    };
    assert!(run("utl setup cluster a=10.0.0.1").status.success());
    let output = run(&format!("{APPLY} -w=json"));
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(report["members"][0]["reachable"], false, "{output:?}");
    let output = run(&format!("{APPLY} -w=protobuf"));
    assert!(
        output.status.code() == REFUSED && output.stdout.is_empty(),
        "{output:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_prints_json() {
    run_all("json").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_prints_a_table_or_refuses() {
    run_all("table").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_prints_fields_or_refuses() {
    run_all("fields").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_prints_protobuf_or_refuses() {
    run_all("protobuf").await;
}

async fn run_all(format: &'static str) {
    let dir = tempfile::tempdir().unwrap();
    let backup = dir.path().join("backup");
    fs::create_dir(&backup).unwrap();
    let mut cluster = crate::backup::setup(&backup)
        .flag("--bcrypt-cost=4")
        .start(1)
        .await;
    let (mut client, data_dir) = (cluster.client().await, cluster.members[0].data_dir());
    let nowhere = reserve_port_on_all_addresses();
    let mut tools = Tools {
        format,
        dir,
        values: Vec::new(),
        nowhere,
    };
    tools.set("NOWHERE", format!("http://127.0.0.1:{}", tools.nowhere.port()));
    tools.set("ENDPOINT", cluster.members[0].endpoint());
    tools.set("DATA", data_dir.display());
    tools.set(
        "LEASE",
        format!("{:x}", client.lease_grant(600, None).await.unwrap().id()),
    );
    tools.check_all(WITH_ONE_MEMBER);

    let members = client.member_list().await.unwrap();
    let learner = members.members().iter().find(|member| member.is_learner());
    tools.set("LEARNER", format!("{:x}", learner.unwrap().id()));
    tools.check_all(WITH_LEARNER);
    for line in JOBS {
        let output = tools.command(line, format).output().unwrap();
        assert!(
            output.status.success() && output.stdout.is_empty(),
            "{line}: {output:?}"
        );
    }
    for line in STREAMS {
        // The first line of a mirror takes half a minute.
        if format == "json" || !line.contains("make-mirror") {
            tools.interrupt(line, async |printed| printed).await;
        }
    }
    for line in LOADS {
        tools.interrupt(line, async |_| has_load(&cluster).await).await;
        // Writes that were on their way can outlast the command's cleanup.
        tools.ok("ctl del --prefix load/", "simple");
    }

    let revision = client
        .put("a/3", "three", None)
        .await
        .unwrap()
        .header()
        .unwrap()
        .revision();
    crate::backup::wait_uploaded(&backup, revision).await;
    let timelines: Value =
        serde_json::from_slice(&tools.ok("utl backup list --from=backup", "json")).unwrap();
    tools.set("TIMELINE", timelines[0]["timeline"].as_str().unwrap());
    tools.check_all(WITH_BACKUP);

    let replica = cluster.start_replica().await;
    tools.set("REPLICA", cluster.members[replica].endpoint());
    tools.check_all(WITH_REPLICA);

    for member in &mut cluster.members {
        member.stop().await;
    }
    let settings = format!("name: m0\ndata-dir: {}\n", data_dir.display());
    fs::write(tools.dir.path().join("member.yaml"), settings).unwrap();
    tools.check_all(WHEN_STOPPED);
    let side =
        r#"{"members":["m0=a"],"voters":1,"origin":"founded","has_leader":true,"follows_choice":true}"#;
    let rivals = format!(r#"{{"at_ms":1,"sides":[{side},{side}],"has_yielded":false}}"#);
    let checksum = crc32c::crc32c(rivals.as_bytes());
    fs::write(
        data_dir.join("member/rivals"),
        format!("{rivals}\n{checksum:08x}\n"),
    )
    .unwrap();
    tools.check_all(WITH_RIVALS);
}

async fn has_load(cluster: &Cluster) -> bool {
    let options = etcd_client::GetOptions::new().with_prefix().with_count_only();
    cluster
        .client()
        .await
        .get("load/", Some(options))
        .await
        .unwrap()
        .count()
        > 0
}

struct Tools {
    format: &'static str,
    dir: tempfile::TempDir,
    values: Vec<(&'static str, String)>,
    /// A port on which nothing listens.
    nowhere: ReservedPort,
}

impl Tools {
    fn set(&mut self, name: &'static str, value: impl ToString) {
        self.values.push((name, value.to_string()));
    }

    fn command(&self, line: &str, format: &str) -> Command {
        let (name, args) = line.split_once(' ').unwrap();
        let mut command = program(name);
        match name {
            "ctl" => command
                .env("ETCDCTL_WRITE_OUT", format)
                .arg(self.fill("--endpoints=ENDPOINT")),
            _ => command.args(["-w", format]),
        };
        // Enough for every prompt.
        let mut input = tempfile::tempfile().unwrap();
        input
            .write_all(if line.contains("txn") {
                b"\n\n\n"
            } else {
                b"secret\nsecret\n"
            })
            .unwrap();
        input.rewind().unwrap();
        command
            .args(args.split(' ').map(|arg| self.fill(arg)))
            .current_dir(&self.dir)
            .stdin(input);
        command
    }

    fn fill(&self, arg: &str) -> String {
        let value = self
            .values
            .iter()
            .find_map(|(name, value)| Some((arg.strip_suffix(name)?, value)));
        value.map_or_else(|| arg.to_owned(), |(flag, value)| format!("{flag}{value}"))
    }

    fn ok(&self, line: &str, format: &str) -> Vec<u8> {
        let output = self.command(line, format).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        output.stdout
    }

    fn check_all(&self, lines: &[&str]) {
        for line in lines {
            let output = self.command(line, self.format).output().unwrap();
            if self.is_refused(line, &output) {
                // Later commands need its effect.
                self.ok(line, "simple");
                continue;
            }
            assert!(output.status.success(), "{line}: {output:?}");
            self.check_format(line, &output.stdout);
            if self.format == "json" {
                serde_json::from_slice::<Value>(&output.stdout)
                    .unwrap_or_else(|error| panic!("{line}: {error}"));
            }
        }
    }

    /// Returns whether the format was refused. That must not depend on a cluster, which may have been changed by then.
    fn is_refused(&self, line: &str, output: &Output) -> bool {
        if output.status.code() != REFUSED {
            return false;
        }
        assert!(
            self.format != "json" && output.stdout.is_empty(),
            "{line}: {output:?}"
        );
        if line.starts_with("ctl") {
            let alone = self
                .command(&format!("{line} --endpoints=NOWHERE"), self.format)
                .output()
                .unwrap();
            assert_eq!(alone.status.code(), REFUSED, "{line}: {alone:?}");
        }
        true
    }

    fn check_format(&self, line: &str, printed: &[u8]) {
        let text = String::from_utf8_lossy(printed);
        let is_right = match self.format {
            "json" => serde_json::Deserializer::from_str(&text)
                .into_iter::<Value>()
                .all(|value| value.is_ok()),
            "table" => text.lines().all(|row| row.starts_with(['┌', '│', '├', '└'])),
            "fields" => text
                .lines()
                .all(|row| row.is_empty() || row.starts_with('"') && row.contains("\" :")),
            // The tag of the first or second field. A response without a header can be empty.
            _ => matches!(printed.first(), None | Some(0x08 | 0x0a | 0x12)),
        };
        assert!(
            is_right && (self.format == "protobuf" || !text.is_empty()),
            "{line}: {text}"
        );
    }

    /// Sends SIGINT as soon as `is_ready`, which is told whether the command has printed something.
    async fn interrupt(&self, line: &str, is_ready: impl AsyncFn(bool) -> bool) {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let mut command = self.command(line, self.format);
        let child = command
            .stdout(file.reopen().unwrap())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let (pid, child) = (Pid::from_child(&child), std::cell::RefCell::new(child));
        let has_ended = eventually(TIMEOUT, async || {
            let has_ended = child.borrow_mut().try_wait()?.is_some();
            ensure!(
                has_ended || is_ready(file.as_file().metadata()?.len() > 0).await,
                "{line} is not ready"
            );
            Ok(has_ended)
        });
        if !has_ended.await {
            kill_process(pid, Signal::INT).unwrap();
        }
        let mut output = child.into_inner().wait_with_output().unwrap();
        file.read_to_end(&mut output.stdout).unwrap();
        if !self.is_refused(line, &output) {
            assert!(!output.stdout.is_empty(), "{line}: {output:?}");
            self.check_format(line, &output.stdout);
        }
    }
}
