//! Applies a selection to series: drops those that it does not need, and removes the details that
//! it does not need from the others.

use std::sync::Arc;

use hashbrown::HashMap;

use crate::dimensions;
use crate::keys::{SeriesKey, SeriesNames, SeriesShape};
use crate::selection::{RollupSelection, SpanClock};
use crate::series::{NamePrecision, OVERFLOW_NAME, SeriesTiming};

pub(crate) struct Projection<'a> {
    selection: &'a RollupSelection,
    /// What remains of dimensions, by the numbers of their strings.
    dimensions: HashMap<u32, u32>,
}

impl Projection<'_> {
    pub(crate) fn new(selection: &RollupSelection) -> Projection<'_> {
        Projection { selection, dimensions: HashMap::new() }
    }

    pub(crate) fn apply(
        &mut self,
        mut key: SeriesKey,
        names: &mut SeriesNames,
    ) -> Option<SeriesKey> {
        let RollupSelection { families, services, servers, clock, weights, .. } = self.selection;
        let is_selected = match key.service() {
            Some(service) => {
                services.contains(&names[service])
                    && key.server().is_none_or(|server| servers.contains(&names[server]))
            }
            None => services.includes_overflow() && servers.includes_overflow(),
        };
        if !is_selected || !families.contains(key.shape.family()) {
            return None;
        }
        if let SeriesShape::Operation { timing, .. } | SeriesShape::Call { timing, .. } =
            &mut key.shape
        {
            *timing = match (clock, *timing) {
                (SpanClock::Both, timing) => timing,
                (SpanClock::Start, SeriesTiming::AtEnd)
                | (SpanClock::End, SeriesTiming::AtStart) => return None,
                _ => SeriesTiming::Once,
            };
        }
        if !self.selection.names && matches!(key.shape, SeriesShape::Operation { .. }) {
            key = without_names(key, names);
        }
        let selected = self.selection.dimensions.as_deref();
        if let Some(at) = key.shape.dimensions()
            && (selected.is_some() || !weights)
        {
            let all = key.names[at];
            key.names[at] = *self.dimensions.entry(all).or_insert_with(|| {
                let is_kept = |name: &str| {
                    selected.is_none_or(|kept| kept.iter().any(|kept| **kept == *name))
                };
                names.intern(Arc::from(dimensions::retain(&names[all], is_kept, *weights)))
            });
        }
        Some(key)
    }
}

/// Replaces the operations of a series with [`OVERFLOW_NAME`], and for visits and gaps also the class
/// of their request.
pub(crate) fn without_names(mut key: SeriesKey, names: &mut SeriesNames) -> SeriesKey {
    let overflow = overflow_name(names);
    key.shape.operations().iter().for_each(|(operation, _)| key.names[*operation] = overflow);
    match &mut key.shape {
        SeriesShape::Operation { precision, .. } => *precision = NamePrecision::Overflow,
        SeriesShape::Own | SeriesShape::Gap => key.names[0] = overflow,
        _ => {}
    }
    key
}

pub(crate) fn overflow_name(names: &mut SeriesNames) -> u32 {
    names.find(OVERFLOW_NAME).unwrap_or_else(|| names.add(Arc::from(OVERFLOW_NAME)))
}
