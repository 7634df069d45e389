//! Finds the kept traces that match a deletion. No search returns them once their originals are gone.

use std::collections::BTreeSet;

use clew_catalog::{DropEvidence, EvidenceKey, EvidenceObject};
use clew_engine::{SearchPlan, search_traces};
use clew_model::{ErrorKind, TenantId, TraceId};
use clew_runtime::ServiceError;
use futures::{StreamExt, TryStreamExt, stream};

use super::REFUSED;
use super::quotes::DeletedValues;
use crate::coordinator::QueryCoordinator;
use crate::request::SearchRequest;

/// Maximum number of copies that are read at the same time, and their size.
const READS_AT_ONCE: u64 = 32;
const BYTES_AT_ONCE: u64 = 32 << 20;

impl QueryCoordinator {
    /// The kept traces that match any of the searches, other than the originals that were `found`.
    pub(crate) async fn find_kept_traces(
        &self,
        tenant: &TenantId,
        searches: &[SearchRequest],
        found: &BTreeSet<TraceId>,
        dry_run: bool,
    ) -> Result<BTreeSet<TraceId>, ServiceError> {
        if !dry_run {
            // The original of a copy that is still being uploaded may have expired before the search.
            let cancel = DropEvidence { keys: Vec::new(), uploads_of: Some(tenant.clone()) };
            self.propose(cancel, REFUSED).await?;
        }
        let mut plans = Vec::new();
        for search in searches {
            let search = SearchRequest { limit: 1, spans_per_spanset: 1, ..search.clone() };
            plans.push(search.plan(&self.context.config.query)?);
        }
        plans.retain(|plan| !plan.is_empty());
        let evidence = self.evidence(tenant).await?;
        let (mut checks, mut largest) = (Vec::new(), 1);
        for object in evidence.objects() {
            if let Some(id) = object.key.subject.trace().filter(|id| !found.contains(id)) {
                checks.push(self.match_trace_copy(id, object, &plans));
                largest = object.size.max(largest);
            }
        }
        let at_once =
            usize::try_from((BYTES_AT_ONCE / largest).clamp(1, READS_AT_ONCE)).unwrap_or(1);
        let matches: Vec<_> = stream::iter(checks).buffered(at_once).try_collect().await?;
        Ok(matches.into_iter().flatten().collect())
    }

    async fn match_trace_copy(
        &self,
        id: TraceId,
        object: &EvidenceObject,
        plans: &[SearchPlan],
    ) -> Result<Option<TraceId>, ServiceError> {
        let mut copy = self.read_trace_copy(object).await.map_err(|error| ServiceError {
            message: format!(
                "cannot read the kept copy of trace {id}: {}. Try again, or delete it by its ID",
                error.message
            ),
            ..error
        })?;
        let (spans, carriers, plans) = (copy.spans.take(), copy.carriers.take(), plans.to_vec());
        let evaluate = move || {
            let mut with_logs = spans.clone();
            match (&mut with_logs, carriers) {
                (Some(trace), Some(carriers)) => trace.append_logs(&carriers),
                (Some(_), None) => {}
                // As for other records without spans, each is judged as its carrier.
                (None, carriers) => with_logs = carriers,
            }
            for plan in &plans {
                let needs_logs = plan.log_plan().is_some() || spans.is_none();
                let trace = if needs_logs { &with_logs } else { &spans };
                if !search_traces(trace.as_slice(), plan)?.traces.is_empty() {
                    return Ok(Some(id));
                }
            }
            Ok(None)
        };
        self.compute(evaluate).await?
    }

    /// The texts of incidents that a deletion concerns, and the others.
    pub(crate) async fn divide_texts(
        &self,
        tenant: &TenantId,
        concerns: impl Fn(&[u8]) -> bool,
    ) -> Result<(Vec<EvidenceKey>, Vec<EvidenceKey>), ServiceError> {
        let evidence = self.evidence(tenant).await?;
        let texts = Vec::from_iter(evidence.objects().filter(|it| it.key.subject.is_texts()));
        let (mut concerned, mut others) = (Vec::new(), Vec::new());
        for object in texts {
            let is_concerned = match self.read_evidence(object).await {
                Err(error) if error.kind == ErrorKind::Corrupt => true,
                read => concerns(&read?),
            };
            let keys = if is_concerned { &mut concerned } else { &mut others };
            keys.push(object.key.clone());
        }
        Ok((concerned, others))
    }

    /// Completes a deletion that has kept the texts of incidents. It has cancelled all uploads, so no
    /// text of earlier spans can appear after this.
    pub(crate) async fn drop_quoting_texts(
        &self,
        tenant: &TenantId,
        values: &DeletedValues,
    ) -> Result<(), ServiceError> {
        let (quoting, _) = self.divide_texts(tenant, |texts| values.are_quoted_in(texts)).await?;
        self.drop_evidence(quoting).await
    }
}
