//! Tests of SRV discovery with a fake DNS server. Discovery through clusters is tested in the crate `e2e`.

mod srv;
