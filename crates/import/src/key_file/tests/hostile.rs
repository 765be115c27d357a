//! Small files that could take a great deal of stack, memory or time.

use super::{flattening, import_with, keys};
use crate::key_file::{Nesting, Options};

/// Checks the error for a file, both if it is flattened and if it is stored as one key.
fn assert_refused(name: &str, text: &str, expected: &str) {
    for nesting in [Nesting::Flatten, Nesting::AsKey("whole".into())] {
        let options = Options {
            nesting,
            ..flattening(name)
        };
        let error = import_with(text.as_bytes(), &options).err();
        let error = error.unwrap_or_else(|| panic!("accepted: {text:.60}"));
        assert!(error.contains(expected), "{text:.60}: {error:.200}");
    }
}

#[test]
fn toml_does_not_recurse_further_than_its_limit() {
    let deep = "[".repeat(100_000);
    for text in [
        "[}".repeat(100_000),
        "{a=[}".repeat(50_000),
        "{a=]{b=".repeat(50_000),
        // For each of these tables, the parser reports an end without a beginning.
        format!("{{{}a={deep}", "{}".repeat(100_000)),
    ] {
        assert_refused("a.toml", &format!("a = {text}\n"), "invalid TOML");
    }
    assert_refused("a.toml", &format!("a = {}", deep.repeat(10)), "128 levels");
    let nested = |depth| format!("a = {}1{}", "[".repeat(depth), "]".repeat(depth));
    assert_refused("a.toml", &nested(129), "128 levels");
    assert!(import_with(nested(128).as_bytes(), &flattening("a.toml")).is_ok());
}

#[test]
fn tag_directives_cause_limited_work() {
    let standard = "%TAG !y! tag:yaml.org,2002:\n";
    let many = |end: &str| String::from_iter((0..100_000).map(|number| format!("%TAG !t{number}! t{end}")));
    let long = format!("%TAG ! {}\n", "t".repeat(4 << 20));
    let values = format!("---\na:\n{}", "- !y!str b\n".repeat(100_000));
    for directives in [many("\n"), many("\r"), many("\u{2028}"), long] {
        assert_refused(
            "a.yaml",
            &format!("{standard}{directives}{values}"),
            "%TAG directives",
        );
    }
    let ordinary = format!("{standard}---\na: !y!str 1\nb: |\n{}", "  %TAG\n".repeat(10_000));
    assert_eq!(
        import_with(ordinary.as_bytes(), &flattening("a.yaml")),
        Ok(keys(&[("a", "1"), ("b", &"%TAG\n".repeat(10_000))]))
    );
}

#[test]
fn long_texts_are_not_multiplied() {
    let long = "k".repeat(1 << 20);
    let names = String::from_iter((0..1000).map(|number| format!("  n{number}: v\n")));
    let aliases = "  *a : v\n  *b : v\n".repeat(50);
    for (text, expected) in [
        (
            format!("quorate-prefix: {long}\nquorate-keys:\n{names}quorate-end: true"),
            "more than the limit",
        ),
        (
            format!("quorate-prefix: p\nquorate-keys:\n  a: &a a{long}\n  b: &b b{long}\n{aliases}"),
            "occurs twice",
        ),
        (
            format!("a: 1\n---\n- &a !{long} b\n{}", "- *a\n".repeat(1000)),
            "expand to more",
        ),
    ] {
        let options = Options {
            document: Some(1),
            ..flattening("a.yaml")
        };
        let error = import_with(text.as_bytes(), &options).map(drop).unwrap_err();
        assert!(error.contains(expected), "{error:.200}");
    }
}

#[test]
fn errors_quote_only_the_beginning_of_a_name() {
    let long = "test".repeat(1 << 18);
    for (name, text) in [
        (
            "a.json",
            format!(r#"[{{"key": "{long}", "flags": 0, "value": "!"}}]"#),
        ),
        ("a.json", format!(r#"{{"kvs": [{{"key": "{long}"}}]}}"#)),
        ("a.json", format!(r#"{{"{long}": 1, "{long}": 2}}"#)),
        ("a.toml", format!("[{long}]\n[{long}]")),
        ("a.yaml", format!("? {long}\n: 1\n? {long}\n: 2")),
    ] {
        let error = import_with(text.as_bytes(), &flattening(name))
            .map(drop)
            .unwrap_err();
        assert!(error.len() < 400 && error.contains("test\"..."), "{error:.400}");
    }
}
