//! Text of `quorate --help`, and of `quorate -h`, which fits on one screen.

use crate::cli::command_line::{ETCD_VERSION, VERSION};
use crate::cli::commands::COMMANDS;
use crate::flag::{FLAGS, Flag, Support};
use std::fmt::Write;
use storage_engines::Engines;

/// Maximum line length.
const WIDTH: usize = 100;
/// Column at which descriptions begin.
const COLUMN: usize = 42;

/// Example commands with explanations, for the help text and the manual page.
pub(crate) const EXAMPLES: &[(&str, &str)] = &[
    ("quorate", "Start a member that stores its data in default.etcd"),
    (
        "quoratectl put greeting hello",
        "Write a key from another terminal",
    ),
    ("quoratectl get greeting", "Read it back"),
    (
        "quorate --config-file FILE",
        "Start a member with the settings in a YAML file",
    ),
];

/// Example command for a member of a three-member cluster, line by line.
pub(crate) const CLUSTER: &[&str] = &[
    "quorate --name n1 --data-dir /var/lib/quorate \\",
    "    --listen-client-urls http://10.0.0.1:2379 --advertise-client-urls http://10.0.0.1:2379 \\",
    "    --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 \\",
    "    --initial-cluster n1=http://10.0.0.1:2380,n2=http://10.0.0.2:2380,n3=http://10.0.0.3:2380",
];

/// Returns the short help text: examples and the most important flags.
pub(crate) fn short(engines: Engines) -> String {
    let mut text = start();
    if let Some(group) = groups().next() {
        write_group(&mut text, group, engines);
    }
    text.push_str("\nRun 'quorate --help' to see all flags.\n");
    text
}

/// Returns the full help text: examples and all flags.
pub(crate) fn long(engines: Engines) -> String {
    let mut text = start();
    text.push_str(
        "\nUse --flag VALUE or --flag=VALUE, and --flag=false to turn a flag off. Defaults are in brackets.\n\
         TIME is a duration such as 300ms or 1h30m. BYTES is a size such as 1048576, 8GiB, 8Gi or 1.5GB.\n\
         You can also set flags with environment variables, such as ETCD_DATA_DIR for --data-dir.\n",
    );
    for group in groups() {
        write_group(&mut text, group, engines);
    }
    for (title, support) in [
        ("Accepted for etcd compatibility, but ignored", Support::NoEffect),
        ("Not supported (setting one is an error)", Support::Missing),
    ] {
        let _ = writeln!(text, "\n{title}:");
        for line in wrap(&names(support).join(" "), WIDTH - 2) {
            let _ = writeln!(text, "  {line}");
        }
    }
    // After a long text, only its end is visible in a terminal.
    text.push_str("\nRun 'quorate -h' for a short introduction.\n");
    text
}

/// Returns the flags in groups, without groups that have no effect.
pub(crate) fn groups() -> impl Iterator<Item = &'static [Flag]> {
    FLAGS
        .chunk_by(|a, b| a.group == b.group)
        .filter(|group| group.iter().any(|flag| flag.support == Support::Full))
}

/// Returns the names of all flags with this support, with dashes.
pub(crate) fn names(support: Support) -> Vec<String> {
    let flags = FLAGS.iter().filter(|flag| flag.support == support);
    flags.map(|flag| format!("--{}", flag.name)).collect()
}

fn start() -> String {
    let mut text = format!(
        "Quorate {VERSION}: a distributed key-value store with etcd's v3 API ({ETCD_VERSION})\n\nGet started:\n"
    );
    for (command, explanation) in EXAMPLES {
        write_entry(&mut text, command, explanation);
    }
    text.push_str("\nStart the first member of a three-member cluster:\n");
    for line in CLUSTER {
        let _ = writeln!(text, "  {line}");
    }
    text.push_str("\nCommands:\n");
    for command in COMMANDS {
        let left = format!("quorate {} {}", command.name, command.arguments);
        write_entry(&mut text, left.trim_end(), command.help);
    }
    text
}

fn write_group(text: &mut String, group: &[Flag], engines: Engines) {
    let _ = writeln!(text, "\n{}:", group[0].group);
    for flag in group.iter().filter(|flag| flag.support == Support::Full) {
        let left = format!("--{} {}", flag.name, flag.for_engines(engines).placeholder());
        write_entry(text, left.trim_end(), &flag.description());
    }
}

/// Writes a description next to its subject, or below it if that is too long.
fn write_entry(text: &mut String, left: &str, description: &str) {
    let _ = write!(text, "  {left}");
    let mut column = 2 + left.chars().count();
    for line in wrap(description, WIDTH - COLUMN) {
        if column + 2 > COLUMN {
            text.push('\n');
            column = 0;
        }
        let _ = write!(text, "{:1$}{line}", "", COLUMN - column);
        column = WIDTH;
    }
    text.push('\n');
}

/// Breaks a text between words into lines of at most `width` characters.
fn wrap(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split(' ') {
        let line = lines.last_mut().expect("there is always a last line");
        if line.is_empty() {
            line.push_str(word);
        } else if line.chars().count() + 1 + word.chars().count() <= width {
            line.push(' ');
            line.push_str(word);
        } else {
            lines.push(word.to_owned());
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn help_fits_into_100_columns_and_its_first_part_on_one_screen() {
        for text in [short(Engines::built_in()), long(Engines::built_in())] {
            for line in text.lines() {
                assert!(line.chars().count() <= WIDTH, "{line}");
                assert!(!line.ends_with(' '), "{line:?}");
            }
        }
        assert!(
            short(Engines::built_in()).lines().count() <= 40,
            "{}",
            short(Engines::built_in())
        );
    }

    #[test]
    fn help_names_every_flag() {
        let text = long(Engines::built_in());
        for flag in FLAGS {
            let name = format!("--{}", flag.name);
            let mut words = text.split_whitespace();
            assert!(words.any(|word| word == name), "{name} is missing");
        }
    }
}
