//! Power cuts, at any time or in the middle of a member's work on its files.
//!
//! No timer would hit a flush that takes milliseconds. A process is therefore told to kill itself before a certain sync, and
//! its disk is cut afterwards, with everything that it has not synced.

use super::{Nemesis, PATIENCE};
use crate::clients::unusual;
use crate::history::{Check, Request, Scope};
use crate::loop_disk::Loss;
use crate::plan::{Engine, Fault, Step};
use crate::testbed::{self, Counted, POLL};
use e2e::FatalSync;
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;
use support::SplitMix64;
use tokio::time::{sleep, timeout};

// Kinds of syncs, as `FatalSync` selects them.
const LOG: &str = "/member/wal";
const STORE: &str = "/member/store";
const INCOMING_SNAPSHOT: &str = "/member/received";
const PURGE: &str = " by upkeep";
const ANY: &str = "";

/// Time in which a member normally reaches the sync that a cut is aimed at.
const WORK_TIME: Duration = Duration::from_secs(3);

/// What a member was doing when its power failed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Moment {
    /// Also if the cut was aimed at some work, but came after its end.
    Other,
    Append,
    Flush,
    Purge,
    Snapshot,
    Restore,
    Revert,
    Import,
}

/// The power cuts so far.
#[derive(Default)]
pub(super) struct Cuts {
    by_moment: BTreeMap<Moment, usize>,
    disks: usize,
}

impl<'a> Nemesis<'a> {
    /// Returns a line for the report, if there were power cuts.
    pub(crate) fn power_cuts(&self) -> Option<String> {
        let Cuts { by_moment, disks } = &*self.cuts.borrow();
        let (count, engine) = (by_moment.values().sum::<usize>(), self.testbed.plan.shape.engine);
        (count > 0).then(|| format!("{count} power cuts with {engine:?}, of {disks} disks: {by_moment:?}"))
    }

    pub(super) async fn cut_power(&self, member: usize, mut step: Step) {
        let (testbed, random) = (self.testbed, &mut step.random);
        self.wait_for_writes().await;
        // Only a cut of all members shows a lost write, because the others would supply it.
        let members = match step.fault {
            Fault::PowerCut => self.with_others(member, random),
            Fault::PowerCutAll => testbed.members().collect(),
            _ if random.one_in(2) => testbed.members().collect(),
            _ => vec![member],
        };
        let scope = match members.len() {
            1 if step.fault != Fault::PowerCutInSnapshot => Scope::Member(member),
            _ => Scope::Cluster,
        };
        let fault = self.begin(scope, format!("{:?} at m{member}", step.fault));
        let aimed = &testbed.hosts[member].aimed_at;
        let aim = (!aimed.any()).then(|| aimed.add());
        let moment = match step.fault {
            _ if aim.is_none() => Moment::Other,
            Fault::PowerCutInFlush => self.die_in_flush(member, random).await,
            Fault::PowerCutInPurge => self.die_in_purge(member, random).await,
            Fault::PowerCutInSnapshot => self.die_in_snapshot(member, random).await,
            Fault::PowerCutInImport => self.die_in_import(member, random).await,
            _ if random.one_in(2) => self.die_in_append(member, random).await,
            _ => Moment::Other,
        };
        let down = self.cut(&members, aim.as_ref().map(|_| member), moment, random);
        drop(aim);
        self.acted_at.set(testbed.history.now());
        match scope {
            Scope::Member(_) if step.duration > 5 * POLL => self.expect_progress(&fault, step.duration).await,
            _ => sleep(step.duration).await,
        }
        drop(down);
        testbed.wait_serving(members).await;
    }

    /// Waits until there is something new to lose, unless other faults prevent that.
    async fn wait_for_writes(&self) {
        let history = &self.testbed.history;
        let began = history.now();
        let has_written = || {
            let record = history.record();
            let mut recent = record.calls.iter().rev().take_while(|call| call.time.end > began);
            recent.any(|call| call.request == Request::Put && call.is_ok)
        };
        while !has_written() && history.now() < began + PATIENCE / 2 {
            sleep(POLL / 5).await;
        }
    }

