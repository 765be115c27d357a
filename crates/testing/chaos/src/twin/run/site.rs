//! The machines of a run, with their processes and their applications.

use super::clients::{Acknowledged, Application};
use super::protocol::{self, Connection, Protocol, within};
use super::starts::Starts;
use crate::twin::outcome::{ClusterOutcome, Outcome, UnsafeStart};
use crate::twin::schedule::guests::{GUEST, Visit};
use crate::twin::schedule::step::{Action, ClusterName, MACHINES, Settings};
use crate::twin::schedule::{Platform, Schedule};
use anyhow::Context;
use e2e::{Network, Process};
use rustix::process::Signal;
use std::cell::RefCell;
use std::path::PathBuf;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::{Instant, sleep};

/// The directory of the run is mounted here, where every user can reach it.
pub(super) const ROOT: &str = "/run/twin";
pub(super) const POLL: Duration = Duration::from_millis(200);

pub(crate) struct Programs {
    pub server: PathBuf,
    pub is_etcd: bool,
    /// The server of the voters beside a guest.
    pub etcd: PathBuf,
    /// The compiled `host.c`, with `delay.c` beside it.
    pub host: PathBuf,
}

pub(super) struct Machine {
    pub address: usize,
    pub settings: Option<Settings>,
    pub service: Option<Service>,
    /// The end of the last stall that has cut it off from all other machines, or has blocked its disk.
    pub stalled_until: Option<Instant>,
}

/// A server that the operator has started and not stopped. It may have ended by itself.
pub(super) struct Service {
    pub process: RefCell<Process>,
    pub cluster: ClusterName,
    pub address: usize,
    pub started_in_step: usize,
}

pub(super) struct RunningApplication {
    pub application: Rc<Application>,
    pub task: JoinHandle<()>,
}

pub(super) struct Site {
    pub programs: Programs,
    pub platform: Platform,
    visit: Option<Visit>,
    pub network: Rc<Network>,
    pub machines: Vec<Machine>,
    pub applications: Vec<RunningApplication>,
    pub acknowledged: Rc<Acknowledged>,
    pub stalls: Vec<JoinHandle<()>>,
    pub starts: Starts,
    /// The number of the current step.
    pub step: usize,
    pub outcome: Outcome,
}

/// Returns the path of a file of a machine.
pub(super) fn path(machine: usize, name: &str) -> String {
    format!("{ROOT}/disks/m{machine}/{name}")
}

impl Site {
    pub(super) fn new(programs: Programs, schedule: &Schedule) -> anyhow::Result<Site> {
        let platform = schedule.platform;
        for machine in 0..MACHINES {
            std::fs::create_dir_all(path(machine, ""))?;
            std::os::unix::fs::chown(path(machine, ""), Some(platform.user), Some(platform.user))?;
        }
        Ok(Site {
            programs,
            platform,
            visit: schedule.visit.clone(),
            network: Rc::new(Network::new(MACHINES).map_err(anyhow::Error::msg)?),
            machines: (0..MACHINES)
                .map(|address| Machine {
                    address,
                    settings: None,
                    service: None,
                    stalled_until: None,
                })
                .collect(),
            applications: Vec::new(),
            acknowledged: Rc::default(),
            stalls: Vec::new(),
            starts: Starts::default(),
            step: 0,
            outcome: Outcome::default(),
        })
    }

    pub(super) fn service(&self, machine: usize) -> Option<&Service> {
        self.machines[machine].service.as_ref()
    }

    /// Leaves a guest out, because a learner that runs etcd serves no applications.
    pub(super) fn switched_on(&self) -> Vec<usize> {
        (0..MACHINES)
            .filter(|machine| self.service(*machine).is_some() && (self.visit.is_none() || *machine != GUEST))
            .collect()
    }

    pub(super) fn is_running(&self, machine: usize) -> bool {
        self.service(machine)
            .is_some_and(|service| service.process.borrow_mut().exit_status().is_none())
    }

    pub(super) fn cluster(&self, machine: usize) -> Option<ClusterName> {
        let configured = self.machines[machine]
            .settings
            .as_ref()
            .map(|settings| settings.cluster);
        self.service(machine)
            .map(|service| service.cluster)
            .or(configured)
    }

    pub(super) fn outcome_of(&mut self, cluster: ClusterName) -> &mut ClusterOutcome {
        self.outcome.clusters.entry(cluster).or_default()
    }

    pub(super) fn address(&self, machine: usize) -> usize {
        self.service(machine)
            .map_or(self.machines[machine].address, |service| service.address)
    }

    pub(super) fn host(&self, machine: usize) -> String {
        self.network.address(self.address(machine))
    }

