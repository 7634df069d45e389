//! Collects all SLOs: those in files, and those that were set by API. If both have one with the
//! same service and name, the one in the file counts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::DocumentKind;
use clew_model::TenantId;
use clew_proto::metastore::v1::StoredDocument;
use clew_slo::{Slo, SloFileDiagnostic};

use super::files::SloFiles;
use super::state::LoadedSlos;
use crate::ruler::Ruler;

/// How often the SLOs are read.
const RELOAD_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of errors, and of warnings, in a response and in the log at a time.
const MESSAGES_MAX: usize = 50;

impl Ruler {
    /// All SLOs. If one can no longer be read, its last version counts.
    pub(super) async fn load_slos(&self) -> LoadedSlos {
        let now = self.deps.clock.monotonic();
        let mut loaded = self.slos.loaded.lock().clone();
        if loaded.read_at.is_some_and(|read_at| now.saturating_sub(read_at) < RELOAD_INTERVAL) {
            return loaded;
        }
        let in_files = self.slos_in_files(Arc::clone(&loaded.in_files));
        let (in_files, stored) = futures::join!(in_files, self.slos_set_by_api());
        let mut failures = Vec::new();
        match in_files {
            Ok(files) => loaded.in_files = Arc::new(files),
            Err(failure) => failures.push(failure),
        }
        match stored {
            Ok(slos) => loaded.stored = slos.into(),
            Err(failure) => failures.push(format!("SLOs that were set by API: {failure}")),
        }
        loaded.is_current = failures.is_empty();
        let files = Arc::clone(&loaded.in_files);
        let is_free = |slo: &&Slo| !files.slos().any(|other| self.is_same_slo(other, slo));
        loaded.slos = files.slos().chain(loaded.stored.iter().filter(is_free)).cloned().collect();
        let failures =
            failures.into_iter().map(|message| SloFileDiagnostic { tenant: None, message });
        let errors = files.errors.iter().cloned().chain(failures).collect();
        let notes = loaded.slos.iter().flat_map(collect_notes);
        let warnings = files.warnings.iter().cloned().chain(notes).collect();
        log_new(&loaded.errors, &errors, "cannot read an SLO, keeping its last version if any");
        log_new(&loaded.warnings, &warnings, "an SLO is not used as it is written");
        self.metrics.slo_errors.set(i64::try_from(files.errors.len()).unwrap_or(i64::MAX));
        (loaded.errors, loaded.warnings) = (Arc::new(errors), Arc::new(warnings));
        loaded.read_at = Some(now);
        let mut last = self.slos.loaded.lock();
        if last.changes != loaded.changes {
            // An SLO was set since they were read.
            (loaded.read_at, loaded.changes) = (None, last.changes);
        }
        *last = loaded.clone();
        loaded
    }

    async fn slos_in_files(&self, last: Arc<SloFiles>) -> Result<SloFiles, String> {
        let (path, multitenancy) = (self.config.slo.path.clone(), self.config.multitenancy_enabled);
        if path.is_empty() {
            return Ok(SloFiles::default());
        }
        let read = self.deps.tasks.compute(move || last.reload(path.as_ref(), multitenancy)).await;
        read.map_err(|error| error.to_string())
    }

    /// The messages that `tenants` may see.
    pub(super) fn messages_for(
        &self,
        tenants: &[TenantId],
        diagnostics: &BTreeSet<SloFileDiagnostic>,
    ) -> Vec<String> {
        let is_own = |name: &String| tenants.iter().any(|tenant| tenant.as_str() == name);
        let mut visible = diagnostics.iter().filter(|diagnostic| {
            !self.config.multitenancy_enabled || diagnostic.tenant.as_ref().is_none_or(is_own)
        });
        let first = visible.by_ref().take(MESSAGES_MAX);
        let mut messages: Vec<String> = first.map(|one| one.message.clone()).collect();
        let more = visible.count();
        messages.extend((more > 0).then(|| format!("and {more} more")));
        messages
    }

    async fn slos_set_by_api(&self) -> Result<Vec<Slo>, String> {
        let parse = |stored: &StoredDocument| {
            let document = serde_json::from_str(&stored.content).ok()?;
            let (slo, _) = clew_slo::read_one(&stored.name, &document).ok()?;
            let tenant = self.config.multitenancy_enabled.then(|| stored.tenant.clone());
            Some(Slo { tenant, ..slo })
        };
        let stored = self.slos.documents.refresh(self, DocumentKind::Slo, parse).await;
        let stored = stored.map_err(|error| error.message)?;
        Ok(stored.values().flatten().map(|slo| Slo::clone(slo)).collect())
    }

    pub(crate) fn expire_loaded_slos(&self) {
        let mut loaded = self.slos.loaded.lock();
        (loaded.read_at, loaded.changes) = (None, loaded.changes + 1);
    }

    /// Whether a file has an SLO with this service and name.
    pub async fn is_in_files(&self, tenant: &TenantId, slo: &Slo) -> bool {
        let tenant = self.config.multitenancy_enabled.then(|| tenant.to_string());
        let slo = Slo { tenant, ..slo.clone() };
        self.load_slos().await.in_files.slos().any(|loaded| self.is_same_slo(loaded, &slo))
    }

    fn is_same_slo(&self, one: &Slo, other: &Slo) -> bool {
        let is_same_tenant = !self.config.multitenancy_enabled || one.tenant == other.tenant;
        is_same_tenant && (&one.service, &one.name) == (&other.service, &other.name)
    }
}

fn collect_notes(slo: &Slo) -> impl Iterator<Item = SloFileDiagnostic> {
    slo.notes.iter().map(|note| SloFileDiagnostic {
        tenant: slo.tenant.clone(),
        message: format!("SLO {:?} of the service {:?}: {note}", slo.name, slo.service),
    })
}

fn log_new(before: &BTreeSet<SloFileDiagnostic>, now: &BTreeSet<SloFileDiagnostic>, summary: &str) {
    for SloFileDiagnostic { tenant, message } in now.difference(before).take(MESSAGES_MAX) {
        tracing::warn!(tenant, reason = message, "{summary}");
    }
}
