//! The traffic of each version of each service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::otlp::view::kind;
use clew_model::semconv::{SERVICE_VERSION, VersionAttribute};
use clew_rollup::{Rollup, RollupSeries, ServiceIdentity};

use super::timeline::{ChangeTimeline, StepCounts};

/// Whether a span of this kind serves a request.
pub fn is_entry_kind(span_kind: u8) -> bool {
    matches!(i32::from(span_kind), kind::SERVER | kind::CONSUMER)
}

/// The traffic of a service by version.
#[derive(Debug, Clone, PartialEq)]
pub struct VersionTraffic {
    pub attribute: VersionAttribute,
    /// Whether rollups tell the versions apart. Otherwise, only spans do.
    pub is_in_rollups: bool,
    /// Whether only server and consumer spans count. All do if there are none of these.
    pub has_entry_spans: bool,
    /// Spans without a version count under the empty string.
    pub(super) versions: BTreeMap<Arc<str>, StepCounts>,
    /// The same with sampling weights.
    pub(super) weighted: BTreeMap<Arc<str>, BTreeMap<usize, f64>>,
    /// Whether the two differ.
    pub is_weighted: bool,
}

impl VersionTraffic {
    pub fn new(attribute: VersionAttribute, is_in_rollups: bool) -> VersionTraffic {
        let (versions, weighted) = (BTreeMap::new(), BTreeMap::new());
        VersionTraffic {
            attribute,
            is_in_rollups,
            has_entry_spans: false,
            versions,
            weighted,
            is_weighted: false,
        }
    }

    /// Adds spans of a version, which are either all server and consumer spans, or none.
    pub fn add(&mut self, version: &str, are_entry_spans: bool, counts: StepCounts, weight: f64) {
        if counts.is_empty() || (self.has_entry_spans && !are_entry_spans) {
            return;
        }
        if are_entry_spans && !std::mem::replace(&mut self.has_entry_spans, true) {
            self.versions.clear();
            self.weighted.clear();
        }
        self.is_weighted |= weight != 1.0;
        let weighted = self.weighted.entry(version.into()).or_default();
        for (step, count) in &counts {
            *weighted.entry(*step).or_default() += *count as f64 * weight;
        }
        let sum = self.versions.entry(version.into()).or_default();
        counts.into_iter().for_each(|(step, count)| *sum.entry(step).or_default() += count);
    }

    fn has_version(&self) -> bool {
        self.versions.keys().any(|version| !version.is_empty())
    }
}

/// The versions of all services: from rollups, and from spans where those have none.
#[derive(Debug, Default)]
pub struct VersionTable {
    pub(super) services: BTreeMap<ServiceIdentity, VersionTraffic>,
    /// The services with series that do not know their version.
    unknown: BTreeSet<ServiceIdentity>,
}

impl VersionTable {
    /// Adds the whole timeline of some services. `operations` needs the version as a dimension.
    pub fn add(
        &mut self,
        timeline: &ChangeTimeline,
        operations: &Rollup,
        is_selected: impl Fn(&ServiceIdentity) -> bool,
    ) {
        let counted = timeline.count_by(operations, |series| match series {
            RollupSeries::Operation { service, kind, detail, .. } if is_selected(service) => {
                let version = detail.dimensions.label_value(SERVICE_VERSION);
                Some((
                    service.clone(),
                    version,
                    is_entry_kind(*kind),
                    series.multiplier().to_bits(),
                ))
            }
            _ => None,
        });
        for ((service, version, are_entry_spans, weight), counts) in counted {
            let Some(version) = version else {
                self.unknown.insert(service);
                continue;
            };
            let new = || VersionTraffic::new(VersionAttribute::SERVICE_VERSION, true);
            let traffic = self.services.entry(service).or_insert_with(new);
            traffic.add(&version, are_entry_spans, counts, f64::from_bits(weight));
        }
    }

    /// The names of the services for which an attribute has to be read from spans.
    pub fn services_to_read(&self, attribute: VersionAttribute) -> BTreeSet<Arc<str>> {
        let is_fallback = attribute != VersionAttribute::SERVICE_VERSION;
        let lacking =
            self.services.iter().filter(|(_, traffic)| is_fallback && !traffic.has_version());
        lacking
            .map(|(service, _)| service)
            .chain(&self.unknown)
            .map(|service| Arc::clone(&service.name))
            .collect()
    }

    /// Whether some of the spans may have a sampling weight.
    pub fn may_have_weights(&self) -> bool {
        !self.unknown.is_empty() || self.services.values().any(|traffic| traffic.is_weighted)
    }

    /// Adds what spans say, for the services whose versions were unknown or absent.
    pub fn fill_in(&mut self, from_spans: BTreeMap<ServiceIdentity, VersionTraffic>) {
        for (service, traffic) in from_spans {
            self.unknown.remove(&service);
            let is_more_complete = traffic.attribute == VersionAttribute::SERVICE_VERSION;
            if is_more_complete
                || !self.services.get(&service).is_some_and(VersionTraffic::has_version)
            {
                self.services.insert(service, traffic);
            }
        }
    }
}
