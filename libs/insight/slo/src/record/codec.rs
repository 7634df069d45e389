//! The stored form of a record.

use std::collections::BTreeMap;

use clew_rollup::Minute;
use prost::Message;

use super::RecordedHistory;
use crate::counts::{RequestCounts, StepCounts};
use crate::history::SloHistory;

const VERSION: u32 = 1;

#[derive(Message)]
struct RecordMessage {
    #[prost(uint32, tag = "1")]
    version: u32,
    #[prost(uint32, tag = "2")]
    began: Minute,
    #[prost(uint32, tag = "3")]
    from: Minute,
    #[prost(uint32, tag = "4")]
    until: Minute,
    #[prost(uint32, tag = "5")]
    read_at: Minute,
    #[prost(bool, tag = "6")]
    is_cut: bool,
    /// Minutes, hours and days.
    #[prost(message, repeated, tag = "7")]
    levels: Vec<LevelMessage>,
}

/// Each list has an entry for every step with requests.
#[derive(Message)]
struct LevelMessage {
    /// Minutes since the start of the previous step.
    #[prost(uint32, repeated, tag = "1")]
    distances: Vec<u32>,
    #[prost(uint64, repeated, tag = "2")]
    total: Vec<u64>,
    /// Stored instead of the good requests, because the number is usually much smaller.
    #[prost(uint64, repeated, tag = "3")]
    bad: Vec<u64>,
    /// Empty if it equals `total`.
    #[prost(uint64, repeated, tag = "4")]
    spans: Vec<u64>,
    /// Empty if all are 0.
    #[prost(uint64, repeated, tag = "5")]
    unknown: Vec<u64>,
}

impl RecordedHistory {
    pub fn encode(&self) -> Vec<u8> {
        let RecordedHistory {
            history: SloHistory { ref steps, until, read_at },
            began,
            from,
            is_cut,
        } = *self;
        let levels = steps.iter().map(LevelMessage::from_steps).collect();
        RecordMessage { version: VERSION, began, from, until, read_at, is_cut, levels }
            .encode_to_vec()
    }

    /// `None` if the bytes are damaged, or from a later release.
    pub fn decode(bytes: &[u8]) -> Option<RecordedHistory> {
        let message = RecordMessage::decode(bytes).ok().filter(|read| read.version == VERSION)?;
        let RecordMessage { began, from, until, read_at, is_cut, levels, .. } = message;
        let steps: Vec<_> = levels.iter().map(LevelMessage::steps).collect::<Option<_>>()?;
        let history = SloHistory { steps: steps.try_into().ok()?, until, read_at };
        Some(RecordedHistory { history, began, from, is_cut })
    }
}

impl LevelMessage {
    fn from_steps(steps: &BTreeMap<Minute, StepCounts>) -> LevelMessage {
        let (mut level, mut previous) = (LevelMessage::default(), 0);
        for (minute, counts) in steps {
            let RequestCounts { good, total } = counts.rounded();
            level.distances.push(minute - previous);
            level.total.push(total);
            level.bad.push(total - good);
            level.spans.push(counts.spans);
            level.unknown.push(counts.unknown);
            previous = *minute;
        }
        if level.spans == level.total {
            level.spans.clear();
        }
        if level.unknown.iter().all(|unknown| *unknown == 0) {
            level.unknown.clear();
        }
        level
    }

    fn steps(&self) -> Option<BTreeMap<Minute, StepCounts>> {
        let mut minute: Minute = 0;
        let step = |(at, distance): (usize, &u32)| {
            minute = minute.checked_add(*distance)?;
            let total = (*self.total.get(at)?).min(StepCounts::MAX);
            let counts = StepCounts {
                good: total.checked_sub(*self.bad.get(at)?)? as f64,
                total: total as f64,
                spans: self.spans.get(at).copied().unwrap_or(total),
                unknown: self.unknown.get(at).copied().unwrap_or(0),
            };
            Some((minute, counts))
        };
        self.distances.iter().enumerate().map(step).collect()
    }
}
