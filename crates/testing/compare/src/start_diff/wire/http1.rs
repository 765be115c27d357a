//! HTTP/1: the syntax of requests, and the life of a connection.

use super::link::{ALL_ROUTES, Link, Route};
use super::variation::Expect::{Differs, Fails, Lenient, Refused, Works, WorksAlone, WorksSlowly};
use super::variation::{Outcome, Request, Variation, pause};
use serde_json::Value;

const RANGE: &str = r#"{"key":"Zm9v"}"#;

#[derive(Clone)]
pub(super) struct Http1 {
    pub method: &'static str,
    pub target: String,
    version: &'static str,
    line_end: &'static str,
    pub headers: Vec<String>,
    pub body: String,
    /// Size of chunks, and the text after each size. Without it, the body has a length.
    chunks: Option<(usize, &'static str)>,
    trailers: &'static str,
    awaits_continue: bool,
    half_closes: bool,
}

pub(super) struct Head {
    pub status: String,
    headers: Vec<(String, String)>,
}

impl Head {
    pub(super) fn read(link: &mut Link) -> Result<Head, String> {
        let status = link.read_line()?.split(' ').nth(1).unwrap_or_default().to_owned();
        let mut headers = Vec::new();
        while let Some((name, value)) = link.read_line()?.split_once(':') {
            headers.push((name.to_owned(), value.trim().to_owned()));
        }
        Ok(Head { status, headers })
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        let found = self
            .headers
            .iter()
            .find(|found| found.0.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }

    fn read_body(&self, link: &mut Link) -> Result<Vec<u8>, String> {
        let mut body = Vec::new();
        if let Some(len) = self.get("content-length") {
            body = link.read(len.parse().map_err(|_| "invalid length")?)?;
        } else if self.get("transfer-encoding").is_some() {
            while let chunk @ [_, ..] = &read_chunk(link)?[..] {
                body.extend(chunk);
            }
        } else {
            body.extend(std::iter::from_fn(|| link.read(1).ok()).flatten());
        }
        Ok(body)
    }
}

/// Reads one chunk of a body; it is empty at the end.
pub(super) fn read_chunk(link: &mut Link) -> Result<Vec<u8>, String> {
    let len = usize::from_str_radix(&link.read_line()?, 16).map_err(|_| "invalid chunk")?;
    let chunk = link.read(len)?;
    while !link.read_line()?.is_empty() {}
    Ok(chunk)
}

/// Returns a JSON response without its headers, which name the member and depend on other cases.
pub(super) fn content(json: &[u8]) -> Outcome {
    fn strip(value: &mut Value) {
        match value {
            Value::Object(fields) => {
                fields.remove("header");
                fields.sort_keys();
                fields.values_mut().for_each(strip);
            }
            Value::Array(items) => items.iter_mut().for_each(strip),
            _ => {}
        }
    }
    let mut value: Value = serde_json::from_slice(json).map_err(|error| error.to_string())?;
    strip(&mut value);
    match value.get("error") {
        Some(error) => Err(error.to_string()),
        None => Ok(value.to_string()),
    }
}

impl Http1 {
    pub(super) fn post(target: &str, body: &str) -> Http1 {
        Http1 {
            method: "POST",
            target: target.into(),
            version: "HTTP/1.1",
            line_end: "\r\n",
            headers: vec!["Host: localhost".into()],
            body: body.into(),
            chunks: None,
            trailers: "",
            awaits_continue: false,
            half_closes: false,
        }
    }

    pub(super) fn get(target: &str) -> Http1 {
        Http1 {
            method: "GET",
            ..Http1::post(target, "")
        }
    }

    pub(super) fn add(&mut self, header: impl Into<String>) {
        self.headers.push(header.into());
    }

    fn encode(&self) -> [String; 2] {
        let mut lines = vec![format!("{} {} {}", self.method, self.target, self.version)];
        lines.extend(self.headers.iter().cloned());
        lines.extend(self.awaits_continue.then(|| "Expect: 100-Continue".into()));
        let mut body = self.body.clone();
        if let Some((size, extension)) = self.chunks {
            lines.push("Transfer-Encoding: Chunked".into());
            let chunk = |bytes: &[u8]| {
                format!(
                    "{:03X}{extension}\r\n{}\r\n",
                    bytes.len(),
                    String::from_utf8_lossy(bytes)
                )
            };
            body = body.as_bytes().chunks(size).map(chunk).collect::<String>()
                + &format!("0\r\n{}\r\n", self.trailers);
        } else if !body.is_empty() {
            lines.push(format!("Content-Length: {}", body.len()));
        }
        [lines.join(self.line_end) + self.line_end + self.line_end, body]
    }

    /// Sends the whole request before it reads the response, as most clients do.
    pub(super) fn begin(&self, link: &mut Link) -> Result<Head, String> {
        link.secure("http/1.1");
        let [head, body] = self.encode();
        link.write(head.as_bytes())?;
        if self.awaits_continue && Head::read(link)?.status != "100" {
            return Err("not asked to continue".into());
        }
        link.write(body.as_bytes())?;
        if self.half_closes {
            link.half_close()?;
        }
        Head::read(link)
    }

