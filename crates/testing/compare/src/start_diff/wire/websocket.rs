//! WebSockets: the upgrade, and the frames of a watch.

use super::http1::{Http1, content};
use super::link::{Link, Route};
use super::variation::Expect::{Fails, Refused, Works, WorksAlone, WorksSlowly};
use super::variation::{Outcome, Request, Variation, pause};

const LAST: u8 = 0x80;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;

const WATCH: &str = r#"{"create_request":{"key":"Zm9v","start_revision":1}}"#;

/// A watch that gets one event.
pub(super) struct Upgrade {
    http: Http1,
    /// Frames before the messages.
    before: Vec<u8>,
    idle_seconds: u64,
    messages: Vec<String>,
    kind: u8,
    /// Maximum bytes in one frame. A ping follows each frame that is not the last.
    frame_len: usize,
}

impl Default for Upgrade {
    fn default() -> Upgrade {
        let mut http = Http1::get("/v3/watch");
        http.add("Connection: Upgrade");
        http.add("Upgrade: websocket");
        http.add("Sec-WebSocket-Version: 13");
        http.add("Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==");
        Upgrade {
            http,
            before: Vec::new(),
            idle_seconds: 0,
            messages: vec![WATCH.into()],
            kind: TEXT,
            frame_len: 60_000,
        }
    }
}

fn frame(first: u8, payload: &[u8]) -> Vec<u8> {
    const MASK: [u8; 4] = [1, 2, 3, 4];
    let len = match payload.len() {
        len @ ..126 => vec![0x80 | len as u8],
        len => vec![0xfe, (len >> 8) as u8, len as u8],
    };
    let masked = payload
        .iter()
        .zip(MASK.iter().cycle())
        .map(|(byte, mask)| byte ^ mask);
    [vec![first], len, MASK.into(), masked.collect()].concat()
}

/// Returns the next response. Like the simplest clients, takes each frame for a whole one.
fn receive(link: &mut Link) -> Outcome {
    loop {
        let kind = link.read(1)?[0] & 0xf;
        let len = match link.read_number(1)? {
            126 => link.read_number(2)?,
            127 => link.read_number(8)?,
            len => len,
        };
        match (kind, link.read(len)?) {
            (TEXT, json) => return content(&json),
            (PONG, _) => {}
            (kind, _) => return Err(format!("frame of type {kind}")),
        }
    }
}

impl Request for Upgrade {
    const NAME: &str = "WebSocket";
    const ROUTES: &[Route] = &[Route::Member];
    const VARIATIONS: &[Variation<Upgrade>] = &[
        ("list in Connection", Works, |r| {
            r.http.headers[1] = "connection: keep-alive, upgrade".into()
        }),
        ("capitals", Works, |r| {
            r.http.headers[2] = "UPGRADE: WebSocket".into()
        }),
        ("legacy prefix", Works, |r| {
            r.http.target = r.http.target.replace("/v3/", "/v3beta/")
        }),
        ("method in query", Works, |r| r.http.target += "?method=POST"),
        ("own origin", Works, |r| r.http.add("Origin: http://localhost")),
        ("offer of compression", Works, |r| {
            r.http.add("Sec-WebSocket-Extensions: permessage-deflate")
        }),
        ("binary", Works, |r| r.kind = BINARY),
        ("fragments and pings", Works, |r| r.frame_len = 9),
        ("pong", Works, |r| r.before.extend(frame(LAST | PONG, b"unasked"))),
        ("empty message", Works, |r| {
            r.before.extend(frame(LAST | TEXT, b""))
        }),
        ("line end", Works, |r| r.messages[0] += "\r\n"),
        ("brace too many", Works, |r| r.messages[0] += "}"),
        ("line break in base64", Works, |r| {
            r.messages[0] = r.messages[0].replace("Zm9v", "Zm9v\\n")
        }),
        ("event of 70 KB", Works, |r| {
            r.messages[0] = r.messages[0].replace("Zm9v", "Ymln")
        }),
        ("protocol without a token", WorksAlone, |r| {
            r.http.add("Sec-WebSocket-Protocol: Bearer")
        }),
        ("unknown protocol", WorksAlone, |r| {
            r.http.add("Sec-WebSocket-Protocol: chat")
        }),
        ("two requests in a message", WorksAlone, |r| {
            r.http.target = "/v3/lease/keepalive".into();
            r.messages = vec!["{\"ID\":1000}\n{\"ID\":7}".into()];
        }),
        ("after 65 idle seconds", WorksSlowly, |r| r.idle_seconds = 65),
        ("old version", Fails, |r| {
            r.http.headers[3] = "Sec-WebSocket-Version: 8".into()
        }),
        ("no key", Fails, |r| r.http.headers.truncate(4)),
        ("after a close", Fails, |r| {
            r.before = frame(LAST | CLOSE, &[3, 232])
        }),
        (
            "request in two messages",
            Refused("several WebSocket messages"),
            |r| {
                r.messages = vec![WATCH[..18].into(), WATCH[18..].into()];
            },
        ),
    ];

    fn send(&self, link: &mut Link) -> Outcome {
        let head = self.http.begin(link)?;
        if head.status != "101" {
            return Err(head.status);
        }
        pause(self.idle_seconds);
        link.write(&self.before)?;
        for message in &self.messages {
            let parts = message.as_bytes().chunks(self.frame_len);
            let count = parts.len();
            for (index, part) in parts.enumerate() {
                let kind = if index == 0 { self.kind } else { 0 };
                link.write(&match index + 1 == count {
                    true => frame(LAST | kind, part),
                    false => [frame(kind, part), frame(LAST | PING, b"?")].concat(),
                })?;
            }
        }
        let agreed =
            ["accept", "protocol", "extensions"].map(|name| head.get(&format!("sec-websocket-{name}")));
        Ok(format!("{agreed:?} {} {}", receive(link)?, receive(link)?))
    }
}
