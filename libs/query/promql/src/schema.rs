//! The labels and histogram bounds under which rollup series are exposed, as far as settings and
//! the query decide them.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use clew_rollup::{
    ConnectionType, DEFAULT_DIMENSIONS, Dimensions, NamePrecision, OVERFLOW_NAME, RollupSeries,
    SeriesFamily, SeriesStats, ServiceIdentity,
};
use clew_traceql::{AttributeScope, Static};

use crate::histogram::BUCKET_LABEL;
use crate::labels::{Labels, NAME};
use crate::metric::{
    BucketLayout, MetricDefinition, MetricQuantity, QuantityCounts, metrics_for_series,
};
use crate::selector::SeriesSelector;

const SECOND: f64 = 1e9;
const MILLISECOND: f64 = 1e6;

pub(crate) const SPAN_NAME: &str = "span_name";

/// The label for the service: Tempo's, and the connector's.
pub(crate) const SERVICE_LABELS: [&str; 2] = ["service", "service_name"];

/// The label of series that stand for several others: Tempo's, and the connector's.
pub(crate) const OVERFLOW_LABELS: [&str; 2] = ["metric_overflow", "otel_metric_overflow"];

const OPERATION_LABELS: &[&str] =
    &["service", "service_name", "service_namespace", SPAN_NAME, "span_kind", "status_code"];

const CALL_LABELS: &[&str] = &[
    "client",
    "client_service_namespace",
    "server",
    "server_service_namespace",
    "connection_type",
];

/// Kinds and status codes in the order of OTLP, each as a label value and in TraceQL.
pub const KINDS: [(&str, &str); 6] = [
    ("SPAN_KIND_UNSPECIFIED", "unspecified"),
    ("SPAN_KIND_INTERNAL", "internal"),
    ("SPAN_KIND_SERVER", "server"),
    ("SPAN_KIND_CLIENT", "client"),
    ("SPAN_KIND_PRODUCER", "producer"),
    ("SPAN_KIND_CONSUMER", "consumer"),
];

pub const CODES: [(&str, &str); 3] =
    [("STATUS_CODE_UNSET", "unset"), ("STATUS_CODE_OK", "ok"), ("STATUS_CODE_ERROR", "error")];

/// The default buckets of the span metrics connector, which end at 15 seconds, and eight more.
const CONNECTOR_MILLIS: [u64; 24] = [
    2, 4, 6, 8, 10, 50, 100, 200, 400, 800, 1_000, 1_400, 2_000, 5_000, 10_000, 15_000, 30_000,
    60_000, 120_000, 240_000, 480_000, 960_000, 1_920_000, 3_840_000,
];

/// An attribute that is exposed as a label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DimensionLabel {
    pub attribute: Arc<str>,
    pub label: String,
}

/// Which dimensions are labels, and the bounds of histograms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MetricSchema {
    dimensions: Vec<DimensionLabel>,
    /// Upper bounds in nanoseconds without `+Inf`, by [`BucketLayout`].
    bounds: [Vec<u64>; 3],
}

impl Default for MetricSchema {
    fn default() -> MetricSchema {
        MetricSchema::new(&[], &[], &[])
    }
}

impl MetricSchema {
    /// Bounds are ascending. Without any, they are those of Tempo, and go on doubling to about an
    /// hour, because a quantile cannot exceed the highest one. Series that are never slow need these
    /// buckets, too: otherwise, `sum by (le)` would leave their requests out of them.
    pub fn new(
        dimensions: &[Arc<str>],
        span_buckets: &[Duration],
        call_buckets: &[Duration],
    ) -> MetricSchema {
        let nanos = |bound: &Duration| u64::try_from(bound.as_nanos()).unwrap_or(u64::MAX);
        let or_doubling = |bounds: &[Duration], first: u64, count: u32| match bounds {
            [] => (0..count).map(|at| first << at).collect(),
            _ => bounds.iter().map(nanos).collect(),
        };
        let bounds = [
            or_doubling(span_buckets, 2_000_000, 22),
            or_doubling(call_buckets, 100_000_000, 16),
            CONNECTOR_MILLIS.map(|millis| millis * 1_000_000).into(),
        ];
        let mut schema = MetricSchema { dimensions: Vec::new(), bounds };
        dimensions.iter().for_each(|attribute| schema.add_dimension(attribute));
        schema
    }

