//! The files of `quoratectl import` and of the console's import, with one target for each format.

use import::key_file::{Nesting, Options, Syntax, Writer};

/// Half of what a thread gets by default. An input of 16 KiB must be able to show recursion without a limit.
const STACK_BYTES: usize = 1 << 20;
/// Enough for three quotations, of which each byte is an escape.
const ERROR_BYTES_MAX: usize = 4 << 10;

type Keys = Vec<(Vec<u8>, Vec<u8>)>;

pub(crate) fn env(data: &[u8]) -> bool {
    run("a.env", data)
}

pub(crate) fn json(data: &[u8]) -> bool {
    run("a.json", data)
}

pub(crate) fn properties(data: &[u8]) -> bool {
    run("a.properties", data)
}

pub(crate) fn toml(data: &[u8]) -> bool {
    run("a.toml", data)
}

pub(crate) fn yaml(data: &[u8]) -> bool {
    run("a.yaml", data)
}

fn run(name: &str, data: &[u8]) -> bool {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
        let reading = thread.spawn_scoped(scope, || read_in_all_ways(name, data));
        let result = reading.expect("a thread starts").join();
        result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

fn read_in_all_ways(name: &str, data: &[u8]) -> bool {
    let options = |nesting| Options {
        name: name.into(),
        nesting,
        // Low limits, so that short inputs reach them.
        value_bytes_max: 12 << 10,
        held_bytes_max: 512 << 10,
        total_bytes_max: 512 << 10,
        ..Options::default()
    };
    read(data, &options(Nesting::AsKey(b"whole".to_vec())));
    let second = Options {
        format: name.rsplit('.').next().and_then(|format| format.parse().ok()),
        document: Some(2),
        prefix: Some(b"p/q/".to_vec()),
        ..options(Nesting::Flatten)
    };
    read(data, &second);
    let plain = read(data, &options(Nesting::Undecided));
    let Some(keys) = read(data, &options(Nesting::Flatten)).or(plain) else {
        return false;
    };
    for syntax in [Syntax::Json, Syntax::Yaml] {
        assert_eq!(
            read(&export(&keys, syntax), &Options::default()).as_ref(),
            Some(&keys)
        );
    }
    true
}

fn read(mut data: &[u8], options: &Options) -> Option<Keys> {
    let contents = import::key_file::read(&mut data, options, &mut || {})
        .inspect_err(|error| assert!(error.to_string().len() <= ERROR_BYTES_MAX, "{error}"))
        .ok()?;
    let keys = contents
        .keys()
        .map(|kv| kv.expect("a valid file has readable keys"));
    let keys: Keys = keys.map(|kv| (kv.key.to_vec(), kv.value.to_vec())).collect();
    let range = contents.range(false);
    assert!(keys.is_sorted_by(|one, next| one.0 < next.0));
    for (key, _) in &keys {
        assert!(!key.is_empty() && key.starts_with(&contents.prefix) && range.contains(key));
    }
    Some(keys)
}

fn export(keys: &Keys, syntax: Syntax) -> Vec<u8> {
    let mut file = Vec::new();
    let mut writer = Writer::new(&mut file, syntax, b"").expect("memory takes any write");
    for (key, value) in keys {
        writer.add(key, value).expect("all keys have the empty prefix");
    }
    writer.finish().expect("memory takes any write");
    file
}
