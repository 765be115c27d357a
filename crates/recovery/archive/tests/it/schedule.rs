//! Members that share a destination, without I/O.

use archive::{
    Catalog, LogBuffer, Object, Role, Schedule, SegmentName, SnapshotName, Step, Tail, Target, Timeline,
};
use proptest::prelude::*;
use std::time::Duration;

const CLUSTER: u64 = 77;

struct Member {
    id: u64,
    schedule: Schedule,
    buffer: LogBuffer,
    applied: u64,
    is_running: bool,
}

/// A cluster whose log grows by one entry in each second.
struct World {
    members: Vec<Member>,
    leader: u64,
    seconds: u64,
    committed: u64,
    /// The command of an entry: a restored cluster has others at the same indexes.
    history: u8,
    objects: Vec<Object>,
}

impl World {
    fn new(size: u64) -> World {
        World {
            members: (1..=size).map(Member::new).collect(),
            leader: 1,
            seconds: 0,
            committed: 0,
            history: 1,
            objects: Vec::new(),
        }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.seconds += 1;
            self.committed += 1;
            for at in 0..self.members.len() {
                if self.members[at].is_running {
                    self.turn(at);
                }
            }
        }
    }

    fn turn(&mut self, at: usize) {
        let (now, time_ms) = (Duration::from_secs(self.seconds), self.seconds * 1000);
        let running = self.members.iter().filter(|member| member.is_running).count();
        let size = self.members.len();
        let has_quorum = running * 2 > size;
        let member = &mut self.members[at];
        while member.applied < self.committed {
            member.applied += 1;
            let command = [self.history, member.applied as u8];
            let command = (!member.applied.is_multiple_of(7)).then_some(&command[..]);
            member
                .buffer
                .append(member.applied, 1, command, member.applied as i64, time_ms);
        }
        let is_leader = member.id == self.leader;
        let role = match has_quorum && (!is_leader || size == 1) {
            true => Role::Candidate {
                rank: (member.id - 1) as u32 - u32::from(self.leader < member.id),
            },
            false => Role::Standby,
        };
        // A listing, a base snapshot and a segment can follow each other.
        for _ in 0..4 {
            let member = &mut self.members[at];
            match member
                .schedule
                .next(now, time_ms, role, self.leader, &mut member.buffer)
            {
                Step::Wait => return,
                Step::List => {
                    let tail = tail(&self.objects, member.id);
                    member.schedule.listed(now, self.leader, tail, &mut member.buffer);
                }
                Step::Snapshot(timeline) => {
                    let timeline = timeline.unwrap_or(Timeline {
                        started_ms: time_ms,
                        cluster: CLUSTER,
                        member: member.id,
                    });
                    let name = SnapshotName {
                        index: member.applied,
                        revision: member.applied as i64,
                        time_ms,
                        member: member.id,
                    };
                    member
                        .schedule
                        .snapshot_started(timeline, name.index, &member.buffer);
                    member.schedule.snapshot_uploaded(timeline, &name);
                    self.objects.push(Object::Snapshot(timeline, name));
                }
                Step::Log(timeline, segment) => {
                    let name = SegmentName {
                        first: segment.first,
                        last: segment.last,
                        revision: segment.revision,
                        time_ms: segment.time_ms,
                        link: segment.link,
                        member: member.id,
                    };
                    member.schedule.uploaded(now, timeline, &name);
                    member.buffer.release(name.last);
                    self.objects.push(Object::Segment(timeline, name));
                }
            }
        }
    }

    fn restart(&mut self, at: usize) {
        let id = self.members[at].id;
        self.members[at] = Member::new(id);
    }

    fn uploaders(&self) -> Vec<u64> {
        let running = self.members.iter().filter(|member| member.is_running);
        let uploading = running.filter(|member| member.schedule.is_uploading());
        uploading.map(|member| member.id).collect()
    }

    fn catalog(&self) -> Catalog {
        let paths: Vec<String> = self.objects.iter().map(Object::path).collect();
        Catalog::new(paths.iter().map(|path| (&path[..], 1)))
    }

    /// Returns the index that a restore reaches.
    fn restorable(&self) -> u64 {
        let plan = self.catalog().plan(Target::Latest, None).unwrap();
        plan.segments.last().map_or(plan.snapshot.index, |last| last.last)
    }
}

