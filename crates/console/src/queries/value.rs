//! One version of a key, decoded for display.

use crate::error::Result;
use crate::execution::budget::Host;
use crate::execution::query::Query;
use crate::formats::decode::decode_within;
use model::pb::quorate::console::v1::{ValueRequest, ValueResponse};
use model::{KeyRange, Rejection};

impl Query<ValueResponse> {
    /// Prepares the query for a value.
    pub fn value(request: ValueRequest, host: Box<dyn Host>) -> Result<Self> {
        if request.key.is_empty() {
            return Err(Rejection::EmptyKey.into());
        }
        let range = KeyRange::Single(request.key.clone());
        Ok(Query::new(range, request.serializable, host, |run| async move {
            let (reader, budget) = (&run.reader, &run.reader.budget);
            let mut response = ValueResponse {
                header: run.header(reader.resolve(0)?),
                ..Default::default()
            };
            let mut held = budget.hold(0)?;
            if let Some(kv) = reader.version(&request.key, request.revision, &mut held).await? {
                let descriptors = run.host().descriptors();
                response.decoded = Some(decode_within(&kv.value, descriptors.as_ref(), budget).await?);
                response.kv = kv.encoded;
            }
            held.keep_to_end();
            Ok(response)
        }))
    }
}
