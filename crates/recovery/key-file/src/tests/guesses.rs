//! A guess warns, and refuses only to delete keys.

use super::{Keys, flattening, keys};
use crate::{Contents, Format, GuessBug, Nesting, Options, read};
use std::collections::BTreeMap;
use support::SplitMix64;

fn named(name: &str) -> Options {
    Options {
        name: name.into(),
        ..Options::default()
    }
}

fn contents(text: &str, options: &Options) -> Contents {
    read(&mut text.as_bytes(), options, &mut || {}).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn stored(contents: &Contents) -> Keys {
    let keys = contents.keys().map(Result::unwrap);
    keys.map(|kv| (kv.key.to_vec(), kv.value.to_vec())).collect()
}

fn warnings(contents: &Contents) -> String {
    Vec::from_iter(
        contents
            .notes()
            .into_iter()
            .filter(|note| note.starts_with("Warning: ")),
    )
    .join("\n")
}

/// Returns flat YAML with pieces that mean something else in the other formats.
fn flat_yaml(random: &mut SplitMix64) -> String {
    let mut text = random.pick(&["", "", "---\n", "# note\n", "\n"]).to_owned();
    for number in 0..=random.below(3) {
        let name = random.pick(&[
            "a", "a", "/login", "a b", "'a'", "A=b", "// a", "export a", "; a", "40", "错误",
        ]);
        let name = format!(
            "{}{number}{}",
            name.trim_end_matches('\''),
            if name.ends_with('\'') { "'" } else { "" }
        );
        let value = random.pick(&[
            "x",
            "x",
            "'x'",
            "\"\\u00e9\"",
            "C:\\temp",
            "C:\\users",
            "x # c",
            "|\n  x",
            "x\n  y",
            "a$$b",
        ]);
        text += &format!("{name}: {value}\n");
    }
    text.replace('\n', random.pick(&["\n", "\n", "\r\n", "\r"]))
}

/// Version 0.4 read every file as YAML, and serde_yaml says what that gives.
fn yaml_survives_any_name(seed: u64) -> bool {
    let random = &mut SplitMix64(seed);
    let text = flat_yaml(random);
    let expected: BTreeMap<String, String> = serde_yaml::from_str(&text).unwrap();
    let expected = Keys::from_iter(
        expected
            .into_iter()
            .map(|(name, value)| (name.into(), value.into())),
    );
    let names = [
        "-",
        "a.yml",
        "a.properties",
        "a.properties.tmpl",
        ".env",
        "a.toml",
        "a.json.bak",
        "a.jsonc",
        "a.ini",
        "a.md",
    ];
    let name = random.pick(&names);
    let found = contents(&text, &named(name));
    let confirmed = contents(
        &text,
        &Options {
            format: Some(Format::Yaml),
            ..named(name)
        },
    );
    (stored(&found) == expected || warnings(&found).contains("--format yaml"))
        && (stored(&confirmed), warnings(&confirmed)) == (expected, String::new())
        && found.check_deletions(0, 0).is_ok()
}

/// What curl saves after a failure: the errors of our API and of etcd 3.5, and those of others.
const ERRORS: [&str; 9] = [
    r#"{"code":11,"message":"etcdserver: mvcc: required revision is a future revision"}"#,
    r#"{"error":{"code":7,"message":"etcdserver: permission denied"}}"#,
    r#"{"code":3,"message":"invalid","details":[{"a":1,"b":2}]}"#,
    r#"{"error":"etcdserver: user name is empty","code":3,"message":"etcdserver: user name is empty"}"#,
    r#"{"error":{"grpc_code":14,"http_code":503,"message":"closing","http_status":"Service Unavailable"}}"#,
    r#"{"header":{"cluster_id":"1","revision":"5"},"deleted":"1"}"#,
    r#"{"errors":["permission denied"]}"#,
    "404: Not Found",
    "etcdserver: request timed out",
];

fn saved_errors_delete_nothing() -> bool {
    let options = [
        named("-"),
        named("a.yaml"),
        named(".env"),
        flattening("-"),
        flattening("a.properties"),
    ];
    ERRORS.iter().all(|text| {
        options
            .iter()
            .map(|options| contents(text, options))
            .all(|found| {
                found.check_deletions(1, 1).is_err()
                    && found.check_deletions(0, 1).is_ok()
                    && !warnings(&found).is_empty()
            })
    })
}

fn holds() -> bool {
    (0..500).all(yaml_survives_any_name) && saved_errors_delete_nothing()
}

#[test]
fn yaml_is_imported_under_any_name() {
    assert_eq!((0..500).find(|seed| !yaml_survives_any_name(*seed)), None);
}

#[test]
fn a_saved_error_deletes_nothing() {
    assert!(saved_errors_delete_nothing());
    let json = Options {
        format: Some(Format::Json),
        ..named("-")
    };
    let whole = Options {
        nesting: Nesting::AsKey("a".into()),
        ..named("-")
    };
    assert!(contents(ERRORS[0], &json).check_deletions(1, 0).is_err());
    assert!(contents(ERRORS[1], &whole).check_deletions(1, 0).is_err());
    for (text, options) in [
        (r#"{"error": "Sorry", "message": "Hello"}"#, &json),
        (r#"{"code": "7", "message": "Hello"}"#, &named("-")),
        (r#"{"code": 7, "message": "Hello", "colour": "red"}"#, &named("-")),
        (
            r#"{"error": {"missing": "Sorry"}, "errors": {"late": "Sorry"}}"#,
            &flattening("-"),
        ),
        (r#"{"header": {"revision": 2}, "title": "Shop"}"#, &named("-")),
    ] {
        let found = contents(text, options);
        assert_eq!(
            (warnings(&found), found.check_deletions(1, 0)),
            (String::new(), Ok(())),
            "{text}"
        );
    }
}

seeded_bugs::test_detection!(seeded_bugs_are_found, GuessBug, || !holds());

#[test]
fn the_name_decides_between_two_valid_readings() {
    let found = contents("a: 'x' # c\n", &named("a.properties"));
    assert_eq!(stored(&found), keys(&[("a", "'x' # c")]));
    assert!(warnings(&found).contains("--format yaml") && found.check_deletions(1, 0).is_ok());
    assert_eq!(warnings(&contents("a: x\n", &named("a.properties"))), "");
    let commented = contents(r#"{"a": 1 /* c */}"#, &named("a.yaml"));
    assert!(stored(&commented) == keys(&[("a", "1")]) && warnings(&commented).contains("--format yaml"));
    // A wrong file has no key in common with the prefix.
    for name in ["README.md", "a.toml"] {
        let found = contents("Note: closed", &named(name));
        assert!(found.check_deletions(1, 0).is_err() && found.check_deletions(1, 1).is_ok());
    }
}

#[test]
fn doubtful_lines_are_read_with_a_warning() {
    let partial = r#"{"kvs": [{"key": "YQ==", "value": "eA=="}], "count": 2}"#;
    #[rustfmt::skip]
    let cases = [
        // The file, the value of `a`, the warning, and whether it may delete keys.
        ("a.yml", "b: 1\na: #fff", "", "line 2: # starts", true),
        ("a.yml", "a:\t#Xy7$kq!\nb: #留空即可", "", "lines 1 and 2: # starts", true),
        ("a.yml", "a: &Xy7", "", "line 1: & starts", true),
        ("a.yml", "a:\n  b:2\nc: 3", "b:2", "line 2: the colon", false),
        ("a.yml", "a:\n  b：2", "b：2", "line 2: the full-width", false),
        ("a.yml", "a:\n  -b\n  -c", "-b -c", "line 2: the dash", false),
        ("a.yml", "a:\n\u{a0}b: 1", "", "line 2: no-break", false),
        ("a.properties", "a=1\nb：2", "1", "line 2: the full-width", false),
        ("a.properties", "a=1\nc=1\n; b=2", "1", "line 3: this is read as an entry", true),
        ("a.properties", "<html lang=en>\na=1", "1", "another kind", false),
        ("a.properties", "a b\nit is late.", "b", "another kind", false),
        ("a.env", "a=$$2y$$05", "$$2y$$05", "line 1: $$", true),
        ("a.env", "a=\"ca$$h\"", "ca$$h", "line 1: $$", true),
        ("a.env", "a=pa$word", "pa$word", "line 1: a variable", true),
        ("a.env", "a=-Xmx1g \\\n-Dport=80", "-Xmx1g \\", "line 1: a backslash at the end", true),
        ("a.env", "a=\"x \\\ny\"", "x \\\ny", "line 1: a backslash at the end", true),
        ("a.env", "a=x#y\nb= #c\nc=x\t#c", "x#y", "line 1 and 2 others: programs disagree", true),
        ("a.env", "a='x\\\\y'", "x\\\\y", "line 1: Docker Compose and python", true),
        ("a.env", "a:\nb=1", "", "line 1: expected NAME=value, but", false),
        ("a.env", "a=1\nexport HOME", "1", "line 2: a name without =", false),
        ("a.json", partial, "x", "--limit", false),
    ];
    for (name, text, value, warning, may_delete) in cases {
        let found = contents(text, &flattening(name));
        assert_eq!(stored(&found)[&b"a"[..]], value.as_bytes(), "{text}");
        let warnings = warnings(&found);
        assert!(
            warnings.contains(warning) && warnings.lines().count() == 1,
            "{text}: {warnings}"
        );
        assert_eq!(found.check_deletions(1, 1).is_ok(), may_delete, "{text}");
    }
    let truncated = contents("a: 1\nb:", &named("a.yml"));
    assert!(
        truncated
            .check_deletions(1, 1)
            .unwrap_err()
            .contains("line 2: the value is missing")
    );
}

#[test]
fn ordinary_files_get_no_warning() {
    for (name, text) in [
        ("a.yml", "# c\ra: # c\rb: #c\r  c: 1\rd: |\r  #c\r"),
        (
            "a.env",
            "; c\nA='$$ ${B} #' # c\nB=\"x \\\"#\\\"\"#c\nC=5$ # c\nD=\nE=http://x",
        ),
        (
            "a.properties",
            "! c\n\\\n\nurl=http://x#y\nmotd=Note: closed\n/**=all",
        ),
        ("a.toml", "a = 'x: #' # c\nb = [1, # c\n]"),
        ("-", "/* c */\n{\n\"a\": 1\n}"),
    ] {
        assert_eq!(warnings(&contents(text, &flattening(name))), "", "{text}");
    }
}

#[test]
fn a_prefix_should_fit_the_names() {
    let export =
        |prefix, name| format!(r#"{{"quorate-prefix": "{prefix}", "quorate-keys": {{"{name}": ""}}}}"#);
    for (file, prefix, is_slip) in [
        (export("a/", "x"), "b", true),
        (export("a", "/x"), "b/", true),
        ("x: 1".into(), "b", true),
        ("a/b/x: 1".into(), "a/b/", true),
        (export("a/", "x"), "b//", true),
        (export("web", "1"), "api", false),
        (export("a/", "/x"), "b/", false),
        ("x: 1".into(), "b.", false),
    ] {
        let [found, insisted] = [false, true].map(|exact_prefix| {
            let prefix = Some(prefix.into());
            contents(
                &file,
                &Options {
                    prefix,
                    exact_prefix,
                    ..Options::default()
                },
            )
        });
        assert_eq!(
            warnings(&found).contains("--exact-prefix"),
            is_slip,
            "{file} to {prefix}"
        );
        assert_eq!(
            found.check_deletions(1, 1).is_err(),
            is_slip,
            "{file} to {prefix}"
        );
        assert_eq!(stored(&found), stored(&insisted));
        assert!(insisted.check_deletions(1, 1).is_ok());
    }
}
