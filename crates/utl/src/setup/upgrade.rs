//! Derives the description of a setup from version 0.5 or 0.6, in which each member had a configuration file of its own.

use super::authority::{self, SERVER};
use super::description::{self, WrittenMember};
use super::folder::{Folder, MEMBERS, RECORDS, SECRETS, is_generated_file};
use super::names::{self, Machine};
use super::settings::{self, CONFIG, PEER_URL};
use crate::Result;
use ctl::Failure;
use serde_yaml::{Mapping, Value};
use std::collections::BTreeMap;

/// Returns the name of the record with a member's former file. It keeps the operator's comments, and shows whether the
/// machine's copy was changed by hand.
pub(super) fn former_config(member: &str) -> String {
    format!("{member}.yaml")
}

struct Former {
    machine: Machine,
    is_replica: bool,
    settings: Mapping,
}

/// Adds the description to a folder that has none.
pub(super) fn describe(folder: &Folder) -> Result {
    let names = folder.names(MEMBERS)?;
    let members: Vec<Former> = names
        .iter()
        .map(|name| read(folder, name))
        .collect::<Result<_>>()?;
    let common = common(&members);
    let entry = |member: &Former| {
        let mut base = settings::defaults(&member.machine);
        settings::merge(&mut base, &common);
        let written = WrittenMember {
            address: member.machine.hosts.join(","),
            replica: member.is_replica,
            settings: settings::layer(&base, &member.settings),
        };
        (member.machine.name.clone(), written)
    };
    let common_text = serde_yaml::to_string(&common).map_err(Failure::error)?;
    let text = description::text(&BTreeMap::from_iter(members.iter().map(entry)), &[], &common_text)?;
    folder.write("", "", &vec![(description::FILE.to_owned(), text)]);
    share_files(folder, &names)
}

fn read(folder: &Folder, name: &str) -> Result<Former> {
    let (text, path) = (
        folder.read(MEMBERS, name, CONFIG)?,
        folder.path(MEMBERS, name).join(CONFIG),
    );
    if settings::is_generated(&text) {
        return Err(Failure::error(format!(
            "{} is missing; restore it from git or from your backup",
            folder.dir().join(description::FILE).display()
        )));
    }
    let unusable = |reason: String| Failure::error(format!("{}: {reason}", path.display()));
    let mut all = settings::parse(&text).map_err(|error| unusable(error.to_string()))?;
    let url = settings::text(&all, PEER_URL).ok_or_else(|| unusable(format!("{PEER_URL} is missing")))?;
    let mut hosts = vec![names::host(settings::host(&url))?];
    let certified = authority::hosts(&folder.certificate(MEMBERS, name, SERVER)?);
    // A certificate of the operator's own CA can have wildcards.
    let further = certified.iter().filter_map(|host| names::host(host).ok());
    let further = Vec::from_iter(further.filter(|host| !authority::is_loopback(host) && *host != hosts[0]));
    hosts.extend(further);
    let machine = Machine {
        name: name.to_owned(),
        hosts,
    };

    let is_replica = matches!(
        settings::text(&all, "replica").as_deref(),
        Some("true" | "yes" | "on")
    );
    for key in settings::DERIVED {
        all.shift_remove(key);
    }
    // Version 0.5 had no revocation list.
    let defaults = settings::defaults(&machine);
    all.insert("name".into(), defaults["name"].clone());
    for key in settings::SECURITY {
        if let Some(Value::Mapping(section)) = all.get_mut(key) {
            section
                .entry("crl-file".into())
                .or_insert(defaults[key]["crl-file"].clone());
        }
    }
    folder.write("", RECORDS, &vec![(former_config(name), text)]);
    Ok(Former {
        machine,
        is_replica,
        settings: all,
    })
}

/// Returns the settings that most voters have.
fn common(members: &[Former]) -> Mapping {
    let voters = members.iter().filter(|member| !member.is_replica);
    let own = |member: &Former| settings::layer(&settings::defaults(&member.machine), &member.settings);
    let layers = Vec::from_iter(voters.map(own));
    let is_common = |(key, value): &(&Value, &Value)| {
        let is_address = key.as_str().is_some_and(|key| key.ends_with("-urls")) && !value.is_null();
        let holders = layers.iter().filter(|layer| layer.get(key) == Some(value));
        !is_address && 2 * holders.count() > layers.len()
    };
    let common = layers.iter().flatten().filter(is_common);
    common.map(|(key, value)| (key.clone(), value.clone())).collect()
}

/// Moves the files that all members have, such as the key of the backup, to where a new member gets them too.
fn share_files(folder: &Folder, members: &[String]) -> Result {
    let contents = members.iter().map(|name| folder.contents(MEMBERS, name));
    let contents: Vec<_> = contents.collect::<Result<_>>()?;
    let mut shared = contents.first().cloned().unwrap_or_default();
    // The certificates of a single member are its own, whatever their names.
    let is_identity = |file: &str| {
        let stem = file.strip_suffix(".key").or(file.strip_suffix(".pem"));
        let has = |name: String| contents[0].iter().any(|(other, _)| *other == name);
        members.len() == 1
            && stem.is_some_and(|stem| has(format!("{stem}.key")) && has(format!("{stem}.pem")))
    };
    shared.retain(|file| {
        !is_generated_file(&file.0)
            && !is_identity(&file.0)
            && contents.iter().all(|files| files.contains(file))
    });
    folder.write("", SECRETS, &shared);
    for name in members {
        folder.remove(MEMBERS, name, shared.iter().map(|(file, _)| file.clone()));
    }
    Ok(())
}
