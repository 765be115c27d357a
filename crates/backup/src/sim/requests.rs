//! Operations on their way to the destination and back.

use super::store::Content;
use super::world::{Checked, Who, World, seconds};
use crate::catalog::inventory::Verdict;
use crate::decode_entries;
use crate::format::item::{Item, Kind, Listed};
use crate::machine::{Lane, Operation, Outcome};
use bytes::Bytes;
use std::time::Duration;

pub(crate) struct Request {
    pub(crate) who: Who,
    key: u8,
    lane: Lane,
    operation: Operation,
    /// Time of the oldest listing or read that the member may have relied on.
    evidence: Duration,
    /// Time at which it takes effect, if it still does.
    effect: Option<Duration>,
    /// Time of the response, if there is one.
    response: Option<Duration>,
    result: Result<Outcome, String>,
    is_lost: bool,
    /// The first page of a listing, and the object after it.
    page: Option<(Vec<Listed>, Item)>,
}

impl World {
    pub(crate) fn send(&mut self, who: Who, lane: Lane, operation: Operation) {
        if let Operation::Put(item, ..) = &operation {
            self.note_begin(who, item.timeline);
        }
        let (now, conditions, random) = (self.now, &self.conditions, &mut self.random);
        let is_hit =
            |(until, member): (Duration, Option<Who>)| now < until && member.is_none_or(|hit| hit == who);
        let is_snapshot = matches!(operation, Operation::UploadSnapshot(..));
        // These do not go to the destination.
        let is_local = matches!(operation, Operation::Barrier | Operation::TakeSnapshot);
        let is_hit = |spell| !is_local && is_hit(spell);
        let delay = match is_hit(conditions.slow) {
            true => random.pick(&[0, 1, 3, 8, 25]),
            false if is_snapshot => random.pick(&[0, 2, 15]),
            false => 0,
        };
        let (mut effect, mut response) = (
            Some(now + seconds(random.below(delay + 1))),
            Some(now + seconds(delay)),
        );
        if is_hit(conditions.down)
            || (is_hit(conditions.errors) && random.percent(40))
            || ((is_snapshot || lane == Lane::Merge) && is_hit(conditions.no_large_objects))
        {
            effect = None;
        } else if is_hit(conditions.hangs) && random.percent(30) {
            response = None;
            effect = random
                .percent(70)
                .then(|| now + seconds(random.pick(&[0, 5, 20, 150])));
        }
        let process = self.clusters[who.0].members[who.1]
            .process
            .as_ref()
            .expect("it runs");
        let listed = process.started + process.state.health.lock().listed;
        let mut request = Request {
            who,
            key: process.key,
            lane,
            operation,
            evidence: listed.min(now.saturating_sub(seconds(90))),
            effect,
            response,
            result: Err("status 503".to_owned()),
            is_lost: is_hit(conditions.lost_responses) && random.percent(50),
            page: None,
        };
        if matches!(request.operation, Operation::List) && delay > 0 && !self.store.objects.is_empty() {
            let skipped = random.below(self.store.objects.len() as u64) as usize;
            let next = *self.store.objects.keys().nth(skipped).expect("it exists");
            request.page = Some((self.store.list(now, |item| *item < next), next));
        }
        if let (Lane::Merge, Operation::Put(item, ..)) = (lane, &request.operation)
            && self
                .store
                .objects
                .get(item)
                .is_none_or(|stored| stored.is_damaged)
        {
            self.checks.failed_merges.insert((who, *item));
        }
        self.requests.push(request);
    }

    /// Drops the responses for a lane, or for all.
    pub(crate) fn abandon(&mut self, who: Who, lane: Option<Lane>) {
        for request in &mut self.requests {
            if request.who == who && lane.is_none_or(|lane| lane == request.lane) {
                request.response = None;
            }
        }
    }

    /// Serves one request that is due. Returns false if there is none.
    pub(crate) fn serve(&mut self) -> Checked<bool> {
        self.requests
            .retain(|request| request.effect.or(request.response).is_some());
        let is_due = |at: &usize| {
            let request = &self.requests[*at];
            request
                .effect
                .or(request.response)
                .is_some_and(|due| due <= self.now)
        };
        let due: Vec<usize> = (0..self.requests.len()).filter(is_due).collect();
        if due.is_empty() {
            return Ok(false);
        }
        let mut request = self.requests.swap_remove(self.random.pick(&due));
        if request.effect.take().is_some() {
            request.result = self.execute(&mut request)?;
            self.requests.push(request);
            return Ok(true);
        }
        let (who, lane) = (request.who, request.lane);
        let result = if request.is_lost {
            Err("connection reset".to_owned())
        } else {
            request.result
        };
        if let Some(process) = &mut self.clusters[who.0].members[who.1].process
            && let Some(machine) = &mut process.machine
        {
            machine.finish(self.now - process.started, lane, result);
            self.poll(who);
        }
        Ok(true)
    }

