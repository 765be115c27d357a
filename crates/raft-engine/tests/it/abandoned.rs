//! Proposals whose callers have given up.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;
use raft_engine::consensus::{CoreOptions, Event};
use raft_engine::{Bootstrap, EngineParts, Member, Options, Role, SingleThreadedEngine};
use wal::{MemoryDir, Wal};

use crate::cluster::{Cluster, TraceEvent, options};
use crate::machines::{RecordingMachine, State, TestTransport, command, commands};

/// Returns the data of all entries applied since the last call.
fn applied(cluster: &mut Cluster) -> Vec<Bytes> {
    let trace = std::mem::take(&mut cluster.trace).into_iter();
    let entries = trace.filter_map(|event| match event {
        TraceEvent::Applied(_, entry) => Some(entry.data),
        _ => None,
    });
    entries.collect()
}

#[test]
fn proposals_behind_a_slow_disk_are_dropped_when_abandoned() {
    let options = CoreOptions {
        advance_initial_election: true,
        ..options()
    };
    let mut cluster = Cluster::new(1, 0, options);
    cluster.settle(|_| true);
    assert_eq!(
        cluster.nodes[&1].core.as_ref().unwrap().status().role,
        Role::Leader
    );
    applied(&mut cluster);
    cluster.is_abandoned = |data| data.starts_with(b"abandoned");

    let propose = |cluster: &mut Cluster, data: &'static str| {
        cluster.event(1, Event::Propose(vec![Bytes::from_static(data.as_bytes())]));
    };
    propose(&mut cluster, "abandoned, but already with the log writer");
    for _ in 0..2 {
        cluster.event(1, Event::Tick);
    }
    propose(&mut cluster, "abandoned");
    propose(&mut cluster, "a");
    assert_eq!(
        cluster.nodes[&1].writes.len(),
        1,
        "later proposals wait for the disk"
    );
    cluster.event(1, Event::Tick);
    cluster.persist(1, true);
    assert_eq!(
        cluster.nodes[&1].writes.len(),
        1,
        "and are written together after it"
    );
    propose(&mut cluster, "b");
    cluster.settle(|_| true);
    assert_eq!(
        applied(&mut cluster),
        ["abandoned, but already with the log writer", "a", "b"]
    );
}

/// Runs the engine until it has nothing left to do.
fn settle(engine: &mut SingleThreadedEngine) {
    loop {
        let mut busy = false;
        while engine.has_events() {
            engine.turn();
            busy = true;
        }
        if engine.begin_write() {
            engine.finish_write();
            busy = true;
        }
        if engine.begin_apply() {
            engine.finish_apply();
            busy = true;
        }
        if !busy {
            return;
        }
    }
}

#[test]
fn engine_asks_whether_waiting_proposals_are_abandoned() {
    let folder = tempfile::tempdir().unwrap();
    let mut options = Options::new(1, 1, folder.path().join("snapshots"));
    let (start, elapsed) = ((options.clock)(), Arc::new(AtomicU32::new(0)));
    let (ticks, interval) = (elapsed.clone(), options.heartbeat_interval);
    options.clock = Arc::new(move || start + interval * ticks.load(Ordering::Relaxed));
    options.is_abandoned = Arc::new(|proposal| *proposal == command(3));
    let state: Arc<Mutex<State>> = Arc::default();
    let machine = RecordingMachine {
        now: state.clone(),
        changed: Arc::default(),
        durable: Arc::default(),
    };
    let transport = TestTransport {
        from: 1,
        network: Weak::new(),
        folder: folder.path().to_path_buf(),
    };
    let mut engine = SingleThreadedEngine::start(EngineParts {
        options,
        bootstrap: Bootstrap::New(vec![Member {
            id: 1,
            context: Bytes::new(),
        }]),
        wal: Wal::create_in(Arc::new(MemoryDir::new()), b"test", wal::Options::default()).unwrap(),
        recovered: None,
        machine: Box::new(machine),
        transport: Arc::new(transport),
    })
    .unwrap();
    settle(&mut engine);

    let handle = engine.handle();
    handle.propose(commands(0..1)).unwrap();
    engine.turn();
    assert!(engine.begin_write());
    let mut tick = || {
        elapsed.fetch_add(1, Ordering::Relaxed);
        engine.turn();
    };
    tick();
    tick();
    handle.propose(commands(1..5)).unwrap();
    tick();
    engine.finish_write();
    settle(&mut engine);
    assert_eq!(
        state.lock().commands,
        [command(0), command(1), command(2), command(4)]
    );
}
