//! Warnings about settings that do not prevent the start.

use crate::cli::suggest;
use crate::flag::{FLAGS, Support, Values};
use crate::settings::Settings;
use crate::value;

/// Request size above which etcd logs a warning.
const REQUEST_BYTES_WARN: u64 = 10 << 20;

pub(super) fn is_default(settings: &Settings, flag: &crate::flag::Flag) -> bool {
    let (given, default) = (settings.text(flag), flag.default);
    given == default || value::duration(given).is_some_and(|time| value::duration(default) == Some(time))
}

/// Returns the warnings about settings that are unknown, obsolete or without effect.
pub(crate) fn collect(settings: &Settings, values: &Values) -> Vec<String> {
    let mut warnings = settings.warnings.clone();
    if values.max_request_bytes > REQUEST_BYTES_WARN {
        warnings.push(format!(
            "exceeded recommended request limit of {REQUEST_BYTES_WARN} bytes"
        ));
    }
    if values.max_txn_ops == 0 {
        warnings.push("--max-txn-ops 0 rejects all transactions that have an operation".to_owned());
    }
    for variable in &settings.unknown_environment {
        let name = variable
            .trim_start_matches("ETCD_")
            .to_lowercase()
            .replace('_', "-");
        let meant = suggest::closest(&name, FLAGS.iter().map(|flag| flag.name));
        let hint =
            meant.map(|name| format!("; did you mean ETCD_{}?", name.to_uppercase().replace('-', "_")));
        warnings.push(format!(
            "unrecognized environment variable {variable}{}",
            hint.unwrap_or_default()
        ));
    }
    for named in &settings.ignored {
        warnings.push(format!("{named} is obsolete and has no effect"));
    }
    for flag in FLAGS
        .iter()
        .filter(|flag| flag.support != Support::Full && settings.is_set(flag.name))
    {
        warnings.push(match flag.name {
            "max-snapshots" => {
                "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8".to_owned()
            }
            "v2-deprecation" => {
                "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is \
                                 enforced, ignoring user input"
                    .to_owned()
            }
            _ if is_default(settings, flag) => continue,
            name => format!("flag --{name} has no effect in Quorate"),
        });
    }
    warnings
}
