//! Writes sums of rollups in the stored format, a partition of the services at a time.
//!
//! Every read of blocks joins their split traces, whichever services it selects. So a sum that needs
//! many partitions first reads its blocks a few minutes at a time, and keeps these minutes encoded.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use clew_engine::{PartialRollup, RollupPlan, RollupSum};
use clew_model::TenantId;
use clew_rollup::{
    DEFAULT_DIMENSIONS, Minute, Rollup, RollupDirectory, RollupOptions, RollupSelection,
    RollupWriter, ServiceSet, to_minute,
};
use clew_runtime::{ServiceError, memory_budget};
use futures::future::BoxFuture;

use super::store::merge_error;
use crate::error::{ReadResult, unless_restarted};
use crate::fanout::context::QueryContext;
use crate::partial::missing::MissingSources;
use crate::snapshot::block_ref::BlockRef;

/// Services are divided into up to this many partitions, if they do not fit into the memory of a query.
const PARTITIONS_MAX: u32 = 256;

/// The same if they would lose detail to the limit on the series of one rollup.
const DETAIL_PARTITIONS_MAX: u32 = 16;

/// A partition that is too large is divided into this many.
const PARTITIONS_GROWTH: u32 = 3;

/// If no partition has this many cells, fewer partitions will do the next time.
const SMALL_PARTITION_CELLS: usize = 50_000;

/// The decoded rollups of blocks take about this many times the bytes of the blocks, while they are added.
const MEMORY_PER_BLOCK_BYTE: u64 = 3;

/// With fewer slices, encoding them costs more than it saves.
const SLICES_MIN: usize = 3;

/// Reads the part of a sum that a plan selects.
pub(crate) type SumReader<'a> =
    dyn Fn(RollupPlan) -> BoxFuture<'a, Result<PartialRollup, ServiceError>> + Sync + 'a;

pub(crate) struct SumSpec<'a> {
    pub(crate) tenant: &'a TenantId,
    pub(crate) plan: &'a RollupPlan,
    /// The steps to store.
    pub(crate) steps: &'a [u32],
    /// The blocks that may have to be read.
    pub(crate) blocks: &'a [BlockRef],
}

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

impl EncodedRun {
    fn bytes(&self) -> u64 {
        (self.added.len() + self.retracted.len()) as u64
    }

    fn decode_into(
        &self,
        sums: &[RollupSum; 2],
        selection: &RollupSelection,
    ) -> Result<(), ServiceError> {
        for (stored, sum) in [&self.added, &self.retracted].into_iter().zip(sums) {
            if !stored.is_empty() {
                let decoded =
                    RollupDirectory::parse(stored).and_then(|of| of.decode(stored, selection));
                sum.add(decoded.map_err(merge_error)?);
            }
        }
        Ok(())
    }
}

impl RunEncoder {
    fn new(added: RollupWriter, options: &RollupOptions) -> Result<RunEncoder, ServiceError> {
        let retracted = RollupWriter::new(options.clone(), &[1]).map_err(merge_error)?;
        Ok(RunEncoder { added, retracted, minutes: None, cells_max: 0 })
    }

