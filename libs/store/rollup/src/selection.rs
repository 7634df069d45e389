//! What a query needs of a rollup. Everything else is skipped or summed up while it is read.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use clew_model::semconv::{CountingRules, ENVIRONMENT_ATTRIBUTES};
use clew_model::wire::put_varint;

use crate::codec::input::{RollupDecodeError, RollupInput, put_texts, read_texts, reader};
use crate::families::FamilySet;
use crate::identity::ServiceScope;
use crate::minute::Minute;

/// Some services, by `service.name`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub enum ServiceSet {
    #[default]
    All,
    Named(Vec<Arc<str>>),
    /// Those with such a [hash](service_hash). This divides work that would not fit into memory.
    Hashes(RangeInclusive<u32>),
}

/// The hash by which stored rollups are partitioned, so it can never change.
pub fn service_hash(name: &str) -> u32 {
    (clew_model::hash::hash(0, name.as_bytes()) >> 32) as u32
}

impl ServiceSet {
    /// The part with this number of `count` parts, which together have every service once.
    pub fn partition(number: u32, count: u32) -> ServiceSet {
        ServiceSet::All.subdivide(number, count)
    }

    /// The same for the services of a partition. Named services are not divided.
    #[must_use]
    pub fn subdivide(&self, number: u32, count: u32) -> ServiceSet {
        let range = match self {
            ServiceSet::All if count > 1 => 0..=u32::MAX,
            ServiceSet::Hashes(range) if count > 1 => range.clone(),
            _ => return self.clone(),
        };
        let (first, length) =
            (u64::from(*range.start()), u64::from(range.end().saturating_sub(*range.start())) + 1);
        let start = |number: u32| first + length * u64::from(number) / u64::from(count);
        let ends = [start(number), start(number + 1).saturating_sub(1)];
        let [first, last] = ends.map(|hash| u32::try_from(hash).unwrap_or(u32::MAX));
        ServiceSet::Hashes(first..=last)
    }

    /// Whether a service may be in both sets.
    pub fn overlaps(&self, other: &ServiceSet) -> bool {
        let others = other.hashes();
        self.includes_overflow() && other.includes_overflow()
            || self.hashes().iter().any(|own| {
                others.iter().any(|other| own.start() <= other.end() && other.start() <= own.end())
            })
    }

    pub fn contains(&self, name: &str) -> bool {
        match self {
            ServiceSet::All => true,
            ServiceSet::Named(names) => names.iter().any(|named| **named == *name),
            ServiceSet::Hashes(range) => range.contains(&service_hash(name)),
        }
    }

    /// A set with at least the services of both.
    #[must_use]
    pub fn union(self, other: ServiceSet) -> ServiceSet {
        let (ServiceSet::Named(mut names), ServiceSet::Named(more)) = (self, other) else {
            return ServiceSet::All;
        };
        names.extend(more);
        names.sort_unstable();
        names.dedup();
        ServiceSet::Named(names)
    }

    /// The ranges of the hashes of these services.
    pub(crate) fn hashes(&self) -> Vec<RangeInclusive<u32>> {
        match self {
            #[expect(clippy::single_range_in_vec_init, reason = "this is a list of ranges")]
            ServiceSet::All => vec![0..=u32::MAX],
            ServiceSet::Named(names) => {
                names.iter().map(|name| service_hash(name)).map(|hash| hash..=hash).collect()
            }
            ServiceSet::Hashes(range) => vec![range.clone()],
        }
    }

    /// Whether the sums that belong to no single service are included. They may contain a named
    /// service, and must be in exactly one partition.
    pub(crate) fn includes_overflow(&self) -> bool {
        !matches!(self, ServiceSet::Hashes(range) if *range.start() > 0)
    }

    fn put(&self, out: &mut Vec<u8>) {
        match self {
            ServiceSet::All => out.push(0),
            ServiceSet::Named(names) => {
                out.push(1);
                put_texts(out, names);
            }
            ServiceSet::Hashes(range) => {
                out.push(2);
                [range.start(), range.end()].into_iter().for_each(|n| put_varint(out, (*n).into()));
            }
        }
    }

