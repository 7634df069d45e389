//! The tables of a stored rollup. Every family has a plain table with all details in the shortest step.
//! Further tables repeat it with less detail, so that common queries read fewer cells.

use std::sync::Arc;

use clew_model::semconv::{CountingRules, ENVIRONMENT_ATTRIBUTES};
use clew_model::time::{DAY_MINUTES, HOUR_MINUTES};

use crate::families::{FamilySet, SeriesFamily};
use crate::selection::RollupSelection;

/// The shortest step after the minute.
pub const SHORT_STEP_MINUTES: u32 = 5;

/// One way in which a family is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RollupTable {
    pub(super) family: SeriesFamily,
    pub(super) has_names: bool,
    pub(super) has_histograms: bool,
    /// Whether calls are partitioned by their server instead of their client.
    pub(super) by_server: bool,
    /// Otherwise, the only dimensions are the environment and the weight.
    pub(super) has_dimensions: bool,
    /// The minutes in one cell.
    pub(super) step: u32,
}

impl RollupTable {
    pub(super) const fn plain(family: SeriesFamily, has_names: bool) -> RollupTable {
        RollupTable {
            family,
            has_names,
            has_histograms: true,
            by_server: false,
            has_dimensions: true,
            step: 1,
        }
    }

    pub(super) fn flags(&self) -> u8 {
        let flags = [self.has_names, self.has_histograms, self.by_server, !self.has_dimensions];
        flags.into_iter().rfold(0, |bits, flag| bits << 1 | u8::from(flag))
    }

    pub(super) const fn from_flags(family: SeriesFamily, flags: u8, step: u32) -> RollupTable {
        RollupTable {
            family,
            has_names: flags & 1 != 0,
            has_histograms: flags & 2 != 0,
            by_server: flags & 4 != 0,
            has_dimensions: flags & 8 == 0,
            step,
        }
    }

    /// The minutes that a chunk covers at most.
    pub(super) const fn period(&self) -> u32 {
        match self.step {
            // These are mostly read for the few minutes at the ends of a range.
            1 if !self.has_dimensions => SHORT_STEP_MINUTES,
            ..HOUR_MINUTES => HOUR_MINUTES,
            HOUR_MINUTES..DAY_MINUTES => DAY_MINUTES,
            _ => 32 * DAY_MINUTES,
        }
    }

    pub(super) fn has_details_for(&self, selection: &RollupSelection) -> bool {
        let is_environment = |name: &Arc<str>| ENVIRONMENT_ATTRIBUTES.contains(&&**name);
        let dimensions = selection.dimensions.as_deref();
        (self.has_names || !selection.names)
            && (self.has_histograms || !selection.histograms.contains(self.family))
            && (self.has_dimensions || dimensions.is_some_and(|all| all.iter().all(is_environment)))
    }

    /// What the table has of a rollup, in steps of a minute.
    pub(super) fn selection(&self) -> RollupSelection {
        let families = FamilySet::NONE.with(self.family);
        let environments = || Vec::from(ENVIRONMENT_ATTRIBUTES.map(Arc::from));
        RollupSelection {
            families,
            histograms: if self.has_histograms { families } else { FamilySet::NONE },
            names: self.has_names,
            dimensions: (!self.has_dimensions).then(environments),
            ..RollupSelection::STORED
        }
    }

    /// Whether a sum stores this table in a step, if that saves enough cells.
    pub(super) fn suits_step(&self, step: u32) -> bool {
        use SeriesFamily::{Calls, Gaps, Operations, OwnTimes};
        let is_large =
            self.has_names && matches!(self.family, Operations | Calls | OwnTimes | Gaps);
        match (is_large, self.has_dimensions) {
            // These are read for a few services, and they are most of the work of a writer.
            (true, true) => step == 1 || step >= HOUR_MINUTES,
            (true, false) if self.family == Operations => step > 1,
            _ => true,
        }
    }

    /// The tables that a sum has besides this plain one. Each has at most the detail of an earlier one.
    pub(super) fn reductions(self, rules: CountingRules) -> Vec<RollupTable> {
        let totals = RollupTable { has_names: false, ..self };
        let counts = |table| RollupTable { has_histograms: false, ..table };
        // Readers of earlier rules would not tell these from other tables.
        let brief = |table| RollupTable { has_dimensions: rules < CountingRules::V3, ..table };
        let mut tables = match self.family {
            SeriesFamily::Operations => {
                vec![brief(totals), counts(totals), counts(brief(totals)), counts(brief(self))]
            }
            SeriesFamily::Calls => {
                vec![RollupTable { by_server: true, ..self }, brief(self), counts(brief(self))]
            }
            SeriesFamily::OwnTimes => vec![totals, counts(totals)],
            family if family.has_totals() => vec![totals],
            _ => Vec::new(),
        };
        tables.dedup();
        tables.retain(|table| *table != self);
        tables
    }
}
