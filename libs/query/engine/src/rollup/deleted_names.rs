//! Names that an operator has deleted from rollups. Their series are renamed instead of dropped, so
//! that totals stay right.

use std::cell::RefCell;
use std::sync::Arc;

use clew_rollup::{
    RequestClass, Rollup, RollupSeries, SeriesDetail, ServiceIdentity, TEXT_BYTES_MAX,
    stored_pattern,
};

/// What takes the place of a deleted name.
pub const DELETED_NAME: &str = "<deleted>";

/// The catalog stores hashes with this seed, so it can never change.
const SEED: u64 = 0;

/// Names of spans, services, namespaces and servers, and values of dimensions, known only by their hashes. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DeletedNames(Arc<[u64]>);

impl FromIterator<u64> for DeletedNames {
    fn from_iter<I: IntoIterator<Item = u64>>(hashes: I) -> DeletedNames {
        let mut hashes = Vec::from_iter(hashes);
        hashes.sort_unstable();
        hashes.dedup();
        DeletedNames(hashes.into())
    }
}

impl DeletedNames {
    /// As much of a name as rollups keep.
    pub fn truncate_name(name: &str) -> &str {
        (0..=TEXT_BYTES_MAX).rev().find_map(|end| name.get(..end)).unwrap_or_default()
    }

    /// The hash by which a name is known.
    pub fn hash_name(name: &str) -> u64 {
        clew_model::hash::hash(SEED, DeletedNames::truncate_name(name).as_bytes())
    }

    /// The hashes, ascending.
    pub fn hashes(&self) -> &[u64] {
        &self.0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether a series has one of the names. With `replaces_ids`, users see the names of
    /// operations without their IDs, so these count in both forms.
    pub fn matches(&self, series: &RollupSeries, replaces_ids: bool) -> bool {
        self.rename(series, replaces_ids) != *series
    }

    /// The rollup with [`DELETED_NAME`] in the place of the names. Series that become equal are
    /// added up.
    pub fn erase(&self, mut rollup: Rollup, replaces_ids: bool) -> Rollup {
        if !self.is_empty() {
            rollup.rename(|series| self.rename(series, replaces_ids));
        }
        rollup
    }

    fn contains(&self, name: &str) -> bool {
        self.0.binary_search(&DeletedNames::hash_name(name)).is_ok()
    }

    /// The names in a series that can be deleted.
    pub fn names_in(series: &RollupSeries) -> Vec<String> {
        let names = RefCell::new(Vec::new());
        let collect = |name: &str| {
            names.borrow_mut().push(name.to_owned());
            false
        };
        DeletedNames::rename_if(series, false, collect);
        names.into_inner()
    }

    fn rename(&self, series: &RollupSeries, replaces_ids: bool) -> RollupSeries {
        DeletedNames::rename_if(series, replaces_ids, |name| self.contains(name))
    }

    fn rename_if(
        series: &RollupSeries,
        replaces_ids: bool,
        is_deleted: impl Fn(&str) -> bool,
    ) -> RollupSeries {
        let text = |name: &Arc<str>| match is_deleted(name) {
            true => Arc::from(DELETED_NAME),
            false => Arc::clone(name),
        };
        let operation = |name: &Arc<str>| match replaces_ids && is_deleted(&stored_pattern(name)) {
            true => Arc::from(DELETED_NAME),
            false => text(name),
        };
        let service = |of: &ServiceIdentity| ServiceIdentity {
            name: text(&of.name),
            namespace: text(&of.namespace),
            environment: text(&of.environment),
        };
        let class = |of: &RequestClass| RequestClass {
            service: service(&of.service),
            kind: of.kind,
            operation: operation(&of.operation),
        };
        let detail = |of: &SeriesDetail| SeriesDetail {
            dimensions: of
                .dimensions
                .replace_values(|value| is_deleted(value).then_some(DELETED_NAME)),
            ..*of
        };
        match series {
            RollupSeries::Operation { service: of, name, kind, status, detail: own } => {
                RollupSeries::Operation {
                    service: service(of),
                    name: operation(name),
                    kind: *kind,
                    status: *status,
                    detail: detail(own),
                }
            }
            RollupSeries::Call { client, server, connection, side, detail: own } => {
                RollupSeries::Call {
                    detail: detail(own),
                    client: service(client),
                    server: service(server),
                    connection: *connection,
                    side: *side,
                }
            }
            RollupSeries::Failure(of) => {
                RollupSeries::Failure(Box::new(clew_rollup::FailureSeries {
                    class: class(&of.class),
                    service: service(&of.service),
                    operation: operation(&of.operation),
                    peer: text(&of.peer),
                    fingerprint: of.fingerprint,
                    version: text(&of.version),
                    dimensions: of.dimensions.clone(),
                }))
            }
            RollupSeries::Peer { client, server, address } => RollupSeries::Peer {
                client: service(client),
                server: service(server),
                address: text(address),
            },
            RollupSeries::Usage { service: of, item, key } => {
                RollupSeries::Usage { service: service(of), item: *item, key: text(key) }
            }
            RollupSeries::Request { class: of, dimensions } => {
                RollupSeries::Request { class: class(of), dimensions: dimensions.clone() }
            }
            RollupSeries::Own { class: of, service: visited, operation: name, dimensions } => {
                RollupSeries::Own {
                    class: class(of),
                    service: service(visited),
                    dimensions: dimensions.clone(),
                    operation: operation(name),
                }
            }
            RollupSeries::Gap { class: of, client, server, operation: name, dimensions } => {
                RollupSeries::Gap {
                    dimensions: dimensions.clone(),
                    class: class(of),
                    client: service(client),
                    server: service(server),
                    operation: operation(name),
                }
            }
            RollupSeries::Other(family) => RollupSeries::Other(*family),
        }
    }
}

#[cfg(test)]
mod tests {
    use clew_rollup::{CallSide, ConnectionType, SeriesFamily};

