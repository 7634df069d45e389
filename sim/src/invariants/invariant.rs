//! The interface of an invariant that is checked at every step of a run.

use clew_catalog::CatalogState;

use crate::cluster::SimCluster;
use crate::network::HostName;

/// An invariant, checked against the catalog of each metastore member.
pub(super) trait Invariant: Send {
    /// The ID by which a failure names the invariant.
    fn id(&self) -> &'static str;

    /// Whether it depends only on the catalog, so that an unchanged revision needs no new check.
    fn sees_catalog_only(&self) -> bool;

    /// Checks the state of a member, and returns any violation. `is_newest` is set for the first
    /// member in this step with the highest revision ever seen. Others at that revision are
    /// identical (I1).
    fn check(
        &mut self,
        member: &HostName,
        state: &CatalogState,
        is_newest: bool,
        cluster: &SimCluster,
    ) -> Result<(), String>;
}
