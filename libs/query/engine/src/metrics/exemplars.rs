//! Chooses exemplars that are worth opening: slow, failed and ordinary spans from every bucket of
//! the time range. The choice does not depend on the order in which partial results are merged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use clew_block::NO_STEP;
use clew_model::otlp::view::status;
use clew_model::semconv::SERVICE_NAME;
use clew_model::{TraceId, id};
use clew_traceql::conditions::SERVICE_FIELD;
use clew_traceql::plan::{FieldCondition, Intrinsic, ScopedField, ValuePredicate};
use clew_traceql::series::{Exemplar, LabelValue};
use clew_traceql::value::{SpanStatus, Static};

use super::group_series::GroupKey;
use super::plan::MetricsPlan;
use crate::columns::SelectedRows;
use crate::eval::trace_view::status_from_code;
use crate::select::RowIndex;

/// Number of rows of a source that are sampled. More would take longer than the counting itself.
const SAMPLE_ROWS: usize = 512;

/// Number of rows sampled for each time bucket that a large source covers.
const SAMPLE_ROWS_PER_BUCKET: usize = 32;

/// Divides the sample size for failed spans, because any of them makes a good exemplar.
const FAILED_SAMPLE_DIVISOR: usize = 4;

/// Up to this many rows, reading all columns of a source is cheap.
const SMALL_ROWS_MAX: u32 = 16_384;

/// Why a span is chosen as an exemplar.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ExemplarKind {
    Slow,
    Failed,
    Ordinary,
}

const EXEMPLAR_KINDS: [ExemplarKind; 3] =
    [ExemplarKind::Slow, ExemplarKind::Failed, ExemplarKind::Ordinary];

/// The properties that spans are chosen by.
#[derive(Debug, Clone, Copy)]
struct ExemplarFeatures {
    duration: u64,
    failed: bool,
    /// A random number that is stable for a given span.
    any: u64,
}

/// Ranks exemplars of the same kind; the highest wins.
type ExemplarScore = (u64, u64);

impl ExemplarFeatures {
    /// `None` if the span does not qualify for this kind.
    fn score(self, kind: ExemplarKind) -> Option<ExemplarScore> {
        match kind {
            ExemplarKind::Failed if !self.failed => None,
            ExemplarKind::Slow | ExemplarKind::Failed => Some((self.duration, self.any)),
            ExemplarKind::Ordinary => Some((self.any, 0)),
        }
    }
}

/// The number of time buckets, which depends on how many exemplars are requested.
fn bucket_count(plan: &MetricsPlan) -> usize {
    (plan.exemplars() / EXEMPLAR_KINDS.len()).clamp(1, plan.grid().count() as usize)
}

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

#[derive(Debug, Clone, Default)]
pub(super) struct ExemplarSampler {
    /// The best exemplar of each kind in every time bucket.
    best: BTreeMap<(usize, ExemplarKind), (ExemplarScore, ExemplarCandidate)>,
}

impl ExemplarSampler {
    /// Keeps the span if it is better than the current exemplar.
    pub(super) fn offer(&mut self, plan: &MetricsPlan, exemplar: &ExemplarCandidate) {
        let step = plan.grid().step_at(exemplar.start);
        if step != NO_STEP && plan.exemplars() > 0 {
            let ExemplarCandidate { duration, status, span, .. } = *exemplar;
            // Span IDs are random.
            let features = ExemplarFeatures {
                duration,
                failed: status == status::ERROR,
                any: u64::from_be_bytes(span),
            };
            let bucket = bucket_for_step(plan, step);
            for kind in EXEMPLAR_KINDS {
                if let Some(score) = features.score(kind)
                    && self.is_best((bucket, kind), score)
                {
                    self.best.insert((bucket, kind), (score, exemplar.clone()));
                }
            }
        }
    }

    fn is_best(&self, key: (usize, ExemplarKind), score: ExemplarScore) -> bool {
        self.best.get(&key).is_none_or(|(current, _)| score > *current)
    }

    pub(super) fn merge(&mut self, other: ExemplarSampler) {
        if self.best.is_empty() {
            *self = other;
            return;
        }
        for (key, (rank, exemplar)) in other.best {
            if self.is_best(key, rank) {
                self.best.insert(key, (rank, exemplar));
            }
        }
    }

    /// Approximate size in memory.
    pub(super) fn bytes(&self) -> usize {
        2 * self.best.len() * size_of::<ExemplarCandidate>()
    }

