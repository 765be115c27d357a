//! Rules of RFC 9113. The suite h2spec checks most of them again.

use super::*;
use crate::frame::flag::{ACK, PADDED, PRIORITY};
use std::time::Duration;

fn error(send: impl FnOnce(&mut Client)) -> &'static str {
    let mut client = Client::new();
    client.headers(1, "/", false).flush().unwrap();
    send(&mut client);
    let error = client.flush().unwrap_err();
    // The client is told the reason.
    let output = client.output();
    let (kind, _, _, payload) = output.last().unwrap();
    assert_eq!((*kind, &payload[8..]), (frame::GOAWAY, error.detail.as_bytes()));
    assert_eq!(client.flush(), Err(error));
    error.detail
}

#[test]
fn violations_end_the_connection() {
    let check = |kind, flags, stream, payload: &'static [u8]| {
        error(|client| {
            client.frame(kind, flags, stream, payload);
        })
    };
    assert_eq!(check(DATA, 0, 0, b""), "frame without a stream");
    assert_eq!(check(DATA, 0, 3, b""), "frame for a stream that has not begun");
    assert_eq!(check(DATA, PADDED, 1, b"\x01"), "padding longer than its frame");
    assert_eq!(check(DATA, PADDED, 1, b""), "padding longer than its frame");
    assert_eq!(
        check(HEADERS, END_HEADERS, 2, b""),
        "HEADERS on a stream that a client cannot open"
    );
    assert_eq!(
        check(HEADERS, END_HEADERS | PRIORITY, 3, b"\0\0\0"),
        "HEADERS without its priority"
    );
    assert_eq!(
        check(HEADERS, END_HEADERS, 3, b"\x80"),
        "invalid index in a header block"
    );
    assert_eq!(
        check(frame::RST_STREAM, 0, 3, &[0; 4]),
        "frame for a stream that has not begun"
    );
    assert_eq!(
        check(frame::RST_STREAM, 0, 1, &[0; 3]),
        "invalid length of RST_STREAM"
    );
    assert_eq!(check(frame::SETTINGS, 0, 1, b""), "SETTINGS on a stream");
    assert_eq!(
        check(frame::SETTINGS, 0, 0, &[0; 7]),
        "SETTINGS with an incomplete setting"
    );
    assert_eq!(
        check(frame::SETTINGS, ACK, 0, &[0; 6]),
        "SETTINGS acknowledgement with a payload"
    );
    assert_eq!(
        check(frame::SETTINGS, 0, 0, &[0, 2, 0, 0, 0, 2]),
        "invalid SETTINGS_ENABLE_PUSH"
    );
    assert_eq!(
        check(frame::SETTINGS, 0, 0, &[0, 5, 0, 0, 0, 2]),
        "invalid SETTINGS_MAX_FRAME_SIZE"
    );
    assert_eq!(
        check(frame::SETTINGS, 0, 0, &[0, 4, 0x80, 0, 0, 0]),
        "invalid SETTINGS_INITIAL_WINDOW_SIZE"
    );
    assert_eq!(
        check(frame::PUSH_PROMISE, 0, 1, &[0; 4]),
        "PUSH_PROMISE from a client"
    );
    assert_eq!(check(frame::PING, 0, 1, &[0; 8]), "PING on a stream");
    assert_eq!(check(frame::PING, 0, 0, &[0; 7]), "invalid length of PING");
    assert_eq!(check(frame::GOAWAY, 0, 1, &[0; 8]), "GOAWAY on a stream");
    assert_eq!(check(frame::GOAWAY, 0, 0, &[0; 7]), "invalid length of GOAWAY");
    assert_eq!(
        check(frame::WINDOW_UPDATE, 0, 0, &[0; 4]),
        "WINDOW_UPDATE of zero"
    );
    assert_eq!(
        check(frame::WINDOW_UPDATE, 0, 0, &[0; 5]),
        "invalid length of WINDOW_UPDATE"
    );
    assert_eq!(
        check(frame::PRIORITY, 0, 1, &[0; 4]),
        "invalid length of PRIORITY"
    );
    assert_eq!(
        check(frame::PRIORITY, 0, 1, &[0, 0, 0, 1, 0]),
        "stream depends on itself"
    );
    assert_eq!(
        check(frame::CONTINUATION, 0, 1, b""),
        "CONTINUATION without a header block"
    );
    assert_eq!(
        error(|client| {
            client.frame(HEADERS, 0, 3, b"").frame(DATA, 0, 1, b"");
        }),
        "another frame within a header block"
    );
    assert_eq!(
        error(|client| {
            client.headers(5, "/", true).headers(3, "/", true);
        }),
        "HEADERS on a closed stream"
    );
}

