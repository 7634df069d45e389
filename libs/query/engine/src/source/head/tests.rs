//! Rollups of a table that grows while it is read.

use std::cell::Cell;

use bytes::Bytes;
use clew_model::otlp::view::kind;
use clew_model::otlp::writer::{SpanWriter, encode_request, encode_resource};
use clew_rollup::{FamilySet, RollupSelection, SeriesFamily};

use super::*;
use crate::rollup::roll_up;

const START: u64 = 1_700_000_000_000_000_000;

fn client_span(trace: u32, span: u8) -> Bytes {
    let mut writer = SpanWriter::new(u128::from(trace).to_be_bytes(), [span; 8]);
    writer.parent([span - 1; 8]).name(format!("call {span}")).kind(kind::CLIENT);
    writer.times(START, START + 1_000).attribute("peer.service", "database");
    let service = format!("service {span}");
    encode_request(&encode_resource([("service.name", service.as_str())]), [writer.finish()]).into()
}

/// Continues an old trace and starts a new one before each step.
struct GrowingTable {
    table: Arc<RwLock<SpanTable>>,
    source: TableSource,
    steps: Cell<u32>,
}

impl GrowingTable {
    fn new(traces: u32) -> GrowingTable {
        let table = Arc::new(RwLock::new(SpanTable::new(1)));
        for trace in 1..=traces {
            table.write().push(&client_span(trace, 1)).unwrap();
        }
        let source = TableSource::active("head", Arc::clone(&table), traces, TaskSpawner::new(1));
        GrowingTable { table, source, steps: Cell::new(0) }
    }
}

impl IndexReader for GrowingTable {
    fn read<R>(&self, step: impl FnOnce(&dyn RowIndex) -> R) -> R {
        self.steps.set(self.steps.get() + 1);
        for trace in [self.steps.get(), self.steps.get() + 1_000_000] {
            self.table.try_write().unwrap().push(&client_span(trace, 2)).unwrap();
        }
        self.source.read(step)
    }
}

#[test]
fn spans_that_arrive_during_a_rollup_do_not_change_it() {
    for families in [RollupSelection::ALL.families, FamilySet::NONE.with(SeriesFamily::Operations)]
    {
        let plan = RollupPlan::new(RollupSelection { families, ..RollupSelection::ALL });
        let growing = GrowingTable::new(500);
        let at_rest = roll_up(&growing.source, &plan).unwrap().rollup;
        assert_eq!(at_rest.count(SeriesFamily::Operations), 500);
        assert_eq!(roll_up(&growing, &plan).unwrap().rollup, at_rest);
    }
}

#[test]
fn a_larger_table_is_counted_in_more_steps() {
    let steps = |traces| {
        let growing = GrowingTable::new(traces);
        roll_up(&growing, &RollupPlan::new(RollupSelection::ALL)).unwrap();
        growing.steps.get()
    };
    assert!(steps(3_000) >= steps(500) + 10);
}