    /// Adds those of the default dimensions whose labels a query names.
    pub(crate) fn add_default_dimensions(&mut self, is_named: impl Fn(&str) -> bool) {
        let named = DEFAULT_DIMENSIONS.into_iter().filter(|name| is_named(&label_name(name)));
        named.for_each(|attribute| self.add_dimension(attribute));
    }

    /// Of several attributes with the same label, the first one counts.
    fn add_dimension(&mut self, attribute: &str) {
        let label = label_name(attribute);
        if self.dimensions.iter().all(|known| known.label != label) {
            self.dimensions.push(DimensionLabel { attribute: attribute.into(), label });
        }
    }

    pub fn dimensions(&self) -> &[DimensionLabel] {
        &self.dimensions
    }

    pub(crate) fn bounds(&self, layout: BucketLayout) -> &[u64] {
        &self.bounds[layout as usize]
    }

    /// The labels that tell the series of a family apart.
    pub(crate) fn label_names(&self, family: SeriesFamily) -> impl Iterator<Item = &str> {
        let fixed = if family == SeriesFamily::Calls { CALL_LABELS } else { OPERATION_LABELS };
        fixed.iter().copied().chain(self.dimensions.iter().map(|dimension| &*dimension.label))
    }

    /// The labels of a rollup series, without the metric's name. Unknown dimensions are left out.
    pub(crate) fn labels(&self, series: &RollupSeries, is_connector: bool) -> Labels {
        let mut pairs: Vec<(Cow<'static, str>, Arc<str>)> = Vec::with_capacity(8);
        let mut add_service = |service: &ServiceIdentity, [name, namespace]: [&'static str; 2]| {
            pairs.push((name.into(), Arc::clone(&service.name)));
            pairs.push((namespace.into(), Arc::clone(&service.namespace)));
        };
        let is_overflow = match series {
            RollupSeries::Operation { service, name, kind, status, detail } => {
                let service_label = SERVICE_LABELS[usize::from(is_connector)];
                add_service(service, [service_label, "service_namespace"]);
                pairs.push((SPAN_NAME.into(), Arc::clone(name)));
                pairs.push(("span_kind".into(), enum_label(&KINDS, *kind)));
                pairs.push(("status_code".into(), enum_label(&CODES, *status)));
                detail.precision == NamePrecision::Overflow
            }
            RollupSeries::Call { client, server, connection, .. } => {
                add_service(client, ["client", "client_service_namespace"]);
                add_service(server, ["server", "server_service_namespace"]);
                pairs.push(("connection_type".into(), connection_name(*connection).into()));
                &*server.name == OVERFLOW_NAME
            }
            _ => true,
        };
        if is_overflow {
            pairs.push((OVERFLOW_LABELS[usize::from(is_connector)].into(), "true".into()));
        }
        if let Some(dimensions) = dimensions_of(series) {
            pairs.extend(self.dimensions.iter().filter_map(
                |DimensionLabel { attribute, label }| {
                    Some((label.clone().into(), dimensions.label_value(attribute)?))
                },
            ));
        }
        Labels::new(pairs)
    }

    /// The one series that stands for all that have the same labels as this one.
    pub fn canonical_series(&self, series: &RollupSeries) -> RollupSeries {
        let mut series = series.clone();
        if let RollupSeries::Operation { detail, .. } | RollupSeries::Call { detail, .. } =
            &mut series
        {
            if detail.precision == NamePrecision::Pattern {
                detail.precision = NamePrecision::Exact;
            }
            let values = self.dimensions.iter().map(|DimensionLabel { attribute, .. }| {
                let value = detail.dimensions.label_value(attribute).unwrap_or_default();
                (AttributeScope::Resource, &**attribute, Static::String(value))
            });
            detail.dimensions = Dimensions::new(values, 1.0);
        }
        series
    }

    /// The Prometheus series that a rollup series is exposed as, with the values that `stats` adds
    /// to their counters, multiplied by the sampling weight. On request, this includes the metric names
    /// of the span metrics connector.
    pub fn expose(
        &self,
        series: &RollupSeries,
        (stats, weight): (&SeriesStats, f64),
        with_connector_names: bool,
    ) -> Vec<(Labels, f64)> {
        let (mut measured, mut exposed) =
            (MinuteQuantities::new(series, stats, weight, self), Vec::new());
        let mut labels = LazySeriesLabels::new(series, self);
        for definition in metrics_for_series(series) {
            if !definition.is_alias() || with_connector_names && definition.is_connector_metric() {
                let metric = ExposedMetric::new(definition, self);
                let named = labels.of(definition).with(NAME.into(), Arc::clone(&metric.name));
                for (bound, quantity) in metric.samples {
                    exposed.push((named.with(BUCKET_LABEL.into(), bound), measured.get(quantity)));
                }
            }
        }
        exposed
    }
}

/// The label for an attribute. As in Tempo, it gets a prefix if it would replace another label.
fn label_name(attribute: &str) -> String {
    let name = attribute.replace(|letter: char| !letter.is_ascii_alphanumeric(), "_");
    let taken = [OPERATION_LABELS, CALL_LABELS, &OVERFLOW_LABELS, &[NAME, BUCKET_LABEL]];
    if taken.iter().any(|labels| labels.contains(&name.as_str())) {
        format!("__{name}")
    } else if name.starts_with(|letter: char| letter.is_ascii_digit()) {
        format!("_{name}")
    } else {
        name
    }
}

pub(crate) const fn dimensions_of(series: &RollupSeries) -> Option<&Dimensions> {
    match series {
        RollupSeries::Operation { detail, .. } | RollupSeries::Call { detail, .. } => {
            Some(&detail.dimensions)
        }
        _ => None,
    }
}

/// The labels of a rollup series, built once for Tempo's metrics and once for the connector's.
pub(crate) struct LazySeriesLabels<'a> {
    pub(crate) series: &'a RollupSeries,
    pub(crate) schema: &'a MetricSchema,
    built: [Option<Labels>; 2],
}

