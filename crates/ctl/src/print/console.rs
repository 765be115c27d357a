//! Responses of the console service, which etcdctl does not have.

use crate::exit::report::{Failure, Result};
use crate::go;
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, SerializeOptions};
use rpc_client::kv;
use rpc_client::pb::mvccpb::event::EventType;
use rpc_client::pb::quorate::console::v1::*;
use serde::{Serialize, Serializer};
use similar::TextDiff;
use std::fmt::Write;
use std::time::Duration;
use support::quoting::escape;

/// Time for comparing two values. After that, the result is correct but longer than necessary.
const DIFF_TIME: Duration = Duration::from_millis(200);

/// Returns a message of the service as JSON: bytes are base64, and numbers are numbers, as in the other commands.
pub fn json(name: &str, message: &impl Message) -> Result<Json> {
    let pool = DescriptorPool::decode(rpc_client::DESCRIPTORS).map_err(Failure::error)?;
    let find = |package| pool.get_message_by_name(&format!("quorate.{package}.v1.{name}"));
    let descriptor = find("console").or_else(|| find("attribution"));
    let descriptor = descriptor.ok_or_else(|| Failure::error(format!("there is no message {name}")))?;
    let message = DynamicMessage::decode(descriptor, &message.encode_to_vec()[..]).map_err(Failure::error)?;
    Ok(Json(message))
}

/// The result of [`json`].
pub struct Json(DynamicMessage);

impl Serialize for Json {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let options = SerializeOptions::new()
            .use_proto_field_name(true)
            .stringify_64_bit_integers(false);
        self.0.serialize_with_options(serializer, &options)
    }
}

impl Json {
    /// Adds another message as a field.
    pub(crate) fn with_field(&self, name: &str, field: &Json) -> Result<serde_json::Value> {
        // By way of text, because `to_value` would give a 32-bit float the digits of a 64-bit one.
        let value = |json: &Json| serde_json::from_str::<serde_json::Value>(&serde_json::to_string(json)?);
        let mut object = value(self).map_err(Failure::error)?;
        object[name] = value(field).map_err(Failure::error)?;
        Ok(object)
    }
}

/// Returns text that cannot control the terminal. Keys and values are written by other users.
pub fn printable(bytes: &[u8]) -> String {
    escape(&String::from_utf8_lossy(bytes))
}

/// Returns the number of terminal columns that a text takes. A Chinese character takes two.
pub(crate) fn columns(text: &str) -> usize {
    ratatui::text::Span::raw(text).width()
}

/// Appends spaces up to a number of terminal columns.
pub(crate) fn padded(text: &str, width: usize) -> String {
    format!("{text}{}", " ".repeat(width.saturating_sub(columns(text))))
}

/// Breaks a line at spaces so that it fits into a number of columns. Further parts are indented.
pub(crate) fn wrapped(line: &str, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut current = String::new();
    for word in line.split_inclusive(' ') {
        if !current.trim().is_empty() && columns(&current) + columns(word.trim_end()) > width {
            lines.push(std::mem::replace(&mut current, "    ".into()));
        }
        current += word;
    }
    lines.push(current);
    lines
}

/// Returns a time in UTC, in the form that `--to-time` of a restore accepts.
pub(crate) fn time(ms: i64) -> String {
    jiff::Timestamp::from_second(ms.div_euclid(1000)).map_or_else(|_| "?".to_owned(), |time| time.to_string())
}

/// Returns a line for an event. `members` gives the names.
pub(crate) fn event(event: &ClusterEvent, members: &[MemberOverview]) -> String {
    let member = match members.iter().find(|member| member.id == event.member) {
        Some(member) => super::top::name(member),
        None if event.member == 0 => "-".to_owned(),
        None if event.member_name.is_empty() => format!("{:x}", event.member),
        None => escape(&event.member_name),
    };
    let width = members.iter().map(|member| columns(&member.name)).max();
    format!(
        "{}  {:<4}  {:<12}  {}  {}\n",
        time(event.time_ms),
        if event.is_warning { "WARN" } else { "INFO" },
        event.kind().as_str_name().to_lowercase(),
        padded(&member, width.unwrap_or(0)),
        escape(&event.description)
    )
}

/// Returns a line per node, with the number and size of its keys.
pub fn tree(response: &TreeResponse) -> String {
    let mut rows = vec![["KEYS".to_owned(), "SIZE".to_owned(), "NAME".to_owned()]];
    for node in &response.nodes {
        let about = if node.estimated { "~" } else { "" };
        rows.push([
            node.keys.to_string(),
            format!("{about}{}", go::bytes(node.bytes as u64)),
            printable(&node.name),
        ]);
    }
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let (keys, size) = (width(0), width(1));
    let mut out = String::new();
    for [count, bytes, name] in &rows {
        let _ = writeln!(out, "{count:>keys$}  {bytes:>size$}  {name}");
    }
    out
}

