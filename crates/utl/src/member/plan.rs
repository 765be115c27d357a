//! The agreement of the machines of one restore.
//!
//! Only the first machine chooses the revision. The others get its choice as a [`Plan`], so their clocks do not matter.
//!
//! The member IDs and the cluster ID are derived from the plan, so members with different plans never form a cluster.

use std::fmt;
use std::str::FromStr;

/// JSON clients are exact below 2^53. Half of that range stays free for writes.
pub(super) const REVISION_LIMIT: i64 = 1 << 52;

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
