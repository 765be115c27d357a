//! Lets watchers skip a large revision that cannot have their keys.

use crate::SpillBug;
use model::KeyRange;
use support::seeded_bugs::seeded_bug;

/// The lowest and the highest of some keys.
#[derive(Default)]
pub(crate) struct KeySpan(Option<[Vec<u8>; 2]>);

impl KeySpan {
    pub(crate) fn add(&mut self, key: &[u8]) {
        let [lowest, highest] = self.0.get_or_insert_with(|| [key.to_vec(), key.to_vec()]);
        if key < lowest.as_slice() {
            key.clone_into(lowest);
        } else if key > highest.as_slice() {
            key.clone_into(highest);
        }
    }

    #[seeded_bug(SpillBug::LowestKeyOverlooked, range.contains(lowest) => false)]
    pub(super) fn overlaps(&self, range: &KeyRange) -> bool {
        let Some([lowest, highest]) = &self.0 else {
            return false;
        };
        range.contains(lowest) || (lowest.as_slice()..=highest.as_slice()).contains(&&range.start()[..])
    }
}
