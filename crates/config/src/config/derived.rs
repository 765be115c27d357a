//! Fields of the configuration that need more than the type of one flag.

use super::Backup;
use crate::address::Address;
use crate::flag::Values;
use crate::sections::discover::DEFAULT_INITIAL_CLUSTER;
use crate::sections::quotas;
use crate::settings::SettingsError;
use crate::value;
use node::AutoCompaction;
use std::time::Duration;
use storage_engines::{Engine, Engines};

/// Parses URLs. As in etcd, the result is sorted and has no duplicates.
pub(crate) fn urls(texts: &[String]) -> Result<Vec<Address>, SettingsError> {
    let urls = texts.iter().map(|text| Address::parse(text));
    let mut urls = urls.collect::<Result<Vec<_>, _>>()?;
    urls.sort_by_key(Address::to_string);
    urls.dedup();
    Ok(urls)
}

pub(crate) fn bcrypt_cost(values: &Values, warnings: &mut Vec<String>) -> u32 {
    match values.bcrypt_cost {
        cost @ 4..=31 => cost as u32,
        cost => {
            warnings.push(format!("bcrypt-cost {cost} is outside 4..31, using 10"));
            10
        }
    }
}

pub(crate) fn space(values: &Values) -> Result<node::SpaceOptions, SettingsError> {
    Ok(node::SpaceOptions {
        alarm_clear_delay: Some(values.quota_alarm_clear_delay).filter(|delay| !delay.is_zero()),
        warning_percent: Some(values.quota_warning_percent).filter(|percent| *percent != 0),
        quotas: quotas::parse(&values.quota_prefixes.join(","), &values.quota_users.join(","))?,
    })
}

pub(crate) fn engine(values: &Values, engines: Engines) -> Result<Engine, SettingsError> {
    let name = &values.storage_backend;
    let unknown = || {
        SettingsError(format!(
            "--storage-backend {name:?} is not an engine of this program"
        ))
    };
    engines.find(name).ok_or_else(unknown)
}

pub(crate) fn initial_cluster(values: &Values, advertised: &[Address]) -> String {
    if !["", DEFAULT_INITIAL_CLUSTER].contains(&&*values.initial_cluster) {
        return values.initial_cluster.clone();
    }
    let entries = advertised.iter().map(|url| format!("{}={url}", values.name));
    entries.collect::<Vec<_>>().join(",")
}

pub(crate) fn log(values: &Values) -> Result<telemetry::logging::Options, SettingsError> {
    let mut outputs = Vec::new();
    for output in &values.log_outputs {
        // etcd's logger also takes a file as a URL.
        let path = output.strip_prefix("file://localhost");
        let path = path.or_else(|| output.strip_prefix("file://"));
        let output = path.unwrap_or(output).to_owned();
        if !outputs.contains(&output) {
            outputs.push(output);
        }
    }
    if outputs.is_empty() {
        outputs.push("default".to_owned());
    }
    let options = telemetry::logging::Options::new(&values.log_level, &values.log_format, outputs)?;
    match values.enable_log_rotation {
        true => options.rotated(&values.log_rotation_config_json),
        false => Ok(options),
    }
}

pub(crate) fn backup(values: &Values) -> Result<Option<Backup>, SettingsError> {
    if values.backup_destination.is_empty() {
        return Ok(None);
    }
    let at_least = |name: &str, duration: Duration, min: Duration| match duration >= min {
        true => Ok(duration),
        false => Err(SettingsError(format!("--{name} must be at least {min:?}"))),
    };
    let second = Duration::from_secs(1);
    let location = backup::Location::parse(&values.backup_destination);
    Ok(Some(Backup {
        location: location.map_err(|error| SettingsError(format!("--backup-destination {error}")))?,
        interval: at_least("backup-interval", values.backup_interval, second / 10)?,
        snapshot_interval: at_least(
            "backup-snapshot-interval",
            values.backup_snapshot_interval,
            second,
        )?,
        retention: at_least("backup-retention", values.backup_retention, second)?,
        key_file: value::path(&values.backup_encryption_key_file),
    }))
}

