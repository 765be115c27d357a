//! `setup renew`

use super::authority::{self, Validity};
use super::description::Description;
use super::folder::{CLIENTS, Folder, MEMBERS, RECORDS};
use super::names::ROOT;
use super::records::ISSUED;
use super::revocations::LIST;
use super::settings::SECURITY;
use super::update::Update;
use super::{cli, installer, prepare, proxy, replacement};
use crate::Result;
use ctl::Failure;
use std::path::Path;

pub(super) fn run(folder: &Folder, flags: &cli::Renew, validity: Validity) -> Result<String> {
    let wanted = &flags.args;
    if flags.revoke && wanted.is_empty() {
        return Err(Failure::arguments(
            "--revoke needs the names of the members or clients whose certificates must stop working",
        ));
    }
    if flags.ca && !wanted.is_empty() {
        return Err(Failure::arguments(
            "--ca replaces all certificates, so it cannot be used with names",
        ));
    }
    let description = prepare::run(folder, validity)?;
    if flags.ca {
        return replace_authorities(folder, validity);
    }
    let (mut update, clients) = (Update::begin(folder)?, folder.names(CLIENTS)?);
    // The certificates of a deleted folder can be revoked, and get no successor.
    let is_known = |name: &String| {
        description.member(name).is_some()
            || clients.contains(name)
            || (flags.revoke && update.records.of(name).next().is_some())
    };
    if let Some(name) = wanted.iter().find(|name| !is_known(name)) {
        let mut message = format!("{} has no member or client {name}", folder.dir().display());
        if flags.revoke {
            message += &format!(". {}", how_to_record(folder));
        }
        return Err(Failure::error(message));
    }

    let is_wanted = |name: &String| wanted.is_empty() || wanted.contains(name);
    let machines = description.members.iter().map(|member| &member.machine);
    let renewed = Vec::from_iter(machines.filter(|machine| is_wanted(&machine.name)));
    for machine in &renewed {
        let files = update
            .authorities
            .member(&machine.name, &machine.hosts, validity)?;
        update.add(MEMBERS, &machine.name, files);
    }
    let (mut copies, mut warnings) = (String::new(), String::new());
    let mut ports = proxy::Ports::load(folder)?;
    for name in clients.iter().filter(|name| is_wanted(name)) {
        let is_user = folder.certificate(CLIENTS, name, name)?.common_name().is_some();
        let files = update.authorities.client(name, is_user, validity)?;
        update.add(CLIENTS, name, files);
        if name != ROOT {
            let (files, warning) = proxy::renew(folder, name, &mut ports, flags.revoke, validity.now_secs)?;
            update.add_proxy(name, files);
            warnings += &warning;
        }
        copies += &format!("  {}\n", folder.path(CLIENTS, name).display());
    }

    let (until, apply) = (
        update.authorities.expiry(validity).date(),
        installer::command(folder.dir(), "apply"),
    );
    let mut text = String::new();
    if flags.revoke {
        text += &revoke(&description, &mut update, wanted)?;
        if !(renewed.is_empty() && copies.is_empty()) {
            text += &format!("The new certificates are valid until {until}.\n");
        }
        text += &format!("\nThe revoked certificates keep working until you run:\n  {apply}\n");
    } else {
        text += &format!(
            "The new certificates are valid until {until}. The old ones keep working until they expire.\n"
        );
        if !renewed.is_empty() {
            text += &format!("\nInstall them on the members, which need no restart:\n  {apply}\n");
        }
    }
    if !copies.is_empty() {
        text += &format!(
            "\nGive the clients their new folders, or repeat their installers, and restart them:\n{copies}"
        );
    }
    if flags.revoke {
        text += &limits(folder, &update, wanted);
    }
    Ok(text + &warnings + &update.commit(validity)?)
}

fn replace_authorities(folder: &Folder, validity: Validity) -> Result<String> {
    let records = Update::begin(folder)?.records;
    for pair in folder.pairs()?.iter().filter(|pair| pair.group == MEMBERS) {
        if !records.has(&folder.certificate(MEMBERS, &pair.name, &pair.stem)?) {
            return Err(Failure::error(format!(
                "{} is from your own CA, which the setup cannot replace. Nothing was changed",
                pair.certificate().display()
            )));
        }
    }
    replacement::begin(folder, validity.now_secs)?;
    prepare::run(folder, validity)?;
    Ok(format!(
        "Created new CAs. The next command puts them in use, and tells you when to give the clients their new folders:\n  {}\n",
        installer::command(folder.dir(), "apply")
    ))
}

/// Puts all certificates of these names on the list.
fn revoke(description: &Description, update: &mut Update<'_>, names: &[String]) -> Result<String> {
    for member in &description.members {
        let list = |key: &str| member.settings.get(key)?.get("crl-file")?.as_str();
        if !SECURITY
            .iter()
            .all(|key| list(key).is_some_and(|path| Path::new(path).ends_with(LIST)))
        {
            return Err(Failure::error(format!(
                "{} has a crl-file of your own, or none, and nothing was changed. To switch to the setup's list and keep \
                 your entries, copy yours to {RECORDS}/own.crl in the setup, and remove the setting from cluster.yaml",
                member.machine.name
            )));
        }
    }
    let mut text = String::new();
    for name in names {
        let count = update.revocations.revoke(&update.records, name);
        let plural = if count == 1 { "" } else { "s" };
        text += &format!("Revoked {count} certificate{plural} of {name}.\n");
    }
    Ok(text)
}

/// Describes what a revocation does not achieve.
fn limits(folder: &Folder, update: &Update<'_>, names: &[String]) -> String {
    let mut text = String::new();
    if update.records.may_be_incomplete(&update.authorities) {
        text += &format!(
            "\nWarning: version 0.5 kept no record of certificates. Any that it renewed or replaced, or whose folder was \
             deleted at that time, are NOT revoked. {}. Otherwise, run `setup renew --ca`.\n",
            how_to_record(folder)
        );
    }
    let mut revoked = names.iter().flat_map(|name| update.records.of(name));
    if revoked.any(|certificate| !authority::hosts(certificate).is_empty()) {
        text += "\nWarning: clients don't read the list. Whoever has a member's old key and can intercept their traffic can \
                 pose as that member until the certificate expires. To prevent that, run `setup renew --ca`.\n";
    }
    text
}

fn how_to_record(folder: &Folder) -> String {
    format!(
        "If you have a copy of a certificate that is not on record, append it to {} and run this command again",
        folder.dir().join(RECORDS).join(ISSUED).display()
    )
}
