//! Damage to files, within the limits of docs/recover/corruption.md.
//!
//! The repair of a log needs a quorum of the other members, so only a minority gets damage that can stop it. Further
//! members get only a flipped bit in an old record while they run, and the nemesis then leaves them running. One copy
//! always stays intact.

use super::Nemesis;
use crate::history::{AFTERMATH, Check, Scope};
use crate::plan::{Engine, Fault, Step};
use crate::testbed::POLL;
use e2e::DiskFaults;
use rustix::io::Errno;
use std::fs::{File, Metadata};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use support::SplitMix64;
use tokio::time::sleep;

const BLOCK: u64 = 4096;
/// Time for a running member to find damage. After it, the member is restarted, because only a start reads some files.
const DETECTION_TIME: Duration = Duration::from_secs(3);

/// Parts of the messages that ask the operator to replace a member.
const ADVICE: [&str; 5] = [
    // Only earlier releases say this.
    "Remove this member",
    "rebuild this member",
    "replace the member",
    "remove this member",
    "beyond the end of the local log",
];

/// State of a member whose files may be incomplete.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Damage {
    /// The member can run, but may be unable to start.
    Latent,
    Severe,
}

/// Kind of file.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    Log,
    Table,
    /// Other files of the storage engine.
    Engine,
    /// Files of the member itself. The operator may have to replace the member.
    Identity,
}

impl Part {
    fn files(self, data: &Path) -> Vec<PathBuf> {
        let directory = match self {
            Part::Log => "member/wal",
            Part::Table | Part::Engine => "member/store",
            Part::Identity => "member",
        };
        let entries = std::fs::read_dir(data.join(directory))
            .into_iter()
            .flatten()
            .flatten();
        let entries = entries.filter(|entry| {
            let name = entry.file_name().to_string_lossy().into_owned();
            let has_data = entry
                .metadata()
                .is_ok_and(|file| file.is_file() && file.len() > 0);
            has_data
                && match self {
                    Part::Log => name.ends_with(".wal"),
                    Part::Table => name.ends_with(".sst"),
                    Part::Engine => !name.ends_with(".sst") && !name.starts_with("LOG"),
                    Part::Identity => !name.starts_with("damaged."),
                }
        });
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
        files.sort();
        files
    }
}

