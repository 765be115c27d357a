//! The processes whose Raft messages, snapshots and forwarded requests a member accepts.

use parking_lot::RwLock;
use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};

/// Processes and members that are remembered: more than a cluster has at a time.
const REMEMBERED_MAX: usize = 256;
/// Processes of one member. A member that restarts again and again must not push the others out.
const PROCESSES_MAX: usize = 4;

/// The results of the comparisons with other members.
#[derive(Default, Debug)]
pub(crate) struct Gate {
    /// Member IDs and process numbers, oldest first.
    admitted: RwLock<VecDeque<(u64, u64)>>,
    denied: RwLock<BTreeSet<u64>>,
    /// Keeps the lock off the path of Raft messages.
    has_denied: AtomicBool,
}

impl Gate {
    /// Returns whether a request may pass. Earlier versions send no process number, and pass until they prove foreign.
    pub(crate) fn admits(&self, member: u64, process: Option<u64>) -> bool {
        match process {
            Some(process) => self.admitted.read().contains(&(member, process)),
            None => !self.denies(member),
        }
    }

    /// Returns whether messages of a member must be dropped, even on a connection that was admitted.
    pub(crate) fn denies(&self, member: u64) -> bool {
        self.has_denied.load(Ordering::Acquire) && self.denied.read().contains(&member)
    }

    pub(crate) fn admit(&self, member: u64, process: Option<u64>) {
        if let Some(process) = process {
            let mut admitted = self.admitted.write();
            admitted.retain(|known| *known != (member, process));
            let mut own = (0..admitted.len()).filter(|at| admitted[*at].0 == member);
            let oldest = own.next().filter(|_| own.count() + 1 >= PROCESSES_MAX);
            if let Some(at) = oldest.or((admitted.len() >= REMEMBERED_MAX).then_some(0)) {
                admitted.remove(at);
            }
            admitted.push_back((member, process));
        }
        self.set_denied(member, false);
    }

    /// Rejects a process. A stray copy that only calls does not affect the real member with its ID.
    pub(crate) fn reject(&self, member: u64, process: Option<u64>, is_at_its_address: bool) {
        let was_admitted = process.is_some() && self.admits(member, process);
        self.admitted
            .write()
            .retain(|known| Some(*known) != process.map(|process| (member, process)));
        if was_admitted || is_at_its_address {
            self.set_denied(member, true);
        }
    }

    fn set_denied(&self, member: u64, is_denied: bool) {
        let mut denied = self.denied.write();
        match is_denied && denied.len() < REMEMBERED_MAX {
            true => denied.insert(member),
            false => denied.remove(&member),
        };
        self.has_denied.store(!denied.is_empty(), Ordering::Release);
    }
}
