//! Chooses example spans for series that are worth opening: slow, failed and ordinary ones from
//! every part of the time range. The choice does not depend on the order in which partial results
//! are merged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use clew_block::NO_STEP;
use clew_model::otlp::view::status;
use clew_model::trace::SERVICE_NAME;
use clew_model::{TraceId, id};
use clew_traceql::plan::{Condition, Field, Intrinsic, Test};
use clew_traceql::series::{Exact, Exemplar};
use clew_traceql::value::{Static, Status};

use super::columns::Rows;
use super::plan::MetricsPlan;
use super::tally::Group;
use crate::select::RowIndex;
use crate::view::status_of;

/// Number of rows of a source that are considered. Looking at more would take longer than the
/// counting itself.
const LOOKED_AT: usize = 512;

/// The same for each part of the time range that a large source covers.
const LOOKED_AT_PER_PART: usize = 32;

/// Divides the sample size for failed spans, because any of them makes a good exemplar.
const FEWER_FAILED: usize = 4;

/// The columns of a source with at most this many rows are quickly read.
const SMALL_ROWS_MAX: u32 = 16_384;

/// What a span is an example of.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sort {
    Slow,
    Failed,
    Ordinary,
}

const SORTS: [Sort; 3] = [Sort::Slow, Sort::Failed, Sort::Ordinary];

/// The properties that spans are chosen by.
#[derive(Debug, Clone, Copy)]
struct Merits {
    duration: u64,
    failed: bool,
    /// A random number that stays the same for the same span.
    any: u64,
}

/// Ranks examples of the same sort; the highest wins.
type Rank = (u64, u64);

impl Merits {
    /// `None` if the span is not an example of this sort.
    fn rank(self, sort: Sort) -> Option<Rank> {
        match sort {
            Sort::Failed if !self.failed => None,
            Sort::Slow | Sort::Failed => Some((self.duration, self.any)),
            Sort::Ordinary => Some((self.any, 0)),
        }
    }
}

/// The best example of each sort in every part of the time range.
#[derive(Debug, Clone)]
struct Best<T>(BTreeMap<(usize, Sort), (Rank, T)>);

impl<T: Clone> Best<T> {
    fn offer(&mut self, part: usize, merits: Merits, what: &T) {
        for sort in SORTS {
            let Some(rank) = merits.rank(sort) else { continue };
            let known = self.0.get(&(part, sort));
            if known.is_none_or(|(known, _)| rank > *known) {
                self.0.insert((part, sort), (rank, what.clone()));
            }
        }
    }
}

/// The number of parts of the time range, which depends on how many examples are requested.
fn parts(plan: &MetricsPlan) -> usize {
    (plan.exemplars() / SORTS.len()).clamp(1, plan.grid().count() as usize)
}

/// The part of the time range that a step belongs to.
fn part_of(plan: &MetricsPlan, step: u32) -> usize {
    let part = u64::from(step) * parts(plan) as u64 / u64::from(plan.grid().count());
    usize::try_from(part).unwrap_or(0)
}

/// A counted span.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Example {
    pub(super) trace: TraceId,
    pub(super) span: [u8; 8],
    pub(super) start: u64,
    pub(super) duration: u64,
    /// The status code of OTLP.
    pub(super) status: i32,
    /// The value that the query measures.
    pub(super) value: f64,
    pub(super) group: Group,
    pub(super) service: Arc<str>,
}

#[derive(Debug, Clone)]
pub(super) struct Examples(Best<Example>);

impl Examples {
    pub(super) const fn none() -> Examples {
        Examples(Best(BTreeMap::new()))
    }

    /// Keeps the span if it is better than the current example.
    pub(super) fn offer(&mut self, plan: &MetricsPlan, example: &Example) {
        let step = plan.grid().step_of(example.start);
        if step != NO_STEP && plan.exemplars() > 0 {
            let Example { duration, status, span, .. } = *example;
            // Span IDs are random.
            let merits =
                Merits { duration, failed: status == status::ERROR, any: u64::from_be_bytes(span) };
            self.0.offer(part_of(plan, step), merits, example);
        }
    }

    pub(super) fn absorb(&mut self, other: Examples) {
        if self.0.0.is_empty() {
            *self = other;
            return;
        }
        for (place, (rank, example)) in other.0.0 {
            if self.0.0.get(&place).is_none_or(|(known, _)| rank > *known) {
                self.0.0.insert(place, (rank, example));
            }
        }
    }

