//! Rules of cobra, the Go library behind etcd's command lines.

use crate::exit::report::Failure;
use crate::go;
use crate::output::{is_terminal, write_styled};
use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgAction, ArgMatches};
use std::any::TypeId;
use std::error::Error;
use std::ffi::{OsStr, OsString};
use std::path::Path;
use std::time::Duration;

/// Adapts a grammar to cobra's rules: boolean flags accept a value (`--prefix=false`), flags can be repeated, and values
/// can begin with a hyphen.
pub fn adapt(command: clap::Command) -> clap::Command {
    let subcommands: Vec<String> = command
        .get_subcommands()
        .map(|sub| sub.get_name().to_owned())
        .collect();
    let mut command = command
        .args_override_self(true)
        .mut_args(|arg| match arg.get_action() {
            ArgAction::SetTrue => boolean(arg).value_parser(go::parse_bool),
            ArgAction::Set
                if arg.is_require_equals_set()
                    && arg.get_value_parser().type_id() == TypeId::of::<bool>() =>
            {
                arg.value_parser(go::parse_bool)
            }
            ArgAction::Set | ArgAction::Append
                if arg.get_long().is_some() && arg.get_num_args().is_none() =>
            {
                arg.allow_hyphen_values(true)
            }
            _ => arg,
        });
    for name in subcommands {
        command = command.mut_subcommand(name, adapt);
    }
    command
}

fn boolean(arg: Arg) -> Arg {
    arg.action(ArgAction::Set)
        .num_args(0..=1)
        .require_equals(true)
        .default_missing_value("true")
        .default_value("false")
        .hide_default_value(true)
        .hide_possible_values(true)
}

/// Fails if a flag has taken another flag as its value. That is what an unset variable leaves of
/// `--message $TEXT --dry-run`.
pub(crate) fn check_values(
    args: &[OsString],
    grammar: &clap::Command,
    matches: &ArgMatches,
) -> Result<(), Failure> {
    let commands = std::iter::successors(Some((grammar, matches)), |(command, matches)| {
        let (name, matches) = matches.subcommand()?;
        Some((command.find_subcommand(name)?, matches))
    });
    let flags = Vec::from_iter(commands.flat_map(|(command, _)| command.get_arguments()));
    let short = |letter: char| flags.iter().find(|flag| flag.get_short() == Some(letter));
    // Of combined letters, only the last can take the next word.
    let find = |word: &str| match word.strip_prefix("--") {
        Some(long) => flags.iter().find(|flag| flag.get_long() == Some(long)),
        None => {
            let mut letters = word.strip_prefix('-')?.chars();
            let last = short(letters.next_back()?);
            let takes_no_value =
                |letter| short(letter).is_some_and(|flag| !flag.is_allow_hyphen_values_set());
            last.filter(|_| letters.all(takes_no_value))
        }
    };
    // A misspelled flag would be swallowed too.
    let is_flag = |name: &&str| {
        let is_long = |long: &str| long.starts_with(|c: char| c.is_ascii_lowercase()) && !long.contains(' ');
        name.strip_prefix("--").is_some_and(is_long) || *name == "-h" || find(name).is_some()
    };
    let mut words = args.iter().map(|word| word.to_string_lossy());
    while let Some(word) = words.next().filter(|word| word != "--") {
        if find(&word).is_some_and(|flag| flag.is_allow_hyphen_values_set())
            && let Some(value) = words.next()
            && let Some(name) = value.split('=').next().filter(is_flag)
        {
            return Err(Failure::settings(format!(
                "flag needs an argument: {word}\nIt is followed by {name}, as with an unset variable. If that is its \
                 value, join them with =."
            )));
        }
    }
    Ok(())
}

/// Returns whether the error is a request for help.
pub(crate) fn is_help(error: &clap::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
    )
}

/// Returns the arguments with the unknown command of `error` in lower case, if that is a command. Tutorials type `GET`.
pub(crate) fn with_lowercase_command(
    args: &[OsString],
    error: &clap::Error,
    grammar: &clap::Command,
) -> Option<Vec<OsString>> {
    let unknown = |error: &clap::Error| error.get(ContextKind::InvalidSubcommand).map(ToString::to_string);
    let typed = unknown(error).filter(|typed| *typed != typed.to_ascii_lowercase())?;
    // The same word can also be the value of a flag, or a key.
    let positions = (1..args.len()).filter(|at| args[*at] == *typed);
    let mut changed = positions.map(|at| {
        let mut changed = args.to_vec();
        changed[at].make_ascii_lowercase();
        changed
    });
    changed.find(|changed| {
        let error = grammar.clone().try_get_matches_from(changed).err();
        let still_unknown = error.as_ref().and_then(unknown);
        !still_unknown.is_some_and(|word| word.eq_ignore_ascii_case(&typed))
    })
}

