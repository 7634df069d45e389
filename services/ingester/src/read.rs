//! Reads from a shard's head: the cut of a query, and the leaf calls that use it.

use std::sync::Arc;

use bytes::Bytes;
use clew_catalog::Incarnation;
use clew_engine::{SpanSource, TableRows};
use clew_model::{TenantId, inject_bug};
use clew_proto::query::v1::Cut;
use clew_proto::query::v1::leaf_request::LeafOperation;
use clew_proto::shard::v1::{Behind, CutLease, TooOld};
use clew_rollup::{FamilySet, SeriesFamily};

use crate::IngesterError;
use crate::head::{HeadSlice, TenantTable};
use crate::shard::Shard;

/// What the head has for the log range of a leaf request.
pub(crate) enum HeadSources {
    /// The tenant's tables, each with the number of visible rows.
    Tables(Vec<(Arc<TenantTable>, TableRows)>),
    /// The entries have been flushed: these objects hold them.
    Behind(Behind),
    /// The entries have been flushed, and the view of the caller is too old to be corrected.
    TooOld(TooOld),
}

impl Shard {
    /// Confirms that this node leads, waits until the head has caught up, and returns U.
    pub(crate) async fn cut(&self, incarnation: u64) -> Result<u64, IngesterError> {
        self.check_incarnation(incarnation)?;
        self.ready().await?;
        inject_bug!("bug::read_without_index", return Ok(*self.head.consumed().borrow()));
        let upto = self.group.read_index().await?;
        self.consumed(upto).await?;
        Ok(upto)
    }

    /// As [`Shard::head_sources`], for a cut that was just taken. What is flushed by now is read from
    /// its objects, so that only running queries keep segments in memory.
    pub(crate) async fn open_cut(
        &self,
        tenant: &TenantId,
        cut: &Cut,
        lease: Option<CutLease>,
    ) -> Result<HeadSources, IngesterError> {
        inject_bug!("bug::no_lease", let lease = None);
        if let Some(lease) = lease {
            self.head.renew_lease(&lease, cut.upto, self.deps.clock.monotonic());
        }
        match self.head.oldest() {
            (from, _) if cut.watermark < from => Ok(self.behind(cut.watermark, from)),
            _ => self.head_sources(tenant, cut).await,
        }
    }

    /// The tenant's part of the head in (W, U].
    pub(crate) async fn head_sources(
        &self,
        tenant: &TenantId,
        cut: &Cut,
    ) -> Result<HeadSources, IngesterError> {
        self.check_incarnation(cut.incarnation)?;
        self.ready().await?;
        // This also works on a later leader, which first catches up to the same index.
        self.consumed(cut.upto).await?;
        let mut slice = self.head.slice(tenant, cut.watermark, cut.upto);
        if let HeadSlice::Unconfirmed = slice {
            let mut flushed = self.head.flushed();
            let ended = flushed.wait_for(|through| *through >= cut.watermark);
            self.deps.clock.timeout(self.config.read_timeout.0, ended).await;
            slice = self.head.slice(tenant, cut.watermark, cut.upto);
        }
        if cut.stretch != 0 && cut.stretch != self.head_epoch() {
            return Ok(HeadSources::TooOld(TooOld { watermark: cut.watermark }));
        }
        match slice {
            HeadSlice::Unconfirmed => Err(IngesterError::TimedOut("a flush to end")),
            // It was rebuilt in between.
            HeadSlice::Behind => Err(IngesterError::TimedOut("the head to catch up")),
            HeadSlice::Tables(tables) => Ok(HeadSources::Tables(tables)),
            HeadSlice::FlushedThrough(through) => Ok(self.behind(cut.watermark, through)),
            HeadSlice::Misaligned => {
                self.rebuild();
                Err(IngesterError::TimedOut("the head to be rebuilt"))
            }
        }
    }

    /// The tables that a cut reads, ready to be searched.
    pub(crate) fn sources(
        &self,
        tables: &[(Arc<TenantTable>, TableRows)],
        cut: &Cut,
        leaf_operation: Option<&LeafOperation>,
    ) -> Vec<Arc<dyn SpanSource>> {
        // Usage also counts the log records of a table without spans.
        let counts_usage = matches!(leaf_operation, Some(LeafOperation::Rollup(request))
            if FamilySet::from_bits(request.families).contains(SeriesFamily::Usage));
        let name = format!("head of shard {}", self.shard.0);
        let source = |(table, rows): &(Arc<TenantTable>, TableRows)| {
            let source = table.source(
                &name,
                *rows,
                self.deps.clock.monotonic(),
                &self.deps.tasks,
                &self.deps.cpu,
            );
            let source = match cut.summed_upto {
                Some(index) => source.with_summed_rows(table.rows_through(index)),
                None => source,
            };
            match cut.reads_logs {
                true => source.logs(),
                false => (rows.spans > 0 || counts_usage && rows.logs > 0)
                    .then(|| Arc::new(source) as Arc<dyn SpanSource>),
            }
        };
        tables.iter().filter_map(source).collect()
    }

    fn behind(&self, watermark: u64, through: u64) -> HeadSources {
        match self.recent.covering(self.incarnation, watermark, through) {
            Some(objects) => HeadSources::Behind(Behind {
                watermark: through,
                objects: objects.iter().map(|object| Bytes::from(object.encode())).collect(),
            }),
            None => HeadSources::TooOld(TooOld { watermark: through }),
        }
    }

    fn check_incarnation(&self, incarnation: u64) -> Result<(), IngesterError> {
        if incarnation != self.incarnation.0 {
            return Err(IngesterError::OtherIncarnation(Incarnation(self.incarnation.0)));
        }
        Ok(())
    }
}
