//! The flags of `quorate dev`.

use clap::{CommandFactory, FromArgMatches, Parser};
use std::path::PathBuf;

/// Runs a throwaway cluster of three members on this machine, with a prompt for commands.
///
/// The data is deleted when the cluster ends. Lines from a pipe are executed without a prompt; the first one that fails
/// ends the run with its exit code.
#[derive(Parser, PartialEq, Eq, Debug)]
#[command(
    name = "quorate dev",
    bin_name = "quorate dev",
    max_term_width = 100,
    after_help = "Examples:
  quorate dev                           A cluster and a prompt; type \"help\" there
  quorate dev --sample                  The same, with some keys to explore
  quorate dev --load                    The same, with some traffic
  echo 'put a b' | quorate dev          Execute lines and exit
  quorate dev -- go test ./...          Run a program that finds the cluster in ETCDCTL_ENDPOINTS
  quorate dev --keep                    Keep the data; the next --keep continues with it"
)]
pub struct Args {
    /// First of the three ports for clients. By default the first free ones from 23790 on
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65533))]
    pub port: Option<u16>,
    /// Generate some traffic: puts, gets, watches and leases
    #[arg(long)]
    pub load: bool,
    /// Begin with sample data: configuration with a history, services with leases, and an election
    #[arg(long)]
    pub sample: bool,
    /// Keep the data, and continue with what is there. DIR is ~/.local/share/quorate/dev by default
    #[arg(long, value_name = "DIR", num_args = 0..=1, require_equals = true)]
    pub keep: Option<Option<PathBuf>>,
    /// Write the members' log to the terminal as well
    #[arg(long)]
    pub verbose: bool,
    /// Program to run instead of the prompt, with its arguments. The cluster ends with it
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
