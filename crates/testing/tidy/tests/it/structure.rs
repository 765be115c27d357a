//! Limits that keep the source readable: functions and seeded bugs.

const FUNCTION_LINES_MAX: usize = 100;

/// Returns the path and the text of each Rust file in a folder `src/`.
pub(crate) fn sources() -> Vec<(String, String)> {
    let directories = crate::source_directories();
    let source = |file: std::path::PathBuf| {
        let name = file.to_str()?.to_owned();
        let is_source = name.ends_with(".rs") && directories.iter().any(|it| name.starts_with(it));
        is_source
            .then(|| crate::read(&file))
            .flatten()
            .map(|text| (name, text))
    };
    crate::files().into_iter().filter_map(source).collect()
}

#[test]
fn functions_are_short() {
    let mut wrong = Vec::new();
    for (file, text) in sources() {
        let long = crate::syntax::functions(&text)
            .into_iter()
            .filter(|(_, lines)| *lines > FUNCTION_LINES_MAX);
        wrong.extend(long.map(|(function, lines)| format!("{file}: {function} has {lines} lines")));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Fault: a reader must take a seeded bug out of a condition to understand it.
#[test]
fn seeded_bugs_stand_in_attributes() {
    let is_wrong = |(file, text): &(String, String)| {
        let may_ask = [
            "crates/testing/",
            "crates/seeded-bugs-macro/",
            "crates/support/src/seeded_bugs/",
        ];
        !may_ask.iter().any(|path| file.starts_with(path))
            && !file.contains("/src/sim/")
            && text.contains(".is_on()")
    };
    let wrong: Vec<String> = sources()
        .into_iter()
        .filter(is_wrong)
        .map(|(file, _)| file)
        .collect();
    assert!(wrong.is_empty(), "use #[seeded_bug] in:\n{}", wrong.join("\n"));
}
