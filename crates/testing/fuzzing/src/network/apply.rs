//! Applies log entries as a malicious leader could send them. A rejection is a response, never an error. The resulting
//! store must open again with the same hash.

use crate::wire::Input;
use bytes::Bytes;
use model::{Command, LogIndex, MemberId, Revision, Term};
use state_machine::StateMachine;
use std::sync::Arc;
use std::time::Duration;
use storage::memory::MemoryBackend;

/// Runs a sequence of steps: a byte for the kind, followed by length-prefixed data if the kind needs some.
pub(crate) fn run(data: &[u8]) -> bool {
    let backend = Arc::new(MemoryBackend::new());
    let mut machine =
        StateMachine::open(backend.clone(), crate::files::store::options()).expect("an empty store opens");
    let mut input = Input(data);
    let (mut index, mut accepted) = (0, 0);
    while let Some(step) = input.byte() {
        let store = machine.applied_state().store.clone();
        match step % 16 {
            0..10 => {
                let Some(bytes) = input.bytes() else { break };
                let Ok(command) = Command::decode(bytes) else {
                    continue;
                };
                index += 1;
                let client = match step % 2 {
                    0 => state_machine::Client::Waits(None),
                    _ => state_machine::Client::None,
                };
                let outcome = machine.apply(LogIndex(index), Term(1), &command, client);
                let outcome = outcome.unwrap_or_else(|error| panic!("{command:?}: {error}"));
                accepted += usize::from(outcome.result.is_ok());
            }
            10 => {
                let (Some(kind), Some(context)) = (input.byte(), input.piece()) else {
                    break;
                };
                let kind = [
                    state_machine::membership::ChangeKind::AddVoter,
                    state_machine::membership::ChangeKind::AddLearner,
                    state_machine::membership::ChangeKind::Remove,
                    state_machine::membership::ChangeKind::Update,
                ][usize::from(kind) % 4];
                let member = MemberId(u64::from(step / 16));
                if let Ok(change) = state_machine::membership::Change::decode(kind, member, context) {
                    index += 1;
                    machine
                        .change_members(LogIndex(index), Term(1), &change, Bytes::new())
                        .expect("a change does not fail")
                        .ok();
                }
            }
            11 => machine
                .applied_state()
                .lessor
                .lock()
                .promote(Duration::ZERO, Duration::ZERO),
            12 => {
                store
                    .compaction_step(usize::from(step))
                    .expect("memory does not fail");
            }
            13 => _ = machine.take_stats(),
            _ => _ = machine.commit().expect("memory does not fail"),
        }
    }
    machine.commit().expect("memory does not fail");
    let store = machine.applied_state().store.clone();
    store.verify().expect("the store is consistent");
    let again =
        StateMachine::open(backend, crate::files::store::options()).expect("a written store opens again");
    let hash = |store: &mvcc::Store| {
        store
            .hash_kv(Revision(0))
            .expect("the newest revision has a hash")
            .hash
    };
    assert_eq!(hash(&again.applied_state().store), hash(&store));
    assert_eq!(again.applied().index, LogIndex(index));
    assert_eq!(again.cluster(), machine.cluster());
    accepted > 0
}
