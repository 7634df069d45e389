//! The check of the bucket in a process that only runs a distributor. That can do without a bucket, and may
//! have no access to one. So it starts in any case, and uploads no payloads unless it finds the marker.

use clew_bucket::{Bucket, BucketError, OwnershipCheck};
use clew_catalog::{BucketMarker, SharedTopology};
use tokio::sync::watch;

use super::{foreign_bucket_error, undecided_error, unreadable_marker_error};

pub(crate) struct MarkerCheck {
    /// Has no ownership check of its own.
    pub(crate) bucket: Bucket,
    pub(crate) topology: watch::Receiver<SharedTopology>,
}

#[tonic::async_trait]
impl OwnershipCheck for MarkerCheck {
    async fn check(&self) -> Result<(), BucketError> {
        let own = self.topology.borrow().cluster;
        let own = own.ok_or_else(|| undecided_error("the cluster is not known yet"))?;
        let head = self.bucket.get_range(BucketMarker::KEY, 0..BucketMarker::HEAD_BYTES).await?;
        match BucketMarker::decode(&head).ok_or_else(unreadable_marker_error)?.cluster {
            cluster if cluster == own => Ok(()),
            other => Err(foreign_bucket_error(other, own)),
        }
    }
}
