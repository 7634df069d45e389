//! Encodes responses to metrics queries, which can have millions of samples.

use std::vec;

use clew_api::Double;
use clew_api::stats::ExplainedQuery;
use clew_proto::tempopb::{
    Exemplar, InstantSeries, PartialStatus, QueryInstantResponse, QueryRangeResponse,
    SearchMetrics, TimeSeries,
};

use super::PARTIAL;
use super::raw_json::{put, put_list};
use super::search::query_stats;
use super::value::{AttributesJson, Int64Json};

/// Estimated JSON size of a long sample, and of a typical label set or exemplar.
const SAMPLE_BYTES: usize = 64;
const LABELS_BYTES: usize = 400;

/// A chunk ends with the series that brings its estimated length to this. Chunks of this size are
/// still in the caches of the CPU when they are sent.
const CHUNK_BYTES: usize = 384 << 10;

/// A response that is written in chunks, each with some of its series.
pub(crate) struct SeriesJson<T> {
    series: vec::IntoIter<T>,
    /// What precedes the next series.
    before: &'static str,
    /// What follows the last series. Taken when it is written.
    end: Option<Vec<u8>>,
    times: TimestampCache,
}

/// Series over time. `explained` says how the query ran, if that was requested.
pub(crate) fn range_json(
    response: QueryRangeResponse,
    is_estimate: bool,
    explained: Option<&ExplainedQuery>,
) -> serde_json::Result<SeriesJson<TimeSeries>> {
    let QueryRangeResponse { series, metrics, status, message } = response;
    let tail = response_tail((metrics.as_ref(), status, &message), is_estimate, explained)?;
    Ok(SeriesJson::new(series, tail))
}

/// The same with one value per series.
pub(crate) fn instant_json(
    response: QueryInstantResponse,
    is_estimate: bool,
    explained: Option<&ExplainedQuery>,
) -> serde_json::Result<SeriesJson<InstantSeries>> {
    let QueryInstantResponse { series, metrics, status, message } = response;
    let tail = response_tail((metrics.as_ref(), status, &message), is_estimate, explained)?;
    Ok(SeriesJson::new(series, tail))
}

/// A series of either kind.
pub(crate) trait EncodableSeries {
    /// Estimated length in JSON.
    fn bytes(&self) -> usize;

    fn put(&self, out: &mut Vec<u8>, times: &mut TimestampCache) -> serde_json::Result<()>;
}

impl<T: EncodableSeries> SeriesJson<T> {
    fn new(series: Vec<T>, end: Vec<u8>) -> SeriesJson<T> {
        let (series, times) = (series.into_iter(), TimestampCache::default());
        SeriesJson { series, before: r#"{"series":["#, end: Some(end), times }
    }

    fn chunk(&mut self, end: Vec<u8>) -> serde_json::Result<Vec<u8>> {
        let mut bytes = 0;
        let fits = |one: &&T| {
            let fits = bytes < CHUNK_BYTES;
            bytes += if fits { one.bytes() } else { 0 };
            fits
        };
        let count = self.series.as_slice().iter().take_while(fits).count();
        let mut out = Vec::with_capacity(bytes + end.len());
        out.extend_from_slice(std::mem::replace(&mut self.before, ",").as_bytes());
        for one in self.series.by_ref().take(count) {
            one.put(&mut out, &mut self.times)?;
            out.push(b',');
        }
        out.pop_if(|last| *last == b',');
        match self.series.len() {
            0 => out.extend(end),
            _ => self.end = Some(end),
        }
        Ok(out)
    }
}

impl<T: EncodableSeries> Iterator for SeriesJson<T> {
    type Item = serde_json::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.end.take().map(|end| self.chunk(end))
    }
}

