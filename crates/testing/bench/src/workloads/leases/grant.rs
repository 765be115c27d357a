//! Lease grants.

use crate::client::grpc;
use crate::client::grpc::method::LEASE_GRANT;
use crate::client::unary::{Plan, ResponseSummary};
use crate::options::Options;
use model::pb::etcdserverpb::LeaseGrantRequest;
use prost::Message;

/// Plan that grants leases with a time to live of `--ttl`.
pub(crate) struct Grant {
    ttl: i64,
}

impl Grant {
    pub(crate) fn new(options: &Options) -> Grant {
        Grant { ttl: options.ttl }
    }
}

impl Plan for Grant {
    fn request(&mut self, _: u64, _: usize, body: &mut Vec<u8>) -> &'static str {
        let request = LeaseGrantRequest { ttl: self.ttl, id: 0 };
        // Encoding into a vector does not fail.
        let _ = request.encode(body);
        LEASE_GRANT
    }

    fn on_response(&mut self, _: u64, _: usize, message: &[u8]) -> ResponseSummary {
        ResponseSummary::one(grpc::number(message, 3) as u64)
    }
}
