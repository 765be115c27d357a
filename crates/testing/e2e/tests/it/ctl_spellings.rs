//! Generated command lines for etcdctl and quoratectl. Whatever etcdctl accepts must have the same result.

use crate::ctl::quoratectl;
use e2e::Cluster;
use prerequisites::needs;
use std::process::Command;

const BOOLEANS: &[&str] = &["1", "t", "T", "True", "TRUE", "0", "f", "F", "False", "FALSE"];
const INTEGERS: &[&str] = &["+2", "0x2", "0X_2", "0o2", "0b10", "02", "1_0", "-0", "-1"];
const DURATIONS: &[&str] = &["+1m", "1.5m", ".5h", "1m30s", "90.s", "60000000µs", "60000000us"];

/// The differences in docs/etcd/differences.md#smaller-differences.
const LEFT_OUT: &[&str] = &["help", "snapshot restore", "snapshot status", "--no-descriptions"];

/// Returns whether a program succeeds, and its output. Words such as `ETCDCTL_HEX=1` are variables.
fn run(mut program: Command, line: &str) -> (bool, String) {
    for word in line.split(' ') {
        match word.split_once('=').filter(|_| word.starts_with("ETCDCTL_")) {
            Some((name, value)) => program.env(name, value),
            None => program.arg(word),
        };
    }
    let output = program.output().unwrap();
    let is_ok = output.status.success();
    let text = if is_ok { output.stdout } else { output.stderr };
    (is_ok, String::from_utf8_lossy(&text).into_owned())
}

/// Returns the items of the sections of a help text whose title is selected.
fn items(help: &str, is_selected: impl Fn(&str) -> bool) -> Vec<&str> {
    let mut title = String::new();
    let is_item = |line: &&str| {
        if !line.is_empty() && !line.starts_with(char::is_whitespace) {
            title = line.to_lowercase();
        }
        line.starts_with(char::is_whitespace) && !line.trim().is_empty() && is_selected(&title)
    };
    help.lines().filter(is_item).map(str::trim).collect()
}

/// Returns the name and the spellings of a flag in etcdctl's help: `--rev int` in 3.7, `--rev=0` in 3.5.
fn typed_flag(item: &str) -> Option<(&str, &'static [&'static str])> {
    let flag = item[item.find("--")?..].split('\t').next()?.split("  ").next()?;
    let (name, kind) = flag.split_at(flag.find([' ', '=', '[']).unwrap_or(flag.len()));
    match kind.trim() {
        _ if name == "--help" => None,
        "" | "[=false]" | "[=true]" => Some((name, BOOLEANS)),
        "int" | "uint" => Some((name, INTEGERS)),
        kind => kind
            .strip_prefix('=')?
            .parse::<i64>()
            .ok()
            .map(|_| (name, INTEGERS)),
    }
}

/// Returns the commands in etcdctl's help, each with its help.
fn commands(parent: &str) -> Vec<(String, String)> {
    let (_, help) = run(Command::new("etcdctl"), format!("{parent} --help").trim());
    let mut found = vec![(parent.to_owned(), help.clone())];
    for item in items(&help, |title| title.trim_end_matches(':').ends_with("commands")) {
        // etcdctl 3.5 also lists the commands below each one.
        let path = format!("{parent} {}", item.split_whitespace().next().unwrap());
        if !LEFT_OUT.contains(&path.trim()) && !found.iter().any(|(known, _)| known == path.trim()) {
            found.extend(commands(path.trim()));
        }
    }
    found
}

