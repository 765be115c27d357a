//! The entry point of the image finds the data of every earlier image. scripts/checks/image tests the image itself.
//!
//! The script runs on a temporary directory in place of /var/lib, with programs that print how they were called. Only its
//! question about the settings goes to the real server.

use std::process::Command;
use tempfile::TempDir;

/// Data directories of the member `node1`: with the compose file of 5c7bd85, with that one on the volume of 2679cb8, and
/// with the compose file of 2679cb8.
const PLACES: [&str; 3] = ["etcd/node1.etcd", "etcd", "quorate"];

struct Container(TempDir);

fn script() -> String {
    std::fs::read_to_string(crate::compatibility::repository().join("config/image/quorate-start")).unwrap()
}

impl Container {
    fn new(script: &str, data: &[&str], has_old_volume: bool) -> Container {
        let container = Container(tempfile::tempdir().unwrap());
        let root = container.0.path();
        let members = data.iter().map(|dir| format!("{dir}/member"));
        for dir in ["bin", "etcd", "quorate"]
            .map(str::to_owned)
            .into_iter()
            .chain(members)
        {
            std::fs::create_dir_all(root.join(dir)).unwrap();
        }
        std::fs::write(
            root.join("start"),
            script.replace("/var/lib", root.to_str().unwrap()),
        )
        .unwrap();
        // Links instead of new programs: a file that another thread's child still has open for writing cannot be run.
        let mountpoint = if has_old_volume { "/bin/true" } else { "/bin/false" };
        std::os::unix::fs::symlink(mountpoint, root.join("bin/mountpoint")).unwrap();
        let stub =
            crate::compatibility::repository().join("crates/testing/compare/tests/compatibility/print-call");
        for name in ["quorate", "etcd", "quoratectl"] {
            std::os::unix::fs::symlink(&stub, root.join("bin").join(name)).unwrap();
        }
        container
    }

    /// Returns the output, or the error of the script. Paths are relative to /var/lib.
    fn run(&self, variables: &[(&str, &str)], args: &str) -> Result<String, String> {
        let root = self.0.path();
        let output = Command::new("/bin/sh")
            .arg(root.join("start"))
            .args(args.split_whitespace())
            .current_dir(root.join("etcd"))
            .env_clear()
            .env("PATH", format!("{}/bin:/usr/bin:/bin", root.display()))
            .env(
                "SERVER",
                crate::compatibility::Build::current()
                    .server
                    .canonicalize()
                    .unwrap(),
            )
            .envs(variables.iter().copied())
            .output()
            .unwrap();
        let text = |bytes: &[u8]| {
            String::from_utf8_lossy(bytes)
                .trim()
                .replace(&format!("{}/", root.display()), "")
        };
        match output.status.success() {
            true => Ok(text(&output.stdout)),
            false => Err(text(&output.stderr)),
        }
    }
}

/// Tries each combination of existing data, volumes and commands. Returns the first one in which the member would start
/// beside existing data, choose between two data directories, or write outside its volume.
fn violation(script: &str) -> Option<String> {
    let commands: [(&[(&str, &str)], &str); 4] = [
        (&[("ETCD_NAME", "node1")], ""),
        (&[], "--name node1"),
        (&[], "etcd -name=other -name=node1"),
        (&[("ETCD_NAME", "node1")], "quorate"),
    ];
    for (places, has_old_volume) in (0..8).flat_map(|places| [(places, false), (places, true)]) {
        let data: Vec<&str> = (0..3)
            .filter(|place| places >> place & 1 == 1)
            .map(|place| PLACES[place])
            .collect();
        let container = Container::new(script, &data, has_old_volume);
        for (variables, args) in commands {
            let result = container.run(variables, args);
            let used = result
                .as_ref()
                .map(|output| match output.split_once("data-dir ") {
                    Some((_, dir)) => dir,
                    None => PLACES[0],
                });
            let is_right = match (&data[..], used) {
                ([], Ok(used)) => used == if has_old_volume { "quorate" } else { PLACES[0] },
                ([only], Ok(used)) => used == *only,
                ([first, second, ..], Err(error)) => {
                    error.contains(&format!("{first} and {second}")) && error.contains("ETCD_DATA_DIR")
                }
                _ => false,
            };
            if !is_right {
                return Some(format!(
                    "data in {data:?}, old volume {has_old_volume}, {args:?}: {result:?}"
                ));
            }
        }
    }
    None
}

#[test]
fn a_member_never_starts_beside_existing_data() {
    assert_eq!(violation(&script()), None);
}

/// A script has no switches for seeded bugs, so they are changes of its text.
#[test]
fn seeded_bugs_are_found() {
    for (right, wrong) in [
        (r#""$VOLUME" "$OLD_VOLUME"; do"#, r#""$VOLUME"; do"#),
        (r#""$default" "$VOLUME" "#, r#""$default" "#),
        (r#"[ -z "$found" ] || "#, "true || "),
        (r#"[ -z "$found" ] && mountpoint"#, "mountpoint"),
        ("then found=$OLD_VOLUME", "then :"),
        (r#"container settings "$@""#, "container settings"),
    ] {
        let script = script();
        assert!(script.contains(right), "the script does not contain {right}");
        assert!(
            violation(&script.replace(right, wrong)).is_some(),
            "{wrong} is not found"
        );
    }
}

#[test]
fn a_configured_data_directory_is_kept() {
    let container = Container::new(&script(), &PLACES, true);
    let run = |variables, args| container.run(variables, args).unwrap();
    assert_eq!(run(&[("ETCD_DATA_DIR", "/data")], "etcd"), "etcd, data-dir /data");
    // The server rejects a variable whose flag is given too.
    for args in [
        "etcd --data-dir /data",
        "etcd -data-dir=/data",
        "quorate --config-file node.yaml",
    ] {
        assert_eq!(run(&[], args), args);
    }
    assert_eq!(run(&[("ETCD_CONFIG_FILE", "node.yaml")], "etcd"), "etcd");
}

#[test]
fn commands_of_all_images_run() {
    let container = Container::new(&script(), &PLACES, true);
    for (args, call) in [
        ("--version", "quorate --version"),
        ("etcd --help", "etcd --help"),
        ("gateway start", "quorate gateway start"),
        ("etcd grpc-proxy start", "etcd grpc-proxy start"),
        ("quoratectl get a", "quoratectl get a"),
    ] {
        assert_eq!(container.run(&[], args).unwrap(), call);
    }
    let container = Container::new(&script(), &[], false);
    assert_eq!(
        container.run(&[], "").unwrap(),
        "quorate, clients http://0.0.0.0:2379"
    );
    assert_eq!(container.run(&[], "--name a").unwrap(), "quorate --name a");
}
