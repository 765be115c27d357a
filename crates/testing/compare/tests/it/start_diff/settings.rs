//! Files, flags, variables and URLs. With `QUORATE_SEEDS`, every variation also runs in every medium.

use crate::start_diff::{etcd_minor, quorate, variable};
use ::compare::start_diff::settings::{compare, random, single};
use std::sync::Mutex;

/// Fault: a setting has another effect than in etcd, or `quorate check` misjudges it.
#[prerequisites::needs(etcd)]
#[test]
fn settings_have_the_same_effect_as_in_etcd() {
    let (etcd, quorate) = (
        variable("ETCD_BIN").expect("ETCD_BIN names an etcd"),
        quorate().server,
    );
    let minor = etcd_minor(&etcd);
    let mut inputs = single(variable("QUORATE_SEEDS").is_some());
    inputs.extend(support::seeds(0..6).map(random));
    println!("{} cases", inputs.len());
    let (queue, differences) = (Mutex::new(inputs.iter()), Mutex::new(Vec::new()));
    let next = || queue.lock().unwrap().next();
    let work = || {
        while let Some(input) = next() {
            let difference = compare(input, (&etcd, minor), &quorate).err();
            differences.lock().unwrap().extend(difference);
        }
    };
    std::thread::scope(|scope| (0..4).for_each(|_| drop(scope.spawn(work))));
    let differences = differences.into_inner().unwrap();
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
