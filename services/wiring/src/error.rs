//! Why the roles of a process could not start, or had to stop.

use clew_config::ConfigError;
use clew_ingester::IngesterError;
use clew_model::ErrorKind;
use clew_runtime::ServiceError;

#[derive(Debug, thiserror::Error)]
pub enum StartupError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("config key bucket: {0}")]
    Bucket(#[from] clew_storage::BucketError),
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
                | StartupError::Bucket(clew_storage::BucketError::Config(_))
                | StartupError::Distributor(_)
                | StartupError::Querier(_)
        )
    }

    /// Whether the metastore is unavailable. This includes a cluster that does not exist yet.
    pub(crate) fn is_metastore_unavailable(&self) -> bool {
        let kind = match self {
            StartupError::Ingester(
                error @ (IngesterError::Metastore(_) | IngesterError::Refused(_)),
            ) => error.kind(),
            StartupError::Service(error) => error.kind,
            _ => return false,
        };
        kind == ErrorKind::Unavailable
    }
}
