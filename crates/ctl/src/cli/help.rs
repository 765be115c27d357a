//! Documentation of the commands that the grammar does not contain.

use super::Cli;
use crate::command::access::{auth, role, user};
use crate::command::cluster::{
    alarm, defrag, downgrade, endpoint, events, member, move_leader, snapshot, top,
};
use crate::command::coordination::{elect, lease, lock, locks, register, services};
use crate::command::exploration::{diff, du, history, search, tree};
use crate::command::keys::{compact, delete, get, put, txn, watch};
use crate::command::transfer::{export, import, rollback};
use crate::command::{check, completion, make_mirror, migrate, site};
use crate::grammar::ctl_name;
use crate::manual::{self, Group, Page};
use crate::{ui, web};
use clap::CommandFactory;

/// Commands in the overview.
pub const GROUPS: &[Group] = &[
    (
        "Keys and values:",
        &["get", "put", "del", "txn", "watch", "compaction"],
    ),
    (
        "Exploration:",
        &["console", "tree", "du", "search", "history", "diff"],
    ),
    ("Undo, export and import:", &["rollback", "export", "import"]),
    (
        "Leases, locks and elections:",
        &["lease", "register", "lock", "elect", "locks", "services"],
    ),
    (
        "Cluster maintenance:",
        &[
            "top",
            "events",
            "endpoint",
            "member",
            "move-leader",
            "site",
            "alarm",
            "defrag",
            "snapshot",
        ],
    ),
    ("Authentication:", &["auth", "user", "role"]),
    (
        "Tools:",
        &[
            "make-mirror",
            "migrate",
            "check",
            "completion",
            "options",
            "version",
        ],
    ),
];

/// Global flags that the overview shows.
pub const COMMON: &[&str] = &["endpoints", "write-out", "user", "cacert", "cert", "key"];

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

const TOOLS: &[Page] = &[
    OVERVIEW,
    Page {
        path: "version",
        args: &[],
        examples: &[("Print the version", "quoratectl version")],
    },
    Page {
        path: "options",
        args: &[],
        examples: &[(
            "Set a flag for the rest of the shell session",
            "export ETCDCTL_ENDPOINTS=10.0.0.1:2379,10.0.0.2:2379",
        )],
    },
];

/// Returns the documentation pages of all commands.
pub fn pages() -> Vec<Page> {
    [
        TOOLS,
        alarm::PAGES,
        auth::PAGES,
        check::PAGES,
        compact::PAGES,
        completion::PAGES,
        defrag::PAGES,
        delete::PAGES,
        diff::PAGES,
        downgrade::PAGES,
        du::PAGES,
        elect::PAGES,
        endpoint::PAGES,
        events::PAGES,
        export::PAGES,
        get::PAGES,
        history::PAGES,
        import::PAGES,
        lease::PAGES,
        lock::PAGES,
        locks::PAGES,
        register::PAGES,
        make_mirror::PAGES,
        member::PAGES,
        migrate::PAGES,
        move_leader::PAGES,
        put::PAGES,
        role::PAGES,
        rollback::PAGES,
        search::PAGES,
        services::PAGES,
        site::PAGES,
        snapshot::PAGES,
        top::PAGES,
        tree::PAGES,
        txn::PAGES,
        ui::PAGES,
        user::PAGES,
        watch::PAGES,
        web::PAGES,
    ]
    .concat()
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

    #[test]
    fn every_command_is_in_one_group_or_hidden() {
        let grammar = Cli::command();
        let mut grouped: Vec<&str> = GROUPS
            .iter()
            .flat_map(|(_, commands)| *commands)
            .copied()
            .collect();
        let listed = grammar.get_subcommands().filter(|command| !command.is_hide_set());
        let mut commands: Vec<&str> = listed.map(clap::Command::get_name).collect();
        grouped.sort();
        commands.sort();
        assert_eq!(grouped, commands);
    }
}
