//! The screens, and their contents as text.

use crate::go;
use crate::print::attribution::{is_blocker, is_confirmed};
use crate::print::console::{event, printable, timed_change};
use crate::print::top;
use bytes::Bytes;
use rpc_client::kv;
use rpc_client::pb::etcdserverpb::LeaseTimeToLiveResponse;
use rpc_client::pb::quorate::console::v1::*;

/// A screen. Also identifies the request for its data.
#[derive(Clone, PartialEq, Debug)]
pub enum Screen {
    /// State and problems of the cluster.
    Overview,
    /// Keys that begin with a prefix, like a directory.
    Keys(Bytes),
    /// Value and history of a key.
    Key(Bytes),
    /// Result of a search below a prefix.
    Search {
        /// Text to find.
        text: String,
        /// Prefix of the keys.
        prefix: Bytes,
    },
    /// Locks and elections.
    Locks,
    /// Slow requests to the member.
    Requests,
    /// The keys of the keyboard.
    Help,
    /// All leases.
    Leases,
    /// The keys of a lease.
    Lease(i64),
    /// Events of the cluster.
    Events,
}

/// Data of a screen.
#[derive(Clone, PartialEq, Debug)]
pub enum Data {
    /// Latest state, and the one before for rates.
    Overview(Box<OverviewResponse>, Option<Box<OverviewResponse>>),
    /// Nodes of a level.
    Keys(TreeResponse),
    /// A value with its history.
    Key(Box<ValueResponse>, HistoryResponse),
    /// Found keys.
    Search(SearchResponse),
    /// Locks with their claims.
    Locks(LocksResponse),
    /// Slow requests, newest first.
    Requests(SlowRequestsResponse),
    /// Leases without their keys, and whether there are more.
    Leases(Vec<LeaseTimeToLiveResponse>, bool),
    /// A lease with its keys.
    Lease(LeaseTimeToLiveResponse),
    /// An overview with events.
    Events(Box<OverviewResponse>),
}

impl Data {
    /// Returns what the data leaves out.
    pub(crate) fn notice(&self) -> Option<String> {
        const LONGER: &str = ": use :keys with a longer prefix";
        let (rows, has_more, advice, is_restricted) = match self {
            Data::Keys(tree) => (tree.nodes.len(), !tree.cursor.is_empty(), LONGER, tree.restricted),
            Data::Search(found) => (
                found.matches.len(),
                !found.cursor.is_empty(),
                LONGER,
                found.restricted,
            ),
            Data::Locks(found) => (found.locks.len(), !found.cursor.is_empty(), "", found.restricted),
            Data::Leases(leases, has_more) => (leases.len(), *has_more, "", false),
            Data::Key(_, history) if !history.cursor.is_empty() => {
                return Some(format!("only the latest {} changes", history.changes.len()));
            }
            _ => return None,
        };
        match has_more {
            true => Some(format!("only the first {rows}, there are more{advice}")),
            false => is_restricted.then(|| "only keys that you may read".to_owned()),
        }
    }
}

/// Text of a screen.
#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Content {
    /// Titles, and rows that can be selected. Columns whose title begins with a space are aligned to the right.
    Table(&'static [&'static str], Vec<Vec<String>>),
    /// Lines that can be scrolled.
    Text(Vec<String>),
}

const HELP: &str = "\
j, k, arrows    next and previous line          g, G            first and last line
Ctrl-f, Ctrl-b  next and previous page          r               reload
Enter           open                            Esc             back
/TEXT           search under this prefix        q               quit

:overview       state and problems              :keys [PREFIX]  browse keys
:locks          locks and elections             :requests       slow requests
:leases         leases and their keys           :events         what happened in the cluster

With --write:   e  edit the value of a key      Ctrl-d          delete a key";

impl Screen {
    /// Returns the title.
    pub(crate) fn title(&self) -> String {
        match self {
            Screen::Overview => "Overview".into(),
            Screen::Keys(prefix) if prefix.is_empty() => "Keys".into(),
            Screen::Keys(prefix) => format!("Keys {}", printable(prefix)),
            Screen::Key(key) => format!("Key {}", printable(key)),
            Screen::Search { text, prefix } => {
                format!("Search {} {}", printable(text.as_bytes()), printable(prefix))
            }
            Screen::Locks => "Locks and elections".into(),
            Screen::Requests => "Slow requests".into(),
            Screen::Help => "Help".into(),
            Screen::Leases => "Leases".into(),
            Screen::Lease(id) => format!("Lease {id:016x}"),
            Screen::Events => "Events".into(),
        }
    }

    /// Returns whether the data changes all the time, so that it is loaded again by itself.
    pub(crate) fn is_live(&self) -> bool {
        matches!(
            self,
            Screen::Overview | Screen::Locks | Screen::Requests | Screen::Leases | Screen::Events
        )
    }

    /// Returns the text for the data; `None` while there is none.
    pub(crate) fn content(&self, data: Option<&Data>) -> Content {
        let lines = |text: &str| Content::Text(text.lines().map(str::to_owned).collect());
        match data {
            None if *self == Screen::Help => lines(HELP),
            None => lines("Loading…"),
            Some(Data::Overview(now, before)) => lines(&top::render(now, before.as_deref())),
            Some(Data::Keys(tree)) => keys(tree),
            Some(Data::Key(value, history)) => Content::Text(key(value, history)),
            Some(Data::Search(found)) => search(found),
            Some(Data::Locks(response)) => locks(response),
            Some(Data::Requests(response)) => requests(response),
            Some(Data::Leases(found, _)) => leases(found),
            Some(Data::Lease(lease)) => Content::Table(
                &["KEY"],
                lease.keys.iter().map(|key| vec![printable(key)]).collect(),
            ),
            Some(Data::Events(overview)) => {
                let events = overview.events.iter().rev();
                lines(
                    &events
                        .map(|found| event(found, &overview.members))
                        .collect::<String>(),
                )
            }
        }
    }

