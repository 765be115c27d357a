//! The heavy hitters among any number of names: a Misra-Gries summary for each figure, in one table.

use crate::attribution::bugs::LoadBug;
use model::pb::quorate::attribution::v1 as pb;
use std::collections::HashMap;
use support::seeded_bugs::seeded_bug;

/// Names that survive a pruning, for each figure. A count is too low by at most the total divided by this number.
const KEPT: usize = 128;
const FIGURES: usize = 4;
/// As many as fit into a hash table with 1024 slots.
const ROWS_MAX: usize = 896;

pub(crate) type Figures = [u64; FIGURES];

/// The load of a request or a watch response.
#[derive(Clone, Copy, Default)]
pub struct Usage {
    /// Number of requests.
    pub requests: u64,
    /// Size of the request, if it has written.
    pub written_bytes: u64,
    /// Size of the response.
    pub read_bytes: u64,
    /// Number of watch events.
    pub watch_events: u64,
}

impl Usage {
    #[seeded_bug(LoadBug::WeightIgnored, figure.saturating_mul(weight) => figure)]
    pub(crate) fn times(self, weight: u64) -> Figures {
        [
            self.requests,
            self.written_bytes,
            self.read_bytes,
            self.watch_events,
        ]
        .map(|figure| figure.saturating_mul(weight))
    }
}

struct Row {
    /// Since the name entered the table, so never more than the truth.
    counted: Figures,
    /// What the prunings have left of `counted`.
    credit: Figures,
}

#[derive(Default)]
pub(crate) struct Ranking(HashMap<Box<[u8]>, Row>);

impl Ranking {
    #[seeded_bug(LoadBug::NeverPruned, self.prune() => ())]
    pub(crate) fn add(&mut self, name: &[u8], figures: Figures) {
        if let Some(row) = self.0.get_mut(name) {
            for (position, figure) in figures.into_iter().enumerate() {
                row.counted[position] = row.counted[position].saturating_add(figure);
                row.credit[position] = row.credit[position].saturating_add(figure);
            }
            return;
        }
        if self.0.len() >= ROWS_MAX {
            self.prune();
        }
        self.0.insert(
            name.into(),
            Row {
                counted: figures,
                credit: figures,
            },
        );
    }

    pub(crate) fn add_all(&mut self, other: &Ranking) {
        for (name, row) in &other.0 {
            self.add(name, row.counted);
        }
    }

    /// Returns all rows, with their figures divided by `divisor`.
    pub(crate) fn rows(&self, divisor: f64) -> impl Iterator<Item = pb::LoadRow> {
        self.0.iter().map(move |(name, row)| {
            let [requests, written_bytes, read_bytes, watch_events] =
                row.counted.map(|figure| figure as f64 / divisor);
            pb::LoadRow {
                name: name.to_vec().into(),
                requests,
                written_bytes,
                read_bytes,
                watch_events,
            }
        })
    }

    #[seeded_bug(LoadBug::CreditNeverSpent, credit.saturating_sub(threshold) => if *credit >= threshold.max(20) { *credit } else { 0 })]
    fn prune(&mut self) {
        for position in 0..FIGURES {
            let mut credits: Vec<u64> = self.0.values().map(|row| row.credit[position]).collect();
            let threshold = *credits.select_nth_unstable_by(KEPT, |a, b| b.cmp(a)).1;
            for credit in self.0.values_mut().map(|row| &mut row.credit[position]) {
                *credit = credit.saturating_sub(threshold);
            }
        }
        self.0.retain(|_, row| row.credit != [0; FIGURES]);
    }
}
