//! The commands on files that etcdctl had until 3.5. Scripts still use them, so `quorateutl` is called for them.

use crate::exit::report::Failure;
use crate::global_flags::variable;
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// Flags whose value can be the next argument, beside the global ones and `--initial-*`.
const WITH_VALUE: [&str; 6] = [
    "-w",
    "--data-dir",
    "--wal-dir",
    "--name",
    "--bump-revision",
    "--storage-backend",
];

/// Returns the arguments for `quorateutl`, if it has the command. Flags of the connection are dropped, as etcdctl ignores them.
pub(crate) fn arguments(args: &[OsString]) -> Option<Vec<OsString>> {
    if !args.iter().any(|arg| arg == "snapshot" || arg == "defrag") {
        return None;
    }
    let grammar = <super::Cli as clap::CommandFactory>::command();
    let (mut words, mut flags, mut rest) = (Vec::new(), Vec::new(), args.iter().skip(1));
    while let Some(arg) = rest.next() {
        let text = arg.to_string_lossy();
        let (name, has_value) = text
            .split_once('=')
            .map_or((&*text, false), |(name, _)| (name, true));
        let long = name.strip_prefix("--");
        let global = grammar
            .get_arguments()
            .find(|flag| long.is_some() && flag.get_long() == long);
        let takes_value = match global {
            Some(flag) => {
                flag.get_action().takes_values()
                    && flag.get_value_parser().type_id() != std::any::TypeId::of::<bool>()
            }
            None => WITH_VALUE.contains(&name) || name.starts_with("--initial-"),
        };
        let value = if takes_value && !has_value {
            rest.next()
        } else {
            None
        };
        if !name.starts_with('-') {
            words.push(arg);
        } else if (global.is_none() && name != "--cluster") || name == "--write-out" {
            flags.extend([arg].into_iter().chain(value));
        }
    }
    let is_offline = match words[..] {
        [first, second, ..] if first == "snapshot" => second == "restore" || second == "status",
        [first] if first == "defrag" => flags
            .iter()
            .any(|flag| flag.to_string_lossy().starts_with("--data-dir")),
        _ => false,
    };
    is_offline.then(|| words.into_iter().chain(flags).cloned().collect())
}

/// Replaces this process by the tool beside it, or else by the one on the path. Returns only if that fails.
pub(crate) fn run(args: &[OsString]) -> Failure {
    let own = std::env::current_exe().unwrap_or_default();
    // Installers copy the programs to etcd's names. etcd's own etcdutl would do for a snapshot too.
    let beside = ["quorateutl", "etcdutl"].map(|name| own.with_file_name(name));
    let program = beside
        .into_iter()
        .find(|path| path.is_absolute() && path.is_file());
    // First, so that a flag overrides it.
    let format = std::env::var(variable("write-out")).ok();
    let format = format.filter(|format| !format.is_empty());
    let error = Command::new(program.unwrap_or_else(|| "quorateutl".into()))
        .args(format.map(|format| format!("--write-out={format}")))
        .args(args)
        .exec();
    Failure::error(format!(
        "this command needs quorateutl, which cannot be run: {error}; install it beside {}",
        own.display()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_commands_on_files_are_passed_on_without_the_flags_of_the_connection() {
        let words = |line: &str| Vec::from_iter(line.split(' ').map(OsString::from));
        for (line, expected) in [
            (
                "--endpoints a:1 --debug snapshot restore f --cacert=c --name m",
                Some("snapshot restore f --name m"),
            ),
            (
                "--data-dir d snapshot restore --skip-hash-check f",
                Some("snapshot restore f --data-dir d --skip-hash-check"),
            ),
            (
                "-w table --insecure-transport snapshot status f",
                Some("snapshot status f -w table"),
            ),
            (
                "--write-out=json snapshot status f",
                Some("snapshot status f --write-out=json"),
            ),
            ("defrag --data-dir=d", Some("defrag --data-dir=d")),
            ("defrag --cluster", None),
            ("snapshot save restore", None),
            ("put snapshot restore", None),
            ("--prefix get snapshot status", None),
        ] {
            assert_eq!(
                arguments(&words(&format!("etcdctl {line}"))),
                expected.map(words),
                "{line}"
            );
        }
    }
}
