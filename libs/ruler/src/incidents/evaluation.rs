//! Judges the new minutes of one tenant, and stores what has changed.

use std::ops::Range;
use std::time::Duration;

use clew_analysis::diagnose::are_unrelated;
use clew_api::diagnose::CauseReport;
use clew_incident::{Incident, IncidentUpdate, TenantWatcher};
use clew_rollup::Minute;
use clew_runtime::ServiceError;

use super::source::WatcherReader;
use super::store::{IncidentSnapshot, WRITE_ATTEMPTS, conflict_error};
use super::triage::add_owner;
use crate::slo::SloStatus;

/// Maximum number of SLOs that an incident names.
const SLOS_MAX: usize = 20;

/// The notification waits for its SLOs, so no more are examined after this time.
const SLO_TIME_MAX: Duration = Duration::from_secs(15);

/// An SLO is involved if its share of bad requests exceeds its budget, and has grown by this factor.
const SLO_GROWTH_MIN: f64 = 1.5;

/// What is kept of a tenant from one evaluation to the next.
pub(super) struct TenantEvaluator {
    pub(super) watcher: TenantWatcher,
    /// The revision of the last deletion that the watcher's sums reflect.
    pub(super) last_deletion: u64,
}

impl TenantEvaluator {
    /// Returns the number of open incidents.
    pub(super) async fn evaluate(
        &mut self,
        source: &WatcherReader<'_>,
        minutes: Range<Minute>,
    ) -> Result<usize, ServiceError> {
        let WatcherReader { ruler, tenant, .. } = *source;
        let mut known = ruler.incident_snapshot(tenant, None).await?;
        if std::mem::replace(&mut self.last_deletion, known.last_deletion) != known.last_deletion {
            self.watcher.forget_sums();
        }
        let updates = Box::pin(self.watcher.judge(source, &known.incidents, minutes)).await?;
        let is_unchanged = |of: &&Incident| updates.iter().all(|other| other.incident.id != of.id);
        let mut unchanged = Vec::from_iter(known.incidents.iter().filter(is_unchanged).cloned());
        for mut update in updates {
            if let Some(texts) = update.texts.take() {
                let kept = source
                    .run(Box::pin(ruler.keep_evidence(
                        tenant,
                        &update.incident,
                        &texts,
                        known.revision,
                    )))
                    .await;
                // People are told even so, and the next diagnosis tries again.
                let owned = Box::pin(add_owner(source, &mut update.incident)).await;
                if let Err(error) =
                    kept.and(owned).and(add_slos(source, &mut update, &texts.causes).await)
                {
                    tracing::warn!(%tenant, incident = %update.incident.id, reason = error.message, "an incident lacks its evidence, its owner or its SLOs");
                    update.incident.partial = true;
                }
            }
            Box::pin(ruler.find_error_groups(tenant, &mut update.incident, &known.mutes)).await;
            store(source, &mut known, update.incident).await?;
        }
        // A rule may have begun or ended.
        for incident in &mut unchanged {
            let before = incident.sequence();
            ruler.triage(incident, before, &known.mutes);
            if incident.sequence() != before {
                let mutes = ruler.mutes(tenant).await?;
                ruler.triage_stored(tenant, incident.id, &incident.error_groups, &mutes).await?;
            }
        }
        Ok(known.incidents.iter().filter(|incident| incident.is_open()).count())
    }
}

/// Fails if anything has changed that the judgement was based on. Deliveries do not count.
async fn store(
    source: &WatcherReader<'_>,
    known: &mut IncidentSnapshot,
    judged: Incident,
) -> Result<(), ServiceError> {
    let (WatcherReader { ruler, tenant, .. }, id) = (source, judged.id);
    let progress = |of: &Incident| (of.id, of.sequence(), of.bad_until());
    let before = known.incidents.iter().find(|of| of.id == id).map(Incident::sequence);
    for _ in 0..WRITE_ATTEMPTS {
        // A new incident may duplicate any that another watcher has opened.
        let current = ruler.incident_snapshot(tenant, before.map(|_| id)).await?;
        let is_known =
            |stored: &Incident| known.incidents.iter().any(|of| progress(of) == progress(stored));
        if current.last_deletion != known.last_deletion || !current.incidents.iter().all(is_known) {
            break;
        }
        let mut incident = judged.clone();
        ruler.triage(&mut incident, before.unwrap_or(0), &current.mutes);
        if let Some(stored) = current.incidents.iter().find(|of| of.id == id) {
            incident.deliveries.clone_from(&stored.deliveries);
        }
        if ruler.put_incident(tenant, &incident, current.revision).await? {
            if let Some(event) = incident.timeline.last().filter(|of| Some(of.sequence) != before) {
                tracing::info!(%tenant, incident = %id, event = ?event.kind, "an incident has changed");
            }
            known.incidents.retain(|of| of.id != id);
            known.incidents.push(incident);
            return Ok(());
        }
    }
    Err(conflict_error())
}

async fn add_slos(
    source: &WatcherReader<'_>,
    update: &mut IncidentUpdate,
    causes: &[CauseReport],
) -> Result<(), ServiceError> {
    let tenants = std::slice::from_ref(source.tenant);
    let reader = source.reader();
    let clock = &source.ruler.deps.clock;
    let deadline = clock.monotonic() + SLO_TIME_MAX;
    let minutes = update.incident.onset..update.incident.bad_until();
    for status in source.run(Box::pin(source.ruler.slo_statuses(tenants))).await?.slos {
        let (slos, name) =
            (&update.incident.slos, format!("{}/{}", status.slo.service, status.slo.name));
        if slos.len() < SLOS_MAX && !slos.contains(&name) && is_involved(&status, update) {
            if clock.monotonic() > deadline {
                update.incident.partial = true;
                break;
            }
            // Another fault may burn its budget at the same time.
            if !source.run(Box::pin(are_unrelated(reader, &status.slo, causes, &minutes))).await? {
                update.incident.slos.push(name);
            }
        }
    }
    Ok(())
}

fn is_involved(
    SloStatus { slo, history, .. }: &SloStatus,
    IncidentUpdate { incident, upstream, .. }: &IncidentUpdate,
) -> bool {
    let bad_share = |minutes: Range<Minute>| {
        let steps = history
            .steps()
            .filter(|(start, length, _)| *start < minutes.end && minutes.start < start + length);
        let (good, total) =
            steps.fold((0.0, 0.0), |(good, total), (.., of)| (good + of.good, total + of.total));
        if total > 0.0 { 1.0 - good / total } else { 0.0 }
    };
    let services = slo.indicator().services();
    slo.total.scope().environment.is_none_or(|environment| *environment == *incident.environment)
        && upstream.iter().any(|service| services.contains(service))
        && bad_share(incident.onset..incident.bad_until())
            > slo.budget().max(SLO_GROWTH_MIN * bad_share(incident.baseline.clone()))
}
