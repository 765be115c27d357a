//! Tests that would pass without running. Relies on the indentation of rustfmt.

/// Comment above a `return` that ends a test after its checks.
const EXEMPTION: &str = "// Not a skip: ";

/// Fault: a test returns early because the machine lacks something, and the test runner counts it as passed.
#[test]
fn no_test_skips_itself() {
    let mut wrong = Vec::new();
    for file in crate::files() {
        if file.extension().is_some_and(|extension| extension == "rs") {
            let lines = skips(&crate::read(&file).unwrap_or_default());
            wrong.extend(lines.iter().map(|line| format!("{}:{line}", file.display())));
        }
    }
    assert!(
        wrong.is_empty(),
        "use #[prerequisites::needs(…)], or write `{EXEMPTION}REASON` above these lines:\n{}",
        wrong.join("\n")
    );
}

#[test]
fn skips_are_told_from_other_returns() {
    for (body, expected) in [
        (&["let Some(etcd) = etcd() else { return };"][..], &[3][..]),
        (&["if !root {", "    return Ok(());", "}"], &[4]),
        (&["if a || b {", "    return;", "}"], &[4]),
        (&[concat!("eprintln!(\"skip", "ped: no Go\");")], &[3]),
        (&["spawn(async move {", "    return;", "});"], &[]),
        (
            &[
                "each(|file| {",
                "    if a {",
                "        return None;",
                "    }",
                "});",
            ],
            &[],
        ),
        (&["if !inside(\"name\") {", "    return;", "}"], &[]),
        (&["// Not a skip: it was found.", "return;"], &[]),
        (&["check(\"must return soon\");"], &[]),
    ] {
        let text = format!(
            "#[test]\nfn a() {{\n    {}\n}}\nfn b() {{\n    return;\n}}",
            body.join("\n    ")
        );
        assert_eq!(skips(&text), expected, "{text}");
    }
}

/// Returns the numbers of the lines that end a test function early, or announce a skip.
fn skips(text: &str) -> Vec<usize> {
    let mut found = Vec::new();
    // Lines that enclose the current one, outermost first, with their indentation and whether they begin a test.
    let mut enclosing: Vec<(usize, String, bool)> = Vec::new();
    let (mut is_test, mut previous) = (false, "");
    for (number, line) in text.lines().enumerate() {
        let trimmed = line.trim_start();
        let continues_string = previous.ends_with('\\');
        let is_exempt = std::mem::replace(&mut previous, trimmed).starts_with(EXEMPTION);
        if continues_string || trimmed.is_empty() || trimmed.starts_with("//") {
            continue;
        }
        // Every second part is the content of a string.
        let code: String = trimmed.replace("\\\"", "").split('"').step_by(2).collect();
        let indentation = line.len() - trimmed.len();
        enclosing.retain(|(outer, ..)| *outer < indentation);
        is_test |= code.starts_with("#[test]") || code.starts_with("#[tokio::test");
        let begins_test = has_word(&code, "fn") && std::mem::take(&mut is_test);
        enclosing.push((indentation, code, begins_test));

        let mut scopes = enclosing.iter().rev();
        let scope = scopes.find(|(_, code, _)| begins_scope(code));
        let returns = enclosing
            .last()
            .is_some_and(|(_, code, _)| has_word(code, "return"));
        let ends_test = returns && scope.is_some_and(|(.., is_test)| *is_test);
        let announces = ["skipped", "skipping", "left out"]
            .iter()
            .any(|word| trimmed.contains(&format!("println!(\"{word}")));
        if !is_exempt && (ends_test || announces) {
            found.push(number + 1);
        }
    }
    found
}

/// Returns whether a `return` below this line cannot skip the enclosing test. `inside` has run it in another process.
fn begins_scope(code: &str) -> bool {
    let is_closure = code.replace(" || ", " ").replace(" | ", " ").contains('|')
        || ["move || ", "= || ", ", || "]
            .iter()
            .any(|start| code.contains(start));
    is_closure
        || has_word(code, "fn")
        || has_word(code, "async")
        || (code.starts_with("if !") && code.contains("inside("))
}

fn has_word(code: &str, word: &str) -> bool {
    code.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .any(|found| found == word)
}
