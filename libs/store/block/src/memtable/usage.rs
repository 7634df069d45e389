//! Counts what each service has sent to a table (docs/design/usage.md). Its bytes are summed, and
//! those of [attributes] are estimated.

mod attributes;

use std::ops::Range;
use std::sync::Arc;

use clew_model::semconv::ResourceAttributes;
use clew_model::wire::bytes_field_len;
use clew_rollup::{
    Interner, Minute, Rollup, RollupSelection, RollupSeries, ServiceIdentity, UsageItem, to_minute,
};
use hashbrown::HashMap;

use self::attributes::AttributeEstimator;
use super::batch_layout::BatchedSpan;
use super::{SpanTable, SpanTableRow};

/// Log records of a service that a distributor has filtered out.
#[derive(Debug, Clone)]
pub struct FilteredLogUsage {
    pub service: ServiceIdentity,
    pub records: u64,
    pub bytes: u64,
}

/// The memory of an entry, with the names of a usual service.
const FILTERED_LOG_USAGE_BYTES: usize = 192;

/// The sizes in which the rows of a table have arrived.
#[derive(Debug, Default)]
pub(super) struct ReceivedRowSizes {
    /// Some earlier rows came from a distributor that does not measure, so none of them count.
    first_row: u32,
    /// For each resource that was sent, the row of its first span, and its bytes with its scopes.
    envelopes: Vec<(u32, u32)>,
    /// In a table of carriers, the size of each record from `first_row` on.
    records: Vec<u32>,
    /// With the row that they came with, in whose minute they count.
    filtered_logs: Vec<(u32, FilteredLogUsage)>,
}

impl ReceivedRowSizes {
    #[inline]
    pub(super) fn add(&mut self, row: u32, span: &BatchedSpan, is_carrier: bool) {
        if span.envelope_bytes > 0 {
            self.envelopes.push((row, span.envelope_bytes));
        }
        if is_carrier {
            self.records.push(span.record_bytes);
        }
    }

    pub(super) fn add_filtered_logs(&mut self, row: u32, usage: &[FilteredLogUsage]) {
        self.filtered_logs.extend(usage.iter().map(|usage| (row, usage.clone())));
    }

    pub(super) fn restart_at(&mut self, first_row: u32) {
        *self = ReceivedRowSizes { first_row, ..ReceivedRowSizes::default() };
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.envelopes.capacity() * 8
            + self.records.capacity() * 4
            + self.filtered_logs.len() * FILTERED_LOG_USAGE_BYTES
    }
}

/// The spans or records of one service in one minute.
#[derive(Debug, Clone, Copy, Default)]
struct ReceivedSums {
    count: u64,
    /// The bytes of the spans or records themselves.
    content: u64,
    /// The same with everything around them.
    total: u64,
}

/// The rows of a table that count, and their services.
struct MeasuredRows<'a> {
    table: &'a SpanTable,
    first_row: u32,
    rows: &'a [SpanTableRow],
    envelopes: &'a [(u32, u32)],
    services: Vec<ServiceIdentity>,
    /// For each resource, the position of its service.
    service_of: Vec<usize>,
}

impl<'a> MeasuredRows<'a> {
    /// `None` if there are none.
    fn new(table: &'a SpanTable, wanted: &Range<u32>) -> Option<MeasuredRows<'a>> {
        let first_row = table.received.first_row.max(wanted.start);
        let rows = table.rows.get(first_row as usize..wanted.end.min(table.row_count()) as usize);
        let rows = rows.filter(|rows| !rows.is_empty())?;
        let envelopes = &table.received.envelopes;
        let position = |end: u32| envelopes.partition_point(|(row, _)| *row < end);
        let envelopes = &envelopes[position(first_row)..position(wanted.end)];
        let mut services = Interner::default();
        let service_of = Vec::from_iter(table.resources.entries().iter().map(|entry| {
            let resource = ResourceAttributes::read(&entry.record.bytes);
            services.intern(ServiceIdentity::from_resource(&resource)) as usize
        }));
        let services = services.into_all();
        Some(MeasuredRows { table, first_row, rows, envelopes, services, service_of })
    }

    const fn are_logs(&self) -> bool {
        !self.table.received.records.is_empty()
    }

    #[inline]
    fn service_and_minute(&self, row: &SpanTableRow) -> (usize, Minute) {
        (self.service_of[row.resource as usize], to_minute(row.period.start))
    }

    fn sum(&self) -> Vec<((usize, Minute), ReceivedSums)> {
        let (mut cells, mut positions) = (Vec::new(), HashMap::new());
        // The rows of a service rarely change their minute, so most need no hashing.
        let mut latest: Vec<Option<(Minute, usize)>> = vec![None; self.services.len()];
        let mut envelopes = self.envelopes;
        let skipped = self.first_row - self.table.received.first_row;
        let mut records = self.table.received.records.iter().skip(skipped as usize);
        for (row, number) in self.rows.iter().zip(self.first_row..) {
            let key @ (service, minute) = self.service_and_minute(row);
            let at = match latest[service] {
                Some((known, at)) if known == minute => at,
                _ => {
                    let at = *positions.entry(key).or_insert_with(|| {
                        cells.push((key, ReceivedSums::default()));
                        cells.len() - 1
                    });
                    latest[service] = Some((minute, at));
                    at
                }
            };
            let (sums, size) = (&mut cells[at].1, *records.next().unwrap_or(&row.length));
            sums.count += 1;
            sums.content += u64::from(size);
            sums.total += bytes_field_len(1, size as usize) as u64;
            if let [(first, bytes), rest @ ..] = envelopes
                && *first == number
            {
                sums.total += u64::from(*bytes);
                envelopes = rest;
            }
        }
        cells
    }
}

impl SpanTable {
    /// The selected usage of some rows, as far as their batches had
    /// [received sizes](super::SpanBatch::set_received_sizes).
    pub fn usage(&self, wanted: Range<u32>, selection: &RollupSelection) -> Rollup {
        let mut usage = Rollup::default();
        let Some(rows) = MeasuredRows::new(self, &wanted) else { return usage };
        let mut add = |minute, service: &ServiceIdentity, item, key, count, bytes| {
            if let Some(minute) = selection.aligned_minute(minute) {
                let series = RollupSeries::Usage { service: service.clone(), item, key };
                usage.stats_mut(minute, &series).add_usage(count, bytes);
            }
        };
        let sums = rows.sum();
        let estimator = AttributeEstimator::new(&rows, &sums);
        for ((at, minute), ReceivedSums { count, content, total }) in sums {
            let (item, bytes) = match rows.are_logs() {
                true => (UsageItem::Logs, total),
                false => (UsageItem::SpanEnvelopes, total - content),
            };
            add(minute, &rows.services[at], item, Arc::default(), count, bytes);
            if estimator.is_itemized(at) {
                add(minute, &rows.services[at], UsageItem::Itemized, Arc::default(), count, total);
            }
        }
        for (row, usage) in
            self.received.filtered_logs.iter().filter(|(row, _)| wanted.contains(row))
        {
            let minute = to_minute(self.rows[*row as usize].period.start);
            let FilteredLogUsage { service, records, bytes } = usage;
            add(minute, service, UsageItem::FilteredLogs, Arc::default(), *records, *bytes);
        }
        estimator.estimate(&mut add);
        usage.project(selection);
        usage
    }
}

#[cfg(test)]
mod tests;
