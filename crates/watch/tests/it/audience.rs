//! What the hub says about a watcher, compared with what its client has received.

use crate::world::{Op, World};
use model::pb::etcdserverpb::WatchCreateRequest;
use model::pb::quorate::attribution::v1::key_watcher::State;
use model::{EventKind, Revision};
use std::task::{Context, Poll, Waker};
use support::SplitMix64;
use watch::{Options, StreamOptions};

#[test]
fn a_watcher_is_up_to_date_only_when_its_client_has_the_change() {
    let mut world = World::new(Options {
        queue_responses_max: 2,
        ..Options::default()
    });
    let (sender, mut receiver) = world.hub.open(StreamOptions {
        fragment_bytes: usize::MAX,
    });
    for key in ["key", "other"] {
        sender.create(&WatchCreateRequest {
            key: key.into(),
            ..Default::default()
        });
    }
    let (mut random, mut written, mut received, mut in_flight) = (SplitMix64(1), 0, 0, 0);
    for _ in 0..2000 {
        match random.below(4) {
            0 => written = world.write(&[Op::Put("key".into(), String::new())]).0 - 1,
            1 => world.settle(),
            _ => {
                received += std::mem::take(&mut in_flight);
                if let Poll::Ready(Some(response)) =
                    receiver.poll_next(&mut Context::from_waker(Waker::noop()))
                {
                    in_flight = response.events.len() as i64;
                }
            }
        }
        let mut states = Vec::new();
        world
            .hub
            .audience(b"key", Revision(written + 1), EventKind::Put, |_, state| {
                states.push(state)
            });
        assert_eq!(
            states,
            [if received == written {
                State::UpToDate
            } else {
                State::Behind
            }]
        );
    }
}