/// Words of etcd's older tools and of other stores, and the command that does the same.
const SYNONYMS: &[(&[&str], &str)] = &[
    (&["set", "mk", "update", "write"], "put"),
    (&["delete", "rm", "rmdir", "remove"], "del"),
    (&["ls", "list", "keys"], "tree"),
    (&["read"], "get"),
    (&["delete", "del", "rm"], "remove"),
    (&["remove", "rm"], "delete"),
    (&["ls"], "list"),
    (&["ttl"], "timetolive"),
    (&["undo", "revert"], "rollback"),
    (&["cluster-health", "health", "status"], "endpoint"),
];

/// Words that people try in quoratectl, and the commands that they need.
const ELSEWHERE: &[(&str, &str)] = &[
    ("restore", "quorateutl member restore"),
    ("member restore", "quorateutl member restore"),
    ("member force", "quorateutl member force"),
    ("member export", "quorateutl member export"),
    ("member set-aside", "quorateutl member set-aside"),
    ("backup", "quoratectl snapshot save' or 'quorateutl backup"),
    ("setup", "quorateutl setup"),
];

/// Flags that people try because another command has them: the command, the flag, and what to do instead.
const OTHER_FLAGS: &[(&str, &str, &str)] = &[
    ("backup init", "--from", "Use --destination."),
    (
        "backup init",
        "--config-file",
        "Give the backup location with --destination.",
    ),
    (
        "backup choose",
        "--config-file",
        "Give the backup location with --from.",
    ),
    ("backup prune", "--dry-run", PREVIEWS),
    ("backup restore-prefix", "--dry-run", PREVIEWS),
    (
        "split-brain show",
        "--config-file",
        "Give the member's data directory with --data-dir.",
    ),
    (
        "split-brain keep",
        "--config-file",
        "Give the member's data directory with --data-dir.",
    ),
    (
        "member set-aside",
        "--data-dir",
        "Give the member's configuration file with --config-file.",
    ),
];
const PREVIEWS: &str = "Without --apply, the command only shows a preview.";
pub(crate) const TTL_FORMS: &str = "A TTL is a number of seconds, or a duration such as 30s, 5m or 7d.";

/// Returns what to do about an unknown flag of `command`, which begins with the name of the program.
fn flag_advice(command: &str, flag: &str, has_similar: bool) -> Option<&'static str> {
    let (_, path) = command.split_once(' ')?;
    let known = OTHER_FLAGS
        .iter()
        .find(|known| (known.0, known.1) == (path, flag));
    let runs_commands = ["lock", "register"].contains(&path) && !has_similar;
    let dashes =
        runs_commands.then_some("If the flag is meant for your command, put -- before that command.");
    known.map(|known| known.2).or(dashes)
}

/// Converts a parse error to cobra's message, with a suggestion for a mistyped command or flag. Prints the help if the
/// error is a request for it.
pub(crate) fn parse_failure(error: &clap::Error, grammar: &clap::Command) -> Failure {
    let name = grammar.get_name();
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    if is_help(error) {
        let text = error.render();
        let text = match is_terminal() && std::env::var_os("NO_COLOR").is_none() {
            true => text.ansi().to_string(),
            false => text.to_string(),
        };
        // A closed pipe does not matter to help.
        _ = write_styled(format!("{}\n", text.trim_end()).as_bytes());
        return Failure::silent(0);
    }
    let given = context(ContextKind::InvalidArg);
    let message = match error.kind() {
        ErrorKind::InvalidSubcommand => {
            let command = context(ContextKind::InvalidSubcommand);
            format!("unknown command {} for \"{name}\"", go::quote(command.as_bytes()))
        }
        ErrorKind::UnknownArgument if given.starts_with("--") => format!("unknown flag: {given}"),
        ErrorKind::UnknownArgument => {
            let letter = given.trim_start_matches('-').chars().next().unwrap_or('-');
            format!("unknown shorthand flag: '{letter}' in {given}")
        }
        ErrorKind::InvalidValue if context(ContextKind::InvalidValue).is_empty() => {
            format!("flag needs an argument: {}", flag(&given))
        }
        ErrorKind::ValueValidation | ErrorKind::InvalidValue => {
            let flag = flag(&given);
            let value = go::quote(context(ContextKind::InvalidValue).as_bytes());
            let reason = match error.get(ContextKind::ValidValue) {
                Some(ContextValue::Strings(words)) => format!("must be one of {}", words.join(", ")),
                _ => error.source().map(ToString::to_string).unwrap_or_default(),
            };
            format!("invalid argument {value} for \"{flag}\" flag: {reason}")
        }
        ErrorKind::MissingRequiredArgument => {
            let names: Vec<String> = match error.get(ContextKind::InvalidArg) {
                Some(ContextValue::Strings(names)) => names.iter().map(|name| flag_name(name)).collect(),
                _ => Vec::new(),
            };
            format!("required flag(s) {} not set", names.join(", "))
        }
        _ => error.kind().to_string(),
    };
    let command = command_name(&context(ContextKind::Usage)).unwrap_or_else(|| name.to_owned());
    let typed = context(ContextKind::InvalidSubcommand).to_ascii_lowercase();
    let suggested = match error.kind() {
        ErrorKind::InvalidSubcommand => similar(grammar, &command, &typed),
        _ => match error.get(ContextKind::SuggestedArg) {
            Some(ContextValue::String(argument)) => Some(flag(argument).to_owned()),
            _ => None,
        },
    };
    let advice = flag_advice(&command, &given, suggested.is_some());
    let suggested = match advice.filter(|_| error.kind() == ErrorKind::UnknownArgument) {
        Some(advice) => format!("{advice}\n"),
        None => suggested.map_or(String::new(), |word| format!("Did you mean '{word}'?\n")),
    };
    Failure::error(format!("{message}\n{suggested}Run '{command} --help' for usage."))
}

