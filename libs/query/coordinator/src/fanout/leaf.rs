//! Executes leaf requests from the coordinators of other queriers.

use clew_engine::{LeafOutcome, decode_ids};
use clew_model::{ErrorKind, TenantId};
use clew_proto::query::v1::leaf_request::{LeafOperation, LeafSources};
use clew_proto::query::v1::{LeafRequest, LeafResponse};
use clew_runtime::ServiceError;

use super::block_set::decode;
use super::context::QueryContext;
use super::local_blocks::block_failures;

impl QueryContext {
    /// Runs a leaf query on the blocks in the request.
    ///
    /// # Errors
    /// [`ServiceError`] if the request is invalid or exceeds a limit.
    pub(crate) async fn execute_leaf(
        &self,
        request: LeafRequest,
    ) -> Result<LeafResponse, ServiceError> {
        let invalid =
            |message: &str| ServiceError::new(ErrorKind::Invalid, "leaf_request", message);
        let tenant = TenantId::parse(&request.tenant)
            .map_err(|error| ServiceError::new(ErrorKind::Invalid, "tenant", error.to_string()))?;
        let Some(LeafSources::Blocks(blocks)) = request.leaf_sources else {
            return Err(invalid("a querier can only read blocks"));
        };
        let leaf_operation =
            request.leaf_operation.ok_or_else(|| invalid("the request has no query"))?;
        let blocks = decode(&tenant, Some(blocks))?;
        let candidates = match &leaf_operation {
            LeafOperation::Fetch(request) => {
                let ids = decode_ids(&request.trace_ids)?;
                Some(self.blocks.candidate_blocks(&blocks, &ids))
            }
            _ => None,
        };
        let sources = self.blocks.sources(candidates.as_ref().unwrap_or(&blocks));
        let part = self.blocks.engine().execute(&sources, leaf_operation);
        let outcome = self.reads.run_leaf(tenant.as_str(), part).await;
        if let Some(candidates) = &candidates {
            self.blocks.cache_filters(candidates);
        }
        let LeafOutcome { response, failed } = outcome?;
        let failed = block_failures(failed, &blocks);
        Ok(LeafResponse { leaf_result: Some(response), failed })
    }
}
