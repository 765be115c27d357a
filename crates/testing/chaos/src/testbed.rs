//! The cluster of a run. Each member has a network namespace, a disk in memory, and a supervisor like systemd.

use crate::clients::connect;
use crate::history::{Check, History};
use crate::loop_disk::{LoopDisk, Loss};
use crate::options::Options;
use crate::plan::{Engine, Fault, Plan};
use crate::security::{Entrances, Security};
use anyhow::{Context, ensure};
use bench::relay::Relay;
use e2e::{Clock, Cluster, DiskFaults, Member, Network, Setup, TcpProxy};
use etcd_client::{Client, StatusResponse};
use rustix::process::{Pid, Signal};
use std::cell::{Cell, RefCell, RefMut};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

pub(crate) const QUOTA_BYTES: u64 = 32 << 20;
pub(crate) const STORAGE_MEMORY_BYTES: u64 = 96 << 20;
pub(crate) const CLIENT_MEMORY_BYTES: u64 = 32 << 20;
pub(crate) const DISK_BYTES: u64 = 1 << 30;
/// Pause between two looks at a condition.
pub(crate) const POLL: Duration = Duration::from_millis(100);

/// The machine of one member.
pub(crate) struct Host {
    pub client: Client,
    pub address: SocketAddr,
    pub entrances: Entrances,
    pub peer_url: String,
    /// The port in `peer_url`.
    pub peer_port: u16,
    pub data: PathBuf,
    pub disk: DiskFaults,
    /// Only runs with power cuts have one. The others use tmpfs, which can shrink.
    loop_disk: Option<LoopDisk>,
    pub clock: Option<Clock>,
    /// In front of the peer port. Only runs with its faults have one, because a proxy hides that a process is gone.
    pub proxy: Option<TcpProxy>,
    /// Faults that keep the member down.
    pub down: Counter,
    /// Faults that allow the member to stop by itself.
    pub may_exit: Counter,
    pub paused: Counter,
    /// Power cuts that wait for a certain sync of the member.
    pub aimed_at: Counter,
    /// Whether the member still runs the other binary.
    pub runs_other: Cell<bool>,
    pub starts: Cell<u32>,
    /// The reason that the member printed when it last stopped by itself.
    pub last_words: RefCell<String>,
    restart_at: Cell<Duration>,
}

/// Number of faults that have some effect at present.
#[derive(Default)]
pub(crate) struct Counter(Cell<u32>);

/// Counts until it is dropped.
pub(crate) struct Counted<'a>(&'a Counter);

impl Counter {
    pub(crate) fn add(&self) -> Counted<'_> {
        self.0.set(self.0.get() + 1);
        Counted(self)
    }

    pub(crate) fn any(&self) -> bool {
        self.0.get() > 0
    }
}

impl Drop for Counted<'_> {
    fn drop(&mut self) {
        self.0.0.set(self.0.0.get() - 1);
    }
}

pub(crate) struct Testbed {
    pub options: Options,
    pub plan: Plan,
    pub history: Arc<History>,
    pub hosts: Vec<Host>,
    pub network: Network,
    security: Option<Security>,
    cluster: RefCell<Cluster>,
}

