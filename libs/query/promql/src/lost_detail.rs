//! Warns when a result depends on detail that rollups do not have.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{NamePrecision, OVERFLOW_NAME, RollupSeries, stored_pattern};

use crate::histogram::BUCKET_LABEL;
use crate::labels::NAME;
use crate::metric::MetricDefinition;
use crate::pushdown::RequiredLabels;
use crate::schema::{LazySeriesLabels, OVERFLOW_LABELS, SPAN_NAME, dimensions_of};

/// Number of services that a warning names.
const NAMED_MAX: usize = 10;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum DetailLoss {
    IdsReplaced,
    NamesDropped,
    ServersDropped,
    /// The dimension with this attribute is unknown.
    Dimension(Arc<str>),
    /// The sampling weight is unknown.
    Weights,
    /// Series were added up beyond services.
    Services,
}

/// The losses that affect a result, each with the first of its services.
#[derive(Debug, Default)]
pub(crate) struct LostDetail(BTreeMap<DetailLoss, BTreeSet<Arc<str>>>);

impl LostDetail {
    /// Records what a series lacks of the labels that are demanded of a metric, unless the labels
    /// that it does have rule it out. `is_without_ids` says that IDs are replaced by a setting.
    pub(crate) fn check(
        &mut self,
        labels: &mut LazySeriesLabels<'_>,
        metric: &MetricDefinition,
        demand: RequiredLabels<'_>,
        is_without_ids: bool,
    ) {
        let (series, schema) = (labels.series, labels.schema);
        let mut losses: Vec<(DetailLoss, &str)> = Vec::new();
        let service = match series {
            RollupSeries::Other(family) if *family == metric.family() => {
                if !metric.includes(series)
                    || schema.label_names(*family).any(|label| demand.needs(label))
                {
                    self.0.entry(DetailLoss::Services).or_default();
                }
                return;
            }
            _ if !metric.includes(series) => return,
            RollupSeries::Operation { service, name, detail, .. } => {
                let may_stand_for_selected = || {
                    let selected = demand.selector.values(SPAN_NAME);
                    selected.is_none_or(|all| all.iter().any(|one| stored_pattern(one) == **name))
                };
                match detail.precision {
                    NamePrecision::Exact => {}
                    _ if !demand.needs(SPAN_NAME) => {}
                    NamePrecision::Overflow => losses.push((DetailLoss::NamesDropped, SPAN_NAME)),
                    NamePrecision::Pattern if is_without_ids || !may_stand_for_selected() => {}
                    NamePrecision::Pattern => losses.push((DetailLoss::IdsReplaced, SPAN_NAME)),
                }
                service
            }
            RollupSeries::Call { client, server, .. } if &*server.name == OVERFLOW_NAME => {
                let lost = ["server", "server_service_namespace"].into_iter();
                let needed = lost.filter(|label| demand.needs(label));
                losses.extend(needed.map(|label| (DetailLoss::ServersDropped, label)));
                client
            }
            RollupSeries::Call { client, .. } => client,
            _ => return,
        };
        for dimension in schema.dimensions().iter().filter(|one| demand.needs(&one.label)) {
            if dimensions_of(series)
                .is_some_and(|all| all.label_value(&dimension.attribute).is_none())
            {
                losses.push((DetailLoss::Dimension(dimension.attribute.clone()), &dimension.label));
            }
        }
        if series.weight().is_none() {
            losses.push((DetailLoss::Weights, ""));
        }
        if losses.is_empty() {
            return;
        }
        let known = labels.of(metric);
        let is_open = |label: &str| {
            [NAME, BUCKET_LABEL].contains(&label)
                || OVERFLOW_LABELS.contains(&label)
                || losses.iter().any(|(_, lost)| *lost == label)
        };
        if demand.selector.may_match(|label| (!is_open(label)).then(|| known.get(label))) {
            for (loss, _) in losses {
                let services = self.0.entry(loss).or_default();
                services.insert(Arc::clone(&service.name));
                // One more than is named shows that there are others.
                if services.len() > NAMED_MAX + 1 {
                    services.pop_last();
                }
            }
        }
    }

    pub(crate) fn warnings(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(loss, services)| {
            let named = services.iter().take(NAMED_MAX).map(|name| format!("{name:?}"));
            let others = (services.len() > NAMED_MAX).then(|| "and others".to_owned());
            let services = named.chain(others).collect::<Vec<_>>().join(", ");
            match loss {
                DetailLoss::IdsReplaced => format!(
                    "too many span names in {services}: IDs in them were replaced with *. Totals \
                     per service are exact. Move IDs from span names to attributes"
                ),
                DetailLoss::NamesDropped => format!(
                    "too many span names in {services}: the rarest count as \
                     span_name=\"{OVERFLOW_NAME}\". Totals per service are exact. Move the \
                     variable parts of span names to attributes"
                ),
                DetailLoss::ServersDropped => format!(
                    "too many servers are called by {services}: the rarest count as \
                     server=\"{OVERFLOW_NAME}\". Name them with the attribute peer.service"
                ),
                DetailLoss::Dimension(attribute) => format!(
                    "{attribute} is unknown for some spans of {services}, which count without \
                     that label: it has too many values, or was not a dimension when they were \
                     stored. Select a later range, or use TraceQL metrics"
                ),
                DetailLoss::Weights => format!(
                    "too many series in {services}: some spans have lost their sampling weights, \
                     and count only once. Use fewer different sampling rates, or TraceQL metrics"
                ),
                DetailLoss::Services => {
                    "some series exceeded the limits of rollups and only count \
                     in a sum with metric_overflow=\"true\", so any service or edge may be \
                     incomplete. Keep IDs out of the names of services, peers and spans"
                        .to_owned()
                }
            }
        })
    }
}
