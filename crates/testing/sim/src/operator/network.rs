//! Delivers requests and Raft messages by address. This file plays the part of the crate `peer`.

use super::damage::Delivery;
use super::host::environment::Request;
use super::site::{HOSTS, Site};
use crate::world::transport::{Endpoint, Envelope, Message};
use model::{MemberId, Rejection};
use startup::founding::Stage;
use startup::{Addition, Answer, Caller, Fetched, Profile};
use std::collections::BTreeMap;

impl Site {
    /// Tells each transport which members it is connected to.
    pub(super) fn connect(&mut self) {
        for from in 0..HOSTS {
            let Some(cluster) = self.hosts[from].node().map(node::Handle::cluster) else {
                continue;
            };
            let members = cluster
                .members()
                .filter(|member| self.route(from, member.id).is_some());
            // Changes of the members wait for connections that have lasted five seconds, which would only lengthen the runs.
            let since: BTreeMap<u64, u64> = members.map(|it| (it.id.0, 0)).collect();
            if let Some(process) = &mut self.hosts[from].machine.process {
                process.set_connected(0, since);
            }
        }
    }

    /// Returns the host that accepts the messages of `from` for a member.
    fn route(&self, from: usize, to: MemberId) -> Option<usize> {
        let (sender, node) = self.hosts[from].member.as_ref().zip(self.hosts[from].node())?;
        let cluster = node.cluster();
        let listed = cluster
            .member(to)
            .or_else(|| sender.started.members.iter().find(|it| it.id == to));
        let dialed = listed.and_then(|member| self.host_at(&member.peer_urls));
        // Without a connection of its own, a member answers on the one that the other member has opened.
        let mut hosts = dialed.into_iter().chain(sender.routes.get(&to.0).copied());
        hosts.find(|host| {
            let Some(receiver) = self.hosts[*host].member.as_ref().filter(|_| *host != from) else {
                return false;
            };
            let (own, other) = (&sender.started, &receiver.started);
            let sent = (*own.supervisor.stage().borrow(), own.supervisor.process());
            let (stage, process) = (!self.hosts[from].flags.is_earlier).then_some(sent).unzip();
            let is_accepted = other.supervisor.stage().borrow().accepts(stage)
                && other.supervisor.admits(own.identity.member, process)
                && !other.supervisor.denies(own.identity.member);
            (self.reaches(from, *host)
                && (other.identity.cluster, other.identity.member) == (own.identity.cluster, to))
                && (is_accepted || self.hosts[*host].flags.is_earlier)
                && self.hosts[*host]
                    .node()
                    .is_some_and(|node| !node.cluster().is_removed(own.identity.member))
        })
    }

    /// Delivers everything that was sent, and marks the hosts that have something to do then.
    pub(super) fn deliver(&mut self, is_due: &mut [bool; HOSTS]) {
        for from in 0..HOSTS {
            for envelope in self.hosts[from].outbox.take() {
                if let Some(to) = self.deliver_message(from, envelope) {
                    is_due[to] = true;
                }
            }
            for (url, request) in std::mem::take(&mut *self.hosts[from].requests.0.clone().lock()) {
                if let Some(to) = self.host_at(&[url]).filter(|to| self.reaches(from, *to)) {
                    self.deliver_request(from, to, request);
                    (is_due[from], is_due[to]) = (true, true);
                }
            }
        }
    }

    fn deliver_message(&mut self, from: usize, envelope: Envelope) -> Option<usize> {
        let (Endpoint::Member(sender), Endpoint::Member(id)) = (envelope.from, envelope.to) else {
            return None;
        };
        let Some(to) = self.route(from, MemberId(id)) else {
            let process = self.hosts[from].process()?;
            match envelope.message {
                Message::Snapshot(..) => process.node.raft().report_snapshot(id, false),
                _ => process.unreachable(id),
            }
            return None;
        };
        let host = &mut self.hosts[to];
        host.member.as_mut()?.routes.insert(sender, from);
        let process = host.machine.process.as_mut()?;
        process.receive(
            id,
            envelope.from,
            envelope.message,
            &host.volume.dir,
            &host.outbox,
        );
        Some(to)
    }