    pub(super) fn peer_url(&self, address: usize) -> String {
        format!("http://{}:2380", self.network.address(address))
    }

    pub(super) async fn client(&self, machine: usize) -> etcd_client::Client {
        protocol::grpc(&self.host(machine)).await
    }

    /// Returns a command that runs the program in its next argument on a machine.
    pub(super) fn command(&self, machine: usize, user: u32) -> Command {
        let mut command = Command::new("nsenter");
        command
            .env_clear()
            .envs(std::env::var_os("PATH").map(|path| ("PATH", path)))
            .current_dir(path(machine, ""))
            .arg(format!(
                "--net=/run/netns/{}",
                self.network.namespace(self.address(machine))
            ))
            .arg(&self.programs.host)
            .args([path(machine, "stall"), user.to_string()])
            .arg(if self.platform.has_links {
                "links"
            } else {
                "no-links"
            });
        command
    }

    /// Returns the flags that say who a member is, which the server and a restore have in common.
    pub(super) fn identity(&self, settings: &Settings, token_suffix: &str) -> [String; 3] {
        let peers = settings
            .peers
            .iter()
            .map(|peer| format!("{}={}", peer.name, self.peer_url(peer.address)));
        [
            format!("--name={}", settings.name),
            format!("--initial-cluster={}", peers.collect::<Vec<_>>().join(",")),
            format!("--initial-cluster-token={}{token_suffix}", settings.cluster.0),
        ]
    }

