//! Why the roles of a process could not start, or had to stop.

use clew_ingester::IngesterError;
use clew_model::ErrorKind;
use clew_node::Problem;
use clew_node::config::ConfigError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error("config key bucket: {0}")]
    Bucket(#[from] clew_storage::Error),
    #[error(transparent)]
    Metastore(#[from] clew_metastore::MetastoreError),
    #[error(transparent)]
    Ingester(#[from] IngesterError),
    #[error(transparent)]
    Distributor(#[from] clew_distributor::BuildError),
    #[error(transparent)]
    Querier(#[from] clew_querier::BuildError),
    #[error(transparent)]
    Compactor(#[from] clew_compactor::CompactorError),
    #[error(transparent)]
    Problem(#[from] Problem),
    #[error("cannot write the log, so the process exits: {0}")]
    LogFailed(String),
    #[error("the metastore was recovered: restart the process")]
    Restart,
}

impl Error {
    /// Whether the cause is an invalid setting.
    pub fn is_usage(&self) -> bool {
        matches!(
            self,
            Error::Config(_)
                | Error::Bucket(clew_storage::Error::Config(_))
                | Error::Distributor(_)
                | Error::Querier(_)
        )
    }

    /// Whether the metastore is unavailable. This includes a cluster that does not exist yet.
    pub(crate) fn is_metastore_away(&self) -> bool {
        let kind = match self {
            Error::Ingester(error @ (IngesterError::Metastore(_) | IngesterError::Refused(_))) => {
                error.kind()
            }
            Error::Problem(problem) => problem.kind,
            _ => return false,
        };
        kind == ErrorKind::Unavailable
    }
}
