//! Tests of contexts of linearizable reads.

use crate::rafthttp::util::message;
use peer::rafthttp::message::{Entry, Message};
use peer::rafthttp::read_context::{ReadContexts, extract};
use raft_engine::wire::put_bytes;

fn read(kind: u64, context: &[u8]) -> Message {
    let mut entry = Vec::new();
    put_bytes(&mut entry, 4, context);
    message(&[(1, kind), (2, 2), (3, 9)], &[entry])
}

fn context(message: &Message) -> Vec<u8> {
    Entry::decode(message.entries[0].clone()).unwrap().data.to_vec()
}

/// A context that is used twice could confirm a stale read. etcd before 3.7 repeats them.
#[test]
fn repeated_contexts_of_etcd_become_unique_and_are_restored() {
    let contexts = ReadContexts::default();
    let request = read(15, &[1, 2, 3, 4, 5, 6, 7, 8]);
    let first = Message::decode(contexts.embed(&request).unwrap()).unwrap();
    let second = Message::decode(contexts.embed(&request).unwrap()).unwrap();
    assert_ne!(context(&first), context(&second));
    for embedded in [first, second] {
        assert_eq!((embedded.kind, embedded.from, embedded.to), (15, 9, 2));
        let embedded = context(&embedded);
        assert_eq!((embedded.len(), &embedded[..8]), (24, &9u64.to_be_bytes()[..]));
        let response = Message::decode(extract(&read(16, &embedded)).unwrap()).unwrap();
        assert_eq!(context(&response), [1, 2, 3, 4, 5, 6, 7, 8]);
    }
}

#[test]
fn contexts_of_another_length_are_rejected() {
    let contexts = ReadContexts::default();
    contexts.embed(&read(15, &[1; 7])).unwrap_err();
    contexts.embed(&read(15, &[1; 24])).unwrap_err();
    contexts.embed(&message(&[(1, 15)], &[])).unwrap_err();
    extract(&read(16, &[1; 8])).unwrap_err();
}
