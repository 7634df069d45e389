//! Commands that raise the feature level and remove nodes.

use super::CatalogState;
use crate::command::{CatalogCommand, ForgetNode, RaiseFeatureLevel};
use crate::feature::{FeatureLevel, FeatureRange};
use crate::outcome::{CommandError, CommandOutcome, ForgetNodeOutcome};

impl CatalogState {
    /// Refuses a command that needs a higher feature level than the cluster has.
    ///
    /// A refusal must leave the same state as in a release that does not know the command. So this
    /// check comes first.
    pub(super) fn check_level(&self, command: &CatalogCommand) -> Result<(), CommandError> {
        // A restore pauses retention at any level, so old logs resume it at any level.
        if matches!(command, CatalogCommand::ResumeRetention(_)) && self.retention_pause.is_some() {
            return Ok(());
        }
        let (needs, level) = (command.feature_level(), self.feature_level);
        if needs <= level { Ok(()) } else { Err(CommandError::NotYet { needs, level }) }
    }

    /// Refuses a node whose release does not support the level of the cluster. Allowed only at
    /// levels at which every replica does this.
    pub(super) fn check_release(&self, features: FeatureRange) -> Result<(), CommandError> {
        let level = self.feature_level;
        if level < FeatureLevel::LEVEL_ENFORCEMENT || features.contains(level) {
            return Ok(());
        }
        // Uses the generic error, because the refused release may not know a dedicated one.
        let reason = format!(
            "the cluster is at feature level {level}, but this release supports only {features}: \
             use a later release"
        );
        Err(CommandError::Invalid { reason })
    }

    pub(super) fn raise_feature_level(&mut self, command: &RaiseFeatureLevel) -> CommandOutcome {
        let masked = FeatureLevel::MASKED_DELETION_QUERIES;
        if self.feature_level < masked && command.to >= masked {
            self.erase_deletion_queries();
        }
        self.feature_level = self.feature_level.max(command.to);
        CommandOutcome::FeatureLevel(self.feature_level)
    }

    pub(super) fn forget_node(
        &mut self,
        command: &ForgetNode,
    ) -> Result<CommandOutcome, CommandError> {
        let info = self.nodes.get(&command.node).ok_or(CommandError::UnknownNode)?;
        let holds = |replica| {
            let topology = self.topology();
            topology.shards.values().any(|placement| placement.involves_replica(replica))
        };
        if info.replica.is_some_and(holds) {
            return Ok(CommandOutcome::Forget(ForgetNodeOutcome::HoldsReplicas));
        }
        self.nodes.remove(&command.node);
        self.complete_erasures();
        Ok(CommandOutcome::Forget(ForgetNodeOutcome::Forgotten))
    }
}
