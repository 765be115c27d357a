//! The files of `quoratectl export`.

use crate::compatibility::Build;
use crate::compatibility::data::start;
use anyhow::{Result, ensure};
use e2e::Setup;
use etcd_client::GetOptions;
use std::path::Path;

/// Names of the files in a recorded release.
pub const FILES: [&str; 2] = ["export.json", "export.yaml"];

/// Keys and values that need quotes, escapes or base64. Never change them, because all recorded files have these.
const KEYS: [(&[u8], &[u8]); 12] = [
    (b"config/", b"the prefix itself"),
    (b"config/a/b", b"nested"),
    (b"config/binary", b"\x00\xff\x89PNG"),
    (b"config/boolean", b"on"),
    (b"config/document", b"{\"a\": [1, null]} # text"),
    (b"config/empty", b""),
    (b"config/lines", b"  one\r\ntwo\t\n\n"),
    (b"config/marker", b"!!binary AAAA"),
    (b"config/number", b"010"),
    (b"config/quorate-end", b"true"),
    ("config/größe".as_bytes(), "日本語\u{2028}".as_bytes()),
    (b"config/\xff", b"binary key"),
];

pub(super) async fn record(build: &Build, dir: &Path) -> Result<()> {
    let mut cluster = build.prepare(Setup::default(), 1);
    start(&mut cluster).await?;
    let mut client = cluster.client().await;
    for (key, value) in KEYS {
        client.put(key, value, None).await?;
    }
    let endpoint = format!("--endpoints={}", cluster.members[0].endpoint());
    for file in FILES {
        let file = dir.join(file).display().to_string();
        build.ctl(&[&endpoint, "export", "config/", "-o", &file])?;
    }
    Ok(())
}

/// Imports a recorded file into an empty store, which must then have exactly the exported keys.
pub async fn check(build: &Build, file: &Path) -> Result<()> {
    let mut cluster = build.prepare(Setup::default(), 1);
    start(&mut cluster).await?;
    let endpoint = format!("--endpoints={}", cluster.members[0].endpoint());
    build.ctl(&[&endpoint, "import", &file.display().to_string()])?;
    let all = Some(GetOptions::new().with_all_keys());
    let response = cluster.client().await.get("", all).await?;
    let found = Vec::from_iter(response.kvs().iter().map(|kv| (kv.key(), kv.value())));
    let mut expected = KEYS;
    expected.sort();
    ensure!(
        found == expected,
        "the keys of {} differ: {found:?}",
        file.display()
    );
    Ok(())
}
