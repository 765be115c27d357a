//! Carries out the steps of a start.

mod directory;
pub(crate) mod force_request;
mod repairs;

pub use repairs::begin_repair;

use crate::Refusal;
use crate::data_dir::{DataDir, Identity, NewMember, Owned, Staging, handoff};
use crate::divergence::{
    Absences, Kept, Origin, Profile, Promotion, Rivals, RoundTrip, overlap, store_hints,
};
use crate::files::Disk;
use crate::files::blocking::blocking;
use crate::plan::replica::RAISE_LIMIT;
use crate::plan::{Directory, Entry, FORCE_AGAIN, Facts, Step, find_hints, next_step};
use crate::supervisor::{Recorded, yield_to};
use crate::{
    Activity, Addition, Answer, Environment, Error, Network, NewReplica, Restored, Settings, StartupState,
    Supervisor,
};
use force_request::ForceState;
use futures::future::join_all;
use state_machine::membership::Member;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

/// Time limit of a probe by a member with data. The running member repeats each check.
const STORED_TIMEOUT: Duration = Duration::from_secs(1);
/// Time limit of a probe by a member without data, for which silence can lead to a new cluster.
const EMPTY_TIMEOUT: Duration = Duration::from_secs(3);
/// Time in which the voters must call a new replica. They may have cached the absence of its DNS name for 30 seconds.
const FIRST_CALL_TIMEOUT: Duration = Duration::from_secs(45);
const LISTEN_STEP: Duration = Duration::from_millis(100);
/// Shortest pause between two rounds of questions. A random part keeps two members from colliding at the leader.
const PAUSE: Duration = Duration::from_millis(250);
/// Time after which a member that waits logs its reason again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(30);

/// A member whose node may start.
pub struct Started {
    /// The member and its cluster.
    pub identity: Identity,
    /// The members, for a node without a log.
    pub members: Vec<Member>,
    /// Whether such a node gets its first entries from a leader. Otherwise it begins its log with `members`.
    pub is_joining: bool,
    /// Whether the node must remove the other members, apart from the replicas of a [`Promotion`].
    pub is_forced: bool,
    /// The locked data directory. Call [`Owned::record_log`] after the node has started.
    pub directory: Owned,
    /// Call [`Supervisor::spawn`] after the node has started.
    pub supervisor: Arc<Supervisor>,
}

/// Repairs, restores, asks and waits until this member may start its node, or must stop. `repair_delay` precedes a repair.
///
/// After a failure or a crash at any point, no data is lost, and this can be repeated.
pub async fn start(
    settings: &Settings,
    environment: &mut dyn Environment,
    repair_delay: Duration,
) -> Result<Started, Error> {
    handoff::check_no_swap(&settings.data_dir)?;
    let (configured, mut force) = (settings, ForceState::load(&settings.layout())?);
    let settings = &Settings {
        force_new_cluster: settings.force_new_cluster || force.is_some(),
        force_request: force.as_ref().map(ForceState::progress),
        ..settings.clone()
    };
    let mut run = Run {
        settings,
        disk: environment.disk(),
        network: environment.network(),
        process: environment.random() as u64,
        nonce: environment.random() as u64,
        environment,
        facts: Facts::new(Directory::Damaged),
        startup_state: StartupState::default(),
        opened: None,
        locked: None,
        staging: None,
        waiting: None,
    };
    run.inspect().await?;
    loop {
        run.refresh()?;
        if let Some(reason) = force
            .as_ref()
            .and_then(|force| force.outdated(&run.facts, run.time_of_day()))
        {
            warn!(
                "dropping the request of `quorateutl member force`, because {reason}; if you still need it, run it again"
            );
            blocking(|| handoff::remove_force(&run.disk, &settings.layout()))?;
            (force, run.settings, run.locked) = (None, configured, None);
            run.inspect().await?;
            continue;
        }
        let settings = run.settings;
        match next_step(settings, &run.facts) {
            Step::Repair => {
                repairs::complete(settings, run.environment, &*run.network, repair_delay).await?;
                run.inspect().await?;
            }
            Step::Discover => {
                run.facts.initial = Some(run.environment.discover().await.map_err(Error::Failed)?)
            }
            Step::Ask(urls) => run.ask(urls).await,
            Step::Resolve(running) => run.resolve(&running).await,
            Step::ReadBackup => run.facts.backup_members = Some(run.environment.backup_members().await),
            Step::Restore(founder) => run.restore(founder).await?,
            Step::Install => run.install().await?,
            Step::Admit(urls) => run.admit(&urls).await,
            Step::AddReplica(replica) => run.add_replica(&replica).await?,
            Step::Listen => run.pause(LISTEN_STEP).await,
            Step::Wait(reason) => run.wait(reason).await,
            Step::Run(entry) => return run.finish(entry, configured.force_new_cluster, force).await,
            Step::Stop(refusal, reason) => {
                return run.discard_staging().and(Err(Error::Refused(refusal, reason)));
            }
            Step::Yield(conflict) => {
                let own = run.profile().ok_or(Error::Removed)?;
                let rivals = Rivals::new(
                    run.time_of_day(),
                    own,
                    run.facts.running().map(|(_, other)| other),
                );
                return Err(yield_to(&conflict, own, rivals, &run.disk, &settings.layout()));
            }
        }
    }
}

