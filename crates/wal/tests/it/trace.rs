//! Records all directory operations and their order, to catch a lost or moved fsync. The expected traces are in
//! traces/; `UPDATE_GOLDENFILES=1` updates them.

use crate::util::{commit, create, entries, marker, open};
use wal::{MemoryDir, Record};

fn check(name: &str, actual: &str) {
    test_support::golden::check(
        format!("{}/tests/it/traces/{name}", env!("CARGO_MANIFEST_DIR")),
        actual,
    );
}

/// Runs the steps of a test and records the operations of each.
struct TraceRecorder {
    dir: MemoryDir,
    text: String,
}

impl TraceRecorder {
    fn new() -> Self {
        Self {
            dir: MemoryDir::traced(),
            text: String::new(),
        }
    }

    fn step(&mut self, title: &str) {
        self.text.push_str(&format!("# {title}\n"));
        for line in self.dir.take_trace() {
            self.text.push_str(&line);
            self.text.push('\n');
        }
        self.text.push('\n');
    }
}

#[test]
fn groups() {
    let mut recorder = TraceRecorder::new();
    let mut wal = create(&recorder.dir);
    recorder.step("A new log: the first segment gets its name after its header is durable.");
    commit(&mut wal, &entries(1, 3, 1), b"state").expect("commit");
    recorder.step("A group of three entries and a hard state: one write, one sync.");
    wal.sync().expect("sync");
    recorder.step("Nothing new: no sync.");
    wal.append(&[Record::State(b"a")]).expect("append");
    wal.append(&[Record::State(b"b")]).expect("append");
    wal.sync().expect("sync");
    recorder.step("Two groups, one sync.");
    drop(wal);
    open(&recorder.dir).expect("open");
    recorder.step("Reopened: the recovered data is made durable before anything depends on it.");
    check("groups", &recorder.text);
}

#[test]
fn rotation_and_release() {
    let mut recorder = TraceRecorder::new();
    let mut wal = create(&recorder.dir);
    commit(&mut wal, &entries(1, 30, 1), b"").expect("commit");
    recorder.step("A segment of 8192 bytes, more than half full.");
    commit(&mut wal, &entries(31, 60, 1), b"").expect("commit");
    recorder.step(
        "The next group does not fit: the old segment is synced, and a new one is started for the group.",
    );
    commit(&mut wal, &entries(61, 90, 1), b"").expect("commit");
    commit(&mut wal, &entries(91, 120, 1), b"").expect("commit");
    recorder.step("Two more segments.");
    wal.release(120).expect("release");
    recorder.step("Without a marker, nothing is released.");
    wal.save_snapshot_marker(marker(90, 1)).expect("marker");
    recorder.step("A marker: written and synced.");
    wal.release(90).expect("release");
    recorder.step("Release: files are kept for reuse. Their names are durable before they are used.");
    commit(&mut wal, &entries(121, 150, 1), b"").expect("commit");
    commit(&mut wal, &entries(151, 180, 1), b"").expect("commit");
    recorder.step("The next segment reuses a file: no preallocation.");
    wal.reset_to_snapshot(marker(500, 3), b"state").expect("reset");
    recorder.step("A snapshot was installed: a new segment replaces all others.");
    check("rotation_and_release", &recorder.text);
}
