//! Series as numbers. A rollup has thousands of series with up to nine names each, but few
//! distinct names. So rollups are added without hashing or copying the names of each series.

mod table;

use std::hash::{Hash, Hasher};
use std::sync::Arc;

use hashbrown::HashMap;

pub(crate) use self::table::SeriesKeys;
use crate::dimensions::Dimensions;
use crate::families::SeriesFamily;
use crate::identity::{RequestClass, RequestKind, ServiceIdentity};
use crate::interner::Interner;
use crate::series::{
    CallSide, ConnectionType, FailureSeries, NamePrecision, RollupSeries, SeriesDetail,
    SeriesTiming, error_name, split_error_name,
};
use crate::usage::UsageItem;

/// The most names that a series has.
pub(crate) const NAMES_MAX: usize = 9;

/// The strings of a rollup.
pub(crate) type SeriesNames = Interner<Arc<str>>;

/// What a series has apart from its names.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SeriesShape {
    Operation { kind: u8, status: u8, precision: NamePrecision, timing: SeriesTiming },
    Call { connection: ConnectionType, side: CallSide, timing: SeriesTiming },
    Request(RequestKind),
    Own(RequestKind),
    Gap(RequestKind),
    Peer,
    Failure(RequestKind),
    Usage(UsageItem),
    Other(SeriesFamily),
}

impl SeriesShape {
    pub(crate) const fn family(self) -> SeriesFamily {
        match self {
            SeriesShape::Operation { .. } => SeriesFamily::Operations,
            SeriesShape::Call { .. } => SeriesFamily::Calls,
            SeriesShape::Request(_) => SeriesFamily::Requests,
            SeriesShape::Own(_) => SeriesFamily::OwnTimes,
            SeriesShape::Gap(_) => SeriesFamily::Gaps,
            SeriesShape::Peer => SeriesFamily::Peers,
            SeriesShape::Failure(_) => SeriesFamily::Failures,
            SeriesShape::Usage(_) => SeriesFamily::Usage,
            SeriesShape::Other(family) => family,
        }
    }

    /// Tells apart the series of a family that have the same names.
    #[inline]
    const fn number(self) -> u32 {
        match self {
            SeriesShape::Operation { kind, status, precision, timing } => {
                u32::from_le_bytes([kind, status, precision as u8, timing as u8])
            }
            SeriesShape::Call { connection, side, timing } => {
                u32::from_le_bytes([connection as u8, side as u8, timing as u8, 1])
            }
            SeriesShape::Request(kind) | SeriesShape::Own(kind) | SeriesShape::Gap(kind) => {
                kind as u32
            }
            _ => 0,
        }
    }

    #[inline]
    const fn count_names(self) -> usize {
        match self {
            SeriesShape::Operation { .. } => 4,
            SeriesShape::Call { .. } | SeriesShape::Peer => 5,
            SeriesShape::Request(_) => 4,
            SeriesShape::Own(_) => 7,
            SeriesShape::Gap(_) | SeriesShape::Failure(_) => 9,
            SeriesShape::Usage(_) => 3,
            SeriesShape::Other(_) => 0,
        }
    }

    /// The positions of the names of operations among all names, each with that of its service. A gap
    /// is named after the span of its server or of its client.
    pub(crate) const fn operations(self) -> &'static [(usize, usize)] {
        match self {
            SeriesShape::Operation { .. } => &[(2, 0)],
            SeriesShape::Request(_) => &[(1, 0)],
            SeriesShape::Own(_) | SeriesShape::Failure(_) => &[(1, 0), (4, 2)],
            SeriesShape::Gap(_) => &[(1, 0), (6, 2), (6, 4)],
            SeriesShape::Call { .. }
            | SeriesShape::Usage(_)
            | SeriesShape::Peer
            | SeriesShape::Other(_) => &[],
        }
    }

    /// The position of the dimensions, which are the last name.
    #[inline]
    pub(crate) const fn dimensions(self) -> Option<usize> {
        match self {
            SeriesShape::Usage(_) | SeriesShape::Peer | SeriesShape::Other(_) => None,
            _ => Some(self.count_names() - 1),
        }
    }

    /// The positions of the [qualifiers](crate::identity::qualifier) of its service, or of both
    /// ends.
    #[inline]
    pub(crate) const fn qualifiers(self) -> &'static [usize] {
        match self {
            SeriesShape::Operation { .. } | SeriesShape::Usage(_) => &[1],
            SeriesShape::Call { .. } | SeriesShape::Peer => &[1, 3],
            SeriesShape::Request(_) => &[2],
            SeriesShape::Own(_) | SeriesShape::Failure(_) => &[3],
            SeriesShape::Gap(_) => &[3, 5],
            SeriesShape::Other(_) => &[],
        }
    }

    #[inline]
    pub(crate) const fn request_kind(self) -> Option<RequestKind> {
        match self {
            SeriesShape::Request(kind)
            | SeriesShape::Own(kind)
            | SeriesShape::Gap(kind)
            | SeriesShape::Failure(kind) => Some(kind),
            _ => None,
        }
    }

    /// The position of the qualifier of the request's service. It comes just before the dimensions,
    /// because [unclassified](RequestKind::Unclassified) series are stored without both.
    #[inline]
    pub(crate) fn class_qualifier(self) -> Option<usize> {
        self.request_kind().map(|_| self.count_names() - 2)
    }

    /// The positions of the names of the client and the server. Their qualifiers follow them.
    #[inline]
    pub(crate) const fn edge(self) -> Option<(usize, usize)> {
        match self {
            SeriesShape::Call { .. } => Some((0, 2)),
            SeriesShape::Gap(_) => Some((2, 4)),
            _ => None,
        }
    }
}

