//! What web pages, input methods and git leave in a file. Imports and a member's configuration file share this check.
//!
//! It looks only where these characters are never meant as text: up to the value, and at the edges of an unquoted one.

use crate::format::is_word;
use crate::lines::{BEGINNING_BYTES, beginnings};
use std::io::BufRead;
use std::ops::RangeInclusive;

pub(crate) const CONFLICT: &str = "this is a git conflict marker; resolve the conflict first";
pub(crate) const FULL_WIDTH: &str =
    "the full-width ： or ＝ must be an ASCII : or =, unless it is text in quotes";
pub(crate) const ODD_SPACE: &str = "there is a no-break space, or another special one, in place of a space. Replace it with an \
    ordinary space, or quote or escape it if it is part of the text";
pub(crate) const HIDDEN_VALUE: &str = "this # can start a comment or the value. Put a value in quotes, or put a space \
    after the # of a comment";
const FENCE: &str = "this line is Markdown; remove it";
const TABS: &str = "YAML must be indented with spaces, not with tabs";

/// Returns the slip in a line on which an entry begins.
pub(crate) fn in_line(line: &str) -> Option<&'static str> {
    let is_blank = |c: char| c.is_ascii_whitespace() || is_odd_space(c);
    let entry = line.trim_start_matches(|c| is_blank(c) || c == '-');
    if is_conflict_marker(line) {
        return Some(CONFLICT);
    }
    if line.trim_start().starts_with("```") {
        return Some(FENCE);
    }
    // Without the dash of a list, a full-width space can be the indentation of Chinese prose.
    let indentation = &line[..line.len() - entry.len()];
    if indentation.split("- ").next()?.contains(is_odd_space) {
        return Some(ODD_SPACE);
    }
    let (name, value) = entry.split_once([':', '='])?;
    let bare_name = name.trim_end_matches(is_blank);
    let gap = &value[..value.len() - value.trim_start_matches(is_blank).len()];
    let has_odd_gap = name[bare_name.len()..].contains(is_odd_space)
        || gap.contains(|c| is_odd_space(c) && c != '\u{3000}')
        || (gap.starts_with(is_odd_space) && entry[name.len()..].starts_with(':'));
    // "- Remarque : …" is French prose, which has a no-break space before its colon.
    let is_prose = indentation.contains('-') && name != bare_name;
    let is_entry = is_word(&bare_name.replace(['/', '[', ']'], "")) && !is_prose;
    (has_odd_gap && is_entry).then_some(ODD_SPACE)
}

/// Returns whether an odd space ends an unquoted value, or keeps a `#` from starting a comment.
pub(crate) fn has_odd_end(value: &str) -> bool {
    value.split('#').any(|part| part.ends_with(is_odd_space))
}

/// Returns the slip in a line of YAML whose odd space is outside quotes and comments, where an ordinary one would be no text.
fn in_yaml_value(line: &str) -> Option<&'static str> {
    // The last character that is not blank, and the blanks since.
    let (mut last, mut has_gap, mut is_odd) = (':', true, false);
    let (mut quote, mut is_flow) = (None, false);
    let mut rest = line.chars();
    while let Some(c) = rest.next() {
        match (quote, c) {
            (Some('"'), '\\') => _ = rest.next(),
            (Some(open), _) => quote = quote.filter(|_| c != open),
            _ if c.is_ascii_whitespace() || is_odd_space(c) => {
                (has_gap, is_odd) = (true, is_odd || is_odd_space(c));
                continue;
            }
            (_, '#') if has_gap => return is_odd.then_some(ODD_SPACE),
            _ if is_odd && is_flow && (",[{".contains(last) || ",]}".contains(c)) => return Some(ODD_SPACE),
            (_, '"' | '\'') if has_gap || !last.is_alphanumeric() => quote = Some(c),
            (_, '[' | '{') => is_flow |= has_gap && matches!(last, ':' | '-'),
            _ => {}
        }
        (last, has_gap, is_odd) = (c, false, false);
    }
    // The end of a longer line is unknown.
    (is_odd && line.len() < BEGINNING_BYTES - 1).then_some(ODD_SPACE)
}

/// Returns whether a character looks like a space, or like nothing, but is text to the parsers.
pub(crate) fn is_odd_space(c: char) -> bool {
    (c.is_whitespace() && !c.is_ascii()) || matches!(c, '\u{200b}' | '\u{2060}' | '\u{feff}')
}

/// Returns the slip in a line that YAML's parser has rejected.
pub(crate) fn in_invalid_yaml(line: &str) -> Option<&'static str> {
    in_line(line).or(line.trim_start_matches(' ').starts_with('\t').then_some(TABS))
}

/// Returns the first slip in YAML. `quoted` has the lines that continue a quoted scalar or a block of text, in order.
pub(crate) fn in_yaml(text: &mut dyn BufRead, quoted: &[RangeInclusive<u64>]) -> Option<(u64, &'static str)> {
    let mut quoted = quoted.iter().peekable();
    beginnings(text).find_map(|(at, line)| {
        while quoted.next_if(|lines| *lines.end() < at).is_some() {}
        let is_text = quoted.peek().is_some_and(|lines| lines.contains(&at));
        let slip = in_line(&line).or_else(|| in_yaml_value(&line));
        slip.filter(|_| !is_text).map(|slip| (at, slip))
    })
}

pub(crate) fn is_conflict_marker(line: &str) -> bool {
    ["<<<<<<<", ">>>>>>>", "|||||||"].contains(&line.split(' ').next().unwrap_or_default())
}

/// Returns the line on which a git conflict begins, in a file whose text may also contain a single marker.
pub(crate) fn conflict(text: &mut dyn BufRead) -> Option<u64> {
    let mut markers = beginnings(text).filter(|(_, line)| is_conflict_marker(line));
    let (at, _) = markers.find(|(_, line)| line.starts_with('<'))?;
    markers.any(|(_, line)| line.starts_with('>')).then_some(at)
}

pub(crate) fn has_full_width_separator(line: &str) -> bool {
    line.split_once(['：', '＝'])
        .is_some_and(|(name, _)| is_word(name.trim().trim_matches('"')))
}

/// Returns whether the text after the `#` that follows an empty value could be the value, as in `color: #fff`. Several
/// words are a comment, and so is text in a script that needs no spaces between its words.
pub(crate) fn may_be_value(comment: &str) -> bool {
    let word = comment.split(" #").next().unwrap_or_default().trim_end();
    !word.is_empty() && !word.contains(|c: char| c.is_whitespace() || c >= '\u{2e80}')
}
