//! The flags of `quorate dev`.

use clap::{CommandFactory, FromArgMatches, Parser};
use std::path::PathBuf;

/// Run a temporary three-member cluster on this machine, with an interactive prompt.
///
/// The data is deleted on exit. You can also pipe in commands. If one fails, the cluster stops and
/// returns that command's exit code.
#[derive(Parser, PartialEq, Eq, Debug)]
#[command(
    name = "quorate dev",
    bin_name = "quorate dev",
    max_term_width = 100,
    after_help = "Examples:
  quorate dev                     # Start a cluster, then type \"help\" at the prompt
  quorate dev --sample            # Start with some keys to explore
  quorate dev --load              # Start with background traffic
  echo 'put a b' | quorate dev    # Run commands and exit
  quorate dev -- go test ./...    # Run a program with ETCDCTL_ENDPOINTS set
  quorate dev --keep              # Keep the data for the next run with --keep"
)]
pub struct Args {
    /// First of the three client ports [default: the first free ports from 23790]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65533))]
    pub port: Option<u16>,
    /// Generate background traffic: puts, gets, watches and leases
    #[arg(long)]
    pub load: bool,
    /// Start with sample data: configuration with a history, services with leases, and an election
    #[arg(long)]
    pub sample: bool,
    /// Keep the data between runs, in DIR or ~/.local/share/quorate/dev
    #[arg(long, value_name = "DIR", num_args = 0..=1, require_equals = true)]
    pub keep: Option<Option<PathBuf>>,
    /// Also print the members' logs to the terminal
    #[arg(long)]
    pub verbose: bool,
    /// Program to run instead of the prompt, with its arguments. The cluster stops when it exits
    #[arg(last = true, value_name = "PROGRAM")]
    pub program: Vec<String>,
}

impl Args {
    /// Parses the arguments after `quorate dev`.
    pub fn parse_from(args: Vec<String>) -> Result<Args, clap::Error> {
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

    #[test]
    fn the_last_port_leaves_room_for_three() {
        assert!(parse("--port 65533").is_ok());
        assert!(parse("--port 65534").is_err());
        assert!(parse("--port 0").is_err());
        assert!(parse("stray").is_err());
    }
}
