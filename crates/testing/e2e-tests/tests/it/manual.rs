//! Fault: the commands in the manual do not work, or print something else than the page shows.

use e2e_tests::{binary, etcd_binary, server_binary};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

/// A command of a page, and the output that the page shows for it.
struct Step {
    command: String,
    output: Option<String>,
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

/// Returns the commands of all code blocks. A block of YAML becomes the file `page.yaml`.
fn steps(page: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for block in page.split("```").skip(1).step_by(2) {
        let (language, text) = block.split_once('\n').unwrap();
        let whole = match language {
            "sh" => Some(text.to_owned()),
            "yaml" => Some(format!("cat >\"$WORK/page.yaml\" <<END\n{text}END")),
            _ => None,
        };
        if let Some(command) = whole {
            steps.push(Step {
                command,
                output: None,
            });
            continue;
        }
        let text = text.replace("\\\n", "").replace("|\n", "|");
        let has_prompt = text.trim_start().starts_with("$ ");
        for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
            match line.strip_prefix("$ ") {
                None if has_prompt => {
                    writeln!(steps.last_mut().unwrap().output.as_mut().unwrap(), "{line}").unwrap()
                }
                command => steps.push(Step {
                    command: command
                        .unwrap_or(line)
                        .split(" # ")
                        .next()
                        .unwrap()
                        .trim()
                        .to_owned(),
                    output: has_prompt.then(String::new),
                }),
            }
        }
    }
    steps
}

/// Removes what differs between runs: times, IDs, hashes, versions, and the order of lines.
fn outline(output: &str) -> Vec<String> {
    let is_fixed = |word: &&str| !word.contains(|letter: char| letter.is_ascii_digit());
    let line = |line: &str| {
        line.split_whitespace()
            .filter(is_fixed)
            .collect::<Vec<_>>()
            .join(" ")
    };
    let mut lines: Vec<String> = output.lines().map(line).collect();
    lines.sort();
    lines
}

/// Runs the commands of a page in one shell, after `programs/manual/NAME.sh`. A rule is the beginning of a command,
/// and what runs in its place, with `{}` for the command itself up to an ellipsis. `…` in a rule leaves the output
/// unchecked.
fn follow(name: &str, programs: &[PathBuf], replacements: &[(&str, &str)], rules: &[(&str, &str)]) {
    let work = TempDir::new().unwrap();
    let root = work.path().to_str().unwrap();
    std::fs::create_dir(work.path().join("bin")).unwrap();
    let ours = [
        server_binary(),
        binary("QUORATECTL_BIN", "quoratectl"),
        binary("QUORATEUTL_BIN", "quorateutl"),
    ];
    for program in ours.iter().chain(programs) {
        std::os::unix::fs::symlink(
            program,
            work.path().join("bin").join(program.file_name().unwrap()),
        )
        .unwrap();
    }
    let read = |path: &str| std::fs::read_to_string(repository().join(path)).unwrap();
    let page = read(&format!("docs/{name}.md")).replace("/var/lib/", &format!("{root}/lib/"));
    let mut steps = steps(&page.replace("/etc/quorate/", &format!("{root}/etc/quorate/")));
    for (begin, _) in rules {
        assert!(
            steps.iter().any(|step| step.command.starts_with(begin)),
            "the page lacks {begin:?}"
        );
    }
    let mut script = ["common", name]
        .map(|file| read(&format!("crates/testing/e2e-tests/programs/manual/{file}.sh")))
        .concat();
    for (number, step) in steps.iter_mut().enumerate() {
        let rule = rules.iter().find(|(begin, _)| step.command.starts_with(begin));
        let rule = rule.map_or("{}", |(_, rule)| rule);
        step.output.take_if(|_| rule.ends_with('…'));
        let mut command = rule
            .trim_end_matches('…')
            .replace("{}", step.command.trim_end_matches('…'));
        for (old, new) in replacements {
            command = command.replace(old, new);
        }
        writeln!(script, "{{\n{command}\n}} >{root}/{number}.out 2>&1").unwrap();
    }
    std::fs::write(work.path().join("script"), script).unwrap();

    let result = Command::new("unshare")
        .args(["--net", "--pid", "--mount-proc", "--kill-child", "bash", "script"])
        .env("PATH", format!("{root}/bin:{}", std::env::var("PATH").unwrap()))
        .env("REPOSITORY", repository())
        .env_remove("ETCD_BIN")
        .current_dir(root)
        .output()
        .unwrap();
    let output = |number: usize| std::fs::read_to_string(work.path().join(format!("{number}.out")));
    let transcript: String = (steps.iter().enumerate())
        .filter_map(|(number, step)| Some(format!("$ {}\n{}", step.command, output(number).ok()?)))
        .collect();
    assert!(
        result.status.success(),
        "{transcript}{}",
        String::from_utf8_lossy(&result.stderr)
    );
    for (number, step) in steps.iter().enumerate() {
        let printed = output(number).unwrap();
        if let Some(shown) = &step.output {
            assert_eq!(outline(&printed), outline(shown), "{}\n{printed}", step.command);
        }
    }
}

