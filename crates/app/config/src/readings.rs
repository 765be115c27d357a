//! Settings that the releases read differently. Release 5c7bd85 had rules of its own, and later ones have etcd's.
//!
//! A member must keep its data whichever of them ran last. So the reading counts whose directory has a member, and
//! otherwise the first one that is valid.

use crate::config::Config;
use crate::settings::{Settings, SettingsError};
use crate::{flag, protection};
use std::path::PathBuf;

/// Returns the configuration that `build` makes of the reading that counts.
pub(crate) fn choose(
    settings: Settings,
    build: impl Fn(Settings) -> Result<Config, SettingsError>,
) -> Result<Config, SettingsError> {
    let others = [without_respelled(&settings), earlier(&settings)];
    let first = build(settings);
    let others: Vec<Config> = others.into_iter().flatten().flat_map(build).collect();
    let mut used = (first.iter().chain(&others)).filter_map(|config| Some((config, directories(config)?)));
    let Some((chosen, own)) = used.next() else {
        return first.or_else(|error| others.into_iter().next().ok_or(error));
    };
    match used.find(|(_, other)| *other != own) {
        None => Ok(chosen.clone()),
        Some((other, _)) => Err(SettingsError(format!(
            "both {} and {} have the log of a member, and releases differ in which one these settings mean; write ETCD_ \
             variables in capitals, and put name and data-dir in quotes",
            chosen.log_dir().display(),
            other.log_dir().display()
        ))),
    }
}

/// Returns the directories of data and log, if they have a member.
fn directories(config: &Config) -> Option<[PathBuf; 2]> {
    let [data, log] = [config.data_dir.join("member"), config.log_dir()].map(|dir| dir.canonicalize().ok());
    let log = log.filter(|log| log.read_dir().is_ok_and(|mut files| files.next().is_some()));
    Some([data?, log?])
}

fn without_respelled(settings: &Settings) -> Option<Settings> {
    let mut other = settings.clone();
    for (name, variable) in std::mem::take(&mut other.readings.respelled) {
        // No reading may drop a protection.
        if protection::is_asked(flag::find(name)?, settings.get(name)) {
            other.readings.respelled.insert(name, variable);
            continue;
        }
        other.remove(name);
        other.unknown_environment.push(variable);
    }
    (other != *settings).then_some(other)
}

fn earlier(settings: &Settings) -> Option<Settings> {
    let mut other = settings.clone();
    for (name, value) in &settings.readings.earlier {
        other.insert(flag::find(name)?, value.clone());
        other
            .warnings
            .retain(|text| !settings.readings.warnings.contains(&(*name, text.clone())));
        other.warnings.push(format!(
            "{name}: using {value:?}, as version 0.1.2 did; write it so, because etcd reads {:?}",
            settings.get(name)
        ));
    }
    (other != *settings).then_some(other)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sources::load;

    fn with(line: &str, variables: &[(&str, &str)]) -> Result<Config, SettingsError> {
        let (flags, _) = Settings::from_args(line.split_whitespace().map(str::to_owned)).unwrap();
        load(
            flags,
            variables
                .iter()
                .map(|(name, value)| (name.to_string(), value.to_string())),
        )
    }

    fn with_file(text: &str) -> Config {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        with(&format!("--config-file {}", file.path().display()), &[]).unwrap()
    }

    /// Fault: after an upgrade, the member serves a new, empty store.
    #[test]
    fn a_variable_in_small_letters_leads_to_the_directory_with_the_data() {
        let dir = tempfile::tempdir().unwrap();
        let (named, default) = (dir.path().join("data"), dir.path().join("m.etcd"));
        let line = format!("--name {}/m", dir.path().display());
        let chosen =
            || with(&line, &[("ETCD_data_dir", named.to_str().unwrap())]).map(|config| config.data_dir);
        let start_in = |dir: &PathBuf| std::fs::create_dir_all(dir.join("member/wal/0.wal")).unwrap();
        assert_eq!(chosen().unwrap(), named);
        start_in(&default);
        assert_eq!(chosen().unwrap(), default);
        start_in(&named);
        assert!(chosen().unwrap_err().0.starts_with("both "));
        std::fs::remove_dir_all(&default).unwrap();
        assert_eq!(chosen().unwrap(), named);
    }

    #[test]
    fn a_variable_in_small_letters_counts_unless_it_breaks_a_member_that_ignored_it() {
        let config = with("", &[("ETCD_Max-Txn-Ops", "200")]).unwrap();
        assert_eq!(config.txn_ops_max, 200);
        assert!(
            config.warnings[0].contains("ETCD_MAX_TXN_OPS"),
            "{:?}",
            config.warnings
        );
        for variable in [
            ("ETCD_max_txn_ops", "7"),
            ("ETCD_max_txn_ops", "many"),
            ("ETCD_force_new_cluster", "false"),
            ("ETCD_election_timeout", "1"),
            ("ETCD_name", "b"),
        ] {
            let config = with("--name a", &[variable]).unwrap();
            assert!(
                config.warnings[0].starts_with("unrecognized"),
                "{:?}",
                config.warnings
            );
        }
    }

    #[test]
    fn the_earlier_reading_counts_if_only_it_is_valid() {
        let config = with("--election-timeout 0500", &[]).unwrap();
        assert_eq!(
            (config.election_timeout.as_millis(), config.warnings.len()),
            (500, 1)
        );
        assert!(with("--election-timeout 0500 --strict-config", &[]).is_err());
        assert!(with("--feature-gates Unknown=true --feature-gates AllAlpha=true", &[]).is_ok());
        let hour = crate::AutoCompaction::Periodic(std::time::Duration::from_secs(3600));
        assert_eq!(with_file("auto-compaction-retention: 1.0").auto_compaction, hour);
    }

    /// Fault: a template with an unset variable locks every user out, or its warning stops a strict member.
    #[test]
    fn an_empty_token_type_in_a_file_is_the_default() {
        let config = with_file("auth-token: ''\nstrict-config: true");
        assert_eq!((&*config.auth_token, config.notices.len()), ("simple", 1));
    }
}
