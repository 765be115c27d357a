use super::{flattening, import, import_with, keys};
use crate::key_file::{Format, Nesting, Options, read};
use support::SplitMix64;

type Sample = (
    &'static str,
    &'static str,
    &'static [(&'static str, &'static str)],
);

const NESTED: &[(&str, &str)] = &[
    ("db/hosts/0/url", "${A}"),
    ("db/hosts/1/url", "a\nb"),
    ("db/tls", ""),
    ("v", "1.10"),
];

#[rustfmt::skip]
const SAMPLES: &[Sample] = &[
    ("a.yml", "v: 1.10\ndb:\n  tls: # none\n  hosts:\n  - url: ${A}\n  - url: |-\n      a\n      b", NESTED),
    ("a.json", "{\"v\": 1.10, /* c */\n\"db\": {\"tls\": {}, \"hosts\": [{\"url\": \"${A}\"}, {\"url\": \"a\\nb\"}]}} // c", NESTED),
    ("a.toml", "v = 1.10\n[db]\n[db.tls]\n[[db.hosts]]\nurl = '${A}'\n[[db.hosts]]\n\"url\" = \"\"\"\na\nb\"\"\"", NESTED),
    ("a.toml", "v = 1.10\ndb.tls = {}\ndb.hosts = [\n{url = '${A}'}, # c\n{url = \"a\\nb\"},\n]", NESTED),
    ("a.toml", "a = 0x1F\nb = 1_000\nc = 1979-05-27 07:32:00Z", &[("a", "0x1F"), ("b", "1_000"), ("c", "1979-05-27 07:32:00Z")]),
    (
        "a.properties",
        "a=old\n! c \\\na = \"${B}\" # x \nb\\:c: 1,\\\n   #2\nd \\ud83d\\ude00é\\t\\\\\ne=",
        &[("a", "\"${B}\" # x "), ("b:c", "1,#2"), ("d", "😀é\t\\"), ("e", "")],
    ),
    (
        ".env.local",
        "export A=${B}=#1 # c\nB = \"a\\n\\\"\\d\" # c\nC='a\\n\n#b'\nD=\nE=#fff\nF='C:\\'",
        &[("A", "${B}=#1"), ("B", "a\n\"\\d"), ("C", "a\\n\n#b"), ("D", ""), ("E", "#fff"), ("F", "C:\\")],
    ),
    (
        "consul.json",
        r#"[{"key": "db/", "flags": 0, "value": ""}, {"key": "db/a", "flags": 4, "value": "eA=="}, {"Key": "b", "Flags": 0, "Value": null}]"#,
        &[("db/a", "x"), ("b", "")],
    ),
];

#[test]
fn each_format_gives_the_same_keys_from_any_editor() {
    for (name, text, expected) in SAMPLES {
        let comment = if name.ends_with("json") { "// c" } else { "# c" };
        let windows = format!("\u{feff}\n{comment}\n\n{text}\n\n{comment}\n").replace('\n', "\r\n");
        let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for variant in [text.as_bytes(), windows.as_bytes(), &utf16] {
            assert_eq!(
                import_with(variant, &flattening(name)),
                Ok(keys(expected)),
                "{text}"
            );
        }
        let whole = Options {
            nesting: Nesting::AsKey("error".into()),
            ..flattening(name)
        };
        assert_eq!(import_with(text.as_bytes(), &whole), Ok(keys(&[("error", text)])));
    }
}

#[test]
fn damaged_samples_cause_no_panic() {
    let mut rejected = 0;
    for seed in 0..support::repetitions(4000, 200_000) {
        let mut random = SplitMix64(seed);
        let (name, text, _) = random.pick(SAMPLES);
        let mut file: Vec<char> = text.chars().collect();
        for _ in 0..=random.below(3) {
            let at = random.below(file.len() as u64) as usize;
            file[at] = random.pick(&Vec::from_iter("\"'\\{}[]=.:,!&*/#\n\r\t é\u{3000}".chars()));
        }
        file.truncate(random.below(2 * file.len() as u64) as usize);
        rejected += usize::from(import_with(String::from_iter(file).as_bytes(), &flattening(name)).is_err());
    }
    assert!(rejected > 1000, "{rejected}");
}

