//! History of users and roles, against which permitted and rejected requests are checked.
//!
//! For a write, the position in the log determines whether it was permitted. A read response contains its revision, and
//! the member checks the permissions as of that revision. A rejected read contains no revision: some state between the
//! last one seen before the call and the current one must reject it.

use super::auth_model::{self, Alarms, AuthInfo, AuthModel};
use super::{Check, KvModel, PendingCall};
use crate::call::User;
use crate::world::time::{Nanos, show};
use bytes::Bytes;
use model::{Command, Rejection, Request};
use std::collections::{BTreeMap, BTreeSet};

/// Users, roles and alarms over time.
#[derive(Debug)]
pub(crate) struct AuthHistory {
    states: Vec<State>,
    alarms: Alarms,
    /// Newest state that any client has seen.
    newest_seen: usize,
    /// Changes to users, roles and alarms in the log.
    changes: Vec<Change>,
    /// Values of rejected writes, with the reason.
    rejected_values: BTreeMap<Bytes, Rejection>,
    /// Number of log entries rejected because of permissions or alarms.
    pub forbidden: u64,
    /// Number of changes of users and roles that were rejected because another change overtook them.
    pub(crate) overtaken_changes: u64,
    /// The same for reads and deletes.
    pub(crate) overtaken_reads: u64,
}

/// Users and roles, valid from an entry of the log on.
#[derive(Debug)]
struct State {
    auth: AuthModel,
    /// Revision of the keys at that entry.
    from: i64,
    /// Index of that entry.
    index: u64,
}

#[derive(Debug)]
struct Change {
    at: Nanos,
    user: String,
    request: Request,
    outcome: Result<(), Rejection>,
    /// Index of the state after the change.
    state: usize,
    /// The caller has received the response.
    acknowledged: bool,
}

impl Default for AuthHistory {
    fn default() -> AuthHistory {
        let first = State {
            auth: AuthModel::default(),
            from: 0,
            index: 0,
        };
        AuthHistory {
            states: vec![first],
            alarms: BTreeSet::new(),
            newest_seen: 0,
            changes: Vec::new(),
            rejected_values: BTreeMap::new(),
            forbidden: 0,
            overtaken_changes: 0,
            overtaken_reads: 0,
        }
    }
}

impl AuthHistory {
    /// Returns users and roles after the last entry.
    pub(crate) fn current(&self) -> &AuthModel {
        &self.states[self.states.len() - 1].auth
    }

    /// Returns the members with an active NOSPACE alarm.
    pub(crate) fn members_without_space(&self) -> impl Iterator<Item = u64> {
        self.alarms.iter().map(|(_, member)| *member)
    }

    /// Returns the index of the newest state that any client has seen.
    pub(crate) fn newest_seen(&self) -> usize {
        self.newest_seen
    }

    /// Checks a command of the log and returns whether the KV model must apply it. Changes to users, roles and alarms
    /// are applied here.
    pub(crate) fn apply(
        &mut self,
        index: u64,
        command: &Command,
        values: &[Bytes],
        kv_model: &KvModel,
        now: Nanos,
    ) -> bool {
        let caller = AuthInfo {
            name: &command.username,
            revision: command.auth_revision,
        };
        let request = &command.request;
        let mut outcome = match auth_model::needs_space(request) && !self.alarms.is_empty() {
            true => Err(Rejection::NoSpace),
            false => self.current().authorize(caller, request, &kv_model.leases),
        };
        let alarm = match request {
            Request::Alarm(alarm) => Some(alarm),
            _ => None,
        };
        if alarm.is_some() || request.changes_permissions() {
            if outcome.is_ok() {
                outcome = self.change(index, request, kv_model.revision);
            }
            if let Some(alarm) = alarm {
                auth_model::alarm(&mut self.alarms, alarm);
            }
            self.changes.push(Change {
                at: now,
                user: command.username.clone(),
                request: request.clone(),
                outcome,
                state: self.states.len() - 1,
                acknowledged: false,
            });
            return false;
        }
        if let Err(rejection) = outcome {
            self.forbidden += 1;
            let values = values.iter().map(|value| (value.clone(), rejection));
            self.rejected_values.extend(values);
        }
        outcome.is_ok()
    }

    fn change(&mut self, index: u64, request: &Request, revision: i64) -> Result<(), Rejection> {
        let mut next = self.current().clone();
        next.change(request)?;
        if next != *self.current() {
            self.states.push(State {
                auth: next,
                from: revision,
                index,
            });
        }
        Ok(())
    }

