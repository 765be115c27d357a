//! Starts a node: opens the log and the store, then starts the raft engine, the jobs and the tasks.

use super::force_new_cluster;
use super::lost_writes::{Loss, RecoveryBug, raise_now};
use crate::engine::observer::RaftObserver;
use crate::engine::state_machine::{NodeStateMachine, raises_revision};
use crate::error::{error_chain, fault};
use crate::leases::handover;
use crate::logins::token_file;
use crate::maintenance::integrity::snapshots::VerifyingTransport;
use crate::metrics::collector::NodeCollector;
use crate::state::events::Events;
use crate::state::inner::{NodeInner, Parts};
use crate::state::shared::Shared;
use crate::store::ActiveStore;
use crate::store::data_dir::DataDir;
use crate::store::held_writes::HeldWrites;
use crate::{AppliedEntry, Bootstrap, Handle, Options, Resources, Result, jobs, tasks};
use model::{ClusterId, LogIndex, MemberEvent, MemberId, Term};
use mvcc::Read;
use raft_engine::Engine;
use raft_engine::consensus::HardState;
use startup::Fault;
use state_machine::StateMachine;
use state_machine::membership::{Change, Member};
use std::sync::Arc;
use wal::{Metadata, Recovered, SnapshotMarker, Wal};

/// The opened WAL, and how this member joins the cluster.
struct RaftLog {
    wal: Wal,
    recovered: Recovered,
    bootstrap: raft_engine::Bootstrap,
    member: MemberId,
    cluster: ClusterId,
}

/// Opens the data directory and creates everything that a node needs before its raft engine starts.
pub(crate) fn assemble(
    mut options: Options,
    resources: Resources,
) -> Result<(Arc<Shared>, Parts, raft_engine::EngineParts), Fault> {
    options.fit_memory(resources.memory_bytes);
    let data_dir = DataDir::prepare(&resources.data_dir).map_err(fault("data directory"))?;
    let mut log = open_log(&options, &resources, &data_dir)?;
    if let Some(measure) = &resources.log_disk
        && measure().is_nearly_full()
    {
        options.raft.kept_segments = 0;
    }
    let events = Events::new(&resources);
    if let Some(tail) = &log.recovered.torn_tail {
        let what = tail.reason.to_string();
        events.record(MemberEvent::TornWrite { what });
    }
    let store = data_dir.store().map_err(fault("data directory"))?;
    let backend = (resources.open_store)(&store).map_err(fault("store"))?;
    let held = Arc::new(HeldWrites::default());
    let machine = StateMachine::open(
        held.wrap(backend.clone()),
        machine_options(&options, &resources, log.cluster),
    )
    .map_err(error_chain)?
    .with_bounded_memory();
    if let Some(bytes) = options.revision_bytes(resources.memory_bytes) {
        machine.applied_state().store.limit_revision_bytes(bytes);
    }
    log.rewind_to(&machine)?;
    if resources.force_new_cluster {
        token_file::discard(&resources.data_dir).map_err(fault("saved auth tokens"))?;
        log = log.force_new_cluster(&options, &resources, &data_dir, &machine)?;
        events.record(MemberEvent::ForcedNewCluster);
        log.rewind_to(&machine)?;
    }
    let state = machine.applied_state().clone();
    let loss = Loss::find(
        &options,
        &resources.data_dir,
        (&log.wal, &log.recovered),
        &state.store.view(),
    )?;
    if matches!(
        loss,
        Some(Loss::Log {
            is_accepted: true,
            ..
        })
    ) {
        token_file::discard(&resources.data_dir).map_err(fault("saved auth tokens"))?;
    }
    archive_recovered(&resources, &log.recovered, &machine);
    resources
        .tokens
        .passwords()
        .set_capacity(options.password_cache_size);
    let store = ActiveStore::new(backend, held);
    let mut node = Shared::new(
        options,
        resources,
        (log.member, log.cluster),
        state,
        store,
        events,
    )
    .map_err(fault("metrics"))?;
    node.loss = loss;
    let node = Arc::new(node);
    let parts = Parts::new(&node).map_err(fault("metrics"))?;
    handover::load(&node, machine.applied().index.0);
    token_file::load(
        &node,
        &parts.logins,
        machine.applied().index,
        &log.recovered.entries,
    );
    node.log_reader.get_or_init(|| log.wal.reader());
    let last = log
        .recovered
        .entries
        .last()
        .map_or((0, 0), |entry| (entry.index, entry.term));
    let state_machine = NodeStateMachine::new(node.clone(), &parts, machine, data_dir.clone(), last);
    let engine = raft_engine::EngineParts {
        options: engine_options(&node, &parts, &data_dir),
        bootstrap: log.bootstrap,
        wal: log.wal,
        recovered: Some(log.recovered),
        machine: Box::new(state_machine),
        transport: Arc::new(VerifyingTransport {
            inner: node.resources.transport.clone(),
            integrity: Arc::downgrade(parts.maintenance.integrity()),
        }),
    };
    Ok((node, parts, engine))
}

