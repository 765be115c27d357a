//! The scripts of the image `etcd-bitnami`, with the variables that Bitnami's chart sets. Each pod has a loopback address.

use e2e::{Authority, Identity, binary, server_binary};
use rustix::process::Signal;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use test_support::process::{Process, ReservedPort, reserve_port_on_all_addresses};

const PASSWORD: &str = "two words:$x";

/// An installation of the chart.
struct Release {
    dir: tempfile::TempDir,
    client_port: ReservedPort,
    peer_port: ReservedPort,
    size: usize,
}

struct Container(Process);

impl Container {
    /// Waits for the end, and returns the log.
    fn ended(&mut self) -> String {
        self.0.wait_for(|| None::<()>);
        self.0.log()
    }

    fn wait_until(&mut self, mut condition: impl FnMut() -> bool) {
        let result = self.0.wait_for(|| condition().then_some(()));
        assert!(result.is_some(), "{}", self.0.log());
    }
}

impl Drop for Container {
    /// SIGKILL would leave the script's server behind.
    fn drop(&mut self) {
        if self.0.exit_status().is_none() && self.0.signal(Signal::TERM).is_ok() {
            self.ended();
        }
    }
}

fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../config/image/bitnami/etcd")
}

fn url(pod: usize, port: &ReservedPort) -> String {
    format!("http://127.0.0.{}:{}", pod + 1, port.port())
}

fn succeed(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .collect();
    paths.sort();
    paths
}

impl Release {
    fn new(size: usize) -> Release {
        assert!(
            !Path::new("/bitnami/etcd").exists(),
            "the scripts would use this machine's data"
        );
        let release = Release {
            dir: tempfile::tempdir().unwrap(),
            client_port: reserve_port_on_all_addresses(),
            peer_port: reserve_port_on_all_addresses(),
            size,
        };
        let link = |name, program: PathBuf| {
            std::os::unix::fs::symlink(program.canonicalize().unwrap(), release.path(name)).unwrap()
        };
        link("etcd", server_binary());
        link("quoratectl", binary("QUORATECTL_BIN", "quoratectl"));
        link("quorateutl", binary("QUORATEUTL_BIN", "quorateutl"));
        // As Notepad saves it.
        fs::write(release.path("password"), format!("\u{feff}{PASSWORD}\r\n")).unwrap();
        release
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn delete(&self, name: &str) {
        fs::remove_dir_all(self.path(name)).unwrap();
    }

    fn members(&self, port: &ReservedPort) -> String {
        let members = (0..self.size).map(|pod| format!("kv-{pod}={}", url(pod, port)));
        members.collect::<Vec<_>>().join(",")
    }

    fn script(&self, pod: usize, name: &str) -> Command {
        let scripts = scripts();
        let data_dir = self.path(&format!("volume-{pod}/data"));
        let pod_dir = self.path(&format!("pod-{pod}"));
        fs::create_dir_all(&data_dir).unwrap();
        fs::create_dir_all(&pod_dir).unwrap();
        let mut command = Command::new(scripts.join("entrypoint.sh"));
        command
            .arg(scripts.join(name))
            .env_clear()
            .env("PATH", format!("{}:/usr/bin:/bin", self.dir.path().display()))
            .env("QUORATE_POD_DIR", pod_dir)
            .env("ETCD_DATA_DIR", data_dir)
            .env("ETCD_ON_K8S", "yes")
            .env("ETCD_DISASTER_RECOVERY", "no")
            .env("ETCD_NAME", format!("kv-{pod}"))
            .env("ETCD_ROOT_PASSWORD_FILE", self.path("password"))
            .env("ETCD_BCRYPT_COST", "4")
            .env("ETCD_LISTEN_CLIENT_URLS", url(pod, &self.client_port))
            .env("ETCD_ADVERTISE_CLIENT_URLS", url(pod, &self.client_port))
            .env("ETCD_LISTEN_PEER_URLS", url(pod, &self.peer_port))
            .env("ETCD_INITIAL_ADVERTISE_PEER_URLS", url(pod, &self.peer_port))
            .env("ETCD_INITIAL_CLUSTER", self.members(&self.peer_port))
            // Users set this for their own commands.
            .env("ETCDCTL_ENDPOINTS", url(pod, &self.client_port));
        command
    }

    fn start(&self, pod: usize, variables: &[(&str, &str)]) -> Container {
        let mut command = self.script(pod, "run.sh");
        command.envs(variables.iter().copied());
        Container(Process::start(&mut command, self.path(&format!("log-{pod}"))).unwrap())
    }

    fn ctl(&self, pod: usize, user: &str, line: &str) -> Output {
        let mut command = Command::new(self.path("quoratectl"));
        command
            .env("ETCDCTL_ENDPOINTS", url(pod, &self.client_port))
            .env("ETCDCTL_USER", user);
        command.args(line.split(' ')).output().unwrap()
    }

    /// Repeats a command as root until it succeeds, and returns its output.
    fn ask(&self, pod: usize, container: &mut Container, line: &str) -> String {
        let attempt = || {
            Some(self.ctl(pod, &format!("root:{PASSWORD}"), line)).filter(|output| output.status.success())
        };
        let output = container.0.wait_for(attempt);
        String::from_utf8(output.unwrap_or_else(|| panic!("{}", container.0.log())).stdout).unwrap()
    }

    /// Checks that the pod has the data, and that the cluster consists of `size` voters.
    fn assert_complete(&self, pod: usize, container: &mut Container) {
        assert_eq!(self.ask(pod, container, "get key"), "key\nvalue\n");
        let members = self.ask(pod, container, "member list");
        assert_eq!(members.lines().count(), self.size, "{members}");
        assert!(members.lines().all(|line| line.ends_with("false")), "{members}");
    }
}

/// Fault: the store is open although a password is set, and nothing says so.
#[test]
fn a_password_survives_an_empty_file_and_a_direct_command_warns() {
    let release = Release::new(1);
    fs::write(release.path("password"), "\n").unwrap();
    let mut command = release.script(0, "/bin/sh");
    command.args(["-c", "etcd --version >&2; printenv ETCD_ROOT_PASSWORD"]);
    let output = command.env("ETCD_ROOT_PASSWORD", "secret").output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.stdout, b"secret\n", "{log}");
    assert!(
        log.contains("is empty") && log.contains("the command etcd ignores"),
        "{log}"
    );
}