impl<'a> LazySeriesLabels<'a> {
    /// Work units for building and matching them, apart from the selector's own.
    pub(crate) const WORK: usize = 100;

    pub(crate) const fn new(series: &'a RollupSeries, schema: &'a MetricSchema) -> Self {
        LazySeriesLabels { series, schema, built: [None, None] }
    }

    pub(crate) fn of(&mut self, metric: &MetricDefinition) -> &Labels {
        let is_connector = metric.is_connector_metric();
        let labels = &mut self.built[usize::from(is_connector)];
        labels.get_or_insert_with(|| self.schema.labels(self.series, is_connector))
    }
}

/// A metric with the bounds of its buckets.
#[derive(Debug)]
pub(crate) struct ExposedMetric {
    pub(crate) definition: &'static MetricDefinition,
    pub(crate) name: Arc<str>,
    /// The label `le` and the quantity of each bucket. Other metrics have one entry without a bound.
    pub(crate) samples: Vec<(Arc<str>, MetricQuantity)>,
}

impl ExposedMetric {
    pub(crate) fn new(definition: &'static MetricDefinition, schema: &MetricSchema) -> Self {
        let samples = match definition.counts {
            QuantityCounts::One(quantity) => vec![(Arc::default(), quantity)],
            QuantityCounts::Presence => vec![(Arc::default(), MetricQuantity::Count)],
            QuantityCounts::Buckets(layout) => {
                let unit = if layout == BucketLayout::Connector { MILLISECOND } else { SECOND };
                let bounds = schema.bounds(layout).iter().map(|nanos| *nanos as f64 / unit);
                let texts = bounds.map(|bound| bound.to_string()).chain(["+Inf".to_owned()]);
                let bucket =
                    |(at, text): (_, String)| (text.into(), MetricQuantity::UpTo(layout, at));
                texts.enumerate().map(bucket).collect()
            }
        };
        ExposedMetric { definition, name: definition.name.into(), samples }
    }

    /// The positions of the samples that a selector matches in a series with these labels.
    pub(crate) fn matching_samples(
        &self,
        labels: &Labels,
        selector: &SeriesSelector,
    ) -> Vec<usize> {
        let matches = |at: &usize| {
            selector.may_match(|label| match label {
                NAME => Some(&*self.name),
                BUCKET_LABEL => Some(&*self.samples[*at].0),
                _ => Some(labels.get(label)),
            })
        };
        match selector.constrains(BUCKET_LABEL) {
            true => (0..self.samples.len()).filter(matches).collect(),
            false if matches(&0) => (0..self.samples.len()).collect(),
            false => Vec::new(),
        }
    }

