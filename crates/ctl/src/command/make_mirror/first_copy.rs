//! The first copy of a mirror. Its puts and deletions are one change, so that a copy to the wrong destination can be undone.

use crate::command::keys::delete_batches::delete_as_part;
use crate::context::revision;
use crate::undo;
use bytes::Bytes;
use import::prefix::Revisions;
use model::{ChangeTag, Rejection};
use rpc_client::pb::etcdserverpb::request_op::Request;
use rpc_client::pb::etcdserverpb::{DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest};
use rpc_client::{Client, Outcome, kv, outlast_outage};

/// Writes the first copy, and collects its revisions.
pub(super) struct FirstCopy<'a> {
    destination: &'a Client,
    revisions: Revisions,
    /// The first revision with a tag, or 0.
    first: i64,
    /// A tag is a condition, and so needs read permission.
    may_read: bool,
    /// Whether the previous key existed, which is the best guess for the next one.
    exists: bool,
    /// The destination's revision before the next write, or an earlier one.
    seen: i64,
    copied: u64,
    deleted: u64,
}

impl<'a> FirstCopy<'a> {
    pub(super) fn new(destination: &'a Client) -> FirstCopy<'a> {
        FirstCopy {
            destination,
            revisions: Revisions::default(),
            first: 0,
            may_read: true,
            exists: false,
            seen: 0,
            copied: 0,
            deleted: 0,
        }
    }

    /// Writes a key. After a failure with an unknown outcome, it looks before it writes again.
    pub(super) async fn put(&mut self, put: PutRequest) -> rpc_client::Result<()> {
        if self.seen == 0 {
            self.read(&put.key).await?;
        }
        let mut is_tagged = self.may_read;
        let written = loop {
            let result = match is_tagged {
                true => self.put_tagged(&put).await,
                false => self
                    .destination
                    .put(put.clone())
                    .await
                    .map(|response| revision(&response.header)),
            };
            match result {
                Ok(written) => break written,
                Err(error) if error.is_transient() => tokio::time::sleep(super::PAUSE).await,
                // A transaction around the largest value can exceed the limit of requests.
                Err(rpc_client::Error::Rejected { .. }) if is_tagged => is_tagged = false,
                Err(error) => return Err(error),
            }
            let seen = self.seen;
            if self.destination.last_write() == Some(Outcome::Unknown)
                && let Some((value, modified)) = self.read(&put.key).await?
                && value == put.value
                && modified > seen
            {
                break modified;
            }
        };
        self.add(written, is_tagged);
        self.copied += 1;
        Ok(())
    }

    /// A tag holds either for an existing key or for a missing one. A put in both branches would double the request.
    async fn put_tagged(&mut self, put: &PutRequest) -> rpc_client::Result<i64> {
        let tag = ChangeTag {
            first: self.first,
            message: "",
        };
        loop {
            let request = TxnRequest {
                compare: vec![tag.condition(put.key.clone(), self.exists)],
                success: vec![RequestOp {
                    request: Some(Request::RequestPut(put.clone())),
                }],
                failure: Vec::new(),
            };
            let response = self.destination.txn(request).await?;
            if response.succeeded {
                return Ok(revision(&response.header));
            }
            self.exists = !self.exists;
        }
    }

    /// Returns the value of a key and its revision, if it exists and the user may read it.
    async fn read(&mut self, key: &Bytes) -> rpc_client::Result<Option<(Bytes, i64)>> {
        let request = RangeRequest {
            key: key.clone(),
            ..Default::default()
        };
        let response = match outlast_outage(|| self.destination.range(request.clone())).await {
            Err(error) if error.is(Rejection::PermissionDenied) => {
                self.may_read = false;
                return Ok(None);
            }
            response => response?,
        };
        if self.seen == 0 {
            self.seen = revision(&response.header);
        }
        let found = kv::key_values(&response.kvs)?.pop();
        Ok(found.map(|found| (found.value, found.mod_revision)))
    }

    pub(super) async fn delete(&mut self, key: Bytes) -> rpc_client::Result<()> {
        let request = DeleteRangeRequest {
            key: key.clone(),
            ..Default::default()
        };
        let delete = || delete_as_part(self.destination, request.clone(), key.clone(), self.first);
        let response = outlast_outage(delete).await?;
        if response.deleted > 0 {
            self.add(revision(&response.header), true);
        }
        self.deleted += 1;
        Ok(())
    }

    fn add(&mut self, written: i64, is_tagged: bool) {
        self.revisions.add(written);
        self.seen = written;
        if is_tagged && self.first == 0 {
            self.first = written;
        }
    }

    /// Prints the numbers of keys and their undo, if there are any.
    pub(super) async fn report(&self) {
        if self.revisions.bounds().is_some() {
            let known = undo::describe(self.destination, &self.revisions).await;
            print_error!(
                "Keys copied: {}. Keys deleted in the destination: {}. To undo this, except for keys with leases, stop the \
                 mirror and run there: rollback {}",
                self.copied,
                self.deleted,
                undo::change_flag(&self.revisions, known.as_ref())
            );
        }
    }
}
