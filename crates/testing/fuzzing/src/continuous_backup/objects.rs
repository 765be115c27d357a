//! The contents of segments, base snapshots and lists of members: plain, compressed and encrypted.

use super::seal;
use crate::wire::Input;
use backup::{Key, MemoryDestination, Object, Opener, Reader, SegmentName, SnapshotName, Timeline};
use std::io::Read;

const TIMELINE: Timeline = Timeline {
    started_ms: 1,
    cluster: 1,
    member: 1,
};
const SEGMENT: SegmentName = SegmentName {
    first: 1,
    last: 2,
    revision: 2,
    time_ms: 1,
    link: 0,
    member: 1,
};
const SNAPSHOT: SnapshotName = SnapshotName {
    index: 1,
    revision: 1,
    time_ms: 1,
    member: 1,
};
/// Frames in one input. Each can expand to 256 KiB.
const FRAMES_MAX: u64 = 16;

thread_local! {
    /// A reader starts threads, which would take longer than a run.
    static READER: (MemoryDestination, Reader) = {
        let destination = MemoryDestination::new(|| 0);
        let reader = Reader::new(destination.open(), vec![key()]).expect("threads can be started");
        (destination, reader)
    };
}

pub(crate) fn key() -> Key {
    Key::parse(&"a".repeat(64)).expect("the key has 64 digits")
}

/// Returns the path of the object that the first byte of an input selects.
pub(crate) fn path(format: u8) -> String {
    match format / 4 % 3 {
        0 => Object::Segment(TIMELINE, SEGMENT).path(),
        1 => Object::Snapshot(TIMELINE, SNAPSHOT).path(),
        _ => format!("{TIMELINE}/members/0000000000000001-00000000-00000000"),
    }
}

/// Reads an object. The first byte selects its kind, and whether the other bytes are the object itself, frames whose
/// checksums are corrected first, or the content of a plain or an encrypted object.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((&format, bytes)) = data.split_first() else {
        return false;
    };
    let path = path(format);
    let object = match format % 4 {
        0 => bytes.to_vec(),
        1 => with_checksums(&path, bytes),
        form => {
            let (object, mut content) = (seal(&path, (form == 3).then(key).as_ref(), bytes), Vec::new());
            let read =
                Opener::new(&object[..], &path, &[key()]).and_then(|mut it| it.read_to_end(&mut content));
            assert!(
                read.is_ok() && content == bytes,
                "an object has the content that was written"
            );
            object
        }
    };
    READER.with(|(destination, reader)| {
        futures::executor::block_on(destination.put_file(&path, object)).expect("memory does not fail");
        match format / 4 % 3 {
            0 => reader.entries(TIMELINE, &SEGMENT).is_ok(),
            1 => reader.snapshot(TIMELINE, &SNAPSHOT, &mut std::io::sink()).is_ok(),
            _ => reader.members(TIMELINE).is_ok(),
        }
    })
}

/// Builds a plain object from frames: a byte with the marks "last" (1) and "compressed" (2), then length-prefixed data.
fn with_checksums(path: &str, bytes: &[u8]) -> Vec<u8> {
    let (mut input, mut object) = (Input(bytes), [&b"QRTARCH2"[..], &[0; 40]].concat());
    for count in 0..FRAMES_MAX {
        let Some((marks, frame)) = input.byte().map(|marks| marks % 4).zip(input.piece()) else {
            break;
        };
        let context = [path.as_bytes(), &count.to_le_bytes(), &[marks]].concat();
        object.extend((frame.len() as u32 | u32::from(marks).reverse_bits()).to_le_bytes());
        object.extend(frame);
        object.extend(crc32c::crc32c_append(crc32c::crc32c(&context), frame).to_le_bytes());
    }
    object
}
