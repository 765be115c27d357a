//! The continuous backup of a run with an operator: its destinations, and the rules that a restore must keep.

use super::checks::{Writes, writes_of};
use super::host::{Flags, VOTERS};
use super::site::{HOSTS, Site, text};
use super::volume::Volume;
use crate::oracle::Violation;
use crate::world::time::{Nanos, SECOND, SkewedClock};
use archive::{Archive, Key, Location, MemoryDestination, Reader, Target, Uploader};
use archive_source::NodeSource;
use membership::Member;
use node::{Environment, Handle};
use startup::Restored;
use startup::data_dir::{NewMember, Staging, StoreOpener};
use std::sync::Arc;
use std::time::Duration;

/// Time within which a write is in the backup, or its members report a problem.
const REPORT_TIME: Nanos = 70 * SECOND;

/// The backup settings of a member.
#[derive(Clone)]
pub struct Backup {
    pub destination: MemoryDestination,
    /// Number of the destination.
    pub number: u64,
    /// Number of the key; 0 for none.
    pub key: u8,
    pub restore_on_start: bool,
}

impl std::fmt::Debug for Backup {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "destination {}, key {}, restores: {}",
            self.number, self.key, self.restore_on_start
        )
    }
}

impl Backup {
    /// Returns the settings for a new, empty destination.
    pub fn new(clock: Arc<SkewedClock>, number: u64) -> Backup {
        Backup {
            destination: MemoryDestination::new(move || clock.time_of_day().as_millis() as u64),
            number,
            key: 0,
            restore_on_start: false,
        }
    }

    fn key(&self) -> Option<Key> {
        Key::parse(&format!("{:02x}", self.key).repeat(32)).filter(|_| self.key > 0)
    }

    /// Returns the task that uploads for a node.
    pub fn uploader(&self, archive: Arc<Archive>, node: Handle) -> impl Future<Output = ()> + Send + use<> {
        let options = archive::Options {
            destination: self.number.to_string(),
            interval: Duration::from_secs(1),
            snapshot_interval: Duration::from_secs(20),
            retention: Duration::from_secs(3600),
            key: self.key(),
        };
        let source = Arc::new(NodeSource::new(node));
        Uploader::in_memory(options, &self.destination, archive, source).run(std::future::pending())
    }

    /// Runs `read` on another thread, because a reader blocks on a runtime of its own.
    fn read<T: Send, E: ToString>(
        &self,
        read: impl FnOnce(&Reader) -> Result<T, E> + Send,
    ) -> Result<T, String> {
        let run = || {
            let reader = Reader::new(self.destination.open(), Vec::from_iter(self.key())).map_err(text)?;
            read(&reader).map_err(text)
        };
        let run = seeded_bugs::local::inherit(run);
        std::thread::scope(|scope| scope.spawn(run).join()).map_err(|_| "a reader has panicked".to_owned())?
    }

    pub fn members(&self) -> Result<Vec<Member>, String> {
        self.read(restore_cluster::backup_members).map_err(refusal)
    }

    pub fn stage(
        &self,
        open_store: &StoreOpener,
        staging: &Staging,
        founder: &NewMember,
    ) -> Result<Restored, String> {
        let location = Location::parse(&format!("/{}", self.number)).map_err(text)?;
        self.read(|reader| restore_cluster::stage((reader, &location), open_store, staging, founder))
            .map_err(refusal)
    }

    /// Does the work of `quorateutl restore --latest`. Returns the writes of the result.
    fn restore_latest(&self, volume: &Volume) -> Result<Writes, String> {
        let open_store = volume.opener();
        self.read(|reader| {
            let context = restore::Context {
                reader,
                dir: &volume.dir,
                open_store: &*open_store,
                progress: startup::data_dir::log_progress,
                report: &|_| {},
            };
            restore::restore(&context, &restore::Request::new(Target::Latest))
                .map(|replay| writes_of(&*replay.view()))
        })
    }
}

fn refusal(error: String) -> String {
    format!("cannot found the cluster from its backup: {error}")
}

impl Site {
    /// Changes the backup settings of all machines, and restarts them one after the other.
    fn change_backup(&mut self, change: impl Fn(&mut Backup)) -> Result<(), Violation> {
        for host in 0..HOSTS {
            let Some(backup) = &mut self.hosts[host].flags.backup else {
                continue;
            };
            change(backup);
            if self.hosts[host].member.is_some() {
                self.stop(host);
                self.start(host);
                self.run_for(SECOND)?;
            }
        }
        Ok(())
    }

    pub(super) fn change_key(&mut self, _: usize) -> Result<(), Violation> {
        let key = self.rng.below(3) as u8;
        self.change_backup(|backup| backup.key = key)
    }

    pub(super) fn change_destination(&mut self, _: usize) -> Result<(), Violation> {
        let new = Backup::new(self.clock.clone(), self.now);
        self.change_backup(|backup| {
            (backup.destination, backup.number) = (new.destination.clone(), new.number)
        })
    }

    pub(super) fn interrupt_destination(&mut self, host: usize) -> Result<(), Violation> {
        let is_reachable = self.rng.percent(30);
        self.hosts[host]
            .flags
            .backup
            .iter()
            .for_each(|it| it.destination.set_reachable(is_reachable));
        Ok(())
    }

