//! Compares ignored values with the configuration and the disk, and explains those that stop the start.

use super::rule::{self, Directories, Origin, Stake};
use super::spelling::resembled_by_variable;
use super::{Ignored, Source, Subject, subject};
use crate::config::Config;
use crate::flag::{self, Flag, Kind, obsolete};
use crate::settings::{Settings, SettingsError, flag_name};
use crate::value::{self, member_names};
use crate::volumes::{has_member, may_have_member};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// What Debian's unit sets `ETCD_DATA_DIR` to. Installing the package starts a member there, before anyone writes a file.
const DEBIAN_DATA_DIR: &str = "/var/lib/etcd/default";

/// Returns the value of a variable that sets nothing. `settings` has everything that is in effect.
pub(crate) fn unknown_variable(variable: &str, value: &str, settings: &Settings) -> Option<Ignored> {
    let is_known = |name: String| flag::find(&name).is_some() || obsolete::find(&name).is_some();
    if value.is_empty() || flag_name(variable).is_some_and(is_known) {
        return None;
    }
    let flag = resembled_by_variable(variable);
    // Beside the real setting, `ETCD_DATA_DIR2` means something else.
    let has_own_value = |flag: &Flag| match subject(flag.name) {
        Some(_) => settings.is_set(flag.name),
        // A template's `false` doesn't take back a protection.
        None => !is_same(flag, settings.text(flag), flag.default),
    };
    if flag.is_some_and(has_own_value) {
        return None;
    }
    let meant = flag.map_or("data-dir", |flag| flag.name);
    let meant = meant.to_uppercase().replace('-', "_");
    Some(Ignored {
        flag: flag.map(|flag| flag.name),
        value: value.to_owned(),
        source: Source::Unknown(format!(
            "unrecognized environment variable {variable}; did you mean ETCD_{meant}?"
        )),
    })
}

/// Fails if the member must not start without one of the ignored values.
pub(crate) fn run(settings: &Settings, config: &mut Config) -> Result<(), SettingsError> {
    let is_new = !may_have_member(&config.data_dir);
    let mut errors = Vec::from_iter(data_under_numbers(settings, config));
    for ignored in &settings.ignored_values {
        let flag = ignored.flag.and_then(flag::find);
        if flag.is_some_and(|flag| is_in_effect(flag, &ignored.value, settings, config)) {
            continue;
        }
        let origin = match ignored.source {
            Source::Variable(_) | Source::Repeated(_)
                if flag.is_some_and(|flag| settings.is_set(flag.name)) =>
            {
                Origin::Replaced
            }
            Source::Variable(_) => Origin::Environment,
            Source::Flag | Source::Unknown(_) | Source::Repeated(_) => Origin::Operator,
        };
        let stakes = stakes(ignored, flag, origin, config);
        let advice = advice(ignored, flag, config);
        if stakes
            .into_iter()
            .any(|stake| rule::refuses(stake, origin, is_new))
        {
            errors.push(format!("{}{advice}", describe(ignored, flag)));
        } else if !is_new && !advice.is_empty() && origin != Origin::Replaced {
            config
                .notices
                .push(format!("{}{advice}", describe(ignored, flag)));
        }
    }
    if errors.is_empty() {
        return Ok(());
    }
    Err(SettingsError(errors.join("\n")))
}

/// Explains each unquoted name such as `1.10` that leads to data if it is read as the number `1.1`, as version 0.1.2 did.
fn data_under_numbers(settings: &Settings, config: &Config) -> impl Iterator<Item = String> {
    settings.as_numbers.iter().filter_map(|(name, number)| {
        let (dir, has_data): (String, fn(&Path) -> bool) = match subject(name)? {
            Subject::Name if !config.has_named_data_dir => (format!("{number}.etcd"), has_member),
            Subject::DataDir => (number.clone(), has_member),
            Subject::LogDir => (number.clone(), has_log),
            _ => return None,
        };
        let written = settings.get(name);
        has_data(Path::new(&dir)).then(|| {
            format!(
                "{name}: {written} can also be read as {number}, and {dir} has a member's data; write \"{number}\" in \
                 quotes to use that data, or \"{written}\" to leave it alone"
            )
        })
    })
}