    /// Returns the content of a JSON response, and of a page only the status. Follows a redirection.
    pub(super) fn send(&self, link: &mut Link) -> Outcome {
        let head = self.begin(link)?;
        let body = if self.method == "HEAD" {
            Vec::new()
        } else {
            head.read_body(link)?
        };
        match (&head.status[..], head.get("location")) {
            ("200", _) if self.method == "POST" && self.target.contains("v3") => content(&body),
            ("200", _) => Ok(head.status),
            ("307", Some(target)) => Http1 {
                target: target.into(),
                ..self.clone()
            }
            .send(link),
            (status, _) => Err(format!("{status} {}", String::from_utf8_lossy(&body))),
        }
    }
}

/// A request for the health page, which members and proxies have.
pub(super) struct Page(Http1);

impl Default for Page {
    fn default() -> Page {
        Page(Http1::get("/health"))
    }
}

impl Request for Page {
    const NAME: &str = "page";
    const ROUTES: &[Route] = ALL_ROUTES;
    const VARIATIONS: &[Variation<Page>] = &[
        ("plain", Works, |_| {}),
        ("bare line feeds", Works, |r| r.0.line_end = "\n"),
        ("query", Works, |r| r.0.target += "?a=b&&c;d=%zz&e=[1]|{2}"),
        ("host without space", Works, |r| {
            r.0.headers[0] = "hOST:localhost:1\t".into()
        }),
        ("empty host", Works, |r| r.0.headers[0] = "Host:".into()),
        ("empty header", Works, |r| r.0.add("X-Empty:")),
        ("header that is not ASCII", Works, |r| {
            r.0.add("User-Agent: \u{e4}\u{20ac}")
        }),
        ("header of 60 KB", Works, |r| {
            r.0.add(format!("Cookie: a={}", "b".repeat(60_000)))
        }),
        ("80 headers", Works, |r| {
            (0..80).for_each(|n| r.0.add(format!("X-{n}: v")))
        }),
        ("offer of HTTP/2", Works, |r| {
            r.0.add("Connection: Upgrade\r\nUpgrade: h2c\r\nHTTP2-Settings: AAMAAABk")
        }),
        ("body", Works, |r| r.0.body = "ignored".into()),
        ("escaped letter", Works, |r| {
            r.0.target = r.0.target.replace("health", "h%65alth")
        }),
        ("HTTP/1.0", WorksAlone, |r| {
            (r.0.version, r.0.headers) = ("HTTP/1.0", Vec::new())
        }),
        ("absolute target", WorksAlone, |r| {
            r.0.target = "http://localhost:1/health".into()
        }),
        ("double slash", WorksAlone, |r| {
            r.0.target = "//health?serializable=true".into()
        }),
        ("dots", WorksAlone, |r| r.0.target = "/a/.././health".into()),
        ("OPTIONS *", WorksAlone, |r| {
            (r.0.method, r.0.target) = ("OPTIONS", "*".into())
        }),
        ("HEAD of metrics", WorksAlone, |r| {
            (r.0.method, r.0.target) = ("HEAD", "/metrics".into())
        }),
        ("half-close", WorksAlone, |r| {
            (r.0.half_closes, r.0.method, r.0.target) = (true, "GET", "metrics".into())
        }),
        ("final slash", Fails, |r| r.0.target += "/"),
        ("HEAD", Fails, |r| r.0.method = "HEAD"),
        ("space before colon", Fails, |r| r.0.add("X-A : b")),
        ("no host", Lenient, |r| r.0.headers.clear()),
        ("folded header", Refused("folded"), |r| r.0.add("X-A: b\r\n c")),
        ("200 headers", Refused("100 headers"), |r| {
            (0..200).for_each(|n| r.0.add(format!("X-{n}: v")))
        }),
        ("header of 900 KB", Refused("400 KB"), |r| {
            r.0.add(format!("X-A: {}", "b".repeat(900_000)))
        }),
        ("quote in query", Refused("unescaped"), |r| {
            r.0.target += "?a=\"<b>\""
        }),
    ];

