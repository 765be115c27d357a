//! Users, roles, permissions and tokens.
//!
//! Uses neither clock, disk, raft nor sockets. The caller passes the time, writes the rows, and runs the slow password
//! checks on blocking threads.
//!
//! [`AuthStore`] is the replicated state, changed only by applied commands. [`AuthSnapshot`] is its state at one
//! moment, shared with all threads that check permissions. [`Tokens`] maps a token to its user.

mod account_history;
mod authorize;
mod error;
mod grants;
mod identity;
mod jwt;
mod key_range_set;
mod keys;
mod manage;
pub mod password;
mod password_cache;
mod permission_order;
mod permission_tree;
pub mod rows;
mod simple;
mod snapshot;
mod status_tokens;
mod store;
mod tokens;

pub use account_history::AccountBug;
pub use authorize::{KeysCheck, LeaseKeys, NoLeases};
pub use error::Error;
pub use grants::GrantBug;
pub use identity::Identity;
pub use password_cache::{Fingerprint, PasswordCache, PasswordCacheBug};
pub use rows::Row;
pub use simple::eviction::{EvictionBug, Evictions};
pub use simple::saved::{Moment, SavedTokens, SavingBug, UnusableTokens};
pub use simple::sharing::{Round, SharingBug, TokenSharing};
pub use snapshot::{AuthSnapshot, Credentials, PermissionsVersion, Principal};
pub use status_tokens::STATUS_TOKEN_PREFIX;
pub use store::AuthStore;
pub use tokens::{TokenHold, Tokens};
