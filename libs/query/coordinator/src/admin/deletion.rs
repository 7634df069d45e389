//! Deletes traces. A search finds them, the heads are flushed so that all their spans are in
//! objects, and the deletion is added to the catalog. From then on, no query returns the traces.
//! Compaction removes the data.

use std::collections::BTreeSet;

use async_trait::async_trait;
use clew_catalog::{
    CatalogRequest, DELETION_TRACES_MAX, DeleteTraces, DeletionOutcome, FeatureLevel, RemoveTenant,
    RequestId,
};
use clew_model::{ErrorKind, TenantId, TraceId};
use clew_proto::metastore::v1::{DeletionRecord, DeletionsRequest};
use clew_proto::shard::v1::FlushRequest;
use clew_runtime::ServiceError;
use clew_traceql::Query;
use futures::future::{BoxFuture, join_all};

use crate::coordinator::QueryCoordinator;
use crate::evidence::quotes::DeletedTraces;
use crate::partial::missing::{MissingSources, PartialResult, require_complete};
use crate::progress::SearchProgress;
use crate::request::{DeletionRequest, SearchRequest};
use crate::routing::ShardClient;

/// Maximum number of traces that are found and deleted in one batch.
pub(crate) const BATCH_TRACES: usize = 20_000;

/// Maximum number of IDs in a response.
pub(crate) const RESPONSE_IDS_MAX: usize = 100;

/// Number of traces that are looked up by their IDs at the same time.
const CONCURRENT_LOOKUPS: usize = 8;

/// The result of a deletion.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeletionResult {
    /// Number of traces that were deleted or, in a dry run, would be.
    pub traces: u64,
    /// Whether there are more. A dry run only looks for a limited number.
    pub more: bool,
    /// Some of the traces.
    pub ids: Vec<TraceId>,
    /// IDs of the deletions in the catalog. Empty for a dry run.
    pub deletions: Vec<u64>,
}

/// Lets counts that are kept outside of the coordinator outlive the traces that are deleted.
#[async_trait]
pub trait DeletionHook: Sync {
    /// Awaits `deletion`, which deletes these traces, and returns its result.
    async fn run_deletion(
        &self,
        tenant: &TenantId,
        ids: &[TraceId],
        deletion: BoxFuture<'_, Result<Vec<u64>, ServiceError>>,
    ) -> Result<Vec<u64>, ServiceError>;
}

impl QueryCoordinator {
    /// Deletes traces of `tenant` or, in a dry run, only finds them.
    ///
    /// # Errors
    /// [`ServiceError`] if the query is invalid, or if anything cannot be read: traces that are not
    /// found would not be deleted.
    pub async fn delete(
        &self,
        tenant: &TenantId,
        request: &DeletionRequest,
        hook: &dyn DeletionHook,
    ) -> Result<DeletionResult, ServiceError> {
        let mut deleted = DeletionResult::default();
        loop {
            let ids = match &request.search {
                None => request.ids.clone(),
                Some(search) => {
                    let mut ids = self.find_all(tenant, search).await?;
                    if ids.len() < BATCH_TRACES {
                        ids.extend(self.find_orphan_logs(tenant, search, &ids).await?);
                        let (searches, found) =
                            (std::slice::from_ref(search), ids.iter().copied().collect());
                        ids.extend(
                            self.find_kept_traces(tenant, searches, &found, request.dry_run)
                                .await?,
                        );
                    }
                    ids
                }
            };
            // All named IDs are deleted, because a part of a trace may arrive after the look-up.
            let stored = match &request.search {
                None => Box::pin(self.find_stored(tenant, &ids)).await,
                Some(_) => ids.clone(),
            };
            let found = stored.len();
            deleted.traces += found as u64;
            let room = RESPONSE_IDS_MAX.saturating_sub(deleted.ids.len());
            deleted.ids.extend(stored.iter().take(room));
            if request.dry_run {
                deleted.more = request.search.is_some() && found >= BATCH_TRACES;
                return Ok(deleted);
            }
            let deletion = Box::pin(self.delete_batch(tenant, request, &ids, found > 0));
            deleted.deletions.extend(hook.run_deletion(tenant, &ids, deletion).await?);
            if request.search.is_none() || found < BATCH_TRACES {
                return Ok(deleted);
            }
        }
    }

