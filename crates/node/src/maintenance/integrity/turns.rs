//! Agreement on one repair at a time, without I/O.
//!
//! Two damaged members can both see that the cluster can do without one. So each announces its stop in the log, and only
//! the first may stop. An announcement is a request for the alarms of an unused type: it changes nothing, and etcd and all
//! versions can apply it.

use model::pb::etcdserverpb::{AlarmRequest, alarm_request::AlarmAction};
use model::{MemberId, Request};
use std::collections::BTreeMap;
use std::time::Duration;

const ANNOUNCEMENT: i32 = 0x5152;

/// Election timeouts from the proposal of an announcement until its member may no longer stop.
const STOP_WITHIN: u32 = 5;
/// Election timeouts for which an announcement holds the others back. By then they see that its member is down.
const HELD_FOR: u32 = 12;

/// The next step of a member that could stop for a repair.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Turn {
    Announce,
    Wait,
    Stop,
}

/// The announcements that a member knows.
#[derive(Default)]
pub(crate) struct Turns {
    /// Time at which the last announcement of each other member was applied. A snapshot can contain that of any member.
    others: BTreeMap<Option<MemberId>, Duration>,
    proposed_at: Option<Duration>,
    applied_at: Option<Duration>,
}

pub(crate) fn announcement(member: MemberId) -> Request {
    Request::Alarm(AlarmRequest {
        action: AlarmAction::Get.into(),
        member_id: member.0,
        alarm: ANNOUNCEMENT,
    })
}

/// Returns the member whose stop a request announces.
pub(crate) fn announcer(request: &Request) -> Option<MemberId> {
    match request {
        Request::Alarm(request) if request.alarm == ANNOUNCEMENT => Some(MemberId(request.member_id)),
        _ => None,
    }
}

impl Turns {
    pub(crate) fn on_own(&mut self, now: Duration) {
        self.applied_at = self.proposed_at.map(|_| now);
    }

    /// Handles the announcement of another member, or a snapshot.
    pub(crate) fn on_other(&mut self, member: Option<MemberId>, now: Duration) {
        self.others.insert(member, now);
        if self.applied_at.is_none() {
            self.proposed_at = None;
        }
    }

    /// Forgets announcements that are old, or whose members have connected again since.
    pub(crate) fn expire(
        &mut self,
        now: Duration,
        election: Duration,
        connected_for: impl Fn(MemberId) -> Option<Duration>,
    ) {
        self.others.retain(|member, at| {
            let age = now.saturating_sub(*at);
            age < election * HELD_FOR && member.and_then(&connected_for).is_none_or(|time| time >= age)
        });
    }

    pub(crate) fn next(&mut self, now: Duration, election: Duration) -> Turn {
        if self
            .proposed_at
            .take_if(|at| now >= *at + election * STOP_WITHIN)
            .is_some()
        {
            self.applied_at = None;
        }
        match (self.proposed_at, self.applied_at) {
            (None, _) if self.others.is_empty() => {
                self.proposed_at = Some(now);
                Turn::Announce
            }
            // The leader needs this time to notice a member that has not stored the announcement.
            (Some(_), Some(applied)) if now >= applied + election => Turn::Stop,
            _ => Turn::Wait,
        }
    }
}
