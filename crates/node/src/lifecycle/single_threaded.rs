//! A node without threads of its own, for the simulator: the caller runs each part.

use super::start::assemble;
use crate::error::error_chain;
use crate::jobs::ScheduledJob;
use crate::state::inner::NodeInner;
use crate::{Handle, Options, Resources, Result, jobs};
use startup::Fault;
use std::sync::Arc;

/// The parts that [`Handle::start`] runs on threads. Tasks run on the tokio runtime in which the node was started.
/// Dropping this value and the runtime simulates a crash of the process.
pub struct SingleThreadedNode {
    node: Arc<NodeInner>,
    /// The raft engine, to be driven by the caller.
    pub engine: raft_engine::SingleThreadedEngine,
    jobs: Vec<ScheduledJob>,
}

impl Handle {
    /// Like [`Handle::start`], but starts only tasks, no threads.
    pub fn start_single_threaded(
        options: Options,
        resources: Resources,
    ) -> Result<(Handle, SingleThreadedNode), Fault> {
        let (shared, parts, engine) = assemble(options, resources)?;
        let engine = raft_engine::SingleThreadedEngine::start(engine).map_err(error_chain)?;
        let node = Arc::new(NodeInner::new(shared, parts, engine.handle(), true));
        node.start_tasks()?;
        let single_threaded = SingleThreadedNode {
            engine,
            jobs: jobs::all(&node),
            node: node.clone(),
        };
        Ok((Handle { node }, single_threaded))
    }
}

impl SingleThreadedNode {
    /// Lets the node apply one more entry, as at the deadline of a stop. [`Handle::halt`] must follow.
    pub fn leave_backlog(&self) {
        self.node
            .notifiers
            .backlog
            .set_deadline(std::time::Duration::ZERO);
    }

    /// Runs one turn of each background job that is due, apart from a `stalled` one. Then checks the invariants of the
    /// watch hub and the lessor.
    pub fn run_background_jobs(&mut self, stalled: Option<&str>) {
        for job in self.jobs.iter_mut().filter(|job| Some(job.name) != stalled) {
            if self.node.is_stopping() {
                return;
            }
            job.run_if_due(self.node.clock.now());
        }
        self.node.hub.check_invariants();
        let lessor = self.node.state.lessor.lock();
        lessor.check_invariants(self.node.clock.now());
    }
}
