//! Unary calls: one event, one response.

use super::*;

fn respond(client: &mut Client, stream: u32, message: &[u8]) {
    let write = |buffer: &mut Vec<u8>| buffer.extend_from_slice(message);
    client.connection.respond(StreamId(stream), message.len(), write);
}

#[test]
fn a_complete_request_is_one_event() {
    let mut client = Client::new();
    let message = framed(b"key");
    // Headers of several calls can come before their messages.
    client.headers(1, "/kv/Range", false).headers(3, "/kv/Put", false);
    assert_eq!(client.flush(), Ok(vec![]));
    client.frame(DATA, END_STREAM, 3, &message);
    client.frame(DATA, END_STREAM, 1, &[]);
    assert_eq!(
        client.flush(),
        Ok(vec![Seen::Unary(3, message.clone()), Seen::Unary(1, vec![])])
    );
    // Clients with Rust's HTTP/2 library end the stream with an empty frame.
    client.headers(5, "/kv/Range", false).frame(DATA, 0, 5, &message);
    client.frame(DATA, END_STREAM, 5, &[]);
    assert_eq!(client.flush(), Ok(vec![Seen::Unary(5, message)]));
}

#[test]
fn a_request_in_several_parts_is_announced_first() {
    let mut client = Client::new();
    client.headers(1, "/kv/Put", false).frame(DATA, 0, 1, b"ab");
    assert_eq!(
        client.flush(),
        Ok(vec![Seen::Request(1, false), Seen::Data(1, b"ab".into(), false)])
    );
    client.frame(DATA, END_STREAM, 1, b"c");
    assert_eq!(client.flush(), Ok(vec![Seen::Data(1, b"c".into(), true)]));
    // Trailers instead of a message.
    client.headers(3, "/kv/Put", false);
    client.frame(HEADERS, END_HEADERS | END_STREAM, 3, &[]);
    client.headers(5, "/kv/Put", true).headers(7, "/kv/Other", false);
    assert_eq!(
        client.flush(),
        Ok(vec![
            Seen::Request(3, true),
            Seen::Request(5, true),
            Seen::Request(7, false)
        ])
    );
}

#[test]
fn responses_consist_of_headers_message_and_trailers() {
    let mut client = Client::new();
    for stream in [1, 3, 5] {
        client
            .headers(stream, "/kv/Range", false)
            .frame(DATA, END_STREAM, stream, &framed(b""));
        assert_eq!(client.flush().unwrap().len(), 1);
        respond(&mut client, stream, b"value");
        let output = client.output();
        let [headers, data, trailers] = &output[..] else {
            panic!("{output:?}");
        };
        assert_eq!((headers.0, headers.1, headers.2), (HEADERS, END_HEADERS, stream));
        assert_eq!(data, &(DATA, 0, stream, framed(b"value")));
        assert_eq!(
            (trailers.0, trailers.1, trailers.2),
            (HEADERS, END_HEADERS | END_STREAM, stream)
        );
        let is_compressed = (headers.3.len(), trailers.3.len()) == (2, 1);
        assert_eq!(is_compressed, stream != 1);
    }
    assert_eq!(client.connection.open_streams(), 0);
}

/// Catches: a response to a call that its client has cancelled breaks the connection.
#[test]
fn responses_to_cancelled_calls_are_ignored() {
    let mut client = Client::new();
    client
        .headers(1, "/kv/Range", false)
        .frame(DATA, END_STREAM, 1, &framed(b""));
    client.frame(frame::RST_STREAM, 0, 1, &Reason::CANCEL.0.to_be_bytes());
    assert_eq!(client.flush().unwrap()[1], Seen::Reset(1, Reason::CANCEL));
    client
        .connection
        .respond(StreamId(1), 1, |_| panic!("the response is not needed"));
    client.connection.respond_error(StreamId(1), 5, "none");
    client
        .connection
        .send_headers(StreamId(1), http::StatusCode::OK, &http::HeaderMap::new(), false);
    assert!(client.connection.send_data(StreamId(1), "data".into(), true));
    assert_eq!(client.output(), []);
    // The client may reset a call before the server has seen its message.
    client.headers(3, "/kv/Range", false);
    client.frame(frame::RST_STREAM, 0, 3, &Reason::CANCEL.0.to_be_bytes());
    assert_eq!(client.flush(), Ok(vec![]));
    assert_eq!(client.connection.held_memory, 0);
}

#[test]
fn errors_are_encoded_in_the_headers() {
    let mut client = Client::new();
    client.headers(1, "/kv/Range", true);
    client.flush().unwrap();
    client
        .connection
        .respond_error(StreamId(1), 14, "a: 50 % \u{e4}\n");
    let output = client.output();
    assert_eq!((output.len(), output[0].1), (1, END_HEADERS | END_STREAM));
    let text = String::from_utf8_lossy(&output[0].3);
    assert!(text.contains("a: 50 %25 %C3%A4%0A"), "{text}");
}
