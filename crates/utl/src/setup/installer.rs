//! Packs a member's folder into a shell script. It reaches the machine through a pipe, so no key is left in a temporary
//! file or appears in a list of processes.

use super::authority::{PEER, SERVER};
use super::cli::DEFAULT_DIR;
use super::folder::{Folder, MEMBERS};
use super::revocations::{LIST, Revocations};
use super::texts::host;
use crate::member::quote;
use crate::{Result, cli};
use ctl::Failure;
use rustix::fs::{FileType, Mode, fchmod, fstat};
use std::io::IsTerminal;
use std::path::Path;

/// Keeps the keys in the script from the screen, and from other users if it is redirected to a file.
pub(super) fn protect_output() -> Result {
    let output = std::io::stdout();
    if output.is_terminal() {
        return Err(Failure::arguments(
            "the script contains private keys; pipe it to the machine, as in `| ssh root@ADDRESS sh`",
        ));
    }
    if let Ok(file) = fstat(&output)
        && FileType::from_raw_mode(file.st_mode) == FileType::RegularFile
    {
        // Some file systems have no modes, and only the owner can change one.
        if let Err(error) = fchmod(&output, Mode::from_raw_mode(file.st_mode) & Mode::RWXU) {
            eprintln!(
                "Warning: the script contains private keys, and others may be able to read it: {error}"
            );
        }
    }
    Ok(())
}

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
    let revocations = Revocations::load(folder)?;
    for pair in [SERVER, PEER] {
        check_pair(folder, name, pair, &revocations, now_secs)?;
    }
    let mut files = folder.member_files(name)?;
    if let Some(list) = revocations.newest_copy(name)? {
        files.retain(|(file, _)| file != LIST);
        files.push((LIST.to_owned(), list.clone()));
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
    for (file, text) in files {
        script += &format!("stage {} {}\n", quote(&file), quote(&text));
    }
    Ok(script + "finish\n}\n")
}

/// A running member would keep its old certificate, and fail only at its next start.
fn check_pair(folder: &Folder, name: &str, pair: &str, revocations: &Revocations, now_secs: i64) -> Result {
    let certificate = folder.certificate(MEMBERS, name, pair)?;
    let blocks = x509::pem::parse(folder.read(MEMBERS, name, &format!("{pair}.key"))?.as_bytes()).blocks;
    let mut keys = blocks
        .iter()
        .filter_map(|block| x509::PrivateKey::from_der(&block.der).ok());
    let fault = if !keys.any(|key| key.public_key() == certificate.public_key()) {
        "does not match its key"
    } else if certificate.not_after().0 <= now_secs {
        "has expired"
    } else if revocations.has(&certificate) {
        "is revoked"
    } else {
        return Ok(());
    };
    Err(Failure::error(format!(
        "{pair}.pem of {name} {fault}; run `setup renew {name}`"
    )))
}
