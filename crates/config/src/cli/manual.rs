//! The manual page quorate(1). clap renders the flags, and the sections that it does not know follow from tables.

use crate::cli::command_line::{ETCD_VERSION, VERSION};
use crate::cli::commands::COMMANDS;
use crate::cli::grammar::with_flags;
use crate::cli::help::{CLUSTER, EXAMPLES, groups, names};
use crate::flag::Support;
use clap_mangen::Man;
use clap_mangen::roff::{Roff, bold, roman};
use storage_engines::Engines;

const ENVIRONMENT: &[(&str, &str)] = &[
    (
        "ETCD_*",
        "Every flag has an environment variable, such as ETCD_DATA_DIR for --data-dir. Setting both is an error.",
    ),
    (
        "NOTIFY_SOCKET, WATCHDOG_USEC",
        "Set by systemd. With Type=notify, the member reports when it is ready and when it is stopping. With \
         WatchdogSec=, it also confirms periodically that it is still processing requests.",
    ),
];

const SIGNALS: &[(&str, &str)] = &[(
    "SIGTERM, SIGINT",
    "Transfer leadership to another member, let in-flight requests finish, and exit.",
)];

const STATUS: &[(&str, &str)] = &[
    (
        "0",
        "The member was removed from its cluster, or a command such as --help succeeded.",
    ),
    (
        "1",
        "The member could not start, or stopped because of an error. The last log line gives the reason.",
    ),
    ("2", "The command line has an unknown flag or an invalid value."),
];

const FILES: &[(&str, &str)] = &[
    (
        "DATA-DIR/member/wal",
        "The Raft log. Do not delete files from it.",
    ),
    ("DATA-DIR/member/store", "The key-value store."),
];

/// Returns the page in roff, for `man -l` and for packages.
pub(crate) fn page(engines: Engines) -> String {
    let description = format!(
        "quorate runs one member of a cluster. A cluster usually has three or five members, and is available while \
         a majority of them are running. A single member also works.\n\n\
         Flags, environment variables and configuration files match etcd {ETCD_VERSION}. Files and systemd units written \
         for etcd work unchanged.\n\n\
         Use --flag VALUE or --flag=VALUE, and --flag=false to turn a flag off. Defaults are in brackets."
    );
    let command = with_flags(&[], engines)
        .about("distributed key-value store with etcd's v3 API")
        .long_about(description)
        .override_usage("quorate [FLAGS]\nquorate COMMAND");
    let man = Man::new(command.disable_help_flag(true))
        .title("QUORATE")
        .date("\"\"");
    let man = man.source(format!("Quorate {VERSION}")).manual("Quorate manual");
    let mut page = render(|out| man.render(out));

    let mut roff = Roff::new();
    section(&mut roff, "EXAMPLES", EXAMPLES.iter().copied());
    roff.control("PP", [])
        .text([roman("Start the first member of a three-member cluster:")]);
    roff.control("PP", [])
        .control("nf", [])
        .text([roman(CLUSTER.join("\n"))])
        .control("fi", []);
    let commands = COMMANDS
        .iter()
        .map(|it| (format!("quorate {} {}", it.name, it.arguments), it.help));
    section(&mut roff, "COMMANDS", commands);
    page += &roff.control("SH", ["OPTIONS"]).to_roff();
    for group in groups() {
        // clap's own headings are in capitals, which would misspell the flags in them.
        let heading = Roff::new().control("SS", [group[0].group]).to_roff();
        let man = Man::new(with_flags(group, engines).disable_help_flag(true));
        page += &render(|out| man.render_options_section(out)).replace(".SH OPTIONS\n", &heading);
    }

    let mut roff = Roff::new();
    for (title, support) in [
        ("Ignored etcd flags", Support::NoEffect),
        ("Unsupported etcd flags", Support::Missing),
    ] {
        roff.control("SS", [title])
            .text([roman(names(support).join(", "))]);
    }
    for (title, entries) in [
        ("ENVIRONMENT", ENVIRONMENT),
        ("FILES", FILES),
        ("SIGNALS", SIGNALS),
        ("EXIT STATUS", STATUS),
    ] {
        section(&mut roff, title, entries.iter().copied());
    }
    roff.control("SH", ["SEE ALSO"])
        .control("BR", ["quoratectl", "(1),"])
        .control("BR", ["quorateutl", "(1)"]);
    page + &roff.to_roff()
}

fn render(write: impl FnOnce(&mut Vec<u8>) -> std::io::Result<()>) -> String {
    let mut out = Vec::new();
    write(&mut out).expect("writing to memory cannot fail");
    String::from_utf8_lossy(&out).into_owned()
}

/// Adds a section of names in bold, each with its description indented below.
fn section<'a>(roff: &mut Roff, title: &str, entries: impl Iterator<Item = (impl Into<String>, &'a str)>) {
    roff.control("SH", [title]);
    for (name, description) in entries {
        roff.control("TP", [])
            .text([bold(name)])
            .text([roman(description)]);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_contains_every_flag_and_only_known_requests() {
        let page = page(Engines::built_in());
        for flag in crate::flag::FLAGS {
            assert!(
                page.contains(&format!("--{}", flag.name).replace('-', "\\-")),
                "{}",
                flag.name
            );
        }
        let known = [
            ".TH", ".SH", ".SS", ".TP", ".PP", ".B", ".BR", ".br", ".nf", ".fi", ".ie", ".el",
        ];
        for line in page.lines().filter(|line| line.starts_with(['.', '\''])) {
            let request = line.split(' ').next().unwrap_or_default();
            assert!(known.contains(&request), "{line}");
        }
    }
}
