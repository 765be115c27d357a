use super::*;
use node::AutoCompaction;

fn config(line: &str) -> Result<Config, SettingsError> {
    let (settings, _) =
        Settings::from_args(line.split_whitespace().map(str::to_owned), Default::default()).unwrap();
    Config::from_settings(&settings)
}

#[test]
fn defaults_match_etcd() {
    let config = config("").unwrap();
    assert_eq!(config.initial_cluster, "default=http://localhost:2380");
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.node.quota_bytes, Some(2 << 30));
    assert_eq!(config.node.auto_compaction, AutoCompaction::Off);
}

#[test]
fn auto_compaction_retention_is_parsed_by_mode() {
    let mode = |line| config(line).unwrap().node.auto_compaction;
    assert_eq!(
        mode("--auto-compaction-retention 2"),
        AutoCompaction::Periodic(Duration::from_secs(7200))
    );
    assert_eq!(
        mode("--auto-compaction-retention 5m"),
        AutoCompaction::Periodic(Duration::from_secs(300))
    );
    assert_eq!(
        mode("--auto-compaction-retention 7d"),
        mode("--auto-compaction-retention 168")
    );
    let backup = config("--backup-destination /backup --backup-retention 2d")
        .unwrap()
        .backup;
    assert_eq!(backup.unwrap().retention, Duration::from_secs(48 * 3600));
    let revisions = mode("--auto-compaction-mode revision --auto-compaction-retention 1000");
    assert_eq!(revisions, AutoCompaction::Revisions(1000));
}

#[test]
fn the_loss_of_the_leader_is_tolerated_for_some_elections() {
    let timeout = |line| config(line).unwrap().gateway.leader_loss_timeout;
    assert_eq!(timeout(""), Some(Duration::from_secs(3)));
    assert_eq!(timeout("--election-timeout 5000"), Some(Duration::from_secs(15)));
    assert_eq!(timeout("--leader-loss-timeout 1m"), Some(Duration::from_secs(60)));
    assert_eq!(timeout("--leader-loss-timeout 0"), None);
    let error = config("--leader-loss-timeout 7").unwrap_err();
    assert!(error.0.contains("must be a duration such as 10s"), "{error}");
}

#[test]
fn leader_priority_has_sixteen_bits() {
    let priority = |line| {
        config(line)
            .map(|config| config.node.raft.leader_priority)
            .map_err(|error| error.0)
    };
    assert_eq!(priority(""), Ok(100));
    assert_eq!(priority("--leader-priority 0"), Ok(0));
    assert!(
        priority("--leader-priority 65536")
            .unwrap_err()
            .contains("between 0 and 65535")
    );
}

#[test]
fn contradictions_are_rejected_with_etcds_messages() {
    let message = |line| config(line).unwrap_err().0;
    assert_eq!(
        message("--listen-client-urls http://127.0.0.1:1"),
        "--advertise-client-urls is required when --listen-client-urls is set explicitly"
    );
    assert_eq!(
        message("--heartbeat-interval 300"),
        "--election-timeout[1000ms] should be at least as 5 times as --heartbeat-interval[300ms]"
    );
    assert_eq!(
        message("--election-timeout 60000"),
        "--election-timeout[60000ms] is too long, and should be set less than 50000ms"
    );
    assert!(message("--listen-peer-urls http://example.com:1").contains("expected IP in URL for binding"));
    assert!(
        message("--discovery http://a:1/t --discovery-proxy http://b:1")
            .contains("is not available in Quorate")
    );
    assert_eq!(
        message("--backup-destination /b --backup-interval 0s"),
        "--backup-interval must be at least 100ms"
    );
    assert!(message("--backup-destination ftp://b").contains("unknown kind of storage"));
    assert!(message("--auto-compaction-retention x").contains("error parsing CompactionRetention"));
    assert!(message("--feature-gates NoSuch=true").contains("unrecognized feature gate: NoSuch"));
}

/// Fault: an empty entry is a prefix of every key, and publishes all services.
#[test]
fn only_the_listed_prefixes_have_service_metrics() {
    assert!(config("").unwrap().gateway.service_prefixes.is_empty());
    let listed = config("--metrics-service-prefixes shop/,,/microservices/,").unwrap();
    assert_eq!(listed.gateway.service_prefixes, ["shop/", "/microservices/"]);
}

#[test]
fn settings_without_effect_cause_a_warning() {
    for (line, warning) in [
        ("--discovery-proxy http://b:1", "--discovery-proxy has no effect"),
        ("--discovery-fallback proxy", "--discovery-fallback has no effect"),
        ("--enable-v2", "--enable-v2 is obsolete"),
        ("--max-txn-ops 010", "octal number, which is 8"),
        ("--metrics all", "neither basic nor extensive"),
        (
            "--auto-compaction-mode revision --auto-compaction-retention 1h",
            "counts revisions",
        ),
        ("--auto-compaction-retention -1h", "is negative"),
    ] {
        let warnings = config(line).unwrap().warnings;
        assert!(
            matches!(&warnings[..], [only] if only.contains(warning)),
            "{line}: {warnings:?}"
        );
        let error = config(&format!("{line} --strict-config")).unwrap_err();
        assert!(error.0.contains(warning), "{line}: {error}");
    }
    assert!(config("--strict-config").is_ok());
    let secure = "--cert-file a --auto-tls --listen-metrics-urls https://127.0.0.1:1";
    assert!(config(secure).unwrap_err().0.contains("must both be present"));
}

#[test]
fn urls_are_sorted_and_unique() {
    let config = config("--advertise-client-urls http://b:1,HTTP://a:1,http://b:1").unwrap();
    assert_eq!(
        crate::address::texts(&config.advertise_client),
        ["http://a:1", "http://b:1"]
    );
}

#[test]
fn the_default_cluster_of_a_sample_file_follows_the_name() {
    let config = config("--name a --initial-cluster default=http://localhost:2380").unwrap();
    assert_eq!(config.initial_cluster, "a=http://localhost:2380");
}
