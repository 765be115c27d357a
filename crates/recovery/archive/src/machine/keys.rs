//! Finds objects of the newest state that the key of this member cannot read. A restore on start has only that key.

use super::{Lane, Machine, Operation};
use crate::bugs::HistoryBug;
use crate::item::Item;

/// Objects whose headers one operation reads.
const BATCH: usize = 64;

impl Machine {
    pub(super) fn poll_keys(&mut self) {
        if !self.is_uploading() || !self.is_ready(Lane::Keys) || HistoryBug::IgnoresOtherKey.is_on() {
            return;
        }
        let Some(contents) = self.contents().filter(|contents| !contents.lacks_key) else {
            return;
        };
        let items: Vec<Item> = contents.unchecked.iter().rev().take(BATCH).copied().collect();
        if !items.is_empty() {
            self.start(Lane::Keys, Operation::CheckKeys(items));
        }
    }

    pub(super) fn keys_checked(&mut self, items: &[Item], unreadable: &[Item]) {
        self.inventory.keys_checked(items, unreadable);
        if let Some(item) = unreadable.first() {
            tracing::info!(
                object = item.path(),
                "the continuous backup needs another key than this member has; making a new base snapshot"
            );
        }
    }
}