pub(crate) fn restore_on_start(values: &Values, engines: Engines) -> Result<bool, SettingsError> {
    let engine = engines.find(&values.storage_backend);
    let has_service = !values.discovery.is_empty() || !values.discovery_endpoints.is_empty();
    let missing = match values.backup_restore_on_start {
        true if values.backup_destination.is_empty() => "--backup-destination",
        true if engine.is_some_and(|engine| !engine.is_durable()) => "a --storage-backend with files",
        true if has_service => "--initial-cluster or --discovery-srv, not a discovery service",
        is_on => return Ok(is_on),
    };
    Err(SettingsError(format!(
        "--backup-restore-on-start requires {missing}"
    )))
}

pub(crate) fn leader_loss_timeout(
    text: &str,
    election_timeout: Duration,
) -> Result<Option<Duration>, SettingsError> {
    /// Elections that fail in a row are rare, so most clients notice nothing of an election.
    const ELECTIONS: u32 = 3;
    match (text, value::spaced_duration(text)) {
        ("", _) => Ok(Some(election_timeout.saturating_mul(ELECTIONS))),
        (_, Some(timeout)) => Ok(Some(timeout).filter(|timeout| !timeout.is_zero())),
        (_, None) => Err(SettingsError(format!(
            "--leader-loss-timeout must be a duration such as 10s, or 0 to switch it off, not {text:?}"
        ))),
    }
}

pub(crate) fn leader_priority(priority: u64) -> Result<u16, SettingsError> {
    let wrong = |_| {
        SettingsError(format!(
            "--leader-priority must be between 0 and 65535, not {priority}"
        ))
    };
    priority.try_into().map_err(wrong)
}

pub(crate) fn unused_member_id(text: &str) -> Result<Option<u64>, SettingsError> {
    let wrong = |_| {
        SettingsError(format!(
            "--unsafe-unused-member-id must be a hexadecimal ID as in `member list`, not {text:?}"
        ))
    };
    let text = Some(text.trim()).filter(|text| !text.is_empty());
    text.map(|text| u64::from_str_radix(text, 16).map_err(wrong))
        .transpose()
}

pub(crate) fn auto_compaction(
    values: &Values,
    warnings: &mut Vec<String>,
) -> Result<AutoCompaction, SettingsError> {
    let retention = values.auto_compaction_retention.trim();
    let counts_revisions = values.auto_compaction_mode == "revision";
    let unsigned = retention.strip_prefix('-').unwrap_or(retention);
    let (number, period) = (unsigned.parse::<u64>().ok(), value::spaced_duration(unsigned));
    if retention.is_empty() || number == Some(0) || period == Some(Duration::ZERO) {
        return Ok(AutoCompaction::Off);
    }
    if unsigned != retention && (period.is_some() || (number.is_some() && counts_revisions)) {
        warnings.push(format!(
            "--auto-compaction-retention {retention} is negative; keeping all history"
        ));
        return Ok(AutoCompaction::Off);
    }
    let revisions = |count: u128| AutoCompaction::Revisions(count.try_into().unwrap_or(i64::MAX));
    match (number.filter(|_| unsigned == retention), period, counts_revisions) {
        (Some(count), _, true) => Ok(revisions(count.into())),
        (Some(hours), _, false) => Ok(AutoCompaction::Periodic(Duration::from_secs(
            hours.saturating_mul(3600),
        ))),
        (None, Some(period), false) => Ok(AutoCompaction::Periodic(period)),
        (None, Some(period), true) => {
            let count = period.as_nanos();
            warnings.push(format!(
                "--auto-compaction-mode revision counts revisions: as in etcd, the retention {retention} keeps {count} of \
                 them; use the mode periodic to keep a time"
            ));
            Ok(revisions(count))
        }
        (None, None, _) => Err(SettingsError(format!(
            "error parsing CompactionRetention: {retention:?} is neither a number nor a time such as 30m"
        ))),
    }
}