impl Handle {
    /// Opens or creates the data directory, starts all threads and returns without waiting for a leader. Reads from
    /// disk. Must be called within a tokio runtime with time enabled, which runs the node's tasks and must outlive it.
    pub fn start(options: Options, resources: Resources) -> Result<Handle, Fault> {
        let (shared, parts, engine) = assemble(options, resources)?;
        let engine = Engine::start(engine).map_err(error_chain)?;
        let node = Arc::new(NodeInner::new(shared, parts, engine, false));
        if let Err(error) = node.start_jobs().and_then(|()| node.start_tasks()) {
            node.stop_background();
            node.engine.stop();
            return Err(error);
        }
        Ok(Handle { node })
    }
}

impl NodeInner {
    /// Starts a thread for each background job.
    fn start_jobs(self: &Arc<Self>) -> Result<(), Fault> {
        for job in jobs::all(self) {
            let node = self.shared.clone();
            let thread = std::thread::Builder::new()
                .name(job.name.to_owned())
                .spawn(move || job.run(&node))
                .map_err(fault("thread"))?;
            self.threads.lock().push(thread);
        }
        Ok(())
    }

    /// Starts the tasks, and adds the metrics that are read from the running node.
    pub(crate) fn start_tasks(self: &Arc<Self>) -> Result<(), Fault> {
        let collector = NodeCollector::new(self).map_err(fault("metrics"))?;
        self.resources
            .registry
            .register(Box::new(collector))
            .map_err(fault("metrics"))?;
        tasks::spawn_all(self);
        Ok(())
    }
}

impl RaftLog {
    /// Adds the entries that a store lacks if it was copied earlier than the log. Without them, the engine refuses it.
    fn rewind_to(&mut self, machine: &StateMachine) -> Result<(), Fault> {
        let (applied, marked) = (machine.applied(), self.recovered.marker.index);
        let position = SnapshotMarker {
            index: applied.index.0,
            term: applied.term.0,
            conf_state: applied.configuration.clone(),
        };
        if let Some(mut state) = HardState::decode(self.recovered.hard_state.clone())
            && self
                .wal
                .rewind(&mut self.recovered, position)
                .map_err(error_chain)?
        {
            tracing::warn!(
                store_index = applied.index.0,
                marked,
                "the store has lost entries that the log still has; applying them again. Check the disk, unless this is a \
                 copy of a running member"
            );
            state.commit = state.commit.max(marked);
            self.recovered.hard_state = bytes::Bytes::copy_from_slice(&state.encode());
        }
        Ok(())
    }

