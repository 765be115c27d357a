//! The `--experimental-` flags of etcd 3.5 and 3.6. etcd 3.7 rejects them. They are accepted here, so that a member of
//! those versions can be replaced without changing its flags. kubeadm sets two of them.

use super::{Flag, Kind, Support};

const PREFIX: &str = "experimental-";

/// Flags that have only lost the prefix.
const RENAMED: &[&str] = &[
    "bootstrap-defrag-threshold-megabytes",
    "compact-hash-check-time",
    "compaction-batch-limit",
    "compaction-sleep-interval",
    "corrupt-check-time",
    "distributed-tracing-address",
    "distributed-tracing-instance-id",
    "distributed-tracing-sampling-rate",
    "distributed-tracing-service-name",
    "downgrade-check-time",
    "enable-distributed-tracing",
    "max-learners",
    "memory-mlock",
    "peer-skip-client-san-verification",
    "snapshot-catchup-entries",
    "warning-apply-duration",
    "warning-unary-request-duration",
    "watch-progress-notify-interval",
];

/// Flags that have become feature gates.
pub(crate) const GATES: &[(Flag, &str)] = &[
    (
        switch("experimental-compact-hash-check-enabled"),
        "CompactHashCheck",
    ),
    (switch("experimental-enable-lease-checkpoint"), "LeaseCheckpoint"),
    (
        switch("experimental-enable-lease-checkpoint-persist"),
        "LeaseCheckpointPersist",
    ),
    (
        switch("experimental-initial-corrupt-check"),
        "InitialCorruptCheck",
    ),
    (
        switch("experimental-stop-grpc-service-on-defrag"),
        "StopGRPCServiceOnDefrag",
    ),
    (
        switch("experimental-txn-mode-write-with-shared-buffer"),
        "TxnModeWriteWithSharedBuffer",
    ),
];

const fn switch(name: &'static str) -> Flag {
    Flag {
        name,
        group: "",
        kind: Kind::Bool,
        value: "",
        default: "",
        key: name,
        support: Support::Full,
        help: "",
    }
}

/// Returns the flag that an old name sets.
pub(super) fn find(name: &str) -> Option<&'static Flag> {
    let current = name.strip_prefix(PREFIX)?;
    if RENAMED.contains(&current) {
        return super::find(current);
    }
    GATES.iter().map(|(flag, _)| flag).find(|flag| flag.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Config;
    use crate::settings::Settings;

    #[test]
    fn every_old_name_has_a_successor() {
        for name in RENAMED {
            assert!(find(&format!("{PREFIX}{name}")).is_some(), "{name}");
        }
        for (_, gate) in GATES {
            assert!(
                crate::sections::feature::GATES
                    .iter()
                    .any(|known| known.0 == *gate),
                "{gate}"
            );
        }
        assert!(find("experimental-name").is_none());
    }

    #[test]
    fn flags_of_kubeadm_work_as_arguments_variables_and_keys() {
        let (check, interval) = (
            "experimental-initial-corrupt-check",
            "experimental-watch-progress-notify-interval",
        );
        let (arguments, _) = Settings::from_args(
            [format!("--{check}"), format!("--{interval}=5s")],
            Default::default(),
        )
        .unwrap();
        let file = Settings::from_yaml(&format!("{check}: true\n{interval}: 5s")).unwrap();
        let variable = |name: &str| format!("ETCD_{}", name.to_uppercase().replace('-', "_"));
        let mut variables = Settings::default();
        variables
            .add_environment([
                (variable(check), "true".into()),
                (variable(interval), "5s".into()),
            ])
            .unwrap();
        for settings in [arguments, file, variables] {
            let config = Config::from_settings(&settings).unwrap();
            assert!(config.features.is_enabled("InitialCorruptCheck"));
            assert_eq!(config.node.watch.progress_interval.as_secs(), 5);
        }
    }
}