    fn read(input: &mut RollupInput<'_>) -> Result<ServiceSet, RollupDecodeError> {
        Ok(match input.u8()? {
            0 => ServiceSet::All,
            1 => ServiceSet::Named(read_texts(input)?),
            2 => ServiceSet::Hashes(input.varint_u32()?..=input.varint_u32()?),
            _ => return Err(RollupDecodeError("unknown set of services")),
        })
    }
}

/// In which minute [long](crate::LONG_SPAN_NANOS) spans and calls count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum SpanClock {
    /// When they start, as in TraceQL metrics.
    Start,
    /// When they end, so that a request that fails after a long time is still recent.
    End,
    /// At both times, in [separate series](crate::SeriesTiming). This is how they are stored.
    Both,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct RollupSelection {
    pub minutes: Range<Minute>,
    /// Number of minutes that are combined into one, under the first of them, which is a multiple
    /// of this number. See also [`RollupSelection::WHOLE_RANGE`].
    pub step: u32,
    pub families: FamilySet,
    /// The families whose histograms are needed, which are most of the work. In the others, all
    /// durations are in the lowest bucket, but their sums are right.
    pub histograms: FamilySet,
    /// The service of operations and visits, the client of calls and gaps, and the service that
    /// names a request.
    pub services: ServiceSet,
    /// The server of calls and gaps.
    pub servers: ServiceSet,
    /// Whether the names of operations are needed. Otherwise, a service has one series per kind and
    /// status, whose name is an [overflow](crate::NamePrecision::Overflow). Requests, visits and gaps are
    /// added up by service or edge, and by the kind of their request. Failures keep their
    /// operation and fingerprint, but not their version and the class of their request.
    pub names: bool,
    /// The attributes that stay dimensions, or `None` for all.
    pub dimensions: Option<Vec<Arc<str>>>,
    /// Whether the senders' sampling weights stay a dimension.
    pub weights: bool,
    pub clock: SpanClock,
    /// Whether services keep their environment.
    pub environments: bool,
    /// See [`RollupSelection::in_scope`]. Only the root of a query applies it.
    pub scope: Option<ServiceScope>,
}

impl RollupSelection {
    /// A step that combines all selected minutes into one, under minute 0.
    pub const WHOLE_RANGE: u32 = u32::MAX;

    /// All minutes, services and operations, without dimensions.
    pub const ALL: RollupSelection = RollupSelection::with_detail(Some(Vec::new()), false);

    /// Everything that is stored.
    pub const STORED: RollupSelection = RollupSelection::with_detail(None, true);

    const fn with_detail(dimensions: Option<Vec<Arc<str>>>, is_stored: bool) -> RollupSelection {
        RollupSelection {
            minutes: 0..Minute::MAX,
            step: 1,
            families: if is_stored { FamilySet::ALL } else { FamilySet::OF_TRACES },
            histograms: FamilySet::ALL,
            services: ServiceSet::All,
            servers: ServiceSet::All,
            names: true,
            dimensions,
            weights: is_stored,
            environments: is_stored,
            scope: None,
            clock: if is_stored { SpanClock::Both } else { SpanClock::Start },
        }
    }

    /// Selects services as Clew's own pages and tools see them: in their environments, with
    /// weights, and with unanswered calls at the [service that usually
    /// answers](crate::PeerDirectory). An edge is in the scope if either end is.
    #[must_use]
    pub fn in_scope(self, scope: &ServiceScope) -> RollupSelection {
        RollupSelection { environments: true, weights: true, scope: Some(scope.clone()), ..self }
    }

    /// The first of the combined minutes, or `None` if the minute does not count.
    #[inline]
    pub fn aligned_minute(&self, minute: Minute) -> Option<Minute> {
        // A division is slow, and this runs several times for every span.
        let first = || if self.step <= 1 { minute } else { minute - minute % self.step };
        self.minutes.contains(&minute).then(first)
    }

    /// Whether failures are counted. Then a trace with a failed span must be read with its log records.
    pub fn counts_failures(&self, options: &crate::RollupOptions) -> bool {
        self.families.contains(crate::SeriesFamily::Failures) && options.rules >= CountingRules::V2
    }