    /// Returns the screen that a row opens.
    pub(crate) fn open(&self, data: Option<&Data>, row: usize) -> Option<Screen> {
        match data? {
            Data::Keys(tree) => {
                let node = tree.nodes.get(row)?;
                Some(match node.is_prefix {
                    true => Screen::Keys(node.name.clone()),
                    false => Screen::Key(node.name.clone()),
                })
            }
            Data::Search(found) => {
                let found = found.matches.get(row)?;
                Some(Screen::Key(kv::key_value(&found.kv).ok()?.key))
            }
            Data::Locks(response) => {
                let claim = response.locks.get(row)?.claims.first()?;
                Some(Screen::Key(claim.key.clone()))
            }
            Data::Requests(response) => {
                let request = response.requests.get(row)?;
                let is_single = !request.key.is_empty() && request.range_end.is_empty();
                is_single.then(|| Screen::Key(request.key.clone()))
            }
            Data::Leases(leases, _) => Some(Screen::Lease(leases.get(row)?.id)),
            Data::Lease(lease) => Some(Screen::Key(lease.keys.get(row)?.clone())),
            Data::Overview(..) | Data::Key(..) | Data::Events(_) => None,
        }
    }
}

fn keys(tree: &TreeResponse) -> Content {
    let row = |node: &TreeNode| {
        let about = if node.estimated { "~" } else { "" };
        vec![
            printable(&node.name),
            node.keys.to_string(),
            format!("{about}{}", go::bytes(node.bytes as u64)),
        ]
    };
    Content::Table(&["NAME", " KEYS", " SIZE"], tree.nodes.iter().map(row).collect())
}

fn key(value: &ValueResponse, history: &HistoryResponse) -> Vec<String> {
    let mut lines = Vec::new();
    match kv::key_value(&value.kv) {
        Ok(kv) if !value.kv.is_empty() => {
            let mut about = format!(
                "{}, created at revision {}, version {} at revision {}",
                go::bytes(kv.value.len() as u64),
                kv.create_revision,
                kv.version,
                kv.mod_revision
            );
            if kv.lease != 0 {
                about += &format!(", lease {:x}", kv.lease);
            }
            lines.extend([about, String::new()]);
            match &value.decoded {
                Some(decoded) if decoded.format() != Format::Binary => {
                    lines.extend(decoded.text.lines().map(|line| printable(line.as_bytes())));
                }
                _ => lines.push("(binary value)".into()),
            }
        }
        _ => lines.push("The key does not exist.".into()),
    }
    lines.extend([String::new(), "HISTORY".into()]);
    for change in &history.changes {
        let text = timed_change(change, &history.times).unwrap_or_default();
        lines.extend(text.lines().map(str::to_owned));
    }
    lines
}

fn search(found: &SearchResponse) -> Content {
    let row = |found: &SearchMatch| {
        let key = kv::key_value(&found.kv).map(|kv| kv.key).unwrap_or_default();
        let excerpt = found.in_value.as_ref().map(|excerpt| {
            let Excerpt {
                before, found, after, ..
            } = excerpt;
            printable(format!("{before}{found}{after}").as_bytes())
        });
        vec![printable(&key), excerpt.unwrap_or_default()]
    };
    Content::Table(&["KEY", "VALUE"], found.matches.iter().map(row).collect())
}

fn locks(response: &LocksResponse) -> Content {
    let row = |lock: &LockQueue| {
        if !is_confirmed(lock) {
            let doubt = "an election, or the instances of a service".to_owned();
            return vec![printable(&lock.name), "unknown".to_owned(), "-".to_owned(), doubt];
        }
        let first = lock.claims.first().cloned().unwrap_or_default();
        let (holder, value) = match is_blocker(lock, &first) {
            true => (
                "none".to_owned(),
                format!("blocked by the key {}", printable(&first.key)),
            ),
            false => (format!("{:x}", first.lease), printable(&first.value)),
        };
        let blockers = lock.claims.iter().skip(1).filter(|entry| is_blocker(lock, entry));
        let waiting = lock.count - 1 - blockers.count() as i64;
        vec![printable(&lock.name), holder, waiting.to_string(), value]
    };
    let rows = response.locks.iter().map(row).collect();
    Content::Table(&["NAME", "HOLDER", " WAITING", "VALUE"], rows)
}

fn leases(leases: &[LeaseTimeToLiveResponse]) -> Content {
    let row = |lease: &LeaseTimeToLiveResponse| {
        let (remaining, granted) = (format!("{} s", lease.ttl), format!("{} s", lease.granted_ttl));
        vec![format!("{:016x}", lease.id), remaining, granted]
    };
    Content::Table(
        &["LEASE", " REMAINING", " GRANTED"],
        leases.iter().map(row).collect(),
    )
}

fn requests(response: &SlowRequestsResponse) -> Content {
    let row = |request: &SlowRequest| {
        let stages = request.stages.iter();
        let stages = stages.map(|stage| format!("{} {}", stage.name, milliseconds(stage.us)));
        vec![
            request.method.rsplit('/').next().unwrap_or_default().to_owned(),
            milliseconds(request.total_us),
            request.client.clone(),
            printable(&request.key),
            stages.collect::<Vec<_>>().join(", "),
        ]
    };
    let rows = response.requests.iter().map(row).collect();
    Content::Table(&["METHOD", " TIME", "CLIENT", "KEY", "STAGES"], rows)
}

fn milliseconds(us: i64) -> String {
    format!("{:.1} ms", us as f64 / 1000.0)
}
