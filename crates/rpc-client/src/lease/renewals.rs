//! Decides which renewals are sent on the client's one stream, and which request a response answers. No I/O.
//!
//! A stream that falls silent may be dead, or the cluster may only be slow. So its requests are repeated on a new stream,
//! and it stays open until they are answered on either. There are never more than these two.

use crate::bugs::RenewalBug;
use crate::clock::Moment;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::time::Instant;

/// Time between the renewals of leases that were denied. Each denial ends the stream for all.
const SUSPECT_PAUSE: Duration = Duration::from_millis(500);
/// Unanswered requests after a denial, since the next one would have them all repeated. Each response allows one more.
const WINDOW_AFTER_DENIAL: usize = 16;

/// Names a wanted renewal. Later ones are greater.
pub(crate) type Ticket = u64;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Stream {
    Current,
    Previous,
}

/// A wanted renewal.
pub(crate) struct Want<T> {
    pub(crate) lease: i64,
    /// The silence after which it needs another stream.
    pub(crate) patience: Duration,
    /// Whether the last renewal of the lease was denied.
    pub(crate) is_suspect: bool,
    pub(crate) waiter: T,
}

pub(crate) struct Renewals<T> {
    wants: BTreeMap<Ticket, Want<T>>,
    last_ticket: Ticket,
    /// The wants that are not on the current stream, with and without a denial.
    unsent: BTreeSet<Ticket>,
    suspects: Vec<Ticket>,
    next_suspect: Option<Instant>,
    window: usize,
    current: Unanswered,
    previous: Unanswered,
}

/// The requests on one stream.
#[derive(Default)]
struct Unanswered {
    /// By lease and position in the stream. Only the responses for one lease come in order.
    requests: BTreeMap<(i64, u64), (Ticket, Moment)>,
    sent: u64,
    /// Since when a response is expected, and the least patience of the requests.
    silence: Option<(Instant, Duration)>,
}

impl<T> Default for Renewals<T> {
    fn default() -> Renewals<T> {
        Renewals {
            wants: BTreeMap::new(),
            last_ticket: 0,
            unsent: BTreeSet::new(),
            suspects: Vec::new(),
            next_suspect: None,
            window: usize::MAX,
            current: Unanswered::default(),
            previous: Unanswered::default(),
        }
    }
}

impl<T> Renewals<T> {
    pub(crate) fn want(&mut self, want: Want<T>) -> Ticket {
        self.last_ticket += 1;
        self.wants.insert(self.last_ticket, want);
        self.enqueue(self.last_ticket);
        self.last_ticket
    }

    pub(crate) fn withdraw(&mut self, ticket: Ticket) -> Option<Want<T>> {
        let want = self.wants.remove(&ticket)?;
        self.unsent.remove(&ticket);
        if want.is_suspect {
            self.suspects.retain(|suspect| *suspect != ticket);
        }
        Some(want)
    }

    pub(crate) fn waiters(&self) -> impl Iterator<Item = &T> {
        self.wants.values().map(|want| &want.waiter)
    }

    /// Returns the leases to renew on the current stream now.
    pub(crate) fn take_requests(&mut self, now: Moment) -> Vec<i64> {
        let mut leases = Vec::new();
        while let Some(ticket) = self.next_request(now.instant()) {
            let (want, stream) = (&self.wants[&ticket], &mut self.current);
            stream.sent += 1;
            stream.requests.insert((want.lease, stream.sent), (ticket, now));
            let (_, patience) = stream.silence.get_or_insert((now.instant(), want.patience));
            *patience = want.patience.min(*patience);
            leases.push(want.lease);
        }
        leases
    }

    fn next_request(&mut self, now: Instant) -> Option<Ticket> {
        if self.current.requests.len() >= self.window {
            return None;
        }
        if self.unsent.is_empty()
            && self
                .suspect_due()
                .is_some_and(|due| due.is_none_or(|due| due <= now))
        {
            self.next_suspect = Some(now + SUSPECT_PAUSE);
            return Some(self.suspects.remove(0));
        }
        self.unsent.pop_first()
    }

