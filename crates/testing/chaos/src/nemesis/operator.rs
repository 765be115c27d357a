//! Actions of an operator who follows docs/recover/outage.md.

use super::Nemesis;
use super::damage::Damage;
use super::power::Moment;
use crate::history::{ActiveFault, Check, Scope};
use crate::plan::{Fault, Step};
use crate::testbed::{self, Counted, POLL};
use etcd_client::{Member, MemberAddOptions};
use std::process::Command;
use support::SplitMix64;
use tokio::time::{sleep, timeout};

impl<'a> Nemesis<'a> {
    pub(super) async fn move_leader(&self, mut step: Step) {
        let testbed = self.testbed;
        let Some(leader) = testbed.leader().await else {
            return;
        };
        if testbed.plan.shape.replicas >= 3 {
            return self.switch_site(leader).await;
        }
        let successor = step.random.pick(&testbed.others(leader));
        let status = testbed.status(successor).await;
        let Some(id) = status.and_then(|status| Some(status.header()?.member_id())) else {
            return;
        };
        let _fault = self.begin(
            Scope::Member(leader),
            format!("move the leadership from m{leader} to m{successor}"),
        );
        let _ = testbed.client(leader).move_leader(id).await;
    }

    /// Moves the voters to the other site. Other faults can interrupt the command, which is then run again.
    async fn switch_site(&self, leader: usize) {
        let (testbed, first) = (self.testbed, 0..self.testbed.plan.shape.members);
        if self.is_replacing.replace(true) {
            return;
        }
        let others = testbed
            .members()
            .filter(|it| first.contains(it) != first.contains(&leader));
        let voters: Vec<String> = others.map(|it| format!("m{it}")).collect();
        let _fault = self.begin(Scope::Member(leader), format!("switch to {}", voters.join(" ")));
        loop {
            let mut command = testbed.quoratectl(testbed.members());
            command.args(["site", "switch"]).args(&voters);
            match tokio::task::spawn_blocking(move || testbed::run(&mut command)).await {
                Ok(Err(error)) => testbed
                    .history
                    .note(format!("  the switch is interrupted: {error}")),
                _ => break,
            }
            sleep(10 * POLL).await;
        }
        self.is_replacing.set(false);
    }

    /// Replaces a healthy member, or one that has lost its disk and was started again.
    pub(super) async fn replace_member(&self, member: usize, mut step: Step) {
        let (testbed, host) = (self.testbed, &self.testbed.hosts[member]);
        if self.is_replacing.get() || !self.damaged.borrow().is_empty() || !self.admit(member, Damage::Severe)
        {
            return;
        }
        let fault = self.begin(Scope::Member(member), format!("{:?} m{member}", step.fault));
        let _may_exit = host.may_exit.add();
        // etcd and earlier releases can take their old ID again.
        if step.fault == Fault::Wipe && !host.runs_other.get() {
            drop(self.wipe(member));
            if timeout(step.duration, testbed.wait_serving([member]))
                .await
                .is_ok()
            {
                testbed.history.violation(
                    Check::Membership,
                    format!("m{member} serves after the loss of its disk"),
                );
            }
        }
        self.replace(member, &mut step.random, Some(&fault)).await;
        self.damaged.borrow_mut().remove(&member);
    }

    /// Removes a member and adds it again. If `fault` is the only one, the removal must succeed.
    pub(super) async fn replace(&self, member: usize, random: &mut SplitMix64, fault: Option<&ActiveFault>) {
        let (testbed, history) = (self.testbed, &self.testbed.history);
        // A cluster has one learner at a time.
        while self.is_replacing.replace(true) {
            sleep(POLL).await;
        }
        self.acted_at.set(history.now());
        loop {
            let via = random.pick(&testbed.others(member));
            if let Some(list) = self.list(via).await {
                let Some(old) = self.find(&list, member) else {
                    break;
                };
                let began = history.now();
                match testbed.client(via).member_remove(old.id()).await {
                    Ok(_) => history.note(format!("  m{member} is removed through m{via}")),
                    Err(error)
                        if error.to_string().contains("timed out")
                            && testbed.plan.shape.others == 0
                            && fault.is_some_and(|fault| fault.is_alone(began)) =>
                    {
                        history.violation(Check::Membership, format!("the removal of m{member} through m{via} has failed without another fault: {error}"));
                    }
                    // For example because the members have not been connected for five seconds.
                    Err(_) => {}
                }
            }
            sleep(2 * POLL).await;
        }
        self.join(member, self.wipe(member), &testbed.others(member), random)
            .await;
        self.is_replacing.set(false);
    }