/// Returns a line with the key and the first occurrence, which can be highlighted.
pub fn search_match(found: &SearchMatch, highlight: bool) -> Result<String> {
    let mark = |text: &str| match highlight && !text.is_empty() {
        true => format!("\x1b[1;31m{}\x1b[0m", escape(text)),
        false => escape(text),
    };
    let key = kv::key_value(&found.kv).map_err(Failure::error)?.key;
    let mut line = match &found.in_key {
        // The excerpt of a long key is not the whole key.
        Some(excerpt) if excerpt_len(excerpt) == key.len() => {
            let Excerpt { before, after, .. } = excerpt;
            format!("{}{}{}", escape(before), mark(&excerpt.found), escape(after))
        }
        _ => printable(&key),
    };
    if let Some(excerpt) = &found.in_value {
        let (before, after) = (escape(&excerpt.before), escape(&excerpt.after));
        let _ = write!(line, ": {before}{}{after}", mark(&excerpt.found));
    }
    line.push('\n');
    Ok(line)
}

fn excerpt_len(excerpt: &Excerpt) -> usize {
    excerpt.before.len() + excerpt.found.len() + excerpt.after.len()
}

/// Returns a change of the history: its revision, and the changed lines of the value.
pub fn history_change(change: &Change) -> Result<String> {
    let event = change.event.clone().unwrap_or_default();
    let new = kv::key_value(&event.kv).map_err(Failure::error)?;
    let what = match event.r#type() {
        EventType::Delete => "deleted",
        EventType::Put if new.version == 1 => "created",
        EventType::Put => "changed",
    };
    let mut out = format!("revision {}: {what} {}", new.mod_revision, printable(&new.key));
    if new.lease != 0 {
        let _ = write!(out, " with lease {:x}", new.lease);
    }
    out.push('\n');
    // A put without its previous value is shown as a whole.
    out += &lines(change);
    Ok(out)
}

/// Like [`history_change`], with the time of the change if it is among `times`.
pub(crate) fn timed_change(change: &Change, times: &[RevisionTime]) -> Result<String> {
    let text = history_change(change)?;
    let kv = change
        .event
        .as_ref()
        .and_then(|event| kv::key_value(&event.kv).ok());
    let Some(found) = kv.and_then(|kv| times.iter().find(|time| time.revision == kv.mod_revision)) else {
        return Ok(text);
    };
    let about = match found.error_ms / 1000 {
        ..2 => format!(", at about {}\n", time(found.time_ms)),
        seconds => format!(", at {} ±{seconds} s\n", time(found.time_ms)),
    };
    Ok(text.replacen('\n', &about, 1))
}

/// Returns a difference: the key, and the changed lines of the value.
pub fn difference(change: &Change) -> Result<String> {
    let event = change.event.clone().unwrap_or_default();
    let key = kv::key_value(&event.kv).map_err(Failure::error)?.key;
    let what = match (event.r#type(), event.prev_kv.is_empty()) {
        (EventType::Delete, _) => "deleted",
        (EventType::Put, true) => "created",
        (EventType::Put, false) => "changed",
    };
    Ok(format!("{what} {}\n{}", printable(&key), lines(change)))
}

/// Returns the first changed lines between two values, either of which can be missing.
pub(crate) fn value_difference(before: Option<&[u8]>, after: Option<&[u8]>) -> String {
    const LINES_MAX: usize = 40;
    const LINE_CHARS_MAX: usize = 500;
    let decode = |value| ::console::decode(value, None);
    let all = lines(&Change {
        event: None,
        prev_decoded: before.map(decode),
        decoded: after.map(decode),
    });
    if all.is_empty() && before.is_some() && after.is_some() {
        return "  (the values differ in formatting, or beyond the part that can be shown)\n".to_owned();
    }
    let mut out = String::new();
    for line in all.lines().take(LINES_MAX) {
        let _ = match line.char_indices().nth(LINE_CHARS_MAX) {
            Some((end, _)) => writeln!(out, "{}...", &line[..end]),
            None => writeln!(out, "{line}"),
        };
    }
    if let hidden @ 1.. = all.lines().count().saturating_sub(LINES_MAX) {
        let _ = writeln!(out, "  ({hidden} more lines)");
    }
    out
}

fn managed_fields(value: &Option<DecodedValue>) -> &str {
    value.as_ref().map_or("", |value| &value.managed_fields)
}

/// Returns the changed lines with their surroundings.
fn lines(change: &Change) -> String {
    let (before, after) = (&change.prev_decoded, &change.decoded);
    let is_binary = |value: &Option<DecodedValue>| {
        let value = value.as_ref();
        value.is_some_and(|value| value.format() == Format::Binary)
    };
    if is_binary(before) || is_binary(after) {
        return "  (binary value)\n".to_owned();
    }
    let text = |value: &Option<DecodedValue>| match value {
        Some(value) if !value.text.is_empty() => format!("{}\n", value.text.trim_end_matches('\n')),
        _ => String::new(),
    };
    let (before, after) = (text(before), text(after));
    if before == after && managed_fields(&change.prev_decoded) != managed_fields(&change.decoded) {
        return "  (only managedFields differ)\n".to_owned();
    }
    let diff = TextDiff::configure()
        .timeout(DIFF_TIME)
        .diff_lines(&before, &after);
    let mut out = String::new();
    for (number, group) in diff.grouped_ops(3).iter().enumerate() {
        if number > 0 {
            out += "  ...\n";
        }
        for line in group.iter().flat_map(|op| diff.iter_changes(op)) {
            let _ = writeln!(
                out,
                "  {}{}",
                line.tag(),
                escape(line.value().trim_end_matches('\n'))
            );
        }
    }
    out
}
