//! `setup renew`

use super::authority::{self, Validity};
use super::folder::{CLIENTS, Folder, MEMBERS, RECORDS};
use super::records::ISSUED;
use super::texts::{self, CONFIG};
use super::update::Update;
use super::{ROOT, cli, installer, proxy};
use crate::Result;
use ctl::Failure;

pub(super) fn run(folder: &Folder, flags: &cli::Renew, validity: Validity) -> Result<String> {
    let wanted = &flags.args;
    if flags.revoke && wanted.is_empty() {
        return Err(Failure::arguments(
            "--revoke needs the names of the members or clients whose certificates must stop working",
        ));
    }
    let (mut update, peers) = (Update::begin(folder)?, folder.peers()?);
    let clients = folder.names(CLIENTS)?;
    // The certificates of a deleted folder can be revoked, and get no successor.
    let is_known = |name: &String| {
        peers.contains_key(name)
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
    let (renewed, others): (Vec<_>, Vec<_>) = peers.iter().partition(|(name, _)| is_wanted(name));
    for (name, _) in &renewed {
        let hosts = authority::hosts(&folder.certificate(MEMBERS, name, authority::SERVER)?);
        let files = update.authorities.member(name, &hosts, validity)?;
        update.add(MEMBERS, name, files);
    }
    let (mut copies, mut ports) = (String::new(), proxy::Ports::load(folder)?);
    for name in clients.iter().filter(|name| is_wanted(name)) {
        let is_user = folder.certificate(CLIENTS, name, name)?.common_name().is_some();
        let files = update.authorities.client(name, is_user, validity)?;
        update.add(CLIENTS, name, files);
        if name != ROOT {
            let files = proxy::renew(folder, name, &mut ports, flags.revoke, validity.now_secs)?;
            update.add_proxy(name, files);
        }
        copies += &format!("  {}\n", folder.path(CLIENTS, name).display());
    }

    let installs = |members: &[(&String, &String)]| {
        let line =
            |(name, url): &(&String, &String)| installer::command(folder.dir(), name, texts::host(url));
        String::from_iter(members.iter().map(line))
    };
    let until = update.authorities.expiry(validity).date();
    let mut text = String::new();
    if flags.revoke {
        text += &revoke(folder, &mut update, wanted)?;
        if !(renewed.is_empty() && copies.is_empty()) {
            text += &format!("The new certificates are valid until {until}.\n");
        }
        // A member needs its new certificate by the time that the others reject the old one.
        text += &format!(
            "\nThe revoked certificates keep working until you run the installer for every member. It reports if one \
             needs a restart:\n{}{}",
            installs(&renewed),
            installs(&others)
        );
    } else {
        text += &format!(
            "The new certificates are valid until {until}. The old ones keep working until they expire.\n"
        );
        if !renewed.is_empty() {
            let installs = installs(&renewed);
            text += &format!("\nInstall them on the members, which need no restart:\n{installs}");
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
    Ok(text + &update.commit(validity)?)
}

/// Puts all certificates of these names on the list, and makes the members' configuration files use it.
fn revoke(folder: &Folder, update: &mut Update<'_>, names: &[String]) -> Result<String> {
    for (name, config) in folder.configs()? {
        let config = texts::with_revocations(&config).map_err(|reason| {
            Failure::error(format!(
                "{} {reason}. Nothing was changed",
                folder.path(MEMBERS, &name).join(CONFIG).display()
            ))
        })?;
        update.add(MEMBERS, &name, vec![(CONFIG.to_owned(), config)]);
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
             deleted at that time, are NOT revoked. {}. Otherwise, follow \"Replace the CAs\" in certificate-authorities.md.\n",
            how_to_record(folder)
        );
    }
    let mut revoked = names.iter().flat_map(|name| update.records.of(name));
    if revoked.any(|certificate| !authority::hosts(certificate).is_empty()) {
        text += "\nWarning: clients don't read the list. Whoever has a member's old key and can intercept their traffic can \
                 pose as that member until the certificate expires. To prevent that, follow \"Replace the CAs\" in certificate-authorities.md.\n";
    }
    text
}

fn how_to_record(folder: &Folder) -> String {
    format!(
        "If you have a copy of a certificate that is not on record, append it to {} and run this command again",
        folder.dir().join(RECORDS).join(ISSUED).display()
    )
}
