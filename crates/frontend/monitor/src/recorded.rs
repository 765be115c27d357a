//! The timeline of the console, as far as this member has recorded it.

pub(crate) mod authors_file;
mod events_file;
mod gauges;
pub(crate) mod side_file;

pub(crate) use events_file::EventsFile;
pub(crate) use gauges::Gauges;

use console::pb::{
    Change, ClientLoad, ClusterEvent, MemberSample, MemberStatus, OverviewResponse, RevisionTime,
};
use parking_lot::Mutex;
use std::time::SystemTime;
use timeline::{Changes, Events, MemberSeries, RecentEvents, RevisionTimes, Series};

/// Events from the log, until the recorder takes them. There is one log per process, and it begins before the gateway.
static LOGGED: Mutex<RecentEvents> = Mutex::new(RecentEvents::new());

/// Passes a log message to the console's timeline. Only for a process that runs one member.
pub fn record_log_message(message: &str, fields: &[(&str, String)]) {
    if let Some(event) = timeline::event_of_log(message, fields) {
        let time_ms = time_ms();
        LOGGED.lock().add(ClusterEvent { time_ms, ..event });
    }
}

/// Returns the time of day in milliseconds since 1970.
#[expect(
    clippy::disallowed_methods,
    reason = "an edge: the time of day is for people who compare events"
)]
pub(crate) fn time_ms() -> i64 {
    let time = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    time.unwrap_or_default().as_millis() as i64
}

/// Everything that has been recorded.
#[derive(Default)]
pub(crate) struct Recorder(pub Mutex<Recorded>);

#[derive(Default)]
pub(crate) struct Recorded {
    pub series: Series,
    pub member_series: MemberSeries,
    pub events: Events,
    pub changes: Changes,
    pub revisions: RevisionTimes,
    pub own_events: RecentEvents,
    pub gauges: Gauges,
    pub clients: Vec<ClientLoad>,
}

impl Recorded {
    pub fn take_logged(&mut self, member: u64) {
        let logged = LOGGED.lock().take();
        for event in logged {
            self.events.add(ClusterEvent {
                member,
                ..event.clone()
            });
            self.own_events.add(event);
        }
    }
}

impl Recorder {
    /// Adds what was recorded about this member, whose ID is `own`.
    pub(crate) fn add_to_status(&self, own: u64, status: &mut MemberStatus) {
        let mut recorded = self.0.lock();
        // A member that has just seen an election asks for its reason.
        recorded.take_logged(own);
        status.backup.clone_from(&recorded.gauges.backup);
        status.certificates.clone_from(&recorded.gauges.certificates);
        recorded
            .gauges
            .latencies
            .iter()
            .for_each(|latency| latency.add_to(status));
        status.clients.clone_from(&recorded.clients);
        status.recent_events = recorded.own_events.recent(time_ms());
    }

    /// Adds samples and events.
    pub(crate) fn add_to_overview(&self, overview: &mut OverviewResponse, samples_after_ms: i64) {
        let recorded = self.0.lock();
        overview.samples = recorded.series.after(samples_after_ms);
        overview.events = recorded.events.all().to_vec();
    }

    /// Returns the samples of each member after a time.
    pub(crate) fn member_samples(&self, after_ms: i64) -> Vec<MemberSample> {
        self.0.lock().member_series.after(after_ms)
    }

    /// Returns the times of changes, as far as they are known.
    #[cfg_attr(not(feature = "console"), expect(dead_code))]
    pub(crate) fn times(&self, changes: &[Change]) -> Vec<RevisionTime> {
        let (recorded, now_ms) = (self.0.lock(), time_ms());
        let time = |change: &Change| {
            let revision = mvcc::Kv::decode(change.event.as_ref()?.kv.clone()).ok()?.modified;
            let (time_ms, error_ms) = recorded.revisions.time(revision, now_ms)?;
            Some(RevisionTime {
                revision,
                time_ms,
                error_ms,
            })
        };
        let mut times: Vec<RevisionTime> = changes.iter().filter_map(time).collect();
        times.dedup();
        times
    }
}
