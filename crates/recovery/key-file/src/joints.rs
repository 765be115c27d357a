//! Notices a prefix that does not fit the names of a file.

use restore_prefix::quote;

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

/// Describes a prefix that runs into a name, or that doubles its slash.
pub(crate) fn slip(prefix: &[u8], name: &[u8]) -> Option<String> {
    let meant = match (prefix, name) {
        ([rest @ .., b'/'], _)
            if name.starts_with(b"/") || (rest.ends_with(b"/") && !rest.ends_with(b":/")) =>
        {
            rest.to_vec()
        }
        (_, [first, ..]) if ends_in_word(prefix) && ends_in_word(&[*first]) => [prefix, b"/"].concat(),
        _ => return None,
    };
    Some(format!(
        "the prefix {} gives keys such as {}. You probably mean {}. If not, add --exact-prefix",
        quote(prefix),
        quote(&[prefix, name].concat()),
        quote(&meant)
    ))
}
