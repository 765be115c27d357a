//! The load generator with a real server.

use e2e::{Cluster, binary};
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;
use tokio::time::Instant;

fn bench(args: &[&str]) -> String {
    let program = binary("QUORATE_BENCH_BIN", "quorate-bench");
    let output = Command::new(&program)
        .args(args)
        .output()
        .unwrap_or_else(|error| panic!("{} does not run: {error}", program.display()));
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned());
    assert!(output.status.success(), "{args:?}: {out}{err}");
    out
}

fn run(workload: &str, endpoint: &str, label: &str, file: &Path) -> serde_json::Value {
    let file_name = file.display().to_string();
    let small = "--seconds 0.2 --warmup 0.05 --keys 2000 --clients 16 --conns 4 --watchers 40 --events 200 \
                 --leases 100 --ttl 3 --background 200 --fault true";
    let mut args = vec![
        "run",
        workload,
        "--endpoints",
        endpoint,
        "--label",
        label,
        "--json",
        &file_name,
    ];
    args.extend(small.split_whitespace());
    // Stands in for etcd's program, whose summary `witness` reads.
    let summary = "sleep 0.2; echo 'Total: 0.2 secs.'; echo 'Requests/sec: 50'; echo '50% in 0.01 secs.'";
    match workload {
        "during-command" => args.extend(["--command", "sleep 0.2"]),
        "witness" => args.extend(["--command", summary, "--total", "10"]),
        _ => {}
    }
    bench(&args);
    let text = std::fs::read_to_string(file).expect("the result was written");
    serde_json::from_str(&text).expect("the result is JSON")
}

/// Catches workloads whose requests are rejected, or that never finish.
#[tokio::test(flavor = "multi_thread")]
async fn every_workload_runs_without_errors() {
    let cluster = Cluster::start(1).await;
    let endpoint = cluster.members[0].endpoint();
    let dir = tempfile::tempdir().expect("a directory for results");
    let list = bench(&["list"]);
    let workloads: Vec<&str> = list
        .lines()
        .filter_map(|line| line.split_whitespace().next())
        .collect();
    assert!(workloads.len() > 20, "{list}");
    for workload in workloads {
        let result = run(workload, &endpoint, "", &dir.path().join("result.json"));
        for phase in result["phases"].as_array().expect("a list of phases") {
            assert_eq!(phase["errors"], 0, "{workload}: {phase}");
            assert!(phase["operations"].as_u64() > Some(0), "{workload}: {phase}");
            assert!(
                phase["latency"]["p50"].as_f64() > Some(0.0),
                "{workload}: {phase}"
            );
        }
    }
}

/// Catches a report that finds differences between two runs on the same server.
#[tokio::test(flavor = "multi_thread")]
async fn report_finds_no_difference_on_the_same_server() {
    let cluster = Cluster::start(1).await;
    let endpoint = cluster.members[0].endpoint();
    let dir = tempfile::tempdir().expect("a directory for results");
    let results = dir.path().join("results.jsonl");
    let mut lines = String::new();
    for label in ["page.quorate.1", "page.etcd.1"] {
        let file = dir.path().join("result.json");
        run("page", &endpoint, label, &file);
        lines += &std::fs::read_to_string(file).expect("the result was written");
    }
    std::fs::write(&results, lines).expect("a file of results");
    let report = bench(&["report", &results.display().to_string()]);
    assert!(report.contains("| page |"), "{report}");
    assert!(report.contains("In 1 of 1 workloads"), "{report}");
}

/// Catches a fill that continues although the server rejects each of its transactions.
#[tokio::test(flavor = "multi_thread")]
async fn fill_fails_at_once_if_its_transactions_are_too_large() {
    let cluster = Cluster::start(1).await;
    let endpoint = cluster.members[0].endpoint();
    for (workload, size, cause) in [
        ("fill", "--value-size 16384", "request is too large"),
        ("fill", "--value-size 50000", "larger than max"),
        ("fill", "--limit 1000", "too many operations"),
        ("page", "--value-size 50000", "larger than max"),
    ] {
        let mut run = Command::new(binary("QUORATE_BENCH_BIN", "quorate-bench"))
            .args(["run", workload, "--endpoints", &endpoint])
            .args("--keys 1000000000 --conns 2 --clients 4".split(' '))
            .args(size.split(' '))
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program runs");
        let deadline = Instant::now() + Duration::from_secs(60);
        while run.try_wait().expect("a status").is_none() && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        run.kill().expect("the program ends");
        let output = run.wait_with_output().expect("its output");
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{workload} {size}: {error}");
        assert!(
            error.contains(cause) && error.contains("--limit"),
            "{workload} {size}: {error}"
        );
    }
}

/// Catches a generator that ends with its connections, resumes watches at the wrong revision, or writes to a store in use.
#[tokio::test(flavor = "multi_thread")]
async fn the_control_plane_load_continues_through_a_restart() {
    let mut cluster = Cluster::start(1).await;
    let file = cluster.dir().join("result.json");
    let mut command = Command::new(binary("QUORATE_BENCH_BIN", "quorate-bench"));
    command
        .args("control-plane --nodes 300 --warmup 0 --until-eof --compact-every 3600".split(' '))
        .args(["--endpoints", &cluster.members[0].endpoint(), "--json"])
        .arg(&file)
        .stdin(Stdio::piped())
        .stderr(Stdio::piped());
    let mut run = command.spawn().expect("the program runs");
    let mut log = BufReader::new(run.stderr.take().expect("a pipe")).lines();
    assert!(log.any(|line| line.expect("text") == "measuring"));
    wait_for_writes(&cluster).await;
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.wait_ready().await;
    wait_for_writes(&cluster).await;
    // Waiting closes the program's input.
    assert!(run.wait().expect("a status").success());

    let text = std::fs::read_to_string(file).expect("the result was written");
    let result: serde_json::Value = serde_json::from_str(&text).expect("the result is JSON");
    assert_eq!(result["unanswered"], 0, "{result}");
    for watch in result["watches"].as_array().expect("a list of watches") {
        assert!(watch["resumed"].as_u64() > Some(0), "{watch}");
        for fault in ["missed", "wrong", "undelivered"] {
            assert_eq!(watch[fault], 0, "{watch}");
        }
    }
    assert!(result["watches"][0]["events"].as_u64() > Some(0), "{result}");

    let again = command.output().expect("the program runs");
    assert!(
        String::from_utf8_lossy(&again.stderr).contains("start with an empty store"),
        "{again:?}"
    );
}

async fn wait_for_writes(cluster: &Cluster) {
    let index = async || cluster.status(0).await.expect("a status").raft_applied_index();
    let goal = index().await + 20;
    let deadline = Instant::now() + Duration::from_secs(120);
    while index().await < goal {
        assert!(Instant::now() < deadline, "the generator does not write");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
