//! Raw bytes. With `QUORATE_SEEDS`, the cases with idle connections run too.

use crate::start_diff::{etcd_minor, quorate, variable};
use compare::start_diff::wire::{Case, Servers, cases};

/// Fault: a client that works with etcd sends something that Quorate rejects, or cannot read its response.
#[prerequisites::needs(etcd)]
#[test]
fn wire_bytes_have_the_same_effect_as_in_etcd() {
    let etcd = variable("ETCD_BIN").expect("ETCD_BIN names an etcd");
    let is_current = etcd_minor(&etcd) >= 7;
    let (etcd, quorate) = (Servers::start(&etcd), Servers::start(&quorate().server));
    let (mut slow, quick): (Vec<_>, Vec<_>) =
        cases(support::seeds(0..30)).into_iter().partition(Case::is_slow);
    slow.retain(|_| variable("QUORATE_SEEDS").is_some());
    println!("{} cases", slow.len() + quick.len());
    let compare = |case: &Case| case.compare(&etcd, is_current, &quorate).err();
    let differences = std::thread::scope(|scope| {
        let waiting: Vec<_> = slow.iter().map(|case| scope.spawn(|| compare(case))).collect();
        let mut differences: Vec<_> = quick.iter().filter_map(compare).collect();
        differences.extend(waiting.into_iter().filter_map(|thread| thread.join().unwrap()));
        differences
    });
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// Fault: users meet a difference that was known, and not written down.
#[test]
fn wire_differences_are_documented() {
    let docs = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs");
    let page = ["etcd/differences.md", "reference/protocol.md"]
        .map(|name| std::fs::read_to_string(format!("{docs}/{name}")).unwrap())
        .concat()
        .replace("\n  ", " ")
        .replace('\n', " ");
    for case in cases(0..0) {
        let words = case.documented_as().unwrap_or_default();
        assert!(page.contains(words), "{}: {words}", case.name);
    }
}
