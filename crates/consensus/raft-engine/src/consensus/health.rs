//! Compares the speed of the members, and acts on it: a leader hands over (`handover`), and a follower reports that it
//! lags (`lagging`).

use std::time::Duration;

use raft::ProgressState;
use raft::eraftpb::{Message, MessageType};
use seeded_bugs::SeededBug;

use super::RaftCore;
use super::handover::{Candidate, Handover, HandoverPolicy, Leader, SLOW_MS, Time};
use super::lagging::{LagDetector, Others};
use super::reports::{self, Observations, Report};
use super::speed::{Activity, Speed};
use crate::{DEFAULT_LEADER_PRIORITY, HandoverReason, Health};

/// Ticks for which a heartbeat or its response counts.
const REPORT_TICKS: u64 = 3;

/// Ticks for which a handover waits for the commit of the last entry; the first may be a fraction of an interval.
const DRAIN_TICKS: u64 = 2;

/// Duration of a sync from which a follower applies entries without waiting for it.
const SLOW_SYNC_MS: u64 = 10;

pub(super) struct HealthState {
    tick_ms: u64,
    priority: u16,
    log: Speed,
    store: Speed,
    policy: HandoverPolicy,
    detector: LagDetector,
    /// This member's report as a follower and as a leader, as of the last tick.
    report: Report,
    serves: bool,
    /// The leader's last report, and its tick.
    others: (Others, u64),
    observations: Observations,
    /// The handover that waits for the last commit, and the tick at which it was decided.
    draining: Option<(u64, u64)>,
    /// The handover that the caller has not been told.
    started: Option<HandoverReason>,
    /// This member has handed over for a stall that still lasts.
    leaves_stalled: bool,
    /// The leader that has asked this member to take over, and the term that followed.
    predecessor: Option<(u64, u64)>,
    successor: Option<u64>,
    /// The members without which the leader could commit nothing. A follower knows that only of itself.
    needed: Vec<u64>,
}

impl Default for HealthState {
    fn default() -> Self {
        Self {
            tick_ms: 100,
            priority: DEFAULT_LEADER_PRIORITY,
            log: Speed::default(),
            store: Speed::default(),
            policy: HandoverPolicy::default(),
            detector: LagDetector::default(),
            report: Report {
                priority: DEFAULT_LEADER_PRIORITY,
                ..Report::default()
            },
            serves: false,
            others: (Others::DoNotServe, 0),
            observations: Observations::default(),
            draining: None,
            started: None,
            leaves_stalled: false,
            predecessor: None,
            successor: None,
            needed: Vec::new(),
        }
    }
}

impl HealthState {
    /// Forgets what belongs to the last term or role.
    pub fn role_changed(&mut self) {
        self.policy.reset();
        self.observations = Observations::default();
        self.draining = None;
        self.successor = None;
    }

    /// Records a transfer that a caller has requested. It replaces a handover.
    pub fn transfer_requested(&mut self) {
        self.draining = None;
        self.report.gave_way = true;
    }

    /// Returns whether a handover holds proposals back.
    pub fn is_draining(&self) -> bool {
        self.draining.is_some()
    }

    pub fn is_lagging(&self) -> bool {
        self.detector.is_lagging
    }

    /// Returns whether a follower has reported that it is slow.
    pub fn is_slow(&self, id: u64) -> bool {
        let report = self
            .observations
            .followers
            .get(&id)
            .and_then(|follower| follower.report);
        report.is_some_and(|report| u64::from(report.delay_ms) >= SLOW_MS)
    }
}

impl RaftCore {
    /// Sets the length of a tick, in which measured durations are compared with timeouts.
    pub(crate) fn set_tick_length(&mut self, length: Duration) {
        self.health.tick_ms = (length.as_millis() as u64).max(1);
    }

    pub(crate) fn set_priority(&mut self, priority: u16) {
        self.health.priority = priority;
    }

    /// Records what the log writer and the applier have done. Call before each tick.
    pub(crate) fn observe_activity(&mut self, log: Activity, store: Activity) {
        let now_ms = self.time().now_ms;
        self.health.log.observe(now_ms, log);
        self.health.store.observe(now_ms, store);
    }

    pub(crate) fn health(&self) -> Health {
        let health = &self.health;
        let time = |speed: &Speed| Duration::from_millis(speed.typical_ms().max(speed.running_ms()));
        Health {
            sync_time: time(&health.log),
            apply_time: time(&health.store),
            is_lagging: health.is_lagging(),
            priority: health.priority,
            successor: health.successor,
            is_needed: health.needed.contains(&self.id),
        }
    }

    /// Returns the reason of a handover that has begun since the last call.
    pub(crate) fn take_handover(&mut self) -> Option<HandoverReason> {
        self.health.started.take()
    }

    fn time(&self) -> Time {
        let tick_ms = self.health.tick_ms;
        Time {
            now_ms: self.now * tick_ms,
            tick_ms,
            election_ms: self.options.election_ticks as u64 * tick_ms,
        }
    }

