//! Service level objectives. They come from files or the API, and are computed from rollups or
//! [records] when requested. One querier at a time monitors them and sends alerts to Alertmanager.

mod alert_states;
mod alerts;
mod files;
mod known;
mod notifier;
mod recorder;
mod records;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use clew_catalog::DeletionId;
use clew_model::TenantId;
use clew_node::Problem;
use clew_promql::{Indicator, Objective, Source};
use clew_rollup::{Families, Family, Figures, Minute, Rollup, Series, Wanted};
use clew_slo::{BySeries, History, Part, Record, Slo, State};
use parking_lot::Mutex;

pub(crate) use self::alerts::watch;
use self::known::Known;
pub(crate) use self::recorder::record;
use crate::http::Api;
use crate::root::{Extent, Missing};

/// If data was missing, everything is read again after this time.
const MISSING_AGAIN: Duration = Duration::from_secs(600);

/// The state of SLOs in this querier.
#[derive(Debug, Default)]
pub(crate) struct Slos {
    known: Mutex<Known>,
    counted: Mutex<HashMap<TenantId, Counted>>,
}

/// The cached history of a tenant's SLOs.
#[derive(Debug, Default, Clone)]
struct Counted {
    histories: Vec<(Slo, History)>,
    /// Places that could not be read.
    missing: Missing,
    /// Since when there are any, on the monotonic clock.
    missing_since: Duration,
    /// The latest deletion that was under way when they were counted.
    deletion: Option<DeletionId>,
}

/// An SLO and its current state.
#[derive(Debug, Clone)]
pub(crate) struct Standing {
    pub(crate) slo: Slo,
    pub(crate) state: State,
    /// When the first request was counted.
    pub(crate) since: Option<Minute>,
    /// `None` if rollups answer it.
    pub(crate) record: Option<Record>,
}

/// All SLOs of some tenants.
pub(crate) struct Standings {
    pub(crate) slos: Vec<Standing>,
    pub(crate) missing: Missing,
    /// Why some SLOs cannot be read.
    pub(crate) errors: Vec<String>,
    /// What was skipped, or not read as it is written.
    pub(crate) warnings: Vec<String>,
}

impl Api {
    /// The current state of the SLOs of `tenants`.
    ///
    /// # Errors
    /// [`Problem`] if nothing can be read.
    pub(crate) async fn standings(&self, tenants: &[TenantId]) -> Result<Standings, Problem> {
        let Known { slos, errors, warnings, .. } = self.known_slos().await;
        let mut standings = Standings {
            slos: Vec::new(),
            missing: Missing::default(),
            errors: self.messages_for(tenants, &errors),
            warnings: self.messages_for(tenants, &warnings),
        };
        for tenant in tenants {
            let own: Vec<Slo> =
                slos.iter().filter(|slo| self.is_of(slo, tenant)).cloned().collect();
            if !own.is_empty() {
                let missing = &mut standings.missing;
                standings.slos.extend(self.standings_of(tenant, own, missing).await?);
            }
        }
        Ok(standings)
    }

    async fn standings_of(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        missing: &mut Missing,
    ) -> Result<Vec<Standing>, Problem> {
        let extent = self.root.extent(tenant).await?;
        let of_rollups = slos.iter().filter(|slo| !slo.needs_spans()).cloned().collect();
        let mut histories = self.counted(tenant, of_rollups, extent, missing).await?.into_iter();
        let records = Box::pin(self.records(tenant, &slos, extent, missing)).await;
        let standing = |slo: Slo| {
            let record = records.get(&slo.key()).cloned();
            let history =
                record.as_ref().map(Record::history).cloned().or_else(|| histories.next())?;
            Some(Standing { state: State::of(&slo, &history), since: history.since(), slo, record })
        };
        Ok(slos.into_iter().filter_map(standing).collect())
    }

    /// The SLOs of a tenant, for its metrics. Several tenants together have none.
    pub(crate) async fn objectives(&self, tenants: &[TenantId]) -> Vec<Objective> {
        let [tenant] = tenants else { return Vec::new() };
        let known = self.known_slos().await;
        let own = known.slos.iter().filter(|slo| self.is_of(slo, tenant));
        let objective = |slo: &Slo| Objective {
            service: slo.service.clone(),
            name: slo.name.clone(),
            target: slo.target,
            minutes: slo.minutes(),
            alert_rules: crate::http::alert_rules(slo),
            source: match slo.needs_spans() {
                true => Source::Record(slo.key()),
                false => Source::Rollups(Arc::new(OfSlo(slo.clone()))),
            },
        };
        own.map(objective).collect()
    }

