//! A restore: the newest usable snapshot before the target, and the log after it.

use crate::inventory::Inventory;
use crate::{Context, Error, Event, Point, Replay, Request, RestoreBug, Result, select, shortfall};
use archive::Catalog;

/// Restores the requested state into a temporary store.
pub fn restore(context: &Context<'_>, request: &Request) -> Result<Replay> {
    let mut inventory = Inventory::list(context)?;
    // The first listing defines the newest state. Later ones would chase a running cluster.
    let known = inventory.catalog();
    let timeline = select(&known, request)?;
    let check = |inventory: &Inventory<'_>, reached: Point, cause: Option<String>| {
        let usable: Option<Catalog> = RestoreBug::ForgetsDamagedObject
            .is_on()
            .then(|| inventory.catalog());
        let mut shortfall = shortfall(usable.as_ref().unwrap_or(&known), timeline, request, reached)?;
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
                if RestoreBug::NoFallback.is_on() {
                    break begun?.0;
                }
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
    let cause = match inventory.replay(&mut replay, request.target, last) {
        Ok(true) if replay.applied() < last => return Ok(replay),
        Ok(_) => None,
        Err(error @ Error::UnknownEntry(_)) => Some(error.to_string()),
        Err(error) => return Err(error),
    };
    match check(&inventory, replay.point(), cause) {
        Some(Error::Incomplete(shortfall)) if request.accept_loss => {
            (context.report)(Event::Problem(shortfall.to_string()));
            Ok(replay)
        }
        Some(error) => Err(error),
        None => {
            let exact = Request {
                idle_ms: 0,
                ..*request
            };
            if let Some(assumed) = shortfall(&known, timeline, &exact, replay.point()) {
                (context.report)(Event::Problem(assumed.to_string()));
            }
            Ok(replay)
        }
    }
}
