//! Gathers the state from the folder, the machines and the cluster.

use super::cluster::Survey;
use super::machine::{self, Comparison, Expected, Inspection};
use super::state::{Access, Cluster, Data, Member, State};
use super::{retired, users};
use crate::Result;
use crate::setup::authority::{self, Validity};
use crate::setup::description::{self, Description};
use crate::setup::folder::{Folder, RECORDS};
use crate::setup::founding::Permit;
use crate::setup::prepare::{self, SWITCHED};
use crate::setup::records::Records;
use crate::setup::{installer, replacement, settings, upgrade};
use ctl::Failure;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::time::Instant;

/// How long a member that is running may take to answer before it counts as down. This outlasts an election.
const PATIENCE: Duration = Duration::from_secs(5);
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Session<'a> {
    pub(crate) folder: &'a Folder,
    pub(crate) validity: Validity,
    pub(crate) runtime: Runtime,
    /// Stays the same during a run, even if the file is edited.
    written: String,
    pub(crate) description: Description,
    may_overwrite: bool,
    pub(crate) may_hand_over: bool,
    pub(crate) inspections: BTreeMap<String, Result<Inspection>>,
    pub(crate) comparisons: BTreeMap<String, Comparison>,
    pub(crate) survey: Survey,
    /// Read again only for a new plan, because it takes two calls for each application.
    pub(crate) access: Option<Access>,
}

impl<'a> Session<'a> {
    pub(super) fn new(folder: &'a Folder, may_overwrite: bool, validity: Validity) -> Result<Session<'a>> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        Ok(Session {
            description: prepare::run(folder, validity)?,
            written: folder.read("", "", description::FILE)?,
            runtime: runtime.map_err(Failure::io)?,
            folder,
            validity,
            may_overwrite,
            may_hand_over: false,
            inspections: BTreeMap::new(),
            comparisons: BTreeMap::new(),
            survey: Survey::default(),
            access: None,
        })
    }

    pub(super) fn member(&self, name: &str) -> Result<&description::Member> {
        let missing = || Failure::error(format!("{name} is not in {}", description::FILE));
        self.description.member(name).ok_or_else(missing)
    }

    pub(super) fn ssh(&self, host: &str, calls: &str) -> Result<String> {
        machine::run(self.description.ssh_user.as_deref(), host, calls)
    }

    pub(super) fn pause(&self, duration: Duration) {
        self.runtime
            .block_on(async { tokio::time::sleep(duration).await });
    }

    pub(super) fn inspect(&mut self, name: &str) -> Result {
        let member = self.member(name)?;
        let output = self.ssh(
            member.machine.address(),
            &format!("{}inspect\n", installer::directories(member)),
        );
        self.inspections
            .insert(name.to_owned(), output.map(|output| Inspection::parse(&output)));
        Ok(())
    }

    /// One at a time, because `ssh` may ask about a host key.
    pub(super) fn inspect_all(&mut self) -> Result {
        self.access = None;
        let names = Vec::from_iter(
            self.description
                .members
                .iter()
                .map(|member| member.machine.name.clone()),
        );
        names.iter().try_for_each(|name| self.inspect(name))
    }

    pub(super) fn ask(&mut self, further_urls: &[String]) {
        self.survey = self
            .runtime
            .block_on(Survey::take(self.folder, &self.description, further_urls));
    }

    pub(super) fn is_healthy(&self, member: &description::Member) -> bool {
        let listed = self.survey.listed().unwrap_or_default();
        listed
            .iter()
            .any(|listed| listed.peer_url == member.peer_url && listed.is_started && listed.is_healthy)
    }

    fn is_running(&self, member: &description::Member) -> bool {
        let inspection = self.inspections.get(&member.machine.name);
        matches!(inspection, Some(Ok(found)) if found.is_running())
    }

