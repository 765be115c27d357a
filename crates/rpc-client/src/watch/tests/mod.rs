//! Runs the multiplexer against a model of a server. The oracle knows only the history, and what consumers are told.

mod server;

use super::multiplexer::{Multiplexer, WatchId};
use super::queue::Notice;
use crate::bugs::WatchBug;
use crate::{Error, kv};
use model::pb::etcdserverpb::{WatchCreateRequest, WatchResponse};
use server::{History, Kind, Server};
use std::task::Waker;
use support::SplitMix64;

type Verdict = Result<(), String>;

const KEYS: u64 = 3;
/// Ticks in the six seconds after which a cache must know that it is behind.
const PROMISE: usize = 12;

fn require(holds: bool, otherwise: &str) -> Verdict {
    holds.then_some(()).ok_or_else(|| otherwise.to_owned())
}

struct Consumer {
    id: WatchId,
    key: u8,
    /// The first revision that it has not heard of.
    next: i64,
    is_following: bool,
    was_confirmed: bool,
    awaits_report: bool,
    is_asleep: bool,
}

impl Consumer {
    /// Takes the word of the client that nothing up to `revision` is missing.
    fn pass(&mut self, revision: i64, history: &History) -> Verdict {
        let mut passed = history
            .iter()
            .take(revision as usize)
            .skip(self.next as usize - 1);
        self.next = self.next.max(revision + 1);
        require(passed.all(|key| *key != self.key), "an event was skipped")
    }

    fn take(&mut self, notice: Notice, history: &History, kind: Kind) -> Verdict {
        match notice {
            Notice::Confirmed { after, .. } => {
                (self.is_following, self.was_confirmed) = (true, true);
                self.pass(after, history)?;
            }
            Notice::Response(report) if report.events.is_empty() => {
                require(
                    std::mem::take(&mut self.awaits_report),
                    "nobody wanted this report",
                )?;
                if kind != Kind::Premature {
                    self.pass(report.header.unwrap().revision, history)?;
                }
            }
            Notice::Response(response) => {
                let events = response.events.iter().map(|event| kv::event(event).unwrap().kv);
                let events: Vec<_> = events.map(|kv| (kv.key[0], kv.mod_revision)).collect();
                let revision = events[0].1;
                require(events == [(self.key, revision); 2], "not one whole revision")?;
                require(revision >= self.next, "an event is too early, or repeated")?;
                self.pass(revision - 1, history)?;
                self.next = revision + 1;
            }
            Notice::Interrupted(_) | Notice::Doubted(_) => self.is_following = false,
            Notice::Reassured => self.is_following = true,
        }
        Ok(())
    }
}

struct World {
    random: SplitMix64,
    kind: Kind,
    history: History,
    server: Server,
    watches: Multiplexer,
    consumers: Vec<Consumer>,
    has_data: bool,
}

impl World {
    fn new(seed: u64) -> World {
        let mut random = SplitMix64(seed);
        let kind = random.pick(&[Kind::Recent, Kind::Recent, Kind::Premature, Kind::Proxy]);
        World {
            random,
            kind,
            history: vec![u8::MAX],
            server: Server::new(kind),
            watches: Multiplexer::new(true, usize::MAX),
            consumers: Vec::new(),
            has_data: false,
        }
    }

    fn add(&mut self, start_revision: i64) {
        let key = self.random.below(KEYS) as u8;
        let request = WatchCreateRequest {
            key: vec![key].into(),
            start_revision,
            ..WatchCreateRequest::default()
        };
        self.consumers.push(Consumer {
            id: self.watches.add(request, true),
            key,
            next: start_revision,
            is_following: false,
            was_confirmed: false,
            awaits_report: false,
            is_asleep: false,
        });
    }

    fn restart(&mut self, cause: Option<&Error>) {
        self.server = Server::new(self.kind);
        self.watches.restart(cause);
    }

    fn transfer(&mut self) {
        self.server.requests.extend(self.watches.take_requests());
        self.server.step(&self.history, &mut self.random);
        if let Some(response) = self.server.sent.pop_front().filter(|_| !self.server.is_dead) {
            self.has_data = true;
            self.watches.take_check(&response);
            self.watches.receive(response);
        }
    }

    fn tick(&mut self) {
        let mut works = self.watches.tick(std::mem::take(&mut self.has_data));
        if let Some(audit) = self.watches.take_audit() {
            works &= self.watches.audit(&audit, Ok(self.history.len() as i64));
        }
        if !works {
            self.restart(Some(&Error::Timeout));
        } else if self.watches.needs_login() {
            self.restart(None);
        }
    }

    /// Returns the number of notices.
    fn read(&mut self, index: usize) -> Result<usize, String> {
        let (consumer, mut count) = (&mut self.consumers[index], 0);
        while !consumer.is_asleep
            && let Some(notice) = self.watches.pop(consumer.id, Waker::noop())
        {
            consumer.take(
                notice.map_err(|error| error.to_string())?,
                &self.history,
                self.kind,
            )?;
            count += 1;
        }
        Ok(count)
    }

    /// Lets time pass on a fast network.
    fn settle(&mut self, ticks: usize) -> Verdict {
        for _ in 0..ticks {
            self.tick();
            for _ in 0..4 {
                self.server.catch_up(&self.history, &mut self.random);
                self.transfer();
                while self.server.is_busy() {
                    self.transfer();
                }
                (0..self.consumers.len()).try_for_each(|index| self.read(index).map(drop))?;
            }
        }
        Ok(())
    }