    /// Kills a member and empties its disk. Keeps it down until the result is dropped.
    fn wipe(&self, member: usize) -> Counted<'a> {
        let down = self.testbed.kill(member);
        let data = &self.testbed.hosts[member].data;
        let emptied = testbed::run(Command::new("find").arg(data).args(["-mindepth", "1", "-delete"]));
        // A power cut must not bring the files back.
        let emptied = emptied.and_then(|()| Ok(rustix::fs::syncfs(std::fs::File::open(data)?)?));
        emptied.expect("the files of a stopped member can be deleted");
        down
    }

    /// Adds a member as a learner, starts it, and promotes it.
    async fn join(&self, member: usize, down: Counted<'_>, voters: &[usize], random: &mut SplitMix64) {
        let testbed = self.testbed;
        let mut down = Some(down);
        loop {
            sleep(2 * POLL).await;
            let via = random.pick(voters);
            let Some(list) = self.list(via).await else {
                continue;
            };
            match self.find(&list, member) {
                None => {
                    let learner = Some(MemberAddOptions::new().with_is_learner());
                    let _ = testbed
                        .client(via)
                        .member_add([&testbed.hosts[member].peer_url], learner)
                        .await;
                }
                Some(_) if down.is_some() => {
                    let listed = testbed
                        .members()
                        .filter(|other| self.find(&list, *other).is_some());
                    testbed.set_flag(member, "initial-cluster", self.initial_cluster(listed));
                    testbed.set_flag(member, "initial-cluster-state", "existing");
                    down = None;
                    self.acted_at.set(testbed.history.now());
                }
                Some(new) if new.is_learner() => drop(testbed.client(via).member_promote(new.id()).await),
                Some(_) => return testbed.wait_serving([member]).await,
            }
        }
    }

    /// Returns the current members.
    async fn list(&self, via: usize) -> Option<Vec<Member>> {
        // The list itself may be stale.
        self.testbed.serves(via).await.then_some(())?;
        Some(
            self.testbed
                .client(via)
                .member_list()
                .await
                .ok()?
                .members()
                .to_vec(),
        )
    }

    fn find<'l>(&self, list: &'l [Member], member: usize) -> Option<&'l Member> {
        list.iter()
            .find(|listed| listed.peer_urls().contains(&self.testbed.hosts[member].peer_url))
    }

    fn initial_cluster(&self, members: impl Iterator<Item = usize>) -> String {
        let urls = members.map(|member| format!("m{member}={}", self.testbed.hosts[member].peer_url));
        urls.collect::<Vec<_>>().join(",")
    }

    /// Loses all followers, and continues from the data of the leader. It has every acknowledged write.
    pub(super) async fn found_again(&self, mut step: Step) {
        let testbed = self.testbed;
        let Some(leader) = testbed.leader().await.filter(|_| testbed.plan.shape.others == 0) else {
            return;
        };
        let _fault = self.begin(Scope::Cluster, format!("{:?} from m{leader}", step.fault));
        let followers = testbed.others(leader);
        // A follower can acknowledge a write just before the leader learns that it is committed.
        let kill_followers = async {
            sleep(5 * POLL).await;
            testbed.wait_serving([leader]).await;
            Vec::from_iter(followers.iter().map(|member| testbed.kill(*member)))
        };
        let down = self.without_clients(&followers, kill_followers).await;
        if testbed.leader().await != Some(leader) {
            return;
        }
        // Lets the leader apply its committed entries.
        sleep(10 * POLL).await;
        if step.fault != Fault::Force {
            if let Err(error) = tokio::task::block_in_place(|| self.restore(leader, &mut step)) {
                testbed
                    .history
                    .violation(Check::Healing, format!("the restore has failed: {error}"));
            }
            drop(down);
            return testbed.wait_serving(testbed.members()).await;
        }
        let stopped = testbed.stop(leader).await;
        testbed.set_flag(leader, "force-new-cluster", true);
        drop(stopped);
        testbed.wait_serving([leader]).await;
        testbed.set_flag(leader, "force-new-cluster", false);
        for (member, down) in followers.into_iter().zip(down) {
            let wiped = self.wipe(member);
            drop(down);
            self.join(member, wiped, &[leader], &mut step.random).await;
        }
    }

    /// Restores all members from a snapshot of one.
    fn restore(&self, source: usize, step: &mut Step) -> anyhow::Result<()> {
        let testbed = self.testbed;
        let token = step.random.next();
        let directory = tempfile::tempdir()?;
        let file = directory.path().join("backup.db");
        testbed::run(testbed.quoratectl([source]).args(["snapshot", "save"]).arg(&file))?;
        for (member, host) in testbed.hosts.iter().enumerate() {
            let _down = self.wipe(member);
            let mut restore = testbed.program("quorateutl");
            restore.args(["snapshot", "restore"]).arg(&file).args([
                format!("--data-dir={}", host.data.display()),
                format!("--name=m{member}"),
                format!("--storage-backend={:?}", testbed.plan.shape.engine).to_lowercase(),
                format!("--initial-advertise-peer-urls={}", host.peer_url),
                format!("--initial-cluster={}", self.initial_cluster(testbed.members())),
                format!("--initial-cluster-token={token}"),
            ]);
            if step.fault == Fault::Restore {
                testbed::run(&mut restore)?;
            } else if !self.cut_during(&mut restore, member, Moment::Restore, &mut step.random)? {
                // If only its last sync was missing, the command refuses to run again, and the member must start.
                let repeated = testbed::run(&mut restore);
                repeated.or_else(|error| host.data.join("member/wal").exists().then_some(()).ok_or(error))?;
            }
        }
        Ok(())
    }
}
