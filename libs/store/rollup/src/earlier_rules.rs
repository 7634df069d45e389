//! Reads series that were counted before services had environments, so that a service stays the
//! same across an upgrade.

use std::sync::Arc;

use clew_model::semconv::ENVIRONMENT_ATTRIBUTES;
use clew_traceql::{AttributeScope, Static};
use hashbrown::HashMap;

use crate::dimensions::Dimensions;
use crate::identity::{RequestKind, ServiceIdentity, qualifier, split_qualifier};
use crate::keys::{SeriesKey, SeriesNames, SeriesShape};
use crate::minute::Minute;
use crate::projection::NameCache;
use crate::rollup::Rollup;
use crate::series::RollupSeries;

fn is_unclassified(key: &SeriesKey) -> bool {
    key.shape.request_kind() == Some(RequestKind::Unclassified)
}

/// `None` if it is unknown.
fn environment_in(dimensions: &Dimensions) -> Option<Arc<str>> {
    for name in ENVIRONMENT_ATTRIBUTES {
        if let Static::String(text) = dimensions.get(AttributeScope::Resource, name)?
            && !text.is_empty()
        {
            return Some(text);
        }
    }
    Some(Arc::default())
}

fn set_environment(name: &mut u32, environment: &str, names: &mut SeriesNames) {
    let both = Arc::from(qualifier(&names[*name], environment));
    *name = names.intern(both);
}

impl Rollup {
    /// Whether some requests, visits or gaps were counted by earlier rules.
    pub fn has_earlier_rules(&self) -> bool {
        self.keys.all().iter().any(is_unclassified)
    }

    /// The last minute with requests, visits or gaps from before an upgrade of the rules, if there
    /// are also some from after it. Up to there, peers and requests may have other names and
    /// counts.
    pub fn last_minute_of_earlier_rules(&self) -> Option<Minute> {
        let keys = self.keys.all();
        let is_classified =
            |key: &SeriesKey| key.shape.request_kind().is_some() && !is_unclassified(key);
        if !self.has_earlier_rules() || !keys.iter().any(is_classified) {
            return None;
        }
        let is_earlier = |series: &u32| is_unclassified(&keys[*series as usize]);
        let last = self.minutes.iter().rfind(|(_, cells)| cells.series().iter().any(is_earlier));
        last.map(|(minute, _)| *minute)
    }

    /// Gives operations and calls without an environment that of their dimensions. Returns whether
    /// all of them know it.
    pub fn fill_environments_from_dimensions(&mut self) -> bool {
        let (mut lacking, mut environments, mut is_complete) =
            (NameCache::default(), HashMap::new(), true);
        self.remap(|mut key, names| {
            let ends = key.shape.qualifiers();
            let mut qualifiers = ends.iter().map(|at| key.names[*at]);
            if matches!(key.shape, SeriesShape::Operation { .. } | SeriesShape::Call { .. })
                && qualifiers
                    .all(|name| lacking.get(name, || split_qualifier(&names[name]).1.is_empty()))
                && let Some(dimensions) = key.shape.dimensions().map(|at| key.names[at])
            {
                let read = || environment_in(&Dimensions(Arc::clone(&names[dimensions])));
                match environments.entry(dimensions).or_insert_with(read).as_deref() {
                    None => is_complete = false,
                    Some("") => {}
                    Some(found) => ends
                        .iter()
                        .for_each(|at| set_environment(&mut key.names[*at], found, names)),
                }
            }
            Some(key)
        });
        is_complete
    }

    /// Gives the requests, visits and gaps of earlier rules the environments that their services
    /// have in `operations`. Returns false if a service runs in several, and so gets none.
    pub fn fill_environments_from_operations(&mut self, operations: &Rollup) -> bool {
        // By name and namespace, and by name alone. `None` if there are several.
        let mut services: HashMap<_, Option<&ServiceIdentity>> = HashMap::new();
        for series in operations.series() {
            let RollupSeries::Operation { service, .. } = series else { continue };
            let [name, namespace] = [&service.name, &service.namespace]
                .map(|name| self.keys.names_mut().intern(Arc::clone(name)));
            for namespace in [Some(namespace), None] {
                let known = services.entry((name, namespace)).or_insert(Some(service));
                *known = known.filter(|known| *known == service);
            }
        }
        let mut is_complete = true;
        self.remap(|mut key, names| {
            let Some(of_class) = key.shape.class_qualifier().filter(|_| is_unclassified(&key))
            else {
                return Some(key);
            };
            let class = services.get(&(key.names[0], None));
            if let Some(Some(service)) = class {
                key.names[of_class] = names.intern(service.qualifier());
            }
            is_complete &= class != Some(&None);
            // A peer has no operations, and keeps the environment of its client.
            let mut environment = "";
            for at in key.shape.qualifiers().iter().filter(|at| **at != of_class) {
                match services.get(&(key.names[at - 1], Some(key.names[*at]))) {
                    Some(Some(service)) => environment = &service.environment,
                    Some(None) => is_complete = false,
                    None => {}
                }
                set_environment(&mut key.names[*at], environment, names);
            }
            Some(key)
        });
        is_complete
    }
}
