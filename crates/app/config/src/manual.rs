//! The manual page quorate(1), generated from the same tables as the help text.

use crate::command_line::{ETCD_VERSION, VERSION};
use crate::commands::COMMANDS;
use crate::flag::Support;
use crate::help::{CLUSTER, EXAMPLES, groups, names};
use std::fmt::Write;

const ENVIRONMENT: &[(&str, &str)] = &[
    (
        "ETCD_*",
        "Every flag can be set as a variable: ETCD_DATA_DIR is --data-dir. A flag must not be set in both ways.",
    ),
    (
        "NOTIFY_SOCKET, WATCHDOG_USEC",
        "Set by systemd. A unit can have Type=notify: the member reports when it serves clients and when it stops. With \
         WatchdogSec= it also reports regularly that it still processes requests.",
    ),
];

const SIGNALS: &[(&str, &str)] = &[(
    "SIGTERM, SIGINT",
    "Transfer leadership to another member, let running requests finish, and exit.",
)];

const STATUS: &[(&str, &str)] = &[
    (
        "0",
        "The member was removed from its cluster, or a text was printed.",
    ),
    (
        "1",
        "The member could not start, or stopped because of a fault. The last log line has the reason.",
    ),
    ("2", "The command line has an unknown flag or a wrong value."),
];

const FILES: &[(&str, &str)] = &[
    (
        "DATA-DIR/member/wal",
        "The Raft log. Do not delete files from it.",
    ),
    ("DATA-DIR/member/store", "The key-value store."),
];

/// Returns the page in roff, for `man -l` and for packages.
pub fn page() -> String {
    let mut text = format!(
        ".TH QUORATE 1 \"\" \"Quorate {VERSION}\" \"Quorate manual\"\n\
         .SH NAME\nquorate \\- distributed key\\-value store with etcd's v3 API\n\
         .SH SYNOPSIS\n.B quorate\n[\\fIFLAGS\\fR]\n.br\n.B quorate\n\\fICOMMAND\\fR\n\
         .SH DESCRIPTION\n"
    );
    let _ = writeln!(
        text,
        "{}\n.PP\n{}",
        escape(
            "quorate runs one member of a cluster. A cluster has one member, or usually three or five, and works as long \
             as more than half of them do."
        ),
        escape(&format!(
            "Flags, environment variables and configuration files are those of etcd {ETCD_VERSION}. Files and units \
             written for etcd work unchanged."
        ))
    );
    text.push_str(".SH EXAMPLES\n");
    write_entries(&mut text, EXAMPLES);
    let _ = writeln!(
        text,
        ".PP\nThe first member of a cluster of three:\n.PP\n.nf\n{}\n.fi",
        CLUSTER
            .iter()
            .map(|line| escape(line))
            .collect::<Vec<_>>()
            .join("\n")
    );
    text.push_str(".SH COMMANDS\n");
    for command in COMMANDS {
        let name = format!("quorate {} {}", command.name, command.arguments);
        write_entry(&mut text, name.trim_end(), "", command.help);
    }
    write_options(&mut text);
    for (title, entries) in [
        ("ENVIRONMENT", ENVIRONMENT),
        ("FILES", FILES),
        ("SIGNALS", SIGNALS),
        ("EXIT STATUS", STATUS),
    ] {
        let _ = writeln!(text, ".SH {title}");
        write_entries(&mut text, entries);
    }
    text.push_str(".SH SEE ALSO\n.BR quoratectl (1),\n.BR quorateutl (1)\n");
    text
}

fn write_options(text: &mut String) {
    let _ = writeln!(
        text,
        ".SH OPTIONS\n{}",
        escape("Write --flag VALUE or --flag=VALUE, and --flag or --flag=false. Defaults are in brackets.")
    );
    for group in groups() {
        let _ = writeln!(text, ".SS {}", escape(group[0].group));
        for flag in group.iter().filter(|flag| flag.support == Support::Full) {
            let name = format!("--{}", flag.name);
            write_entry(text, &name, &flag.placeholder(), &flag.description());
        }
    }
    for (title, support) in [
        ("Flags of etcd without effect", Support::NoEffect),
        ("Flags of etcd that are not available", Support::Missing),
    ] {
        let _ = writeln!(text, ".SS {title}\n{}", escape(&names(support).join(", ")));
    }
}

fn write_entries(text: &mut String, entries: &[(&str, &str)]) {
    for (name, description) in entries {
        write_entry(text, name, "", description);
    }
}

/// Writes a name in bold, its value in italics, and the description indented below.
fn write_entry(text: &mut String, name: &str, value: &str, description: &str) {
    let _ = write!(text, ".TP\n\\fB{}\\fR", escape(name));
    if !value.is_empty() {
        let _ = write!(text, " \\fI{}\\fR", escape(value));
    }
    let _ = writeln!(text, "\n{}", escape(description));
}

/// Escapes characters that are special in roff.
fn escape(text: &str) -> String {
    let text = text.replace('\\', "\\e").replace('-', "\\-");
    match text.starts_with(['.', '\'']) {
        true => format!("\\&{text}"),
        false => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_contains_every_flag_and_only_known_requests() {
        let page = page();
        for flag in crate::flag::FLAGS {
            assert!(
                page.contains(&escape(&format!("--{}", flag.name))),
                "{}",
                flag.name
            );
        }
        let known = [
            ".TH", ".SH", ".SS", ".TP", ".PP", ".B", ".BR", ".br", ".nf", ".fi",
        ];
        for line in page.lines().filter(|line| line.starts_with(['.', '\''])) {
            let request = line.split(' ').next().unwrap_or_default();
            assert!(known.contains(&request), "{line}");
        }
    }
}
