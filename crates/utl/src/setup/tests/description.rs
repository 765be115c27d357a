//! What follows from `cluster.yaml`, and how an older setup gets one.

use super::*;

#[cfg(target_os = "linux")]
impl Workstation {
    /// Reads a member's file as the server does.
    fn config(&self, name: &str) -> Box<config::Config> {
        let flag = format!(
            "--config-file={}",
            self.path(&format!("members/{name}/{CONFIG}")).display()
        );
        match config::command_line::parse([flag], [], Default::default()) {
            Ok(config::command_line::Request::Run(config)) => config,
            _ => panic!("not a configuration"),
        }
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_setting_is_said_once_and_a_member_can_differ() {
    let workstation = Workstation::with(THREE);
    workstation.run("installer a").unwrap();
    workstation.edit("\nsettings:\n", "\nsettings:\n  leader-priority: 7\n");
    workstation.edit(
        "a: 10.0.0.1",
        "a: {address: 10.0.0.1, settings: {leader-priority: 0, max-learners: null}}",
    );
    workstation.add_member("true: D.example., 10.0.0.4\n  1.10: {address: 10.1.0.1, replica: true}");
    let voters = "007=https://[fd00::3]:2380,a=https://10.0.0.1:2380,root=https://b.example:2380,true=https://d.example:2380";
    for (name, joins, priority) in [
        ("007", false, 7),
        ("a", false, 0),
        ("root", false, 7),
        ("true", true, 7),
    ] {
        let config = workstation.config(name);
        assert_eq!(
            (&*config.name, config.join, config.node.raft.leader_priority),
            (name, joins, priority)
        );
        assert_eq!(
            (&*config.initial_cluster, config.node.is_replica),
            (voters, false)
        );
    }
    assert!(
        !workstation
            .read("members/a/quorate.yaml")
            .contains("max-learners")
    );
    // A restore makes voters of all that a voter lists.
    let replica = workstation.config("1.10");
    assert!(
        replica.node.is_replica
            && replica.join
            && replica.initial_cluster.contains("1.10=https://10.1.0.1:2380")
    );

    fs::rename(workstation.path("clients/shop"), workstation.path("moved")).unwrap();
    let script = ". \"$1\" && cat \"$ETCDCTL_KEY\" >/dev/null && echo \"$ETCDCTL_ENDPOINTS\"";
    for (shell, file) in [("bash", "moved/env"), ("sh", "clients/root/env")] {
        let mut command = std::process::Command::new(shell);
        let output = command
            .args(["-c", script, shell])
            .arg(workstation.path(file))
            .output()
            .unwrap();
        assert!(
            output.stdout.ends_with(b":2379,https://d.example:2379\n"),
            "{output:?}"
        );
    }
}

#[test]
fn a_mistake_in_the_description_is_named_and_changes_nothing() {
    let workstation = Workstation::with(THREE);
    let intact = workstation.read("cluster.yaml");
    for (from, to, cause) in [
        ("\nmembers:", "\nmember:", "unknown field `member`"),
        ("a: 10.0.0.1", "a: 10.0.0.1\n  a: 10.0.0.9", "duplicate"),
        (
            "a: 10.0.0.1",
            "a: 10.0.0.1\n  d: 10.0.0.1",
            "two members have the address",
        ),
        (
            "a: 10.0.0.1",
            "a: {address: 10.0.0.1, replicas: true}",
            "unknown field `replicas`",
        ),
        ("a: 10.0.0.1", "a:", "an address"),
        ("a: 10.0.0.1", "../a: 10.0.0.1", "invalid name"),
        ("a: 10.0.0.1", "a:\u{a0}10.0.0.1", "line"),
        (
            "a: 10.0.0.1",
            "a: 10.0.0.1\n<<<<<<< HEAD\n=======\n>>>>>>> other",
            "conflict",
        ),
        ("ssh-user: root", "ssh-user: -oProxyCommand=x", "invalid name"),
        ("write: [shop/]", "write: [shop]", "no final slash"),
        ("write: [shop/]", "write: ['']", "the prefix is empty"),
        ("shop: {write", "shop: {writes", "unknown field `writes`"),
        ("shop: {write", "root: {write", "administrator"),
        (
            "  max-learners",
            "  force-new-cluster: true\n  max-learners",
            "force-new-cluster cannot",
        ),
        (
            "  max-learners",
            "  initial-advertise-peer-urls: https://x:1\n  max-learners",
            "two members have the peer URL",
        ),
        ("initial-cluster-token", "token", "need initial-cluster-token"),
    ] {
        workstation.edit(from, to);
        workstation.refuses("renew", cause);
        workstation.write("cluster.yaml", &intact);
    }
    let config = workstation.read("members/a/quorate.yaml");
    workstation.write(
        "members/a/quorate.yaml",
        &format!("{config}quota-backend-bytes: 1\n"),
    );
    workstation.refuses("installer a", "has been edited");
    workstation.write("members/a/quorate.yaml", &config);
    fs::remove_file(workstation.path("cluster.yaml")).unwrap();
    workstation.refuses("installer a", "cluster.yaml is missing");
}

#[test]
fn files_that_windows_has_saved_mean_the_same() {
    let workstation = Workstation::with(THREE);
    workstation.write("secrets/credentials.env", "A=b\n");
    let script = workstation.run("installer 007").unwrap();
    assert!(script.contains("stage credentials.env 'A=b\n'"));
    for (path, text) in workstation.files() {
        if path.ends_with("cluster.yaml") || path.ends_with("credentials.env") {
            let units = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            fs::write(
                path,
                Vec::from_iter(units.encode_utf16().flat_map(u16::to_le_bytes)),
            )
            .unwrap();
        } else if !path.ends_with("new-cluster") {
            fs::write(path, text.replace('\n', "\r\n")).unwrap();
        }
    }
    assert_eq!(
        workstation.run("installer 007").unwrap().replace("\r\n", "\n"),
        script
    );
}

#[test]
fn an_older_setup_keeps_the_settings_of_each_member() {
    let workstation = Workstation::with(THREE);
    workstation.add_member("b1: {address: 10.1.0.1, replica: true, settings: {quota-backend-bytes: null}}");
    workstation.downgrade();
    let backup = "backup:\n  destination: /mnt/b # mine\n  encryption-key-file: /etc/quorate/backup.key\n";
    let names = ["007", "a", "b1", "root"];
    let before = names.map(|name| {
        let file = format!("members/{name}/quorate.yaml");
        let mut text = workstation.read(&file) + backup;
        if name == "007" {
            text = text
                .replace("/var/lib/quorate", "/srv/data")
                .replace(":2381", ":9000");
        }
        workstation.write(&file, &format!("\u{feff}{}", text.replace('\n', "\r\n")));
        workstation.write(&format!("members/{name}/backup.key"), "secret");
        text
    });
    workstation.write("members/a/notes", "mine");
    workstation.prepare().unwrap();
    assert!(workstation.path("secrets").is_dir());
    for (name, before) in names.iter().zip(before) {
        let [old, new] = [
            &before,
            &workstation.read(&format!("members/{name}/quorate.yaml")),
        ]
        .map(|text| settings::parse(text).unwrap());
        let mut changed = Vec::from_iter(settings::differences(&old, &new).into_iter().map(|one| one.key));
        changed.retain(|key| key != "initial-cluster");
        assert_eq!(
            changed,
            settings::SECURITY.map(|section| format!("{section}.crl-file"))
        );
        assert_eq!(workstation.read(&format!("records/{name}.yaml")), before);
    }
    let description = workstation.read("cluster.yaml");
    assert_eq!(description.matches("/mnt/b").count(), 1, "{description}");
    assert!(description.contains("b.example,10.0.0.2"), "{description}");

    workstation.add_member("d: 10.0.0.4");
    let script = workstation.run("installer d").unwrap();
    assert!(
        script.contains("stage backup.key secret\n")
            && script.contains("8GiB")
            && !script.contains("stage notes")
    );
    assert!(
        workstation
            .run("installer a")
            .unwrap()
            .contains("stage notes mine\n")
    );
}

#[test]
fn git_gets_the_description_and_no_secret() {
    let workstation = Workstation::with(THREE);
    workstation.run("renew --ca").unwrap();
    for file in [
        "secrets/credentials.env",
        "secrets/jwt.pem",
        "members/a/account.json",
    ] {
        workstation.write(file, "PRIVATE");
    }
    let git = |words: &str| {
        let mut command = std::process::Command::new("git");
        let output = command
            .args(words.split(' '))
            .current_dir(workstation.path(""))
            .output()
            .unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let before = workstation.files();
    git("init");
    let tracked = git("ls-files --others --exclude-standard");
    for (path, text) in before {
        let is_public = !text.contains("PRIVATE") && !path.ends_with(PERMIT);
        assert_eq!(
            tracked.lines().any(|file| workstation.path(file) == path),
            is_public,
            "{path:?}"
        );
    }
}