    pub(super) fn has_slow_log(&self) -> bool {
        self.health.log.worst_ms() >= SLOW_SYNC_MS
    }

    pub(crate) fn is_store_stalled(&self) -> bool {
        self.health.store.running_ms() >= 2 * self.time().election_ms
    }

    fn is_stalled(&self) -> bool {
        self.disk_stalled || self.is_store_stalled()
    }

    /// Returns whether the callers of this member's proposals would get no result. Proposals that stay in the queue can
    /// still be withdrawn.
    pub(super) fn cannot_answer(&self) -> bool {
        (self.health.is_lagging() || self.health.leaves_stalled) && self.is_stalled()
    }

    /// Adds this member's report to a heartbeat or its response.
    pub(super) fn add_report(&self, message: &mut Message) {
        match message.get_msg_type() {
            MessageType::MsgHeartbeat => {
                let needs = u64::from(self.health.needed.contains(&message.to)) * reports::NEEDS_RECEIVER;
                message.reject_hint |= reports::encode_leader(self.health.serves) | needs;
            }
            MessageType::MsgHeartbeatResponse => {
                let cannot_install = self.is_installing() && self.is_store_stalled();
                let is_blocked = self.is_full() || self.disk_stalled || cannot_install;
                message.reject_hint |= Report {
                    is_blocked,
                    ..self.health.report
                }
                .encode();
            }
            _ => {}
        }
    }

    pub(super) fn read_leader_report(&mut self, heartbeat: &Message) {
        if heartbeat.term >= self.raw.raft.term {
            self.health.others = (reports::decode_leader(heartbeat.reject_hint), self.now);
            self.health.needed.clear();
            self.health
                .needed
                .extend((heartbeat.reject_hint & reports::NEEDS_RECEIVER != 0).then_some(self.id));
        }
    }

    pub(super) fn step_timeout_now(&mut self, request: Message) {
        let predecessor = (request.from, request.term + 1);
        self.step(request);
        if self.raw.raft.term == predecessor.1 {
            self.health.predecessor = Some(predecessor);
        }
    }

    pub(super) fn step_heartbeat_response(&mut self, response: Message) {
        let (from, report) = (response.from, Report::decode(response.reject_hint));
        let is_current = self.is_leader() && response.term == self.raw.raft.term;
        let last_index = self.raw.raft.raft_log.last_index();
        let Some(peer) = self.raw.raft.mut_prs().get_mut(from).filter(|_| is_current) else {
            return self.step(response);
        };
        let follower = self.health.observations.followers.entry(from).or_default();
        (follower.heard_tick, follower.report) = (self.now, report);
        let is_probed = peer.state == ProgressState::Probe;
        let is_repeated =
            is_probed && peer.paused && follower.probed_tick.replace(self.now) == Some(self.now);
        if !(is_repeated || is_probed && report.is_some_and(|report| report.is_blocked)) {
            return self.step(response);
        }
        // Raft would answer with a megabyte of entries or a snapshot, for each round of reads. A blocked follower drops them,
        // and any other needs at most one for each tick. Raft sends nothing to a follower that seems to have the whole log.
        // The response cannot commit anything.
        let matched = std::mem::replace(&mut peer.matched, last_index);
        self.step(response);
        if let Some(peer) = self.raw.raft.mut_prs().get_mut(from) {
            peer.matched = matched;
            peer.pause();
        }
    }

    pub(super) fn tick_health(&mut self) {
        let time = self.time();
        let apply_ms = self.apply_delay() * time.tick_ms;
        let write_ms = self.in_flight.front().map_or(0, |write| self.now - write.tick) * time.tick_ms;
        let stalled_ms = u64::from(self.disk_stalled) * time.election_ms;
        let (is_leader, is_stalled) = (self.is_leader(), self.is_stalled());
        let health = &mut self.health;
        let delays = [
            health.log.worst_ms(),
            health.store.worst_ms(),
            apply_ms,
            stalled_ms,
        ];
        health.report = Report {
            delay_ms: delays
                .into_iter()
                .fold(0, u64::max)
                .try_into()
                .unwrap_or(u32::MAX),
            priority: health.priority,
            rests: health.policy.rests(time.now_ms),
            ..health.report
        };
        let (others, tick) = health.others;
        let is_known = !is_leader && self.now - tick <= REPORT_TICKS;
        let others = if is_known { others } else { Others::DoNotServe };
        // Counted in ticks, so that a pause of the process is not taken for a stall.
        if !SeededBug::StalledFollowerServes.is_on() {
            health.detector.tick(time, apply_ms.max(write_ms), others);
        }
        health.leaves_stalled &= is_stalled;
        if is_leader {
            self.tick_leader(time, apply_ms);
        }
    }

