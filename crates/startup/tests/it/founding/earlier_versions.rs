//! The rules that keep histories apart when a peer sends no lineage.

use startup::founding::{
    EMPTY_REVISION, Founder, FoundingBug, FoundingId, LISTEN_TIME, Quorum, Record, Stage, Start, View,
};

fn founder(member: u64, revision: i64) -> Founder {
    let view = View {
        members: (1..=3).map(|id| (id, false)).collect(),
        revision,
        ..View::default()
    };
    let record = Record::at_start(None, (7, member), Start::Found, member);
    Founder::new(record, view, Quorum::Majority, member.into())
}

/// Returns whether two of three founders agree on an ID.
fn agree(mut one: Founder, mut two: Founder) -> bool {
    for _ in 0..10 {
        one.tick(LISTEN_TIME);
        two.on_status(one.status().clone(), LISTEN_TIME);
        one.on_status(two.status().clone(), LISTEN_TIME);
    }
    one.record().stage.id().or(two.record().stage.id()).is_some()
}

#[test]
fn messages_of_another_founding_are_refused() {
    let [own, other] = [1, 2].map(|id| Stage::Identified(FoundingId(id)));
    assert!(own.accepts(Some(own)) && own.accepts(None));
    assert!(!own.accepts(Some(other)) && !Stage::New.accepts(Some(own)));
}

#[test]
fn a_call_of_the_previous_cluster_holds_empty_members_back() {
    assert!(agree(founder(1, EMPTY_REVISION), founder(2, EMPTY_REVISION)));
    let mut called = founder(2, EMPTY_REVISION);
    called.on_call(99);
    assert!(!agree(founder(1, EMPTY_REVISION), called));
}

#[test]
fn members_with_different_snapshots_found_no_cluster() {
    assert!(agree(founder(1, 10), founder(2, 10)));
    assert!(!agree(founder(1, 10), founder(2, 20)));
}

support::seeded_bugs::ignored_unless_on! {
    /// The simulator finds the other bugs of a founding.
    #[test]
    fn bugs_that_lineages_hide_are_found() {
        let tests: [(FoundingBug, fn()); 3] = [
            (FoundingBug::IdNotCompared, messages_of_another_founding_are_refused),
            (FoundingBug::OldClusterIgnored, a_call_of_the_previous_cluster_holds_empty_members_back),
            (FoundingBug::RevisionNotCompared, members_with_different_snapshots_found_no_cluster),
        ];
        for (bug, test) in tests {
            let fails = || std::panic::catch_unwind(test).is_err();
            assert_eq!(support::seeded_bugs::local::undetected([bug.path()].into_iter(), fails), [""; 0]);
        }
    }
}
