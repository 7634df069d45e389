//! Settings of the metrics from spans. They belong to no single role: ingesters, compactors and
//! queriers must all count spans the same way.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::time::parse_duration;
use clew_rollup::DIMENSIONS_MAX;
use serde::{Deserialize, Serialize};

/// Maximum number of bounds of a histogram. Each is a series for every operation or edge.
const BUCKETS_MAX: usize = 64;

/// Maximum length of an attribute's name, which is stored with every series.
const ATTRIBUTE_BYTES_MAX: usize = 128;

const BUILT_IN_LABELS: [&str; 14] = [
    "client",
    "client_service_namespace",
    "connection_type",
    "le",
    "metric_overflow",
    "otel_metric_overflow",
    "server",
    "server_service_namespace",
    "service",
    "service_name",
    "service_namespace",
    "span_kind",
    "span_name",
    "status_code",
];

/// Span metrics and the service graph.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SpanMetricsConfig {
    /// Up to 16 attributes of resources or spans that become labels of span metrics and of the
    /// service graph: `http.route` becomes `http_route`. Applies to new spans. Use the same value
    /// on all nodes.
    pub dimensions: Vec<String>,
    /// In the service graph, name a database after its address even if it has a name, as Tempo
    /// does. Applies to new spans. Use the same value on all nodes.
    pub prefer_peer_address: bool,
    /// Up to 64 upper bounds of the buckets of `traces_spanmetrics_latency`, as durations or in
    /// seconds. Also applies to stored data. Empty: from 2ms to 4194.304s, each twice the previous
    /// one.
    pub histogram_buckets: Vec<BucketBound>,
    /// The same for the histograms of the service graph. Empty: from 100ms to 3276.8s, each twice
    /// the previous one.
    pub service_graph_histogram_buckets: Vec<BucketBound>,
}

impl SpanMetricsConfig {
    /// The first invalid setting, with its key.
    pub fn validation_error(&self) -> Option<String> {
        let too_many = |bounds: &[BucketBound]| {
            let count = bounds.len();
            (count > BUCKETS_MAX).then(|| format!("{count} bounds: use at most {BUCKETS_MAX}"))
        };
        let errors = [
            ("dimensions", dimensions_error(&self.dimensions)),
            ("histogram_buckets", too_many(&self.histogram_buckets)),
            ("service_graph_histogram_buckets", too_many(&self.service_graph_histogram_buckets)),
        ];
        errors.into_iter().find_map(|(key, error)| Some(format!("span_metrics.{key}: {}", error?)))
    }
}

fn dimensions_error(attributes: &[String]) -> Option<String> {
    if attributes.len() > DIMENSIONS_MAX {
        return Some(format!("{} attributes: use at most {DIMENSIONS_MAX}", attributes.len()));
    }
    let mut labels = BTreeMap::new();
    attributes.iter().find_map(|attribute| {
        let label = label_name(attribute);
        let problem = if attribute.is_empty() || attribute.len() > ATTRIBUTE_BYTES_MAX {
            format!("use a name of 1 to {ATTRIBUTE_BYTES_MAX} bytes")
        } else if attribute.contains(char::is_control) {
            "it contains a control character".to_owned()
        } else if label.starts_with("__") {
            format!("its label would be {label}, but Prometheus reserves names that start with __")
        } else if BUILT_IN_LABELS.contains(&label.as_str()) {
            format!("{label} is a built-in label")
        } else {
            let other = labels.insert(label.clone(), attribute)?;
            format!("{other:?} already becomes the label {label}")
        };
        Some(format!("invalid attribute {attribute:?}: {problem}"))
    })
}

/// The Prometheus label for an attribute.
fn label_name(attribute: &str) -> String {
    let prefix = attribute.starts_with(|c: char| c.is_ascii_digit()).then_some('_');
    let sanitized = attribute.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' });
    prefix.into_iter().chain(sanitized).collect()
}

/// The upper bound of a histogram bucket: a duration, or a number of seconds as in Tempo.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct BucketBound(Duration);

impl BucketBound {
    /// The distinct durations, ascending.
    pub(crate) fn sorted(bounds: &[BucketBound]) -> Vec<Duration> {
        let mut durations: Vec<Duration> = bounds.iter().map(|bound| bound.0).collect();
        durations.sort_unstable();
        durations.dedup();
        durations
    }
}

impl TryFrom<String> for BucketBound {
    type Error = String;

    fn try_from(text: String) -> Result<BucketBound, String> {
        let duration = match text.trim().parse() {
            Ok(seconds) => Duration::try_from_secs_f64(seconds).ok(),
            Err(_) => parse_duration(&text).ok(),
        };
        let is_valid = |bound: &Duration| u64::try_from(bound.as_nanos()).is_ok_and(|n| n > 0);
        duration.filter(is_valid).map(BucketBound).ok_or_else(|| {
            format!(
                "invalid bound {text:?}: use a positive duration such as 250ms, or seconds such \
                 as 0.25; +Inf is always added"
            )
        })
    }
}

impl From<BucketBound> for String {
    fn from(bound: BucketBound) -> String {
        format!("{}s", bound.0.as_secs_f64())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Config;

    fn load(setting: &str) -> Result<Config, String> {
        let loaded = clew_config::load(None, Vec::new(), &[format!("span_metrics.{setting}")]);
        let config: Config = loaded.map_err(|error| error.to_string())?.config;
        config.check().map_err(|error| error.to_string())?;
        Ok(config)
    }

    #[test]
    fn bounds_are_durations_or_seconds_in_any_order() {
        let bounds = load("histogram_buckets=[2m, 0.3, 300ms, 5e-4]").unwrap().span_metrics;
        let expected = [500, 300_000, 120_000_000].map(Duration::from_micros);
        assert_eq!(BucketBound::sorted(&bounds.histogram_buckets), expected);
        for bound in bounds.histogram_buckets {
            assert_eq!(BucketBound::try_from(String::from(bound)), Ok(bound));
        }
    }

    #[test]
    fn invalid_settings_are_refused_with_the_cause() {
        let numbers = |count: usize| Vec::from_iter((1..=count).map(|n| n.to_string())).join(",");
        for (setting, cause) in [
            ("dimensions=http.route,http_route", "already becomes the label http_route"),
            ("dimensions=service.name", "service_name is a built-in label"),
            ("dimensions=__name__", "Prometheus reserves"),
            ("dimensions=a\u{1f}b", "control character"),
            (&format!("dimensions={}", numbers(DIMENSIONS_MAX + 1)), "use at most 16"),
            (&format!("histogram_buckets={}", numbers(BUCKETS_MAX + 1)), "use at most 64"),
            ("histogram_buckets=0", "positive duration"),
            ("histogram_buckets=-1", "positive duration"),
            ("service_graph_histogram_buckets=+Inf", "+Inf is always added"),
        ] {
            let error = load(setting).unwrap_err();
            assert!(error.contains("span_metrics.") && error.contains(cause), "{setting}: {error}");
        }
    }
}
