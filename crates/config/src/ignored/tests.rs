use super::*;
use crate::config::Config;
use crate::flag::FLAGS;
use crate::settings::Settings;
use crate::{command_line, sources};

const THREE: &str = "default=http://localhost:2380,b=http://b:2380,c=http://c:2380";

/// A directory in which `data` has a member, and `new` doesn't exist. `@` in a setting stands for its path.
struct Machine(tempfile::TempDir);

impl Machine {
    fn new() -> Machine {
        let machine = Machine(tempfile::tempdir().unwrap());
        machine.start_in("data");
        machine
    }

    fn start_in(&self, dir: &str) {
        let log = self.0.path().join(dir).join("member/wal");
        std::fs::create_dir_all(&log).unwrap();
        std::fs::write(log.join("0.wal"), "").unwrap();
    }

    /// `line` has flags and variables. An empty `yaml` stands for no file.
    fn load(&self, yaml: &str, line: &str) -> Result<Config, String> {
        let fill = |text: &str| text.replace('@', self.0.path().to_str().unwrap());
        let words = line.split_whitespace().map(fill);
        let (mut flags, variables): (Vec<_>, Vec<_>) = words.partition(|word| word.starts_with('-'));
        if !yaml.is_empty() {
            std::fs::write(fill("@/node.yaml"), fill(yaml)).unwrap();
            flags.push(fill("--config-file=@/node.yaml"));
        }
        let variables = variables.iter().map(|word| word.split_once('=').unwrap());
        let variables = command_line::environment(variables.map(|(name, value)| (name.into(), value.into())));
        let flags = Settings::from_args(flags, Default::default()).unwrap().0;
        sources::load(flags, variables.ok().unwrap()).map_err(|error| error.0)
    }

    #[track_caller]
    fn refuses(&self, yaml: &str, line: &str, reason: &str) {
        match self.load(yaml, line) {
            Ok(_) => panic!("starts with {yaml:?} and {line:?}"),
            Err(error) => assert!(error.contains(reason), "{yaml:?}, {line:?}: {error}"),
        }
    }

    #[track_caller]
    fn starts(&self, yaml: &str, line: &str) -> Config {
        let result = self.load(yaml, line);
        result.unwrap_or_else(|error| panic!("{yaml:?}, {line:?}: {error}"))
    }
}

/// Fault: after an upgrade from 0.6, which read such variables, the member serves a new, empty store.
#[test]
fn a_variable_in_small_letters_stops_a_member_that_would_leave_its_data() {
    let machine = Machine::new();
    machine.start_in("m.etcd");
    machine.refuses("", "ETCD_data_dir=@/data", "did you mean ETCD_DATA_DIR?");
    machine.refuses("", "ETCD_name=@/m", "did you mean ETCD_NAME?");
    let log = "--data-dir=@/data ETCD_wal_dir=@/m.etcd/member/wal";
    machine.refuses("", log, "did you mean ETCD_WAL_DIR?");
    machine.refuses(
        "",
        "ETCD_client_cert_auth=true",
        "a security setting would be lost",
    );
    // The data shows that this member has always ignored the variable.
    let config = machine.starts("", "--name=@/m ETCD_data_dir=@/new");
    assert_eq!(config.data_dir, machine.0.path().join("m.etcd"));
}

/// Fault: the same, for a member that version 0.1.2 has created under the name `1.1`.
#[test]
fn an_unquoted_name_stops_a_member_whose_data_is_under_that_number() {
    let machine = Machine::new();
    let as_number = |yaml| Settings::from_yaml(yaml).unwrap().as_numbers.remove("name");
    assert_eq!(as_number("name: 1.10").as_deref(), Some("1.1"));
    assert_eq!((as_number("name: '1.10'"), as_number("name: 1.1")), (None, None));
    // A number is a relative path, and a test cannot have a working directory of its own.
    let check = |flag, dir: &str| {
        let mut settings = Settings::from_yaml(&format!("{flag}: 1.10")).unwrap();
        let number = machine.0.path().join(dir).display().to_string();
        settings.as_numbers.insert(flag, number);
        check::run(&settings, &mut Config::from_settings(&settings).unwrap()).map_err(|error| error.0)
    };
    machine.start_in("m.etcd");
    for (flag, dir) in [
        ("name", "m"),
        ("data-dir", "data"),
        ("wal-dir", "data/member/wal"),
    ] {
        assert!(
            check(flag, dir)
                .unwrap_err()
                .contains("in quotes to use that data")
        );
        assert_eq!(check(flag, "new"), Ok(()));
    }
}

