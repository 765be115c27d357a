//! The start and the end of processes. This file plays the part of a service manager.

use super::{Simulation, Transition};
use crate::host::backup::Backup;
use crate::host::crashes::CRASH;
use crate::host::{Flags, Host, initial_cluster};
use crate::oracle::{Check, Violation, text};
use crate::world::time::{MILLI, Nanos, SECOND};
use crate::world::transport::{Endpoint, Message};
use model::pb::etcdserverpb as pb;
use startup::{Error, Refusal, Started};

impl Simulation {
    pub(super) fn add_host(&mut self) -> std::io::Result<usize> {
        let number = self.hosts.len();
        let mut host = Host::new(number, self.new_volume()?, self.rng.fork(number as u64));
        host.flags.name = format!("h{number}");
        if self.config.priorities {
            host.set_priority([200, 0, 100][number % 3]);
        }
        self.hosts.push(host);
        Ok(number)
    }

    /// Founds a cluster on all hosts. Faults and clients begin afterwards.
    pub(crate) fn found(&mut self) -> Check {
        let (hosts, limit) = (0..self.hosts.len(), self.now + 30 * SECOND);
        let backup = self.config.backup.then(|| Backup::new(self.clock.clone(), 0));
        for host in hosts.clone() {
            let flags = &mut self.hosts[host].flags;
            (flags.initial_cluster, flags.backup) = (initial_cluster(hosts.clone()), backup.clone());
            let delay = self.rng.below(SECOND / 2);
            self.start_in(host, delay);
        }
        self.quiet_until = limit;
        while self.hosts.iter().any(|host| host.serving().is_none()) {
            if self.now > limit {
                return Err("the first start does not finish".to_owned());
            }
            self.run_for(20 * MILLI)?;
        }
        (self.histories.last, self.quiet_until) = (self.history_of(0), 0);
        let mut shared = self.shared();
        (shared.endpoints, shared.faulty_member) = (hosts.clone().collect(), self.config.faulty_member);
        shared
            .hosts
            .extend(hosts.map(|host| (self.hosts[host].member_id, host)));
        Ok(())
    }

    /// Starts a host for a member that was added, with the flags that `member add` prints.
    pub(super) fn join(&mut self, id: u64, members: &[pb::Member]) -> Result<usize, Violation> {
        let urls = &members
            .iter()
            .find(|member| member.id == id)
            .ok_or("the new member is not listed")?
            .peer_urls;
        let host = self
            .host_at(urls)
            .map_or_else(|| self.add_host(), Ok)
            .map_err(text)?;
        self.hosts[host].url.clone_from(&urls[0]);
        let listed = members.iter().filter_map(|member| {
            Some(format!(
                "h{}={}",
                self.host_at(&member.peer_urls)?,
                member.peer_urls[0]
            ))
        });
        self.hosts[host].flags = Flags {
            name: format!("h{host}"),
            initial_cluster: Vec::from_iter(listed).join(","),
            is_existing: true,
            is_replica: self.config.replicas > 0,
            ..self.hosts[0].flags.clone()
        };
        self.shared().hosts.insert(id, host);
        self.start_in(host, 100 * MILLI);
        Ok(host)
    }

    /// Starts a host after a delay, unless it runs by then.
    pub(crate) fn start_in(&mut self, host: usize, delay: Nanos) {
        self.hosts[host].start_at = Some(self.now + delay);
        self.wake(host, self.now + delay);
    }

    /// Ends a process, and does not start it again. With `power`, unsynced data in the page cache is lost as well.
    pub(crate) fn crash(&mut self, host: usize, power: bool) {
        if let Some(process) = self.hosts[host].process() {
            // The clients notice after some time that their streams are closed.
            for watch in process.watches() {
                let delay = self.rng.within(MILLI, SECOND);
                self.report(
                    Endpoint::Host(host),
                    Endpoint::Clients,
                    Message::WatchResponse(watch, None),
                    delay,
                );
            }
            let history = self.history_of(host);
            self.histories.all[history]
                .durability
                .ended(self.hosts[host].member_id);
            self.count(if power { "power failures" } else { "kills" });
            if !power {
                self.refuse_connections(host);
            }
        }
        let killed = self.hosts[host].kill(power, &mut self.rng);
        self.check(killed.map_err(text));
        self.net.changed();
        self.check_digests(host);
    }

