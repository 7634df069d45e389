//! Applies a selection to series: drops those that it does not need, and removes the details that
//! it does not need from the others.

use std::sync::Arc;

use hashbrown::HashSet;

use crate::dimensions;
use crate::identity::split_qualifier;
use crate::keys::{SeriesKey, SeriesNames, SeriesShape};
use crate::selection::{RollupSelection, ServiceSet, SpanClock};
use crate::series::{NamePrecision, OVERFLOW_NAME, SeriesTiming, without_version};
use crate::usage::UsageItem;

pub(crate) struct SeriesProjector<'a> {
    selection: &'a RollupSelection,
    dimensions: NameCache<u32>,
    namespaces: NameCache<u32>,
    errors: NameCache<u32>,
    services: SelectedServices<'a>,
    servers: SelectedServices<'a>,
    /// The numbers of [`OVERFLOW_NAME`] and of the empty name.
    placeholders: Option<(u32, u32)>,
}

/// Remembers what follows from a name, by its number. There are far fewer names than series.
#[derive(Debug, Default)]
pub(crate) struct NameCache<T>(Vec<Option<T>>);

impl<T: Copy> NameCache<T> {
    #[inline]
    pub(crate) fn get(&mut self, name: u32, compute: impl FnOnce() -> T) -> T {
        if self.0.len() <= name as usize {
            self.0.resize(name as usize + 1, None);
        }
        *self.0[name as usize].get_or_insert_with(compute)
    }
}

/// Tells by the number of its name whether a service is in a set.
struct SelectedServices<'a> {
    set: &'a ServiceSet,
    /// The names of [`ServiceSet::Named`]. There may be hundreds, too many for a linear search.
    named: HashSet<&'a str>,
    known: NameCache<bool>,
}

impl SelectedServices<'_> {
    fn new(set: &ServiceSet) -> SelectedServices<'_> {
        let named = match set {
            ServiceSet::Named(names) => names.iter().map(|name| &**name).collect(),
            ServiceSet::All | ServiceSet::Hashes(_) => HashSet::new(),
        };
        SelectedServices { set, named, known: NameCache::default() }
    }

    #[inline]
    fn contains(&mut self, name: u32, names: &SeriesNames) -> bool {
        self.known.get(name, || match self.set {
            ServiceSet::Named(_) => self.named.contains(&*names[name]),
            set => set.contains(&names[name]),
        })
    }
}

impl SeriesProjector<'_> {
    pub(crate) fn new(selection: &RollupSelection) -> SeriesProjector<'_> {
        let (dimensions, namespaces, errors) = Default::default();
        let [services, servers] =
            [&selection.services, &selection.servers].map(SelectedServices::new);
        SeriesProjector {
            selection,
            dimensions,
            namespaces,
            errors,
            services,
            servers,
            placeholders: None,
        }
    }

    pub(crate) fn apply(
        &mut self,
        mut key: SeriesKey,
        names: &mut SeriesNames,
    ) -> Option<SeriesKey> {
        let RollupSelection { families, services, servers, clock, weights, .. } = self.selection;
        let is_selected = match key.service() {
            Some(service) => {
                let server = key.shape.edge().map(|(_, server)| key.names[server]);
                self.services.contains(service, names)
                    && server.is_none_or(|server| self.servers.contains(server, names))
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
        if !self.selection.names && key.shape.family().has_totals() {
            let placeholders =
                self.placeholders.get_or_insert_with(|| (overflow_name(names), empty_name(names)));
            key = match key.shape {
                SeriesShape::Failure(_) => {
                    let error = key.names[6];
                    key.names[6] = self.errors.get(error, || {
                        let fingerprint = Arc::from(without_version(&names[error]));
                        names.intern(fingerprint)
                    });
                    replace_failure_class(key, *placeholders)
                }
                _ => replace_names(key, *placeholders),
            };
        }
        if !self.selection.environments {
            for at in key.shape.qualifiers().iter().copied().chain(key.shape.class_qualifier()) {
                let qualifier = key.names[at];
                key.names[at] =
                    self.namespaces.get(qualifier, || match split_qualifier(&names[qualifier]) {
                        (_, "") => qualifier,
                        (namespace, _) => {
                            let namespace = Arc::from(namespace);
                            names.intern(namespace)
                        }
                    });
            }
        }
        let selected = self.selection.dimensions.as_deref();
        if let Some(at) = key.shape.dimensions()
            && (selected.is_some() || !weights)
        {
            let all = key.names[at];
            key.names[at] = self.dimensions.get(all, || {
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
pub(crate) fn without_names(key: SeriesKey, names: &mut SeriesNames) -> SeriesKey {
    replace_names(key, (overflow_name(names), empty_name(names)))
}

#[inline]
fn replace_names(mut key: SeriesKey, (overflow, empty): (u32, u32)) -> SeriesKey {
    key.shape.operations().iter().for_each(|(operation, _)| key.names[*operation] = overflow);
    match &mut key.shape {
        SeriesShape::Operation { precision, .. } => *precision = NamePrecision::Overflow,
        SeriesShape::Own(_) => (key.names[0], key.names[5]) = (overflow, empty),
        SeriesShape::Gap(_) => (key.names[0], key.names[7]) = (overflow, empty),
        SeriesShape::Failure(_) => {
            key.names[0] = overflow;
            key.names[5..8].fill(empty);
        }
        SeriesShape::Peer => key.names[4] = overflow,
        SeriesShape::Usage(UsageItem::Attribute(_)) => key.names[2] = overflow,
        _ => {}
    }
    key
}

pub(crate) fn without_failure_class(key: SeriesKey, names: &mut SeriesNames) -> SeriesKey {
    replace_failure_class(key, (overflow_name(names), empty_name(names)))
}

fn replace_failure_class(mut key: SeriesKey, (overflow, empty): (u32, u32)) -> SeriesKey {
    if let SeriesShape::Failure(_) = key.shape {
        key.names[..2].fill(overflow);
        key.names[7] = empty;
    }
    key
}

pub(crate) fn overflow_name(names: &mut SeriesNames) -> u32 {
    names.find(OVERFLOW_NAME).unwrap_or_else(|| names.add(Arc::from(OVERFLOW_NAME)))
}

pub(crate) fn empty_name(names: &mut SeriesNames) -> u32 {
    names.intern(Arc::default())
}