/// Fault: a template with an unset variable locks every user out, or its warning stops a strict member.
#[test]
fn an_empty_token_type_in_a_file_is_the_default() {
    let config = Machine::new().starts("auth-token: ''\nstrict-config: true", "");
    assert_eq!((&*config.auth_token, config.notices.len()), ("simple", 1));
}

#[test]
fn a_misspelled_key_stops_a_new_member() {
    let machine = Machine::new();
    for (yaml, meant) in [
        ("data_dir: @/data", "data-dir"),
        ("dataDir: @/new", "data-dir"),
        ("data-directory: @/new", "data-dir"),
        ("ETCD_DATA_DIR: @/new", "data-dir"),
        ("--data-dir: @/new", "data-dir"),
        ("storage: {data-dir: @/new}", "data-dir"),
        ("data: {dir: @/new}", "data-dir"),
        ("etcd: {data-dir: @/new}", "data-dir"),
        ("name: a\n---\ndata-dir: @/new", "data-dir"),
        ("where: @/data", "data-dir"),
        ("wal_dir: @/new", "wal-dir"),
        ("nmae: a", "name"),
        ("initial_cluster: [a=http://a:1, b=http://b:1]", "initial-cluster"),
        ("initial-cluster-sate: existing", "initial-cluster-state"),
        ("discovery-token: a", "discovery-config.token"),
    ] {
        machine.refuses(yaml, "", &format!("{meant:?}"));
    }
}

#[test]
fn a_lost_backup_or_membership_setting_stops_every_member() {
    let machine = Machine::new();
    for (yaml, line, reason) in [
        ("backup-destination: @/b", "", "backup.destination"),
        ("backup-dir: @/b", "", "backup.destination"),
        ("backup: {url: @/b}", "", "backup.destination"),
        ("backups: {destination: @/b}", "", "backup.destination"),
        ("backup:\ndestination: @/b", "", "backup.destination"),
        (
            "backup: {destination: @/b, retension: 30d}",
            "",
            "backup.retention",
        ),
        ("backup: {destination: @/b, keep: 30d}", "", "backup.keep"),
        (
            "backup: {destination: @/b}",
            "--backup-retention=30d",
            "backup.retention",
        ),
        (
            "backup: {destination: @/b}",
            "ETCD_BACKUP_DESTINATION=@/c",
            "backup.destination",
        ),
        ("", "--backup-destination=@/b", "backup.destination"),
        ("", "ETCD_BACKUP_DESTINATON=@/b", "ETCD_BACKUP_DESTINATION"),
        ("", "QUORATE_BACKUP_DESTINATION=@/b", "ETCD_BACKUP_DESTINATION"),
        ("", "--force-new-cluster", "\"force-new-cluster\" in the file"),
        (
            "",
            "ETCD_FORCE_NEW_CLUSTER=true",
            "\"force-new-cluster\" in the file",
        ),
        (
            "force-new-cluster: true",
            "--force-new-cluster=false",
            "remove --force-new-cluster",
        ),
        ("target_voters: 3", "", "target-voters"),
    ] {
        machine.refuses(&format!("data-dir: @/data\n{yaml}"), line, reason);
    }
}

/// Fault: a setting is safe only from the typos in the lists above.
#[test]
fn every_typo_in_a_guarded_name_is_recognized() {
    for flag in FLAGS.iter().filter(|flag| subject(flag.name).is_some()) {
        for at in 1..flag.name.len() {
            let (mut swapped, mut shortened) = (flag.name.as_bytes().to_vec(), flag.name.to_owned());
            swapped.swap(at - 1, at);
            shortened.remove(at);
            let is_word = ["name", "replica"].contains(&flag.name);
            let typos = [String::from_utf8(swapped).unwrap(), shortened];
            for typo in &typos[..if is_word { 1 } else { 2 }] {
                let found = spelling::resembled_by_variable(&format!("ETCD_{}", typo.to_uppercase()));
                assert_eq!(found.map(|found| found.name), Some(flag.name), "{typo}");
            }
        }
    }
}

