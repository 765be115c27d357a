//! Well-behaved client, which must be served while other clients attack the server.

use etcd_client::{Client, ConnectOptions};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Client that continuously puts and gets a key through one member.
pub struct HealthyClient {
    stop: Arc<AtomicBool>,
    task: JoinHandle<Report>,
}

/// Result of a healthy client.
#[derive(Debug, Default)]
pub struct Report {
    /// Number of successful pairs of put and get.
    pub served: u64,
    /// Errors.
    pub failures: Vec<String>,
    /// Longest duration of a pair.
    pub slowest: Duration,
}

impl HealthyClient {
    /// Starts the client. Returns after its first successful call.
    pub async fn start(endpoint: String) -> HealthyClient {
        let stop = Arc::new(AtomicBool::new(false));
        // Without keep-alive pings, which can time out on a busy machine.
        let options = ConnectOptions::new().with_timeout(Duration::from_secs(8));
        let client = Client::connect([endpoint], Some(options)).await;
        let mut client = client.expect("the member listens");
        client.put("healthy", "0", None).await.expect("the member serves");
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let mut report = Report::default();
            for n in 1u64.. {
                if stopped.load(Relaxed) {
                    break;
                }
                let began = Instant::now();
                let result = async {
                    client.put("healthy", n.to_string(), None).await?;
                    client.get("healthy", None).await
                };
                match result.await {
                    Ok(response) => {
                        let value = response.kvs().first().map(|kv| kv.value().to_vec());
                        assert_eq!(
                            value,
                            Some(n.to_string().into_bytes()),
                            "a read returns the last write"
                        );
                        report.served += 1;
                    }
                    Err(error) => report.failures.push(error.to_string()),
                }
                report.slowest = report.slowest.max(began.elapsed());
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
            report
        });
        HealthyClient { stop, task }
    }

    /// Stops the client and returns its report.
    pub async fn finish(self) -> Report {
        self.stop.store(true, Relaxed);
        self.task.await.expect("reads return the last write")
    }

    /// Stops the client. Panics if a call failed or took seven seconds.
    pub async fn assert_served(self) -> Report {
        let report = self.finish().await;
        assert!(
            report.failures.is_empty(),
            "healthy client was not served: {report:?}"
        );
        assert!(
            report.slowest < Duration::from_secs(7),
            "healthy client was not served: {report:?}"
        );
        report
    }
}
