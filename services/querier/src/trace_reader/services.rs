//! Services, their operations and their dependencies. They come from rollups, which are merged by
//! hour and by day, so the cost does not grow with the number of blocks. Where rollups have given
//! up names, the indexes of the blocks are read as well.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use clew_coordinator::{MissingSources, PartialResult};
use clew_model::TimeRange;
use clew_model::otlp::round_count;
use clew_rollup::{
    CallSide, ConnectionType, FamilySet, Minute, NamePrecision, Rollup, RollupSelection,
    RollupSeries, SeriesFamily, ServiceSet, TEXT_BYTES_MAX, USER_SERVICE, to_minute,
};
use clew_runtime::units::HumanDuration;
use clew_traceql::{CompareOp, FieldExpr, FieldRef, Intrinsic, SpanKind, Static};

use super::TraceReader;
use super::conditions::{compare_intrinsic, is_service, service_field};
use crate::http::error::{ApiError, QueryOutcome};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SpanOperation {
    pub(crate) name: String,
    pub(crate) kind: SpanKind,
}

/// The calls from one node of the service map to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServiceDependency {
    pub(crate) parent: String,
    pub(crate) child: String,

    /// Whether both send spans, unlike a database or a queue.
    pub(crate) is_between_services: bool,
    pub(crate) calls: u64,
    pub(crate) errors: u64,
}