    async fn slos_of(&self, tenant: &TenantId) -> Vec<Slo> {
        let known = self.known_slos().await;
        known.slos.iter().filter(|slo| self.is_of(slo, tenant)).cloned().collect()
    }

    async fn tenants_with_slos(&self) -> Vec<TenantId> {
        if !self.config.multitenancy_enabled {
            return vec![TenantId::single()];
        }
        let known = self.known_slos().await;
        let named: BTreeSet<&str> =
            known.slos.iter().filter_map(|slo| slo.tenant.as_deref()).collect();
        named.into_iter().filter_map(|name| TenantId::parse(name).ok()).collect()
    }

    /// Where histories end. They include the current minute, so that a fault is noticed as soon as
    /// possible.
    fn next_minute(&self) -> Minute {
        Minute::try_from(self.deps.clock.now_unix().as_seconds() / 60 + 1).unwrap_or(Minute::MAX)
    }

    /// Without multitenancy, all SLOs belong to the only tenant.
    fn is_of(&self, slo: &Slo, tenant: &TenantId) -> bool {
        !self.config.multitenancy_enabled || slo.tenant.as_deref() == Some(tenant.as_str())
    }

    /// Updates the histories of SLOs that rollups answer, and returns them in the same order.
    async fn counted(
        &self,
        tenant: &TenantId,
        slos: Vec<Slo>,
        extent: Extent,
        missing: &mut Missing,
    ) -> Result<Vec<History>, Problem> {
        let (until, now) = (self.next_minute(), self.deps.clock.monotonic());
        let mut counted = self.slos.take(tenant, slos, extent, now);
        let mut parts: BTreeMap<Part, Vec<usize>> = BTreeMap::new();
        for (at, (slo, history)) in counted.histories.iter_mut().enumerate() {
            for part in history.advance(slo, until) {
                parts.entry(part).or_default().push(at);
            }
        }
        for (part, of) in parts {
            let families = Families::of(&[Family::Operations]);
            let wanted = Wanted {
                minutes: part.start..part.end,
                step: part.step,
                families,
                histograms: Families::ALL,
            };
            let answer = self.root.rollups(std::slice::from_ref(tenant), &wanted).await?;
            counted.missing.merge(answer.missing);
            let (rollup, hold) = (answer.value.rollup, answer.value.hold);
            let mut histories = counted.histories;
            let count = move || {
                count(&mut histories, &part, &of, &rollup);
                histories
            };
            counted.histories = self.root.compute(count).await?;
            drop(hold);
        }
        self.slos.counted.lock().insert(tenant.clone(), counted.clone());
        missing.merge(counted.missing);
        Ok(counted.histories.into_iter().map(|(_, history)| history).collect())
    }
}

/// Counts a rollup for some of the SLOs.
fn count(histories: &mut [(Slo, History)], part: &Part, of: &[usize], rollup: &Rollup) {
    let rollup = BySeries::of(rollup);
    for at in of {
        if let Some((slo, history)) = histories.get_mut(*at) {
            history.count(slo, part, &rollup);
        }
    }
}

impl Slos {
    /// The cached history of a tenant's SLOs. New and changed ones start without any.
    fn take(&self, tenant: &TenantId, slos: Vec<Slo>, extent: Extent, now: Duration) -> Counted {
        let mut known = self.counted.lock().get(tenant).cloned().unwrap_or_default();
        if extent.is_small || extent.deletion > known.deletion {
            known = Counted::default();
        }
        if known.missing.is_empty() {
            known.missing_since = now;
        } else if now.saturating_sub(known.missing_since) >= MISSING_AGAIN {
            known = Counted { missing_since: now, ..Counted::default() };
        }
        let with_history = |slo: Slo| {
            let found = known.histories.iter().find(|(known, _)| *known == slo);
            let history = found.map(|(_, history)| history.clone()).unwrap_or_default();
            (slo, history)
        };
        let histories = slos.into_iter().map(with_history).collect();
        Counted { histories, deletion: extent.deletion, ..known }
    }
}

/// Counts the requests of an SLO.
#[derive(Debug)]
struct OfSlo(Slo);

impl Indicator for OfSlo {
    fn concerns(&self, series: &Series) -> bool {
        self.0.concerns(series)
    }

    fn count(&self, series: &Series, figures: &Figures) -> (u64, u64) {
        let outcome = self.0.count(series, figures);
        (outcome.good, outcome.total)
    }
}
