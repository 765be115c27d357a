//! Administrator client: adds, promotes and removes members, and transfers leadership.

use super::client::Client;
use super::shared::{ClusterCommand, Outcome};
use crate::call::{Call, CallResponse};
use crate::config::SimConfig;
use model::MemberId;
use model::pb::etcdserverpb as pb;

/// Largest size to which the cluster grows.
const MEMBERS_MAX: usize = 5;

/// Runs until all faults have ended. Changes in progress then stay unfinished.
pub(super) async fn run(mut client: Client, config: SimConfig) {
    let mut number = 100;
    loop {
        client.sleep(300, 1500).await;
        {
            let shared = client.shared.lock();
            if shared.stop || shared.healed {
                return;
            }
        }
        if config.faults.transfer && client.rng.percent(40) {
            let to = *client
                .rng
                .pick(&Vec::from_iter(client.shared.lock().hosts.keys().copied()));
            client.call(Call::MoveLeader(MemberId(to))).await;
        }
        if !config.faults.members {
            continue;
        }
        let Outcome::Done(CallResponse::Members(_, members)) = client.call(Call::MemberList).await else {
            continue;
        };
        let hosts = client.shared.lock().hosts.clone();
        let orphan = members
            .iter()
            .find(|member| member.is_learner && !hosts.contains_key(&member.id));
        if let Some(orphan) = orphan {
            // The response to its MemberAdd was lost, so no machine exists for it.
            remove(&mut client, orphan.id).await;
            continue;
        }
        let learner = members
            .iter()
            .find(|member| member.is_learner)
            .map(|member| member.id);
        match learner {
            Some(learner) if client.rng.percent(70) => {
                client.call(Call::MemberPromote(MemberId(learner))).await;
            }
            Some(learner) if client.rng.percent(20) => remove(&mut client, learner).await,
            Some(_) => {}
            None if members.len() < MEMBERS_MAX && client.rng.percent(60) => {
                number += 1;
                add(&mut client, number).await;
            }
            None if members.len() > config.members => {
                let victim = client.rng.pick(&members).id;
                remove(&mut client, victim).await;
            }
            None => {}
        }
    }
}

async fn add(client: &mut Client, number: u64) {
    let url = format!("http://m{number}:2380");
    let call = Call::MemberAdd { url, learner: true };
    if let Outcome::Done(CallResponse::Members(Some(member), members)) = client.call(call).await {
        start(client, &member, members);
    }
}

fn start(client: &mut Client, member: &pb::Member, members: Vec<pb::Member>) {
    client
        .shared
        .lock()
        .commands
        .push(ClusterCommand::Start(member.id, members));
}

async fn remove(client: &mut Client, id: u64) {
    if let Outcome::Done(_) = client.call(Call::MemberRemove(MemberId(id))).await {
        client.shared.lock().commands.push(ClusterCommand::Removed(id));
    }
}
