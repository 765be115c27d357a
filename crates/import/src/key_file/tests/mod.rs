mod formats;
mod hostile;
mod imports;
mod model;
mod readings;

use super::{Nesting, Options, Syntax, Writer, read};
use std::collections::BTreeMap;
use support::SplitMix64;

type Keys = BTreeMap<Vec<u8>, Vec<u8>>;

fn import(file: &[u8], prefix: Option<&[u8]>) -> Result<Keys, String> {
    import_with(
        file,
        &Options {
            name: if file.starts_with(b"{") {
                "a.json"
            } else {
                "a.yaml"
            }
            .into(),
            prefix: prefix.map(Vec::from),
            ..Options::default()
        },
    )
}

fn flattening(name: &str) -> Options {
    Options {
        name: name.into(),
        nesting: Nesting::Flatten,
        ..Options::default()
    }
}

fn import_with(mut file: &[u8], options: &Options) -> Result<Keys, String> {
    let contents = read(&mut file, options, &mut || {}).map_err(|error| error.to_string())?;
    let keys = contents.keys().map(Result::unwrap);
    Ok(keys.map(|kv| (kv.key.to_vec(), kv.value.to_vec())).collect())
}

fn export(keys: &Keys, syntax: Syntax) -> String {
    let mut file = Vec::new();
    let mut writer = Writer::new(&mut file, syntax, b"p/").unwrap();
    for (key, value) in keys {
        writer.add(key, value).unwrap();
    }
    writer.finish().unwrap();
    String::from_utf8(file).unwrap()
}

fn keys(pairs: &[(&str, &str)]) -> Keys {
    pairs
        .iter()
        .map(|&(key, value)| (key.into(), value.into()))
        .collect()
}

/// Returns keys and values made of pieces that mean something in JSON or YAML.
fn random_keys(random: &mut SplitMix64) -> Keys {
    let pieces = "a,a,on,010,\n,\n,\n,\r,\t, ,: , #,\",',\\,{,],---,|,&,ä,\u{a0},```,<<<<<<< ,😀,\0,\u{85},\u{2028},\u{feff},\u{ffff},!!binary ";
    let long = "k".repeat(600);
    let mut pieces: Vec<&[u8]> = pieces.split(',').map(str::as_bytes).collect();
    pieces.extend([long.as_bytes(), b"\xff"]);
    let count = random.below(8);
    let mut text = || -> Vec<u8> {
        (0..random.below(6))
            .flat_map(|_| random.pick(&pieces).to_vec())
            .collect()
    };
    (0..count)
        .map(|_| ([b"p/".to_vec(), text()].concat(), text()))
        .collect()
}

#[test]
fn any_keys_survive_an_export_and_an_editor() {
    for seed in 0..400 {
        let keys = random_keys(&mut SplitMix64(seed));
        for syntax in [Syntax::Json, Syntax::Yaml] {
            let file = export(&keys, syntax);
            let trimmed: Vec<&str> = file.lines().map(str::trim_end).collect();
            let windows = format!("\u{feff}{}", trimmed.join("\r\n"));
            let unit = if seed % 2 == 0 {
                u16::to_le_bytes
            } else {
                u16::to_be_bytes
            };
            let utf16: Vec<u8> = windows.encode_utf16().flat_map(unit).collect();
            for variant in [file.as_bytes(), windows.as_bytes(), &utf16] {
                assert_eq!(import(variant, None).as_ref(), Ok(&keys), "{file}");
            }
        }
    }
}

#[test]
fn an_export_that_is_cut_anywhere_is_rejected() {
    let keys = keys(&[("p/a", "word"), ("p/b", "x\nquorate-end: true\n"), ("p/c", "\0")]);
    for syntax in [Syntax::Json, Syntax::Yaml] {
        let file = export(&keys, syntax);
        for length in 0..file.trim_end().len() {
            assert!(
                import(&file.as_bytes()[..length], None).is_err(),
                "{}",
                &file[..length]
            );
        }
    }
}

#[test]
fn damaged_files_cause_no_panic() {
    let mut rejected = 0;
    for seed in 0..2000 {
        let mut random = SplitMix64(seed);
        let mut file = export(
            &random_keys(&mut random),
            random.pick(&[Syntax::Json, Syntax::Yaml]),
        )
        .into_bytes();
        let at = random.below(file.len() as u64) as usize;
        file[at] = random.pick(b"\"'\\{}[]:,!&*|>%?-#\n\t \0\xff");
        rejected += usize::from(import(&file, None).is_err());
    }
    assert!(rejected > 500, "{rejected}");
}

#[test]
fn values_stay_as_typed_in_every_kind_of_file() {
    let expected = keys(&[("p/010", "on"), ("p/count", "1.10"), ("p/kvs", "{\"a\": 1e3}")]);
    for file in [
        "---\ncount: 1.10 # comment\n010: on\nkvs: '{\"a\": 1e3}'\n---\n",
        r#"{"kvs": {"a": 1e3}, "count": 1.10, "010": "on"}"#,
        r#"{"quorate-keys":{"kvs":{"a": 1e3},"count":1.10,"010":"!!binary b24="},"quorate-prefix":"other/"}"#,
        r#"{"header": {"revision": 4}, "count": "3", "kvs": [{"key": "cC8wMTA=", "value": "b24="},
            {"key": "cC9rdnM=", "value": "eyJhIjogMWUzfQ=="}, {"key": "cC9jb3VudA==", "value": "MS4xMA=="}]}"#,
    ] {
        assert_eq!(
            import(file.as_bytes(), Some(b"p/")).as_ref(),
            Ok(&expected),
            "{file}"
        );
    }
}

/// The console shows a control for each flag that a refusal or a note names, so these names are a format.
#[test]
fn ambiguous_files_are_rejected_with_the_cause() {
    for (file, cause) in [
        (" \n", "empty"),
        ("# nothing\n", "only comments"),
        ("a: 1\nb: 2\n'a': 3", "line 3: the name \"a\" occurs twice"),
        ("db:\n  host: x", "--flatten"),
        ("a: !secret x", "tags"),
        (
            "quorate-prefix: p\nquorate-keys:\n  a: #fff\n",
            "line 3: the value is missing",
        ),
        ("a: !!binary x", "base64"),
        ("a: 1\n---\nb: 2", "second YAML document"),
        (
            "quorate-prefix: p\nquorate-keys:\na: 1\nquorate-end: true",
            "\"a\" is outside",
        ),
        ("{\"a\": 1,\n\"b\": 010}", "line 2: invalid JSON"),
        (r#"{"a": 1} {"b": 2}"#, "more text"),
        (r#"{"a": "\ud800"}"#, "invalid JSON"),
        (r#"{"header": {"revision": 4}}"#, "\"kvs\" is missing"),
        (r#"{"kvs": [{"key": "test", "value": ""}]}"#, "plain text"),
        (r#"{"kvs": [{"key": "cC9h"}]}"#, "--keys-only"),
        (r#"{"kvs": [{"key": "YQ==", "value": ""}]}"#, "outside --prefix"),
    ] {
        let error = import(file.as_bytes(), Some(b"p/")).unwrap_err();
        assert!(error.contains(cause), "{file}: {error}");
    }
}
