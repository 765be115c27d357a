//! Commands, flags and YAML keys.
//!
//! Each probe ends with a name that does not exist, so the program stops before it does anything. Its error names the
//! first word that it does not know.

use super::Surface;
use crate::compatibility::Build;
use anyhow::Result;
use regex::Regex;
use serde_json::{Value, json};
use std::collections::BTreeSet;

const END: &str = "zz-end-of-probe";

/// The errors of the three programs for a word that they do not know.
const UNKNOWN: &[&str] = &[
    "unknown flag",
    "unknown shorthand",
    "unexpected argument",
    "not defined",
];

/// Commands of the server that only print a text, and accept no flag that could stop them.
const PRINTING: &[&str] = &[
    "help",
    "man",
    "completion bash",
    "completion zsh",
    "completion fish",
];

/// Commands that the help of their parent omits.
const HIDDEN: &[(&str, &[&str])] = &[
    ("quoratectl", &["check", "datascale"]),
    ("quoratectl", &["downgrade"]),
    ("quoratectl", &["lease", "owners"]),
    ("quoratectl", &["ui"]),
    ("quorateutl", &["migrate"]),
];

/// Returns items that the build may have. `literals` are those of the server's sources, which has flags that its help omits.
pub(super) fn candidates(build: &Build, literals: &BTreeSet<String>) -> Result<Surface> {
    let mut items: Surface = PRINTING
        .iter()
        .map(|words| format!("command quorate {words}"))
        .collect();
    for name in literals.iter().filter(|name| !name.contains('/')) {
        items.insert(format!("flag quorate --{name}"));
        items.insert(format!("flag quorate --experimental-{name}"));
        items.insert(format!("key {name}"));
    }
    for path in [&["dev"][..], &["gateway", "start"], &["grpc-proxy", "start"]] {
        if has_command(build, "quorate", path)? {
            add_command(build, "quorate", path, &BTreeSet::new(), &mut items)?;
        }
    }
    for program in ["quoratectl", "quorateutl"] {
        let (_, options) = build.run(program, &["options"])?;
        let global = flags_in(&(options + &build.run(program, &["--help"])?.1))?;
        items.extend(global.iter().map(|flag| format!("flag {program} {flag}")));
        add_command(build, program, &[], &global, &mut items)?;
        for (_, path) in HIDDEN.iter().filter(|(owner, _)| *owner == program) {
            if has_command(build, program, path)? {
                add_command(build, program, path, &global, &mut items)?;
            }
        }
    }
    Ok(items)
}

/// Adds a command with the flags and subcommands in its help.
fn add_command(
    build: &Build,
    program: &str,
    path: &[&str],
    global: &BTreeSet<String>,
    items: &mut Surface,
) -> Result<()> {
    let command = [&[program], path].concat().join(" ");
    let (_, help) = build.run(program, &[path, &["--help"]].concat())?;
    items.insert(format!("command {command}"));
    items.extend(
        flags_in(&help)?
            .difference(global)
            .map(|flag| format!("flag {command} {flag}")),
    );
    if !help.contains("<COMMAND>") {
        return Ok(());
    }
    for line in Regex::new(r"(?m)^  ([a-z][a-z-]*)(  |$)")?.captures_iter(&help) {
        if &line[1] != "help" {
            add_command(build, program, &[path, &[&line[1]]].concat(), global, items)?;
        }
    }
    Ok(())
}

fn flags_in(help: &str) -> Result<BTreeSet<String>> {
    let line = Regex::new(r"(?m)^ +(?:(-[a-zA-Z]), )?(--[a-z][a-z0-9-]*)")?;
    let flags = line
        .captures_iter(help)
        .flat_map(|found| [found.get(1), found.get(2)]);
    let flags = flags.flatten().map(|flag| flag.as_str().to_owned());
    Ok(flags.filter(|flag| flag != "-h" && flag != "--help").collect())
}

pub(super) fn has_command(build: &Build, program: &str, path: &[&str]) -> Result<bool> {
    if program == "quorate" && PRINTING.contains(&path.join(" ").as_str()) {
        return Ok(build.run(program, path)?.0);
    }
    // The server's commands report an unknown flag before an unknown word.
    if let ("quorate", [command, _]) = (program, path)
        && !build
            .run(program, &[*command, "--help"])?
            .1
            .contains(&path.join(" "))
    {
        return Ok(false);
    }
    Ok(build
        .run(program, &[path, &[&format!("--{END}")]].concat())?
        .1
        .contains(END))
}

pub(super) fn has_flag(build: &Build, program: &str, path: &[&str], flag: &str) -> Result<bool> {
    let (flag, end) = (format!("{flag}=1"), format!("--{END}"));
    let (_, output) = build.run(program, &[path, &[&flag, &end]].concat())?;
    let error = output.lines().next().unwrap_or_default();
    // Any other error is about the value.
    Ok(error.contains(END) || !UNKNOWN.iter().any(|unknown| error.contains(unknown)))
}

pub(super) fn has_key(build: &Build, key: &str) -> Result<bool> {
    let file = tempfile::NamedTempFile::new()?;
    for empty in [Value::Null, json!([])] {
        let setting = key
            .rsplit('.')
            .fold(empty, |value, name| json!({ name: value }))
            .to_string();
        // JSON is YAML. Written as text, because the order of the keys matters.
        // The releases stop at the first unknown key. Later versions stop in the strict mode, and name all of them.
        let start = &setting[..setting.len() - 1];
        std::fs::write(&file, format!("{start},\"{END}\":1,\"strict-config\":true}}"))?;
        let (_, output) = build.run("quorate", &["--config-file".as_ref(), file.path().as_os_str()])?;
        if output.contains(END) && output.matches("unknown key").count() <= 1 {
            return Ok(true);
        }
    }
    Ok(false)
}
