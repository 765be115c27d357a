//! The schedules in which this build is known to be worse than etcd.

use super::compare::Kind;
use clap::ValueEnum;
use std::sync::LazyLock;

pub(super) struct KnownFailure {
    pub(super) seed: u64,
    pub(super) kinds: Vec<Kind>,
}

pub(super) static KNOWN_FAILURES: LazyLock<Vec<KnownFailure>> = LazyLock::new(|| {
    let parse_kind = |name| Kind::from_str(name, false).expect("a kind of difference");
    let failures = rows().map(|[seed, kinds, _]| KnownFailure {
        seed: seed.parse().expect("a seed"),
        kinds: kinds.split(',').map(parse_kind).collect(),
    });
    failures.collect()
});

fn rows() -> impl Iterator<Item = [&'static str; 3]> {
    include_str!("../../known-failures.txt")
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(|line| {
            Vec::from_iter(line.splitn(3, " | "))
                .try_into()
                .expect("three columns")
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::twin::options::TwinOptions;
    use clap::{Args, Command, FromArgMatches};

    #[test]
    fn the_list_only_shrinks() {
        let kinds: usize = KNOWN_FAILURES.iter().map(|known| known.kinds.len()).sum();
        assert_eq!(
            (KNOWN_FAILURES.len(), kinds),
            (10, 19),
            "lower these numbers after a fix, and never raise them: a new failure needs a fix"
        );
    }

    /// Fault: a new procedure changes what every seed draws, and the replay then tests something else.
    #[test]
    fn each_seed_still_draws_its_schedule() {
        let command = TwinOptions::augment_args(Command::new("twin"));
        let matches = command.get_matches_from(["twin", "--etcd=etcd", "--known-failures"]);
        let options = TwinOptions::from_arg_matches(&matches).unwrap();
        let drawn = Vec::from_iter(options.seeds().map(|seed| options.schedule(seed).story));
        assert_eq!(drawn, Vec::from_iter(rows().map(|[_, _, story]| story)));
    }
}