    fn tick_leader(&mut self, time: Time, apply_ms: u64) {
        self.observe_followers();
        let candidates = self.candidates();
        let (others_are_quorum, is_requested) = (self.others_are_quorum(), self.leads_on_request());
        let (raft, health) = (&self.raw.raft, &mut self.health);
        let commit_ms = health.observations.age_after(raft.raft_log.committed, self.now) * time.tick_ms;
        health.serves = apply_ms.max(commit_ms) < time.election_ms / 2 && !self.disk_stalled;
        health.detector.leads();
        let own = (!self.disk_stalled).then_some(self.id);
        let working: Vec<u64> = candidates.iter().map(|it| it.id).chain(own).collect();
        let voters = raft.prs().conf().voters().ids();
        let is_needed = |id: &u64| working.iter().filter(|other| *other != id).count() <= voters.len() / 2;
        health.needed = voters.iter().filter(is_needed).collect();
        health.successor = health.policy.best(candidates.iter()).map(|best| best.id);
        if raft.lead_transferee.is_some() || health.is_draining() {
            return;
        }
        health.report.gave_way = false;
        health.leaves_stalled = false;
        let leader = Leader {
            log: &health.log,
            store: &health.store,
            is_log_stalled: self.disk_stalled,
            makes_checkpoint: self.catch_up.checkpoint_from.is_some(),
            others_are_quorum,
            priority: (!is_requested).then_some(health.priority),
        };
        if let Some(handover) = health.policy.tick(time, &leader, &candidates) {
            log_handover(handover);
            health.draining = Some((handover.to, self.now));
            health.started = Some(handover.reason);
            health.leaves_stalled = handover.reason.is_stall();
        }
    }

    fn observe_followers(&mut self) {
        let (raft, observations) = (&self.raw.raft, &mut self.health.observations);
        let has_grown = observations.observe_log(self.now, raft.raft_log.last_index());
        observations
            .followers
            .retain(|id, _| raft.prs().get(*id).is_some());
        for (id, peer) in raft.prs().iter() {
            let wait = observations.age_after(peer.matched, self.now);
            if (has_grown || wait > 0)
                && let Some(follower) = observations.followers.get_mut(id)
            {
                follower.observe_wait(wait);
            }
        }
    }

    /// Returns the other voters that respond and have caught up.
    fn candidates(&self) -> Vec<Candidate> {
        let (peers, observations) = (self.raw.raft.prs(), &self.health.observations);
        let candidate = |(id, follower): (&u64, &reports::Follower)| {
            let peer = peers.get(*id).filter(|_| peers.conf().voters().contains(*id))?;
            let has_caught_up = peer.state == ProgressState::Replicate
                && 2 * observations.age_after(peer.matched, self.now) < self.options.election_ticks as u64;
            let observed_ms = || follower.longest_wait() * self.health.tick_ms;
            let report = follower.report;
            (has_caught_up && self.now - follower.heard_tick <= REPORT_TICKS).then(|| Candidate {
                id: *id,
                delay_ms: report.map_or_else(observed_ms, |report| report.delay_ms.into()),
                priority: report.map_or(DEFAULT_LEADER_PRIORITY, |report| report.priority),
                reports: report.is_some(),
                rests: report.is_some_and(|report| report.rests),
            })
        };
        observations.followers.iter().filter_map(candidate).collect()
    }

    fn others_are_quorum(&self) -> bool {
        let voters = self.raw.raft.prs().conf().voters().ids();
        let responds = |id: &u64| {
            let follower = self.health.observations.followers.get(id);
            follower.is_some_and(|follower| self.now - follower.heard_tick <= REPORT_TICKS)
        };
        2 * voters.iter().filter(responds).count() > voters.len()
    }

    /// Returns whether an operator has chosen this leader. The choice holds while the previous leader keeps running, because
    /// a leader that shuts down requests a transfer too.
    fn leads_on_request(&self) -> bool {
        let predecessor = self
            .health
            .predecessor
            .filter(|(_, term)| *term == self.raw.raft.term);
        let follower = predecessor.and_then(|(id, _)| self.health.observations.followers.get(&id));
        let is_requested = follower.is_some_and(|follower| {
            self.now - follower.heard_tick <= self.options.election_ticks as u64
                && follower.report.is_none_or(|report| report.gave_way)
        });
        is_requested && !SeededBug::PriorityOverridesOperator.is_on()
    }

    /// Starts the transfer of a handover once all entries are committed. A leader with a stalled log can then still answer
    /// its own clients: as a follower it gets no entries, because it cannot store the new term.
    pub(super) fn continue_handover(&mut self) {
        let (log, now) = (&self.raw.raft.raft_log, self.now);
        let is_due =
            |(_, since): &mut (u64, u64)| log.committed == log.last_index() || now - *since >= DRAIN_TICKS;
        if let Some((to, _)) = self.health.draining.take_if(is_due) {
            self.raw.transfer_leader(to);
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