/// One start.
struct Run<'a> {
    settings: &'a Settings,
    environment: &'a mut dyn Environment,
    disk: Disk,
    network: Arc<dyn Network>,
    process: u64,
    nonce: u64,
    facts: Facts,
    startup_state: StartupState,
    /// Time at which the ports were opened.
    opened: Option<Instant>,
    /// The data directory, unless `staging` has its lock.
    locked: Option<DataDir>,
    staging: Option<Arc<Staging>>,
    /// The last logged reason to wait, and its time.
    waiting: Option<(String, Instant)>,
}

impl Run<'_> {
    fn profile(&self) -> Option<&Profile> {
        match &self.facts.directory {
            Directory::Stored(stored) => Some(&stored.profile),
            Directory::Damaged | Directory::Empty(_) => None,
        }
    }

    fn time_of_day(&self) -> u64 {
        self.environment.time_of_day().as_millis() as u64
    }

    /// Reads the data directory. The ports of a damaged member stay closed, so that clients and members turn elsewhere.
    async fn inspect(&mut self) -> Result<(), Error> {
        if directory::is_damaged(self.settings)? {
            self.facts.directory = Directory::Damaged;
            return Ok(());
        }
        if self.opened.is_none() {
            self.environment
                .listen(self.startup_state.clone())
                .map_err(Error::Failed)?;
            self.opened = Some(Instant::now());
        }
        self.environment.report(Activity::Reading);
        let (open_store, random) = (self.environment.open_store(), self.environment.random() as u64);
        let (directory, locked) =
            blocking(|| directory::inspect(self.settings, &self.disk, open_store, self.process, random))?;
        if let Some(known) = locked.etcd_members()? {
            self.environment
                .check_import(known)
                .await
                .map_err(Error::Failed)?;
        }
        if matches!(directory, Directory::Empty(_)) {
            // Callers were turned away until now.
            self.opened = Some(Instant::now());
        }
        (self.facts.directory, self.locked) = (directory, Some(locked));
        self.environment.report(Activity::Asking);
        Ok(())
    }

    /// Brings the facts up to date, and the responses to other members.
    fn refresh(&mut self) -> Result<(), Error> {
        let facts = &mut self.facts;
        let elapsed = self.opened.map_or(Duration::ZERO, |opened| opened.elapsed());
        facts.advance(elapsed, self.startup_state.take_calls(), self.settings);
        self.startup_state.set_unrelated(facts.unrelated());
        if !facts.answers.is_empty() {
            facts.disagrees_since = facts
                .is_disputed()
                .then(|| facts.disagrees_since.unwrap_or(elapsed));
        }
        let has_cluster = facts.running().next().is_some();
        let met = find_hints(self.settings, facts);
        let Directory::Empty(empty) = &mut facts.directory else {
            self.startup_state.close();
            return Ok(());
        };
        // The response has one number: the nonce for a leader, or the digest of a restore for the other founders.
        let number = match &facts.restored {
            _ if has_cluster || !(self.settings.restore_on_start && empty.is_blank) => Some(self.nonce),
            restored => restored.as_ref().map(|(_, restored)| restored.digest()),
        };
        self.startup_state
            .publish(number, facts.callers.keys().map(|(cluster, _)| *cluster));
        if !met.is_subset(&empty.hints) {
            empty.hints.extend(met);
            blocking(|| store_hints(&self.disk, &self.settings.layout(), &empty.hints))?;
        }
        Ok(())
    }

    async fn ask(&mut self, urls: BTreeSet<String>) {
        let caller = self.profile().and_then(Profile::caller);
        let limit = caller.as_ref().map_or(EMPTY_TIMEOUT, |_| STORED_TIMEOUT);
        let (network, caller) = (&self.network, caller.as_ref());
        let asked = urls.into_iter().map(|url| async move {
            let answer = timeout(limit, network.probe(&url, caller)).await;
            (url, answer.unwrap_or(Answer::Silent))
        });
        let (sent, began) = (self.time_of_day(), Instant::now());
        let answers = join_all(asked).await;
        self.facts.has_timed_out = began.elapsed() >= STORED_TIMEOUT;
        let received = self.time_of_day();
        if let Directory::Stored(stored) = &mut self.facts.directory {
            stored.learn(&answers, RoundTrip { sent, received });
        }
        self.facts.answers.extend(answers);
    }

    async fn resolve(&mut self, running: &Profile) {
        let founders = self
            .facts
            .initial
            .as_ref()
            .and_then(|initial| initial.founders.as_ref().ok());
        let found = match founders {
            Some((listed, own)) => self.environment.resolve(listed, *own, &running.members).await,
            None => None,
        };
        self.facts.aliases = Some(found.unwrap_or_default());
    }

    async fn restore(&mut self, founder: NewMember) -> Result<(), Error> {
        self.environment.report(Activity::Restoring);
        self.locked = None;
        self.startup_state
            .publish(None, self.facts.callers.keys().map(|(cluster, _)| *cluster));
        let staging = match self.staging.take() {
            Some(staging) => staging,
            None => Arc::new(Staging::open(
                &self.settings.data_dir,
                &self.settings.layout().wal,
                self.disk.clone(),
            )?),
        };
        let restored = self.environment.restore(staging.clone(), founder.clone()).await;
        self.facts.restored = Some((founder, restored.map_err(Error::Failed)?));
        self.staging = Some(staging);
        // The answers are as old as the restore has taken.
        self.facts.answers.clear();
        Ok(())
    }

    async fn install(&mut self) -> Result<(), Error> {
        if let (Some(staging), Some((_, Restored::Cluster(cluster)))) =
            (self.staging.take(), &self.facts.restored)
        {
            info!(%cluster, "all initial members have restored the same state; bootstrapping the cluster from the backup");
            blocking(|| staging.install())?;
        }
        self.inspect().await?;
        if let Directory::Stored(stored) = &mut self.facts.directory {
            stored.history.origin = Origin::Backup;
        }
        self.facts.restored = None;
        Ok(())
    }

    async fn admit(&mut self, urls: &[String]) {
        match self.environment.admit(urls, self.nonce).await {
            Ok(admitted) => {
                self.facts.answers.clear();
                self.facts.admitted = Some(admitted);
            }
            Err(reason) => self.wait(reason).await,
        }
    }

    async fn add_replica(&mut self, replica: &NewReplica) -> Result<(), Error> {
        let addition = match replica.predecessor {
            // A process with a copy of the settings must not remove a replica that runs, or only restarts.
            Some(id) if !self.serves_own_urls().await => Addition::Retry(format!(
                "the learner {id} has this member's --initial-advertise-peer-urls, and they do not lead to this process"
            )),
            _ => self.environment.add_replica(replica).await,
        };
        match addition {
            Addition::Done => {
                let replaced = replica.predecessor.map(|id| id.to_string());
                info!(replaced, "added this replica to the cluster");
                self.await_first_call().await?;
                self.pause(LISTEN_STEP).await;
            }
            Addition::Retry(reason) => self.wait(reason).await,
            Addition::Refused(reason) => return Err(Error::Failed(reason)),
            Addition::TooManyLearners => {
                return Err(Error::Refused(
                    Refusal::TooManyLearners,
                    format!(
                        "the cluster has as many learners as the --max-learners of its voters allows. {RAISE_LIMIT}"
                    ),
                ));
            }
        }
        Ok(())
    }

    /// Fails if the voters cannot reach a replica that has just added itself. It would keep their place for a learner.
    async fn await_first_call(&mut self) -> Result<(), Error> {
        // A machine behind NAT may not reach itself, so only the voters can prove the opposite.
        if self.serves_own_urls().await {
            return Ok(());
        }
        let deadline = Instant::now() + FIRST_CALL_TIMEOUT;
        let reason = format!(
            "neither this replica nor its cluster reaches it at {}; check --initial-advertise-peer-urls and --peer-cert-file",
            self.settings.peer_urls.join(",")
        );
        sleep(crate::founding::LISTEN_TIME).await;
        while self.startup_state.take_calls().is_empty() {
            if Instant::now() > deadline {
                return Err(Error::Failed(reason));
            }
            self.wait(reason.clone()).await;
        }
        Ok(())
    }

    async fn serves_own_urls(&self) -> bool {
        let probes = self
            .settings
            .peer_urls
            .iter()
            .map(|url| timeout(EMPTY_TIMEOUT, self.network.probe(url, None)));
        let is_own =
            |answer: &_| matches!(answer, Ok(Answer::Empty { nonce, .. }) if *nonce == Some(self.nonce));
        join_all(probes).await.iter().all(is_own)
    }

    async fn wait(&mut self, reason: String) {
        let is_known =
            |(logged, at): &(String, Instant)| *logged == reason && at.elapsed() < REMINDER_INTERVAL;
        if !self.waiting.as_ref().is_some_and(is_known) {
            match self.settings.target_voters {
                Some(_) => info!(reason, "member replacement: waiting"),
                None => warn!(reason, "waiting to start"),
            }
            self.waiting = Some((reason, Instant::now()));
        }
        let random = self.environment.random() as u32 % 256;
        self.pause(PAUSE + PAUSE * random / 256).await;
        self.facts.admitted = None;
        // The operator may have kept this history.
        let layout = self.settings.layout();
        if let Directory::Stored(stored) = &mut self.facts.directory
            && !layout.superseded().try_exists().unwrap_or(true)
        {
            stored.superseded = None;
            stored.keep(Kept::load(&layout, stored.profile.record()).ok().flatten());
        }
        if self
            .facts
            .initial
            .as_ref()
            .is_some_and(|initial| initial.is_from_dns)
            && self.settings.target_voters.is_some()
            && let Ok(initial) = self.environment.discover().await
        {
            self.facts.initial = Some(initial);
        }
    }

    async fn pause(&mut self, time: Duration) {
        sleep(time).await;
        self.facts.answers.clear();
    }

    /// Removes a restore that this member does not start with.
    fn discard_staging(&mut self) -> Result<(), Error> {
        match self.staging.take() {
            Some(staging) => Ok(blocking(|| staging.remove())?),
            None => Ok(()),
        }
    }

    async fn finish(
        mut self,
        entry: Entry,
        has_force_flag: bool,
        force: Option<ForceState>,
    ) -> Result<Started, Error> {
        let (settings, random) = (self.settings, self.environment.random());
        let (record, history) =
            directory::identity(settings, has_force_flag, &self.facts.directory, &entry, random).ok_or_else(
                || Error::Failed("internal error: the start does not fit the data directory".to_owned()),
            )?;
        let identity = Identity {
            member: model::MemberId(record.member),
            cluster: model::ClusterId(record.cluster),
        };
        if let Entry::Join { url, .. } = &entry {
            self.environment.check_version(url).await.map_err(Error::Failed)?;
        }
        if matches!(self.facts.restored, Some((_, Restored::Cluster(_)))) {
            warn!(
                "discarding the restored backup, because the others run without it; all members need --backup-restore-on-start"
            );
        }
        log_entry(settings, &entry, identity);
        warn_of_other_address(settings, &entry, identity.member, &history.members);
        self.startup_state.close();
        self.discard_staging()?;
        self.environment.report(Activity::Reading);
        let (is_forced, is_new) = (
            matches!(entry, Entry::Force | Entry::Promote),
            self.profile().is_none(),
        );
        let takes_new_identity = matches!(entry, Entry::Found(_) | Entry::Join { .. });
        assert_eq!(
            takes_new_identity, is_new,
            "only an empty directory gets a new identity"
        );
        let (locked, open_store) = (self.locked.take(), self.environment.open_store());
        // Everything that can refuse the start comes before this, so that such a start leaves the data as it was.
        let directory = blocking(|| {
            if is_new {
                directory::remove_empty_log(settings, &self.disk, identity)?;
            }
            let locked = match locked.filter(|_| !is_new) {
                Some(locked) => locked,
                None => directory::open(settings, &self.disk, open_store)?,
            };
            let mut owned = locked.take_over(identity, is_forced)?;
            owned.keeps_placeholder = settings.keeps_placeholder;
            if !matches!(entry, Entry::Promote) {
                Promotion::remove(&self.disk, &settings.layout())?;
            }
            directory::store(settings, &self.disk, &record, &history)?;
            force
                .map_or(Ok(()), |force| force.begin(&self.disk, &settings.layout()))
                .map(|()| owned)
        })?;
        let listened = if is_new || history.origin == Origin::Backup {
            self.facts.elapsed
        } else {
            Duration::ZERO
        };
        let members = if is_new {
            history.members.clone()
        } else {
            Vec::new()
        };
        let own = Profile::of_files(record, &history, self.process, &settings.peer_urls);
        let random = self.environment.random();
        let absences = match self.facts.directory {
            Directory::Stored(stored) if history.has_served => stored.absences,
            _ => Absences::default(),
        };
        let supervisor = Supervisor::new(
            settings,
            self.disk,
            self.network,
            Recorded {
                profile: own,
                history,
                absences,
            },
            random,
            listened,
        );
        Ok(Started {
            identity,
            members,
            is_joining: matches!(entry, Entry::Join { .. }),
            is_forced,
            directory,
            supervisor: Arc::new(supervisor),
        })
    }
}

