//! Generates docs/reference/settings.md from the flag table.

use crate::cli::help::{groups, names};
use crate::flag::{Flag, Kind, Support};
use test_support::golden::markdown::{code, description_and_default, prose, table};

const INTRODUCTION: &str = "\
# Settings reference

<!-- Generated from the flag table. To update: UPDATE_GOLDENFILES=1 cargo test -p config settings_page -->

This page lists the settings of the `quorate` server. You can specify a setting in three ways:

- **As a flag,** such as `--data-dir /var/lib/quorate`. To turn a boolean off, use an equals sign: `--pre-vote=false`.
- **As an environment variable** named after the flag, such as `ETCD_DATA_DIR`.
- **In a configuration file.** The key is the flag's name without the leading dashes, unless the table shows a different one.
  Dots indicate nesting, so `backup.interval` is the `interval` key in the `backup` section.

`TIME` is a duration such as `300ms` or `1h30m`, and `BYTES` is a size such as `1048576` or `8GiB`. See
[Configure a member](../operate/settings.md) for the full syntax, and [Server commands](quorate.md) for the subcommands.";

/// The pages that explain each group of settings.
const GUIDES: &[(&str, &str)] = &[
    ("Member", "[Addresses](../operate/settings.md#addresses)"),
    (
        "Cluster",
        "[Add, remove and replace members](../operate/members.md)",
    ),
    (
        "Discovery",
        "[Cluster discovery](../operate/manual-setup.md#bootstrap-and-discovery)",
    ),
    ("TLS for clients", "[TLS](../operate/certificates.md)"),
    ("Authentication", "[Users and roles](../operate/users.md)"),
    (
        "Monitoring and HTTP",
        "[Set up monitoring](../operate/monitoring.md)",
    ),
    ("Tracing", "[Tracing](../operate/tracing.md)"),
    ("Limits", "[Limits and quotas](../operate/quotas.md)"),
    ("Per-client limits", "[Limits and quotas](../operate/quotas.md)"),
    ("Audit log", "[Audit log](../operate/audit.md)"),
    (
        "Compaction",
        "[History retention](../operate/settings.md#history-retention)",
    ),
    ("Continuous backup", "[Back up a cluster](../operate/backup.md)"),
    (
        "Storage and tuning",
        "[Sizing](../operate/sizing.md) and [Tuning](../operate/sizing.md#tuning)",
    ),
    (
        "Consistency checks and recovery",
        "[Data corruption](../recover/corruption.md) and [Disaster recovery](../recover/outage.md)",
    ),
];

/// Fault: a setting was added or changed, and the manual still describes the old one.
#[test]
fn the_settings_reference_is_current() {
    let mut blocks = vec![INTRODUCTION.to_owned()];
    for group in groups() {
        blocks.push(heading(group[0].group));
        let flags = group.iter().filter(|flag| flag.support == Support::Full);
        let rows: Vec<_> = flags.map(row).collect();
        blocks.push(table(["Flag", "Description", "Default", "File key"], &rows));
    }
    blocks.push("## Other etcd flags".to_owned());
    for (text, support) in [
        ("Accepted for compatibility, but ignored:", Support::NoEffect),
        ("Not supported (setting one is an error):", Support::Missing),
    ] {
        let items: Vec<_> = names(support).iter().map(|name| format!("- `{name}`")).collect();
        blocks.extend([text.to_owned(), items.join("\n")]);
    }
    test_support::golden::check(
        concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/settings.md"),
        &(blocks.join("\n\n") + "\n"),
    );
}

/// Moves a group's parenthetical note out of its heading, so that rewording the note doesn't change the anchor.
fn heading(group: &str) -> String {
    let (title, note) = group.split_once(" (").unwrap_or((group, ""));
    let mut text = format!("## {title}\n\n");
    if let Some((first, rest)) = note.trim_end_matches(')').split_at_checked(1) {
        text += &prose(&format!("{}{rest}. ", first.to_uppercase()));
    }
    if let Some((_, links)) = GUIDES.iter().find(|(name, _)| *name == title) {
        text += &format!("See {links}.");
    }
    text.trim_end().to_owned()
}

fn row(flag: &Flag) -> [String; 4] {
    let usage = format!("--{} {}", flag.name, flag.placeholder());
    let (mut description, mut default) = description_and_default(&flag.description());
    if flag.key.is_empty() {
        description += " (not available in a file)";
    } else if flag.kind == Kind::Bool {
        default = code(flag.default);
    }
    let key = if flag.key == flag.name { "" } else { flag.key };
    [code(usage.trim_end()), description, default, code(key)]
}
