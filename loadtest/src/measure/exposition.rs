//! Reads samples from the Prometheus text format.

use std::collections::BTreeMap;

/// Sample values, keyed by the value of one label.
pub(crate) type ValuesByLabel = BTreeMap<String, f64>;

/// The sum of all samples of a metric.
pub(crate) fn metric_total(text: &str, name: &str) -> f64 {
    sum_by_label(text, name, None).values().sum()
}

/// The samples of a metric in the Prometheus text format, added up by a label.
pub(crate) fn sum_by_label(text: &str, name: &str, label: Option<&str>) -> ValuesByLabel {
    let mut found = ValuesByLabel::new();
    for line in text.lines() {
        let Some((labels, number)) = line.strip_prefix(name).and_then(parse_sample) else {
            continue;
        };
        let value = label.and_then(|label| label_value(labels, label)).unwrap_or_default();
        *found.entry(value.to_owned()).or_default() += number;
    }
    found
}

/// What follows the name of a metric: labels, if any, and a number.
fn parse_sample(rest: &str) -> Option<(&str, f64)> {
    let (labels, number) = match rest.strip_prefix('{') {
        Some(rest) => rest.rsplit_once('}')?,
        None => ("", rest),
    };
    // Rejects longer metric names with the same prefix, which have no space here.
    number.strip_prefix(' ')?.trim().parse().ok().map(|number| (labels, number))
}

fn label_value<'a>(labels: &'a str, label: &str) -> Option<&'a str> {
    let rest = labels.split_once(&format!("{label}=\""))?.1;
    rest.split_once('"').map(|(value, _)| value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_added_up_by_label() {
        let text = "# HELP a_total A thing.\n# TYPE a_total counter\na_total{kind=\"x y\"} 1.5\n\
                    a_total{kind=\"z\",more=\"1\"} 2\na_total{more=\"2\",kind=\"z\"} 3\n\
                    a_total_more{kind=\"z\"} 9\nb_total 7\n";
        let found = sum_by_label(text, "a_total", Some("kind"));
        assert_eq!(found, ValuesByLabel::from([("x y".to_owned(), 1.5), ("z".to_owned(), 5.0)]));
        assert_eq!(sum_by_label(text, "b_total", None).values().sum::<f64>(), 7.0);
        assert!(sum_by_label(text, "c_total", None).is_empty());
    }
}
