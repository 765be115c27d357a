//! The data of a member: its directory, its store, its repairs, and copies for backups and for etcd.

#[cfg(feature = "continuous-backup")]
pub(crate) mod continuous_backup;
pub(crate) mod data_dir;
pub(crate) mod etcd_database;
pub(crate) mod log_disk;
pub(crate) mod repairs;
pub(crate) mod root_password;
pub(crate) mod store;
#[cfg(not(feature = "continuous-backup"))]
pub(crate) mod without_backup;

#[cfg(not(feature = "continuous-backup"))]
pub(crate) use without_backup as continuous_backup;
