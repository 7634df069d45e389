//! Estimates the bytes of attributes from a sample of a table's rows.
//!
//! A row is chosen with a probability in proportion to its size, so one that matters is never missed,
//! however rare it is. Rows of a similar size are mostly alike, so each size class is sampled by itself,
//! at nearly regular intervals.

use std::cmp::Reverse;
use std::sync::Arc;

use clew_rollup::{
    AttributeOwner, Interner, Minute, OVERFLOW_NAME, ServiceIdentity, UsageItem, truncate_text,
};
use hashbrown::{HashMap, HashSet};

use super::{MeasuredRows, ReceivedSums};
use crate::encoding::hash::hash64;

/// About this many rows are read.
const SAMPLE_ROWS: u64 = 3_000;

/// The largest services have their own attributes. The others share those of their environment.
const ITEMIZED_SERVICES: usize = 16;

/// The rows that are read of such a service, at least.
const SERVICE_ROWS_MIN: u64 = 32;

/// The number of attributes that it keeps. Smaller ones go to its environment.
const SERVICE_ATTRIBUTES: usize = 10;

/// The number of attributes that an environment keeps.
const SHARED_ATTRIBUTES: usize = 32;

/// Four for each power of two.
const SIZE_CLASSES: usize = 128;

/// Weights are whole multiples of one in this many, so that sums do not depend on their order.
const WEIGHT_SCALE: u64 = 256;

/// The position of a service or an environment in [`AttributeEstimator::accounts`], and an attribute.
type AccountAttribute<'a> = (usize, AttributeOwner, &'a [u8]);

/// Weighted occurrences and bytes.
type AttributeCells<'a> = HashMap<(AccountAttribute<'a>, Minute), [u64; 2]>;

pub(super) struct AttributeEstimator<'a> {
    rows: &'a MeasuredRows<'a>,
    /// Under which names attributes are counted: the itemized services, and then the environments.
    accounts: Vec<ServiceIdentity>,
    /// For each service, its position in `accounts`.
    account_of: Vec<usize>,
    /// For each itemized service, the position of its environment.
    shared_accounts: Vec<usize>,
    /// The mean bytes between two chosen rows: for each itemized service, and then for all others.
    intervals: Vec<u64>,
}

impl<'a> AttributeEstimator<'a> {
    pub(super) fn new(
        rows: &'a MeasuredRows<'a>,
        sums: &[((usize, Minute), ReceivedSums)],
    ) -> Self {
        let mut sizes = Vec::from_iter((0..rows.services.len()).map(|service| (0, 0, service)));
        for ((service, _), sums) in sums {
            sizes[*service].0 += sums.total;
            sizes[*service].1 += sums.content;
        }
        sizes.sort_unstable_by_key(|size| Reverse(*size));
        let interval = match rows.rows.len() as u64 {
            0..=SAMPLE_ROWS => 0,
            _ => sizes.iter().map(|(_, content, _)| content).sum::<u64>() / SAMPLE_ROWS,
        };
        sizes.truncate(ITEMIZED_SERVICES);
        let mut environments = Interner::default();
        let mut account_of = Vec::from_iter(rows.services.iter().map(|service| {
            sizes.len() + environments.intern(Arc::clone(&service.environment)) as usize
        }));
        let (mut accounts, mut shared_accounts, mut intervals) =
            (Vec::new(), Vec::new(), Vec::new());
        for (_, content, service) in sizes {
            shared_accounts.push(std::mem::replace(&mut account_of[service], accounts.len()));
            accounts.push(rows.services[service].clone());
            intervals.push(interval.min(content / SERVICE_ROWS_MIN));
        }
        intervals.push(interval);
        let shared = |environment: Arc<str>| ServiceIdentity::new(OVERFLOW_NAME, "", environment);
        accounts.extend(environments.into_all().into_iter().map(shared));
        AttributeEstimator { rows, accounts, account_of, shared_accounts, intervals }
    }

    pub(super) fn is_itemized(&self, service: usize) -> bool {
        self.account_of[service] < self.shared_accounts.len()
    }

