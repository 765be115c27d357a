//! Fault injection: chooses the next fault, its target and its duration.

use crate::simulation::{Event, Simulation};
use crate::world::rng::Rng;
use crate::world::time::{MILLI, Nanos, SECOND};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    Kill,
    Power,
    PowerDuringWrite,
    Blackout,
    Pause,
    Partition,
    OneWay,
    OneWayConnections,
    Isolate,
    Heal,
    Stall,
    Slow,
    Eio,
    Full,
    Flip,
    Clock,
    Suspicion,
    Reset,
    Crawl,
    TakeLead,
}

impl Simulation {
    pub(super) fn has_faults(&self) -> bool {
        !self.healed && self.now >= self.quiet_until
    }

    pub(super) fn next_fault(&mut self) {
        let mean = self.config.fault_interval;
        let next = self.now + self.rng.within(mean / 4, mean * 2);
        self.schedule(next, Event::Fault);
        let mut kinds = Vec::new();
        let on = self.config.faults;
        let all = [
            (on.kill, Fault::Kill),
            (on.power, Fault::Power),
            (on.power, Fault::PowerDuringWrite),
            (on.blackout, Fault::Blackout),
            (on.pause, Fault::Pause),
            (on.partition, Fault::Partition),
            (on.one_way, Fault::OneWay),
            // The checks of an operator and of a single faulty member don't expect a connected member to fail calls.
            (
                on.one_way && !self.config.has_operator() && self.config.faulty_member.is_none(),
                Fault::OneWayConnections,
            ),
            (on.partition || on.one_way, Fault::Isolate),
            (on.stall, Fault::Stall),
            (on.stall, Fault::Slow),
            (on.eio, Fault::Eio),
            (on.full, Fault::Full),
            (on.flip, Fault::Flip),
            (on.clocks, Fault::Clock),
            (on.suspicion, Fault::Suspicion),
            (on.reset, Fault::Reset),
            (on.crawl, Fault::Crawl),
        ];
        kinds.extend(all.iter().filter(|(on, _)| *on).map(|(_, fault)| *fault));
        if self.net.is_cut() && !kinds.is_empty() {
            kinds.extend([Fault::Heal, Fault::Heal, Fault::Heal]);
        }
        if kinds.is_empty() || !self.has_faults() {
            return;
        }
        let mut fault = *self.rng.pick(&kinds);
        // The failure of a leader is the harder case.
        if self.config.faulty_member.is_some() && !self.config.keeps_leader() && self.rng.percent(30) {
            fault = Fault::TakeLead;
        }
        self.inject(fault);
    }

    /// Returns a machine with a running process, often the leader's.
    fn victim(&mut self) -> Option<usize> {
        let up = self
            .hosts
            .iter()
            .enumerate()
            .filter_map(|(id, host)| Some((id, host.process()?)));
        let up = up.filter(|(id, _)| self.config.faulty_member.is_none_or(|faulty| faulty == *id));
        let up: Vec<(usize, bool)> = up.map(|(id, process)| (id, process.node.is_leader())).collect();
        if up.is_empty() {
            return None;
        }
        let leader = up.iter().find(|(_, leads)| *leads);
        match leader {
            Some((id, _)) if self.rng.percent(50) => Some(*id),
            _ => Some(self.rng.pick(&up).0),
        }
    }

