//! Quotas for prefixes and users, as written in the settings: `/apps/=2GiB` or `/apps/=1000keys`.

use crate::settings::SettingsError;
use crate::value;
use node::{Quota, QuotaScope};
use std::collections::BTreeMap;

enum Limit {
    Keys(u64),
    Bytes(u64),
}

/// Parses the flags `quota-prefixes` and `quota-users`. Several limits of one prefix or user are combined.
pub(crate) fn parse(prefixes: &str, users: &str) -> Result<Vec<Quota>, SettingsError> {
    let mut quotas = BTreeMap::new();
    let prefixes = value::list(prefixes)
        .into_iter()
        .map(|text| ("quota-prefixes", text));
    let users = value::list(users).into_iter().map(|text| ("quota-users", text));
    for (flag, text) in prefixes.chain(users) {
        let invalid = || {
            let example = if flag == "quota-users" { "alice" } else { "/apps/" };
            SettingsError(format!(
                "--{flag}: {text:?} is not a quota; write {example}=2GiB or {example}=1000keys"
            ))
        };
        let (name, limit) = text.rsplit_once('=').ok_or_else(invalid)?;
        let name = name.trim_end();
        let limit = parse_limit(limit.trim()).ok_or_else(invalid)?;
        let scope = match flag {
            "quota-users" if name.is_empty() => return Err(invalid()),
            "quota-users" => QuotaScope::User(name.to_owned()),
            _ => QuotaScope::Prefix(name.to_owned().into()),
        };
        let quota = quotas.entry(scope.clone()).or_insert(Quota {
            scope,
            keys_max: None,
            bytes_max: None,
        });
        let (current, max) = match limit {
            Limit::Keys(max) => (&mut quota.keys_max, max),
            Limit::Bytes(max) => (&mut quota.bytes_max, max),
        };
        if current.replace(max).is_some() {
            return Err(SettingsError(format!(
                "--{flag}: there are two limits for {name:?}"
            )));
        }
    }
    Ok(quotas.into_values().collect())
}

fn parse_limit(text: &str) -> Option<Limit> {
    let lower = text.to_ascii_lowercase();
    match lower.strip_suffix("keys").or_else(|| lower.strip_suffix("key")) {
        Some(keys) => value::integer(keys.trim_end(), false)?
            .try_into()
            .ok()
            .map(Limit::Keys),
        None => value::size(text).map(Limit::Bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quota(scope: QuotaScope, keys_max: Option<u64>, bytes_max: Option<u64>) -> Quota {
        Quota {
            scope,
            keys_max,
            bytes_max,
        }
    }

    #[test]
    fn limits_of_one_prefix_are_combined() {
        let found = parse("/a=b/=2GiB,/a=b/=1000 keys,/c=5", "alice=3MiB").unwrap();
        let expected = [
            quota(QuotaScope::Prefix("/a=b/".into()), Some(1000), Some(2 << 30)),
            quota(QuotaScope::Prefix("/c".into()), None, Some(5)),
            quota(QuotaScope::User("alice".into()), None, Some(3 << 20)),
        ];
        assert_eq!(found, expected);
        assert_eq!(parse("", "").unwrap(), []);
    }

    #[test]
    fn spaces_and_spellings_of_units_do_not_matter() {
        let typed = parse(" /a/ = 1_000 Keys , /a/ = 1.5 GB,/b/=8Gi", "alice = 1key");
        let plain = parse("/a/=1000keys,/a/=1500000000,/b/=8GiB", "alice=1keys");
        assert_eq!(typed.unwrap(), plain.unwrap());
    }

    #[test]
    fn errors_say_how_to_write_a_quota() {
        for wrong in ["/a/", "/a/=", "/a/=x", "/a/=-1", "/a/=5XB", "/a/=99999999TiB"] {
            let SettingsError(error) = parse(wrong, "").unwrap_err();
            assert!(error.contains("write /apps/=2GiB or /apps/=1000keys"), "{error}");
        }
        let SettingsError(error) = parse("", "=5").unwrap_err();
        assert!(error.contains("alice=2GiB"), "{error}");
        let SettingsError(error) = parse("/a/=5,/a/=6", "").unwrap_err();
        assert!(error.contains("two limits"), "{error}");
    }
}
