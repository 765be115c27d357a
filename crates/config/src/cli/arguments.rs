//! The parser of command lines, for the member and for the proxies.

use crate::cli::suggest;
use crate::cli::usage_error::UsageError;
use crate::flag::{Flag, Kind, Support};
use crate::value;
use std::collections::BTreeMap;

/// The library whose syntax a command of etcd has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Syntax {
    /// Go's `flag`: one or two dashes, and the first other word ends the flags.
    Go,
    /// cobra: two dashes, and words may have any position.
    Cobra,
}

/// A command line, split into its parts.
#[derive(Default, Debug)]
pub(crate) struct Arguments {
    /// Names and unchecked values, in their order.
    pub(crate) flags: Vec<(String, String)>,
    /// The other arguments.
    pub(crate) words: Vec<String>,
}

/// Splits a command line. `kind_of` returns `None` for the name of a flag that does not exist.
pub(crate) fn split(
    args: impl IntoIterator<Item = String>,
    syntax: Syntax,
    kind_of: impl Fn(&str) -> Option<Kind>,
) -> Result<Arguments, UsageError> {
    let mut found = Arguments::default();
    let mut args = args.into_iter();
    while let Some(arg) = args.next() {
        let text = match (arg.strip_prefix("--"), arg.strip_prefix('-')) {
            (Some(""), _) => break,
            (Some(text), _) => text,
            (None, None | Some("")) => {
                found.words.push(arg);
                match syntax {
                    Syntax::Go => break,
                    Syntax::Cobra => continue,
                }
            }
            (None, Some(text)) if syntax == Syntax::Go || text == "h" => text,
            // The dash stays in the name, so that no flag matches.
            (None, Some(_)) => &arg,
        };
        let (name, inline) = match text.split_once('=') {
            Some((name, value)) => (name, Some(value.to_owned())),
            None => (text, None),
        };
        let value = match (name, kind_of(name), inline) {
            ("help", ..) => return Err(UsageError::Help),
            ("h", ..) => return Err(UsageError::ShortHelp),
            (_, None, _) => return Err(UsageError::UnknownFlag(name.to_owned())),
            (_, _, Some(value)) => value,
            (_, Some(Kind::Bool), None) => "true".to_owned(),
            (_, _, None) => args
                .next()
                .ok_or_else(|| UsageError::MissingValue(name.to_owned()))?,
        };
        found.flags.push((name.to_owned(), value));
    }
    found.words.extend(args);
    Ok(found)
}

/// Reads the arguments after `quorate COMMAND`, for a command whose only action is `start`. Returns the normalized values
/// by name, or `None` if help is requested. The errors are cobra's.
pub fn start_command(
    command: &str,
    flags: &'static [Flag],
    args: impl IntoIterator<Item = String>,
) -> Result<Option<BTreeMap<&'static str, String>>, String> {
    let find = |name: &str| flags.iter().find(|flag| flag.name == name);
    let arguments = match split(args, Syntax::Cobra, |name| find(name).map(|flag| flag.kind)) {
        Ok(arguments) => arguments,
        Err(UsageError::Help | UsageError::ShortHelp) => return Ok(None),
        Err(UsageError::UnknownFlag(name)) if name.starts_with('-') => {
            return Err(format!("unknown shorthand flag: {name}"));
        }
        Err(UsageError::UnknownFlag(name)) => {
            let hint = suggest::closest(&name, flags.iter().map(|flag| flag.name));
            let hint = hint.map(|meant| format!("; did you mean --{meant}?"));
            return Err(format!("unknown flag: --{name}{}", hint.unwrap_or_default()));
        }
        Err(UsageError::MissingValue(name)) => return Err(format!("flag needs an argument: --{name}")),
        Err(error) => return Err(error.to_string()),
    };
    let mut values: BTreeMap<_, String> = BTreeMap::new();
    for (name, given) in &arguments.flags {
        let Some(flag) = find(name) else { continue };
        let mut value = value::normalize(flag, given)
            .map_err(|reason| format!("invalid argument {given:?} for \"--{name}\" flag: {reason}"))?;
        if flag.support == Support::Missing && !value.is_empty() {
            return Err(format!("--{name} is not available in Quorate; remove it"));
        }
        // cobra appends to a list that is given several times.
        if let Some(earlier) = values.get(flag.name).filter(|_| flag.kind == Kind::List) {
            value = format!("{earlier},{value}");
        }
        values.insert(flag.name, value);
    }
    match arguments.words.first().map(String::as_str) {
        // etcd ignores further words, such as the `false` of `--auto-tls false`, and then does the opposite.
        Some("start") => match arguments.words.get(1) {
            None => Ok(Some(values)),
            Some(word) => Err(format!(
                "unexpected argument {word:?}; a flag that is true or false is written as --flag=false"
            )),
        },
        None => Ok(None),
        Some(other) => Err(format!("unknown command {other:?} for \"quorate {command}\"")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    crate::flags! {
        struct Values;
        "All" {
            "endpoints" List, "URLS", "a:1" => Full, "A list";
            "max-send-bytes" Signed, "BYTES", "7" => Full, "A size";
            "debug" Bool, "", "false" => Full, "A switch";
        }
    }

    fn parsed(line: &str) -> Result<Option<Values>, String> {
        let given = start_command("proxy", FLAGS, line.split_whitespace().map(str::to_owned))?;
        Ok(given.map(|given| Values::new(|name| given.get(name).map(String::as_str))))
    }

    #[test]
    fn a_repeated_list_keeps_all_its_values() {
        let values = parsed("--endpoints b:1,c:1 --debug start --endpoints=d:1 --max-send-bytes 2MiB");
        let values = values.unwrap().unwrap();
        assert_eq!(values.endpoints, ["b:1", "c:1", "d:1"]);
        assert_eq!((values.debug, values.max_send_bytes), (true, 2 << 20));
        assert_eq!(parsed("start --").unwrap().unwrap().endpoints, ["a:1"]);
    }

    #[test]
    fn errors_name_the_argument() {
        for (line, message) in [
            ("start -debug", "unknown shorthand flag: -debug"),
            ("start --debug false", "unexpected argument \"false\""),
            ("start --debug=maybe", "must be true or false"),
            ("stop", "unknown command \"stop\" for \"quorate proxy\""),
        ] {
            let error = parsed(line).unwrap_err();
            assert!(error.contains(message), "{error}");
        }
        assert_eq!(parsed("start -h"), Ok(None));
    }
}
