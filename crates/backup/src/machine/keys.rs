//! Finds objects of the newest state that the key of this member cannot read. A restore on start has only that key.

use super::lanes::Lanes;
use super::operation::{Lane, Operation};
use crate::bugs::HistoryBug;
use crate::catalog::inventory::{Contents, Inventory};
use crate::format::item::Item;
use support::seeded_bugs::seeded_bug;

/// Objects whose headers one operation reads.
const BATCH: usize = 64;

#[seeded_bug(HistoryBug::IgnoresOtherKey, return)]
pub(super) fn poll(contents: &Contents, lanes: &mut Lanes) {
    if !lanes.is_ready(Lane::Keys) || contents.lacks_key {
        return;
    }
    let items: Vec<Item> = contents.unchecked.iter().rev().take(BATCH).copied().collect();
    if !items.is_empty() {
        lanes.start(Lane::Keys, Operation::CheckKeys(items));
    }
}

pub(super) fn checked(inventory: &mut Inventory, items: &[Item], unreadable: &[Item]) {
    inventory.keys_checked(items, unreadable);
    if let Some(item) = unreadable.first() {
        tracing::info!(
            object = item.path(),
            "the continuous backup needs another key than this member has; making a new base snapshot"
        );
    }
}