    /// Returns each span once, even if it was chosen for several sorts.
    pub(super) fn into_each(self) -> impl Iterator<Item = Example> {
        let mut seen = BTreeSet::new();
        let examples = self.0.0.into_values().map(|(_, example)| example);
        examples.filter(move |example| seen.insert((example.trace, example.span)))
    }
}

/// The names of an exemplar's labels.
static LABELS: LazyLock<[Arc<str>; 5]> = LazyLock::new(|| {
    ["trace:id", "span:id", "resource.service.name", "duration", "status"].map(Arc::from)
});

impl Example {
    pub(super) fn shown(&self, value: f64) -> Exemplar {
        let duration = i64::try_from(self.duration).unwrap_or(i64::MAX);
        let values = [
            Static::string(&self.trace.to_string()),
            Static::string(&id::to_hex(&self.span)),
            Static::String(Arc::clone(&self.service)),
            Static::Duration(duration),
            Static::Status(status_of(self.status)),
        ];
        let labels = LABELS.iter().cloned().zip(values.map(Exact)).collect();
        Exemplar { labels, value, start: self.start }
    }
}

/// Indices of the rows that examples are chosen from: some of all rows, and some of the failed
/// ones.
pub(super) fn sample(index: &impl RowIndex, plan: &MetricsPlan, rows: Rows<'_>) -> Vec<usize> {
    if plan.exemplars() == 0 {
        return Vec::new();
    }
    // Rows are ordered by random IDs, so taking every nth one is a fair sample.
    let every_nth = |wanted: usize| {
        Vec::from_iter((0..rows.rows.len()).step_by((rows.rows.len() / wanted).max(1)))
    };
    let shortlists = !plan.reads_columns() && index.row_count() > SMALL_ROWS_MAX;
    let counts_errors = plan.selects_errors() && plan.measured().is_none();
    if shortlists && counts_errors {
        return one_per_part(plan, rows, &every_nth(LOOKED_AT / FEWER_FAILED));
    }
    let wanted = looked_at(index, plan);
    let mut samples = match plan.selects_errors() {
        true if counts_errors => [every_nth(wanted / FEWER_FAILED), Vec::new()],
        true => [every_nth(wanted), Vec::new()],
        false => [every_nth(wanted), failed(index, rows.rows, wanted / FEWER_FAILED)],
    };
    if shortlists {
        samples = samples.map(|sample| match plan.measured() {
            None => shortlist(plan, rows, sample),
            _ if plan.takes_rough_durations() => shortlist_by_spans(plan, rows, &sample),
            _ => sample,
        });
    }
    let mut places = samples.concat();
    places.sort_unstable();
    places.dedup();
    places
}

/// How many rows of a source are considered. A few of its traces show how many parts it covers.
fn looked_at(index: &impl RowIndex, plan: &MetricsPlan) -> usize {
    if index.row_count() <= SMALL_ROWS_MAX {
        return LOOKED_AT;
    }
    let (traces, probes) = (index.trace_count(), LOOKED_AT / LOOKED_AT_PER_PART);
    let some = (0..traces).step_by((traces as usize / probes).max(1));
    let steps =
        some.filter_map(|at| index.candidate(at)).map(|trace| plan.grid().step_of(trace.start.0));
    let parts = steps.map(|step| (step != NO_STEP).then(|| part_of(plan, step)));
    // If some traces are outside of the time range, so is a part of the sample.
    let parts: Option<BTreeSet<usize>> = parts.collect();
    parts.map_or(probes, |parts| parts.len().clamp(1, probes)) * LOOKED_AT_PER_PART
}

/// Picks one failed span from the sample for each part of the time range.
fn one_per_part(plan: &MetricsPlan, rows: Rows<'_>, sample: &[usize]) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let steps = rows.columns.steps(&sampled, plan.grid()).into_iter().zip(sample);
    let mut firsts = vec![None; parts(plan)];
    for (step, at) in steps.filter(|(step, _)| *step != NO_STEP) {
        firsts[part_of(plan, step)].get_or_insert(*at);
    }
    let mut places = Vec::from_iter(firsts.into_iter().flatten());
    places.sort_unstable();
    places
}