    fn add(&mut self, part: &PartialRollup) -> std::io::Result<()> {
        self.added.add(&part.rollup)?;
        self.retracted.add(&part.retracted)?;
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

/// Divides some minutes so that the blocks that end in each slice have about `bytes_max`.
fn time_slices(
    minutes: &Range<Minute>,
    blocks: impl Iterator<Item = (Minute, u64)>,
    bytes_max: u64,
) -> Vec<Range<Minute>> {
    let mut by_end = BTreeMap::<Minute, u64>::new();
    blocks.for_each(|(last, bytes)| *by_end.entry(last.saturating_add(1)).or_default() += bytes);
    let (mut slices, mut start, mut end, mut bytes) = (Vec::new(), minutes.start, minutes.start, 0);
    for (next, more) in by_end {
        if bytes + more > bytes_max && start < end && end < minutes.end {
            slices.push(start..end);
            (start, bytes) = (end, 0);
        }
        (end, bytes) = (next, bytes + more);
    }
    slices.push(start..minutes.end);
    slices
}

impl QueryContext {
    /// Starts with this many `partitions`, and sets them for the next sum of about the same size.
    pub(crate) async fn encode_sum(
        &self,
        SumSpec { tenant, plan, steps, blocks }: SumSpec<'_>,
        partitions: &mut u32,
        read: &SumReader<'_>,
    ) -> Result<EncodedRun, ServiceError> {
        let (options, selection) = (plan.options(), plan.selection());
        let new_writer = |steps| RollupWriter::new(options.clone(), steps).map_err(merge_error);
        let tables = new_writer(steps)?.with_all_tables().with_names_in(selection.families);
        let writer = RunEncoder::new(tables, options)?;
        let ends = blocks.iter().map(|of| (to_minute(of.block.max_time.0), of.block.length));
        let bytes_max = self.reads.query_limit() / MEMORY_PER_BLOCK_BYTE;
        let slices = time_slices(&selection.minutes, ends, bytes_max);
        if slices.len() < SLICES_MIN || selection.step > 1 {
            return self.encode_partitions(tenant, plan, writer, partitions, read).await;
        }
        let mut encoded = Vec::new();
        for minutes in slices {
            let (plan, writer) =
                (plan.with_minutes(minutes), RunEncoder::new(new_writer(&[1])?, options)?);
            encoded
                .push(Arc::new(self.encode_partitions(tenant, &plan, writer, &mut 1, read).await?));
        }
        let encoded = &encoded;
        *partitions = u32::try_from(encoded.len()).unwrap_or(1).clamp(*partitions, PARTITIONS_MAX);
        let decode =
            |plan: RollupPlan| self.decode_slices(encoded, plan.selection().services.clone());
        self.encode_partitions(tenant, plan, writer, partitions, &|plan| Box::pin(decode(plan)))
            .await
    }

    async fn decode_slices(
        &self,
        slices: &[Arc<EncodedRun>],
        services: ServiceSet,
    ) -> Result<PartialRollup, ServiceError> {
        let selection = RollupSelection { services, ..RollupSelection::STORED };
        let sums = [(); 2].map(|()| RollupSum::new(&selection));
        let encoded_bytes: u64 = slices.iter().map(|slice| slice.bytes()).sum();
        let mut reservation = memory_budget::new_reservation();
        for slice in slices {
            let (slice, into, selection) = (Arc::clone(slice), sums.clone(), selection.clone());
            self.compute(move || slice.decode_into(&into, &selection)).await??;
            reservation.set(encoded_bytes + sums.iter().map(RollupSum::bytes).sum::<u64>()).await?;
        }
        let [rollup, retracted] = self.compute(move || sums.map(RollupSum::take)).await?;
        Ok(PartialRollup { rollup, retracted, ..PartialRollup::default() })
    }

    async fn encode_partitions(
        &self,
        tenant: &TenantId,
        plan: &RollupPlan,
        mut writer: RunEncoder,
        partitions: &mut u32,
        read: &SumReader<'_>,
    ) -> Result<EncodedRun, ServiceError> {
        // Each with the number of partitions of its size that would have all services.
        let divide = |services: &ServiceSet, count: u32, fraction: u32| {
            Vec::from_iter((0..count).rev().map(|at| (services.subdivide(at, count), fraction)))
        };
        let (mut pending, mut written) =
            (divide(&plan.selection().services, *partitions, *partitions), 0u32);
        while let Some((services, fraction)) = pending.pop() {
            let selection =
                RollupSelection { services: services.clone(), ..plan.selection().clone() };
            let write = async {
                let mut reservation = memory_budget::new_reservation();
                reservation.grow(writer.added.bytes()).await?;
                let part = read(plan.with_selection(selection)).await?;
                if fraction < DETAIL_PARTITIONS_MAX && part.rollup.is_at_series_limit() {
                    return Ok(None);
                }
                // The writer makes copies of one family at a time.
                reservation.grow(part.bytes() * 3 / 2).await?;
                Ok::<_, ServiceError>(Some((part, reservation)))
            };
            // Each is a query of its own, so that large queries of users get their turn in between.
            match self.reads.run_root(tenant.as_str(), Box::pin(write)).await {
                Ok(Some((part, _reservation))) => {
                    let add = move || writer.add(&part).map(|()| writer);
                    writer = self.compute(add).await?.map_err(merge_error)?;
                    written += 1;
                }
                Err(error)
                    if !memory_budget::is_too_large(&error) || fraction >= PARTITIONS_MAX =>
                {
                    return Err(error);
                }
                Ok(None) | Err(_) => {
                    pending.extend(divide(
                        &services,
                        PARTITIONS_GROWTH,
                        fraction * PARTITIONS_GROWTH,
                    ));
                }
            }
        }
        let is_small = writer.cells_max < SMALL_PARTITION_CELLS;
        *partitions = if is_small { written.div_ceil(2) } else { written }.min(PARTITIONS_MAX);
        self.compute(move || writer.finish()).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slices_have_every_minute_once_and_about_as_many_bytes() {
        let slices = |minutes, lasts: &[Minute]| {
            time_slices(&minutes, lasts.iter().map(|last| (*last, 10)), 25)
        };
        assert_eq!(slices(0..15, &[1, 3, 5, 7, 9]), [0..4, 4..8, 8..15]);
        assert_eq!(slices(5..Minute::MAX, &[1, 1, 1, 7, 7, 7, 9]), [5..8, 8..Minute::MAX]);
        assert_eq!(slices(0..15, &[14, 14, 14, 20, 30]), Vec::from_iter(std::iter::once(0..15)));
    }
}
