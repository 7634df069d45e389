//! Tells ordinary 404s from failures. A client span has the status error after any 4xx, although an
//! occasional 404 is an ordinary answer.
//!
//! Rollups have no status codes, so the caller counts the 404s in spans, by service. Those of an edge
//! are taken to be the least of three counts: the 404s that its client got, those that its server sent,
//! and its calls that failed only for the client. So a failure that the server reports always counts.

use std::collections::{BTreeMap, BTreeSet};

use clew_rollup::{ConnectionType, Minute, Rollup, RollupSeries, ServiceIdentity, ServiceSet};

use crate::stats::{to_count, to_f64};
use crate::thresholds::TRACES_MIN;

/// With a larger share of 404s, a route has probably vanished.
pub const ORDINARY_SHARE_MAX: f64 = 0.5;

/// Spans with a 404, by their service and the number of their step.
pub type NotFoundCounts = BTreeMap<(ServiceIdentity, u32), f64>;

/// The client, the server and the number of a step.
type EdgeStep = (ServiceIdentity, ServiceIdentity, u32);

/// The calls that failed only for their clients, and may have got a 404.
#[derive(Debug)]
pub struct ClientFailures {
    step: u32,
    edges: Vec<FailingEdge>,
}

#[derive(Debug)]
struct FailingEdge {
    key: EdgeStep,
    calls: f64,
    failures: f64,
    has_server_spans: bool,
}

/// The failures in some sums that are ordinary 404s.
#[derive(Debug, Default)]
pub struct OrdinaryNotFound {
    step: u32,
    /// Their share of the failures of each edge, and their number.
    edges: BTreeMap<EdgeStep, (f64, f64)>,
}

impl ClientFailures {
    /// `sums` has the gaps and the calls, in steps of `step` minutes.
    pub fn new(sums: &Rollup, step: u32) -> ClientFailures {
        let edges_with = |wanted: ConnectionType| {
            BTreeSet::from_iter(sums.series().iter().filter_map(|series| match series {
                RollupSeries::Call { client, server, connection, .. } if *connection == wanted => {
                    Some((client, server))
                }
                _ => None,
            }))
        };
        let [direct, to_hosts] = [ConnectionType::Direct, ConnectionType::Virtual].map(edges_with);
        let mut edges = Vec::new();
        for (minute, cells) in sums.minutes() {
            let gaps = cells.filter_map(|(series, stats)| match series {
                RollupSeries::Gap { client, server, .. } => Some(((client, server), stats)),
                _ => None,
            });
            let (gaps, mut failing) = (Vec::from_iter(gaps), BTreeMap::<_, (u64, u64)>::new());
            for (edge, stats) in gaps.iter().filter(|(_, stats)| stats.errors > 0) {
                failing.entry(*edge).or_default().1 += stats.errors;
            }
            for (edge, stats) in &gaps {
                failing.entry(*edge).and_modify(|(calls, _)| *calls += stats.count);
            }
            failing.retain(|edge, _| direct.contains(edge) || to_hosts.contains(edge));
            edges.extend(failing.into_iter().map(|(edge, (calls, failures))| FailingEdge {
                key: (edge.0.clone(), edge.1.clone(), minute / step),
                calls: to_f64(calls),
                failures: to_f64(failures),
                has_server_spans: direct.contains(&edge),
            }));
        }
        // Nothing tells which host sent a 404. One that is down fails more often than the others.
        edges.sort_by(|a, b| {
            let by_rate = (a.failures / a.calls).total_cmp(&(b.failures / b.calls));
            b.has_server_spans.cmp(&a.has_server_spans).then(by_rate)
        });
        ClientFailures { step, edges }
    }

    /// Leaves out the calls of other clients.
    pub fn of_clients(mut self, clients: &ServiceSet) -> ClientFailures {
        self.edges.retain(|edge| clients.contains(&edge.key.0.name));
        self
    }

    pub fn clients(&self) -> BTreeSet<&ServiceIdentity> {
        self.edges.iter().map(|edge| &edge.key.0).collect()
    }

    /// The servers that have spans.
    pub fn servers(&self) -> BTreeSet<&ServiceIdentity> {
        self.edges.iter().filter(|edge| edge.has_server_spans).map(|edge| &edge.key.1).collect()
    }

    /// From the first to the last step with any, by their numbers.
    pub fn steps(&self) -> Option<std::ops::Range<u32>> {
        let steps = self.edges.iter().map(|edge| edge.key.2);
        Some(steps.clone().min()?..steps.max()? + 1)
    }