    /// Deletes traces that a search has just found, so that they need no look-up. Returns the IDs of
    /// the deletions.
    pub(crate) async fn delete_found(
        &self,
        tenant: &TenantId,
        ids: Vec<TraceId>,
        hook: &dyn DeletionHook,
    ) -> Result<Vec<u64>, ServiceError> {
        let request = DeletionRequest { ids, search: None, dry_run: false };
        let deletion = Box::pin(self.delete_batch(tenant, &request, &request.ids, true));
        hook.run_deletion(tenant, &request.ids, deletion).await
    }

    /// Deletes the traces that were found for a request, and returns the IDs of the deletions.
    async fn delete_batch(
        &self,
        tenant: &TenantId,
        request: &DeletionRequest,
        ids: &[TraceId],
        is_any_stored: bool,
    ) -> Result<Vec<u64>, ServiceError> {
        let query = request.search.as_ref().and_then(|it| it.query.tree().ok());
        let deleted = DeletedTraces::new(ids, is_any_stored, query.cloned());
        let (concerned, mut spared) =
            self.divide_texts(tenant, |texts| deleted.concern(texts)).await?;
        // Without any trace, texts may still quote one that has expired, or was sampled away.
        if ids.is_empty() && concerned.is_empty() {
            return Ok(Vec::new());
        }
        if self.context.router.feature_level() < FeatureLevel::SPARED_TEXTS {
            spared.clear();
        }
        self.flush_heads(tenant).await?;
        let query = query.map(mask_values).unwrap_or_default();
        let mut deletions = Vec::new();
        for part in ids.chunks(DELETION_TRACES_MAX).chain(ids.is_empty().then_some(ids)) {
            let command = DeleteTraces {
                tenant: tenant.clone(),
                ids: part.to_vec(),
                query: query.clone(),
                request: self.request_id(),
                keeps_texts: false,
                spared_texts: spared.clone(),
            };
            deletions.push(self.propose_deletion(command).await?);
        }
        Ok(deletions)
    }

    /// The IDs of which anything is stored, each once. One that cannot be looked up may be among them.
    async fn find_stored(&self, tenant: &TenantId, ids: &[TraceId]) -> Vec<TraceId> {
        let (mut seen, mut distinct) = (BTreeSet::new(), ids.to_vec());
        distinct.retain(|id| seen.insert(*id));
        let mut stored = Vec::new();
        for chunk in distinct.chunks(CONCURRENT_LOOKUPS) {
            let lookups = Vec::from_iter(chunk.iter().map(|id| self.keep_if_stored(tenant, *id)));
            stored.extend(join_all(lookups).await.into_iter().flatten());
        }
        stored
    }

    async fn keep_if_stored(&self, tenant: &TenantId, id: TraceId) -> Option<TraceId> {
        let found = self.trace(std::slice::from_ref(tenant), id, None, None).await;
        let is_absent = found.is_ok_and(|found| {
            found.missing.is_empty() && found.value.trace.is_none() && !found.value.too_large
        });
        (!is_absent).then_some(id)
    }

    /// Deletes all data of `tenant`, and returns the ID of the deletion.
    ///
    /// # Errors
    /// [`ServiceError`] if a head cannot be flushed or the metastore is unavailable.
    pub async fn remove_tenant(&self, tenant: &TenantId) -> Result<u64, ServiceError> {
        self.flush_heads(tenant).await?;
        let request = RemoveTenant { tenant: tenant.clone(), request: self.request_id() };
        self.propose_deletion(request).await
    }

    /// Past deletions of `tenant`, latest first.
    ///
    /// # Errors
    /// [`ServiceError`] if the metastore is unavailable.
    pub async fn deletions(&self, tenant: &TenantId) -> Result<Vec<DeletionRecord>, ServiceError> {
        let request = DeletionsRequest { tenant: tenant.to_string() };
        Ok(self.compaction_client().deletions(request).await?.into_inner().deletions)
    }

