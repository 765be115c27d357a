//! The run of one seed: start, faults, final checks and report.

use crate::checks;
use crate::clients::ledger::{self, Ledger};
use crate::clients::lists::Lists;
use crate::clients::watch::{self, Watched};
use crate::clients::{Caller, leases, unusual};
use crate::history::{Check, Request, Scope};
use crate::nemesis::Nemesis;
use crate::options::Options;
use crate::plan::{Fault, Plan};
use crate::security;
use crate::testbed::{self, Host, POLL, Testbed};
use crate::verdicts::{self, Verdict, Verdicts};
use e2e::{Coverage, RegisterWorkload};
use std::cell::Cell;
use std::process::Command;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use support::SplitMix64;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep, timeout_at};

/// Quiet clients, each with its own connection, lease and watch: this many in all, and for one member.
const FLEET_SIZE_MAX: usize = 12;
const FLEET_SIZE_PER_MEMBER: usize = 4;

/// The running clients.
struct Clients {
    ledger: Arc<Ledger>,
    lists: Arc<Lists>,
    writers: Vec<JoinHandle<()>>,
    watchers: Vec<Arc<Mutex<Watched>>>,
    registers: RegisterWorkload,
}

/// Runs a seed and prints its report. Returns the exit status.
pub(crate) async fn run(options: Options, seed: u64) -> anyhow::Result<i32> {
    let plan = Plan::new(&options, seed);
    let description = format!(
        "{:?}, up to {} at once of {:?}",
        plan.shape, plan.at_once, plan.faults
    );
    let testbed = &*Box::leak(Box::new(Testbed::new(options, plan).await?));
    let history = &testbed.history;
    let clock = rustix::time::clock_gettime(rustix::time::ClockId::Realtime);
    let origin = Duration::new(clock.tv_sec as u64, clock.tv_nsec as u32) - history.now();
    tokio::spawn(history.clone().observe_machine());
    let (nemesis, peak) = (Nemesis::new(testbed), Cell::new(0));
    // Outlives the report, which must not show the end of faults that have not healed.
    let mut test = std::pin::pin!(test(testbed, &nemesis, seed));
    let totals = tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => anyhow::bail!("interrupted"),
        () = history.failed.notified() => None,
        () = testbed.supervise() => None,
        () = checks::observe_memory(testbed, &peak) => None,
        () = observe_verdicts(testbed) => None,
        totals = &mut test => totals,
    };
    let _end = history.begin(Scope::Cluster, "end");
    let _down: Vec<_> = testbed.members().map(|member| testbed.kill(member)).collect();
    let delay = checks::read_delay(&history.record());
    delay.unwrap_or_else(|error| history.violation(Check::ReadDelay, error));

    let record = history.record();
    println!("seed {seed}: {description}");
    if testbed.options.timeline || !record.violations.is_empty() {
        for (time, text) in &record.timeline {
            // The time of day, as in the logs of the members.
            let utc = (origin + *time).as_secs_f64() % 86_400.0;
            let (hours, minutes) = (utc as u64 / 3600, utc as u64 / 60 % 60);
            println!(
                "  {hours:02}:{minutes:02}:{:06.3} {:7.3}s {text}",
                utc % 60.0,
                time.as_secs_f64()
            );
        }
    }
    println!(
        "  {} injected faults in {:.0?}, peak memory {} MiB",
        nemesis.injected.get(),
        history.now(),
        peak.get() >> 20
    );
    for line in [nemesis.power_cuts(), totals].into_iter().flatten() {
        println!("  {line}");
    }
    println!(
        "  longest waits in ms (with at most one other member faulty): {}",
        checks::longest_waits(&record)
    );
    for (check, time, text) in &record.violations {
        println!("seed {seed}: VIOLATION of {check:?} after {time:.1?}: {text}");
    }
    if record.violations.is_empty() {
        return Ok(0);
    }
    for host in &testbed.hosts {
        // The file systems end with this process.
        testbed::run(
            Command::new("cp")
                .args(["-a", "--sparse=always"])
                .arg(&host.data)
                .arg(host.data.with_file_name("files")),
        )?;
    }
    Ok(1)
}

/// Returns the totals of the checks, unless the cluster does not get that far.
async fn test(testbed: &Testbed, nemesis: &Nemesis<'_>, seed: u64) -> Option<String> {
    let history = &testbed.history;
    let start = history.begin(Scope::Cluster, "start");
    let started = async || {
        testbed.wait_serving(testbed.members()).await;
        if testbed.plan.shape.is_secure {
            security::enable_authentication(testbed.client(0)).await?;
        }
        match testbed
            .plan
            .has(&[Fault::PausedReader, Fault::UnreadResponses, Fault::SlowWrites])
        {
            true => unusual::write_bulk(testbed.client(0)).await,
            false => Ok(()),
        }
    };
    eventually(testbed, Check::Healing, started).await?;
    let clients = Clients::start(testbed, seed).await?;
    drop(start);
    sleep(5 * POLL).await;
    nemesis.run().await;
    let healed = history.now();
    history.note("all faults are over");
    eventually(testbed, Check::Healing, async || {
        checks::served_since(&history.record(), testbed.hosts.len(), healed)
    })
    .await?;
    let totals = clients.finish_and_check(testbed).await?;
    eventually(testbed, Check::Hashes, async || checks::hashes(testbed).await).await;
    eventually(testbed, Check::Disk, async || checks::disk(testbed)).await;
    for host in judges(testbed) {
        let healed = async || {
            Verdict::ask(host.address)
                .await
                .map_or(Ok(()), |verdict| verdict.check_healed())
        };
        eventually(testbed, Check::Verdicts, healed).await?;
    }
    Some(totals)
}