#[test]
fn errors_name_the_line_and_the_slip() {
    let deep = format!("{}1{}", "[".repeat(5000), "]".repeat(5000));
    let bomb: String = (1..30)
        .map(|n| format!("a{n}: &a{n} [*a{0}, *a{0}, *a{0}]\n", n - 1))
        .collect();
    for (name, text, expected) in [
        ("a.yml", "a: 1\nb: */5 * * * *", "line 2: * has a special"),
        (
            "a.yml",
            "a: 1\nb: Note: closed",
            "line 2: a value that contains a colon",
        ),
        ("a.yml", "a: 1\nb:2\n\nc: 3", "line 2: the colon"),
        ("a.yml", "a:\n  b:2\n  c: 3", "line 2: the colon"),
        ("a.yml", "a:\n\tb: 2", "line 2: YAML must be indented"),
        ("a.yml", "a: \"x\nb: 1\nc: 1", "line 1: the quotes"),
        ("a.yml", "a: {{ x }}", "quote text"),
        ("a.yml", "a: &a [*a]", "no such anchor"),
        ("a.yml", "a/b: 1\na:\n  b: 2", "on lines 1 and 3"),
        ("a.yml", "a: 1\n---\nb: 2", "--document"),
        ("a.yml", "A=1\nB=2", "--format env"),
        ("a.yml", &format!("a0: &a0 x\n{bomb}"), "expand to more"),
        ("a.yml", &format!("a: {deep}"), "128 levels"),
        ("a.json", &format!("{{\"a\": {deep}}}"), "128 levels"),
        ("a.toml", &format!("a = {deep}"), "128 levels"),
        ("a.json", "{\n\"a\"： 1}", "line 2: the full-width"),
        ("a.json", "[]", "no keys"),
        ("a.json", "{\"a\": [1,,]}", "line 1: "),
        ("a.json", "{,}", "line 1: "),
        (
            "a.json",
            "{\"a\": 1 2 // 级别：调试\n}",
            "line 1: invalid JSON: expected ','",
        ),
        ("a.json", "{\"a\": 1 /* c }", "closing */"),
        (
            "a.toml",
            "a = 1\nb = text",
            "line 2: in TOML, a value needs quotes",
        ),
        ("a.toml", "[a]\n\n[a]", "line 3: the table"),
        ("a.properties", "a=C:\\users", "for a backslash"),
        ("a.properties", "a=1\n#---\na=2", "--document"),
        ("a.env", "A=1\nB=\"x\nC=1", "line 2: the closing quote"),
        ("a.env", "A=x\nand more", "line 2: expected NAME=value"),
        ("-", "A=1\nMOTD=Note: closed", "Add --format"),
        ("README.md", "We are closed.", "--as-key"),
    ] {
        let error = import_with(
            text.as_bytes(),
            &Options {
                held_bytes_max: 1 << 20,
                ..flattening(name)
            },
        )
        .expect_err(text);
        assert!(error.contains(expected), "{text:.60}: {error}");
    }
    for (name, text, _) in SAMPLES {
        let error = import_with(
            format!("\n<<<<<<< HEAD\n{text}\n=======\n>>>>>>> b\n").as_bytes(),
            &flattening(name),
        );
        assert!(
            error.unwrap_err().starts_with("line 2: this is a git conflict"),
            "{name}"
        );
    }
}

#[test]
fn flags_decide_what_is_ambiguous() {
    for (format, text) in [
        (Format::Yaml, "a: [1]\n---\n---\nerror: 2"),
        (Format::Properties, "a 1\n#---\nerror 2"),
    ] {
        let options = |document| Options {
            format: Some(format),
            document: Some(document),
            ..Options::default()
        };
        assert_eq!(
            import_with(text.as_bytes(), &options(2)),
            Ok(keys(&[("error", "2")]))
        );
        assert!(
            import_with(text.as_bytes(), &options(3))
                .unwrap_err()
                .contains("the file has 2")
        );
    }
}

#[test]
fn json_has_comments_and_trailing_commas_at_any_depth() {
    let tokens = r#"{ "a" : { "b" : [ 1 , "/*,]" , [ ] , ] , "c" : "//" , } , }"#;
    let leaves = keys(&[("a/b/0", "1"), ("a/b/1", "/*,]"), ("a/b/2", ""), ("a/c", "//")]);
    let whole = Options {
        nesting: Nesting::Undecided,
        ..flattening("a.json")
    };
    for gap in [
        "",
        " ",
        "/**/",
        "/* \"] ,\n**/",
        "// 级别：\"{\r\n",
        "//\r",
        "//\n//\n",
    ] {
        let text = format!("{gap}{}{gap}", tokens.replace(' ', gap));
        assert_eq!(
            import_with(text.as_bytes(), &flattening("a.json")).as_ref(),
            Ok(&leaves),
            "{text}"
        );
        // Programs that read the key know only standard JSON.
        let stored = import_with(text.as_bytes(), &whole).unwrap();
        let stored: serde_json::Value = serde_json::from_slice(&stored[&b"a"[..]]).unwrap();
        assert_eq!(
            stored,
            serde_json::json!({"b": [1, "/*,]", []], "c": "//"}),
            "{text}"
        );
    }
    for (text, line) in [
        ("[1/**/2]", 1),
        ("[,]", 1),
        ("[1,,]", 1),
        ("{\"b\":,}", 1),
        ("[/*\n*/ 1, //\n x]", 3),
    ] {
        let error = import_with(format!("{{\"a\": {text}}}").as_bytes(), &whole).unwrap_err();
        assert!(
            error.starts_with(&format!("line {line}: invalid JSON")),
            "{text}: {error}"
        );
    }
}

#[test]
fn consuls_keys_get_a_prefix_unless_they_have_it() {
    let file = br#"[{"key": "a/x", "flags": 0, "value": ""}]"#;
    assert_eq!(import(file, Some(b"a/")), Ok(keys(&[("a/x", "")])));
    assert_eq!(import(file, Some(b"b/")), Ok(keys(&[("b/a/x", "")])));
}

#[test]
fn consuls_locks_count_as_leased() {
    let file = r#"[{"key": "job/.lock", "flags": 3304740253564472344, "value": ""}]"#;
    let contents = read(&mut file.as_bytes(), &Options::default(), &mut || {}).unwrap();
    assert_ne!(contents.keys().next().unwrap().unwrap().lease, 0);
}
