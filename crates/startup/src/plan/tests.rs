//! Decisions that the simulator does not reach, because it runs neither etcd nor earlier versions, and has no DNS.

use super::hints::HintBug;
use super::*;
use crate::divergence::{History, Profile};
use crate::founding::{FoundingId, Record, Start};
use crate::{Answer, Caller, Initial, Restored};
use model::ClusterId;
use state_machine::membership::{Cluster, InitialCluster, Member};
use std::collections::BTreeSet;
use std::time::Duration;

const THREE: &str = "a=http://a:1,b=http://b:1,c=http://c:1";

fn url(name: &str) -> String {
    format!("http://{name}:1")
}

fn cluster(flags: &str) -> Cluster {
    Cluster::bootstrap(&InitialCluster::parse(flags).unwrap(), "").unwrap()
}

/// Returns the members of `flags`. Those in `started` have published their client URLs.
fn members(flags: &str, started: &str) -> Vec<Member> {
    let publish = |member: &Member| Member {
        client_urls: Vec::from_iter(started.contains(&member.name).then(|| "http://client".to_owned())),
        ..member.clone()
    };
    cluster(flags).members().map(publish).collect()
}

fn etcd(name: &str, members: Vec<Member>) -> (String, Answer) {
    let profile = Profile::of_earlier_program(&url(name), cluster(THREE).id().0, members);
    (url(name), Answer::Running(Box::new(profile)))
}

fn empty_process(name: &str) -> (String, Answer) {
    let (nonce, was_called) = (None, false);
    (url(name), Answer::Empty { nonce, was_called })
}

/// Returns the settings and the facts of the empty member `a`, after it has listened.
fn empty_member(flags: &str) -> (Settings, Facts) {
    let settings = Settings {
        name: "a".to_owned(),
        peer_urls: vec![url("a")],
        initial_cluster: flags.to_owned(),
        ..Settings::default()
    };
    let mut facts = Facts::new(Directory::Empty(Empty {
        is_blank: true,
        ..Empty::default()
    }));
    let (listed, own) = (
        InitialCluster::parse(flags).unwrap(),
        cluster(flags).member_by_name("a").unwrap().id,
    );
    facts.initial = Some(Initial::new(
        listed,
        String::new(),
        false,
        Ok((cluster(flags), own)),
    ));
    facts.elapsed = Duration::from_secs(1);
    (settings, facts)
}

/// Returns the first step that is not a question. Addresses without an answer are silent.
fn decide(settings: &Settings, facts: &Facts, answers: &[(String, Answer)]) -> Step {
    let mut facts = facts.clone();
    loop {
        let step = next_step(settings, &facts);
        let Step::Ask(urls) = step else { break step };
        for url in urls {
            let found = answers.iter().find(|(known, _)| *known == url);
            facts
                .answers
                .insert(url, found.map_or(Answer::Silent, |(_, answer)| answer.clone()));
        }
    }
}

#[test]
fn an_id_that_ran_beside_etcd_is_not_taken_again() {
    let (mut settings, facts) = empty_member(THREE);
    for is_existing in [false, true] {
        settings.is_existing = is_existing;
        let step = decide(
            &settings,
            &facts,
            &[etcd("b", members(THREE, "bc")), etcd("c", members(THREE, "abc"))],
        );
        assert!(
            matches!(&step, Step::Stop(crate::Refusal::UsedId, text) if text.contains("quoratectl member remove")),
            "{step:?}"
        );
        let step = decide(&settings, &facts, &[etcd("b", members(THREE, "bc"))]);
        assert!(
            matches!(&step, Step::Wait(text) if text.contains(&url("c"))),
            "{step:?}"
        );
        let step = decide(
            &settings,
            &facts,
            &[etcd("b", members(THREE, "bc")), etcd("c", members(THREE, "bc"))],
        );
        assert!(matches!(step, Step::Run(_)), "{step:?}");
    }
}

#[test]
fn a_member_founds_a_cluster_with_an_etcd_that_waits_for_its_first_quorum() {
    let (settings, facts) = empty_member(THREE);
    let step = decide(&settings, &facts, &[etcd("b", members(THREE, ""))]);
    assert!(matches!(step, Step::Run(Entry::Found(_))), "{step:?}");
}

