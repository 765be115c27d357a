//! All small pairs of a cluster and another history at the address of its first member.
//!
//! Each case is a story of what the operator has done. The expectations follow from the story, and not from the profiles.

use super::file::FirstServed;
use super::*;
use crate::NodeView;
use crate::founding::{FoundingId, Quorum, Record, Stage, Start};
use model::{ClusterId, MemberId};
use state_machine::lineage::Branch;
use state_machine::membership::{Cluster, Member};
use std::sync::Arc;
use std::time::Duration;

/// Seconds at which the first member leaves, the other history begins, and the two meet.
const LEFT: u64 = 20;
const BEGAN: u64 = 30;
const MET: u64 = 40;

#[derive(Clone, Copy, PartialEq, Debug)]
enum Act {
    StartedEmpty,
    JoinedAnother,
    RestoredOwnData,
    RestoredOtherData,
    Forced,
    ForcedOtherCluster,
    Promoted,
    PromotedWithOldPassword,
}

#[derive(Clone, Copy, Debug)]
struct Story {
    act: Act,
    voters: u64,
    /// The other history has begun on a test machine, which has got the address later.
    began_elsewhere: bool,
    /// The first member has never started: its address is only that of a `member add`.
    is_only_added: bool,
    was_down: bool,
    works_now: bool,
    has_same_ids: bool,
    has_same_name: bool,
    other_works: bool,
}

fn stories() -> impl Iterator<Item = Story> {
    use Act::*;
    let acts = [
        StartedEmpty,
        JoinedAnother,
        RestoredOwnData,
        RestoredOtherData,
        Forced,
        ForcedOtherCluster,
        Promoted,
        PromotedWithOldPassword,
    ];
    let all = acts.into_iter().flat_map(|act| {
        (3..=5).flat_map(move |voters| {
            (0..128).map(move |bits| {
                let [
                    began_elsewhere,
                    is_only_added,
                    was_down,
                    works_now,
                    has_same_ids,
                    has_same_name,
                    other_works,
                ] = std::array::from_fn(|bit| bits >> bit & 1 == 1);
                Story {
                    act,
                    voters,
                    began_elsewhere,
                    is_only_added,
                    was_down,
                    works_now,
                    has_same_ids,
                    has_same_name,
                    other_works,
                }
            })
        })
    });
    // A force keeps the IDs, and a replica refuses a promotion at another address.
    all.filter(|story| match story.act {
        Forced => story.has_same_ids,
        Promoted | PromotedWithOldPassword => story.has_same_ids && !story.began_elsewhere,
        _ => true,
    })
}

fn member(id: u64, host: u64) -> Member {
    Member {
        name: format!("m{host}"),
        client_urls: vec![format!("http://{host}:2")],
        ..unnamed(id, vec![format!("http://{host}:1")])
    }
}

fn view(members: &[Member], second: u64, has_leader: bool) -> NodeView {
    let mut view = NodeView::new(Arc::new(Cluster::from_members(ClusterId(9), members.to_vec())));
    (view.time_of_day, view.has_leader, view.is_ready) = (Duration::from_secs(second), has_leader, true);
    (view.lineage.head, view.auth_revision) = (100, 5);
    view
}

fn guard(cluster: u64, own: &Member, founding: u128, history: History, view: &NodeView) -> Guard {
    let record = Record::at_start(
        None,
        (cluster, own.id.0),
        Start::Force(FoundingId(founding)),
        own.id.0,
    );
    let history = History {
        has_served: true,
        ..history
    };
    let profile = Profile::of_files(record, &history, own.id.0, &own.peer_urls);
    Guard::new(
        profile,
        history,
        Absences::default(),
        view,
        Quorum::Majority,
        0,
        Arc::default(),
    )
}

