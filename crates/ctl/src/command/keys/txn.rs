//! `txn`: comparisons, operations if all are true, and operations if not. One on a line, an empty line after each part.

use super::{delete, get, put};
use crate::context::Context;
use crate::exit::report::{Failure, Result};
use crate::go::{quote, scan_quoted, unquote};
use crate::manual::Page;
use crate::print::Report;
use clap::{Args, FromArgMatches, Subcommand};
use rpc_client::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use rpc_client::pb::etcdserverpb::request_op::Request;
use rpc_client::pb::etcdserverpb::{Compare, RequestOp, TxnRequest};
use std::ffi::OsString;
use std::io::BufRead;
use std::os::unix::ffi::OsStringExt;
/// Documentation of the command.
pub(crate) const PAGES: &[Page] = &[Page {
    path: "txn",
    args: &[],
    examples: &[
        (
            "Create a key, or read it if it exists (comparisons, then success and failure operations)",
            "quoratectl txn <<'END'\nver(\"config/color\") = \"0\"\n\nput config/color blue\n\nget config/color\n\nEND",
        ),
        ("Enter a transaction step by step", "quoratectl txn --interactive"),
    ],
}];

#[derive(Args, Debug)]
pub(crate) struct Flags {
    #[arg(hide = true)]
    args: Vec<OsString>,
    /// Prompt for each part of the transaction
    #[arg(short, long)]
    interactive: bool,
}

pub(crate) async fn run(context: &Context, flags: Flags) -> crate::exit::Result {
    crate::command::args::none(&flags.args, "txn command does not accept argument")?;
    let client = context.client_without_timeout().await?;
    let prompt = |text: &str| match flags.interactive {
        true => context.printer.say(text),
        false => Ok(()),
    };
    let request = read_request(&mut std::io::stdin().lock(), flags.interactive, prompt)?;
    let response = client.txn(request).await?;
    context.print(Report::Txn(&response))
}

/// Reads the three parts. The end of the input can replace the empty lines after the last request.
fn read_request(
    input: &mut impl BufRead,
    is_interactive: bool,
    prompt: impl Fn(&str) -> Result,
) -> Result<TxnRequest> {
    let mut lines = Lines {
        input,
        has_ended: false,
    };
    prompt("compares:")?;
    let compare = lines.part(parse_compare)?;
    prompt("success requests (get, put, del):")?;
    let success = lines.part(parse_op)?;
    prompt("failure requests (get, put, del):")?;
    let failure = lines.part(parse_op)?;
    // At a prompt, Ctrl-D cancels.
    if lines.has_ended && is_interactive {
        return Err(Failure::input("EOF"));
    }
    if lines.has_ended && success.is_empty() && failure.is_empty() {
        return Err(Failure::input(
            "EOF\nThe input has no request: give comparisons, an empty line, requests if they are true, an empty \
             line, and requests if not.",
        ));
    }
    Ok(TxnRequest {
        compare,
        success,
        failure,
    })
}

struct Lines<'a, R> {
    input: &'a mut R,
    has_ended: bool,
}

impl<R: BufRead> Lines<'_, R> {
    /// Parses the lines up to an empty one, or to the end of the input.
    fn part<T>(&mut self, parse: impl Fn(&str) -> Result<T>) -> Result<Vec<T>> {
        let mut parsed = Vec::new();
        while !self.has_ended {
            let mut line = String::new();
            self.input.read_line(&mut line).map_err(Failure::input)?;
            self.has_ended = !line.ends_with('\n');
            match line.trim_start_matches('\u{feff}').trim() {
                "" => break,
                line => parsed.push(parse(line)?),
            }
        }
        Ok(parsed)
    }
}

/// Parses a comparison such as `mod("key") > "0"`.
pub fn parse_compare(line: &str) -> Result<Compare> {
    let malformed = |what: String| Failure::input(format!("malformed comparison: {line}{what}"));
    let (target, rest) = line.split_once('(').ok_or_else(|| malformed(String::new()))?;
    let mut found = Comparison::default();
    if found.scan(rest).is_none() {
        return Err(malformed(format!(
            "; got {target}({}) {} {}",
            quote(&found.key),
            found.operator,
            quote(&found.value)
        )));
    }
    let number = || {
        let text = std::str::from_utf8(&found.value).ok();
        text.and_then(|text| text.parse::<i64>().ok())
            .ok_or_else(|| Failure::input(format!("invalid txn compare request: {line}")))
    };
    let lease = || {
        let text = std::str::from_utf8(&found.value).ok();
        text.and_then(printed_lease_id).map_or_else(number, Ok)
    };
    let (target, union) = match &*target.to_ascii_lowercase() {
        "ver" | "version" => (CompareTarget::Version, TargetUnion::Version(number()?)),
        "c" | "create" => (CompareTarget::Create, TargetUnion::CreateRevision(number()?)),
        "m" | "mod" => (CompareTarget::Mod, TargetUnion::ModRevision(number()?)),
        "val" | "value" => (
            CompareTarget::Value,
            TargetUnion::Value(found.value.clone().into()),
        ),
        "lease" => (CompareTarget::Lease, TargetUnion::Lease(lease()?)),
        _ => return Err(malformed(format!(" (unknown target {target})"))),
    };
    let result = match &*found.operator {
        "=" => CompareResult::Equal,
        "!=" => CompareResult::NotEqual,
        ">" => CompareResult::Greater,
        "<" => CompareResult::Less,
        _ => return Err(malformed(format!(" (unknown operator {})", found.operator))),
    };
    Ok(Compare {
        result: result as i32,
        target: target as i32,
        key: found.key.into(),
        target_union: Some(union),
        range_end: Default::default(),
    })
}

