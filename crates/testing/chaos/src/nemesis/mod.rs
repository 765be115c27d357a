//! Injects the faults of a plan. A fault lasts until its members serve again.

mod damage;
mod network;
mod operator;
mod power;

use crate::clients::ledger::revision;
use crate::clients::unusual;
use crate::history::{ActiveFault, Check, Request, Scope};
use crate::plan::{Fault, Step, shuffled};
use crate::testbed::{self, DISK_BYTES, POLL, Testbed};
use e2e::wire::RawHttp2Client;
use futures::stream::{FuturesUnordered, StreamExt};
use rustix::process::Signal;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;
use support::SplitMix64;
use tokio::time::{sleep, timeout};

/// Longer than a fault itself lasts.
const PATIENCE: Duration = Duration::from_secs(10);

pub(crate) struct Nemesis<'a> {
    testbed: &'a Testbed,
    /// Number of faults so far. The nemesis skips a step if the product does not promise to survive it.
    pub injected: Cell<usize>,
    damaged: RefCell<BTreeMap<usize, damage::Damage>>,
    is_replacing: Cell<bool>,
    /// The leader that the timeline has named last.
    leader: Cell<Option<usize>>,
    /// Time of the last fault, or of the last step of the operator. The time for healing counts from it.
    acted_at: Cell<Duration>,
    rules: RefCell<Vec<Vec<network::Rule>>>,
    sync_times: RefCell<Vec<[Duration; 2]>>,
    cuts: RefCell<power::Cuts>,
    /// Connections of clients that have stopped reading. They stay until the end, because no client may prevent healing.
    stalled: RefCell<Vec<RawHttp2Client>>,
}

