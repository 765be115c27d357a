//! A single server process.

use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;
use test_support::process::{Process, ReservedPort, Signal, reserve_port};

/// Member: addresses, files, and its process while it runs.
pub struct Member {
    /// Name in member lists.
    pub name: String,
    /// Port for clients.
    pub client_port: u16,
    /// Port for peers.
    pub peer_port: u16,
    /// `http` or `https`, for clients and for peers.
    pub(crate) schemes: [&'static str; 2],
    /// Listen address.
    pub(crate) host: String,
    dir: PathBuf,
    args: Vec<String>,
    /// Additional flags.
    pub(crate) flags: Vec<String>,
    program: Program,
    process: Option<Process>,
    starts: u32,
    _reserved: [ReservedPort; 2],
}

/// Changes to the command line of the server.
#[derive(Clone, Default)]
struct Program {
    binary: Option<PathBuf>,
    prefix: Vec<String>,
    env: Vec<(String, String)>,
}

/// Result of a process that was expected to end.
#[derive(Debug)]
pub struct Outcome {
    /// Exit status.
    pub status: ExitStatus,
    /// Standard output and standard error.
    pub output: String,
}

/// Returns the server binary: `QUORATE_BIN`, or the one next to the test binary.
pub fn server_binary() -> PathBuf {
    if let Some(path) = std::env::var_os("QUORATE_BIN") {
        return path.into();
    }
    let test = std::env::current_exe().expect("a test knows its own path");
    let binary = test
        .parent()
        .and_then(Path::parent)
        .expect("tests lie two levels deep")
        .join("quorate");
    assert!(
        binary.exists(),
        "{} is missing: run these tests with scripts/test CRATE, or set QUORATE_BIN",
        binary.display()
    );
    binary
}

/// Returns another binary: the value of `variable`, or the one next to the server.
pub fn binary(variable: &str, name: &str) -> PathBuf {
    match std::env::var_os(variable) {
        Some(path) => path.into(),
        None => server_binary().with_file_name(name),
    }
}

/// Returns the binary of etcd 3.5 or newer, for tests with `#[needs(etcd)]`. `etcdctl` and `etcdutl` are beside it.
pub fn etcd_binary() -> PathBuf {
    let path = std::env::var_os("ETCD_BIN");
    path.expect("ETCD_BIN names an etcd: export ETCD_BIN=$(scripts/etcd)")
        .into()
}

impl Member {
    pub(crate) fn new(name: &str, root: &Path) -> Member {
        let reserved = [reserve_port(), reserve_port()];
        let [client_port, peer_port] = reserved.each_ref().map(ReservedPort::port);
        let dir = root.join(name);
        std::fs::create_dir_all(&dir).expect("a directory for the member");
        Member {
            name: name.to_owned(),
            client_port,
            peer_port,
            schemes: ["http", "http"],
            host: "127.0.0.1".to_owned(),
            dir,
            args: Vec::new(),
            flags: Vec::new(),
            program: Program::default(),
            process: None,
            starts: 0,
            _reserved: reserved,
        }
    }

    /// Returns the client URL.
    pub fn endpoint(&self) -> String {
        format!("{}://{}:{}", self.schemes[0], self.host, self.client_port)
    }

    /// Returns the peer URL.
    pub fn peer_url(&self) -> String {
        format!("{}://{}:{}", self.schemes[1], self.host, self.peer_port)
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Sets the binary for later starts.
    pub fn set_binary(&mut self, binary: &Path) {
        self.program.binary = Some(binary.to_owned());
    }

    /// Sets a command prefix for later starts, such as `ip netns exec …`. It must replace itself with the server.
    pub fn set_prefix(&mut self, command: &[&str]) {
        self.program.prefix = command.iter().map(|word| (*word).to_owned()).collect();
    }

    /// Sets additional environment variables for later starts. Replaces those set before.
    pub fn set_env(&mut self, env: &[(&str, &str)]) {
        let owned = env
            .iter()
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        self.program.env = owned.collect();
    }

    /// Returns a gRPC proxy in front of this member, which is started and observed like a member.
    pub fn grpc_proxy(&self, flags: &[&str]) -> Member {
        let mut proxy = Member::new("proxy", &self.dir);
        proxy.args = vec![
            "grpc-proxy".to_owned(),
            "start".to_owned(),
            format!("--endpoints={}", self.endpoint()),
            format!("--listen-addr=127.0.0.1:{}", proxy.client_port),
        ];
        proxy.args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        proxy
    }

    pub(crate) fn set_args(&mut self, initial_cluster: &str, state: &str, extra: &[String]) {
        self.args = vec![
            format!("--name={}", self.name),
            format!("--data-dir={}", self.data_dir().display()),
            format!("--listen-client-urls={}", self.endpoint()),
            format!("--advertise-client-urls={}", self.endpoint()),
            format!("--listen-peer-urls={}", self.peer_url()),
            format!("--initial-advertise-peer-urls={}", self.peer_url()),
            format!("--initial-cluster={initial_cluster}"),
            format!("--initial-cluster-state={state}"),
            "--initial-cluster-token=test".to_owned(),
            // The clients of the tests ping every second, to notice stopped members soon.
            "--grpc-keepalive-min-time=100ms".to_owned(),
        ];
        self.args.extend_from_slice(extra);
    }

    /// Saves a snapshot with `quoratectl`.
    pub fn save_snapshot(&self, file: &Path) {
        let output = Command::new(binary("QUORATECTL_BIN", "quoratectl"))
            .args(["--endpoints", &self.endpoint(), "snapshot", "save"])
            .arg(file)
            .output()
            .expect("quoratectl runs");
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{error}");
    }

    /// Removes a flag and adds others.
    pub fn replace_flag(&mut self, name: &str, with: &[String]) {
        let flag = format!("--{name}=");
        self.args.retain(|arg| !arg.starts_with(&flag));
        self.args.extend_from_slice(with);
    }

    /// Configures a cluster of one member by a file with its addresses and further `settings`, instead of flags.
    pub fn use_config_file(&mut self, settings: &str) {
        let (name, client, peer) = (&self.name, self.endpoint(), self.peer_url());
        let text = format!(
            "name: {name}\ndata-dir: {}\ninitial-cluster: {name}={peer}\nlisten-client-urls: {client}\n\
             advertise-client-urls: {client}\nlisten-peer-urls: {peer}\ninitial-advertise-peer-urls: {peer}\n{settings}",
            self.data_dir().display()
        );
        self.set_config(&text);
    }

    /// Replaces all flags by a configuration file with this text.
    pub fn set_config(&mut self, text: &str) {
        let file = self.dir.join("node.yaml");
        std::fs::write(&file, text).expect("a configuration file");
        self.args = vec![format!("--config-file={}", file.display())];
    }

    /// Starts the process without waiting.
    pub fn start(&mut self) {
        assert!(!self.is_running(), "{} is already running", self.name);
        self.starts += 1;
        let Program { binary, prefix, env } = &self.program;
        let binary = binary.clone().unwrap_or_else(server_binary);
        let mut command = match prefix.split_first() {
            Some((first, rest)) => {
                let mut command = Command::new(first);
                command.args(rest).arg(binary);
                command
            }
            None => Command::new(binary),
        };
        command
            .args(&self.args)
            .envs(env.iter().cloned())
            .env_remove("ETCD_UNSUPPORTED_ARCH");
        let process = Process::start(&mut command, self.log_path(self.starts));
        self.process = Some(process.expect("the server binary starts"));
    }

    /// Returns whether the process is running.
    pub fn is_running(&mut self) -> bool {
        matches!(self.process.as_mut().map(Process::exit_status), Some(None))
    }

    /// Returns the ID of the process, until its end was noticed.
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::id)
    }

