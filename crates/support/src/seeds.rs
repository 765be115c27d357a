//! The seeds of all simulations and random tests.

use std::ops::Range;

/// Returns the seeds that the variable `QUORATE_SEEDS` selects, or else `usual`. `A..B` is a range, `A` one seed, and `A..` the
/// usual number of seeds from `A` on.
pub fn seeds(usual: Range<u64>) -> Range<u64> {
    match std::env::var("QUORATE_SEEDS") {
        Ok(text) => parse(&text, usual.end - usual.start).expect("QUORATE_SEEDS has the form A..B, A.. or A"),
        Err(_) => usual,
    }
}

/// Returns how often a test repeats: `full` if the variable `QUORATE_FULL` is set, as it is for a release, or else `usual`.
pub fn repetitions<T>(usual: T, full: T) -> T {
    if std::env::var_os("QUORATE_FULL").is_some() {
        full
    } else {
        usual
    }
}

fn parse(text: &str, usual_count: u64) -> Option<Range<u64>> {
    let first: u64 = text.split("..").next()?.parse().ok()?;
    let end = match text.split_once("..") {
        None => first.checked_add(1)?,
        Some((_, "")) => first.checked_add(usual_count)?,
        Some((_, end)) => end.parse().ok()?,
    };
    // A test without seeds would pass without running.
    (first < end).then_some(first..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_selects_at_least_one_seed() {
        let parsed = ["3..5", "3..", "3", "5..3", "", "..3"].map(|text| parse(text, 10));
        assert_eq!(parsed, [Some(3..5), Some(3..13), Some(3..4), None, None, None]);
    }
}
