//! Settings from the command line and the environment, or from a configuration file.

use crate::cli::arguments::{self, Syntax};
use crate::config_file;
use crate::flag::{self, Flag, Kind, Values, obsolete};
use crate::ignored::{Ignored, Source};
use crate::sections::audit_settings::RuleSettings;
use crate::sections::limit_settings::ListedClients;
use crate::value;
use std::collections::BTreeMap;
use storage_engines::Engines;

/// The values of all flags that are set.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct Settings {
    /// Normalized values by the current name of their flag.
    values: BTreeMap<&'static str, String>,
    /// The items of values that a file gives as lists. An item may contain commas.
    pub(crate) lists: BTreeMap<&'static str, Vec<String>>,
    /// Names on the command line, which may be old ones.
    arguments: Vec<String>,
    /// Findings that do not prevent the start.
    pub(crate) warnings: Vec<String>,
    /// The same, but without an effect on `--strict-config`.
    pub(crate) notices: Vec<String>,
    /// Unquoted values of a file that are written otherwise as a number, such as `1.1` for `1.10`, by their flags.
    pub(crate) as_numbers: BTreeMap<&'static str, String>,
    /// A file has left out `advertise-client-urls`.
    pub(crate) lacks_advertised_url: bool,
    /// Variables with the prefix `ETCD_` that belong to no flag.
    pub(crate) unknown_environment: Vec<String>,
    /// Obsolete flags and keys that are set, as a message names them.
    pub(crate) ignored: Vec<String>,
    /// Values without effect, which may have been meant for a protection, a directory, the membership or the backup.
    pub(crate) ignored_values: Vec<Ignored>,
    /// Values of flags that were given again with an empty value.
    pub(crate) emptied: Vec<Ignored>,
    /// `audit.rules` of a file, if it has them.
    pub(crate) audit_rules: Option<Vec<RuleSettings>>,
    /// `limits.users`, `limits.certificates` and `limits.addresses` of a file.
    pub(crate) listed_clients: ListedClients,
    /// The choices of `--storage-backend`.
    pub(crate) engines: Engines,
}

pub use crate::cli::usage_error::UsageError;
pub use support::SettingsError;

impl Settings {
    /// Reads the command line as Go's flag package does. `engines` are the choices of `--storage-backend`. Also returns
    /// the arguments after the flags.
    pub fn from_args(
        args: impl IntoIterator<Item = String>,
        engines: Engines,
    ) -> Result<(Settings, Vec<String>), UsageError> {
        let kind_of = |name: &str| {
            flag::find(name)
                .map(|flag| flag.kind)
                .or_else(|| obsolete::find(name))
        };
        let arguments = arguments::split(args, Syntax::Go, kind_of)?;
        let mut settings = Settings {
            engines,
            ..Settings::default()
        };
        for (name, value) in arguments.flags {
            let result = match flag::find(&name) {
                Some(flag) => settings.set_argument(flag, &value),
                // Only etcd 3.5 has the flag, and it then runs no member.
                None if name == "proxy" && value != "off" => Err(
                    "Quorate has no proxy for the v2 API; use quorate grpc-proxy or quorate gateway".into(),
                ),
                None => {
                    if name == "config" && value::boolean(&value).is_none() {
                        settings.ignored_values.push(Ignored {
                            flag: Some("config-file"),
                            value: value.clone(),
                            source: Source::Unknown(
                                "--config is obsolete; did you mean --config-file?".into(),
                            ),
                        });
                    }
                    settings.ignored.push(format!("flag --{name}"));
                    Ok(())
                }
            };
            if let Err(reason) = result {
                let flag = name;
                return Err(UsageError::InvalidValue { flag, value, reason });
            }
            settings.arguments.push(name);
        }
        Ok((settings, arguments.words))
    }

    /// A script's unset variable can empty a flag that has asked for a protection. Any other value replaces it on purpose.
    fn set_argument(&mut self, flag: &'static Flag, value: &str) -> Result<(), String> {
        if !value.is_empty() {
            self.emptied.retain(|emptied| emptied.flag != Some(flag.name));
        } else if let Some(earlier) = self.values.get(flag.name) {
            self.emptied.push(Ignored {
                flag: Some(flag.name),
                value: earlier.clone(),
                source: Source::Unknown(format!("--{} is given again with an empty value", flag.name)),
            });
        }
        self.set(flag, value)
    }