    /// Returns whether the member of a call has applied a change of users or roles during it. Nothing else can outdate a
    /// token that was current when the call arrived.
    fn was_overtaken(&self, call: &PendingCall) -> bool {
        self.states
            .iter()
            .any(|state| call.applied.contains(&state.index))
    }

    /// Returns whether a change during a call has left its user without the permission. If it has also revoked the token,
    /// either is a true reason for a rejection.
    fn lost_permission(&self, call: &PendingCall, request: &Request, kv_model: &KvModel) -> bool {
        let mut during = (self.states.iter()).filter(|state| call.applied.contains(&state.index));
        during.any(|State { auth, .. }| {
            let caller = AuthInfo {
                name: &call.user.name,
                revision: auth.revision,
            };
            auth.authorize(caller, request, &kv_model.leases) == Err(Rejection::PermissionDenied)
        })
    }

    /// Checks the response to a request about users, roles or alarms: the log must contain it with the same outcome.
    pub(crate) fn check_change(
        &mut self,
        call: &PendingCall,
        request: &Request,
        outcome: Result<(), Rejection>,
    ) -> Check {
        let user = call.user.name.as_str();
        let began = call.began;
        let same = |change: &&mut Change| {
            !change.acknowledged
                && change.at >= began
                && change.user == user
                && change.request == *request
                && change.outcome == outcome
        };
        // As for reads, a change can come between the resolution of the token and its check. The request must then
        // have had no effect.
        let has_run =
            |change: &Change| change.at >= began && change.user == user && change.request == *request;
        if outcome == Err(Rejection::AuthOldRevision)
            && self.was_overtaken(call)
            && !self.changes.iter().any(has_run)
        {
            self.overtaken_changes += 1;
            return Ok(());
        }
        // The oldest one: a later change may belong to a later call.
        match self.changes.iter_mut().find(same) {
            Some(change) => {
                change.acknowledged = true;
                self.newest_seen = self.newest_seen.max(change.state);
                Ok(())
            }
            // Rejected before it was proposed.
            None if matches!(
                outcome,
                Err(Rejection::NotSupportedForLearner | Rejection::TooManyRequests)
            ) =>
            {
                Ok(())
            }
            None => Err(format!(
                "response is {outcome:?}, but the log has no such outcome since {}",
                show(began)
            )),
        }
    }

    /// Checks that the token of an acknowledged write was valid at some time since the state `since`.
    pub(super) fn check_token(&self, user: &User, since: usize) -> Check {
        let is_valid = |at: usize| !self.states[at].auth.is_enabled() || self.has_lasted(user, at);
        if (since..self.states.len()).any(is_valid) {
            return Ok(());
        }
        Err(format!("{user:?} has written with a revoked token"))
    }

    /// Returns whether the user has existed, and authentication was never turned off, from the login up to the state `at`.
    fn has_lasted(&self, user: &User, at: usize) -> bool {
        let changes = self.states[..=at]
            .windows(2)
            .map(|pair| (&pair[0].auth, &pair[1].auth));
        let mut later = changes.filter(|(_, after)| user.revision != 0 && after.revision > user.revision);
        later.all(|(before, after)| {
            before.has_user(&user.name)
                && after.has_user(&user.name)
                && (after.is_enabled() || !before.is_enabled())
        })
    }

    /// Checks a request against the state `at`. A token is as good as a new one until it is revoked.
    fn authorize(
        &self,
        at: usize,
        user: &User,
        request: &Request,
        kv_model: &KvModel,
    ) -> Result<(), Rejection> {
        let auth = &self.states[at].auth;
        let caller = AuthInfo {
            name: &user.name,
            revision: if self.has_lasted(user, at) {
                auth.revision
            } else {
                user.revision
            },
        };
        auth.authorize(caller, request, &kv_model.leases)
    }

    /// Checks that a response without a write was permitted at its revision.
    pub(crate) fn check_permitted(
        &self,
        user: &User,
        request: &Request,
        revision: i64,
        since: usize,
        kv_model: &KvModel,
    ) -> Check {
        let ends = |at: usize| self.states.get(at + 1).map_or(i64::MAX, |next| next.from);
        let mut then = (since..self.states.len())
            .filter(|at| self.states[*at].from <= revision && revision <= ends(*at));
        match then.any(|at| self.authorize(at, user, request, kv_model).is_ok()) {
            true => Ok(()),
            false => Err(format!(
                "{user:?} lacked the permission at revision {revision}; current state: {:?}",
                self.current()
            )),
        }
    }

