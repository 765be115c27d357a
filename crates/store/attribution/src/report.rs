//! Combines the load of several members into one ranking.

use model::pb::quorate::attribution::v1::LoadRow;

/// Share of a prefix's load at which a longer prefix replaces it.
const DOMINANT_SHARE: f64 = 0.9;

fn figures(row: &LoadRow) -> [f64; 4] {
    [row.requests, row.written_bytes, row.read_bytes, row.watch_events]
}

/// Adds up the rows of each name. Returns them in order of names.
pub fn sum_rows(mut rows: Vec<LoadRow>) -> Vec<LoadRow> {
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows.dedup_by(|row, sum| {
        if row.name != sum.name {
            return false;
        }
        sum.requests += row.requests;
        sum.written_bytes += row.written_bytes;
        sum.read_bytes += row.read_bytes;
        sum.watch_events += row.watch_events;
        true
    });
    rows
}

/// Leaves out each prefix whose load nearly all belongs to one longer prefix. `rows` must be in order of names.
pub fn fold_prefixes(rows: &[LoadRow]) -> Vec<LoadRow> {
    let mut kept = Vec::new();
    for (position, row) in rows.iter().enumerate() {
        let mut longer = rows[position + 1..]
            .iter()
            .take_while(|other| other.name.starts_with(&row.name));
        let dominates = |other: &LoadRow| {
            std::iter::zip(figures(other), figures(row)).all(|(part, all)| part >= DOMINANT_SHARE * all)
        };
        let is_prefix = row.name.len() > 1 && row.name.ends_with(b"/");
        if !(is_prefix && longer.any(dominates)) {
            kept.push(row.clone());
        }
    }
    kept
}

/// Returns the rows that are among the first `limit` by any figure, most requests first.
pub fn top_rows(mut rows: Vec<LoadRow>, limit: usize) -> Vec<LoadRow> {
    let mut names = std::collections::BTreeSet::new();
    for position in (0..4).rev() {
        rows.sort_by(|a, b| figures(b)[position].total_cmp(&figures(a)[position]));
        let first = rows.iter().take(limit).filter(|row| figures(row)[position] > 0.0);
        names.extend(first.map(|row| row.name.to_vec()));
    }
    rows.retain(|row| names.contains(&row.name[..]));
    rows
}
