//! A snapshot travels in chunks, so that no message is large. After any failure, it starts again.

use bytes::Bytes;

use crate::error::RaftGroupError;
use crate::types::{RaftVote, Snapshot, SnapshotMeta};

const CHUNK_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct SnapshotChunk {
    /// That of the leader.
    pub(crate) vote: RaftVote,
    pub(crate) meta: SnapshotMeta,
    pub(crate) offset: u64,
    pub(crate) data: Bytes,
    pub(crate) is_last: bool,
}

/// The chunks of a snapshot. An empty snapshot has one, too.
pub(crate) fn split_snapshot(vote: RaftVote, snapshot: &Snapshot) -> Vec<SnapshotChunk> {
    let length = snapshot.snapshot.len();
    let chunk = |start: usize| SnapshotChunk {
        vote,
        meta: snapshot.meta.clone(),
        offset: start as u64,
        data: snapshot.snapshot.slice(start..length.min(start + CHUNK_BYTES)),
        is_last: start + CHUNK_BYTES >= length,
    };
    (0..length.max(1)).step_by(CHUNK_BYTES).map(chunk).collect()
}

/// What has arrived of the latest snapshot.
pub(crate) struct SnapshotReceiver {
    bytes_max: u64,
    source: Option<(RaftVote, SnapshotMeta)>,
    data: Vec<u8>,
}

impl SnapshotReceiver {
    pub(crate) fn new(bytes_max: u64) -> SnapshotReceiver {
        SnapshotReceiver { bytes_max, source: None, data: Vec::new() }
    }

    /// Adds a chunk, which may be repeated. Returns the snapshot once it is whole.
    pub(crate) fn add(&mut self, chunk: SnapshotChunk) -> Result<Option<Snapshot>, RaftGroupError> {
        let end = chunk.offset.saturating_add(chunk.data.len() as u64);
        if end > self.bytes_max {
            return Err(RaftGroupError::Invalid(format!("the snapshot is too large: {end} bytes")));
        }
        let source = Some((chunk.vote, chunk.meta));
        let offset = usize::try_from(chunk.offset).unwrap_or(usize::MAX);
        if offset > 0 && (source != self.source || offset > self.data.len()) {
            return Err(RaftGroupError::Invalid("a part of the snapshot is missing".to_owned()));
        }
        self.source = source;
        self.data.truncate(offset);
        self.data.extend_from_slice(&chunk.data);
        let whole = self.source.take_if(|_| chunk.is_last);
        Ok(whole
            .map(|(_, meta)| Snapshot { meta, snapshot: std::mem::take(&mut self.data).into() }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunks(term: u64, length: usize) -> Vec<SnapshotChunk> {
        let data = Bytes::from_iter((0..=250u8).cycle().take(length));
        let snapshot = Snapshot { meta: SnapshotMeta::default(), snapshot: data };
        split_snapshot(RaftVote::new_committed(term, 1), &snapshot)
    }

    #[test]
    fn a_snapshot_of_any_size_arrives_whole() {
        let mut receiver = SnapshotReceiver::new(u64::MAX);
        for length in [0, 1, CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
            let added = chunks(1, length).into_iter().map(|chunk| receiver.add(chunk).unwrap());
            let whole = Vec::from_iter(added.flatten().map(|whole| whole.snapshot));
            assert!(whole == [Bytes::from_iter((0..=250u8).cycle().take(length))], "{length}");
        }
    }

    #[test]
    fn gaps_other_senders_and_excess_are_refused() {
        let chunk = |term, number| chunks(term, 4 * CHUNK_BYTES).remove(number);
        let mut receiver = SnapshotReceiver::new(3 * CHUNK_BYTES as u64);
        assert!(receiver.add(chunk(1, 1)).is_err());
        receiver.add(chunk(1, 0)).unwrap();
        assert!(receiver.add(chunk(1, 2)).is_err() && receiver.add(chunk(2, 1)).is_err());
        for number in [1, 1, 2] {
            assert!(receiver.add(chunk(1, number)).unwrap().is_none());
        }
        assert!(receiver.add(chunk(1, 3)).is_err());
    }
}