    fn inject(&mut self, fault: Fault) {
        if fault == Fault::Heal {
            self.record("network healed");
            self.net.heal(self.now);
            return;
        }
        if fault == Fault::Blackout {
            self.blackout();
            return;
        }
        let Some(id) = self.victim() else {
            return;
        };
        match fault {
            Fault::Kill if self.stops_in_order => {
                self.record(&format!("h{id} will stop in order"));
                self.hosts[id].delays.stops_in_backlog = true;
            }
            Fault::Kill | Fault::Power => {
                let power = fault == Fault::Power;
                self.record(&format!(
                    "h{id} {}",
                    if power { "loses power" } else { "is killed" }
                ));
                self.crash(id, power);
                self.restart(id);
            }
            Fault::PowerDuringWrite => {
                let operations = self.rng.below(30);
                self.record(&format!(
                    "h{id} will lose power {operations} disk operations from now"
                ));
                self.hosts[id]
                    .volume
                    .disk
                    .set_faults(|faults| faults.power_fails_after = Some(operations));
            }
            Fault::Pause => self.pause(id),
            Fault::Stall => {
                self.count("pauses");
                let time = duration(&mut self.rng);
                self.record(&format!("disk of h{id} stalls for {} ms", time / MILLI));
                self.hosts[id].delays.stalled_until = self.now + time;
            }
            Fault::Slow => {
                let percent = *self.rng.pick(&[50, 100, 1000, 5000]);
                self.record(&format!("disk of h{id} now takes {percent} % of the normal time"));
                self.hosts[id].delays.disk_percent = Some(percent);
            }
            Fault::Partition | Fault::OneWay | Fault::Isolate => self.partition(fault, id),
            Fault::OneWayConnections => {
                let outward = self.rng.percent(50);
                self.block_connections(id, outward);
            }
            Fault::Eio | Fault::Full => self.fail_disk(id, fault == Fault::Full),
            Fault::Flip => self.flip(id),
            Fault::Clock => self.disturb_clock(id),
            Fault::Suspicion => self.suspect_leader(id),
            Fault::Reset => {
                let time = self.rng.within(MILLI, 100 * MILLI);
                self.record(&format!(
                    "connections of h{id} lose raft messages for {} ms",
                    time / MILLI
                ));
                self.net.reset(id, self.now + time);
            }
            Fault::Crawl => self.crawl(id),
            Fault::TakeLead => {
                if let Some((leader, node)) = self.leader() {
                    self.record(&format!("h{leader} hands leadership to h{id}"));
                    node.raft()
                        .transfer_leader(self.hosts[id].member_id, Box::new(drop));
                }
            }
            Fault::Heal | Fault::Blackout => {}
        }
    }

    fn blackout(&mut self) {
        self.record("all machines lose power");
        for id in 0..self.hosts.len() {
            if self.hosts[id].process.is_some() {
                self.crash(id, true);
                self.restart(id);
            }
        }
    }

    /// Pauses a process, now or in the middle of a later step.
    fn pause(&mut self, id: usize) {
        self.count("pauses");
        let time = duration(&mut self.rng);
        if self.rng.percent(50) {
            self.hosts[id].delays.freeze = Some(time);
            return;
        }
        self.record(&format!("h{id} is paused for {} ms", time / MILLI));
        self.hosts[id].delays.paused_until = self.now + time;
    }

    fn fail_disk(&mut self, id: usize, full: bool) {
        self.count("disk faults");
        self.record(&format!(
            "disk of h{id} {}",
            if full { "is full" } else { "will return EIO once" }
        ));
        self.hosts[id].may_fail = true;
        self.hosts[id].volume.disk.set_faults(|faults| match full {
            true => faults.full = true,
            false => faults.fail_next = true,
        });
    }

    /// Lets the wall clock of a machine jump, or changes the rate of its monotonic clock.
    fn disturb_clock(&mut self, id: usize) {
        if self.rng.percent(50) {
            let millis = self.rng.within(0, 2 * 86_400_000) as i64 - 86_400_000;
            self.record(&format!("wall clock of h{id} jumps by {millis} ms"));
            self.hosts[id].clock.jump(millis);
        } else {
            let ppm = *self
                .rng
                .pick(&[500_000, 900_000, 1_000_000, 1_100_000, 2_000_000]);
            self.record(&format!(
                "monotonic clock of h{id} now runs at {ppm} ppm of true time"
            ));
            self.shared().checker.leases.clock(ppm);
            self.hosts[id].clock.set_rate(self.now, ppm);
        }
    }

    /// Stalls the store of a member, or changes the speed of its syncs and applies.
    fn crawl(&mut self, id: usize) {
        let host = &mut self.hosts[id];
        let line = if self.rng.percent(40) {
            let time = duration(&mut self.rng);
            host.delays.store_stalled_until = self.now + time;
            self.count("pauses");
            format!("store of h{id} stalls for {} ms", time / MILLI)
        } else {
            let [sync, apply] = [(); 2].map(|()| *self.rng.pick(&[0, 0, 30, 300]));
            (host.delays.sync_delay, host.delays.apply_delay) = (sync * MILLI, apply * MILLI);
            format!("syncs of h{id} take {sync} ms longer, and applies {apply} ms")
        };
        self.record(&line);
    }

    /// Returns the running leader with the highest term.
    pub(crate) fn leader(&self) -> Option<(usize, node::Handle)> {
        let nodes = self
            .hosts
            .iter()
            .enumerate()
            .filter_map(|(id, host)| Some((id, host.node()?)));
        let leaders = nodes.filter(|(_, node)| node.is_leader());
        let (id, node) = leaders.max_by_key(|(_, node)| node.term())?;
        Some((id, node.clone()))
    }

