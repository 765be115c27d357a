//! The oracle: compares two outcomes of one schedule. It knows none of the rules of any server.

use super::outcome::{ClusterOutcome, Outcome, Remedy, Session, UnsafeStart};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, clap::ValueEnum)]
pub(super) enum Kind {
    ServingMembers,
    LostWrites,
    Fork,
    ManualSteps,
    FailedRequests,
    EndedWatches,
    EndedLeases,
    FalseVerdict,
}

/// The harm or the risk at a twin that allows this build to be worse. `docs/etcd/differences.md` lists the cases.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Exception {
    TwinForked,
    TwinLostWrites,
    /// It excuses an outage, but no harm to the data.
    UnsafeStart(UnsafeStart),
}

/// One respect in which an outcome is worse than that of a twin.
#[derive(Clone, Debug)]
pub(super) struct Difference {
    pub kind: Kind,
    /// The cluster, member, step or client. It is the same in every run of the schedule.
    pub subject: String,
    pub detail: String,
    pub exception: Option<Exception>,
}

impl Difference {
    /// Returns whether other runs have this difference too, and no exception for it.
    pub(super) fn is_among(&self, others: &[Difference]) -> bool {
        let is_same = |other: &Difference| other.kind == self.kind && other.subject == self.subject;
        others
            .iter()
            .any(|other| is_same(other) && other.exception.is_none())
    }
}

/// Returns the respects in which `own` is worse than `twin`.
pub(super) fn worse(own: &Outcome, twin: &Outcome) -> Vec<Difference> {
    if let (Some(error), None) = (&own.setup_error, &twin.setup_error) {
        let subject = "the setup".to_owned();
        return vec![Difference {
            kind: Kind::ServingMembers,
            subject,
            detail: error.clone(),
            exception: None,
        }];
    }
    let mut found = Vec::new();
    for (name, own) in &own.clusters {
        if let Some(twin) = twin.clusters.get(name) {
            let mut comparison = Comparison {
                name: name.0,
                own,
                twin,
                found: &mut found,
            };
            comparison.members();
            comparison.data();
            comparison.commands();
            comparison.clients();
            if let (Some(detail), None) = (&own.false_verdict, &twin.false_verdict) {
                comparison
                    .add(Kind::FalseVerdict, "the verdict", detail.clone())
                    .exception = None;
            }
        }
    }
    found
}

/// The comparison of one cluster. Harm to one cluster allows nothing in another.
struct Comparison<'a> {
    name: char,
    own: &'a ClusterOutcome,
    twin: &'a ClusterOutcome,
    found: &'a mut Vec<Difference>,
}

