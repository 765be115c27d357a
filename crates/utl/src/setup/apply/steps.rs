//! Carries out the steps of a plan.

use super::machine::Kind;
use super::plan::Step;
use super::session::{POLL_INTERVAL, Session};
use super::state::{Files, Former, State};
use super::{retired, trust, users};
use crate::Result;
use crate::member::quote;
use crate::setup::authority::{self, PEER, SERVER};
use crate::setup::folder::{MEMBERS, RECORDS};
use crate::setup::founding::{PERMIT, Permit};
use crate::setup::settings::{self, CONFIG};
use crate::setup::{installer, prepare, replacement};
use ctl::Failure;
use model::Rejection;
use rpc_client::Client;
use rpc_client::pb::etcdserverpb::{MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest};
use std::time::Duration;
use tokio::time::Instant;

/// How long a member may take to become healthy, and the cluster to accept a change.
pub(super) const TIMEOUT: Duration = Duration::from_secs(120);
/// Shorter than the unit's pause before a restart, so that a member that has exited is noticed.
const INSPECTION_INTERVAL: Duration = Duration::from_secs(2);

/// Lets clients return to a member before the next one stops, and lets a bad setting show its effect.
const SETTLING_TIME: Duration = Duration::from_secs(3);

pub(super) enum Outcome {
    /// With what the machine has to say.
    Done(String),
    /// The cluster is not ready, or the result is unknown. The next state decides.
    Again(rpc_client::Error),
}

