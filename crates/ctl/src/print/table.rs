//! The table format, and the rows that it shares with the simple format.

use super::format::Format;
use super::report::{Health, Report};
use crate::exit::report::Result;
use crate::go;
use rpc_client::pb::etcdserverpb::{HashKvResponse, MemberListResponse, StatusResponse};

/// Titles and rows.
pub(super) type Rows = (&'static [&'static str], Vec<Vec<String>>);

pub(super) fn render(report: &Report, width: Option<usize>) -> Result<String> {
    let (titles, rows) = match report {
        Report::MemberList(response) => members(response),
        Report::Health(found) => health(found),
        Report::Status(found) => match width {
            Some(width) => return Ok(fit_statuses(statuses(found), width)),
            None => statuses(found),
        },
        Report::HashKv(found) => hashes(found),
        _ => return Err(Format::Table.unsupported()),
    };
    Ok(go::table(titles, &rows))
}

/// Columns of the status table to leave out on a narrow terminal, in this order.
const OPTIONAL: &[&str] = &[
    "downgrade target version",
    "downgrade enabled",
    "errors",
    "is learner",
    "percentage not in use",
    "storage version",
    "raft applied index",
    "quota",
    "in use",
    "raft term",
    "ID",
    "raft index",
];

/// Draws the status table at most `width` characters wide, without the least important columns. Columns with an unusual
/// value, such as an alarm, always stay.
fn fit_statuses((titles, rows): Rows, width: usize) -> String {
    let mut titles = titles.to_vec();
    let mut rows = rows;
    for optional in OPTIONAL {
        let table = go::table(&titles, &rows);
        let is_narrow = table
            .lines()
            .next()
            .is_none_or(|line| line.chars().count() <= width);
        if is_narrow {
            return table;
        }
        let Some(column) = titles.iter().position(|title| title == optional) else {
            continue;
        };
        let is_unusual = |row: &Vec<String>| match *optional {
            "errors" | "downgrade target version" => !row[column].is_empty(),
            "downgrade enabled" | "is learner" => row[column] == "true",
            _ => false,
        };
        if !rows.iter().any(is_unusual) {
            titles.remove(column);
            for row in &mut rows {
                row.remove(column);
            }
        }
    }
    go::table(&titles, &rows)
}

pub(super) fn members(response: &MemberListResponse) -> Rows {
    let titles = &["ID", "Status", "Name", "Peer Addrs", "Client Addrs", "Is Learner"];
    let row = |member: &rpc_client::pb::etcdserverpb::Member| {
        let status = if member.name.is_empty() {
            "unstarted"
        } else {
            "started"
        };
        vec![
            format!("{:x}", member.id),
            status.to_owned(),
            member.name.clone(),
            member.peer_urls.join(","),
            member.client_urls.join(","),
            member.is_learner.to_string(),
        ]
    };
    (titles, response.members.iter().map(row).collect())
}

fn health(found: &[Health]) -> Rows {
    let titles = &["endpoint", "health", "took", "error"];
    let row = |health: &Health| {
        vec![
            health.endpoint.clone(),
            health.error.is_empty().to_string(),
            took(health),
            health.error.clone(),
        ]
    };
    (titles, found.iter().map(row).collect())
}

pub(super) fn took(health: &Health) -> String {
    health.took.map_or(String::new(), go::format_duration)
}

pub(super) fn statuses(found: &[(String, StatusResponse)]) -> Rows {
    let titles = &[
        "endpoint",
        "ID",
        "version",
        "storage version",
        "db size",
        "in use",
        "percentage not in use",
        "quota",
        "is leader",
        "is learner",
        "raft term",
        "raft index",
        "raft applied index",
        "errors",
        "downgrade target version",
        "downgrade enabled",
    ];
    let row = |(endpoint, status): &(String, StatusResponse)| {
        let member = status.header.as_ref().map_or(0, |header| header.member_id);
        let size = |size: i64| go::bytes(size.max(0) as u64);
        // A server that reports no size at all has nothing that is not in use.
        let used = (i128::from(status.db_size_in_use) * 100)
            .checked_div(i128::from(status.db_size))
            .unwrap_or(100);
        let downgrade = status.downgrade_info.clone().unwrap_or_default();
        vec![
            endpoint.clone(),
            format!("{member:x}"),
            status.version.clone(),
            status.storage_version.clone(),
            size(status.db_size),
            size(status.db_size_in_use),
            format!("{}%", 100 - used),
            size(status.db_size_quota),
            (status.leader == member).to_string(),
            status.is_learner.to_string(),
            status.raft_term.to_string(),
            status.raft_index.to_string(),
            status.raft_applied_index.to_string(),
            status.errors.join(", "),
            downgrade.target_version,
            downgrade.enabled.to_string(),
        ]
    };
    (titles, found.iter().map(row).collect())
}

pub(super) fn hashes(found: &[(String, HashKvResponse)]) -> Rows {
    let titles = &["endpoint", "hash", "hash_revision"];
    let row = |(endpoint, hash): &(String, HashKvResponse)| {
        vec![
            endpoint.clone(),
            hash.hash.to_string(),
            hash.hash_revision.to_string(),
        ]
    };
    (titles, found.iter().map(row).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rpc_client::pb::etcdserverpb::ResponseHeader;

    fn status(endpoint: &str, member_id: u64) -> (String, StatusResponse) {
        let status = StatusResponse {
            header: Some(ResponseHeader {
                member_id,
                ..Default::default()
            }),
            version: "3.7.1".into(),
            storage_version: "3.7.0".into(),
            db_size: 1_234_567_890,
            db_size_in_use: 987_654_321,
            db_size_quota: 2 << 30,
            leader: 0x8e9e_05c5_2164_694d,
            raft_term: 12,
            raft_index: 123_456_789,
            raft_applied_index: 123_456_789,
            ..Default::default()
        };
        (endpoint.to_owned(), status)
    }

    #[test]
    fn three_members_fit_into_120_columns_and_keep_their_alarms() {
        let mut found = [
            status("http://127.0.0.1:12379", 0x8e9e_05c5_2164_694d),
            status("http://127.0.0.1:22379", 0xc89f_eb93_2dae_f420),
            status("http://127.0.0.1:32379", 0x45dd_c0e8_00e2_0b93),
        ];
        let table = fit_statuses(statuses(&found), 120);
        assert!(table.lines().all(|line| line.chars().count() <= 120), "{table}");
        for title in ["ENDPOINT", "ID", "VERSION", "DB SIZE", "IS LEADER", "RAFT INDEX"] {
            assert!(table.contains(title), "{title}: {table}");
        }
        found[1].1.errors = vec!["NOSPACE".into()];
        let table = fit_statuses(statuses(&found), 120);
        assert!(table.lines().all(|line| line.chars().count() <= 120), "{table}");
        assert!(table.contains("NOSPACE"), "{table}");
        // A wide terminal shows all columns.
        let all = fit_statuses(statuses(&found), 500);
        assert_eq!(all, render(&Report::Status(&found), None).unwrap());
    }
}
