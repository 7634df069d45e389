//! The pipeline for a watcher, which runs it every minute and needs only the causes.

use std::collections::BTreeMap;
use std::sync::Arc;

use clew_rollup::ServiceSet;

use crate::attribute::attribute;
use crate::detect::backlog::{QueueEdge, find_queue_edges};
use crate::detect::detect;
use crate::diagnosis::Cause;
use crate::input::{DiagnosisInput, DiagnosisQuery};
use crate::rank::rank;
use crate::report::describe;
use crate::table::DiagnosisTable;

#[derive(Debug)]
pub struct ScreeningResult {
    /// The most urgent of each environment.
    pub causes: Vec<Cause>,
    /// These are only judged if the input has a sample of their lags.
    pub linked_queues: Vec<QueueEdge>,
}

/// Finds the causes in some services, and in the calls to and from them.
pub fn screen(
    input: &DiagnosisInput,
    query: &DiagnosisQuery,
    services: &ServiceSet,
) -> ScreeningResult {
    let table = &DiagnosisTable::new(input, query);
    let mut linked_queues = find_queue_edges(table);
    linked_queues.retain(|edge| edge.is_linked && services.contains(&edge.consumer.name));
    ScreeningResult { causes: find_causes(table, input, services), linked_queues }
}

fn find_causes(
    table: &DiagnosisTable<'_>,
    input: &DiagnosisInput,
    services: &ServiceSet,
) -> Vec<Cause> {
    let name = |service: usize| &table.identity(service).name;
    let examined = match services {
        ServiceSet::Named(_) => {
            let called = table.sites.keys().filter(|site| services.contains(name(site.service)));
            let callers = called.map(|site| Arc::clone(name(site.observer())));
            services.clone().union(ServiceSet::Named(callers.collect()))
        }
        _ => ServiceSet::All,
    };
    // Trouble in staging must not crowd out production.
    let mut environments = BTreeMap::<_, Vec<_>>::new();
    for candidate in detect(table, input, &examined) {
        let site = candidate.site;
        if services.contains(name(site.service)) || services.contains(name(site.observer())) {
            environments
                .entry(&table.identity(site.service).environment)
                .or_default()
                .push(candidate);
        }
    }
    let mut causes = Vec::new();
    for candidates in environments.into_values() {
        let ranked = rank(table, attribute(table, candidates));
        causes.extend(ranked.iter().map(|cause| describe(table, input, cause, &ranked)));
    }
    causes
}