    /// Rewrites the log so that this member is the only voter.
    #[support::seeded_bugs::seeded_bug(RecoveryBug::ForceKeepsRevision, options.keeps_revision => true)]
    fn force_new_cluster(
        mut self,
        options: &Options,
        resources: &Resources,
        data_dir: &DataDir,
        machine: &StateMachine,
    ) -> Result<RaftLog, Fault> {
        if raft_engine::is_uninitialized(&self.recovered) {
            return Err(Fault::other(
                "--force-new-cluster needs a data directory with data; mount the data volume, or remove the flag",
            ));
        }
        let promotion = startup::Promotion::load(&resources.data_dir).map_err(fault("promotion"))?;
        let requested = startup::data_dir::handoff::requested_force(&resources.data_dir)?;
        let mut raise = raise_now(&*resources.environment);
        raise.lowest = raise.lowest.max(requested.unwrap_or_default());
        raise.has_unknown_past = self
            .recovered
            .entries
            .last()
            .map_or(self.recovered.marker.term, |entry| entry.term)
            <= 1;
        // A promotion has an entry of its own, which the replicas that follow it know in any version.
        let is_raised = requested.is_some() || (promotion.is_none() && !options.keeps_revision);
        force_new_cluster::force_single_voter(
            &mut self.wal,
            &self.recovered,
            self.member,
            machine.cluster(),
            promotion.as_ref(),
            is_raised.then_some(raise),
        )?;
        // Releases the lock on the WAL.
        drop(self);
        open_log(options, resources, data_dir)
    }
}

fn open_log(options: &Options, resources: &Resources, data_dir: &DataDir) -> Result<RaftLog, Fault> {
    let path = resources.wal_dir.clone().unwrap_or_else(|| data_dir.wal());
    let files = resources.wal_files.as_ref();
    let configured = || (resources.bootstrap.member(), resources.bootstrap.cluster());
    let exists = match files {
        Some(files) => Wal::exists_in(&**files),
        None => Wal::exists(&path),
    };
    if !exists.map_err(error_chain)? {
        let (member, cluster) = configured();
        let metadata = Metadata {
            member: member.0,
            cluster: cluster.0,
        };
        // Reopening the new log gives all starts the same path.
        let metadata = metadata.encode();
        let created = match files {
            Some(files) => Wal::create_in(files.clone(), &metadata, options.wal.clone()),
            None => Wal::create(&path, &metadata, options.wal.clone()),
        };
        drop(created.map_err(error_chain)?);
    }
    let opened = match files {
        Some(files) => Wal::open_in(files.clone(), options.wal.clone()),
        None => Wal::open(&path, options.wal.clone()),
    };
    let (wal, recovered) = opened.map_err(error_chain)?;
    if let Some(repair) = &recovered.torn_tail {
        tracing::warn!(file = %repair.file, offset = repair.offset, what = %repair.reason, "truncated an incomplete write at the end of the WAL");
    }
    let metadata = Metadata::decode(&recovered.metadata)
        .ok_or_else(|| Fault::other("cannot decode the WAL metadata"))?;
    let uninitialized = raft_engine::is_uninitialized(&recovered);
    let bootstrap = if uninitialized {
        engine_bootstrap(&resources.bootstrap)?
    } else {
        raft_engine::Bootstrap::Restart
    };
    if uninitialized && (metadata.member, metadata.cluster) != (configured().0.0, configured().1.0) {
        return Err(Fault::other(format!(
            "data directory belongs to member {:x} of cluster {:x}",
            metadata.member, metadata.cluster
        )));
    }
    Ok(RaftLog {
        wal,
        recovered,
        bootstrap,
        member: MemberId(metadata.member),
        cluster: ClusterId(metadata.cluster),
    })
}

/// Adds the applied entries that are still in the log to the archive. They prove that the log continues the one in the
/// backup, and the last ones before a crash may not have been uploaded.
fn archive_recovered(resources: &Resources, recovered: &Recovered, machine: &StateMachine) {
    let Some(archive) = &resources.archive else { return };
    let applied = machine.applied().index;
    let raised = recovered.entries.iter().rfind(|entry| {
        let change = || raft_engine::ConfChange::decode(entry.kind, entry.data.clone());
        entry.index <= applied.0 && !entry.is_normal() && change().is_ok_and(|it| raises_revision(&it))
    });
    let archived = raised.map_or(0, |entry| entry.index + 1)..=applied.0;
    let entries = recovered
        .entries
        .iter()
        .filter(|entry| archived.contains(&entry.index));
    let entries: Vec<AppliedEntry> = entries
        .map(|entry| AppliedEntry {
            index: LogIndex(entry.index),
            term: Term(entry.term),
            command: (entry.is_normal() && !entry.data.is_empty()).then(|| entry.data.clone()),
        })
        .collect();
    let revision = machine.applied_state().store.view().revision();
    archive.append(&entries, revision, resources.environment.time_of_day());
}