impl Member {
    fn new(id: u64) -> Member {
        Member {
            id,
            schedule: Schedule::new(id, Duration::from_secs(500)),
            buffer: LogBuffer::new(1 << 20),
            applied: 0,
            is_running: true,
        }
    }
}

fn tail(objects: &[Object], own: u64) -> Option<Tail> {
    let timelines = objects.iter().map(|object| match object {
        Object::Snapshot(timeline, _) | Object::Segment(timeline, _) => *timeline,
    });
    let newest = timelines.max()?;
    let mut tail = Tail::new(newest);
    for object in objects {
        match object {
            Object::Segment(timeline, name) if *timeline == newest => tail.add(name, own),
            Object::Snapshot(timeline, name) if *timeline == newest => {
                tail.snapshot_ms = tail.snapshot_ms.max(Some(name.time_ms));
            }
            _ => {}
        }
    }
    Some(tail)
}

#[test]
fn one_follower_uploads_everything() {
    let mut world = World::new(3);
    world.run(1200);
    assert_eq!(world.uploaders(), [2]);
    assert_eq!(world.restorable(), world.committed);
    let catalog = world.catalog();
    assert_eq!(catalog.timelines.len(), 1);
    let objects = catalog.timelines.values().next().unwrap();
    assert_eq!(objects.snapshots.len(), 3, "one every 500 seconds");
}

#[test]
fn a_single_member_uploads_although_it_leads() {
    let mut world = World::new(1);
    world.run(10);
    assert_eq!(
        (world.uploaders(), world.restorable()),
        (vec![1], world.committed)
    );
}

/// Fault: after a failure of the uploader, a new base snapshot is needed, or entries are missing.
#[test]
fn another_follower_continues_the_log() {
    let mut world = World::new(3);
    world.run(100);
    world.members[1].is_running = false;
    world.run(60);
    assert_eq!(
        (world.uploaders(), world.restorable()),
        (vec![3], world.committed)
    );
    // The uploader becomes the leader.
    world.members[1].is_running = true;
    world.leader = 3;
    world.run(2);
    assert_eq!(world.uploaders(), [1]);
    world.run(200);
    assert_eq!(
        (world.uploaders(), world.restorable()),
        (vec![1], world.committed)
    );
    let catalog = world.catalog();
    assert_eq!(catalog.timelines.len(), 1);
    assert_eq!(catalog.timelines.values().next().unwrap().snapshots.len(), 1);
}

/// Fault: the log of a restored cluster continues that of the old one, and a restore mixes both.
#[test]
fn a_restored_cluster_begins_a_new_timeline() {
    for restored_at in [20, 150] {
        let mut world = World::new(3);
        world.run(100);
        world.history = 2;
        world.committed = restored_at;
        (0..3).for_each(|at| world.restart(at));
        world.run(300);
        assert_eq!(world.catalog().timelines.len(), 2);
        assert_eq!(world.restorable(), world.committed);
        assert_eq!(world.uploaders().len(), 1);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(60))]

    /// Fault: members upload at the same time for ever, or none does.
    #[test]
    fn one_uploader_remains_after_any_faults(
        faults in prop::collection::vec((0usize..3, 0u8..4, 1u64..90), 0..12),
    ) {
        let mut world = World::new(3);
        for (at, fault, seconds) in faults {
            match fault {
                0 => world.members[at].is_running = false,
                1 => world.members[at].is_running = true,
                2 => world.leader = at as u64 + 1,
                _ => world.restart(at),
            }
            world.run(seconds);
        }
        world.members.iter_mut().for_each(|member| member.is_running = true);
        world.run(400);
        prop_assert_eq!(world.uploaders().len(), 1);
        prop_assert_eq!(world.restorable(), world.committed);
    }
}
