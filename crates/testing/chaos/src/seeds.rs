//! Seeds on the command line.

use std::ops::Range;

/// Parses one seed, or a range such as `0..100`.
pub(crate) fn parse(text: &str) -> Result<Range<u64>, std::num::ParseIntError> {
    Ok(match text.split_once("..") {
        Some((first, end)) => first.parse()?..end.parse()?,
        None => text.parse()?..text.parse::<u64>()?.saturating_add(1),
    })
}
