//! Packs the folder of a member or an application into a shell script. It reaches the machine through a pipe, so no key is left in a temporary
//! file or appears in a list of processes.

use super::authority::{self, CA, PEER, PEER_CA, SERVER};
use super::cli::DEFAULT_DIR;
use super::folder::{CLIENTS, Folder, MEMBERS, RECORDS};
use super::founding::{PERMIT, Permit};
use super::revocations::{LIST, Revocations};
use super::texts::{self, host};
use super::{ROOT, proxy, records};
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

/// `useradd` allows 32 bytes, and the account's name begins with `quorate-`.
const APPLICATION_BYTES_MAX: usize = 24;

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

/// Returns the line that installs a member or an application, for the list of next steps.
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
    let (members, mut applications) = (folder.names(MEMBERS)?, folder.names(CLIENTS)?);
    applications.retain(|name| name != ROOT && !members.contains(name));
    match args {
        [name] if members.contains(name) => member_script(folder, name, now_secs),
        [name] if applications.contains(name) => application_script(folder, name, now_secs),
        _ => Err(Failure::arguments(format!(
            "name one of the members or applications: {}",
            [members, applications].concat().join(", ")
        ))),
    }
}

/// Returns a script, which makes these calls of the functions in `body`.
fn assemble(body: &str, calls: &str) -> String {
    let common = include_str!("installer_common.sh");
    format!("{body}\n{common}\n# One block, so that a script that was cut off does nothing.\n{{\n{calls}}}\n")
}

/// Checks the certificates of a folder, and returns the calls that stage its files.
fn stage(folder: &Folder, group: &str, name: &str, pairs: &[&str], now_secs: i64) -> Result<String> {
    let revocations = Revocations::load(folder)?;
    for pair in pairs {
        check_pair(folder, group, name, pair, &revocations, now_secs)?;
    }
    let mut files = folder.contents(group, name)?;
    if let Some(list) = revocations.newest_copy(name)? {
        files.retain(|(file, _)| file != LIST);
        files.push((LIST.to_owned(), list.clone()));
    }
    let call = |(file, text): &(String, String)| format!("stage {} {}\n", quote(file), quote(text));
    Ok(files.iter().map(call).collect())
}

fn application_script(folder: Folder, name: &str, now_secs: i64) -> Result<Script> {
    let path = folder.path(CLIENTS, name);
    if !path.join(proxy::SCRIPT).exists() {
        return Err(Failure::error(format!(
            "{} has no proxy; run `setup renew {name}` to add one",
            path.display()
        )));
    }
    if name.len() > APPLICATION_BYTES_MAX || name.contains('@') {
        return Err(Failure::error(format!(
            "the installer creates an account for the application, so its name can have at most {APPLICATION_BYTES_MAX} \
             characters and no @. Copy {} to the machine yourself, and run its {}",
            path.display(),
            proxy::SCRIPT
        )));
    }
    let mut known = folder.certificates(&path.join(format!("{CA}.pem")))?;
    known.extend(folder.certificates(&folder.dir().join(RECORDS).join(records::AUTHORITIES))?);
    let calls = format!(
        "KNOWN_CAS={}\nbegin {}\n{}finish {}\n",
        quote(&String::from_iter(known.into_iter().map(|ca| ca.pem))),
        quote(name),
        stage(&folder, CLIENTS, name, &[name, &proxy::stem(name)], now_secs)?,
        quote(&proxy::address(&folder, name)?.to_string()),
    );
    Ok(Script {
        text: assemble(include_str!("client_installer.sh"), &calls),
        folder,
        unused_permit: None,
    })
}

fn member_script(folder: Folder, name: &str, now_secs: i64) -> Result<Script> {
    let files = stage(&folder, MEMBERS, name, &[SERVER, PEER], now_secs)?;
    let peers = folder.peers()?;
    let others = peers.iter().filter(|(other, _)| *other != name);
    let others = others.map(|(other, url)| quote(&format!("{other}={}", host(url))));
    let calls = format!(
        "CA_PREFIX={}\nKNOWN_CAS={}\nbegin {} {} {} {}\n{files}",
        quote(authority::CA_PREFIX),
        quote(&known_authorities(&folder, name)?),
        quote(name),
        quote(&folder.setting(name, "initial-cluster-token")?),
        quote(host(&peers[name])),
        Vec::from_iter(others).join(" "),
    );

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
    let calls = format!(
        "MAY_CREATE_UNTIL={}\nALLOW={}\n{calls}finish\n",
        permit.map_or(0, |permit| permit.expiry_secs()),
        quote(&format!("mkdir -p {records} && date +%s >{path}")),
    );
    Ok(Script {
        text: assemble(include_str!("installer.sh"), &calls),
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

/// A running program would keep its old certificate, and fail only at its next start.
fn check_pair(
    folder: &Folder,
    group: &str,
    name: &str,
    pair: &str,
    revocations: &Revocations,
    now_secs: i64,
) -> Result {
    let certificate = folder.certificate(group, name, pair)?;
    let key = authority::public_key(folder.read(group, name, &format!("{pair}.key"))?.as_bytes());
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