/// Warns if the other members look for this one at another address. As in etcd, its data directory decides who it is.
fn warn_of_other_address(settings: &Settings, entry: &Entry, own: model::MemberId, members: &[Member]) {
    let listed = members.iter().find(|member| member.id == own);
    let Some(listed) = listed.filter(|listed| !overlap(&listed.peer_urls, &settings.peer_urls)) else {
        return;
    };
    let command = format!(
        "quoratectl member update {own} --peer-urls {}",
        settings.peer_urls.join(",")
    );
    match entry {
        Entry::Force => warn!(
            command,
            "the cluster lists this member at another address; correct that before you add members"
        ),
        Entry::Restart if members.len() > 1 => warn!(
            command,
            "listed-name" = listed.name,
            "listed-urls" = listed.peer_urls.join(","),
            "the cluster lists this member at another address; if it has moved, correct that"
        ),
        _ => {}
    }
}

fn log_entry(settings: &Settings, entry: &Entry, Identity { member, cluster }: Identity) {
    match entry {
        Entry::Restart if settings.force_new_cluster => {
            warn!(
                "ignoring --force-new-cluster, because it acts only once, and this member has already run with it; {FORCE_AGAIN}"
            );
        }
        Entry::Restart | Entry::Force => {
            info!(%member, %cluster, "data directory has a member; ignoring --initial-cluster and discovery flags");
        }
        Entry::Promote => {
            warn!(%member, %cluster, "promoting this replica to the only voter of a new cluster")
        }
        Entry::Follow(_) => warn!(%member, %cluster, "following the promoted replica of this site"),
        // etcd refuses to start here, but releases of Quorate have served.
        Entry::Found(founder)
            if settings.name == "default"
                && founder.cluster.members().len() == 1
                && !settings
                    .peer_urls
                    .iter()
                    .any(|url| url.contains("//localhost") || url.contains("//127.")) =>
        {
            warn!(%member, %cluster, "starting as an initial member with an empty data directory, alone and without --name; if it belongs to a cluster, stop it, empty the directory, and set --name and --initial-cluster")
        }
        Entry::Found(_) => {
            info!(%member, %cluster, "starting as an initial member with an empty data directory")
        }
        Entry::Join { .. } => {
            info!(%member, %cluster, "joining the running cluster");
        }
    }
}
