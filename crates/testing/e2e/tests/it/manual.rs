//! Fault: the commands in the manual do not work, or print something else than the page shows.

use e2e::{binary, etcd_binary, server_binary};
use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use tempfile::TempDir;

/// A command of a page, and the output that the page shows for it.
struct Step {
    command: String,
    output: Option<String>,
}

fn repository() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn read(path: &str) -> String {
    std::fs::read_to_string(repository().join(path)).unwrap()
}

/// Returns the text of these files of `programs/manual`.
fn scripts(names: &[&str]) -> String {
    let text = |name| read(&format!("crates/testing/e2e/programs/manual/{name}.sh"));
    names.iter().map(text).collect()
}

/// Returns a new directory whose `bin` has Quorate's programs and these others.
fn install(programs: &[PathBuf]) -> TempDir {
    let work = TempDir::new().unwrap();
    let bin = work.path().join("bin");
    std::fs::create_dir(&bin).unwrap();
    let ours = [
        server_binary(),
        binary("QUORATECTL_BIN", "quoratectl"),
        binary("QUORATEUTL_BIN", "quorateutl"),
    ];
    for program in ours.iter().chain(programs) {
        std::os::unix::fs::symlink(program, bin.join(program.file_name().unwrap())).unwrap();
    }
    work
}

/// Runs a script in a network of its own. All its processes end with it.
fn run(work: &TempDir, script: &str) -> Output {
    let root = work.path().to_str().unwrap();
    std::fs::write(work.path().join("script"), script).unwrap();
    Command::new("unshare")
        .args(["--net", "--pid", "--mount-proc", "--kill-child", "bash", "script"])
        .env("PATH", format!("{root}/bin:{}", std::env::var("PATH").unwrap()))
        .env("REPOSITORY", repository())
        .env_remove("ETCD_BIN")
        .current_dir(root)
        .output()
        .unwrap()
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

/// Runs the commands of a page in one shell, after the script with its name in `programs/manual`.
/// A rule is the beginning of a command,
/// and what runs in its place, with `{}` for the command itself up to an ellipsis. `…` in a rule leaves the output
/// unchecked.
fn follow(page: &str, programs: &[PathBuf], replacements: &[(&str, &str)], rules: &[(&str, &str)]) {
    let (_, name) = page.split_once('/').unwrap();
    follow_text(name, &text(&[page]), programs, replacements, rules);
}

/// Like [`follow`], for a text that is not exactly the page `name`.
fn follow_text(
    name: &str,
    page: &str,
    programs: &[PathBuf],
    replacements: &[(&str, &str)],
    rules: &[(&str, &str)],
) {
    let work = install(programs);
    let root = work.path().to_str().unwrap();
    let page = page.replace("/var/lib/", &format!("{root}/lib/"));
    let mut steps = steps(&page.replace("/etc/quorate/", &format!("{root}/etc/quorate/")));
    for (begin, _) in rules {
        assert!(
            steps.iter().any(|step| step.command.starts_with(begin)),
            "the page lacks {begin:?}"
        );
    }
    let mut script = scripts(&["common", name]);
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
    let result = run(&work, &script);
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
fn the_examples_in_the_readme_work() {
    let readme = read("README.md");
    let blocks = readme.split("```").filter(|block| block.starts_with("console\n"));
    let examples: String = blocks.map(|block| format!("```{block}```\n")).collect();
    let start = "```sh\neval \"$(scripts/cluster | grep '^ *export ')\"\n```\n";
    follow_text(
        "quick-start",
        &format!("{start}{examples}"),
        &[],
        &[],
        &[
            ("quoratectl register", "{}"),
            // On a busy machine, the member adds how far off the time can be.
            ("quoratectl rollback", "{} | sed -E 's/ ±[0-9]+ s//; /^$/d'"),
            ("quoratectl lock", "{}"),
        ],
    );
}

#[prerequisites::needs(namespaces)]
#[test]
fn the_quick_start_works() {
    let watched = "cmp <(grep -A 100 -m 1 '^PUT' $REPOSITORY/docs/start/quick-start.md | sed '/^```/,$d') <(grep . $HOME/watched)";
    follow(
        "start/quick-start",
        &[],
        &[
            ("2e2ba28507dac209", "$(cut -d ' ' -f 2 lease)"),
            // The test needs no time to copy the lease's ID.
            ("grant 30", "grant 10"),
            ("sleep 31", "sleep 11"),
        ],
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
                "sleep 31",
                "gone() { [ -z \"$(quoratectl get services/web-1)\" ]; }; eventually gone >/dev/null; {}",
            ),
            (
                "quoratectl put greeting \"still",
                "eventually quoratectl put ready yes >/dev/null; {}",
            ),
            ("quoratectl endpoint health", "fails {}"),
            (
                "quorate --data-dir",
                "{} 2>alone &\neventually grep -q 'serving client traffic' alone >/dev/null; kill $!",
            ),
        ],
    );
}

