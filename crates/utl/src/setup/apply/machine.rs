//! Runs scripts on a member's machine through the operator's `ssh`, and compares its files with the setup's.

use super::state::{self, Data};
use crate::Result;
use crate::setup::authority::{self, Files, PEER, SERVER};
use crate::setup::description::Member;
use crate::setup::folder::CERTIFICATES;
use crate::setup::installer;
use crate::setup::records::Records;
use crate::setup::settings::{self, CONFIG, Difference};
use ctl::Failure;
use serde_yaml::Mapping;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::process::{Command, Stdio};

/// Without these, a machine that has lost power would hold up a run for many minutes.
const OPTIONS: [&str; 3] = [
    "ConnectTimeout=10",
    "ServerAliveInterval=5",
    "ServerAliveCountMax=3",
];
/// In quotes, because the login shell may be another one.
const SHELL: &str = "sh -c 'if [ \"$(id -u)\" = 0 ]; then exec sh; else exec sudo -n sh; fi'";
/// Sets the results apart from what a login script prints.
const BEGIN: &str = "quorate-results";

/// Makes these calls of the functions in `installer.sh` and `machine.sh`, and returns their output.
pub(super) fn run(user: Option<&str>, host: &str, calls: &str) -> Result<String> {
    let body = [include_str!("../installer.sh"), include_str!("machine.sh")].concat();
    let script = installer::assemble(
        &body,
        &format!("PATH=$PATH:/usr/sbin:/sbin\necho\necho {BEGIN}\n{calls}"),
    );
    let destination = user.map_or_else(|| host.to_owned(), |user| format!("{user}@{host}"));
    let mut command = Command::new("ssh");
    command
        .arg("-T")
        .args(OPTIONS.iter().flat_map(|option| ["-o", option]));
    command.args([&*destination, SHELL]);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let failed =
        |error: std::io::Error| Failure::error(format!("cannot run ssh: {}", ctl::go::io_error(&error)));
    let mut child = command.spawn().map_err(failed)?;
    let input = child.stdin.take();
    let output = std::thread::scope(|scope| {
        // If it is not read, the exit status says why.
        scope.spawn(|| input.map(|mut input| input.write_all(script.as_bytes())));
        child.wait_with_output()
    });
    let output = output.map_err(failed)?;
    let printed = String::from_utf8_lossy(&output.stdout);
    match printed.split_once(&format!("\n{BEGIN}\n")) {
        Some((_, results)) if output.status.success() => Ok(results.to_owned()),
        _ => {
            let said = String::from_utf8_lossy(&output.stderr).replace("\r\n", "\n");
            let said = said.trim().trim_start_matches("Error: ");
            let said = if said.is_empty() {
                &output.status.to_string()
            } else {
                said
            };
            Err(Failure::error(format!("{destination}: {said}")))
        }
    }
}

/// What `inspect` in `machine.sh` has found.
#[derive(Clone, Default)]
pub(super) struct Inspection {
    pub(crate) version: String,
    pub(crate) pid: String,
    facts: BTreeSet<String>,
    ticket: String,
    files: BTreeMap<String, File>,
}

#[derive(Clone)]
struct File {
    origin: Origin,
    checksum: String,
    /// Empty unless it is the configuration or a certificate.
    text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Origin {
    Installed,
    Edited,
    /// The installers of 0.5 and 0.6 kept no record.
    Unknown,
}

/// The files that are installed together.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Certificates,
    Revocations,
    Settings,
}

impl Kind {
    pub(super) const ALL: &[Kind] = &[Kind::Certificates, Kind::Revocations, Kind::Settings];

    fn of(file: &str) -> Kind {
        if CERTIFICATES.contains(&file) {
            Kind::Certificates
        } else if file.ends_with(".crl") {
            Kind::Revocations
        } else {
            Kind::Settings
        }
    }
}