    /// Deletes the objects that Object Lock has released.
    fn delete_unlocked(&mut self, request: &Request, items: &[Item]) -> Checked<Result<Outcome, String>> {
        let is_locked = |item: &Item| {
            let stored = self.store.objects.get(item);
            self.now < self.conditions.locked
                && stored.is_some_and(|stored| self.now < stored.at + seconds(400))
        };
        let free: Vec<Item> = items.iter().copied().filter(|item| !is_locked(item)).collect();
        self.delete_checked(request.who, &free, request.evidence)?;
        Ok(match free.len() < items.len() {
            true => Err("the object is locked".to_owned()),
            false => Ok(Outcome::Done),
        })
    }

    fn execute(&mut self, request: &mut Request) -> Checked<Result<Outcome, String>> {
        let (now, who, key) = (self.now, request.who, request.key);
        let is_stale = now < self.conditions.stale;
        let then = now.saturating_sub(seconds(if is_stale { self.random.below(9) } else { 0 }));
        let is_full = now < self.conditions.full.0 && self.store.objects.len() >= self.conditions.full.1;
        let is_cut = now < self.conditions.partial && self.random.percent(50);
        Ok(Ok(match &request.operation {
            Operation::List => {
                let (mut rows, next) = request.page.take().unzip();
                let rest = self
                    .store
                    .list(then, |item| next.is_none_or(|next| *item >= next));
                rows.get_or_insert_default().extend(rest);
                Outcome::Listed(rows.unwrap_or_default())
            }
            Operation::ListTail(timeline, index) => {
                Outcome::Listed(self.store.list(then, |item| match item.kind {
                    _ if item.timeline != *timeline => false,
                    Kind::Segment(name) => name.first >= *index,
                    kind => kind > Kind::Founding(u128::MAX),
                }))
            }
            Operation::TakeSnapshot | Operation::Barrier => {
                let cluster = &self.clusters[who.0];
                let index = cluster.members[who.1].applied;
                if cluster.view(now, who.1).leader == 0 || index < cluster.committed() {
                    return Ok(Err("no quorum".to_owned()));
                }
                let revision = cluster.log[index as usize].revision;
                match request.operation {
                    Operation::Barrier => Outcome::Confirmed(Some(index)),
                    _ => Outcome::Taken { index, revision },
                }
            }
            Operation::Verify(item) => Outcome::Verified(match self.store.objects.get(item) {
                Some(stored) if !stored.is_readable(key) => Verdict::Unreadable,
                Some(stored) if !stored.is_damaged => Verdict::Intact,
                _ => Verdict::Damaged,
            }),
            Operation::CheckKeys(items) => {
                let objects = &self.store.objects;
                let is_unreadable = |item: &Item| objects.get(item).is_some_and(|it| !it.is_readable(key));
                Outcome::Unreadable(items.iter().copied().filter(is_unreadable).collect())
            }
            Operation::Delete(items) => return self.delete_unlocked(request, items),
            _ if is_full => return Ok(Err("no space left".to_owned())),
            Operation::Claim(item, claim, mark) => {
                if let Some(mark) = mark {
                    self.put_checked(who, **mark, Content::Other, false)?;
                }
                match self.store.objects.get(item).map(|stored| &stored.content) {
                    Some(Content::Claim(claim)) => Outcome::Claimed(claim.clone()),
                    _ => {
                        self.put_checked(who, *item, Content::Claim(claim.clone()), false)?;
                        Outcome::Done
                    }
                }
            }
            Operation::Put(item, ..)
                if self.forbids_overwriting
                    && self
                        .store
                        .objects
                        .get(item)
                        .is_some_and(|stored| !stored.is_damaged) =>
            {
                return Ok(Err("status 403".to_owned()));
            }
            Operation::Put(item, parts, link) => {
                if let Kind::Segment(name) = item.kind {
                    self.check_link(who, name.first - 1, *link)?;
                }
                let is_cut = is_cut && request.lane == Lane::Merge && !self.store.objects.contains_key(item);
                self.put_checked(who, *item, content(*item, parts)?, is_cut)?;
                self.store
                    .objects
                    .entry(*item)
                    .and_modify(|stored| stored.key = key);
                Outcome::Done
            }
            // The parts are never joined, or one is missing in the object.
            Operation::UploadSnapshot(..) if is_cut && self.random.percent(50) => {
                return Ok(Err("broken pipe".to_owned()));
            }
            Operation::UploadSnapshot(timeline, name, link) => {
                self.check_link(who, name.index, *link)?;
                let item = Kind::Snapshot(*name).of(*timeline);
                let is_cut = is_cut && !self.store.objects.contains_key(&item);
                self.put_checked(who, item, Content::Other, is_cut)?;
                self.store
                    .objects
                    .entry(item)
                    .and_modify(|stored| stored.key = key);
                Outcome::Done
            }
        }))
    }
}

fn content(item: Item, parts: &[Bytes]) -> Checked<Content> {
    if !matches!(item.kind, Kind::Segment(_)) {
        return Ok(Content::Other);
    }
    let entries = decode_entries("segment", &parts.concat().into());
    entries.map(Content::Entries).map_err(|error| error.to_string())
}