impl Story {
    fn other(&self) -> Guard {
        let (cluster, id) = if self.has_same_ids { (9, 1) } else { (8, 11) };
        let mut own = member(id, 1);
        if !self.has_same_name {
            own.name = "other".to_owned();
        }
        let peer_urls = member(id, if self.began_elsewhere { 77 } else { 1 }).peer_urls;
        // Its clock is an hour ahead.
        let first_served = Some(FirstServed {
            at_ms: (3600 + BEGAN) * 1000,
            peer_urls,
        });
        let mut history = History {
            first_served,
            ..History::default()
        };
        history.origin = match self.act {
            Act::StartedEmpty => Origin::Empty,
            Act::JoinedAnother => Origin::Joined,
            Act::RestoredOwnData | Act::RestoredOtherData => Origin::Restored,
            _ => Origin::Forced,
        };
        history.descent.restored_from = [if self.act == Act::RestoredOtherData { 22 } else { 2 }].into();
        if history.origin == Origin::Forced {
            let parent = if self.act == Act::ForcedOtherCluster { 6 } else { 7 };
            history.lineage.ancestors.push(Branch {
                founding: Some(parent),
                index: 50,
            });
            history
                .descent
                .replaced
                .extend((!self.began_elsewhere).then_some(Stage::Identified(FoundingId(parent))));
        }
        if matches!(self.act, Act::Promoted | Act::PromotedWithOldPassword) {
            history.promoted = Some([].into());
            history.descent.promoted_with = Some(if self.act == Act::Promoted { 5 } else { 4 });
        }
        guard(
            cluster,
            &own,
            8,
            history,
            &view(std::slice::from_ref(&own), 3600 + MET, self.other_works),
        )
    }

    fn old_member(&self, id: u64) -> Guard {
        let mut members: Vec<Member> = (1..=self.voters).map(|id| member(id, id)).collect();
        if self.is_only_added {
            members[0] = unnamed(99, members[0].peer_urls.clone());
        }
        let history = History {
            origin: Origin::Empty,
            ..History::default()
        };
        let mut guard = guard(9, &member(id, id), 7, history, &view(&members, 1, true));
        for second in 1..=MET {
            let is_down = self.was_down && (BEGAN - 8..BEGAN + 5).contains(&second);
            let view = view(&members, second, !is_down && (self.works_now || second < MET - 3));
            guard.set_view(&view, &|peer: MemberId| {
                peer != members[0].id || (second < LEFT && !self.is_only_added)
            });
        }
        guard
    }

    /// Returns the guards in the order of their addresses, after all have exchanged their profiles.
    fn meet(&self) -> Vec<Guard> {
        let mut guards = Vec::from_iter(
            [self.other()]
                .into_iter()
                .chain((2..=self.voters).map(|id| self.old_member(id))),
        );
        for from in (0..guards.len()).cycle().take(2 * guards.len()) {
            for target in guards[from].targets() {
                let to = guards
                    .iter()
                    .position(|guard| guard.profile().advertised() == target.urls)
                    .unwrap();
                let (call, sent) = (guards[from].profile().clone(), guards[from].time_of_day());
                guards[to].on_call(call, Duration::ZERO);
                let response = guards[to].profile().clone();
                let newcomer =
                    guards[from].on_response(&target, target.urls[0].clone(), response, sent, Duration::ZERO);
                if let Some(process) = newcomer.filter(|_| self.works_now) {
                    guards[from].on_quorum(process);
                }
            }
        }
        guards
    }
}

#[test]
fn only_an_act_of_the_operator_stops_a_side_and_otherwise_both_report() {
    for story in stories() {
        let guards = story.meet();
        let is_in_place = !story.began_elsewhere && !story.is_only_added;
        let is_replaced = is_in_place
            && match story.act {
                Act::Promoted => true,
                Act::Forced => story.other_works,
                Act::RestoredOwnData => story.other_works && story.was_down,
                _ => false,
            };
        let is_mistake = (is_in_place && !story.was_down && story.works_now)
            && matches!(
                story.act,
                Act::StartedEmpty | Act::RestoredOwnData | Act::RestoredOtherData
            );
        let both_serve = story.works_now && story.other_works && !story.is_only_added;
        for (host, guard) in guards.iter().enumerate() {
            let must_stop = if host == 0 { is_mistake } else { is_replaced };
            assert_eq!(guard.conflict().is_some(), must_stop, "host {host}: {story:?}");
            assert!(!guard.problem().urls.is_empty(), "host {host}: {story:?}");
            assert_eq!(
                guard.problem().is_split_brain,
                both_serve,
                "host {host}: {story:?}"
            );
        }
    }
}

