//! The rules of configuration changes are implemented twice, here and in the `raft` crate. Both must agree.

use bytes::Bytes;
use proptest::prelude::*;
use raft_engine::consensus::{AppliedChange, CoreOptions, Event, HardState, RaftCore, RecoveredState};
use raft_engine::{
    AppliedPosition, ChangeKind, ConfChange, ConfChangeResult, ConfChangeStep, Configuration, Transition,
};
use wal::Entry;

use crate::cluster::options;

fn change() -> impl Strategy<Value = ConfChange> {
    let kind = prop_oneof![
        Just(ChangeKind::AddVoter),
        Just(ChangeKind::AddLearner),
        Just(ChangeKind::Remove),
        Just(ChangeKind::Update),
    ];
    let step = (kind, 0..6u64).prop_map(|(kind, member)| ConfChangeStep { kind, member });
    let transition = prop_oneof![3 => Just(Transition::Auto), 1 => Just(Transition::Implicit), 1 => Just(Transition::Explicit)];
    (proptest::collection::vec(step, 0..4), transition, 0..3u64).prop_map(|(steps, transition, id)| {
        let id = if steps.len() == 1 && transition == Transition::Auto {
            id
        } else {
            0
        };
        ConfChange {
            id,
            steps,
            transition,
            context: Bytes::from_static(b"context"),
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 500, ..ProptestConfig::default() })]

    #[test]
    fn configuration_changes_match_the_raft_crate(changes in proptest::collection::vec(change(), 1..12)) {
        // The core compares each outcome with raft's and fails if they differ.
        let entries = (1..=changes.len() as u64).map(|index| Entry { kind: 0, index, term: 1, data: Bytes::new() });
        let recovered = RecoveredState {
            entries: entries.collect(),
            hard_state: HardState { term: 1, vote: 0, commit: changes.len() as u64 },
            ..RecoveredState::default()
        };
        let mut core = RaftCore::new(CoreOptions { id: 9, ..options() }, recovered).unwrap();
        while core.poll().is_some() {}
        let mut configuration = Configuration::default();
        for (change, index) in changes.into_iter().zip(1..) {
            let next = configuration.changed(&change);
            let result = if next.is_ok() { ConfChangeResult::Accepted } else { ConfChangeResult::Rejected };
            configuration = next.unwrap_or(configuration);
            let changes = vec![AppliedChange { index, change, result, configuration: configuration.clone() }];
            core.handle(Event::Applied { index, changes }).unwrap();
            let members: Vec<u64> = core.status().peers.iter().map(|peer| peer.id).collect();
            prop_assert_eq!(members, configuration.members());

            // A member can restart with this configuration, and encoding loses nothing.
            prop_assert_eq!(Configuration::decode(&configuration.encode()), Some(configuration.clone()));
            let applied = AppliedPosition { index: 7, term: 1, configuration: configuration.clone() };
            let recovered = RecoveredState { start: applied.clone(), applied, ..RecoveredState::default() };
            RaftCore::new(CoreOptions { id: 9, ..options() }, recovered).unwrap();
        }
    }
}