#[test]
fn a_misspelled_variable_or_flag_stops_a_new_member() {
    let machine = Machine::new();
    for (line, meant) in [
        ("ETCD_DATADIR=@/data", "ETCD_DATA_DIR"),
        ("ETCD_DATA_PATH=@/new", "ETCD_DATA_DIR"),
        ("etcd_data_dir=@/new", "ETCD_DATA_DIR"),
        ("QUORATE_DATA_DIR=@/new", "ETCD_DATA_DIR"),
        ("ETCD_STORAGE=@/data", "ETCD_DATA_DIR"),
        ("ETCD_WALDIR=@/new", "ETCD_WAL_DIR"),
        ("ETCD_INITAL_CLUSTER=a=http://a:1", "ETCD_INITIAL_CLUSTER"),
        ("ETCD_CONFIGFILE=a", "ETCD_CONFIG_FILE"),
        ("--config=a.yaml", "--config-file"),
    ] {
        machine.refuses("", line, &format!("did you mean {meant}?"));
    }
}

#[test]
fn a_value_that_a_file_overrides_stops_a_new_member() {
    let machine = Machine::new();
    for (yaml, line) in [
        ("name: a", "--data-dir=@/data"),
        ("data-dir: @/new", "--data-dir=@/other"),
        ("data-dir: @/new", "ETCD_DATA_DIR=@/data"),
        ("name: a", "--wal-dir=@/log"),
        ("name: a", "ETCD_WAL_DIR=@/log"),
        ("name: a", "--name=b"),
        ("name: a", "--initial-cluster-token=other"),
        ("name: default", &*format!("ETCD_INITIAL_CLUSTER={THREE}")),
        (
            "initial-cluster-state: new",
            "ETCD_INITIAL_CLUSTER_STATE=existing",
        ),
        ("name: a", "ETCD_DISCOVERY_SRV=example.com"),
    ] {
        let name = line.split('=').next().unwrap();
        machine.refuses(yaml, line, &format!("{name} has no effect"));
    }
    machine.start_in("old.etcd");
    machine.refuses("name: a", "ETCD_NAME=@/old", "ETCD_NAME has no effect");
}

/// Fault: an upgrade stops a member that has always run with the mistake, or the correction makes it start empty.
#[test]
fn a_member_with_data_starts_unless_the_ignored_directory_has_data_too() {
    let machine = Machine::new();
    machine.start_in("m.etcd");
    for (yaml, line) in [
        ("data_dir: @/other", ""),
        ("", "--data-dir=@/other"),
        ("", "ETCD_DATA_DIR=@/other"),
    ] {
        let yaml = format!("name: @/m\ninitial_cluster: {THREE}\n{yaml}");
        let config = machine.starts(&yaml, line);
        assert!(config.data_dir.ends_with("m.etcd"));
        assert!(
            config.notices.concat().contains("move it"),
            "{:?}",
            config.notices
        );
        let [yaml, line] = [&*yaml, line].map(|text| text.replace("other", "data"));
        machine.refuses(&yaml, &line, "Both ");
    }
}

#[test]
fn the_variable_names_the_data_directory_if_the_file_does_not() {
    let machine = Machine::new();
    for dir in ["data", "new"] {
        let config = machine.starts("name: a", &format!("ETCD_DATA_DIR=@/{dir}"));
        assert_eq!(config.data_dir, machine.0.path().join(dir));
    }
}

#[test]
fn a_flag_that_agrees_with_the_file_is_no_mistake() {
    let yaml = format!(
        "strict-config: true\ndata-dir: @/new\ninitial-cluster: {THREE}\nbackup: {{destination: @/b, retention: 24h}}"
    );
    let reversed = Vec::from_iter(THREE.rsplit(',')).join(",");
    let line = format!(
        "--data-dir=@/./new/ --wal-dir=@/new/member/wal --initial-cluster={reversed} --name=default \
         --backup-destination=@/b/ --backup-retention=1d --force-new-cluster=F"
    );
    Machine::new().starts(&yaml, &line);
}

