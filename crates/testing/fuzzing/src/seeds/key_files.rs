//! Seeds: files for `quoratectl import`.

type Seeds = Vec<(&'static str, Vec<u8>)>;

fn texts(texts: &[(&'static str, &str)]) -> Seeds {
    texts
        .iter()
        .map(|(name, text)| (*name, Vec::from(*text)))
        .collect()
}

pub(super) fn env() -> Seeds {
    let windows = "\u{feff}A=1\r\nB=é\r\n".encode_utf16();
    let mut seeds = texts(&[(
        "quotes",
        "# c\nexport A=${B} # c\nB = \"a\\n\\\"\nb\" # c\nC='C:\\'\nD=\nE: text\n",
    )]);
    seeds.push(("utf-16", windows.flat_map(u16::to_le_bytes).collect()));
    seeds
}

pub(super) fn json() -> Seeds {
    texts(&[
        (
            "consul",
            r#"[{"key": "db/", "flags": 0, "value": ""}, {"Key": "db/a", "Flags": 4, "Value": "eA==", "Session": "s"}]"#,
        ),
        (
            "export",
            r#"{"quorate-prefix": "p/", "quorate-keys": {"a": "1", "!!binary /w==": "!!binary AA=="}}"#,
        ),
        (
            "list",
            r#"[{"key": "a", "value": 1.10, "lineNum": 1}, {"key": "", "comment": "c"}]"#,
        ),
        (
            "nested",
            "// c\n{\"v\": 1.10, /* c */ \"db\": {\"tls\": {}, \"hosts\": [{\"url\": \"\\u00e9\\n\"}, [null, true]]}}\n",
        ),
        (
            "response",
            r#"{"header": {"revision": 4}, "count": 1, "kvs": [{"key": "cC9h", "value": "b24=", "mod_revision": 2, "lease": 7}]}"#,
        ),
    ])
}

pub(super) fn properties() -> Seeds {
    texts(&[
        (
            "escapes",
            "a=old\n! c\na = \"x\" # y\nb\\:c: 1,\\\n   2\nd \\ud83d\\ude00\\t\\\\\ne=\n",
        ),
        ("banner", "a=1\n#---\n# c\n#---\nb=Größe\n"),
    ])
}

pub(super) fn toml() -> Seeds {
    texts(&[
        (
            "inline",
            "v = 0x1F\nat = 1979-05-27 07:32:00Z\ndb.hosts = [\n{url = 'a', x.y = [[1], {}]}, # c\n\"\\u00e9\",\n]\n",
        ),
        (
            "tables",
            "[db]\n[db.tls]\n[[db.hosts]]\nurl = '''a'''\n[[db.hosts]]\n\"url\" = \"\"\"\na\\\n b\"\"\"\n[db.hosts.x]\n",
        ),
    ])
}

pub(super) fn yaml() -> Seeds {
    texts(&[
        (
            "anchors",
            "x: &x {a: 1, b: [2, {}]}\ny: &y\n  c: ~\nz:\n  <<: [*x, *y]\n  a: *x\n  list:\n  - |-\n    a\n  - >\n    b\n  -\n",
        ),
        (
            "export",
            "quorate-prefix: p/\nquorate-keys:\n  a: 'b'\n  ? \"c\\n\"\n  : !!binary AA==\nquorate-end: true\n",
        ),
        (
            "tags",
            "%YAML 1.1\n%TAG !y! tag:yaml.org,2002:\n---\na: !y!str 1 # c\nb: !!seq [c]\n...\n---\n",
        ),
    ])
}
