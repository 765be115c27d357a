//! Revokes the certificates of the machines and applications that have left the description, and removes their folders.

use super::state::Former;
use crate::Result;
use crate::setup::authority::{self, Validity};
use crate::setup::description::Description;
use crate::setup::environment::ENVIRONMENT;
use crate::setup::folder::{CLIENTS, Folder, MEMBERS, is_generated_file};
use crate::setup::proxy;
use crate::setup::records::Records;
use crate::setup::revocations::{LIST, Revocations};
use crate::setup::update::Update;
use std::collections::BTreeSet;
use x509::Certificate;

/// Returns the machine that a member's certificate is for, unless that is still described.
fn machine_of(certificate: &Certificate, name: String, description: &Description) -> Option<Former> {
    let is_described = description
        .member(&name)
        .is_some_and(|member| certificate.is_valid_for(member.machine.address()));
    let hosts = authority::hosts(certificate);
    (!hosts.is_empty() && !is_described).then_some(Former { name, hosts })
}

pub(super) fn machines(
    folder: &Folder,
    description: &Description,
    records: &Records,
    now_secs: i64,
) -> Result<Vec<Former>> {
    let revocations = Revocations::load(folder)?;
    let valid = records
        .all()
        .filter(|known| known.not_after().0 > now_secs && !revocations.has(known));
    let mut all = BTreeSet::from_iter(
        valid.filter_map(|known| machine_of(known, authority::holder(known)?, description)),
    );
    for name in folder
        .names(MEMBERS)?
        .into_iter()
        .filter(|name| description.member(name).is_none())
    {
        let certificate = folder.certificate(MEMBERS, &name, authority::SERVER)?;
        all.extend(machine_of(&certificate, name, description));
    }
    Ok(all.into_iter().collect())
}

pub(super) fn forget_machine(
    folder: &Folder,
    description: &Description,
    former: &Former,
    validity: Validity,
) -> Result {
    revoke(folder, &former.name, validity, |known| {
        authority::hosts(known) == former.hosts
    })?;
    if description.member(&former.name).is_none() {
        // The operator's own files stay.
        let files = folder
            .contents(MEMBERS, &former.name)?
            .into_iter()
            .map(|(file, _)| file);
        folder.remove(
            MEMBERS,
            &former.name,
            files.filter(|file| is_generated_file(file)),
        );
    }
    Ok(())
}

pub(super) fn forget_application(folder: &Folder, name: &str, validity: Validity) -> Result {
    revoke(folder, name, validity, |known| authority::hosts(known).is_empty())?;
    let pairs =
        [name.to_owned(), proxy::stem(name)].map(|stem| [format!("{stem}.pem"), format!("{stem}.key")]);
    let others = ["ca.pem", ENVIRONMENT, LIST, proxy::SCRIPT].map(str::to_owned);
    folder.remove(CLIENTS, name, pairs.into_iter().flatten().chain(others));
    Ok(())
}

fn revoke(
    folder: &Folder,
    name: &str,
    validity: Validity,
    is_meant: impl Fn(&Certificate) -> bool,
) -> Result {
    let mut update = Update::begin(folder)?;
    for known in update.records.of(name).filter(|known| is_meant(known)) {
        update.revocations.add(known);
    }
    update.commit(validity).map(drop)
}
