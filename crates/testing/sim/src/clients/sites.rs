//! Operator of a run with replicas: adds them while the faults go on.

use super::client::Client;
use super::shared::{ClusterCommand, Outcome};
use crate::call::{Call, CallResponse};
use crate::config::SimConfig;

/// Runs until all faults have ended.
pub async fn run(mut client: Client, config: SimConfig) {
    loop {
        client.sleep(100, 600).await;
        if client.is_over() || client.is_healed() {
            return;
        }
        let Outcome::Done(CallResponse::Members(_, members)) = client.call(Call::MemberList).await else {
            continue;
        };
        // The list also shows the replicas whose addition has not been answered.
        let endpoints = client.shared.lock().endpoints.clone();
        for member in members.iter().filter(|member| !endpoints.contains(&member.id)) {
            let start = ClusterCommand::Start(member.id, members.clone());
            client.shared.lock().commands.push(start);
        }
        if (members.len() as u64) < config.members + config.replicas {
            let url = format!("http://replica{}:2380", members.len());
            client.call(Call::MemberAdd { url, learner: true }).await;
        }
    }
}
