//! Releases up to 0.4.0 stored one severity, owner, mute and end for a whole incident. During a rolling
//! upgrade they also rewrite newer records that way, so any record may be one of theirs.

use clew_api::diagnose::CauseReport;
use clew_api::incidents::{AlertSeverity, FaultState};
use clew_diagnose::Symptom;

use crate::alert::FaultAlert;
use crate::fault::{FaultDescription, TrackedFault};
use crate::harm::HarmBudget;
use crate::incident::{Incident, IncidentEvent, names_in};

impl Incident {
    /// Gives each fault the state of the incident, so that nobody is told of it again.
    pub(crate) fn with_fault_states(mut self) -> Incident {
        if std::mem::replace(&mut self.has_fault_states, true) {
            return self;
        }
        let faults = std::mem::take(&mut self.faults);
        // A silence had one fault for all its environments.
        self.faults = match faults.first().filter(|_| self.is_silence()) {
            Some(fault) => self.environments().map(|name| self.migrate(fault, name)).collect(),
            None => faults.iter().map(|fault| self.migrate(fault, &self.environment)).collect(),
        };
        let alerts = Vec::from_iter(self.timeline.iter().map(|event| self.alerts_of(event)));
        self.timeline.iter_mut().zip(alerts).for_each(|(event, alerts)| event.alerts = alerts);
        self
    }

    fn migrate(&self, fault: &TrackedFault, environment: &str) -> TrackedFault {
        let lead = self.causes.first();
        let is_own = |lead: &&CauseReport| [&lead.service, &lead.caller].contains(&&fault.service);
        // The others have to earn a page by their own harm.
        let leads = lead.as_ref().is_none_or(is_own);
        let is_page = self.severity == AlertSeverity::Page && leads;
        let description = FaultDescription {
            service: lead.map(|lead| lead.service.clone()).unwrap_or_default(),
            namespace: lead.map(|lead| lead.scope.namespace.clone()).unwrap_or_default(),
            caller: lead.map(|lead| lead.caller.clone()).unwrap_or_default(),
            symptom: lead.map_or(Symptom::Traffic, |lead| lead.kind.symptom()),
            operations: Vec::from_iter(lead.map(|lead| lead.operation.clone())),
            headline: self.headline(),
            verdict: self.verdict.clone(),
            names: self.causes.iter().flat_map(names_in).cloned().collect(),
            harm: self.harm,
        };
        TrackedFault {
            environment: environment.to_owned(),
            baseline: self.baseline.clone(),
            state: match self.end {
                None => FaultState::Open,
                Some(_) if self.is_accepted() => FaultState::Accepted,
                Some(_) => FaultState::Ended,
            },
            end: self.end,
            description,
            harm: self.harm,
            peak_harm: self.harm,
            announced_harm: Some(self.timeline.last().map_or(self.harm, |event| event.harm)),
            budget: if is_page { HarmBudget::exhausted(self.bad_until()) } else { fault.budget },
            usual_visits: self.silent_environments.get(environment).copied().unwrap_or(0.0),
            counts_background: true,
            severity: self.severity,
            owner: (!self.is_silence()).then(|| self.owner.clone()),
            mute: self.mute.as_ref().map(|rule| rule.id.clone()),
            ..fault.clone()
        }
    }

    fn alerts_of(&self, event: &IncidentEvent) -> Vec<FaultAlert> {
        let count = if event.kind.is_end() { 0 } else { self.environments().count() };
        let alert = |fault: &TrackedFault| FaultAlert {
            service: event.service.clone(),
            namespace: event.namespace.clone(),
            owner: fault.owner.as_ref().map(|_| event.owner.clone()),
            severity: event.severity,
            is_muted: event.is_muted,
            sequence: event.sequence,
            first_sequence: event.sequence,
            ..FaultAlert::of(fault)
        };
        self.faults.iter().take(count).map(alert).collect()
    }
}
