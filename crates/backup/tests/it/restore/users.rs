//! The users of a restored point, compared with those that the cluster had last.

use crate::restore::decisions::with_context;
use crate::restore::history::History;
use backup::restore::{Context, Error, Replay, Request, UsersBug};
use backup::{Target, Timeline};
use model::pb::etcdserverpb as pb;
use std::ops::Bound;
use storage::ColumnFamily;
use support::SplitMix64;

const SEEDS: u64 = 60;

fn request(random: &mut SplitMix64) -> model::Request {
    let name = random.below(2).to_string();
    match random.below(6) {
        0 => model::Request::AuthRoleAdd(pb::AuthRoleAddRequest { name }),
        1 => model::Request::AuthRoleDelete(pb::AuthRoleDeleteRequest { role: name }),
        2 => model::Request::AuthUserAdd(pb::AuthUserAddRequest {
            name,
            options: Some(model::pb::authpb::UserAddOptions { no_password: true }),
            ..Default::default()
        }),
        3 => model::Request::AuthUserDelete(pb::AuthUserDeleteRequest { name }),
        _ => model::Request::Put(pb::PutRequest {
            key: name.into(),
            value: random.next().to_string().into(),
            ..Default::default()
        }),
    }
}

/// Returns a timeline without faults.
fn history(random: &mut SplitMix64, started_ms: u64, revision: i64) -> History {
    let timeline = Timeline {
        started_ms,
        cluster: 1,
        member: 1,
    };
    loop {
        let history = History::with_requests(random, timeline, revision, request);
        if history.states.iter().all(|state| !state.is_unknown) {
            return history;
        }
    }
}

fn auth_rows(replay: &Replay) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (view, mut rows) = (replay.view(), Vec::new());
    let all = (Bound::Unbounded, Bound::Unbounded);
    let mut cursor = view.snapshot().scan(ColumnFamily::Auth, all).unwrap();
    while let Some((key, value)) = cursor.next().unwrap() {
        rows.push((key.to_vec(), value.to_vec()));
    }
    rows
}

fn restore_cluster(context: &Context<'_>, request: &Request) -> Result<Replay, Error> {
    let users = backup::restore::newest_users(context, request)?;
    let mut replay = backup::restore::restore(context, request)?;
    users.map_or(Ok(()), |users| replay.keep_users(users))?;
    Ok(replay)
}

fn check(seed: u64) -> Result<(), String> {
    let random = &mut SplitMix64(seed);
    let mut histories = vec![history(random, 10_000, 2)];
    let first = histories[0].clone();
    // The cluster may have been restored before, and have changed its users since.
    if random.one_in(3) {
        histories.push(history(random, 20_000, first.states.last().unwrap().revision + 1));
    }
    let base = first.objects[0].last;
    let state = random.pick(&first.states[base..]);
    let mut request = Request::new(Target::Time(state.time_ms));
    request.timeline = random.one_in(2).then_some(first.timeline);
    let mut newest = Vec::new();
    with_context(&histories, |context| {
        newest = auth_rows(&backup::restore::restore(context, &Request::new(Target::Latest)).unwrap());
        let own = auth_rows(&backup::restore::restore(context, &request).unwrap());
        let replay = restore_cluster(context, &request).map_err(|error| error.to_string())?;
        let is_right = auth_rows(&replay) == newest
            && (replay.revision(), replay.hash().unwrap().hash) == (state.revision, state.hash)
            && replay.users_checksum().is_some() == (own != newest);
        is_right
            .then_some(())
            .ok_or(format!("seed {seed}: wrong users or keys"))
    })?;

    // Without the middle of the log, the newest users are unknown, whatever loss of keys is accepted.
    let mut gapped = first;
    gapped.objects.retain(|stored| match stored.is_snapshot() {
        true => stored.last == base,
        false => stored.first > base + 1,
    });
    if gapped.objects.iter().all(|stored| stored.is_snapshot()) {
        return Ok(());
    }
    request.accept_loss = true;
    with_context(&[gapped], |context| match restore_cluster(context, &request) {
        Err(error @ Error::NoNewestUsers(_)) if error.to_string().contains("--restore-users") => Ok(()),
        other => Err(format!(
            "seed {seed}: a gap gives {:?}",
            other.map(|replay| replay.point())
        )),
    })
}

#[test]
fn a_restore_has_the_newest_users_or_is_refused() {
    support::seeds(0..SEEDS).try_for_each(check).unwrap();
}

support::seeded_bugs::test_detection!(seeded_bugs_are_found, UsersBug, || (0..SEEDS)
    .any(|seed| check(seed).is_err()));