    /// Whether usage is counted. Then log records count, even in a source without spans.
    pub fn counts_usage(&self, options: &crate::RollupOptions) -> bool {
        self.families.contains(crate::SeriesFamily::Usage) && options.rules >= CountingRules::V2
    }

    /// The same selection, of no other family than usage.
    #[must_use]
    pub fn only_usage(&self) -> RollupSelection {
        RollupSelection {
            families: FamilySet::NONE.with(crate::SeriesFamily::Usage),
            ..self.clone()
        }
    }

    /// Whether a span counts the same whatever else its trace contains.
    pub fn is_span_local(&self) -> bool {
        self.families == FamilySet::from_slice(&[crate::SeriesFamily::Operations])
    }

    /// Whether stats in steps of this many minutes are precise enough.
    pub fn fits_step(&self, step: u64) -> bool {
        let divides = |number: u32| u64::from(number).is_multiple_of(step.max(1));
        (self.step == RollupSelection::WHOLE_RANGE || divides(self.step))
            && divides(self.minutes.start)
            && (self.minutes.end == Minute::MAX || divides(self.minutes.end))
    }

    /// Divides the minutes into parts that each [fit](Self::fits_step) the longest possible of `steps`.
    /// These are in ascending order.
    pub(crate) fn divide_by_steps(&self, steps: &[u32]) -> Vec<RollupSelection> {
        let Range { start, end } = self.minutes;
        let mut borders = vec![start, end];
        let is_short_enough =
            |step: &&u32| self.step == Self::WHOLE_RANGE || self.step.is_multiple_of(**step);
        for step in steps.iter().filter(is_short_enough) {
            let first = start.checked_next_multiple_of(*step).unwrap_or(end);
            let last = if end == Minute::MAX { end } else { end - end % step.max(&1) };
            borders.extend([first, last].into_iter().filter(|_| first < last));
        }
        borders.sort_unstable();
        borders.dedup();
        let part = |ends: &[Minute]| RollupSelection { minutes: ends[0]..ends[1], ..self.clone() };
        borders.windows(2).filter(|_| start < end).map(part).collect()
    }

    /// Adds an attribute to the dimensions that are kept.
    pub fn add_dimension(&mut self, name: &str) {
        if let Some(names) = &mut self.dimensions
            && !names.iter().any(|known| **known == *name)
        {
            names.push(name.into());
        }
    }

    /// Adds what the [label](crate::Dimensions::label_value) for an attribute depends on.
    pub fn add_label(&mut self, attribute: &str) {
        match ENVIRONMENT_ATTRIBUTES.contains(&attribute) {
            true => ENVIRONMENT_ATTRIBUTES.into_iter().for_each(|name| self.add_dimension(name)),
            false => self.add_dimension(attribute),
        }
    }

    /// Encodes the fields from `services` on, for a request to a leaf.
    pub fn encode_detail(&self) -> Vec<u8> {
        let flags = [self.names, self.weights, self.dimensions.is_some()];
        let mut out = Vec::from(flags.map(u8::from));
        out.push(self.clock as u8);
        put_texts(&mut out, self.dimensions.as_deref().unwrap_or_default());
        self.services.put(&mut out);
        self.servers.put(&mut out);
        out.extend(self.environments.then_some(1));
        out
    }

    /// Sets the fields of [`RollupSelection::encode_detail`].
    ///
    /// # Errors
    /// If the bytes are damaged.
    pub fn decode_detail(&mut self, bytes: &[u8]) -> Result<(), RollupDecodeError> {
        let input = &mut reader(bytes);
        let [names, weights, has_dimensions, clock] = input.array()?;
        let clocks = [SpanClock::Start, SpanClock::End, SpanClock::Both];
        self.clock = *clocks.get(usize::from(clock)).ok_or(RollupDecodeError("unknown clock"))?;
        (self.names, self.weights) = (names != 0, weights != 0);
        self.dimensions = (has_dimensions != 0).then_some(read_texts(input)?);
        (self.services, self.servers) = (ServiceSet::read(input)?, ServiceSet::read(input)?);
        self.environments = input.remaining() > 0 && input.u8()? != 0;
        Ok(())
    }
}