/// Parses a lease ID in hexadecimal digits. etcdctl reads only decimal ones, so a number without letters counts as
/// hexadecimal only with the 16 digits that `lease grant` prints.
fn printed_lease_id(text: &str) -> Option<i64> {
    let digits = text.strip_prefix("0x");
    let is_hex = digits.is_some() || text.len() == 16 || text.contains(|c: char| c.is_ascii_alphabetic());
    i64::from_str_radix(digits.unwrap_or(text), 16)
        .ok()
        .filter(|_| is_hex)
}

/// The part of a comparison after the target's parenthesis, as far as it could be parsed.
#[derive(Default)]
struct Comparison {
    key: Vec<u8>,
    operator: String,
    value: Vec<u8>,
}

impl Comparison {
    fn scan(&mut self, text: &str) -> Option<()> {
        let (key, rest) = scan_quoted(text.trim_start())?;
        self.key = key;
        let rest = rest.strip_prefix(')')?;
        let operator = rest.strip_prefix(char::is_whitespace)?.trim_start();
        let end = operator.find(char::is_whitespace).unwrap_or(operator.len());
        self.operator = operator[..end].to_owned();
        if self.operator.is_empty() {
            return None;
        }
        let (value, _) = scan_quoted(operator[end..].trim_start())?;
        self.value = value;
        Some(())
    }
}

#[derive(Subcommand, Debug)]
enum Op {
    Put(put::Flags),
    Get(get::Flags),
    Del(delete::Flags),
}

/// Parses an operation such as `put key "value" --lease=1f`.
pub fn parse_op(line: &str) -> Result<RequestOp> {
    let mut words = words(line)?;
    if words.len() < 2 {
        return Err(Failure::input(format!("invalid txn compare request: {line}")));
    }
    words[0].make_ascii_lowercase();
    let grammar = clap::Command::new("txn")
        .no_binary_name(true)
        .infer_subcommands(true);
    let grammar = crate::grammar::adapt(Op::augment_subcommands(grammar));
    let words = words.into_iter().map(OsString::from_vec);
    let parsed = grammar
        .try_get_matches_from(words)
        .and_then(|matches| Op::from_arg_matches(&matches));
    let request = match parsed.map_err(|_| Failure::input(format!("invalid txn request: {line}")))? {
        Op::Put(flags) => Request::RequestPut(flags.request()?),
        Op::Get(flags) => Request::RequestRange(flags.request()?),
        Op::Del(flags) => Request::RequestDeleteRange(flags.request()?),
    };
    Ok(RequestOp {
        request: Some(request),
    })
}

/// Splits a line into words: `"quoted with escapes"`, `'verbatim'`, or up to the next blank.
pub(crate) fn words(line: &str) -> Result<Vec<Vec<u8>>> {
    let mut words = Vec::new();
    let mut rest = line.trim_start();
    while let Some(first) = rest.chars().next() {
        let end = match first {
            '"' => closing_quote(rest).ok_or(1),
            '\'' => rest[1..].find('\'').map(|at| at + 2).ok_or(1),
            // A quote inside a word is part of it: a"b is one word.
            _ => Ok(rest.find(char::is_whitespace).unwrap_or(rest.len())),
        };
        // An unclosed quote is skipped.
        let end = match end {
            Ok(end) => end,
            Err(skipped) => {
                rest = rest[skipped..].trim_start();
                continue;
            }
        };
        let word = &rest[..end];
        words.push(match first {
            '"' => unquote(word).ok_or_else(|| Failure::input("invalid quoted string"))?,
            '\'' => word.as_bytes()[1..end - 1].to_vec(),
            _ => word.as_bytes().to_vec(),
        });
        rest = rest[end..].trim_start();
    }
    Ok(words)
}

