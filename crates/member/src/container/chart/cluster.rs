//! Reads the release from the environment, and finds a member of it that has a quorum.

use super::network;
use super::rules::release::{Member, Release};
use crate::container::secret;
use crate::container::variables::{is_on, optional, required};
use futures::StreamExt;
use futures::stream::FuturesOrdered;
use model::Rejection;
use model::pb::etcdserverpb::{MemberListRequest, MemberRemoveRequest};
use rpc_client::{Client, Options, Tls};
use std::os::unix::ffi::OsStringExt;
use tracing::instrument::WithSubscriber;
use tracing::subscriber::NoSubscriber;

/// Reads the release from the variables that the manifests set.
pub(super) fn release() -> Result<Release, String> {
    Ok(Release {
        set: required("SET_NAME")?,
        domain: required("PEER_DOMAIN")?,
        replicas: required("REPLICAS")?,
        voters: optional("VOTERS")?.filter(|voters| *voters > 0),
    })
}

/// Returns the number of this pod.
pub(super) fn own_pod(release: &Release) -> Result<u32, String> {
    let name: String = required("POD_NAME")?;
    let number = release.pod_at(&format!("{name}.{}", release.domain));
    number.ok_or_else(|| format!("POD_NAME={name} is not a pod of {}", release.set))
}

/// How the release's clients connect. The manifests set the variables of `quoratectl`.
pub(super) struct Access {
    pub(crate) scheme: String,
    pub(crate) options: Options,
    /// The password without the white space that a Secret often has if it was made from a file.
    pub(crate) password: Result<String, String>,
}

/// A connection to a member with a quorum, and its member list.
pub(super) struct Cluster {
    pub(crate) client: Client,
    pub(crate) members: Vec<Member>,
    /// Whether the members reach each other without TLS.
    pub(crate) has_plain_peers: bool,
}

impl Access {
    pub(super) fn from_environment() -> Result<Access, String> {
        let scheme: String = required("CLIENT_SCHEME")?;
        let bytes = std::env::var_os("ETCDCTL_PASSWORD")
            .unwrap_or_default()
            .into_vec();
        let password = secret::password(&bytes);
        // The exact value comes first: a password that was set by hand can have white space.
        let exact = String::from_utf8(bytes).ok().or(password.clone().ok());
        let credentials = optional::<String>("ETCDCTL_USER")?.and_then(|user| {
            match exact.filter(|exact| !exact.is_empty()) {
                Some(exact) => Some((user, exact)),
                None => user
                    .split_once(':')
                    .map(|(user, rest)| (user.into(), rest.into())),
            }
        });
        let tls = Tls {
            trusted_ca: optional("ETCDCTL_CACERT")?,
            identity: optional("ETCDCTL_CERT")?.zip(optional("ETCDCTL_KEY")?),
            server_name: None,
            insecure_skip_verify: is_on("ETCDCTL_INSECURE_SKIP_TLS_VERIFY"),
        };
        let duration =
            |name| config::value::duration(&std::env::var(name).ok()?).filter(|time| !time.is_zero());
        let defaults = Options::default();
        let options = Options {
            connect_first: true,
            dial_timeout: duration("ETCDCTL_DIAL_TIMEOUT").unwrap_or(defaults.dial_timeout),
            timeout: duration("ETCDCTL_COMMAND_TIMEOUT").or(defaults.timeout),
            credentials,
            tls: (scheme == "https").then_some(tls),
            ..defaults
        };
        Ok(Access {
            scheme,
            options,
            password,
        })
    }

    pub(super) fn url(&self, host: &str) -> String {
        format!("{}://{host}:2379", self.scheme)
    }

    async fn connect(&self, host: &str) -> rpc_client::Result<Client> {
        let mut options = self.options.clone();
        options.endpoints = vec![self.url(host)];
        let result = Client::connect(options.clone()).await;
        let is_rejected = result
            .as_ref()
            .is_err_and(|error| error.is(Rejection::AuthFailed));
        match (&mut options.credentials, &self.password) {
            (Some((_, exact)), Ok(trimmed)) if is_rejected && exact != trimmed => exact.clone_from(trimmed),
            _ => return result,
        }
        Client::connect(options).await
    }

    /// Asks one pod for the members. The request is linearizable, so only a member with a quorum responds.
    pub(super) async fn ask(&self, release: &Release, pod: u32) -> rpc_client::Result<Option<Cluster>> {
        let request = async {
            let client = self.connect(&release.host(pod)).await?;
            let list = client
                .member_list(MemberListRequest { linearizable: true })
                .await?;
            Ok::<_, rpc_client::Error>((client, list))
        };
        // The client's warning about each failed attempt would bury the message that says what the pod waits for.
        let (client, list) = request.with_subscriber(NoSubscriber::new()).await?;
        // A learner lists the members, but cannot change them.
        let responder = list.header.map(|header| header.member_id);
        if list
            .members
            .iter()
            .any(|member| member.is_learner && Some(member.id) == responder)
        {
            return Ok(None);
        }
        let members = release.members(list.header.as_ref(), &list.members);
        let mut urls = list.members.iter().flat_map(|member| &member.peer_urls);
        let has_plain_peers = urls.all(|url| url.starts_with("http://"));
        Ok(members.map(|members| Cluster {
            client,
            members,
            has_plain_peers,
        }))
    }

    /// Returns the cluster as the lowest pod with a quorum sees it, except for the pod `own`. The error is for the log.
    pub(super) async fn find(&self, release: &Release, own: Option<u32>) -> Result<Cluster, String> {
        let others = network::pods(release, release.replicas)
            .await
            .filter(|pod| Some(*pod) != own);
        let mut answers = FuturesOrdered::from_iter(others.map(|pod| self.ask(release, pod)));
        let mut cause = "no member with a quorum answers".to_owned();
        while let Some(answer) = answers.next().await {
            match answer {
                Ok(Some(cluster)) => return Ok(cluster),
                Err(error) if error.is(Rejection::AuthFailed) => {
                    cause = "the cluster rejects the root password in the Secret".into();
                }
                Err(error @ rpc_client::Error::Certificate { .. }) => cause = error.to_string(),
                Ok(None) | Err(_) => {}
            }
        }
        Err(cause)
    }
}

impl Cluster {
    pub(super) async fn remove(&self, id: u64) -> Result<(), String> {
        let result = self.client.member_remove(MemberRemoveRequest { id }).await;
        result
            .map(drop)
            .map_err(|error| format!("cannot remove member {id:x} yet: {error}"))
    }
}
