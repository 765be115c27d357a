//! Compares the speed of the members, and acts on it: a leader hands over (`handover`), and a follower reports that it
//! lags (`lagging`).

use std::collections::BTreeMap;
use std::time::Duration;

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};
use support::seeded_bugs::{SeededBug, seeded_bug};

use super::apply_lag::ApplyLag;
use super::handover::{Candidate, Handover, HandoverPolicy, Leader, SLOW_MS, Time};
use super::lagging::{LagDetector, LeaderHealth};
use super::reports::{self, Observations, Report};
use super::speed::{Activity, Speed};
use crate::consensus::log::writes::Writes;
use crate::consensus::raft_node::RaftNode;
use crate::consensus::replication::probes::Probes;
use crate::{DEFAULT_LEADER_PRIORITY, HandoverReason, Health, Notice};

/// Heartbeats that a member misses in the fastest restart.
const RESTART_TICKS_MIN: u64 = 2;

/// Ticks for which a heartbeat or its response counts. They arrive with each tick, however long they travel.
const REPORT_TICKS: u64 = 3;

/// Ticks for which a handover waits for the commit of the last entry; the first may be a fraction of an interval.
const DRAIN_TICKS: u64 = 2;

/// Duration of a sync from which a follower applies entries without waiting for it.
const SLOW_SYNC_MS: u64 = 10;

pub(crate) struct HealthMonitor {
    pub(crate) apply_lag: ApplyLag,
    pub(crate) is_disk_stalled: bool,
    tick_ms: u64,
    priority: u16,
    log: Speed,
    store: Speed,
    policy: HandoverPolicy,
    /// Whether a leader may hand over for a priority or a slow disk.
    pub(crate) may_hand_over: bool,
    detector: LagDetector,
    /// This member's report as a follower and as a leader, as of the last tick.
    report: Report,
    is_healthy_leader: bool,
    /// The leader's last report, and its tick.
    leader_report: (LeaderHealth, u64),
    observations: Observations,
    /// The handover that waits for the last commit, and the tick at which it was decided.
    draining: Option<(u64, u64)>,
    /// The handover or transfer that the caller has not been told.
    pub(crate) started: Option<Notice>,
    /// This member has handed over for a stall that still lasts.
    leaves_stalled: bool,
    /// Ticks for which this member has been unable to serve because of its log.
    log_wait_ticks: u64,
    /// Members whose process seems to be gone, with the tick of the report.
    down: BTreeMap<u64, u64>,
    /// The leader that has asked this member to take over, and the term that followed.
    predecessor: Option<(u64, u64)>,
    asked_tick: u64,
    /// The term in `predecessor`, which is kept when that member stops.
    asked_term: u64,
    successor: Option<u64>,
    /// The members without which the leader could commit nothing. A follower knows that only of itself.
    needed: Vec<u64>,
    /// Tick until which a follower counts as needed, because an older heartbeat can arrive after the one that said so.
    needed_until: u64,
}

impl Default for HealthMonitor {
    fn default() -> Self {
        Self {
            apply_lag: ApplyLag::default(),
            is_disk_stalled: false,
            tick_ms: 100,
            priority: DEFAULT_LEADER_PRIORITY,
            log: Speed::default(),
            store: Speed::default(),
            policy: HandoverPolicy::default(),
            may_hand_over: true,
            detector: LagDetector::default(),
            report: Report {
                priority: DEFAULT_LEADER_PRIORITY,
                ..Report::default()
            },
            is_healthy_leader: false,
            leader_report: (LeaderHealth::Unhealthy, 0),
            observations: Observations::default(),
            draining: None,
            started: None,
            leaves_stalled: false,
            log_wait_ticks: 0,
            down: BTreeMap::new(),
            predecessor: None,
            asked_tick: 0,
            asked_term: 0,
            successor: None,
            needed: Vec::new(),
            needed_until: 0,
        }
    }
}

impl HealthMonitor {
    /// Forgets what belongs to the last term or role.
    pub(crate) fn role_changed(&mut self) {
        self.policy.reset();
        self.observations = Observations::default();
        self.draining = None;
        self.successor = None;
    }

