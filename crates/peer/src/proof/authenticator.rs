//! Fetches and stores keys for the rules in `trust.rs`.

use super::bugs::ProofBug;
use super::file;
use super::keys::{SecretKey, Signature};
use super::trust::{Claim, Demand, Fetched, Greeting, Introduction, Roster, Stored, Trust};
use super::wire::{Answer, Network, PROOF};
use crate::identity::{CLUSTER, MEMBER};
use crate::{Connector, Error};
use futures::future::{BoxFuture, Shared};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use model::{ClusterId, MemberId};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use support::seeded_bugs::seeded_bug;
use tokio::sync::{oneshot, watch};

/// Time for which a request waits for its sender's key. The fetch continues, and the sender repeats its request.
const FETCH_PATIENCE: Duration = Duration::from_millis(300);
/// Pause after a fetch. Anyone can cause one.
const FETCH_PAUSE: Duration = Duration::from_millis(100);
/// Interval at which a member without a key is checked again.
const NO_KEY_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the present state of the member, unless it has stopped.
type RosterSource = Box<dyn Fn() -> Option<Roster> + Send + Sync>;

/// Completes with a request for a key.
type Fetch = Shared<BoxFuture<'static, ()>>;

/// Whom a member expects at a URL.
#[derive(Clone, Copy)]
pub(crate) enum Callee {
    /// This member, whose listed URL it is.
    Listed(MemberId),
    /// This member, which has named the URL in an accepted request.
    Announced(MemberId),
    /// Any member of the cluster. A repair knows only their URLs.
    Any,
}

/// Proves this member to its peers, and checks their proofs.
pub struct Authenticator {
    cluster: ClusterId,
    member: MemberId,
    network: Box<dyn Network>,
    trust: Mutex<Trust>,
    roster: OnceLock<RosterSource>,
    /// For the processes that have last greeted this member.
    proofs: Mutex<BTreeMap<MemberId, Signature>>,
    /// The fetches that are running or pausing.
    fetches: Mutex<BTreeMap<Option<MemberId>, Fetch>>,
    unsaved: watch::Sender<Option<Stored>>,
}

impl Authenticator {
    /// Reads the keys in a data directory, or creates one. Must be called within a tokio runtime, which stores the changes.
    pub fn open(data_dir: &Path, own: (ClusterId, MemberId), connector: Arc<dyn Connector>) -> Arc<Self> {
        let path = file::path(data_dir);
        let trust = Trust::new(own, file::load(&path), SecretKey::generate(), rand::random());
        let (authenticator, mut unsaved) = Self::new(own, trust, Box::new(connector));
        tokio::spawn(async move {
            while unsaved.changed().await.is_ok() {
                let (path, stored) = (path.clone(), unsaved.borrow_and_update().clone());
                let save = move || stored.inspect(|stored| file::save(&path, stored));
                let _ = tokio::task::spawn_blocking(save).await;
            }
        });
        authenticator
    }

    /// Also returns the state to store.
    pub(super) fn new(
        (cluster, member): (ClusterId, MemberId),
        trust: Trust,
        network: Box<dyn Network>,
    ) -> (Arc<Self>, watch::Receiver<Option<Stored>>) {
        let (unsaved, receiver) = watch::channel(None);
        let authenticator = Authenticator {
            cluster,
            member,
            network,
            trust: Mutex::new(trust),
            roster: OnceLock::new(),
            proofs: Mutex::default(),
            fetches: Mutex::default(),
            unsaved,
        };
        let authenticator = Arc::new(authenticator);
        tokio::spawn(Self::follow_members_without_key(Arc::downgrade(&authenticator)));
        (authenticator, receiver)
    }

