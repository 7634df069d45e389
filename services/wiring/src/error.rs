//! Why the roles of a process could not start, or had to stop.

use clew_catalog::ClusterId;
use clew_cluster_client::is_transient;
use clew_config::ConfigError;
use clew_ingester::IngesterError;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;

/// The reason of an error that no Clew service has sent. It comes from a proxy, for instance, or
/// from another program that now listens at a member's address.
const FOREIGN_REASON: &str = "remote";

#[derive(Debug, thiserror::Error)]
pub enum StartupError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("config key bucket: {0}")]
    Bucket(#[from] clew_bucket::BucketError),
    #[error(transparent)]
    Metastore(#[from] clew_metastore::MetastoreError),
    #[error(transparent)]
    Ingester(#[from] IngesterError),
    #[error(transparent)]
    Distributor(#[from] clew_distributor::DistributorBuildError),
    #[error(transparent)]
    Querier(#[from] clew_querier::QuerierBuildError),
    #[error(transparent)]
    Compactor(#[from] clew_compactor::CompactorError),
    #[error(transparent)]
    Service(#[from] ServiceError),
    #[error("cannot use data_dir: {0}")]
    DataDir(std::io::Error),
    #[error(
        "this data directory has the logs of a cluster, but these settings would create a new one \
         in an empty bucket. Start this node with the roles, metastore.members and bucket of its \
         cluster, or with an empty data directory"
    )]
    NewCluster,
    #[error(
        "this data directory has the logs of cluster {own}, but the metastore is that of cluster \
         {other}. Check metastore.members, or start this node with an empty data directory"
    )]
    OtherCluster { own: ClusterId, other: ClusterId },
    #[error(
        "the catalog in this data directory is out of date: this node has since joined a cluster, \
         which holds the data now. Go back to the settings of that cluster, or see \"Settings that \
         Clew refuses\" in docs/operations/troubleshooting.md"
    )]
    CatalogSuperseded,
    #[error("cannot write the log, so the process exits: {0}")]
    LogFailed(String),
    #[error("the metastore was recovered: restart the process")]
    Restart,
}

impl StartupError {
    /// Whether the cause is an invalid setting.
    pub fn is_config_error(&self) -> bool {
        matches!(
            self,
            StartupError::Config(_)
                | StartupError::Bucket(clew_bucket::BucketError::Config(_))
                | StartupError::Distributor(_)
                | StartupError::Querier(_)
        )
    }

    /// Whether the metastore is unavailable. This includes a cluster that does not exist yet.
    pub(crate) fn is_metastore_unavailable(&self) -> bool {
        match self {
            StartupError::Ingester(IngesterError::Metastore(error))
            | StartupError::Service(error) => is_transient(error) || error.reason == FOREIGN_REASON,
            StartupError::Ingester(IngesterError::Refused(refusal)) => {
                refusal.kind() == ErrorKind::Unavailable
            }
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[test]
    fn only_a_refusal_by_the_metastore_itself_is_final() {
        let is_retried = |status: Status| {
            StartupError::from(ServiceError::from(status)).is_metastore_unavailable()
        };
        for status in [Status::unknown(""), Status::unimplemented(""), Status::cancelled("")] {
            assert!(is_retried(status));
        }
        assert!(is_retried(ServiceError::new(ErrorKind::Overloaded, "busy", "").into()));
        assert!(!is_retried(ServiceError::new(ErrorKind::Invalid, "other_release", "").into()));
    }
}
