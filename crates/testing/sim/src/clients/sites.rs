//! Operator of a run with replicas: adds them, and switches between the sites while the faults continue.

use super::client::Client;
use super::shared::{ClusterCommand, Outcome};
use crate::call::{Call, CallResponse};
use crate::config::SimConfig;

/// Runs until all faults have ended.
pub(super) async fn run(mut client: Client, config: SimConfig) {
    let mut to_standby = true;
    loop {
        client.sleep(100, 600).await;
        if client.is_over() || client.is_healed() {
            return;
        }
        let Outcome::Done(CallResponse::Members(_, members)) = client.call(Call::MemberList).await else {
            continue;
        };
        // The list also shows the replicas whose addition has not been answered.
        let hosts = client.shared.lock().hosts.clone();
        for member in members.iter().filter(|member| !hosts.contains_key(&member.id)) {
            let start = ClusterCommand::Start(member.id, members.clone());
            client.shared.lock().commands.push(start);
        }
        if members.len() < config.members + config.replicas {
            let url = format!("http://replica{}:2380", members.len());
            client.call(Call::MemberAdd { url, learner: true }).await;
            continue;
        }
        // Also in the middle of a switch.
        to_standby ^= client.rng.percent(10);
        let ids = members.iter().map(|member| member.id);
        let voters: Vec<u64> = ids
            .filter(|id| hosts.get(id).is_none_or(|host| *host >= config.members) == to_standby)
            .collect();
        // Only the leader takes a step.
        let present = members.iter().filter(|member| !member.is_learner);
        for host in present.filter_map(|member| hosts.get(&member.id)) {
            client.call_member(*host, Call::SwitchSite(voters.clone())).await;
        }
    }
}
