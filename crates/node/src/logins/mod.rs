//! Logins and the identity of callers. Keeps logins working across members, restarts, and changes to other users.

mod authentication;
pub(crate) mod overtaken_writes;
mod password_checks;
mod password_queue;
pub(crate) mod token_exchange;
pub(crate) mod token_file;

use crate::state::core::Core;
use crate::state::shared::Shared;
use model::LogIndex;
use overtaken_writes::OvertakenWrites;
use password_checks::PasswordChecks;
use std::sync::Arc;
use std::time::Duration;
use token_exchange::TokenExchange;

/// Passwords, tokens, and the checks for a known user and for root.
#[derive(Clone, Copy)]
pub struct Logins<'a> {
    node: &'a Core,
    state: &'a LoginState,
}

impl<'a> Logins<'a> {
    pub(crate) fn new(node: &'a Core, state: &'a LoginState) -> Self {
        Logins { node, state }
    }
}

/// What this member knows about logins besides the replicated users and roles.
pub(crate) struct LoginState {
    password_checks: Arc<PasswordChecks>,
    overtaken_writes: OvertakenWrites,
    /// `None` unless the members share simple tokens.
    token_exchange: Option<Arc<TokenExchange>>,
}

impl LoginState {
    pub(crate) fn new(node: &Shared) -> LoginState {
        let tokens = node.resources.tokens.clone();
        LoginState {
            password_checks: PasswordChecks::new(tokens, node.options.password_checks_max),
            overtaken_writes: OvertakenWrites::default(),
            token_exchange: TokenExchange::new(&node.resources).map(Arc::new),
        }
    }

    pub(crate) fn shares_tokens(&self) -> bool {
        self.token_exchange.is_some()
    }

    /// Takes note of an applied login for which no client of this member waits.
    pub(crate) fn on_login_elsewhere(&self, index: LogIndex, now: Duration) {
        if let Some(exchange) = &self.token_exchange {
            exchange.sharing.note_login(index, now);
        }
    }

    /// Starts the next exchange of tokens early, because authentication may have been enabled.
    pub(crate) fn on_permission_change(&self) {
        if let Some(exchange) = &self.token_exchange {
            exchange.wanted.notify_one();
        }
    }
}
