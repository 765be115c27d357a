//! Packs the folder of a member or an application into a shell script. It reaches the machine through a pipe, so no key is left in a temporary
//! file or appears in a list of processes.

use super::authority::{self, CA, Files, PEER, PEER_CA, SERVER};
use super::cli::DEFAULT_DIR;
use super::description::{Description, Member};
use super::folder::{CLIENTS, Folder, MEMBERS, RECORDS, SECRETS};
use super::founding::{PERMIT, Permit};
use super::names::{self, ROOT};
use super::revocations::{LIST, Revocations};
use super::settings::{self, CONFIG};
use super::{prepare, proxy, records};
use crate::member::quote;
use crate::{Result, cli};
use ctl::{Failure, write_out};
use rustix::fs::{FileType, Mode, fchmod, fstat};
use rustix::io::{Errno, ioctl_fionread};
use std::collections::BTreeMap;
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
    pub(crate) text: String,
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
            self.folder.write("", RECORDS, &vec![(PERMIT.to_owned(), permit)]);
            self.folder.save()?;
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

/// Returns a command of `setup` for this folder, as the operator would type it.
pub(super) fn command(dir: &Path, words: &str) -> String {
    let mut flag = String::new();
    if dir != Path::new(DEFAULT_DIR) {
        flag = format!(" --dir {}", quote(&dir.to_string_lossy()));
    }
    format!("{} setup {words}{flag}", cli::program_name())
}

pub(super) fn script(
    folder: Folder,
    description: &Description,
    args: &[String],
    now_secs: i64,
) -> Result<Script> {
    let members = Vec::from_iter(
        description
            .members
            .iter()
            .map(|member| member.machine.name.clone()),
    );
    let mut applications = folder.names(CLIENTS)?;
    applications.retain(|name| name != ROOT && !members.contains(name));
    let script = match args {
        [name] if let Some(member) = description.member(name) => {
            member_script(folder, description, member, now_secs)
        }
        [name] if applications.contains(name) => application_script(folder, name, now_secs),
        _ => Err(Failure::arguments(format!(
            "name one of the members or applications: {}",
            [members, applications].concat().join(", ")
        ))),
    }?;
    script.folder.save()?;
    Ok(script)
}

/// Returns a script, which makes these calls of the functions in `body`.
pub(super) fn assemble(body: &str, calls: &str) -> String {
    let common = include_str!("installer_common.sh");
    format!("{body}\n{common}\n# One block, so that a script that was cut off does nothing.\n{{\n{calls}}}\n")
}

/// Returns the files of a folder, with the current revocation list.
fn files(folder: &Folder, group: &str, name: &str) -> Result<Files> {
    let mut files = folder.contents(group, name)?;
    if let Some(list) = Revocations::load(folder)?.newest_copy(name)? {
        files.retain(|(file, _)| file != LIST);
        files.push((LIST.to_owned(), list.clone()));
    }
    Ok(files)
}

/// Returns what a member's machine should have in `/etc/quorate`.
pub(super) fn member_files(folder: &Folder, description: &Description, member: &Member) -> Result<Files> {
    let mut all = BTreeMap::from_iter(folder.contents("", SECRETS)?);
    all.extend(files(folder, MEMBERS, &member.machine.name)?);
    all.insert(CONFIG.to_owned(), description.config(member)?);
    if let Some(name) = all.keys().find(|name| names::check([name.as_str()]).is_err()) {
        return Err(Failure::error(format!(
            "cannot install the file {name:?}; use only ASCII letters, digits and . _ - in its name"
        )));
    }
    Ok(all.into_iter().collect())
}

/// Returns the calls that stage these files.
pub(super) fn stage(files: &Files) -> String {
    let call = |(file, text): &(String, String)| format!("stage {} {}\n", quote(file), quote(text));
    files.iter().map(call).collect()
}

/// Returns the calls with which each script for a member begins. The machine may create the cluster until the deadline.
pub(super) fn begin(
    folder: &Folder,
    description: &Description,
    member: &Member,
    deadline_secs: i64,
) -> Result<String> {
    let name = &member.machine.name;
    let others = description.members.iter().map(|other| &other.machine);
    let others = others.filter(|other| other.name != *name);
    let others = others.map(|other| quote(&format!("{}={}", other.name, other.address())));
    Ok(format!(
        "{}MAY_CREATE_UNTIL={deadline_secs}\nALLOW={}\nPEER_URL={}\nCA_PREFIX={}\nKNOWN_CAS={}\nbegin {} {} {} {}\n",
        directories(member),
        quote(&allow_command(folder)),
        quote(&member.peer_url),
        quote(authority::CA_PREFIX),
        quote(&known_authorities(folder, name)?),
        quote(name),
        quote(&member.token),
        quote(member.machine.address()),
        Vec::from_iter(others).join(" "),
    ))
}

