//! Puts the steps, the problems and the status into words.

use super::machine::{Inspection, Kind};
use super::plan::Step;
use super::preview::Problem;
use super::session::Session;
use super::state::{Data, Member, State};
use super::users;
use crate::Result;
use crate::setup::authority::{self, CA, PEER, PEER_CA, SERVER};
use crate::setup::description::FILE;
use crate::setup::folder::{AUTHORITIES, CLIENTS, MEMBERS, SECRETS};
use crate::setup::replacement::Stage;
use crate::setup::settings::{CONFIG, Difference};
use crate::setup::{installer, proxy};
use rpc_client::pb::authpb::permission::Type;
use serde::Serialize;
use std::collections::BTreeSet;
use x509::Certificate;

const CREDENTIALS: &str = "credentials.env";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MemberStatus {
    name: String,
    address: String,
    /// `voter`, `replica` or `learner`, or `None` if it is not known to be in the cluster.
    role: Option<&'static str>,
    healthy: bool,
    reachable: bool,
    installed_version: Option<String>,
    running_version: Option<String>,
    changed_by_hand: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct CertificateStatus {
    /// A path in the setup, or `MEMBER:PATH` on a machine.
    file: String,
    not_after: String,
}

#[derive(Serialize)]
pub(super) struct Status {
    members: Vec<MemberStatus>,
    certificates: Vec<CertificateStatus>,
    notes: Vec<String>,
}

impl Status {
    pub(super) fn text(&self) -> String {
        let or_dash = |text: Option<&str>| text.unwrap_or("-").to_owned();
        let row = |member: &MemberStatus| {
            vec![
                member.name.clone(),
                member.address.clone(),
                or_dash(member.role),
                member.healthy.to_string(),
                or_dash(member.installed_version.as_deref()),
                or_dash(member.running_version.as_deref()),
                member.changed_by_hand.join(" "),
            ]
        };
        let titles = [
            "member",
            "address",
            "role",
            "healthy",
            "installed",
            "running",
            "changed by hand",
        ];
        let dates = (self.certificates.iter()).map(|one| vec![one.file.clone(), one.not_after.clone()]);
        ctl::go::table(&titles, &Vec::from_iter(self.members.iter().map(row)))
            + &ctl::go::table(&["certificate", "valid until"], &Vec::from_iter(dates))
            + &String::from_iter(self.notes.iter().map(|note| format!("{note}\n")))
    }
}

fn line(difference: &Difference) -> String {
    let [old, new] = [&difference.old, &difference.new].map(|value| value.as_deref().unwrap_or("(not set)"));
    format!("\n    {}: {old} -> {new}", difference.key)
}

impl Session<'_> {
    pub(super) fn status(&self, state: &State) -> Result<Status> {
        let (mut members, mut certificates) = (Vec::new(), Vec::new());
        let mut note_date = |file: String, certificate: &Certificate| {
            let not_after = jiff::Timestamp::from_second(certificate.not_after().0)
                .unwrap_or_default()
                .to_string();
            certificates.push(CertificateStatus { file, not_after });
        };
        for (member, described) in state.members.iter().zip(&self.description.members) {
            let found = self
                .inspections
                .get(&member.name)
                .and_then(|found| found.as_ref().ok());
            let entry = state.cluster.as_ref().and_then(|cluster| cluster.entry(member));
            let answer = self
                .survey
                .answers
                .values()
                .find(|answer| answer.url == described.client_url);
            members.push(MemberStatus {
                name: member.name.clone(),
                address: described.machine.address().to_owned(),
                role: entry.map(|entry| match (entry.is_learner, member.is_replica) {
                    (false, _) => "voter",
                    (true, true) => "replica",
                    (true, false) => "learner",
                }),
                healthy: entry.is_some_and(|entry| entry.is_healthy),
                reachable: found.is_some(),
                installed_version: found.map(|found| found.version.clone()),
                running_version: answer.and_then(|answer| answer.version.clone()),
                changed_by_hand: self
                    .comparisons
                    .get(&member.name)
                    .map(|it| it.by_hand.clone())
                    .unwrap_or_default(),
            });
            for pair in [SERVER, PEER] {
                if let Some(certificate) = found.and_then(|found| found.certificate(pair)) {
                    note_date(format!("{}:/etc/quorate/{pair}.pem", member.name), &certificate);
                }
            }
        }
        for name in self.folder.names(CLIENTS)? {
            note_date(
                format!("{CLIENTS}/{name}/{name}.pem"),
                &self.folder.certificate(CLIENTS, &name, &name)?,
            );
            // Not every client has a proxy, and a damaged certificate gets a note.
            let stem = proxy::stem(&name);
            if let Ok(certificate) = self.folder.certificate(CLIENTS, &name, &stem) {
                note_date(format!("{CLIENTS}/{name}/{stem}.pem"), &certificate);
            }
        }
        for ca in [CA, PEER_CA] {
            note_date(
                format!("{AUTHORITIES}/{ca}.pem"),
                &self.folder.certificate(AUTHORITIES, "", ca)?,
            );
        }
        let versions = members
            .iter()
            .flat_map(|member| [&member.installed_version, &member.running_version]);
        let mut notes = self.notes();
        if BTreeSet::from_iter(versions.flatten()).len() > 1 {
            notes.push(
                "The versions differ. To finish the upgrade, follow docs/operate/upgrade.md.".to_owned(),
            );
        }
        Ok(Status {
            members,
            certificates,
            notes,
        })
    }

    /// Returns what the operator should know, although no step follows from it.
    pub(super) fn notes(&self) -> Vec<String> {
        let note = |name: &str, role: &str| {
            format!(
                "{name} stays a {role}, although {FILE} says otherwise. A member that has joined changes its role only by `quoratectl site`."
            )
        };
        let switched = self
            .description
            .members
            .iter()
            .filter(|member| member.is_switched);
        let role = |is_replica: bool| if is_replica { "replica" } else { "voter" };
        let mut notes =
            Vec::from_iter(switched.map(|member| note(&member.machine.name, role(member.is_replica))));
        for answer in self.survey.answers.values() {
            notes.extend(
                answer
                    .errors
                    .iter()
                    .map(|error| format!("Warning: {} reports: {error}", answer.url)),
            );
        }
        for (name, _) in self
            .inspections
            .iter()
            .filter(|(_, found)| found.as_ref().is_ok_and(Inspection::exposes_secrets))
        {
            notes.push(format!("Warning: all users of {name} can read a secret in /etc/quorate. Restrict it with `chmod o=`, and replace it."));
        }
        for (name, found) in &self.inspections {
            let is_described =
                self.folder.has("", SECRETS, CREDENTIALS) || self.folder.has(MEMBERS, name, CREDENTIALS);
            if !is_described && found.as_ref().is_ok_and(|found| found.has_installed(CREDENTIALS)) {
                notes.push(format!("Warning: {name} still has {CREDENTIALS}, which the setup lacks. To withdraw it, put an empty one into {SECRETS}."));
            }
        }
        for name in self.folder.names(CLIENTS).unwrap_or_default() {
            if proxy::is_unusable(self.folder, &name, self.validity.now_secs) {
                notes.push(format!(
                    "Warning: {CLIENTS}/{name}/{}.pem or its key is unusable. Repair them, or move both away and run \
                     `setup renew {name}`.",
                    proxy::stem(&name)
                ));
            }
        }
        notes
    }

    /// Returns the files and the settings that a step installs.
    fn details(&self, name: &str, kinds: &[Kind]) -> String {
        let Some(comparison) = self.comparisons.get(name) else {
            return String::new();
        };
        let (due, _) = comparison.due(kinds);
        let is_due = |file: &str| due.iter().any(|(name, _)| name == file);
        let mut text = String::new();
        if self.has_own_data(name) && is_due(CONFIG) {
            text.extend(comparison.settings.iter().map(line));
        }
        for file in kinds
            .iter()
            .flat_map(|kind| comparison.changed(*kind))
            .filter(|file| is_due(file))
        {
            if comparison.by_hand.iter().any(|other| other == file) {
                text += &format!("\n    {file} was changed by hand, and is overwritten");
            } else if self.has_own_data(name)
                && file != CONFIG
                && comparison.changed(Kind::Settings).any(|other| other == file)
            {
                text += &format!("\n    {file} gets new contents");
            }
        }
        text
    }

    /// Returns `None` for a step that is only bookkeeping.
    pub(super) fn describe(&self, step: &Step, state: &State) -> Option<String> {
        let is_running = |name: &str| {
            state
                .members
                .iter()
                .any(|it| it.name == name && it.has(|it| it.is_running))
        };
        Some(match step {
            Step::Permit(_) | Step::ClosePermit => return None,
            Step::Certificates(name) => format!(
                "{name}: install its certificates{}",
                self.details(name, &[Kind::Certificates])
            ),
            Step::Revocations(name) => format!(
                "{name}: install the revocation list{}",
                self.details(name, &[Kind::Revocations])
            ),
            Step::Install(name) => {
                let start = if is_running(name) { "restart" } else { "start" };
                format!(
                    "{name}: install its files, without a {start}{}",
                    self.details(name, &[Kind::Settings])
                )
            }
            Step::Restart { name, interrupts } => {
                let start = if is_running(name) { "restart" } else { "start" };
                let effect = if *interrupts {
                    ", which interrupts a cluster of this size"
                } else {
                    ""
                };
                format!(
                    "{name}: {start} it{effect}{}",
                    self.details(name, &[Kind::Settings])
                )
            }
            Step::Verify(name) => format!("{name}: wait until it is healthy"),
            Step::Found(name) => format!(
                "{name}: install and start it as a member of a new cluster{}",
                self.details(name, Kind::ALL)
            ),
            Step::EnableAuth { is_used: false } => "turn on authentication".to_owned(),
            Step::EnableAuth { is_used: true } => {
                "turn on authentication, which locks out all clients that have no user".to_owned()
            }
            Step::Grant(name) => self.describe_grant(name),
            Step::Dismiss(name) => {
                format!("application {name}: delete its user, and revoke its certificates. Its keys stay")
            }
            Step::Remove {
                name,
                peer_url,
                has_lost_data,
                ..
            } => {
                let name = if name.is_empty() {
                    "the member that has never started"
                } else {
                    name
                };
                let reason = if *has_lost_data {
                    ", because its machine has no data. If a disk is only not mounted, mount it instead"
                } else {
                    ""
                };
                format!("remove {name} at {peer_url} from the cluster{reason}")
            }
            Step::SetAside(name) => {
                format!("{name}: set aside the data on its machine, which is that of a former member")
            }
            Step::Add(name) => format!("{name}: add it to the cluster as a learner"),
            Step::Join(name) => format!("{name}: install and start it{}", self.details(name, Kind::ALL)),
            Step::Promote(name) => format!("{name}: make it a voter"),
            Step::Forget(former) => {
                let hosts = Vec::from_iter(
                    former
                        .hosts
                        .iter()
                        .map(String::as_str)
                        .filter(|host| !authority::is_loopback(host)),
                );
                format!(
                    "stop the former {} at {}, and revoke its certificates",
                    former.name,
                    hosts.join(",")
                )
            }
            Step::Advance(Stage::Trust | Stage::Clients) => {
                "issue certificates from the new CAs for peers and clients".to_owned()
            }
            Step::Advance(Stage::Servers) => {
                "serve with the new CA, which locks out all clients that still use their old folder"
                    .to_owned()
            }
            Step::Advance(Stage::Finish) => "stop trusting the old CAs".to_owned(),
        })
    }

    fn describe_grant(&self, name: &str) -> String {
        let mut text = format!("application {name}: set up its user, with only these permissions");
        for permission in self.description.applications.get(name).into_iter().flatten() {
            let kind = if permission.perm_type() == Type::Read {
                "read"
            } else {
                "read and write"
            };
            text += &format!("\n    {kind} {}", ctl::go::quote(&permission.key));
        }
        text
    }

    pub(super) fn explain(&self, problem: &Problem, state: &State) -> String {
        let apply = installer::command(self.folder.dir(), "apply");
        let error_of = |name: &str| {
            let error = self
                .description
                .member(name)
                .and_then(|member| self.survey.errors.get(&member.client_url));
            error.map(|error| format!(" ({error})")).unwrap_or_default()
        };
        let is_empty = |member: &Member| member.has(|it| it.data == Data::None);
        match problem {
            Problem::Unreachable(name) => {
                let failure = self.inspections.get(name).and_then(|found| found.as_ref().err());
                let cause = failure
                    .and_then(|failure| failure.message.as_deref())
                    .unwrap_or_default();
                format!("{name} is left as it is, because its machine could not be inspected. {cause}")
            }
            Problem::ChangedByHand(name) => {
                let Some(comparison) = self.comparisons.get(name) else {
                    return String::new();
                };
                let has_config = comparison.by_hand.iter().any(|file| file == CONFIG);
                format!(
                    "{name} keeps files that were changed by hand: {}. Make the same change in the setup, or add --overwrite.{}",
                    comparison.by_hand.join(", "),
                    String::from_iter(comparison.settings.iter().filter(|_| has_config).map(line))
                )
            }
            Problem::OtherData(name) => format!(
                "the machine of {name} has data that is not this member's. Check its address and the token in {FILE}. If they are \
                 right, run `systemctl stop quorate` and `quorateutl member set-aside` on it."
            ),
            Problem::NotCreated => {
                "the cluster is not created before the machines of all voters are ready.".to_owned()
            }
            Problem::NoQuorum if self.survey.is_split => {
                "the members belong to different clusters, so none is changed. Follow docs/recover/split-brain.md."
                    .to_owned()
            }
            Problem::NoQuorum if self.survey.members.is_some() => format!(
                "the cluster is running on machines that {FILE} does not have, and is left as it is. To move it, keep one of them \
                 in the description until the new members have joined."
            ),
            Problem::NoQuorum if self.survey.answers.is_empty() && state.members.iter().all(is_empty) => format!(
                "no machine in {FILE} has data. If the disks are only not mounted, mount them. If a former machine still has its data, \
                 follow docs/recover/outage.md, and otherwise docs/recover/restore.md. Only if the cluster has never run, allow its \
                 creation again with: {}",
                installer::allow_command(self.folder)
            ),
            Problem::NoQuorum => format!(
                "no voter answers with a quorum{}. Start the members that are down with `systemctl start --no-block quorate`, or \
                 follow docs/recover/outage.md, or docs/recover/restore.md if all data is lost. Only if the cluster has never run, allow its creation again with: {}",
                error_of(&state.members[0].name),
                installer::allow_command(self.folder)
            ),
            Problem::Unhealthy(name) => format!(
                "{name} is not healthy{}. Read its log with `journalctl -u quorate`.",
                error_of(name)
            ),
            Problem::RestartWaits(name) => {
                format!("{name} is not restarted while another voter is down or untested.")
            }
            Problem::RevocationWaits => {
                "the revocation list is not installed before most voters have their current certificates."
                    .to_owned()
            }
            Problem::NoRoom(name) => format!(
                "{name} cannot join, because the cluster has no room for another learner. Raise max-learners in {FILE}."
            ),
            Problem::JoinWaits(name) => format!(
                "{name} joins only when all voters are healthy, and no member has its name, address or machine."
            ),
            Problem::RemovalWaits(member) => format!(
                "{member} is removed only when the described voters have joined, and have a quorum without it."
            ),
            Problem::ForeignUser(name) => format!(
                "the user {name} was not created by the setup, and is left alone. To hand it over, run `quoratectl role add {role}` \
                 and `quoratectl user grant-role {name} {role}`.",
                role = users::role(name)
            ),
            Problem::ReplacementWaits if state.replacement == Some(Stage::Clients) => {
                format!(
                    "the old CAs are still in use. When all clients have been restarted with their new folders, run `{apply}`."
                )
            }
            Problem::ReplacementWaits => {
                "the CAs are not replaced before all members have their current certificates.".to_owned()
            }
        }
    }
}
