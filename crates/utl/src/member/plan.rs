//! The revision at which a recovered cluster continues, and the agreement of its machines.
//!
//! Only the first machine chooses. The others get its choice as a [`Plan`], so their clocks do not matter.

use seeded_bugs::seeded_bug;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

/// JSON clients are exact below 2^53. Half of that range stays free for writes.
pub(super) const REVISION_LIMIT: i64 = 1 << 52;
/// As in the promotion of a standby. The result stays below 10^14, which Lua still prints as an integer.
const REVISIONS_PER_MS: u64 = 10;
/// A clock outside of the years 2025 to 2199 is certainly wrong.
pub(super) const PLAUSIBLE_MS: Range<u64> = 1_735_689_600_000..7_258_118_400_000;
/// Revisions to skip if the clock is of no use. At 10,000 writes a second, this covers a day.
const MARGIN: i64 = 1_000_000_000;

/// A forced recovery, a promotion or a high write rate puts a cluster ahead of the clock. A machine that has lost its data
/// cannot know by how much, so it follows a clock with this lead, and so do the restores after it.
const LEAD: i64 = 1000 * MARGIN;

seeded_bugs::declare! {
    /// Bugs that the model of this module must find.
    pub enum RevisionBug {
        /// A fixed number is added to the highest known revision.
        IgnoresClock,
        /// The clock counts even if it is behind the data.
        IgnoresData,
        /// Any clock counts.
        TrustsAbsurdClock,
        /// The margin is added although the clock suffices, and a later restore without data falls behind.
        OutrunsClock,
        /// A machine without data assumes that the cluster was not ahead of the clock.
        NoLead,
    }
}

/// Returns a revision above `highest`. It follows the clock whenever it can, because after the loss of all disks the clock
/// is the only record of an earlier restore.
#[seeded_bug(RevisionBug::IgnoresClock, return highest + MARGIN)]
#[seeded_bug(RevisionBug::IgnoresData, by_clock > highest => true)]
#[seeded_bug(RevisionBug::TrustsAbsurdClock, PLAUSIBLE_MS.contains(..) => true)]
#[seeded_bug(RevisionBug::OutrunsClock, if highest > MARGIN { return highest + MARGIN; })]
#[seeded_bug(RevisionBug::NoLead, has_data => true)]
pub(super) fn choose(highest: i64, has_data: bool, now_ms: u64) -> i64 {
    let mut by_clock = now_ms.saturating_mul(REVISIONS_PER_MS) as i64;
    if !has_data || highest.saturating_sub(by_clock) > LEAD / 2 {
        by_clock = by_clock.saturating_add(LEAD);
    }
    if PLAUSIBLE_MS.contains(&now_ms) && by_clock > highest {
        return by_clock;
    }
    highest.saturating_add(MARGIN)
}

/// Everything that the machines of one restore must have in common.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Plan {
    pub(super) revision: i64,
    /// Digest of the restored state.
    pub(super) state: u32,
    /// Digest of the voters' names and URLs.
    pub(super) voters: u16,
}

pub(super) fn digest(parts: impl IntoIterator<Item = u64>) -> u64 {
    parts.into_iter().fold(1, |hash, part| support::mix(hash ^ part))
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Plan {
            revision,
            state,
            voters,
        } = *self;
        let checksum = digest([revision as u64, state.into(), voters.into()]) as u16;
        write!(f, "{revision}-{state:08x}{voters:04x}{checksum:04x}")
    }
}

impl FromStr for Plan {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Plan, Self::Err> {
        let text = text.trim();
        let parse = || {
            let (revision, digits) = text.split_once('-')?;
            Some(Plan {
                revision: revision.parse().ok()?,
                state: u32::from_str_radix(digits.get(..8)?, 16).ok()?,
                voters: u16::from_str_radix(digits.get(8..12)?, 16).ok()?,
            })
        };
        let intact = parse().filter(|plan| plan.to_string().eq_ignore_ascii_case(text));
        intact.ok_or("it has a typo; copy it from the output of the first machine")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recovers a cluster six times, from random earlier states. Either the clocks are right and disks get lost, or the
    /// disks survive and clocks show anything. Returns whether a client sees a revision twice, or one that JSON rounds.
    fn breaks_a_client(seed: u64) -> bool {
        let mut draws = (0..).map(|number| digest([seed, number]));
        let mut below = |limit: u64| draws.next().unwrap() % limit;
        let has_right_clocks = seed.is_multiple_of(2);
        let (mut now_ms, mut seen, mut snapshots) = (1_800_000_000_000, 1, vec![1]);
        let mut has_lost_disks = false;
        (0..6).any(|_| {
            let seconds = 1 + below(600);
            now_ms += seconds * 1000;
            seen += (seconds * below(if has_right_clocks { 9_000 } else { 500_000 })) as i64;
            // A promotion or a forced recovery. Between two losses of all disks, it would need --min-revision.
            if !has_lost_disks && below(3) == 0 {
                seen += 1_000_000_000;
            }
            snapshots.push(seen);
            let restored = snapshots[below(snapshots.len() as u64) as usize];
            let wrong_clocks = [0, now_ms - 3_600_000, now_ms + 3_600_000, now_ms * 1000];
            let revision = if has_right_clocks {
                let has_data = below(2) == 0;
                has_lost_disks |= !has_data;
                choose(if has_data { seen } else { restored }, has_data, now_ms)
            } else {
                choose(seen, true, wrong_clocks[below(4) as usize])
            };
            revision <= std::mem::replace(&mut seen, revision) || revision >= 1 << 53
        })
    }

    #[test]
    fn revisions_never_repeat() {
        assert_eq!((0..2000).find(|seed| breaks_a_client(*seed)), None);
    }

    seeded_bugs::test_detection!(seeded_bugs_are_found, RevisionBug, || (0..2000)
        .any(breaks_a_client));

    #[test]
    fn a_typo_in_a_plan_is_noticed() {
        let plan = Plan {
            revision: 17_986_656_000_000,
            state: 7,
            voters: 9,
        };
        let text = plan.to_string();
        assert_eq!(format!("{}\r", text.to_uppercase()).parse(), Ok(plan));
        for at in 0..text.len() {
            for wrong in ["", "3", "é"] {
                let typed = format!("{}{wrong}{}", &text[..at], &text[at + 1..]);
                assert!(typed == text || typed.parse::<Plan>().is_err(), "{typed}");
            }
        }
    }
}
