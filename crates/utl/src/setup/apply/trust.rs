//! Checks that the members and the administrator would accept each other's certificates. Open connections outlast a wrong
//! certificate, so its effect would show only at the next restart.

use crate::Result;
use crate::setup::authority::{CA, PEER, PEER_CA, SERVER};
use crate::setup::description::{Description, Member};
use crate::setup::folder::{CLIENTS, Folder, MEMBERS};
use crate::setup::names::ROOT;
use crate::setup::settings::host;
use ctl::Failure;
use x509::{Certificate, Date, Purpose, TrustedRoots};

/// A group, a name in it, and a file without its extension.
type Place<'a> = (&'a str, &'a str, &'a str);

pub(super) fn check(folder: &Folder, description: &Description, member: &Member, now_secs: i64) -> Result {
    let path = |(group, name, stem): Place<'_>| folder.path(group, name).join(format!("{stem}.pem"));
    let read = |place: Place<'_>| -> Result<Vec<Certificate>> {
        Ok(folder
            .certificates(&path(place))?
            .into_iter()
            .map(|one| one.certificate)
            .collect())
    };
    let verify = |ca: Place<'_>, holder: Place<'_>, url: Option<&str>| -> Result {
        let chain = read(holder)?;
        let purpose = if url.is_some() {
            Purpose::Server
        } else {
            Purpose::Client
        };
        let fault = match (chain.split_first(), url.map(host)) {
            (None, _) => "it has no certificate".to_owned(),
            (Some((leaf, _)), Some(host)) if !leaf.is_valid_for(host) => {
                format!("it is not valid for {host}")
            }
            (Some((leaf, rest)), _) => {
                match TrustedRoots::new(read(ca)?).verify_tolerantly(leaf, rest, purpose, Date(now_secs)) {
                    Ok(_) => return Ok(()),
                    Err(error) => error.to_string(),
                }
            }
        };
        Err(Failure::error(format!(
            "{}, with {}, would not trust {}: {fault}",
            ca.1,
            path(ca).display(),
            path(holder).display()
        )))
    };
    let name = &*member.machine.name;
    verify(
        (CLIENTS, ROOT, CA),
        (MEMBERS, name, SERVER),
        Some(&member.client_url),
    )?;
    verify((MEMBERS, name, CA), (CLIENTS, ROOT, ROOT), None)?;
    for other in &description.members {
        for (verifier, holder) in [(member, other), (other, member)] {
            let (ca, pair) = (
                (MEMBERS, &*verifier.machine.name, PEER_CA),
                (MEMBERS, &*holder.machine.name, PEER),
            );
            verify(ca, pair, Some(&holder.peer_url))?;
            verify(ca, pair, None)?;
        }
    }
    Ok(())
}