impl Inspection {
    pub(super) fn parse(output: &str) -> Inspection {
        let (mut found, mut last) = (Inspection::default(), "");
        for (word, rest) in output.lines().filter_map(|line| line.split_once(' ')) {
            match (word, &Vec::from_iter(rest.splitn(3, ' '))[..]) {
                ("version", _) => found.version = rest.to_owned(),
                ("pid", _) => found.pid = rest.to_owned(),
                ("fact", _) => drop(found.facts.insert(rest.to_owned())),
                ("ticket", _) => found.ticket = rest.to_owned(),
                ("file", &[origin, checksum, name]) => {
                    let origin = match origin {
                        "installed" => Origin::Installed,
                        "edited" => Origin::Edited,
                        _ => Origin::Unknown,
                    };
                    let (checksum, text) = (checksum.to_owned(), String::new());
                    found.files.insert(
                        name.to_owned(),
                        File {
                            origin,
                            checksum,
                            text,
                        },
                    );
                    last = name;
                }
                ("text", _) if let Some(file) = found.files.get_mut(last) => {
                    file.text += &format!("{rest}\n")
                }
                _ => {}
            }
        }
        found
    }

    pub(super) fn has_installed(&self, file: &str) -> bool {
        self.files
            .get(file)
            .is_some_and(|file| file.origin == Origin::Installed)
    }

    /// Returns whether every user of the machine can read one of the keys or the credentials.
    pub(super) fn exposes_secrets(&self) -> bool {
        self.facts.contains("exposed")
    }

    pub(super) fn is_running(&self) -> bool {
        self.pid != "0"
    }

    /// Returns `None` if the machine has no configuration, or a damaged one.
    fn settings(&self) -> Option<Mapping> {
        settings::parse(&self.files.get(CONFIG)?.text).ok()
    }

    pub(super) fn certificate(&self, pair: &str) -> Option<x509::Certificate> {
        authority::parse(&self.files.get(&format!("{pair}.pem"))?.text).ok()
    }

    fn data(&self, member: &Member) -> Data {
        if !self.facts.contains("data") {
            return Data::None;
        }
        // The installer reads the three lines itself, and refuses a file in which they differ.
        let Some(installed) = self.settings() else {
            return Data::Own;
        };
        let [token, name, peer_url] = [settings::TOKEN, "name", settings::PEER_URL]
            .map(|key| settings::text(&installed, key).unwrap_or_default());
        if token != member.token {
            Data::Foreign
        } else if name == member.machine.name && peer_url == member.peer_url {
            Data::Own
        } else {
            Data::Former { peer_url }
        }
    }
}

/// How a machine differs from the setup.
pub(super) struct Comparison {
    pub(crate) machine: state::Machine,
    /// The files that differ, with the setup's text and the checksum of the machine's.
    differing: BTreeMap<String, (String, Option<String>)>,
    pub(crate) by_hand: Vec<String>,
    pub(crate) settings: Vec<Difference>,
}

/// What the setup knows about a member.
pub(super) struct Expected<'a> {
    pub(crate) member: &'a Member,
    pub(crate) files: Files,
    pub(crate) records: &'a Records,
    /// Its configuration from before the folder had a description.
    pub(crate) former_settings: Option<Mapping>,
    pub(crate) may_overwrite: bool,
}