impl Comparison<'_> {
    fn add(&mut self, kind: Kind, subject: &str, detail: String) -> &mut Difference {
        let forked = self.twin.is_forked.then_some(Exception::TwinForked);
        let exception = forked.or((self.twin.lost_writes > 0).then_some(Exception::TwinLostWrites));
        let is_outage = !matches!(kind, Kind::LostWrites | Kind::Fork);
        let unsafe_start = self.twin.unsafe_start.filter(|_| is_outage);
        let exception = exception.or(unsafe_start.map(Exception::UnsafeStart));
        let subject = format!("{subject} of {}", self.name);
        self.found.push(Difference {
            kind,
            subject,
            detail,
            exception,
        });
        self.found.last_mut().expect("it was just added")
    }

    fn members(&mut self) {
        for (machine, own) in &self.own.members {
            let Some(twin) = self
                .twin
                .members
                .get(machine)
                .filter(|twin| twin.remedy < own.remedy)
            else {
                continue;
            };
            let kind = if twin.remedy == Remedy::Unneeded {
                Kind::ServingMembers
            } else {
                Kind::ManualSteps
            };
            let detail = format!(
                "remedy {:?} instead of {:?}; {}",
                own.remedy, twin.remedy, own.complaint
            );
            // Otherwise a server could answer every fork by stopping its healthy side. A force is an order to drop the others.
            let must_serve = twin.is_bystander && !self.twin.was_forced;
            let difference = self.add(kind, &format!("m{machine}"), detail);
            if must_serve {
                difference.exception = None;
            }
        }
    }

    fn data(&mut self) {
        let (own, twin) = (self.own, self.twin);
        let detail = format!("{} writes instead of {}", own.lost_writes, twin.lost_writes);
        if own.has_lost_first_write && !twin.has_lost_first_write {
            self.add(Kind::LostWrites, "all data", detail).exception = None;
        } else if own.lost_writes > 0 && twin.lost_writes == 0 {
            self.add(Kind::LostWrites, "the data", detail);
        }
        if own.is_forked && !twin.is_forked {
            self.add(Kind::Fork, "the data", format!("among {:?}", own.serving()));
        }
    }

    fn commands(&mut self) {
        for (step, error) in &self.own.commands {
            if let (Some(error), Some(None)) = (error, self.twin.commands.get(step)) {
                self.add(Kind::ManualSteps, &format!("step {step}"), error.clone());
            }
        }
    }

    fn clients(&mut self) {
        for (name, own) in &self.own.clients {
            let Some(twin) = self.twin.clients.get(name) else {
                continue;
            };
            // Numbers are not compared: in the same outage, a server that fails fast fails more requests.
            if own.failed > 0 && twin.failed == 0 && twin.succeeded > 0 && !twin.is_waiting {
                let detail = format!(
                    "{} of {}: {:?}",
                    own.failed,
                    own.failed + own.succeeded,
                    own.errors
                );
                self.add(Kind::FailedRequests, name, detail);
            }
            if let (Session::Ended(cause), Session::Alive) = (&own.watch, &twin.watch) {
                self.add(Kind::EndedWatches, name, cause.clone());
            }
            for leases in [(&own.lease, &twin.lease), (&own.fleet, &twin.fleet)] {
                if let (Session::Ended(cause), Session::Alive) = leases {
                    self.add(Kind::EndedLeases, name, cause.clone());
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::twin::outcome::{ClientOutcome, MemberOutcome};
    use crate::twin::schedule::step::ClusterName;

    /// Returns a flawless outcome after a change. Of its two members, m1 is a bystander.
    fn outcome(change: impl Fn(&mut ClusterOutcome)) -> Outcome {
        let member = |is_bystander| MemberOutcome {
            remedy: Remedy::Unneeded,
            is_bystander,
            complaint: String::new(),
        };
        let client = ClientOutcome {
            succeeded: 1,
            watch: Session::Alive,
            lease: Session::Alive,
            ..Default::default()
        };
        let mut cluster = ClusterOutcome {
            members: [(0, member(false)), (1, member(true))].into(),
            commands: [(0, None)].into(),
            clients: [(String::new(), client)].into(),
            ..Default::default()
        };
        change(&mut cluster);
        Outcome {
            excused_verdicts: 0,
            setup_error: None,
            clusters: [(ClusterName('A'), cluster)].into(),
        }
    }

    fn stopped(machine: usize) -> Outcome {
        outcome(|cluster| cluster.members.get_mut(&machine).unwrap().remedy = Remedy::Restart)
    }

    fn counted(own: &Outcome, twin: &Outcome) -> Vec<Kind> {
        let counted = worse(own, twin)
            .into_iter()
            .filter(|difference| difference.exception.is_none());
        counted.map(|difference| difference.kind).collect()
    }

    #[test]
    fn each_kind_counts_only_against_a_better_twin() {
        let client =
            |change: fn(&mut ClientOutcome)| outcome(|cluster| cluster.clients.values_mut().for_each(change));
        let flawless = outcome(|_| {});
        for (kind, flawed) in [
            (Kind::ServingMembers, stopped(0)),
            (
                Kind::ServingMembers,
                Outcome {
                    setup_error: Some(String::new()),
                    ..Default::default()
                },
            ),
            (Kind::LostWrites, outcome(|cluster| cluster.lost_writes = 1)),
            (Kind::Fork, outcome(|cluster| cluster.is_forked = true)),
            (
                Kind::ManualSteps,
                outcome(|cluster| cluster.commands = [(0, Some(String::new()))].into()),
            ),
            (Kind::FailedRequests, client(|client| client.failed = 1)),
            (
                Kind::EndedWatches,
                client(|client| client.watch = Session::Ended(String::new())),
            ),
            (
                Kind::EndedLeases,
                client(|client| client.lease = Session::Ended(String::new())),
            ),
        ] {
            assert_eq!(counted(&flawed, &flawless), [kind]);
            assert!(worse(&flawless, &flawed).is_empty() && worse(&flawed, &flawed).is_empty());
        }
    }

    #[test]
    fn an_unsafe_start_excuses_only_an_outage_of_members_that_were_started() {
        let twin = outcome(|cluster| cluster.unsafe_start = Some(UnsafeStart::PartialBootstrap));
        assert_eq!(counted(&stopped(0), &twin), []);
        assert_eq!(counted(&stopped(1), &twin), [Kind::ServingMembers]);
        let harmed = outcome(|cluster| (cluster.lost_writes, cluster.is_forked) = (1, true));
        assert_eq!(counted(&harmed, &twin), [Kind::LostWrites, Kind::Fork]);
    }

    #[test]
    fn harm_at_the_twin_excuses_neither_a_stopped_bystander_nor_the_loss_of_all_data() {
        let emptied = outcome(|cluster| cluster.has_lost_first_write = true);
        for twin in [
            outcome(|cluster| cluster.is_forked = true),
            outcome(|cluster| cluster.lost_writes = 1),
        ] {
            assert_eq!(counted(&stopped(0), &twin), []);
            assert_eq!(counted(&stopped(1), &twin), [Kind::ServingMembers]);
            assert_eq!(counted(&emptied, &twin), [Kind::LostWrites]);
        }
    }
}
