//! Packs a member's folder into a shell script. It reaches the machine through a pipe, so no key is left in a temporary
//! file or appears in a list of processes.

use super::authority::{self, CA, PEER, PEER_CA, SERVER};
use super::cli::DEFAULT_DIR;
use super::folder::{Folder, MEMBERS, RECORDS};
use super::founding::{PERMIT, Permit};
use super::records;
use super::revocations::{LIST, Revocations};
use super::texts::{self, host};
use crate::member::quote;
use crate::{Result, cli};
use ctl::{Failure, write_out};
use rustix::fs::{FileType, Mode, fchmod, fstat};
use rustix::io::{Errno, ioctl_fionread};
use std::io::IsTerminal;
use std::path::Path;
use std::time::Duration;

/// Together, the time that `ssh` gets to connect, including a password prompt.
const READER_CHECKS: u64 = 600;
const READER_INTERVAL: Duration = Duration::from_millis(100);

/// A script that is ready to be printed. If it may create the cluster, that is on record already.
pub(super) struct Script {
    pub text: String,
    folder: Folder,
    /// The file of the permit as it was, if this script has changed it.
    unused_permit: Option<String>,
}

impl Script {
    /// Prints the script. Gives its permission back if it cannot have run, so that a failed login costs nothing.
    pub(super) fn deliver(self) -> Result {
        let written = write_out(self.text.as_bytes());
        if let Some(permit) = self.unused_permit
            && (written.is_err() || is_left_unread(self.text.len() as u64))
        {
            self.folder
                .write("", RECORDS, &vec![(PERMIT.to_owned(), permit)])?;
        }
        written
    }
}

/// Returns whether the output is a pipe whose reader has left without reading any of its `len` bytes. `ssh` reads only
/// after it has logged in.
fn is_left_unread(len: u64) -> bool {
    let output = std::io::stdout();
    if !fstat(&output).is_ok_and(|file| FileType::from_raw_mode(file.st_mode) == FileType::Fifo) {
        return false;
    }
    for written in len..len + READER_CHECKS {
        let is_unread = || ioctl_fionread(&output) == Ok(written);
        if !is_unread() {
            return false;
        }
        // An empty line means nothing to the shell, and fails once the reader is gone.
        if rustix::io::write(&output, b"\n") == Err(Errno::PIPE) {
            return is_unread();
        }
        #[expect(
            clippy::disallowed_methods,
            reason = "a pipe does not signal that it was read"
        )]
        std::thread::sleep(READER_INTERVAL);
    }
    false
}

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

pub(super) fn script(folder: Folder, args: &[String], now_secs: i64) -> Result<Script> {
    let members = folder.names(MEMBERS)?;
    let name = match args {
        [name] if members.contains(name) => name,
        _ => {
            let known = members.join(", ");
            return Err(Failure::arguments(format!("name one of the members: {known}")));
        }
    };
    let revocations = Revocations::load(&folder)?;
    for pair in [SERVER, PEER] {
        check_pair(&folder, name, pair, &revocations, now_secs)?;
    }
    let mut files = folder.member_files(name)?;
    if let Some(list) = revocations.newest_copy(name)? {
        files.retain(|(file, _)| file != LIST);
        files.push((LIST.to_owned(), list.clone()));
    }
    let peers = folder.peers()?;
    let others = peers.iter().filter(|(other, _)| *other != name);
    let others = others.map(|(other, url)| quote(&format!("{other}={}", host(url))));
    let mut calls = format!(
        "CA_PREFIX={}\nKNOWN_CAS={}\nbegin {} {} {} {}\n",
        quote(authority::CA_PREFIX),
        quote(&known_authorities(&folder, name)?),
        quote(name),
        quote(&folder.setting(name, "initial-cluster-token")?),
        quote(host(&peers[name])),
        Vec::from_iter(others).join(" "),
    );
    for (file, text) in files {
        calls += &format!("stage {} {}\n", quote(&file), quote(&text));
    }

    let path = folder.dir().join(RECORDS).join(PERMIT);
    let before = folder.read_optional(&path)?.unwrap_or_default();
    let before = String::from_utf8_lossy(&before).into_owned();
    let mut founders = folder.configs()?;
    founders.retain(|_, config| !texts::joins(config));
    let permit =
        Permit::grant(&before, name, founders.len(), now_secs).filter(|_| founders.contains_key(name));
    let after = permit.as_ref().map(Permit::text).filter(|after| *after != before);
    if let Some(after) = &after {
        folder.write("", RECORDS, &vec![(PERMIT.to_owned(), after.clone())])?;
    }
    // A setup from version 0.5 has no records.
    let [records, path] = [&folder.dir().join(RECORDS), &path].map(|path| quote(&path.to_string_lossy()));
    let text = format!(
        "{}\n# One block, so that a script that was cut off does nothing.\n{{\nMAY_CREATE_UNTIL={}\nALLOW={}\n{calls}finish\n}}\n",
        include_str!("installer.sh"),
        permit.map_or(0, |permit| permit.expiry_secs()),
        quote(&format!("mkdir -p {records} && date +%s >{path}")),
    );
    Ok(Script {
        text,
        folder,
        unused_permit: after.map(|_| before),
    })
}

/// Returns the CAs that the machine may have. Empty if the operator manages the member's CAs.
fn known_authorities(folder: &Folder, name: &str) -> Result<String> {
    let mut known = Vec::new();
    for ca in [CA, PEER_CA] {
        // Members ignore a damaged block, and `quorate check` reports a useless file.
        let path = folder.path(MEMBERS, name).join(format!("{ca}.pem"));
        known.extend(folder.certificates(&path).unwrap_or_default());
    }
    if known.is_empty() || !known.iter().all(|ca| authority::is_generated(&ca.certificate)) {
        return Ok(String::new());
    }
    known.extend(folder.certificates(&folder.dir().join(RECORDS).join(records::AUTHORITIES))?);
    Ok(known.into_iter().map(|ca| ca.pem).collect())
}

/// A running member would keep its old certificate, and fail only at its next start.
fn check_pair(folder: &Folder, name: &str, pair: &str, revocations: &Revocations, now_secs: i64) -> Result {
    let certificate = folder.certificate(MEMBERS, name, pair)?;
    let key = authority::public_key(folder.read(MEMBERS, name, &format!("{pair}.key"))?.as_bytes());
    let fault = if key.as_ref() != Some(certificate.public_key()) {
        "does not match its key"
    } else if certificate.not_after().0 <= now_secs {
        "has expired"
    } else if revocations.has(&certificate) {
        "is revoked"
    } else {
        return Ok(());
    };
    Err(Failure::error(format!(
        "{pair}.pem of {name} {fault}; run `setup renew {name}`, or replace it if it is from your own CA"
    )))
}
