//! Writes the lists of flushed traces to the log of a shard, and reads them back.

use super::{ReplayFilter, flushed_trace_entries};
use crate::IngesterError;
use crate::head::HeadSegment;
use crate::shard::{CONSUME_BYTES_MAX, Shard};

impl Shard {
    /// Must only be called once the object of the segment is registered.
    pub(crate) async fn log_flushed_traces(
        &self,
        segment: &HeadSegment,
    ) -> Result<(), IngesterError> {
        for entry in flushed_trace_entries(segment, self.config.entry_bytes_max.as_usize()) {
            self.group.append(entry, self.config.append_timeout.0).await?;
        }
        Ok(())
    }

    /// Collects the lists in the entries (from, end]. They follow the spans that they concern, so
    /// this comes before the replay.
    pub(crate) async fn read_replay_filter(
        &self,
        mut from: u64,
        end: u64,
    ) -> Result<ReplayFilter, IngesterError> {
        let mut filter = ReplayFilter::default();
        self.group.wait_applied(end).await?;
        while from < end {
            for entry in self.group.read_committed(from, CONSUME_BYTES_MAX).await? {
                from = entry.log_id.index;
                filter.add_entry(entry.data.unwrap_or_default());
            }
        }
        Ok(filter)
    }
}
