//! Commands about where shards are: their replicas, their leaders, and new map generations.

use std::sync::Arc;

use clew_ring::MapGeneration;

use super::CatalogState;
use super::logs::LOG_REPLICAS_MAX;
use crate::changes::ChangeKind;
use crate::command::{AddGeneration, PlaceShard, ReportLeadership};
use crate::generation::Generation;
use crate::ids::LogPosition;
use crate::outcome::{
    CommandError, CommandOutcome, GenerationOutcome, LeadershipOutcome, PlacementOutcome,
};

/// Maximum number of map generations that live at the same time.
const GENERATIONS_MAX: usize = 64;

impl CatalogState {
    pub(super) fn record_leadership(
        &mut self,
        command: ReportLeadership,
    ) -> Result<CommandOutcome, CommandError> {
        let ReportLeadership { shard, incarnation, lead, flushed } = command;
        let members = lead.voters.len() + lead.learners.len();
        if members > 2 * LOG_REPLICAS_MAX {
            return Err(CommandError::Invalid { reason: format!("too many members: {members}") });
        }
        let log = self.shards.get_mut(&shard).filter(|log| log.incarnation == incarnation);
        let Some(log) = log else { return Ok(CommandOutcome::Lead(LeadershipOutcome::Closed)) };
        if log.lead.as_ref().is_some_and(|known| known.recency() > lead.recency()) {
            return Ok(CommandOutcome::Lead(LeadershipOutcome::Stale));
        }
        if std::mem::take(&mut log.awaits_leader) {
            // The actual members replace the placement in the backup.
            log.placed = lead.voters.clone();
            log.replicas = lead.voters.clone();
        }
        // A replica may hear of a purge later than the leader before it did.
        let beyond = |point: &LogPosition| point.index > log.watermark.index;
        let ahead = log.ahead.into_iter().chain([flushed]).filter(beyond);
        log.ahead = ahead.max_by_key(|point| point.index);
        log.lead = Some(lead);
        log.is_flushed = false;
        Ok(CommandOutcome::Lead(LeadershipOutcome::Noted))
    }

    pub(super) fn place_shard(
        &mut self,
        command: PlaceShard,
    ) -> Result<CommandOutcome, CommandError> {
        let PlaceShard { shard, incarnation, from, to } = command;
        self.check_replicas(&to)?;
        let log = self.shards.get_mut(&shard).filter(|log| log.incarnation == incarnation);
        let Some(log) = log else { return Ok(CommandOutcome::Place(PlacementOutcome::Closed)) };
        if log.placed == to {
            return Ok(CommandOutcome::Place(PlacementOutcome::Placed));
        }
        if log.placed != from {
            return Ok(CommandOutcome::Place(PlacementOutcome::Conflict));
        }
        log.placed = to;
        Ok(CommandOutcome::Place(PlacementOutcome::Placed))
    }

    pub(super) fn add_generation(
        &mut self,
        command: &AddGeneration,
    ) -> Result<CommandOutcome, CommandError> {
        let newest = self.generations.last().map_or(0, |newest| newest.map.generation());
        let shards = self.generations.last().map_or(0, |newest| newest.map.shards().len());
        let count = usize::try_from(command.shard_count).unwrap_or(usize::MAX);
        if newest != command.after {
            if command.after.checked_add(1) == Some(newest) && shards == count {
                let again = GenerationOutcome::AlreadyAdded { generation: newest };
                return Ok(CommandOutcome::Generation(again));
            }
            return Ok(CommandOutcome::Generation(GenerationOutcome::Conflict { newest }));
        }
        if count < shards {
            let reason = format!("there are already {shards} shards, and the number can only grow");
            return Err(CommandError::Invalid { reason });
        }
        if self.generations.len() >= GENERATIONS_MAX {
            return Err(CommandError::full("map generations", GENERATIONS_MAX));
        }
        let generation = newest
            .checked_add(1)
            .ok_or_else(|| CommandError::full("map generations", usize::MAX))?;
        let map = MapGeneration::uniform(generation, command.shard_count)
            .map_err(CommandError::invalid)?;
        self.generations.push(Generation { map: Arc::new(map), created_at: self.now });
        self.record_change(ChangeKind::Other);
        Ok(CommandOutcome::Generation(GenerationOutcome::Added { generation }))
    }
}
