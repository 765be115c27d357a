//! The workloads.

mod background;
mod external;
mod fill;
mod first_answer;
mod history;
mod kubernetes;
mod leases;
mod maintenance;
mod mixed;
mod put;
mod range;
mod space;
mod txn;
mod update;
mod watch;

use crate::load::runner::measure;
use crate::options::Options;
use crate::outcome::Outcome;
use crate::{Error, Result, roles};

/// A workload.
pub(crate) struct Workload {
    /// Name on the command line.
    pub name: &'static str,
    /// Description in one line.
    pub about: &'static str,
    /// Runs the workload.
    pub run: fn(&Options) -> Result<Outcome>,
}

const fn workload(name: &'static str, about: &'static str, run: fn(&Options) -> Result<Outcome>) -> Workload {
    Workload { name, about, run }
}

/// All workloads. Those that read keys first write the missing ones.
pub(crate) const ALL: &[Workload] = &[
    workload(
        "fill",
        "write --keys keys in transactions of --limit [100]",
        fill::run,
    ),
    workload("put", "write single keys", put::run),
    workload("get", "read single keys, linearizable", |options| {
        range::run(options, range::Shape::key())
    }),
    workload(
        "get-serializable",
        "read single keys from the member's own state",
        |options| range::run(options, range::Shape::key().serializable()),
    ),
    workload(
        "range",
        "read --limit [1000] keys from a random one on",
        |options| range::run(options, range::Shape::interval(options.limit.unwrap_or(1000))),
    ),
    workload(
        "page",
        "read --limit [500] keys from a random one on, and count the rest",
        |options| range::run(options, range::Shape::page(options.limit.unwrap_or(500))),
    ),
    workload("count", "count all keys", |options| {
        range::run(options, range::Shape::count())
    }),
    workload(
        "keys-only",
        "read --limit [1000] keys without their values",
        |options| {
            range::run(
                options,
                range::Shape::interval(options.limit.unwrap_or(1000)).keys_only(),
            )
        },
    ),
    workload(
        "list",
        "read pages of --limit [500] at the revision of the start, while --background puts a second go on",
        range::list,
    ),
    workload(
        "behind-deleted",
        "read the first key after all others were deleted",
        |options| history::behind_deleted(options, false),
    ),
    workload("behind-compacted", "the same after a compaction", |options| {
        history::behind_deleted(options, true)
    }),
    workload(
        "count-old",
        "count all keys at a revision after which each has changed",
        |options| history::at_old_revision(options, true),
    ),
    workload(
        "range-old",
        "read --limit [1000] keys at such a revision",
        |options| history::at_old_revision(options, false),
    ),
    workload("range-stream", "read all keys through RangeStream", |options| {
        range::run(options, range::Shape::stream())
    }),
    workload(
        "cas",
        "compare a key's revision and write it, each client its own key",
        |options| measure(options, &|thread| Box::new(txn::Swap::new(options, thread))),
    ),
    workload(
        "txn",
        "transactions of --limit [100] operations, half gets, half puts",
        |options| {
            fill::filled(options)?;
            measure(options, &|_| Box::new(txn::Many::new(options)))
        },
    ),
    workload(
        "txn-read",
        "read-only transactions of --limit [2] gets",
        |options| {
            fill::filled(options)?;
            measure(options, &|_| Box::new(txn::Many::read_only(options)))
        },
    ),
    workload("mixed-90", "nine gets to one put", |options| {
        mixed::run(options, 90)
    }),
    workload("mixed-50", "a get to every put", |options| {
        mixed::run(options, 50)
    }),
    workload(
        "kubernetes",
        "what an API server sends: updates by revision, lists, gets",
        kubernetes::run,
    ),
    workload(
        "update",
        "read a key, then write it if its revision is unchanged",
        update::run,
    ),
    workload("lease-grant", "grant leases", |options| {
        measure(options, &|_| Box::new(leases::grant::Grant::new(options)))
    }),
    workload(
        "lease-keepalive",
        "renew leases, each client its own on a stream of its own",
        leases::keep_alive::run,
    ),
    workload(
        "lease-expiry",
        "--leases leases of the same --ttl with a key each: how long until all are gone, and puts meanwhile",
        leases::expiry::run,
    ),
    workload(
        "lock",
        "take and release one lock, all clients the same",
        leases::lock::run,
    ),
    workload(
        "watch-fan-out",
        "--watchers watchers of one key, written in a closed loop or at --rate",
        watch::fan_out::run,
    ),
    workload(
        "watch-delay",
        "one put at a time at the leader: the time from sending it to its event at one watcher",
        watch::fan_out::delay,
    ),
    workload(
        "watch-prefixes",
        "--watchers watchers of prefixes, a hundred to each",
        watch::fan_out::prefixes,
    ),
    workload(
        "watch-slow",
        "fan-out, while half of the connections are never read",
        watch::fan_out::slow,
    ),
    workload(
        "watch-catch-up",
        "--watchers watchers of --events past events",
        watch::catch_up::run,
    ),
    workload(
        "first-answer",
        "wait for a server that is starting: from its start (--server-pid) to its first linearizable answer",
        first_answer::run,
    ),
    workload(
        "compaction",
        "puts before and while all old revisions are compacted",
        maintenance::compaction,
    ),
    workload(
        "space",
        "compact, stay idle for --seconds, and measure --data-dir",
        space::run,
    ),
    workload(
        "defragment",
        "puts before and while the store is defragmented",
        maintenance::defragment,
    ),
    workload(
        "snapshot",
        "puts before and while a snapshot is taken",
        maintenance::snapshot,
    ),
    workload(
        "during-command",
        "puts before and while --command runs",
        maintenance::during_command,
    ),
    workload(
        "witness",
        "run etcd's program benchmark as --command with --total requests, and add the servers' costs",
        external::witness::run,
    ),
    workload(
        "failover",
        "puts before and after --fault stops another member: the longest wait, and the failed requests",
        external::failover::run,
    ),
];

/// Runs a workload, and adds the results that all workloads have.
pub(crate) fn run(workload: &Workload, options: &Options) -> Result<Outcome> {
    let mut options = options.clone();
    let mut term = None;
    if let Some(role) = options.at {
        let chosen = roles::find(&options.endpoints, role)?;
        term = Some(roles::status(&chosen)?.raft_term);
        (options.endpoints, options.other_endpoints) = options
            .endpoints
            .into_iter()
            .partition(|endpoint| *endpoint == chosen);
    }
    if options.prefill {
        fill::filled(&options)?;
    }
    let mut outcome = (workload.run)(&options)?;
    let status = match options.endpoints[0].starts_with("https://") {
        true => Default::default(),
        false => roles::status(&options.endpoints[0])?,
    };
    if term.is_some_and(|term| term != status.raft_term) {
        let reason = "there was an election during the run, so the role of --at may have changed";
        return Err(Error::Precondition(reason.to_owned()));
    }
    outcome.workload = workload.name.to_owned();
    outcome.label = options.label;
    outcome.command = std::env::args().collect::<Vec<_>>().join(" ");
    outcome.server_version = status.version;
    Ok(outcome)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        let names: std::collections::BTreeSet<_> = ALL.iter().map(|workload| workload.name).collect();
        assert_eq!(names.len(), ALL.len());
    }
}
