//! Brings the folders of the members and the applications in line with the description. It only adds and updates: a folder
//! is removed by `apply`, after its member or user is gone.

use super::authority::{self, Authority, Files, PEER, SERVER, Validity};
use super::description::{self, Description, Member};
use super::environment::{self, ENVIRONMENT};
use super::folder::{AUTHORITIES, CLIENTS, Folder, MEMBERS, RECORDS};
use super::founding::{PERMIT, Permit};
use super::names::ROOT;
use super::replacement::{self, Stage};
use super::revocations::LIST;
use super::settings::{self, CONFIG};
use super::update::Update;
use super::{proxy, upgrade};
use crate::Result;
use ctl::Failure;
use std::collections::BTreeSet;
use x509::Certificate;

/// The members whose role in the cluster is not the described one, as after a switch of sites. Each line has a name and
/// `voter` or `replica`.
pub(super) const SWITCHED: &str = "switched";
const DAY_SECS: i64 = 86_400;

/// Returns the description, in which each member has the role that it was last seen with.
pub(super) fn run(folder: &Folder, validity: Validity) -> Result<Description> {
    if !folder.has("", "", description::FILE) {
        upgrade::describe(folder)?;
    }
    with_text(folder, &folder.read("", "", description::FILE)?, validity)
}

/// Like [`run`], with the text of the description.
pub(super) fn with_text(folder: &Folder, text: &str, validity: Validity) -> Result<Description> {
    let mut description = Description::parse(text)?;
    for (name, role) in switched(folder)? {
        for member in description
            .members
            .iter_mut()
            .filter(|member| member.machine.name == name)
        {
            member.is_switched = member.is_replica != (role == "replica");
            member.is_replica = role == "replica";
        }
    }
    let lacks = |group: &str, name: &str, stem: &str| !folder.has(group, name, &format!("{stem}.pem"));
    let is_complete = !(description.members.iter())
        .any(|member| lacks(MEMBERS, &member.machine.name, SERVER))
        && !description
            .applications
            .keys()
            .any(|name| lacks(CLIENTS, name, name));
    // The operator may keep the CAs somewhere safer.
    if !(is_complete && lacks("", AUTHORITIES, authority::CA)) {
        issue(folder, &description, validity)?;
    }
    for member in &description.members {
        write_config(folder, &description, member, validity.now_secs)?;
    }
    for name in folder.names(CLIENTS)? {
        if folder.has(CLIENTS, &name, ENVIRONMENT) {
            let text = folder.read(CLIENTS, &name, ENVIRONMENT)?;
            let text = environment::with_endpoints(&text, &description.endpoints());
            folder.write(CLIENTS, &name, &vec![(ENVIRONMENT.to_owned(), text)]);
        }
    }
    if !folder.has("", "", ".gitignore") {
        folder.write(
            "",
            "",
            &vec![(".gitignore".to_owned(), include_str!("gitignore").to_owned())],
        );
    }
    Ok(description)
}

/// Returns the names and roles in [`SWITCHED`].
fn switched(folder: &Folder) -> Result<Vec<(String, String)>> {
    let bytes = folder.read_optional(&folder.dir().join(RECORDS).join(SWITCHED))?;
    let text = String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned();
    let entries = text.lines().filter_map(|line| line.split_once(' '));
    Ok(entries
        .map(|(name, role)| (name.to_owned(), role.to_owned()))
        .collect())
}

fn write_config(folder: &Folder, description: &Description, member: &Member, now_secs: i64) -> Result {
    let name = &member.machine.name;
    let mut is_founder = Permit::unused(&permit(folder)?, now_secs).is_some();
    if folder.has(MEMBERS, name, CONFIG) {
        let (old, former) = (folder.read(MEMBERS, name, CONFIG)?, upgrade::former_config(name));
        if !settings::is_generated(&old) && folder.read("", RECORDS, &former).ok().as_ref() != Some(&old) {
            return Err(Failure::error(format!(
                "{} is generated, but has been edited, and nothing was changed. Make your change in {}, and delete that file",
                folder.path(MEMBERS, name).join(CONFIG).display(),
                folder.dir().join(description::FILE).display()
            )));
        }
        is_founder = settings::is_founder(&old);
    }
    let mut config = description.config(member)?;
    if is_founder && !member.is_replica {
        config = settings::as_founder(&config);
    }
    folder.write(MEMBERS, name, &vec![(CONFIG.to_owned(), config)]);
    Ok(())
}