    /// Work units for [`ExposedMetric::matching_samples`].
    pub(crate) fn match_work(&self, selector: &SeriesSelector) -> usize {
        let times = if selector.constrains(BUCKET_LABEL) { self.samples.len() } else { 1 };
        LazySeriesLabels::WORK + times * selector.match_work()
    }
}

/// The label value for the number of a kind or a status code. An unknown one counts as 0.
fn enum_label(names: &[(&'static str, &str)], number: u8) -> Arc<str> {
    names.get(usize::from(number)).unwrap_or(&names[0]).0.into()
}

/// Grafana takes a server for instrumented only if this is empty or `messaging_system`, so direct
/// calls must not get a name.
/// The value of the label `connection_type`.
pub const fn connection_name(connection: ConnectionType) -> &'static str {
    match connection {
        ConnectionType::Direct => "",
        ConnectionType::Messaging => "messaging_system",
        ConnectionType::Database => "database",
        ConnectionType::Virtual => "virtual_node",
    }
}

/// The quantities of one series in one minute, as they were before senders sampled. Its histogram is
/// read only once.
pub(crate) struct MinuteQuantities<'a> {
    stats: &'a SeriesStats,
    schema: &'a MetricSchema,
    factor: f64,
    histogram: Option<(BucketLayout, Vec<f64>)>,
}

impl<'a> MinuteQuantities<'a> {
    pub(crate) const fn new(
        series: &RollupSeries,
        stats: &'a SeriesStats,
        weight: f64,
        schema: &'a MetricSchema,
    ) -> MinuteQuantities<'a> {
        // This sum has every call once per side.
        let has_both_sides = matches!(series, RollupSeries::Other(SeriesFamily::Calls));
        let factor = if has_both_sides { weight / 2.0 } else { weight };
        MinuteQuantities { stats, schema, factor, histogram: None }
    }

    /// The quantities of `count` events that are distributed like those of a sample.
    pub(crate) fn estimate(sample: &'a SeriesStats, count: f64, schema: &'a MetricSchema) -> Self {
        let factor = count / sample.count.max(1) as f64;
        MinuteQuantities { stats: sample, schema, factor, histogram: None }
    }

    pub(crate) fn get(&mut self, quantity: MetricQuantity) -> f64 {
        let stats = self.stats;
        let value = match quantity {
            MetricQuantity::Count => stats.count as f64,
            MetricQuantity::Errors => stats.errors as f64,
            // As in Tempo, these are the bytes that have arrived.
            MetricQuantity::Bytes => return stats.bytes as f64,
            MetricQuantity::Seconds => stats.nanos as f64 / SECOND,
            MetricQuantity::Milliseconds => stats.nanos as f64 / MILLISECOND,
            MetricQuantity::UpTo(layout, at) => {
                if self.histogram.as_ref().is_none_or(|(known, _)| *known != layout) {
                    let counts = cumulative_counts(stats, self.schema.bounds(layout));
                    self.histogram = Some((layout, counts));
                }
                self.histogram.as_ref().map_or(0.0, |(_, counts)| counts[at])
            }
        };
        value * self.factor
    }
}

/// The cumulative counts at each bound, and then the total. If a bound is within a bucket, its
/// durations count as evenly distributed.
fn cumulative_counts(stats: &SeriesStats, bounds: &[u64]) -> Vec<f64> {
    // Whole counts and shares are kept apart, so that rounding cannot affect the higher bounds.
    let (mut counts, mut shares) = (vec![0.0; bounds.len() + 1], vec![0.0; bounds.len() + 1]);
    for (low, high, count) in stats.durations.buckets() {
        let mut at = bounds.partition_point(|bound| *bound < low);
        while let Some(bound) = bounds.get(at).filter(|bound| **bound < high) {
            shares[at] += (bound - low + 1) as f64 / (high - low + 1) as f64 * count as f64;
            at += 1;
        }
        counts[at] += count as f64;
    }
    let mut below = 0.0;
    for (count, share) in counts.iter_mut().zip(shares) {
        below += *count;
        *count = below + share;
    }
    counts
}

#[cfg(test)]
mod tests;
