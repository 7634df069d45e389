//! Type epochs: the stretches of the log in which batches may use the definitions of earlier ones.
//!
//! A replay starts at a watermark, and the log before it is gone. So an epoch never spans the end of a
//! segment: the leader ends it with an entry of its own, and only then seals.

use std::sync::Arc;
use std::time::Duration;

use clew_proto::shard::v1::{Batch, LogEntry};
use clew_raft::{LogId, ShardGroup};
use clew_runtime::Rng;
use prost::Message as _;

use crate::IngesterError;
use crate::head::HeadSegment;

/// In the log, this stands for no epoch.
pub(crate) const NO_EPOCH: u64 = 0;

/// An epoch begins once the active segment has this part of the spans of a full one. For fewer, it would
/// not save the bytes of the batches that are refused at its end.
const SEGMENT_PARTS: u32 = 400;

/// A leader's decisions about type epochs. Whoever proposes batches holds its lock until the outcome is
/// known, so that no batch of an epoch follows its end.
pub(crate) struct TypeEpochs {
    active_segment: Box<dyn Fn() -> Arc<HeadSegment> + Send + Sync>,
    rng: Rng,
    spans_min: u64,
    open: Option<TypeEpoch>,
    /// The segment that is about to be sealed, by the index before its first entry. It gets no new epoch.
    ending_segment: Option<u64>,
    /// The epoch that was last ended, which the head may not have seen yet, and the index of its end.
    ended: Option<(u64, u64)>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct TypeEpoch {
    /// Random, because a leader that restarts can go on in the same term.
    pub(crate) id: u64,
    term: u64,
}

impl TypeEpoch {
    /// Whether the entry was written in the term of this epoch. Otherwise, another leader may have ended it.
    pub(crate) const fn covers(self, entry: LogId) -> bool {
        self.term == entry.term
    }
}

impl TypeEpochs {
    /// For a shard whose segments are full at `spans_max`.
    pub(crate) fn new(
        active_segment: impl Fn() -> Arc<HeadSegment> + Send + Sync + 'static,
        rng: Rng,
        spans_max: u32,
    ) -> TypeEpochs {
        let spans_min = spans_max.div_ceil(SEGMENT_PARTS).into();
        TypeEpochs {
            active_segment: Box::new(active_segment),
            rng,
            spans_min,
            open: None,
            ending_segment: None,
            ended: None,
        }
    }

    /// The epoch of an entry with these batches that is proposed in `term`.
    pub(crate) fn next<'a>(
        &mut self,
        term: u64,
        mut batches: impl Iterator<Item = &'a Batch>,
    ) -> Option<TypeEpoch> {
        self.open.take_if(|open| open.term != term);
        if self.open.is_none() && batches.any(|batch| !batch.typed.is_empty()) {
            let active = (self.active_segment)();
            if active.size().0 >= self.spans_min && self.ending_segment != Some(active.from) {
                self.open = Some(TypeEpoch { id: self.rng.next_u64().max(1), term });
            }
        }
        self.open
    }

    /// Ends the open epoch, or else the one that is `in_head`, which may be an earlier leader's. Returns the log
    /// index up to which the head has to consume before its active segment can be sealed.
    pub(crate) async fn end(
        &mut self,
        in_head: Option<u64>,
        group: &ShardGroup,
        timeout: Duration,
    ) -> Result<u64, IngesterError> {
        self.ending_segment = Some((self.active_segment)().from);
        let Some(id) = self.open.take().map(|open| open.id).or(in_head) else {
            return Ok(0);
        };
        if let Some((_, index)) = self.ended.filter(|(ended, _)| *ended == id) {
            return Ok(index);
        }
        let entry = LogEntry { ends_type_epoch: true, ..LogEntry::default() };
        let index = Box::pin(group.append(entry.encode_to_vec().into(), timeout)).await?.index;
        self.ended = Some((id, index));
        Ok(index)
    }
}