    /// Adds `ETCD_…` variables. A flag that the command line sets must not be set again here.
    pub fn add_environment(
        &mut self,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<(), SettingsError> {
        let mut variables: Vec<_> = variables.into_iter().collect();
        // The first value counts, and a current name overrides an old one.
        variables.sort_by_key(|(variable, _)| variable.starts_with("ETCD_EXPERIMENTAL_"));
        for (variable, value) in variables {
            if !variable.starts_with("ETCD_") || value.is_empty() || variable == "ETCD_UNSUPPORTED_ARCH" {
                continue;
            }
            let name = flag_name(&variable).unwrap_or_default();
            let Some(flag) = flag::find(&name).filter(|flag| flag.name != "version") else {
                match obsolete::find(&name) {
                    Some(_) => self.ignored.push(format!("environment variable {variable}")),
                    None => self.unknown_environment.push(variable),
                }
                continue;
            };
            if self.arguments.contains(&name) {
                // Many systemd units load a file of variables, and also pass them as flags.
                if self
                    .normalize(flag, &value)
                    .is_ok_and(|value| value == self.text(flag))
                {
                    continue;
                }
                return Err(SettingsError(format!(
                    "conflicting environment variable {variable:?} is shadowed by corresponding command-line flag \
                     (either unset environment variable or disable flag)"
                )));
            }
            // Most versions of etcd know only one of the two names.
            if self.is_set(flag.name) {
                self.warnings.push(format!(
                    "environment variable {variable} is ignored: --{} is also set under another name",
                    flag.name
                ));
            } else if flag.name == "v2-deprecation" {
                self.insert(flag, flag.default.to_owned());
            } else if let Err(reason) = self.set(flag, &value) {
                let error = UsageError::InvalidValue {
                    flag: name,
                    value,
                    reason,
                };
                return Err(SettingsError(format!("environment variable {variable}: {error}")));
            }
        }
        Ok(())
    }

    /// Reads the text of a configuration file.
    pub fn from_yaml(text: &str) -> Result<Settings, SettingsError> {
        config_file::parse(text, Engines::built_in())
    }

    /// Reads the bytes of a configuration file: UTF-8, or UTF-16 with a byte order mark.
    pub(crate) fn from_file(bytes: &[u8], engines: Engines) -> Result<Settings, SettingsError> {
        config_file::parse(&config_file::decode(bytes).map_err(SettingsError)?, engines)
    }

    fn normalize(&self, flag: &Flag, given: &str) -> Result<String, String> {
        value::normalize(&flag.for_engines(self.engines), given)
    }

    /// Checks and sets a value. The error is the reason.
    pub(crate) fn set(&mut self, flag: &'static Flag, given: &str) -> Result<(), String> {
        let name = flag.name;
        let mut value = self.normalize(flag, given)?;
        let is_number = matches!(flag.kind, Kind::Unsigned | Kind::Signed);
        let decimal = value::integer(given, false).map(|decimal| decimal.to_string());
        if is_number && decimal.is_some_and(|decimal| decimal != value) {
            self.warnings.push(format!(
                "{name}: as in etcd, the leading zero makes {given} an octal number, which is {value}"
            ));
        }
        if name == "metrics" && !given.is_empty() && given != value {
            self.warnings.push(format!(
                "metrics: {given:?} is neither basic nor extensive; using {value}"
            ));
        }
        // In etcd, an empty list of URLs changes nothing.
        if value.is_empty() && name.ends_with("-urls") {
            value = self.text(flag).to_owned();
        }
        // etcd adds the gates to those of an earlier flag.
        if let Some(earlier) = self.values.get(name).filter(|_| name == "feature-gates") {
            let notice = "--feature-gates is repeated; as in etcd, the gates of all its values count";
            self.notices.push(notice.to_owned());
            value = format!("{earlier},{value}");
        }
        self.insert(flag, value);
        Ok(())
    }

    /// Lets a file set `listen-client-urls` alone. etcd demands the advertised URLs only with flags and variables.
    pub(crate) fn allow_default_advertise_url(&mut self) {
        let advertise = "advertise-client-urls";
        if self.is_set("listen-client-urls") && !self.is_set(advertise) {
            let default = self.values().advertise_client_urls.join(",");
            self.warnings.push(format!(
                "{advertise} is missing although listen-client-urls is set; using its default"
            ));
            self.values.insert(advertise, default);
            self.lacks_advertised_url = true;
        }
    }

    /// Sets a value that has been checked.
    pub(crate) fn insert(&mut self, flag: &'static Flag, value: String) {
        self.values.insert(flag.name, value);
    }

    /// Restores the default of a flag.
    pub(crate) fn remove(&mut self, name: &str) {
        self.values.remove(name);
    }

    /// Returns the values of all flags, with their types.
    pub fn values(&self) -> Values {
        let mut values = Values::new(|name| self.values.get(name).map(String::as_str));
        for (name, field) in [
            ("client-cert-allowed-cn", &mut values.client_cert_allowed_cn),
            ("peer-cert-allowed-cn", &mut values.peer_cert_allowed_cn),
        ] {
            // Split at its comma, a common name would admit two others.
            if let Some(items) = self.lists.get(name) {
                *field = items.iter().filter(|item| !item.is_empty()).cloned().collect();
            }
        }
        values
    }

    /// Returns the value of a flag, or its default.
    pub(crate) fn text(&self, flag: &Flag) -> &str {
        self.values.get(flag.name).map_or(flag.default, String::as_str)
    }

    /// Returns the value of a flag, or its default. Panics if the flag does not exist; with [`Settings::values`], the
    /// compiler checks the name.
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
    pub(crate) fn is_set(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    /// Returns names and values of all flags that are set.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&'static str, &str)> {
        self.values.iter().map(|(name, value)| (*name, value.as_str()))
    }
}

/// Returns the name of the flag that a variable stands for. `None` unless it is in capitals, as etcd demands.
pub(crate) fn flag_name(variable: &str) -> Option<String> {
    let name = variable.strip_prefix("ETCD_")?;
    let is_exact = !name.contains(|letter: char| letter.is_lowercase() || letter == '-');
    is_exact.then(|| name.to_lowercase().replace('_', "-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn args(line: &str) -> Result<(Settings, Vec<String>), UsageError> {
        Settings::from_args(line.split_whitespace().map(str::to_owned), Default::default())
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
        let start = r#"invalid value "not-yet" for flag -v2-deprecation: invalid value "not-yet""#;
        assert!(message("--v2-deprecation not-yet").starts_with(start));
        assert!(message("--proxy on").contains("no proxy for the v2 API"));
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
        settings.add_environment(env("ETCD_NAME", "a")).unwrap();
        assert!(
            settings
                .add_environment(env("ETCD_NAME", "b"))
                .unwrap_err()
                .0
                .contains("shadowed")
        );
    }

    #[test]
    fn flags_and_variables_of_etcd_3_5_are_accepted() {
        let line = "--enable-v2 --proxy off --proxy-read-timeout 0 -v=2 --experimental-max-learners 3";
        let (mut settings, stray) = args(line).unwrap();
        let variables = [
            ("ETCD_ENABLE_V2", "true"),
            ("ETCD_MAX_LEARNERS", "4"),
            ("ETCD_NMAE", "x"),
        ];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        settings.add_environment(variables).unwrap();
        assert_eq!((stray.len(), settings.ignored.len()), (0, 5));
        assert_eq!(settings.unknown_environment, ["ETCD_NMAE"]);
        assert!(settings.warnings[0].contains("ETCD_MAX_LEARNERS is ignored"));
        let values = settings.values();
        assert_eq!((values.max_learners, &*values.name), (3, "default"));
    }

    #[test]
    fn a_variable_in_small_letters_sets_nothing() {
        let mut settings = Settings::default();
        let variable = ("ETCD_Max-Txn-Ops".to_owned(), "200".to_owned());
        settings.add_environment([variable]).unwrap();
        assert!(!settings.is_set("max-txn-ops"));
        assert_eq!(settings.unknown_environment, ["ETCD_Max-Txn-Ops"]);
    }

    #[test]
    fn repeated_flags_combine_as_in_etcd() {
        let line =
            "--feature-gates A=true --feature-gates B=true --listen-peer-urls http://a:1 --listen-peer-urls=";
        let values = args(line).unwrap().0.values();
        assert_eq!(values.feature_gates, "A=true,B=true");
        assert_eq!(values.listen_peer_urls, ["http://a:1"]);
    }
}
