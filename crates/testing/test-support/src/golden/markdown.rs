//! Turns help texts into Markdown, for the generated pages of the manual.

/// Formats text as a code span. Empty text stays empty.
pub fn code(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    format!("`{text}`")
}

/// Puts flags, paths and words that Markdown would treat as markup into code spans. Existing spans are kept.
pub fn prose(text: &str) -> String {
    let mut result = String::new();
    for (index, part) in text.split('`').enumerate() {
        if index % 2 == 1 {
            result += &code(part);
        } else {
            result.extend(part.split_inclusive([' ', '\n']).map(quote_literal));
        }
    }
    result
}

fn quote_literal(word: &str) -> String {
    let literal = word
        .trim_start_matches('(')
        .trim_end_matches([' ', '\n', '.', ',', ':', ';', ')']);
    if literal.starts_with('-') || literal.contains(['/', '=', '_', '*', '<', '[', '\\', '~', '&', '$']) {
        return word.replacen(literal, &code(literal), 1);
    }
    word.to_owned()
}

/// Splits a flag's description into Markdown for its text and for its default, which is written as `[default: 5s]`, or as
/// `[5s]` at the end.
pub fn description_and_default(help: &str) -> (String, String) {
    let mut text = help;
    let mut default = "";
    let mut notes = String::new();
    while let Some((before, note)) = text.strip_suffix(']').and_then(|rest| rest.rsplit_once('[')) {
        // These brackets are part of a word, as in USER[:PASSWORD].
        if !before.is_empty() && !before.ends_with(' ') {
            break;
        }
        match note.split_once(": ") {
            None => default = note,
            Some(("default", value)) => default = value,
            Some(("env", name)) => notes += &format!(" (or set {})", name.trim_end_matches('=')),
            Some(_) => notes += &format!(" ({note})"),
        }
        text = before.trim_end();
    }
    let is_literal = !default.contains(' ') && default != "disabled";
    let default = if is_literal { code(default) } else { prose(default) };
    (prose(&format!("{text}{notes}")), default)
}

/// Formats a table, leaving out the columns that are empty in every row.
pub fn table<const N: usize>(header: [&str; N], rows: &[[String; N]]) -> String {
    let line = |cells: [&str; N]| {
        let mut line = "|".to_owned();
        for (column, cell) in cells.iter().enumerate() {
            if rows.iter().any(|row| !row[column].is_empty()) {
                line += &format!(" {} |", cell.replace('|', "\\|"));
            }
        }
        line
    };
    let mut lines = vec![line(header), line(["---"; N])];
    lines.extend(rows.iter().map(|row| line(row.each_ref().map(String::as_str))));
    lines.join("\n")
}
