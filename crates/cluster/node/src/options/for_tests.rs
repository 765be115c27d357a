//! Settings for the tests of this workspace.

use crate::{AutoCompaction, Bootstrap, Options, Peers, SpaceOptions, SystemEnvironment};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;

impl Options {
    /// Returns settings with short timeouts, cheap password hashes and a store in memory. Not a stable interface.
    #[doc(hidden)]
    pub fn for_tests(
        data_dir: PathBuf,
        bootstrap: Bootstrap,
        network: Arc<impl Peers + raft_engine::Transport>,
    ) -> Options {
        let tokens = auth::Tokens::open("simple", Duration::from_secs(300));
        Options {
            data_dir,
            wal_dir: None,
            wal_files: None,
            environment: Arc::new(SystemEnvironment),
            name: "one".into(),
            client_urls: vec!["http://127.0.0.1:2379".into()],
            bootstrap,
            force_new_cluster: false,
            keeps_revision: false,
            accepted_log_loss: 0,
            heartbeat: Duration::from_millis(20),
            election_timeout: Duration::from_millis(200),
            initial_election_tick_advance: true,
            pre_vote: true,
            snapshot_count: 10_000,
            flush_age: Duration::from_secs(60),
            snapshot_catchup_entries: 5_000,
            request_bytes_max: 1536 * 1024,
            txn_keys_max: apply::txn_cost::TXN_KEYS_MAX,
            slow_apply: Duration::from_millis(100),
            quota_bytes: None,
            space: SpaceOptions::default(),
            learners_max: 1,
            strict_reconfig_check: true,
            keep_cluster_version: false,
            auto_compaction: AutoCompaction::Off,
            compaction_batch: 1000,
            compaction_pause: Duration::from_millis(1),
            defrag_threshold: None,
            compaction_hash: true,
            large_value_bytes: None,
            row_cache_bytes: 1 << 20,
            watch: watch::Options::default(),
            lease_checkpoint_interval: Duration::from_secs(10),
            version: "3.7.1".into(),
            tokens: Arc::new(tokens.expect("simple tokens need no files")),
            bcrypt_cost: 4,
            wal: wal::Options::default(),
            open_store: Arc::new(
                |path| Ok(Arc::new(MemoryBackend::open(path)?) as Arc<dyn storage::Backend>),
            ),
            peers: network.clone(),
            transport: network,
            archive: None,
            tracer: None,
            registry: prometheus::Registry::new(),
        }
    }
}