/// Fault: a flag of some command lacks Go's spellings, or a new command makes an abbreviation ambiguous.
#[needs("etcdctl")]
#[test]
fn all_commands_accept_the_spellings_of_etcdctl() {
    let commands = commands("");
    let mut lines = Vec::new();
    for (path, help) in &commands[1..] {
        let flags = items(help, |title| title.ends_with("flags:") || title == "options:");
        let flags = flags.into_iter().filter_map(typed_flag);
        // Each value is parsed, although only the last one counts.
        let spelled = flags
            .filter(|(name, _)| !LEFT_OUT.contains(name))
            .flat_map(|(name, values)| {
                let values = values.iter().filter(|value| **value != "-1");
                values.map(move |value| format!(" {name}={value}"))
            });
        lines.push(format!("{path}{} --help", spelled.collect::<String>()));
        // The shortest abbreviation is the first to become ambiguous.
        let is_unique = |len: &usize| {
            let is_sibling = |other: &String| other.split(' ').count() == path.split(' ').count();
            let others = commands
                .iter()
                .map(|(other, _)| other)
                .filter(|other| is_sibling(other));
            others.filter(|other| other.starts_with(&path[..*len])).count() == 1
        };
        let first = path.rfind(' ').map_or(1, |space| space + 2);
        lines.extend(
            (first..path.len())
                .find(is_unique)
                .map(|len| format!("{} -h", &path[..len])),
        );
    }
    let rejected = lines.iter().filter_map(|line| {
        let (is_ok, error) = run(Command::new(quoratectl(&[]).binary), line);
        (!is_ok && run(Command::new("etcdctl"), line).0).then(|| format!("{line}: {error}"))
    });
    assert_eq!(rejected.collect::<Vec<_>>(), [""; 0]);
    assert!(commands.len() > 50, "{lines:?}");
    assert!(
        lines
            .iter()
            .any(|line| line.contains("--ttl=0x2") && line.starts_with("lock"))
    );
    assert!(lines.iter().any(|line| line.contains("--learner=T")));
}

/// Returns command lines that read the keys `k1` to `k3` at `address`.
fn reads(address: &str) -> Vec<String> {
    let port = address.rsplit(':').next().unwrap();
    let mut lines = Vec::new();
    let mut add = |template: &str, values: &[&str]| {
        lines.extend(values.iter().map(|value| template.replace("{}", value)));
    };
    add("get k --prefix={}", BOOLEANS);
    add("get k --prefix --limit {}", INTEGERS);
    add("get k1 --command-timeout={}", DURATIONS);
    add("ETCDCTL_HEX={} get k1", &["1", "F", "yes", ""]);
    add(
        "ETCDCTL_{} get k1",
        &["DIAL_TIMEOUT=3", "MAX_RECV_BYTES=0x1000", "API=3"],
    );
    let formats = [
        "-wprotobuf",
        "-w=protobuf",
        "-w protobuf",
        "-w json --write-out simple",
    ];
    let others = [
        "--limit 1",
        "--limit=1",
        "--keys-only=1",
        "--order descend --sort-by Key",
        "--hex",
        "--help=false",
    ];
    let limits = [
        "--keepalive-time=-1s",
        "--max-request-bytes -1",
        "--insecure-transport=T",
        "--user=",
    ];
    for place in ["{} get --prefix k", "get {} --prefix k", "get k --prefix {}"] {
        add(place, &[&formats[..], &others, &limits].concat());
    }
    add(
        "{}",
        &[
            "get -- k1",
            "get -- --prefix",
            "get - --from-key",
            "g k1",
            "lease list word",
        ],
    );
    add(
        "{}",
        &["lease --keys=1 timetolive 1f", "--keys=true lease timetolive +1F"],
    );
    for line in &mut lines {
        *line = format!("--endpoints={address} {line}");
    }
    let lists = [
        "{},",
        ",{}",
        "\"{}\"",
        "\"{}\",\"{}\"",
        "HTTP://{}",
        "http://{}/",
        "http://{}/v3",
        "{} --endpoints {}",
    ];
    let lists = lists.iter().map(|list| list.replace("{}", address));
    let lists = lists.chain([format!(":{port}"), format!("localhost:{port}")]);
    lines.extend(lists.map(|list| format!("get k1 --endpoints {list}")));
    lines
}

/// Fault: a spelling is rejected, or has another meaning.
#[needs("etcdctl")]
#[tokio::test(flavor = "multi_thread")]
async fn spellings_mean_the_same_as_in_etcdctl() {
    let cluster = Cluster::start(1).await;
    let ctl = quoratectl(&cluster.endpoints());
    for key in ["k1", "k2", "k3"] {
        ctl.ok(&["put", key, "value"]);
    }
    let lines = reads(&format!("127.0.0.1:{}", cluster.members[0].client_port));
    let (mut accepted, mut differences) = (0, Vec::new());
    for line in &lines {
        let theirs = run(Command::new("etcdctl"), line);
        let ours = run(Command::new(&ctl.binary), line);
        accepted += usize::from(theirs.0);
        if theirs.0 && ours != theirs {
            differences.push(format!("{line}: {ours:?} instead of {theirs:?}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
    assert!(
        accepted > lines.len() * 9 / 10,
        "etcdctl accepts {accepted} of {}",
        lines.len()
    );
}
