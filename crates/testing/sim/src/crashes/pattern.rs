//! Crash patterns: which unsynced changes survive a power failure.

use crate::world::rng::Rng;
use wal::CrashPolicy;

/// One way to lose unsynced data.
pub(super) struct CrashPattern {
    number: usize,
    rng: Rng,
    /// Survival rate in percent, for the random patterns.
    percent: u64,
    /// Changes and sectors left until a prefix or suffix ends.
    left: u64,
}

impl CrashPattern {
    /// Number of patterns.
    pub(super) const COUNT: usize = 8;

    /// Creates pattern `number`.
    ///
    /// 0 keeps nothing. 1 keeps everything, as if only the process had died. 2 keeps names without content, 3 content
    /// without names, 4 a prefix of each, 5 a suffix. All others keep a random subset.
    pub(super) fn new(number: usize, mut rng: Rng) -> CrashPattern {
        CrashPattern {
            number,
            percent: *rng.pick(&[20, 50, 50, 80]),
            left: rng.below(6),
            rng,
        }
    }

    /// Returns the description for messages.
    pub(super) fn name(&self) -> &'static str {
        match self.number {
            0 => "nothing unsynced kept",
            1 => "everything kept",
            2 => "names kept, content lost",
            3 => "content kept, names lost",
            4 => "a prefix kept",
            5 => "a suffix kept",
            _ => "a random subset kept",
        }
    }

    /// Returns the number of batches after the last flush that reached the store's disk.
    pub(super) fn batches(&mut self) -> usize {
        match self.number {
            0 | 3 => 0,
            1 | 2 => usize::MAX,
            _ => self.rng.below(70) as usize,
        }
    }

    fn survives(&mut self, name: bool) -> bool {
        match self.number {
            0 => false,
            1 => true,
            2 => name,
            3 => !name,
            4 | 5 => {
                let before = self.left > 0;
                self.left = self.left.saturating_sub(1);
                before == (self.number == 4)
            }
            _ => self.rng.percent(self.percent),
        }
    }
}

impl CrashPolicy for CrashPattern {
    fn change(&mut self) -> bool {
        self.survives(true)
    }

    fn file(&mut self) {
        self.left = self.rng.below(6);
    }

    fn sector(&mut self) -> bool {
        self.survives(false)
    }

    fn length(&mut self) -> bool {
        self.survives(false)
    }
}