#[test]
fn the_variables_of_installers_and_scripts_are_harmless() {
    let machine = Machine::new();
    let kubernetes = "ETCD_PORT=tcp://10.0.0.1:2379 ETCD_SERVICE_HOST=10.0.0.1 ETCD_PORT_2379_TCP_ADDR=10.0.0.1 \
        ETCD_BACKUP_PORT=tcp://10.0.0.2:80 ETCD_BACKUP_SERVICE_HOST=10.0.0.2 ETCD_DISCOVERY_PORT=tcp://10.0.0.3:80 \
        ETCD_DATA_PORT=tcp://10.0.0.4:80 QUORATE_PORT=tcp://10.0.0.5:2379";
    let bitnami = "ETCD_BASE_DIR=@ ETCD_VOLUME_DIR=@ ETCD_BIN_DIR=@/bin ETCD_CONF_DIR=@/conf ETCD_TMP_DIR=@/tmp \
        ETCD_CONF_FILE=@/etcd.yaml ETCD_SNAPSHOTS_DIR=/snapshots ETCD_INIT_SNAPSHOTS_DIR=/init-snapshot \
        ETCD_NEW_MEMBERS_ENV_FILE=@/envs ETCD_DAEMON_USER=etcd ETCD_CLUSTER_DOMAIN=kv ETCD_ON_K8S=yes \
        ETCD_START_FROM_SNAPSHOT=no ETCD_DISASTER_RECOVERY=no ETCD_DISABLE_PRESTOP=no ETCD_ACTIVE_ENDPOINTS=a:1";
    let scripts = "ETCD_VERSION=3.5 ETCD_VER=3.5 ETCD_HOME=@ ETCD_NAMES=a,b ETCD_REPLICAS=1 ETCD_LOG_DIR=@/log \
        ETCD_BACKUP_DIR=@/b ETCD_INITIAL_CLUSTER_SIZE=3 ETCD_CERT_DIR=@/tls ETCDCTL_DATA_DIR=@/data";
    for line in [kubernetes, bitnami, scripts] {
        machine.starts("", line);
        machine.starts("name: a", line);
    }
    machine.starts("", "ETCD_DATA_DIR=@/new ETCD_DATA_DIR2=@/data ETCD_OLD=@/data");
    for line in [
        "ETCD_NAME=host ETCD_DATA_DIR=@/other",
        "ETCD_NAME=kv-0 ETCD_INITIAL_CLUSTER=kv-0=http://kv-0:2380 ETCD_INITIAL_CLUSTER_TOKEN=k8s \
         ETCD_INITIAL_CLUSTER_STATE=new ETCD_INITIAL_ADVERTISE_PEER_URLS=http://kv-0:2380",
        "ETCD_FORCE_NEW_CLUSTER=false ETCD_BACKUP_INTERVAL=daily",
    ] {
        machine.starts("data-dir: @/new", line);
        machine.starts("data-dir: @/new\nname: a\nforce-new-cluster: true", line);
    }
}

#[test]
fn keys_that_say_nothing_else_are_harmless() {
    let machine = Machine::new();
    for yaml in [
        "data_dir:",
        "data_dir: @/new\ndata-dir: @/new",
        "force_new_cluster: no",
        "backup: {enabled: false}",
        "labels: {name: a}\nreplicas: 3\nnamespace: kv",
        "x-common: &common {data-dir: @/new}\n<<: *common",
    ] {
        machine.starts(yaml, "");
    }
}

#[test]
fn a_repeated_key_must_not_hide_a_setting() {
    let machine = Machine::new();
    let backups = "data-dir: @/data\nbackup:\n  destination: @/backup\nbackup:\n  retention: 720h";
    machine.refuses(backups, "", "the earlier \"backup.destination\" has no effect");
    machine.refuses("data-dir: @/data\ndata-dir: @/new", "", "is given twice");
    let tls = "data-dir: @/data\nlisten-client-urls: https://127.0.0.1:1\n\
               client-transport-security: {auto-tls: true, client-cert-auth: true}\n\
               client-transport-security: {auto-tls: true}";
    machine.refuses(tls, "", "a security setting would be lost");
    machine.starts(&tls.replace("auth: true", "auth: false"), "");
    // Scripts append their values to a template.
    let appended = "name: a\ninitial-cluster-state: new\ndata-dir: @/template\n\
                    name: b\ninitial-cluster-state: existing\ndata-dir: @/new";
    machine.starts(appended, "");
    machine.starts(
        "data-dir: @/data\ndata-dir: @/data\nlog-level: info\nlog-level: warn",
        "",
    );
}

#[test]
fn a_shortened_key_stops_a_new_member() {
    let machine = Machine::new();
    machine.starts("data-dir: @/new\ncluster: prod\nwal: true", "");
    machine.refuses("data: @/new", "", "did you mean \"data-dir\"");
    machine.refuses(
        "data-dir: @/new\ncluster-state: existing",
        "",
        "initial-cluster-state",
    );
}
