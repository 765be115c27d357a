//! Completion in shells. A shell's script calls the program, which derives the candidates from its own grammar.

use clap::Command;
use clap_complete::ArgValueCandidates;
use clap_complete::CompletionCandidate;
use std::ffi::OsString;
use std::io;

/// First argument of a completion request. The shell, the index of the current word and all words follow.
pub(crate) const REQUEST: &str = "__complete";

/// Script for bash. `NAME` stands for the program.
const BASH: &str = r#"# bash completion for NAME
_NAME() {
    local IFS=$'\n'
    COMPREPLY=($("$1" __complete bash "$COMP_CWORD" "${COMP_WORDS[@]}" 2>/dev/null))
    if [[ ${COMPREPLY-} == *[=/] ]]; then compopt -o nospace; fi
}
complete -F _NAME NAME
"#;

const ZSH: &str = r#"#compdef NAME
_NAME() {
    local -a found dirs
    found=("${(@f)$("${words[1]}" __complete zsh $((CURRENT - 1)) "${words[@]}" 2>/dev/null)}")
    dirs=(${(M)found:#*/})
    found=(${found:#*/})
    (( $#dirs )) && compadd -U -S '' -- $dirs
    (( $#found )) && _describe -V NAME found
}
if [[ ${funcstack[1]-} == _NAME ]]; then _NAME "$@"; else compdef _NAME NAME; fi
"#;

const FISH: &str = r#"# fish completion for NAME
function __NAME_complete
    set -l words (commandline -opc)
    $words[1] __complete fish (count $words) $words (commandline -ct) 2>/dev/null
end
complete --command NAME --no-files --keep-order --arguments '(__NAME_complete)'
"#;

/// Words that complete a flag's value.
pub fn words(words: &'static [&'static str]) -> ArgValueCandidates {
    ArgValueCandidates::new(move || words.iter().map(CompletionCandidate::new).collect())
}

/// Returns the script for a shell, or `None` if there is none for it.
pub(crate) fn script(shell: &str, documented: &mut Command) -> Option<Vec<u8>> {
    let name = documented.get_name().to_owned();
    let script = match shell {
        "bash" => BASH,
        "zsh" => ZSH,
        "fish" => FISH,
        "powershell" => {
            let mut script = Vec::new();
            clap_complete::generate(clap_complete::Shell::PowerShell, documented, name, &mut script);
            return Some(script);
        }
        _ => return None,
    };
    Some(script.replace("NAME", &name).into_bytes())
}

/// Returns the candidates for a request, one per line, with descriptions for shells that show them.
pub(crate) fn candidates(documented: &mut Command, request: &[OsString]) -> io::Result<Vec<u8>> {
    let [shell, index, words @ ..] = request else {
        return Err(io::Error::other("expected a shell, an index and words"));
    };
    let index = index.to_str().and_then(|index| index.parse().ok()).unwrap_or(0);
    let mut words = words.to_vec();
    // zsh leaves out an empty last word.
    words.resize(words.len().max(index + 1), OsString::new());
    let (words, index, replaced) = match shell.to_str() {
        Some("bash") => join_flags(words, index),
        _ => (words, index, 0),
    };
    let is_empty = words[index].is_empty();
    let directory = std::env::current_dir().ok();
    let mut candidates = clap_complete::engine::complete(documented, words, index, directory.as_deref())?;
    // Flags would hide the few commands among them.
    let is_flag = |candidate: &CompletionCandidate| candidate.get_value().to_string_lossy().starts_with('-');
    if is_empty && !candidates.iter().all(is_flag) {
        candidates.retain(|candidate| !is_flag(candidate));
    }
    let mut out = String::new();
    for candidate in &candidates {
        let value = candidate.get_value().to_string_lossy();
        let help = candidate.get_help().map(ToString::to_string).unwrap_or_default();
        let help = help.lines().next().unwrap_or_default();
        out += &match (shell.to_str(), help) {
            (Some("bash"), _) => value.get(replaced..).unwrap_or_default().to_owned(),
            (Some("zsh"), "") => value.replace(':', "\\:"),
            (Some("zsh"), help) => format!("{}:{help}", value.replace(':', "\\:")),
            (_, "") => value.into_owned(),
            (_, help) => format!("{value}\t{help}"),
        };
        out.push('\n');
    }
    Ok(out.into_bytes())
}

/// Joins words that bash splits: it passes `--flag=value` as three words. Returns the words, the index of the current
/// one, and the number of its bytes before the part that bash replaces.
fn join_flags(words: Vec<OsString>, index: usize) -> (Vec<OsString>, usize, usize) {
    let mut joined: Vec<OsString> = Vec::new();
    let (mut current, mut replaced) = (0, 0);
    let mut after_equals = false;
    for (number, word) in words.into_iter().enumerate() {
        let is_equals = word == "=";
        let continues = joined
            .last()
            .is_some_and(|last| last.as_encoded_bytes().starts_with(b"--"));
        let mut before = 0;
        match joined.last_mut() {
            Some(last) if continues && (is_equals || after_equals) => {
                before = last.len() + usize::from(is_equals);
                last.push(&word);
            }
            _ => joined.push(word),
        }
        after_equals = is_equals;
        if number == index {
            (current, replaced) = (joined.len() - 1, before);
        }
    }
    (joined, current, replaced)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flag_and_its_value_are_one_word_in_bash() {
        let join = |text: &str, index| {
            let words = text.split(' ').map(OsString::from).collect();
            let (words, index, replaced) = join_flags(words, index);
            (words[index].to_str().unwrap().to_owned(), words.len(), replaced)
        };
        assert_eq!(join("ctl get --order = ASC", 4), ("--order=ASC".into(), 3, 8));
        assert_eq!(join("ctl get --order =", 3), ("--order=".into(), 3, 8));
        assert_eq!(join("ctl get --order = ASC k", 5), ("k".into(), 4, 0));
        assert_eq!(join("ctl put a = b", 3), ("=".into(), 5, 0));
    }
}
