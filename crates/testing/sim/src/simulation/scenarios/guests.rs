//! A scenario in which members have a smaller quota than their cluster.

use crate::Scenario;
use crate::oracle::Violation;
use crate::simulation::Simulation;
use crate::world::time::SECOND;
use model::Request;
use model::pb::etcdserverpb as pb;
use node::Handle;
use std::sync::atomic::Ordering;

impl Simulation {
    /// Sends a request, and checks that no other entry follows it for a while.
    fn expect_one_entry(&mut self, member: usize, request: Request) -> Result<(), Violation> {
        let before = self.node(member)?.applied().0;
        let propose = async |node: Handle| node.propose(request, &node.root()).await;
        self.receive(
            "a request beside a small quota",
            self.send(member, propose)?,
            3 * SECOND,
        )?;
        match self.node(member)?.applied().0 - before {
            1 => Ok(()),
            entries => Err(format!("one request at h{member} has led to {entries} entries")),
        }
    }

    pub(super) fn play_small_quotas(&mut self, leader: usize) -> Result<(), Violation> {
        let replica = *self.add_replicas(leader)?.last().ok_or("there is no replica")?;
        // The lease of the first write expires.
        self.run_for(4 * SECOND)?;
        let put = |value: &str| {
            Request::Put(pb::PutRequest {
                key: "compact_rev_key".into(),
                value: value.to_owned().into(),
                ..Default::default()
            })
        };
        let alarm = |member_id| {
            Request::Alarm(pb::AlarmRequest {
                action: pb::alarm_request::AlarmAction::Activate as i32,
                member_id,
                alarm: pb::AlarmType::Nospace as i32,
            })
        };
        // As history, so that a compaction would make room. A learner tolerates a tenth beyond its quota.
        self.expect_one_entry(leader, put(&"x".repeat(2 * Scenario::QUOTA as usize)))?;
        self.expect_one_entry(replica, put("at the replica"))?;
        if !*self.node(replica)?.lag_watch().borrow() {
            return Err(format!("h{replica} stays ready beyond its quota"));
        }

        self.record("the leader has a small quota beside etcd");
        self.outbox.has_etcd.store(true, Ordering::Relaxed);
        self.node(leader)?
            .maintenance()
            .inherit_quota(Some(Scenario::QUOTA));
        self.expect_one_entry(leader, put("beside etcd"))?;
        self.expect_one_entry(leader, alarm(self.hosts[leader].member_id))?;
        self.expect_one_entry(leader, alarm(self.hosts[replica].member_id))?;

        self.record("only the replica lacks space, and the leader clears both alarms");
        self.node(leader)?.maintenance().inherit_quota(None);
        self.outbox.has_etcd.store(false, Ordering::Relaxed);
        self.run_for(3 * SECOND)?;
        if self.shared().checker.kv_model.compacted > 0 {
            return Err("the history is compacted, although the voters have space".to_owned());
        }
        self.node(replica)?.maintenance().inherit_quota(None);
        self.expect_one_entry(replica, put("with space"))?;
        match *self.node(replica)?.lag_watch().borrow() {
            true => Err(format!("h{replica} keeps sending its clients away")),
            false => Ok(()),
        }
    }
}
