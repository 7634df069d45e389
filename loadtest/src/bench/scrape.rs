//! Reads a server's `/metrics` page and the CPU time of its threads.

use std::collections::BTreeMap;

use crate::error::LoadtestError;
use crate::local_server::LocalServer;

/// Sample values, keyed by the value of one label.
pub(super) type ValuesByLabel = BTreeMap<String, f64>;

/// The server's own measurements after all spans have been flushed.
#[derive(Debug, Clone)]
pub(crate) struct ScrapedMetrics {
    /// CPU seconds by phase, where the server counts them.
    pub(super) phases: ValuesByLabel,
    /// CPU seconds of the threads of the log's database, which no phase covers.
    pub(super) database_seconds: f64,
    /// Stored bytes by section of the blocks.
    pub(super) sections: ValuesByLabel,
    /// Bytes of objects in the bucket.
    pub(super) object_bytes: f64,
    /// Objects in the bucket.
    pub(super) objects: f64,
}

impl ScrapedMetrics {
    /// Reads the metrics page and the threads.
    ///
    /// # Errors
    /// [`LoadtestError::NoResponse`].
    pub(super) async fn read(server: &LocalServer) -> Result<ScrapedMetrics, LoadtestError> {
        let text = server.metrics().await?;
        let threads = server.process().threads()?;
        let database = threads.iter().filter(|(name, _)| name.starts_with("rocksdb:"));
        Ok(ScrapedMetrics {
            phases: sum_by_label(&text, "clew_cpu_seconds_total", Some("phase")),
            database_seconds: database.map(|(_, time)| time.as_secs_f64()).sum(),
            sections: sum_by_label(
                &text,
                "clew_ingester_flushed_section_bytes_total",
                Some("section"),
            ),
            object_bytes: metric_total(&text, "clew_ingester_flushed_bytes_total"),
            objects: metric_total(&text, "clew_ingester_flushes_total"),
        })
    }
}

/// The sum of all samples of a metric.
pub(super) fn metric_total(text: &str, name: &str) -> f64 {
    sum_by_label(text, name, None).values().sum()
}

/// The samples of a metric in the Prometheus text format, added up by a label.
fn sum_by_label(text: &str, name: &str, label: Option<&str>) -> ValuesByLabel {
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