#[test]
fn a_cluster_holds_an_empty_member_back_until_it_is_gone() {
    let call = Caller {
        cluster: cluster(THREE).id().0,
        member: cluster(THREE).member_by_name("b").unwrap().id.0,
        peer_urls: vec![url("b")],
    };
    let (listing, stray) = (
        etcd("b", members(THREE, "abc")),
        etcd("b", members("b=http://b:1", "b")),
    );
    // The answers at the time of the call, those some seconds later, and whether the member then founds a cluster.
    for (first, later, seconds, may_found) in [
        (vec![stray], vec![], 10, true),
        (vec![listing.clone()], vec![], 60, false),
        (vec![], vec![], 60, false),
        (vec![listing.clone()], vec![listing.clone()], 600, false),
        (vec![listing.clone()], vec![], 600, true),
        (vec![listing], vec![empty_process("b")], 5, true),
    ] {
        let (settings, mut facts) = empty_member("a=http://a:1");
        facts.advance(facts.elapsed, vec![call.clone()], &settings);
        assert!(!matches!(decide(&settings, &facts, &first), Step::Run(_)));
        facts.answers.extend(first);
        facts.advance(facts.elapsed, Vec::new(), &settings);
        facts.answers = later.into_iter().collect();
        facts.advance(Duration::from_secs(seconds), Vec::new(), &settings);
        assert_eq!(
            matches!(decide(&settings, &facts, &[]), Step::Run(_)),
            may_found,
            "{facts:?}"
        );
    }
}

#[test]
fn only_a_cluster_that_serves_at_its_address_keeps_another_one_from_being_founded() {
    // The old cluster's name for this address, its token, whether it has a leader, and whether it still lists the address.
    for (name, token, has_leader, is_listed, may_found) in [
        ("a", "", false, true, false),
        ("a", "", true, false, false),
        ("a", "old", true, true, false),
        ("a", "old", false, true, true),
        ("old", "", false, true, true),
        ("a", "old", true, false, true),
        ("old", "", true, false, true),
    ] {
        let mut history = History {
            members: members("b=http://b:1", "b"),
            ..History::default()
        };
        let record = Record::at_start(None, (9, history.members[0].id.0), Start::Force(FoundingId(2)), 3);
        let list = if is_listed {
            &mut history.members
        } else {
            &mut history.former
        };
        list.extend(members(&format!("{name}=http://a:1"), name));
        let mut old = Profile::of_files(record, &history, 4, &[url("b")]);
        let details = old.details.as_mut().unwrap();
        (details.has_leader, details.token) = (has_leader, Some(crate::divergence::token_digest(token)));
        let (settings, mut facts) = empty_member("a=http://a:1");
        facts.advance(facts.elapsed, Vec::from_iter(old.caller()), &settings);
        facts.answers.insert(url("b"), Answer::Running(Box::new(old)));
        facts.advance(facts.elapsed, Vec::new(), &settings);
        match decide(&settings, &facts, &[]) {
            Step::Run(Entry::Found(_)) if may_found => {}
            Step::Stop(..) if !may_found && is_listed && token.is_empty() => {}
            Step::Wait(_) if !may_found => {}
            step => panic!("{step:?} for {name:?}, {token:?}, {has_leader}, {is_listed}"),
        }
    }
}

#[test]
fn the_operator_can_state_that_one_id_is_unused() {
    let (mut settings, facts) = empty_member(THREE);
    for (stated, started, runs) in [("a", "bc", true), ("c", "bc", false), ("a", "abc", false)] {
        settings.unused_member_id = Some(cluster(THREE).member_by_name(stated).unwrap().id);
        let step = decide(&settings, &facts, &[etcd("b", members(THREE, started))]);
        assert_eq!(matches!(step, Step::Run(_)), runs, "{step:?}");
    }
}

