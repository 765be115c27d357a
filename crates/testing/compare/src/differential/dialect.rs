//! Differences between etcd 3.7 and the version of the other server.

use crate::differential::step::{NOW, Step};
use crate::differential::ties;
use anyhow::{Context, bail};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, Value};
use std::path::Path;
use std::process::Command;

/// A version of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum ApiVersion {
    /// etcd 3.7 with the whole API.
    #[value(name = "3.7")]
    V37,
    /// etcd 3.4 to 3.6, as in distributions. Requests that 3.4 lacks or handles differently are omitted.
    #[value(name = "3.4")]
    V34,
}

impl ApiVersion {
    /// Returns the API version that a server prints with `--version`.
    pub fn of(binary: &Path) -> anyhow::Result<ApiVersion> {
        let output = Command::new(binary)
            .arg("--version")
            .output()
            .with_context(|| format!("running {} --version", binary.display()))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: "));
        let version = version.with_context(|| {
            format!(
                "{} is not etcd: --version prints no etcd version",
                binary.display()
            )
        })?;
        ApiVersion::of_release(version)
    }

    /// Returns the API version of a release such as `3.5.16`.
    fn of_release(version: &str) -> anyhow::Result<ApiVersion> {
        match version.split('.').collect::<Vec<_>>()[..] {
            ["3", "7" | "8", ..] => Ok(ApiVersion::V37),
            ["3", "4" | "5" | "6", ..] => Ok(ApiVersion::V34),
            _ => bail!("etcd {version} is not supported; use 3.4 to 3.8"),
        }
    }

    /// Returns whether both servers support the request in the same way.
    pub(crate) fn supports(self, step: &Step) -> bool {
        if self == ApiVersion::V37 {
            return true;
        }
        let has = |field: &str| {
            any_field(&step.request, &|found, value| {
                found.name() == field && is_set(value)
            })
        };
        let is_negative = |field: &str| {
            any_field(&step.request, &|found, value| {
                found.name() == field && value.as_i64().is_some_and(|revision| revision < 0)
            })
        };
        if step.method.parent_service().name() == "Auth" {
            return false;
        }
        match step.method.name() {
            // Added in 3.7 and 3.5.
            "RangeStream" | "Downgrade" => return false,
            // Contains the version and many fields that 3.4 lacks.
            "Status" => return false,
            // 3.4 does not respond.
            "Watch" if is_negative("start_revision") => return false,
            // 3.4 accepts it, and reports a different compacted revision afterwards.
            "Compact" if number(&step.request, "revision") < 1 => return false,
            // 3.4 rejects more revisions.
            "HashKV" if ![0, NOW].contains(&number(&step.request, "revision")) => return false,
            // 3.4 validates a request with several errors in another order.
            "Txn" if has("revision") && (has("lease") || has("ignore_value") || has("ignore_lease")) => {
                return false;
            }
            // 3.5 reports the missing key before the missing lease.
            "Txn" if has("lease") && has("ignore_value") => return false,
            _ => {}
        }
        // 3.4 does not validate enum values.
        !any_field(&step.request, &undefined)
    }

    /// Removes fields that this version does not send.
    pub(crate) fn remove_unsupported_fields(self, step: &Step, response: &mut DynamicMessage) {
        if self == ApiVersion::V37 {
            return ties::for_each_range(step, response, remove_leases);
        }
        match step.method.name() {
            "HashKV" => response.clear_field_by_name("hash_revision"),
            "Alarm" => response.clear_field_by_name("header"),
            _ => {}
        }
    }

    /// Returns whether histories contain users. 3.4 checks tokens and permissions elsewhere, in another order and with
    /// other messages.
    pub(crate) fn has_users(self) -> bool {
        self == ApiVersion::V37
    }

    /// Returns whether the server responds to progress requests while watchers are unsynced.
    pub(crate) fn reports_progress_too_early(self) -> bool {
        self == ApiVersion::V34
    }
}

/// etcd 3.7 omits the lease with `keys_only`, unless it sorts by value. Quorate returns it, like earlier versions.
fn remove_leases(request: &DynamicMessage, response: &mut DynamicMessage) {
    const BY_VALUE: Value = Value::EnumNumber(4);
    let is = |field, value: Value| {
        request
            .get_field_by_name(field)
            .is_some_and(|found| *found == value)
    };
    if is("keys_only", Value::Bool(true))
        && !is("sort_target", BY_VALUE)
        && response.has_field_by_name("kvs")
        && let Some(Value::List(kvs)) = response.get_field_by_name_mut("kvs")
    {
        for kv in kvs.iter_mut().filter_map(Value::as_message_mut) {
            kv.clear_field_by_name("lease");
        }
    }
}

/// Returns whether `predicate` is true for any field of the message or of its nested messages.
fn any_field(message: &DynamicMessage, predicate: &impl Fn(&FieldDescriptor, &Value) -> bool) -> bool {
    message.fields().any(|(field, value)| match value {
        Value::Message(message) => any_field(message, predicate),
        Value::List(values) => values.iter().any(|value| match value {
            Value::Message(message) => any_field(message, predicate),
            value => predicate(&field, value),
        }),
        value => predicate(&field, value),
    })
}

fn number(message: &DynamicMessage, field: &str) -> i64 {
    let value = message.get_field_by_name(field);
    value.and_then(|value| value.as_i64()).unwrap_or(0)
}

fn is_set(value: &Value) -> bool {
    !matches!(value, Value::Bool(false) | Value::I64(0))
}

fn undefined(field: &FieldDescriptor, value: &Value) -> bool {
    match (field.kind(), value) {
        (Kind::Enum(of), Value::EnumNumber(number)) => of.get_value(*number).is_none(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::ApiVersion;

    /// Fault: the tests fail on a distribution whose etcd is newer than that of Debian 12.
    #[test]
    fn releases_of_distributions_are_supported() {
        for release in ["3.4.23", "3.5.16", "3.6.14"] {
            assert_eq!(ApiVersion::of_release(release).unwrap(), ApiVersion::V34);
        }
        assert_eq!(ApiVersion::of_release("3.7.0-rc.0").unwrap(), ApiVersion::V37);
        assert!(ApiVersion::of_release("3.3.25").is_err());
    }
}
