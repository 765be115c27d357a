//! Feature gates, with etcd's names.

use crate::settings::SettingsError;
use crate::value;
use std::collections::BTreeMap;

/// Maturity of a feature.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub enum Stage {
    Alpha,
    Beta,
}

/// Name, default and stage of every gate: those of etcd (server/features/etcd_features.go), and `MixedCluster`.
pub const GATES: &[(&str, bool, Stage)] = &[
    ("CompactHashCheck", false, Stage::Alpha),
    ("FastLeaseKeepAlive", true, Stage::Beta),
    ("InitialCorruptCheck", false, Stage::Alpha),
    ("LeaseCheckpoint", false, Stage::Alpha),
    ("LeaseCheckpointPersist", false, Stage::Alpha),
    ("MixedCluster", true, Stage::Beta),
    ("PriorityRequest", false, Stage::Alpha),
    ("SetMemberLocalAddr", false, Stage::Alpha),
    ("StopGRPCServiceOnDefrag", false, Stage::Alpha),
    ("TxnModeWriteWithSharedBuffer", true, Stage::Beta),
];

/// State of all feature gates.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Features(BTreeMap<&'static str, bool>);

impl Features {
    /// Parses `A=true,B=false`. `AllAlpha` and `AllBeta` set all gates of a stage that are not listed individually.
    pub fn parse(list: &str) -> Result<Features, SettingsError> {
        let mut named = BTreeMap::new();
        let mut stages = Vec::new();
        for part in value::list(list) {
            let (name, text) = part
                .split_once('=')
                .ok_or_else(|| SettingsError(format!("missing bool value for {part}")))?;
            let open = value::boolean(text.trim()).ok_or_else(|| {
                SettingsError(format!(
                    "invalid value of {name}={text}, err: strconv.ParseBool: parsing {text:?}"
                ))
            })?;
            match name.trim() {
                "AllAlpha" => stages.push((Stage::Alpha, open)),
                "AllBeta" => stages.push((Stage::Beta, open)),
                name => {
                    let gate = GATES.iter().find(|gate| gate.0 == name);
                    let gate =
                        gate.ok_or_else(|| SettingsError(format!("unrecognized feature gate: {name}")))?;
                    named.insert(gate.0, open);
                }
            }
        }
        let mut open: BTreeMap<_, _> = GATES.iter().map(|gate| (gate.0, gate.1)).collect();
        for (stage, value) in stages {
            open.extend(
                GATES
                    .iter()
                    .filter(|gate| gate.2 == stage)
                    .map(|gate| (gate.0, value)),
            );
        }
        open.extend(named);
        let features = Features(open);
        if features.is_enabled("LeaseCheckpointPersist") && !features.is_enabled("LeaseCheckpoint") {
            return Err(SettingsError(
                "enabling feature gate LeaseCheckpointPersist requires enabling feature gate LeaseCheckpoint"
                    .into(),
            ));
        }
        Ok(features)
    }

    /// Returns whether the feature is enabled; unknown ones are not.
    pub fn is_enabled(&self, name: &str) -> bool {
        self.0.get(name).copied().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn individual_gates_override_their_stage() {
        let features = Features::parse("AllAlpha=true,PriorityRequest=false").unwrap();
        assert!(features.is_enabled("LeaseCheckpoint") && !features.is_enabled("PriorityRequest"));
        assert!(Features::parse("LeaseCheckpointPersist=true").is_err());
        assert_eq!(Features::parse("X").unwrap_err().0, "missing bool value for X");
    }
}
