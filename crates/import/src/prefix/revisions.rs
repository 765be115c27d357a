//! A set of revisions, written as `12-19,22`. The abridged form `12..22` has only the ends of a change, and leaves the rest
//! to the server's record.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// A set of revisions.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Revisions {
    /// The first and last revision of each span, in order. No two spans touch.
    spans: Vec<(i64, i64)>,
    is_abridged: bool,
    is_exact: bool,
}

impl Revisions {
    /// Adds one revision.
    pub fn add(&mut self, revision: i64) {
        self.add_span(revision, revision);
    }

    fn add_span(&mut self, first: i64, last: i64) {
        let start = self
            .spans
            .partition_point(|span| span.1.saturating_add(1) < first);
        let end = self
            .spans
            .partition_point(|span| span.0 <= last.saturating_add(1));
        let touched = self.spans[start..end].iter();
        let joined = touched.fold((first, last), |all, span| (all.0.min(span.0), all.1.max(span.1)));
        self.spans.splice(start..end, [joined]);
    }

    /// Returns the first and the last revision, as a set that stands for their whole change.
    pub fn abridged(&self) -> Revisions {
        let ends = self
            .bounds()
            .into_iter()
            .flat_map(|bounds| [*bounds.start(), *bounds.end()]);
        Revisions {
            is_abridged: true,
            ..Revisions::from_iter(ends)
        }
    }

    /// Returns a set that stands only for its own revisions, and not for the whole changes that contain them.
    pub(crate) fn exact(self) -> Revisions {
        Revisions {
            is_exact: !self.is_abridged,
            ..self
        }
    }

    pub(crate) fn is_exact(&self) -> bool {
        self.is_exact
    }

    /// Returns the same revisions as an ordinary list.
    pub(crate) fn in_full(&self) -> Revisions {
        Revisions {
            is_abridged: false,
            is_exact: false,
            ..self.clone()
        }
    }

    pub(crate) fn is_abridged(&self) -> bool {
        self.is_abridged
    }

    /// Returns whether the set has a revision.
    pub fn contains(&self, revision: i64) -> bool {
        let next = self.spans.partition_point(|span| span.1 < revision);
        self.spans.get(next).is_some_and(|span| span.0 <= revision)
    }

    /// Returns the lowest and the highest revision, unless the set is empty.
    pub fn bounds(&self) -> Option<RangeInclusive<i64>> {
        Some(self.spans.first()?.0..=self.spans.last()?.1)
    }

    /// Returns the revisions in order.
    pub fn iter(&self) -> impl Iterator<Item = i64> {
        self.spans.iter().flat_map(|(first, last)| *first..=*last)
    }
}

impl From<RangeInclusive<i64>> for Revisions {
    fn from(span: RangeInclusive<i64>) -> Revisions {
        let mut all = Revisions::default();
        if !span.is_empty() {
            all.add_span(*span.start(), *span.end());
        }
        all
    }
}

impl FromIterator<i64> for Revisions {
    fn from_iter<I: IntoIterator<Item = i64>>(revisions: I) -> Revisions {
        let mut all = Revisions::default();
        revisions.into_iter().for_each(|revision| all.add(revision));
        all
    }
}

impl FromStr for Revisions {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Revisions, Self::Err> {
        if let Some((first, last)) = text.split_once("..")
            && let (Ok(first @ 1..), Ok(last)) = (first.parse::<i64>(), last.parse())
            && first <= last
        {
            return Ok(Revisions::from_iter([first, last]).abridged());
        }
        let mut spans = Vec::new();
        for span in text.split(',') {
            let (first, last) = span.split_once('-').unwrap_or((span, span));
            match (first.parse(), last.parse()) {
                (Ok(first), Ok(last)) if 1 <= first && first <= last => spans.push((first, last)),
                _ => return Err("expected a revision such as 12, or a list of them such as 12-19,22"),
            }
        }
        spans.sort_unstable();
        let mut all = Revisions::default();
        spans
            .into_iter()
            .for_each(|(first, last)| all.add_span(first, last));
        Ok(all)
    }
}

impl fmt::Display for Revisions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(ends) = self.bounds().filter(|_| self.is_abridged) {
            return write!(f, "{}..{}", ends.start(), ends.end());
        }
        for (position, (first, last)) in self.spans.iter().enumerate() {
            write!(f, "{}{first}", if position == 0 { "" } else { "," })?;
            if last > first {
                write!(f, "-{last}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_are_joined_and_checked() {
        let normal = |text: &str| text.parse::<Revisions>().map(|all| all.to_string()).ok();
        assert_eq!(normal("9,2-4,5,7,3").as_deref(), Some("2-5,7,9"));
        assert_eq!(Revisions::from_iter([7, 5, 6, 2]).to_string(), "2,5-7");
        assert_eq!(normal("2..9").as_deref(), Some("2..9"));
        for wrong in [
            "",
            "0",
            "-3",
            "3-",
            "4-2",
            "2,,3",
            "3..2",
            "2..3,5",
            "99999999999999999999",
        ] {
            assert_eq!(normal(wrong), None, "{wrong}");
        }
    }
}