    /// Asks the members that keep the port open again and again. No request causes that, because all are accepted.
    #[seeded_bug(ProofBug::NoKeyNeverChecked, return)]
    async fn follow_members_without_key(this: Weak<Self>) {
        loop {
            tokio::time::sleep(NO_KEY_INTERVAL).await;
            let Some(this) = this.upgrade() else {
                return;
            };
            if let Some(roster) = this.roster().filter(|roster| roster.demand != Demand::Nobody) {
                let members = this.trust.lock().members_without_key(&roster);
                for member in members {
                    this.begin_fetch(member, &roster);
                }
            }
        }
    }

    /// Sets the source of the member's state. The node has it, and needs its peers first. Until then, no request is accepted.
    pub fn attach(&self, roster: impl Fn() -> Option<Roster> + Send + Sync + 'static) {
        let _ = self.roster.set(Box::new(roster));
    }

    fn roster(&self) -> Option<Roster> {
        self.roster.get()?()
    }

    fn update<T>(&self, change: impl FnOnce(&mut Trust) -> T) -> T {
        let roster = self.roster();
        let mut trust = self.trust.lock();
        let result = change(&mut trust);
        if let Some(stored) = trust.take_unsaved(roster.as_ref()) {
            self.unsaved.send_replace(Some(stored));
        }
        result
    }

    /// Returns the members that keep the port open although clients need credentials: those that run etcd or Quorate 0.6.
    pub(crate) fn members_without_key(&self) -> Vec<MemberId> {
        let roster = self.roster().filter(|roster| roster.demand == Demand::Everyone);
        roster.map_or_else(Vec::new, |roster| self.trust.lock().members_without_key(&roster))
    }

    /// Returns whether this member may stay connected to another one, which may have named itself while the port was open.
    pub(crate) fn knows(&self, member: MemberId) -> bool {
        self.roster()
            .is_none_or(|roster| self.trust.lock().knows(member, &roster))
    }

    pub(crate) fn demand(&self) -> Demand {
        self.roster().map_or(Demand::Everyone, |roster| roster.demand)
    }

    /// Introduces this member at a URL, and returns its proof if the expected member responds with a key.
    #[seeded_bug(ProofBug::SignsForAnyone, expected.is_none_or(..) => true)]
    pub(crate) async fn introduce(&self, url: &str, callee: Callee) -> Result<Option<Signature>, Error> {
        let own = self.trust.lock().introduction();
        let answer = self.network.ask(url, Some(own)).await?;
        let expected = match callee {
            Callee::Listed(member) | Callee::Announced(member) => Some(member),
            Callee::Any => None,
        };
        if let Callee::Listed(member) = callee
            && let Some(fetched) = self.fetched(member, &answer)
        {
            self.update(|trust| trust.on_fetched(member, Some(fetched)));
        }
        let Answer::Greeting(greeting) = answer else {
            return Ok(None);
        };
        // Whoever has this URL could pass on another member's greeting, and then use the proof there.
        if greeting.cluster != self.cluster.0 || !expected.is_none_or(|member| member.0 == greeting.member) {
            return Ok(None);
        }
        let proof = self.update(|trust| {
            trust.on_greeting(&greeting);
            trust.proof_for(&greeting)
        });
        if let Some(member) = expected {
            self.proofs.lock().insert(member, proof.clone());
        }
        Ok(Some(proof))
    }

    /// Returns the headers of a single request to a listed URL. For any other URL, they have no proof.
    pub(crate) async fn headers_for(&self, url: &str) -> Result<Vec<(&'static str, String)>, Error> {
        let listed = self.roster().and_then(|roster| {
            let mut members = roster.cluster.listed();
            Some(
                members
                    .find(|member| member.peer_urls.iter().any(|it| it == url))?
                    .id,
            )
        });
        let mut headers = vec![
            (CLUSTER, self.cluster.to_string()),
            (MEMBER, self.member.to_string()),
        ];
        // The successor of a member without a key introduces itself, and is asked when this member reconnects.
        if let Some(member) = listed.filter(|member| !self.trust.lock().has_no_key(*member)) {
            let proof = self.introduce(url, Callee::Listed(member)).await?;
            headers.extend(proof.map(|proof| (PROOF, proof.0)));
        }
        Ok(headers)
    }

