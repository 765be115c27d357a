//! The runtime of a proxy.

use tokio::runtime::{Builder, Runtime};

/// By default there is a thread for each core. They count against limits on tasks, and a proxy has no work for so many.
const THREADS_MAX: usize = 8;

pub(crate) fn new() -> std::io::Result<Runtime> {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Builder::new_multi_thread()
        .worker_threads(cores.min(THREADS_MAX))
        .enable_all()
        .build()
}
