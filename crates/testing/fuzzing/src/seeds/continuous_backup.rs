//! Seeds for the destination of a continuous backup.

use crate::continuous_backup::{listing, objects, seal, uploader};
use crate::wire::{Input, put_piece, with};
use backup::{LogBuffer, SegmentName};

/// A base snapshot at index 2 in timeline 1, and the log up to index 6.
const TIMELINE: [[u8; 5]; 3] = [[0, 1, 2, 2, 2], [1, 1, 2, 4, 4], [1, 1, 5, 6, 6]];

pub(super) fn listing() -> Vec<(&'static str, Vec<u8>)> {
    let marks: Vec<[u8; 5]> = (0..12).map(|kind| [kind, 2, 1, 9, 20]).collect();
    let numbers = [TIMELINE.concat(), marks.concat()].concat();
    let mut input = Input(&numbers);
    let lines: Vec<String> = std::iter::from_fn(|| listing::path(&mut input)).collect();
    let highest = [
        TIMELINE.concat(),
        vec![1, 1, 7, 255, 255, 0, 1, 255, 255, 255, 10, 1, 1, 255, 255],
    ];
    vec![
        ("highest", with(1, highest.concat())),
        ("lines", with(0, lines.join("\n"))),
        ("numbers", with(1, numbers)),
    ]
}

pub(super) fn objects() -> Vec<(&'static str, Vec<u8>)> {
    let mut buffer = LogBuffer::new(1 << 20);
    buffer.append(1, 1, Some(&[7; 200]), 2, 1);
    buffer.append(2, 2, None, 2, 1);
    let entries = buffer.read(1, 1 << 20).expect("there are entries").parts.concat();
    let object = seal(&objects::path(0), None, &entries);
    // The only frame is compressed. It stands between the header with its length, and its checksum.
    let mut frames = vec![1, 3];
    put_piece(&mut frames, &object[52..object.len() - 4]);
    let snapshot = [&[1][..], &[2; 20], b"database"].concat();
    vec![
        ("compressed", with(0, object)),
        (
            "encrypted",
            with(0, seal(&objects::path(0), Some(&objects::key()), &entries)),
        ),
        ("entries", with(2, &entries)),
        ("frames", frames),
        ("members", with(11, b"[]")),
        ("snapshot", with(4, seal(&objects::path(4), None, &snapshot))),
        ("snapshot-content", with(7, snapshot)),
    ]
}

pub(super) fn uploader() -> Vec<(&'static str, Vec<u8>)> {
    let object = |seconds: u8, path: &[u8], content: &[u8]| {
        let mut out = with(seconds, path);
        put_piece(&mut out, content);
        out
    };
    let timeline: Vec<u8> = TIMELINE.iter().flat_map(|path| object(0, path, b"")).collect();
    let name = SegmentName {
        first: 7,
        last: 8,
        revision: 8,
        time_ms: 9,
        link: uploader::checksum(8),
        member: 2,
    };
    let claim = object(0, &[2, 1, 7, 0, 0], format!("{name}\n\x07\x09").as_bytes());
    let marks = (3..12).flat_map(|kind| object(2, &[kind, 1, 1, 9, 20], b""));
    let highest = |kind: u8, timeline: u8| object(3, &[kind, timeline, 255, 255, 255], b"");
    // A request for a snapshot after one that has the last index of the member, and the latest time.
    let latest = [0, 9].map(|kind| object(0, &[kind, 1, 13, 13, 255], b""));
    vec![
        ("claim", [timeline.clone(), claim].concat()),
        (
            "highest",
            [timeline.clone(), highest(1, 1), highest(0, 255), highest(2, 1)].concat(),
        ),
        ("latest", [timeline.clone(), latest.concat()].concat()),
        ("marks", timeline.into_iter().chain(marks).collect()),
    ]
}
