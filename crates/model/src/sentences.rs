//! Sentences that one program writes and another one reads, because the message has no field for the fact.
//!
//! They are formats: released programs search for these words, and send them. Each has its writer and its reader here,
//! and a test with the released wording. A reader that also has a typed field, such as the kind of a
//! [`Finding`](crate::pb::quorate::console::v1::Finding), tries that first. The texts of etcd's errors are in
//! [`Rejection`](crate::Rejection).

use crate::pb::etcdserverpb::{AlarmMember, AlarmType};
use std::fmt::Display;

const OTHER_HISTORY: &str = " have another history";
const SPLIT_BRAIN: &str = "split brain: ";

/// Returns the error in the status of a member whose peers at `urls` have diverged.
pub fn other_history(urls: &str, is_split_brain: bool) -> String {
    match is_split_brain {
        true => format!("{SPLIT_BRAIN}the members at {urls}{OTHER_HISTORY}, and both sides take writes"),
        false => format!("the members at {urls}{OTHER_HISTORY}: they have diverged"),
    }
}

/// Returns whether a text has an error of [`other_history`].
pub fn reports_other_history(text: &str) -> bool {
    text.contains(OTHER_HISTORY)
}

/// Returns whether an error of a status says that two histories both take writes.
pub fn reports_split_brain(error: &str) -> bool {
    error.starts_with(SPLIT_BRAIN)
}

const ALARM: &str = "alarm:";

/// Returns the error in a status for an alarm. etcd prints it in protobuf's text format.
pub fn alarm(alarm: &AlarmMember) -> String {
    let name = AlarmType::try_from(alarm.alarm).map_or("UNKNOWN", |kind| kind.as_str_name());
    format!("memberID:{} {ALARM}{name}", alarm.member_id)
}

/// Returns the alarm that an error of a status reports. An unknown one is [`AlarmType::None`].
pub fn reported_alarm(error: &str) -> Option<AlarmType> {
    // Go's library varies the spaces on purpose, and leaves out an ID of 0.
    let mut fields = error.split_whitespace();
    let name = fields
        .find(|field| !field.starts_with("memberID:"))?
        .strip_prefix(ALARM)?;
    Some(AlarmType::from_str_name(name).unwrap_or(AlarmType::None))
}

const CANNOT_FOLLOW: &str = " is not another learner";

/// Returns the refusal to keep a member in the promotion of a site.
pub fn cannot_follow(member: &str) -> String {
    format!("member {member}{CANNOT_FOLLOW} of this cluster")
}

/// Returns whether a refusal is that of [`cannot_follow`].
pub fn reports_cannot_follow(refusal: &str) -> bool {
    refusal.contains(CANNOT_FOLLOW)
}

/// Returns the description of the event for a compaction. `rollback --to-time` dates the compaction by it.
pub fn compaction(revision: i64) -> String {
    format!("The history before revision {revision} was compacted.")
}

const STATUS_CODE: &str = "rpc error: code = ";
const STATUS_MESSAGE: &str = " desc = ";

/// Formats a gRPC status as Go does. The cancel reason of a watch has this form.
pub fn status(code: &str, message: &str) -> String {
    format!("{STATUS_CODE}{code}{STATUS_MESSAGE}{message}")
}

/// Returns the message in a text of [`status`], and any other text as it is.
pub fn status_message(mut text: &str) -> &str {
    while let Some((_, message)) = text
        .strip_prefix(STATUS_CODE)
        .and_then(|rest| rest.split_once(STATUS_MESSAGE))
    {
        text = message;
    }
    text
}

const OVERSIZED: &str = "received message larger than max";

/// Returns grpc-go's error for a received message above the limit. A server puts `grpc: ` before it.
pub fn oversized_message(bytes: impl Display, bytes_max: impl Display) -> String {
    format!("{OVERSIZED} ({bytes} vs. {bytes_max})")
}

/// Returns whether a message has the error of [`oversized_message`]. Its code also stands for a full store.
pub fn reports_oversized_message(message: &str) -> bool {
    message.contains(OVERSIZED)
}

/// etcd's cancel reason for a watch whose ID is in use.
pub const DUPLICATE_WATCH_ID: &str = "mvcc: duplicate watch ID provided on the WatchStream";

/// The expected texts are those of released programs. Changing one breaks mixed clusters and older tools.
#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_of_other_histories_is_the_released_one() {
        let split = "split brain: the members at a, b have another history, and both sides take writes";
        let diverged = "the members at a, b have another history: they have diverged";
        assert_eq!(
            [true, false].map(|is_split| other_history("a, b", is_split)),
            [split, diverged]
        );
        let read = |text| (reports_other_history(text), reports_split_brain(text));
        assert_eq!(read(split), (true, true));
        assert_eq!(read(diverged), (true, false));
        assert_eq!(read("the members at a have another history"), (true, false));
        // Problems of the backup and of snapshots, which can precede these errors in a status.
        assert_eq!(read("another history was written to it"), (false, false));
        assert_eq!(
            read("the snapshot has another history than this member"),
            (false, false)
        );
    }

    #[test]
    fn the_format_of_alarms_is_that_of_etcd() {
        let written = |kind| {
            alarm(&AlarmMember {
                member_id: 7,
                alarm: kind,
            })
        };
        assert_eq!(written(1), "memberID:7 alarm:NOSPACE");
        assert_eq!(written(9), "memberID:7 alarm:UNKNOWN");
        for (error, expected) in [
            ("memberID:7 alarm:NOSPACE", Some(AlarmType::Nospace)),
            ("memberID:7  alarm:CORRUPT ", Some(AlarmType::Corrupt)),
            ("alarm:NOSPACE ", Some(AlarmType::Nospace)),
            ("memberID:7 alarm:UNKNOWN", Some(AlarmType::None)),
            ("prefix alarm:NOSPACE is near its quota", None),
            ("", None),
        ] {
            assert_eq!(reported_alarm(error), expected, "{error}");
        }
    }

    #[test]
    fn the_format_of_a_refused_promotion_is_the_released_one() {
        let released = "member b is not another learner of this cluster";
        assert_eq!(cannot_follow("b"), released);
        assert!(reports_cannot_follow(released) && !reports_cannot_follow("member b is a learner"));
    }

    #[test]
    fn the_format_of_a_compaction_is_the_released_one() {
        assert_eq!(compaction(12), "The history before revision 12 was compacted.");
    }

    #[test]
    fn the_formats_of_grpc_are_those_of_go() {
        let text = "rpc error: code = Unknown desc = a desc = b";
        assert_eq!(status("Unknown", "a desc = b"), text);
        assert_eq!(status_message(text), "a desc = b");
        assert_eq!(status_message(&status("Unknown", text)), "a desc = b");
        assert_eq!(status_message("a desc = b"), "a desc = b");
        assert_eq!(
            oversized_message(3, 2),
            "received message larger than max (3 vs. 2)"
        );
        assert!(reports_oversized_message(
            "grpc: received message larger than max (3 vs. 2)"
        ));
    }
}
