//! Lists of clients in the section `limits` of a configuration file.

use crate::value;
use gateway::client_limits::{Limits, Options};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Clients with limits of their own.
#[derive(Clone, Default, PartialEq, Debug)]
pub(crate) struct ListedClients {
    /// By user name.
    pub(crate) users: BTreeMap<String, OwnLimits>,
    /// By common name.
    pub(crate) certificates: BTreeMap<String, OwnLimits>,
    /// By address.
    pub(crate) addresses: BTreeMap<IpAddr, OwnLimits>,
}

/// Limits of a listed client. The others are the same as for all clients.
#[derive(Clone, Copy, Default, PartialEq, Debug, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct OwnLimits {
    #[serde(deserialize_with = "number")]
    requests_per_second: Option<u64>,
    #[serde(deserialize_with = "number")]
    burst: Option<u64>,
    #[serde(deserialize_with = "size")]
    bytes_per_second: Option<u64>,
    #[serde(deserialize_with = "number")]
    watches: Option<u64>,
}

fn number<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    read(deserializer, whole_number, "a whole number")
}

fn size<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u64>, D::Error> {
    let parse = |text: &str| whole_number(text).or_else(|| value::size(text));
    read(deserializer, parse, "a size such as 10MiB")
}

fn whole_number(text: &str) -> Option<u64> {
    value::integer(text.trim(), false)?.try_into().ok()
}

fn read<'de, D: Deserializer<'de>>(
    deserializer: D,
    parse: fn(&str) -> Option<u64>,
    expected: &str,
) -> Result<Option<u64>, D::Error> {
    let parse = |text: String| {
        parse(&text).ok_or_else(|| D::Error::custom(format!("invalid value {text:?}: must be {expected}")))
    };
    Option::deserialize(deserializer)?.map(parse).transpose()
}

impl ListedClients {
    /// Returns the limits of all clients. `default` applies to those that are not listed.
    pub(crate) fn options(&self, default: Limits) -> Options {
        let named = |clients: &BTreeMap<String, OwnLimits>| {
            let clients = clients.iter();
            clients
                .map(|(name, own)| (name.clone(), own.or(default)))
                .collect()
        };
        Options {
            default,
            users: named(&self.users),
            certificates: named(&self.certificates),
            addresses: self
                .addresses
                .iter()
                .map(|(address, own)| (*address, own.or(default)))
                .collect(),
        }
    }
}

impl OwnLimits {
    fn or(&self, default: Limits) -> Limits {
        Limits {
            requests_per_second: self.requests_per_second.unwrap_or(default.requests_per_second),
            // The default burst belongs to the default rate.
            burst: match self.requests_per_second {
                Some(_) => self.burst.unwrap_or_default(),
                None => self.burst.unwrap_or(default.burst),
            },
            bytes_per_second: self.bytes_per_second.unwrap_or(default.bytes_per_second),
            watches: self.watches.unwrap_or(default.watches),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::config::Config;
    use crate::settings::Settings;
    use gateway::client_limits::Limits;

    #[test]
    fn listed_clients_change_only_their_own_limits() {
        let yaml = "limits:\n  requests-per-second: 100\n  burst: 500\n  watches: 10\n  users:\n    root: {requests-per-second: 0}\n    \
                    ada: {watches: 20}\n  addresses:\n    10.0.0.1: {bytes-per-second: 5KiB}\n";
        let settings = Settings::from_yaml(yaml).unwrap();
        let options = Config::from_settings(&settings).unwrap().gateway.client_limits;
        let default = Limits {
            requests_per_second: 100,
            burst: 500,
            watches: 10,
            ..Limits::default()
        };
        assert_eq!(options.default, default);
        let root = Limits {
            watches: 10,
            ..Limits::default()
        };
        assert_eq!(options.users["root"], root);
        assert_eq!(
            options.users["ada"],
            Limits {
                watches: 20,
                ..default
            }
        );
        let address = [10, 0, 0, 1].into();
        assert_eq!(
            options.addresses[&address],
            Limits {
                bytes_per_second: 5 << 10,
                ..default
            }
        );
        let error = Settings::from_yaml("limits:\n  users:\n    ada: {request-per-second: 1}\n").unwrap_err();
        assert!(error.0.contains("request-per-second"), "{error}");
    }
}