    /// Assigns the 404s that clients have `received` and servers have `sent` to the edges.
    pub fn explain(self, mut received: NotFoundCounts, sent: &NotFoundCounts) -> OrdinaryNotFound {
        let mut edges = BTreeMap::new();
        for FailingEdge { key, calls, failures, has_server_spans } in self.edges {
            let Some(left) = received.get_mut(&(key.0.clone(), key.2)) else { continue };
            let mut count = failures.min(*left);
            if has_server_spans {
                // The server's span may begin in the next step.
                let steps = (key.1.clone(), key.2)..=(key.1.clone(), key.2 + 1);
                count = count.min(sent.range(steps).map(|(_, count)| count).sum());
            }
            *left -= count;
            if count > 0.0 && (count <= ORDINARY_SHARE_MAX * calls || count < TRACES_MIN) {
                edges.insert(key, (count / failures, count));
            }
        }
        OrdinaryNotFound { step: self.step, edges }
    }
}

impl OrdinaryNotFound {
    /// How many a client got.
    pub fn count(&self, client: &ServiceIdentity) -> f64 {
        self.edges.iter().filter(|(key, _)| key.0 == *client).map(|(_, (_, count))| count).sum()
    }

    /// Makes them successes in the gaps of the same sums, or of their details.
    pub fn subtract_from(&self, sums: &mut Rollup) {
        if self.edges.is_empty() {
            return;
        }
        // What rounding has left for the next series of an edge.
        let (mut remainders, mut changes) = (BTreeMap::<_, f64>::new(), Vec::new());
        for (minute, cells) in sums.minutes() {
            for (series, stats) in cells.filter(|(_, stats)| stats.errors > 0) {
                let RollupSeries::Gap { client, server, .. } = series else { continue };
                let key = (client.clone(), server.clone(), self.step_of(minute));
                let Some((key, (share, _))) = self.edges.get_key_value(&key) else { continue };
                let remainder = remainders.entry(key).or_default();
                *remainder += share * to_f64(stats.errors);
                let count = to_count(*remainder).min(stats.errors);
                *remainder -= to_f64(count);
                changes.push((minute, series.clone(), count));
            }
        }
        for (minute, series, count) in changes {
            sums.stats_mut(minute, &series).errors -= count;
        }
    }

    const fn step_of(&self, minute: Minute) -> u32 {
        minute / self.step
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::{CallSide, Dimensions, RequestClass, SeriesDetail};

    use super::*;

    /// The failures that remain of a proxy's 100 calls to each server, if it got so many 404s, and
    /// the service `app` sent so many.
    fn remaining<const N: usize>(failures: [(&str, u64); N], received: f64, sent: f64) -> [u64; N] {
        let (client, mut sums) = (ServiceIdentity::named("proxy"), Rollup::default());
        let gaps = failures.map(|(name, errors)| {
            let (client, server) = (|| client.clone(), || ServiceIdentity::named(name));
            let call = RollupSeries::Call {
                client: client(),
                server: server(),
                connection: match name {
                    "app" => ConnectionType::Direct,
                    "db" => ConnectionType::Database,
                    _ => ConnectionType::Virtual,
                },
                side: CallSide::Client,
                detail: SeriesDetail::default(),
            };
            let gap = RollupSeries::Gap {
                class: RequestClass::default(),
                client: client(),
                server: server(),
                operation: "GET".into(),
                dimensions: Dimensions::default(),
            };
            for series in [&call, &gap] {
                (0..100).for_each(|at| sums.stats_mut(7, series).count(1, at < errors, 0));
            }
            gap
        });
        let counts =
            |name, count| NotFoundCounts::from([((ServiceIdentity::named(name), 7), count)]);
        ClientFailures::new(&sums, 1)
            .explain(counts("proxy", received), &counts("app", sent))
            .subtract_from(&mut sums);
        gaps.map(|gap| sums.stats_mut(7, &gap).errors)
    }

    #[test]
    fn only_occasional_404s_are_no_failures() {
        assert_eq!(remaining([("app", 20)], 20.0, 20.0), [0]);
        assert_eq!(remaining([("app", 90)], 20.0, 20.0), [70]);
        // The route has vanished.
        assert_eq!(remaining([("app", 90)], 90.0, 90.0), [90]);
        // These 404s are another server's.
        assert_eq!(remaining([("app", 20), ("db", 5), ("cdn", 20)], 20.0, 0.0), [20, 5, 0]);
        assert_eq!(remaining([("bank", 100), ("cdn", 10)], 10.0, 0.0), [100, 0]);
    }
}