/// Returns how the engine initializes an empty log. The log of a new cluster begins with the addition of each member,
/// in the order of their ids, so that it is equal on all members.
fn engine_bootstrap(bootstrap: &Bootstrap) -> Result<raft_engine::Bootstrap, Fault> {
    let Bootstrap::New { members, .. } = bootstrap else {
        return Ok(raft_engine::Bootstrap::Join);
    };
    let mut initial: Vec<raft_engine::Member> = members
        .iter()
        .map(|member| raft_engine::Member {
            id: member.id,
            context: addition(member).encode(),
        })
        .collect();
    initial.sort_by_key(|member| member.id);
    initial.dedup_by_key(|member| member.id);
    if initial.len() != members.len() {
        return Err(Fault::other("two of the initial members have the same id"));
    }
    Ok(raft_engine::Bootstrap::New(initial))
}

fn addition(member: &model::pb::etcdserverpb::Member) -> Change {
    Change::Add(Member {
        id: MemberId(member.id),
        peer_urls: member.peer_urls.clone(),
        is_learner: false,
        name: member.name.clone(),
        client_urls: Vec::new(),
    })
}

fn machine_options(options: &Options, resources: &Resources, cluster: ClusterId) -> state_machine::Options {
    state_machine::Options {
        cluster,
        quota_bytes: options.quota_bytes,
        mvcc: options.mvcc,
        lease: lease::Options {
            checkpoint_interval: Some(options.lease_checkpoint_interval),
            ttl_min: lease::ttl_min(options.election_timeout),
            ..lease::Options::default()
        },
        tokens: resources.tokens.clone(),
        learners_max: options.learners_max,
    }
}

fn engine_options(node: &Arc<Shared>, parts: &Parts, data_dir: &DataDir) -> raft_engine::Options {
    let (options, resources) = (&node.options, &node.resources);
    let heartbeat = options.heartbeat.as_nanos().max(1);
    let on_fault = {
        let node = Arc::downgrade(node);
        move |fault: raft_engine::Fault| {
            if let Some(node) = node.upgrade() {
                node.fail(Fault::of(&fault, with_deeper_causes(&fault)));
            }
        }
    };
    let is_abandoned = {
        let node = Arc::downgrade(node);
        move |entry: &bytes::Bytes| {
            node.upgrade()
                .is_some_and(|node| node.requests.is_abandoned(entry))
        }
    };
    // Election timeouts must differ between members and between boots, even if all machines are switched on at once.
    let seed = resources.environment.random() as u64;
    raft_engine::Options {
        heartbeat_interval: options.heartbeat,
        clock: {
            let environment = resources.environment.clone();
            Arc::new(move || environment.now())
        },
        election_ticks: (options.election_timeout.as_nanos() / heartbeat).max(2) as usize,
        tuning: options.raft.clone(),
        is_restored: node.loss == Some(Loss::Restore),
        request_timeout: node.request_timeout(),
        is_abandoned: Arc::new(is_abandoned),
        observer: Arc::new(RaftObserver::new(node, parts.leases.clone())),
        on_fault: Arc::new(on_fault),
        ..raft_engine::Options::new(node.member.0, seed, data_dir.snapshots())
    }
}

/// Returns the text of a fault, which names only its direct cause, with the causes of that.
fn with_deeper_causes(fault: &raft_engine::Fault) -> String {
    use std::error::Error as _;
    let causes = std::iter::successors(fault.source(), |&cause| cause.source());
    causes
        .skip(1)
        .fold(fault.to_string(), |text, cause| format!("{text}: {cause}"))
}
