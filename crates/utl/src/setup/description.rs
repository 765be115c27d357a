//! `cluster.yaml`, in which the operator describes the members, the applications and the settings. No I/O.

use super::names::{self, Machine, ROOT};
use super::settings::{self, TOKEN};
use crate::Result;
use ctl::Failure;
use rpc_client::pb::authpb::Permission;
use serde::de::value::MapAccessDeserializer;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde::{Deserialize, Serialize};
use serde_yaml::{Mapping, Value};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const FILE: &str = "cluster.yaml";

pub(super) struct Description {
    pub(crate) ssh_user: Option<String>,
    /// Never empty.
    pub(crate) members: Vec<Member>,
    pub(crate) applications: BTreeMap<String, Vec<Permission>>,
}

#[derive(Clone)]
pub(super) struct Member {
    pub(crate) machine: Machine,
    pub(crate) is_replica: bool,
    /// The cluster has given it another role than the described one.
    pub(crate) is_switched: bool,
    /// All of its settings, except those that depend on the other members.
    pub(crate) settings: Mapping,
    pub(crate) peer_url: String,
    pub(crate) client_url: String,
    pub(crate) token: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Written {
    ssh_user: Option<String>,
    members: BTreeMap<String, Entry>,
    applications: Option<BTreeMap<String, Option<Prefixes>>>,
    settings: Mapping,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WrittenMember {
    pub(crate) address: String,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) replica: bool,
    #[serde(default, skip_serializing_if = "Mapping::is_empty")]
    pub(crate) settings: Mapping,
}

/// A member, or only its address.
struct Entry(WrittenMember);

impl<'de> Deserialize<'de> for Entry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Entry, D::Error> {
        // Unlike an untagged enum, it keeps the errors of the fields.
        struct Either;
        impl<'de> Visitor<'de> for Either {
            type Value = WrittenMember;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an address, or a mapping with `address`")
            }

            fn visit_str<E>(self, address: &str) -> Result<WrittenMember, E> {
                Ok(WrittenMember {
                    address: address.to_owned(),
                    ..WrittenMember::default()
                })
            }

            fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<WrittenMember, A::Error> {
                WrittenMember::deserialize(MapAccessDeserializer::new(map))
            }
        }
        deserializer.deserialize_any(Either).map(Entry)
    }
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Prefixes {
    read: Vec<String>,
    write: Vec<String>,
}

impl Description {
    pub(super) fn parse(text: &str) -> Result<Description> {
        read(text)
            .map_err(|failure| Failure::error(format!("{FILE}: {}", failure.message.unwrap_or_default())))
    }

    pub(super) fn member(&self, name: &str) -> Option<&Member> {
        self.members.iter().find(|member| member.machine.name == name)
    }

    pub(super) fn endpoints(&self) -> String {
        Vec::from_iter(self.members.iter().map(|member| &*member.client_url)).join(",")
    }

    /// Returns the configuration file of a member. It lists only voters, because a restore makes voters of all that it lists.
    pub(super) fn config(&self, member: &Member) -> Result<String> {
        let is_listed = |other: &&Member| !other.is_replica || other.machine == member.machine;
        let peers = self.members.iter().filter(is_listed);
        let peers = peers.map(|other| format!("{}={}", other.machine.name, other.peer_url));
        settings::config(
            &member.settings,
            &Vec::from_iter(peers).join(","),
            member.is_replica,
        )
    }
}

fn read(text: &str) -> Result<Description> {
    if let Some(slip) = document::find_slip(text) {
        return Err(Failure::error(slip));
    }
    // Only this type rejects a key that is repeated.
    serde_yaml::from_str::<Value>(text).map_err(Failure::error)?;
    let written: Written = serde_yaml::from_str(text).map_err(Failure::error)?;
    if let Some(user) = &written.ssh_user {
        names::check([&**user])?;
    }
    if written.members.values().all(|entry| entry.0.replica) {
        return Err(Failure::error("members needs at least one voter"));
    }
    let addresses = written
        .members
        .iter()
        .map(|(name, entry)| (&**name, &*entry.0.address));
    let machines = names::described(addresses)?;
    let members = machines.into_iter().zip(written.members.values());
    let members: Vec<Member> = members
        .map(|(machine, entry)| member(machine, &written.settings, &entry.0))
        .collect::<Result<_>>()?;
    let mut urls = BTreeSet::new();
    if let Some(member) = members.iter().find(|member| !urls.insert(&member.peer_url)) {
        return Err(Failure::error(format!(
            "two members have the peer URL {}",
            member.peer_url
        )));
    }

    let written_applications = written.applications.unwrap_or_default();
    names::clients(written_applications.keys().map(String::as_str))?;
    let mut applications = BTreeMap::new();
    for (name, prefixes) in written_applications {
        if name.eq_ignore_ascii_case(ROOT) {
            return Err(Failure::error(
                "root is the administrator, and cannot be an application",
            ));
        }
        let prefixes = prefixes.unwrap_or_default();
        let permissions = ctl::prefix_permissions(&prefixes.write, &prefixes.read)
            .map_err(|reason| Failure::error(format!("application {name}: {reason}")))?;
        applications.insert(name, permissions);
    }
    Ok(Description {
        ssh_user: written.ssh_user,
        members,
        applications,
    })
}

fn member(machine: Machine, common: &Mapping, written: &WrittenMember) -> Result<Member> {
    let mut all = settings::defaults(&machine);
    for layer in [common, &written.settings] {
        if let Some(key) = settings::DERIVED.iter().find(|key| layer.contains_key(key)) {
            return Err(Failure::error(format!(
                "{key} cannot be among the settings, because it follows from the list of members"
            )));
        }
        settings::merge(&mut all, layer);
    }
    let require = |key: &str| {
        let missing = || Failure::error(format!("the settings of {} need {key}, as text", machine.name));
        settings::text(&all, key).ok_or_else(missing)
    };
    let (peer_url, client_urls) = (require(settings::PEER_URL)?, require(settings::CLIENT_URLS)?);
    if peer_url.contains(',') {
        return Err(Failure::error(format!(
            "{} must have a single peer URL",
            machine.name
        )));
    }
    Ok(Member {
        client_url: client_urls
            .split(',')
            .next()
            .unwrap_or_default()
            .trim()
            .to_owned(),
        token: require(TOKEN)?,
        peer_url,
        is_replica: written.replica,
        is_switched: false,
        settings: all,
        machine,
    })
}

/// Returns the text of a description. Each application may write under its own name.
pub(super) fn text(
    members: &BTreeMap<String, WrittenMember>,
    applications: &[&str],
    settings: &str,
) -> Result<String> {
    let mut entries = Mapping::new();
    for (name, member) in members {
        let value = if member.replica || !member.settings.is_empty() {
            serde_yaml::to_value(member).map_err(Failure::error)?
        } else {
            member.address.as_str().into()
        };
        entries.insert(name.as_str().into(), value);
    }
    let mut granted = String::new();
    for name in applications {
        let key = serde_yaml::to_string(name).map_err(Failure::error)?;
        granted += &format!("{}: {{write: [{name}/]}}\n", key.trim_end());
    }
    let members = serde_yaml::to_string(&entries).map_err(Failure::error)?;
    let indent = |text: &str| String::from_iter(text.lines().map(|line| format!("  {line}\n")));
    let line = |line: &str| match line {
        "MEMBERS" => indent(&members) + "\n",
        "APPLICATIONS" => indent(&granted) + "\n",
        "SETTINGS" => indent(settings),
        line => format!("{line}\n"),
    };
    Ok(include_str!("cluster.yaml").lines().map(line).collect())
}