/// Returns the assignments that tell a script where the settings put the member's data.
pub(super) fn directories(member: &Member) -> String {
    let [data, wal] =
        ["data-dir", "wal-dir"].map(|key| quote(&settings::text(&member.settings, key).unwrap_or_default()));
    format!("DATA_DIR={data}\nWAL_DIR={wal}\n")
}

/// Returns the command that renews the permission to create the cluster.
pub(super) fn allow_command(folder: &Folder) -> String {
    let path = folder.dir().join(RECORDS).join(PERMIT);
    format!("date +%s >{}", quote(&path.to_string_lossy()))
}

fn application_script(folder: Folder, name: &str, now_secs: i64) -> Result<Script> {
    let path = folder.path(CLIENTS, name);
    if !folder.has(CLIENTS, name, proxy::SCRIPT) {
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
    check_pairs(&folder, CLIENTS, name, &[name, &proxy::stem(name)], now_secs)?;
    let mut known = folder.certificates(&path.join(format!("{CA}.pem")))?;
    known.extend(folder.certificates(&folder.dir().join(RECORDS).join(records::AUTHORITIES))?);
    let calls = format!(
        "KNOWN_CAS={}\nbegin {}\n{}finish {}\n",
        quote(&String::from_iter(known.into_iter().map(|ca| ca.pem))),
        quote(name),
        stage(&files(&folder, CLIENTS, name)?),
        quote(&proxy::address(&folder, name)?.to_string()),
    );
    Ok(Script {
        text: assemble(include_str!("client_installer.sh"), &calls),
        folder,
        unused_permit: None,
    })
}

fn member_script(
    folder: Folder,
    description: &Description,
    member: &Member,
    now_secs: i64,
) -> Result<Script> {
    let name = &member.machine.name;
    check_pairs(&folder, MEMBERS, name, &[SERVER, PEER], now_secs)?;
    let files = stage(&member_files(&folder, description, member)?);
    let mut founders = Vec::new();
    for other in description.members.iter().map(|other| &other.machine.name) {
        if settings::is_founder(&folder.read(MEMBERS, other, CONFIG)?) {
            founders.push(other);
        }
    }
    let before = prepare::permit(&folder)?;
    // `apply` has used up the permission, and the operator has renewed it.
    if founders.is_empty() && !before.is_empty() {
        let voters = description.members.iter().filter(|other| !other.is_replica);
        founders.extend(voters.map(|voter| &voter.machine.name));
    }
    let is_founder = founders.contains(&name);
    let permit = Permit::grant(&before, name, founders.len(), now_secs).filter(|_| is_founder);
    let after = permit.as_ref().map(Permit::text).filter(|after| *after != before);
    if let Some(after) = &after {
        folder.write("", RECORDS, &vec![(PERMIT.to_owned(), after.clone())]);
    }
    let begin = begin(
        &folder,
        description,
        member,
        permit.map_or(0, |permit| permit.expiry_secs()),
    )?;
    Ok(Script {
        text: assemble(
            include_str!("installer.sh"),
            &format!("{begin}{files}finish {is_founder}\n"),
        ),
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
pub(super) fn check_pairs(folder: &Folder, group: &str, name: &str, pairs: &[&str], now_secs: i64) -> Result {
    let revocations = Revocations::load(folder)?;
    for pair in pairs {
        let certificate = folder.certificate(group, name, pair)?;
        let key = authority::public_key(folder.read(group, name, &format!("{pair}.key"))?.as_bytes());
        let fault = if key.as_ref() != Some(certificate.public_key()) {
            "does not match its key"
        } else if certificate.not_after().0 <= now_secs {
            "has expired"
        } else if revocations.has(&certificate) {
            "is revoked"
        } else {
            continue;
        };
        return Err(Failure::error(format!(
            "{pair}.pem of {name} {fault}; run `setup renew {name}`, or replace it if it is from your own CA"
        )));
    }
    Ok(())
}
