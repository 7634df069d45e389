//! Responses to metrics queries. They can have millions of samples, so the keys are written as they
//! are. A serializer would check each of them for characters to escape.

use clew_proto::tempopb::{
    Exemplar, InstantSeries, PartialStatus, QueryInstantResponse, QueryRangeResponse, Sample,
    SearchMetrics, TimeSeries,
};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::PARTIAL;
use super::search::MetricsJson;
use super::value::{Attributes, Double, Text};

/// Series over time.
pub(crate) struct RangeJson<'a> {
    pub(crate) response: &'a QueryRangeResponse,
    /// How the query ran, if requested.
    pub(crate) explained: Option<&'a serde_json::Value>,
}

impl RangeJson<'_> {
    pub(crate) fn write(&self, out: &mut Vec<u8>) -> serde_json::Result<()> {
        let QueryRangeResponse { series, metrics, status, message } = self.response;
        put_list(out, r#"{"series":"#, series, put_series)?;
        put_end(out, (metrics.as_ref(), *status, message), self.explained)
    }
}

/// One value per series.
pub(crate) struct InstantJson<'a> {
    pub(crate) response: &'a QueryInstantResponse,
    /// How the query ran, if requested.
    pub(crate) explained: Option<&'a serde_json::Value>,
}

impl InstantJson<'_> {
    pub(crate) fn write(&self, out: &mut Vec<u8>) -> serde_json::Result<()> {
        let QueryInstantResponse { series, metrics, status, message } = self.response;
        put_list(out, r#"{"series":"#, series, |out, one| put(out, "", &ValueJson(one)))?;
        put_end(out, (metrics.as_ref(), *status, message), self.explained)
    }
}

/// What follows the series. Some versions of Grafana reject unknown fields.
fn put_end(
    out: &mut Vec<u8>,
    (metrics, status, message): (Option<&SearchMetrics>, i32, &str),
    explained: Option<&serde_json::Value>,
) -> serde_json::Result<()> {
    put(out, r#","metrics":"#, &MetricsJson(metrics.unwrap_or(&SearchMetrics::default())))?;
    if status == i32::from(PartialStatus::Partial) {
        put(out, r#","status":"#, &PARTIAL)?;
        put(out, r#","message":"#, &message)?;
    }
    if let Some(explained) = explained {
        put(out, r#","explain":"#, explained)?;
    }
    out.push(b'}');
    Ok(())
}

fn put_series(out: &mut Vec<u8>, series: &TimeSeries) -> serde_json::Result<()> {
    let TimeSeries { labels, samples, exemplars } = series;
    put(out, r#"{"labels":"#, &Attributes(labels))?;
    put_list(out, r#","samples":"#, samples, put_sample)?;
    if !exemplars.is_empty() {
        put_list(out, r#","exemplars":"#, exemplars, |out, one| put(out, "", &ExemplarJson(one)))?;
    }
    out.push(b'}');
    Ok(())
}

fn put_sample(out: &mut Vec<u8>, sample: &Sample) -> serde_json::Result<()> {
    put(out, r#"{"timestampMs":""#, &sample.timestamp_ms)?;
    #[allow(clippy::cast_possible_truncation, reason = "only used if nothing was lost")]
    let count = sample.value as u32;
    // Most values are counts, and integers are quicker to print.
    if f64::from(count) == sample.value {
        put(out, r#"","value":"#, &count)?;
        out.extend_from_slice(b".0}");
    } else {
        put(out, r#"","value":"#, &Double(sample.value))?;
        out.push(b'}');
    }
    Ok(())
}

/// Writes `before` as it is, and then a value as JSON.
#[inline]
fn put(out: &mut Vec<u8>, before: &'static str, value: &impl Serialize) -> serde_json::Result<()> {
    out.extend_from_slice(before.as_bytes());
    serde_json::to_writer(out, value)
}

fn put_list<T>(
    out: &mut Vec<u8>,
    before: &'static str,
    items: &[T],
    put_item: impl Fn(&mut Vec<u8>, &T) -> serde_json::Result<()>,
) -> serde_json::Result<()> {
    out.extend_from_slice(before.as_bytes());
    out.push(b'[');
    for item in items {
        put_item(out, item)?;
        out.push(b',');
    }
    out.pop_if(|last| *last == b',');
    out.push(b']');
    Ok(())
}

struct ExemplarJson<'a>(&'a Exemplar);

impl Serialize for ExemplarJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(3))?;
        map.serialize_entry("labels", &Attributes(&self.0.labels))?;
        map.serialize_entry("value", &Double(self.0.value))?;
        map.serialize_entry("timestampMs", &Text(self.0.timestamp_ms))?;
        map.end()
    }
}

struct ValueJson<'a>(&'a InstantSeries);

impl Serialize for ValueJson<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(2))?;
        map.serialize_entry("labels", &Attributes(&self.0.labels))?;
        map.serialize_entry("value", &Double(self.0.value))?;
        map.end()
    }
}