    fn deliver_request(&mut self, from: usize, to: usize, request: Request) {
        let loses_response = self.rng.percent(2);
        let delivery = match &request {
            Request::Fetch(_, request, _) => self.delivery(to, request),
            _ => Delivery::Intact,
        };
        let host = &self.hosts[to];
        let Some((process, member)) = host.process().zip(host.member.as_ref()) else {
            return self.answer_without_node(to, request);
        };
        let (node, supervisor) = (process.node.clone(), member.started.supervisor.clone());
        let earlier = || {
            let members = node.cluster().members().cloned().collect();
            Profile::of_earlier_program(&host.url, node.cluster_id().0, members)
        };
        match request {
            Request::Connect(response) => drop(response.send(false)),
            Request::Probe(_, response) if host.flags.is_earlier => {
                drop(response.send(Answer::Running(Box::new(earlier()))));
            }
            Request::Exchange(_, response) if host.flags.is_earlier => drop(response.send(Some(earlier()))),
            Request::Probe(_, response) => process.spawn(async move {
                let profile = supervisor.exchange(None).await;
                drop(response.send(profile.map_or(Answer::Starting, |it| Answer::Running(Box::new(it)))));
            }),
            Request::Exchange(other, response) => process.spawn(async move {
                let own = supervisor.exchange(Some(*other)).await;
                drop(response.send(own.filter(|_| !loses_response)));
            }),
            Request::Admit(nonce, response) => {
                let lobby = self.hosts[from]
                    .starting
                    .as_ref()
                    .and_then(|it| it.lobby.lock().clone());
                let is_verified = lobby.is_some_and(|lobby| lobby.nonce() == Some(nonce));
                let has_token = self.hosts[from].flags.token == host.flags.token;
                let replacer = member
                    .replacer
                    .clone()
                    .filter(|_| node.is_leader() && is_verified && has_token);
                let urls = [self.hosts[from].url.clone()];
                process.spawn(async move {
                    let Some(replacer) = replacer else {
                        return drop(response.send(None));
                    };
                    let result = replacer.admit(&urls).await.map_err(|error| error.to_string());
                    drop(response.send(Some(
                        result.and_then(|it| it.map_err(|reason| reason.to_string())),
                    )));
                });
            }
            Request::AddReplica(predecessor, response) => {
                let (node, urls) = (host.serving().cloned(), vec![self.hosts[from].url.clone()]);
                process.spawn(async move {
                    let result = add_replica(node, predecessor, urls).await;
                    drop(response.send(result.filter(|_| !loses_response)));
                });
            }
            Request::Fetch((cluster, id, stage), request, response) => {
                let stage: Option<Stage> = stage;
                let engine = self.hosts[from].outbox.peer_engine();
                let is_accepted = cluster == node.cluster_id()
                    && supervisor.stage().borrow().accepts(stage)
                    && supervisor.admits(id, None);
                process.spawn(async move {
                    let fetched = match is_accepted {
                        false => Fetched::Failed("another history".to_owned()),
                        true if node.cluster().is_removed(id) => Fetched::Removed,
                        true => match node
                            .store_for_repair_on(engine, id, request.index_min, request.needs_new_entry)
                            .await
                        {
                            Ok(store)
                                if !response.is_closed()
                                    && delivery.copy(store.path(), &request.dir).is_ok() =>
                            {
                                Fetched::Bytes(0)
                            }
                            _ => Fetched::Failed("no store".to_owned()),
                        },
                    };
                    drop(response.send(fetched));
                });
            }
        }
    }

    fn answer_without_node(&self, to: usize, request: Request) {
        let lobby = self.hosts[to]
            .starting
            .as_ref()
            .and_then(|it| it.lobby.lock().clone());
        let is_closed = lobby.is_none();
        let lobby = lobby.filter(|lobby| lobby.is_empty());
        let note = |caller: Option<Caller>| lobby.as_ref().zip(caller).map(|(lobby, it)| lobby.on_call(it));
        match request {
            Request::Connect(response) => drop(response.send(is_closed)),
            Request::Probe(caller, response) => {
                note(caller);
                drop(response.send(lobby.map_or(Answer::Silent, |lobby| Answer::Empty {
                    nonce: lobby.nonce(),
                    was_called: !lobby.heard().is_empty(),
                })));
            }
            Request::Exchange(other, response) => {
                note(other.caller());
                drop(response.send(None));
            }
            Request::Admit(_, response) => drop(response.send(None)),
            Request::AddReplica(_, response) => drop(response.send(None)),
            Request::Fetch(.., response) => drop(response.send(Fetched::Failed("refused".to_owned()))),
        }
    }

    /// Lets each learner with automatic replacement ask its leader for a vote.
    pub(super) fn request_promotions(&self) {
        for (from, host) in self
            .hosts
            .iter()
            .enumerate()
            .filter(|(_, host)| host.flags.replaces)
        {
            let request = || {
                let node = host
                    .node()
                    .filter(|node| node.is_learner() && !node.is_replica())?;
                let (id, leader) = (node.member_id(), &self.hosts[self.route(from, node.leader()?)?]);
                let replacer = leader.member.as_ref()?.replacer.clone()?;
                leader
                    .process()?
                    .spawn(async move { drop(replacer.promote(id).await) });
                Some(())
            };
            request();
        }
    }
}

/// Does the work of the requests with which a replica adds itself.
async fn add_replica(
    node: Option<node::Handle>,
    predecessor: Option<MemberId>,
    urls: Vec<String>,
) -> Option<Addition> {
    let node = node?;
    if let Some(id) = predecessor {
        // If this fails, so does the addition.
        let _ = node.member_remove(id, &node.root()).await;
    }
    Some(match node.member_add(urls, true, &node.root()).await {
        Ok(_) => Addition::Done,
        Err(node::Error::Rejected(Rejection::TooManyLearners)) => Addition::TooManyLearners,
        Err(error) => Addition::Retry(error.to_string()),
    })
}
