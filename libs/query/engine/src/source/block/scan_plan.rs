//! Finds the regular expressions of a selection that the index cannot decide, and the rows on which
//! they have to be tested.
//!
//! A row is only tested if the rest of the query admits it. The result is therefore only valid
//! within that query, and belongs to one occurrence of an expression, not to its text.

use clew_block::{
    AnyFieldLookup, BlockError, BlockSearcher, LookupResult, PageScanner, RowSet, TextPattern,
};
use clew_model::TimeRange;
use clew_traceql::plan::{AnyFieldCondition, FieldCondition, Prefilter, ValuePredicate};

use super::rows::BlockIndex;
use super::verified::{VerifiedRowsCache, visit_conditions};
use crate::select::candidates::TraceSelection;
use crate::select::{RowIndex, candidates};

/// A condition, and the rows that may match both it and the rest of the query.
#[derive(Debug, Clone)]
pub(super) struct ConditionRows {
    pub(super) condition: FieldCondition,
    /// Exact if a scan could not narrow it.
    pub(super) found: LookupResult,
}

impl ConditionRows {
    pub(super) fn is_for(&self, condition: &FieldCondition) -> bool {
        self.condition.field == condition.field
            && is_same_pattern(&self.condition.test, &condition.test)
    }
}

fn is_same_pattern(one: &ValuePredicate, other: &ValuePredicate) -> bool {
    let patterns = TextPattern::from_predicate(one).zip(TextPattern::from_predicate(other));
    patterns.is_some_and(|(one, other)| one.is_same_occurrence(&other))
}

/// A phrase or a wildcard with a regular expression. Its undecided fields are scanned like conditions
/// of their own.
#[derive(Debug, Clone)]
pub(super) struct AnyFieldRows {
    condition: AnyFieldCondition,
    found: AnyFieldLookup,
}

impl AnyFieldRows {
    pub(super) fn is_for(&self, condition: &AnyFieldCondition) -> bool {
        is_same_pattern(&self.condition.predicate(), &condition.predicate())
    }

    /// The positions of its undecided fields in `conditions`.
    fn positions(&self, conditions: &[ConditionRows]) -> impl Iterator<Item = usize> {
        let position = |(field, _): &_| conditions.iter().position(|known| known.is_for(field));
        self.found.undecided.iter().filter_map(position)
    }

    /// Its rows, with those of the undecided fields from `conditions`.
    pub(super) fn rows(&self, conditions: &[ConditionRows]) -> LookupResult {
        let fields = self.positions(conditions).map(|at| &conditions[at].found);
        self.found.unite(fields.map(|found| (&found.rows, found.exact)))
    }
}

/// The conditions of a selection that are worth a scan, and the filters that contain them.
#[derive(Default)]
pub(super) struct ScanPlan {
    pub(super) conditions: Vec<ConditionRows>,
    pub(super) any_fields: Vec<AnyFieldRows>,
    filters: Vec<CandidateTree>,
}

/// A prefilter whose conditions were looked up.
enum CandidateTree {
    Rows(RowSet),
    /// An index into the conditions of the plan.
    Scanned(usize),
    And(Vec<CandidateTree>),
    Or(Vec<CandidateTree>),
}

/// All prefilters that a source looks up for a selection.
pub(super) fn prefilters(selection: &TraceSelection) -> impl Iterator<Item = &Prefilter> {
    let filters = selection.pipeline.iter().flat_map(|pipeline| pipeline.filters());
    // Most spans pass a negation, so a search with a limit is quicker to decode the newest ones.
    let is_unlimited = selection.limit == usize::MAX;
    let of_filters = filters.flat_map(move |leaf| {
        let negated = leaf.negated_lookups.iter().filter(move |_| is_unlimited);
        leaf.other_span_conditions().iter().chain([leaf.rows.prefilter()]).chain(negated)
    });
    selection.conditions.iter().chain([&selection.fragment.spans]).chain(of_filters)
}

/// Whether a scan could verify a condition of the selection.
pub(super) fn has_scannable_conditions(selection: &TraceSelection) -> bool {
    let mut any = false;
    for prefilter in prefilters(selection) {
        visit_conditions(prefilter, &mut |condition| any |= PageScanner::supports(condition));
        any |= !any_field_patterns(prefilter).is_empty();
    }
    any
}

