//! Ceilings for the wake-ups and system calls of one request at the leader, summed over three members. Instruction counts see
//! neither.

use e2e::{Cluster, Setup, eventually};
use prerequisites::needs;
use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::process::Command;
use std::time::Duration;

/// For a put, and for a get: a little above the counts.
const WAKE_UPS_MAX: [usize; 2] = [13, 9];
const SYSTEM_CALLS_MAX: [usize; 2] = [54, 31];

const REQUESTS: usize = 100;
/// Lets the followers finish a request.
const PAUSE: Duration = Duration::from_millis(20);

/// Returns by how much a put and a get raise a counter. The lower quartile leaves out heartbeats and other timers.
async fn costs(cluster: &mut Cluster, mut counter: impl FnMut(&Cluster) -> usize) -> [usize; 2] {
    let leader = cluster.leader().await;
    let mut client = cluster.client_of(leader).await;
    let mut samples = [Vec::new(), Vec::new()];
    for (samples, is_put) in samples.iter_mut().zip([true, false]) {
        for _ in 0..REQUESTS {
            let before = counter(cluster);
            match is_put {
                true => drop(client.put("key", "value", None).await.unwrap()),
                false => drop(client.get("key", None).await.unwrap()),
            }
            tokio::time::sleep(PAUSE).await;
            // A thread that ends takes its count with it.
            samples.extend(counter(cluster).checked_sub(before));
        }
        samples.sort_unstable();
    }
    samples.map(|samples| samples[samples.len() / 4])
}

/// Returns a field of the status of every thread of every member.
fn thread_fields(cluster: &Cluster, field: &str) -> Vec<usize> {
    let threads = cluster.members.iter();
    let threads =
        threads.flat_map(|member| fs::read_dir(format!("/proc/{}/task", member.pid().unwrap())).unwrap());
    let statuses = threads.filter_map(|thread| fs::read_to_string(thread.ok()?.path().join("status")).ok());
    let value = |status: String| {
        status
            .lines()
            .find_map(|line| line.strip_prefix(field))?
            .trim()
            .parse()
            .ok()
    };
    statuses.filter_map(value).collect()
}

fn assert_within(found: [usize; 2], ceilings: [usize; 2]) {
    println!("put and get: {found:?}");
    // Far fewer mean that the counter is broken, or that a gain is not protected.
    let fits = |at: usize| (ceilings[at] / 2..=ceilings[at]).contains(&found[at]);
    assert!(
        fits(0) && fits(1),
        "a put and a get take {found:?}, and the ceilings are {ceilings:?}"
    );
}

/// Grants would add messages, depending on the machine's speed. Heartbeats are rare, so that most samples have none.
fn setup() -> Setup {
    Setup::default()
        .flag("--one-round-trip=false")
        .flag("--heartbeat-interval=300")
        .flag("--election-timeout=3000")
}

/// Catches: a request passes through one more thread at each member.
#[needs(exclusive_machine)]
#[tokio::test]
async fn wake_ups_stay_below_their_ceilings() {
    // The wake-ups within a sync depend on the disk.
    let mut cluster = setup().flag("--unsafe-no-fsync").start(3).await;
    let wake_ups = |cluster: &Cluster| thread_fields(cluster, "voluntary_ctxt_switches:").iter().sum();
    assert_within(costs(&mut cluster, wake_ups).await, WAKE_UPS_MAX);
}

/// Catches: further messages, writes or reads for each request.
#[needs(exclusive_machine, namespaces, "strace")]
#[tokio::test]
async fn system_calls_stay_below_their_ceilings() {
    let mut cluster = setup().start(3).await;
    let file = cluster.dir().join("system-calls");
    let mut strace = Command::new("strace");
    // The clock needs a system call only on some machines.
    strace
        .args([
            "-f",
            "-qq",
            "-e",
            "raw=all",
            "-e",
            "trace=!clock_gettime,gettimeofday,sched_yield",
            "-o",
        ])
        .arg(&file);
    strace.args(
        cluster
            .members
            .iter()
            .map(|member| format!("-p{}", member.pid().unwrap())),
    );
    let mut strace = strace.spawn().unwrap();
    eventually(Duration::from_secs(30), async || {
        anyhow::ensure!(
            !thread_fields(&cluster, "TracerPid:").contains(&0),
            "strace has not attached"
        );
        Ok(())
    })
    .await;
    // Reads only new lines, because the members' timers keep firing while it counts.
    let (mut trace, mut line, mut count) = (BufReader::new(File::open(&file).unwrap()), String::new(), 0);
    let calls = |_: &Cluster| {
        while trace.read_line(&mut line).unwrap() > 0 && line.ends_with('\n') {
            count += usize::from(!line.contains("resumed>"));
            line.clear();
        }
        count
    };
    let found = costs(&mut cluster, calls).await;
    strace.kill().unwrap();
    strace.wait().unwrap();
    assert_within(found, SYSTEM_CALLS_MAX);
}