    /// Returns each span once, even if it was chosen for several kinds.
    pub(super) fn into_exemplars(self) -> impl Iterator<Item = ExemplarCandidate> {
        let mut seen = BTreeSet::new();
        let exemplars = self.best.into_values().map(|(_, exemplar)| exemplar);
        exemplars.filter(move |exemplar| seen.insert((exemplar.trace, exemplar.span)))
    }
}

/// The names of an exemplar's labels.
static LABELS: LazyLock<[Arc<str>; 5]> =
    LazyLock::new(|| ["trace:id", "span:id", SERVICE_FIELD, "duration", "status"].map(Arc::from));

impl ExemplarCandidate {
    pub(super) fn to_exemplar(&self, value: f64) -> Exemplar {
        let values = [
            Static::string(&self.trace.to_string()),
            Static::string(&id::to_hex(&self.span)),
            Static::String(Arc::clone(&self.service)),
            Static::duration(self.duration),
            Static::Status(status_from_code(self.status)),
        ];
        let labels = LABELS.iter().cloned().zip(values.map(LabelValue)).collect();
        Exemplar { labels, value, start: self.start }
    }
}

/// Positions of the rows that exemplars are chosen from: a sample of all rows, and one of the
/// failed rows.
pub(super) fn sample_rows(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    rows: SelectedRows<'_>,
) -> Vec<usize> {
    if plan.exemplars() == 0 {
        return Vec::new();
    }
    // Rows are ordered by random IDs, so taking every nth one is a fair sample.
    let every_nth = |count_max: usize| {
        Vec::from_iter((0..rows.rows.len()).step_by((rows.rows.len() / count_max).max(1)))
    };
    let shortlists = !plan.reads_columns() && index.row_count() > SMALL_ROWS_MAX;
    let counts_errors = plan.selects_errors() && plan.value_field().is_none();
    if shortlists && counts_errors {
        return pick_one_per_bucket(plan, rows, &every_nth(SAMPLE_ROWS / FAILED_SAMPLE_DIVISOR));
    }
    let count_max = sample_size(index, plan);
    let mut samples = match plan.selects_errors() {
        true if counts_errors => [every_nth(count_max / FAILED_SAMPLE_DIVISOR), Vec::new()],
        true => [every_nth(count_max), Vec::new()],
        false => [
            every_nth(count_max),
            sample_failed_rows(index, rows.rows, count_max / FAILED_SAMPLE_DIVISOR),
        ],
    };
    if shortlists {
        samples = samples.map(|sample| match plan.value_field() {
            None => shortlist_by_traces(plan, rows, sample),
            _ if plan.uses_quantized_durations() => shortlist_by_spans(plan, rows, &sample),
            _ => sample,
        });
    }
    let mut positions = samples.concat();
    positions.sort_unstable();
    positions.dedup();
    positions
}

/// How many rows of a source to sample. A few of its traces show how many time buckets it covers.
fn sample_size(index: &impl RowIndex, plan: &MetricsPlan) -> usize {
    if index.row_count() <= SMALL_ROWS_MAX {
        return SAMPLE_ROWS;
    }
    let (traces, probes) = (index.trace_count(), SAMPLE_ROWS / SAMPLE_ROWS_PER_BUCKET);
    let some = (0..traces).step_by((traces as usize / probes).max(1));
    let steps =
        some.filter_map(|at| index.candidate(at)).map(|trace| plan.grid().step_at(trace.start.0));
    let parts = steps.map(|step| (step != NO_STEP).then(|| bucket_for_step(plan, step)));
    // If some traces are outside of the time range, so is a part of the sample.
    let parts: Option<BTreeSet<usize>> = parts.collect();
    parts.map_or(probes, |parts| parts.len().clamp(1, probes)) * SAMPLE_ROWS_PER_BUCKET
}

/// Picks one failed span from the sample for each time bucket.
fn pick_one_per_bucket(plan: &MetricsPlan, rows: SelectedRows<'_>, sample: &[usize]) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let steps = rows.columns.steps(&sampled, plan.grid()).into_iter().zip(sample);
    let mut firsts = vec![None; bucket_count(plan)];
    for (step, at) in steps.filter(|(step, _)| *step != NO_STEP) {
        firsts[bucket_for_step(plan, step)].get_or_insert(*at);
    }
    let mut positions = Vec::from_iter(firsts.into_iter().flatten());
    positions.sort_unstable();
    positions
}