impl Nemesis<'_> {
    fn minority(&self) -> usize {
        (self.testbed.hosts.len() - 1) / 2
    }

    /// Returns whether the cluster can still heal if this member stops. If so, counts on that stop.
    pub(super) fn may_stop(&self, member: usize) -> bool {
        let mut damaged = self.damaged.borrow_mut();
        if damaged.len() > self.minority() {
            return !damaged.contains_key(&member);
        }
        damaged
            .entry(member)
            .and_modify(|damage| *damage = Damage::Severe);
        true
    }

    /// Waits for a while if the cluster cannot take further damage.
    pub(super) async fn wait_for_repairs(&self) {
        let room = async {
            while self.damaged.borrow().len() >= self.minority() {
                sleep(2 * AFTERMATH).await;
            }
        };
        let _ = tokio::time::timeout(super::PATIENCE / 2, room).await;
    }

    /// Records damage of a member, if the cluster must survive it.
    pub(super) fn admit(&self, member: usize, damage: Damage) -> bool {
        let mut damaged = self.damaged.borrow_mut();
        let can_run = |member: usize| {
            let host = &self.testbed.hosts[member];
            self.testbed.is_running(member) && !host.down.any() && !host.may_exit.any()
        };
        let are_latent = damage == Damage::Latent
            && can_run(member)
            && damaged.values().all(|other| *other == Damage::Latent);
        let limit = if are_latent {
            self.testbed.hosts.len() - 1
        } else {
            self.minority()
        };
        let is_admitted = damaged.len() < limit && !damaged.contains_key(&member);
        if is_admitted {
            damaged.insert(member, if are_latent { damage } else { Damage::Severe });
        }
        is_admitted
    }

    pub(super) async fn damage(&self, member: usize, mut step: Step) {
        let testbed = self.testbed;

        // Damage often comes with a crash.
        let down = testbed.members().filter(|member| !testbed.is_running(*member));
        let candidates: Vec<usize> = down.chain([member]).collect();
        let member = step.random.pick(&candidates);
        let part = match step.random.pick(&[
            Part::Log,
            Part::Log,
            Part::Log,
            Part::Table,
            Part::Engine,
            Part::Identity,
        ]) {
            Part::Table | Part::Engine if testbed.plan.shape.engine == Engine::Fjall => Part::Log,
            part => part,
        };
        let is_latent = step.fault == Fault::FlipBit && part == Part::Log && step.random.percent(70);
        let members = match is_latent && step.random.one_in(2) {
            true => testbed.members().collect(),
            false => self.with_others(member, &mut step.random),
        };
        let damage = if is_latent { Damage::Latent } else { Damage::Severe };
        // etcd does not repair itself, and supplies no store.
        let has_etcd = testbed.members().any(|member| testbed.runs_etcd(member));
        let members = members
            .into_iter()
            // Earlier releases do not repair every kind of damage.
            .filter(|member| {
                !has_etcd && !testbed.hosts[*member].runs_other.get() && self.admit(*member, damage)
            });
        let tasks = members.map(|member| {
            let step = Step {
                random: SplitMix64(step.random.next()),
                ..step
            };
            async move {
                self.damage_file(member, part, damage, step).await;
                self.damaged.borrow_mut().remove(&member);
            }
        });
        futures::future::join_all(tasks).await;
    }

    async fn damage_file(&self, member: usize, part: Part, damage: Damage, mut step: Step) {
        let (testbed, host) = (self.testbed, &self.testbed.hosts[member]);
        let _fault = self.begin(Scope::Cluster, format!("{:?} at m{member}", step.fault));
        let _may_exit = host.may_exit.add();
        let down = match step.random.below(4) {
            _ if damage == Damage::Latent => None,
            0 => None,
            1 => Some(testbed.stop(member).await),
            _ => Some(testbed.kill(member)),
        };
        let (starts, logged) = (host.starts.get(), testbed.member(member).log().len());
        host.last_words.take();
        let files = part.files(&host.data);
        // The newest file is the one that is being written.
        let chosen = step.random.below(2 * files.len() as u64 + 1) as usize;
        let path = files.get(chosen).or(files.last());
        let damaged = path.and_then(|path| Some((path, corrupt(path, &host.disk, damage, &mut step).ok()?)));
        if let Some((path, (_, text))) = &damaged {
            let name = path.strip_prefix(&host.data).unwrap_or(path).display();
            testbed.history.note(format!("  {name} of m{member}: {text}"));
        }
        let heal_disk = || {
            damaged
                .iter()
                .for_each(|(_, (file, _))| host.disk.fail_reads(file, 0, 0))
        };
        if down.is_some() && step.random.one_in(3) {
            sleep(step.duration).await;
        }
        drop(down);
        if step.fault == Fault::ReadError && step.random.one_in(2) {
            sleep(step.duration).await;
            heal_disk();
            testbed
                .history
                .note(format!("  the disk of m{member} reads again"));
            // The member may start now, whatever it has printed, or prints for a read that has failed before.
            let starts = host.starts.get();
            while host.starts.get() == starts && !testbed.serves(member).await {
                sleep(POLL).await;
            }
            host.last_words.take();
        }
        self.wait_intact(member, part, starts, logged, &mut step.random)
            .await;
        heal_disk();
    }

    /// Waits until a member has repaired itself, or has started and verified all files. `starts` and `logged` are the
    /// number of its starts and the length of its log at the time of the damage.
    async fn wait_intact(
        &self,
        member: usize,
        part: Part,
        starts: u32,
        logged: usize,
        random: &mut SplitMix64,
    ) {
        let (testbed, host) = (self.testbed, &self.testbed.hosts[member]);
        let began = testbed.history.now();
        loop {
            sleep(2 * POLL).await;
            let has_restarted = host.starts.get() > starts;
            let log = testbed.member(member).log();
            let log = if has_restarted {
                &log
            } else {
                log.get(logged..).unwrap_or_default()
            };
            if has_restarted || host.down.any() {
                self.damaged.borrow_mut().insert(member, Damage::Severe);
            }
            // Damage ends without a repair if its segment is released, or the disk reads again.
            let found = log.rfind("found corrupt files");
            let since = &log[found.unwrap_or(0)..];
            let is_verified = |part| since.contains(&format!(r#""verified files","part":"{part}""#));
            let is_intact = log.contains("repaired this member")
                || (has_restarted || found.is_some()) && is_verified("log") && is_verified("store");
            if is_intact && testbed.serves(member).await {
                return;
            }
            let error = match host.last_words.borrow().clone() {
                words if words.is_empty() => testbed.last_error(member),
                words => words,
            };
            // A process that has logged this is about to end, or to repair itself.
            let is_stopping = error.contains("stopping this member") && host.last_words.borrow().is_empty();
            // On a full disk, the next start begins the repair.
            let is_postponed = error.contains("cannot begin a repair") && error.contains("No space left");
            let is_advised =
                !is_stopping && !is_postponed && ADVICE.iter().any(|advice| error.contains(advice));
            if is_advised && part != Part::Identity {
                testbed.history.violation(
                    Check::Repair,
                    format!("m{member} does not repair itself: {error}"),
                );
            }
            // For files of the member itself, docs/recover/troubleshooting.md has this advice.
            if is_advised || part == Part::Identity && !host.last_words.borrow().is_empty() {
                return self.replace(member, random, None).await;
            }
            // The other damaged members may be repairing themselves, and need this one for their quorum.
            let factor = if self.damaged.borrow().len() > self.minority() {
                6
            } else {
                1
            };
            let is_overdue = testbed.history.now() > began + factor * DETECTION_TIME
                && !log.contains("found corrupt files");
            let severe = self
                .damaged
                .borrow()
                .iter()
                .filter(|(other, damage)| **other != member && **damage == Damage::Severe)
                .count();
            if is_overdue
                && !has_restarted
                && severe < self.minority()
                && !host.down.any()
                && testbed.serves(member).await
            {
                testbed
                    .history
                    .note(format!("  m{member} has not noticed the damage, and is killed"));
                self.damaged.borrow_mut().insert(member, Damage::Severe);
                drop(testbed.kill(member));
            }
        }
    }
}

/// Damages the written part of a file. Returns the file and a description.
fn corrupt(
    path: &Path,
    disk: &DiskFaults,
    damage: Damage,
    step: &mut Step,
) -> std::io::Result<(Metadata, String)> {
    let file = File::options().read(true).write(true).open(path)?;
    let metadata = file.metadata()?;
    // Segments are allocated in advance.
    let mut bytes = vec![0; rustix::fs::seek(&file, rustix::fs::SeekFrom::Hole(0))? as usize];
    file.read_exact_at(&mut bytes, 0)?;
    let blocks = bytes
        .chunks(BLOCK as usize)
        .rposition(|block| *block != [0; BLOCK as usize]);
    let written = &bytes[..bytes
        .len()
        .min(blocks.map_or(0, |last| (last + 1) * BLOCK as usize))];
    let length = written.iter().rposition(|byte| *byte != 0).unwrap_or(0) as u64 + 1;
    let random = &mut step.random;
    let at = match damage {
        Damage::Latent => random.below(length.div_ceil(2)),
        // Damage near the end is the hardest to tell from an incomplete write.
        Damage::Severe if random.one_in(2) => length - 1 - random.below(length.min(2 * BLOCK)),
        Damage::Severe => random.below(length),
    };
    let mut text = format!("damaged at byte {at} of {length}");
    match step.fault {
        Fault::ReadError => {
            let error = random.pick(&[Errno::IO, Errno::NODATA, Errno::ILSEQ]);
            disk.fail_reads(&metadata, at, error.raw_os_error());
            text += &format!(": {error}");
        }
        Fault::FlipBit => {
            file.write_all_at(&[bytes.get(at as usize).unwrap_or(&0) ^ 1 << random.below(8)], at)?
        }
        Fault::ZeroBlock => {
            let first = at / BLOCK * BLOCK;
            let count = (random.pick(&[1, 4]) * BLOCK).min(bytes.len() as u64 - first);
            file.write_all_at(&vec![0; count as usize], first)?;
        }
        _ => file.set_len(at)?,
    }
    Ok((metadata, text))
}
