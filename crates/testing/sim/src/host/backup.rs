//! The backup settings of a member, and its access to their destination.

use super::volume::Volume;
use crate::oracle::text;
use crate::world::time::SkewedClock;
use backup::source::{DestinationMarks, NodeSource};
use backup::{Archive, Key, Location, MemoryDestination, Reader, Target, Uploader};
use node::{Environment, Handle};
use startup::Restored;
use startup::data_dir::{NewMember, Staging, StoreOpener};
use state_machine::membership::Member;
use std::sync::Arc;
use std::time::Duration;

/// The backup settings of a member.
#[derive(Clone)]
pub(crate) struct Backup {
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
    pub(crate) fn new(clock: Arc<SkewedClock>, number: u64) -> Backup {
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

    pub(crate) fn marks(&self) -> Arc<DestinationMarks> {
        Arc::new(DestinationMarks::opened(self.destination.open(), self.key()))
    }

    /// Returns the task that uploads for a node.
    pub(crate) fn uploader(
        &self,
        archive: Arc<Archive>,
        node: Handle,
    ) -> impl Future<Output = ()> + Send + use<> {
        let options = backup::Options {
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
    pub(crate) fn read<T: Send, E: ToString>(
        &self,
        read: impl FnOnce(&Reader) -> Result<T, E> + Send,
    ) -> Result<T, String> {
        let run = || {
            let reader = Reader::new(self.destination.open(), Vec::from_iter(self.key())).map_err(text)?;
            read(&reader).map_err(text)
        };
        let run = support::seeded_bugs::local::inherit(run);
        std::thread::scope(|scope| scope.spawn(run).join()).map_err(|_| "a reader has panicked".to_owned())?
    }

    pub(crate) fn members(&self) -> Result<Vec<Member>, String> {
        self.read(backup::bootstrap::backup_members).map_err(refusal)
    }

    pub(crate) fn stage(
        &self,
        open_store: &StoreOpener,
        staging: &Staging,
        founder: &NewMember,
    ) -> Result<Restored, String> {
        let location = Location::parse(&format!("/{}", self.number)).map_err(text)?;
        self.read(|reader| backup::bootstrap::stage((reader, &location), open_store, staging, founder))
            .map_err(refusal)
    }

    /// Does the work of `quorateutl restore --latest`.
    pub(crate) fn restore_latest(&self, volume: &Volume) -> Result<Arc<mvcc::View>, String> {
        let open_store = volume.opener();
        self.read(|reader| {
            let context = backup::restore::Context {
                reader,
                dir: &volume.dir,
                open_store: &*open_store,
                progress: startup::data_dir::log_progress,
                report: &|_| {},
            };
            backup::restore::restore(&context, &backup::restore::Request::new(Target::Latest))
                .map(|replay| replay.view())
        })
    }
}

fn refusal(error: String) -> String {
    format!("cannot bootstrap the cluster from its backup: {error}")
}
