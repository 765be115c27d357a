//! The results that etcdutl has too, in its formats.

use ctl::go;
use ctl::print::Summary;
use serde::Serialize;
use serde_json::json;

pub(crate) fn status(status: &snapshot::Status) -> Summary {
    let snapshot::Status {
        hash,
        revision,
        keys,
        bytes,
        version,
    } = status;
    let data =
        json!({"hash": hash, "revision": revision, "totalKey": keys, "totalSize": bytes, "version": version});
    let row = vec![
        format!("{hash:x}"),
        revision.to_string(),
        keys.to_string(),
        go::bytes(*bytes),
        version.clone(),
    ];
    with_row(&["hash", "revision", "total keys", "total size", "version"], row, data).with_fields(format!(
        "\"Hash\" : {hash}\n\"Revision\" : {revision}\n\"Keys\" : {keys}\n\"Size\" : {bytes}\n\"Version\" : {version}\n"
    ))
}

pub(crate) fn hash_kv(found: &mvcc::HashKv) -> Summary {
    /// Unlike `json!`, keeps the order of the fields.
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Data {
        hash: u32,
        hash_revision: i64,
        compact_revision: i64,
    }
    let (hash, hash_revision, compact_revision) =
        (found.hash, found.hash_revision.0, found.compact_revision.0);
    let data = Data {
        hash,
        hash_revision,
        compact_revision,
    };
    let row = vec![
        hash.to_string(),
        hash_revision.to_string(),
        compact_revision.to_string(),
    ];
    with_row(&["hash", "hash revision", "compact revision"], row, data).with_fields(format!(
        "\"Hash\" : {hash}\n\"Hash revision\" : {hash_revision}\n\"Compact revision\" : {compact_revision}\n"
    ))
}

fn with_row(titles: &[&str], row: Vec<String>, data: impl Serialize) -> Summary {
    Summary::new(row.join(", ") + "\n", data).with_table(go::table(titles, &[row]))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ctl::print::{Format, Printer};
    use model::Revision;

    #[test]
    fn each_format_has_etcdutls_form() {
        let status = snapshot::Status {
            hash: 3_021_994_441,
            revision: 43,
            keys: 28,
            bytes: 73_728,
            version: "3.7.0".into(),
        };
        let hash = mvcc::HashKv {
            hash: 3_495_323_524,
            hash_revision: Revision(43),
            compact_revision: Revision(25),
        };
        let show = |format, summary| Printer::new(format).render_summary(&summary).unwrap();
        assert_eq!(
            show(Format::Simple, super::status(&status)),
            "b41ff9c9, 43, 28, 74 kB, 3.7.0\n"
        );
        assert_eq!(
            show(Format::Json, super::status(&status)),
            "{\"hash\":3021994441,\"revision\":43,\"totalKey\":28,\"totalSize\":73728,\"version\":\"3.7.0\"}\n"
        );
        assert_eq!(
            show(Format::Fields, super::status(&status)),
            "\"Hash\" : 3021994441\n\"Revision\" : 43\n\"Keys\" : 28\n\"Size\" : 73728\n\"Version\" : 3.7.0\n"
        );
        assert!(
            show(Format::Table, super::status(&status))
                .contains("│   HASH   │ REVISION │ TOTAL KEYS │ TOTAL SIZE │ VERSION │")
        );
        assert_eq!(show(Format::Simple, hash_kv(&hash)), "3495323524, 43, 25\n");
        assert_eq!(
            show(Format::Json, hash_kv(&hash)),
            "{\"hash\":3495323524,\"hashRevision\":43,\"compactRevision\":25}\n"
        );
        assert_eq!(
            Printer::new(Format::Protobuf)
                .render_summary(&hash_kv(&hash))
                .unwrap_err()
                .code,
            4
        );
    }
}
