//! Completion from the grammar of `quoratectl` and the commands of the prompt.

use crate::action::Action;
use crate::line::Typed;
use crate::process::Phase;
use crate::session::{COMMANDS, CTL_NAMES};
use clap::{Arg, Command};

/// Candidates for the current word.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Candidates {
    /// A list of words.
    Words(Vec<String>),
    /// Keys of the store that begin with the current word.
    Keys,
}

/// Commands whose first arguments are keys, and how many of them.
const KEY_ARGUMENTS: &[(&str, usize)] = &[("get", 2), ("put", 1), ("del", 2), ("watch", 2)];

/// Returns the candidates. `members` has the name of each member, and the phase of its process.
pub(crate) fn candidates(grammar: &Command, members: &[(&str, Option<Phase>)], typed: &Typed) -> Candidates {
    let found = find(grammar, members, typed);
    match found {
        Candidates::Keys => Candidates::Keys,
        Candidates::Words(mut words) => {
            words.retain(|word| word.starts_with(&typed.word));
            Candidates::Words(words)
        }
    }
}

fn find(grammar: &Command, members: &[(&str, Option<Phase>)], typed: &Typed) -> Candidates {
    let mut words = typed.before.as_slice();
    if words
        .first()
        .is_some_and(|first| CTL_NAMES.contains(&first.as_str()))
    {
        words = &words[1..];
    }
    let names = |command: &Command| {
        command
            .get_subcommands()
            .map(|sub| sub.get_name().to_owned())
            .collect()
    };
    let builtin = || COMMANDS.iter().map(|command| command.name.to_owned());
    let list = |words: &[&str]| Candidates::Words(words.iter().map(|word| (*word).to_owned()).collect());
    let Some((first, rest)) = words.split_first() else {
        let all: Vec<String> = names(grammar);
        return Candidates::Words(builtin().chain(all).collect());
    };
    match (first.as_str(), rest) {
        (name, []) if let Some(action) = Action::named(name) => return targets(action, members),
        ("load", []) => return list(&["on", "off"]),
        ("help", []) => return Candidates::Words(names(grammar)),
        (name, _) if builtin().any(|builtin| builtin == name) => return list(&[]),
        _ => {}
    }
    let mut command = grammar;
    while let Some((name, rest)) = words.split_first()
        && let Some(found) = command.find_subcommand(name)
    {
        (command, words) = (found, rest);
    }
    if typed.word.starts_with('-') {
        let flags = command.get_arguments().chain(grammar.get_arguments());
        return Candidates::Words(
            flags
                .filter_map(|flag| Some(format!("--{}", flag.get_long()?)))
                .collect(),
        );
    }
    if command.has_subcommands() {
        return Candidates::Words(names(command));
    }
    let flag = |word: &String| find_flag(command, word).or_else(|| find_flag(grammar, word));
    if let Some(flag) = words.last().and_then(flag).filter(|flag| takes_next_word(flag)) {
        return match flag.get_long() {
            Some("write-out") => list(&["simple", "table", "json", "fields", "protobuf"]),
            _ => list(&[]),
        };
    }
    // Values of flags are not arguments.
    let mut arguments = 0;
    let mut rest = words.iter();
    while let Some(word) = rest.next() {
        match flag(word) {
            Some(flag) if takes_next_word(flag) => _ = rest.next(),
            _ if word.starts_with('-') => {}
            _ => arguments += 1,
        }
    }
    let is_key = |(name, keys): &(&str, usize)| *name == command.get_name() && arguments < *keys;
    match KEY_ARGUMENTS.iter().any(is_key) {
        true => Candidates::Keys,
        false => list(&[]),
    }
}

/// Returns the members that an action applies to.
fn targets(action: Action, members: &[(&str, Option<Phase>)]) -> Candidates {
    let applies = |phase: &Option<Phase>| match action {
        Action::Kill => matches!(phase, Some(Phase::Running | Phase::Frozen)),
        Action::Freeze => *phase == Some(Phase::Running),
        Action::Resume => *phase == Some(Phase::Frozen),
        Action::Restart => true,
    };
    let leader = [("leader", Some(Phase::Running))];
    let found = members.iter().chain(&leader).filter(|(_, phase)| applies(phase));
    Candidates::Words(found.map(|(name, _)| (*name).to_owned()).collect())
}

fn find_flag<'c>(command: &'c Command, word: &str) -> Option<&'c Arg> {
    command.get_arguments().find(|arg| {
        let is_long = || {
            word.strip_prefix("--")
                .is_some_and(|name| arg.get_long() == Some(name))
        };
        let mut letters = word.strip_prefix('-').unwrap_or_default().chars();
        is_long()
            || (arg.get_short().is_some() && arg.get_short() == letters.next() && letters.next().is_none())
    })
}

/// Returns whether the value of a flag is the word after it.
fn takes_next_word(flag: &Arg) -> bool {
    flag.get_action().takes_values() && !flag.is_require_equals_set()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn complete(line: &str) -> String {
        let members = [
            ("m1", Some(Phase::Running)),
            ("m2", None),
            ("m3", Some(Phase::Frozen)),
        ];
        match candidates(&ctl::command_line(), &members, &Typed::new(line).unwrap()) {
            Candidates::Keys => "KEYS".to_owned(),
            Candidates::Words(words) => words.join(" "),
        }
    }

    #[test]
    fn commands_and_their_subcommands_are_offered() {
        assert_eq!(complete("pu"), "put");
        assert_eq!(complete("res"), "resume restart");
        assert_eq!(complete("member l"), "list");
        assert_eq!(complete("etcdctl endpoint h"), "health hashkv");
        assert_eq!(complete("kill "), "m1 m3 leader");
        assert_eq!(complete("freeze "), "m1 leader");
        assert_eq!(complete("resume "), "m3");
        assert_eq!(complete("restart "), "m1 m2 m3 leader");
        assert_eq!(complete("load o"), "on off");
        assert_eq!(complete("help wat"), "watch");
    }

    #[test]
    fn flags_are_offered_after_a_hyphen() {
        assert_eq!(complete("get --keys"), "--keys-only");
        assert_eq!(complete("get --write"), "--write-out");
        assert_eq!(complete("endpoint status -w t"), "table");
    }

    /// Fault: keys are offered in the place of a value, as in `put KEY VALUE`.
    #[test]
    fn keys_are_offered_where_a_key_belongs() {
        for line in [
            "get ",
            "get --prefix a",
            "get --limit 3 ",
            "del a ",
            "put ",
            "watch --rev 5 ",
        ] {
            assert_eq!(complete(line), "KEYS", "{line}");
        }
        for line in [
            "put a ",
            "get a b ",
            "get --limit ",
            "member remove ",
            "lease grant ",
        ] {
            assert_eq!(complete(line), "", "{line}");
        }
    }
}
