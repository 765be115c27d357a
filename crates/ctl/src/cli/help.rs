//! Documentation of the commands that the grammar does not contain.

use super::{Cli, table};
use crate::grammar::ctl_name;
use crate::manual::{self, Page};
use clap::CommandFactory;

/// Global flags that the overview shows.
pub(crate) const COMMON: &[&str] = &["endpoints", "write-out", "user", "cacert", "cert", "key"];

const OVERVIEW: Page = Page {
    path: "",
    args: &[],
    examples: &[
        (
            "Write, read and watch a key",
            "quoratectl put greeting hello\nquoratectl get greeting\nquoratectl watch greeting",
        ),
        (
            "Show the state of a cluster",
            "quoratectl --endpoints=10.0.0.1:2379,10.0.0.2:2379 endpoint status -w table",
        ),
    ],
};

/// Returns the documentation pages of all commands.
pub(crate) fn pages() -> Vec<Page> {
    [vec![OVERVIEW], table::PAGES.concat()].concat()
}

/// Returns the documented form of the grammar, see [`manual`].
pub fn documented() -> clap::Command {
    let grammar = Cli::command().name(ctl_name()).mut_args(|arg| arg.hide(true));
    manual::document(&grammar, &pages())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Calls `check` with the path of each command that has no subcommands.
    fn each(command: &clap::Command, path: &str, check: &mut impl FnMut(&str, &clap::Command)) {
        for sub in command.get_subcommands() {
            let path = format!("{path} {}", sub.get_name());
            each(sub, path.trim_start(), check);
        }
        if !command.has_subcommands() {
            check(path, command);
        }
    }

    #[test]
    fn every_command_has_named_arguments_and_an_example() {
        documented().debug_assert();
        let pages = pages();
        each(&Cli::command(), "", &mut |path, command| {
            let page = pages.iter().find(|page| page.path == path);
            let page = page.unwrap_or_else(|| panic!("{path} has no page"));
            assert!(!page.examples.is_empty(), "{path} has no example");
            let takes_arguments = command.get_positionals().any(|arg| !arg.is_hide_set());
            assert_eq!(takes_arguments, !page.args.is_empty(), "arguments of {path}");
        });
    }
}
