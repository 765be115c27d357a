//! Completion scripts for shells, generated from the table of flags.

use crate::commands::COMMANDS;
use crate::flag::{FLAGS, Flag, Kind, Support};
use std::fmt::Write;

/// Supported shells.
pub const SHELLS: &[&str] = &["bash", "zsh", "fish"];

/// Returns the script for one of [`SHELLS`].
pub fn script(shell: &str) -> String {
    match shell {
        "bash" => bash(),
        "zsh" => zsh(),
        _ => fish(),
    }
}

fn flags() -> impl Iterator<Item = &'static Flag> {
    FLAGS.iter().filter(|flag| flag.support == Support::Full)
}

fn commands() -> Vec<&'static str> {
    COMMANDS.iter().map(|command| command.name).collect()
}

fn bash() -> String {
    let names = |wanted: fn(&Flag) -> bool| {
        let names: Vec<String> = flags()
            .filter(|flag| wanted(flag))
            .map(|flag| format!("--{}", flag.name))
            .collect();
        names
    };
    let mut words = String::new();
    for flag in flags() {
        if let Kind::Word(values) = flag.kind {
            let _ = writeln!(words, "        --{}) words='{}' ;;", flag.name, values.join(" "));
        }
    }
    let mut arguments = String::new();
    for command in COMMANDS {
        let _ = writeln!(
            arguments,
            "        {}) words='{}' ;;",
            command.name,
            command.words.join(" ")
        );
    }
    format!(
        "# bash completion for quorate
_quorate() {{
    local cur=${{COMP_WORDS[COMP_CWORD]}} prev=${{COMP_WORDS[COMP_CWORD-1]}} words=
    # Bash splits --flag=value into three words.
    if [[ $cur == '=' ]]; then cur=; elif [[ $prev == '=' ]]; then prev=${{COMP_WORDS[COMP_CWORD-2]}}; fi
    (( COMP_CWORD > 1 )) && case ${{COMP_WORDS[1]}} in
{arguments}    esac
    if [[ $words ]]; then
        COMPREPLY=($(compgen -W \"$words\" -- \"$cur\"))
        return
    fi
    case $prev in
{words}        {files})
            compopt -o filenames
            COMPREPLY=($(compgen -f -- \"$cur\"))
            return ;;
        {values})
            return ;;
        *)
            words='{all} --help'
            [[ $COMP_CWORD == 1 ]] && words+=' {commands}' ;;
    esac
    COMPREPLY=($(compgen -W \"$words\" -- \"$cur\"))
}}
complete -F _quorate quorate
",
        files = names(Flag::is_path).join("|"),
        values = names(|flag| !flag.is_path() && !matches!(flag.kind, Kind::Bool | Kind::Word(_))).join("|"),
        all = names(|_| true).join(" "),
        commands = commands().join(" "),
    )
}

fn zsh() -> String {
    let mut text = String::from("#compdef quorate\n# zsh completion for quorate\n_arguments \\\n");
    for flag in flags() {
        // Brackets terminate a description, and colons separate the parts.
        let help = flag
            .help
            .replace('[', "(")
            .replace(']', ")")
            .replace('\'', "'\\''");
        let value = match flag.kind {
            Kind::Bool => String::new(),
            Kind::Word(words) => format!("=:{}:({})", flag.name, words.join(" ")),
            _ if flag.value == "DIR" => format!("=:{}:_directories", flag.name),
            _ if flag.is_path() => format!("=:{}:_files", flag.name),
            _ => format!("=:{}:", flag.name),
        };
        let (equals, action) = value.split_at(usize::from(!value.is_empty()));
        let _ = writeln!(text, "    '--{}{equals}[{help}]{action}' \\", flag.name);
    }
    let words: Vec<&str> = COMMANDS
        .iter()
        .flat_map(|command| command.words)
        .copied()
        .collect();
    let _ = writeln!(
        text,
        "    '--help[Print all flags]' \\\n    '1:command:({})' \\\n    '2:argument:({})'",
        commands().join(" "),
        words.join(" ")
    );
    text
}

fn fish() -> String {
    let mut text = format!(
        "# fish completion for quorate\n\
         function __quorate_member; not __fish_seen_subcommand_from {}; end\n\
         complete -c quorate -f\n",
        commands().join(" ")
    );
    let quote = |help: &str| help.replace('\\', "\\\\").replace('\'', "\\'");
    for command in COMMANDS {
        let _ = writeln!(
            text,
            "complete -c quorate -n __fish_use_subcommand -a {} -d '{}'",
            command.name,
            quote(command.help)
        );
    }
    for command in COMMANDS.iter().filter(|command| !command.words.is_empty()) {
        let _ = writeln!(
            text,
            "complete -c quorate -n '__fish_seen_subcommand_from {}' -a '{}'",
            command.name,
            command.words.join(" ")
        );
    }
    text.push_str("complete -c quorate -l help -d 'Print all flags'\n");
    for flag in flags() {
        let value = match flag.kind {
            Kind::Bool => String::new(),
            Kind::Word(words) => format!(" -x -a '{}'", words.join(" ")),
            _ if flag.is_path() => " -r -F".to_owned(),
            _ => " -x".to_owned(),
        };
        let _ = writeln!(
            text,
            "complete -c quorate -n __quorate_member -l {}{value} -d '{}'",
            flag.name,
            quote(flag.help)
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::process::Command;

    /// Completes a command line in bash and returns the candidates.
    fn offers(words: &[&str]) -> Vec<String> {
        let script = format!(
            "{}\nCOMP_WORDS=(quorate {}); COMP_CWORD={}; _quorate 2>/dev/null; printf '%s\\n' \"${{COMPREPLY[@]}}\"",
            script("bash"),
            words
                .iter()
                .map(|word| format!("'{word}'"))
                .collect::<Vec<_>>()
                .join(" "),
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
    fn bash_completes_commands_flags_and_values() {
        assert_eq!(offers(&["gat"]), ["gateway"]);
        assert_eq!(offers(&["--data"]), ["--data-dir"]);
        assert_eq!(offers(&["--initial-cluster-state", "ex"]), ["existing"]);
        assert_eq!(offers(&["--initial-cluster-state", "=", "ex"]), ["existing"]);
        assert_eq!(
            offers(&["--storage-backend", "="]),
            ["rocksdb", "fjall", "memory"]
        );
        assert_eq!(offers(&["--data-dir", "/et"]), ["/etc"]);
        assert_eq!(offers(&["completion", "z"]), ["zsh"]);
        assert_eq!(
            offers(&["dev", "--l"]),
            ["--load"],
            "commands must not complete a member's flags"
        );
        assert_eq!(offers(&["--name", ""]), [""], "a name cannot be guessed");
    }
}