    /// Returns the flag for the server and for a restore. etcd has one engine, so leaving it out is not among the mistakes.
    pub(super) fn engine_flag(&self) -> Option<&'static str> {
        (self.platform.uses_fjall && !self.programs.is_etcd).then_some("--storage-backend=fjall")
    }

    fn note_unsafe_start(&mut self, cluster: ClusterName, found: Option<UnsafeStart>) {
        if let Some(found) = found {
            self.outcome_of(cluster).unsafe_start.get_or_insert(found);
        }
    }

    /// Notes which initial members are there when the operator first waits for a new cluster.
    pub(super) fn note_await(&mut self, machine: usize) {
        let is_stalled = |machine: &&Machine| machine.stalled_until.is_some_and(|end| Instant::now() < end);
        let stalled = self
            .machines
            .iter()
            .filter(is_stalled)
            .map(|machine| machine.address)
            .collect();
        if let Some(settings) = self.machines[machine].settings.clone() {
            let found = self.starts.on_await(&settings, &stalled);
            self.note_unsafe_start(settings.cluster, found);
        }
    }

    /// Starts the server unless it runs, as a service manager does.
    pub(super) async fn start(&mut self, machine: usize, how: &Action) -> anyhow::Result<()> {
        if self.is_running(machine) {
            return Ok(());
        }
        self.stop(machine, Signal::KILL).await;
        let settings = self.machines[machine].settings.clone().context("no settings")?;
        let (address, host, cluster) = (self.address(machine), self.host(machine), settings.cluster);
        let is_empty = !PathBuf::from(path(machine, "data/member/wal")).exists();
        let found = self.starts.on_start((machine, address), &settings, how, is_empty);
        self.note_unsafe_start(cluster, found);
        let mut command = self.command(machine, self.platform.user);
        let is_etcd = match &self.visit {
            Some(visit) => super::guests::add_program(&mut command, &self.programs, visit, machine)?,
            None => {
                command.arg(&self.programs.server);
                self.programs.is_etcd
            }
        };
        command.args([
            format!("--data-dir={}", path(machine, "data")),
            format!("--listen-client-urls=http://{host}:2379"),
            format!("--advertise-client-urls=http://{host}:2379"),
            format!("--listen-peer-urls={}", self.peer_url(address)),
            format!("--initial-advertise-peer-urls={}", self.peer_url(address)),
        ]);
        if *how != Action::StartWithDefaults {
            command.args(self.identity(&settings, ""));
            command.args(settings.joins.then_some("--initial-cluster-state=existing"));
        }
        if *how == Action::StartForced {
            command.arg("--force-new-cluster");
            self.outcome_of(cluster).was_forced = true;
        }
        command.args(self.engine_flag().filter(|_| !is_etcd));
        let log = format!("{ROOT}/m{machine}-step{:02}.log", self.step);
        let process = RefCell::new(Process::start(&mut command, log.into())?);
        self.machines[machine].service = Some(Service {
            process,
            cluster,
            address,
            started_in_step: self.step,
        });
        // Otherwise the speed of a start would decide what the next step meets.
        let listens = async || Ok(tokio::net::TcpStream::connect((host.as_str(), 2380)).await?);
        let _ = self.retry(machine, 3, listens).await;
        Ok(())
    }

    pub(super) async fn stop(&mut self, machine: usize, signal: Signal) {
        self.end_process(machine, signal).await;
        self.machines[machine].service = None;
    }

    /// Ends the applications that have only this machine, and then its server. The machine stays switched on.
    pub(super) async fn end_process(&self, machine: usize, signal: Signal) {
        self.end_applications(|application| application.machine == Some(machine));
        self.signal(machine, signal);
        let deadline = Instant::now() + Duration::from_secs(15);
        while self.is_running(machine) && Instant::now() < deadline {
            sleep(POLL / 10).await;
        }
    }

    pub(super) fn signal(&self, machine: usize, signal: Signal) {
        if let Some(service) = self.service(machine).filter(|_| self.is_running(machine)) {
            service
                .process
                .borrow()
                .signal(signal)
                .expect("a child can be signalled");
        }
    }

    /// Repeats an attempt until it succeeds, the time is over, or the server has ended.
    pub(super) async fn retry<T>(
        &self,
        machine: usize,
        seconds: u64,
        attempt: impl AsyncFn() -> anyhow::Result<T>,
    ) -> anyhow::Result<T> {
        let deadline = Instant::now() + Duration::from_secs(seconds);
        loop {
            anyhow::ensure!(self.is_running(machine), "m{machine} does not run");
            let result = within(3, attempt()).await;
            if result.is_ok() || Instant::now() > deadline {
                return result;
            }
            sleep(POLL).await;
        }
    }

    /// Waits until a member has acknowledged a write.
    pub(super) async fn write(&self, machine: usize, key: &str, seconds: u64) -> anyhow::Result<()> {
        let client = self.client(machine).await;
        self.retry(machine, seconds, async || {
            Ok(client.kv_client().put(key, "", None).await.map(drop)?)
        })
        .await
    }

    pub(super) async fn await_stalls(&mut self) {
        for stall in self.stalls.drain(..) {
            stall.await.expect("a stall ends");
        }
    }

    /// Starts the applications of new members and clusters, and gives all the current addresses.
    pub(super) async fn update_applications(&mut self) {
        for machine in self.switched_on() {
            let service = self.service(machine).expect("it is switched on");
            let (cluster, step) = (service.cluster, service.started_in_step);
            for protocol in [Protocol::Grpc, Protocol::Json] {
                self.add_application(
                    format!("{protocol:?} client at m{machine} since step {step}"),
                    cluster,
                    Some(machine),
                    protocol,
                );
                self.add_application(
                    format!("{protocol:?} client at all members"),
                    cluster,
                    None,
                    protocol,
                );
            }
        }
        for RunningApplication { application, .. } in &self.applications {
            let mut machines = self.switched_on();
            match application.machine {
                Some(_) if !application.connections.borrow().is_empty() => continue,
                Some(machine) => machines = vec![machine],
                None => machines.retain(|machine| self.cluster(*machine) == Some(application.cluster)),
            }
            let mut connections = Vec::new();
            for machine in machines {
                connections.push(Connection::new(application.protocol, &self.host(machine)).await);
            }
            application.connections.replace(connections);
        }
    }

    fn add_application(
        &mut self,
        name: String,
        cluster: ClusterName,
        machine: Option<usize>,
        protocol: Protocol,
    ) {
        let mut known = self.applications.iter().map(|running| &running.application);
        if known.any(|known| known.name == name && known.cluster == cluster) {
            return;
        }
        let application = Rc::new(Application {
            name,
            cluster,
            machine,
            protocol,
            connections: Default::default(),
            outcome: Default::default(),
            has_event: Default::default(),
            waits_since: Default::default(),
        });
        let task = spawn_local(application.clone().run(self.acknowledged.clone()));
        self.applications.push(RunningApplication { application, task });
    }

    pub(super) fn end_applications(&self, selects: impl Fn(&Application) -> bool) {
        for running in self
            .applications
            .iter()
            .filter(|running| selects(&running.application))
        {
            running.application.interrupt();
            running.task.abort();
        }
    }

    /// Returns the state of the process, and its last warning or error.
    pub(super) fn complaint(&self, machine: usize) -> String {
        let log = self
            .service(machine)
            .map(|service| service.process.borrow().log())
            .unwrap_or_default();
        let status = self
            .service(machine)
            .and_then(|service| service.process.borrow_mut().exit_status());
        let line = log
            .lines()
            .rfind(|line| !line.contains(r#""level":"info""#) && !line.contains("request stats"))
            .unwrap_or_default();
        let message = line.split_once(r#""msg":"#).map_or(line, |(_, message)| message);
        format!(
            "{}: {message}",
            status.map_or("running".to_owned(), |status| status.to_string())
        )
    }
}