impl<'a> Nemesis<'a> {
    pub(crate) fn new(testbed: &'a Testbed) -> Nemesis<'a> {
        let sync_time = Duration::from_millis(testbed.plan.shape.sync_millis);
        Nemesis {
            testbed,
            injected: Cell::default(),
            damaged: RefCell::default(),
            is_replacing: Cell::default(),
            leader: Cell::default(),
            acted_at: Cell::default(),
            rules: RefCell::default(),
            sync_times: RefCell::new(vec![[sync_time; 2]; testbed.hosts.len()]),
            cuts: RefCell::default(),
            stalled: RefCell::default(),
        }
    }

    /// Injects all faults. Returns when the cluster has healed.
    pub(crate) async fn run(&self) {
        let plan = &self.testbed.plan;
        let mut active = FuturesUnordered::new();
        for step in &plan.steps {
            let is_exclusive = step.fault.is_exclusive();
            if is_exclusive {
                self.heal(&mut active).await;
            }
            let room = async {
                while active.len() >= plan.at_once {
                    active.next().await;
                }
            };
            if timeout(PATIENCE, room).await.is_err() {
                self.heal(&mut active).await;
            }
            let meanwhile = async {
                while active.next().await.is_some() {}
                std::future::pending::<()>().await
            };
            let _ = timeout(step.after, meanwhile).await;
            active.push(self.inject(step.clone()));
            if is_exclusive {
                self.heal(&mut active).await;
            }
        }
        self.heal(&mut active).await;
    }

    /// Waits for the end of all faults.
    async fn heal(&self, active: &mut FuturesUnordered<impl Future>) {
        let testbed = self.testbed;
        let limit = PATIENCE + testbed.options.heal_time();
        let mut healed = std::pin::pin!(async {
            while active.next().await.is_some() {}
            testbed.wait_serving(testbed.members()).await;
        });
        self.acted_at.set(testbed.history.now());
        while timeout(POLL, &mut healed).await.is_err() {
            if testbed.history.now() < self.acted_at.get() + limit {
                continue;
            }
            let mut text = format!("the cluster has not healed {limit:?} after the last fault began");
            for member in testbed.members() {
                if !testbed.serves(member).await {
                    let error = testbed.last_error(member);
                    let words = testbed.hosts[member].last_words.borrow();
                    text += &format!(
                        "\n  m{member} does not serve: {error}\n    reason of its last exit: {words}"
                    );
                }
            }
            return testbed.history.violation(Check::Healing, text);
        }
    }

    async fn inject(&self, mut step: Step) {
        use Fault::*;
        if matches!(
            step.fault,
            FlipBit | ZeroBlock | CutFile | ReadError | Replace | Wipe
        ) {
            self.wait_for_repairs().await;
        }
        let member = self.target(&mut step.random).await;
        match step.fault {
            Kill | KillAll | Stop => self.end_processes(member, step).await,
            Pause => self.pause(member, step).await,
            SlowLog | SlowStore => self.slow_disk(member, step).await,
            FullDisk => self.fill_disk(member, step).await,
            ClockJump => {
                let seconds = step.random.pick(&[-86_400 * 30, -3600, -5, 5, 3600, 86_400 * 30]);
                let _fault = self.begin(
                    Scope::None,
                    format!("the clock of m{member} jumps by {seconds} s"),
                );
                let clock = &self.testbed.hosts[member].clock;
                clock.iter().for_each(|clock| clock.jump(seconds));
                sleep(step.duration).await;
                clock.iter().for_each(|clock| clock.jump(0));
            }
            FlipBit | ZeroBlock | CutFile | ReadError => self.damage(member, step).await,
            MoveLeader => self.move_leader(step).await,
            Replace | Wipe => self.replace_member(member, step).await,
            Force | Restore | PowerCutInRestore => self.found_again(step).await,
            PowerCut | PowerCutAll | PowerCutInFlush | PowerCutInPurge | PowerCutInSnapshot
            | PowerCutInImport => self.cut_power(member, step).await,
            Compact | Defragment | PausedReader | UnreadResponses | LargeWrites | SlowWrites | ManyReads => {
                // Other faults can make these calls fail.
                if let Ok(Err(error)) = timeout(2 * PATIENCE, self.call(member, step)).await {
                    self.testbed
                        .history
                        .note(format!("  the client has given up: {error}"));
                }
            }
            Isolate | OneWay | OneWayConnections | Partition | CutLeaderLink | CutFollowerLink | Ring
            | IsolateAll | CutClients | LosePackets | LoseLargePackets | Reset | RefuseConnections
            | LowBandwidth => self.filter(member, step).await,
            Delay | CorruptTraffic => self.disturb_proxy(member, step).await,
        }
    }

    /// Returns the leader in half of the cases, and otherwise any member.
    async fn target(&self, random: &mut SplitMix64) -> usize {
        let any = random.below(self.testbed.hosts.len() as u64) as usize;
        let leader = self.testbed.leader().await;
        if let Some(leader) = leader.filter(|_| self.leader.replace(leader) != leader) {
            self.testbed.history.note(format!("  m{leader} leads"));
        }
        let is_leader = random.one_in(2);
        leader.filter(|_| is_leader).unwrap_or(any)
    }

    /// Returns a member, and in some cases further ones.
    fn with_others(&self, member: usize, random: &mut SplitMix64) -> Vec<usize> {
        let mut members = shuffled(random, self.testbed.others(member));
        let count = if random.one_in(3) && !members.is_empty() {
            random.below(members.len() as u64)
        } else {
            0
        };
        members.truncate(count as usize);
        members.insert(0, member);
        members
    }

    fn begin(&self, scope: Scope, text: String) -> ActiveFault {
        self.injected.set(self.injected.get() + 1);
        self.acted_at.set(self.testbed.history.now());
        self.testbed.history.begin(scope, text)
    }

    /// Waits for the duration of a fault that leaves a quorum. If it is the only one, also waits until writes succeed.
    async fn expect_progress(&self, fault: &ActiveFault, duration: Duration) {
        let history = &self.testbed.history;
        let began = history.now();
        sleep(duration).await;
        let writes = || {
            let record = history.record();
            let recent = record.calls.iter().rev().take_while(|call| call.time.end > began);
            recent
                .filter(|call| call.request == Request::Put && call.is_ok && call.time.start > began)
                .count()
        };
        let has_quorum = self.testbed.plan.shape.members >= 3;
        while has_quorum && writes() < 10 && fault.is_alone(history.now()) && self.damaged.borrow().is_empty()
        {
            if history.now() > began + self.testbed.options.heal_time() {
                return history.violation(
                    Check::Availability,
                    "writes make no progress, although a quorum is connected",
                );
            }
            sleep(POLL).await;
        }
    }

    async fn end_processes(&self, member: usize, mut step: Step) {
        let testbed = self.testbed;
        let members = match step.fault {
            Fault::KillAll => testbed.members().collect(),
            Fault::Kill => self.with_others(member, &mut step.random),
            _ => vec![member],
        };
        let members = members.into_iter().filter(|member| self.may_stop(*member));
        let ends = members.map(|member| {
            // Members return in any order, and some much later than others.
            let percent = step.random.pick(&[10, 50, 100, 150]);
            let duration = step.duration * percent / 100;
            let is_upgraded = step.fault == Fault::Stop && step.random.one_in(3);
            async move {
                let verb = if step.fault == Fault::Stop { "stop" } else { "kill" };
                let fault = self.begin(
                    Scope::Member(member),
                    format!("{verb} m{member} for {duration:?}"),
                );
                let down = match step.fault {
                    Fault::Stop => testbed.stop(member).await,
                    _ => testbed.kill(member),
                };
                if is_upgraded
                    && !self.damaged.borrow().contains_key(&member)
                    && testbed.hosts[member].runs_other.replace(false)
                {
                    testbed.history.note(format!("  m{member} is upgraded"));
                }
                // Waiting for writes would rule out immediate restarts.
                match duration > 5 * POLL {
                    true => self.expect_progress(&fault, duration).await,
                    false => sleep(duration).await,
                }
                drop(down);
                testbed.wait_serving([member]).await;
            }
        });
        futures::future::join_all(ends).await;
    }

    async fn pause(&self, member: usize, step: Step) {
        let fault = self.begin(
            Scope::Member(member),
            format!("pause m{member} for {:?}", step.duration),
        );
        let pauses = &self.testbed.hosts[member].paused;
        let paused = pauses.add();
        self.testbed.signal(member, Signal::STOP);
        self.expect_progress(&fault, step.duration).await;
        drop(paused);
        if !pauses.any() {
            self.testbed.signal(member, Signal::CONT);
        }
        self.testbed.wait_serving([member]).await;
    }

    async fn slow_disk(&self, member: usize, mut step: Step) {
        // Go does not call the C library.
        if self.testbed.runs_etcd(member) {
            return;
        }
        let time = Duration::from_millis(step.random.pick(&[30, 200, 1500, 3_600_000]));
        let (part, duration) = (usize::from(step.fault == Fault::SlowStore), 3 * step.duration / 2);
        let text = format!(
            "syncs of the {} of m{member} take {time:?} for {duration:?}",
            ["log", "store"][part]
        );
        let fault = self.begin(Scope::Member(member), text);
        let change = |apply: fn(Duration, Duration) -> Duration| {
            let times = &mut self.sync_times.borrow_mut()[member];
            times[part] = apply(times[part], time);
            self.testbed.hosts[member].disk.delay_syncs(*times);
        };
        change(Duration::saturating_add);
        self.expect_progress(&fault, duration).await;
        change(Duration::saturating_sub);
        self.testbed.wait_serving([member]).await;
    }

    async fn fill_disk(&self, member: usize, mut step: Step) {
        let host = &self.testbed.hosts[member];
        let resize = |bytes: u64| {
            testbed::run(
                Command::new("mount")
                    .arg(format!("-oremount,size={bytes}"))
                    .arg(&host.data),
            )
        };
        let Ok(space) = rustix::fs::statvfs(&host.data) else {
            return;
        };
        let left = step.random.pick(&[0, 4 << 10, 100 << 10]);
        // Fails if the files have grown meanwhile. The size 0 would mean no limit.
        if !self.may_stop(member)
            || resize(((space.f_blocks - space.f_bfree) * space.f_frsize + left).max(1)).is_err()
        {
            return;
        }
        let _fault = self.begin(
            Scope::Member(member),
            format!(
                "the disk of m{member} has {left} bytes left for {:?}",
                step.duration
            ),
        );
        let _may_exit = host.may_exit.add();
        // Segments are allocated in advance, so a running member may need no space for a long time.
        if step.random.one_in(2) {
            drop(self.testbed.stop(member).await);
        }
        sleep(step.duration).await;
        resize(DISK_BYTES).expect("a file system in memory can grow");
        // A write that has failed in the background can stop the member at any later time.
        drop(self.testbed.kill(member));
        self.testbed.wait_serving([member]).await;
    }

    async fn call(&self, member: usize, mut step: Step) -> anyhow::Result<()> {
        let (address, mut client) = (
            self.testbed.hosts[member].entrances.root,
            self.testbed.client(member),
        );
        let scope = match step.fault {
            Fault::LargeWrites | Fault::SlowWrites | Fault::UnreadResponses => Scope::Load,
            _ => Scope::None,
        };
        let _fault = self.begin(scope, format!("{:?} at m{member}", step.fault));
        match step.fault {
            Fault::Compact => {
                let newest = revision(client.get("0", None).await?.header());
                client.compact(newest - step.random.pick(&[0, 10]), None).await?;
            }
            Fault::Defragment => _ = client.defragment().await?,
            Fault::LargeWrites | Fault::SlowWrites => {
                let written = match step.fault {
                    Fault::LargeWrites => unusual::write_large(client, step.duration, &mut step.random).await,
                    _ => unusual::write_slowly(address, step.duration).await,
                };
                self.testbed.wait_serving(self.testbed.members()).await;
                written?;
            }
            Fault::ManyReads => unusual::read_often(client, step.duration).await?,
            _ => {
                let stalled = match step.fault {
                    Fault::PausedReader => {
                        unusual::stall(address, &["KV/RangeStream", "Watch/Watch"], 1 << 16).await?
                    }
                    _ => unusual::stall(address, &["KV/Range"; 30], 1 << 30).await?,
                };
                self.stalled.borrow_mut().push(stalled);
                sleep(step.duration.min(10 * POLL)).await;
            }
        }
        Ok(())
    }
}