    fn send(&self, link: &mut Link) -> Outcome {
        let mut request = self.0.clone();
        // Stands for the metrics that a server has without asking another.
        if request.target == "metrics" {
            request
                .target
                .insert_str(0, if link.is_proxy() { "/proxy/" } else { "/" });
        }
        request.send(link)
    }
}

/// A JSON request, after other uses of its connection.
pub(super) struct Post {
    before: fn(&mut Link) -> Outcome,
    http: Http1,
    /// Whether the result is the spelling of a header's name.
    shows_case: bool,
}

impl Default for Post {
    fn default() -> Post {
        Post {
            before: |_| Ok(String::new()),
            http: Http1::post("/v3/kv/range", RANGE),
            shows_case: false,
        }
    }
}

fn range(link: &mut Link) -> Outcome {
    Post::default().http.send(link)
}

/// Sends a request that must fail, and returns its status.
fn rejected(link: &mut Link, request: Http1) -> Outcome {
    let head = request.begin(link)?;
    head.read_body(link).map(|_| head.status)
}

fn pipelined(link: &mut Link) -> Outcome {
    link.write(Post::default().http.encode().concat().repeat(3).as_bytes())?;
    (0..3)
        .map(|_| content(&Head::read(link)?.read_body(link)?))
        .collect()
}

fn put_of(len: usize) -> String {
    format!(r#"{{"key":"cHV0","value":"{}"}}"#, "eHh4".repeat(len / 3))
}

impl Request for Post {
    const NAME: &str = "POST";
    const ROUTES: &[Route] = &[Route::Member];
    const VARIATIONS: &[Variation<Post>] = &[
        ("chunks of one byte", Works, |r| r.http.chunks = Some((1, ""))),
        ("chunk extensions", Works, |r| r.http.chunks = Some((5, ";a=b"))),
        ("space after chunk size", Works, |r| {
            r.http.chunks = Some((5, " "))
        }),
        ("trailers", Works, |r| {
            (r.http.chunks, r.http.trailers) = (Some((99, "")), "X-Sum: 1\r\n")
        }),
        ("100-continue", Works, |r| r.http.awaits_continue = true),
        ("form type", Works, |r| {
            r.http.add("Content-Type: application/x-www-form-urlencoded")
        }),
        ("accepts other types", Works, |r| {
            r.http.add("Accept: text/html\r\nAccept-Encoding: br\r\nTE: gzip")
        }),
        ("timeout", Works, |r| r.http.add("Grpc-Timeout: 90S")),
        ("metadata", Works, |r| {
            r.http
                .add("Grpc-Metadata-Hasleader: true\r\nGrpc-Metadata-A-Bin: YQ")
        }),
        ("own origin", Works, |r| r.http.add("Origin: http://localhost")),
        ("legacy prefix", Works, |r| {
            r.http.target = r.http.target.replace("/v3/", "/v3beta/")
        }),
        ("query", Works, |r| r.http.target += "?key=Zm9w"),
        ("second request", Works, |r| r.before = range),
        ("after pipelining", Works, |r| r.before = pipelined),
        ("after an empty line", Works, |r| {
            r.before = |l| range(l).and(l.write(b"\r\n").map(|()| String::new()))
        }),
        ("after invalid JSON", Works, |r| {
            r.before = |l| rejected(l, Http1::post("/v3/kv/put", "{]"))
        }),
        ("after an unknown path", Works, |r| {
            r.before = |l| rejected(l, Http1::post("/v3/none", &put_of(100_000)))
        }),
        ("after a wrong method", Works, |r| {
            r.before = |l| {
                rejected(
                    l,
                    Http1 {
                        method: "PUT",
                        ..Http1::post("/v3/kv/put", &put_of(100_000))
                    },
                )
            };
        }),
        ("after a put of 5 MB", WorksAlone, |r| {
            r.before = |l| rejected(l, Http1::post("/v3/kv/put", &put_of(5_000_000)))
        }),
        ("put of 1.5 MB", WorksAlone, |r| {
            r.http = Http1::post("/v3/kv/put", &put_of(1_500_000))
        }),
        ("double slash", WorksAlone, |r| {
            r.http.target = "//v3/kv//range".into()
        }),
        ("same length twice", WorksAlone, |r| {
            r.http.add(format!("Content-Length: {}", RANGE.len()))
        }),
        ("HTTP/1.0 with keep-alive", WorksAlone, |r| {
            r.before = |l| {
                let mut request = Http1 {
                    version: "HTTP/1.0",
                    ..Post::default().http
                };
                request.add("Connection: Keep-Alive");
                request.send(l)
            };
        }),
        ("after 65 idle seconds", WorksSlowly, |r| {
            r.before = |l| range(l).inspect(|_| pause(65))
        }),
        ("different lengths", Fails, |r| r.http.add("Content-Length: 3")),
        ("unknown transfer encoding", Fails, |r| {
            r.http.add("Transfer-Encoding: gzip")
        }),
        ("GET", Fails, |r| r.http.method = "GET"),
        ("invalid timeout", Lenient, |r| r.http.add("Grpc-Timeout: soon")),
        ("foreign origin", Refused("Web pages"), |r| {
            r.http.add("Origin: http://other.example")
        }),
        ("escaped slash", Refused("`%2F`"), |r| {
            r.http.target = "/v3/kv%2Frange".into()
        }),
        ("HTTP/1.2", Refused("HTTP/1.2"), |r| r.http.version = "HTTP/1.2"),
        ("names of headers", Differs("lower case"), |r| r.shows_case = true),
    ];

    fn send(&self, link: &mut Link) -> Outcome {
        if self.shows_case {
            let mut names = self.http.begin(link)?.headers.into_iter().map(|(name, _)| name);
            return names
                .find(|name| name.eq_ignore_ascii_case("content-type"))
                .ok_or("no type".into());
        }
        Ok((self.before)(link)? + &self.http.send(link)?)
    }
}