    /// All machines lose their disks. If the backup is complete, a restore on start must bring the cluster back.
    pub(super) fn lose_all_disks(&mut self, host: usize) -> Result<(), Violation> {
        let voters: Vec<usize> = (0..HOSTS)
            .filter(|other| self.is_working_voter(host, *other))
            .collect();
        let is_whole = self.hosts[host]
            .node()
            .is_some_and(|node| node.cluster().voters().count() == voters.len());
        let (writes, restores) = (
            self.hosts[host].volume.writes.clone(),
            self.restores_on_start(host),
        );
        let is_first = self.checks.volume_changes == 0 && self.cut == 0 && voters.len() == VOTERS;
        let must_return =
            is_first && is_whole && restores && self.await_backup(host, 10 * SECOND)? == Some(true);
        if must_return {
            // Members that restart before their first segment can begin two timelines. They prove by themselves that one
            // continues the other, and until then a restore asks for a choice.
            self.expect("the proof that two timelines agree", REPORT_TIME, |site| {
                let members = site.hosts[host].flags.backup.as_ref().map(Backup::members);
                !members.is_some_and(|it| it.is_err_and(|error| error.contains("does not continue")))
            })?;
        }
        (0..HOSTS).try_for_each(|host| self.wipe(host))?;
        self.start_all();
        if must_return {
            self.expect("the restore on start", 30 * SECOND, |site| {
                voters.iter().all(|it| site.hosts[*it].serving().is_some())
            })?;
            if !self.hosts[voters[0]]
                .node()
                .is_some_and(|node| writes.is_subset(&writes_of(&*node.view())))
            {
                return Err("the restore on start lacks writes that were reported as backed up".to_owned());
            }
            self.count("complete restores on start");
        }
        Ok(())
    }

    pub(super) fn restores_on_start(&self, host: usize) -> bool {
        let Flags { backup, .. } = &self.hosts[host].flags;
        backup.as_ref().is_some_and(|backup| backup.restore_on_start)
    }

    /// Waits until a member reports that its present writes are in the backup (`true`), or reports a problem (`false`).
    fn await_backup(&mut self, host: usize, limit: Nanos) -> Result<Option<bool>, Violation> {
        let (applied, mut report) = (self.hosts[host].node().map_or(0, |node| node.applied().0), None);
        self.run_until(limit, |site| {
            let host = &site.hosts[host];
            let archive = host.member.as_ref().and_then(|member| member.archive.as_ref());
            report = archive.zip(host.process()).and_then(|(archive, process)| {
                match process.within(|| archive.problem(0)) {
                    Some(_) => Some(false),
                    None => archive
                        .restorable()
                        .filter(|point| point.index >= applied)
                        .map(|_| true),
                }
            });
            report.is_some()
        })?;
        Ok(report)
    }

    /// Checks that a restore returns a prefix of one history, or fails. Returns its result.
    pub(super) fn check_restore(&mut self, host: usize) -> Result<Result<Writes, String>, Violation> {
        let Some(backup) = self.hosts[host].flags.backup.clone() else {
            return Ok(Err("there is no backup".to_owned()));
        };
        let restored = backup.restore_latest(&self.new_volume().map_err(text)?);
        self.count(if restored.is_ok() {
            "restores of the backup"
        } else {
            "refused restores of the backup"
        });
        match restored
            .as_ref()
            .ok()
            .and_then(|writes| self.checks.stray_write(writes))
        {
            Some(write) => Err(format!("a restore has the write {write} without those before it")),
            None => Ok(restored),
        }
    }

    /// Checks that a restore has the writes of the one cluster that is left, after the operator has ended any problem.
    pub(super) fn check_backup(&mut self, host: usize) -> Result<(), Violation> {
        let Some(backup) = self.hosts[host].flags.backup.clone() else {
            return Ok(());
        };
        let writes = self.hosts[host].volume.writes.clone();
        let mut reason = String::new();
        // A member learns of another timeline, or of a choice, with its next listing. The last round checks the last choice.
        for _ in 0..6 {
            let is_reported = self
                .await_backup(host, REPORT_TIME)?
                .ok_or("the backup neither advances nor reports a problem")?;
            reason = match self.check_restore(host)? {
                Ok(restored) if writes.is_subset(&restored) => return Ok(()),
                Ok(_) if is_reported => {
                    return Err("a restore lacks writes that were reported as backed up".to_owned());
                }
                Ok(_) => "it lacks writes".to_owned(),
                Err(error) => error,
            };
            let archive = self.hosts[host]
                .member
                .as_ref()
                .and_then(|member| member.archive.as_ref());
            if let Some(point) = archive
                .and_then(|archive| archive.restorable())
                .filter(|_| !is_reported)
            {
                self.record(&format!("the operator chooses the timeline {}", point.timeline));
                self.count("choices of a timeline");
                backup.read(|reader| reader.choose(point.timeline))?;
            }
            self.run_for(6 * SECOND)?;
        }
        Err(format!(
            "the backup of the recovered cluster cannot be restored: {reason}"
        ))
    }
}
