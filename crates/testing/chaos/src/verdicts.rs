//! Holds the verdict of the members, as the console shows it, against what their clients experience.

use crate::json;
use anyhow::ensure;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

pub(crate) const INTERVAL: Duration = Duration::from_secs(2);
/// Time for which the clients of a healthy cluster may fail. The manual promises ten seconds.
const GRACE: Duration = Duration::from_secs(12);

/// The overview of one member.
pub(crate) struct Verdict(Value);

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

impl Verdict {
    /// Returns `None` for etcd, and for a member that does not respond.
    pub(crate) async fn ask(address: SocketAddr) -> Option<Verdict> {
        let call = json::call(address, "console/overview", serde_json::json!({}));
        tokio::time::timeout(2 * INTERVAL, call)
            .await
            .ok()?
            .ok()
            .map(Verdict)
    }

    /// Returns the client addresses of the members that it is about.
    pub(crate) fn members(&self) -> impl Iterator<Item = Option<SocketAddr>> {
        items(&self.0["members"]).map(|member| {
            member["client_urls"][0]
                .as_str()?
                .strip_prefix("http://")?
                .parse()
                .ok()
        })
    }

    /// Takes out what is true of a member that has moved without `member update`: the others cannot call it, so they lack its
    /// status, and their links to it are broken. Returns whether the verdict had any of that.
    pub(crate) fn excuse_stale_addresses(&mut self) -> bool {
        let host = |urls: &Value| Some(urls[0].as_str()?.rsplit_once(':')?.0.to_owned());
        let before = self.0.clone();
        let moved: Vec<&Value> = items(&before["members"])
            .filter(|member| host(&member["peer_urls"]) != host(&member["client_urls"]))
            .map(|member| &member["id"])
            .collect();
        if let Some(Value::Array(members)) = self.0.get_mut("members") {
            members.retain(|member| member["status"].is_object() || !moved.contains(&&member["id"]));
        }
        for health in self
            .0
            .get_mut("health")
            .and_then(Value::as_array_mut)
            .into_iter()
            .flatten()
        {
            let mut broken = items(&health["links"])
                .filter(|link| link["is_broken"] == true)
                .peekable();
            let is_explained = broken.peek().is_some()
                && broken.all(|link| moved.contains(&&link["to"]) || moved.contains(&&health["member"]));
            drop(broken);
            if is_explained && let Some(Value::Array(findings)) = health.get_mut("findings") {
                findings.retain(|finding| finding["kind"] != "BROKEN_LINK");
            }
        }
        self.0 != before
    }

    /// Fails if it reports an outage. The size of the cluster, its versions, its neighbours and this machine's free space
    /// remain problems after all faults.
    pub(crate) fn check_healed(&self) -> anyhow::Result<()> {
        let mut findings = items(&self.0["health"]).flat_map(|health| items(&health["findings"]));
        let is_healed = findings
            .all(|finding| finding["kind"] == "DIVERGED_PEER" || finding["kind"] == "SPLIT_BRAIN")
            && items(&self.0["members"])
                .all(|member| member["status"].is_object() || member["runs_etcd"] == true);
        ensure!(
            is_healed,
            "all members serve, but the verdict is {} {}",
            self.0["problems"],
            self.0["health"]
        );
        Ok(())
    }
}

/// Times count from any fixed start.
#[derive(Default)]
pub(crate) struct Verdicts {
    healthy_since: BTreeMap<SocketAddr, Duration>,
    /// The ends of the writes that have failed at a member since its last success.
    failures: BTreeMap<SocketAddr, Vec<Duration>>,
}

impl Verdicts {
    pub(crate) fn note_write(&mut self, member: SocketAddr, is_ok: bool, now: Duration) {
        let failures = self.failures.entry(member).or_default();
        if is_ok {
            failures.clear()
        } else {
            failures.push(now)
        }
    }

    /// Fails if `judge` has called a member healthy whose writes kept failing meanwhile.
    pub(crate) fn note_verdict(
        &mut self,
        judge: SocketAddr,
        verdict: Option<Verdict>,
        now: Duration,
    ) -> anyhow::Result<()> {
        let Some(verdict) = verdict.filter(|verdict| items(&verdict.0["problems"]).next().is_none()) else {
            self.healthy_since.remove(&judge);
            return Ok(());
        };
        let since = *self.healthy_since.entry(judge).or_insert(now);
        for member in verdict.members().flatten() {
            let mut failures = self
                .failures
                .get(&member)
                .into_iter()
                .flatten()
                .filter(|time| **time >= since);
            if let (Some(first), Some(last)) = (failures.next(), failures.next_back()) {
                ensure!(
                    *last < *first + GRACE,
                    "{judge} says healthy, but writes at {member} have failed for {:.0?}",
                    *last - *first
                );
            }
        }
        Ok(())
    }

    /// Ends the samples of a member, for example because it is stopped.
    pub(crate) fn forget(&mut self, member: SocketAddr) {
        self.healthy_since.remove(&member);
        self.failures.remove(&member);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_stale_address_excuses_only_the_calls_to_its_member() {
        let member = |id: &str, listed: u8, actual: u8, status: Value| {
            json!({
                "id": id,
                "peer_urls": [format!("http://10.0.0.{listed}:2380")],
                "client_urls": [format!("http://10.0.0.{actual}:2379")],
                "status": status,
            })
        };
        let truth = json!({
            "members": [member("1", 1, 1, json!({})), member("2", 2, 2, json!({})), member("3", 3, 9, Value::Null)],
            "health": [{
                "member": "1",
                "findings": [{"kind": "BROKEN_LINK"}],
                "links": [{"to": "2", "is_broken": false}, {"to": "3", "is_broken": true}],
            }],
        });
        let mut verdict = Verdict(truth.clone());
        assert!(verdict.excuse_stale_addresses());
        verdict.check_healed().unwrap();
        assert!(!verdict.excuse_stale_addresses());

        for (field, seeded_bug) in [
            ("/members/1/status", Value::Null),
            ("/members/2/peer_urls/0", json!("http://10.0.0.9:2380")),
            ("/health/0/findings/0/kind", json!("NO_LEADER")),
            ("/health/0/links/0/is_broken", json!(true)),
            ("/health/0/links/1/is_broken", json!(false)),
        ] {
            let mut verdict = Verdict(truth.clone());
            *verdict.0.pointer_mut(field).unwrap() = seeded_bug;
            verdict.excuse_stale_addresses();
            assert!(verdict.check_healed().is_err(), "{field}");
        }
    }

    #[test]
    fn only_lasting_failures_contradict_a_healthy_verdict() {
        let [judge, member] = ["10.0.0.1:1", "10.0.0.2:1"].map(|address| address.parse().unwrap());
        for (success_at, problem_at, holds) in [(99, 99, false), (10, 99, true), (99, 10, true)] {
            let mut verdicts = Verdicts::default();
            let step = |second| {
                verdicts.note_write(member, second == success_at, Duration::from_secs(second));
                let problems = Vec::from_iter((second == problem_at).then_some("any"));
                let verdict = Verdict(
                    json!({"members": [{"client_urls": ["http://10.0.0.2:1"]}], "problems": problems}),
                );
                verdicts.note_verdict(judge, Some(verdict), Duration::from_secs(second))
            };
            assert_eq!((0..20).try_for_each(step).is_ok(), holds);
        }
        assert!(
            Verdict(json!({"health": [{"findings": [{"kind": "NO_LEADER"}]}]}))
                .check_healed()
                .is_err()
        );
    }
}