/// A series with the numbers of its names, in the order of the fields of [`RollupSeries`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SeriesKey {
    pub(crate) shape: SeriesShape,
    /// Unused entries are zero.
    pub(crate) names: [u32; NAMES_MAX],
}

impl Hash for SeriesKey {
    #[inline]
    fn hash<H: Hasher>(&self, state: &mut H) {
        let [a, b, c, d, e, f, g, h, i] = self.names;
        state.write_u64(u64::from(i) << 32 | u64::from(self.shape.number()));
        for four in [[a, b, c, d], [e, f, g, h]] {
            state.write_u128(four.into_iter().rfold(0, |all, one| all << 32 | u128::from(one)));
        }
    }
}

impl SeriesKey {
    /// Takes as many names as the shape needs.
    #[inline]
    pub(crate) fn new(shape: SeriesShape, names: impl IntoIterator<Item = u32>) -> SeriesKey {
        let mut names = names.into_iter();
        SeriesKey::from_fn(shape, |_| names.next().unwrap_or(0))
    }

    /// Calls `name` for each name that the shape has.
    #[inline(always)]
    pub(crate) fn from_fn(shape: SeriesShape, mut name: impl FnMut(usize) -> u32) -> SeriesKey {
        let count = shape.count_names();
        SeriesKey { shape, names: std::array::from_fn(|at| if at < count { name(at) } else { 0 }) }
    }

    /// The same series with other numbers for its names.
    #[inline(always)]
    fn renumbered(self, mut number: impl FnMut(u32) -> u32) -> SeriesKey {
        SeriesKey::from_fn(self.shape, |at| number(self.names[at]))
    }

    #[inline]
    pub(crate) fn names(&self) -> &[u32] {
        &self.names[..self.shape.count_names()]
    }

    /// The key of [`RollupSeries::Other`].
    pub(crate) fn overflow(family: SeriesFamily) -> SeriesKey {
        SeriesKey::new(SeriesShape::Other(family), [])
    }

    /// The name of the service under which the series is stored and limited.
    #[inline]
    pub(crate) const fn service(&self) -> Option<u32> {
        match self.shape {
            SeriesShape::Other(_) => None,
            SeriesShape::Own(_) | SeriesShape::Gap(_) | SeriesShape::Failure(_) => {
                Some(self.names[2])
            }
            _ => Some(self.names[0]),
        }
    }

    /// The name of the server of a call.
    #[inline]
    pub(crate) const fn server(&self) -> Option<u32> {
        if matches!(self.shape, SeriesShape::Call { .. }) { Some(self.names[2]) } else { None }
    }

    /// Marks an operation as a pattern if it has a `*`, after IDs were replaced.
    pub(crate) fn mark_pattern(&mut self, names: &[Arc<str>]) {
        if let SeriesShape::Operation { precision: precision @ NamePrecision::Exact, .. } =
            &mut self.shape
            && names[self.names[2] as usize].contains('*')
        {
            *precision = NamePrecision::Pattern;
        }
    }

    pub(crate) fn from_series(
        series: &RollupSeries,
        number: impl FnMut(&Arc<str>) -> u32,
    ) -> SeriesKey {
        let key =
            |shape, names: &[&Arc<str>]| SeriesKey::new(shape, names.iter().copied().map(number));
        match series {
            &RollupSeries::Operation { ref service, ref name, kind, status, ref detail } => {
                let SeriesDetail { ref dimensions, precision, timing } = *detail;
                key(
                    SeriesShape::Operation { kind, status, precision, timing },
                    &[&service.name, &service.qualifier(), name, &dimensions.0],
                )
            }
            &RollupSeries::Call { ref client, ref server, connection, side, ref detail } => key(
                SeriesShape::Call { connection, side, timing: detail.timing },
                &[
                    &client.name,
                    &client.qualifier(),
                    &server.name,
                    &server.qualifier(),
                    &detail.dimensions.0,
                ],
            ),
            RollupSeries::Request { class, dimensions } => key(
                SeriesShape::Request(class.kind),
                &[&class.service.name, &class.operation, &class.service.qualifier(), &dimensions.0],
            ),
            RollupSeries::Own { class, service, operation, dimensions } => key(
                SeriesShape::Own(class.kind),
                &[
                    &class.service.name,
                    &class.operation,
                    &service.name,
                    &service.qualifier(),
                    operation,
                    &class.service.qualifier(),
                    &dimensions.0,
                ],
            ),
            RollupSeries::Gap { class, client, server, operation, dimensions } => key(
                SeriesShape::Gap(class.kind),
                &[
                    &class.service.name,
                    &class.operation,
                    &client.name,
                    &client.qualifier(),
                    &server.name,
                    &server.qualifier(),
                    operation,
                    &class.service.qualifier(),
                    &dimensions.0,
                ],
            ),
            RollupSeries::Peer { client, server, address } => key(
                SeriesShape::Peer,
                &[&client.name, &client.qualifier(), &server.name, &server.qualifier(), address],
            ),
            RollupSeries::Failure(series) => key(
                SeriesShape::Failure(series.class.kind),
                &[
                    &series.class.service.name,
                    &series.class.operation,
                    &series.service.name,
                    &series.service.qualifier(),
                    &series.operation,
                    &series.peer,
                    &error_name(series.fingerprint, &series.version).into(),
                    &series.class.service.qualifier(),
                    &series.dimensions.0,
                ],
            ),
            RollupSeries::Usage { service, item, key: name } => {
                key(SeriesShape::Usage(*item), &[&service.name, &service.qualifier(), name])
            }
            RollupSeries::Other(family) => key(SeriesShape::Other(*family), &[]),
        }
    }

