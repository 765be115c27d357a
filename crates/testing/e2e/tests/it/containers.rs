//! The server's part in the images and the chart. `scripts/checks/image` and `scripts/checks/chart` test it in real containers.

use e2e::{binary, server_binary};
use std::process::Command;
use test_support::process::{Process, ReservedPort, reserve_port};

/// A working directory, with the variables of `docker-compose.yml` and its image.
struct Container {
    dir: tempfile::TempDir,
    port: ReservedPort,
}

impl Container {
    fn new() -> Container {
        Container {
            dir: tempfile::tempdir().unwrap(),
            port: reserve_port(),
        }
    }

    fn start(&self, flag: &str) -> Process {
        let url = format!("http://{}", self.port.address());
        let mut command = Command::new(server_binary().canonicalize().unwrap());
        command
            .current_dir(&self.dir)
            .env_clear()
            .env("PATH", self.dir.path())
            .envs([("QUORATE_FIND_DATA", "true"), ("QUORATE_CONVERT_STORE", "true")])
            .args(["--listen-client-urls", &url, "--advertise-client-urls", &url])
            .args(["--listen-peer-urls=http://127.0.0.1:0", flag]);
        Process::start(&mut command, self.dir.path().join("log")).unwrap()
    }

    /// Starts the member, runs a command, and kills the member. Returns the output and the log.
    fn run(&self, flag: &str, line: &str) -> (String, String) {
        let mut member = self.start(flag);
        let mut ctl = Command::new(binary("QUORATECTL_BIN", "quoratectl"));
        ctl.env("ETCDCTL_ENDPOINTS", self.port.address().to_string())
            .args(line.split(' '));
        let output = member.wait_for(|| ctl.output().ok().filter(|output| output.status.success()));
        let output = output.unwrap_or_else(|| panic!("{}", member.log()));
        (String::from_utf8(output.stdout).unwrap(), member.log())
    }
}

#[test]
fn a_start_converts_the_store_or_stops() {
    let container = Container::new();
    container.run("--storage-backend=rocksdb", "put key value");
    let mut without_tool = container.start("--storage-backend=fjall");
    without_tool.wait_for(|| None::<()>);
    let log = without_tool.log();
    assert!(log.contains("set the storage backend back to rocksdb"), "{log}");

    let tool = binary("QUORATEUTL_BIN", "quorateutl").canonicalize().unwrap();
    std::os::unix::fs::symlink(tool, container.dir.path().join("quorateutl")).unwrap();
    for flag in ["--storage-backend=fjall", "--storage-backend=rocksdb"] {
        assert_eq!(container.run(flag, "get key").0, "key\nvalue\n");
    }
}

/// Fault: a renamed member serves an empty store, or the check says that it can start.
#[test]
fn a_renamed_member_starts_only_with_a_named_directory() {
    let container = Container::new();
    container.run("--name=before", "put key value");
    let mut renamed = container.start("--name=after");
    renamed.wait_for(|| None::<()>);
    let mut check = Command::new(server_binary().canonicalize().unwrap());
    check.current_dir(&container.dir).env("QUORATE_FIND_DATA", "true");
    let check = check.args(["check", "--name=after"]).output().unwrap();
    assert!(!check.status.success());
    for text in [renamed.log(), String::from_utf8(check.stdout).unwrap()] {
        assert!(
            text.contains("would start empty") && text.contains("/before.etcd"),
            "{text}"
        );
    }
    assert!(!container.dir.path().join("after.etcd").exists());
    assert_eq!(
        container.run("--data-dir=before.etcd", "get key").0,
        "key\nvalue\n"
    );
    assert_eq!(container.run("--data-dir=after.etcd", "get key").0, "");
}

/// Fault: a script takes part of a setting for a command.
#[test]
fn settings_reach_a_script_unchanged() {
    let name = "a 'b' \"$(echo c)\" \\ `echo d`";
    let script = r#"eval "$("$0" container settings --name "$1")"; printf %s "$setting_data_dir""#;
    let output = Command::new("sh")
        .args(["-c", script])
        .arg(server_binary())
        .arg(name)
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), format!("{name}.etcd"));
}

/// Fault: `--cluster` fails in a Compose cluster, whose members advertise one URL to their network and one to the host.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_is_reached_at_the_url_that_works_from_here() {
    let mut cluster = e2e::Setup::default().prepare(3);
    for (number, member) in cluster.members.iter_mut().enumerate() {
        let urls = format!("http://node{number}.invalid:2379,{}", member.endpoint());
        member.replace_flag(
            "advertise-client-urls",
            &[format!("--advertise-client-urls={urls}")],
        );
    }
    cluster.start_all();
    cluster.wait_ready().await;
    let endpoint = cluster.members[0].endpoint();
    let ctl = |line: &str| {
        let mut ctl = Command::new(binary("QUORATECTL_BIN", "quoratectl"));
        let output = ctl.env("ETCDCTL_ENDPOINTS", &endpoint).args(line.split(' '));
        output.output().unwrap()
    };
    for line in ["endpoint status --cluster", "defrag --cluster"] {
        let output = ctl(line);
        let lines = String::from_utf8_lossy(&output.stdout).lines().count();
        assert!(output.status.success() && lines == 3, "{line}: {output:?}");
    }
    cluster.members[2].kill();
    assert!(!ctl("endpoint status --cluster").status.success());
}