    /// Asks the cluster again, and compares it and the last inspections with the folder.
    pub(super) fn observe(&mut self) -> Result<State> {
        // The cluster may be running on machines that the description no longer has.
        let records = Records::load(self.folder, &replacement::authorities(self.folder)?)?;
        let former = retired::machines(self.folder, &self.description, &records, self.validity.now_secs)?;
        let hosts = former
            .iter()
            .flat_map(|former| &former.hosts)
            .filter(|host| !authority::is_loopback(host));
        let former_urls = Vec::from_iter(hosts.map(|host| settings::client_url(host)));
        let deadline = Instant::now() + PATIENCE;
        loop {
            self.ask(&former_urls);
            let mut running = self
                .description
                .members
                .iter()
                .filter(|member| self.is_running(member));
            if running.all(|member| self.is_healthy(member)) || Instant::now() > deadline {
                break;
            }
            self.pause(POLL_INTERVAL);
        }
        if self.survey.members.is_some() && self.access.is_none() {
            let read = async {
                users::observe(
                    &self.survey.connect(self.folder, None).await?,
                    &self.description.applications,
                )
                .await
            };
            self.access = Some(self.runtime.block_on(read)?);
        }
        self.follow_roles()?;
        self.description = prepare::with_text(self.folder, &self.written, self.validity)?;
        self.compare()
    }

    /// Records the members that have another role than they joined with.
    fn follow_roles(&self) -> Result {
        let (written, listed) = (
            Description::parse(&self.written)?,
            self.survey.listed().unwrap_or_default(),
        );
        let mut text = String::new();
        for (written, known) in written.members.iter().zip(&self.description.members) {
            let entry = listed
                .iter()
                .find(|listed| listed.peer_url == known.peer_url && listed.name == known.machine.name);
            let answer = entry.and_then(|entry| self.survey.answers.get(&entry.id));
            let is_replica = match entry {
                Some(entry) if !entry.is_learner => false,
                _ => known.is_replica || answer.is_some_and(|answer| answer.state.is_replica),
            };
            if is_replica != written.is_replica {
                text += &format!(
                    "{} {}\n",
                    known.machine.name,
                    if is_replica { "replica" } else { "voter" }
                );
            }
        }
        if !text.is_empty() || self.folder.has("", RECORDS, SWITCHED) {
            self.folder.write("", RECORDS, &vec![(SWITCHED.to_owned(), text)]);
        }
        Ok(())
    }

    fn compare(&mut self) -> Result<State> {
        let folder = self.folder;
        let records = Records::load(folder, &replacement::authorities(folder)?)?;
        let (mut members, mut target_voters) = (Vec::new(), None);
        self.comparisons.clear();
        for member in &self.description.members {
            let name = &member.machine.name;
            if let Some(Ok(found)) = self.inspections.get(name) {
                let former = folder.read("", RECORDS, &upgrade::former_config(name));
                let expected = Expected {
                    member,
                    files: installer::member_files(folder, &self.description, member)?,
                    records: &records,
                    former_settings: former.ok().and_then(|text| settings::parse(&text).ok()),
                    may_overwrite: self.may_overwrite,
                };
                self.comparisons.insert(name.clone(), expected.compare(found));
            }
            let number = |key: &str| settings::text(&member.settings, key)?.parse::<usize>().ok();
            target_voters = target_voters.max(number("target-voters").filter(|target| *target > 0));
            members.push(Member {
                name: name.clone(),
                peer_url: member.peer_url.clone(),
                is_replica: member.is_replica,
                max_learners: number("max-learners").unwrap_or(1),
                machine: self
                    .comparisons
                    .get(name)
                    .map(|comparison| comparison.machine.clone()),
            });
        }
        let cluster = self
            .survey
            .listed()
            .zip(self.access.clone())
            .map(|(members, access)| Cluster {
                members,
                max_learners: self.survey.max_learners(),
                access,
            });
        // This may be a copy of the setup for a drill, which must neither change that cluster nor create its twin.
        let is_elsewhere = (cluster.as_ref())
            .is_some_and(|cluster: &Cluster| members.iter().all(|member| cluster.entry(member).is_none()));
        Ok(State {
            members,
            cluster: cluster.filter(|_| !is_elsewhere),
            may_create: !is_elsewhere
                && !self.survey.is_split
                && Permit::unused(&prepare::permit(folder)?, self.validity.now_secs).is_some(),
            target_voters,
            former: retired::machines(folder, &self.description, &records, self.validity.now_secs)?,
            replacement: replacement::stage(folder)?,
            may_hand_over: self.may_hand_over,
        })
    }

    pub(super) fn has_own_data(&self, name: &str) -> bool {
        self.comparisons
            .get(name)
            .is_some_and(|comparison| comparison.machine.data == Data::Own)
    }
}