/// Reduces a sample to the first and the slowest trace of each part of the time range. The whole
/// sample would need all columns of a block, which the count itself does not.
fn shortlist(plan: &MetricsPlan, rows: Rows<'_>, sample: Vec<usize>) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let Some(periods) = rows.columns.trace_periods(&sampled) else { return sample };
    let grid = plan.grid();
    let ranked = periods.into_iter().zip(sample).map(|((start, end), at)| {
        let step =
            if end > grid.after() { grid.step_of(start.max(grid.after() + 1)) } else { NO_STEP };
        (step, end - start, at)
    });
    first_and_slowest(plan, ranked)
}

/// The same by the durations of spans, for queries that read them anyway.
fn shortlist_by_spans(plan: &MetricsPlan, rows: Rows<'_>, sample: &[usize]) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let steps = rows.columns.steps(&sampled, plan.grid()).into_iter();
    let ranked = steps.zip(rows.columns.rough_durations(&sampled)).zip(sample);
    first_and_slowest(plan, ranked.map(|((step, duration), at)| (step, duration, *at)))
}

/// Takes the step, the duration and the index of some rows, and returns two indices for each part
/// of the time range.
fn first_and_slowest<D: Ord + Copy>(
    plan: &MetricsPlan,
    rows: impl Iterator<Item = (u32, D, usize)>,
) -> Vec<usize> {
    let mut parts = vec![None; parts(plan)];
    for (step, duration, at) in rows.filter(|(step, ..)| *step != NO_STEP) {
        let (_, slowest) = parts[part_of(plan, step)].get_or_insert((at, (duration, at)));
        *slowest = (duration, at).max(*slowest);
    }
    parts.into_iter().flatten().flat_map(|(first, (_, slowest))| [first, slowest]).collect()
}

/// Chooses examples from a sample of the rows. `steps` has an entry for each row, [`NO_STEP`] if it
/// does not count. `describe` returns the value and the group of the row at an index.
pub(super) fn choose(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    sample: Rows<'_>,
    steps: &[u32],
    describe: impl Fn(usize) -> (f64, Vec<Exact>),
) -> Examples {
    let mut examples = Examples::none();
    if plan.exemplars() == 0 {
        return examples;
    }
    let Rows { columns, rows, .. } = sample;
    let (durations, statuses) = (columns.durations(rows), columns.statuses(rows));
    // Find the winners first: describing every row would be wasted work.
    let mut best: Vec<[Option<(Rank, usize)>; SORTS.len()]> = Vec::new();
    let facts = durations.iter().zip(&statuses).zip(steps);
    for ((at, row), ((duration, code), step)) in rows.iter().enumerate().zip(facts) {
        if *step != NO_STEP {
            let any = u64::from(*row).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let failed = *code == status::ERROR.cast_unsigned();
            let (part, merits) =
                (part_of(plan, *step), Merits { duration: *duration, failed, any });
            if part >= best.len() {
                best.resize(part + 1, [None; SORTS.len()]);
            }
            for (known, sort) in best[part].iter_mut().zip(SORTS) {
                *known = merits.rank(sort).map(|rank| (rank, at)).max(*known);
            }
        }
    }
    let chosen: BTreeSet<usize> = best.iter().flatten().flatten().map(|(_, at)| *at).collect();
    for at in chosen {
        let row = rows[at];
        let (Some((start, _)), Some((trace, span))) = (index.start_end(row), index.identity(row))
        else {
            continue;
        };
        let (value, group) = describe(at);
        let resource = columns.resources(&[row]).first().copied().unwrap_or(u32::MAX);
        let example = Example {
            trace,
            span,
            start,
            duration: durations[at],
            status: statuses[at].cast_signed(),
            value,
            group: Arc::from(group),
            service: match sample.resource_value(resource, SERVICE_NAME) {
                Static::String(name) => name,
                _ => Arc::default(),
            },
        };
        examples.offer(plan, &example);
    }
    examples
}

pub(super) const fn has_failed() -> Condition {
    Condition {
        field: Field::Intrinsic(Intrinsic::Status),
        test: Test::Equals(Static::Status(Status::Error)),
    }
}

/// Indices of some failed spans among the rows.
fn failed(index: &impl RowIndex, rows: &[u32], wanted: usize) -> Vec<usize> {
    // A query must not fail just because there are no examples.
    let Ok(found) = index.lookup(&has_failed()) else { return Vec::new() };
    let count = usize::try_from(found.rows.len()).unwrap_or(usize::MAX);
    let some = found.rows.iter().step_by((count / wanted).max(1));
    let place = |row: u32| match rows.get(row as usize) {
        Some(there) if *there == row => Some(row as usize),
        _ => rows.binary_search(&row).ok(),
    };
    some.filter_map(place).collect()
}
