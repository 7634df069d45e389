//! The format of Prometheus remote write 1.0: a protobuf message, compressed as one block of
//! Snappy.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_promql::Labels;
use prost::Message;

/// A special value that marks the end of a series.
pub(super) const STALE: f64 = f64::from_bits(0x7ff0_0000_0000_0002);

#[derive(Clone, PartialEq, Message)]
pub(super) struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) timeseries: Vec<TimeSeries>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub(super) samples: Vec<Sample>,
    #[prost(message, repeated, tag = "3")]
    pub(super) exemplars: Vec<ExemplarMessage>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct Label {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) value: String,
}

#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct Sample {
    #[prost(double, tag = "1")]
    pub(super) value: f64,
    /// Milliseconds since 1970.
    #[prost(int64, tag = "2")]
    pub(super) timestamp: i64,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct ExemplarMessage {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(double, tag = "2")]
    pub(super) value: f64,
    /// Milliseconds since 1970.
    #[prost(int64, tag = "3")]
    pub(super) timestamp: i64,
}

/// Labels as a message, sorted by name. As in Prometheus, an external label does not replace one
/// that the series has.
pub(super) fn encode_labels(labels: &Labels, external: &BTreeMap<String, String>) -> Vec<Label> {
    let external = external.iter().map(|(name, value)| (name.as_str(), value.as_str()));
    let external =
        external.filter(|(name, value)| !value.is_empty() && labels.get(name).is_empty());
    let pairs = labels.iter().map(|(name, value)| (name, &**value)).chain(external);
    let label = |(name, value): (&str, &str)| Label { name: name.into(), value: value.into() };
    let mut labels: Vec<Label> = pairs.map(label).collect();
    labels.sort_unstable_by(|a, b| a.name.cmp(&b.name));
    labels
}

/// The body of the request that sends `timeseries`.
pub(super) fn body(timeseries: Vec<TimeSeries>) -> Bytes {
    let message = WriteRequest { timeseries }.encode_to_vec();
    // This only fails for messages of more than 4 GiB.
    Bytes::from(snap::raw::Encoder::new().compress_vec(&message).unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_encoded_as_in_the_specification() {
        let labels = Labels::new([("__name__".into(), "a".into()), ("b".into(), "c".into())]);
        let samples = vec![Sample { value: 1.5, timestamp: 2 }];
        let external = [("a", "d"), ("b", "hidden"), ("empty", "")];
        let external = external.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let series = TimeSeries {
            labels: encode_labels(&labels, &external),
            samples,
            exemplars: Vec::new(),
        };
        let message = snap::raw::Decoder::new().decompress_vec(&body(vec![series])).unwrap();
        let length = |bytes: &[u8]| u8::try_from(bytes.len()).unwrap();
        let label = |name: &str, value: &str| {
            let (n, v) = (length(name.as_bytes()), length(value.as_bytes()));
            let pair = [&[0x0a, n], name.as_bytes(), &[0x12, v], value.as_bytes()].concat();
            [&[0x0a, length(&pair)], pair.as_slice()].concat()
        };
        let sample = [&[0x12, 11, 0x09], 1.5f64.to_le_bytes().as_slice(), &[0x10, 2]].concat();
        let series = [label("__name__", "a"), label("a", "d"), label("b", "c"), sample].concat();
        assert_eq!(message, [&[0x0a, length(&series)], series.as_slice()].concat());
        assert!(STALE.is_nan());
    }
}
