//! Commands about deletions and tenants.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_model::TenantId;

use super::CatalogState;
use crate::changes::ChangeKind;
use crate::command::{DeleteSeries, DeleteTraces, DeletionCounts, RemoveTenant, SetTenant};
use crate::deletion::{
    DELETION_NAMES_MAX, DELETION_QUERY_BYTES_MAX, DELETION_TRACES_MAX, Deletion, DeletionScope,
};
use crate::erasure::Erasure;
use crate::evidence::EvidenceKey;
use crate::feature::FeatureLevel;
use crate::ids::{DeletionId, RequestId};
use crate::key::ObjectKey;
use crate::outcome::{CommandError, CommandOutcome, DeletionOutcome};

/// Maximum number of deletions in progress.
const PENDING_MAX: usize = 10_000;

/// Maximum number of deletions in the catalog. The oldest finished ones are forgotten.
const RECORDS_MAX: usize = 20_000;

/// Maximum number of tenants with settings of their own.
const SETTINGS_MAX: usize = 65_536;

impl CatalogState {
    pub(super) fn delete_traces(
        &mut self,
        command: DeleteTraces,
    ) -> Result<CommandOutcome, CommandError> {
        let DeleteTraces { tenant, mut ids, query, request, keeps_texts, spared_texts } = command;
        let needs_ids = self.feature_level < FeatureLevel::INCIDENTS;
        if needs_ids && ids.is_empty() || ids.len() > DELETION_TRACES_MAX {
            let reason = format!("a deletion must have 1 to {DELETION_TRACES_MAX} traces");
            return Err(CommandError::Invalid { reason });
        }
        if query.len() > DELETION_QUERY_BYTES_MAX {
            let reason = format!("the query has more than {DELETION_QUERY_BYTES_MAX} bytes");
            return Err(CommandError::Invalid { reason });
        }
        if let Some(record) = self.find_deletion(&request) {
            return Ok(CommandOutcome::Deletion(DeletionOutcome::Accepted { deletion: record }));
        }
        ids.sort_unstable();
        ids.dedup();
        let scope = DeletionScope::Traces(ids.into());
        let spared = BTreeSet::from_iter(spared_texts);
        self.add_deletion(tenant, scope, query, request, |key| keeps_texts || spared.contains(key))
    }

    pub(super) fn delete_series(
        &mut self,
        command: DeleteSeries,
    ) -> Result<CommandOutcome, CommandError> {
        let DeleteSeries { tenant, mut name_hashes, request, keeps_texts } = command;
        if name_hashes.is_empty() || name_hashes.len() > DELETION_NAMES_MAX {
            let reason = format!("a deletion of series must have 1 to {DELETION_NAMES_MAX} names");
            return Err(CommandError::Invalid { reason });
        }
        if let Some(record) = self.find_deletion(&request) {
            return Ok(CommandOutcome::Deletion(DeletionOutcome::Accepted { deletion: record }));
        }
        name_hashes.sort_unstable();
        name_hashes.dedup();
        let scope = DeletionScope::Series(name_hashes.as_slice().into());
        let accepted =
            self.add_deletion(tenant.clone(), scope, String::new(), request, |_| keeps_texts)?;
        self.remove_incidents_naming(&tenant, &name_hashes);
        Ok(accepted)
    }

    /// Earlier releases recorded queries with their values, which are often the very data that was
    /// to be deleted.
    pub(super) fn erase_deletion_queries(&mut self) {
        let mut is_visible = false;
        for deletion in self.deletions.values_mut().filter(|record| !record.query.is_empty()) {
            Arc::make_mut(deletion).query = String::new();
            is_visible |= deletion.done_at.is_none();
        }
        if is_visible {
            self.record_change(ChangeKind::Other);
        }
    }

