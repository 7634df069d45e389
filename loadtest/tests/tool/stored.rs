//! Tests the stored size of the workload.

use bytes::Bytes;
use clew_block::{
    Block, BlockMeta, BlockOptions, BlockOrigin, CompactionMeta, SpanTable, TablePrefix,
    write_block,
};
use clew_model::TenantId;
use clew_workload::{DataSet, TraceWave};

/// A minute of the benchmark, which is less than one flush.
const TRACES: u64 = 5000;

#[test]
fn rollups_take_about_two_bytes_per_span() {
    let data_set = DataSet::reference(TRACES);
    let topology = data_set.topology();
    let mut table = SpanTable::new(7);
    for number in 0..data_set.waves() {
        let wave = TraceWave::new(&topology, &data_set, number);
        for index in 0..wave.requests.len() {
            table.push(&Bytes::from(wave.encode_request(&topology, index))).unwrap();
        }
    }
    let meta = BlockMeta {
        tenant: TenantId::single(),
        origin: BlockOrigin::default(),
        lineage: Vec::new(),
        compaction_meta: CompactionMeta::default(),
    };
    let rows = [TablePrefix { table: &table, rows_max: u32::MAX }];
    let bytes = Bytes::from(write_block(&rows, &BlockOptions::default(), meta).unwrap());
    let block = Block::open(&bytes).unwrap();
    let (range, spans) = (block.rollup_range().unwrap(), block.footer().spans);
    let taken = range.end - range.start;
    assert!(4 * taken < 9 * spans, "{taken} bytes for {spans} spans");
}