    /// Returns the proof from the last introduction to a member.
    pub(crate) fn proof_for(&self, member: MemberId) -> Option<Signature> {
        self.proofs.lock().get(&member).cloned()
    }

    pub(crate) fn forget(&self, member: MemberId) {
        self.proofs.lock().remove(&member);
    }

    /// Returns whether to repeat the introduction, because the member did not list or reach this one the last time.
    pub(crate) fn awaits_endorsement(&self, member: MemberId) -> bool {
        self.trust.lock().awaits_endorsement(member)
    }

    pub(crate) fn anonymous_greeting(&self) -> Greeting {
        self.update(|trust| trust.greeting(None))
    }

    /// Responds to a request for the key.
    pub(crate) async fn greet(self: &Arc<Self>, other: Option<Introduction>) -> Greeting {
        let other = other.filter(|other| other.cluster == self.cluster.0);
        if let Some((other, roster)) = other.as_ref().zip(self.roster())
            && !self.trust.lock().has_fetched(other)
        {
            self.fetch(MemberId(other.member), &roster).await;
            if !self.trust.lock().has_fetched(other) {
                self.update(|trust| trust.on_introduction(other, &roster));
            }
        }
        self.update(|trust| trust.greeting(other.as_ref()))
    }

    /// Returns whether a request may pass, by the keys that are known.
    pub(crate) fn accepts(&self, claim: &mut Claim) -> bool {
        self.roster()
            .is_some_and(|roster| self.trust.lock().accepts(claim, &roster))
    }

    /// Like [`Authenticator::accepts`], but finds out first whether the sender has another key, or no longer has one.
    #[seeded_bug(ProofBug::KeyNeverRefreshed, return self.accepts(claim))]
    pub(crate) async fn admits(self: &Arc<Self>, claim: &mut Claim) -> bool {
        if self.accepts(claim) {
            return true;
        }
        if let Some((member, roster)) = claim.member.zip(self.roster()) {
            self.fetch(member, &roster).await;
        }
        self.accepts(claim)
    }

    /// Like [`Authenticator::admits`], but only a repeated request gains from what it finds out.
    pub(crate) fn admits_now(self: &Arc<Self>, claim: &mut Claim) -> bool {
        let is_accepted = self.accepts(claim);
        if !is_accepted && let Some((member, roster)) = claim.member.zip(self.roster()) {
            self.begin_fetch(member, &roster);
        }
        is_accepted
    }

    async fn fetch(self: &Arc<Self>, member: MemberId, roster: &Roster) {
        if let Some(fetch) = self.begin_fetch(member, roster) {
            let _ = tokio::time::timeout(FETCH_PATIENCE, fetch).await;
        }
    }

    /// Asks the listed URLs of a member for its key, unless that has just happened.
    fn begin_fetch(self: &Arc<Self>, member: MemberId, roster: &Roster) -> Option<Fetch> {
        if member == self.member || roster.cluster.is_removed(member) {
            return None;
        }
        let urls = roster.listed(member).map(|listed| listed.peer_urls.clone());
        // All unlisted members share one fetch, because a stranger can name any ID.
        let slot = urls.as_ref().map(|_| member);
        let start = || {
            let (this, (finish, finished)) = (self.clone(), oneshot::channel());
            tokio::spawn(async move {
                match urls {
                    Some(urls) => {
                        let fetched = this.ask_all(member, &urls).await;
                        let is_silent = fetched.is_none();
                        this.update(|trust| trust.on_fetched(member, fetched));
                        drop(finish);
                        if is_silent && this.is_open_in_vain(member).await {
                            this.update(|trust| trust.forget_no_key(member));
                        }
                    }
                    None => this.follow_newcomer(member, finish).await,
                }
                tokio::time::sleep(FETCH_PAUSE).await;
                this.fetches.lock().remove(&slot);
            });
            finished.map(drop).boxed().shared()
        };
        Some(self.fetches.lock().entry(slot).or_insert_with(start).clone())
    }

