//! An event with the facts that decisions need, and a list of such events.

use crate::recent::rejections::Party;
use crate::recent::repeats::Pattern;
use model::pb::quorate::console::v1::ClusterEvent;
use model::pb::quorate::console::v1::cluster_event::Kind;

/// An event of a cluster.
#[derive(Clone, PartialEq, Debug)]
pub struct Event {
    pub(crate) shown: ClusterEvent,
    pub(crate) topic: Topic,
}

/// What an event is about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Topic {
    RejectedClient(Party),
    Other,
}

/// Who reads a report.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Audience {
    /// Has the role `root`, or authentication is off.
    Administrator,
    User,
}

impl Topic {
    pub(crate) fn is_visible_to(self, audience: Audience) -> bool {
        match self {
            Topic::Other => true,
            Topic::RejectedClient(_) => audience == Audience::Administrator,
        }
    }

    pub(crate) fn party(self) -> Option<Party> {
        match self {
            Topic::RejectedClient(party) => Some(party),
            Topic::Other => None,
        }
    }
}

impl Event {
    /// Returns the event as one of this member.
    #[must_use]
    pub(crate) fn at(mut self, member: u64) -> Event {
        self.shown.member = member;
        self
    }
}

/// Creates an event without a special topic.
pub(crate) fn event(time_ms: i64, kind: Kind, member: u64, is_warning: bool, description: String) -> Event {
    let shown = ClusterEvent {
        time_ms,
        kind: kind as i32,
        member,
        description,
        is_warning,
        ..Default::default()
    };
    Event {
        shown,
        topic: Topic::Other,
    }
}

/// Events in columns, because `Events::all` returns a slice of the first.
#[derive(Default)]
pub(crate) struct EventList {
    shown: Vec<ClusterEvent>,
    topics: Vec<Topic>,
    patterns: Vec<Pattern>,
}

impl EventList {
    pub(crate) const fn new() -> EventList {
        EventList {
            shown: Vec::new(),
            topics: Vec::new(),
            patterns: Vec::new(),
        }
    }

    pub(crate) fn shown(&self) -> &[ClusterEvent] {
        &self.shown
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&ClusterEvent, Topic)> {
        self.shown.iter().zip(self.topics.iter().copied())
    }

    pub(crate) fn insert(&mut self, at: usize, event: Event) {
        self.patterns.insert(at, Pattern::of(&event.shown));
        self.shown.insert(at, event.shown);
        self.topics.insert(at, event.topic);
    }

    /// Gives the events of a member its name.
    pub(crate) fn name(&mut self, member: u64, name: &str) {
        for event in &mut self.shown {
            if event.member == member && event.member_name != name {
                name.clone_into(&mut event.member_name);
            }
        }
    }

    pub(crate) fn remove(&mut self, at: usize) {
        self.shown.remove(at);
        self.topics.remove(at);
        self.patterns.remove(at);
    }

    /// Returns the positions and patterns of the events, except for those about rejected clients, which have their own limit.
    pub(crate) fn patterns(&self) -> impl Iterator<Item = (usize, Pattern)> {
        let patterns = self.patterns.iter().copied().enumerate();
        patterns.filter(|(at, _)| self.topics[*at].party().is_none())
    }
}
