//! Derives from selectors and groupings how little of the rollups a query has to read.

use clew_rollup::{FamilySet, OVERFLOW_NAME, RollupSelection, SeriesFamily, ServiceSet};

use crate::histogram::BUCKET_LABEL;
use crate::labels::NAME;
use crate::metric::MetricDefinition;
use crate::plan::Grouping;
use crate::schema::{MetricSchema, OVERFLOW_LABELS, SERVICE_LABELS, SPAN_NAME};
use crate::selector::SeriesSelector;

/// The labels on which a result depends.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequiredLabels<'a> {
    pub(crate) selector: &'a SeriesSelector,
    /// The labels that are kept, or `None` for all.
    pub(crate) grouping: Option<&'a Grouping>,
}

impl RequiredLabels<'_> {
    pub(crate) fn keeps(self, label: &str) -> bool {
        self.grouping.is_none_or(|grouping| grouping.keeps(label))
    }

    pub(crate) fn needs(self, label: &str) -> bool {
        self.keeps(label) || self.selector.constrains(label)
    }

    /// What to read for a metric, without histograms and for all minutes. `None` if the selector
    /// requires a label that the metric never has.
    pub(crate) fn selection(
        self,
        metric: &MetricDefinition,
        schema: &MetricSchema,
    ) -> Option<RollupSelection> {
        let (family, naming) = (metric.family(), usize::from(metric.is_connector_metric()));
        let exists = |label: &str| {
            [NAME, BUCKET_LABEL, OVERFLOW_LABELS[naming]].contains(&label)
                || schema.label_names(family).any(|known| known == label)
        };
        if !self.selector.may_match(|label| (!exists(label)).then_some("")) {
            return None;
        }
        let named = |label| self.selector.values(label).map_or(ServiceSet::All, ServiceSet::Named);
        let (services, servers, names) = match family {
            SeriesFamily::Calls => {
                // The calls of a client with too many servers may have gone to any of them.
                let unnamed = ServiceSet::Named(vec![OVERFLOW_NAME.into()]);
                (named("client"), named("server").union(unnamed), false)
            }
            _ => {
                let names = self.needs(SPAN_NAME) || self.needs(OVERFLOW_LABELS[naming]);
                (named(SERVICE_LABELS[naming]), ServiceSet::All, names)
            }
        };
        let dimensions = schema.dimensions().iter().filter(|one| self.needs(&one.label));
        let mut selection = RollupSelection {
            families: FamilySet::from_slice(&[family]),
            histograms: FamilySet::NONE,
            services,
            servers,
            names,
            weights: true,
            ..RollupSelection::ALL
        };
        dimensions.for_each(|dimension| selection.add_label(&dimension.attribute));
        Some(selection)
    }
}

/// Widens a selection so that it includes another one of the same family.
pub(crate) fn widen(selection: &mut RollupSelection, other: RollupSelection) {
    selection.histograms =
        FamilySet::from_bits(selection.histograms.bits() | other.histograms.bits());
    selection.names |= other.names;
    selection.services = std::mem::take(&mut selection.services).union(other.services);
    selection.servers = std::mem::take(&mut selection.servers).union(other.servers);
    other.dimensions.iter().flatten().for_each(|name| selection.add_dimension(name));
}

/// One selection per family that includes all of these.
pub(crate) fn by_family(all: impl IntoIterator<Item = RollupSelection>) -> Vec<RollupSelection> {
    let mut merged: Vec<RollupSelection> = Vec::new();
    for selection in all {
        match merged.iter_mut().find(|known| known.families == selection.families) {
            Some(known) => widen(known, selection),
            None => merged.push(selection),
        }
    }
    merged
}

/// Whether one read for both costs no more than two: they differ at most in the services they name.
pub(crate) fn can_share_read(a: &RollupSelection, b: &RollupSelection) -> bool {
    let shape = |one: &RollupSelection| {
        let is_all = [&one.services, &one.servers].map(|set| *set == ServiceSet::All);
        (one.families, one.histograms, one.names, is_all)
    };
    shape(a) == shape(b) && a.dimensions == b.dimensions
}