#[prerequisites::needs(namespaces)]
#[test]
fn the_page_on_the_data_model_works() {
    follow(
        "start/data-model",
        &[],
        &[],
        &[
            (
                "quoratectl txn",
                "swap() { {} }; swap | grep -x SUCCESS; swap | grep -x FAILURE",
            ),
            (
                "quoratectl watch",
                "({}) >watched & eventually grep -x red watched; grep -x green watched",
            ),
        ],
    );
}

#[prerequisites::needs(namespaces, "curl", "jq")]
#[test]
fn the_page_on_the_json_api_works() {
    follow(
        "apps/json-api",
        &[],
        &[],
        &[
            ("curl -sN", "({}) >watched & eventually grep Ynll watched"),
            (
                "token=",
                "quoratectl auth enable; ({}) | jq -e .header; quoratectl --user root:secret auth disable",
            ),
        ],
    );
}

#[prerequisites::needs(namespaces)]
#[test]
fn the_backup_tutorial_works() {
    // A reader is slower than the process is to die.
    follow(
        "recover/practice",
        &[],
        &[("rm -r data", "wait $server || true; rm -r data")],
        &[
            ("quorate --config-file", "{}eventually quoratectl endpoint health"),
            ("quorateutl backup verify", "backed_up {}"),
            ("quoratectl rollback --change", "echo y | {}"),
            ("quoratectl rollback", "{} | grep -e '--change 4$'…"),
        ],
    );
}

#[prerequisites::needs(namespaces, etcd)]
#[test]
fn the_page_on_migration_works() {
    let logged = "eventually grep -F \"$(sed 's/ 3[.].*//' <<<\"{}\")\" members.log";
    follow_text(
        "migration",
        &parts("etcd/migrate", &["Clusters with etcd members"])[0],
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
                "etcdutl snapshot restore",
                "{} $CLUSTER --initial-advertise-peer-urls http://10.0.0.1:2380",
            ),
        ],
    );
}

/// Returns the commands of a page with procedures. A command is a line with a prompt, a block of `sh`, `yaml` or
/// `ini`, or code after a colon at the end of a line. A block of `text` directly after another block is its output.
fn procedure_steps(page: &str) -> Vec<Step> {
    let step = |command: &str| Step {
        command: command.trim_end().to_owned(),
        output: None,
    };
    let mut found = Vec::new();
    let parts: Vec<&str> = page.split("```").collect();
    for pair in parts.chunks(2) {
        let inline = pair[0].lines().filter_map(|line| {
            let (words, code) = line.strip_suffix('`')?.rsplit_once('`')?;
            words.ends_with(": ").then_some(code)
        });
        found.extend(inline.map(step));
        let Some((language, text)) = pair.get(1).and_then(|block| block.split_once('\n')) else {
            continue;
        };
        let indent = pair[0].rsplit('\n').next().unwrap();
        let lines = text.lines().map(|line| line.strip_prefix(indent).unwrap_or(line));
        let text = lines.collect::<Vec<_>>().join("\n");
        match language {
            "console" => found.extend(steps(&format!("```\n{text}```"))),
            "sh" | "yaml" | "ini" => found.push(step(&text)),
            "text" if pair[0].trim().is_empty() => found.last_mut().unwrap().output = Some(text),
            "text" | "json" | "go" => {}
            _ => panic!("a block needs a known language: {text}"),
        }
    }
    found
}

