//! Chooses example spans for series that are worth opening: slow, failed and ordinary ones from
//! every part of the time range. The choice does not depend on the order in which partial results
//! are merged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use clew_block::NO_STEP;
use clew_model::otlp::view::status;
use clew_model::trace::SERVICE_NAME;
use clew_model::{TraceId, id};
use clew_traceql::plan::{FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::series::{Exemplar, LabelValue};
use clew_traceql::value::{SpanStatus, Static};

use super::accumulator::GroupKey;
use super::columns::SelectedRows;
use super::plan::MetricsPlan;
use crate::eval::trace_view::status_from_code;
use crate::select::RowIndex;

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
enum ExemplarKind {
    Slow,
    Failed,
    Ordinary,
}

const SORTS: [ExemplarKind; 3] = [ExemplarKind::Slow, ExemplarKind::Failed, ExemplarKind::Ordinary];

/// The properties that spans are chosen by.
#[derive(Debug, Clone, Copy)]
struct ExemplarFeatures {
    duration: u64,
    failed: bool,
    /// A random number that stays the same for the same span.
    any: u64,
}

/// Ranks examples of the same sort; the highest wins.
type ExemplarScore = (u64, u64);

impl ExemplarFeatures {
    /// `None` if the span is not an example of this sort.
    fn score(self, sort: ExemplarKind) -> Option<ExemplarScore> {
        match sort {
            ExemplarKind::Failed if !self.failed => None,
            ExemplarKind::Slow | ExemplarKind::Failed => Some((self.duration, self.any)),
            ExemplarKind::Ordinary => Some((self.any, 0)),
        }
    }
}

/// The best example of each sort in every part of the time range.
#[derive(Debug, Clone)]
struct ExemplarBuckets<T>(BTreeMap<(usize, ExemplarKind), (ExemplarScore, T)>);

impl<T: Clone> ExemplarBuckets<T> {
    fn offer(&mut self, part: usize, merits: ExemplarFeatures, what: &T) {
        for sort in SORTS {
            let Some(rank) = merits.score(sort) else { continue };
            let known = self.0.get(&(part, sort));
            if known.is_none_or(|(known, _)| rank > *known) {
                self.0.insert((part, sort), (rank, what.clone()));
            }
        }
    }
}

/// The number of parts of the time range, which depends on how many examples are requested.
fn bucket_count(plan: &MetricsPlan) -> usize {
    (plan.exemplars() / SORTS.len()).clamp(1, plan.grid().count() as usize)
}

/// The part of the time range that a step belongs to.
fn bucket_for_step(plan: &MetricsPlan, step: u32) -> usize {
    let part = u64::from(step) * bucket_count(plan) as u64 / u64::from(plan.grid().count());
    usize::try_from(part).unwrap_or(0)
}

/// A counted span.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct ExemplarCandidate {
    pub(super) trace: TraceId,
    pub(super) span: [u8; 8],
    pub(super) start: u64,
    pub(super) duration: u64,
    /// The status code of OTLP.
    pub(super) status: i32,
    /// The value that the query measures.
    pub(super) value: f64,
    pub(super) group: GroupKey,
    pub(super) service: Arc<str>,
}

#[derive(Debug, Clone)]
pub(super) struct ExemplarSampler(ExemplarBuckets<ExemplarCandidate>);

impl ExemplarSampler {
    pub(super) const fn empty() -> ExemplarSampler {
        ExemplarSampler(ExemplarBuckets(BTreeMap::new()))
    }

    /// Keeps the span if it is better than the current example.
    pub(super) fn offer(&mut self, plan: &MetricsPlan, example: &ExemplarCandidate) {
        let step = plan.grid().step_at(example.start);
        if step != NO_STEP && plan.exemplars() > 0 {
            let ExemplarCandidate { duration, status, span, .. } = *example;
            // Span IDs are random.
            let merits = ExemplarFeatures {
                duration,
                failed: status == status::ERROR,
                any: u64::from_be_bytes(span),
            };
            self.0.offer(bucket_for_step(plan, step), merits, example);
        }
    }