/// Returns the members whose consoles can be asked. [`Verdict::ask`] neither uses TLS nor logs in.
fn judges(testbed: &Testbed) -> &[Host] {
    if testbed.plan.shape.is_secure {
        &[]
    } else {
        &testbed.hosts
    }
}

async fn observe_verdicts(testbed: &Testbed) {
    let (history, mut verdicts, mut noted) = (&testbed.history, Verdicts::default(), 0);
    loop {
        sleep(verdicts::INTERVAL).await;
        for call in history.record().calls.iter().skip(noted) {
            noted += 1;
            if call.request == Request::Put {
                verdicts.note_write(testbed.hosts[call.member].address, call.is_ok, call.time.end);
            }
        }
        let samples =
            futures::future::join_all(judges(testbed).iter().map(|host| Verdict::ask(host.address))).await;
        for (host, verdict) in testbed.hosts.iter().zip(samples) {
            if let Err(error) = verdicts.note_verdict(host.address, verdict, history.now()) {
                history.violation(Check::Verdicts, error);
            }
        }
    }
}

/// Repeats an attempt until it succeeds. Reports a violation if the time for healing passes first.
async fn eventually<T>(
    testbed: &Testbed,
    check: Check,
    attempt: impl AsyncFn() -> anyhow::Result<T>,
) -> Option<T> {
    let deadline = Instant::now() + testbed.options.heal_time();
    let mut error = anyhow::anyhow!("no response");
    while Instant::now() < deadline {
        match timeout_at(deadline, attempt()).await {
            Ok(Ok(value)) => return Some(value),
            Ok(Err(last)) => error = last,
            Err(_) => break,
        }
        sleep(POLL).await;
    }
    testbed
        .history
        .violation(check, format!("{error}, for {:?}", testbed.options.heal_time()));
    None
}

impl Clients {
    async fn start(testbed: &Testbed, seed: u64) -> Option<Clients> {
        let (ledger, lists, holders) = (Arc::<Ledger>::default(), Arc::<Lists>::default(), Arc::default());
        let size = testbed.hosts.len();
        let connect = async |member| {
            eventually(testbed, Check::Healing, async || {
                Caller::new(testbed, member).await
            })
            .await
        };
        let (mut writers, mut watching) = (Vec::new(), Vec::new());
        for member in testbed.members() {
            let caller = connect(member).await?;
            writers.push(tokio::spawn(ledger.clone().write(caller.clone())));
            tokio::spawn(ledger.clone().read(caller.clone()));
            // Transactions must conflict, also on a single member.
            for client in 0..2usize.div_ceil(size) {
                let random = SplitMix64(support::mix(seed) ^ support::mix((size * client + member) as u64));
                writers.push(tokio::spawn(lists.clone().append(
                    caller.clone(),
                    ledger.clone(),
                    random,
                )));
            }
            let caller = connect(member).await?;
            tokio::spawn(leases::hold(caller.clone(), leases::Pace::EAGER));
            let random = SplitMix64(support::mix(seed) ^ member as u64);
            tokio::spawn(leases::compete(caller.clone(), Arc::clone(&holders), random));
            watching.push(vec![caller]);
        }
        watching.push(watching.concat());
        for instance in 0..FLEET_SIZE_MAX.min(FLEET_SIZE_PER_MEMBER * size) {
            let caller = connect(instance % size).await?;
            tokio::spawn(leases::hold(caller.clone(), leases::Pace::FLEET));
            watching.push(vec![caller]);
        }
        let watchers = watching.into_iter().map(|callers| {
            let watched = Arc::<Mutex<Watched>>::default();
            tokio::spawn(watch::watch(callers, ledger.clone(), watched.clone()));
            watched
        });
        let endpoints: Vec<String> = testbed
            .hosts
            .iter()
            .map(|host| format!("http://{}", host.entrances.root))
            .collect();
        Some(Clients {
            watchers: watchers.collect(),
            registers: RegisterWorkload::start_paced(
                &endpoints,
                3,
                endpoints.len() as u64,
                2 * testbed.options.pause(),
            ),
            ledger,
            lists,
            writers,
        })
    }

    /// Stops the writers, and checks what all clients have seen. Returns the totals.
    async fn finish_and_check(self, testbed: &Testbed) -> Option<String> {
        let history = &testbed.history;
        self.ledger.is_closed.store(true, SeqCst);
        for writer in self.writers {
            writer.await.expect("a writer does not panic");
        }
        let stored = eventually(testbed, Check::Healing, async || {
            ledger::stored(&testbed.client(0)).await
        })
        .await?;
        let checked = ledger::check(&self.ledger.outcomes.lock().expect("no panic"), &stored);
        checked.unwrap_or_else(|error| history.violation(Check::Writes, error));
        eventually(testbed, Check::Healing, async || {
            self.lists.read_all(testbed.client(0)).await
        })
        .await?;
        let transactions = self.lists.check().unwrap_or_else(|error| {
            history.violation(Check::Transactions, error);
            0
        });
        let mut events = 0;
        for watched in &self.watchers {
            let watched = || watched.lock().expect("no panic");
            eventually(testbed, Check::Watches, async || watched().check(&stored)).await?;
            events += watched().events.len();
        }
        let coverage = self.registers.verify().await.unwrap_or_else(|error| {
            history.violation(Check::Linearizability, error);
            Coverage::default()
        });
        Some(format!(
            "{} keys, {transactions} transactions and {events} events are checked, {} operations are linearizable, {} operations are unchecked",
            stored.len(),
            coverage.linearizable,
            coverage.unchecked
        ))
    }
}
