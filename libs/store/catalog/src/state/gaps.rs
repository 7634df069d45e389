//! Commands that claim logs after a restore, and that record and remove data gaps.

use std::collections::BTreeSet;

use clew_ring::ShardId;

use super::CatalogState;
use crate::changes::ChangeKind;
use crate::command::{AcceptGap, ClaimLog, ForgetGaps, RecordGap};
use crate::feature::FeatureLevel;
use crate::gap::{DataGap, END_OF_LOG, GAPS_MAX};
use crate::ids::LogPosition;
use crate::outcome::{ClaimLogOutcome, CommandError, CommandOutcome, GapOutcome};
use crate::shard::ShardLog;

impl CatalogState {
    pub(super) fn claim_log(&mut self, command: &ClaimLog) -> Result<CommandOutcome, CommandError> {
        let ClaimLog { shard, incarnation, replica } = *command;
        if !self.replica_disks.contains_key(&replica) {
            return Err(CommandError::UnknownReplica { replica });
        }
        // An incarnation that was never issued cannot belong to this cluster.
        let is_possible = incarnation.0 > 0 && incarnation.0 <= self.last_incarnation;
        let Some(log) = self.shards.get_mut(&shard).filter(|_| is_possible) else {
            return Ok(CommandOutcome::Claim(ClaimLogOutcome::UnknownShard));
        };
        if log.incarnation == incarnation {
            return Ok(CommandOutcome::Claim(ClaimLogOutcome::Claimed));
        }
        if !log.awaits_leader || incarnation < log.incarnation {
            let current = log.incarnation;
            return Ok(CommandOutcome::Claim(ClaimLogOutcome::Closed { current }));
        }
        // When the catalog was restored, the bucket had no objects of a later incarnation.
        let watermark = LogPosition::default();
        *log = ShardLog { incarnation, watermark, is_flushed: false, ..log.clone() };
        self.record_change(ChangeKind::Other);
        Ok(CommandOutcome::Claim(ClaimLogOutcome::Claimed))
    }

    pub(super) fn accept_gap(&mut self, command: AcceptGap) -> CommandOutcome {
        let AcceptGap { shard, incarnation } = command;
        // The gap may have been filled before the cluster reached the level that clears it.
        self.forget_filled_gap(shard);
        let log = self.shards.get_mut(&shard).filter(|log| log.incarnation == incarnation);
        let Some(log) = log else { return CommandOutcome::Gap(GapOutcome::None) };
        let Some(ahead) = log.ahead.take() else { return CommandOutcome::Gap(GapOutcome::None) };
        let range = (log.watermark.index, ahead.index);
        log.watermark = ahead;
        let gap = DataGap::in_log(shard, incarnation, range, self.now);
        self.add_gaps([gap]);
        self.record_change(ChangeKind::Other);
        CommandOutcome::Gap(GapOutcome::Done)
    }

    /// Records that the entries of a log that were not flushed are lost with it.
    pub(super) fn abandon_log(&mut self, shard: ShardId, log: &ShardLog) {
        if self.feature_level < FeatureLevel::LOG_GAPS || log.is_flushed {
            return;
        }
        let (incarnation, from) = (log.incarnation, log.watermark.index);
        self.record_gap(RecordGap { shard, incarnation, from, through: None });
    }

    pub(super) fn record_gap(&mut self, command: RecordGap) -> CommandOutcome {
        let RecordGap { shard, incarnation, from, through } = command;
        let range = (from, through.unwrap_or(END_OF_LOG));
        // What happens from now on goes into later entries.
        let gap =
            DataGap { max_time: self.now, ..DataGap::in_log(shard, incarnation, range, self.now) };
        // Every leader that replays a damaged entry reports it.
        self.gaps
            .retain(|old| DataGap { max_time: gap.max_time, at: gap.at, ..old.clone() } != gap);
        self.add_gaps([gap]);
        self.record_change(ChangeKind::Other);
        CommandOutcome::Gap(GapOutcome::Done)
    }

    /// Notes that the logs have no entries that are not flushed, if one replica has them all.
    pub(crate) fn mark_logs_flushed(&mut self) {
        let leads = self.shards.values().filter_map(|log| log.lead.as_ref());
        let voters = BTreeSet::from_iter(leads.flat_map(|lead| lead.voters.iter().copied()));
        if self.feature_level >= FeatureLevel::LOG_GAPS && voters.len() == 1 {
            for log in self.shards.values_mut() {
                log.is_flushed |= log.lead.is_some();
            }
        }
    }

    /// A replica that still had the purged entries may have flushed them again. Then nothing is
    /// lost, and accepting the gap would move the watermark back.
    pub(super) fn forget_filled_gap(&mut self, shard: ShardId) {
        if self.feature_level >= FeatureLevel::GAP_FILLING
            && let Some(log) = self.shards.get_mut(&shard)
        {
            log.ahead = log.ahead.filter(|ahead| ahead.index > log.watermark.index);
        }
    }

    pub(super) fn forget_gaps(&mut self, command: ForgetGaps) -> CommandOutcome {
        let before = self.gaps.len();
        self.gaps.retain(|gap| command.shard.is_some_and(|shard| shard != gap.shard));
        if self.gaps.len() == before {
            return CommandOutcome::Gap(GapOutcome::None);
        }
        self.record_change(ChangeKind::Other);
        CommandOutcome::Gap(GapOutcome::Done)
    }

    pub(crate) fn add_gaps(&mut self, gaps: impl IntoIterator<Item = DataGap>) {
        self.gaps.extend(gaps);
        self.gaps.sort_unstable();
        self.gaps.dedup();
        // There are too many gaps to list, but the response still says that it is partial.
        self.gaps.truncate(GAPS_MAX);
    }
}
