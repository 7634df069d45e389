//! The processors of Tempo's metrics generator: their dimensions, histogram buckets and multipliers.

use clew_config::yaml;
use clew_wiring::SpanMetricsConfig;
use serde_json::Value;

use super::outcome::{KeyOutcome, MigratedSection};

const DIMENSIONS: &str = "span_metrics.dimensions";
const PREFER_PEER_ADDRESS: &str = "span_metrics.prefer_peer_address";
const WEIGHT_ATTRIBUTE: &str = "querier.query.weight_attribute";

/// Tempo's processors, with the setting for their buckets.
const PROCESSORS: [(&str, &str); 2] = [
    ("span_metrics", "span_metrics.histogram_buckets"),
    ("service_graphs", "span_metrics.service_graph_histogram_buckets"),
];

/// Converts the keys among `leaves` that configure a processor.
pub(super) fn convert(tempo: &Value, leaves: &[(String, Value)]) -> MigratedSection {
    let mut converted = MigratedSection::default();
    let mut dimensions = Vec::new();
    for (processor, buckets_key) in PROCESSORS {
        if let Some((path, attributes)) = converted.effective(leaves, processor, "dimensions") {
            let outcome = add_dimensions(&mut dimensions, attributes);
            converted.outcomes.push((path, outcome));
        }
        if let Some((path, bounds)) = converted.effective(leaves, processor, "histogram_buckets") {
            let outcome = converted.add_buckets(buckets_key, bounds);
            converted.outcomes.push((path, outcome));
        }
    }
    converted.add_multiplier_key(leaves);
    if !dimensions.is_empty() {
        converted.settings.push((DIMENSIONS.to_owned(), dimensions.into()));
    }
    // Only the values of charts have the key `enabled`.
    let is_enabled = tempo["metrics_generator"]["enabled"].as_str().and_then(yaml::as_bool);
    let has_generator = || leaves.iter().any(|(path, _)| path.contains("metrics_generator"));
    if is_enabled.unwrap_or_else(has_generator) {
        converted.settings.push((PREFER_PEER_ADDRESS.to_owned(), true.into()));
        converted.note = Some(format!(
            "{PREFER_PEER_ADDRESS} is set, so that the service graph names databases after their \
             address, as Tempo's metrics generator does"
        ));
    }
    converted
}

/// Where Tempo looks for an option of a processor.
fn paths_by_precedence(processor: &str, option: &str) -> [String; 3] {
    [
        format!("overrides.defaults.metrics_generator.processor.{processor}.{option}"),
        format!("overrides.metrics_generator_processor_{processor}_{option}"),
        format!("metrics_generator.processor.{processor}.{option}"),
    ]
}

impl MigratedSection {
    /// Clew has one attribute for all counts, so that of span metrics wins.
    fn add_multiplier_key(&mut self, leaves: &[(String, Value)]) {
        let paths = PROCESSORS.map(|(name, _)| paths_by_precedence(name, "span_multiplier_key"));
        let mut chosen: Option<&str> = None;
        for path in paths.into_iter().flatten() {
            let Some((_, value)) = leaves.iter().find(|(leaf, _)| *leaf == path) else { continue };
            let outcome = match value.as_str().filter(|name| !name.is_empty()) {
                None => KeyOutcome::Skipped("it names no attribute".to_owned()),
                Some(name) if *chosen.get_or_insert(name) == name => KeyOutcome::Set {
                    key: WEIGHT_ATTRIBUTE.to_owned(),
                    note: "it applies to all counts, also to TraceQL metrics".to_owned(),
                },
                Some(_) => KeyOutcome::Skipped(format!("{WEIGHT_ATTRIBUTE} takes one attribute")),
            };
            self.outcomes.push((path, outcome));
        }
        self.settings.extend(chosen.map(|name| (WEIGHT_ATTRIBUTE.to_owned(), name.into())));
    }