    use super::*;

    /// A series of each family, with `name` wherever a name can stand.
    fn rollup_of(names: &[&str]) -> Rollup {
        let mut rollup = Rollup::default();
        for name in names {
            let name: Arc<str> = Arc::from(*name);
            let service = || ServiceIdentity::new(&*name, &*name, &*name);
            let class = || RequestClass {
                service: service(),
                operation: name.clone(),
                ..RequestClass::default()
            };
            let (connection, side) = (ConnectionType::Database, CallSide::Client);
            for series in [
                RollupSeries::Operation {
                    detail: SeriesDetail::default(),
                    service: service(),
                    name: name.clone(),
                    kind: 2,
                    status: 0,
                },
                RollupSeries::Call {
                    client: service(),
                    server: service(),
                    connection,
                    side,
                    detail: SeriesDetail::default(),
                },
                RollupSeries::Failure(Box::new(clew_rollup::FailureSeries {
                    service: service(),
                    operation: name.clone(),
                    peer: name.clone(),
                    ..Default::default()
                })),
                RollupSeries::Peer { client: service(), server: service(), address: name.clone() },
                RollupSeries::Usage {
                    service: service(),
                    item: clew_rollup::UsageItem::Logs,
                    key: name.clone(),
                },
                RollupSeries::Request { class: class(), dimensions: Default::default() },
                RollupSeries::Own {
                    class: class(),
                    dimensions: Default::default(),
                    service: service(),
                    operation: name.clone(),
                },
                RollupSeries::Gap {
                    class: class(),
                    dimensions: Default::default(),
                    client: service(),
                    server: service(),
                    operation: name.clone(),
                },
            ] {
                rollup.stats_mut(7, &series).count(1_000, true, 10);
            }
        }
        rollup
    }

    fn deleted(names: &[&str]) -> DeletedNames {
        names.iter().map(|name| DeletedNames::hash_name(name)).collect()
    }

    #[test]
    fn names_leave_the_stored_rollup_and_their_figures_stay() {
        let rollup = rollup_of(&["jo@example.org", "kim@example.org", "shop"]);
        let stores_an_address =
            |rollup: &Rollup| String::from_utf8_lossy(&rollup.encode()).contains("@example.org");
        assert!(stores_an_address(&rollup));
        let erased = deleted(&["kim@example.org", "jo@example.org"]).erase(rollup, false);
        assert_eq!(erased, rollup_of(&[DELETED_NAME, DELETED_NAME, "shop"]));
        assert_eq!(
            SeriesFamily::ALL.map(|family| erased.count(family)),
            [3; SeriesFamily::ALL.len()]
        );
        assert!(!stores_an_address(&erased));
    }

    #[test]
    fn a_name_is_found_in_the_form_in_which_users_see_it() {
        let request = |name: &str| {
            let class = RequestClass { operation: name.into(), ..RequestClass::default() };
            RollupSeries::Request { class, dimensions: Default::default() }
        };
        let starred = deleted(&["GET /jo/*"]);
        assert!(starred.matches(&request("GET /jo/8123"), true));
        assert!(!starred.matches(&request("GET /jo/8123"), false));
        let long = format!("x{}", "é".repeat(200));
        assert!(deleted(&[&long]).matches(&request(&long[..255]), false));
        assert!(!deleted(&[&long]).matches(&request(&long[..253]), false));
    }
}