    /// Records a transfer that a caller has requested. It replaces a handover.
    pub(crate) fn transfer_requested(&mut self) {
        self.draining = None;
        self.started = Some(Notice::Transfer);
        self.report.transferred_on_request = true;
    }

    /// Returns whether a leader must let proposals wait: for a handover, or for state machines that lag.
    pub(crate) fn holds_proposals(&self, raft: &RaftNode) -> bool {
        self.draining.is_some() || self.apply_lag.holds_proposals(raft)
    }

    pub(crate) fn reported_down(&mut self, raft: &RaftNode, id: u64) {
        if raft.is_voter(id) {
            self.down.insert(id, raft.now());
        }
    }

    pub(crate) fn heard_from(&mut self, id: u64) {
        self.down.remove(&id);
    }

    pub(crate) fn is_lagging(&self) -> bool {
        self.detector.is_lagging
    }

    /// Returns whether a follower has reported that it is slow.
    fn is_slow(&self, id: u64) -> bool {
        let report = self
            .observations
            .followers
            .get(&id)
            .and_then(|follower| follower.report);
        report.is_some_and(|report| u64::from(report.delay_ms) >= SLOW_MS)
    }

    /// Returns the voter with the longest matching log, preferring active and fast ones, and whether it is active.
    pub(crate) fn best_successor(&self, raft: &RaftNode) -> Option<(u64, bool)> {
        let others = raft
            .peers()
            .filter(|(id, _)| raft.is_leader() && *id != raft.id() && raft.is_voter(*id));
        let (id, peer) =
            others.max_by_key(|(id, peer)| (peer.recent_active, !self.is_slow(*id), peer.matched, *id))?;
        Some((id, peer.recent_active))
    }

    /// Sets the length of a tick, in which measured durations are compared with timeouts.
    pub(crate) fn set_tick_length(&mut self, length: Duration) {
        self.tick_ms = (length.as_millis() as u64).max(1);
    }

    pub(crate) fn whole_ticks(&self, time: Duration) -> u64 {
        time.as_millis() as u64 / self.tick_ms
    }

    /// Records what the log writer and the applier have done. Call before each tick.
    pub(crate) fn observe(&mut self, raft: &RaftNode, priority: u16, log: Activity, store: Activity) {
        let now_ms = self.time(raft).now_ms;
        self.priority = priority;
        self.log.observe(now_ms, log);
        self.store.observe(now_ms, store);
    }

    pub(crate) fn summary(&self, raft: &RaftNode) -> Health {
        let time = |speed: &Speed| Duration::from_millis(speed.typical_ms().max(speed.running_ms()));
        Health {
            sync_time: time(&self.log),
            apply_time: time(&self.store),
            is_lagging: self.is_lagging(),
            priority: self.priority,
            successor: self.successor,
            asked_term: self.asked_term,
            heartbeat_tick: self.leader_report.1,
            is_needed: self.needed.contains(&raft.id()),
            others_lack_quorum: !self.down.is_empty()
                && raft.is_voter(raft.id())
                && !raft.is_quorum(|id| id != raft.id() && !self.down.contains_key(&id)),
        }
    }

    fn time(&self, raft: &RaftNode) -> Time {
        let tick_ms = self.tick_ms;
        Time {
            now_ms: raft.now() * tick_ms,
            tick_ms,
            election_ms: raft.election_ticks() * tick_ms,
        }
    }

    pub(crate) fn has_slow_log(&self) -> bool {
        self.log.worst_ms() >= SLOW_SYNC_MS
    }

    pub(crate) fn is_store_stalled(&self, raft: &RaftNode) -> bool {
        self.store.running_ms() >= 2 * self.time(raft).election_ms
    }

    fn is_stalled(&self, raft: &RaftNode) -> bool {
        self.is_disk_stalled || self.is_store_stalled(raft)
    }