    pub(super) fn remove_tenant(
        &mut self,
        command: RemoveTenant,
    ) -> Result<CommandOutcome, CommandError> {
        let RemoveTenant { tenant, request } = command;
        if let Some(record) = self.find_deletion(&request) {
            return Ok(CommandOutcome::Deletion(DeletionOutcome::Accepted { deletion: record }));
        }
        let scope = DeletionScope::Tenant;
        let accepted =
            self.add_deletion(tenant.clone(), scope, String::new(), request, |_| false)?;
        let mut keys: BTreeSet<ObjectKey> =
            self.by_tenant.get(&tenant).into_iter().flat_map(|o| o.keys()).copied().collect();
        keys.extend(self.quarantined_keys(&tenant));
        let (mut traces, mut spans) = (0u64, 0u64);
        for key in &keys {
            if let Some(block) = self.objects.get(key).and_then(|object| object.block(&tenant)) {
                traces = traces.saturating_add(block.traces);
                spans = spans.saturating_add(block.spans);
            }
            self.drop_block(key, &tenant);
        }
        self.record_replaced(keys);
        let deletion = DeletionId(self.revision);
        self.count_removed(&[DeletionCounts { deletion, traces, spans }]);
        self.settings.remove(&tenant);
        self.limits.remove(&tenant);
        self.documents.retain(|key, _| key.tenant != tenant);
        self.slo_records.retain(|(of, _), _| *of != tenant);
        self.incidents.retain(|(of, _), _| *of != tenant);
        self.mutes.retain(|(of, _), _| *of != tenant);
        self.sampling.remove(&tenant);
        self.complete_deletions();
        Ok(accepted)
    }

    fn find_deletion(&self, request: &RequestId) -> Option<DeletionId> {
        let record = self.deletions.values().rev().find(|record| record.request == *request)?;
        Some(record.id)
    }

    fn add_deletion(
        &mut self,
        tenant: TenantId,
        scope: DeletionScope,
        query: String,
        request: RequestId,
        spares: impl Fn(&EvidenceKey) -> bool,
    ) -> Result<CommandOutcome, CommandError> {
        let pending = self.deletions.values().filter(|record| record.done_at.is_none()).count();
        if pending >= PENDING_MAX {
            return Err(CommandError::full("pending deletions", PENDING_MAX));
        }
        let id = DeletionId(self.revision);
        let named = match &scope {
            DeletionScope::Traces(ids) => ids.len() as u64,
            DeletionScope::Series(hashes) => hashes.len() as u64,
            DeletionScope::Tenant => 0,
        };
        let deletion = Deletion {
            id,
            request,
            tenant,
            scope,
            query,
            named,
            at: self.now,
            erasure: None,
            done_at: None,
            traces: 0,
            spans: 0,
        };
        self.delete_evidence(&deletion, spares);
        let deletes_names = !matches!(deletion.scope, DeletionScope::Traces(_));
        // A backup may also have incidents that have expired since, and the rules of a tenant.
        let may_be_in_backups = self.feature_level >= FeatureLevel::ERASURE
            || self.incidents(&deletion.tenant).next().is_some();
        if deletes_names && may_be_in_backups {
            self.deletions_in_backups.push(id);
        }
        self.deletions.insert(id, Arc::new(deletion));
        self.record_change(ChangeKind::Other);
        while self.deletions.len() > RECORDS_MAX {
            let oldest = self.deletions.values().find(|record| record.done_at.is_some());
            let Some(oldest) = oldest.map(|record| record.id) else { break };
            self.deletions.remove(&oldest);
        }
        self.complete_deletions();
        Ok(CommandOutcome::Deletion(DeletionOutcome::Accepted { deletion: id }))
    }

    /// Adds the counts of a job to the deletion records.
    pub(super) fn count_removed(&mut self, removed: &[DeletionCounts]) {
        for DeletionCounts { deletion, traces, spans } in removed {
            if let Some(record) = self.deletions.get_mut(deletion) {
                let record = Arc::make_mut(record);
                record.traces = record.traces.saturating_add(*traces);
                record.spans = record.spans.saturating_add(*spans);
            }
        }
    }

