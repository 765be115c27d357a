//! JSON: the spellings of requests, and the chunks of streams.

use super::http1::{Http1, content, read_chunk};
use super::link::{Link, Route};
use super::variation::Expect::{Differs, Fails, Lenient, Works, WorksAlone};
use super::variation::{Outcome, Request, Variation};
use std::collections::BTreeMap;

/// A range over `foo` and `fop`, unless a variation replaces it.
pub(super) struct Json {
    path: &'static str,
    /// Each field with its name, by a name that other spellings share.
    fields: BTreeMap<&'static str, &'static str>,
    separator: &'static str,
    before: &'static str,
    after: &'static str,
    body: Option<String>,
    /// For a stream, the number of responses to read.
    responses: usize,
}

impl Default for Json {
    fn default() -> Json {
        Json {
            path: "/v3/kv/range",
            fields: [("key", r#""key":"Zm9v""#), ("end", r#""range_end":"Zm9x""#)].into(),
            separator: ",",
            before: "",
            after: "",
            body: None,
            responses: 0,
        }
    }
}

impl Json {
    fn set(&mut self, name: &'static str, field: &'static str) {
        self.fields.insert(name, field);
    }

    fn call(&mut self, path: &'static str, body: &str, responses: usize) {
        (self.path, self.body, self.responses) = (path, Some(body.into()), responses);
    }

    fn watch(&mut self, fields: &str, after: &str) {
        self.call(
            "/v3/watch",
            &format!(r#"{{"create_request":{{{fields}}}}}{after}"#),
            2,
        );
    }
}

const FOO: &str = r#""key":"Zm9v","start_revision":1"#;

impl Request for Json {
    const NAME: &str = "JSON";
    const ROUTES: &[Route] = &[Route::Member];
    const VARIATIONS: &[Variation<Json>] = &[
        ("camel case", Works, |r| r.set("end", r#""rangeEnd":"Zm9x""#)),
        ("white space", Works, |r| {
            (r.before, r.separator) = ("\r\n\t ", " ,\n")
        }),
        ("brace too many", Works, |r| r.after = "}"),
        ("second object", Works, |r| r.after = r#"{"key":"YQ=="}"#),
        ("final zero byte", Works, |r| r.after = "\0"),
        ("escapes", Works, |r| r.set("key", r#""\u006bey":"Zm\u0039v""#)),
        ("line break in base64", Works, |r| {
            r.set("key", r#""key":"Zm9v\n""#)
        }),
        ("lines in base64", Works, |r| {
            r.set("end", r#""range_end":"Zm\r\n9x\r\n""#)
        }),
        ("no padding", Works, |r| r.set("end", r#""range_end":"Zw""#)),
        ("spare bits", Works, |r| r.set("end", r#""range_end":"Zx==""#)),
        ("base64 for URLs", Works, |r| {
            r.set("end", r#""range_end":"-__-""#)
        }),
        ("escaped slash", Works, |r| r.set("end", r#""range_end":"Zm9\/""#)),
        ("number as text", Works, |r| r.set("limit", r#""limit":"1""#)),
        ("fraction", Works, |r| r.set("limit", r#""limit":1.0"#)),
        ("exponent", Works, |r| r.set("limit", r#""limit":10E-1"#)),
        ("fraction as text", Works, |r| r.set("limit", r#""limit":"1.00""#)),
        ("exponent as text", Works, |r| {
            r.set("revision", r#""revision":"0.3e+01""#)
        }),
        ("negative zero", Works, |r| r.set("revision", r#""revision":-0"#)),
        ("largest number", Works, |r| {
            r.set("max", r#""max_mod_revision":9223372036854775807"#)
        }),
        ("name of a value", Works, |r| {
            r.set("order", r#""sort_order":"DESCEND""#)
        }),
        ("number of a value", Works, |r| r.set("order", r#""sortOrder":2"#)),
        ("fraction of a value", Works, |r| {
            r.set("order", r#""sort_order":2.0"#)
        }),
        ("unknown name of a value", Works, |r| {
            r.set("order", r#""sort_order":"descend""#)
        }),
        ("null", Works, |r| {
            r.set(
                "null",
                r#""keys_only":null,"sort_target":null,"min_mod_revision":null"#,
            )
        }),
        ("unknown fields", Works, |r| {
            r.set("unknown", r#""Key":1,"x":{"y":[{},null,1e300,"\ud83d\ude00"]}"#)
        }),
        ("empty body", WorksAlone, |r| r.call("/v3/lease/leases", "", 0)),
        ("nested spellings", WorksAlone, |r| {
            let compare = r#"{"key":"Zm9v\n","target":3.0,"value":"eH\nh4"}"#;
            let success = r#"{"request_put":null,"requestRange":{"key":"Zm9w\n"}}"#;
            r.call(
                "/v3/kv/txn",
                &format!(r#"{{"compare":[{compare}],"success":[{success}],"failure":null}}"#),
                0,
            );
        }),
        ("keep-alives", WorksAlone, |r| {
            r.call("/v3/lease/keepalive", r#"{"ID":1000}{"ID":"1e3"}"#, 2)
        }),
        ("watch", WorksAlone, |r| r.watch(FOO, "\n")),
        ("watch with a brace too many", WorksAlone, |r| r.watch(FOO, "}")),
        ("watch with filters", WorksAlone, |r| {
            r.watch(
                r#""key":"Zm9v\n","startRevision":"1.0","filters":["NODELETE",1.0]"#,
                "",
            )
        }),
        ("event of 70 KB", WorksAlone, |r| {
            r.watch(r#""key":"Ymln","start_revision":1"#, "")
        }),
        ("event of 2 MB", WorksAlone, |r| {
            r.watch(r#""key":"aHVnZQ==","start_revision":8,"prev_kv":true"#, "")
        }),
        ("history of 3 MB", Differs("about 1 MiB"), |r| {
            r.watch(r#""key":"aHVnZQ==","start_revision":1"#, "")
        }),
        ("space in base64", Fails, |r| r.set("key", r#""key":"Zm 9v""#)),
        ("half a number", Fails, |r| r.set("limit", r#""limit":"1.5""#)),
        ("number too large", Fails, |r| {
            r.set("limit", r#""limit":"9223372036854775808""#)
        }),
        ("empty number", Fails, |r| r.set("limit", r#""limit":"""#)),
        ("boolean as text", Fails, |r| {
            r.set("keys", r#""keys_only":"true""#)
        }),
        ("final comma", Fails, |r| r.set("z", "")),
        ("byte order mark", Fails, |r| r.before = "\u{feff}"),
        ("null request", Fails, |r| r.call("/v3/lease/leases", "null", 0)),
        ("empty list as request", Fails, |r| {
            r.call("/v3/lease/leases", "[]", 0)
        }),
        ("field twice", Lenient, |r| r.set("again", r#""key":"Zm9v""#)),
        ("leading zero", Lenient, |r| r.set("limit", r#""limit":"01""#)),
        ("padding and one line break", Lenient, |r| {
            r.set("end", r#""range_end":"Zw==\n""#)
        }),
    ];

    fn send(&self, link: &mut Link) -> Outcome {
        let fields = self
            .fields
            .values()
            .copied()
            .collect::<Vec<_>>()
            .join(self.separator);
        let range = format!("{}{{{fields}}}{}", self.before, self.after);
        let request = Http1::post(self.path, self.body.as_ref().unwrap_or(&range));
        if self.responses == 0 {
            return request.send(link);
        }
        request.begin(link)?;
        // Like etcd3gw, takes each chunk that is not blank for a whole response.
        let chunks = std::iter::repeat_with(|| read_chunk(link));
        let chunks = chunks.filter(|chunk| !chunk.as_ref().is_ok_and(|chunk| chunk == b"\n"));
        chunks
            .take(self.responses)
            .map(|chunk| content(&chunk?))
            .collect()
    }
}
