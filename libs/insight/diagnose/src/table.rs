//! Rollups rearranged for comparing periods. All stages of a diagnosis read this one table.

mod builder;
pub(crate) mod requests;
mod timeline;
mod totals;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use clew_rollup::{Minute, ServiceIdentity, ServiceSet};

use self::requests::RequestFilter;
pub(crate) use self::timeline::DiagnosisTimeline;
pub(crate) use self::totals::{
    BadOutcome, SeriesTotals, StepStats, added_failures, added_ms, durations, sample_weight,
    test_weight,
};
use crate::input::DiagnosisQuery;
use crate::stats::{FaultPeriod, to_f64};
use crate::thresholds::AWAITED_MESSAGES_SHARE_MIN;

/// Where requests spend time and fail: in a service, or on the way to it. Whole spans are not
/// compared, because a slow service makes all its callers slow.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FaultSite {
    /// The service that works or is called. If the server of a call is unknown, its client.
    pub(crate) service: usize,
    pub(crate) caller: Option<usize>,
    pub(crate) is_call: bool,
}

impl FaultSite {
    pub(crate) const fn visits(service: usize) -> FaultSite {
        FaultSite { service, caller: None, is_call: false }
    }

    pub(crate) const fn calls(caller: usize, service: usize) -> FaultSite {
        FaultSite { service, caller: Some(caller), is_call: true }
    }

    /// The service whose spans measure the site.
    pub(crate) fn observer(self) -> usize {
        self.caller.unwrap_or(self.service)
    }
}

/// The cells of each operation, ordered by class.
pub(crate) type OperationCells<'a> = BTreeMap<Arc<str>, Vec<StepStats<'a>>>;

/// The whole calls from one service to another.
#[derive(Debug, Default)]
pub(crate) struct CallCells<'a> {
    /// As the client measured them, if the server has sent a span.
    pub(crate) answered: Vec<StepStats<'a>>,
    pub(crate) unanswered: Vec<StepStats<'a>>,
    /// As the server measured them.
    pub(crate) served: Vec<StepStats<'a>>,
    /// The time that messages waited.
    pub(crate) lags: Vec<StepStats<'a>>,
    /// The time for which producers waited for their consumers.
    pub(crate) awaited: Vec<StepStats<'a>>,
    pub(crate) is_messaging: bool,
}

impl<'a> CallCells<'a> {
    pub(crate) fn sent(&self) -> impl Iterator<Item = &StepStats<'a>> {
        self.answered.iter().chain(&self.unanswered)
    }

    /// Whether the caller waits for the server. By chance, a few messages always look as if it did.
    fn is_awaited(&self) -> bool {
        let [awaited, all] = [&self.awaited, &self.served].map(|of| SeriesTotals::of(of).count);
        !self.is_messaging
            || !self.answered.is_empty()
            || awaited > AWAITED_MESSAGES_SHARE_MIN * all
    }

    /// Messages, at the time at which they were consumed.
    pub(crate) fn consumed(&self) -> &[StepStats<'a>] {
        if self.lags.is_empty() { &self.served } else { &self.lags }
    }
}

/// A service, database, queue or host.
#[derive(Debug, Default)]
pub(crate) struct ServiceNode<'a> {
    pub(crate) identity: ServiceIdentity,
    /// By the called service.
    pub(crate) calls: BTreeMap<usize, CallCells<'a>>,
    pub(crate) callers: BTreeSet<usize>,
    /// Whether the query is about it.
    pub(crate) is_selected: bool,
}

/// The requests of one class.
#[derive(Debug)]
pub(crate) struct EntryEndpoint<'a> {
    pub(crate) service: usize,
    pub(crate) operation: Arc<str>,
    pub(crate) requests: Vec<StepStats<'a>>,
}

/// The requests of one environment that the query is about.
#[derive(Debug)]
pub(crate) struct SelectedRequests<'a> {
    pub(crate) cells: Vec<StepStats<'a>>,
    pub(crate) by_step: Vec<SeriesTotals>,
}

/// Services and classes go by their positions. They are sorted, so that results do not depend on
/// the order of series. Requests that no user waits for are left out.
#[derive(Debug)]
pub(crate) struct DiagnosisTable<'a> {
    pub(crate) query: &'a DiagnosisQuery,
    pub(crate) timeline: DiagnosisTimeline,
    pub(crate) services: Vec<ServiceNode<'a>>,
    pub(crate) classes: Vec<EntryEndpoint<'a>>,
    pub(crate) sites: BTreeMap<FaultSite, OperationCells<'a>>,
    /// Has the environment of every service.
    pub(crate) environments: BTreeMap<Arc<str>, SelectedRequests<'a>>,
    /// The last minute that was counted by the rules from before an upgrade.
    pub(crate) upgrade: Option<Minute>,
    pub(crate) has_weights: bool,
    /// Whether it is worth searching on several threads.
    pub(crate) is_large: bool,
    pub(crate) filter: RequestFilter<'a>,
}

impl<'a> DiagnosisTable<'a> {
    pub(crate) fn identity(&self, service: usize) -> &ServiceIdentity {
        &self.services[service].identity
    }

    pub(crate) fn find(&self, identity: &ServiceIdentity) -> Option<usize> {
        self.services.binary_search_by(|node| node.identity.cmp(identity)).ok()
    }

    /// Whether a service sends spans itself.
    pub(crate) fn is_traced(&self, service: usize) -> bool {
        self.sites.contains_key(&FaultSite::visits(service))
    }

    pub(crate) fn is_observed_by(&self, site: FaultSite, services: &ServiceSet) -> bool {
        services.contains(&self.identity(site.observer()).name)
    }

