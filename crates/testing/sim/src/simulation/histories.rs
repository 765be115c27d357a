//! Each history of the data has its own clients and oracles. A run has several after a force, a restore or a new founding.
//!
//! A volume begins in a history of its own. It enters that of another member with the first Raft message between them.
//! A history is established with its first commit, and its model begins with the state at that time. From then on it must
//! exchange no message with another established one.
//!
//! Raft promises nothing while an old copy of a disk votes or acknowledges in place of its original. If a check fails
//! before that copy has caught up, the history is split: all its volumes begin again. Until the operator has recovered,
//! a further failure splits it again.

use super::Simulation;
use crate::clients::{Clients, SharedState};
use crate::host::volume::Volume;
use crate::host::writes::{self, Writes};
use crate::oracle::{Check, Checker, CommitChecker, DurabilityChecker, KvModel, Violation, text};
use model::pb::mvccpb::KeyValue;
use mvcc::Read;
use parking_lot::{Mutex, MutexGuard};
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

#[derive(Default)]
pub(crate) struct Histories {
    pub all: Vec<History>,
    /// The one that must serve at the end.
    pub last: usize,
    /// The operator's writes that a split may have lost.
    pub exempt: Writes,
}

#[derive(Default)]
pub(crate) struct History {
    pub shared: Arc<Mutex<SharedState>>,
    /// They exist while it is established.
    pub clients: Option<Clients>,
    /// Leader of each term.
    pub leaders: BTreeMap<u64, usize>,
    pub durability: DurabilityChecker,
    pub commits: CommitChecker,
    /// Number of snapshots since the end of the faults, by receiver and its term.
    pub late_snapshots: BTreeMap<(usize, u64), u64>,
    /// A store from early in the run, which a source with a fault delivers for a repair.
    pub old_store: Option<PathBuf>,
    /// The root and the original of the volume from which each member has last voted or acknowledged.
    voters: BTreeMap<u64, (PathBuf, PathBuf)>,
    /// The copies that have taken the place of another volume, and have not caught up with it, by member.
    copies: BTreeMap<u64, OldCopy>,
}

struct OldCopy {
    /// The applied index of the history at that time.
    behind: u64,
    writes: Writes,
}

