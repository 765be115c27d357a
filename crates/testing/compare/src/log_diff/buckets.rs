//! Comparison of two databases, row by row.

use snapshot::BboltReader;
use std::collections::BTreeMap;
use std::path::Path;

/// Everything that the log determines. The bucket `meta` also has positions and versions of the member itself.
const BUCKETS: &[&str] = &[
    "alarm",
    "auth",
    "authRoles",
    "authUsers",
    "cluster",
    "key",
    "lease",
    "members",
    "members_removed",
];
/// Rows of the bucket `meta` that the log determines.
const META: &[&str] = &["confState"];
/// Differences that are reported for each bucket.
const REPORTED_MAX: usize = 4;

type Rows = BTreeMap<Vec<u8>, Vec<u8>>;

/// Returns a description of each row that differs, up to a few in each bucket.
pub(crate) fn differences(theirs: &Path, ours: &Path) -> anyhow::Result<Vec<String>> {
    let (theirs, ours) = (BboltReader::open(theirs)?, BboltReader::open(ours)?);
    let mut differences = Vec::new();
    for bucket in BUCKETS {
        compare(
            bucket,
            &rows(&theirs, bucket)?,
            &rows(&ours, bucket)?,
            &mut differences,
        );
    }
    let meta = |reader: &BboltReader| -> anyhow::Result<Rows> {
        let mut rows = rows(reader, "meta")?;
        rows.retain(|key, _| META.iter().any(|name| name.as_bytes() == key));
        Ok(rows)
    };
    compare("meta", &meta(&theirs)?, &meta(&ours)?, &mut differences);
    Ok(differences)
}

fn rows(reader: &BboltReader, bucket: &str) -> anyhow::Result<Rows> {
    let mut found = Rows::new();
    let mut rows = reader.rows(bucket)?;
    while let Some((key, value)) = rows.next()? {
        found.insert(key.to_vec(), value.to_vec());
    }
    Ok(found)
}

fn compare(bucket: &str, theirs: &Rows, ours: &Rows, differences: &mut Vec<String>) {
    let show = |value: Option<&Vec<u8>>| match value {
        Some(value) => format!("\"{}\"", value.escape_ascii()),
        None => "no row".to_owned(),
    };
    let keys = theirs
        .keys()
        .chain(ours.keys().filter(|key| !theirs.contains_key(*key)));
    let different = keys.filter(|key| theirs.get(*key) != ours.get(*key));
    differences.extend(different.take(REPORTED_MAX).map(|key| {
        format!(
            "{bucket} \"{}\": etcd has {}, Quorate has {}",
            key.escape_ascii(),
            show(theirs.get(key)),
            show(ours.get(key)),
        )
    }));
}