    /// Sends SIGKILL.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Sends SIGTERM and waits for the end. Panics after ten seconds.
    pub async fn stop(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.wait(Duration::from_secs(10)).await
    }

    /// Returns the exit status if the process has ended by itself.
    pub fn ended(&mut self) -> Option<ExitStatus> {
        let status = self.process.as_mut()?.exit_status()?;
        self.process = None;
        Some(status)
    }

    /// Waits until the process ends by itself.
    pub async fn wait(&mut self, within: Duration) -> ExitStatus {
        let mut process = self.process.take().expect("the member was started");
        let deadline = tokio::time::Instant::now() + within;
        loop {
            if let Some(status) = process.exit_status() {
                return status;
            }
            if tokio::time::Instant::now() > deadline {
                panic!(
                    "{} is still running after {within:?}\n{}",
                    self.name,
                    self.log_tail()
                );
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    /// Sends SIGSTOP: the process stops running, but its sockets stay open.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Sends SIGCONT.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let process = self.process.as_ref().expect("the member was started");
        process.signal(signal).expect("a child can be signalled");
    }

    fn log_path(&self, start: u32) -> PathBuf {
        self.dir.join(format!("log.{start}"))
    }

    /// Returns the memory of the process in MiB: current and peak resident size.
    pub fn memory(&self) -> [u64; 2] {
        let status = self.proc("status");
        ["VmRSS:", "VmHWM:"].map(|name| {
            let line = status.lines().find_map(|line| line.strip_prefix(name));
            let kilobytes = line.and_then(|line| line.trim().strip_suffix(" kB")?.parse().ok());
            kilobytes.unwrap_or(0u64) / 1024
        })
    }

    /// Returns the number of open files and sockets.
    pub fn open_files(&self) -> usize {
        std::fs::read_dir(self.proc_path("fd")).map_or(0, Iterator::count)
    }

    fn proc(&self, file: &str) -> String {
        std::fs::read_to_string(self.proc_path(file)).unwrap_or_default()
    }

    fn proc_path(&self, file: &str) -> PathBuf {
        let process = self.process.as_ref().expect("the member was started");
        PathBuf::from(format!("/proc/{}/{file}", process.id()))
    }

    /// Returns the output of the process since its last start.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.log_path(self.starts)).unwrap_or_default()
    }

    /// Waits until the output since the last start contains `text`.
    pub async fn wait_for_log(&self, text: &str) {
        crate::eventually(2 * crate::cluster::TIMEOUT, async || {
            anyhow::ensure!(self.log().contains(text), "{} has not logged {text:?}", self.name);
            Ok(())
        })
        .await;
    }

    /// Returns the last lines of the output.
    pub fn log_tail(&self) -> String {
        let log = self.log();
        let lines: Vec<_> = log.lines().rev().take(15).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }

    /// Runs the server until it ends, for starts that are expected to fail.
    pub fn run_to_end(args: &[&str]) -> Outcome {
        let output = Command::new(server_binary())
            .args(args)
            .stdin(Stdio::null())
            .output()
            .expect("the binary runs");
        let text = [output.stdout, output.stderr].concat();
        Outcome {
            status: output.status,
            output: String::from_utf8_lossy(&text).into_owned(),
        }
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- last lines of {}:\n{}", self.name, self.log_tail());
        }
    }
}
