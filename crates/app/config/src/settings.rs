//! Settings from the command line and the environment, or from a configuration file.

use crate::audit_settings::RuleSettings;
use crate::config_file;
use crate::flag::{self, Flag, IGNORED, Kind};
use crate::limit_settings::ListedClients;
use crate::value;
use std::collections::BTreeMap;
use thiserror::Error;

/// The values of all flags that are set.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Settings {
    values: BTreeMap<&'static str, String>,
    /// Variables with the prefix `ETCD_` that belong to no flag.
    pub unknown_environment: Vec<String>,
    /// Obsolete flags and keys that are set, as a message names them.
    pub ignored: Vec<String>,
    /// `audit.rules` of a file, if it has them.
    pub(crate) audit_rules: Option<Vec<RuleSettings>>,
    /// `limits.users`, `limits.certificates` and `limits.addresses` of a file.
    pub(crate) listed_clients: ListedClients,
}

/// An error on the command line, or a request for help.
#[derive(Clone, PartialEq, Eq, Debug, Error)]
pub enum UsageError {
    /// The flag does not exist. Same text as in Go's flag package.
    #[error("flag provided but not defined: -{0}")]
    UnknownFlag(String),
    /// The last flag lacks its value.
    #[error("flag needs an argument: -{0}")]
    MissingValue(String),
    /// A value does not have the form that the flag needs.
    #[error("invalid value {value:?} for flag -{flag}: {reason}")]
    InvalidValue {
        /// The flag.
        flag: String,
        /// The value.
        value: String,
        /// The reason.
        reason: String,
    },
    /// `--help`.
    #[error("help")]
    Help,
    /// `-h`.
    #[error("help")]
    ShortHelp,
}

pub use support::SettingsError;

