//! What the resources of many pods cost in the cache.

use clew_block::{BlockOptions, SpanTable};
use clew_engine::{BlockCache, BlockSource, QueryLimits, SpanSource};
use clew_model::TraceId;
use clew_model::otlp::writer::{SpanWriter, encode_request, encode_resource};

use super::fixture::{Fixture, encode_block, put_bytes};

const PODS: u64 = 2_000;
const BLOCKS: u64 = 8;

/// The resources of all pods take more than this.
const RESOURCE_BYTES: u64 = PODS * 2_000;

fn resource(pod: u64) -> Vec<u8> {
    encode_resource([("k8s.pod.name", format!("{pod:x>2000}"))])
}

fn trace_id(pod: u64) -> TraceId {
    TraceId(u128::from(pod).to_be_bytes())
}

/// Blocks with one trace of every pod. The first trace is marked as split.
async fn blocks(cache: &BlockCache) -> Vec<BlockSource> {
    let mut table = SpanTable::new(3);
    for pod in 1..=PODS {
        let span =
            SpanWriter::new(trace_id(pod).0, [1; 8]).name("get").times(1_000, 2_000).finish();
        table.push(&encode_request(&resource(pod), [span]).into()).unwrap();
    }
    table.mark_split(0);
    let block = encode_block(&table, &BlockOptions::default());
    let Fixture { bucket, reader, .. } = Fixture::with(cache, QueryLimits::default());
    let mut sources = Vec::new();
    for number in 0..BLOCKS {
        sources.push(reader.source(put_bytes(&bucket, &format!("block-{number}"), &block).await));
    }
    sources
}

async fn search_and_fetch(blocks: &[BlockSource]) {
    for block in blocks {
        let names = block.tag_names(None).await.unwrap();
        assert!(names.iter().any(|(_, name)| &**name == "k8s.pod.name"));
        let traces = block.fetch(&[1_499]).await.unwrap();
        assert_eq!(traces[0].spans[0].resource.bytes, resource(1_500));
    }
}

#[tokio::test]
async fn resources_are_decoded_on_demand_and_held_once() {
    let cache = BlockCache::new(64 << 20);
    let blocks = blocks(&cache).await;
    for block in &blocks {
        assert_eq!(block.split_ids().await.unwrap(), [trace_id(1)]);
        assert_eq!(block.find(&[trace_id(PODS + 1)]).await.unwrap(), [None]);
    }
    assert!(cache.bytes() < RESOURCE_BYTES / 4, "{cache:?}");
    search_and_fetch(&blocks).await;
    assert!((RESOURCE_BYTES..3 * RESOURCE_BYTES).contains(&cache.bytes()), "{cache:?}");
}

#[tokio::test]
async fn resources_that_do_not_fit_are_read_again() {
    let cache = BlockCache::new(RESOURCE_BYTES);
    let blocks = blocks(&cache).await;
    search_and_fetch(&blocks[..1]).await;
    let reads = blocks[0].reads();
    blocks[0].fetch(&[1_499]).await.unwrap();
    assert_eq!(blocks[0].reads(), reads + 1);
}
