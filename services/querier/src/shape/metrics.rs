//! Responses to metrics queries. They can have millions of samples, so the keys are written as they
//! are. A serializer would check each of them for characters to escape.

use clew_proto::tempopb::{
    Exemplar, InstantSeries, PartialStatus, QueryInstantResponse, QueryRangeResponse,
    SearchMetrics, TimeSeries,
};
use serde::ser::{Serialize, SerializeMap, Serializer};

use super::PARTIAL;
use super::search::MetricsJson;
use super::value::{Attributes, Double, Text};

/// The usual length of a sample in JSON, and of labels or an exemplar.
const SAMPLE_BYTES: usize = 48;
const LABELS_BYTES: usize = 400;

/// Series over time.
pub(crate) struct RangeJson<'a> {
    pub(crate) response: &'a QueryRangeResponse,
    /// How the query ran, if requested.
    pub(crate) explained: Option<&'a serde_json::Value>,
}

impl RangeJson<'_> {
    pub(crate) fn write(&self, out: &mut Vec<u8>) -> serde_json::Result<()> {
        let QueryRangeResponse { series, metrics, status, message } = self.response;
        let bytes = |one: &TimeSeries| {
            one.samples.len() * SAMPLE_BYTES + (1 + one.exemplars.len()) * LABELS_BYTES
        };
        out.reserve(series.iter().map(bytes).sum());
        let mut times = Times::default();
        put_list(out, r#"{"series":"#, series, |out, one| put_series(out, one, &mut times))?;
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

fn put_series(out: &mut Vec<u8>, series: &TimeSeries, times: &mut Times) -> serde_json::Result<()> {
    let TimeSeries { labels, samples, exemplars } = series;
    put(out, r#"{"labels":"#, &Attributes(labels))?;
    let mut places = 0..;
    put_list(out, r#","samples":"#, samples, |out, sample| {
        times.put(out, places.next().unwrap_or(0), sample.timestamp_ms)?;
        put_value(out, sample.value)
    })?;
    if !exemplars.is_empty() {
        put_list(out, r#","exemplars":"#, exemplars, |out, one| put(out, "", &ExemplarJson(one)))?;
    }
    out.push(b'}');
    Ok(())
}

/// The beginnings of samples that were written before, with their times. Most series have the same
/// times.
#[derive(Default)]
struct Times(Vec<(i64, Vec<u8>)>);

impl Times {
    /// Writes a sample up to its value. `place` is its position in the series.
    #[inline]
    fn put(&mut self, out: &mut Vec<u8>, place: usize, millis: i64) -> serde_json::Result<()> {
        if let Some((_, text)) = self.0.get(place).filter(|(known, _)| *known == millis) {
            out.extend_from_slice(text);
            return Ok(());
        }
        let begin = out.len();
        put(out, r#"{"timestampMs":""#, &millis)?;
        out.extend_from_slice(br#"","value":"#);
        if place == self.0.len() {
            self.0.push((millis, out[begin..].to_vec()));
        }
        Ok(())
    }
}

/// Writes the rest of a sample.
#[inline]
fn put_value(out: &mut Vec<u8>, value: f64) -> serde_json::Result<()> {
    #[allow(clippy::cast_possible_truncation, reason = "only used if nothing was lost")]
    let count = value as u32;
    // Most values are small counts, and integers are quicker to print.
    match count {
        _ if f64::from(count) != value => put(out, "", &Double(value))?,
        ..10 => out.extend_from_slice(&[b'0' + count.to_le_bytes()[0], b'.', b'0']),
        _ => {
            put(out, "", &count)?;
            out.extend_from_slice(b".0");
        }
    }
    out.push(b'}');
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
    mut put_item: impl FnMut(&mut Vec<u8>, &T) -> serde_json::Result<()>,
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
