//! Adds up rollups and traces in bounded memory.

use clew_block::BlockError;
use clew_engine::count_trace_with_logs;
use clew_model::Trace;
use clew_rollup::{Rollup, RollupBuilder, RollupOptions, RollupSelection};

/// A builder with more cells than this is emptied, because it does not limit cardinality.
pub(crate) const BUILDER_CELLS_MAX: usize = 1 << 17;

/// A sum of rollups and traces, whose cardinality is limited as it grows.
pub(crate) struct RollupAccumulator {
    selection: RollupSelection,
    options: RollupOptions,
    sum: Rollup,
    /// The traces that are not in `sum` yet.
    builder: RollupBuilder,
}

impl RollupAccumulator {
    /// The arguments say how traces are counted.
    pub(crate) fn new(selection: RollupSelection, options: RollupOptions) -> RollupAccumulator {
        let builder = RollupBuilder::new(selection.clone()).with_options(options.clone());
        RollupAccumulator { selection, options, sum: Rollup::default(), builder }
    }

    pub(crate) fn add_rollup(&mut self, rollup: Rollup) {
        self.sum.merge(rollup);
        self.sum.limit_cardinality();
    }

    pub(crate) fn add_trace(
        &mut self,
        trace: &Trace,
        logs: Option<&Trace>,
    ) -> Result<(), BlockError> {
        count_trace_with_logs(trace, logs, &mut self.builder)?;
        if self.builder.len() > BUILDER_CELLS_MAX {
            self.drain_builder();
        }
        Ok(())
    }

    pub(crate) const fn options(&self) -> &RollupOptions {
        &self.options
    }

    /// Subtracts rollups that are part of the sum, and adds others in their place.
    pub(crate) fn replace(&mut self, parts: Vec<Rollup>, replacements: Vec<Rollup>) {
        if parts.is_empty() {
            return;
        }
        self.sum = self.take();
        // Each subtraction goes through all series of the sum.
        let mut subtrahend = Rollup::default();
        parts.into_iter().for_each(|part| subtrahend.merge(part));
        self.sum.subtract(subtrahend);
        replacements.into_iter().for_each(|rollup| self.sum.merge(rollup));
        self.sum.limit_cardinality();
    }

    /// Returns and resets the sum.
    pub(crate) fn take(&mut self) -> Rollup {
        if !self.builder.is_empty() {
            self.drain_builder();
        }
        std::mem::take(&mut self.sum)
    }

    fn drain_builder(&mut self) {
        let counted = self.builder.take();
        // The old builder would keep every name that it has seen.
        self.builder =
            RollupBuilder::new(self.selection.clone()).with_options(self.options.clone());
        self.add_rollup(counted);
    }
}
