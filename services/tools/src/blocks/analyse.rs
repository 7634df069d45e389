//! `clew analyse`: which sections and attributes take up the bucket.

use std::collections::BTreeMap;

use clew_block::{Block, PageEntry};
use clew_bucket::Bucket;
use clew_catalog::{ObjectKey, TenantBlock};
use clew_model::Trace;
use clew_rollup::AttributeOwner;

use super::listing::all_blocks;
use super::read::{BlockReadError, BlockReader, object_error};
use super::{bucket_and_metastore, fetch_view, parse_tenant};
use crate::cli::AnalyseArgs;
use crate::terminal::escape;

/// At most about this many pages are read, at equal distances in the stored bytes.
const SAMPLE_PAGES: u64 = 1_000;

#[derive(Default)]
struct AttributeCost {
    index_bytes: u64,
    rows: u64,
    values: u64,
    /// An estimate of its part of the pages.
    page_bytes: f64,
    /// An estimate of its size as OTLP.
    raw_bytes: f64,
}

/// By scope and name.
type AttributeCosts = BTreeMap<(&'static str, String), AttributeCost>;

/// Runs `clew analyse`.
pub async fn analyse(analyse: AnalyseArgs, print: &mut dyn FnMut(&str)) -> Result<(), String> {
    let AnalyseArgs { member, tenant, top, options } = analyse;
    let (bucket, metastore) = bucket_and_metastore(options, member)?;
    if let Some(tenant) = &tenant {
        parse_tenant(tenant)?;
    }
    let view = fetch_view(&metastore, tenant.as_deref()).await?;
    if let Some(tenant) = tenant.filter(|_| view.tenants().next().is_none()) {
        return Err(format!("tenant {tenant} has no blocks"));
    }
    let mut sections: BTreeMap<String, u64> = BTreeMap::new();
    let (all, mut costs) = (all_blocks(&view), AttributeCosts::new());
    let bytes: u64 =
        all.iter().filter_map(|(tenant, object)| Some(object.block(tenant)?.length)).sum();
    let mut sampler = PageSampler { interval: bytes / SAMPLE_PAGES, position: 0 };
    let (mut spans, mut blocks) = (0u64, 0u64);
    for (tenant, object) in all {
        let Some(block_meta) = object.block(&tenant) else { continue };
        let block = add_block(&mut costs, &mut sampler, &bucket, object.key, block_meta).await;
        let block = block.map_err(|error| object_error(object.key, &error))?;
        blocks += 1;
        spans += block_meta.spans;
        for section in &block.footer().sections {
            let name = clew_block::SectionKind::name_from_code(section.kind).unwrap_or("other");
            *sections.entry(name.to_owned()).or_default() +=
                section.bytes.end - section.bytes.start;
        }
        if let Some(logs) = block_meta.log_block() {
            let logs = add_block(&mut costs, &mut sampler, &bucket, object.key, &logs).await;
            logs.map_err(|error| object_error(object.key, &error))?;
        }
    }
    print(&format!("{blocks} blocks, {spans} spans, {bytes} bytes\n\nSECTION\tBYTES\tPER SPAN\n"));
    let mut sections: Vec<(String, u64)> = sections.into_iter().collect();
    sections.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    for (name, bytes) in sections {
        print(&format!("{name}\t{bytes}\t{:.2}\n", ratio(bytes, spans)));
    }
    print("\nATTRIBUTE\tINDEX BYTES\tROWS\tVALUES\t~PAGE BYTES\t~OTLP BYTES\n");
    let mut costs = Vec::from_iter(costs);
    let total = |cost: &AttributeCost| cost.index_bytes as f64 + cost.page_bytes;
    costs.sort_by(|(_, a), (_, b)| total(b).total_cmp(&total(a)));
    for ((scope, name), cost) in costs.into_iter().take(top) {
        let (name, AttributeCost { index_bytes, rows, values, page_bytes, raw_bytes }) =
            (escape(&name), cost);
        print(&format!(
            "{scope}:{name}\t{index_bytes}\t{rows}\t{values}\t{page_bytes:.0}\t{raw_bytes:.0}\n"
        ));
    }
    Ok(())
}

#[allow(clippy::cast_precision_loss, reason = "for people")]
pub(super) fn ratio(bytes: u64, spans: u64) -> f64 {
    if spans == 0 { 0.0 } else { bytes as f64 / spans as f64 }
}

/// Counts a page that stands for `weight` pages. Its compressed bytes are divided by the sizes of the
/// attributes.
fn add_page(costs: &mut AttributeCosts, traces: &[Trace], entry: &PageEntry, weight: f64) {
    let mut sizes = BTreeMap::<_, usize>::new();
    for span in traces.iter().flat_map(|trace| &trace.spans) {
        AttributeOwner::Span.visit_sizes(&span.bytes, &mut |owner, key, bytes| {
            // The index has the attributes of log records as those of events.
            let owner = if owner == AttributeOwner::Log { AttributeOwner::Event } else { owner };
            *sizes.entry((owner, key)).or_default() += bytes;
        });
    }
    let compression = ratio(entry.bytes.end - entry.bytes.start, entry.raw_length.into());
    for ((owner, key), bytes) in sizes {
        let cost = costs.entry((owner.as_str(), String::from_utf8_lossy(key).into())).or_default();
        cost.raw_bytes += bytes as f64 * weight;
        cost.page_bytes += bytes as f64 * weight * compression;
    }
}

/// Chooses pages with a probability in proportion to their stored size.
struct PageSampler {
    interval: u64,
    /// The bytes since the last chosen one.
    position: u64,
}

impl PageSampler {
    /// How many pages the next one stands for, if it is chosen.
    fn weight(&mut self, entry: &PageEntry) -> Option<f64> {
        let bytes = entry.bytes.end - entry.bytes.start;
        if bytes >= self.interval {
            return Some(1.0);
        }
        self.position += bytes;
        self.position = self.position.checked_sub(self.interval)?;
        Some(ratio(self.interval, bytes))
    }
}

async fn add_block(
    costs: &mut AttributeCosts,
    sampler: &mut PageSampler,
    bucket: &Bucket,
    object: ObjectKey,
    block_meta: &TenantBlock,
) -> Result<Block, BlockReadError> {
    let reader = BlockReader::open(bucket, object, block_meta).await?;
    for key in reader.block.key_costs() {
        let cost = costs.entry((key.scope, key.name)).or_default();
        cost.index_bytes += key.bytes;
        cost.rows += key.rows;
        cost.values += key.values;
    }
    for (number, entry) in reader.block.pages().entries().iter().enumerate() {
        if let Some(weight) = sampler.weight(entry) {
            add_page(costs, &reader.page(number).await?, entry, weight);
        }
    }
    Ok(reader.block)
}
