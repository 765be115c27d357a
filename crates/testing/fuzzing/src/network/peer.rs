//! Data from other members: Raft messages, membership changes and configurations.

use bytes::Bytes;
use raft_engine::consensus::HardState;
use raft_engine::{ConfChange, Configuration, PeerMessage};

/// Decodes the data. The first byte selects its type.
pub(crate) fn run(data: &[u8]) -> bool {
    let Some((kind, body)) = data.split_first() else {
        return false;
    };
    let body = Bytes::copy_from_slice(body);
    match kind % 8 {
        0..4 => message(body),
        4 => HardState::decode(body).is_some(),
        5 => configuration(&body),
        kind => change(kind - 5, body),
    }
}

fn message(body: Bytes) -> bool {
    let Ok(message) = PeerMessage::decode(body) else {
        return false;
    };
    let _ = message.describe();
    let again = PeerMessage::decode(message.encode()).expect("a decoded message can be encoded and decoded");
    assert_eq!(again.describe(), message.describe());
    true
}

fn configuration(body: &[u8]) -> bool {
    let Some(configuration) = Configuration::decode(body) else {
        return false;
    };
    assert_eq!(
        Configuration::decode(&configuration.encode()),
        Some(configuration.clone())
    );
    configuration.members().len() > 1
}

fn change(kind: u8, body: Bytes) -> bool {
    let Ok(change) = ConfChange::decode(kind, body) else {
        return false;
    };
    let three = Configuration {
        voters: vec![1, 2, 3],
        ..Configuration::default()
    };
    if let Ok(next) = three.changed(&change) {
        assert!(!next.members().is_empty(), "{change:?} leaves no member");
    }
    for step in &change.steps {
        let kind = match step.kind {
            raft_engine::ChangeKind::AddVoter => state_machine::membership::ChangeKind::AddVoter,
            raft_engine::ChangeKind::AddLearner => state_machine::membership::ChangeKind::AddLearner,
            raft_engine::ChangeKind::Remove => state_machine::membership::ChangeKind::Remove,
            raft_engine::ChangeKind::Update => state_machine::membership::ChangeKind::Update,
        };
        let _ =
            state_machine::membership::Change::decode(kind, model::MemberId(step.member), &change.context);
    }
    true
}
