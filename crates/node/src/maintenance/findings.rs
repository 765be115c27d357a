//! The problems that a node knows without a measurement. Its status, the health checks and the console all use this list.

use super::Maintenance;
use model::pb::etcdserverpb::AlarmType;
use model::pb::quorate::console::v1::Finding;
use model::pb::quorate::console::v1::finding::Kind;
use model::{MemberId, Rejection, sentences};
use startup::repair::Damage;

impl Maintenance<'_> {
    /// Returns [`crate::LogArchive::restorable`] of the continuous backup.
    pub fn backup_restorable(self) -> Option<(model::Revision, std::time::Duration)> {
        self.node.resources.archive.as_ref()?.restorable()
    }

    /// Returns the current problems of this member. Needs neither a quorum nor a disk.
    pub fn findings(self) -> Vec<Finding> {
        let (node, mut found) = (self.node, Vec::new());
        if self.node.leader().is_none() {
            found.push(Kind::NoLeader.found(Rejection::NoLeader.message()));
        }
        if *node.leadership.is_unreachable.borrow() {
            found.push(Kind::BrokenLink.found("it cannot connect to the leader, and so renews no leases"));
        }
        for alarm in self.node.state.alarms().list(AlarmType::None as i32) {
            let kind = match alarm.alarm() {
                AlarmType::Nospace => Kind::StoreFull,
                AlarmType::Corrupt => Kind::DataDiffers,
                AlarmType::None => Kind::Unknown,
            };
            found.push(kind.found(sentences::alarm(&alarm)));
        }
        let backup = node
            .resources
            .archive
            .as_ref()
            .and_then(|archive| archive.problem(node.clock.time_of_day()));
        found.extend(backup.map(|detail| Kind::BackupBehind.found(detail)));
        if self.node.engine.status().disk_stalled {
            found.push(
                Kind::StalledLog
                    .found("its disk has not completed a write of the log for an election timeout"),
            );
        }
        found.extend(node.fitness.lock().findings());
        let kind = if self.state.divergence.split_brain.get() == 1 {
            Kind::SplitBrain
        } else {
            Kind::DivergedPeer
        };
        found.extend(
            self.state
                .divergence
                .problem
                .lock()
                .as_ref()
                .map(|detail| kind.found(detail)),
        );
        let failures = node.failing_work.messages(node.clock.now());
        found.extend(failures.into_iter().map(|detail| Kind::FailingWork.found(detail)));
        found.extend(self.damage().as_ref().map(corrupt_files));
        found.extend(self.open_peer_port());
        found
    }

    fn open_peer_port(self) -> Option<Finding> {
        let (cluster, members) = (
            self.node.state.cluster(),
            self.node.resources.peers.members_without_proof(),
        );
        let name = |id: &MemberId| match cluster.member(*id).filter(|member| !member.name.is_empty()) {
            Some(member) => member.name.clone(),
            None => id.to_string(),
        };
        let names = Vec::from_iter(members.iter().map(name)).join(", ");
        let detail = format!("its peer port is open to anyone, because etcd or Quorate 0.6 runs on {names}");
        (!members.is_empty()).then(|| Kind::OpenPeerPort.found(detail))
    }

    /// Returns the errors of the status. Installers replace a member that has one, so whatever a replacement would not
    /// cure must stay out of this list.
    pub(super) fn status_errors(self) -> Vec<String> {
        let lasting = self.findings().into_iter().filter(|finding| {
            matches!(
                finding.kind(),
                Kind::NoLeader
                    | Kind::StoreFull
                    | Kind::DataDiffers
                    | Kind::BackupBehind
                    | Kind::Settings
                    | Kind::SplitBrain
                    | Kind::DivergedPeer
                    | Kind::FailingWork
                    | Kind::CorruptFiles
                    | Kind::Unknown
            )
        });
        lasting.map(|finding| finding.detail).collect()
    }
}

fn corrupt_files(Damage { part, reason }: &Damage) -> Finding {
    Kind::CorruptFiles.found(format!("the {} is corrupt: {reason}", part.name()))
}
