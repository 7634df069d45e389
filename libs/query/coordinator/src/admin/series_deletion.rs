//! Deletes rollup series by name. Rollups outlive spans, so they contain names that deleting traces
//! cannot remove.
//!
//! Most rollups are recomputed from spans, so a name can only be erased for good if no stored trace
//! has it. Such traces are deleted first if the caller agrees; otherwise the request is refused.

use std::collections::BTreeSet;

use clew_catalog::DeleteSeries;
use clew_engine::DeletedNames;
use clew_model::{ErrorKind, TenantId, TraceId};
use clew_rollup::{FamilySet, RollupSelection, RollupSeries};
use clew_runtime::ServiceError;

use super::deletion::{BATCH_TRACES, DeletionHook, DeletionResult, RESPONSE_IDS_MAX};
use super::name_query::query_for_name;
use crate::coordinator::QueryCoordinator;
use crate::evidence::quotes::DeletedValues;
use crate::partial::missing::require_complete;
use crate::request::SearchRequest;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeriesDeletionRequest {
    /// Names of spans, services, namespaces or servers, as label values show them.
    pub names: Vec<String>,
    /// Whether stored traces that have one of the names are deleted too.
    pub with_traces: bool,
    /// Only report what would be deleted.
    pub dry_run: bool,
}

/// How many series of rollups have one of the names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeriesCount {
    pub count: usize,
    /// Whether the overflow series of a rollup may hide more.
    pub is_lower_bound: bool,
}

impl QueryCoordinator {
    /// Deletes the series of `tenant` that have one of the names. The result describes the traces
    /// that have one.
    ///
    /// # Errors
    /// [`ServiceError`] if stored traces have one of the names and `with_traces` is not set, or if
    /// anything cannot be read.
    pub async fn delete_series(
        &self,
        tenant: &TenantId,
        request: &SeriesDeletionRequest,
        hook: &dyn DeletionHook,
    ) -> Result<DeletionResult, ServiceError> {
        let mut deleted = DeletionResult::default();
        loop {
            let ids = self.find_traces_with_names(tenant, request).await?;
            let has_more = ids.len() >= BATCH_TRACES;
            deleted.traces += ids.len() as u64;
            deleted.ids.extend(ids.iter().take(RESPONSE_IDS_MAX.saturating_sub(deleted.ids.len())));
            if request.dry_run {
                return Ok(DeletionResult { more: has_more, ..deleted });
            }
            if let Some(first) = ids.first().filter(|_| !request.with_traces) {
                let message = format!(
                    "stored traces still have the name, such as {first}: delete them first, or \
                     together with the series by withTraces=true (--with-traces)"
                );
                return Err(ServiceError::new(ErrorKind::Conflict, "name_in_traces", message));
            }
            deleted.deletions.extend(self.delete_found(tenant, ids, hook).await?);
            if !has_more {
                break;
            }
        }
        deleted.deletions.push(self.delete_names(tenant, &request.names).await?);
        Ok(deleted)
    }

    /// Deletes names that no stored trace has, and returns the ID of the deletion.
    pub(super) async fn delete_names(
        &self,
        tenant: &TenantId,
        names: &[String],
    ) -> Result<u64, ServiceError> {
        let name_hashes = names.iter().map(|name| DeletedNames::hash_name(name)).collect();
        let command = DeleteSeries {
            tenant: tenant.clone(),
            name_hashes,
            request: self.request_id(),
            keeps_texts: true,
        };
        let deletion = self.propose_deletion(command).await?;
        self.drop_quoting_texts(tenant, &DeletedValues::Texts(names.to_vec())).await?;
        Ok(deletion)
    }

    /// Counts the series of `tenant` that have one of the names.
    ///
    /// # Errors
    /// [`ServiceError`] if a limit is exceeded, or if anything cannot be read.
    pub async fn count_series(
        &self,
        tenant: &TenantId,
        names: &[String],
    ) -> Result<SeriesCount, ServiceError> {
        let names: DeletedNames = names.iter().map(|name| DeletedNames::hash_name(name)).collect();
        let all_series = RollupSelection {
            step: 24 * 60,
            histograms: FamilySet::NONE,
            dimensions: None,
            environments: true,
            ..RollupSelection::ALL
        };
        let found = self.rollups(std::slice::from_ref(tenant), &all_series).await?;
        require_complete(&found.missing)?;
        let all = found.value.rollup.series();
        Ok(SeriesCount {
            count: all.iter().filter(|series| names.matches(series, false)).count(),
            is_lower_bound: all.iter().any(|series| matches!(series, RollupSeries::Other(_)))
                || !found.value.rollup.overflowing_services().is_empty(),
        })
    }

    /// The traces that have one of the names. Stops once there are enough for one batch.
    async fn find_traces_with_names(
        &self,
        tenant: &TenantId,
        request: &SeriesDeletionRequest,
    ) -> Result<Vec<TraceId>, ServiceError> {
        let (mut ids, mut searches) = (BTreeSet::new(), Vec::new());
        for name in &request.names {
            let query = query_for_name(name, &self.context.config.rollups);
            let search = SearchRequest { query, ..SearchRequest::default() };
            ids.extend(self.find_all(tenant, &search).await?);
            searches.push(search);
            if ids.len() >= BATCH_TRACES {
                break;
            }
        }
        ids.extend(self.find_kept_traces(tenant, &searches, &ids, request.dry_run).await?);
        Ok(ids.into_iter().collect())
    }
}