impl Simulation {
    pub(super) fn shared(&self) -> MutexGuard<'_, SharedState> {
        self.histories.all[self.histories.last].shared.lock()
    }

    pub(crate) fn history_of(&mut self, host: usize) -> usize {
        *self.hosts[host].volume.history.get_or_insert_with(|| {
            let number = self.histories.all.len();
            let shared = Arc::new(Mutex::new(SharedState::new(
                number,
                self.outbox.clone(),
                self.trace.clone(),
            )));
            self.histories.all.push(History {
                shared,
                ..History::default()
            });
            number
        })
    }

    /// Returns the hosts that have a volume of a history mounted.
    pub(crate) fn hosts_of(&self, history: usize) -> impl Iterator<Item = usize> + Clone {
        (0..self.hosts.len()).filter(move |host| self.hosts[*host].volume.history == Some(history))
    }

    fn volumes_of(&mut self, history: usize) -> impl Iterator<Item = &mut Volume> {
        let volumes = self
            .hosts
            .iter_mut()
            .flat_map(|host| host.shelf.iter_mut().chain([&mut host.volume]));
        volumes.filter(move |volume| volume.history == Some(history))
    }

    pub(crate) fn is_established(&self, history: usize) -> bool {
        self.histories.all[history].clients.is_some()
    }

    /// Records that Raft messages pass between two hosts.
    pub(super) fn meet(&mut self, from: usize, to: usize) {
        let (one, other) = (self.history_of(from), self.history_of(to));
        let (kept, ended) = if self.is_established(other) {
            (other, one)
        } else {
            (one, other)
        };
        if one != other && self.is_established(ended) {
            self.judge(
                ended,
                Err(format!(
                    "h{to} accepts messages of h{from}, which has another history"
                )),
            );
        } else if one != other {
            self.volumes_of(ended)
                .for_each(|volume| volume.history = Some(kept));
        }
    }

    /// Records that a host votes, acknowledges entries or leads.
    pub(super) fn on_promise(&mut self, host: usize) {
        let number = self.history_of(host);
        let (history, volume, id) = (
            &mut self.histories.all[number],
            &self.hosts[host].volume,
            self.hosts[host].member_id,
        );
        if history
            .voters
            .get(&id)
            .is_some_and(|(root, _)| root.as_os_str() == volume.root.as_os_str())
        {
            return;
        }
        match history
            .voters
            .insert(id, (volume.root.clone(), volume.original.clone()))
        {
            None => {}
            Some((_, original)) if original == volume.original => {
                let (behind, writes) = (history.shared.lock().checker.applied(), volume.writes.clone());
                history.copies.insert(id, OldCopy { behind, writes });
                history.durability.forget(id);
            }
            // No quorum counts on a learner.
            Some(_) if self.is_learner(number, id) => self.histories.all[number].durability.forget(id),
            Some(_) => self.judge(
                number,
                Err(format!(
                    "h{host} votes or acknowledges under the ID of another disk"
                )),
            ),
        }
    }

    fn is_learner(&self, history: usize, id: u64) -> bool {
        let nodes = self.hosts_of(history).filter_map(|host| self.hosts[host].node());
        let newest = nodes.max_by_key(|node| node.applied());
        newest.is_some_and(|node| node.cluster().learners().any(|learner| learner.id.0 == id))
    }

    /// Returns whether a volume and its copy are both mounted.
    fn has_clone(&self, history: usize) -> bool {
        let disks = self
            .hosts_of(history)
            .map(|host| &self.hosts[host].volume.original);
        BTreeSet::from_iter(disks.clone()).len() < disks.count()
    }

    /// Ends the exemption for a copy that has caught up, and is the only one of its member.
    pub(super) fn on_progress(&mut self, history: usize, node: &node::Handle) {
        let copy = self.histories.all[history].copies.get(&node.member_id().0);
        if copy.is_some_and(|copy| node.applied().0 > copy.behind) && !self.has_clone(history) {
            self.histories.all[history].copies.remove(&node.member_id().0);
        }
    }

    /// Handles the result of an oracle of a history.
    pub(super) fn judge(&mut self, number: usize, check: Check) {
        let Err(violation) = check else { return };
        let history = &self.histories.all[number];
        let branches = self
            .hosts_of(number)
            .map(|host| &self.hosts[host].volume)
            .filter(|volume| volume.is_split);
        let copies = history.copies.values().map(|copy| &copy.writes);
        let kept: Vec<&Writes> = copies.chain(branches.map(|volume| &volume.writes)).collect();
        if kept.is_empty() {
            return self.check(Err(violation));
        }
        let mut lost = writes::writes_in(
            history
                .shared
                .lock()
                .checker
                .kv_model
                .range(&writes::range(), i64::MAX),
        );
        lost.retain(|write| kept.iter().any(|writes| !writes.contains(write)));
        self.histories.exempt.extend(lost);
        self.histories.all[number].clients = None;
        let is_forked = self.has_clone(number);
        for volume in self.volumes_of(number) {
            (volume.history, volume.is_split) = (None, true);
            volume.is_forked |= is_forked;
        }
        self.record(&format!("a copy has split its history: {violation:.100}"));
        self.count("splits by a copy");
    }

    /// Starts the model and the clients of a history whose first leader has committed an entry.
    pub(super) fn establish(&mut self, history: usize, leader: &node::Handle) -> Check {
        // A follower can be ahead of its leader.
        let nodes = self.hosts_of(history).filter_map(|host| self.hosts[host].node());
        let newest = nodes
            .filter(|node| {
                node.term() == leader.term() && node.applied().0 <= leader.raft().status().last_index
            })
            .max_by_key(|node| node.applied())
            .unwrap_or(leader);
        let shared = self.histories.all[history].shared.clone();
        shared.lock().checker = Checker::new(newest.applied().0, model_of(newest)?);
        shared.lock().now = self.now;
        let clients = Clients::start(shared, &self.config, &mut self.rng.fork(2)).map_err(text)?;
        self.histories.all[history].clients = Some(clients);
        self.count("histories");
        Ok(())
    }
}

fn model_of(node: &node::Handle) -> Result<KvModel, Violation> {
    let (view, mut model) = (node.view(), KvModel::default());
    let leases = node.lessor().lock().leases(std::time::Duration::ZERO);
    model
        .leases
        .extend(leases.iter().map(|id| (id.0, Default::default())));
    view.export(|at, kind, kv| {
        let kv = KeyValue::decode(kv)?;
        // The marker of a raise, which clients never see.
        if !kv.key.starts_with(b"\0quorate/raised/") {
            model.load(at.main.0, kv, kind == model::EventKind::Delete);
        }
        Ok::<_, Box<dyn std::error::Error>>(())
    })
    .map_err(text)?;
    (model.revision, model.compacted) = (view.revision().0, view.compacted().0);
    Ok(model)
}
