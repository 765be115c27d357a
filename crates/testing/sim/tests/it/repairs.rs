//! Stores and logs rot, and the members repair themselves. `REPAIR_SEEDS=N` runs more seeds.

use sim::run_with_damage;

#[test]
fn damage_is_repaired_and_does_not_spread() {
    let seeds =
        std::env::var("REPAIR_SEEDS").map_or(8, |text| text.parse().expect("REPAIR_SEEDS is a number"));
    let (mut stores, mut logs, mut crashes) = (0, 0, 0);
    for seed in 0..seeds {
        let report = run_with_damage(seed).unwrap_or_else(|violation| panic!("{violation}"));
        (stores, logs, crashes) = (
            stores + report.stores,
            logs + report.logs,
            crashes + report.crashes,
        );
    }
    println!("repairs of {stores} stores and {logs} logs, with {crashes} crashes");
    assert!(stores > 0 && logs > 0 && crashes > 0);
}

::seeded_bugs::test_detection!(bugs_about_damage_are_found, node::IntegrityBug, || {
    let found = (0..60).find_map(|seed| run_with_damage(seed).err());
    found
        .inspect(|violation| println!("{}", violation.lines().next().unwrap_or_default()))
        .is_some()
});
