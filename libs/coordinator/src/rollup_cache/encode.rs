//! Writes sums of rollups in the stored format, a partition of the services at a time.

use std::ops::Range;
use std::sync::Arc;

use clew_model::TenantId;
use clew_query::{PartialRollup, RollupPlan};
use clew_rollup::{
    DEFAULT_DIMENSIONS, FamilySet, Minute, Rollup, RollupOptions, RollupSelection, RollupWriter,
    SeriesFamily, ServiceSet,
};
use clew_runtime::{ServiceError, memory_budget};
use futures::future::BoxFuture;

use super::store::merge_error;
use crate::error::{ReadResult, unless_restarted};
use crate::fanout::context::QueryContext;
use crate::partial::missing::MissingSources;

/// Services are divided into up to this many partitions, if they do not fit into the memory of a query.
const PARTITIONS_MAX: u32 = 256;

/// The same if they would lose detail to the limit on the series of one rollup.
const DETAIL_PARTITIONS_MAX: u32 = 16;

const PARTITIONS_GROWTH: u32 = 4;

/// If no partition has this many cells, fewer partitions will do the next time.
const SMALL_PARTITION_CELLS: usize = 50_000;

/// Reads the part of a sum that a plan selects.
pub(crate) type SumReader<'a> =
    dyn Fn(RollupPlan) -> BoxFuture<'a, Result<PartialRollup, ServiceError>> + Sync + 'a;

/// What a sum adds and retracts, in the stored format.
pub(crate) struct EncodedRun {
    pub(crate) added: Vec<u8>,
    /// Empty if nothing is retracted.
    pub(crate) retracted: Vec<u8>,
    /// The minutes with cells, if there are any.
    pub(crate) minutes: Option<Range<Minute>>,
}

struct RunEncoder {
    added: RollupWriter,
    retracted: RollupWriter,
    minutes: Option<Range<Minute>>,
    cells_max: usize,
}

/// The tables that a partition goes into.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SumTables {
    ByService,
    ByServer,
    Both,
}

impl RunEncoder {
    fn add(&mut self, part: &PartialRollup, tables: SumTables) -> std::io::Result<()> {
        if tables != SumTables::ByService {
            self.added.add_calls_by_server(&part.rollup)?;
        }
        if tables != SumTables::ByServer {
            self.added.add(&part.rollup)?;
            self.retracted.add(&part.retracted)?;
        }
        for (minute, _) in [&part.rollup, &part.retracted].into_iter().flat_map(Rollup::indexed) {
            let known = self.minutes.get_or_insert(minute..minute);
            *known = known.start.min(minute)..known.end.max(minute.saturating_add(1));
        }
        self.cells_max = self.cells_max.max(part.rollup.cell_count());
        Ok(())
    }

    fn finish(self) -> EncodedRun {
        let retracted =
            if self.retracted.bytes() > 0 { self.retracted.finish() } else { Vec::new() };
        EncodedRun { added: self.added.finish(), retracted, minutes: self.minutes }
    }
}

/// Fails if a block could not be read. Queries report quarantined and lost blocks themselves.
pub(crate) fn require_complete<T>(
    read: ReadResult<T>,
    missing: &MissingSources,
) -> Result<T, ServiceError> {
    let value = unless_restarted(read)?.filter(|_| !missing.is_temporary());
    value.ok_or_else(|| merge_error(missing.message().unwrap_or_default()))
}

/// All details of some minutes.
pub(crate) fn select_all(minutes: Range<Minute>, options: &RollupOptions) -> RollupSelection {
    // Named dimensions are read from the spans of blocks whose rollups lack them.
    let dimensions =
        DEFAULT_DIMENSIONS.map(Arc::from).into_iter().chain(options.dimensions.iter().cloned());
    RollupSelection { minutes, dimensions: Some(dimensions.collect()), ..RollupSelection::STORED }
}

impl QueryContext {
    /// Starts with this many `partitions`, and sets them for the next sum of about the same size.
    pub(crate) async fn encode_sum(
        &self,
        tenant: &TenantId,
        plan: &RollupPlan,
        steps: &[u32],
        partitions: &mut u32,
        read: &SumReader<'_>,
    ) -> Result<EncodedRun, ServiceError> {
        loop {
            match self.write_partitions(tenant, plan, steps, *partitions, read).await {
                Ok(Some(writer)) => {
                    if writer.cells_max < SMALL_PARTITION_CELLS {
                        *partitions = partitions.div_ceil(2);
                    }
                    return self.compute(move || writer.finish()).await;
                }
                Err(error)
                    if !memory_budget::is_too_large(&error) || *partitions >= PARTITIONS_MAX =>
                {
                    return Err(error);
                }
                Ok(None) | Err(_) => *partitions *= PARTITIONS_GROWTH,
            }
        }
    }

    /// `None` if more partitions would keep more detail.
    async fn write_partitions(
        &self,
        tenant: &TenantId,
        plan: &RollupPlan,
        steps: &[u32],
        partitions: u32,
        read: &SumReader<'_>,
    ) -> Result<Option<RunEncoder>, ServiceError> {
        let new = |steps| RollupWriter::new(plan.options().clone(), steps).map_err(merge_error);
        let mut writer = RunEncoder {
            added: new(steps)?.with_all_tables().with_names_in(plan.selection().families),
            retracted: new(&[1])?,
            minutes: None,
            cells_max: 0,
        };
        let passes: &[_] = if partitions == 1 {
            &[SumTables::Both]
        } else {
            &[SumTables::ByService, SumTables::ByServer]
        };
        for &tables in passes {
            for number in 0..partitions {
                let mut selection = plan.selection().clone();
                if tables == SumTables::ByServer {
                    if !selection.families.contains(SeriesFamily::Calls) {
                        break;
                    }
                    selection.families = FamilySet::from_slice(&[SeriesFamily::Calls]);
                    selection.servers = ServiceSet::partition(number, partitions);
                } else {
                    selection.services = selection.services.subdivide(number, partitions);
                }
                let write = async move {
                    let mut reservation = memory_budget::new_reservation();
                    reservation.grow(2 * writer.added.bytes()).await?;
                    let part = read(plan.with_selection(selection)).await?;
                    if partitions < DETAIL_PARTITIONS_MAX && part.rollup.is_at_series_limit() {
                        return Ok(None);
                    }
                    // The writer makes copies in longer steps and without names.
                    reservation.grow(2 * part.bytes()).await?;
                    self.compute(move || writer.add(&part, tables).map(|()| Some(writer)))
                        .await?
                        .map_err(merge_error)
                };
                // Each is a query of its own, so that large queries of users get their turn in between.
                let Some(written) = self.reads.run_root(tenant.as_str(), write).await? else {
                    return Ok(None);
                };
                writer = written;
            }
        }
        Ok(Some(writer))
    }
}