impl Settings {
    /// Reads the command line as Go's flag package does. Also returns the arguments after the flags.
    pub fn from_args(args: impl IntoIterator<Item = String>) -> Result<(Settings, Vec<String>), UsageError> {
        let mut settings = Settings::default();
        let mut args = args.into_iter();
        while let Some(arg) = args.next() {
            let Some(text) = arg
                .strip_prefix("--")
                .or_else(|| arg.strip_prefix('-'))
                .filter(|text| !text.is_empty())
            else {
                let stray = if arg == "--" {
                    args.collect()
                } else {
                    std::iter::once(arg).chain(args).collect()
                };
                return Ok((settings, stray));
            };
            let (name, inline) = match text.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (text, None),
            };
            match name {
                "help" => return Err(UsageError::Help),
                "h" => return Err(UsageError::ShortHelp),
                _ => {}
            }
            if IGNORED.contains(&name) {
                settings.ignored.push(format!("flag --{name}"));
                continue;
            }
            let flag = flag::find(name).ok_or_else(|| UsageError::UnknownFlag(name.to_owned()))?;
            let value = match inline {
                Some(value) => value,
                None if flag.kind == Kind::Bool => "true".to_owned(),
                None => args
                    .next()
                    .ok_or_else(|| UsageError::MissingValue(name.to_owned()))?,
            };
            settings.set(flag, value)?;
        }
        Ok((settings, Vec::new()))
    }

    /// Adds `ETCD_…` variables. A flag that the command line sets must not be set again here.
    pub fn add_environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), SettingsError> {
        for (variable, value) in variables {
            let Some(name) = variable.strip_prefix("ETCD_") else {
                continue;
            };
            if value.is_empty() || name == "UNSUPPORTED_ARCH" {
                continue;
            }
            let name = name.to_lowercase().replace('_', "-");
            let Some(flag) = flag::find(&name).filter(|flag| flag.name != "version") else {
                self.unknown_environment.push(variable);
                continue;
            };
            if self.values.contains_key(flag.name) {
                return Err(SettingsError(format!(
                    "conflicting environment variable {variable:?} is shadowed by corresponding command-line flag \
                     (either unset environment variable or disable flag)"
                )));
            }
            self.set(flag, value)
                .map_err(|error| SettingsError(format!("environment variable {variable}: {error}")))?;
        }
        Ok(())
    }

    /// Reads the text of a configuration file.
    pub fn from_yaml(text: &str) -> Result<Settings, SettingsError> {
        config_file::parse(text)
    }

    fn set(&mut self, flag: &'static Flag, value: String) -> Result<(), UsageError> {
        if let Err(reason) = value::check(flag, &value) {
            return Err(UsageError::InvalidValue {
                flag: flag.name.to_owned(),
                value,
                reason,
            });
        }
        self.insert(flag, value);
        Ok(())
    }

    /// Sets a value that has been checked.
    pub(crate) fn insert(&mut self, flag: &'static Flag, value: String) {
        self.values.insert(flag.name, value);
    }

    /// Returns the value of a flag, or its default. Panics if the flag does not exist, because names are literals in
    /// our code.
    pub fn get(&self, name: &str) -> &str {
        match self.values.get(name) {
            Some(value) => value,
            None => flag::find(name)
                .map(|flag| flag.default)
                .expect("names of flags are literals"),
        }
    }

    /// Returns `--feature-gates`, after the gates that flags of older versions set. The last value of a gate counts.
    pub(crate) fn feature_gates(&self) -> String {
        let old = flag::experimental::GATES.iter();
        let old = old.filter_map(|(flag, gate)| Some(format!("{gate}={}", self.values.get(flag.name)?)));
        let gates: Vec<_> = old.chain(self.values.get("feature-gates").cloned()).collect();
        gates.join(",")
    }

    /// Returns whether the flag is set.
    pub fn is_set(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Returns names and values of all flags that are set.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.values.iter().map(|(name, value)| (*name, value.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(line: &str) -> Result<(Settings, Vec<String>), UsageError> {
        Settings::from_args(line.split_whitespace().map(str::to_owned))
    }

    #[test]
    fn flags_are_parsed_as_in_go() {
        let (settings, stray) =
            args("-name=a --data-dir d --pre-vote --strict-reconfig-check=F --name b").unwrap();
        assert_eq!(settings.get("name"), "b", "the last one wins");
        assert_eq!(settings.get("data-dir"), "d");
        assert_eq!(
            (settings.get("pre-vote"), settings.get("strict-reconfig-check")),
            ("true", "F")
        );
        assert_eq!(settings.get("snapshot-count"), "10000");
        assert!(stray.is_empty());
    }

    #[test]
    fn errors_name_the_invalid_flag_or_value() {
        let message = |line| args(line).unwrap_err().to_string();
        assert_eq!(message("--nmae x"), "flag provided but not defined: -nmae");
        assert_eq!(message("--name"), "flag needs an argument: -name");
        assert_eq!(
            message("--snapshot-count=many"),
            r#"invalid value "many" for flag -snapshot-count: must be a whole number"#
        );
        assert_eq!(
            message("--v2-deprecation not-yet"),
            r#"invalid value "not-yet" for flag -v2-deprecation: invalid value "not-yet""#
        );
        assert_eq!(
            args("--pre-vote false").unwrap().1,
            ["false"],
            "a boolean takes no separate value"
        );
    }

    #[test]
    fn the_environment_sets_flags_that_the_command_line_does_not() {
        let (mut settings, _) = args("--name a").unwrap();
        let env = |name: &str, value: &str| [(name.to_owned(), value.to_owned())];
        settings.add_environment(env("ETCD_DATA_DIR", "d")).unwrap();
        settings.add_environment(env("ETCD_NONSENSE", "1")).unwrap();
        settings.add_environment(env("PATH", "/bin")).unwrap();
        assert_eq!(settings.get("data-dir"), "d");
        assert_eq!(settings.unknown_environment, ["ETCD_NONSENSE"]);
        assert!(
            settings
                .add_environment(env("ETCD_NAME", "b"))
                .unwrap_err()
                .0
                .contains("shadowed")
        );
    }
}
