//! A file has one reading, and a line that could have two is an error.

use super::{Keys, export, flattening, import_with, keys};
use crate::key_file::{Contents, Format, Nesting, Options, Syntax, read};

fn contents(text: &str, options: &Options) -> Contents {
    read(&mut text.as_bytes(), options, &mut || {}).unwrap_or_else(|error| panic!("{text}: {error}"))
}

fn stored(name: &str, text: &str) -> Result<Keys, String> {
    import_with(text.as_bytes(), &flattening(name))
}

#[test]
fn the_name_or_the_flag_decides_the_format() {
    let text = "a: 'x' # c\n";
    assert_eq!(stored("a.properties", text), Ok(keys(&[("a", "'x' # c")])));
    assert_eq!(stored("a.yml", text), Ok(keys(&[("a", "x")])));
    for name in ["-", "README.md", "a.ini", "a.toml", "a.json", "a.properties"] {
        let options = Options {
            format: Some(Format::Yaml),
            ..flattening(name)
        };
        assert_eq!(import_with(text.as_bytes(), &options), Ok(keys(&[("a", "x")])));
        assert_eq!(stored(name, text).is_ok(), name == "a.properties", "{name}");
    }
    assert!(stored("-", text).unwrap_err().contains("Add --format"));
    assert_eq!(stored("-", "// c\n{\"a\": 1}"), Ok(keys(&[("a", "1")])));
}