    /// Returns whether a silent member keeps the port open although it has never started, or has a key by now.
    #[seeded_bug(ProofBug::OpenForUnstarted, listed.name.is_empty() => false)]
    #[seeded_bug(ProofBug::ReportedKeyIgnored, greeting.with_key.contains(..) => false)]
    async fn is_open_in_vain(&self, member: MemberId) -> bool {
        let Some(roster) = self.roster().filter(|_| self.trust.lock().has_no_key(member)) else {
            return false;
        };
        if roster.listed(member).is_some_and(|listed| listed.name.is_empty()) {
            return true;
        }
        let ask = async |other: MemberId, url: &str| {
            let Answer::Greeting(greeting) = self.network.ask(url, None).await.ok()? else {
                return None;
            };
            let is_listed = (greeting.cluster, greeting.member) == (self.cluster.0, other.0);
            (is_listed && greeting.with_key.contains(&member.0)).then_some(())
        };
        let mut requests = Vec::new();
        for other in roster.cluster.listed() {
            if other.id != self.member && other.id != member {
                for url in &other.peer_urls {
                    requests.push(ask(other.id, url).boxed());
                }
            }
        }
        first_of(requests).await.is_some()
    }

    /// Keeps the port open while only the others list a member that has no key. It may be the leader, and has no endorsement.
    #[seeded_bug(ProofBug::NewcomerNotLookedUp, return)]
    async fn follow_newcomer(&self, member: MemberId, finish: oneshot::Sender<()>) {
        let mut finish = Some(finish);
        while let Some(roster) = self.roster().filter(|roster| roster.lacks(member))
            && let Some(urls) = self.look_up(member, &roster).await
            && self.ask_all(member, &urls).await == Some(Fetched::NoKey)
        {
            self.trust.lock().newcomer = Some(member);
            drop(finish.take());
            tokio::time::sleep(NO_KEY_INTERVAL).await;
        }
        self.trust.lock().newcomer = None;
    }

    /// Returns the URLs of a member from the list of any other one.
    async fn look_up(&self, member: MemberId, roster: &Roster) -> Option<Vec<String>> {
        let ask = async |url: &String| {
            let list = self.network.members(url).await.ok()?;
            let found = list.members.into_iter().find(|listed| listed.id == member.0)?;
            (list.cluster == self.cluster).then_some(found.peer_urls)
        };
        let others = roster.cluster.listed().filter(|other| other.id != self.member);
        let urls: Vec<&String> = others.flat_map(|other| &other.peer_urls).collect();
        let mut requests = Vec::new();
        for url in urls {
            requests.push(ask(url).boxed());
        }
        first_of(requests).await
    }

    async fn ask_all(&self, member: MemberId, urls: &[String]) -> Option<Fetched> {
        let ask = async |url: &str| self.fetched(member, &self.network.ask(url, None).await.ok()?);
        first_of(urls.iter().map(|url| ask(url).boxed()).collect()).await
    }

    /// Returns what the response from a listed URL says about its member. Another one may have taken over the address.
    fn fetched(&self, member: MemberId, answer: &Answer) -> Option<Fetched> {
        match answer {
            Answer::Greeting(other) => ((other.cluster, other.member) == (self.cluster.0, member.0))
                .then(|| Fetched::Key(other.key.clone())),
            Answer::NoKey(cluster) => (*cluster == self.cluster).then_some(Fetched::NoKey),
        }
    }
}

/// Returns the first result that there is.
async fn first_of<T>(requests: Vec<BoxFuture<'_, Option<T>>>) -> Option<T> {
    let mut requests = FuturesUnordered::from_iter(requests);
    while let Some(result) = requests.next().await {
        if result.is_some() {
            return result;
        }
    }
    None
}
