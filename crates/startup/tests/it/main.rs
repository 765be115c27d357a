//! Tests of starts without a cluster.

mod data_dir;
mod founding;
mod repair;
