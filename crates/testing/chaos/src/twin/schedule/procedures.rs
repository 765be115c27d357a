//! Procedures from the manuals of etcd and of its installers. None is taken from Quorate's manual.

use super::draft::Draft;
use super::step::Action::*;
use super::step::{Action, Change, ClusterName};
use rustix::process::Signal;

#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Procedure {
    /// Restore one snapshot on all members, at once or in turn
    RestoreAll,
    /// Restore a snapshot as a cluster of one, and add the others
    RestoreOne,
    /// Continue from one member with --force-new-cluster
    Force,
    Grow,
    Shrink,
    Replace,
    /// Move a member with its files to another machine
    Move,
    /// Give one member a new address, or let two get each other's
    ChangeAddresses,
    /// Give up the cluster, and set up another one on some of its machines
    Rebuild,
    /// Set up a second cluster on free machines
    ReuseMachines,
    /// Run a copy of the data on a free machine
    TestCopy,
    /// Restart the members in turn
    Restart,
    /// Switch off most or all members for a while
    Outage,
    /// Copy the files of all members, and bring them back later
    FileBackup,
    /// Defragment a stopped member as root
    OfflineDefrag,
    /// Send the signal of a logrotate script
    RotateLogs,
}

impl Procedure {
    pub(crate) fn concerns_hosts(self) -> bool {
        matches!(
            self,
            Procedure::FileBackup | Procedure::OfflineDefrag | Procedure::RotateLogs
        )
    }

    pub(crate) fn is_possible(self, draft: &Draft) -> bool {
        use Procedure::*;
        match self {
            Shrink => draft.members.len() > 1,
            Replace => draft.members.len() > 2,
            Grow | Move | ChangeAddresses | ReuseMachines | TestCopy => !draft.spares.is_empty(),
            _ => true,
        }
    }

    /// Adds the steps. With `has_bulk`, clients write much while files are copied.
    pub(crate) fn write(self, draft: &mut Draft, has_bulk: bool) {
        let machine = draft.any_member();
        let bulk = Write {
            megabytes: if has_bulk {
                draft.random.pick(&[1, 16, 80])
            } else {
                0
            },
        };
        match self {
            Procedure::RestoreAll => restore_all(draft, machine),
            Procedure::RestoreOne => {
                draft.on(
                    machine,
                    &[WaiveWrites(draft.cluster), SaveSnapshot, Pause { seconds: 1 }],
                );
                continue_alone(
                    draft,
                    machine,
                    &[Wipe, Restore { new_token: false }, Chown, RequireWrites, Start],
                );
            }
            Procedure::Force => {
                draft.on(machine, &[WaiveWrites(draft.cluster)]);
                continue_alone(draft, machine, &[RequireWrites, StartForced, Await, Stop, Start]);
            }
            Procedure::Grow => grow(draft),
            Procedure::Shrink => {
                draft.change(Change::Remove, machine);
                draft.on(machine, &[Stop]);
                draft.release(&[machine]);
            }
            Procedure::Replace => {
                draft.on(machine, &[Kill]);
                draft.change(Change::Remove, machine);
                draft.release(&[machine]);
                if draft.random.one_in(2) {
                    draft.spares.rotate_right(1);
                }
                grow(draft);
            }
            Procedure::Move => move_member(draft, machine, bulk),
            Procedure::ChangeAddresses => change_addresses(draft, machine),
            Procedure::Rebuild => {
                let old = draft.members.clone();
                draft.on_all(&old, &[Stop]);
                draft.release(&old);
                draft.cluster = draft.new_cluster_name();
                draft.members = set_up(draft, draft.cluster);
            }
            Procedure::ReuseMachines => {
                let cluster = draft.new_cluster_name();
                set_up(draft, cluster);
            }
            Procedure::TestCopy => test_copy(draft, machine),
            Procedure::Restart => {
                for member in draft.members.clone() {
                    draft.on(member, &[Stop, Start, Await]);
                }
            }
            Procedure::Outage => {
                let mut down = draft.others(machine);
                down.extend((down.is_empty() || draft.random.one_in(3)).then_some(machine));
                draft.on_all(&down, &[Kill]);
                draft.pause(&[1, 10]);
                draft.on_all(&down, &[Start, Await]);
            }
            Procedure::FileBackup => file_backup(draft, machine, bulk),
            Procedure::OfflineDefrag => draft.on(machine, &[Stop, Defragment, Chown, Start, Await]),
            Procedure::RotateLogs => {
                let signal = draft.random.pick(&[Signal::HUP, Signal::USR1, Signal::USR2]);
                draft.on(machine, &[Action::Signal(signal)]);
            }
        }
    }
}

fn grow(draft: &mut Draft) {
    for machine in draft.take_spares(1) {
        draft.join(machine);
    }
}

fn restore_all(draft: &mut Draft, source: usize) {
    let members = draft.members.clone();
    draft.on(
        source,
        &[WaiveWrites(draft.cluster), SaveSnapshot, Pause { seconds: 1 }],
    );
    draft.configure(draft.cluster, &members);
    let actions = [
        Stop,
        Wipe,
        Restore {
            new_token: draft.random.one_in(2),
        },
        Chown,
    ];
    // A StatefulSet replaces one pod after the other.
    if draft.random.one_in(3) {
        for member in &members {
            draft.on(*member, &actions);
            draft.on(*member, &[Start, Pause { seconds: 1 }]);
        }
        draft.on(source, &[RequireWrites]);
    } else {
        draft.on_all(&members, &actions);
        draft.on(source, &[RequireWrites]);
        draft.on_all(&members, &[Start]);
    }
    draft.on_all(&members, &[Await]);
}