    /// Checks a rejection because of permissions or an alarm. `values` are those that the request would have written.
    pub(crate) fn check_rejected(
        &mut self,
        call: &PendingCall,
        request: &Request,
        values: &[Bytes],
        rejection: Rejection,
        since: usize,
        kv_model: &KvModel,
    ) -> Check {
        if !matches!(
            rejection,
            Rejection::PermissionDenied
                | Rejection::UserEmpty
                | Rejection::AuthOldRevision
                | Rejection::NoSpace
        ) {
            return Ok(());
        }
        let user = &call.user;
        let right = match values {
            [] if rejection == Rejection::NoSpace => true,
            // The member resolved the token and checked the permissions at different times: some change came in
            // between.
            [] if rejection == Rejection::AuthOldRevision && user.revision == 0 => {
                let was_overtaken = self.was_overtaken(call);
                self.overtaken_reads += u64::from(was_overtaken);
                was_overtaken
            }
            // The token is older than the last change, or newer than the member's state.
            [] if rejection == Rejection::AuthOldRevision => {
                let mut states = self.states[since..].iter();
                states.any(|state| state.auth.revision != user.revision)
            }
            [] => {
                let mut states = since..self.states.len();
                states.any(|at| self.authorize(at, user, request, kv_model) == Err(rejection))
                    || (rejection == Rejection::PermissionDenied
                        && self.lost_permission(call, request, kv_model))
            }
            values => values
                .iter()
                .all(|value| self.rejected_values.get(value) == Some(&rejection)),
        };
        match right {
            true => Ok(()),
            false => Err(format!(
                "{user:?} was wrongly rejected with {rejection:?}; current state: {:?}, alarms: {:?}",
                self.current(),
                self.alarms
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::call::Call;
    use crate::oracle::Checker;
    use model::pb::etcdserverpb as pb;

    #[test]
    fn only_a_change_during_the_call_outdates_an_administrator() {
        let add_role = |name: &str| {
            Request::AuthRoleAdd(pb::AuthRoleAddRequest {
                name: name.to_owned(),
            })
        };
        let mut checker = Checker::default();
        checker.auth.change(5, &add_role("first"), 1).unwrap();
        let mut call = checker.begin(Call::Manage(add_role("second")), User::root(), 0);
        let response = Err(Rejection::AuthOldRevision.into());
        for (applied, is_accepted) in [(3..5, false), (5..6, true), (6..9, false)] {
            call.applied = applied;
            assert_eq!(checker.end(&call, &response, 0).is_ok(), is_accepted, "{call:?}");
        }
        assert_eq!(checker.auth.overtaken_changes, 1);
    }

    #[test]
    fn a_user_who_is_deleted_during_a_call_may_be_denied() {
        let add = |name: &str| {
            Request::AuthUserAdd(pb::AuthUserAddRequest {
                name: name.to_owned(),
                ..Default::default()
            })
        };
        let make_root = |user: &str| {
            Request::AuthUserGrantRole(pb::AuthUserGrantRoleRequest {
                user: user.to_owned(),
                role: "root".to_owned(),
            })
        };
        let enable = Request::AuthEnable(pb::AuthEnableRequest {});
        let mut checker = Checker::default();
        for change in [add("root"), make_root("root"), add("u"), make_root("u"), enable] {
            checker.auth.change(1, &change, 1).unwrap();
        }
        checker.auth.newest_seen = checker.auth.states.len() - 1;
        let user = User {
            name: "u".into(),
            revision: checker.auth.current().revision,
        };
        let mut call = checker.begin(Call::Delete(Default::default()), user, 0);
        checker.auth.change(5, &add("other"), 1).unwrap();
        let delete = Request::AuthUserDelete(pb::AuthUserDeleteRequest { name: "u".to_owned() });
        checker.auth.change(6, &delete, 1).unwrap();
        let response = Err(Rejection::PermissionDenied.into());
        for (applied, is_accepted) in [(4..6, false), (4..7, true)] {
            call.applied = applied;
            assert_eq!(checker.end(&call, &response, 0).is_ok(), is_accepted, "{call:?}");
        }
    }
}