/// Runs `programs/manual/SCENARIO.sh`, which must take all commands of `text` in their order. `procedures.sh` has the
/// functions for that, `machines.sh` has the cluster, and `clients.sh` its watcher and its lock holder.
fn rehearse(scenario: &str, text: &str) {
    rehearse_with(&["common", "procedures", "machines", "clients", scenario], text);
}

fn rehearse_with(names: &[&str], text: &str) {
    rehearse_in(install(&[]), names, text);
}

fn rehearse_in(work: TempDir, names: &[&str], text: &str) {
    let directory = work.path().join("steps");
    std::fs::create_dir(&directory).unwrap();
    for (number, step) in (1..).zip(procedure_steps(text)) {
        std::fs::write(directory.join(format!("{number}.command")), step.command).unwrap();
        if let Some(output) = step.output {
            std::fs::write(directory.join(format!("{number}.shown")), output).unwrap();
        }
    }
    let script = scripts(names) + "finish\n";
    let result = run(&work, &script);
    println!("{}", String::from_utf8_lossy(&result.stdout));
    assert!(
        result.status.success(),
        "{}",
        String::from_utf8_lossy(&result.stderr)
    );
}

/// Returns a page, cut before each of these headings.
fn parts(name: &str, headings: &[&str]) -> Vec<String> {
    let mut parts = vec![read(&format!("docs/{name}.md"))];
    for heading in headings {
        let last = parts.last_mut().unwrap();
        let rest = last.split_off(last.find(&format!("# {heading}\n")).expect(heading));
        parts.push(rest);
    }
    parts
}

/// Joins pages and sections, which are given as `page` or `page#Heading`. A section ends at the next `##` heading.
fn text(names: &[&str]) -> String {
    let part = |name: &&str| {
        let Some((page, heading)) = name.split_once('#') else {
            return read(&format!("docs/{name}.md"));
        };
        let rest = parts(page, &[heading]).swap_remove(1);
        rest.split("\n## ").next().unwrap().to_owned()
    };
    names.iter().map(part).collect()
}

#[prerequisites::needs(namespaces, "openssl", "curl", "setpriv", "python3")]
#[test]
fn a_secure_cluster_is_set_up_renewed_and_restored_on_three_hosts() {
    let production = parts("operate/production", &["Applications"]);
    let pages = [
        production[0].clone(),
        text(&["apps/service-discovery#Deploy a service with a health check"]),
        production[1].clone(),
        text(&[
            "operate/members#Change the members",
            "operate/certificates",
            "reference/protocol",
        ]),
    ]
    .concat();
    rehearse_with(
        &["common", "procedures", "hosts", "workstation", "production"],
        &pages,
    );
}

/// Fault: a service drops out of the registry or misses a setting when a member's machine fails, or the proxy lends its user to
/// somebody else.
#[prerequisites::needs(namespaces, "go", "setpriv", "useradd", "jq")]
#[test]
fn go_zero_services_stay_listed_when_a_machine_fails() {
    let work = install(&[]);
    let built = Command::new("go")
        .args(["build", "-modcacherw", "-buildvcs=false", "-tags=no_k8s", "-o"])
        .args([work.path().join("bin"), "./...".into()])
        .current_dir(repository().join("docs/apps/code/go-zero"))
        .output()
        .unwrap();
    assert!(
        built.status.success(),
        "{}",
        String::from_utf8_lossy(&built.stderr)
    );
    let scripts = ["common", "procedures", "hosts", "workstation", "go-zero"];
    rehearse_in(work, &scripts, &text(&["apps/go-zero"]));
}