/// Returns what the member risks without the value.
fn stakes(ignored: &Ignored, flag: Option<&Flag>, origin: Origin, config: &Config) -> Vec<Stake> {
    let (text, named) = (&*ignored.value, Path::new(&ignored.value));
    let data_dir = |named: &Path| {
        Stake::Directory(Directories {
            used_has_data: may_have_member(&config.data_dir),
            named_has_data: has_member(named),
        })
    };
    // A value that was not meant as a directory counts only if it leads to data, and nothing else names a directory.
    let found = |named: &Path| {
        let is_other = !config.has_named_data_dir && !is_same_path(named, &config.data_dir);
        (is_other && has_member(named)).then(|| data_dir(named))
    };
    let Some(flag) = flag else {
        return Vec::from_iter(found(named).filter(|_| !may_have_member(&config.data_dir)));
    };
    let is_default = is_same(flag, text, flag.default);
    match subject(flag.name) {
        Some(Subject::DataDir) if origin != Origin::Operator && named == Path::new(DEBIAN_DATA_DIR) => vec![],
        Some(Subject::DataDir) => vec![data_dir(named)],
        Some(Subject::LogDir) => vec![Stake::Directory(Directories {
            used_has_data: has_log(&config.log_dir()),
            named_has_data: has_log(named),
        })],
        Some(Subject::Name) => {
            let default_dir = found(Path::new(&format!("{text}.etcd")));
            default_dir.into_iter().chain([Stake::Bootstrap]).collect()
        }
        Some(Subject::OtherMembers) if flag.name == "initial-cluster" => {
            let listed = member_names(text);
            if listed.len() > 1 && listed != member_names(&config.initial_cluster) {
                return vec![Stake::OtherMembers];
            }
            vec![Stake::Bootstrap]
        }
        Some(Subject::OtherMembers) if !is_default => vec![Stake::OtherMembers],
        Some(Subject::OtherMembers | Subject::Bootstrap) => vec![Stake::Bootstrap],
        Some(Subject::BackupDetail) if config.backup.is_none() => vec![],
        // Templates of environment files spell out the defaults.
        Some(_) if origin == Origin::Replaced && is_default => vec![],
        Some(Subject::Membership | Subject::Backup | Subject::BackupDetail) => vec![Stake::EveryStart],
        None => vec![],
    }
}

/// Says which setting has no effect, and how to correct that. The value is left out, because it may contain a secret.
pub(crate) fn describe(ignored: &Ignored, flag: Option<&Flag>) -> String {
    let key = flag.map_or("", |flag| flag.key);
    let overridden = |name: &str| {
        format!(
            "{name} has no effect beside a configuration file; set {key:?} in the file instead, or remove {name}"
        )
    };
    match &ignored.source {
        Source::Flag => overridden(&format!("--{}", ignored.flag.unwrap_or_default())),
        Source::Variable(name) => overridden(name),
        Source::Unknown(message) | Source::Repeated(message) => {
            format!("{message} (the member would run without it; correct or remove it)")
        }
    }
}

/// Says where the data is, because correcting a directory would otherwise lead away from it.
fn advice(ignored: &Ignored, flag: Option<&Flag>, config: &Config) -> String {
    let named = Path::new(&ignored.value);
    let (used, has_data): (PathBuf, fn(&Path) -> bool) = match flag.map(|flag| subject(flag.name)) {
        Some(Some(Subject::DataDir)) => (config.data_dir.clone(), has_member),
        Some(Some(Subject::LogDir)) => (config.log_dir(), has_log),
        None if has_member(named) && !has_member(&config.data_dir) => (config.data_dir.clone(), has_member),
        _ => return String::new(),
    };
    let holds = [has_data(&used), has_data(named)];
    let (used, named) = (used.display(), named.display());
    match holds {
        [true, true] => format!(". Both {used}, which is in effect, and {named} have a member's data"),
        [true, false] => {
            format!(". The data is in {used}; stop the member and move it, before you use {named}")
        }
        [false, true] => format!(". The member would start empty in {used}, although {named} has data"),
        [false, false] => String::new(),
    }
}

/// Returns whether the member uses this value anyway.
pub(crate) fn is_in_effect(flag: &Flag, given: &str, settings: &Settings, config: &Config) -> bool {
    match flag.name {
        "data-dir" => is_same_path(Path::new(given), &config.data_dir),
        "wal-dir" => is_same_path(Path::new(given), &config.log_dir()),
        "initial-cluster" => items(given) == items(&config.initial_cluster),
        _ => is_same(flag, given, settings.text(flag)),
    }
}

/// Returns whether two texts are the same value of a flag.
pub(crate) fn is_same(flag: &Flag, given: &str, current: &str) -> bool {
    let Ok(given) = value::normalize(flag, given) else {
        return given == current;
    };
    match flag.kind {
        Kind::Bool => value::boolean(&given) == value::boolean(current),
        Kind::Duration => value::duration(&given) == value::duration(current),
        Kind::List => items(&given) == items(current),
        _ if flag.name == "backup-destination" => {
            given.trim_end_matches('/') == current.trim_end_matches('/')
        }
        _ => given == current,
    }
}

fn items(list: &str) -> BTreeSet<String> {
    value::list(list).into_iter().collect()
}

fn is_same_path(one: &Path, other: &Path) -> bool {
    let resolve = |path: &Path| path.canonicalize().or_else(|_| std::path::absolute(path)).ok();
    resolve(one) == resolve(other)
}

fn has_log(dir: &Path) -> bool {
    let mut files = dir.read_dir().into_iter().flatten().flatten();
    files.any(|file| {
        file.path()
            .extension()
            .is_some_and(|extension| extension == "wal")
    })
}
