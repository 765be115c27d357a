//! Exit codes and messages of the program without a server.

use std::io::{BufRead, BufReader};
use std::process::{Command, Output, Stdio};

fn program() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quoratectl"));
    for (name, _) in std::env::vars() {
        if name.starts_with("ETCDCTL_") {
            command.env_remove(name);
        }
    }
    command
}

fn run(args: &[&str], env: &[(&str, &str)]) -> Output {
    program().args(args).envs(env.iter().copied()).output().unwrap()
}

/// Checks the exit code, and that standard error contains `error`.
#[track_caller]
fn check(args: &[&str], code: i32, error: &str) {
    let output = run(args, &[]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    assert!(stderr.contains(error), "{stderr}");
}

#[test]
fn wrong_arguments_have_etcdctls_exit_codes() {
    check(&["get"], 128, "get command needs one argument as key");
    check(&["get", "a", "--prefix", "--from-key"], 128, "choose one");
    check(&["get", "a", "--order", "up"], 4, "bad sort order up");
    check(&["get", "a", "-w", "xml"], 4, "unsupported output format");
    check(
        &["get", "a", "--cert", ""],
        128,
        "empty string is passed to --cert option",
    );
    check(
        &["get", "a", "--cert", "/no/such"],
        128,
        "KeyFile and CertFile must both be present[key: , cert: /no/such]",
    );
    check(&["get", "a", "--no-such-flag"], 1, "--no-such-flag");
    check(&["put", "k", "v", "--lease", "xyz"], 128, "expecting ID in Hex");
    check(
        &["lease", "revoke", "xyz"],
        128,
        r#"bad lease ID arg (strconv.ParseInt: parsing "xyz": invalid syntax), expecting ID in Hex"#,
    );
    check(&["member", "add", "n"], 128, "member peer urls not provided");
    check(&["watch", "a", "--"], 128, "found separator --, but no commands");
    check(
        &["compaction", "x"],
        1,
        r#"strconv.ParseInt: parsing "x": invalid syntax"#,
    );
    check(&["--endpoints=nowhere", "get", "a"], 128, "invalid endpoint");
}

/// Fault: an unset variable, or a key with a space, selects other keys or gives an account to everyone.
#[test]
fn an_empty_or_surplus_argument_is_refused_before_any_request() {
    // Two spaces, or one at the end, stand for an empty argument.
    for (line, advice) in [
        ("del --prefix ", "del --all"),
        ("del --prefix --batch=5 ", "del --all"),
        ("del --all a", "takes no argument"),
        ("del a z", "--range"),
        ("del --range a ", "--from-key"),
        ("role grant-permission r read  --prefix", "--all"),
        ("role grant-permission r read  --from-key", "--all"),
        ("role grant-permission r read  z", "--all"),
        ("role grant-permission r read a --all", "takes no key"),
        ("user add root:", "--no-password"),
        ("user add root --interactive=false", "empty password"),
        (
            "user add root --interactive=false --new-user-password=",
            "empty password",
        ),
        ("user passwd root --interactive=false", "empty password"),
        ("user add a:b --prefix=", "--all"),
        ("user add a:b --read-prefix=shop", "You probably mean shop/"),
        ("make-mirror --prefix= --prune 127.0.0.1:1", "leave out the flag"),
        (
            "make-mirror --prefix=a/ --dest-prefix= 127.0.0.1:1",
            "--no-dest-prefix",
        ),
        ("lock  true", "is empty"),
        (
            "import a.env --prune --message --dry-run",
            "followed by --dry-run",
        ),
        ("import a.env -m --if-revision=2", "followed by --if-revision"),
        ("import a.env -ym --dry-run", "followed by --dry-run"),
        ("import a.env -m --dryrun", "followed by --dryrun"),
        ("import a.env -m -h", "followed by -h"),
        ("import a.env --prefix -y", "followed by -y"),
        ("--password --dry-run import a.env", "followed by --dry-run"),
        ("make-mirror --dest-prefix --prune a:1", "followed by --prune"),
        ("elect  a", "is empty"),
        ("import a.env --replace-all", "without --prune"),
    ] {
        check(&Vec::from_iter(line.split(' ')), 128, advice);
    }
}

/// Fault: a command waits in silence, gives up where etcdctl waits, or reports a timeout without the address.
#[test]
fn an_unreachable_server_is_reported_with_its_address() {
    // Bound but not listening: the port refuses connections, and no other process can take it.
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    let endpoint = format!("--endpoints={address}");
    let message =
        format!("Error: cannot connect to {address}: connection refused\nCheck that the server is running");
    let patient = [
        "user add root:secret",
        "role add reader",
        "watch a",
        "lock a",
        "lock --timeout=1h a",
        "elect a b",
        "elect -l a",
        "lease keep-alive 1f",
        "snapshot save /no/such",
    ];
    let waiting = patient.map(|command| {
        let mut program = program();
        program.arg(&endpoint).args(command.split(' '));
        (command, program.stderr(Stdio::piped()).spawn().unwrap())
    });
    let notices = waiting.map(|(command, mut child)| {
        let mut line = String::new();
        let stderr = child.stderr.as_mut().unwrap();
        BufReader::new(stderr).read_line(&mut line).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
        (command, line)
    });
    let notice = format!("Still waiting for the server: cannot connect to {address}: connection refused\n");
    assert_eq!(notices, patient.map(|command| (command, notice.clone())));
    let failing = [
        ("get a", 1),
        ("lock --timeout=0 a", 1),
        ("--command-timeout=1ms watch a", 2),
        ("--command-timeout=1ms lock a", 1),
        ("--command-timeout=1ms elect a b", 1),
        ("--command-timeout=1ms elect -l a", 1),
        ("--command-timeout=1ms lease keep-alive 1f", 2),
        ("--user=a:b snapshot save /no/such", 5),
        ("--user=a:b get a", 2),
    ];
    let status = format!("Failed to get the status of endpoint {address} (connection refused)");
    let health = format!("{address} is unhealthy: failed to commit proposal: connection refused");
    let failing = failing.map(|(command, code)| (command, code, &message));
    let reporting = [("endpoint status", 1, &status), ("endpoint health", 1, &health)];
    // Most of them wait for their timeout.
    std::thread::scope(|scope| {
        for (command, code, message) in failing.into_iter().chain(reporting) {
            let args: Vec<&str> = [&*endpoint].into_iter().chain(command.split(' ')).collect();
            scope.spawn(move || check(&args, code, message));
        }
    });
}

#[test]
fn mistyped_commands_and_flags_get_a_suggestion() {
    check(
        &["gte", "a"],
        1,
        "unknown command \"gte\" for \"quoratectl\"\nDid you mean 'get'",
    );
    check(
        &["get", "--prefx", "a"],
        1,
        "unknown flag: --prefx\nDid you mean '--prefix'?\nRun 'quoratectl get --help' for usage.",
    );
    check(
        &["lease", "revoke"],
        128,
        "Run 'quoratectl lease revoke --help' for usage.",
    );
}

#[test]
fn flags_of_other_commands_get_advice() {
    check(
        &["lock", "a", "sh", "-c", "true"],
        1,
        "put -- before that command",
    );
    check(&["lock", "--tll", "1", "a"], 1, "Did you mean '--ttl'?");
}

/// Fault: `lock` takes `--timeout` away from its job.
#[test]
fn a_timeout_after_the_job_is_refused() {
    for (line, error) in [
        ("a job --timeout 30", "put -- before that command"),
        ("--timeout=0 a job x --timeout=30", "put -- before that command"),
        ("a --timeout 30 job", "invalid endpoint"),
        ("--timeout=0 a -- job --timeout 30", "invalid endpoint"),
    ] {
        let args = ["--endpoints=nowhere", "lock"].into_iter().chain(line.split(' '));
        check(&Vec::from_iter(args), 128, error);
    }
}

#[test]
fn ttls_take_units() {
    for command in [
        "lock a --ttl",
        "elect a b --ttl",
        "register a b --ttl",
        "lease grant",
    ] {
        let with = |ttl| Vec::from_iter(command.split(' ').chain([ttl, "--endpoints=nowhere"]));
        for ttl in ["30", "30s", "7d", "1h30m"] {
            check(&with(ttl), 128, "invalid endpoint");
        }
        let code = if command == "lease grant" { 128 } else { 1 };
        check(&with("30x"), code, "or a duration such as 30s");
    }
    check(&["register", "a", "b", "--ttl=0s"], 1, "must be between 1 and");
    check(
        &["register", "a", "b", "--check= "],
        128,
        "--check needs a command",
    );
}

#[test]
fn only_another_version_of_the_api_causes_a_warning() {
    let warns = |version| !run(&["version"], &[("ETCDCTL_API", version)]).stderr.is_empty();
    assert!(!warns("3") && warns("2"));
}

#[test]
fn commands_of_other_tools_name_the_right_one() {
    check(&["set", "a", "b"], 1, "Did you mean 'put'?");
    check(&["DELETE", "a"], 1, "Did you mean 'del'?");
    check(&["member", "delete", "1"], 1, "Did you mean 'remove'?");
}

#[test]
fn commands_work_in_any_letter_case() {
    // The errors are about the arguments, so the commands were recognized.
    check(&["GET"], 128, "get command needs one argument as key");
    check(
        &["--password", "Lease", "Lease", "REVOKE", "REVOKE"],
        128,
        "parsing \"REVOKE\"",
    );
    check(
        &["GTE", "a"],
        1,
        "unknown command \"GTE\" for \"quoratectl\"\nDid you mean 'get'",
    );
}

fn stdout(args: &[&str]) -> String {
    let output = run(args, &[]);
    assert!(output.status.success(), "{args:?}");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn help_names_arguments_and_has_examples() {
    let help = stdout(&["get", "--help"]);
    for part in [
        "Usage: quoratectl get [OPTIONS] <KEY> [RANGE_END]\n",
        "--prefix ",
        "Examples:\n  # Read one key\n  quoratectl get greeting\n",
    ] {
        assert!(help.contains(part), "{help}");
    }
    assert_eq!(stdout(&["help", "get"]), help);
    let overview = stdout(&["--help"]);
    for part in [
        "Keys and values:\n  get ",
        "Common flags:\n",
        "--endpoints <ADDRESSES>",
    ] {
        assert!(overview.contains(part), "{overview}");
    }
    assert_eq!(stdout(&[]), overview);
}

#[test]
fn a_flag_and_its_environment_variable_conflict() {
    let env = [("ETCDCTL_WRITE_OUT", "xml")];
    assert_eq!(run(&["get", "a"], &env).status.code(), Some(4));
    let both = run(&["get", "a", "-w", "json"], &env);
    assert_eq!(both.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&both.stderr).contains("ETCDCTL_WRITE_OUT"));
}

#[test]
fn quotes_around_endpoints_are_ignored() {
    for list in [r#""a:1","b:2""#, r#""a:1,b:2""#, "'a:1, b:2'"] {
        // The format is rejected before any connection is opened.
        let output = run(
            &["get", "a", "--debug", "-w", "xml"],
            &[("ETCDCTL_ENDPOINTS", list)],
        );
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(stderr.contains("[a:1,b:2]"), "{stderr}");
    }
}

/// Fault: a password ends up in the log of a job.
#[test]
fn no_secret_is_printed() {
    for variable in [
        ("ETCDCTL_USER", "root:hunter2"),
        ("ETCDCTL_PASSWORD", "hunter2"),
        ("ETCDCTL_AUTH_JWT_TOKEN", "hunter2"),
        ("ETCDCTL_ENDPOINTS", "http://root:hunter2@127.0.0.1:1"),
        ("ETCDCTL_PASSWD", "hunter2"),
        ("ETCDCTL_DEST_PASSWORD", "hunter2"),
    ] {
        // The format is rejected before any connection is opened.
        let output = run(&["get", "a", "--debug", "-w", "xml"], &[variable]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(
            stderr.contains(variable.0) && !stderr.contains("hunter2"),
            "{stderr}"
        );
    }
}

#[test]
fn commands_can_be_abbreviated_and_boolean_flags_take_a_value() {
    // The error is about the arguments, so the command was recognized.
    for (short, command) in [("lo", "lock"), ("loc", "lock")] {
        check(&[short], 128, &format!("Run 'quoratectl {command} --help'"));
    }
    check(&["mem", "rem"], 128, "member ID is not provided");
    check(
        &["get", "--prefix=false", "--from-key=true", "a", "b"],
        128,
        "too many arguments",
    );
}

/// Fault: `get` is taken for the value of the flag, and its key for the command.
#[test]
fn a_switch_before_its_command_does_not_select_another_command() {
    check(&["--prefix", "get", "del"], 1, "unknown flag: --prefix");
}

#[test]
fn version_prints_the_versions_of_etcd_and_quorate() {
    let text = stdout(&["version"]);
    assert_eq!(stdout(&["--version"]), text);
    assert!(
        text.starts_with("etcdctl version: 3.7.1\nAPI version: 3.7\nquoratectl version: "),
        "{text}"
    );
}

/// Fault: scripts contain all flags of all commands, 100 kB and more, which each new shell has to read.
#[test]
fn completion_scripts_are_small() {
    for shell in ["bash", "zsh", "fish"] {
        let script = stdout(&["completion", shell]);
        assert!(script.contains("__complete") && script.len() < 1000, "{script}");
    }
    assert!(stdout(&["completion", "powershell"]).contains("move-leader"));
    check(&["completion", "tcsh"], 1, "invalid argument");
}

#[test]
fn commands_flags_and_formats_are_completed() {
    let complete = |words: &str| {
        let words: Vec<&str> = words.split(' ').collect();
        let index = (words.len() - 1).to_string();
        let args: Vec<&str> = ["__complete", "bash", &index].into_iter().chain(words).collect();
        stdout(&args).lines().collect::<Vec<_>>().join(" ")
    };
    assert_eq!(complete("quoratectl mem"), "member");
    assert_eq!(
        complete("quoratectl lease "),
        "grant revoke timetolive list keep-alive"
    );
    // A hidden command is offered only when no other one matches.
    assert_eq!(complete("quoratectl lease o"), "owners");
    assert_eq!(complete("quoratectl get --pre"), "--prefix");
    assert_eq!(complete("quoratectl get --endp"), "--endpoints");
    assert_eq!(complete("quoratectl get -w j"), "json");
    assert_eq!(complete("quoratectl get --write-out = t"), "table");
    assert_eq!(complete("quoratectl get --order "), "ASCEND DESCEND");
}

#[test]
fn every_command_has_a_manual_page() {
    let dir = concat!(env!("CARGO_TARGET_TMPDIR"), "/man");
    stdout(&["man", dir]);
    let page = |name: &str| std::fs::read_to_string(format!("{dir}/{name}.1")).unwrap();
    assert!(page("quoratectl").contains("quoratectl\\-lease(1)"));
    let grant = page("quoratectl-lease-grant");
    for part in [".SH SYNOPSIS", ".SH EXAMPLES", "quoratectl lease grant 60"] {
        assert!(grant.contains(part), "{grant}");
    }
}