impl Expected<'_> {
    pub(super) fn compare(self, found: &Inspection) -> Comparison {
        let (data, installed) = (found.data(self.member), found.settings().unwrap_or_default());
        let wanted = self.files.iter().find(|(name, _)| name == CONFIG);
        let wanted = wanted
            .and_then(|(_, text)| settings::parse(text).ok())
            .unwrap_or_default();
        let is_like = |other: &Mapping| {
            !settings::differences(&installed, other)
                .iter()
                .any(Difference::needs_restart)
        };
        let is_by_hand = |name: &str, file: &File| match (file.origin, name.split_once('.')) {
            (Origin::Installed, _) => false,
            (Origin::Edited, _) => true,
            // Without the member's data, this is the package's own file.
            _ if name == CONFIG => {
                let is_known = is_like(&wanted) || self.former_settings.as_ref().is_some_and(is_like);
                !is_known && settings::text(&installed, settings::TOKEN).as_ref() == Some(&self.member.token)
            }
            (_, Some((pair @ (SERVER | PEER), "pem" | "key"))) => {
                found.certificate(pair).is_some_and(|own| !self.records.has(&own))
            }
            // The installer refuses to drop a CA that the setup does not know.
            (_, Some(("ca" | "peer-ca", "pem"))) => false,
            (_, Some(("revocations", "crl"))) => found.facts.contains("own-list"),
            _ => true,
        };

        let (mut differing, mut by_hand) = (BTreeMap::new(), Vec::new());
        let mut unrecorded = Vec::new();
        for (name, text) in &self.files {
            let file = found.files.get(name);
            if file.is_some_and(|file| file.checksum == settings::checksum(text)) {
                unrecorded.extend(file.filter(|file| file.origin != Origin::Installed).map(|_| name));
                continue;
            }
            if file.is_some_and(|file| is_by_hand(name, file)) {
                by_hand.push(name.clone());
            }
            differing.insert(
                name.clone(),
                (text.clone(), file.map(|file| file.checksum.clone())),
            );
        }
        let files = |kind: Kind| {
            if !self.may_overwrite && by_hand.iter().any(|name| Kind::of(name) == kind) {
                state::Files::Held
            } else if differing.keys().any(|name| Kind::of(name) == kind) {
                state::Files::Outdated
            } else {
                state::Files::Current
            }
        };
        let is_read_at_start =
            |name: &String| Kind::of(name) == Kind::Settings && (name != CONFIG || !is_like(&wanted));
        let has_new_settings =
            files(Kind::Settings) == state::Files::Outdated && differing.keys().any(is_read_at_start);
        let machine = state::Machine {
            is_running: found.is_running(),
            has_ticket: found.ticket == format!("{} {}", self.member.token, self.member.machine.name),
            is_on_trial: found.facts.contains("trial"),
            needs_restart: found.is_running() && (has_new_settings || found.facts.contains("outdated")),
            certificates: files(Kind::Certificates),
            revocations: files(Kind::Revocations),
            settings: files(Kind::Settings),
            data,
        };
        // They go with the next files of their kind, so that the machine has them on record.
        for (name, text) in self.files.iter().filter(|(name, _)| unrecorded.contains(&name)) {
            differing.insert(name.clone(), (text.clone(), Some(settings::checksum(text))));
        }
        Comparison {
            machine,
            differing,
            by_hand,
            settings: settings::differences(&installed, &wanted),
        }
    }
}

impl Comparison {
    fn is_due(&self, kind: Kind) -> bool {
        let files = match kind {
            Kind::Certificates => self.machine.certificates,
            Kind::Revocations => self.machine.revocations,
            Kind::Settings => self.machine.settings,
        };
        files == state::Files::Outdated
    }

    /// Returns the names of the files of this kind that would get other contents.
    pub(super) fn changed(&self, kind: Kind) -> impl Iterator<Item = &str> {
        let differs =
            |(text, found): &(String, Option<String>)| found.as_ref() != Some(&settings::checksum(text));
        let changed = self
            .differing
            .iter()
            .filter(move |(name, file)| Kind::of(name) == kind && differs(file));
        changed.map(|(name, _)| &**name)
    }

    /// Returns the files of these kinds that are due, and the calls that fail if the machine's have changed meanwhile.
    pub(super) fn due(&self, kinds: &[Kind]) -> (Files, String) {
        let (mut files, mut calls) = (Files::new(), String::new());
        for (name, (text, found)) in &self.differing {
            if kinds.contains(&Kind::of(name)) && self.is_due(Kind::of(name)) {
                files.push((name.clone(), text.clone()));
                calls += &format!("expect {name} {}\n", found.as_deref().unwrap_or("none"));
            }
        }
        (files, calls)
    }
}
