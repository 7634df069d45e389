//! Lets a search go on in a later snapshot if a head no longer has its cut.
//!
//! A search evaluates each trace as a whole and on its own. So what it has found stays valid, and the
//! remaining traces may come from any later snapshot.

use clew_runtime::ServiceError;

use super::context::QueryContext;
use super::scope::QueryScope;
use crate::error::{RESTARTS_MAX, ReadResult, unless_restarted};
use crate::partial::missing::MissingSources;
use crate::snapshot::selection::ShardSelection;
use crate::snapshot::tenant::TenantSnapshot;

pub(crate) struct ResumableScope<'a> {
    first: QueryScope<'a>,
    shards: ShardSelection<'a>,
    later: Option<Box<TenantSnapshot>>,
    /// How often the current step has been repeated.
    restarts: usize,
}

impl<'a> ResumableScope<'a> {
    /// A later snapshot has these `shards`, which must include those of the first.
    pub(crate) const fn new(first: QueryScope<'a>, shards: ShardSelection<'a>) -> Self {
        ResumableScope { first, shards, later: None, restarts: 0 }
    }

    pub(crate) const fn context(&self) -> &'a QueryContext {
        self.first.context
    }

    /// What the next step reads.
    pub(crate) fn current(&self) -> QueryScope<'_> {
        QueryScope {
            snapshot: self.later.as_deref().unwrap_or(self.first.snapshot),
            last: self.first.last || self.restarts >= RESTARTS_MAX,
            ..self.first
        }
    }

    /// The value of a step, or `None` if it has to be repeated in the new [current](Self::current) scope.
    pub(crate) async fn finish_step<T>(
        &mut self,
        result: ReadResult<T>,
        missing: &mut MissingSources,
    ) -> Result<Option<T>, ServiceError> {
        if let Some(value) = unless_restarted(result)? {
            self.restarts = 0;
            return Ok(Some(value));
        }
        let QueryScope { context, snapshot, range, .. } = self.first;
        let mut later = Box::pin(context.snapshots.take(&snapshot.tenant, self.shards)).await?;
        missing.merge(std::mem::take(&mut later.missing));
        later.report_known_missing(range, missing);
        (self.later, self.restarts) = (Some(Box::new(later)), self.restarts + 1);
        context.metrics.restarts.inc();
        Ok(None)
    }
}