    /// The matching traces, up to the size of one batch.
    pub(crate) async fn find_all(
        &self,
        tenant: &TenantId,
        search: &SearchRequest,
    ) -> Result<Vec<TraceId>, ServiceError> {
        let limit = u32::try_from(BATCH_TRACES).unwrap_or(u32::MAX);
        let request = SearchRequest { limit, spans_per_spanset: 1, ..search.clone() };
        let found =
            self.search(std::slice::from_ref(tenant), &request, &SearchProgress::default()).await?;
        let PartialResult { value, missing } = found;
        require_complete(&missing)?;
        let ids = value.response.traces.iter().map(|trace| TraceId::parse_padded(&trace.trace_id));
        ids.collect::<Result<_, _>>().map_err(|error| {
            ServiceError::new(ErrorKind::Internal, "search_answer", error.to_string())
        })
    }

    /// Flushes all heads, because a deletion only applies to objects that existed before it.
    async fn flush_heads(&self, tenant: &TenantId) -> Result<(), ServiceError> {
        let mut missing = MissingSources::default();
        let view = self.context.snapshots.views.fresh_view(tenant, &mut missing).await?;
        require_complete(&missing)?;
        let flushes = view.shards.keys().map(|shard| async move {
            let request = FlushRequest { shards: vec![shard.0] };
            let call = |client: ShardClient| client.flush(request.clone());
            match self.context.shards.call(*shard, call).await {
                // A long flush may lose its leader after the wait for one is over.
                Err(error) if error.reason == "shard_log" => {}
                flushed => return flushed,
            }
            self.context.shards.call(*shard, call).await
        });
        for flushed in join_all(flushes).await {
            flushed?;
        }
        Ok(())
    }

    pub(crate) async fn propose_deletion<R>(&self, request: R) -> Result<u64, ServiceError>
    where
        R: CatalogRequest<Response = DeletionOutcome>,
    {
        let DeletionOutcome::Accepted { deletion } =
            self.propose(request, "deletion_refused").await?;
        Ok(deletion.0)
    }

    pub(crate) fn request_id(&self) -> RequestId {
        let mut id = [0; 16];
        id[..8].copy_from_slice(&self.rng.next_u64().to_be_bytes());
        id[8..].copy_from_slice(&self.rng.next_u64().to_be_bytes());
        RequestId(id)
    }
}

/// The query for the record of a deletion, with `?` for each string and number. These are often the
/// very data that is to be deleted, and the catalog would keep them in its log and its backups.
fn mask_values(query: &Query) -> String {
    // Printing drops comments, and puts all strings in double quotes.
    let printed = query.to_string();
    let is_in_word = |character: &char| character.is_alphanumeric() || "._".contains(*character);
    let (mut masked, mut rest) = (String::new(), printed.chars().peekable());
    while let Some(character) = rest.next() {
        if character == '"' {
            while let Some(quoted) = rest.next().filter(|quoted| *quoted != '"') {
                if quoted == '\\' {
                    rest.next();
                }
            }
            masked.push('?');
        } else if character.is_ascii_digit() && !masked.ends_with(|last| is_in_word(&last)) {
            while rest.next_if(is_in_word).is_some() {}
            masked.push('?');
        } else {
            masked.push(character);
        }
    }
    masked
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_record_of_a_query_has_no_values() {
        for (query, masked) in [
            (r#"{ span.user.email = "jo@example.org" }"#, "{ span.user.email = ? }"),
            (r#"{ name =~ `.*"jo\d"` } // for Jo"#, "{ name =~ ? }"),
            (r#"{ name = "jo\\" /* Jo */ }"#, "{ name = ? }"),
            ("{ span.ipv4.id = 8123 }", "{ span.ipv4.id = ? }"),
            ("{ span.latitude > 48.137 }", "{ span.latitude > ? }"),
            ("{ status = error }", "{ status = error }"),
        ] {
            assert_eq!(mask_values(&clew_traceql::parse(query).unwrap()), masked);
        }
    }
}
