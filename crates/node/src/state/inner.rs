//! A running node: the core, and the state of each part.

use super::core::Core;
use super::shared::Shared;
use crate::leases::LeaseState;
use crate::logins::LoginState;
use crate::maintenance::MaintenanceState;
use crate::members::MemberState;
use parking_lot::Mutex;
use std::ops::Deref;
use std::sync::Arc;

/// A running node. Dereferences to its [`Core`].
pub(crate) struct NodeInner {
    pub(crate) core: Core,
    pub(crate) parts: Parts,
    /// Threads of the background jobs, joined at shutdown.
    pub(crate) threads: Mutex<Vec<std::thread::JoinHandle<()>>>,
}

/// The state that each part owns. It exists before the engine starts, because the apply thread reports to the parts.
pub(crate) struct Parts {
    pub(crate) leases: Arc<LeaseState>,
    pub(crate) members: Arc<MemberState>,
    pub(crate) logins: Arc<LoginState>,
    pub(crate) maintenance: MaintenanceState,
}

impl Parts {
    pub(crate) fn new(shared: &Arc<Shared>) -> prometheus::Result<Parts> {
        Ok(Parts {
            leases: Arc::new(LeaseState::new(shared.resources.is_open_to_clients)),
            members: Arc::default(),
            logins: Arc::new(LoginState::new(shared)),
            maintenance: MaintenanceState::new(shared)?,
        })
    }
}

impl NodeInner {
    pub(crate) fn new(
        shared: Arc<Shared>,
        parts: Parts,
        engine: raft_engine::Handle,
        single_threaded: bool,
    ) -> NodeInner {
        NodeInner {
            core: Core {
                shared,
                engine,
                single_threaded,
            },
            parts,
            threads: Mutex::default(),
        }
    }
}

impl Deref for NodeInner {
    type Target = Core;

    fn deref(&self) -> &Core {
        &self.core
    }
}
