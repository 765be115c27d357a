//! Known attacks on HTTP/2 servers. Each must cost the client its connection, or at least bounded memory.

use super::*;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};

const CALM: Reason = Reason::ENHANCE_YOUR_CALM;
/// No flood may last longer than this many frames.
const FRAMES_MAX: u32 = 10_001;

fn check(send: impl FnMut(&mut Client, u32)) {
    let (frames, error) = Client::new().flood(send);
    assert!(error.reason == CALM && frames <= FRAMES_MAX, "{frames} {error}");
}

#[test]
fn ping_flood_cve_2019_9512() {
    check(|client, _| {
        client.frame(frame::PING, 0, 0, &[0; 8]);
    });
}

#[test]
fn settings_flood_cve_2019_9515() {
    check(|client, _| {
        client.frame(frame::SETTINGS, 0, 0, &[]);
    });
}

#[test]
fn empty_frames_flood_cve_2019_9518() {
    let begin = |client: &mut Client, number| {
        if number == 0 {
            client.headers(1, "/", false);
        }
    };
    check(|client, number| {
        begin(client, number);
        client.frame(DATA, 0, 1, &[]);
    });
    check(|client, number| {
        begin(client, number);
        // Padding is not data either.
        client.frame(DATA, frame::flag::PADDED, 1, &[1, 0]);
    });
    check(|client, number| {
        let kind = if number == 0 { HEADERS } else { frame::CONTINUATION };
        client.frame(kind, 0, 1, &[]);
    });
}

#[test]
fn priority_flood_cve_2019_9513() {
    check(|client, _| {
        client.frame(frame::PRIORITY, 0, 1, &[0; 5]);
    });
}

#[test]
fn window_update_flood() {
    check(|client, _| {
        client.frame(frame::WINDOW_UPDATE, 0, 0, &[0, 0, 0, 1]);
    });
}

#[test]
fn rapid_reset_cve_2023_44487() {
    for path in ["/", "/kv/Put"] {
        let (requests, error) = Client::new().flood(|client, number| {
            let stream = 2 * number + 1;
            client.headers(stream, path, false);
            client.frame(frame::RST_STREAM, 0, stream, &CALM.0.to_be_bytes());
        });
        // Besides those that a client with 100 streams may cancel.
        assert!(
            error.reason == CALM && requests <= 2000 + 300,
            "{requests} {error}"
        );
    }
}

/// The client makes the server reset the streams, and the server might go on working for them.
#[test]
fn made_you_reset_cve_2025_8671() {
    let mut open = 0;
    let (requests, error) = Client::new().flood(|client, number| {
        let stream = 2 * number + 1;
        client.headers(stream, "/", true);
        client.frame(frame::WINDOW_UPDATE, 0, stream, &[0; 4]);
        open = open.max(client.connection.open_streams());
    });
    assert!(
        error.reason == CALM && requests <= 2000 && open <= 1,
        "{requests} {open}"
    );
}

#[test]
fn reset_flood_cve_2019_9514() {
    // Every request is malformed, so that the server answers with RST_STREAM.
    let (requests, error) = Client::new().flood(|client, number| {
        client.frame(HEADERS, END_HEADERS, 2 * number + 1, &[0x82]);
    });
    assert!(error.reason == CALM && requests <= 2000, "{requests} {error}");
}

#[test]
fn continuation_flood_cve_2024_27316() {
    let (frames, error) = Client::new().flood(|client, number| {
        let kind = if number == 0 { HEADERS } else { frame::CONTINUATION };
        client.frame(kind, 0, 1, &[0; 16_000]);
        let buffered = client.connection.partial_block.as_ref();
        assert!(buffered.map_or(0, |block| block.bytes.capacity()) < 256 << 10);
    });
    assert!(error.reason == CALM && frames < 20, "{frames} {error}");
}

/// One byte for each of thousands of references to a large field.
#[test]
fn hpack_bomb_cve_2016_6581() {
    let mut client = Client::new();
    let mut block = post("/", &[]);
    block.extend_from_slice(&[0x40, 1, b'a', 0x7f, 0x80 + 33, 30]);
    block.extend_from_slice(&[b'v'; 4000]);
    block.extend_from_slice(&[0xbe; 12_000]);
    client.frame(HEADERS, END_HEADERS | END_STREAM, 1, &block);
    assert_eq!(client.flush(), Ok(vec![]));
    let [(kind, flags, 1, block)] = &client.output()[..] else {
        panic!("one response with status 431");
    };
    assert_eq!((*kind, *flags), (HEADERS, END_HEADERS | END_STREAM));
    assert_eq!(block, b"\x08\x03431");
}

