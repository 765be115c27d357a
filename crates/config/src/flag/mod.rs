//! Command-line flags: their names, value types and keys in a configuration file.

#[macro_use]
pub mod define;
pub(crate) mod experimental;
pub(crate) mod obsolete;
mod table;

use std::borrow::Cow;
use storage_engines::Engines;
pub(crate) use table::FLAGS;
pub use table::Values;

/// The form of a flag's value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Values that Go's ParseBool accepts; `--flag` alone means true.
    Bool,
    /// Any text.
    Text,
    /// Texts separated by commas; a YAML list in a file.
    List,
    /// A whole number without a sign.
    Unsigned,
    /// A whole number.
    Signed,
    /// Go's duration form (`1h2m`, `300ms`); a bare number in a file counts nanoseconds.
    Duration,
    /// One of these words.
    Word(&'static [&'static str]),
}

/// Whether Quorate implements a flag of etcd.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Support {
    /// Implemented.
    Full,
    /// Accepted and ignored: it tunes a part of etcd that Quorate does not have, such as bbolt's free list.
    NoEffect,
    /// Rejected if it is set: ignoring it could be dangerous.
    Missing,
}

/// One flag.
#[derive(Clone, Copy, Debug)]
pub struct Flag {
    /// Name without dashes.
    pub name: &'static str,
    /// Heading under which help shows it.
    pub group: &'static str,
    /// Form of the value.
    pub kind: Kind,
    /// Placeholder for the value in help, which names the unit of a number; see `Flag::placeholder`.
    pub value: &'static str,
    /// Value if the flag is not set.
    pub default: &'static str,
    /// Key in a configuration file, levels separated by dots; empty if a file cannot set the flag.
    pub key: &'static str,
    /// Whether it is implemented.
    pub support: Support,
    /// Description. A default that is not a constant is part of it, in brackets.
    pub help: &'static str,
}

impl Flag {
    /// Returns what help shows in place of the value; empty for flags without one.
    pub(crate) fn placeholder(&self) -> Cow<'static, str> {
        match self.kind {
            Kind::Word(words) if self.value.is_empty() => words.join("|").into(),
            _ => self.value.into(),
        }
    }

    /// Returns the description with the default in brackets.
    pub fn description(&self) -> String {
        let silent = self.default.is_empty() || self.default == "false" || self.help.ends_with(']');
        match silent {
            true => self.help.to_owned(),
            false => format!("{} [{}]", self.help, self.default),
        }
    }

    /// Returns the flag as a program with these engines has it.
    pub(crate) fn for_engines(&self, engines: Engines) -> Flag {
        let kind = match self.name {
            "storage-backend" => Kind::Word(engines.names()),
            _ => self.kind,
        };
        Flag { kind, ..*self }
    }

    /// Returns whether the value is the path of a file or a directory.
    pub(crate) fn is_path(&self) -> bool {
        matches!(self.value, "FILE" | "DIR")
    }
}

/// Returns the flag with this name.
pub(crate) fn find(name: &str) -> Option<&'static Flag> {
    FLAGS
        .iter()
        .find(|flag| flag.name == name)
        .or_else(|| experimental::find(name))
}

/// Returns the flag that this key of a configuration file sets.
pub(crate) fn find_key(key: &str) -> Option<&'static Flag> {
    FLAGS
        .iter()
        .find(|flag| !key.is_empty() && flag.key == key)
        .or_else(|| experimental::find(key))
}

/// Flags from etcd's first years that are still accepted and do nothing.
pub(crate) const IGNORED: &[&str] = &[
    "cluster-active-size",
    "cluster-remove-delay",
    "cluster-sync-interval",
    "config",
    "force",
    "max-result-buffer",
    "max-retry-attempts",
    "peer-heartbeat-interval",
    "peer-election-timeout",
    "retry-interval",
    "snapshot",
    "v",
    "vv",
    "test.coverprofile",
    "test.outputdir",
];

/// Keys that etcd's sample configuration file still contains, and that etcd 3.7 ignores too.
pub(crate) const IGNORED_KEYS: &[&str] = &[
    "discovery-fallback",
    "proxy",
    "proxy-dial-timeout",
    "proxy-failure-wait",
    "proxy-read-timeout",
    "proxy-refresh-interval",
    "proxy-write-timeout",
];

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn names_and_file_keys_are_unique() {
        let mut names = HashSet::new();
        let mut keys = HashSet::new();
        for flag in FLAGS {
            assert!(names.insert(flag.name), "{}", flag.name);
            assert!(flag.key.is_empty() || keys.insert(flag.key), "{}", flag.key);
        }
    }

    #[test]
    fn every_default_is_a_valid_value_of_its_flag() {
        for flag in FLAGS {
            crate::value::check(flag, flag.default).unwrap_or_else(|error| panic!("{}: {error}", flag.name));
        }
    }

    #[test]
    fn every_flag_that_does_something_is_described() {
        for flag in FLAGS.iter().filter(|flag| flag.support == Support::Full) {
            assert!(!flag.help.is_empty(), "{} has no description", flag.name);
            assert!(
                !flag.help.ends_with('.'),
                "{}: descriptions have no full stop",
                flag.name
            );
        }
    }
}