/// Recovers from a lost quorum on one machine.
fn continue_alone(draft: &mut Draft, survivor: usize, recovery: &[Action]) {
    let lost = draft.others(survivor);
    if draft.makes_mistakes && !lost.is_empty() && draft.random.one_in(2) {
        draft.story.push("(the others still run)".to_owned());
    } else {
        draft.on_all(&lost, &[Kill]);
    }
    draft.release(&lost);
    draft.on(survivor, &[Stop]);
    draft.configure(draft.cluster, &[survivor]);
    draft.on(survivor, recovery);
    draft.on(survivor, &[Await, Pause { seconds: 1 }]);
    if draft.random.one_in(3) {
        lost.iter().for_each(|_| grow(draft));
    }
}

fn move_member(draft: &mut Draft, old: usize, bulk: Action) {
    let new = draft.take_spares(1)[0];
    draft.on(new, &[Stop, Wipe]);
    // A first pass beside the running member shortens its downtime.
    match draft.random.one_in(2) {
        true => draft.on(old, &[CopyOut, bulk, Stop, CopyOutAgain]),
        false => draft.on(old, &[Stop, CopyOut]),
    }
    let (address, change) = (draft.peers[old].address, Change::MoveTo(draft.peers[new].address));
    let keeps_quorum = draft.members.len() > 2;
    if keeps_quorum {
        draft.change(change, old);
    }
    draft.peers[new].name = draft.peers[old].name.clone();
    draft.peers[old].name += "x";
    draft.release(&[old]);
    draft.members.push(new);
    let settings = draft.settings(draft.cluster, new, &draft.members);
    draft.on(
        new,
        &[CopyIn { from: old }, Chown, Configure(settings), Start, Await],
    );
    if !keeps_quorum {
        draft.on(new, &[Member { change, address }]);
    }
}

fn change_addresses(draft: &mut Draft, machine: usize) {
    let others = draft.others(machine);
    // DHCP and Docker hand out the same addresses in another order, and tell the cluster nothing.
    let is_swap = !others.is_empty() && draft.random.one_in(2);
    let other = draft.random.pick(if is_swap { &others } else { &draft.spares });
    let (old, new) = (draft.peers[machine].address, draft.peers[other].address);
    if !is_swap {
        draft.change(Change::MoveTo(new), machine);
    }
    draft.on(machine, &[Stop, SetAddress(new)]);
    draft.on(other, &[Stop, SetAddress(old)]);
    draft.peers[machine].address = new;
    draft.peers[other].address = old;
    let members = draft.members.clone();
    draft.configure(draft.cluster, &members);
    draft.on_all(&[machine, other][..1 + usize::from(is_swap)], &[Start, Await]);
}

/// Sets up an empty cluster on free machines, and returns them.
fn set_up(draft: &mut Draft, cluster: ClusterName) -> Vec<usize> {
    let size = draft.random.pick(&[1, 3]);
    let machines = draft.take_spares(size);
    if draft.random.one_in(2) {
        for machine in &machines {
            draft.peers[*machine].name = format!("{}{machine}", cluster.0);
        }
    }
    draft.on_all(&machines, &[Stop, Wipe]);
    draft.configure(cluster, &machines);
    draft.on_all(&machines, &[Start, Await]);
    machines
}

/// The copy keeps running, and its machine still counts as free.
fn test_copy(draft: &mut Draft, source: usize) {
    let (machine, cluster) = (draft.spares[draft.spares.len() - 1], draft.new_cluster_name());
    draft.on(machine, &[Stop, Wipe]);
    draft.configure(cluster, &[machine]);
    if draft.random.one_in(3) {
        draft.on(source, &[SaveSnapshot]);
        draft.on(machine, &[Restore { new_token: false }, Chown, Start, Await]);
    } else {
        draft.on(source, &[Stop, CopyOut, Start, Await]);
        draft.on(machine, &[CopyIn { from: source }, Chown, StartForced, Await]);
    }
}

fn file_backup(draft: &mut Draft, machine: usize, bulk: Action) {
    let members = draft.members.clone();
    draft.on(machine, &[WaiveWrites(draft.cluster)]);
    match draft.random.below(3) {
        0 => draft.on_all(&members, &[Stop, CopyOut, Start, Await]),
        1 => draft.on_all(&members, &[CopyOut]),
        _ => {
            draft.on_all(&members, &[CopyOut]);
            draft.on(machine, &[bulk, Pause { seconds: 3 }]);
            draft.on_all(&members, &[CopyOutLog]);
        }
    }
    draft.pause(&[1]);
    draft.on_all(&members, &[Kill, Wipe]);
    for member in &members {
        draft.on(*member, &[CopyIn { from: *member }, Chown]);
    }
    draft.on(machine, &[RequireWrites]);
    draft.on_all(&members, &[Start, Await]);
}