    /// Begins the erasure of the deletions whose objects have left the bucket, and again after a
    /// restore. Below the feature level of erasures, they are done instead.
    pub(crate) fn complete_deletions(&mut self) {
        let is_complete = |deletion: &&Arc<Deletion>| match &deletion.erasure {
            Some(erasure) => erasure.incarnation != self.incarnation,
            None => {
                self.is_gone_from_objects(deletion)
                    && !self.deletions_in_backups.contains(&deletion.id)
            }
        };
        let pending = self.deletions.values().filter(|record| record.done_at.is_none());
        let gone: Vec<DeletionId> = pending.filter(is_complete).map(|record| record.id).collect();
        for id in gone {
            if let Some(shared) = self.deletions.get_mut(&id) {
                let record = Arc::make_mut(shared);
                if self.feature_level >= FeatureLevel::ERASURE {
                    let (revision, incarnation) = (self.revision, self.incarnation);
                    record.erasure =
                        Some(Erasure { revision, incarnation, confirmed_by: Vec::new() });
                    self.topology_revision = revision;
                } else {
                    record.done_at = Some(self.now);
                }
                match &mut record.scope {
                    DeletionScope::Traces(ids) => *ids = Arc::from([]),
                    DeletionScope::Series(hashes) => *hashes = Arc::from([]),
                    DeletionScope::Tenant => {}
                }
                self.record_change(ChangeKind::Other);
            }
        }
    }

    /// The latest deletion that only waits for earlier backups to be pruned. They stay as long as they
    /// could undo it, and while they may be needed to correct a restore.
    pub fn deletion_awaiting_backups(&self) -> Option<DeletionId> {
        let waiting = self.deletions_in_backups.iter().filter(|_| self.retention_pause.is_none());
        let mut waiting = waiting.filter_map(|id| self.deletions.get(id));
        waiting.rfind(|deletion| self.is_gone_from_objects(deletion)).map(|deletion| deletion.id)
    }

    pub(super) fn confirm_backups_pruned(&mut self, before: DeletionId) -> CommandOutcome {
        self.deletions_in_backups.retain(|id| *id > before);
        self.complete_deletions();
        CommandOutcome::Dropped
    }

    fn is_gone_from_objects(&self, deletion: &Deletion) -> bool {
        let tenant = &deletion.tenant;
        let readable = self.tenant_objects(tenant);
        let damaged = self.quarantined_keys(tenant);
        let damaged = damaged.filter_map(|key| self.objects.get(&key));
        // Objects that others still use may contain bytes of a removed tenant.
        let whole = deletion.scope == DeletionScope::Tenant;
        let lagging = whole
            && self.objects.values().any(|o| o.dead_bytes() > 0 && deletion.applies_to(o.revision));
        !lagging
            && !readable.chain(damaged).any(|object| deletion.applies_to(object.revision))
            && !self.dead.values().any(|dead| {
                deletion.applies_to(dead.object.revision)
                    && (dead.object.block(tenant).is_some() || dead.object.dead_bytes() > 0)
            })
            && !self.has_deleted_evidence(deletion)
    }

    pub(crate) fn quarantined_keys(
        &self,
        tenant: &TenantId,
    ) -> impl Iterator<Item = ObjectKey> + '_ {
        let tenant = tenant.clone();
        self.quarantined
            .range((tenant.clone(), ObjectKey::LOWEST)..)
            .take_while(move |((owner, _), _)| *owner == tenant)
            .map(|((_, key), _)| *key)
    }

    /// Whether a tenant was removed after that revision.
    pub(crate) fn was_removed_since(&self, tenant: &TenantId, revision: u64) -> bool {
        let later = self.deletions.range(DeletionId(revision)..).map(|(_, deletion)| deletion);
        later
            .filter(|deletion| deletion.scope == DeletionScope::Tenant)
            .any(|deletion| deletion.tenant == *tenant && revision < deletion.id.0)
    }

    pub(super) fn set_tenant(
        &mut self,
        command: SetTenant,
    ) -> Result<CommandOutcome, CommandError> {
        let SetTenant { tenant, settings } = command;
        if settings == crate::TenantSettings::default() {
            let removed = self.settings.remove(&tenant);
            self.record_settings_change(removed.is_some());
            return Ok(CommandOutcome::TenantSet);
        }
        if self.settings.len() >= SETTINGS_MAX && !self.settings.contains_key(&tenant) {
            return Err(CommandError::full("tenants with settings", SETTINGS_MAX));
        }
        let before = self.settings.insert(tenant, settings);
        self.record_settings_change(before != Some(settings));
        Ok(CommandOutcome::TenantSet)
    }
}
