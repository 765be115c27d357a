//! The server's part in the images and the chart, and the decisions of the chart's hooks. `scripts/test-image` and
//! `scripts/test-chart` test them in real containers.

use e2e_tests::{binary, server_binary};
use std::fs;
use std::path::Path;
use std::process::Command;
use test_process::{Process, ReservedPort, reserve_port};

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

#[test]
fn a_renamed_member_says_where_its_data_is() {
    let container = Container::new();
    container.run("--name=before", "put key value");
    let (_, log) = container.run("--name=after", "get key");
    let is_warning = |line: &str| line.contains("starting empty") && line.contains("/before.etcd");
    assert!(log.lines().any(is_warning), "{log}");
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

/// Stands in for the network of the pod `kv-1`. Each variable is a string of pod numbers, and `CUT` has pairs of them.
const NETWORK: &str = r#"
number() { local pod=${1%%.*}; [[ $pod == kv-? ]] && echo "${pod#kv-}" || echo 1; }
resolves() { [[ $1 != kv-* || $VOTING$LEARNING == *$(number "$1")* ]]; }
report() { :; }
reports() { [[ ${!2:-} == *$(number "$1")* ]]; }
sleep() { SECONDS=$((SECONDS + 10)); ((++sleeps < 9)) || exit 1; }
list_members() { members=${VOTING//?/$', false\n'} && ((LEADER)); }
http_get() {
    local own=$(number "$1") peer
    [[ $DOWN != *$own* ]] || return
    printf '%s\n' 'HTTP/1.0 200 OK' "etcd_server_id{server_id=\"$own\"} 1" "etcd_server_has_leader $LEADER"
    [[ $LEARNING != *$own* ]] || echo 'etcd_server_is_learner 1'
    for peer in 0 1 2 3 4; do
        [[ $peer == "$own" || $CUT == *$own$peer* ]] || echo "etcd_network_active_peers{Local=\"$own\",Remote=\"$peer\"} 1"
    done
}
SET_NAME=kv POD_NAME=kv-1 PEER_DOMAIN=peers CLIENT_SCHEME=http REPLICAS=1
VOTING=012 LEARNING= DOWN= CUT= LEADER=1 sleeps=0
"#;

/// Returns whether a hook of the chart lets Kubernetes continue.
fn allows(hook: &str, state: &str) -> bool {
    let files = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../config/helm/quorate/files");
    let [common, hook] = ["common.sh", hook].map(|name| fs::read_to_string(files.join(name)).unwrap());
    let script = [&common, NETWORK, state, &hook].join("\n");
    let output = Command::new("bash").args(["-c", &script]).output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(log.lines().all(|line| line.starts_with('{')), "{log}");
    output.status.success()
}

#[test]
fn a_deleted_pod_waits_while_the_quorum_depends_on_it() {
    for state in [
        "DOWN=0",
        "CUT=02",
        "DOWN=0 LEARNING=3",
        "terminating=2",
        "VOTING=01234 DOWN=04",
    ] {
        assert!(!allows("pre-stop.sh", state), "{state}");
    }
    for state in [
        "",
        "LEARNING=34 DOWN=34",
        "VOTING=01234 DOWN=0",
        "VOTING=01",
        "terminating=0",
        "DOWN=0 terminating=2",
        "DOWN=02 LEADER=0",
        "DOWN=1",
    ] {
        assert!(allows("pre-stop.sh", state), "{state}");
    }
}

#[test]
fn a_rollback_needs_a_quorum_only_to_remove_members() {
    assert!(allows("scale-down.sh", "LEADER=0 REPLICAS=3"));
    assert!(allows("scale-down.sh", "LEADER=0 empty=12"));
    assert!(!allows("scale-down.sh", "LEADER=0 empty=1"));
    assert!(!allows("scale-down.sh", "LEADER=0; resolves() { false; }"));
}