/// What follows the series. Some versions of Grafana reject unknown fields.
fn response_tail(
    (metrics, status, message): (Option<&SearchMetrics>, i32, &str),
    is_estimate: bool,
    explained: Option<&ExplainedQuery>,
) -> serde_json::Result<Vec<u8>> {
    let mut end = Vec::new();
    let out = &mut end;
    put(out, r#"],"metrics":"#, &query_stats(metrics.unwrap_or(&SearchMetrics::default())))?;
    if status == i32::from(PartialStatus::Partial) {
        put(out, r#","status":"#, &PARTIAL)?;
    }
    if !message.is_empty() {
        put(out, r#","message":"#, &message)?;
    }
    if is_estimate {
        put(out, r#","estimated":"#, &true)?;
    }
    if let Some(explained) = explained {
        put(out, r#","explain":"#, explained)?;
    }
    out.push(b'}');
    Ok(end)
}

impl EncodableSeries for InstantSeries {
    fn bytes(&self) -> usize {
        LABELS_BYTES
    }

    fn put(&self, out: &mut Vec<u8>, _: &mut TimestampCache) -> serde_json::Result<()> {
        put(out, r#"{"labels":"#, &AttributesJson(&self.labels))?;
        put(out, r#","value":"#, &Double(self.value))?;
        out.push(b'}');
        Ok(())
    }
}

impl EncodableSeries for TimeSeries {
    fn bytes(&self) -> usize {
        self.samples.len() * SAMPLE_BYTES + (1 + self.exemplars.len()) * LABELS_BYTES
    }

    fn put(&self, out: &mut Vec<u8>, times: &mut TimestampCache) -> serde_json::Result<()> {
        let TimeSeries { labels, samples, exemplars } = self;
        put(out, r#"{"labels":"#, &AttributesJson(labels))?;
        let mut positions = 0..;
        put_list(out, r#","samples":"#, samples, |out, sample| {
            times.put(out, positions.next().unwrap_or(0), sample.timestamp_ms)?;
            put_value(out, sample.value)
        })?;
        if !exemplars.is_empty() {
            put_list(out, r#","exemplars":"#, exemplars, put_exemplar)?;
        }
        out.push(b'}');
        Ok(())
    }
}

/// The encoded prefixes of earlier samples, with their timestamps. Most series have the same
/// timestamps.
#[derive(Default)]
pub(crate) struct TimestampCache(Vec<EncodedTimestamp>);

/// The text is padded, because a copy of a fixed length needs no function call.
struct EncodedTimestamp {
    millis: i64,
    text: [u8; 48],
    length: usize,
}

impl TimestampCache {
    /// Writes a sample up to its value. `position` is its index in the series.
    #[inline]
    fn put(&mut self, out: &mut Vec<u8>, position: usize, millis: i64) -> serde_json::Result<()> {
        let begin = out.len();
        if let Some(cached) = self.0.get(position).filter(|cached| cached.millis == millis) {
            out.extend_from_slice(&cached.text);
            out.truncate(begin.wrapping_add(cached.length));
            return Ok(());
        }
        put(out, r#"{"timestampMs":""#, &millis)?;
        out.extend_from_slice(br#"","value":"#);
        let mut time = EncodedTimestamp { millis, text: [0; _], length: out.len() - begin };
        if position == self.0.len()
            && let Some(text) = time.text.get_mut(..time.length)
        {
            text.copy_from_slice(&out[begin..]);
            self.0.push(time);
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

fn put_exemplar(out: &mut Vec<u8>, exemplar: &Exemplar) -> serde_json::Result<()> {
    put(out, r#"{"labels":"#, &AttributesJson(&exemplar.labels))?;
    put(out, r#","value":"#, &Double(exemplar.value))?;
    put(out, r#","timestampMs":"#, &Int64Json(exemplar.timestamp_ms))?;
    out.push(b'}');
    Ok(())
}

#[cfg(test)]
mod tests {
    use clew_api::metrics::{MetricsInstantResponse, MetricsRangeResponse};
    use clew_proto::tempopb::Sample;
    use serde_json::Value;

    use super::*;
    use crate::tempo::encode::assert_reads_as;

    fn explained() -> ExplainedQuery {
        ExplainedQuery { query: "why".to_owned(), ..ExplainedQuery::default() }
    }

    #[test]
    fn clients_have_a_type_for_every_field() {
        let (status, message) = (PartialStatus::Partial.into(), "shard 1".to_owned());
        let series = vec![TimeSeries {
            labels: vec![Default::default()],
            samples: [0.0, 0.5, 12.0].map(|value| Sample { timestamp_ms: 7, value }).into(),
            exemplars: vec![Exemplar::default()],
        }];
        let range = QueryRangeResponse { series, metrics: None, status, message: message.clone() };
        let chunks = range_json(range, true, Some(&explained())).unwrap();
        assert_reads_as::<MetricsRangeResponse>(&Vec::from_iter(chunks.flat_map(Result::unwrap)));

        let series = vec![InstantSeries { labels: Vec::new(), value: f64::NAN }];
        let instant = QueryInstantResponse { series, metrics: None, status, message };
        let chunks = instant_json(instant, true, Some(&explained())).unwrap();
        assert_reads_as::<MetricsInstantResponse>(&Vec::from_iter(chunks.flat_map(Result::unwrap)));
    }

    #[test]
    fn chunks_add_up_to_one_document() {
        for (count, chunks) in [(0, 1), (1, 1), (6, 1), (7, 2), (12, 2), (13, 3)] {
            let series = |number: u32| {
                let sample = |timestamp_ms| Sample { timestamp_ms, value: number.into() };
                TimeSeries { samples: (0..1100).map(sample).collect(), ..TimeSeries::default() }
            };
            let series = (0..count).map(series).collect();
            let response = QueryRangeResponse { series, ..QueryRangeResponse::default() };
            let parts = range_json(response, true, Some(&explained())).unwrap().map(Result::unwrap);
            let parts = Vec::from_iter(parts);
            assert_eq!(parts.len(), chunks, "{count}");
            let whole: Value = serde_json::from_slice(&parts.concat()).unwrap();
            let last = |series: &Value| series["samples"][1099]["value"].as_f64().unwrap();
            let values = whole["series"].as_array().unwrap().iter().map(last);
            assert!(values.eq((0..count).map(f64::from)), "{count}");
            assert_eq!(whole["explain"]["query"], "why");
        }
    }
}