    fn disturb(&mut self) -> Verdict {
        let (revision, count) = (self.history.len() as i64, self.consumers.len());
        let index = self.random.below(count.max(1) as u64) as usize;
        match self.random.below(200) {
            0 => self.restart(Some(&Error::Timeout)),
            // Not so often that a watch runs out of logins.
            1 if self.server.watchers() >= count => self.server.has_valid_token = false,
            2..8 => self.history.push(self.random.below(KEYS + 1) as u8),
            8..12 if count < 6 => {
                let start = self.random.pick(&[1, revision, revision + 1, revision + 3]);
                self.add(start);
            }
            12..20 => self.tick(),
            20..22 if count > 0 => drop(self.watches.remove(self.consumers.remove(index).id)),
            22..24 if count > 0 => self.consumers[index].is_asleep ^= true,
            24..34 if count > 0 && !self.consumers[index].awaits_report => {
                self.consumers[index].awaits_report = self.kind != Kind::Proxy;
                self.watches.request_report(self.consumers[index].id);
            }
            34..50 if count > 0 => drop(self.read(index)?),
            _ => self.transfer(),
        }
        Ok(())
    }

    fn write_all_keys(&mut self) {
        self.history.extend(0..KEYS as u8);
    }

    /// Checks that the consumers that believe themselves up to date are, and returns whether all of them believe it.
    fn are_current(&mut self) -> Result<bool, String> {
        let awake = || self.consumers.iter().filter(|consumer| !consumer.is_asleep);
        for consumer in awake().filter(|consumer| consumer.is_following) {
            let mut unheard = self.history.iter().skip(consumer.next as usize - 1);
            require(
                unheard.all(|key| *key != consumer.key),
                "behind without knowing it",
            )?;
        }
        Ok(awake().all(|consumer| consumer.is_following))
    }

    /// One consumer sleeps through many changes. The others get them, and its queue stays short.
    fn outrun_a_consumer(&mut self) -> Verdict {
        self.consumers[0].is_asleep = true;
        for _ in 0..40 {
            self.write_all_keys();
            self.settle(1)?;
        }
        self.settle(PROMISE)?;
        require(self.are_current()?, "a slow consumer holds up the others")
    }

    fn fail_stream(&mut self) -> Verdict {
        match self.random.below(3) {
            0 if self.kind == Kind::Recent => self.server.stuck_at = Some(self.history.len() as i64),
            1 => self.server.is_dead = true,
            _ => {
                self.restart(Some(&Error::Timeout));
                self.server.is_dead = true;
                self.settle(1)?;
                let knows = |consumer: &Consumer| !consumer.is_following;
                require(
                    self.consumers.iter().all(knows),
                    "a broken stream was not reported",
                )?;
            }
        }
        self.write_all_keys();
        self.settle(PROMISE)?;
        self.are_current()?;
        self.settle(2 * PROMISE)?;
        require(self.are_current()?, "the watches stay on a useless stream")
    }

    fn restore(&mut self) -> Verdict {
        self.restart(Some(&Error::Timeout));
        self.watches.replace_history(WatchResponse::default());
        for consumer in self.consumers.iter().filter(|consumer| consumer.was_confirmed) {
            let mut notices = std::iter::from_fn(|| self.watches.pop(consumer.id, Waker::noop()));
            require(
                notices.any(|notice| notice.is_err()),
                "a watch has survived a restore",
            )?;
        }
        Ok(())
    }
}

fn run(seed: u64) -> Verdict {
    let mut world = World::new(seed);
    (0..1500).try_for_each(|_| world.disturb())?;
    world
        .consumers
        .iter_mut()
        .for_each(|consumer| consumer.is_asleep = false);
    world.restart(None);
    world.add(1);
    world.add(1_000_000);
    world.settle(2 * PROMISE)?;
    require(world.are_current()?, "a watch has not resumed")?;
    require(
        world.server.watchers() == world.consumers.len(),
        "a watcher has leaked",
    )?;
    if world.kind != Kind::Proxy {
        world.consumers[0].awaits_report = true;
        world.watches.request_report(world.consumers[0].id);
        world.settle(PROMISE)?;
        require(!world.consumers[0].awaits_report, "no progress is reported")?;
    }
    world.fail_stream()?;
    world.outrun_a_consumer()?;
    if !world.random.one_in(3) {
        world.consumers[0].is_asleep = false;
        require(world.read(0)? < 20, "the queue of a slow consumer has no limit")?;
        world.settle(PROMISE)?;
        require(world.are_current()?, "a slow consumer has not caught up")?;
    }
    world.restore()
}

#[test]
fn each_consumer_gets_its_events_once_or_knows_that_it_is_behind() {
    for seed in support::seeds(0..100) {
        assert_eq!(run(seed), Ok(()), "seed {seed}");
    }
}

/// Fault: behind a proxy, the swap takes away the watcher that would have reported a restore.
#[test]
fn a_watcher_is_not_swapped_for_one_in_a_restored_cluster() {
    for (revision, stays) in [(10, false), (3, true)] {
        let mut world = World::new(0);
        (world.kind, world.server) = (Kind::Recent, Server::new(Kind::Recent));
        world.history.resize(10, u8::MAX);
        world.add(11);
        world.settle(1).unwrap();
        world.server.stuck_at = Some(revision);
        world.settle(8).unwrap();
        assert_eq!((world.server.watchers(), world.server.has_watcher(1)), (1, stays));
    }
}

support::seeded_bugs::test_detection!(the_model_finds_each_seeded_bug, WatchBug, || {
    (0..1000).any(|seed| run(seed).is_err())
});