#[test]
fn a_restore_takes_the_flags_only_if_they_name_new_machines() {
    let replaced = "a=http://a:1,b=http://b:1,d=http://d:1";
    // The flags, the members of the backup, the machines that wait, the seconds since the start, and the founders.
    for (flags, backup, waiting, seconds, founders) in [
        ("a=http://a:1", THREE, "", 1, "abc"),
        (THREE, replaced, "b", 1, "abd"),
        (replaced, THREE, "bd", 1, "abd"),
        (THREE, "a=http://a:1", "", 1, "abc"),
        (THREE, "a=http://a:1", "", 60, "a"),
        (THREE, "a=http://a:1", "bc", 60, "abc"),
        ("a=http://a:1", "b=http://b:1,c=http://c:1", "", 1, "a"),
    ] {
        let (mut settings, mut facts) = empty_member(flags);
        (settings.restore_on_start, facts.elapsed) = (true, Duration::from_secs(seconds));
        facts.backup_members = Some(Ok(members(backup, "abcd")));
        let answers: Vec<_> = waiting
            .chars()
            .map(|name| empty_process(&name.to_string()))
            .collect();
        let Step::Restore(founder) = decide(&settings, &facts, &answers) else {
            panic!("no restore with {flags} and {backup}");
        };
        let names: BTreeSet<&str> = founder.cluster.members().map(|member| &member.name[..]).collect();
        assert_eq!(String::from_iter(names), founders, "{flags} and {backup}");
        facts.restored = Some((founder, Restored::Cluster(ClusterId(9))));
        let installs = matches!(decide(&settings, &facts, &answers), Step::Install);
        assert_eq!(installs, founders == "a", "{flags} and {backup}");
    }
}

/// Fault: machines with other addresses restore the backup of a cluster that still runs.
#[test]
fn a_restore_waits_while_a_member_of_the_backup_has_data() {
    let original = members("b=http://b:1,c=http://c:1", "bc");
    let reused = Member {
        id: model::MemberId(7),
        ..members("b=http://b:1", "b").remove(0)
    };
    for (answer, restores) in [
        (etcd("b", original.clone()), false),
        (etcd("b", vec![reused]), true),
        (empty_process("b"), true),
    ] {
        let (mut settings, mut facts) = empty_member("a=http://a:1");
        settings.restore_on_start = true;
        facts.backup_members = Some(Ok(original.clone()));
        facts.answers.extend([answer]);
        facts.advance(facts.elapsed, Vec::new(), &settings);
        assert_eq!(
            matches!(decide(&settings, &facts, &[]), Step::Restore(_)),
            restores
        );
    }
}

#[test]
fn flags_never_make_a_member_refuse_its_directory() {
    let (settings, _) = empty_member(THREE);
    let id = |name| cluster(THREE).member_by_name(name).unwrap().id.0;
    for member in [id("b"), id("a"), 7] {
        let record = Record::at_start(None, (1, member), Start::Force(FoundingId(2)), 3);
        let facts = Facts::new(Directory::Stored(Box::new(Stored {
            profile: Profile::of_files(record, &History::default(), 4, &settings.peer_urls),
            history: History::default(),
            has_lost_history: false,
            etcd_peers: None,
            has_entries: true,
            last_index: 9,
            last_term: 2,
            promotion: None,
            superseded: None,
            absences: Default::default(),
        })));
        assert!(matches!(
            decide(&settings, &facts, &[]),
            Step::Run(Entry::Restart)
        ));
    }
}

#[test]
fn the_force_flag_on_a_directory_of_etcd_acts_only_without_a_quorum() {
    // The address of this member, the other members that respond, and whether it is forced.
    let five = format!("{THREE},d=http://d:1,e=http://e:1");
    for (address, running, is_forced) in [
        ("a", "", true),
        ("a", "b", true),
        ("a", "bc", false),
        ("copy", "bc", true),
    ] {
        let (mut settings, _) = empty_member("a=http://a:1");
        (settings.force_new_cluster, settings.peer_urls) = (true, vec![url(address)]);
        let all = members(&five, "abcde");
        let (own, peers): (Vec<Member>, Vec<Member>) =
            all.iter().cloned().partition(|member| member.name == "a");
        let ids = (cluster(THREE).id().0, own[0].id.0);
        let record = Record::at_start(None, ids, Start::Restart { has_history: true }, 3);
        let facts = Facts::new(Directory::Stored(Box::new(Stored {
            profile: Profile::of_files(record, &History::default(), 4, &settings.peer_urls),
            history: History::default(),
            has_lost_history: false,
            etcd_peers: Some(peers),
            has_entries: true,
            last_index: 9,
            last_term: 2,
            promotion: None,
            superseded: None,
            absences: Default::default(),
        })));
        let answers = Vec::from_iter(running.chars().map(|name| etcd(&name.to_string(), all.clone())));
        match decide(&settings, &facts, &answers) {
            Step::Run(Entry::Force) if is_forced => {}
            Step::Run(Entry::Restart) if !is_forced => {}
            step => panic!("{step:?} at {address} beside {running:?}"),
        }
    }
}