#[prerequisites::needs(namespaces)]
#[test]
fn the_quick_start_works() {
    let watched = "cmp <(grep -A 100 -m 1 '^PUT' $REPOSITORY/docs/quick-start.md | sed '/^```/,$d') <(grep . $HOME/watched)";
    follow(
        "quick-start",
        &[],
        &[("2e2ba28507dac209", "$(cut -d ' ' -f 2 lease)")],
        &[
            ("quoratectl watch", "{} --rev 1 >$HOME/watched &"),
            ("PUT", ":"),
            ("jobs/1", ":"),
            ("started", ":"),
            ("finished", ":"),
            ("DELETE", &format!("same() {{ {watched}; }}; eventually same")),
            ("quoratectl lease grant", "{} | tee lease"),
            // Elections and expiry take longer on a busy machine.
            (
                "sleep 11",
                "gone() { [ -z \"$(quoratectl get services/web-1)\" ]; }; eventually gone >/dev/null; {}",
            ),
            (
                "quoratectl put greeting \"still",
                "eventually quoratectl put ready yes >/dev/null; {}",
            ),
            ("quoratectl endpoint health", "fails {}"),
        ],
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn the_page_on_tls_works() {
    follow(
        "tls",
        &[],
        &[],
        &[
            ("quoratectl endpoint health", "eventually {}"),
            ("./certificate node1", "{}…"),
            // The client ends with an error when the server closes the connection.
            ("openssl s_client", "(set +o pipefail; {})…"),
            ("ETCDCTL_ENDPOINTS=", "fails env {}"),
            ("journalctl", "{}…"),
            // A second build of the programs, from the internet.
            ("ROCKSDB_LIB_DIR=auto cargo install", "true"),
        ],
    );
}

#[prerequisites::needs(namespaces, etcd)]
#[test]
fn the_page_on_migration_works() {
    let logged = "eventually grep -F \"$(sed 's/ 3[.].*//' <<<\"{}\")\" members.log";
    let restored = "--name m1 --data-dir bumped --initial-cluster $CLUSTER --initial-advertise-peer-urls http://10.0.0.1:2380";
    follow(
        "migration",
        &["etcd", "etcdctl", "etcdutl"].map(|name| etcd_binary().with_file_name(name)),
        &[("//etcd1:", "//10.0.0.2:"), ("REVISION", "2")],
        &[
            // The page shows etcd 3.7. Older versions get warnings.
            (
                "quoratectl --endpoints http://10.0.0.1:2379 migrate check",
                "eventually {} | grep -v '^warning'",
            ),
            ("quorate --name m1", "stop 1; start 1 {}; healthy 1"),
            ("imported etcd's", logged),
            // The page shows a member with TLS.
            (
                "sudo quorate check",
                "quorate check --pid ${PIDS[2]} | grep 'Quorate can start'…",
            ),
            ("joining a cluster", logged),
            ("ready to serve", logged),
            (
                "quorateutl revert",
                "stop 1; {} 2>&1 | tail -n 1; start 1 etcd --data-dir lib/etcd; healthy 1",
            ),
            (
                "quoratectl --endpoints http://10.0.0.1:2379 endpoint hashkv",
                "move; {} | cut -d ' ' -f 2 | uniq | cmp - <(quorateutl hashkv backup.db | cut -d ' ' -f 1)",
            ),
            (
                "quorateutl snapshot restore backup.db --bump",
                &format!("{{}} {restored}"),
            ),
            (
                "etcdutl snapshot restore",
                "{} $CLUSTER --initial-advertise-peer-urls http://10.0.0.1:2380",
            ),
        ],
    );
}