    pub(crate) fn carry_out(&mut self, host: usize, transition: Transition) -> Check {
        match transition {
            Transition::Started(started) => self.start_node(host, *started),
            Transition::Failed(error) => self.on_failure(host, &error),
            Transition::Crashed => {
                self.crash(host, false);
                self.start_in(host, SECOND);
                self.after_crash(host)
            }
        }
    }

    /// Lets the planned crash of a host take effect on its files.
    pub(crate) fn after_crash(&mut self, host: usize) -> Check {
        self.record(&format!("h{host} stops: {CRASH}"));
        self.count("crashes within a step");
        self.hosts[host].crashes.finish(&mut self.rng).map_err(text)?;
        self.check_store_is_kept(host)
    }

    fn start_node(&mut self, number: usize, started: Started) -> Check {
        let way = match (started.is_forced, started.is_joining, started.members.is_empty()) {
            (true, ..) => "starts: forced",
            (_, true, _) => "starts: joining",
            (_, _, false) => "starts: founding",
            (_, _, true) => "starts: with its log",
        };
        self.count(way);
        self.record(&format!("h{number} {way} as {}", started.identity.member));
        let unrepaired = self.check_repair(number)?;
        let (host, founding) = (&mut self.hosts[number], started.supervisor.stage().borrow().id());
        let before = std::mem::replace(&mut host.volume.last_founding, founding);
        // A replica follows a promoted one into its history without a force.
        if founding != before && (started.is_forced || founding.and(before).is_some()) {
            (host.volume.history, host.volume.is_split, host.volume.is_forked) = (None, false, false);
        }
        let setup = host.prepare_node(number, &started);
        self.recorder.iter().for_each(|recorder| recorder.watch(&setup));
        if let Err(error) = host.run(&setup, started, self.now, &self.config, &self.outbox) {
            // Only the node notices a log that ends before its store.
            host.volume.before_repair = unrepaired;
            self.transition = Some((
                number,
                if host.crashes.has_struck() {
                    Transition::Crashed
                } else {
                    Transition::Failed(error)
                },
            ));
        }
        if let (Some(_), Some(process)) = (&self.recorder, &mut host.process) {
            // Recovery can stop after any entry, so the state after each entry must be recorded.
            process.parts.engine.set_group_entries_max(1);
        }
        self.net.reconnect(number, 0..self.hosts.len(), self.now);
        self.wake(number, self.now);
        Ok(())
    }

    /// Ends a process after an error. It starts again, unless it was removed.
    fn on_failure(&mut self, number: usize, error: &Error) -> Check {
        let (host, message) = (&self.hosts[number], error.to_string());
        let (damage, lost_power) = (
            host.node().and_then(|node| node.maintenance().damage()),
            host.volume.disk.has_lost_power(),
        );
        self.record(&format!("h{number} stops: {message:.150}"));
        // A member can wait with its repair until the log has released the damaged segment.
        let names_flip = (host.volume.flipped.as_ref()).is_some_and(|flip| message.contains(&flip.name));
        let is_expected = match error {
            Error::Removed => true,
            Error::Failed(_) | Error::Fault(_) => {
                lost_power || host.may_fail || host.volume.is_damaged() || names_flip
            }
            // An added member can find no other one, or only one that lags.
            Error::Refused(Refusal::NoCluster | Refusal::NotListed, _) => host.flags.is_existing,
            _ => false,
        };
        // An operator has further reasons, and checks them.
        if !is_expected && !self.config.has_operator() {
            return Err(format!("h{number} has stopped unexpectedly: {message}"));
        }
        self.crash(number, lost_power);
        match error {
            Error::Removed => self.shared().endpoints.retain(|endpoint| *endpoint != number),
            Error::Restart => self.start_in(number, 0),
            _ => self.start_in(number, SECOND),
        }
        let host = &mut self.hosts[number];
        host.crashes.settle();
        // A member that has met the damage still repairs its log after the segment is gone.
        if damage
            .as_ref()
            .is_some_and(|it| it.part != startup::repair::Part::Log)
        {
            host.volume.forget_released_flip();
        }
        let settings = host.settings(&self.config);
        let failure = (damage, error.fault_cause());
        if startup::begin_repair(&settings, &host.volume.opener(), failure, 0).map_err(text)? {
            self.start_in(number, 50 * MILLI);
            self.note_damage(number, false)?;
        }
        Ok(())
    }
}