    /// Tells member `id` that the leader is down. If it is the leader itself, a firewall begins to reject its packets,
    /// and all others are told.
    fn suspect_leader(&mut self, id: usize) {
        let Some((leader, _)) = self.leader() else { return };
        if leader != id {
            self.record(&format!("h{id} wrongly takes h{leader} for dead"));
            self.schedule(self.now, Event::Down(id, leader));
        } else if !self.config.keeps_leader() {
            self.record(&format!(
                "a firewall rejects all connections between h{id} and the others"
            ));
            self.count("partitions");
            self.refuse_connections(id);
            self.isolate(id);
        }
    }

    pub(super) fn isolate(&mut self, id: usize) {
        for other in (0..self.hosts.len()).filter(|other| *other != id) {
            self.net.cut(id, other);
            self.net.cut(other, id);
        }
    }

    /// Blocks the connections that a member opens, or those that the others open to it.
    pub(super) fn block_connections(&mut self, id: usize, outward: bool) {
        self.count("partitions");
        let verb = if outward { "open" } else { "accept" };
        self.record(&format!("h{id} cannot {verb} connections"));
        for other in (0..self.hosts.len()).filter(|other| *other != id) {
            match outward {
                true => self.net.block(id, other),
                false => self.net.block(other, id),
            }
        }
    }

    /// Lets the members that can reach a machine notice that its port refuses connections.
    pub(crate) fn refuse_connections(&mut self, id: usize) {
        let others = 0..self.hosts.len();
        let others = others.filter(|other| *other != id && self.reaches(id, *other));
        for other in others.collect::<Vec<_>>() {
            let first = self.now + self.rng.within(MILLI / 10, 5 * MILLI);
            self.schedule(first, Event::Down(other, id));
            self.schedule(first + 15 * MILLI, Event::Down(other, id));
        }
    }

    pub(crate) fn restart(&mut self, id: usize) {
        let time = match self.rng.below(3) {
            0 => self.rng.within(MILLI, 100 * MILLI),
            1 => self.rng.within(100 * MILLI, 2 * SECOND),
            _ => self.rng.within(SECOND, 8 * SECOND),
        };
        self.start_in(id, time);
    }

    fn partition(&mut self, fault: Fault, id: usize) {
        self.count("partitions");
        let ids = Vec::from_iter(0..self.hosts.len());
        let group: Vec<usize> = match fault {
            Fault::Isolate => vec![id],
            _ if self.config.faulty_member.is_some() => vec![id],
            _ => ids.iter().copied().filter(|_| self.rng.percent(50)).collect(),
        };
        let one_way = fault == Fault::OneWay || (fault == Fault::Isolate && self.rng.percent(30));
        let outward = self.rng.percent(50);
        let names: Vec<String> = group.iter().map(|id| format!("h{id}")).collect();
        self.record(&format!(
            "network partition: {} cannot {} the others",
            names.join(" "),
            match (one_way, outward) {
                (false, _) => "communicate with",
                (true, true) => "send to",
                (true, false) => "receive from",
            }
        ));
        for one in &group {
            for other in ids.iter().filter(|id| !group.contains(id)) {
                if !one_way || outward {
                    self.net.cut(*one, *other);
                }
                if !one_way || !outward {
                    self.net.cut(*other, *one);
                }
            }
        }
        if self.rng.percent(20) {
            self.net.cut_off_clients(id);
        }
    }

    /// Flips a bit in the log of one member while it is down. Happens once per run, and only if the others are certain
    /// to be a majority.
    fn flip(&mut self, id: usize) {
        if self.totals["flips"] > 0 || self.config.members < 3 || self.config.faults.members {
            return;
        }
        self.crash(id, false);
        if let Some(flip) = self.hosts[id].volume.disk.choose_bit(&mut self.rng) {
            self.count("flips");
            self.record(&format!("h{id} is killed and a bit of its log flipped: {flip:?}"));
            let flipped = self.hosts[id].volume.flip(flip);
            self.check(flipped);
        }
        self.restart(id);
    }
}

/// Returns a duration shorter or longer than an election.
fn duration(rng: &mut Rng) -> Nanos {
    match rng.below(3) {
        0 => rng.within(10 * MILLI, 300 * MILLI),
        1 => rng.within(300 * MILLI, 3 * SECOND),
        _ => rng.within(3 * SECOND, 10 * SECOND),
    }
}
