//! No decision depends on the wording of a message, unless a test names that wording as a format.

use crate::structure::sources;

/// Files that search texts for phrases. They read the errors of others, or define a format and test it.
const READERS: &[&str] = &[
    // Formats.
    "model/src/sentences.rs",
    // Reads the runbooks in the manual.
    "console/src/problems/remedies.rs",
    // Libraries that return only texts.
    "document/src/json.rs",
    "support/src/fs.rs",
    "rpc-client/src/error.rs",
    "rpc-client/src/transport/connection.rs",
    "ctl/src/go/mod.rs",
    "backup/src/destination/",
    "storage-rocksdb/",
];

const SEARCHES: [&str; 9] = [
    "contains",
    "starts_with",
    "ends_with",
    "strip_prefix",
    "strip_suffix",
    "split",
    "split_once",
    "rsplit_once",
    "find",
];

/// Endings of expressions that are messages.
const MESSAGES: [&str; 9] = [
    "error",
    "failure",
    "reason",
    "description",
    "detail",
    "message",
    "message()",
    "advice",
    "to_string()",
];

/// Returns the string literals that code searches for, if they have several words or the text is a message.
fn searched_phrases(code: &str) -> Vec<&str> {
    let mut phrases = Vec::new();
    for method in SEARCHES {
        for (at, call) in code.match_indices(&format!(".{method}(")) {
            let argument = code[at + call.len()..].trim_start().strip_prefix('"');
            let Some((literal, _)) = argument.and_then(|rest| rest.split_once('"')) else {
                continue;
            };
            let words = literal
                .split(' ')
                .filter(|word| word.chars().filter(char::is_ascii_lowercase).count() > 1);
            let is_message = MESSAGES.iter().any(|name| code[..at].trim_end().ends_with(name));
            if words.count() > usize::from(!is_message) {
                phrases.push(literal);
            }
        }
    }
    phrases
}

/// Returns a file without the tests at its end.
fn product_code(text: &str) -> &str {
    let begins_tests = |at: &usize| {
        text[*at..]
            .lines()
            .nth(2)
            .is_some_and(|line| line == "#[test]" || (line.contains("mod ") && line.ends_with('{')))
    };
    let starts = ["\n#[cfg(test)]", "\n#[cfg(all(test"]
        .into_iter()
        .flat_map(|start| text.match_indices(start));
    &text[..starts
        .map(|(at, _)| at)
        .filter(begins_tests)
        .min()
        .unwrap_or(text.len())]
}

#[test]
fn searches_for_phrases_are_noticed() {
    let code = r#"text.contains("is corrupt"); error.to_string()
        .starts_with("--flag"); path.ends_with("/health"); reason.split_once(": "); error.contains(CONSTANT)"#;
    assert_eq!(searched_phrases(code), ["is corrupt", "--flag"]);
    assert_eq!(
        product_code("a\n#[cfg(test)]\nmod b;\n#[cfg(test)]\nmod tests {\n}"),
        "a\n#[cfg(test)]\nmod b;"
    );
}

/// Fault: a better message switches off a repair, a health check or a permission check.
#[test]
fn the_product_does_not_search_messages_for_phrases() {
    let mut wrong = Vec::new();
    for (file, text) in sources() {
        let name = file.trim_start_matches("crates/");
        let is_test = ["testing/", "/sim/", "tests/", "tests.rs"]
            .iter()
            .any(|part| name.contains(part));
        if !is_test && !READERS.iter().any(|reader| name.starts_with(reader)) {
            let phrases = searched_phrases(product_code(&text));
            wrong.extend(phrases.iter().map(|phrase| format!("{file}: {phrase:?}")));
        }
    }
    assert!(
        wrong.is_empty(),
        "pass the fact as a type, or define the sentence as a format in model::sentences:\n{}",
        wrong.join("\n")
    );
}

const REJECTIONS: &str = "model/src/rejection.rs";