    fn series(&self, names: &SeriesNames, services: &mut ServiceCache) -> RollupSeries {
        let name = |at: usize| Arc::clone(&names[self.names[at]]);
        let mut qualified = |at: usize, qualifier: usize| {
            services.get(names.all(), self.names[at], self.names[qualifier])
        };
        let of_class = self.shape.class_qualifier().map(|at| qualified(0, at));
        let mut service = |at: usize| qualified(at, at + 1);
        let class =
            |kind| RequestClass { service: of_class.unwrap_or_default(), operation: name(1), kind };
        match self.shape {
            SeriesShape::Operation { kind, status, precision, timing } => {
                let detail = SeriesDetail { dimensions: Dimensions(name(3)), precision, timing };
                RollupSeries::Operation { service: service(0), name: name(2), kind, status, detail }
            }
            SeriesShape::Call { connection, side, timing } => {
                let detail = SeriesDetail {
                    dimensions: Dimensions(name(4)),
                    precision: NamePrecision::Exact,
                    timing,
                };
                RollupSeries::Call {
                    client: service(0),
                    server: service(2),
                    connection,
                    side,
                    detail,
                }
            }
            SeriesShape::Request(kind) => {
                RollupSeries::Request { class: class(kind), dimensions: Dimensions(name(3)) }
            }
            SeriesShape::Own(kind) => RollupSeries::Own {
                class: class(kind),
                service: service(2),
                operation: name(4),
                dimensions: Dimensions(name(6)),
            },
            SeriesShape::Gap(kind) => RollupSeries::Gap {
                class: class(kind),
                client: service(2),
                server: service(4),
                operation: name(6),
                dimensions: Dimensions(name(8)),
            },
            SeriesShape::Peer => {
                RollupSeries::Peer { client: service(0), server: service(2), address: name(4) }
            }
            SeriesShape::Failure(_) => {
                RollupSeries::Failure(Box::new(self.failure_series(names.all(), services)))
            }
            SeriesShape::Usage(item) => {
                RollupSeries::Usage { service: service(0), item, key: name(2) }
            }
            SeriesShape::Other(family) => RollupSeries::Other(family),
        }
    }

    /// Whether two series of failures are equal but for their fingerprints and versions.
    pub(crate) fn differs_only_in_error(&self, other: &SeriesKey) -> bool {
        self.shape == other.shape
            && self.names[..6] == other.names[..6]
            && self.names[7..] == other.names[7..]
    }

    pub(crate) fn failure_series(
        &self,
        names: &[Arc<str>],
        services: &mut ServiceCache,
    ) -> FailureSeries {
        let [
            entry,
            entry_name,
            service,
            qualifier,
            operation,
            peer,
            error,
            entry_qualifier,
            weight,
        ] = self.names;
        let name = |number: u32| Arc::clone(&names[number as usize]);
        let (fingerprint, version) = split_error_name(&names[error as usize]);
        FailureSeries {
            class: RequestClass {
                service: services.get(names, entry, entry_qualifier),
                operation: name(entry_name),
                kind: self.shape.request_kind().unwrap_or_default(),
            },
            service: services.get(names, service, qualifier),
            operation: name(operation),
            peer: name(peer),
            fingerprint,
            version: if version.is_empty() { Arc::default() } else { version.into() },
            dimensions: Dimensions(name(weight)),
        }
    }
}

/// Lets all services with one qualifier share the strings of its parts.
#[derive(Default)]
pub(crate) struct ServiceCache(HashMap<u32, ServiceIdentity>);

impl ServiceCache {
    pub(crate) fn get(&mut self, names: &[Arc<str>], name: u32, qualifier: u32) -> ServiceIdentity {
        let name = &names[name as usize];
        let known = self
            .0
            .entry(qualifier)
            .or_insert_with(|| ServiceIdentity::from_qualified(name, &names[qualifier as usize]));
        ServiceIdentity::new(
            Arc::clone(name),
            Arc::clone(&known.namespace),
            Arc::clone(&known.environment),
        )
    }
}