/// Catches: the length of a frame is trusted before the frame has arrived.
#[test]
fn a_large_frame_is_rejected_by_its_header() {
    let mut client = Client::new();
    client.unsent.extend_from_slice(&[0, 0x40, 1, 0, 0, 0, 0, 0, 1]);
    assert_eq!(client.flush().unwrap_err().reason, Reason::FRAME_SIZE_ERROR);
}

#[test]
fn the_preface_can_arrive_in_parts() {
    let mut connection = Connection::new(&Options::default());
    for len in 0..PREFACE.len() {
        let mut input = &PREFACE[..len];
        assert!(matches!(connection.next_event(&mut input), Ok(None)));
        assert_eq!(input.len(), len);
    }
    let error = connection.next_event(&mut &b"GET / HTTP/1.1"[..]).unwrap_err();
    assert_eq!(error.detail, "invalid connection preface");
    let mut connection = Connection::new(&Options::default());
    let ping = [PREFACE, &frame::header(frame::PING, 0, 0, 8), &[0; 8]].concat();
    let error = connection.next_event(&mut &ping[..]).unwrap_err();
    assert_eq!(error.detail, "first frame is not SETTINGS");
}

#[test]
fn malformed_requests_are_reset() {
    let mut client = Client::new();
    let flags = END_HEADERS | END_STREAM;
    client.frame(HEADERS, flags, 1, &post("/", &[("Upper", "a")]));
    client.frame(HEADERS, flags, 3, &post("/", &[("content-length", "1")]));
    client.frame(HEADERS, flags, 5, &post("", &[]));
    assert_eq!(client.flush(), Ok(vec![]));
    let expected = [1, 3, 5].map(|stream| (stream, Reason::PROTOCOL_ERROR));
    assert_eq!(client.resets(), expected);
    // A body of another length than announced.
    for (stream, data) in [(7, "ab"), (9, "abcd")] {
        client.frame(
            HEADERS,
            END_HEADERS,
            stream,
            &post("/", &[("content-length", "3")]),
        );
        client.frame(DATA, END_STREAM, stream, data.as_bytes());
        let events = client.flush().unwrap();
        assert_eq!(events[1], Seen::Reset(stream, Reason::PROTOCOL_ERROR));
    }
    // The application never sees an invalid unary request.
    client.frame(
        HEADERS,
        END_HEADERS,
        11,
        &post("/kv/Put", &[("content-length", "3")]),
    );
    client.frame(DATA, END_STREAM, 11, b"abcd");
    assert_eq!(client.flush(), Ok(vec![]));
}

#[test]
fn padding_priorities_and_unknown_frames_are_ignored() {
    let mut client = Client::new();
    let block = [&[3, 0, 0, 0, 0, 7][..], &post("/", &[]), &[0; 3]].concat();
    client.frame(HEADERS, END_HEADERS | PADDED | PRIORITY, 1, &block);
    client.frame(0xbe, 0xff, 1, b"extension");
    client.frame(frame::PRIORITY, 0, 7, &[0; 5]);
    client.frame(DATA, PADDED | END_STREAM, 1, b"\x02ab\0\0");
    assert_eq!(
        client.flush(),
        Ok(vec![Seen::Request(1, false), Seen::Data(1, b"ab".into(), true)])
    );
}

#[test]
fn header_blocks_can_continue_in_other_frames() {
    let mut client = Client::new();
    let block = post("/", &[("a", "b")]);
    client.frame(HEADERS, END_STREAM, 1, &block[..3]);
    for byte in &block[3..] {
        client.frame(frame::CONTINUATION, 0, 1, &[*byte]);
    }
    client.frame(frame::CONTINUATION, END_HEADERS, 1, &[]);
    assert_eq!(client.flush(), Ok(vec![Seen::Request(1, true)]));
    // Responses do the same.
    let mut headers = http::HeaderMap::new();
    headers.insert("a", "b".repeat(40_000).parse().unwrap());
    client
        .connection
        .send_headers(StreamId(1), http::StatusCode::OK, &headers, true);
    let output = client.output();
    let flags: Vec<_> = output.iter().map(|frame| (frame.0, frame.1)).collect();
    let continuation = frame::CONTINUATION;
    assert_eq!(
        flags,
        [
            (HEADERS, END_STREAM),
            (continuation, 0),
            (continuation, END_HEADERS)
        ]
    );
}

