//! Ends a restore whose disk is full. RocksDB would wait for ever for ample space, and its write cannot be cancelled.

use super::machine::Machine;
use ctl::Failure;
use std::path::Path;
use std::sync::{Arc, Weak};
use std::time::Duration;
use storage::Backend;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Creates a store in the staging directory. If it stalls after an error, that directory is removed and the process exits.
pub(super) fn open_watched(machine: &Machine, path: &Path) -> storage::Result<Arc<dyn Backend>> {
    let store = machine.config.engine.open(path)?;
    let (watched, dirs) = (Arc::downgrade(&store), machine.dirs.clone());
    std::thread::spawn(move || {
        if gets_stuck(&watched) {
            // No swap has begun, because the store is still open.
            let _ = std::fs::remove_dir_all(dirs.staged().data);
            let failure = Failure::error(format!(
                "cannot write the restored store, probably because the disk of {} is full. The member's data is unchanged. \
                 Free some space, and run the command again",
                dirs.data.display()
            ));
            crate::progress::above(|| {
                let _ = failure.report();
                std::process::exit(1);
            });
        }
    });
    Ok(store)
}

/// Waits until the store is stuck or closed.
fn gets_stuck(store: &Weak<dyn Backend>) -> bool {
    while let Some(trouble) = store.upgrade().map(|store| store.trouble()) {
        if trouble.errors > 0 && trouble.is_stalled {
            return true;
        }
        #[expect(clippy::disallowed_methods, reason = "a store does not announce a stall")]
        std::thread::sleep(CHECK_INTERVAL);
    }
    false
}