    /// The path and the items of the list that Tempo uses for an option of a processor. An override
    /// replaces the generator's own list.
    fn effective<'a>(
        &mut self,
        leaves: &'a [(String, Value)],
        processor: &str,
        option: &str,
    ) -> Option<(String, &'a [Value])> {
        let mut effective: Option<(String, &[Value])> = None;
        for path in paths_by_precedence(processor, option) {
            let Some((_, value)) = leaves.iter().find(|(leaf, _)| *leaf == path) else { continue };
            let reason = match (&effective, value) {
                (Some((winner, _)), _) => format!("{winner} takes precedence"),
                (None, Value::Array(items)) => {
                    effective = Some((path, items));
                    continue;
                }
                (None, Value::Null) => "it is empty".to_owned(),
                (None, _) => format!("invalid value {value}: use a list"),
            };
            self.outcomes.push((path, KeyOutcome::Skipped(reason)));
        }
        effective
    }

    fn add_buckets(&mut self, key: &str, bounds: &[Value]) -> KeyOutcome {
        if bounds.is_empty() {
            return KeyOutcome::Skipped(format!("it is empty, so {key} keeps its default"));
        }
        let seconds = |bound: &Value| {
            bound.as_str().and_then(yaml::as_number).map_or_else(|| bound.clone(), Value::Number)
        };
        self.settings.push((key.to_owned(), bounds.iter().map(seconds).collect()));
        KeyOutcome::Set { key: key.to_owned(), note: String::new() }
    }
}

/// Adds only the attributes that Clew accepts, because one invalid name would fail the whole list.
fn add_dimensions(dimensions: &mut Vec<String>, attributes: &[Value]) -> KeyOutcome {
    let (mut refusals, mut has_accepted) = (Vec::new(), false);
    for attribute in attributes {
        let Some(name) = attribute.as_str().filter(|name| !name.contains(['$', '{'])) else {
            refusals.push(format!("left out {attribute}: it is not the name of an attribute"));
            continue;
        };
        let mut candidate =
            SpanMetricsConfig { dimensions: dimensions.clone(), ..SpanMetricsConfig::default() };
        if !dimensions.iter().any(|known| known == name) {
            candidate.dimensions.push(name.to_owned());
        }
        match candidate.validation_error() {
            Some(error) => refusals.push(format!("left out {name}: {error}")),
            None => (*dimensions, has_accepted) = (candidate.dimensions, true),
        }
    }
    if has_accepted {
        refusals.insert(0, "one list for span metrics and the service graph".to_owned());
        KeyOutcome::Set { key: DIMENSIONS.to_owned(), note: refusals.join("; ") }
    } else if refusals.is_empty() {
        KeyOutcome::Skipped("it is empty".to_owned())
    } else {
        KeyOutcome::Skipped(refusals.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::migrate::tests::converted;

    #[test]
    fn dimensions_are_joined_and_overrides_take_precedence() {
        let (yaml, report) = converted(
            "
metrics_generator:
  processor:
    span_metrics: {dimensions: [replaced], histogram_buckets: [0.1, 1, 60]}
    service_graphs: {dimensions: [region, span.kind, tier], histogram_buckets: [9]}
overrides:
  defaults:
    metrics_generator:
      processor:
        span_metrics: {dimensions: [http.route, region]}
        service_graphs: {histogram_buckets: [0.5, 30]}
",
        );
        let expected = json!({
            "dimensions": ["http.route", "region", "tier"], "prefer_peer_address": true,
            "histogram_buckets": [0.1, 1, 60], "service_graph_histogram_buckets": [0.5, 30],
        });
        assert_eq!(yaml["span_metrics"], expected, "{report}");
        for part in ["dimensions takes precedence", "left out span.kind", PREFER_PEER_ADDRESS] {
            assert!(report.contains(part), "{part}\n{report}");
        }
    }

    #[test]
    fn flat_overrides_are_read_and_invalid_buckets_are_reported() {
        let (yaml, report) = converted(
            "overrides:\n  metrics_generator_processor_span_metrics_dimensions: [region]\n  \
             metrics_generator_processor_span_metrics_histogram_buckets: [-1]\n",
        );
        assert_eq!(
            yaml["span_metrics"],
            json!({"dimensions": ["region"], "prefer_peer_address": true})
        );
        assert!(report.contains("invalid bound"), "{report}");
    }

    #[test]
    fn the_multiplier_key_becomes_the_weight_attribute() {
        let text = "metrics_generator: {processor: {span_metrics: {span_multiplier_key: X-SampleRatio}, \
                    service_graphs: {span_multiplier_key: other}}}";
        let (yaml, report) = converted(text);
        assert_eq!(yaml["querier"]["query"]["weight_attribute"], "X-SampleRatio");
        assert!(report.contains("takes one attribute"), "{report}");
    }

    #[test]
    fn without_a_generator_there_are_no_names_to_keep() {
        assert_eq!(converted("server: {http_listen_port: 3100}").0["span_metrics"], Value::Null);
    }
}
