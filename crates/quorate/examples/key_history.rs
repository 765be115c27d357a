// Overwrites a key, reads its old value, and compacts the history.

use quorate::mvcc::{Kv, Options, Read, Result, Store};
use quorate::pb::etcdserverpb::RangeRequest;
use quorate::storage::memory::MemoryBackend;
use quorate::{Bytes, Revision};
use std::sync::Arc;

const NO_LEASE: i64 = 0;

fn main() -> Result<()> {
    let (store, mut writer) = Store::open(Arc::new(MemoryBackend::new()), Options::default())?;
    // An empty store is at revision 1, so these writes get the revisions 2 and 3.
    for value in ["red", "green"] {
        writer.begin().put("color".into(), value.into(), NO_LEASE)?;
    }
    writer.commit()?;
    assert_eq!(color_at(&store, 2)?, "red");

    writer.compact(Revision(3))?;
    writer.commit()?;
    assert_eq!(color_at(&store, 3)?, "green");
    println!(
        "revision 2: {}",
        color_at(&store, 2).expect_err("it is compacted")
    );
    Ok(())
}

fn color_at(store: &Store, revision: i64) -> Result<Bytes> {
    let request = RangeRequest {
        key: "color".into(),
        revision,
        ..RangeRequest::default()
    };
    let found = Kv::decode(store.view().range(&request)?.kvs.remove(0))?;
    println!("revision {revision}: {}", found.value.escape_ascii());
    Ok(found.value)
}