impl TraceReader<'_> {
    /// The names of all services, sorted. The empty name stands for spans without one.
    pub(crate) async fn list_services(&self) -> QueryOutcome<Vec<String>> {
        let (mut names, mut is_exact) = (BTreeSet::new(), true);
        let visit = |rollup: &Rollup| {
            for series in counted_series(rollup) {
                match series {
                    RollupSeries::Operation { service, .. } if is_whole(&service.name) => {
                        names.insert(service.name.to_string());
                    }
                    _ => is_exact = false,
                }
            }
        };
        let selection = RollupSelection { names: false, ..totals(&[SeriesFamily::Operations]) };
        let mut missing = self.read_rollups(selection, visit).await?;
        if !is_exact {
            let indexed = self.list_values(&service_field(), &FieldExpr::TRUE).await?;
            names.extend(indexed.value);
            missing.merge(indexed.missing);
        }
        Ok(PartialResult { value: names.into_iter().collect(), missing })
    }

    /// The names and kinds of a service's spans, sorted.
    pub(crate) async fn list_operations(&self, service: &str) -> QueryOutcome<Vec<SpanOperation>> {
        let (mut operations, mut inexact_kinds) = (BTreeSet::new(), BTreeSet::new());
        let mut missing = MissingSources::default();
        if is_whole(service) {
            let visit = |rollup: &Rollup| {
                for series in counted_series(rollup) {
                    let RollupSeries::Operation { name, kind, detail, .. } = series else {
                        inexact_kinds.extend(SpanKind::ALL);
                        continue;
                    };
                    let kind = SpanKind::ALL.get(usize::from(*kind)).copied();
                    let kind = kind.unwrap_or(SpanKind::Unspecified);
                    if detail.precision == NamePrecision::Exact && is_whole(name) {
                        operations.insert(SpanOperation { name: name.to_string(), kind });
                    } else {
                        inexact_kinds.insert(kind);
                    }
                }
            };
            let services = ServiceSet::Named(vec![service.into()]);
            let selection = RollupSelection { services, ..totals(&[SeriesFamily::Operations]) };
            missing = self.read_rollups(selection, visit).await?;
        } else {
            inexact_kinds.extend(SpanKind::ALL);
        }
        for kind in inexact_kinds {
            let of_kind = compare_intrinsic(Intrinsic::Kind, CompareOp::Eq, Static::Kind(kind));
            let filter = FieldExpr::and([is_service(service), of_kind]);
            let names = self.list_values(&FieldRef::intrinsic(Intrinsic::Name), &filter).await?;
            operations.extend(names.value.into_iter().map(|name| SpanOperation { name, kind }));
            missing.merge(names.missing);
        }
        Ok(PartialResult { value: operations.into_iter().collect(), missing })
    }

    /// The edges of the service map in the minutes that overlap `range`, sorted, without those by
    /// which requests enter the system.
    pub(crate) async fn list_dependencies(
        &self,
        range: TimeRange,
    ) -> QueryOutcome<Vec<ServiceDependency>> {
        let mut edges: BTreeMap<_, (f64, f64)> = BTreeMap::new();
        let (mut services, mut has_overflow) = (BTreeSet::new(), false);
        let visit = |rollup: &Rollup| {
            let cells = rollup.minutes().flat_map(|(_, cells)| cells);
            for (series, stats) in cells.filter(|(_, stats)| stats.count > 0) {
                match series {
                    RollupSeries::Operation { service, .. } => {
                        services.insert(Arc::clone(&service.name));
                    }
                    RollupSeries::Call {
                        client,
                        server,
                        connection,
                        side: CallSide::Server,
                        ..
                    } => {
                        let key = (Arc::clone(&client.name), Arc::clone(&server.name), *connection);
                        let (calls, errors) = edges.entry(key).or_default();
                        *calls += stats.count as f64 * series.multiplier();
                        *errors += stats.errors as f64 * series.multiplier();
                    }
                    RollupSeries::Other(_) => has_overflow = true,
                    _ => {}
                }
            }
        };
        let selection = RollupSelection {
            minutes: self.checked_minutes(range)?,
            names: false,
            weights: true,
            ..totals(&[SeriesFamily::Operations, SeriesFamily::Calls])
        };
        let mut missing = self.read_rollups(selection, visit).await?;
        if has_overflow {
            let why = "there are more services or edges than rollups keep apart";
            missing.add("list", "the list".to_owned(), why);
        }
        let mut value = Vec::new();
        for ((parent, child, connection), (calls, errors)) in edges {
            // A real service may be called `user`, but its virtual edges lead to no service.
            let is_entry = connection == ConnectionType::Virtual
                && *parent == *USER_SERVICE
                && (services.contains(&child) || !services.contains(&parent));
            let is_between_services = match connection {
                ConnectionType::Direct => true,
                ConnectionType::Messaging => {
                    services.contains(&parent) && services.contains(&child)
                }
                ConnectionType::Database | ConnectionType::Virtual => false,
            };
            if !is_entry {
                let (parent, child) = (parent.to_string(), child.to_string());
                let [calls, errors] = [calls, errors].map(round_count);
                value.push(ServiceDependency { parent, child, is_between_services, calls, errors });
            }
        }
        Ok(PartialResult { value, missing })
    }

    /// The minutes that overlap `range`, unless it is longer than a metrics query may be.
    pub(crate) fn checked_minutes(&self, range: TimeRange) -> Result<Range<Minute>, ApiError> {
        let (longest, length) = (self.limits.metrics_range_max, range.end.since(range.start));
        if !longest.0.is_zero() && length > longest.0 {
            return Err(ApiError::range_too_long(HumanDuration(length), longest));
        }
        Ok(to_minute(range.start.0.saturating_add(1))..to_minute(range.end.0).saturating_add(1))
    }

    /// Shows `visit` the selected rollups, in as many parts as the memory of a query requires.
    async fn read_rollups(
        &self,
        selection: RollupSelection,
        mut visit: impl FnMut(&Rollup) + Send,
    ) -> Result<MissingSources, ApiError> {
        let (mut pending, mut missing) = (vec![selection], MissingSources::default());
        let coordinator = &self.api.coordinator;
        while let Some((_, part)) = coordinator.next_rollups(&self.tenants, &mut pending).await? {
            visit(&part.value.rollup);
            missing.merge(part.missing);
        }
        Ok(missing)
    }
}

/// Selects one count per series, over all time.
pub(crate) fn totals(families: &[SeriesFamily]) -> RollupSelection {
    RollupSelection {
        step: RollupSelection::WHOLE_RANGE,
        families: FamilySet::from_slice(families),
        histograms: FamilySet::NONE,
        ..RollupSelection::ALL
    }
}

fn counted_series(rollup: &Rollup) -> impl Iterator<Item = &RollupSeries> {
    let cells = rollup.minutes().flat_map(|(_, cells)| cells);
    cells.filter(|(_, stats)| stats.count > 0).map(|(series, _)| series)
}

/// Whether a name is too short to have been truncated, which happens between characters.
fn is_whole(name: &str) -> bool {
    name.len() + size_of::<char>() <= TEXT_BYTES_MAX
}