    pub(super) fn merge(&mut self, other: ExemplarSampler) {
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
    pub(super) fn into_each(self) -> impl Iterator<Item = ExemplarCandidate> {
        let mut seen = BTreeSet::new();
        let examples = self.0.0.into_values().map(|(_, example)| example);
        examples.filter(move |example| seen.insert((example.trace, example.span)))
    }
}

/// The names of an exemplar's labels.
static LABELS: LazyLock<[Arc<str>; 5]> = LazyLock::new(|| {
    ["trace:id", "span:id", "resource.service.name", "duration", "status"].map(Arc::from)
});

impl ExemplarCandidate {
    pub(super) fn to_exemplar(&self, value: f64) -> Exemplar {
        let duration = i64::try_from(self.duration).unwrap_or(i64::MAX);
        let values = [
            Static::string(&self.trace.to_string()),
            Static::string(&id::to_hex(&self.span)),
            Static::String(Arc::clone(&self.service)),
            Static::Duration(duration),
            Static::Status(status_from_code(self.status)),
        ];
        let labels = LABELS.iter().cloned().zip(values.map(LabelValue)).collect();
        Exemplar { labels, value, start: self.start }
    }
}

/// Indices of the rows that examples are chosen from: some of all rows, and some of the failed
/// ones.
pub(super) fn sample(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    rows: SelectedRows<'_>,
) -> Vec<usize> {
    if plan.exemplars() == 0 {
        return Vec::new();
    }
    // Rows are ordered by random IDs, so taking every nth one is a fair sample.
    let every_nth = |wanted: usize| {
        Vec::from_iter((0..rows.rows.len()).step_by((rows.rows.len() / wanted).max(1)))
    };
    let shortlists = !plan.reads_columns() && index.row_count() > SMALL_ROWS_MAX;
    let counts_errors = plan.selects_errors() && plan.value_field().is_none();
    if shortlists && counts_errors {
        return one_per_bucket(plan, rows, &every_nth(LOOKED_AT / FEWER_FAILED));
    }
    let wanted = sample_size(index, plan);
    let mut samples = match plan.selects_errors() {
        true if counts_errors => [every_nth(wanted / FEWER_FAILED), Vec::new()],
        true => [every_nth(wanted), Vec::new()],
        false => [every_nth(wanted), sample_failed_rows(index, rows.rows, wanted / FEWER_FAILED)],
    };
    if shortlists {
        samples = samples.map(|sample| match plan.value_field() {
            None => shortlist(plan, rows, sample),
            _ if plan.uses_quantized_durations() => shortlist_by_spans(plan, rows, &sample),
            _ => sample,
        });
    }
    let mut places = samples.concat();
    places.sort_unstable();
    places.dedup();
    places
}

/// How many rows of a source are considered. A few of its traces show how many parts it covers.
fn sample_size(index: &impl RowIndex, plan: &MetricsPlan) -> usize {
    if index.row_count() <= SMALL_ROWS_MAX {
        return LOOKED_AT;
    }
    let (traces, probes) = (index.trace_count(), LOOKED_AT / LOOKED_AT_PER_PART);
    let some = (0..traces).step_by((traces as usize / probes).max(1));
    let steps =
        some.filter_map(|at| index.candidate(at)).map(|trace| plan.grid().step_at(trace.start.0));
    let parts = steps.map(|step| (step != NO_STEP).then(|| bucket_for_step(plan, step)));
    // If some traces are outside of the time range, so is a part of the sample.
    let parts: Option<BTreeSet<usize>> = parts.collect();
    parts.map_or(probes, |parts| parts.len().clamp(1, probes)) * LOOKED_AT_PER_PART
}

/// Picks one failed span from the sample for each part of the time range.
fn one_per_bucket(plan: &MetricsPlan, rows: SelectedRows<'_>, sample: &[usize]) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let steps = rows.columns.steps(&sampled, plan.grid()).into_iter().zip(sample);
    let mut firsts = vec![None; bucket_count(plan)];
    for (step, at) in steps.filter(|(step, _)| *step != NO_STEP) {
        firsts[bucket_for_step(plan, step)].get_or_insert(*at);
    }
    let mut places = Vec::from_iter(firsts.into_iter().flatten());
    places.sort_unstable();
    places
}

/// Reduces a sample to the first and the slowest trace of each part of the time range. The whole
/// sample would need all columns of a block, which the count itself does not.
fn shortlist(plan: &MetricsPlan, rows: SelectedRows<'_>, sample: Vec<usize>) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let Some(periods) = rows.columns.trace_periods(&sampled) else { return sample };
    let grid = plan.grid();
    let ranked = periods.into_iter().zip(sample).map(|((start, end), at)| {
        let step =
            if end > grid.after() { grid.step_at(start.max(grid.after() + 1)) } else { NO_STEP };
        (step, end - start, at)
    });
    first_and_slowest(plan, ranked)
}

/// The same by the durations of spans, for queries that read them anyway.
fn shortlist_by_spans(plan: &MetricsPlan, rows: SelectedRows<'_>, sample: &[usize]) -> Vec<usize> {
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
    let mut parts = vec![None; bucket_count(plan)];
    for (step, duration, at) in rows.filter(|(step, ..)| *step != NO_STEP) {
        let (_, slowest) = parts[bucket_for_step(plan, step)].get_or_insert((at, (duration, at)));
        *slowest = (duration, at).max(*slowest);
    }
    parts.into_iter().flatten().flat_map(|(first, (_, slowest))| [first, slowest]).collect()
}

/// Chooses examples from a sample of the rows. `steps` has an entry for each row, [`NO_STEP`] if it
/// does not count. `describe` returns the value and the group of the row at an index.
pub(super) fn choose_exemplars(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    sample: SelectedRows<'_>,
    steps: &[u32],
    describe: impl Fn(usize) -> (f64, Vec<LabelValue>),
) -> ExemplarSampler {
    let mut examples = ExemplarSampler::empty();
    if plan.exemplars() == 0 {
        return examples;
    }
    let SelectedRows { columns, rows, .. } = sample;
    let (durations, statuses) = (columns.durations(rows), columns.statuses(rows));
    // Find the winners first: describing every row would be wasted work.
    let mut best: Vec<[Option<(ExemplarScore, usize)>; SORTS.len()]> = Vec::new();
    let facts = durations.iter().zip(&statuses).zip(steps);
    for ((at, row), ((duration, code), step)) in rows.iter().enumerate().zip(facts) {
        if *step != NO_STEP {
            let any = u64::from(*row).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let failed = *code == status::ERROR.cast_unsigned();
            let (part, merits) = (
                bucket_for_step(plan, *step),
                ExemplarFeatures { duration: *duration, failed, any },
            );
            if part >= best.len() {
                best.resize(part + 1, [None; SORTS.len()]);
            }
            for (known, sort) in best[part].iter_mut().zip(SORTS) {
                *known = merits.score(sort).map(|rank| (rank, at)).max(*known);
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
        let example = ExemplarCandidate {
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

pub(super) const fn has_failed() -> FieldCondition {
    FieldCondition {
        field: ScopedField::Intrinsic(Intrinsic::Status),
        test: ValuePredicate::Equals(Static::Status(SpanStatus::Error)),
    }
}

/// Indices of some failed spans among the rows.
fn sample_failed_rows(index: &impl RowIndex, rows: &[u32], wanted: usize) -> Vec<usize> {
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