#[test]
fn exports_and_lists_are_read_under_any_name() {
    let expected = keys(&[("p/a", "b")]);
    let kv = r#"{"key": "cC9h", "create_revision": 2, "mod_revision": 2, "version": 1, "value": "Yg=="}"#;
    for text in [
        export(&expected, Syntax::Json),
        export(&expected, Syntax::Yaml),
        format!("# Shop\n---\n{}", export(&expected, Syntax::Yaml)),
        format!(r#"{{"header":{{"revision":"2"}},"kvs":[{kv}],"count":"1"}}"#),
        format!(r#"{{"header":{{"cluster_id":1,"revision":2}},"kvs":[{kv}],"count":1}}"#),
        format!("[\n  {kv}\n]"),
        r#"[{"key": "p/a", "flags": 0, "value": "Yg=="}]"#.to_owned(),
        r#"[{"id": 0, "key": "p/a", "value": "b"}, {"id": 0, "key": "", "value": "", "comment": "c"}]"#
            .to_owned(),
    ] {
        for name in ["-", "a.json", "a.yaml", "a.properties", ".env", "a.toml", "a.txt"] {
            assert_eq!(stored(name, &text).as_ref(), Ok(&expected), "{name}: {text}");
        }
    }
}

#[test]
fn the_other_fields_of_a_list_say_what_is_base64() {
    let text = r#"[{"key": "test", "value": "8080"}, {"Key": "b", "Value": 1.10}, {"key": "c", "value": {"d": [1]}}]"#;
    let expected = keys(&[("test", "8080"), ("b", "1.10"), ("c", r#"{"d": [1]}"#)]);
    assert_eq!(stored("a.json", text), Ok(expected));
    let apollo = r#"[{"key": "a", "value": "eA==", "lineNum": 1}]"#;
    assert_eq!(stored("a.json", apollo), Ok(keys(&[("a", "eA==")])));
    for (text, cause) in [
        (r#"[{"key": "cC9h", "value": "/w=="}]"#, "text or base64"),
        (
            r#"[{"key": "cC9h", "value": "eA==", "version": 1}]"#,
            "text or base64",
        ),
        (r#"[{"key": "p/a", "value": "eA=="}]"#, "text or base64"),
        (
            r#"[{"key": "a", "value": "x"}, {"key": "b", "flags": 0, "value": ""}]"#,
            "same fields",
        ),
        (
            r#"[{"key": "a", "value": "x"}, {"key": "a", "value": "y"}]"#,
            "occurs twice",
        ),
        (r#"[{"key": "a", "value": "x", "value": "y"}]"#, "occurs twice"),
        (r#"[{"key": "cC9h", "mod_revision": 2}]"#, "--keys-only"),
        (
            r#"[{"key": "/app/db/port", "mod_revision": 2, "value": "5432"}]"#,
            "text or base64",
        ),
        (r#"[{"key": "a"}]"#, "--as-key"),
        (r#"[{"name": "a", "value": "x"}]"#, "--as-key"),
    ] {
        let error = stored("a.json", text).unwrap_err();
        assert!(error.contains(cause), "{text}: {error}");
    }
}

#[test]
fn an_ambiguous_line_is_an_error_whose_advice_works() {
    #[rustfmt::skip]
    let cases = [
        // The file, the error, the corrected file, and its first value.
        ("a.yml", "b: 1\na: #fff", "line 2: this #", "b: 1\na: '#fff'", "#fff"),
        ("a.yml", "a:\t#Xy7$kq! # c", "line 1: this #", "a:\t# Xy7$kq!", ""),
        ("a.yml", "a: &Xy7", "line 1: this &", "a: '&Xy7'", "&Xy7"),
        ("a.yml", "a:\n  b:2\nc: 3", "line 2: the colon", "a:\n  'b:2'\nc: 3", "b:2"),
        ("a.yml", "a:\n  b：2", "line 2: the full-width", "a:\n  b: 2", "2"),
        ("a.yml", "a:\n  -b\n  -c", "line 2: the dash", "a:\n  - b\n  - c", "b"),
        ("a.yml", "a:\n\u{a0}b: 1", "line 2: there is a no-break", "a:\n b: 1", "1"),
        ("a.yml", "a:\n  b:\u{a0}1\n  c:\u{a0}2", "line 2: there is a no-break", "a:\n  b: 1", "1"),
        ("a.yml", "a:\u{a0}1\nb: 2", "line 1: there is a no-break", "a: 1", "1"),
        ("a.yml", "a: \u{202f}1", "line 1: there is a no-break", "a: '\u{202f}1'", "\u{202f}1"),
        ("a.yml", "a:\n-\u{a0}b", "line 2: there is a no-break", "a:\n- b", "b"),
        ("a.yml", "a: |\n  x\n\u{3000}b: 1", "line 3: there is a no-break", "a: |\n  x\nb: 1", "x\n"),
        ("a.yml", "a: 5432\u{a0}# default", "line 1: there is a no-break", "a: 5432 # default", "5432"),
        ("a.yml", "a: it's\u{a0} # c", "line 1: there is a no-break", "a: \"it's\u{a0}\" # c", "it's\u{a0}"),
        ("a.yml", "a:\n- db1\u{a0}", "line 2: there is a no-break", "a:\n- db1", "db1"),
        ("a.yml", "a: ['b',\u{a0}c]", "line 1: there is a no-break", "a: ['b', c]", "b"),
        ("a.env", "a=1\u{a0}# c", "line 1: there is a no-break", "a='1\u{a0}# c'", "1\u{a0}# c"),
        ("a.env", "a=db1\u{a0}", "line 1: there is a no-break", "a=db1", "db1"),
        ("a.properties", "a\u{a0}1", "line 1: there is a no-break", "a 1", "1"),
        ("a.properties", "a=1,\\\n\u{a0}2", "line 2: there is a no-break", "a=1,\\\n 2", "1,2"),
        ("a.yml", "```yaml\na: 1\n```", "line 1: this line is Markdown", "a: 1", "1"),
        ("a.json", "{\n\u{a0}\"a\": 1}", "line 2: there is a no-break", "{\"a\": 1}", "1"),
        ("a.toml", "a\u{a0}= 1", "line 1: there is a no-break", "a = 1", "1"),
        ("a.toml", "a = '''\n<<<<<<< a\nx\n=======\n>>>>>>> b\n'''", "line 2: this is a git", "a = '''\nx'''", "x"),
        ("a.properties", "a\u{a0}=\u{a0}1", "line 1: there is a no-break", "a = \\u00a01", "\u{a0}1"),
        ("a.properties", "a=1\nb：2", "line 2: the full-width", "a=1\nb:2", "1"),
        ("a.properties", "a=1\n; b=2", "line 2: only # and !", "\\;b=2", "2"),
        ("a.properties", "[db]\na=1", "line 1: expected name=value", "#[db]\na=1", "1"),
        ("a.properties", "{\"a\":1}", "line 1: expected name=value", "a:1", "1"),
        ("a.properties", "a=1\n#---\n# c\nspring.config.activate.on-profile=x\na=2", "line 4: this begins", "a=1", "1"),
        ("a.env", "a=$$2y$$05", "line 1: $$", "a='$2y$05'", "$2y$05"),
        ("a.env", "a=\"ca$$h\"", "line 1: $$", "a='ca$$h'", "ca$$h"),
        ("a.env", "a=-Xmx1g \\\n-Dport=80", "line 1: a backslash at the end", "a='x \\'", "x \\"),
        ("a.env", "a=\"x \\\ny\"", "line 1: a backslash at the end", "a=\"x y\"", "x y"),
        ("a.env", "a= #x7", "line 1: this #", "a= '#x7'", "#x7"),
        ("a.env", "a=\u{a0}1", "line 1: there is a no-break", "a=1", "1"),
        ("a.env", "a=`b`", "line 1: backticks", "a='`b`'", "`b`"),
        ("a.env", "a:\nb=1", "line 1: expected NAME=value, but", "a=\nb=1", ""),
        ("a.env", "a=1\nexport HOME", "line 2: a name without =", "a=1", "1"),
        ("a.env", "a='\n<<<<<<< a\nx\n=======\n>>>>>>> b\n'", "this is a git", "a='x'", "x"),
    ];
    for (name, text, cause, corrected, value) in cases {
        for format in [None, name[2..].parse().ok()] {
            let options = Options {
                format,
                ..flattening(name)
            };
            let error = import_with(text.as_bytes(), &options).expect_err(text);
            assert!(error.contains(cause), "{text}: {error}");
        }
        let first = stored(name, corrected).map(|keys| keys.into_values().next());
        assert_eq!(first, Ok(Some(value.into())), "{corrected}");
    }
}

#[test]
fn ordinary_lines_have_one_reading() {
    #[rustfmt::skip]
    let cases = [
        // The file, and the value of `a`.
        ("a.yml", "# c\ra: # c\rb: #c\r  c: 1\rd: |\r  #c\r", ""),
        ("a.yml", "a: #留空即可\nb: #leave it empty", ""),
        ("a.yml", "a: &none\nb: *none", ""),
        ("a.yml", "a:\n  --verbose\n  -Dport=80", "--verbose -Dport=80"),
        ("a.yml", "a: Note:\u{a0}closed\nb:\n- Remarque\u{a0}: fermé", "Note:\u{a0}closed"),
        ("a.yml", "a: |\n  ```\n  \u{3000}b:\u{a0}1\nb: 'x\n  c:\u{a0}1'", "```\n\u{3000}b:\u{a0}1\n"),
        ("a.yml", "# c\u{a0}\na: 1,\u{a0}2 # c\u{a0}#\nb: 'it''s\u{a0}#'\nc: [10\u{a0}km, \"\\\",\u{a0}\"]", "1,\u{a0}2"),
        ("a.env", "; c\na='$$ ${B} #' # c\nB=\"x \\\"#\\\"\"#c\nC=5$ # c\nD= # c\nE=http://x#y", "$$ ${B} #"),
        ("a.env", "a=\"${APP_NAME}\"\nexport a", "${APP_NAME}"),
        ("a.env", "a=C:\\temp\\\nb=1", "C:\\temp\\"),
        ("a.properties", "! c\n\\\n\nurl=http://x#y\na=Note: closed\n/**=all\n[0]=x\nb c\nd", "Note: closed"),
        ("a.properties", "b=1\n\n#---\n# Database\n#---\na=\u{3000}文", "\u{3000}文"),
        ("a.toml", "a = 'x: #' # c\nb = [1, # c\n]", "x: #"),
    ];
    for (name, text, value) in cases {
        let found = stored(name, text).map(|keys| keys[&b"a"[..]].clone());
        assert_eq!(found, Ok(value.into()), "{text}");
    }
}

#[test]
fn invalid_text_is_an_error_that_names_its_line() {
    let long = format!("{}b=", "a=é\n".repeat(5000));
    for (file, cause) in [
        (b"a=1\nb=Gr\xf6\xdfe".to_vec(), "line 2: the text is not UTF-8"),
        (
            [long.as_bytes(), b"\xc3"].concat(),
            "line 5001: the text is not UTF-8",
        ),
        (b"\xff\xfea\0=\0\0\xd8".to_vec(), "line 1: the text is not UTF-8"),
        (b"a\0=\x001\0".to_vec(), "UTF-16 without a byte order mark"),
    ] {
        let error = import_with(&file, &flattening("a.properties")).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_file_without_a_format_is_stored_byte_for_byte() {
    let options = Options {
        nesting: Nesting::AsKey("a".into()),
        ..flattening("logo.bin")
    };
    for file in [&b"\xff\xfea\0"[..], b"\xef\xbb\xbf\0\xff", b"#!/bin/true\n"] {
        assert_eq!(
            import_with(file, &options),
            Ok([("a".into(), file.into())].into())
        );
    }
}

#[test]
fn an_export_is_copied_to_another_prefix_but_not_out_of_its_folder() {
    let console = r#"{"header":{"revision":"2"},"exported_prefix":"YS9iLw==","kvs":[{"key":"YS9iL2M=","value":"eA=="}],"count":"1"}"#;
    let own = r#"{"quorate-prefix": "a/b/", "quorate-keys": {"c": "x"}}"#;
    for text in [console, own] {
        for (prefix, key) in [
            (None, "a/b/c"),
            (Some("a/"), "a/b/c"),
            (Some("a/b/"), "a/b/c"),
            (Some("d/"), "d/c"),
        ] {
            let options = Options {
                prefix: prefix.map(Vec::from),
                keeps_nested_exports: true,
                ..Options::default()
            };
            assert_eq!(
                import_with(text.as_bytes(), &options),
                Ok(keys(&[(key, "x")])),
                "{text}"
            );
        }
    }
}

#[test]
fn a_partial_response_deletes_nothing() {
    let partial = contents(
        r#"{"kvs": [{"key": "YQ==", "value": "eA=="}], "count": 2}"#,
        &flattening("-"),
    );
    assert!(
        partial
            .check_deletions(1, 1, true)
            .unwrap_err()
            .contains("--limit")
    );
    assert_eq!(partial.check_deletions(0, 1, false), Ok(()));
}

#[test]
fn a_prefix_must_fit_the_names() {
    let export =
        |prefix, name| format!(r#"{{"quorate-prefix": "{prefix}", "quorate-keys": {{"{name}": ""}}}}"#);
    // Whether it may delete keys, unless it is refused.
    for (file, prefix, may_delete) in [
        (export("a/", "x"), "b", None),
        ("x: 1".into(), "b", None),
        (export("a", "/x"), "b/", Some(false)),
        ("a/b/x: 1".into(), "a/b/", Some(false)),
        (export("a/", "x"), "b//", Some(false)),
        (export("web", "1"), "api", Some(true)),
        (export("a/", "/x"), "b/", Some(true)),
        ("x: 1".into(), "b.", Some(true)),
    ] {
        let [found, insisted] = [false, true].map(|exact_prefix| {
            let options = Options {
                prefix: Some(prefix.into()),
                exact_prefix,
                ..flattening("a.yaml")
            };
            let contents = read(&mut file.as_bytes(), &options, &mut || {}).ok()?;
            Some(contents.check_deletions(1, 1, false).is_ok())
        });
        assert_eq!((found, insisted), (may_delete, Some(true)), "{file} to {prefix}");
    }
}
