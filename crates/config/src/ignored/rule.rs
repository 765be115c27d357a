//! Decides whether an ignored setting stops the start.

/// What a member risks without a setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Stake {
    /// It uses another directory than the named one.
    Directory(Directories),
    /// Without data, it creates a cluster instead of finding the one that was meant.
    OtherMembers,
    /// Without data, it gets another name, ID or peer URL.
    Bootstrap,
    /// It makes no backup, or treats the membership differently, whether it has data or not.
    EveryStart,
}

/// The contents of the directory that is in effect, and of the one that the ignored setting names.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Directories {
    pub(crate) used_has_data: bool,
    pub(crate) named_has_data: bool,
}

/// How sure it is that the operator wants the ignored value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Origin {
    /// A flag beside a file, or a misspelling.
    Operator,
    /// A variable beside a file that leaves the setting open. Units, images and charts set variables by themselves.
    Environment,
    /// A variable beside a file that has its own value, or a key that a later line gives another value.
    Replaced,
}

/// Returns whether the member must not start. It `is_new` if its data directory has no member.
pub(super) fn refuses(stake: Stake, origin: Origin, is_new: bool) -> bool {
    match stake {
        Stake::Directory(found) if origin == Origin::Replaced => found.named_has_data && !found.used_has_data,
        Stake::Directory(found) => found.named_has_data || !found.used_has_data,
        Stake::OtherMembers => is_new,
        Stake::Bootstrap => is_new && origin == Origin::Operator,
        Stake::EveryStart => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    type Rule = fn(Stake, Origin, bool) -> bool;

    /// Starts a member twice from each state of both directories, and returns what goes wrong.
    fn violation(refuses: Rule) -> Option<&'static str> {
        let origins = [Origin::Operator, Origin::Environment, Origin::Replaced];
        let states = [[false, false], [false, true], [true, false], [true, true]];
        let mut cases = origins
            .into_iter()
            .flat_map(|origin| states.map(|state| (origin, state)));
        cases.find_map(|(origin, [used, named_has_data])| {
            let starts = |used_has_data: bool| {
                let found = Directories {
                    used_has_data,
                    named_has_data,
                };
                !refuses(Stake::Directory(found), origin, !used_has_data)
            };
            let ignores = |stake| !refuses(stake, origin, !used);
            let is_chosen = origin == Origin::Replaced;
            let faults = [
                (
                    starts(used) && !used && named_has_data,
                    "starts empty beside the data",
                ),
                (
                    starts(used) && !used && !is_chosen,
                    "writes to a directory that nobody named",
                ),
                (
                    starts(used) && named_has_data && !is_chosen,
                    "guesses which data is meant",
                ),
                (starts(used) && !starts(true), "stops at a restart"),
                (
                    !starts(used) && !named_has_data && (used || is_chosen),
                    "stops without a reason",
                ),
                (!used && ignores(Stake::OtherMembers), "creates a second cluster"),
                (
                    used && !ignores(Stake::OtherMembers),
                    "stops a member that knows its cluster",
                ),
                (
                    origin != Origin::Operator && !ignores(Stake::Bootstrap),
                    "stops for a unit's ETCD_NAME",
                ),
                (ignores(Stake::EveryStart), "makes no backup"),
            ];
            faults.iter().find(|fault| fault.0).map(|fault| fault.1)
        })
    }

    #[test]
    fn a_member_neither_leaves_its_data_nor_stops_without_a_reason() {
        assert_eq!(violation(refuses), None);
    }

    #[test]
    fn seeded_bugs_are_found() {
        let bugs: [(Rule, &str); 4] = [
            (
                |stake, origin, is_new| match (stake, origin) {
                    (Stake::Directory(_), Origin::Replaced) => false,
                    _ => refuses(stake, origin, is_new),
                },
                "starts empty beside the data",
            ),
            (
                |stake, origin, is_new| {
                    (is_new || stake == Stake::EveryStart) && refuses(stake, origin, is_new)
                },
                "guesses which data is meant",
            ),
            (
                |stake, origin, _| refuses(stake, origin, true),
                "stops a member that knows its cluster",
            ),
            (
                |stake, _, is_new| refuses(stake, Origin::Operator, is_new),
                "stops for a unit's ETCD_NAME",
            ),
        ];
        for (rule, fault) in bugs {
            assert_eq!(violation(rule), Some(fault));
        }
    }
}
