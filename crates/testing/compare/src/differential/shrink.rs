//! Reduces a history to the steps that cause a difference.

use crate::differential::compare::Difference;
use crate::differential::step::Step;
use crate::differential::trial::{Setup, Verdict};
use std::time::Duration;

/// Removes steps as long as the same kind of difference remains, at most for `budget`. `sent` is the history as it was
/// sent when the difference occurred. Each attempt starts new servers. The returned steps contain absolute revisions.
pub async fn shrink(
    setup: &Setup,
    history: &[Step],
    sent: &[Step],
    difference: Difference,
    budget: Duration,
) -> (Vec<Step>, Difference) {
    let kind = difference.kind(history);
    let last = difference.last_step(history);
    let mut smallest = history[..=last].to_vec();
    let mut sent = sent[..=last].to_vec();
    let mut smallest_difference = difference;
    let deadline = tokio::time::Instant::now() + budget;
    let mut chunk = smallest.len().div_ceil(2);
    while chunk > 0 {
        let mut at = 0;
        while at < smallest.len() {
            if tokio::time::Instant::now() > deadline {
                return (sent, smallest_difference);
            }
            let end = (at + chunk).min(smallest.len());
            let candidate = [&smallest[..at], &smallest[end..]].concat();
            match setup.play(&candidate).await {
                Ok(trial) => match trial.verdict {
                    Verdict::Differs(difference) if difference.kind(&candidate) == kind => {
                        let last = difference.last_step(&candidate);
                        sent = trial.sent[..=last].to_vec();
                        smallest = candidate[..=last].to_vec();
                        smallest_difference = difference;
                    }
                    _ => at = end,
                },
                Err(_) => at = end,
            }
        }
        chunk = if chunk == 1 { 0 } else { chunk.div_ceil(2) };
    }
    (sent, smallest_difference)
}
