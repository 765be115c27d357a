//! The commands of the binary besides running a member.

/// Shells for which there is a completion script.
pub(crate) const SHELLS: &[&str] = &["bash", "zsh", "fish"];

/// A command: the first word after `quorate`.
pub(crate) struct Command {
    /// The word.
    pub(crate) name: &'static str,
    /// Its arguments, as help shows them.
    pub(crate) arguments: &'static str,
    /// Words that shells complete after it.
    pub(crate) words: &'static [&'static str],
    /// Description.
    pub(crate) help: &'static str,
}

/// All commands, in the order in which help prints them.
pub(crate) const COMMANDS: &[Command] = &[
    Command {
        name: "dev",
        arguments: "[--load] [--keep]",
        words: &["--sample", "--load", "--keep", "--port", "--verbose", "--help"],
        help: "Run a temporary three-member cluster with a prompt",
    },
    Command {
        name: "check",
        arguments: "[FLAGS | --pid PID]",
        words: &["--pid", "--config-file", "--strict-config", "--help"],
        help: "Check settings and certificates without starting a member",
    },
    Command {
        name: "gateway",
        arguments: "start",
        words: &["start"],
        help: "Run a TCP proxy in front of a cluster",
    },
    Command {
        name: "grpc-proxy",
        arguments: "start",
        words: &["start"],
        help: "Run a proxy that coalesces watches and caches reads",
    },
    Command {
        name: "completion",
        arguments: "bash|zsh|fish",
        words: SHELLS,
        help: "Print a shell completion script",
    },
    Command {
        name: "man",
        arguments: "",
        words: &[],
        help: "Print the man page. View it with `quorate man | man -l -`",
    },
];