/// Headers of unary calls are held back until the message arrives. They must not pile up.
#[test]
fn calls_without_a_message_hold_little_memory() {
    let mut client = Client::with_options(Options {
        concurrent_streams_max: 10_000,
        ..Options::default()
    });
    let mut announced = 0;
    for number in 0..10_000 {
        client.headers(2 * number + 1, "/kv/Put", false);
        announced += client.flush().unwrap().len();
        assert!(client.connection.held_memory <= 256 << 10);
    }
    // The application counts the memory of those that it knows.
    assert!(announced > 8000);
}

/// The client lets the server send a byte at a time.
#[test]
fn data_dribble_cve_2019_9511() {
    check(|client, number| {
        if number == 0 {
            let window = [&[0, 4][..], &[0; 4]].concat();
            client.frame(frame::SETTINGS, 0, 0, &window);
            client.headers(1, "/", true).flush().unwrap();
            let id = StreamId(1);
            client
                .connection
                .send_headers(id, StatusCode::OK, &HeaderMap::new(), false);
            client
                .connection
                .send_data(id, Bytes::from(vec![7; 1 << 20]), true);
        }
        client.frame(frame::WINDOW_UPDATE, 0, 1, &[0, 0, 0, 1]);
    });
}

/// The client opens streams whose responses it does not accept, and resets them. (CVE-2019-9517)
#[test]
fn responses_to_closed_windows_leave_nothing_behind() {
    let mut client = Client::new();
    client.flood(|client, number| {
        let id = StreamId(2 * number + 1);
        client.headers(id.0, "/", true).flush().unwrap();
        client
            .connection
            .send_headers(id, StatusCode::OK, &HeaderMap::new(), false);
        client
            .connection
            .send_data(id, Bytes::from(vec![7; 100_000]), true);
        assert!(client.connection.blocked_len() <= 100_000);
        assert!(client.connection.sendable.len() <= 1);
        client.frame(frame::RST_STREAM, 0, id.0, &CALM.0.to_be_bytes());
    });
    assert_eq!(
        (client.connection.open_streams(), client.connection.blocked_len()),
        (0, 0)
    );
}

/// A client that makes requests may cancel many of them, answer each response with window updates, and ping.
#[test]
fn busy_clients_are_not_disconnected() {
    let mut client = Client::new();
    for number in 0..100_000 {
        let stream = 2 * number + 1;
        client.headers(stream, "/kv/Range", false);
        client.frame(DATA, END_STREAM, stream, &framed(b"key"));
        client.frame(frame::WINDOW_UPDATE, 0, 0, &[0, 0, 1, 0]);
        client.frame(frame::PING, 0, 0, &[0; 8]);
        client.flush().unwrap();
        if number % 4 == 0 {
            client.frame(frame::RST_STREAM, 0, stream, &Reason::CANCEL.0.to_be_bytes());
            client.flush().unwrap();
        } else {
            client.connection.respond(StreamId(stream), 0, |_| {});
        }
        client.output();
    }
}

/// Opens as many calls as a member allows, and returns their streams.
fn open_all(client: &mut Client, round: u32) -> Vec<u32> {
    const STREAMS: u32 = 10_000;
    let streams: Vec<u32> = (0..STREAMS)
        .map(|number| 2 * (round * STREAMS + number) + 1)
        .collect();
    for stream in &streams {
        client.headers(*stream, "/", true);
    }
    assert_eq!(client.flush().unwrap().len(), streams.len());
    streams
}

fn client_of_a_member() -> Client {
    Client::with_options(Options {
        concurrent_streams_max: 10_000,
        ..Options::default()
    })
}

/// Fault: a client gives up its waiting calls, and loses the connection with its watches and leases.
#[test]
#[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
fn all_open_calls_can_be_cancelled_at_once_every_second() {
    let (mut client, start) = (client_of_a_member(), std::time::Instant::now());
    for round in 0..6 {
        // The first rounds follow each other without a pause.
        let seconds = u64::from(round).saturating_sub(2);
        client
            .connection
            .advance(start + std::time::Duration::from_secs(seconds));
        for stream in open_all(&mut client, round) {
            client.frame(frame::RST_STREAM, 0, stream, &Reason::CANCEL.0.to_be_bytes());
        }
        assert_eq!(client.flush().unwrap().len(), 10_000);
    }
}

/// Fault: the frames with which a client or a reverse proxy answers a burst of responses count as a flood.
#[test]
fn all_open_calls_can_be_acknowledged_at_once() {
    let mut client = client_of_a_member();
    let streams = open_all(&mut client, 0);
    for stream in &streams {
        client.connection.respond(StreamId(*stream), 0, |_| {});
        client.output();
    }
    for stream in streams {
        client.frame(frame::WINDOW_UPDATE, 0, stream, &[0, 0, 0, 5]);
        client.frame(frame::WINDOW_UPDATE, 0, 0, &[0, 0, 0, 5]);
        client.frame(frame::RST_STREAM, 0, stream, &Reason::CANCEL.0.to_be_bytes());
    }
    assert_eq!(client.flush(), Ok(vec![]));
}
