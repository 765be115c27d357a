//! The flags of `quorate dev`.

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use std::path::PathBuf;

/// Run a temporary three-member cluster on this machine, with an interactive prompt.
///
/// The data is deleted on exit. You can also pipe in commands. If one fails, the cluster stops and
/// returns that command's exit code.
///
/// The commands below are for a program that runs under quorate dev. Those that act on a member
/// print its name. They return when they have taken effect and, if a quorum is left, it has a leader.
#[derive(Parser, PartialEq, Eq, Debug)]
#[command(
    name = "quorate dev",
    bin_name = "quorate dev",
    max_term_width = 100,
    args_conflicts_with_subcommands = true,
    disable_help_subcommand = true,
    after_help = "Examples:
  quorate dev                     # Start a cluster, then type \"help\" at the prompt
  quorate dev --sample            # Start with some keys to explore
  quorate dev --load              # Start with background traffic
  echo 'put a b' | quorate dev    # Run commands and exit
  quorate dev -- go test ./...    # Run a program with ETCDCTL_ENDPOINTS set
  quorate dev --keep              # Keep the data for the next run with --keep"
)]
pub(crate) struct Args {
    /// First of the three client ports, or 0 for free ones [default: the first free ports from 23790]
    #[arg(long, value_parser = clap::value_parser!(u16).range(..=65533))]
    pub(crate) port: Option<u16>,
    /// Generate background traffic: puts, gets, watches and leases
    #[arg(long)]
    pub(crate) load: bool,
    /// Start with sample data: configuration with a history, services with leases, and an election
    #[arg(long)]
    pub(crate) sample: bool,
    /// Keep the data between runs, in DIR or ~/.local/share/quorate/dev
    #[arg(long, value_name = "DIR", num_args = 0..=1, require_equals = true)]
    pub(crate) keep: Option<Option<PathBuf>>,
    /// Also print the members' logs to the terminal
    #[arg(long)]
    pub(crate) verbose: bool,
    /// Program to run instead of the prompt, with its arguments. The cluster stops when it exits
    #[arg(last = true, value_name = "PROGRAM")]
    pub(crate) program: Vec<String>,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

#[derive(Subcommand, PartialEq, Eq, Debug)]
pub(crate) enum Command {
    /// Show the members and which of them leads
    Status,
    /// Stop a member as a crash would
    Kill(Target),
    /// Make a member hang, with its connections open
    Freeze(Target),
    /// Let a frozen member continue
    Resume(Target),
    /// Start a member again, killing it first if necessary
    Restart(Target),
}

#[derive(clap::Args, PartialEq, Eq, Debug)]
pub(crate) struct Target {
    /// A number from 1 to 3, a name such as m2, or "leader"
    member: String,
}

impl Command {
    /// Returns the name of the command, and its member or an empty string.
    pub(crate) fn words(&self) -> (&str, &str) {
        match self {
            Command::Status => ("status", ""),
            Command::Kill(target) => ("kill", &target.member),
            Command::Freeze(target) => ("freeze", &target.member),
            Command::Resume(target) => ("resume", &target.member),
            Command::Restart(target) => ("restart", &target.member),
        }
    }
}

impl Args {
    /// Parses the arguments after `quorate dev`.
    pub(crate) fn parse_from(args: Vec<String>) -> Result<Args, clap::Error> {
        let args = std::iter::once("quorate dev".to_owned()).chain(args);
        let matches = Args::command().try_get_matches_from(args)?;
        Args::from_arg_matches(&matches)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Args, clap::Error> {
        Args::parse_from(line.split_whitespace().map(str::to_owned).collect())
    }

    /// `--keep` with a separate value would take the next flag or a program for a directory.
    #[test]
    fn the_directory_of_keep_is_optional() {
        let keep = |line| parse(line).unwrap().keep;
        assert_eq!(keep(""), None);
        assert_eq!(keep("--keep --load"), Some(None));
        assert_eq!(keep("--keep=/d"), Some(Some("/d".into())));
        assert_eq!(parse("--keep -- make test").unwrap().program, ["make", "test"]);
    }

    /// Fault: a program with the name of a command is taken for that command.
    #[test]
    fn commands_and_programs_are_told_apart() {
        let command = parse("freeze leader").unwrap().command.unwrap();
        assert_eq!(command.words(), ("freeze", "leader"));
        let args = parse("-- kill 1").unwrap();
        assert_eq!((args.command, args.program.len()), (None, 2));
        assert!(parse("kill").is_err() && parse("--load kill 1").is_err());
    }

    #[test]
    fn the_last_port_leaves_room_for_three() {
        assert!(parse("--port 65533").is_ok());
        assert!(parse("--port 65534").is_err());
        assert!(parse("--port 0").is_ok());
        assert!(parse("stray").is_err());
    }
}
