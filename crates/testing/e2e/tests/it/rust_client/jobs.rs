//! The processes that `quoratectl lock` and `register` run.

use crate::rust_client::world::{Store, stored, until};
use e2e::{Cluster, Process};
use prerequisites::needs;
use quorate_client::Cache;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::fs::{self, File};
use std::io::{Read, Write};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// Starts a child, a process with its own session, and an orphan. Writes their IDs and its own to the file `pids`.
const FAMILY: &str = r#"sleep 600 & child=$!; setsid sleep 600 & orphan=$(setsid sleep 600 >/dev/null & echo $!)
                        echo $$ $child $! $orphan >pids; echo "started by $PPID.""#;

/// Returns a shell that runs a script, in which `$CTL` is `quoratectl` for the cluster.
fn shell(cluster: &Cluster, script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]).current_dir(cluster.dir());
    command
        .env("CTL", Store::Quorate.tool("ctl"))
        .env("ETCDCTL_ENDPOINTS", &cluster.endpoints()[0])
        .env("ETCDCTL_COMMAND_TIMEOUT", "60s")
        .env("ETCDCTL_DIAL_TIMEOUT", "60s");
    command
}

/// Starts `quoratectl` in a process group of its own, with a script as its command.
fn start(cluster: &Cluster, arguments: &str, script: &str) -> Process {
    let mut command = shell(cluster, &format!(r#"exec "$CTL" {arguments} -- sh -c "$JOB""#));
    let log = cluster.dir().join(format!("{}.log", arguments.replace('/', "-")));
    Process::start(command.env("JOB", script).process_group(0), log).unwrap()
}

async fn prints(process: &Process, part: &str) {
    until(async || process.log().contains(part)).await;
}

async fn exit_code(process: &mut Process) -> Option<i32> {
    until(async || process.exit_status().is_some()).await;
    process.exit_status().unwrap().code()
}

fn pid(text: &str) -> Pid {
    Pid::from_raw(text.parse().unwrap()).unwrap()
}

/// Returns whether all processes in the file `pids` have ended.
fn family_is_gone(cluster: &Cluster) -> bool {
    let pids = fs::read_to_string(cluster.dir().join("pids")).unwrap();
    assert_eq!(pids.split_whitespace().count(), 4);
    pids.split_whitespace()
        .all(|pid| !Path::new("/proc").join(pid).exists())
}

/// Fault: a signal is ignored, or the next holder starts beside a process of the previous one.
#[needs("setsid")]
#[tokio::test]
async fn the_lock_is_released_after_the_last_process() {
    let (cluster, _) = Store::Quorate.start().await;
    let survivors = "for pid in $(cat pids); do test ! -e /proc/$pid || exit 9; done";
    for (signal, rest, code) in [
        (Signal::HUP, "wait", 1),
        (Signal::TERM, "sh -c 'echo waiting; exec sleep 600' & wait", 7),
        (Signal::USR1, "wait", 0),
    ] {
        let ready = if signal == Signal::TERM {
            "waiting"
        } else {
            "started"
        };
        let script = format!("trap 'exit 7' TERM; trap 'exit 0' USR1; {FAMILY}; {rest}");
        let mut holder = start(&cluster, "lock --ttl=1h job", &script);
        prints(&holder, ready).await;
        let mut next = start(&cluster, "lock --ttl=2h job", survivors);
        until(async || stored(&cluster, "job/").await.len() == 2).await;
        holder.signal(signal).unwrap();
        assert_eq!(exit_code(&mut holder).await, Some(code), "{}", holder.log());
        assert_eq!(exit_code(&mut next).await, Some(0), "{signal:?}");
    }
}

/// Fault: processes of the job survive because nobody is left to stop them.
#[needs("setsid")]
#[tokio::test]
async fn killing_the_tool_its_group_or_its_supervisor_kills_the_job() {
    let (cluster, _) = Store::Quorate.start().await;
    for (victim, arguments) in [
        ("tool", "lock --ttl=1h a"),
        ("group", "register --ttl=1h b value"),
        ("supervisor", "lock --ttl=1h c"),
    ] {
        let mut tool = start(&cluster, arguments, &format!("trap '' TERM; {FAMILY}; wait"));
        prints(&tool, ".\n").await;
        let log = tool.log();
        let supervisor = log.split_once("started by ").unwrap().1.split('.').next();
        match victim {
            "tool" => tool.signal(Signal::KILL).unwrap(),
            "group" => kill_process_group(pid(&tool.id().to_string()), Signal::KILL).unwrap(),
            _ => kill_process(pid(supervisor.unwrap()), Signal::KILL).unwrap(),
        }
        assert_ne!(exit_code(&mut tool).await, Some(0));
        until(async || family_is_gone(&cluster)).await;
    }
}

/// Fault: the job runs on after the lease of a paused tool has expired.
#[needs("setsid")]
#[tokio::test]
async fn the_job_of_a_paused_tool_is_stopped() {
    let (cluster, _) = Store::Quorate.start().await;
    let mut tool = start(
        &cluster,
        "lock --ttl=8s job",
        &format!("trap '' TERM; {FAMILY}; wait"),
    );
    prints(&tool, "started").await;
    tool.signal(Signal::STOP).unwrap();
    until(async || family_is_gone(&cluster)).await;
    tool.signal(Signal::CONT).unwrap();
    assert_eq!(exit_code(&mut tool).await, Some(1));
    assert!(tool.log().contains("the lock is lost"), "{}", tool.log());
}

/// Fault: PID 1 ignores a signal, or cannot find the job if `/proc` belongs to another namespace.
#[needs(namespaces, "unshare", "setsid")]
#[tokio::test]
async fn the_tool_works_as_the_init_process() {
    let (cluster, _) = Store::Quorate.start().await;
    let leftover = "trap 'touch stopped; exit' TERM; kill -TERM 1; while :; do sleep 0.1; done";
    let job = r#"trap 'exit 7' TERM; (setsid sh -c "$LEFTOVER" &); while :; do sleep 0.1; done"#;
    let script = r#"exec unshare --pid --kill-child "$CTL" lock --ttl=1h job -- sh -c "$JOB""#;
    let mut command = shell(&cluster, script);
    command.env("JOB", job).env("LEFTOVER", leftover);
    let mut tool = Process::start(&mut command, cluster.dir().join("tool.log")).unwrap();
    assert_eq!(exit_code(&mut tool).await, Some(7), "{}", tool.log());
    assert!(cluster.dir().join("stopped").exists());
    assert_eq!(stored(&cluster, "job/").await, [""; 0]);
}

/// Returns a process and its descendants, parents first.
fn family(root: Pid) -> Vec<Pid> {
    let tasks = fs::read_dir(format!("/proc/{}/task", root.as_raw_nonzero())).unwrap();
    let lists = tasks.map(|task| fs::read_to_string(task.unwrap().path().join("children")).unwrap());
    let children = Vec::from_iter(lists).join(" ");
    let descendants = children.split_whitespace().flat_map(|child| family(pid(child)));
    std::iter::once(root).chain(descendants).collect()
}

/// Fault: one request to stop arrives twice, or not at all.
#[needs("python3")]
#[tokio::test]
async fn one_request_to_stop_is_one_signal() {
    // Counts until SIGWINCH.
    let counter = "import signal as s\n\
        both = [s.SIGTERM, s.SIGWINCH]; s.pthread_sigmask(s.SIG_BLOCK, both); print('started', flush=True)\n\
        while s.sigwait(both) == s.SIGTERM: print('got SIGTERM', flush=True)";
    let (cluster, _) = Store::Quorate.start().await;
    fs::write(cluster.dir().join("counter.py"), counter).unwrap();
    let (alone, as_systemd) = (&[Signal::TERM][..], &[Signal::TERM, Signal::CONT][..]);
    // The processes are the tool, its supervisor and the command.
    for (arguments, targets, signals) in [
        ("lock --ttl=1h unit", 0..3, as_systemd),
        ("lock --ttl=1h mixed", 0..1, as_systemd),
        ("lock --ttl=1h parent", 1..2, alone),
        ("lock --ttl=1h pidof", 0..2, alone),
        ("register --ttl=1h unit value", 0..3, as_systemd),
        ("register --ttl=1h pidof value", 0..2, alone),
    ] {
        let mut tool = start(&cluster, arguments, "exec python3 counter.py");
        prints(&tool, "started").await;
        for process in &family(pid(&tool.id().to_string()))[targets] {
            signals
                .iter()
                .for_each(|signal| kill_process(*process, *signal).unwrap());
        }
        prints(&tool, "got SIGTERM").await;
        // Long enough for `register` to pass on a copy. A slow machine can only hide one.
        tokio::time::sleep(std::time::Duration::from_millis(1500)).await;
        tool.signal(Signal::WINCH).unwrap();
        assert_eq!(exit_code(&mut tool).await, Some(0), "{}", tool.log());
        assert_eq!(tool.log().matches("got SIGTERM").count(), 1, "{arguments}");
    }
}

/// Fault: the tool never learns of a signal, or of the end of its command.
#[needs("env")]
#[tokio::test]
async fn signals_that_the_parent_has_blocked_still_arrive() {
    let (cluster, _) = Store::Quorate.start().await;
    let mut command = shell(
        &cluster,
        r#"exec env --block-signal "$CTL" register web a -- false"#,
    );
    let mut tool = Process::start(&mut command, cluster.dir().join("exit.log")).unwrap();
    assert_eq!(exit_code(&mut tool).await, Some(1), "{}", tool.log());
    let mut command = shell(&cluster, r#"exec env --block-signal "$CTL" lock job"#);
    let mut tool = Process::start(&mut command, cluster.dir().join("stop.log")).unwrap();
    prints(&tool, "job/").await;
    tool.signal(Signal::TERM).unwrap();
    assert_eq!(exit_code(&mut tool).await, Some(0), "{}", tool.log());
}

/// Fault: the server keeps running, and is never listed again.
#[tokio::test]
async fn the_instance_stops_if_the_supervisor_of_its_check_is_killed() {
    let (cluster, _) = Store::Quorate.start().await;
    let job = "trap 'echo cleaned up; exit' TERM; echo started; sleep 600 & wait";
    let mut tool = start(
        &cluster,
        "register --ttl=1h --check='echo $PPID >>parent' web a",
        job,
    );
    prints(&tool, "started").await;
    until(async || stored(&cluster, "web").await.len() == 1).await;
    let supervisor = fs::read_to_string(cluster.dir().join("parent")).unwrap();
    kill_process(pid(supervisor.lines().next().unwrap()), Signal::KILL).unwrap();
    assert_eq!(exit_code(&mut tool).await, Some(1));
    let log = tool.log();
    assert!(
        log.contains("cleaned up") && log.contains("cannot run any more"),
        "{log}"
    );
    assert_eq!(stored(&cluster, "web").await, [""; 0]);
}

/// Runs `bash FLAGS SESSION` in a terminal, whose screen is the file `terminal.log`.
fn open_terminal(cluster: &Cluster, flags: &str, session: &str, job: &str) -> Child {
    let script = format!(r#"exec script -qec 'exec env --default-signal bash {flags} "$SESSION"' /dev/null"#);
    shell(cluster, &script)
        .envs([("JOB", job), ("SESSION", session), ("SHELL", "/bin/sh")])
        .stdin(Stdio::piped())
        .stdout(File::create(cluster.dir().join("terminal.log")).unwrap())
        .spawn()
        .unwrap()
}

fn screen(cluster: &Cluster) -> String {
    fs::read_to_string(cluster.dir().join("terminal.log")).unwrap()
}

/// Types Ctrl-C once a session has shown `cue`. Returns the exit code that a shell would give the session.
async fn interrupt(cluster: &Cluster, session: &str, cue: &str) -> Option<i32> {
    let mut terminal = open_terminal(cluster, "-c", session, "echo started; exec sleep 600");
    until(async || screen(cluster).contains(cue)).await;
    terminal.stdin.as_ref().unwrap().write_all(b"\x03").unwrap();
    until(async || terminal.try_wait().unwrap().is_some()).await;
    terminal.wait().unwrap().code()
}

/// Fault: the shell goes on with its next command, or the next round of its loop.
#[needs("script", "bash")]
#[tokio::test]
async fn ctrl_c_ends_the_script_around_the_tool() {
    let (cluster, client) = Store::Quorate.start().await;
    let _taken = client.lock("taken").await.unwrap();
    for (arguments, cue) in [
        ("lock --ttl=1h x/job", "started"),
        ("lock --ttl=1h taken", "Waiting for"),
        ("register --ttl=1h x/web a", "started"),
    ] {
        let session = format!(r#""$CTL" {arguments} -- sh -c "$JOB"; exit 0"#);
        assert_eq!(interrupt(&cluster, &session, cue).await, Some(130), "{arguments}");
        assert_eq!(stored(&cluster, "x/").await, [""; 0]);
        assert_eq!(stored(&cluster, "taken/").await.len(), 1);
    }
}

/// Fault: PID 1 crashes when it tries to die of the signal.
#[needs(namespaces, "unshare", "script", "bash")]
#[tokio::test]
async fn the_init_process_exits_after_ctrl_c() {
    let (cluster, _) = Store::Quorate.start().await;
    let session =
        r#"exec unshare --pid --kill-child "$CTL" register web a -- env --default-signal sh -c "$JOB""#;
    assert_eq!(interrupt(&cluster, session, "started").await, Some(130));
}

/// Fault: a job cannot read the terminal or be suspended, misses Ctrl-C, or waits without a word.
#[needs("script", "bash")]
#[tokio::test]
async fn a_job_has_the_terminal() {
    let (cluster, client) = Store::Quorate.start().await;
    client.put("job/setting", "").await.unwrap();
    let job = r#"while read -r line; do echo "got $line"; done"#;
    let session = r#""$CTL" lock --ttl=1h --stdin job -- sh -c "$JOB"; echo "suspended"; fg"#;
    let mut terminal = open_terminal(&cluster, "-mc", session, job);
    let shows = async |part| until(async || screen(&cluster).contains(part)).await;
    shows("Waiting for job, which is blocked by \"job/setting\"").await;
    client.delete("job/setting").await.unwrap();
    let mut keyboard = terminal.stdin.take().unwrap();
    for (keys, answer) in [
        ("one\n", "got one"),
        ("\x1a", "suspended"),
        ("two\n", "got two"),
        ("\x03", "Error: signal: 2"),
    ] {
        keyboard.write_all(keys.as_bytes()).unwrap();
        shows(answer).await;
    }
    drop(keyboard);
    terminal.wait().unwrap();
    assert_eq!(stored(&cluster, "job/").await, [""; 0]);
}

/// Fault: the key is listed while its check fails, or while the command stops.
#[tokio::test]
async fn the_key_follows_the_check_and_is_gone_before_the_signal() {
    let (cluster, _) = Store::Quorate.start().await;
    let job = r#"trap 'echo "listed: [$("$CTL" get web)]"; exit' TERM; echo started; sleep 600 & wait"#;
    let mut tool = start(&cluster, "register --ttl=1h --check='test -e up' web a", job);
    prints(&tool, "started").await;
    prints(&tool, "not registered: the check has ended with exit status 1").await;
    assert_eq!(stored(&cluster, "web").await, [""; 0]);
    let up = cluster.dir().join("up");
    for is_up in [true, false, true] {
        match is_up {
            true => fs::write(&up, "").unwrap(),
            false => fs::remove_file(&up).unwrap(),
        }
        until(async || stored(&cluster, "web").await.len() == usize::from(is_up)).await;
    }
    tool.signal(Signal::TERM).unwrap();
    exit_code(&mut tool).await;
    assert!(tool.log().contains("listed: []"), "{}", tool.log());
}

/// Fault: a check that hangs is never given up, or its processes pile up.
#[needs("setsid")]
#[tokio::test]
async fn a_check_that_hangs_fails_and_is_killed() {
    let (cluster, _) = Store::Quorate.start().await;
    let check = format!("test -e done && exit 1; {FAMILY}; touch done; wait");
    let mut command = shell(
        &cluster,
        r#"exec "$CTL" register --ttl=1s --check="$CHECK" web a"#,
    );
    let tool = Process::start(command.env("CHECK", check), cluster.dir().join("tool.log")).unwrap();
    prints(&tool, "the check takes more than 1s").await;
    prints(&tool, "exit status 1").await;
    assert!(family_is_gone(&cluster));
}

/// A client that sends requests to the instances in its cache.
struct Visitor<'a> {
    cluster: &'a Cluster,
    instances: Cache,
}

impl Visitor<'_> {
    /// Sends a request to each instance, and returns their number. Panics if one fails.
    ///
    /// A real client relies on seeing a deletion within the pause before the signal. Here, the cache catches up first,
    /// and a file lock keeps servers from closing their ports in the meantime. So only the order of events matters.
    async fn visit_all(&self) -> usize {
        let requests = File::create(self.cluster.dir().join("requests")).unwrap();
        requests.lock().unwrap();
        let cached = || Vec::from_iter(self.instances.snapshot().iter().map(|kv| kv.text().into_owned()));
        let mut addresses = Vec::new();
        until(async || {
            let listed = stored(self.cluster, "web/").await;
            addresses = cached();
            listed
                .iter()
                .map(|kv| kv.split_once('=').unwrap().1)
                .eq(&addresses)
        })
        .await;
        for address in &addresses {
            let mut stream =
                std::net::TcpStream::connect(address).expect("a listed instance refuses a request");
            stream.write_all(b"GET /requests HTTP/1.0\r\n\r\n").unwrap();
            let mut response = String::new();
            stream.read_to_string(&mut response).unwrap();
            assert!(response.starts_with("HTTP/1.0 200"), "{response}");
        }
        addresses.len()
    }

    /// Keeps sending requests until a condition holds, and once more after that. There must always be an instance.
    async fn visit_until(&self, mut holds: impl FnMut(usize) -> bool) {
        until(async || {
            let instances = self.visit_all().await;
            assert!(instances > 0);
            holds(instances)
        })
        .await;
        assert!(self.visit_all().await > 0);
    }
}

/// Fault: an instance is listed before its port is open, or after it is closed.
#[needs("python3", "curl")]
#[tokio::test]
async fn a_rolling_deploy_fails_no_request() {
    let (cluster, client) = Store::Quorate.start().await;
    let allow = |port: u16, step: &str| fs::write(cluster.dir().join(format!("{port}.{step}")), "").unwrap();
    fs::write(cluster.dir().join("server.py"), include_str!("web_server.py")).unwrap();
    let ports = [(); 3].map(|()| e2e::reserve_port());
    let mut ports = ports.iter();
    let mut deploy = || {
        let port = ports.next().unwrap().port();
        let check = format!("curl -f --noproxy 127.0.0.1 127.0.0.1:{port}");
        let arguments = format!("register --ttl=1h --check='{check}' web/{port} 127.0.0.1:{port}");
        (
            port,
            start(&cluster, &arguments, &format!("exec python3 server.py {port}")),
        )
    };
    let visitor = Visitor {
        cluster: &cluster,
        instances: client.cache("web/").await.unwrap(),
    };
    let (mut old_port, mut old) = deploy();
    allow(old_port, "start");
    until(async || visitor.visit_all().await == 1).await;
    for _ in 0..2 {
        let (port, new) = deploy();
        visitor
            .visit_until(|_| new.log().contains("not registered"))
            .await;
        allow(port, "start");
        visitor.visit_until(|instances| instances == 2).await;
        old.signal(Signal::TERM).unwrap();
        visitor.visit_until(|_| old.log().contains("port closed")).await;
        allow(old_port, "exit");
        assert_eq!(exit_code(&mut old).await, Some(0), "{}", old.log());
        (old_port, old) = (port, new);
    }
}
