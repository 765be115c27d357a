//! Finds the cause in the text of an error, for programs that call [`begin_repair`](crate::begin_repair) with one.
//! A member passes the [`Cause`] itself.

use crate::Cause;

pub(super) fn cause_in_text(failure: &str) -> Option<Cause> {
    if failure.contains("log and store do not match") {
        return Some(Cause::Mismatch);
    }
    // fjall reports only the last word after a failed compaction.
    (failure.contains("is corrupt") || failure.contains("Poisoned")).then_some(Cause::Damage)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_keep_the_format_that_begin_repair_reads() {
        let text = String::new;
        let errors: [&dyn std::error::Error; 5] = [
            &storage::Error::Corrupt(text()),
            &mvcc::Error::Corrupt(text()),
            &wal::Error::Corrupt {
                file: text(),
                offset: 0,
                reason: text(),
            },
            &raft_engine::Error::Contradiction(text()),
            &storage::Error::Locked { path: text() },
        ];
        for error in errors {
            assert_eq!(cause_in_text(&error.to_string()), Cause::of(error), "{error}");
        }
    }
}
