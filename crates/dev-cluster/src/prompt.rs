//! The prompt: editing, history, and completion of commands and keys.

use crate::cluster::Cluster;
use crate::completion::{Candidates, candidates};
use crate::line::{Typed, quoted};
use crate::session::{Outcome, Session};
use rpc_client::pb::etcdserverpb::range_request::{SortOrder, SortTarget};
use rpc_client::pb::etcdserverpb::{RangeRequest, RangeResponse};
use rpc_client::{Client, kv};
use rustyline::completion::{Completer, Pair};
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::FileHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

const PROMPT: &str = "quorate> ";
/// Largest number of keys in a completion.
const KEYS_MAX: i64 = 100;
/// Timeout for reading keys. A completion must appear at once.
const KEYS_TIMEOUT: Duration = Duration::from_millis(500);

/// Reads and executes lines until the user exits.
pub(crate) fn run(session: &mut Session) -> Result<(), String> {
    let failed = |error: ReadlineError| format!("cannot use the terminal: {error}");
    let config = Config::builder()
        .completion_type(CompletionType::List)
        .history_ignore_space(true)
        // Each pasted line is a command.
        .bracketed_paste(false)
        .build();
    let mut editor = Editor::<PromptHelper, FileHistory>::with_config(config).map_err(failed)?;
    editor.set_helper(Some(PromptHelper {
        grammar: ctl::command_line(),
        cluster: session.cluster(),
        client: session.client()?.with_timeout(Some(KEYS_TIMEOUT)),
        runtime: session.runtime().clone(),
    }));
    let history = history_file();
    if let Some(history) = &history {
        // The file does not exist before the first run.
        _ = editor.load_history(history);
    }
    loop {
        match editor.readline(PROMPT) {
            Ok(line) => {
                if !line.trim().is_empty() {
                    _ = editor.add_history_entry(line.as_str());
                }
                if let Outcome::Exit = session.execute(&line, None) {
                    break;
                }
            }
            Err(ReadlineError::Interrupted) => {}
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(failed(error)),
        }
    }
    if let Some(history) = history {
        // History is a convenience: the home directory may be read-only.
        _ = editor.save_history(&history);
    }
    Ok(())
}

/// Returns `~/.local/state/quorate/dev_history` after creating its directory.
fn history_file() -> Option<PathBuf> {
    let absolute = |name: &str| {
        std::env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };
    let state = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")))?;
    let directory = state.join("quorate");
    std::fs::create_dir_all(&directory).ok()?;
    Some(directory.join("dev_history"))
}

struct PromptHelper {
    grammar: clap::Command,
    cluster: Arc<Cluster>,
    client: Client,
    runtime: Handle,
}

impl Completer for PromptHelper {
    type Candidate = Pair;

    fn complete(&self, line: &str, cursor: usize, _: &Context<'_>) -> rustyline::Result<(usize, Vec<Pair>)> {
        let Some(typed) = Typed::new(&line[..cursor]) else {
            return Ok((cursor, Vec::new()));
        };
        let members = self.cluster.members().iter();
        let members: Vec<_> = members.map(|member| (&*member.name, member.phase())).collect();
        let words = match candidates(&self.grammar, &members, &typed) {
            Candidates::Words(words) => words,
            // Without a leader, or after the timeout, there are no candidates.
            Candidates::Keys => self
                .runtime
                .block_on(keys(&self.client, &typed.word))
                .unwrap_or_default(),
        };
        let end = if words.len() == 1 { " " } else { "" };
        let pair = |word: String| Pair {
            replacement: format!("{}{end}", quoted(&word)),
            display: word,
        };
        Ok((typed.start, words.into_iter().map(pair).collect()))
    }
}

impl Hinter for PromptHelper {
    type Hint = String;
}
impl Highlighter for PromptHelper {}
impl Validator for PromptHelper {}
impl Helper for PromptHelper {}

/// Returns the first keys that begin with `prefix`, and the last one. The common prefix of these is common to all keys
/// between them too, so the editor can complete it.
async fn keys(client: &Client, prefix: &str) -> rpc_client::Result<Vec<String>> {
    let key = if prefix.is_empty() { "\0" } else { prefix };
    let request = RangeRequest {
        key: key.to_owned().into(),
        range_end: kv::prefix_end(prefix.as_bytes()),
        limit: KEYS_MAX,
        keys_only: true,
        // Any member can serve the request.
        serializable: true,
        ..Default::default()
    };
    let first = client.range(request.clone()).await?;
    let mut keys = names(&first)?;
    if first.more {
        let request = RangeRequest {
            limit: 1,
            sort_order: SortOrder::Descend.into(),
            sort_target: SortTarget::Key.into(),
            ..request
        };
        keys.extend(names(&client.range(request).await?)?);
    }
    Ok(keys)
}

/// Returns the keys that are valid UTF-8.
fn names(response: &RangeResponse) -> rpc_client::Result<Vec<String>> {
    let found = kv::key_values(&response.kvs)?;
    Ok(found
        .into_iter()
        .filter_map(|found| String::from_utf8(found.key.to_vec()).ok())
        .collect())
}