/// Phrases that pages and scripts look for, because they cannot use our types, and the files that write them.
const FORMATS: &[(&str, &str)] = &[
    ("already exists", REJECTIONS),
    ("authentication failed", REJECTIONS),
    ("authentication is not enabled", REJECTIONS),
    ("etcdserver: permission denied", REJECTIONS),
    ("etcdserver: user name is empty", REJECTIONS),
    ("future revision", REJECTIONS),
    ("has been compacted", REJECTIONS),
    ("invalid auth token", REJECTIONS),
    ("not supported for learner", REJECTIONS),
    ("request is too large", REJECTIONS),
    ("revision of auth store is old", REJECTIONS),
    ("space exceeded", REJECTIONS),
    ("too many requests", REJECTIONS),
    ("user name is empty", REJECTIONS),
    ("user name not found", REJECTIONS),
    ("larger than max", "model/src/sentences.rs"),
    ("CommonName of client", "gateway/src/http/access.rs"),
    ("request body too large", "gateway/src/json/request.rs"),
    ("object larger than", "gateway/src/json/split.rs"),
    ("too large for the", "import/src/key_file/isolation/parent.rs"),
    ("too large for the", "import/src/key_file/preview.rs"),
    // The console offers a control for each flag that the preview of an import suggests.
    ("add --exact-prefix", "import/src/key_file/contents.rs"),
    ("add --exact-prefix", "import/src/key_file/joints.rs"),
    ("add --exact-prefix", "import/src/prefix/neighbours.rs"),
    ("with --document", "document/src/options.rs"),
    // It flattens a file whose refusal names this flag.
    ("Add --flatten", "document/src/options.rs"),
    // scripts/checks/long-run waits for these.
    ("found corrupt files", "startup/src/start/repairs.rs"),
    ("repaired this member", "startup/src/start/repairs.rs"),
];

/// Phrases of the C library and of other libraries.
const FOREIGN: [&str; 2] = ["Name or service not known", "length limit exceeded"];

#[test]
fn messages_keep_the_format_that_pages_and_scripts_read() {
    for (phrase, file) in FORMATS {
        let text = crate::read(format!("crates/{file}").as_ref()).unwrap_or_default();
        let mut code = product_code(&text)
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"));
        assert!(
            code.any(|line| line.contains(phrase)),
            "{file} no longer writes {phrase:?}"
        );
    }
}

/// Returns the phrases in a line's regular expressions (`/a b|c d/`) or shell patterns (`*"a b"*`).
fn patterns(line: &str, is_shell: bool) -> Vec<&str> {
    let (open, close) = if is_shell { ("*\"", "\"*") } else { ("/", "/") };
    let starts = line.match_indices(open).map(|(at, _)| &line[at + open.len()..]);
    let enclosed = starts.filter_map(|rest| rest.split_once(close));
    let used = enclosed.filter(|(_, after)| is_shell || after.starts_with(".test(") || *after == ";");
    let is_phrase = |text: &&str| {
        text.trim().contains(' ')
            && text
                .chars()
                .all(|it| it.is_ascii_alphabetic() || ": ".contains(it))
    };
    used.flat_map(|(pattern, _)| pattern.split('|'))
        .filter(is_phrase)
        .collect()
}

#[test]
fn pages_and_scripts_read_only_listed_formats() {
    assert_eq!(
        patterns("if (/a b|c|d e/.test(x)) y = 1 / z;", false),
        ["a b", "d e"]
    );
    assert_eq!(
        patterns(r#"[[ $a == *"b c"* || $a == *" $d "* ]]"#, true),
        ["b c"]
    );
    let mut wrong = Vec::new();
    for file in crate::files() {
        let is_shell = ["config/helm", "config/image", "config/package"]
            .iter()
            .any(|dir| file.starts_with(dir));
        if is_shell || file.starts_with("crates/console/web") {
            let text = crate::read(&file).unwrap_or_default();
            let phrases = text.lines().flat_map(|line| patterns(line, is_shell));
            let is_listed = |phrase: &&str| {
                FOREIGN.contains(phrase) || FORMATS.iter().any(|(listed, _)| listed == phrase)
            };
            wrong.extend(
                phrases
                    .filter(|phrase| !is_listed(phrase))
                    .map(|phrase| format!("{}: {phrase:?}", file.display())),
            );
        }
    }
    assert!(wrong.is_empty(), "add these to FORMATS:\n{}", wrong.join("\n"));
}