/// The phrases of a prefilter, and its wildcards with a regular expression.
fn any_field_patterns(prefilter: &Prefilter) -> Vec<&AnyFieldCondition> {
    match prefilter {
        Prefilter::AnyField(condition)
            if TextPattern::from_predicate(&condition.predicate()).is_some() =>
        {
            vec![condition]
        }
        Prefilter::And(parts) | Prefilter::Or(parts) => {
            parts.iter().flat_map(any_field_patterns).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether a trace that has a row of some filter can still be ruled out without reading pages.
fn restricts_traces(selection: &TraceSelection, period: TimeRange) -> bool {
    let filters = selection.pipeline.as_ref().map_or(0, |pipeline| pipeline.filters().len());
    filters + selection.conditions.len() > 1
        || selection.conditions.iter().any(Prefilter::is_none)
        || selection.min_duration > 0
        || selection.range.start > period.start
        || selection.range.end < period.end
}

/// The rows of all traces that may match.
fn candidate_trace_rows(
    index: &impl RowIndex,
    selection: &TraceSelection,
) -> Result<RowSet, BlockError> {
    let mut traces =
        RowSet::from_iter(candidates(index, selection)?.iter().map(|trace| trace.ordinal));
    if selection.page.order.sorts_spans() {
        // Every fragment is ranked, since another source may make its trace a candidate.
        index.find_all(&selection.split).into_iter().for_each(|ordinal| traces.insert(ordinal));
    }
    Ok(index.rows_of_traces(&traces))
}

impl ScanPlan {
    /// Plans the scan of a block whose spans are within `period`.
    pub(super) fn new(
        index: &BlockSearcher,
        mut known: VerifiedRowsCache,
        selection: &TraceSelection,
        period: TimeRange,
    ) -> Result<ScanPlan, BlockError> {
        let mut plan = ScanPlan::default();
        let of_parts = selection
            .split_condition(&BlockIndex::stored(index))
            .filter(|_| index.has_zipkin_spans());
        for prefilter in prefilters(selection).chain(of_parts) {
            if plan.add_conditions(index, prefilter)? {
                let tree = plan.look_up(&BlockIndex::verified(index, &known, &[]), prefilter)?;
                plan.filters.push(tree);
            }
        }
        let is_undecided = |known: &ConditionRows| !known.found.exact;
        let mut within = None;
        if plan.conditions.iter().any(is_undecided) && restricts_traces(selection, period) {
            known.scanned.clone_from(&plan.conditions);
            known.any_fields.clone_from(&plan.any_fields);
            within =
                Some(candidate_trace_rows(&BlockIndex::verified(index, &known, &[]), selection)?);
        }
        let mut needed = vec![RowSet::new(); plan.conditions.len()];
        for filter in &plan.filters {
            filter.add_needed_rows(&plan.conditions, within.as_ref(), &mut needed);
        }
        for (ConditionRows { found, .. }, rows) in plan.conditions.iter_mut().zip(needed) {
            *found = LookupResult { exact: found.exact || rows.is_empty(), rows };
        }
        Ok(plan)
    }

    /// Looks up the conditions of a prefilter on long or rare texts, and returns whether it has any.
    fn add_conditions(
        &mut self,
        index: &BlockSearcher,
        prefilter: &Prefilter,
    ) -> Result<bool, BlockError> {
        let mut scannable = Vec::new();
        visit_conditions(prefilter, &mut |condition| {
            scannable.extend(PageScanner::supports(condition).then(|| condition.clone()));
        });
        let mut any = false;
        for condition in scannable {
            // While parts are missing, the lookup requests its own in the same round.
            if index.needs_scan(&condition)? || index.is_missing_parts() {
                any = true;
                if !self.conditions.iter().any(|known| known.is_for(&condition)) {
                    let found = index.lookup(&condition)?;
                    self.conditions.push(ConditionRows { condition, found });
                }
            }
        }
        for condition in any_field_patterns(prefilter) {
            any = true;
            if !self.any_fields.iter().any(|known| known.is_for(condition)) {
                let found = index.lookup_each_field(condition)?;
                self.conditions.extend(found.undecided.iter().cloned().map(|(condition, rows)| {
                    ConditionRows { condition, found: LookupResult { rows, exact: false } }
                }));
                self.any_fields.push(AnyFieldRows { condition: condition.clone(), found });
            }
        }
        Ok(any)
    }

    fn look_up(
        &self,
        index: &impl RowIndex,
        prefilter: &Prefilter,
    ) -> Result<CandidateTree, BlockError> {
        // The parts that need no scan are combined at once, so a long list holds one set of rows.
        let look_up_all = |parts: &[Prefilter], add: fn(&mut RowSet, &RowSet)| {
            let (mut trees, mut known) = (Vec::new(), None::<RowSet>);
            for part in parts {
                match (self.look_up(index, part)?, &mut known) {
                    (CandidateTree::Rows(more), Some(rows)) => add(rows, &more),
                    (CandidateTree::Rows(rows), None) => known = Some(rows),
                    (tree, _) => trees.push(tree),
                }
            }
            trees.extend(known.map(CandidateTree::Rows));
            Ok::<_, BlockError>(trees)
        };
        let own = match prefilter {
            Prefilter::All => CandidateTree::Rows(RowSet::from_range(0..index.row_count())),
            Prefilter::None => CandidateTree::Rows(RowSet::new()),
            Prefilter::And(parts) => {
                return look_up_all(parts, RowSet::intersect)
                    .map(|trees| CandidateTree::join(trees, CandidateTree::And));
            }
            Prefilter::Or(parts) => {
                return look_up_all(parts, RowSet::union_with)
                    .map(|trees| CandidateTree::join(trees, CandidateTree::Or));
            }
            Prefilter::AnyField(condition) => {
                match self.any_fields.iter().find(|known| known.is_for(condition)) {
                    Some(known) => {
                        let scanned = known.positions(&self.conditions).map(CandidateTree::Scanned);
                        let rest = CandidateTree::Rows(known.found.rest.rows.clone());
                        CandidateTree::Or(scanned.chain([rest]).collect())
                    }
                    None => CandidateTree::Rows(index.lookup_any_field(condition)?.rows),
                }
            }
            Prefilter::Condition(condition) => {
                match self.conditions.iter().position(|known| known.is_for(condition)) {
                    Some(at) => CandidateTree::Scanned(at),
                    None => CandidateTree::Rows(index.lookup(condition)?.rows),
                }
            }
        };
        let Some(logs) = index.logs() else { return Ok(own) };
        let mut logged = logs.matching_spans(index, prefilter)?.rows;
        Ok(match own {
            CandidateTree::Rows(rows) => {
                logged.union_with(&rows);
                CandidateTree::Rows(logged)
            }
            scanned => CandidateTree::Or(vec![scanned, CandidateTree::Rows(logged)]),
        })
    }

    /// How many candidates in `sample` there are for each one that passes its filter, in the most
    /// selective filter. `scanned` has the conditions after a scan of these rows. `None` if no row
    /// of some filter passes.
    pub(super) fn candidates_per_match(
        &self,
        sample: &RowSet,
        scanned: &[ConditionRows],
    ) -> Option<u64> {
        self.filters.iter().try_fold(1, |most: u64, filter| {
            let candidates = filter.rows(&self.conditions).intersection_len(sample);
            let matches = filter.rows(scanned).intersection_len(sample);
            Some(most.max(candidates.checked_div(matches)?))
        })
    }
}

impl CandidateTree {
    fn join(parts: Vec<CandidateTree>, operator: fn(Vec<CandidateTree>) -> CandidateTree) -> Self {
        <[_; 1]>::try_from(parts).map_or_else(operator, |[only]| only)
    }

    fn rows(&self, conditions: &[ConditionRows]) -> RowSet {
        let combine = |parts: &[CandidateTree], add: fn(&mut RowSet, &RowSet)| {
            let all = parts.iter().map(|part| part.rows(conditions)).reduce(|mut rows, more| {
                add(&mut rows, &more);
                rows
            });
            all.unwrap_or_default()
        };
        match self {
            CandidateTree::Rows(rows) => rows.clone(),
            CandidateTree::Scanned(at) => conditions[*at].found.rows.clone(),
            CandidateTree::And(parts) => combine(parts, RowSet::intersect),
            CandidateTree::Or(parts) => combine(parts, RowSet::union_with),
        }
    }

    /// Adds to each scanned condition the rows among `within` whose result can depend on it.
    fn add_needed_rows(
        &self,
        conditions: &[ConditionRows],
        within: Option<&RowSet>,
        needed: &mut [RowSet],
    ) {
        let rows = || {
            let mut rows = self.rows(conditions);
            within.inspect(|within| rows.intersect(within));
            rows
        };
        match self {
            CandidateTree::Rows(_) => {}
            CandidateTree::Scanned(at) => needed[*at].union_with(&rows()),
            CandidateTree::And(parts) => {
                let rows = rows();
                parts.iter().for_each(|part| part.add_needed_rows(conditions, Some(&rows), needed));
            }
            CandidateTree::Or(parts) => {
                parts.iter().for_each(|part| part.add_needed_rows(conditions, within, needed));
            }
        }
    }
}