/// Returns the text of the permission to create the cluster, which is empty if there is none.
pub(super) fn permit(folder: &Folder) -> Result<String> {
    let bytes = folder.read_optional(&folder.dir().join(RECORDS).join(PERMIT))?;
    Ok(String::from_utf8_lossy(&bytes.unwrap_or_default()).into_owned())
}

/// Issues the certificates that are missing, are for other addresses, or are from a CA that is being replaced.
fn issue(folder: &Folder, description: &Description, validity: Validity) -> Result {
    let (mut update, stage) = (Update::begin(folder)?, replacement::stage(folder)?);
    let need = Need {
        folder,
        is_replacing: stage.is_some(),
        validity,
    };
    for member in &description.members {
        let (name, hosts) = (&member.machine.name, &member.machine.hosts);
        let (cas, mut files) = (&update.authorities, Files::new());
        if let Some(validity) = need.of(&update, &cas.servers, (MEMBERS, name, SERVER), hosts)? {
            files.extend(cas.server(name, hosts, validity)?);
        }
        if let Some(validity) = need.of(&update, &cas.peers, (MEMBERS, name, PEER), hosts)? {
            files.extend(cas.peer(name, hosts, validity)?);
        }
        if stage.is_some() || !files.is_empty() {
            files.extend([cas.clients.trust_file(), cas.peers.trust_file()]);
            update.add(MEMBERS, name, files);
        }
    }

    let (existing, mut ports) = (folder.names(CLIENTS)?, proxy::Ports::load(folder)?);
    let described = description.applications.keys().map(String::as_str).chain([ROOT]);
    for name in BTreeSet::from_iter(existing.iter().map(String::as_str).chain(described)) {
        if !existing.iter().any(|other| other == name) {
            update.add_client(name, true, &description.endpoints(), &mut ports, validity)?;
        } else if let Some(validity) =
            need.of(&update, &update.authorities.clients, (CLIENTS, name, name), &[])?
        {
            let is_user = folder.certificate(CLIENTS, name, name)?.common_name().is_some();
            let files = update.authorities.client(name, is_user, validity)?;
            update.add(CLIENTS, name, files);
        } else if stage.is_some() {
            let trusted = update.authorities.clients.trust_file();
            update.add(CLIENTS, name, vec![trusted]);
        }
    }
    if !update.is_empty() || !folder.has("", RECORDS, LIST) {
        update.commit(validity)?;
    }
    if stage == Some(Stage::Finish) {
        replacement::end(folder)?;
    }
    Ok(())
}

struct Need<'a> {
    folder: &'a Folder,
    is_replacing: bool,
    validity: Validity,
}

impl Need<'_> {
    /// Returns the lifetime of a new certificate, if one is needed. That of another CA is the operator's business.
    fn of(
        &self,
        update: &Update<'_>,
        ca: &Authority,
        (group, name, stem): (&str, &str, &str),
        hosts: &[String],
    ) -> Result<Option<Validity>> {
        if !self.folder.has(group, name, &format!("{stem}.pem")) {
            return Ok(Some(self.validity));
        }
        // A damaged one is reported when it is installed.
        let Some(old) = self
            .folder
            .certificate(group, name, stem)
            .ok()
            .filter(|old| update.records.has(old))
        else {
            return Ok(None);
        };
        let key = self
            .folder
            .read_optional(&self.folder.path(group, name).join(format!("{stem}.key")))?;
        let key = key.and_then(|key| authority::public_key(&key));
        // A command was killed between the two files of a pair.
        let is_torn = key.is_some_and(|key| key != *old.public_key() && update.records.has_key(&key));
        let is_needed = is_torn || !has_hosts(&old, hosts) || (self.is_replacing && !ca.has_signed(&old));
        Ok(is_needed.then(|| self.lifetime_of(&old)))
    }

    /// A successor lasts at least as long as the operator has chosen for its predecessor.
    fn lifetime_of(&self, old: &Certificate) -> Validity {
        let days = (old.not_after().0 - old.not_before().0) / DAY_SECS - 1;
        Validity {
            days: u16::try_from(days).unwrap_or(u16::MAX).max(self.validity.days),
            ..self.validity
        }
    }
}

fn has_hosts(certificate: &Certificate, hosts: &[String]) -> bool {
    let named = |hosts: &[String]| {
        BTreeSet::from_iter(hosts.iter().filter(|host| !authority::is_loopback(host)).cloned())
    };
    named(&authority::hosts(certificate)) == named(hosts)
}
