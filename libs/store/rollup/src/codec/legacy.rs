//! Writes version 3, for rollups that keep the counting rules V0. A block has one such rollup for
//! all services, with parts for each length of step.

use std::collections::BTreeSet;

use super::LEGACY_VERSION;
use super::layout::SeriesLayout;
use super::names::put_series;
use super::part::{PartEncoding, put_parts};
use crate::buckets::to_legacy_bucket;
use crate::families::SeriesFamily;
use crate::identity::RequestKind;
use crate::keys::{SeriesKey, SeriesShape};
use crate::options::RollupFormat;
use crate::projection::empty_name;
use crate::rollup::Rollup;
use crate::selection::RollupSelection;
use crate::series::{CallSide, NamePrecision};

/// Longer steps are only written if the shorter ones are this many times as numerous and, except
/// for calls, as large.
const SAVING_MIN: usize = 4;

impl Rollup {
    /// Encodes the rollup in version 3, without what that cannot express. Each of `steps` is a number
    /// of minutes that are combined into one. The first is always written, and longer ones if they
    /// make long ranges much quicker to read.
    pub fn encode_legacy(&self, steps: &[u32]) -> Vec<u8> {
        let rollup = self.to_legacy();
        let mut out = vec![LEGACY_VERSION, u8::from(rollup.without_ids)];
        let keys = &rollup.keys;
        let positions = put_series(
            &mut out,
            keys.names(),
            keys.all(),
            RollupFormat::Legacy,
            SeriesLayout::Rows,
        );
        let Some((first, longer)) = steps.split_first() else { return out };
        let count_steps = |step: u32| {
            BTreeSet::from_iter(rollup.minutes.keys().map(|minute| minute / step.max(1))).len()
        };
        for family in SeriesFamily::ALL {
            let is_calls = family == SeriesFamily::Calls;
            let parts = |step: u32, has_plain_sums: bool| {
                let coarser = (step > 1).then(|| rollup.downsample(family, step));
                let cells = coarser.as_ref().unwrap_or(&rollup).family_cells(family);
                let encoding = PartEncoding::new(RollupFormat::Legacy, family, step);
                let (encoding, mut out) = (PartEncoding { has_plain_sums, ..encoding }, Vec::new());
                put_parts(&mut out, cells, |series| positions[series as usize], encoding);
                out
            };
            let shortest = parts(*first, is_calls);
            out.extend_from_slice(&shortest);
            let mut shorter = count_steps(*first);
            for step in longer {
                let count = count_steps(*step);
                if count * SAVING_MIN <= shorter {
                    let parts = parts(*step, true);
                    if is_calls || parts.len() * SAVING_MIN <= shortest.len() {
                        out.extend(parts);
                    }
                    shorter = count;
                }
            }
        }
        out
    }

    /// A copy whose histograms have the legacy numbers of buckets.
    fn to_legacy(&self) -> Rollup {
        let mut rollup = self.clone();
        rollup.project(&RollupSelection::ALL);
        rollup.remap(|mut key, names| {
            if let Some(at) = key.shape.class_qualifier() {
                key.names[at] = empty_name(names);
            }
            match &mut key.shape {
                SeriesShape::Call { side, .. } if side.is_by_queue() => return None,
                SeriesShape::Call { side: CallSide::Queue, .. }
                | SeriesShape::Peer
                | SeriesShape::Usage(_)
                | SeriesShape::Failure(_)
                | SeriesShape::Other(
                    SeriesFamily::Peers | SeriesFamily::Failures | SeriesFamily::Usage,
                ) => return None,
                SeriesShape::Request(kind) | SeriesShape::Own(kind) | SeriesShape::Gap(kind) => {
                    *kind = RequestKind::Unclassified
                }
                SeriesShape::Operation { precision: NamePrecision::Exact, .. } => {}
                SeriesShape::Operation {
                    precision: precision @ NamePrecision::Pattern, ..
                } if self.without_ids => {
                    *precision = NamePrecision::Exact;
                }
                SeriesShape::Operation { .. } => {
                    return Some(SeriesKey::overflow(SeriesFamily::Operations));
                }
                _ => {}
            }
            Some(key)
        });
        for stats in rollup.minutes.values_mut().flat_map(|cells| cells.all_stats_mut()) {
            stats.durations.renumber(to_legacy_bucket);
        }
        rollup
    }
}
