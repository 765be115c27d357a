//! Tests of restores against a model of the backup.

mod decisions;
mod history;
mod marks;
mod member_store;
mod reported;
mod users;