/// Returns the index after the closing double quote.
fn closing_quote(text: &str) -> Option<usize> {
    let mut escaped = false;
    for (at, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            '"' => return Some(at + 1),
            _ => {}
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fault: the guards of `del` don't apply in a transaction.
    #[test]
    fn a_deletion_names_all_keys_or_a_range_explicitly() {
        let range = |line| match parse_op(line).ok()?.request? {
            Request::RequestDeleteRange(request) => Some([request.key, request.range_end].concat()),
            _ => None,
        };
        for line in [r#"del "" --prefix"#, "del '' --prefix", "del a z"] {
            assert_eq!(range(line), None, "{line}");
        }
        for line in ["del --all", r#"del "" --from-key"#] {
            assert_eq!(range(line), Some(vec![0, 0]), "{line}");
        }
        assert_eq!(range("del a z --range"), Some(b"az".to_vec()));
    }

    fn compare(line: &str) -> String {
        match parse_compare(line) {
            Err(failure) => failure.message.unwrap(),
            Ok(found) => format!(
                "{:?} {:?} {:?}",
                found.key,
                found.result(),
                found.target_union.unwrap()
            ),
        }
    }

    #[test]
    fn comparisons_name_a_target_a_key_and_a_value() {
        for (line, wanted) in [
            (r#"mod("k") > "0""#, r#"b"k" Greater ModRevision(0)"#),
            (r#"m("k\n") = "-1""#, r#"b"k\n" Equal ModRevision(-1)"#),
            (r#"ver("k")  !=  "3""#, r#"b"k" NotEqual Version(3)"#),
            (r#"create("k") < "9" and more"#, r#"b"k" Less CreateRevision(9)"#),
            (r#"val("k") = "v w""#, r#"b"k" Equal Value(b"v w")"#),
            (r#"lease("k") = "7""#, r#"b"k" Equal Lease(7)"#),
            (r#"lease("k") = "17""#, r#"b"k" Equal Lease(17)"#),
            (r#"LEASE("k") = "1f""#, r#"b"k" Equal Lease(31)"#),
            (r#"lease("k") = "0000000000000017""#, r#"b"k" Equal Lease(23)"#),
            (
                r#"lease("k") = "7587862072907129606""#,
                r#"b"k" Equal Lease(7587862072907129606)"#,
            ),
            ("mod", "malformed comparison: mod"),
            (
                r#"mod("k")>"0""#,
                r#"malformed comparison: mod("k")>"0"; got mod("k")  """#,
            ),
            (
                r#"mod("k") >"0""#,
                r#"malformed comparison: mod("k") >"0"; got mod("k") >"0" """#,
            ),
            (
                r#"foo("k") > "0""#,
                r#"malformed comparison: foo("k") > "0" (unknown target foo)"#,
            ),
            (
                r#"mod("k") > "x""#,
                r#"invalid txn compare request: mod("k") > "x""#,
            ),
        ] {
            assert_eq!(compare(line), wanted);
        }
    }

    #[test]
    fn the_end_of_the_input_ends_all_parts() {
        let read = |text: &str, is_interactive| {
            let request = read_request(&mut text.as_bytes(), is_interactive, |_| Ok(()));
            let counts = |txn: TxnRequest| (txn.compare.len(), txn.success.len(), txn.failure.len());
            request.map(counts).map_err(|failure| failure.code)
        };
        for end in ["", "\n", "\r\n", "\n\n"] {
            let text = format!("\u{feff}ver(\"a\") = \"0\"\r\n\r\nPUT a 1\n\nget a{end}");
            assert_eq!(read(&text, false), Ok((1, 1, 1)), "{end:?}");
        }
        assert_eq!(read("\nput a 1\n", false), Ok((0, 1, 0)));
        assert_eq!(read("\n\n\n", false), Ok((0, 0, 0)));
        assert_eq!(read("\nput a 1\n", true), Err(3));
        assert_eq!(read("", false), Err(3));
    }

    #[test]
    fn words_are_cut_at_blanks_outside_quotes() {
        let cut = |line: &str| {
            let words = words(line).unwrap();
            words
                .into_iter()
                .map(|word| String::from_utf8(word).unwrap())
                .collect::<Vec<_>>()
        };
        assert_eq!(
            cut(r#"put k "a b\n" 'c "d\n'"#),
            ["put", "k", "a b\n", r#"c "d\n"#]
        );
        assert_eq!(cut(r#"put k a"b"#), ["put", "k", r#"a"b"#]);
        assert_eq!(cut("put k ''"), ["put", "k", ""]);
        assert_eq!(cut("  "), Vec::<String>::new());
    }

    #[test]
    fn operations_have_the_flags_of_their_commands() {
        let op = |line: &str| parse_op(line).map(|op| op.request.unwrap());
        let Ok(Request::RequestPut(put)) = op(r#"put "k 1" v --lease=1f --prev-kv"#) else {
            panic!();
        };
        assert_eq!((&put.key[..], &put.value[..]), (&b"k 1"[..], &b"v"[..]));
        assert_eq!((put.lease, put.prev_kv), (0x1f, true));
        let Ok(Request::RequestRange(get)) = op("get k --prefix=true --limit 3") else {
            panic!();
        };
        assert_eq!((&get.range_end[..], get.limit), (&b"l"[..], 3));
        let Ok(Request::RequestDeleteRange(delete)) = op("del a b --range") else {
            panic!();
        };
        assert_eq!(&delete.range_end[..], b"b");
        for (line, message) in [
            ("put", "invalid txn compare request: put"),
            ("push k v", "invalid txn request: push k v"),
            (
                "get k --no-such-flag",
                "invalid txn request: get k --no-such-flag",
            ),
        ] {
            assert_eq!(op(line).unwrap_err(), Failure::input(message));
        }
    }
}
