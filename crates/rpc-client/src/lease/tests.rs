//! A model of a cluster that renews leases slowly, out of order, or not at all.

use super::renewals::{Renewals, Stream, Want};
use crate::bugs::RenewalBug;
use crate::clock::Moment;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use support::SplitMix64;
use tokio::time::Instant;

const STEP: Duration = Duration::from_millis(100);
const PATIENCE: Duration = Duration::from_secs(1);
const LEASES: i64 = 12;
/// The lease that may not be renewed.
const DENIED: i64 = 0;

#[derive(Default)]
struct Connection {
    /// Leases, with the step in which the cluster has renewed them.
    renewed: VecDeque<(i64, u32)>,
    is_dead: bool,
}

struct World {
    renewals: Renewals<i64>,
    streams: [Option<Connection>; 2],
    /// The leases that wait for a renewal, with their tickets.
    waiting: BTreeMap<i64, u64>,
    began: Instant,
    step: u32,
    /// Steps until a response arrives.
    delay: u32,
    has_denials: bool,
}

impl World {
    fn now(&self) -> Moment {
        Moment::at(self.began + STEP * self.step)
    }

    fn want(&mut self, lease: i64) {
        if let Some(ticket) = self.waiting.remove(&lease) {
            self.renewals.withdraw(ticket);
        }
        let ticket = self.renewals.want(Want {
            lease,
            patience: PATIENCE,
            is_suspect: false,
            waiter: lease,
        });
        self.waiting.insert(lease, ticket);
    }

    fn send(&mut self) {
        if self
            .renewals
            .late_at()
            .is_some_and(|late| late <= self.now().instant())
        {
            let late = self.streams[0].take();
            if self.renewals.replace_current() {
                self.streams[1] = late;
            }
        }
        if !self.renewals.needs_previous() {
            self.streams[1] = None;
        }
        for lease in self.renewals.take_requests(self.now()) {
            let stream = self.streams[0].get_or_insert_default();
            stream.renewed.push_back((lease, self.step));
        }
    }

    fn respond(&mut self, index: usize, from: Stream) -> Result<(), String> {
        while let Some(stream) = self.streams[index].as_mut().filter(|stream| !stream.is_dead)
            && let Some(&(lease, step)) = stream.renewed.front()
            && step + self.delay <= self.step
        {
            stream.renewed.pop_front();
            if lease == DENIED && self.has_denials {
                self.streams[index] = None;
                match from {
                    Stream::Current => drop(self.renewals.deny()),
                    Stream::Previous => self.renewals.close(from),
                }
            } else if let Some((waiter, sent)) = self.renewals.receive(from, lease, self.now()) {
                if waiter != lease || sent.instant() > self.began + STEP * step {
                    return Err(format!("lease {waiter} is believed to last longer than it does"));
                }
                self.waiting.remove(&lease);
            }
        }
        Ok(())
    }

    fn advance(&mut self) -> Result<(), String> {
        self.send();
        self.step += 1;
        self.respond(0, Stream::Current)?;
        self.respond(1, Stream::Previous)
    }
}

fn run(seed: u64) -> Result<(), String> {
    let mut random = SplitMix64(seed);
    let mut world = World {
        renewals: Renewals::default(),
        streams: [None, None],
        waiting: BTreeMap::new(),
        began: Instant::now(),
        step: 0,
        // The last one is more than twice the patience.
        delay: random.pick(&[1, 4, 25]),
        has_denials: false,
    };
    world.has_denials = world.delay < 10 && random.one_in(2);
    for _ in 0..200 {
        let index = random.below(2) as usize;
        match (random.below(30), &mut world.streams[index]) {
            (0, Some(stream)) => stream.is_dead = world.delay < 10,
            (1, stream @ Some(_)) => {
                *stream = None;
                world.renewals.close([Stream::Current, Stream::Previous][index]);
            }
            // The responses for different leases overtake each other.
            (2..6, Some(stream)) if !world.has_denials => {
                stream.renewed.make_contiguous().sort_by_key(|(lease, _)| *lease);
            }
            (6..20, _) => world.want(random.below(LEASES as u64) as i64),
            _ => {}
        }
        world.advance()?;
    }
    (0..LEASES).for_each(|lease| world.want(lease));
    for _ in 0..150 {
        world.advance()?;
    }
    world
        .waiting
        .retain(|lease, _| *lease != DENIED || !world.has_denials);
    match world.waiting.is_empty() {
        true => Ok(()),
        false => Err(format!("never renewed: {:?}", world.waiting)),
    }
}

#[test]
fn every_lease_is_renewed_and_none_is_overestimated() {
    for seed in support::seeds(0..200) {
        assert_eq!(run(seed), Ok(()), "seed {seed}");
    }
}

support::seeded_bugs::test_detection!(the_model_finds_each_seeded_bug, RenewalBug, || {
    (0..200).any(|seed| run(seed).is_err())
});