/// Fault: the installer destroys the operator's keys, or takes a member that waits for the others for one that has failed.
#[prerequisites::needs(namespaces, "openssl", "setpriv")]
#[test]
fn the_installer_respects_what_the_operator_has_added() {
    rehearse_with(
        &["common", "procedures", "hosts", "workstation", "installer"],
        &text(&["operate/manual-setup#The installer"]),
    );
}

/// Fault: `setup apply` fails a request, goes on after a bad setting, or cannot continue after it was killed.
#[prerequisites::needs(namespaces, "setpriv", "jq")]
#[test]
fn a_description_is_applied_through_mistakes_and_failures() {
    rehearse_with(&["common", "procedures", "hosts", "workstation", "apply"], "");
}

/// `scripts/checks/soak` runs them on a cluster that the last release has set up.
#[prerequisites::needs(namespaces, "setpriv", "jq")]
#[test]
fn the_procedures_work_one_after_the_other_on_three_hosts() {
    let sections = [
        text(&[
            "operate/upgrade",
            "operate/audit#Enable audit logging",
            "operate/audit#Search the log",
            "operate/backup#Continuous backup",
            "operate/replicas#Add a replica",
            "operate/manual-setup#Add a member",
            "operate/manual-setup#Remove a member",
            "operate/members#Replace one member",
        ]),
        parts("operate/storage-engines", &["Change the engine", "In containers"]).swap_remove(1),
        text(&[
            "operate/certificates#Renew a certificate",
            "operate/certificates#Revoke a certificate",
            "operate/backup#Check the backup",
            "operate/backup#Snapshot files",
            "recover/restore#Restore the members",
        ]),
    ];
    rehearse_with(
        &["common", "procedures", "hosts", "workstation", "operations"],
        &sections.concat(),
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn a_lost_quorum_returns_and_a_lost_cluster_is_restored() {
    let outages = parts("recover/outage", &["Continue from one member"]).swap_remove(0);
    rehearse(
        "emergency-restore",
        &(outages + &text(&["recover/restore#Restore the members"])),
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn a_member_is_forced_and_replaced_and_the_force_is_undone() {
    let sections = [
        "recover/outage#Continue from one member",
        "operate/members#Replace one member",
        "recover/rare#Undo a recovery",
    ];
    rehearse("emergency-force", &text(&sections));
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn a_split_brain_is_ended() {
    rehearse("emergency-split-brain", &read("docs/recover/split-brain.md"));
}

#[prerequisites::needs(namespaces)]
#[test]
fn a_full_store_accepts_writes_again() {
    rehearse_with(
        &["common", "procedures", "full-store"],
        &text(&["recover/troubleshooting#Recover from a full store"]),
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn a_continuous_backup_is_set_up_checked_and_restored() {
    let sections = [
        "operate/backup#Continuous backup",
        "operate/backup#Encrypt the backup",
        "operate/backup#Check the backup",
        "recover/restore#Point-in-time recovery",
        "apps/undo#Restore one prefix",
        "operate/backup#Delete old backups",
        "recover/rare#Choose a timeline",
    ];
    rehearse("backup-continuous", &text(&sections));
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn restore_on_start_and_snapshot_files_work() {
    rehearse(
        "backup-others",
        &text(&["recover/rare#Restore on start", "operate/backup#Snapshot files"]),
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn replicas_are_added_and_the_sites_are_switched() {
    let switch = parts("operate/replicas", &["Standby sites", "Promote the standby"]).swap_remove(1);
    rehearse(
        "replicas-switch",
        &(text(&["operate/manual-setup#Add a replica by hand"]) + &switch),
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn the_standby_is_promoted_and_the_old_site_returns() {
    rehearse(
        "replicas-promotion",
        &parts("operate/replicas", &["Promote the standby"])[1],
    );
}

#[prerequisites::needs(namespaces, "openssl")]
#[test]
fn a_restore_refuses_mistakes_and_empty_machines_join_it() {
    rehearse("restore-mistakes", "");
}
