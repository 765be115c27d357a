//! The section `audit` of a configuration file.

use crate::sections::audit_otlp::CollectorOutput;
use gateway::audit::{Level, OpenOutput, Options, Policy, RequestType, Rule};
use serde::Deserialize;
use std::io;
use std::sync::Arc;
use support::SettingsError;
use telemetry::logging::LogFile;
use telemetry::logging::rotation::Rotation;

/// Settings of the audit log.
#[derive(Clone, PartialEq, Debug)]
pub struct AuditSettings {
    /// A file name, `stdout`, or `otlp://HOST:PORT`. Empty: no audit log.
    pub output: String,
    /// Size from which on a new file is begun.
    pub max_file_megabytes: u64,
    /// Old files that are kept. 0: all.
    pub max_files: usize,
    /// `audit.rules`.
    pub rules: Vec<RuleSettings>,
}

/// One of `audit.rules`.
#[derive(Clone, PartialEq, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RuleSettings {
    level: LevelName,
    #[serde(default)]
    users: Vec<String>,
    #[serde(default)]
    prefixes: Vec<String>,
    #[serde(default)]
    requests: Vec<TypeName>,
}

#[derive(Clone, Copy, PartialEq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum LevelName {
    None,
    Metadata,
    Values,
}

#[derive(Clone, Copy, PartialEq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum TypeName {
    Read,
    Write,
    Login,
    Permissions,
    Maintenance,
}

/// Returns the rules of a configuration without any: everything but reads is recorded.
pub(crate) fn default_rules() -> Vec<RuleSettings> {
    vec![RuleSettings {
        level: LevelName::Metadata,
        users: Vec::new(),
        prefixes: Vec::new(),
        requests: vec![
            TypeName::Write,
            TypeName::Login,
            TypeName::Permissions,
            TypeName::Maintenance,
        ],
    }]
}

impl AuditSettings {
    /// Rejects invalid URLs, and rules that cannot have an effect.
    pub(crate) fn check(&self) -> Result<(), SettingsError> {
        if self.output.is_empty() && self.rules != default_rules() {
            return Err(SettingsError(
                "audit.rules has no effect without audit.output".to_owned(),
            ));
        }
        if self.output.contains("://") && !self.collector().is_some_and(telemetry::otlp::is_address) {
            return Err(SettingsError(format!(
                "audit.output is {:?}, but must be a file name, stdout or otlp://HOST:PORT",
                self.output
            )));
        }
        Ok(())
    }

    fn collector(&self) -> Option<&str> {
        self.output.strip_prefix("otlp://")
    }

    /// Returns the options of the gateway, or `None` if there is no audit log.
    pub fn options(&self, member_name: &str) -> Option<Options> {
        let open: OpenOutput = match (&*self.output, self.collector()) {
            ("", _) => return None,
            ("stdout", _) => Arc::new(|| Ok(Box::new(io::stdout()))),
            (_, Some(address)) => {
                let options = telemetry::otlp::Options {
                    address: address.to_owned(),
                    service_name: "quorate".to_owned(),
                    instance_id: member_name.to_owned(),
                };
                Arc::new(move || Ok(Box::new(CollectorOutput::new(&options)?)))
            }
            (path, None) => {
                let (path, rotation) = (
                    path.to_owned(),
                    Rotation::by_size(self.max_file_megabytes, self.max_files),
                );
                Arc::new(move || Ok(Box::new(LogFile::open(&path, Some(rotation.clone()))?)))
            }
        };
        let policy = Policy(self.rules.iter().map(RuleSettings::rule).collect());
        Some(Options { policy, open })
    }
}

impl RuleSettings {
    fn rule(&self) -> Rule {
        let prefixes = self.prefixes.iter().map(|prefix| prefix.clone().into_bytes());
        let requests = self.requests.iter().map(|name| match name {
            TypeName::Read => RequestType::Read,
            TypeName::Write => RequestType::Write,
            TypeName::Login => RequestType::Login,
            TypeName::Permissions => RequestType::Permissions,
            TypeName::Maintenance => RequestType::Maintenance,
        });
        Rule {
            level: match self.level {
                LevelName::None => Level::None,
                LevelName::Metadata => Level::Metadata,
                LevelName::Values => Level::Values,
            },
            users: self.users.clone(),
            prefixes: prefixes.collect(),
            requests: requests.collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::settings::Settings;
    use gateway::audit::{Level, RequestType};

    fn error(yaml: &str) -> String {
        let settings = Settings::from_yaml(yaml);
        let config = settings.and_then(|settings| Config::from_settings(&settings));
        config.unwrap_err().0
    }

    #[test]
    fn rules_are_read_in_order() {
        let yaml = "audit:\n  output: /audit.log\n  rules:\n  - {level: none, users: [monitor, '']}\n  \
                    - {level: values, prefixes: [/config/], requests: [write]}\n";
        let config = |yaml| Config::from_settings(&Settings::from_yaml(yaml).unwrap()).unwrap();
        let options = config(yaml).audit.options("m1").unwrap();
        let [first, second] = &options.policy.0[..] else {
            panic!("two rules");
        };
        assert_eq!(
            (first.level, &first.users[..]),
            (Level::None, &["monitor".to_owned(), String::new()][..])
        );
        assert_eq!(
            (second.level, &second.requests[..]),
            (Level::Values, &[RequestType::Write][..])
        );
        assert_eq!(second.prefixes, [b"/config/"]);
        assert!(config("").audit.options("m1").is_none());
    }

    /// Fault: a misspelled rule is ignored, and accesses are missing in the log.
    #[test]
    fn errors_name_the_place() {
        let message = error("audit:\n  output: stdout\n  rules:\n  - level: metadata\n    user: [a]\n");
        assert!(
            message.starts_with("line ") && message.contains("user"),
            "{message}"
        );
        let message = error("audit:\n  output: stdout\n  rules:\n  - level: all\n");
        assert!(message.contains("metadata"), "{message}");
        assert!(error("audit:\n  rules: []\n").contains("audit.output"));
        for url in ["otlp://collector", "https://collector:4317"] {
            assert!(error(&format!("audit:\n  output: {url}\n")).contains("otlp://HOST:PORT"));
        }
    }
}
