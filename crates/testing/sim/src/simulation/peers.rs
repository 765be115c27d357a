//! Delivers requests and Raft messages by address. This file plays the part of the crate `peer`.

use super::repairs::Delivery;
use super::{Event, Simulation};
use crate::host::environment::Request;
use crate::world::time::MILLI;
use crate::world::transport::Link;
use model::{MemberId, Rejection};
use startup::{Addition, Answer, Caller, Fetched, Profile};

impl Simulation {
    pub(crate) fn reaches(&self, from: usize, to: usize) -> bool {
        self.net.connected_since(from, to).is_some()
    }

    pub(crate) fn host_at(&self, urls: &[String]) -> Option<usize> {
        self.hosts.iter().position(|host| urls.contains(&host.url))
    }

    /// Tells the transport of a host which members it is connected to.
    pub(super) fn connect(&mut self, from: usize) {
        // Admissions change without an event of the network.
        let version = self.net.version() + self.now / (100 * MILLI);
        let Some(process) = self.hosts[from]
            .process()
            .filter(|process| process.network_version() != Some(version))
        else {
            return;
        };
        let link = |id| {
            let to = self.route(from, id)?;
            let since = self.net.connected_since(from, to)?;
            // Changes of the members wait for connections that have lasted five seconds. An operator makes many.
            let since = if self.config.has_operator() { 0 } else { since };
            let link = Link {
                since: (!self.net.is_blocked(from, to)).then_some(since),
                is_called: !self.net.is_blocked(to, from),
            };
            Some((id, link))
        };
        let connected = process
            .node
            .cluster()
            .listed()
            .filter_map(|member| link(member.id.0))
            .collect();
        if let Some(process) = &mut self.hosts[from].process {
            process.set_connected(version, connected);
        }
    }

    /// Returns the host that accepts the messages of `from` for a member.
    pub(super) fn route(&self, from: usize, to: u64) -> Option<usize> {
        let (sender, node) = self.hosts[from].member.as_ref().zip(self.hosts[from].node())?;
        let (cluster, own, id) = (node.cluster(), &sender.started, node.member_id());
        let listed = cluster
            .listed()
            .chain(&own.members)
            .find(|member| member.id.0 == to);
        let dialed = listed.and_then(|member| self.host_at(&member.peer_urls));
        let sent = (*own.supervisor.stage().borrow(), own.supervisor.process());
        let (stage, process) = (!self.hosts[from].flags.is_earlier).then_some(sent).unzip();
        let accepts = |host: &usize| {
            let host = &self.hosts[*host];
            host.member
                .as_ref()
                .zip(host.node())
                .is_some_and(|(receiver, other)| {
                    let supervisor = &receiver.started.supervisor;
                    (other.cluster_id(), host.member_id) == (node.cluster_id(), to)
                        && (host.flags.is_earlier
                            || (supervisor.accepts(id, stage, process) && !supervisor.denies(id)))
                        && !other.cluster().is_removed(id)
                })
        };
        // Without a connection of its own, a member answers on the one that the other member has opened.
        let hosts = dialed.into_iter().chain(sender.routes.get(&to).copied());
        hosts
            .filter(|host| *host != from && accepts(host))
            .min_by_key(|host| !self.reaches(from, *host))
    }

    pub(super) fn send_requests(&mut self, from: usize) {
        let requests = std::mem::take(&mut *self.hosts[from].requests.0.lock());
        for (url, request) in requests {
            if let Some(to) = self.host_at(&[url]) {
                let round_trip = self.rng.within(MILLI / 5, 2 * MILLI) + 2 * self.config.peer_delay;
                self.schedule(self.now + round_trip, Event::Request(from, to, Box::new(request)));
            }
        }
    }

    pub(super) fn deliver_request(&mut self, from: usize, to: usize, request: Box<Request>) {
        let paused_until = self.hosts[to].delays.paused_until;
        if paused_until > self.now {
            self.schedule(paused_until, Event::Request(from, to, request));
        } else if self.reaches(from, to) && !self.net.is_blocked(from, to) {
            self.answer(from, to, *request);
            self.wake(to, self.now);
            self.wake(from, self.now);
        }
    }

    fn answer(&mut self, from: usize, to: usize, request: Request) {
        let loses_response = self.net.noisy
            && self.config.faulty_member.is_none()
            && self.config.loss_ppm > 0
            && self.rng.percent(3);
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
                let startup_state = self.hosts[from]
                    .starting
                    .as_ref()
                    .and_then(|it| it.startup_state.lock().clone());
                let is_verified =
                    startup_state.is_some_and(|startup_state| startup_state.nonce() == Some(nonce));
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
                let engine = self.outbox.peer_engine();
                let is_accepted = cluster == node.cluster_id() && supervisor.accepts(id, stage, None);
                process.spawn(async move {
                    let fetched = match is_accepted {
                        false => Fetched::Failed("another history".to_owned()),
                        true if node.cluster().is_removed(id) => Fetched::Removed,
                        true => match node
                            .maintenance()
                            .store_for_repair(engine, id, request.index_min, request.needs_new_entry)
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
        let startup_state = self.hosts[to]
            .starting
            .as_ref()
            .and_then(|it| it.startup_state.lock().clone());
        let is_closed = startup_state.is_none();
        let startup_state = startup_state.filter(|startup_state| startup_state.is_empty());
        let note = |caller: Option<Caller>| {
            startup_state
                .as_ref()
                .zip(caller)
                .map(|(startup_state, it)| startup_state.on_call(it))
        };
        match request {
            Request::Connect(response) => drop(response.send(is_closed)),
            Request::Probe(caller, response) => {
                note(caller);
                drop(response.send(
                    startup_state.map_or(Answer::Silent, |startup_state| Answer::Empty {
                        nonce: startup_state.nonce(),
                        was_called: !startup_state.heard().is_empty(),
                    }),
                ));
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
    pub(crate) fn request_promotions(&self) {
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
                let (id, leader) = (
                    node.member_id(),
                    &self.hosts[self
                        .route(from, node.leader()?.0)
                        .filter(|to| self.reaches(from, *to))?],
                );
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
        let _ = node.members().remove(id, &node.root()).await;
    }
    Some(match node.members().add(urls, true, &node.root()).await {
        Ok(_) => Addition::Done,
        Err(node::Error::Rejected(Rejection::TooManyLearners)) => Addition::TooManyLearners,
        Err(error) => Addition::Retry(error.to_string()),
    })
}
