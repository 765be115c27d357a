//! `split-brain show` and `split-brain keep`: the two sides of a split brain, as one member has recorded them.

use clap::{Args, Subcommand, ValueHint};
use ctl::manual::Page;
use ctl::print::console::printable;
use ctl::print::{Printer, Summary};
use ctl::{Failure, go};
use jiff::Timestamp;
use serde_json::{Value, json};
use startup::{Rivals, Side};
use std::path::PathBuf;

/// Age from which a record is not that of a running member, which renews it every two seconds.
const OLD_MS: u64 = 10_000;

pub(crate) const PAGES: &[Page] = &[
    Page {
        path: "split-brain show",
        args: &[],
        examples: &[(
            "Compare the sides of a split brain",
            "quorateutl split-brain show --data-dir=/var/lib/quorate",
        )],
    },
    Page {
        path: "split-brain keep",
        args: &[],
        examples: &[(
            "Keep this member's side and shut down the other",
            "quorateutl split-brain keep --data-dir=/var/lib/quorate",
        )],
    },
];

#[derive(Subcommand, Debug)]
pub(crate) enum SplitBrain {
    /// Compare this member's side with the diverged sides it has seen. The member can be running or stopped
    Show(Member),
    /// Keep this member's side. Members on the other side shut down with their data intact
    Keep(Member),
}

#[derive(Args, Debug)]
pub(crate) struct Member {
    /// Path to the Quorate data directory
    #[arg(long, value_name = "DIR", value_hint = ValueHint::DirPath)]
    data_dir: PathBuf,
}

pub(crate) fn run(command: &SplitBrain, printer: &Printer) -> Result<Summary, Failure> {
    let now_ms = Timestamp::now().as_millisecond().unsigned_abs();
    let (rivals, advice) = match command {
        SplitBrain::Show(member) => {
            let advice = "Run `quorateutl split-brain keep` on a member of the side that you want to keep.\n";
            (
                Rivals::load(&member.data_dir).map_err(Failure::error)?,
                advice.to_owned(),
            )
        }
        SplitBrain::Keep(member) => {
            let kept = startup::keep_history(&member.data_dir, now_ms).map_err(Failure::error)?;
            let rivals = kept.ok_or_else(|| Failure::error(
                "this member has met no diverged member, so nothing was changed; use a member that reports one, or has stopped for one",
            ))?;
            let advice = next_steps(&rivals);
            (Some(rivals), advice)
        }
    };
    let data = json!({
        "time": rivals.as_ref().map(|rivals| time(rivals.at_ms)),
        "hasStopped": rivals.as_ref().is_some_and(|rivals| rivals.has_yielded),
        "sides": Vec::from_iter(rivals.iter().flat_map(|rivals| &rivals.sides).map(side_json)),
    });
    let Some(rivals) = rivals else {
        return Ok(Summary::new("This member has met no diverged member.\n", data));
    };
    if let Some(caveat) = caveat(&rivals, now_ms) {
        printer.say(caveat)?;
    }
    let table = table(&rivals);
    Ok(Summary::new(&table, data).with_table(table).with_advice(advice))
}

fn side_json(side: &Side) -> Value {
    json!({
        "members": side.members,
        "voters": side.voters,
        "origin": side.origin,
        "hasLeader": side.has_leader,
        "revision": side.revision,
        "lastWrite": side.written_at_ms.map(time),
        "clients": side.clients,
    })
}

fn time(ms: u64) -> String {
    Timestamp::from_second((ms / 1000) as i64)
        .unwrap_or_default()
        .to_string()
}

/// Says why the figures are missing or old.
fn caveat(rivals: &Rivals, now_ms: u64) -> Option<String> {
    let at = time(rivals.at_ms);
    if rivals.sides.is_empty() {
        Some("This member has stopped for a diverged side, and has not recorded the details.".to_owned())
    } else if rivals.has_yielded {
        Some(format!(
            "This member has stopped for the other side at {at}. The figures are from that time."
        ))
    } else {
        (now_ms.abs_diff(rivals.at_ms) > OLD_MS)
            .then(|| format!("This member does not seem to run. The figures are from {at}."))
    }
}

fn table(rivals: &Rivals) -> String {
    if rivals.sides.is_empty() {
        return String::new();
    }
    let known = |value: Option<String>| value.unwrap_or_else(|| "unknown".to_owned());
    let row = |(position, side): (usize, &Side)| {
        vec![
            if position == 0 { "this" } else { "other" }.to_owned(),
            printable(side.members.join(" ").as_bytes()),
            side.voters.to_string(),
            printable(side.origin.as_bytes()),
            side.has_leader.to_string(),
            known(side.revision.map(|revision| revision.to_string())),
            known(side.written_at_ms.map(time)),
            known(side.clients.map(|clients| clients.to_string())),
        ]
    };
    let header = [
        "SIDE",
        "MEMBERS SEEN",
        "VOTERS",
        "ORIGIN",
        "HAS LEADER",
        "REVISION",
        "LAST WRITE",
        "CLIENTS",
    ];
    go::table(&header, &Vec::from_iter(rivals.sides.iter().enumerate().map(row)))
}

fn next_steps(rivals: &Rivals) -> String {
    let others = match rivals.sides.len() > 1 && rivals.sides.iter().all(|side| side.follows_choice) {
        true => "The other side stops when this one has a leader and reaches it, and keeps its data.",
        false => "Stop the members of the other side yourself: not all of them can follow this choice.",
    };
    format!("Recorded the choice for this side. Start its members, unless they run.\n{others}\n")
}
