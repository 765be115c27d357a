//! The flags that select a state of the continuous backup.

use clap::Args;

/// The state to restore.
#[derive(Args, Debug)]
pub(crate) struct Point {
    /// Restore the latest state in the backup
    #[arg(long)]
    pub(crate) latest: bool,
    /// Restore the state at this time, such as 2026-12-18T16:45:00Z, or 10m ago. The time zone defaults to local time
    #[arg(long, value_name = "TIME", value_parser = parse_time)]
    pub(crate) to_time: Option<u64>,
    /// Restore the state as of this revision
    #[arg(long, value_name = "REVISION")]
    pub(crate) to_revision: Option<i64>,
    /// If the requested point is not in the backup, restore the closest earlier one instead of failing
    #[arg(long)]
    pub(crate) accept_loss: bool,
}

/// The users of a state that is restored from the continuous backup.
#[derive(Args, Debug)]
pub(crate) struct Users {
    /// Also bring back the users, roles and passwords of that state, instead of keeping the newest ones in the backup
    #[arg(long)]
    pub(crate) restore_users: bool,
}

/// Parses a time to milliseconds since 1970.
fn parse_time(text: &str) -> Result<u64, String> {
    u64::try_from(ctl::parse_time(text)?).map_err(|_| "the time is before 1970".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_can_have_any_zone() {
        assert_eq!(parse_time("1970-01-01T00:00:01Z"), Ok(1000));
        assert_eq!(parse_time("1970-01-01 02:00:01.5+02:00"), Ok(1500));
        assert!(parse_time("2026-12-18T16:45:00").is_ok());
        assert!(parse_time("yesterday").is_err() && parse_time("1960-01-01T00:00:01Z").is_err());
    }
}
