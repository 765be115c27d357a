//! Windows in both directions.

use super::*;
use bytes::Bytes;
use http::{HeaderMap, StatusCode};

fn update(client: &mut Client, stream: u32, increment: u32) {
    client.frame(frame::WINDOW_UPDATE, 0, stream, &increment.to_be_bytes());
    client.flush().unwrap();
}

fn initial_window(client: &mut Client, window: u32) {
    let payload = [&[0, 4][..], &window.to_be_bytes()].concat();
    client.frame(frame::SETTINGS, 0, 0, &payload);
    client.flush().unwrap();
}

/// Returns the lengths of the DATA frames in the output, by stream.
fn received(client: &mut Client) -> Vec<(u32, usize)> {
    let data = client.output().into_iter().filter(|(kind, ..)| *kind == DATA);
    data.map(|(_, _, stream, payload)| (stream, payload.len()))
        .collect()
}

fn open(client: &mut Client, stream: u32) -> StreamId {
    client.headers(stream, "/", true).flush().unwrap();
    let id = StreamId(stream);
    client
        .connection
        .send_headers(id, StatusCode::OK, &HeaderMap::new(), false);
    id
}

#[test]
fn a_response_waits_for_both_windows() {
    let mut client = Client::new();
    initial_window(&mut client, 10);
    let id = open(&mut client, 1);
    assert!(
        !client
            .connection
            .send_data(id, Bytes::from(vec![7; 70_000]), true)
    );
    assert_eq!(received(&mut client), [(1, 10)]);
    update(&mut client, 1, 5);
    assert_eq!(received(&mut client), [(1, 5)]);
    // A change of the initial window applies to open streams (RFC 9113, section 6.9.2).
    initial_window(&mut client, 0);
    initial_window(&mut client, 20);
    assert_eq!(received(&mut client), [(1, 10)]);
    update(&mut client, 1, 100_000);
    let len: usize = received(&mut client).iter().map(|(_, len)| len).sum();
    assert_eq!(len, DEFAULT_WINDOW as usize - 25);
    assert_eq!(client.connection.blocked_len(), 70_000 - DEFAULT_WINDOW as usize);
    update(&mut client, 0, 100_000);
    assert_eq!(received(&mut client), [(1, 70_000 - DEFAULT_WINDOW as usize)]);
    assert_eq!(
        (client.connection.blocked_len(), client.connection.open_streams()),
        (0, 0)
    );
}

/// Catches: a stream is never asked for more data after it was blocked.
#[test]
fn drained_streams_are_reported_once() {
    let mut client = Client::new();
    initial_window(&mut client, 0);
    let [a, b] = [1, 3].map(|stream| open(&mut client, stream));
    for id in [a, b] {
        assert!(
            !client
                .connection
                .send_data(id, Bytes::from_static(b"data"), false)
        );
    }
    update(&mut client, 3, 10);
    assert_eq!(received(&mut client), [(3, 4)]);
    assert_eq!(
        [client.connection.next_drained(), client.connection.next_drained()],
        [Some(b), None]
    );
    assert!(client.connection.send_data(b, Bytes::from_static(b"more"), false));
    update(&mut client, 1, 10);
    let mut trailers = HeaderMap::new();
    trailers.insert("grpc-status", http::HeaderValue::from_static("0"));
    client.connection.send_trailers(a, trailers);
    let kinds: Vec<_> = client.output().iter().map(|frame| (frame.0, frame.2)).collect();
    assert_eq!(kinds, [(DATA, 3), (DATA, 1), (HEADERS, 1)]);
    assert_eq!(client.connection.next_drained(), None);
}

#[test]
fn unary_responses_respect_windows_and_frame_sizes() {
    for len in [0, 1, 6, 16_379, 16_380, 100_000] {
        let mut client = Client::new();
        initial_window(&mut client, 11);
        for stream in [1, 3, 5] {
            client
                .headers(stream, "/kv/Range", false)
                .frame(DATA, END_STREAM, stream, &framed(b""));
            client.flush().unwrap();
            let write = |buffer: &mut Vec<u8>| buffer.resize(buffer.len() + len, 7);
            client.connection.respond(StreamId(stream), len, write);
            let mut bytes = Vec::new();
            while bytes.len() < 5 + len {
                update(&mut client, 0, 50_000);
                update(&mut client, stream, 50_000);
                let data = client.output().into_iter().filter(|(kind, ..)| *kind == DATA);
                data.for_each(|(.., payload)| bytes.extend_from_slice(&payload));
            }
            assert_eq!(bytes, framed(&vec![7; len]));
            assert_eq!(client.connection.open_streams(), 0);
        }
    }
}

/// Large responses take turns, and a small one does not wait for them.
#[test]
fn responses_share_the_connection() {
    let mut client = Client::new();
    initial_window(&mut client, 1 << 20);
    update(&mut client, 0, 1 << 20);
    for stream in [1, 3] {
        let id = open(&mut client, stream);
        client
            .connection
            .send_data(id, Bytes::from(vec![7; 200_000]), true);
    }
    let id = open(&mut client, 5);
    client
        .connection
        .send_data(id, Bytes::from_static(b"small"), true);
    let streams: Vec<_> = received(&mut client).iter().map(|(stream, _)| *stream).collect();
    let position = |wanted| streams.iter().position(|stream| *stream == wanted).unwrap();
    assert!(position(5) < 10 && position(3) < 10, "{streams:?}");
    assert!(streams.windows(2).filter(|pair| pair[0] != pair[1]).count() > 10);
}

#[test]
fn a_client_can_send_on_when_its_data_was_released() {
    let mut client = Client::new();
    client.headers(1, "/", false);
    let data = vec![7; 16_000];
    let mut updates = 0;
    for _ in 0..200 {
        client.frame(DATA, 0, 1, &data);
        client.flush().unwrap();
        client.connection.release(StreamId(1), data.len());
        updates += client.output().len();
    }
    // At least half of a window is released at a time.
    assert!((50..100).contains(&updates), "{updates}");
    assert_eq!(client.connection.unreleased, 0);
}

#[test]
fn more_data_than_allowed_is_an_error() {
    let mut client = Client::new();
    client.headers(1, "/", false);
    let data = vec![7; 16_000];
    for _ in 0..5 {
        client.frame(DATA, 0, 1, &data);
    }
    let events = client.flush().unwrap();
    assert_eq!(events.last(), Some(&Seen::Reset(1, Reason::FLOW_CONTROL_ERROR)));
    // The data of the closed stream does not count any more.
    assert_eq!(client.connection.unreleased, 0);
    let mut client = Client::with_options(Options {
        stream_window: 1 << 20,
        connection_window: DEFAULT_WINDOW,
        ..Options::default()
    });
    client.headers(1, "/", false);
    for _ in 0..5 {
        client.frame(DATA, 0, 1, &data);
    }
    assert_eq!(client.flush().unwrap_err().reason, Reason::FLOW_CONTROL_ERROR);
}

#[test]
fn windows_above_the_maximum_are_errors() {
    let mut client = Client::new();
    client.headers(1, "/", true);
    client.frame(
        frame::WINDOW_UPDATE,
        0,
        1,
        &(crate::options::WINDOW_MAX).to_be_bytes(),
    );
    assert_eq!(
        client.flush().unwrap()[1],
        Seen::Reset(1, Reason::FLOW_CONTROL_ERROR)
    );
    client.frame(
        frame::WINDOW_UPDATE,
        0,
        0,
        &(crate::options::WINDOW_MAX).to_be_bytes(),
    );
    assert_eq!(client.flush().unwrap_err().reason, Reason::FLOW_CONTROL_ERROR);
}
