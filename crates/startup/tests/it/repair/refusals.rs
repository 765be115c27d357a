//! Files and sources that do not justify a repair, or do not fit.

use super::member::{IDENTITY, MARKER, Member, position_of, write_store};
use startup::repair::{Repair, diagnose};

#[test]
fn intact_or_missing_files_are_no_reason_for_a_repair() {
    let member = Member::new(false);
    assert_eq!(diagnose(&member.site(), &member.path("store")).unwrap(), None);
    assert_eq!(diagnose(&member.site(), &member.path("store.9")).unwrap(), None);
    let unmounted = Member {
        log: wal::MemoryDir::new(),
        ..Member::new(true)
    };
    assert_eq!(
        diagnose(&unmounted.site(), &unmounted.path("store")).unwrap(),
        None
    );
}

#[test]
fn a_repair_without_a_source_changes_nothing_and_can_be_cancelled() {
    let member = Member::new(true);
    let damage = diagnose(&member.site(), &member.path("store")).unwrap().unwrap();
    let mut repair = Repair::begin(member.site(), IDENTITY, damage, 1).unwrap();
    let request = repair.advance().unwrap().unwrap();
    assert_eq!((request.index_min, request.needs_new_entry), (MARKER, false));
    // A store of another history.
    write_store(&request.dir, (12, 3), false);
    assert!(repair.accept().unwrap_err().to_string().contains("contradicts"));
    assert!(repair.cancel().unwrap());
    assert!(Repair::resume(member.site()).unwrap().is_none());
    assert_eq!(position_of(&member.path("store")), Some((12, 2)));
    assert!(member.path("damaged.1.store.1").exists());
}

#[test]
fn the_log_of_another_member_is_not_changed() {
    let member = Member::new(true);
    let damage = diagnose(&member.site(), &member.path("store")).unwrap().unwrap();
    let mut repair = Repair::begin(member.site(), (8, IDENTITY.1), damage, 1).unwrap();
    assert!(
        repair
            .advance()
            .unwrap_err()
            .to_string()
            .contains("does not belong")
    );
}
