//! Steps of a history, and their text format.

use crate::differential::catalog::{POOL, method};
use anyhow::{Context, bail};
use prost::Message;
use prost_reflect::{DynamicMessage, MethodDescriptor, Value};

/// A request with the user who sends it.
#[derive(Clone, Debug)]
pub struct Step {
    /// Method of the request.
    pub method: MethodDescriptor,
    /// Request message. Numbers near `NOW` stand for revisions that are known only while the history runs.
    pub request: DynamicMessage,
    /// User whose newest token is sent. `None` sends no token.
    pub user: Option<String>,
}

/// Placeholder for the store's revision at the time of the request. In any 64-bit field, `NOW - 3` means three
/// revisions earlier, but at least 1.
pub(crate) const NOW: i64 = 1 << 50;
/// Largest distance from [`NOW`] at which a number is relative to it.
const NOW_REACH: i64 = 1 << 20;

impl Step {
    /// Creates a step without a token. Panics if the method does not exist, because names are constants.
    pub(crate) fn new(name: &str, request: &impl Message) -> Step {
        let method = method(name).expect("a method of the API");
        let request = DynamicMessage::decode(method.input(), request.encode_to_vec().as_slice())
            .expect("the message of this method");
        Step {
            method,
            request,
            user: None,
        }
    }

    /// Returns the name of the method, such as `KV/Range`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.method.parent_service().name(), self.method.name())
    }

    /// Returns the step with absolute revisions instead of `NOW ± n`.
    pub fn with_revision(&self, revision: i64) -> Step {
        let mut step = self.clone();
        resolve(&mut step.request, revision);
        step
    }

    /// Makes a watch from a compacted revision start at 1. From any other, Quorate continues it if it has missed nothing.
    /// A watch from the compacted revision itself asks for no previous values, which etcd would silently omit.
    pub(crate) fn without_compacted_start(mut self, compacted: i64) -> Step {
        if self.request.has_field_by_name("create_request")
            && let Some(Value::Message(create)) = self.request.get_field_by_name_mut("create_request")
            && let Some(Value::I64(start)) = create.get_field_by_name_mut("start_revision")
        {
            if (1..compacted).contains(start) {
                *start = 1;
            } else if *start == compacted && compacted > 0 {
                create.clear_field_by_name("prev_kv");
            }
        }
        self
    }
}

fn resolve(message: &mut DynamicMessage, revision: i64) {
    for (_, value) in message.fields_mut() {
        resolve_value(value, revision);
    }
}

fn resolve_value(value: &mut Value, revision: i64) {
    match value {
        Value::I64(number) if number.abs_diff(NOW) < NOW_REACH as u64 => {
            *number = (revision + (*number - NOW)).max(1);
        }
        Value::Message(message) => resolve(message, revision),
        Value::List(values) => values.iter_mut().for_each(|value| resolve_value(value, revision)),
        _ => {}
    }
}

/// Formats a history with one step per line: method, `@user` if a token is sent, and the request in protobuf's text
/// format.
pub fn write_script(history: &[Step]) -> String {
    let mut script = String::new();
    for step in history {
        script += &step.to_string();
        script.push('\n');
    }
    script
}

impl std::fmt::Display for Step {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.name())?;
        if let Some(user) = &self.user {
            write!(f, " @{user}")?;
        }
        let text = self.request.to_text_format();
        if !text.is_empty() {
            write!(f, " {text}")?;
        }
        Ok(())
    }
}

/// Parses the output of [`write_script`]. Skips empty lines and lines that begin with `#`.
pub fn read_script(text: &str) -> anyhow::Result<Vec<Step>> {
    let lines = text.lines().enumerate();
    let lines = lines.filter(|(_, line)| !line.trim().is_empty() && !line.starts_with('#'));
    lines
        .map(|(number, line)| read_step(line).with_context(|| format!("line {}: {line}", number + 1)))
        .collect()
}

fn read_step(line: &str) -> anyhow::Result<Step> {
    let (name, rest) = line.split_once(' ').unwrap_or((line, ""));
    let Some(method) = method(name) else {
        bail!("no method {name:?}; write SERVICE/METHOD, for example KV/Range");
    };
    let (user, text) = match rest.strip_prefix('@') {
        Some(rest) => {
            let (user, text) = rest.split_once(' ').unwrap_or((rest, ""));
            (Some(user.to_owned()), text)
        }
        None => (None, rest),
    };
    let input = POOL
        .get_message_by_name(method.input().full_name())
        .context("its message")?;
    let request = DynamicMessage::parse_text_format(input, text)?;
    Ok(Step {
        method,
        request,
        user,
    })
}
