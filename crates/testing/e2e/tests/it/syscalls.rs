//! Failing system calls on a member's files, one after the other.

use e2e::{Cluster, Fault, LdPreload, Setup, Writer, eventually};
use prerequisites::needs;
use std::time::Duration;
use tokio::time::Instant;

const EIO: i32 = 5;
const ENOSPC: i32 = 28;
const SHORT: i32 = 0;

/// Time for which responses may still arrive after a failed sync, in nanoseconds: they had already been sent.
const IN_FLIGHT: u64 = 500_000_000;

/// Effect of a fault on the member.
#[derive(Debug, PartialEq)]
enum Effect {
    NotReached,
    Survived,
    Ended,
}

struct FaultTest {
    cluster: Cluster,
    library: LdPreload,
    round: u32,
}

impl FaultTest {
    /// Runs the member with a fault, then without. It must still have all acknowledged writes.
    async fn run_with(&mut self, fault: Fault) -> Effect {
        self.round += 1;
        let member = &mut self.cluster.members[0];
        let env = self.library.env(&member.data_dir(), fault);
        let env: Vec<(&str, &str)> = env.iter().map(|(name, value)| (&**name, &**value)).collect();
        member.set_env(&env);
        member.start();
        let prefix = format!("round{}", self.round);
        let endpoints = self.cluster.endpoints();
        let writer = Writer::start(&endpoints, &prefix, 4);
        let deadline = Instant::now() + Duration::from_millis(2500);
        let mut effect = Effect::NotReached;
        while Instant::now() < deadline {
            if self.cluster.members[0].ended().is_some() {
                effect = Effect::Ended;
                break;
            }
            // Stop after enough writes: the fault was injected, or these writes do not reach it.
            let triggered = self.library.triggered().is_some();
            if triggered {
                effect = Effect::Survived;
            }
            if writer.count() > 400 && !(triggered && fault.call.ends_with("sync")) {
                break;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        let triggered = self.library.triggered();
        if let Some((at, file)) = &triggered
            && fault.call.ends_with("sync")
        {
            // The sync may have failed at the very end of the round. The writers still try meanwhile.
            let deadline = Instant::now() + Duration::from_secs(30);
            while effect != Effect::Ended && Instant::now() < deadline {
                tokio::time::sleep(Duration::from_millis(20)).await;
                if self.cluster.members[0].ended().is_some() {
                    effect = Effect::Ended;
                }
            }
            let log = self.cluster.members[0].log_tail();
            assert_eq!(
                effect,
                Effect::Ended,
                "{fault:?} on {file}: the member is still running\n{log}"
            );
            let late = writer.last_response().saturating_sub(*at);
            assert!(
                late < IN_FLIGHT,
                "{fault:?} on {file}: response {late} ns after the failed sync"
            );
        }
        let member = &mut self.cluster.members[0];
        member.kill();
        member.set_env(&[]);
        member.start();
        writer.finish_and_check(&endpoints, &prefix).await;
        self.cluster.members[0].kill();
        effect
    }
}

/// Catches a failed sync that is retried or ignored, a short write treated as complete, and a start that fails on what
/// the fault has left.
#[needs("cc", exclusive_machine)]
#[tokio::test(flavor = "multi_thread")]
async fn failed_system_call_loses_no_acknowledged_write() {
    let most: u32 = std::env::var("FAULT_CALLS").map_or(3, |text| text.parse().expect("a number"));
    let mut tried = 0;
    let mut ended = 0;
    for (call, errno) in [
        ("fdatasync", EIO),
        ("fsync", EIO),
        ("pwrite", EIO),
        ("pwrite", ENOSPC),
        ("pwrite", SHORT),
        ("write", EIO),
        ("write", ENOSPC),
        ("write", SHORT),
        ("open", EIO),
        ("rename", EIO),
        ("unlink", EIO),
        ("ftruncate", EIO),
    ] {
        // Each call gets its own data directory, so that its first calls belong to the first start.
        let mut test = FaultTest {
            cluster: Setup::default().prepare(1),
            library: LdPreload::build().expect("a C compiler is installed"),
            round: 0,
        };
        let mut nth = 1;
        for step in 0..most {
            let fault = Fault {
                call,
                nth,
                errno,
                lasts: false,
            };
            let effect = test.run_with(fault).await;
            println!(
                "{fault:?}: {effect:?} {:?}",
                test.library.triggered().map(|(_, file)| file)
            );
            if effect == Effect::NotReached {
                break;
            }
            tried += 1;
            ended += u32::from(effect == Effect::Ended);
            nth += 1 + step * 4;
        }
    }
    println!("{tried} faults, {ended} of them ended the process");
    assert!(tried >= 20, "only {tried} faults were reached");
}

/// The events are saved at varying times, so the test above seldom hits their file.
#[needs("cc")]
#[tokio::test(flavor = "multi_thread")]
async fn saving_events_ignores_no_failed_sync() {
    let library = LdPreload::build().expect("a C compiler is installed");
    // The write shows that faults reach this file.
    for (call, is_made) in [("write", true), ("fdatasync", false), ("fsync", false)] {
        let mut cluster = Setup::default().prepare(1);
        let member = &mut cluster.members[0];
        let file = member.data_dir().join("member/events");
        let fault = Fault {
            call,
            nth: 1,
            errno: EIO,
            lasts: false,
        };
        let env = library.env(&file, fault);
        let env: Vec<(&str, &str)> = env.iter().map(|(name, value)| (&**name, &**value)).collect();
        member.set_env(&env);
        member.start();
        eventually(Duration::from_secs(60), async || Ok(std::fs::metadata(&file)?)).await;
        assert_eq!(library.triggered().is_some(), is_made, "{call}");
    }
}
