//! Settings for the tests of this workspace.

use crate::{Bootstrap, Options, Peers, Resources, SystemEnvironment};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;

impl Options {
    /// Returns settings with short timeouts, cheap password hashes and no quota.
    pub fn for_tests() -> Options {
        Options {
            mvcc: mvcc::Options {
                compaction_hash: true,
                row_cache_bytes: 1 << 20,
                ..mvcc::Options::default()
            },
            heartbeat: Duration::from_millis(20),
            election_timeout: Duration::from_millis(200),
            flush_age: Duration::from_secs(60),
            quota_bytes: None,
            compaction_pause: Duration::from_millis(1),
            bcrypt_cost: 4,
            // The default depends on the machine.
            password_checks_max: 2,
            ..Options::default()
        }
    }
}

impl Resources {
    /// Returns resources with a store in memory and the system's clocks.
    pub fn for_tests(
        data_dir: PathBuf,
        bootstrap: Bootstrap,
        network: Arc<impl Peers + raft_engine::Transport>,
    ) -> Resources {
        let tokens = state_machine::auth::Tokens::open("simple", Duration::from_secs(300));
        Resources {
            data_dir,
            wal_dir: None,
            wal_files: None,
            name: "one".into(),
            client_urls: vec!["http://127.0.0.1:2379".into()],
            bootstrap,
            force_new_cluster: false,
            is_open_to_clients: true,
            memory_bytes: u64::MAX,
            store_free_bytes: Arc::new(|| None),
            log_disk: None,
            tokens: Arc::new(tokens.expect("simple tokens need no files")),
            open_store: Arc::new(
                |path| Ok(Arc::new(MemoryBackend::open(path)?) as Arc<dyn storage::Backend>),
            ),
            peers: network.clone(),
            transport: network,
            environment: Arc::new(SystemEnvironment),
            archive: None,
            tracer: None,
            registry: prometheus::Registry::new(),
            events: model::EventQueue::default(),
        }
    }
}