    /// Whether the query names this very service.
    pub(crate) fn is_named(&self, service: usize) -> bool {
        let identity = self.identity(service);
        self.query.service.as_deref() == Some(&identity.name) && self.query.scope.contains(identity)
    }

    /// Whether requests to a service are those that the query is about.
    pub(crate) fn is_entry(&self, service: usize) -> bool {
        match self.query.service {
            Some(_) => self.is_named(service),
            None => self.services[service].is_selected,
        }
    }

    /// The calls from outside to the service or the namespace that the query names.
    pub(crate) fn entry_calls(&self) -> impl Iterator<Item = FaultSite> {
        let is_narrow = self.query.service.is_some() || self.query.scope.namespace.is_some();
        let entries = (0..self.services.len()).filter(move |at| is_narrow && self.is_entry(*at));
        entries.filter(|at| self.is_traced(*at) || self.is_named(*at)).flat_map(|at| {
            let callers =
                self.services[at].callers.iter().filter(|caller| !self.is_entry(**caller));
            callers.map(move |caller| FaultSite::calls(*caller, at))
        })
    }

    /// The sites that the query is about.
    pub(crate) fn selected_sites(&self) -> impl Iterator<Item = FaultSite> {
        self.sites.keys().copied().filter(|site| {
            let is_entry = match self.query.service {
                Some(_) => self.is_named(site.service),
                None => self.is_traced(site.service),
            };
            self.services[site.service].is_selected
                && (is_entry || self.services[site.observer()].is_selected)
        })
    }

    pub(crate) fn operations(
        &self,
        site: FaultSite,
    ) -> impl Iterator<Item = (&Arc<str>, &Vec<StepStats<'a>>)> + Clone {
        self.sites.get(&site).into_iter().flatten()
    }

    pub(crate) fn cells(&self, site: FaultSite) -> impl Iterator<Item = &StepStats<'a>> + Clone {
        self.operations(site).flat_map(|(_, cells)| cells)
    }

    /// Whether some sites together have at least so many samples.
    pub(crate) fn has_samples(&self, sites: impl Iterator<Item = FaultSite>, count: f64) -> bool {
        let mut sum = 0.0;
        sites.flat_map(|site| self.cells(site)).any(|cell| {
            sum += to_f64(cell.stats.count);
            sum >= count
        })
    }

    /// The totals of a site in each step.
    pub(crate) fn site_totals(&self, site: FaultSite) -> Vec<SeriesTotals> {
        let mut totals = self.timeline.by_step(self.cells(site));
        // A trace is counted once in each of its cells.
        for (totals, requests) in totals.iter_mut().zip(&self.requests(site.service).by_step) {
            if requests.count > 0.0 {
                totals.traces = totals.traces.min(requests.count);
            }
        }
        totals
    }

    pub(crate) fn cells_by_class(
        &self,
        site: FaultSite,
    ) -> BTreeMap<Option<u32>, Vec<StepStats<'a>>> {
        let mut classes = BTreeMap::<_, Vec<_>>::new();
        self.cells(site).for_each(|cell| classes.entry(cell.class).or_default().push(*cell));
        classes
    }

    /// The whole calls of which a site is a part.
    pub(crate) fn calls(&self, site: FaultSite) -> Option<&CallCells<'a>> {
        self.services[site.caller?].calls.get(&site.service)
    }

    /// The whole calls to a service, as it measured them.
    pub(crate) fn served(&self, service: usize) -> impl Iterator<Item = &StepStats<'a>> {
        let callers = self.services[service].callers.iter();
        let calls =
            callers.filter_map(move |caller| self.calls(FaultSite::calls(*caller, service)));
        calls.flat_map(|calls| &calls.served)
    }

    /// The requests in the environment of a service.
    pub(crate) fn requests(&self, service: usize) -> &SelectedRequests<'a> {
        &self.environments[&self.identity(service).environment]
    }

    /// The requests of a class before and during a fault in a service, or all if it has none.
    pub(crate) fn class_requests(
        &self,
        service: usize,
        class: Option<u32>,
        period: &FaultPeriod,
    ) -> [SeriesTotals; 2] {
        let own = class.map(|class| period.totals(&self.classes[class as usize].requests));
        own.filter(|[before, now]| before.count > 0.0 && now.count > 0.0)
            .unwrap_or_else(|| period.sum_steps(&self.requests(service).by_step))
    }

    /// Some services, and all that they depend on.
    pub(crate) fn downstream(&self, services: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
        self.reach(services, |_| true)
    }

    /// Some services, and all that they wait for.
    pub(crate) fn awaited(&self, services: impl IntoIterator<Item = usize>) -> BTreeSet<usize> {
        self.reach(services, CallCells::is_awaited)
    }

    /// Whether the requests of a class only leave work for a site, and do not wait for its outcome.
    pub(crate) fn is_behind_queue(&self, site: FaultSite, class: u32) -> bool {
        let (entry, observer) = (self.classes[class as usize].service, site.observer());
        !self.awaited([entry]).contains(&observer) && self.downstream([entry]).contains(&observer)
    }

    fn reach(
        &self,
        services: impl IntoIterator<Item = usize>,
        is_followed: impl Fn(&CallCells<'a>) -> bool,
    ) -> BTreeSet<usize> {
        let (mut reached, mut next) = (BTreeSet::new(), Vec::from_iter(services));
        while let Some(service) = next.pop() {
            if reached.insert(service) {
                let calls = self.services[service].calls.iter();
                next.extend(
                    calls.filter(|(_, calls)| is_followed(calls)).map(|(server, _)| server),
                );
            }
        }
        reached
    }
}
