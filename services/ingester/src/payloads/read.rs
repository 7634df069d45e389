//! Reads the batches that references name from the bucket.

use std::collections::BTreeMap;

use bytes::Bytes;
use clew_bucket::Bucket;
use clew_catalog::PayloadKey;
use clew_model::hash::hash;
use clew_proto::shard::v1::PayloadReference;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::payload_key;

/// A new leader reads thousands of payloads, and queries wait for that.
const PAYLOADS_AT_ONCE: usize = 32;

/// Why a payload cannot be read now.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot read {key}: {cause}")]
pub struct PayloadError {
    pub key: PayloadKey,
    pub cause: String,
}

impl PayloadError {
    pub(crate) fn timed_out(reference: &PayloadReference) -> PayloadError {
        PayloadError {
            key: payload_key(reference),
            cause: "the bucket does not respond".to_owned(),
        }
    }
}

/// The bytes of each reference, in their order. `read` gets all references to one payload at a time.
pub(crate) async fn read_batches<E, F: Future<Output = Result<Vec<Bytes>, E>>>(
    references: &[PayloadReference],
    read: impl Fn(PayloadKey, Vec<PayloadReference>) -> F,
) -> Result<Vec<Bytes>, E> {
    let mut positions: BTreeMap<PayloadKey, Vec<usize>> = BTreeMap::new();
    for (at, reference) in references.iter().enumerate() {
        positions.entry(payload_key(reference)).or_default().push(at);
    }
    let mut reads = Vec::new();
    for (key, positions) in positions {
        let batches = read(key, positions.iter().map(|at| references[*at]).collect());
        reads.push(async move { Ok(positions.into_iter().zip(batches.await?)) });
    }
    let mut reads = stream::iter(reads).buffer_unordered(PAYLOADS_AT_ONCE);
    let mut batches = vec![Bytes::new(); references.len()];
    while let Some(read) = reads.try_next().await? {
        read.for_each(|(at, bytes)| batches[at] = bytes);
    }
    Ok(batches)
}

/// Reads `references`, which all name the payload `key`. Neighbours share a request.
pub(crate) async fn read_payload(
    bucket: &Bucket,
    key: PayloadKey,
    references: Vec<PayloadReference>,
) -> Result<Vec<Bytes>, PayloadError> {
    let ranges = references.iter().map(|it| it.offset..it.offset.saturating_add(it.length));
    let batches = Box::pin(bucket.get_ranges(&key.to_string(), &Vec::from_iter(ranges))).await;
    let batches = batches.map_err(|error| PayloadError { key, cause: error.to_string() })?;
    if references.iter().zip(&batches).any(|(it, bytes)| hash(0, bytes) != it.checksum) {
        return Err(PayloadError { key, cause: "its checksum is wrong".to_owned() });
    }
    Ok(batches)
}
