//! A restore: the newest usable snapshot before the target, and the log after it.

use crate::restore::inventory::Inventory;
use crate::restore::select::{self, select, untimed};
use crate::restore::{Context, Error, Event, Replay, Request, RestoreBug, Result};
use crate::{Point, Target};
use support::seeded_bugs::seeded_bug;

/// A crash of the uploader and a lost object leave the same claim behind.
const UNFINISHED: &str =
    "the last segment of the log was claimed, but its upload did not finish or it was lost";

/// Restores the requested state into a temporary store.
#[seeded_bug(RestoreBug::ForgetsDamagedObject, select::shortfall(&known, &usage, timeline, request, reached)
    => select::shortfall(&inventory.catalog(), &usage, timeline, request, reached))]
#[seeded_bug(RestoreBug::NoFallback, inventory.unless_damaged(begun)? => Some(begun?))]
pub fn restore(context: &Context<'_>, request: &Request) -> Result<Replay> {
    let mut inventory = Inventory::list(context)?;
    // The first listing defines the newest state. Later ones would chase a running cluster.
    let (known, usage) = (inventory.catalog(), inventory.usage());
    let timeline = select(&known, &usage, request)?;
    let check = |inventory: &Inventory<'_>, reached: Point, cause: Option<String>| {
        let mut shortfall = select::shortfall(&known, &usage, timeline, request, reached)?;
        shortfall.faults = inventory.faults().into_iter().chain(cause).collect();
        Some(Error::Incomplete(Box::new(shortfall)))
    };

    let mut is_fresh = false;
    let mut replay = loop {
        let objects = inventory.objects(timeline);
        let snapshot = objects.base(request.target);
        // Fails before a long download, if the names show that it is in vain.
        let error = match &snapshot {
            None => Some(Error::NoBase(inventory.faults().join("; "))),
            Some(_) if request.accept_loss => None,
            Some(snapshot) => {
                let range = objects.restorable_range_at(snapshot.index);
                range.and_then(|range| check(&inventory, range.end(), None))
            }
        };
        match (error, snapshot) {
            (None, Some(snapshot)) => {
                let begun = Replay::begin(context, timeline, &snapshot);
                if let Some((replay, _)) = inventory.unless_damaged(begun)? {
                    break replay;
                }
            }
            (Some(error), _) if is_fresh => return Err(error),
            _ => {
                is_fresh = true;
                inventory.refresh()?;
            }
        }
    };

    let last = known.timelines[&timeline].listed_end().map_or(0, |end| end.index);
    let last = last.max(usage.claimed(timeline).saturating_sub(1));
    let error = match inventory.replay(&mut replay, request.target, last) {
        Ok(true) if replay.applied() < last => None,
        Ok(_) => check(&inventory, replay.point(), None),
        Err(error @ (Error::UnknownEntry(_) | Error::Mixed(_))) => {
            check(&inventory, replay.point(), Some(error.to_string()))
        }
        Err(error) => return Err(error),
    };
    let untimed = untimed(&inventory.usage(), timeline, request.target, replay.point());
    match untimed
        .map(|untimed| Error::Incomplete(Box::new(untimed)))
        .or(error)
    {
        Some(Error::Incomplete(shortfall)) if request.accept_loss => {
            (context.report)(Event::Problem(shortfall.to_string()));
            Ok(replay)
        }
        Some(error) => Err(error),
        None if replay.applied() < last => Ok(replay),
        None => {
            if request.target == Target::Latest && usage.claimed(timeline) > last {
                inventory.refresh()?;
                if inventory
                    .objects(timeline)
                    .listed_end()
                    .is_some_and(|end| end.index <= last)
                {
                    (context.report)(Event::Problem(UNFINISHED.to_owned()));
                }
            }
            let exact = Request {
                idle_ms: 0,
                ..*request
            };
            if let Some(assumed) = select::shortfall(&known, &usage, timeline, &exact, replay.point()) {
                (context.report)(Event::Problem(assumed.to_string()));
            }
            Ok(replay)
        }
    }
}
