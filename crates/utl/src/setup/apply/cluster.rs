//! Asks the members about their health, and changes the member list, as `root`.

use super::state::Listed;
use crate::setup::description::Description;
use crate::setup::folder::{CLIENTS, Folder};
use crate::setup::names::ROOT;
use rpc_client::pb::etcdserverpb::{Member, RangeRequest};
use rpc_client::pb::quorate::sites::v1::{StateRequest, StateResponse};
use rpc_client::{Client, Options, Tls};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;

const PROBE_TIMEOUT: Duration = Duration::from_secs(3);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(15);

/// What a member says about itself.
#[derive(Clone)]
pub(super) struct Answer {
    pub(crate) url: String,
    pub(crate) state: StateResponse,
    pub(crate) is_healthy: bool,
    /// The release of the process that is running.
    pub(crate) version: Option<String>,
    /// Alarms and problems, such as a backup that is behind.
    pub(crate) errors: Vec<String>,
}

/// What all members have said.
#[derive(Clone, Default)]
pub(super) struct Survey {
    /// By the member's ID.
    pub(crate) answers: BTreeMap<u64, Answer>,
    /// Why the others have not answered, by their URL.
    pub(crate) errors: BTreeMap<String, String>,
    /// The member list of the voters that have a quorum, if they agree.
    pub(crate) members: Option<Vec<Member>>,
    /// Voters with different member lists have a quorum each.
    pub(crate) is_split: bool,
}

fn options(folder: &Folder, endpoints: Vec<String>, timeout: Duration) -> Options {
    let file = |name: &str| folder.path(CLIENTS, ROOT).join(name);
    Options {
        endpoints,
        connect_first: true,
        timeout: Some(timeout),
        tls: Some(Tls {
            trusted_ca: Some(file("ca.pem")),
            identity: Some((file("root.pem"), file("root.key"))),
            ..Tls::default()
        }),
        ..Options::default()
    }
}

async fn probe(options: Options) -> rpc_client::Result<Answer> {
    let url = options.endpoints[0].clone();
    let client = Client::connect(options).await?;
    let mut state = client.state(StateRequest::default()).await?;
    let id = state.header.unwrap_or_default().member_id;
    let is_learner = state
        .members
        .iter()
        .any(|member| member.id == id && member.is_learner);
    let mut is_healthy = state.leader != 0;
    // Other learners serve no linearizable read. After one, the member list is current.
    if is_healthy && (!is_learner || state.is_replica) {
        let read = RangeRequest {
            key: "health".into(),
            count_only: true,
            ..RangeRequest::default()
        };
        is_healthy = client.range(read).await.is_ok();
        state = client.state(StateRequest::default()).await?;
    }
    let (status, program) = client.status_and_program().await?;
    let version = program.and_then(|program| Some(program.split_once('/')?.1.to_owned()));
    Ok(Answer {
        url,
        state,
        is_healthy,
        version,
        errors: status.errors,
    })
}

impl Survey {
    /// Asks the described members, and then the others that those list, and these URLs.
    pub(super) async fn take(folder: &Folder, description: &Description, further_urls: &[String]) -> Survey {
        let mut survey = Survey::default();
        let described =
            BTreeSet::from_iter(description.members.iter().map(|member| member.client_url.clone()));
        survey.ask(folder, described.iter().cloned()).await;
        let listed = survey.answers.values().flat_map(|answer| &answer.state.members);
        let silent = listed.filter(|member| !survey.answers.contains_key(&member.id));
        let others = BTreeSet::from_iter(silent.filter_map(|member| member.client_urls.first().cloned()));
        let others = &others | &BTreeSet::from_iter(further_urls.iter().cloned());
        survey.ask(folder, others.difference(&described).cloned()).await;

        let lists = Vec::from_iter(survey.voters().map(|(_, answer)| &answer.state.members));
        let is_known = |id: u64| lists.iter().all(|list| list.iter().any(|member| member.id == id));
        let is_split = !survey.voters().all(|(id, _)| is_known(id));
        survey.members = lists.last().filter(|_| !is_split).map(|list| list.to_vec());
        survey.is_split = is_split;
        survey
    }

    async fn ask(&mut self, folder: &Folder, urls: impl Iterator<Item = String>) {
        let mut probes = JoinSet::new();
        for url in urls {
            let options = options(folder, vec![url.clone()], PROBE_TIMEOUT);
            probes.spawn(async move { (url, probe(options).await) });
        }
        for (url, result) in probes.join_all().await {
            match result {
                // A further address of a former machine can lead to a described member.
                Ok(answer)
                    if self
                        .answers
                        .contains_key(&answer.state.header.unwrap_or_default().member_id) => {}
                Ok(answer) => drop(
                    self.answers
                        .insert(answer.state.header.unwrap_or_default().member_id, answer),
                ),
                Err(error) => drop(self.errors.insert(url, error.to_string())),
            }
        }
    }

    /// Returns the healthy voters.
    fn voters(&self) -> impl Iterator<Item = (u64, &Answer)> {
        let votes = |id: u64, answer: &Answer| {
            (answer.state.members.iter()).any(|own| own.id == id && !own.is_learner)
        };
        let all = self.answers.iter().map(|(id, answer)| (*id, answer));
        all.filter(move |(id, answer)| answer.is_healthy && votes(*id, answer))
    }

    pub(super) fn listed(&self) -> Option<Vec<Listed>> {
        let listed = |member: &Member| Listed {
            id: member.id,
            name: member.name.clone(),
            peer_url: member.peer_urls.join(","),
            is_learner: member.is_learner,
            is_started: !member.client_urls.is_empty(),
            is_healthy: self
                .answers
                .get(&member.id)
                .is_some_and(|answer| answer.is_healthy),
        };
        Some(self.members.as_ref()?.iter().map(listed).collect())
    }

    pub(super) fn max_learners(&self) -> usize {
        let limits = self.answers.values().filter(|answer| answer.is_healthy);
        limits
            .map(|answer| answer.state.max_learners as usize)
            .min()
            .unwrap_or(1)
    }

    /// Connects to the healthy voters, except one that is about to leave.
    pub(super) async fn connect(&self, folder: &Folder, leaving: Option<u64>) -> rpc_client::Result<Client> {
        let voters = self.voters().filter(|(id, _)| Some(*id) != leaving);
        let urls = voters.map(|(_, answer)| answer.url.clone()).collect();
        Client::connect(options(folder, urls, CHANGE_TIMEOUT)).await
    }
}