/// Fault: a Compose file calls a script of Bitnami's image that is missing here.
#[test]
fn every_script_that_a_container_can_call_exists() {
    use std::os::unix::fs::PermissionsExt;
    for name in [
        "entrypoint",
        "healthcheck",
        "prestop",
        "preupgrade",
        "run",
        "setup",
        "snapshot",
    ] {
        let script = fs::metadata(scripts().join(format!("{name}.sh")));
        assert!(
            script.is_ok_and(|script| script.permissions().mode() & 0o111 != 0),
            "{name}"
        );
    }
}

/// Fault: a container that calls `setup.sh` before its own command exits, or serves without the password.
#[test]
fn the_setup_script_prepares_the_member_for_any_command() {
    let release = Release::new(1);
    for server in ["etcd".into(), scripts().join("run.sh")] {
        // The next command may run as another user.
        assert!(!release.path("pod-0/quorate-served").exists());
        let mut command = release.script(0, "/bin/bash");
        command
            .args(["-ec", r#""$0"; exec "$1""#])
            .arg(scripts().join("setup.sh"))
            .arg(server);
        let mut container = Container(Process::start(&mut command, release.path("log")).unwrap());
        release.ask(0, &mut container, "put key value");
        let anonymous = release.ctl(0, "", "get key");
        assert!(
            String::from_utf8_lossy(&anonymous.stderr).contains("user name is empty"),
            "{anonymous:?}"
        );
    }
}

/// Fault: a setting that the user relies on is ignored.
#[test]
fn a_start_stops_at_variables_that_it_cannot_carry_out() {
    let release = Release::new(1);
    for (variable, value, reason) in [
        (
            "ETCD_DISASTER_RECOVERY",
            "Yes",
            "ETCD_DISASTER_RECOVERY is not supported",
        ),
        ("ETCD_CFG_CERT_FILE", "a", "set ETCD_CERT_FILE instead"),
        ("ETCD_ROOT_PASSWORD_FILE", "", "ALLOW_NONE_AUTHENTICATION=yes"),
        ("ETCD_ROOT_PASSWORD_FILE", "/missing", "cannot read /missing"),
        ("ETCD_START_FROM_SNAPSHOT", "yes", "is not a file"),
        ("ETCD_SNAPSHOT_COUNT", "many", "ETCD_SNAPSHOT_COUNT"),
    ] {
        let mut container = release.start(0, &[(variable, value)]);
        let log = container.ended();
        assert!(log.contains(reason) && !log.contains("removed"), "{log}");
        assert!(!container.0.exit_status().unwrap().success());
        assert!(entries(&release.path("volume-0/data")).is_empty());
    }
}

/// Fault: without a CA variable, the scripts log in to whoever answers.
#[test]
fn only_a_server_with_the_own_certificate_gets_the_password() {
    let release = Release::new(1);
    let (own, foreign) = (Authority::new(), Authority::new());
    let [own, foreign] = [own.issue("member", 1), foreign.issue("member", 1)];
    let secure = url(0, &release.client_port).replace("http:", "https:");
    let plain = url(1, &release.client_port);
    let both = format!("{secure},{plain}");
    let mut container = release.start(
        0,
        &[
            ("ETCD_LISTEN_CLIENT_URLS", &both),
            ("ETCD_CERT_FILE", &own.certificate),
            ("ETCD_KEY_FILE", &own.key),
        ],
    );
    let is_healthy = |url: &str, identity: &Identity| {
        let mut command = release.script(0, "healthcheck.sh");
        command
            .env("ETCD_ADVERTISE_CLIENT_URLS", url)
            .env("ETCD_CERT_FILE", &identity.certificate)
            .env("ETCD_KEY_FILE", &identity.key);
        command.output().unwrap().status.success()
    };
    container.wait_until(|| is_healthy(&secure, &own));
    assert!(is_healthy(&plain, &own));
    assert!(!is_healthy(&secure, &foreign));
}

/// Fault: the client port in a configuration file opens before the password is set.
#[test]
fn every_form_of_a_configuration_file_gets_the_password() {
    for (start, separator, end) in [
        ("{", ", ", "}"),
        ("  ", "\n  ", ""),
        ("\u{feff}---\r\n", "\r\n", "\r\n...\r\n"),
    ] {
        let release = Release::new(1);
        let (file, peer) = (release.path("etcd.yaml"), url(0, &release.peer_port));
        let settings = [
            ("data-dir", release.path("volume-0/data").display().to_string()),
            ("listen-client-urls", url(0, &release.client_port)),
            ("initial-cluster", format!("default={peer}")),
            ("listen-peer-urls", peer.clone()),
            ("initial-advertise-peer-urls", peer),
        ]
        .map(|(name, value)| format!("{name:?}: {value:?}"));
        fs::write(&file, [start, &settings.join(separator), end].concat()).unwrap();
        let mut container = release.start(0, &[("ETCD_CONFIG_FILE", file.to_str().unwrap())]);
        container.wait_until(|| {
            let output = release.ctl(0, "", "get key");
            assert!(!output.status.success(), "{start:?}");
            String::from_utf8_lossy(&output.stderr).contains("user name is empty")
        });
        release.ask(0, &mut container, "put key value");
    }
}

/// Fault: clients get in before the password is set, or a restart puts the snapshot in place of newer data.
#[test]
fn a_member_has_its_password_at_once_and_restores_only_without_data() {
    let release = Release::new(1);
    let mut container = release.start(0, &[]);
    container.wait_until(|| {
        let output = release.ctl(0, "", "get key");
        assert!(!output.status.success());
        String::from_utf8_lossy(&output.stderr).contains("user name is empty")
    });
    release.ask(0, &mut container, "put key value");
    let is_healthy = || {
        release
            .script(0, "healthcheck.sh")
            .output()
            .unwrap()
            .status
            .success()
    };
    container.wait_until(is_healthy);
    assert!(!container.0.log().contains(PASSWORD));

    let dir = release.path("snapshots");
    fs::create_dir(&dir).unwrap();
    let earlier = ["db-2020-01-01_00-00", "db-2020-01-02_00-00", "db-mine"].map(|name| dir.join(name));
    earlier.iter().for_each(|file| fs::write(file, "").unwrap());
    succeed(release.script(0, "snapshot.sh").env("ETCD_SNAPSHOTS_DIR", &dir));
    assert_eq!(earlier.map(|file| file.exists()), [false, true, true]);
    let saved = &entries(&dir)[1];
    release.ask(0, &mut container, "put key newer");
    drop(container);
    assert!(!is_healthy());

    let restore = [
        ("ETCD_START_FROM_SNAPSHOT", "yes"),
        ("ETCD_INIT_SNAPSHOTS_DIR", dir.to_str().unwrap()),
        (
            "ETCD_INIT_SNAPSHOT_FILENAME",
            saved.file_name().unwrap().to_str().unwrap(),
        ),
    ];
    assert_eq!(
        release.ask(0, &mut release.start(0, &restore), "get key"),
        "key\nnewer\n"
    );
    release.delete("volume-0");
    release.assert_complete(0, &mut release.start(0, &restore));

    // The snapshot belongs in the directory that the server uses, not in the one that the variable names.
    let file = release.path("etcd.json");
    let settings = serde_json::json!({
        "data-dir": release.path("elsewhere"),
        "listen-client-urls": url(0, &release.client_port),
        "listen-peer-urls": url(0, &release.peer_port),
    });
    fs::write(&file, settings.to_string()).unwrap();
    let variables = [&restore[..], &[("ETCD_CONFIG_FILE", file.to_str().unwrap())]].concat();
    let log = release.start(0, &variables).ended();
    assert!(log.contains("would start empty"), "{log}");
    release.delete("volume-0");
    release.assert_complete(0, &mut release.start(0, &variables));
    assert!(release.path("elsewhere/member").exists());
}

/// Fault: with a file that has no `data-dir`, the data is outside the volume, and goes with the container.
#[test]
fn a_configuration_file_without_a_directory_uses_the_volume() {
    let release = Release::new(1);
    let file = release.path("etcd.json");
    let settings = serde_json::json!({
        "listen-client-urls": url(0, &release.client_port),
        "listen-peer-urls": url(0, &release.peer_port),
    });
    fs::write(&file, settings.to_string()).unwrap();
    let mut container = release.start(0, &[("ETCD_CONFIG_FILE", file.to_str().unwrap())]);
    release.ask(0, &mut container, "put key value");
    assert!(release.path("volume-0/data/member/wal").exists());
}

/// Fault: a pod without its volume starts empty, or never joins a cluster that returns after it.
#[test]
fn a_pod_that_has_lost_its_volume_waits_for_the_cluster() {
    let release = Release::new(3);
    let mut containers = [0, 1, 2].map(|pod| release.start(pod, &[]));
    for (pod, container) in containers.iter_mut().enumerate() {
        release.ask(pod, container, "put key value");
    }
    drop(containers);
    release.delete("volume-0");
    let mut empty = release.start(0, &[]);
    empty.wait_until(|| {
        fs::read_to_string(release.path("log-0"))
            .unwrap()
            .contains("needs all initial members")
    });
    let _others = [1, 2].map(|pod| release.start(pod, &[]));
    release.assert_complete(0, &mut empty);
}

/// Fault: members without their volumes take the silence of the third for its absence, and serve an empty store or an old
/// snapshot. Or the members of a new cluster wait for each other forever.
#[test]
fn a_cluster_is_founded_or_restored_only_if_all_members_lack_data() {
    let release = Release::new(3);
    let compose = [("ETCD_ON_K8S", "no")];
    let mut containers = [0, 1, 2].map(|pod| release.start(pod, &compose));
    for (pod, container) in containers.iter_mut().enumerate() {
        release.ask(pod, container, "put key value");
    }
    let save = format!("snapshot save {}", release.path("backup.db").display());
    release.ask(0, &mut containers[0], &save);
    release.ask(0, &mut containers[0], "put key newer");
    drop(containers);
    let restore = [
        ("ETCD_START_FROM_SNAPSHOT", "yes"),
        ("ETCD_INIT_SNAPSHOTS_DIR", release.dir.path().to_str().unwrap()),
        ("ETCD_INIT_SNAPSHOT_FILENAME", "backup.db"),
    ];
    let has_logged = |text| fs::read_to_string(release.path("log-0")).unwrap().contains(text);
    release.delete("volume-0");
    release.delete("volume-1");
    for (variables, reason) in [
        (&compose[..], "needs all initial members"),
        (&restore[..], "may have newer data: kv-2."),
    ] {
        let mut empty = [0, 1].map(|pod| release.start(pod, variables));
        empty[0].wait_until(|| has_logged(reason));
        assert!(!release.path("volume-0/data/member/wal").exists());
    }

    release.delete("volume-2");
    let mut containers = [0, 1, 2].map(|pod| release.start(pod, &restore));
    for (pod, container) in containers.iter_mut().enumerate() {
        release.assert_complete(pod, container);
    }
}

/// Fault: members that the scripts do not manage restore an old snapshot beside their cluster.
#[test]
fn a_snapshot_needs_all_members_with_target_voters_or_a_configuration_file() {
    let release = Release::new(3);
    let mut containers = [0, 1, 2].map(|pod| release.start(pod, &[]));
    for (pod, container) in containers.iter_mut().enumerate() {
        release.ask(pod, container, "put key value");
    }
    let save = format!("snapshot save {}", release.path("backup.db").display());
    release.ask(0, &mut containers[0], &save);
    drop(containers);
    let start = |pod, variable| {
        let variables = [
            ("ETCD_START_FROM_SNAPSHOT", "yes"),
            ("ETCD_INIT_SNAPSHOTS_DIR", release.dir.path().to_str().unwrap()),
            ("ETCD_INIT_SNAPSHOT_FILENAME", "backup.db"),
            variable,
        ];
        release.start(pod, &variables)
    };
    let target = ("ETCD_TARGET_VOTERS", "3");
    let file = release.path("etcd.json");
    let settings = serde_json::json!({
        "name": "kv-1",
        "data-dir": release.path("volume-1/data"),
        "listen-client-urls": url(1, &release.client_port),
        "advertise-client-urls": url(1, &release.client_port),
        "listen-peer-urls": url(1, &release.peer_port),
        "initial-advertise-peer-urls": url(1, &release.peer_port),
        "initial-cluster": release.members(&release.peer_port),
    });
    fs::write(&file, settings.to_string()).unwrap();
    let file = ("ETCD_CONFIG_FILE", file.to_str().unwrap());

    release.delete("volume-0");
    release.delete("volume-1");
    let mut waiting = [start(0, target), start(1, file)];
    for (pod, container) in waiting.iter_mut().enumerate() {
        let has_data = || release.path(&format!("volume-{pod}/data/member/wal")).exists();
        let log = || fs::read_to_string(release.path(&format!("log-{pod}"))).unwrap();
        container.wait_until(|| has_data() || log().contains("may have newer data: kv-2."));
        assert!(!has_data(), "{}", log());
    }
    release.delete("volume-2");
    let mut last = start(2, target);
    release.assert_complete(2, &mut last);
    for (pod, container) in waiting.iter_mut().enumerate() {
        release.assert_complete(pod, container);
    }

    // Only a leader with target-voters replaces a member.
    drop(waiting);
    let mut others = [0, 1].map(|pod| start(pod, target));
    release.ask(0, &mut others[0], "put key newer");
    drop(last);
    release.delete("volume-2");
    assert_eq!(release.ask(2, &mut start(2, target), "get key"), "key\nnewer\n");
}

/// Fault: a scale-down leaves a voter without a pod, or a scale-up deletes the old data of a volume.
#[test]
fn a_removed_member_joins_again_only_in_a_new_pod() {
    let mut release = Release::new(1);
    let mut first = release.start(0, &[]);
    release.ask(0, &mut first, "put key value");
    release.size = 2;
    let mut second = release.start(1, &[]);
    release.assert_complete(1, &mut second);
    succeed(&mut release.script(1, "prestop.sh"));
    release.assert_complete(0, &mut first);

    release.size = 1;
    succeed(
        release
            .script(0, "preupgrade.sh")
            .env("ETCD_INITIAL_CLUSTER", release.members(&release.client_port)),
    );
    release.assert_complete(0, &mut first);
    second.ended();
    // The kubelet restarts the container with its old variables.
    release.size = 2;
    let log = release.start(1, &[]).ended();
    assert!(log.contains("delete the pod"), "{log}");

    release.delete("pod-1");
    release.assert_complete(1, &mut release.start(1, &[]));
    let dirs = entries(&release.path("volume-1"));
    assert!(
        dirs.len() == 2 && dirs.iter().all(|dir| dir.join("member/wal").is_dir()),
        "{dirs:?}"
    );
}