/// Models a machine that has lost its disk and its flags, beside its running cluster. Each two bits of `events` are a
/// removal, a restart, a pause, or the loss or return of the leader. Returns whether it founds a cluster.
fn founds_during_replacement(own_token: &str, token: &str, events: u32) -> bool {
    let flags = "default=http://a:1";
    let settings = Settings {
        name: "default".to_owned(),
        token: own_token.to_owned(),
        initial_cluster: flags.to_owned(),
        ..empty_member(THREE).0
    };
    let start = |directory| {
        let mut facts = Facts::new(directory);
        let founders = Ok((cluster(flags), members(flags, "")[0].id));
        facts.initial = Some(Initial::new(
            settings.listed().unwrap(),
            own_token.to_owned(),
            false,
            founders,
        ));
        facts
    };
    let mut facts = start(Directory::Empty(Empty::default()));
    let (mut is_listed, mut has_leader) = (true, true);
    for turn in 0..5 {
        let mut history = History {
            members: members("b=http://b:1", "b"),
            ..History::default()
        };
        let record = Record::at_start(None, (9, history.members[0].id.0), Start::Force(FoundingId(2)), 3);
        history
            .members
            .extend(members("a=http://a:1", "a").into_iter().filter(|_| is_listed));
        let mut other = Profile::of_files(record, &history, 4, &[url("b")]);
        let details = other.details.as_mut().unwrap();
        (details.has_leader, details.token) = (has_leader, Some(crate::divergence::token_digest(token)));
        facts.answers.clear();
        facts.elapsed += Duration::from_secs(1);
        loop {
            facts.advance(
                facts.elapsed,
                Vec::from_iter(other.caller().filter(|_| is_listed)),
                &settings,
            );
            let hints = find_hints(&settings, &facts);
            if let Directory::Empty(empty) = &mut facts.directory {
                empty.hints.extend(hints);
            }
            match next_step(&settings, &facts) {
                Step::Ask(urls) => {
                    assert_eq!(urls, [url("b")].into());
                    facts
                        .answers
                        .insert(url("b"), Answer::Running(Box::new(other.clone())));
                }
                Step::Run(Entry::Found(_)) => return true,
                _ => break,
            }
        }
        match (events >> (2 * turn)) & 3 {
            0 => is_listed = false,
            1 => facts = start(facts.directory),
            2 => facts.elapsed += Duration::from_secs(600),
            _ => has_leader = !has_leader,
        }
    }
    false
}

fn default_flags_found_a_cluster() -> bool {
    let founds = |token| (0..256).any(|events| founds_during_replacement("etcd-cluster", token, events));
    founds("etcd-cluster") || founds("production")
}

/// Fault: the `member remove` that the member has asked for lets it serve an empty store.
#[test]
fn a_member_that_has_lost_its_flags_founds_no_cluster_after_its_removal() {
    assert!(!default_flags_found_a_cluster());
    assert!(
        founds_during_replacement("another", "production", 0),
        "no way out"
    );
}

support::seeded_bugs::test_detection!(
    the_model_finds_seeded_bugs,
    HintBug,
    default_flags_found_a_cluster
);

/// Fault: empty machines wait for ever beside a member that was restored alone, or one wrong URL leads into another cluster.
#[test]
fn empty_members_join_a_member_that_was_restored_alone() {
    use crate::divergence::{Origin, token_digest};
    let asks_to_join = |origin, flags: &str, token: &str| {
        let (mut settings, facts) = empty_member(THREE);
        settings.target_voters = Some(3);
        let history = History {
            origin,
            members: members(flags, "bxy"),
            ..History::default()
        };
        let own = state_machine::membership::member_id(&[url("b")], "", None);
        let record = Record::at_start(None, (9, own.0), Start::Force(FoundingId(2)), 3);
        let mut other = Profile::of_files(record, &history, 4, &[url("b")]);
        let details = other.details.as_mut().unwrap();
        (details.has_leader, details.token) = (true, Some(token_digest(token)));
        let answers = [(url("b"), Answer::Running(Box::new(other)))];
        matches!(decide(&settings, &facts, &answers), Step::Admit(_))
    };
    assert!(asks_to_join(Origin::Restored, "b=http://b:1", ""));
    assert!(!asks_to_join(Origin::Empty, "b=http://b:1", ""));
    assert!(!asks_to_join(Origin::Restored, "x=http://b:1", ""));
    assert!(!asks_to_join(Origin::Restored, "b=http://b:1", "another"));
    assert!(!asks_to_join(Origin::Restored, "b=http://b:1,y=http://y:1", ""));
}