    /// Cuts the power, and keeps the members down until the result is dropped. `moment` counts only if the process of
    /// `aimed_at` has reached its fatal sync.
    fn cut(
        &self,
        members: &[usize],
        aimed_at: Option<usize>,
        moment: Moment,
        random: &mut SplitMix64,
    ) -> Vec<Counted<'a>> {
        let testbed = self.testbed;
        let loss = random.pick(&[Loss::Everything, Loss::Contents]);
        let down = testbed.cut_power(members, loss);
        let sync = aimed_at.and_then(|member| {
            let disk = &testbed.hosts[member].disk;
            let sync = disk.fatal_sync();
            disk.kill_at(None);
            sync
        });
        let moment = if sync.is_some() { moment } else { Moment::Other };
        let place = sync.map_or(String::new(), |sync| {
            format!(" ({moment:?}, before the sync of {sync})")
        });
        testbed.history.note(format!(
            "  the power of {members:?} fails{place}, unsynced loss: {loss:?}"
        ));
        let mut cuts = self.cuts.borrow_mut();
        *cuts.by_moment.entry(moment).or_default() += 1;
        cuts.disks += members.len();
        down
    }

    /// Lets a member die before one of its next syncs.
    fn aim(&self, member: usize, [first, counted]: [&'static str; 2], syncs: u64, random: &mut SplitMix64) {
        let nth = 1 + random.below(syncs);
        let sync = FatalSync { first, counted, nth };
        self.testbed.hosts[member].disk.kill_at(Some(sync));
    }

    /// Waits until the member has died at its sync, or `work` has ended without that.
    async fn wait_for_death(&self, member: usize, work: impl Future) {
        let death = async {
            while self.testbed.hosts[member].disk.fatal_sync().is_none() {
                sleep(POLL / 10).await;
            }
        };
        tokio::select! {
            () = death => {}
            _ = timeout(PATIENCE, work) => {}
        }
    }

    async fn die_in_append(&self, member: usize, random: &mut SplitMix64) -> Moment {
        self.aim(member, [LOG; 2], 8, random);
        self.wait_for_death(member, sleep(WORK_TIME)).await;
        Moment::Append
    }

    async fn cause_flush(&self, via: usize, random: &mut SplitMix64) {
        let testbed = self.testbed;
        let _load = testbed
            .history
            .begin(Scope::Load, "  large writes and a compaction");
        let written = unusual::cause_flush(testbed.client(via), random);
        // Other faults can make this fail.
        let _ = timeout(PATIENCE, written).await;
    }

    async fn die_in_flush(&self, member: usize, random: &mut SplitMix64) -> Moment {
        let syncs = match self.testbed.plan.shape.engine {
            Engine::Rocksdb => 5,
            // fjall only syncs its journal. It writes tables when its memory is full, and in a defragmentation.
            Engine::Fjall => 1,
        };
        self.aim(member, [STORE; 2], syncs, random);
        self.cause_flush(member, random).await;
        self.wait_for_death(member, sleep(WORK_TIME)).await;
        Moment::Flush
    }

    async fn die_in_purge(&self, member: usize, random: &mut SplitMix64) -> Moment {
        self.cause_flush(member, random).await;
        if self.testbed.plan.shape.engine == Engine::Rocksdb {
            // The purge waits for the flush after its compaction.
            self.aim(member, [PURGE; 2], 3, random);
            self.cause_flush(member, random).await;
            self.wait_for_death(member, sleep(WORK_TIME)).await;
        } else {
            // fjall frees the space when it merges its tables.
            self.aim(member, [STORE; 2], 40, random);
            self.wait_for_death(member, self.testbed.client(member).defragment())
                .await;
        }
        Moment::Purge
    }

    /// Keeps the member down until the others have dropped the entries that it needs.
    async fn die_in_snapshot(&self, member: usize, random: &mut SplitMix64) -> Moment {
        let testbed = self.testbed;
        let down = testbed.kill(member);
        let other = random.pick(&testbed.others(member));
        self.cause_flush(other, random).await;
        sleep(5 * POLL).await;
        // A member notices the flush only when it applies further entries.
        let _ = timeout(PATIENCE, unusual::fill_log(&testbed.client(other))).await;
        // The transfer, the replacement of the log, and the switch to the new store.
        let (counted, syncs) = random.pick(&[(ANY, 8), (LOG, 3), (STORE, 8)]);
        self.aim(member, [INCOMING_SNAPSHOT, counted], syncs, random);
        drop(down);
        self.wait_for_death(member, testbed.wait_serving([member])).await;
        Moment::Snapshot
    }

    /// Aims at a process that fills a data directory. It writes the log near its end, just before the decisive renames.
    fn aim_at_conversion(&self, member: usize, random: &mut SplitMix64) {
        let (first, syncs) = random.pick(&[(ANY, 30), (LOG, 8)]);
        self.aim(member, [first, ANY], syncs, random);
    }

    /// Converts the member's directory to etcd's format, which its next start imports.
    async fn die_in_import(&self, member: usize, random: &mut SplitMix64) -> Moment {
        let (testbed, host) = (self.testbed, &self.testbed.hosts[member]);
        let down = testbed.stop(member).await;
        let mut revert = testbed.program("quorateutl");
        revert.arg("revert").arg("--data-dir").arg(&host.data);
        let reverted = tokio::task::block_in_place(|| match random.one_in(3) {
            // The manual allows a start after an interrupted conversion.
            true => self
                .cut_during(&mut revert, member, Moment::Revert, random)
                .map(drop),
            false => testbed::run(&mut revert),
        });
        if let Err(error) = reverted {
            testbed
                .history
                .violation(Check::Healing, format!("the revert has failed: {error}"));
        }
        self.aim_at_conversion(member, random);
        drop(down);
        self.wait_for_death(member, testbed.wait_serving([member])).await;
        match testbed
            .member(member)
            .log()
            .contains("imported etcd's data directory")
        {
            true => Moment::Other,
            false => Moment::Import,
        }
    }

    /// Runs a tool on the disk of a stopped member, and cuts the power during its work or right after it. Returns whether
    /// the tool has reported success.
    pub(super) fn cut_during(
        &self,
        tool: &mut Command,
        member: usize,
        moment: Moment,
        random: &mut SplitMix64,
    ) -> anyhow::Result<bool> {
        let disk = &self.testbed.hosts[member].disk;
        self.aim_at_conversion(member, random);
        let result = testbed::run(tool.envs(disk.env()));
        let has_died = disk.fatal_sync().is_some();
        drop(self.cut(&[member], Some(member), moment, random));
        if has_died {
            Ok(false)
        } else {
            result.map(|()| true)
        }
    }
}
