//! Operations in a cluster with many tenants, on whose number the cost must not depend.

use crate::operations::Failure;
use lease::Lessor;
use model::pb::authpb::Permission;
use model::pb::authpb::permission::Type;
use model::pb::etcdserverpb as pb;
use model::{LeaseId, LogIndex, Request};
use parking_lot::Mutex;
use state_machine::LeaseKeys;
use state_machine::auth::{AuthStore, Principal, Tokens};
use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::time::Duration;

const TENANTS: usize = 1_000;
const LEASED_KEYS: usize = 5_000;

/// Applies a command while readers have the state before it.
fn apply(store: &mut AuthStore, request: Request) -> Result<(), Failure> {
    let _published = Arc::clone(store.snapshot());
    let result = store.apply(&request, LogIndex(1), &mut Vec::new());
    result.ok_or("not a command for users or roles")??;
    Ok(())
}

fn grant_prefix(store: &mut AuthStore, name: &str) -> Result<(), Failure> {
    let perm = Some(Permission {
        perm_type: Type::Readwrite.into(),
        key: format!("{name}/").into(),
        range_end: format!("{name}0").into(),
    });
    let name = name.to_owned();
    apply(
        store,
        Request::AuthRoleGrantPermission(pb::AuthRoleGrantPermissionRequest { name, perm }),
    )
}

/// Returns users that have a role and a prefix of their name each. Freeing them would distort the counts.
fn tenants() -> Result<ManuallyDrop<AuthStore>, Failure> {
    let mut store = ManuallyDrop::new(AuthStore::new(Arc::new(Tokens::open("", Duration::ZERO)?)));
    for name in (0..TENANTS)
        .map(|number| number.to_string())
        .chain(["root".into()])
    {
        let user = pb::AuthUserAddRequest {
            name: name.clone(),
            ..Default::default()
        };
        let role = pb::AuthRoleAddRequest { name: name.clone() };
        let grant = pb::AuthUserGrantRoleRequest {
            user: name.clone(),
            role: name.clone(),
        };
        apply(&mut store, Request::AuthUserAdd(user))?;
        apply(&mut store, Request::AuthRoleAdd(role))?;
        apply(&mut store, Request::AuthUserGrantRole(grant))?;
        grant_prefix(&mut store, &name)?;
    }
    apply(&mut store, Request::AuthEnable(pb::AuthEnableRequest {}))?;
    Ok(store)
}

pub(crate) fn grant(count: usize) -> Result<(), Failure> {
    let mut store = tenants()?;
    (0..count).try_for_each(|number| grant_prefix(&mut store, &(number % TENANTS).to_string()))
}

pub(crate) fn permit(count: usize) -> Result<(), Failure> {
    let (store, mut lessor) = (tenants()?, Lessor::new(lease::Options::default()));
    lessor.grant(LeaseId(1), 60)?;
    for number in 0..LEASED_KEYS {
        lessor.attach(LeaseId(1), format!("7/{number}").as_bytes())?;
    }
    let (auth, lessor) = (store.snapshot(), ManuallyDrop::new(Mutex::new(lessor)));
    let principal = Principal {
        user: "7",
        revision: auth.revision(),
    };
    for _ in 0..count {
        auth.authorize_keep_alive(principal, LeaseId(1), &LeaseKeys(&lessor))?;
    }
    Ok(())
}
