//! The data of a member: its directory, its store, its repairs, and copies for backups and for etcd.

pub(crate) mod continuous_backup;
pub(crate) mod data_dir;
pub(crate) mod etcd_database;
pub(crate) mod repairs;
pub(crate) mod root_password;
pub(crate) mod store;
