//! The errors of the metastore.

use clew_model::ErrorKind;
use clew_runtime::ServiceError;

/// The reason in the error of a member whose release does not match.
pub(crate) const OTHER_RELEASE: &str = "other_release";

#[derive(Debug, thiserror::Error)]
pub enum MetastoreError {
    /// The raft group refused or failed.
    #[error("the log of the metastore: {0}")]
    Raft(#[from] clew_raft::RaftGroupError),
    /// The catalog refused a command of the metastore itself.
    #[error("the catalog refused: {0}")]
    Refused(#[from] clew_catalog::CommandError),
    /// The data directory belongs to another cluster than the configured one.
    #[error("the catalog belongs to another cluster: {0}")]
    OtherCluster(clew_catalog::ClusterId),
    /// Two processes use one name.
    #[error(
        "the name {node} is already used by the node at {there}, so the node at {here} needs \
         another name"
    )]
    DuplicateNodeName {
        node: clew_catalog::NodeId,
        /// The address of the requesting node.
        here: String,
        /// The address that is registered for the name.
        there: String,
    },
    /// The cluster uses features that this release does not know.
    #[error(
        "the cluster is at feature level {level}, but this release supports only {supported}: use \
         a later release"
    )]
    Release {
        /// The level that the cluster has.
        level: clew_catalog::FeatureLevel,
        /// The levels that this release supports.
        supported: clew_catalog::FeatureRange,
    },
    /// The level is too low for this release, and cannot rise.
    #[error(
        "the cluster is at feature level {level}, and {nodes} run a release before 0.5.0: stop all \
         nodes before you upgrade them, or go back and upgrade one release at a time"
    )]
    OldNodes { level: clew_catalog::FeatureLevel, nodes: String },
    /// No leader responded in time.
    #[error("the metastore has no leader")]
    NoLeader,
    /// The leader returned this error for a forwarded request.
    #[error("{0}")]
    Leader(ServiceError),
    /// The request is for the leader alone, and this member does not lead.
    #[error("this member does not lead the metastore")]
    NotLeader,
    /// The bucket failed.
    #[error("the bucket: {0}")]
    Bucket(#[from] clew_bucket::BucketError),
    /// Stored catalog data cannot be read.
    #[error("{what}: {error}")]
    Unreadable {
        /// The name of the file or backup.
        what: String,
        error: clew_catalog::CatalogDecodeError,
    },
    /// The disk failed.
    #[error("{path}: {source}")]
    Disk { path: String, source: std::io::Error },
    /// A background task failed.
    #[error(transparent)]
    Task(#[from] clew_runtime::tasks::TaskError),
    /// The metastore was restored while this member was away.
    #[error(
        "{there} has a catalog that was restored while this member was down, so the data in raft/ \
         is out of date. Delete raft/ and disk-id to join the restored metastore"
    )]
    Superseded {
        /// The member with the later catalog.
        there: String,
    },
    /// The disk of a member is used without the list of members.
    #[error(
        "this data directory belongs to a cluster whose metastore runs on {members}, but \
         metastore.members is empty. A single process would not have the data of that cluster: \
         start this node with the settings of the cluster"
    )]
    MembersMissing {
        /// The voters in the log on this disk.
        members: String,
    },
    /// The operation would override an existing catalog.
    #[error("{0}")]
    HasCatalog(String),
    /// There is no backup to restore.
    #[error("{0}")]
    NoBackup(String),
    /// A setting is for a tenant that cannot have data.
    #[error(
        "multitenancy_enabled is off, so all spans belong to the tenant single-tenant, and none to {0}"
    )]
    NoMultitenancy(clew_model::TenantId),
    /// These bytes are not a request.
    #[error("cannot decode the request: {0}")]
    BadRequest(String),
}

impl MetastoreError {
    pub(crate) fn bad_request(reason: impl ToString) -> MetastoreError {
        MetastoreError::BadRequest(reason.to_string())
    }

    /// The category of the error, which decides whether to retry.
    pub fn kind(&self) -> ErrorKind {
        match self {
            MetastoreError::Raft(error) => error.kind(),
            MetastoreError::Refused(error) => error.kind(),
            MetastoreError::OtherCluster(_)
            | MetastoreError::DuplicateNodeName { .. }
            | MetastoreError::Superseded { .. }
            | MetastoreError::MembersMissing { .. }
            | MetastoreError::OldNodes { .. }
            | MetastoreError::HasCatalog(_) => ErrorKind::Conflict,
            MetastoreError::Bucket(error) => error.kind(),
            MetastoreError::Unreadable { error, .. } => error.kind(),
            MetastoreError::Disk { .. } | MetastoreError::Task(_) => ErrorKind::Internal,
            MetastoreError::NoBackup(_) => ErrorKind::NotFound,
            MetastoreError::Leader(error) => error.kind,
            MetastoreError::NoLeader | MetastoreError::NotLeader => ErrorKind::Unavailable,
            MetastoreError::BadRequest(_)
            | MetastoreError::NoMultitenancy(_)
            | MetastoreError::Release { .. } => ErrorKind::Invalid,
        }
    }

    /// Whether this member itself has failed, so that trying again does not help.
    pub(crate) fn is_final(&self) -> bool {
        use clew_raft::RaftGroupError::{Stopped, StoreFailed};
        matches!(self, MetastoreError::Raft(Stopped { .. } | StoreFailed(_)))
    }

    fn reason(&self) -> &'static str {
        match self {
            MetastoreError::Raft(_) => "metastore_log",
            MetastoreError::Refused(_) => "metastore_refused",
            MetastoreError::OtherCluster(_) => "other_cluster",
            MetastoreError::NoMultitenancy(_) => "no_multitenancy",
            MetastoreError::DuplicateNodeName { .. } => "node_name_taken",
            MetastoreError::Release { .. } => OTHER_RELEASE,
            MetastoreError::OldNodes { .. } => "old_nodes",
            MetastoreError::NoLeader => "metastore_no_leader",
            MetastoreError::Leader(_) => "metastore_leader",
            MetastoreError::NotLeader => "metastore_not_leader",
            MetastoreError::BadRequest(_) => "bad_request",
            MetastoreError::Bucket(_) => "metastore_bucket",
            MetastoreError::Unreadable { .. } => "catalog_unreadable",
            MetastoreError::Disk { .. } => "metastore_disk",
            MetastoreError::Task(_) => "metastore_task",
            MetastoreError::Superseded { .. } => "metastore_passed_over",
            MetastoreError::MembersMissing { .. } => "members_missing",
            MetastoreError::HasCatalog(_) => "has_catalog",
            MetastoreError::NoBackup(_) => "no_backup",
        }
    }
}

impl From<MetastoreError> for ServiceError {
    fn from(error: MetastoreError) -> ServiceError {
        if let MetastoreError::Leader(error) = error {
            return error;
        }
        ServiceError::new(error.kind(), error.reason(), error.to_string())
    }
}

impl From<MetastoreError> for tonic::Status {
    fn from(error: MetastoreError) -> tonic::Status {
        ServiceError::from(error).into()
    }
}
