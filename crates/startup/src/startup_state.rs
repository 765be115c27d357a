//! The state that a starting process serves at its peer URLs, and the calls that it gets there.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Callers that are remembered: more than have ever used one address.
pub(crate) const CALLERS_MAX: usize = 64;

/// A member with data, as it identifies itself in a request.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// ID of its cluster.
    pub cluster: u64,
    /// Its ID.
    pub member: u64,
    /// Its peer URLs, if the request has them.
    pub peer_urls: Vec<String>,
}

/// The state of a starting process. Clones share it.
#[derive(Clone, Default, Debug)]
pub struct StartupState(Arc<Mutex<State>>);

#[derive(Default, Debug)]
struct State {
    is_empty: bool,
    nonce: Option<u64>,
    heard: BTreeSet<u64>,
    /// The clusters whose calls do not concern this process.
    unrelated: BTreeSet<u64>,
    calls: BTreeMap<(u64, u64), Caller>,
}

impl StartupState {
    /// Returns whether the process has no data. Otherwise it closes connections, so that callers do not wait.
    pub fn is_empty(&self) -> bool {
        self.0.lock().is_empty
    }

    /// Returns the digest of the backup that the process has restored, or else a random number by which a leader
    /// recognizes it. `None` until it has read the backup.
    pub fn nonce(&self) -> Option<u64> {
        self.0.lock().nonce
    }

    /// Returns the IDs of the clusters whose members have called.
    pub fn heard(&self) -> BTreeSet<u64> {
        let state = self.0.lock();
        &state.heard - &state.unrelated
    }

    /// Records the call of a member.
    pub fn on_call(&self, caller: Caller) {
        let mut state = self.0.lock();
        if state.calls.len() < CALLERS_MAX && state.heard.len() < CALLERS_MAX {
            state.heard.insert(caller.cluster);
            let known = state.calls.entry((caller.cluster, caller.member));
            let known = known.or_insert_with(|| caller.clone());
            if !caller.peer_urls.is_empty() {
                *known = caller;
            }
        }
    }

    pub(crate) fn take_calls(&self) -> Vec<Caller> {
        std::mem::take(&mut self.0.lock().calls).into_values().collect()
    }

    /// Sets the responses of a process without data.
    pub(crate) fn publish(&self, nonce: Option<u64>, heard: impl Iterator<Item = u64>) {
        let mut state = self.0.lock();
        state.heard = heard
            .chain(state.calls.keys().map(|(cluster, _)| *cluster))
            .collect();
        (state.is_empty, state.nonce) = (true, nonce);
    }

    pub(crate) fn set_unrelated(&self, clusters: BTreeSet<u64>) {
        self.0.lock().unrelated = clusters;
    }

    pub(crate) fn close(&self) {
        self.0.lock().is_empty = false;
    }
}
