//! The traffic of each version of each service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_model::semconv::{ENVIRONMENT_ATTRIBUTES, SERVICE_VERSION, VersionAttribute};
use clew_rollup::{Rollup, RollupSeries, SeriesDetail};

use super::timeline::{ChangeTimeline, StepCounts};

/// The numbers of the span kinds `server` and `consumer` in OTLP.
const ENTRY_KINDS: [u8; 2] = [2, 5];

pub(super) fn is_entry_kind(kind: u8) -> bool {
    ENTRY_KINDS.contains(&kind)
}

/// A service in one environment.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServiceDeployment {
    pub service: Arc<str>,
    /// Empty if its spans name none.
    pub environment: Arc<str>,
}

/// The traffic of a deployment by version.
#[derive(Debug, Clone, PartialEq)]
pub struct VersionTraffic {
    pub attribute: VersionAttribute,
    /// Whether rollups tell the versions apart. Otherwise, only spans do.
    pub is_in_rollups: bool,
    /// Whether only server and consumer spans count. All do if there are none of these.
    pub has_entry_spans: bool,
    /// Spans without a version count under the empty string.
    pub(super) versions: BTreeMap<Arc<str>, StepCounts>,
}

impl VersionTraffic {
    pub const fn new(attribute: VersionAttribute, is_in_rollups: bool) -> VersionTraffic {
        let versions = BTreeMap::new();
        VersionTraffic { attribute, is_in_rollups, has_entry_spans: false, versions }
    }

    /// Adds spans of a version, which are either all server and consumer spans, or none.
    pub fn add(&mut self, version: &str, are_entry_spans: bool, counts: StepCounts) {
        if counts.is_empty() || (self.has_entry_spans && !are_entry_spans) {
            return;
        }
        if are_entry_spans && !std::mem::replace(&mut self.has_entry_spans, true) {
            self.versions.clear();
        }
        let sum = self.versions.entry(version.into()).or_default();
        counts.into_iter().for_each(|(step, count)| *sum.entry(step).or_default() += count);
    }

    fn has_version(&self) -> bool {
        self.versions.keys().any(|version| !version.is_empty())
    }
}

/// The versions of all deployments: from rollups, and from spans where those have none.
#[derive(Debug, Default)]
pub struct VersionTable {
    pub(super) deployments: BTreeMap<ServiceDeployment, VersionTraffic>,
    /// The services with series that do not know their version.
    unknown: BTreeSet<Arc<str>>,
}

impl VersionTable {
    /// `operations` needs the environment and the version as dimensions.
    pub fn from_rollup(timeline: &ChangeTimeline, operations: &Rollup, only: Option<&str>) -> Self {
        let counted = timeline.count_by(operations, |series| match series {
            RollupSeries::Operation { service, kind, detail, .. }
                if only.is_none_or(|only| *only == *service.name) =>
            {
                let labels = environment_and_version(detail);
                Some((Arc::clone(&service.name), labels, is_entry_kind(*kind)))
            }
            _ => None,
        });
        let mut table = VersionTable::default();
        for ((service, labels, are_entry_spans), counts) in counted {
            let Some((environment, version)) = labels else {
                table.unknown.insert(service);
                continue;
            };
            let new = || VersionTraffic::new(VersionAttribute::SERVICE_VERSION, true);
            let traffic = table.deployments.entry(ServiceDeployment { service, environment });
            traffic.or_insert_with(new).add(&version, are_entry_spans, counts);
        }
        table
    }

    /// The services for which an attribute has to be read from spans.
    pub fn services_to_read(&self, attribute: VersionAttribute) -> BTreeSet<Arc<str>> {
        let mut services = self.unknown.clone();
        if attribute != VersionAttribute::SERVICE_VERSION {
            let lacking = self.deployments.iter().filter(|(_, traffic)| !traffic.has_version());
            services.extend(lacking.map(|(deployment, _)| Arc::clone(&deployment.service)));
        }
        services
    }

    /// Adds what spans say, for the deployments whose versions were unknown or absent.
    pub fn fill_in(&mut self, from_spans: BTreeMap<ServiceDeployment, VersionTraffic>) {
        let services = BTreeSet::from_iter(from_spans.keys().map(|key| Arc::clone(&key.service)));
        for (deployment, traffic) in from_spans {
            let is_more_complete = traffic.attribute == VersionAttribute::SERVICE_VERSION;
            if is_more_complete
                || !self.deployments.get(&deployment).is_some_and(VersionTraffic::has_version)
            {
                self.deployments.insert(deployment, traffic);
            }
        }
        self.unknown.retain(|service| !services.contains(service));
    }
}

/// Each is empty if the spans lack it. `None` if the series does not know them.
pub(super) fn environment_and_version(detail: &SeriesDetail) -> Option<(Arc<str>, Arc<str>)> {
    let label = |name| detail.dimensions.label_value(name);
    label(ENVIRONMENT_ATTRIBUTES[0]).zip(label(SERVICE_VERSION))
}
