//! What the dashboard's panels show, worked out from their queries without running Grafana.

use super::prometheus::{Prometheus, config_file};
use anyhow::ensure;
use e2e::eventually;
use serde_json::Value;
use std::time::Duration;

/// An expectation about one cluster.
#[derive(Debug)]
pub(super) enum Expect<'a> {
    /// The panel with this title shows exactly this text.
    Shows(&'a str, &'a str),
    /// The problem list has this row. A busy machine can add others, such as a slow disk.
    Problem(&'a str),
    /// No row of the problem list contains this text.
    NoProblem(&'a str),
    /// This alert is pending or firing.
    Alert(&'a str),
    NoAlert(&'a str),
    /// Every query of every panel has a result.
    AllPanelsHaveData,
    /// Every graph ends before the present.
    AllGraphsHaveEnded,
}

/// The dashboard with one cluster selected.
pub(super) struct Dashboard<'a> {
    prometheus: &'a Prometheus,
    job: &'a str,
    model: Value,
}

impl<'a> Dashboard<'a> {
    pub(crate) fn open(prometheus: &'a Prometheus, job: &'a str) -> Self {
        let file = std::fs::read(config_file("grafana/dashboards/quorate.json")).unwrap();
        let model = serde_json::from_slice(&file).unwrap();
        Dashboard {
            prometheus,
            job,
            model,
        }
    }

    /// Returns the choices of the cluster selector.
    pub(crate) async fn clusters(&self) -> Vec<String> {
        let variables = self.model["templating"]["list"].as_array().unwrap();
        let selector = variables
            .iter()
            .find(|variable| variable["name"] == "job")
            .unwrap();
        let query = selector["query"]
            .as_str()
            .unwrap()
            .strip_prefix("query_result")
            .unwrap();
        rows(&self.prometheus.query(query).await.unwrap(), &["cluster_job"])
    }

    /// Waits until all expectations hold.
    pub(crate) async fn expect(&self, expectations: &[Expect<'_>]) {
        eventually(Duration::from_secs(90), async || {
            // Nothing changes between scrapes, so faster polling would only waste CPU time.
            tokio::time::sleep(Duration::from_millis(300)).await;
            for expectation in expectations {
                self.check(expectation).await.map_err(|found| {
                    anyhow::anyhow!(
                        "{}: {expectation:?} of {expectations:?}, but found {found:#}",
                        self.job
                    )
                })?;
            }
            Ok(())
        })
        .await;
    }

    async fn check(&self, expectation: &Expect<'_>) -> anyhow::Result<()> {
        match *expectation {
            Expect::Shows(title, text) => {
                let shown = self.read(title).await?.join(", ");
                ensure!(shown == text, "{shown:?}");
            }
            Expect::Problem(text) => {
                let rows = self.read("Problems").await?;
                ensure!(rows.iter().any(|row| row == text), "{rows:?}");
            }
            Expect::NoProblem(text) => {
                let rows = self.read("Problems").await?;
                ensure!(!rows.iter().any(|row| row.contains(text)), "{rows:?}");
            }
            Expect::Alert(name) | Expect::NoAlert(name) => {
                let alerts = self.prometheus.alerts(self.job).await?;
                let is_active = alerts.iter().any(|alert| alert == name);
                ensure!(is_active == matches!(expectation, Expect::Alert(_)), "{alerts:?}");
            }
            Expect::AllPanelsHaveData => {
                for target in self.panels().flat_map(targets) {
                    ensure!(!self.query(target).await?.is_empty(), "no data for {target}");
                }
            }
            Expect::AllGraphsHaveEnded => {
                let graphs = self.panels().filter(|panel| panel["type"] == "timeseries");
                for target in graphs.flat_map(targets) {
                    ensure!(self.query(target).await?.is_empty(), "data for {target}");
                }
            }
        }
        Ok(())
    }

    /// Returns the rows of a table, or the current values of any other panel's first query.
    pub(crate) async fn read(&self, title: &str) -> anyhow::Result<Vec<String>> {
        let panel = self.panels().find(|panel| panel["title"] == title).expect(title);
        let target = &panel["targets"][0];
        assert!(
            panel["type"] == "timeseries" || (target["instant"] == true && target["range"] != true),
            "{title} has a range query, so Grafana would keep showing the last value of a dead member"
        );
        let series = self.query(target).await?;
        if panel["type"] == "table" {
            return Ok(rows(&series, &["kind", "instance", "server_id"]));
        }
        if series.is_empty() {
            let text = panel["fieldConfig"]["defaults"]["noValue"].as_str();
            return Ok(vec![text.unwrap_or("No data").to_owned()]);
        }
        Ok(series
            .iter()
            .map(|series| series["value"][1].as_str().unwrap().to_owned())
            .collect())
    }

    fn panels(&self) -> impl Iterator<Item = &Value> {
        self.model["panels"].as_array().unwrap().iter()
    }

    async fn query(&self, target: &Value) -> anyhow::Result<Vec<Value>> {
        let query = target["expr"].as_str().unwrap().replace("${job}", self.job);
        // Longer than any wait, so that a stale rate cannot pass by expiring.
        self.prometheus
            .query(&query.replace("$__rate_interval", "5m"))
            .await
    }
}

fn targets(panel: &Value) -> &[Value] {
    panel["targets"].as_array().unwrap()
}

/// Returns a line with the values of these labels for each series, sorted.
fn rows(series: &[Value], labels: &[&str]) -> Vec<String> {
    let mut rows = Vec::from_iter(series.iter().map(|series| {
        Vec::from_iter(labels.iter().filter_map(|label| series["metric"][label].as_str())).join(" ")
    }));
    rows.sort();
    rows
}