    /// Passes the occurrences and the bytes of the largest attributes in each minute to `add`.
    pub(super) fn estimate(
        &self,
        add: &mut impl FnMut(Minute, &ServiceIdentity, UsageItem, Arc<str>, u64, u64),
    ) {
        let (mut all, mut cells) = (AttributeCells::default(), AttributeCells::default());
        self.sample_rows(&mut all);
        self.count_resources(&mut all);
        let own = largest(&all, SERVICE_ATTRIBUTES);
        for ((mut attribute, minute), sums) in all {
            if let Some(shared) = self.shared_accounts.get(attribute.0)
                && !own.contains(&attribute)
            {
                attribute.0 = *shared;
            }
            add_to_cell(&mut cells, attribute, minute, sums);
        }
        let kept = largest(&cells, SHARED_ATTRIBUTES);
        let mut cells = Vec::from_iter(cells.into_iter().filter(|((of, _), _)| kept.contains(of)));
        cells.sort_unstable();
        for (((account, owner, key), minute), sums) in cells {
            let key = truncate_text(str::from_utf8(key).unwrap_or_default()).into();
            let [count, bytes] = sums.map(|sum| (sum + WEIGHT_SCALE / 2) / WEIGHT_SCALE);
            add(minute, &self.accounts[account], UsageItem::Attribute(owner), key, count, bytes);
        }
    }

    fn sample_rows(&self, cells: &mut AttributeCells<'a>) {
        let MeasuredRows { table, rows, service_of, .. } = self.rows;
        let events = if self.rows.are_logs() { AttributeOwner::Log } else { AttributeOwner::Event };
        let random =
            |at: usize, end: u64| hash64(rows.len() as u64, &at.to_le_bytes()) % end.max(1);
        let stratum = |service: &usize| self.account_of[*service].min(self.intervals.len() - 1);
        let strata = Vec::from_iter(service_of.iter().map(stratum));
        // For each stratum and size class, the bytes before the next chosen one.
        let classes = 0..self.intervals.len() * SIZE_CLASSES;
        let mut gaps =
            Vec::from_iter(classes.map(|at| random(at, self.intervals[at / SIZE_CLASSES])));
        for (at, row) in rows.iter().enumerate() {
            let (stratum, size) = (strata[row.resource as usize], u64::from(row.length));
            let (interval, mut weight) = (self.intervals[stratum], WEIGHT_SCALE);
            if size < interval * 3 / 4 {
                let gap = &mut gaps[stratum * SIZE_CLASSES + size_class(row.length)];
                if *gap >= size {
                    *gap -= size;
                    continue;
                }
                // The jitter keeps the sample from following a pattern in the order of the rows.
                *gap += interval * 3 / 4 + random(at, interval / 2) - size;
                weight = WEIGHT_SCALE * interval / size;
            }
            let (service, minute) = self.rows.service_and_minute(row);
            table.stored_span(row).visit_attribute_sizes(events, &mut |owner, key, bytes| {
                let attribute = (self.account_of[service], owner, key);
                add_to_cell(cells, attribute, minute, [weight, weight * bytes as u64]);
            });
        }
    }

    /// The attributes of a resource count each time that it was sent.
    fn count_resources(&self, cells: &mut AttributeCells<'a>) {
        let (table, mut weights) = (self.rows.table, HashMap::<_, u64>::new());
        for row in self.rows.envelopes.iter().map(|(row, _)| &table.rows[*row as usize]) {
            *weights.entry((row.resource, self.rows.service_and_minute(row))).or_default() +=
                WEIGHT_SCALE;
        }
        for ((resource, (service, minute)), weight) in weights {
            let resource = &table.resources.entries()[resource as usize].record.bytes;
            AttributeOwner::Resource.visit_sizes(resource, &mut |owner, key, bytes| {
                let attribute = (self.account_of[service], owner, key);
                add_to_cell(cells, attribute, minute, [weight, weight * bytes as u64]);
            });
        }
    }
}

#[inline]
fn size_class(size: u32) -> usize {
    let power = size.max(4).ilog2();
    (4 * power + ((size >> (power - 2)) & 3)) as usize
}

#[inline]
fn add_to_cell<'a>(
    cells: &mut AttributeCells<'a>,
    attribute: AccountAttribute<'a>,
    minute: Minute,
    [count, bytes]: [u64; 2],
) {
    let sums = cells.entry((attribute, minute)).or_default();
    *sums = [sums[0] + count, sums[1] + bytes];
}

/// The attributes with the most bytes in each account.
fn largest<'a>(cells: &AttributeCells<'a>, count: usize) -> HashSet<AccountAttribute<'a>> {
    let mut totals = HashMap::<_, u64>::new();
    for ((attribute, _), [_, bytes]) in cells {
        *totals.entry(*attribute).or_default() += bytes;
    }
    let mut ranked =
        Vec::from_iter(totals.into_iter().map(|(of, bytes)| (of.0, Reverse(bytes), of)));
    ranked.sort_unstable();
    let accounts = ranked.chunk_by(|a, b| a.0 == b.0);
    accounts.flat_map(|account| account.iter().take(count).map(|(.., of)| *of)).collect()
}
