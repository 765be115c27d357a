//! A schedule in the making, with the state that the operator believes the machines to have.

use super::step::{Action, Change, ClusterName, MACHINES, Peer, Settings, Step};
use support::SplitMix64;

pub(crate) struct Draft {
    pub random: SplitMix64,
    pub steps: Vec<Step>,
    /// The procedures and mistakes so far, for the reader.
    pub story: Vec<String>,
    pub makes_mistakes: bool,
    /// The cluster that the operator works on, and its machines.
    pub cluster: ClusterName,
    pub members: Vec<usize>,
    /// Free machines. The last one is used next, so that procedures meet the remains of earlier ones.
    pub spares: Vec<usize>,
    /// Name and address of each machine.
    pub peers: Vec<Peer>,
    unused_names: std::ops::RangeFrom<char>,
}

impl Draft {
    pub(crate) fn new(seed: u64) -> Draft {
        let peer = |address| Peer {
            name: format!("m{address}"),
            address,
        };
        Draft {
            random: SplitMix64(support::mix(seed)),
            steps: Vec::new(),
            story: Vec::new(),
            makes_mistakes: false,
            cluster: ClusterName('A'),
            members: Vec::new(),
            spares: (0..MACHINES).rev().collect(),
            peers: (0..MACHINES).map(peer).collect(),
            unused_names: 'B'..,
        }
    }

    pub(crate) fn on(&mut self, machine: usize, actions: &[Action]) {
        self.steps
            .extend(actions.iter().cloned().map(|action| Step { machine, action }));
    }

    /// Adds each action for all machines, before the next action.
    pub(crate) fn on_all(&mut self, machines: &[usize], actions: &[Action]) {
        for action in actions {
            for machine in machines {
                self.on(*machine, std::slice::from_ref(action));
            }
        }
    }

    pub(crate) fn pause(&mut self, choices: &[u64]) {
        let seconds = self.random.pick(choices);
        self.on(0, &[Action::Pause { seconds }]);
    }

    pub(crate) fn any_member(&mut self) -> usize {
        self.random.pick(&self.members)
    }

    pub(crate) fn others(&self, machine: usize) -> Vec<usize> {
        self.members
            .iter()
            .copied()
            .filter(|other| *other != machine)
            .collect()
    }

    pub(crate) fn take_spares(&mut self, count: usize) -> Vec<usize> {
        (0..count).map_while(|_| self.spares.pop()).collect()
    }

    pub(crate) fn new_cluster_name(&mut self) -> ClusterName {
        ClusterName(self.unused_names.next().expect("a schedule has few clusters"))
    }

    pub(crate) fn settings(&self, cluster: ClusterName, machine: usize, members: &[usize]) -> Settings {
        Settings {
            cluster,
            name: self.peers[machine].name.clone(),
            peers: members.iter().map(|member| self.peers[*member].clone()).collect(),
            joins: false,
        }
    }

    /// Writes the settings of a new cluster on its machines.
    pub(crate) fn configure(&mut self, cluster: ClusterName, members: &[usize]) {
        for machine in members {
            self.on(
                *machine,
                &[Action::Configure(self.settings(cluster, *machine, members))],
            );
        }
    }

    /// Changes the member of a machine, through another member if there is one.
    pub(crate) fn change(&mut self, change: Change, machine: usize) {
        let endpoint = self.others(machine).first().copied().unwrap_or(machine);
        let address = self.peers[machine].address;
        self.on(endpoint, &[Action::Member { change, address }]);
    }

    /// Announces a member, and then sets up its machine. kubeadm and Talos add a learner first; kubespray adds a voter.
    pub(crate) fn join(&mut self, machine: usize) {
        let is_learner = self.random.percent(60);
        self.change(
            if is_learner {
                Change::AddLearner
            } else {
                Change::Add
            },
            machine,
        );
        self.pause(&[0, 1, 3]);
        self.spares.retain(|spare| *spare != machine);
        self.members.push(machine);
        let settings = Settings {
            joins: true,
            ..self.settings(self.cluster, machine, &self.members)
        };
        self.on(
            machine,
            &[
                Action::Stop,
                Action::Wipe,
                Action::Configure(settings),
                Action::Start,
            ],
        );
        if is_learner {
            self.change(Change::Promote, machine);
        }
        self.on(machine, &[Action::Await]);
    }

    /// Notes that machines no longer belong to the cluster. They keep their data and settings.
    pub(crate) fn release(&mut self, machines: &[usize]) {
        self.members.retain(|member| !machines.contains(member));
        self.spares.extend(machines);
    }
}
