//! A head that keeps the rollup of its settled traces gives the same results as one that counts them
//! for every query, and its flush writes the same rollup. So does one that only counts its changes.

use std::sync::Arc;

use bytes::Bytes;
use clew_block::{Block, BlockOptions, SpanTable, TablePrefix, write_block_with_logs};
use clew_engine::{
    PartialRollup, QueryEngine, QueryLimits, RollupPlan, SettledRollup, SpanSource, TableRows,
    TableSource,
};
use clew_model::TraceId;
use clew_rollup::{FamilySet, Rollup, RollupOptions, RollupSelection, SeriesFamily};
use clew_runtime::Deps;
use clew_test_features::sampled_cases;
use parking_lot::RwLock;
use proptest::prelude::*;
use proptest::sample::Index;

use super::fixture::meta;
use super::run;
use super::spans::{encode, traces};

fn selections() -> [RollupSelection; 4] {
    let of = |family| FamilySet::NONE.with(family);
    let all = RollupSelection::ALL;
    [
        RollupSelection::STORED,
        RollupSelection { families: of(SeriesFamily::Operations), names: false, ..all.clone() },
        RollupSelection { families: of(SeriesFamily::Failures), ..all.clone() },
        RollupSelection { histograms: FamilySet::NONE, step: RollupSelection::WHOLE_RANGE, ..all },
    ]
}

fn flushed_rollup(table: &SpanTable, counted: Option<Rollup>) -> Rollup {
    let rows = [TablePrefix { table, rows_max: u32::MAX }];
    let bytes = write_block_with_logs(&rows, None, counted, &BlockOptions::default(), meta());
    let bytes = Bytes::from(bytes.unwrap());
    let block = Block::open(&bytes).unwrap();
    let range = block.partitioned_rollup_range().unwrap();
    let [start, end] = [range.start, range.end].map(|at| usize::try_from(at).unwrap());
    block.read_rollup(&bytes.slice(start..end), &RollupSelection::STORED).unwrap().0
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(200)))]

    /// Spans are drawn at random, so traces continue after they have settled, and some spans come twice.
    #[test]
    fn settled_traces_count_as_if_they_were_counted_again(
        traces in traces(),
        steps in prop::collection::vec(any::<([Index; 6], [Index; 3])>(), 1..8),
    ) {
        let spans = traces.iter().flat_map(|trace| trace.spans.iter().map(|span| encode(trace.id, span)));
        let spans = Vec::from_iter(spans);
        prop_assume!(!spans.is_empty());
        run(async {
            let (deps, sums) = (Deps::system(1), Arc::<SettledRollup>::default());
            let engine = QueryEngine::new(deps.tasks.clone(), QueryLimits::default());
            let table = Arc::new(RwLock::new(SpanTable::new(7)));
            let source = |rows| TableSource::active("head", Arc::clone(&table), rows, deps.tasks.clone());
            let with_sums = |rows, spans| {
                source(rows).with_settled_rollup(Arc::clone(&sums), TableRows { spans, logs: 0 }, deps.cpu.clone())
            };
            for (arrivals, [cut, settled, split]) in steps {
                for at in arrivals {
                    table.write().push(at.get(&spans)).unwrap();
                }
                let rows = table.read().row_count() as usize;
                let [cut, settled] = [cut, settled].map(|at| u32::try_from(at.index(rows) + 1).unwrap());
                for selection in selections() {
                    let plan = RollupPlan::new(selection).with_split([TraceId([split.get(&traces).id; 16])]);
                    let mut results = Vec::new();
                    for source in [with_sums(cut, settled), source(cut)] {
                        let sources: [Arc<dyn SpanSource>; 1] = [Arc::new(source)];
                        let result = engine.roll_up(&sources, &plan).await.unwrap().response;
                        results.push((result.rollup, result.split));
                    }
                    assert_eq!(results[0], results[1]);
                }
            }
            let (rows, had_sums) = (table.read().row_count(), sums.bytes() > 0);
            let counted = with_sums(rows, 0).finish_rollup(&RollupOptions::DEFAULT).await.unwrap();
            assert_eq!(counted.is_some(), had_sums);
            assert_eq!(flushed_rollup(&table.read(), counted), flushed_rollup(&table.read(), None));
        });
    }

    #[test]
    fn the_changes_of_a_head_add_up_to_its_rollup(
        traces in traces(),
        steps in prop::collection::vec(prop::collection::vec(any::<Index>(), 0..8), 1..8),
        split in any::<Index>(),
    ) {
        let spans = traces.iter().flat_map(|trace| trace.spans.iter().map(|span| encode(trace.id, span)));
        let spans = Vec::from_iter(spans);
        prop_assume!(!spans.is_empty());
        run(async {
            let deps = Deps::system(1);
            let engine = QueryEngine::new(deps.tasks.clone(), QueryLimits::default());
            let (table, mut cuts) = (Arc::new(RwLock::new(SpanTable::new(7))), vec![0]);
            for arrivals in steps {
                for at in arrivals {
                    table.write().push(at.get(&spans)).unwrap();
                }
                cuts.push(table.read().row_count());
            }
            let source = |rows| TableSource::active("head", Arc::clone(&table), rows, deps.tasks.clone());
            // Exemplars do not add up, so they are left out.
            let without_exemplars = |mut rollup: Rollup| {
                rollup.remove_exemplars();
                rollup
            };
            for selection in selections() {
                let plan = RollupPlan::new(selection).with_split([TraceId([split.get(&traces).id; 16])]);
                let count = async |source: TableSource| {
                    let sources: [Arc<dyn SpanSource>; 1] = [Arc::new(source)];
                    engine.roll_up(&sources, &plan).await.unwrap().response
                };
                let mut sum = PartialRollup::default();
                for cut in cuts.windows(2) {
                    let summed = TableRows { spans: cut[0], logs: 0 };
                    sum.merge(count(source(cut[1]).with_summed_rows(summed)).await);
                }
                sum.rollup.subtract_limited(sum.retracted);
                let whole = count(source(u32::MAX)).await.rollup;
                assert_eq!(without_exemplars(sum.rollup), without_exemplars(whole));
            }
        });
    }
}