/// Catches a member that takes its own restart for an outage of the cluster.
#[test]
fn one_of_five_members_cannot_attest_an_outage() {
    let is_restore = |story: &Story| story.act == Act::RestoredOwnData && story.was_down && story.other_works;
    for (voters, stops) in [(3, true), (5, false)] {
        let story = Story {
            voters,
            ..stories().find(is_restore).unwrap()
        };
        let (mut old, other) = (story.old_member(2), story.other().profile().clone());
        let target = old.targets().remove(0);
        old.on_response(&target, target.urls[0].clone(), other, MET * 1000, Duration::ZERO);
        assert_eq!(old.conflict().is_some(), stops, "{voters} voters");
    }
}

/// Returns a working cluster's member, and a member that was forced at the first address.
fn beside_a_force() -> (Profile, Profile) {
    let is_plain = |story: &Story| {
        story.other_works && story.works_now && !story.began_elsewhere && !story.is_only_added
    };
    let story = stories()
        .filter(is_plain)
        .find(|story| story.act == Act::Forced)
        .unwrap();
    let (old, mut forced) = (
        story.old_member(2).profile().clone(),
        story.other().profile().clone(),
    );
    forced.details.as_mut().unwrap().former = old.members[1..].to_vec();
    (old, forced)
}

/// Returns whether each of two members reports a split brain after the first has called the second.
fn split_brains(caller: &Profile, called: &Profile) -> [bool; 2] {
    let (mut calling, mut answering) = <(super::contacts::Contacts, super::contacts::Contacts)>::default();
    calling.on_response(
        called.advertised()[0].clone(),
        called.clone(),
        Default::default(),
        Duration::ZERO,
    );
    answering.on_call(caller.clone(), Duration::ZERO);
    [
        calling.problem(caller).is_split_brain,
        answering.problem(called).is_split_brain,
    ]
}

#[test]
fn the_force_of_a_removed_member_replaces_nothing() {
    let (mut old, forced) = beside_a_force();
    let stops = |old: &Profile| super::judge(old, &[(&forced.advertised()[0], &forced)], &[]).is_some();
    assert!(stops(&old));
    old.details
        .as_mut()
        .unwrap()
        .removed
        .insert(forced.record().member);
    old.members[0].id = MemberId(77);
    assert!(!stops(&old));
    assert_eq!(split_brains(&old, &forced), [true; 2]);
    old.members.remove(0);
    assert_eq!(split_brains(&forced, &old), [false; 2]);
}

#[test]
fn a_copy_with_the_urls_of_a_running_member_is_no_split_brain() {
    let (mut old, forced) = beside_a_force();
    assert_eq!(split_brains(&forced, &old), [true; 2]);
    old.details.as_mut().unwrap().present.insert(1);
    assert_eq!(split_brains(&forced, &old), [false; 2]);
}

#[test]
fn the_address_of_an_initial_member_counts_before_its_first_start() {
    let (mut cluster, mut other) = beside_a_force();
    (cluster.status.record.cluster, cluster.members[0].id) = (55, MemberId(77));
    cluster.members[0].client_urls.clear();
    assert_eq!(split_brains(&cluster, &other), [false; 2]);
    let descent = cluster.details.as_mut().unwrap().descent.as_mut().unwrap();
    descent.restored_from.insert(other.record().member);
    assert_eq!(split_brains(&cluster, &other), [true; 2]);
    for (age_ms, stops) in [(2000, true), (3_600_000, false)] {
        let details = other.details.as_mut().unwrap();
        (details.origin, details.age_ms) = (Origin::Empty, Some(age_ms));
        assert_eq!(super::judge(&other, &[], &[&cluster]).is_some(), stops);
    }
}