/// Runs a command to its end.
pub(crate) fn run(command: &mut Command) -> anyhow::Result<()> {
    let output = command.output().with_context(|| format!("{command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(())
}

impl Testbed {
    /// Prepares the members. The process must have its own network and mount namespaces.
    pub(crate) async fn new(options: Options, plan: Plan) -> anyhow::Result<Testbed> {
        let (size, is_secure) = (plan.shape.members + plan.shape.replicas, plan.shape.is_secure);
        let mut cluster = Setup::default().secure(is_secure, is_secure).prepare(size);
        let network = Network::around(&mut cluster).map_err(anyhow::Error::msg)?;
        let ips = (0..size).map(|member| network.address(member).parse());
        let ips: Vec<IpAddr> = ips.collect::<Result<_, _>>()?;
        let security = is_secure.then(|| Security::new(&ips));
        let (mut hosts, mut ports) = (Vec::new(), Vec::new());
        for (number, member) in cluster.members.iter_mut().enumerate() {
            let mut host = Host::new(member, &plan, ips[number], security.as_ref()).await?;
            host.runs_other.set(number < plan.shape.others);
            let namespace = network.namespace(number);
            let mut entrance = SocketAddr::new(host.address.ip(), member.peer_port);
            if plan.has(&[Fault::Delay, Fault::CorruptTraffic]) {
                let proxy = proxy_in(&namespace, entrance).await?;
                entrance.set_port(proxy.port);
                host.proxy = Some(proxy);
            }
            if !plan.shape.round_trip.is_zero() {
                entrance = relay_in(&namespace, entrance, plan.shape.round_trip).await?;
            }
            if entrance.port() != member.peer_port {
                host.peer_url = format!("{}://{entrance}", if is_secure { "https" } else { "http" });
                host.peer_port = entrance.port();
                ports.push(entrance.port());
            }
            hosts.push(host);
        }
        cluster.route_peers_through(&ports);
        Ok(Testbed {
            history: History::new(&options.ignore),
            cluster: RefCell::new(cluster),
            options,
            plan,
            hosts,
            network,
            security,
        })
    }

    pub(crate) fn members(&self) -> std::ops::Range<usize> {
        0..self.hosts.len()
    }

    pub(crate) fn others(&self, member: usize) -> Vec<usize> {
        self.members().filter(|other| *other != member).collect()
    }

    pub(crate) fn member(&self, member: usize) -> RefMut<'_, Member> {
        RefMut::map(self.cluster.borrow_mut(), |cluster| &mut cluster.members[member])
    }

    pub(crate) fn client(&self, member: usize) -> Client {
        self.hosts[member].client.clone()
    }

    /// Returns a command that runs a program beside the server.
    pub(crate) fn program(&self, name: &str) -> Command {
        Command::new(self.options.server().with_file_name(name))
    }

    /// Returns a command that runs `quoratectl` against some members.
    pub(crate) fn quoratectl(&self, members: impl IntoIterator<Item = usize>) -> Command {
        let endpoints = Vec::from_iter(members.into_iter().map(|member| self.member(member).endpoint()));
        let mut command = self.program("quoratectl");
        command.args(["--endpoints", &endpoints.join(",")]);
        command.args(self.security.iter().flat_map(Security::operator_flags));
        command
    }

    pub(crate) fn runs_etcd(&self, member: usize) -> bool {
        self.hosts[member].runs_other.get() && self.options.other_is_etcd()
    }

    pub(crate) fn is_running(&self, member: usize) -> bool {
        self.member(member).pid().is_some()
    }

    pub(crate) fn set_flag(&self, member: usize, name: &str, value: impl std::fmt::Display) {
        self.member(member)
            .replace_flag(name, &[format!("--{name}={value}")]);
    }

    pub(crate) fn signal(&self, member: usize, signal: Signal) {
        if let Some(pid) = self
            .member(member)
            .pid()
            .and_then(|pid| Pid::from_raw(pid as i32))
        {
            let _ = rustix::process::kill_process(pid, signal);
        }
    }

    /// Kills a member, and keeps it down until the result is dropped.
    pub(crate) fn kill(&self, member: usize) -> Counted<'_> {
        self.notice_exit(member);
        if self.is_running(member) {
            self.member(member).kill();
            self.check_log(member);
        }
        self.hosts[member].down.add()
    }

    /// Cuts the power of several members at once. Keeps them down until the result is dropped.
    pub(crate) fn cut_power(&self, members: &[usize], loss: Loss) -> Vec<Counted<'_>> {
        let disks = members
            .iter()
            .map(|member| self.hosts[*member].loop_disk.as_ref());
        let disks: Vec<&LoopDisk> = disks.collect::<Option<_>>().expect("the plan has power cuts");
        members.iter().for_each(|member| self.notice_exit(*member));
        let _down = Vec::from_iter(members.iter().map(|member| self.hosts[*member].down.add()));
        // First, or the processes would see their disks fail. After this signal, no thread runs any more of its code.
        members
            .iter()
            .for_each(|member| self.signal(*member, Signal::KILL));
        for disk in &disks {
            disk.power_off(loss).expect("the disk is mounted");
        }
        let down = members.iter().map(|member| self.kill(*member)).collect();
        for disk in disks {
            disk.power_on().expect("ext4 survives a power cut");
        }
        down
    }

    /// Sends SIGTERM, and kills the member if it does not stop. Keeps it down until the result is dropped.
    pub(crate) async fn stop(&self, member: usize) -> Counted<'_> {
        let _held = (self.hosts[member].down.add(), self.hosts[member].may_exit.add());
        self.signal(member, Signal::TERM);
        let stopped = async {
            while self.is_running(member) {
                sleep(POLL / 5).await;
            }
        };
        let _ = timeout(Duration::from_secs(10), stopped).await;
        self.kill(member)
    }

    /// Starts each member that is down without a reason.
    pub(crate) async fn supervise(&self) {
        loop {
            for (member, host) in self.hosts.iter().enumerate() {
                self.notice_exit(member);
                if !self.is_running(member)
                    && !host.is_held_down()
                    && self.history.now() >= host.restart_at.get()
                {
                    self.start(member);
                }
            }
            sleep(POLL / 5).await;
        }
    }

    fn start(&self, member: usize) {
        let (host, shape) = (&self.hosts[member], &self.plan.shape);
        let other = self.options.other.clone().filter(|_| host.runs_other.get());
        self.member(member)
            .set_binary(&other.unwrap_or_else(|| self.options.server()));
        self.set_flag(member, "election-timeout", shape.election_millis);
        self.set_flag(member, "strict-reconfig-check", shape.is_strict);
        self.set_flag(member, "watch-progress-notify-interval", "200ms");
        for (name, value) in self.security.iter().flat_map(Security::member_flags) {
            self.set_flag(member, &name, value);
        }
        if shape.replicas > 0 {
            let voters = (0..shape.members).map(|it| format!("m{it}={}", self.hosts[it].peer_url));
            self.set_flag(member, "initial-cluster", voters.collect::<Vec<_>>().join(","));
            self.set_flag(member, "max-learners", shape.replicas);
            self.set_flag(member, "replica", member >= shape.members);
        }
        if shape.has_short_log {
            // A member that drops entries too early must get the chance between two power cuts.
            let entries = if self.plan.has_power_cuts() { 10 } else { 50 };
            self.set_flag(member, "snapshot-count", entries);
            self.set_flag(member, "snapshot-catchup-entries", 10);
        }
        if !self.runs_etcd(member) {
            // etcd counts free pages too, and does not clear its alarm.
            self.set_flag(member, "quota-backend-bytes", QUOTA_BYTES);
            self.set_flag(member, "quota-alarm-clear-delay", "1s");
            self.set_flag(member, "storage-memory-bytes", STORAGE_MEMORY_BYTES);
            self.set_flag(member, "client-memory-bytes", CLIENT_MEMORY_BYTES);
            if shape.engine == Engine::Fjall {
                self.set_flag(member, "storage-backend", "fjall");
            }
            if self
                .plan
                .has(&[Fault::FlipBit, Fault::ZeroBlock, Fault::CutFile, Fault::ReadError])
            {
                self.set_flag(member, "verify-files-interval", "1s");
            }
        }
        self.member(member).start();
        host.starts.set(host.starts.get() + 1);
        self.history
            .note(format!("  m{member} starts, with log.{}", host.starts.get()));
    }

    fn notice_exit(&self, member: usize) {
        let Some(status) = self.member(member).ended() else {
            return;
        };
        let host = &self.hosts[member];
        self.check_log(member);
        if !host.is_held_down() {
            let words = self.last_error(member);
            let is_repeated = *host.last_words.borrow() == words;
            let reason = if is_repeated { "as before" } else { &words };
            self.history
                .note(format!("  m{member} has ended, {status}: {reason}"));
            if !host.may_exit.any() {
                self.history.violation(
                    Check::Exits,
                    format!("m{member} has ended without a cause: {words}"),
                );
            }
            host.last_words.replace(words);
            host.restart_at
                .set(self.history.now() + Duration::from_secs(if is_repeated { 4 } else { 1 }));
        }
    }

    /// Reports a panic since the last start, and damage that a power cut has left. A repair would hide that.
    fn check_log(&self, member: usize) {
        let log = self.member(member).log();
        if let Some(at) = log.find("panicked at") {
            let text: String = log[at..].chars().take(300).collect();
            self.history.violation(Check::Panics, format!("m{member} {text}"));
        }
        if let Some(at) = log
            .find("found corrupt files")
            .filter(|_| self.plan.has_power_cuts())
        {
            let text = log[at..].lines().next().unwrap_or_default();
            self.history.violation(Check::Repair, format!("m{member} {text}"));
        }
    }

    /// Returns the last error in the log of a member, or else its last line.
    pub(crate) fn last_error(&self, member: usize) -> String {
        let log = self.member(member).log();
        let is_error =
            |line: &&str| line.starts_with(r#"{"level":"error""#) || line.starts_with(r#"{"level":"fatal""#);
        let line = log
            .lines()
            .rev()
            .find(is_error)
            .or(log.lines().last())
            .unwrap_or_default();
        line.split_once(r#""msg":"#)
            .map_or(line, |(_, text)| text)
            .chars()
            .take(700)
            .collect()
    }

    pub(crate) async fn status(&self, member: usize) -> Option<StatusResponse> {
        timeout(3 * POLL, self.client(member).status()).await.ok()?.ok()
    }

    /// Returns the member that leads in the highest term, as far as the members respond.
    pub(crate) async fn leader(&self) -> Option<usize> {
        let states = futures::future::join_all(self.members().map(|member| self.status(member))).await;
        let leaders = states.into_iter().enumerate().filter_map(|(member, status)| {
            let status = status?;
            (status.header()?.member_id() == status.leader()).then_some((status.raft_term(), member))
        });
        leaders.max().map(|(_, member)| member)
    }

    /// Returns whether a member responds to a linearizable read.
    pub(crate) async fn serves(&self, member: usize) -> bool {
        let mut client = self.client(member);
        self.is_running(member) && matches!(timeout(20 * POLL, client.get("0", None)).await, Ok(Ok(_)))
    }

    pub(crate) async fn wait_serving(&self, members: impl IntoIterator<Item = usize>) {
        for member in members {
            while !self.serves(member).await {
                sleep(POLL).await;
            }
        }
    }
}

impl Host {
    async fn new(
        member: &mut Member,
        plan: &Plan,
        ip: IpAddr,
        security: Option<&Security>,
    ) -> anyhow::Result<Host> {
        let data = member.data_dir();
        std::fs::create_dir_all(&data)?;
        let loop_disk = plan.has_power_cuts().then(|| LoopDisk::create(&data, DISK_BYTES));
        let loop_disk = loop_disk.transpose()?;
        if loop_disk.is_none() {
            let mount_options = format!("size={DISK_BYTES},mode=700");
            run(Command::new("mount")
                .args(["-t", "tmpfs", "-o", &mount_options, "disk"])
                .arg(&data))?;
        }
        let disk = DiskFaults::build().context("a C compiler is missing")?;
        disk.delay_syncs([Duration::from_millis(plan.shape.sync_millis); 2]);
        let clock = plan.has(&[Fault::ClockJump]).then(Clock::build).flatten();
        let all: Vec<_> = disk
            .env()
            .into_iter()
            .chain(clock.iter().flat_map(Clock::env))
            .collect();
        let all = all.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let (libraries, mut env): (Vec<_>, Vec<_>) = all.partition(|(name, _)| *name == "LD_PRELOAD");
        let libraries = libraries
            .iter()
            .map(|(_, path)| *path)
            .collect::<Vec<_>>()
            .join(":");
        env.push(("LD_PRELOAD", &libraries));
        // The restore takes its snapshot from the only survivor, as in etcd's disaster recovery.
        env.push(("QUORATE_UNSAFE_ALLOW", "snapshot-without-quorum"));
        member.set_env(&env);
        let address = SocketAddr::new(ip, member.client_port);
        let entrances = match security {
            Some(security) => security.entrances(address).await?,
            None => Entrances {
                root: address,
                login: None,
            },
        };
        Ok(Host {
            client: connect(entrances.root).await,
            peer_url: member.peer_url(),
            peer_port: member.peer_port,
            address,
            entrances,
            data,
            disk,
            loop_disk,
            clock,
            proxy: None,
            down: Counter::default(),
            may_exit: Counter::default(),
            paused: Counter::default(),
            aimed_at: Counter::default(),
            runs_other: Cell::default(),
            starts: Cell::default(),
            last_words: RefCell::default(),
            restart_at: Cell::default(),
        })
    }

    /// A member that has killed itself at a sync waits for its power cut.
    fn is_held_down(&self) -> bool {
        self.down.any() || self.aimed_at.any() && self.disk.fatal_sync().is_some()
    }
}

/// Starts a proxy in the namespace of its member, so that the firewall still sees which peer calls.
async fn proxy_in(namespace: &str, target: SocketAddr) -> anyhow::Result<TcpProxy> {
    let namespace = std::fs::File::open(format!("/run/netns/{namespace}"))?;
    let (sender, started) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || -> anyhow::Result<()> {
        rustix::thread::move_into_link_name_space(namespace.as_fd(), None)?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let _ = sender.send(runtime.block_on(TcpProxy::beside(target)));
        runtime.block_on(std::future::pending())
    });
    started
        .await
        .context("cannot start a proxy in the namespace of a member")
}

/// Starts a relay in the same way, and returns its address. The timers of a proxy have only whole milliseconds.
async fn relay_in(namespace: &str, target: SocketAddr, round_trip: Duration) -> anyhow::Result<SocketAddr> {
    let namespace = std::fs::File::open(format!("/run/netns/{namespace}"))?;
    let (sender, started) = tokio::sync::oneshot::channel();
    std::thread::spawn(move || -> anyhow::Result<()> {
        rustix::thread::move_into_link_name_space(namespace.as_fd(), None)?;
        let mut relay = Relay::new(round_trip)?;
        let _ = sender.send(relay.listen(SocketAddr::new(target.ip(), 0), target)?);
        let Err(error) = relay.run();
        panic!("the relay for {target} has failed: {error}")
    });
    started
        .await
        .context("cannot start a relay in the namespace of a member")
}
