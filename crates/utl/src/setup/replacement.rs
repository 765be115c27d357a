//! The replacement of both CAs, in stages whose files accept those of the stage before. `setup renew --ca` begins it, and
//! `setup apply` goes to the next stage when all machines have the files of the current one.
//!
//! `ca/next` has the new CAs and the name of the stage. All other files follow from those, so an interruption does no harm.

use super::authority::{self, Authorities, Authority, CA, PEER_CA};
use super::folder::{AUTHORITIES, Folder};
use crate::Result;
use ctl::Failure;

const NEXT: &str = "next";
const STAGE: &str = "stage";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Stage {
    /// Everybody trusts the new CAs too.
    Trust,
    /// Peers and clients have certificates from the new CAs. The operator hands the applications their files.
    Clients,
    /// Members serve their clients with certificates from the new CA.
    Servers,
    /// Nobody trusts the old CAs. This stage ends the replacement as soon as it is saved.
    Finish,
}

impl Stage {
    const ALL: [Stage; 4] = [Stage::Trust, Stage::Clients, Stage::Servers, Stage::Finish];

    fn word(self) -> &'static str {
        match self {
            Stage::Trust => "trust",
            Stage::Clients => "clients",
            Stage::Servers => "servers",
            Stage::Finish => "finish",
        }
    }
}

pub(super) fn stage(folder: &Folder) -> Result<Option<Stage>> {
    let path = folder.path(AUTHORITIES, NEXT).join(STAGE);
    let Some(word) = folder.read_optional(&path)? else {
        return Ok(None);
    };
    let found = Stage::ALL
        .into_iter()
        .find(|stage| stage.word().as_bytes() == word.trim_ascii());
    let damaged = || {
        Failure::error(format!(
            "{} is damaged; restore it from your backup",
            path.display()
        ))
    };
    found.map(Some).ok_or_else(damaged)
}

pub(super) fn set_stage(folder: &Folder, stage: Stage) {
    folder.write(
        AUTHORITIES,
        NEXT,
        &vec![(STAGE.to_owned(), format!("{}\n", stage.word()))],
    );
}

/// Creates the new CAs. They take over the further CAs that the operator has chosen to trust.
pub(super) fn begin(folder: &Folder, now_secs: i64) -> Result {
    if stage(folder)?.is_some() {
        return Err(Failure::error(
            "the CAs are being replaced already, and nothing was changed. To continue, run `setup apply`",
        ));
    }
    let (old, mut files) = (authorities(folder)?, authority::generate(now_secs)?.0);
    for ca in [&old.clients, &old.peers] {
        let further = ca.trusted.iter().filter(|other| !ca.is(&other.certificate));
        for (_, text) in files.iter_mut().filter(|(name, _)| *name == ca.file()) {
            text.extend(further.clone().map(|other| &*other.pem));
        }
    }
    folder.write(AUTHORITIES, NEXT, &files);
    // Nothing works with expired CAs, so there is nothing to keep working.
    let has_expired = [&old.clients, &old.peers]
        .iter()
        .any(|ca| ca.certificate.not_after().0 <= now_secs);
    set_stage(folder, if has_expired { Stage::Finish } else { Stage::Trust });
    Ok(())
}

/// Makes the new CAs the only ones. The folders must have their files already.
pub(super) fn end(folder: &Folder) -> Result {
    let mut files = folder.contents(AUTHORITIES, NEXT)?;
    folder.remove(AUTHORITIES, NEXT, files.iter().map(|(name, _)| name.clone()));
    files.retain(|(name, _)| name != STAGE);
    folder.write("", AUTHORITIES, &files);
    Ok(())
}

/// Returns the CAs that are trusted and that sign at the current stage. Their keys are needed only to sign.
pub(super) fn authorities(folder: &Folder) -> Result<Authorities> {
    let load = |subfolder: &str, name: &'static str| {
        let key = folder.read_optional(&folder.path(AUTHORITIES, subfolder).join(format!("{name}.key")))?;
        let pem = folder.read(AUTHORITIES, subfolder, &format!("{name}.pem"))?;
        Authority::load(name, pem, key.as_deref().map(String::from_utf8_lossy).as_deref())
    };
    let Some(stage) = stage(folder)? else {
        return Ok(Authorities {
            clients: load("", CA)?,
            servers: load("", CA)?,
            peers: load("", PEER_CA)?,
        });
    };
    let choose = |name: &'static str, is_new: bool| -> Result<Authority> {
        let new = load(NEXT, name)?;
        if stage == Stage::Finish {
            return Ok(new);
        }
        let old = load("", name)?;
        let mut trusted = new.trusted.clone();
        trusted.extend(old.trusted.iter().filter(|ca| old.is(&ca.certificate)).cloned());
        Ok(if is_new { new } else { old }.trusting(trusted))
    };
    let is_signing = stage >= Stage::Clients;
    Ok(Authorities {
        clients: choose(CA, is_signing)?,
        servers: choose(CA, stage >= Stage::Servers)?,
        peers: choose(PEER_CA, is_signing)?,
    })
}