/// Returns the subcommand of `path` that is a synonym of `typed`, or else the most similar one with at most two typing
/// errors. clap's own suggestions miss swapped letters in short names.
fn similar(grammar: &clap::Command, path: &str, typed: &str) -> Option<String> {
    let parents = path.split(' ').skip(1);
    let parent = parents.fold(grammar, |parent, name| {
        parent.find_subcommand(name).unwrap_or(parent)
    });
    let line = Vec::from_iter(path.split(' ').skip(1).chain([typed])).join(" ");
    if let Some((_, command)) = ELSEWHERE.iter().find(|(words, _)| *words == line) {
        return Some((*command).to_owned());
    }
    let mut synonyms = SYNONYMS.iter().filter(|(words, _)| words.contains(&typed));
    if let Some((_, name)) = synonyms.find(|(_, name)| parent.find_subcommand(name).is_some()) {
        return Some((*name).to_owned());
    }
    let errors = |name: &str| strsim::damerau_levenshtein(name, typed);
    let names = parent.get_subcommands().map(clap::Command::get_name);
    let nearest = names.min_by_key(|name| errors(name))?;
    (errors(nearest) <= 2.min(typed.len() / 2)).then(|| nearest.to_owned())
}

/// Returns `--lease` of `--lease <LEASE>`.
fn flag(shown: &str) -> &str {
    shown.split([' ', '[', '=']).next().unwrap_or(shown)
}

/// Returns `quoratectl get` of `Usage: quoratectl get [OPTIONS] [ARGS]...`.
fn command_name(usage: &str) -> Option<String> {
    let words = usage.trim_start().strip_prefix("Usage:")?.split_whitespace();
    let names: Vec<&str> = words
        .take_while(|word| !word.starts_with(['[', '<', '-']))
        .collect();
    Some(names.join(" ")).filter(|command| !command.is_empty())
}

/// Returns `"data-dir"` of `--data-dir <DATA_DIR>`.
fn flag_name(shown: &str) -> String {
    let name = shown.split(' ').next().unwrap_or(shown);
    go::quote(name.trim_start_matches('-').as_bytes())
}

/// Parses a number as Go's flags do, with Go's message for an invalid one. A leading zero does not make it octal.
pub fn parse_int(text: &str) -> Result<i64, String> {
    static WARNING: std::sync::Once = std::sync::Once::new();
    let quoted = go::quote(text.as_bytes());
    let number = go::parse_integer(text)
        .ok_or_else(|| format!("strconv.ParseInt: parsing {quoted}: invalid syntax"))?;
    if text.starts_with('0') && i64::from_str_radix(text, 8).is_ok_and(|octal| octal != number) {
        // A command line can be parsed several times.
        WARNING.call_once(|| {
            print_error!("Warning: {quoted} is read as {number}. etcd's tools read it as an octal number.")
        });
    }
    Ok(number)
}

/// Parses a size or a count. A negative one means 0.
pub(crate) fn parse_size(text: &str) -> Result<usize, String> {
    // Sizes can exceed Go's signed range.
    parse_int(text)
        .map(|number| number.try_into().unwrap_or(0))
        .or_else(|error| text.parse().map_err(|_| error))
}

/// Returns the seconds of a duration with a unit, rounded up because leases count whole seconds.
pub(crate) fn ttl_with_unit(text: &str) -> Option<i64> {
    let nanos = go::parse_duration(text).ok()?.as_nanos();
    nanos.div_ceil(1_000_000_000).try_into().ok()
}

