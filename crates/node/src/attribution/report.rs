//! Combines the load of several members into one ranking.

use crate::attribution::load::SEPARATORS;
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

/// Leaves out each prefix whose load nearly all belongs to one longer prefix, and each key that is only a small part of
/// its prefix. `rows` must be in order of names.
pub fn fold_prefixes(rows: &[LoadRow]) -> Vec<LoadRow> {
    let mut kept = Vec::new();
    for (position, row) in rows.iter().enumerate() {
        let mut longer = rows[position + 1..]
            .iter()
            .take_while(|other| other.name.starts_with(&row.name));
        let dominates = |other: &LoadRow| {
            std::iter::zip(figures(other), figures(row)).all(|(part, all)| part >= DOMINANT_SHARE * all)
        };
        let is_folded = if is_prefix(&row.name) {
            longer.any(dominates)
        } else {
            is_minor_key(row, rows)
        };
        if !is_folded {
            kept.push(row.clone());
        }
    }
    kept
}

fn is_prefix(name: &[u8]) -> bool {
    name.len() > 1 && name.last().is_some_and(|last| SEPARATORS.contains(last))
}

fn is_minor_key(key: &LoadRow, rows: &[LoadRow]) -> bool {
    let prefixes = (0..key.name.len()).map(|end| &key.name[..end]);
    let mut found = prefixes
        .filter(|prefix| is_prefix(prefix))
        .filter_map(|prefix| rows.binary_search_by(|row| row.name[..].cmp(prefix)).ok());
    found.any(|at| {
        std::iter::zip(figures(key), figures(&rows[at]))
            .all(|(part, all)| part <= (1.0 - DOMINANT_SHARE) * all)
    })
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