    fn suspect_due(&self) -> Option<Option<Instant>> {
        let may_send = !self.suspects.is_empty() && self.current.requests.len() < self.window;
        may_send.then_some(self.next_suspect)
    }

    /// Returns when [`Renewals::take_requests`] has more, if nothing else happens.
    pub(crate) fn next_request_at(&self) -> Option<Instant> {
        self.suspect_due().flatten()
    }

    /// Returns when the current stream has been silent for too long.
    pub(crate) fn late_at(&self) -> Option<Instant> {
        self.current.silence.map(|(since, patience)| since + patience)
    }

    /// Takes a response. Returns who waits for it, and when its request was sent. The lease lasts a TTL from then.
    #[seeded_bug(RenewalBug::CountsFromResponse, (want.waiter, sent) => (want.waiter, now))]
    #[seeded_bug(RenewalBug::MatchesNewestRequest, requests.next() => requests.next_back())]
    pub(crate) fn receive(&mut self, from: Stream, lease: i64, now: Moment) -> Option<(T, Moment)> {
        let stream = match from {
            Stream::Current => &mut self.current,
            Stream::Previous => &mut self.previous,
        };
        let mut requests = stream.requests.range((lease, 0)..=(lease, u64::MAX));
        let (&position, &(ticket, sent)) = requests.next()?;
        stream.requests.remove(&position);
        let silence = stream.silence.filter(|_| !stream.requests.is_empty());
        stream.silence = silence.map(|(_, patience)| (now.instant(), patience));
        self.window = self.window.saturating_add(1);
        let want = self.withdraw(ticket)?;
        if want.is_suspect {
            self.next_suspect = None;
        }
        Some((want.waiter, sent))
    }

    /// Returns whether the previous stream can still answer anything that is wanted. If not, it is forgotten.
    pub(crate) fn needs_previous(&mut self) -> bool {
        let mut tickets = self.previous.requests.values();
        if !tickets.any(|(ticket, _)| self.wants.contains_key(ticket)) {
            self.previous = Unanswered::default();
        }
        !self.previous.requests.is_empty()
    }

    /// Gives up on the current stream. Returns whether it is now the previous one. An older one keeps that place,
    /// because a slow cluster answers it first.
    #[seeded_bug(RenewalBug::DropsSlowStream, !self.needs_previous() => true)]
    pub(crate) fn replace_current(&mut self) -> bool {
        let stays = !self.needs_previous();
        let stream = self.take_current();
        if stays {
            self.previous = stream;
        }
        stays
    }

    pub(crate) fn close(&mut self, stream: Stream) {
        match stream {
            Stream::Current => drop(self.take_current()),
            Stream::Previous => self.previous = Unanswered::default(),
        }
    }

    /// Closes the current stream, which a denied renewal has ended. Members do not name the lease, but it is the first
    /// that they have not answered. Returns who waits for it.
    #[seeded_bug(RenewalBug::DeniedLeaseBlocksOthers, want.is_suspect = true => want.is_suspect = false)]
    pub(crate) fn deny(&mut self) -> Option<&T> {
        let requests = self.current.requests.iter();
        let first = requests.min_by_key(|((_, position), _)| *position);
        let ticket = first.map(|(_, (ticket, _))| *ticket);
        if let Some(want) = ticket.and_then(|ticket| self.wants.get_mut(&ticket)) {
            want.is_suspect = true;
        }
        self.window = WINDOW_AFTER_DENIAL;
        self.close(Stream::Current);
        self.wants.get(&ticket?).map(|want| &want.waiter)
    }

    #[seeded_bug(RenewalBug::LostRequestNotRepeated, self.enqueue(..) => ())]
    fn take_current(&mut self) -> Unanswered {
        let stream = std::mem::take(&mut self.current);
        for (ticket, _) in stream.requests.values() {
            self.enqueue(*ticket);
        }
        stream
    }

    fn enqueue(&mut self, ticket: Ticket) {
        match self.wants.get(&ticket) {
            Some(want) if want.is_suspect => self.suspects.push(ticket),
            Some(_) => _ = self.unsent.insert(ticket),
            None => {}
        }
    }
}