    /// Returns whether the callers of this member's proposals would get no result.
    pub(crate) fn cannot_respond(&self, raft: &RaftNode) -> bool {
        let waits_for_log = self.is_disk_stalled && self.log_wait_ticks > REPORT_TICKS;
        (self.is_lagging() || self.leaves_stalled) && (waits_for_log || self.is_store_stalled(raft))
    }

    /// Adds this member's report to a heartbeat or its response.
    pub(crate) fn add_report(&self, raft: &RaftNode, writes: &Writes, message: &mut Message) {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat => {
                let needs = u64::from(self.needed.contains(&message.to)) * reports::NEEDS_RECEIVER;
                message.reject_hint |= reports::encode_leader(self.is_healthy_leader) | needs;
            }
            MessageType::MsgHeartbeatResponse => {
                self.apply_lag.add_report(raft, message);
                let cannot_install = writes.is_installing(raft) && self.is_store_stalled(raft);
                let is_blocked = writes.is_full(raft) || self.is_disk_stalled || cannot_install;
                message.reject_hint |= Report {
                    is_blocked,
                    ..self.report
                }
                .encode();
            }
            _ => {}
        }
    }

    pub(crate) fn read_leader_report(&mut self, raft: &RaftNode, heartbeat: &Message) {
        if heartbeat.term >= raft.term() {
            self.leader_report = (reports::decode_leader(heartbeat.reject_hint), raft.now());
            if heartbeat.reject_hint & reports::NEEDS_RECEIVER != 0 {
                self.needed_until = raft.now() + raft.election_ticks();
            }
            self.needed.clear();
            self.needed
                .extend((raft.now() < self.needed_until).then_some(raft.id()));
        }
    }

    /// Ends the request to lead if its sender falls silent. etcd also hands over when it stops, and can be back within a second.
    pub(crate) fn forget_stopped_predecessor(&mut self, raft: &RaftNode) {
        let is_silent = |id: u64| {
            let heard = self
                .observations
                .followers
                .get(&id)
                .map(|follower| follower.heard_tick);
            raft.now() - heard.unwrap_or(self.asked_tick) > RESTART_TICKS_MIN
        };
        self.predecessor.take_if(|(id, _)| is_silent(*id));
    }

    pub(crate) fn step_timeout_now(&mut self, raft: &mut RaftNode, request: Message) {
        let predecessor = (request.from, request.term + 1);
        raft.step(request);
        if raft.term() == predecessor.1 {
            self.predecessor = Some(predecessor);
            self.asked_tick = raft.now();
            self.asked_term = raft.term();
        }
    }

    /// Returns the duration of syncs and applies that the sender of a heartbeat response expects.
    pub(crate) fn reported_delay(response: &Message) -> Duration {
        let report = Report::decode(response.reject_hint).unwrap_or_default();
        Duration::from_millis(report.delay_ms.into())
    }

    pub(crate) fn step_heartbeat_response(
        &mut self,
        raft: &mut RaftNode,
        response: Message,
        probes: &mut Probes,
    ) {
        self.apply_lag.read_report(&response, raft.now());
        let (from, report) = (response.from, Report::decode(response.reject_hint));
        let is_current = raft.is_leader() && response.term == raft.term();
        let Some(peer) = raft.peer(from).filter(|_| is_current) else {
            return raft.step(response);
        };
        let follower = self.observations.followers.entry(from).or_default();
        (follower.heard_tick, follower.report) = (raft.now(), report);
        let is_blocked = report.is_some_and(|report| report.is_blocked);
        if is_blocked {
            probes.lost(from);
        }
        let is_probed = peer.state == ProgressState::Probe;
        let is_repeated = is_probed
            && peer.paused
            && (probes.is_under_way(from, raft.now())
                || follower.probed_tick.replace(raft.now()) == Some(raft.now()));
        // Raft would answer with a megabyte of entries or a snapshot, for each round of reads. A blocked follower drops them,
        // and any other needs at most one for each tick.
        match is_repeated || is_probed && is_blocked {
            true => raft.step_without_probe(response),
            false => raft.step(response),
        }
    }

    /// `write_ticks` is the age of the oldest write in flight, or 0 if this member serves without waiting for it.
    #[seeded_bug(SeededBug::StalledFollowerServes, self.detector.tick(..) => ())]
    pub(crate) fn tick(&mut self, raft: &RaftNode, write_ticks: u64, makes_checkpoint: bool) {
        let time = self.time(raft);
        let apply_ms = self.apply_lag.delay(raft.now()) * time.tick_ms;
        self.log_wait_ticks = write_ticks.min(self.log_wait_ticks + 1);
        let write_ms = self.log_wait_ticks * time.tick_ms;
        // Followers exchange no messages, so one would not notice that another has returned. A leader without a quorum
        // steps down within two election timeouts.
        if raft.leader() != 0 {
            self.down
                .retain(|_, tick| raft.now() - *tick < 4 * raft.election_ticks());
        }
        let stalled_ms = u64::from(self.is_disk_stalled) * time.election_ms;
        let (is_leader, is_stalled) = (raft.is_leader(), self.is_stalled(raft));
        let delays = [self.log.worst_ms(), self.store.worst_ms(), apply_ms, stalled_ms];
        self.report = Report {
            delay_ms: delays
                .into_iter()
                .fold(0, u64::max)
                .try_into()
                .unwrap_or(u32::MAX),
            priority: self.priority,
            in_cooldown: self.policy.in_cooldown(time.now_ms),
            ..self.report
        };
        let (leader, tick) = self.leader_report;
        let is_known = !is_leader && raft.now() - tick <= REPORT_TICKS;
        let leader = if is_known { leader } else { LeaderHealth::Unhealthy };
        // Counted in ticks, so that a pause of the process is not taken for a stall.
        self.detector.tick(time, apply_ms.max(write_ms), leader);
        self.leaves_stalled &= is_stalled;
        if is_leader {
            self.tick_leader(raft, time, apply_ms, makes_checkpoint);
        }
    }

    fn tick_leader(&mut self, raft: &RaftNode, time: Time, apply_ms: u64, makes_checkpoint: bool) {
        self.observe_followers(raft);
        let candidates = self.candidates(raft);
        let (others_are_quorum, is_requested) = (self.others_are_quorum(raft), self.leads_on_request(raft));
        let commit_ms = self.observations.age_after(raft.committed(), raft.now()) * time.tick_ms;
        self.is_healthy_leader = apply_ms.max(commit_ms) < time.election_ms / 2 && !self.is_disk_stalled;
        self.detector.leads();
        let own = (!self.is_disk_stalled).then_some(raft.id());
        let working: Vec<u64> = candidates.iter().map(|it| it.id).chain(own).collect();
        let voters = raft.voters();
        let is_needed = |id: &u64| working.iter().filter(|other| *other != id).count() <= voters.len() / 2;
        self.needed = voters.iter().copied().filter(is_needed).collect();
        self.successor = self.policy.best(candidates.iter()).map(|best| best.id);
        if raft.transferee().is_some() || self.draining.is_some() {
            return;
        }
        self.report.transferred_on_request = false;
        self.leaves_stalled = false;
        let leader = Leader {
            log: &self.log,
            store: &self.store,
            is_log_stalled: self.is_disk_stalled,
            makes_checkpoint,
            others_are_quorum,
            priority: (self.may_hand_over && !is_requested).then_some(self.priority),
            leaves_only_if_stalled: !self.may_hand_over,
        };
        if let Some(handover) = self.policy.tick(time, &leader, &candidates) {
            log_handover(handover);
            self.draining = Some((handover.to, raft.now()));
            self.started = Some(Notice::Handover {
                to: handover.to,
                reason: handover.reason,
                own_ms: handover.own_ms,
                successor_ms: handover.successor_ms,
            });
            self.leaves_stalled = handover.reason.is_stall();
        }
    }

    fn observe_followers(&mut self, raft: &RaftNode) {
        let observations = &mut self.observations;
        let has_grown = observations.observe_log(raft.now(), raft.last_index());
        observations.followers.retain(|id, _| raft.peer(*id).is_some());
        for (id, peer) in raft.peers() {
            let wait = observations.age_after(peer.matched, raft.now());
            if (has_grown || wait > 0)
                && let Some(follower) = observations.followers.get_mut(&id)
            {
                follower.observe_wait(wait);
            }
        }
    }

    /// Returns the other voters that respond and have caught up.
    fn candidates(&self, raft: &RaftNode) -> Vec<Candidate> {
        let observations = &self.observations;
        let candidate = |(id, follower): (&u64, &reports::Follower)| {
            let peer = raft.peer(*id).filter(|_| raft.is_voter(*id))?;
            let has_caught_up = peer.state == ProgressState::Replicate
                && 2 * observations.age_after(peer.matched, raft.now()) < raft.election_ticks();
            let observed_ms = || follower.longest_wait() * self.tick_ms;
            let report = follower.report;
            (has_caught_up && raft.now() - follower.heard_tick <= REPORT_TICKS).then(|| Candidate {
                id: *id,
                delay_ms: report.map_or_else(observed_ms, |report| report.delay_ms.into()),
                priority: report.map_or(DEFAULT_LEADER_PRIORITY, |report| report.priority),
                reports: report.is_some(),
                in_cooldown: report.is_some_and(|report| report.in_cooldown),
            })
        };
        observations.followers.iter().filter_map(candidate).collect()
    }

    /// Returns whether enough others can vote. A vote must be synced, so a follower whose log hangs gives none.
    #[seeded_bug(crate::DelayBug::HandoverWithoutVotes, has_synced => true)]
    fn others_are_quorum(&self, raft: &RaftNode) -> bool {
        let can_vote = |id: &u64| {
            let (Some(follower), Some(peer)) = (self.observations.followers.get(id), raft.peer(*id)) else {
                return false;
            };
            // One that is behind for another reason reports fast syncs.
            let is_fast = |delay_ms: u32| u64::from(delay_ms) < raft.election_ticks() * self.tick_ms;
            let has_synced = self.observations.age_after(peer.matched, raft.now()) < raft.election_ticks()
                || follower.report.is_some_and(|report| is_fast(report.delay_ms));
            raft.now() - follower.heard_tick <= REPORT_TICKS && has_synced
        };
        raft.holds_for_majority(can_vote)
    }

    /// Returns whether an operator has chosen this leader. The choice holds while the previous leader keeps running, because
    /// a leader that shuts down requests a transfer too.
    #[seeded_bug(SeededBug::PriorityOverridesOperator, return false)]
    fn leads_on_request(&self, raft: &RaftNode) -> bool {
        let predecessor = self.predecessor.filter(|(_, term)| *term == raft.term());
        let follower = predecessor.and_then(|(id, _)| self.observations.followers.get(&id));
        follower.is_some_and(|follower| {
            raft.now() - follower.heard_tick <= raft.election_ticks()
                && follower.report.is_none_or(|report| report.transferred_on_request)
        })
    }

    /// Starts the transfer of a handover once all entries are committed. A leader with a stalled log can then still answer
    /// its own clients: a successor that reads no receipts sends it no entries.
    pub(crate) fn continue_handover(&mut self, raft: &mut RaftNode) {
        let is_due = |(_, since): &mut (u64, u64)| {
            raft.committed() == raft.last_index() || raft.now() - *since >= DRAIN_TICKS
        };
        if let Some((to, _)) = self.draining.take_if(is_due) {
            raft.transfer_leader(to);
        }
    }
}

fn log_handover(handover: Handover) {
    let Handover {
        to,
        reason,
        own_ms,
        successor_ms,
    } = handover;
    let (to, description) = (format!("{to:x}"), reason.description());
    match reason {
        HandoverReason::Priority => {
            tracing::info!(%to, "handing over leadership to a member with a higher priority")
        }
        _ => {
            tracing::warn!(%to, reason = description, own_ms, successor_ms, "handing over leadership to a faster member")
        }
    }
}
