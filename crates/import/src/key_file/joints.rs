//! Notices a prefix that does not fit the names of a file.

use crate::prefix::quote;

fn ends_in_word(prefix: &[u8]) -> bool {
    prefix
        .last()
        .is_some_and(|byte| !byte.is_ascii_punctuation() && !byte.is_ascii_control())
}

/// Returns whether an export keeps the joints of its keys when it moves from one prefix to the other.
pub(crate) fn end_alike(one: &[u8], other: &[u8]) -> bool {
    let ending = |prefix: &[u8]| {
        (
            prefix.ends_with(b"/"),
            prefix.ends_with(b"//"),
            ends_in_word(prefix),
        )
    };
    ending(one) == ending(other)
}

/// A prefix that does not fit a name, with the message that says so.
pub(crate) enum Slip {
    /// The prefix runs into the name.
    MissingSlash(String),
    /// This can be meant, because names such as `/login` are common.
    DoubleSlash(String),
}

pub(crate) fn slip(prefix: &[u8], name: &[u8]) -> Option<Slip> {
    let describe = |meant: &[u8]| {
        format!(
            "the prefix {} gives keys such as {}. You probably mean {}. If not, add --exact-prefix",
            quote(prefix),
            quote(&[prefix, name].concat()),
            quote(meant)
        )
    };
    match (prefix, name) {
        ([rest @ .., b'/'], _)
            if name.starts_with(b"/") || (rest.ends_with(b"/") && !rest.ends_with(b":/")) =>
        {
            Some(Slip::DoubleSlash(describe(rest)))
        }
        (_, [first, ..]) if ends_in_word(prefix) && ends_in_word(&[*first]) => {
            Some(Slip::MissingSlash(describe(&[prefix, b"/"].concat())))
        }
        _ => None,
    }
}
