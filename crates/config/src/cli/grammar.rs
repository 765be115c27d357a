//! The table of flags in the form of clap, which derives the completion scripts and the manual page from it.
//!
//! clap does not parse the server's arguments, because they follow the rules of Go.

use super::commands::COMMANDS;
use crate::flag::{FLAGS, Flag, Kind, Support};
use clap::{Arg, ArgAction, Command, ValueHint};
use storage_engines::Engines;

/// Returns a command with those of `flags` that have an effect.
pub(crate) fn with_flags(flags: &[Flag], engines: Engines) -> Command {
    let flags = flags.iter().filter(|flag| flag.support == Support::Full);
    Command::new("quorate").args(flags.map(|flag| argument(&flag.for_engines(engines))))
}

fn argument(flag: &Flag) -> Arg {
    let arg = Arg::new(flag.name).long(flag.name).help(flag.description());
    let name = flag.placeholder().into_owned();
    match flag.kind {
        Kind::Bool => arg.action(ArgAction::SetTrue),
        Kind::Word(words) => arg
            .value_name(name)
            .value_parser(words.to_vec())
            .hide_possible_values(true),
        _ if flag.is_path() => arg.value_name(name).value_hint(ValueHint::FilePath),
        _ => arg.value_name(name).value_hint(ValueHint::Other),
    }
}

/// Returns a command of [`COMMANDS`]. Its words are either all flags, or the values of its only argument.
fn subcommand(command: &super::commands::Command) -> Command {
    let flags = command.words.iter().filter_map(|word| word.strip_prefix("--"));
    let mut args: Vec<Arg> = flags
        .map(|name| Arg::new(name).long(name).action(ArgAction::SetTrue))
        .collect();
    if args.is_empty() && !command.words.is_empty() {
        args.push(Arg::new("word").value_parser(command.words.to_vec()));
    }
    Command::new(command.name)
        .about(command.help)
        .disable_help_flag(true)
        .args(args)
}

/// Returns the completion script for a shell, if it is one of [`super::commands::SHELLS`].
pub(crate) fn completion(shell: &str, engines: Engines) -> Option<String> {
    let shell: clap_complete::Shell = super::commands::SHELLS
        .contains(&shell)
        .then(|| shell.parse().ok())??;
    let mut grammar = with_flags(FLAGS, engines)
        .subcommands(COMMANDS.iter().map(subcommand))
        .disable_help_subcommand(true);
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut grammar, "quorate", &mut script);
    // Bash splits --flag=value into three words, and clap's script would take the second for the flag.
    let previous = "prev=\"$3\"; [[ $prev == = ]] && prev=${COMP_WORDS[COMP_CWORD-2]}";
    let script = String::from_utf8_lossy(&script).replace("prev=\"$3\"", previous);
    // Only the first argument can be a command. The script would also take the value in `--name dev` for one.
    Some(script.replace("[@]:0:COMP_CWORD}", "[@]:0:(COMP_CWORD > 2 ? 2 : COMP_CWORD)}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// Completes a command line in bash and returns the candidates.
    fn offers(words: &[&str]) -> Vec<String> {
        let line = [&["quorate"], words].concat();
        // Bash passes an empty word directly after an equals sign.
        let (current, previous) = (line[words.len()].trim_start_matches('='), line[words.len() - 1]);
        let script = format!(
            "{}\nCOMP_WORDS=('{}'); COMP_CWORD={}; _quorate quorate '{current}' '{previous}' 2>/dev/null\n\
     printf '%s\\n' \"${{COMPREPLY[@]}}\"",
            completion("bash", Engines::built_in()).expect("bash has a script"),
            line.join("' '"),
            words.len()
        );
        let output = Command::new("bash")
            .args(["-c", &script])
            .output()
            .expect("bash runs");
        let text = String::from_utf8(output.stdout).expect("names are UTF-8");
        text.lines().map(str::to_owned).collect()
    }

    #[test]
    fn only_the_documented_shells_have_scripts() {
        for shell in crate::commands::SHELLS {
            assert!(
                completion(shell, Engines::built_in()).is_some_and(|script| script.contains("data-dir")),
                "{shell}"
            );
        }
        assert_eq!(completion("elvish", Engines::built_in()), None);
    }

    #[test]
    fn bash_completes_commands_flags_and_values() {
        assert_eq!(offers(&["gat"]), ["gateway"]);
        assert_eq!(offers(&["--data"]), ["--data-dir"]);
        assert_eq!(offers(&["--name", "dev", "--data"]), ["--data-dir"]);
        assert_eq!(offers(&["dev", "--keep", "--s"]), ["--sample"]);
        assert_eq!(offers(&["--initial-cluster-state", "ex"]), ["existing"]);
        assert_eq!(offers(&["--initial-cluster-state", "=", "ex"]), ["existing"]);
        assert_eq!(
            offers(&["--storage-backend", "="]),
            ["rocksdb", "fjall", "memory"]
        );
        assert_eq!(offers(&["--data-dir", "/et"]), ["/etc"]);
        assert_eq!(offers(&["completion", "z"]), ["zsh"]);
        assert_eq!(offers(&["grpc-proxy", "s"]), ["start"]);
        assert_eq!(
            offers(&["dev", "--l"]),
            ["--load"],
            "commands must not complete a member's flags"
        );
        assert_eq!(offers(&["--name", ""]), [""], "a name cannot be guessed");
    }
}