impl Session<'_> {
    pub(super) fn execute(&mut self, step: &Step, state: &State) -> Result<Outcome> {
        let said = match step {
            Step::Certificates(name) => {
                self.install(name, &[Kind::Certificates], "refuse_other_data\ninstall_files")?
            }
            Step::Revocations(name) => {
                self.install(name, &[Kind::Revocations], "refuse_other_data\ninstall_files")?
            }
            Step::Install(name) if self.has_own_data(name) => {
                self.install(name, Kind::ALL, "refuse_other_data\ninstall_files")?
            }
            Step::Install(name) => self.install(name, Kind::ALL, "expect_no_data\ninstall_member")?,
            Step::Restart { name, .. } => {
                let calls = "refuse_other_data\nbegin_trial\nmark_outdated\ninstall_files\nrestart";
                self.install(name, &[Kind::Settings], calls)?
            }
            Step::Verify(name) => self.verify(name)?,
            Step::Permit(name) => {
                let permit = Permit::unused(&prepare::permit(self.folder)?, self.validity.now_secs);
                self.on(name, permit.map_or(0, |permit| permit.expiry_secs()), "")?
            }
            Step::ClosePermit => self.close_permit()?,
            Step::Found(name) => self.found(name, state)?,
            Step::SetAside(name) => self.on(name, 0, "set_aside")?,
            Step::Join(name) => self.join(name)?,
            Step::Forget(former) => self.forget(former)?,
            Step::Advance(stage) => {
                replacement::set_stage(self.folder, *stage);
                String::new()
            }
            Step::Dismiss(name) => {
                // First, because only the role remembers that this is due.
                retired::forget_application(self.folder, name, self.validity)?;
                self.folder.save()?;
                return self.call(None, async |client| users::dismiss(client, name).await);
            }
            Step::EnableAuth { .. } => return self.call(None, users::enable),
            Step::Grant(name) => {
                let wanted = self
                    .description
                    .applications
                    .get(name)
                    .cloned()
                    .unwrap_or_default();
                return self.call(None, async |client| users::grant(client, name, &wanted).await);
            }
            Step::Remove { id, .. } => {
                let request = MemberRemoveRequest { id: *id };
                return self.call(Some(*id), async |client| {
                    client.member_remove(request).await.map(drop)
                });
            }
            Step::Add(name) => {
                let request = MemberAddRequest {
                    peer_urls: vec![self.member(name)?.peer_url.clone()],
                    is_learner: true,
                };
                return self.call(None, async |client| client.member_add(request).await.map(drop));
            }
            Step::Promote(name) => {
                let member = state.members.iter().find(|member| member.name == *name);
                let entry = state
                    .cluster
                    .as_ref()
                    .zip(member)
                    .and_then(|(cluster, member)| cluster.entry(member));
                let request = MemberPromoteRequest {
                    id: entry.map_or(0, |entry| entry.id),
                };
                return self.call(None, async |client| {
                    client.member_promote(request).await.map(drop)
                });
            }
        };
        if let Some(name) = step.machine() {
            self.inspect(name)?;
        }
        Ok(Outcome::Done(said))
    }

    fn call(
        &self,
        leaving: Option<u64>,
        change: impl AsyncFnOnce(&Client) -> rpc_client::Result<()>,
    ) -> Result<Outcome> {
        const NOT_YET: [Rejection; 5] = [
            Rejection::UnhealthyCluster,
            Rejection::MemberNotEnoughStarted,
            Rejection::LearnerNotReady,
            // Automatic replacement has been faster.
            Rejection::MemberNotLearner,
            Rejection::MemberNotFound,
        ];
        match self
            .runtime
            .block_on(async { change(&self.survey.connect(self.folder, leaving).await?).await })
        {
            Ok(()) => Ok(Outcome::Done(String::new())),
            Err(error) if error.is_transient() || NOT_YET.iter().any(|rejection| error.is(*rejection)) => {
                Ok(Outcome::Again(error))
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Makes calls on a member's machine, which may create the cluster until the deadline.
    fn on(&self, name: &str, deadline_secs: i64, calls: &str) -> Result<String> {
        let member = self.member(name)?;
        let begin = installer::begin(self.folder, &self.description, member, deadline_secs)?;
        self.ssh(member.machine.address(), &format!("{begin}{calls}\n"))
    }

    /// Returns the files of these kinds that are due, and the calls that guard the machine's.
    fn due(&self, name: &str, kinds: &[Kind]) -> Result<(authority::Files, String)> {
        let due = self.comparisons.get(name).map(|comparison| comparison.due(kinds));
        let (files, guards) = due.unwrap_or_default();
        if files.iter().any(|(file, _)| {
            [SERVER, PEER]
                .iter()
                .any(|pair| file.starts_with(&format!("{pair}.")))
        }) {
            installer::check_pairs(
                self.folder,
                MEMBERS,
                name,
                &[SERVER, PEER],
                self.validity.now_secs,
            )?;
        }
        Ok((files, guards + "refuse_outdated_setup\n"))
    }

    fn install(&self, name: &str, kinds: &[Kind], calls: &str) -> Result<String> {
        let (files, guards) = self.due(name, kinds)?;
        self.on(name, 0, &format!("{}{guards}{calls}", installer::stage(&files)))
    }

    /// Tries the new files on a machine without installing them. A dry run sends no certificate, because those may be unsaved.
    pub(super) fn check(&self, name: &str, is_dry_run: bool) -> Result {
        let kinds = if is_dry_run {
            &[Kind::Revocations, Kind::Settings]
        } else {
            Kind::ALL
        };
        let (mut files, mut calls) = self.due(name, kinds)?;
        if self
            .comparisons
            .get(name)
            .is_some_and(|it| it.machine.certificates == Files::Outdated)
        {
            trust::check(
                self.folder,
                &self.description,
                self.member(name)?,
                self.validity.now_secs,
            )?;
        }
        let is_new = !self.has_own_data(name);
        if is_new && is_dry_run {
            return Ok(());
        }
        if is_new {
            // The check of a replica fails until the cluster expects it.
            let config = self
                .description
                .config(self.member(name)?)?
                .replace("\nreplica: true\n", "\n");
            files.retain(|(file, _)| file != CONFIG);
            files.push((CONFIG.to_owned(), config));
            calls += "create_logs\n";
        }
        if is_new
            || self
                .comparisons
                .get(name)
                .is_some_and(|it| it.machine.settings == Files::Outdated)
        {
            calls += "check_staged\n";
        }
        self.on(name, 0, &format!("{}{calls}", installer::stage(&files)))
            .map(drop)
    }

    /// Waits until a member is healthy. Otherwise returns why it is not.
    fn await_health(&mut self, name: &str) -> Result<Result<(), String>> {
        let (member, began) = (self.member(name)?.clone(), Instant::now());
        let (mut first_pid, mut inspected) = (None, None::<Instant>);
        loop {
            self.ask(&[]);
            if self.is_healthy(&member) {
                return Ok(Ok(()));
            }
            if inspected.is_none_or(|at| at.elapsed() > INSPECTION_INTERVAL) {
                self.inspect(name)?;
                inspected = Some(Instant::now());
            }
            let has_exited = matches!(
                self.inspections.get(name),
                Some(Ok(found)) if !found.is_running() || *first_pid.get_or_insert_with(|| found.pid.clone()) != found.pid
            );
            if has_exited || began.elapsed() > TIMEOUT {
                let log = self
                    .ssh(member.machine.address(), "print_log\n")
                    .unwrap_or_default();
                let mut reason = format!("{name} has exited");
                if !has_exited {
                    reason = format!("{name} is not healthy after {} seconds", TIMEOUT.as_secs());
                    reason.extend(
                        self.survey
                            .errors
                            .get(&member.client_url)
                            .map(|error| format!(": {error}")),
                    );
                }
                return Ok(Err(format!("{reason}. Its log ends with:\n{}", log.trim_end())));
            }
            self.pause(POLL_INTERVAL);
        }
    }

    /// A member serves even if nobody can connect to it, over the connections that it opens itself. Two such members don't.
    fn check_peer_port(&self, name: &str) -> Result<Result<(), String>> {
        let url = &self.member(name)?.peer_url;
        let port = url.rsplit(':').next().unwrap_or_default().trim_end_matches('/');
        let call = format!("can_connect {} {}\n", quote(settings::host(url)), quote(port));
        let others = self
            .description
            .members
            .iter()
            .filter(|other| other.machine.name != name && self.is_healthy(other));
        let mut answers = others
            .filter_map(|other| self.ssh(other.machine.address(), &call).ok())
            .peekable();
        if answers.peek().is_none() || answers.any(|answer| !answer.is_empty()) {
            return Ok(Ok(()));
        }
        Ok(Err(format!(
            "no other member can connect to {name} at {url}. Check listen-peer-urls and the firewall."
        )))
    }

    fn verify(&mut self, name: &str) -> Result<String> {
        let mut health = self.await_health(name)?;
        if health.is_ok() {
            self.pause(SETTLING_TIME);
            health = self.await_health(name)?.and(self.check_peer_port(name)?);
        }
        let Err(reason) = health else {
            return self.on(name, 0, "end_trial");
        };
        let result = match self.on(name, 0, "put_back") {
            Err(failure) => format!(
                "Its old files could not be put back, so run this command again when it is reachable. {}",
                failure.message.unwrap_or_default()
            ),
            Ok(_) if self.await_health(name)?.is_ok() => {
                "It has its old files again, and is healthy.".to_owned()
            }
            Ok(_) => "It has its old files again, but is not healthy with them either.".to_owned(),
        };
        Err(Failure::error(format!(
            "{reason}\n{result}\nNo further machine was changed."
        )))
    }

    fn close_permit(&self) -> Result<String> {
        self.folder.remove("", RECORDS, [PERMIT.to_owned()]);
        for member in &self.description.members {
            let config = (CONFIG.to_owned(), self.description.config(member)?);
            self.folder.write(MEMBERS, &member.machine.name, &vec![config]);
        }
        self.folder.save().map(|()| String::new())
    }

    fn found(&mut self, name: &str, state: &State) -> Result<String> {
        let calls = "expect_no_data\nmay_create || fail 'the permission to create the cluster has expired'\n\
                     install_member\nend_trial\nstart_new_cluster";
        let said = self.install(name, Kind::ALL, calls)?;
        let mut others = state
            .members
            .iter()
            .filter(|other| !other.is_replica && other.name != name);
        if others.all(|other| other.has(|it| it.is_running)) {
            self.await_health(name)?.map_err(Failure::error)?;
            // With automatic replacement, the members get their data only now.
            self.inspect_all()?;
        }
        Ok(said)
    }

    fn join(&mut self, name: &str) -> Result<String> {
        let calls = "expect_no_data\nrm -f \"$TICKET\"\ninstall_member\nend_trial\nstart";
        let said = self.install(name, Kind::ALL, calls)?;
        self.await_health(name)?
            .and(self.check_peer_port(name)?)
            .map_err(Failure::error)?;
        Ok(said)
    }

    fn forget(&self, former: &Former) -> Result<String> {
        let token = &self.description.members[0].token;
        let hosts = Vec::from_iter(former.hosts.iter().filter(|host| !authority::is_loopback(host)));
        let retire = |host: &str| {
            self.ssh(
                host,
                &format!(
                    "retire {} {} {}\n",
                    quote(&former.name),
                    quote(token),
                    quote(host)
                ),
            )
        };
        // With several hosts, the certificate does not say which is the machine's, and which a load balancer's.
        let is_stopped = matches!(hosts[..], [host] if retire(host).is_ok());
        retired::forget_machine(self.folder, &self.description, former, self.validity)?;
        if is_stopped {
            return Ok(String::new());
        }
        Ok("It could not be stopped. If its machine still exists, run this on it: systemctl disable --now quorate\n".to_owned())
    }
}