#[test]
fn requests_beyond_the_limit_are_refused() {
    let mut client = Client::with_options(Options {
        concurrent_streams_max: 2,
        ..Options::default()
    });
    client
        .headers(1, "/", true)
        .headers(3, "/", true)
        .headers(5, "/", true);
    assert_eq!(client.flush().unwrap().len(), 2);
    assert_eq!(client.resets(), [(5, Reason::REFUSED_STREAM)]);
    client.connection.respond_error(StreamId(1), 0, "");
    client.headers(7, "/", true);
    assert_eq!(client.flush(), Ok(vec![Seen::Request(7, true)]));
}

/// A response can end before its request. The client is asked to stop, and the rest of the request is ignored.
#[test]
fn early_responses_end_the_request() {
    let mut client = Client::new();
    client.headers(1, "/", false).frame(DATA, 0, 1, b"part");
    client.flush().unwrap();
    client.connection.respond_error(StreamId(1), 8, "too large");
    assert_eq!(client.resets(), [(1, Reason::NO_ERROR)]);
    client.frame(DATA, 0, 1, b"more");
    client.frame(HEADERS, END_HEADERS | END_STREAM, 1, &[]);
    assert_eq!(client.flush(), Ok(vec![]));
    assert_eq!((client.output(), client.connection.unreleased), (vec![], 0));
    // After a reset of its own, the client must not send anything.
    client
        .frame(frame::RST_STREAM, 0, 1, &[0; 4])
        .frame(DATA, 0, 1, b"more");
    assert_eq!(client.flush(), Ok(vec![]));
    assert_eq!(client.resets(), [(1, Reason::STREAM_CLOSED)]);
}

#[test]
fn a_shutdown_lets_open_requests_finish() {
    let mut client = Client::new();
    client.headers(1, "/", true).flush().unwrap();
    client.connection.shut_down();
    let output = client.output();
    assert_eq!((output[0].0, output[1].0), (frame::GOAWAY, frame::PING));
    // Sent before the client has seen the announcement.
    client.headers(3, "/", true);
    client.frame(frame::PING, ACK, 0, &output[1].3);
    client.headers(5, "/", true);
    assert_eq!(client.flush(), Ok(vec![Seen::Request(3, true)]));
    assert_eq!(client.output()[0].3[..4], [0, 0, 0, 3]);
    for stream in [1, 3] {
        assert!(!client.connection.is_finished());
        client.connection.respond_error(StreamId(stream), 0, "");
    }
    assert!(client.connection.is_finished());
}

/// Catches: a client repeats a refused request on the same connection, where it is refused again.
#[test]
fn a_refusal_sends_the_client_to_another_connection_first() {
    let mut client = Client::new();
    client
        .headers(1, "/", true)
        .headers(3, "/", true)
        .flush()
        .unwrap();
    assert!(client.connection.refuse(StreamId(1)));
    assert!(!client.connection.refuse(StreamId(3)));
    let kinds: Vec<(u8, u32)> = client.output().iter().map(|frame| (frame.0, frame.2)).collect();
    let reset = frame::RST_STREAM;
    assert_eq!(
        kinds,
        [(frame::GOAWAY, 0), (frame::PING, 0), (reset, 1), (reset, 3)]
    );
}

#[test]
fn pings_are_answered_in_both_directions() {
    let mut client = Client::new();
    client.frame(frame::PING, 0, 0, b"12345678");
    client.flush().unwrap();
    assert_eq!(client.output(), [(frame::PING, ACK, 0, b"12345678".to_vec())]);
    client.connection.ping();
    let (.., payload) = client.output().remove(0);
    client.frame(frame::PING, ACK, 0, &payload);
    assert_eq!((client.flush(), client.output()), (Ok(vec![]), vec![]));
}

/// Fault: clients are not told why they lose their connection, and keep pinging at the same rate.
#[test]
#[expect(clippy::disallowed_methods, reason = "a start for the times of the test")]
fn clients_that_ping_too_often_are_told_the_reason() {
    let mut client = Client::with_options(Options {
        ping_interval_min: Some(Duration::from_secs(5)),
        ..Options::default()
    });
    client.headers(1, "/watch", false).flush().unwrap();
    let start = Instant::now();
    let (pings, error) = client.flood(|client, number| {
        client
            .connection
            .advance(start + Duration::from_secs(number.into()));
        client.frame(frame::PING, 0, 0, &[0; 8]);
    });
    assert_eq!((pings, error.detail), (3, "too_many_pings"));
    let output = client.output();
    let (kind, _, _, payload) = output.last().expect("a last frame");
    assert_eq!(
        (*kind, &payload[4..]),
        (frame::GOAWAY, &b"\0\0\0\x0btoo_many_pings"[..])
    );
}
