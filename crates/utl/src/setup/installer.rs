//! Packs a member's folder into a shell script. It reaches the machine through a pipe, so no key is left in a temporary
//! file or appears in a list of processes.

use super::authority::{PEER, SERVER};
use super::cli::DEFAULT_DIR;
use super::folder::{Folder, MEMBERS};
use super::texts::host;
use crate::member::quote;
use crate::{Result, cli};
use ctl::Failure;
use std::path::Path;

/// Returns the line that installs a member, for the list of next steps.
pub(super) fn command(dir: &Path, name: &str, host: &str) -> String {
    let mut flag = String::new();
    if dir != Path::new(DEFAULT_DIR) {
        flag = format!(" --dir {}", quote(&dir.to_string_lossy()));
    }
    format!(
        "  {} setup installer {name}{flag} | ssh root@{host} sh\n",
        cli::program_name()
    )
}

pub(super) fn script(folder: &Folder, args: &[String], now_secs: i64) -> Result<String> {
    let members = folder.names(MEMBERS)?;
    let name = match args {
        [name] if members.contains(name) => name,
        _ => {
            let known = members.join(", ");
            return Err(Failure::arguments(format!("name one of the members: {known}")));
        }
    };
    for pair in [SERVER, PEER] {
        check_pair(folder, name, pair, now_secs)?;
    }
    let peers = folder.peers()?;
    let others = peers.iter().filter(|(other, _)| *other != name);
    let others = others.map(|(other, url)| quote(&format!("{other}={}", host(url))));
    let mut script = format!(
        "{}\n# One block, so that a script that was cut off does nothing.\n{{\nbegin {} {} {} {}\n",
        include_str!("installer.sh"),
        quote(name),
        quote(&folder.setting(name, "initial-cluster-token")?),
        quote(host(&peers[name])),
        Vec::from_iter(others).join(" "),
    );
    for (file, text) in folder.member_files(name)? {
        script += &format!("stage {} {}\n", quote(&file), quote(&text));
    }
    Ok(script + "finish\n}\n")
}

/// A running member would keep its old certificate, and fail only at its next start.
fn check_pair(folder: &Folder, name: &str, pair: &str, now_secs: i64) -> Result {
    let certificate = folder.certificate(MEMBERS, name, pair)?;
    let blocks = x509::pem::parse(folder.read(MEMBERS, name, &format!("{pair}.key"))?.as_bytes()).blocks;
    let mut keys = blocks
        .iter()
        .filter_map(|block| x509::PrivateKey::from_der(&block.der).ok());
    let fault = if !keys.any(|key| key.public_key() == certificate.public_key()) {
        "does not match its key"
    } else if certificate.not_after().0 <= now_secs {
        "has expired"
    } else {
        return Ok(());
    };
    Err(Failure::error(format!(
        "{pair}.pem of {name} {fault}; run `setup renew {name}`"
    )))
}
