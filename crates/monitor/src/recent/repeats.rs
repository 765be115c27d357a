//! Chooses the event that leaves a full list, so that an event that repeats only pushes out its own repetitions.

use crate::recent::event::EventList;
use model::pb::quorate::console::v1::ClusterEvent;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::hash::Hash;

/// What the repetitions of an event have in common.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Pattern {
    kind: i32,
    is_warning: bool,
    member: u64,
    /// A checksum of the description, without the words that contain a digit: revisions, terms, IDs and addresses.
    words: u32,
}

impl Pattern {
    pub(crate) fn of(event: &ClusterEvent) -> Pattern {
        let words = event.description.split(' ').map(str::as_bytes);
        let constant = words.filter(|word| !word.iter().any(u8::is_ascii_digit));
        Pattern {
            kind: event.kind,
            is_warning: event.is_warning,
            member: event.member,
            words: constant.fold(0, crc32c::crc32c_append),
        }
    }
}

/// Removes the oldest repetition of an event that occurs more than `max` times. Returns whether there was one.
pub(crate) fn trim(events: &mut EventList, max: usize) -> bool {
    trim_largest_group(events, max, |pattern| pattern)
}

/// Removes one event: a repetition beyond the first `repeats_kept`, or else the oldest event of the most common kind. The
/// latter covers an event whose words change each time, such as one that quotes an error.
pub(crate) fn make_room(events: &mut EventList, repeats_kept: usize) {
    if !trim(events, repeats_kept) {
        trim_largest_group(events, 0, |pattern| (pattern.kind, pattern.is_warning));
    }
}

fn trim_largest_group<G: Eq + Hash>(events: &mut EventList, max: usize, group: fn(Pattern) -> G) -> bool {
    let mut groups: HashMap<G, (usize, Reverse<usize>)> = HashMap::new();
    for (at, pattern) in events.patterns() {
        groups.entry(group(pattern)).or_insert((0, Reverse(at))).0 += 1;
    }
    let largest = groups.into_values().max().filter(|(count, _)| *count > max);
    if let Some((_, Reverse(oldest))) = largest {
        events.remove(oldest);
    }
    largest.is_some()
}

#[cfg(test)]
mod tests {
    use crate::recent::event::{Event, event};
    use crate::recent::{Events, RecentEvents};
    use model::MemberEvent;
    use model::pb::quorate::console::v1::cluster_event::Kind;

    /// Returns a different word without digits for each number.
    fn word(number: i64) -> String {
        let digits = number.to_string().into_bytes();
        digits.iter().map(|digit| char::from(digit + 49)).collect()
    }

    /// Fault: `compact-when-full`, a slow disk or a failing backup erases the incidents.
    #[test]
    fn no_flood_pushes_out_other_events() {
        let floods: [fn(i64) -> Event; 6] = [
            |time| Event::of_member(time, &MemberEvent::CompactingForQuota),
            |time| Event::of_member(time, &MemberEvent::SlowSync),
            |time| Event::of_member(time, &MemberEvent::SnapshotCreated { index: time as u64 }),
            |time| Event::of_member(time, &MemberEvent::BackupFailed { error: word(time) }),
            |time| match time % 2 {
                0 => Event::of_member(time, &MemberEvent::Lagging),
                _ => Event::of_member(time, &MemberEvent::CaughtUp),
            },
            |time| {
                event(
                    time,
                    Kind::Election,
                    0,
                    true,
                    format!("Elected leader (term {time})."),
                )
            },
        ];
        let incidents = [
            event(1, Kind::Alarm, 0, true, "The alarm NOSPACE was raised.".into()),
            event(2, Kind::Election, 0, true, "Has no leader.".into()),
            Event::of_member(3, &MemberEvent::LogStalled),
            Event::of_member(4, &MemberEvent::LogRecovered),
        ];
        let shown = incidents.clone().map(|event| event.shown);
        for flood in floods {
            let (mut events, mut recent) = (Events::default(), RecentEvents::new());
            let times = (1..=700).map(|minute| minute * 60_001);
            for event in incidents.iter().cloned().chain(times.map(flood)) {
                events.record(event.clone());
                recent.record(event);
            }
            let newest = flood(700 * 60_001).shown;
            for kept in [events.all(), &recent.take()] {
                assert!(kept.starts_with(&shown), "{newest:?}");
                assert!(kept.len() <= 500 && kept.last() == Some(&newest));
            }
        }
    }

    #[test]
    fn a_flood_takes_only_a_few_places_of_a_full_list() {
        let mut events = Events::default();
        for time_ms in 0..500 {
            events.record(event(time_ms, Kind::Disk, 0, true, word(time_ms)));
        }
        for time_ms in 500..1000 {
            events.record(Event::of_member(time_ms, &MemberEvent::SlowSync));
        }
        assert_eq!((events.all()[0].time_ms, events.all().len()), (20, 500));
    }

    #[test]
    fn compacting_for_the_quota_is_no_warning_and_is_reported_once_a_minute() {
        let mut recent = RecentEvents::new();
        let compacting = |second: i64| Event::of_member(1000 * second, &MemberEvent::CompactingForQuota);
        let recorded = (0..180).filter(|second| recent.record(compacting(*second)));
        assert_eq!(Vec::from_iter(recorded), [0, 60, 120]);
        assert!(!compacting(0).shown.is_warning);
    }
}