/// Parses a TTL: a number of seconds as Go's flags take it, or a duration.
pub(crate) fn parse_ttl(text: &str) -> Result<i64, String> {
    parse_int(text).or_else(|error| ttl_with_unit(text).ok_or_else(|| format!("{error}\n{TTL_FORMS}")))
}

/// Parses a TTL that has no default for 0: a decimal number of seconds, or a duration.
pub(crate) fn parse_positive_ttl(text: &str) -> Result<u32, String> {
    let seconds = text
        .parse()
        .ok()
        .or_else(|| ttl_with_unit(text))
        .ok_or(TTL_FORMS)?;
    let seconds = u32::try_from(seconds).ok().filter(|seconds| *seconds > 0);
    seconds.ok_or_else(|| format!("the TTL must be between 1 and {} seconds", u32::MAX))
}

/// Parses a decimal number of seconds, or a duration.
pub(crate) fn parse_seconds(text: &str) -> Result<Duration, String> {
    match text.parse() {
        Ok(seconds) => Ok(Duration::from_secs(seconds)),
        Err(_) => go::parse_duration(text),
    }
}

/// Parses a timeout. A negative one means 0.
pub(crate) fn parse_timeout(text: &str) -> Result<Duration, String> {
    match text.strip_prefix('-').map(go::parse_duration) {
        Some(Ok(_)) => Ok(Duration::ZERO),
        _ => go::parse_duration(text),
    }
}

/// Returns the arguments with the names of the command at the front, unless they are there. cobra finds the command
/// first, so its flags can precede it: `--limit 1 get`.
pub(crate) fn with_command_first(args: &[OsString], grammar: &clap::Command) -> Option<Vec<OsString>> {
    let mut moved = args.to_vec();
    let mut path = vec![grammar];
    let mut at = 1;
    while let Some(word) = args.get(at).filter(|word| *word != "--") {
        let word = word.to_string_lossy();
        if word.starts_with('-') {
            let is_named = |arg: &&Arg| match word.strip_prefix("--") {
                Some(long) => arg.get_long() == Some(long),
                None => arg.get_short() == word.chars().nth(1),
            };
            let known = path
                .iter()
                .flat_map(|command| command.get_arguments())
                .find(is_named);
            let is_alone = !word.contains('=') && (word.starts_with("--") || word.len() == 2);
            // As in cobra, a flag that is not known yet has a value. But `--prefix get del` must not delete.
            if is_alone && !known.is_some_and(Arg::is_require_equals_set) {
                at += 1;
                let value = args
                    .get(at)
                    .and_then(|value| path[path.len() - 1].find_subcommand(value));
                if known.is_none() && value.is_some() {
                    return None;
                }
            }
        } else {
            let parent = path[path.len() - 1];
            let abbreviated = || {
                parent
                    .get_subcommands()
                    .find(|sub| sub.get_name().starts_with(&*word))
            };
            let Some(command) = parent.find_subcommand(&*word).or_else(abbreviated) else {
                break;
            };
            moved[path.len()..=at].rotate_right(1);
            path.push(command);
        }
        at += 1;
    }
    (moved != args).then_some(moved)
}

/// Returns the arguments without the value of the flag for help that `error` is about. To cobra, it is a boolean flag.
pub(crate) fn with_plain_help(args: &[OsString], error: &clap::Error) -> Option<Vec<OsString>> {
    let flag = error.get(ContextKind::InvalidArg)?.to_string();
    let value = |arg: &OsString| go::parse_bool(arg.to_str()?.strip_prefix("--help=")?).ok();
    let at = args
        .iter()
        .position(|arg| flag == "--help" && value(arg).is_some())?;
    let mut args = args.to_vec();
    if value(&args.remove(at))? {
        args.insert(at, "--help".into());
    }
    Some(args)
}

/// Replaces `--version`, which cobra's commands do not have, with the command `version`.
pub fn accept_version_flag(mut args: Vec<OsString>) -> Vec<OsString> {
    if let [_, flag] = &mut args[..]
        && flag == "--version"
    {
        *flag = "version".into();
    }
    args
}

/// Returns `theirs` if the program is installed under that name, else `ours`.
pub fn program_name(theirs: &str, ours: &str) -> String {
    let called = std::env::args_os().next();
    let name = called
        .as_deref()
        .map(Path::new)
        .and_then(Path::file_name)
        .and_then(OsStr::to_str);
    match name {
        Some(name) if name == theirs => theirs.to_owned(),
        _ => ours.to_owned(),
    }
}

/// Returns `etcdctl` if the program is installed under that name, else `quoratectl`.
pub(crate) fn ctl_name() -> String {
    program_name("etcdctl", "quoratectl")
}