/// Reduces a sample to the first and the slowest trace of each time bucket. The whole sample would
/// need all columns of a block, which the count itself does not.
fn shortlist_by_traces(
    plan: &MetricsPlan,
    rows: SelectedRows<'_>,
    sample: Vec<usize>,
) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let Some(periods) = rows.columns.trace_periods(&sampled) else { return sample };
    let grid = plan.grid();
    let ranked = periods.into_iter().zip(sample).map(|((start, end), at)| {
        let step =
            if end > grid.after() { grid.step_at(start.max(grid.after() + 1)) } else { NO_STEP };
        (step, end - start, at)
    });
    pick_first_and_slowest(plan, ranked)
}

/// Like [`shortlist_by_traces`], but by span durations, for queries that read them anyway.
fn shortlist_by_spans(plan: &MetricsPlan, rows: SelectedRows<'_>, sample: &[usize]) -> Vec<usize> {
    let sampled: Vec<u32> = sample.iter().map(|at| rows.rows[*at]).collect();
    let steps = rows.columns.steps(&sampled, plan.grid()).into_iter();
    let ranked = steps.zip(rows.columns.quantized_durations(&sampled)).zip(sample);
    pick_first_and_slowest(plan, ranked.map(|((step, duration), at)| (step, duration, *at)))
}

/// Given the step, duration and position of some rows, returns two positions for each time bucket.
fn pick_first_and_slowest<D: Ord + Copy>(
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

/// Chooses exemplars from a sample of the rows. `steps` has an entry for each row, [`NO_STEP`] if
/// it does not count. `value_and_group` returns the value and the group of the row at an index.
pub(super) fn choose_exemplars(
    index: &impl RowIndex,
    plan: &MetricsPlan,
    sample: SelectedRows<'_>,
    steps: &[u32],
    value_and_group: impl Fn(usize) -> (f64, Vec<LabelValue>),
) -> ExemplarSampler {
    let mut exemplars = ExemplarSampler::default();
    if plan.exemplars() == 0 {
        return exemplars;
    }
    let SelectedRows { columns, rows, .. } = sample;
    let (durations, statuses) = (columns.durations(rows), columns.statuses(rows));
    // Find the winners first: describing every row would be wasted work.
    let mut best: Vec<[Option<(ExemplarScore, usize)>; EXEMPLAR_KINDS.len()]> = Vec::new();
    let facts = durations.iter().zip(&statuses).zip(steps);
    for ((at, row), ((duration, code), step)) in rows.iter().enumerate().zip(facts) {
        if *step != NO_STEP {
            let any = u64::from(*row).wrapping_mul(0x9e37_79b9_7f4a_7c15);
            let failed = *code == status::ERROR.cast_unsigned();
            let (part, features) = (
                bucket_for_step(plan, *step),
                ExemplarFeatures { duration: *duration, failed, any },
            );
            if part >= best.len() {
                best.resize(part + 1, [None; EXEMPLAR_KINDS.len()]);
            }
            for (current, kind) in best[part].iter_mut().zip(EXEMPLAR_KINDS) {
                *current = features.score(kind).map(|rank| (rank, at)).max(*current);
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
        let (value, group) = value_and_group(at);
        let resource = columns.resources(&[row]).first().copied().unwrap_or(u32::MAX);
        let exemplar = ExemplarCandidate {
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
        exemplars.offer(plan, &exemplar);
    }
    exemplars
}

/// The position of a row in an ascending list.
pub(super) fn row_position(rows: &[u32], row: u32) -> Option<usize> {
    match rows.get(row as usize) {
        // Often, all rows of the source are selected.
        Some(there) if *there == row => Some(row as usize),
        _ => rows.binary_search(&row).ok(),
    }
}

pub(super) const fn error_status_condition() -> FieldCondition {
    FieldCondition {
        field: ScopedField::Intrinsic(Intrinsic::Status),
        test: ValuePredicate::Equals(Static::Status(SpanStatus::Error)),
    }
}

/// Indices of some failed spans among the rows.
fn sample_failed_rows(index: &impl RowIndex, rows: &[u32], count_max: usize) -> Vec<usize> {
    // A query must not fail just because its exemplars cannot be read.
    let Ok(found) = index.lookup(&error_status_condition()) else { return Vec::new() };
    let count = usize::try_from(found.rows.len()).unwrap_or(usize::MAX);
    let some = found.rows.iter().step_by((count / count_max).max(1));
    some.filter_map(|row| row_position(rows, row)).collect()
}
