//! The difference between two traces, in Tempo's format `trace-patch-v0`: spans that were added,
//! removed or changed.

use std::collections::BTreeMap;
use std::io::{self, Write};

use clew_api::diff::{
    AddedOrRemovedSpan, ModifiedSpan, PATCH_FORMAT, PatchChange, PatchOperation, PatchSpan,
    PatchStats, PatchTarget, PatchTargetKind, PatchTrace,
};
use clew_engine::{SpanAlignment, TraceOutline};
use clew_model::Trace;
use clew_model::otlp::plain_json;
use clew_model::otlp::view::{AnyValueView, SpanView};
use clew_model::wire::WireError;
use clew_traceql::{SpanKind, SpanStatus};
use serde::Serialize;
use serde_json::Value;

/// Durations with a smaller relative difference count as equal, because they vary between runs.
const DURATION_SHARE: f64 = 0.25;
const DURATION_FLOOR: f64 = 1e6;

/// The position of a span is written as a list with a number per ancestor. This is the maximum
/// total length of these lists.
const PATH_NUMBERS_MAX: usize = 1_000_000;

/// One of the two traces.
pub(crate) struct DiffSide<'a> {
    pub(crate) trace: &'a Trace,
    pub(crate) outline: TraceOutline,
    /// The number of each span among its siblings.
    number: Vec<usize>,
}

impl<'a> DiffSide<'a> {
    /// # Errors
    /// [`WireError`] if the bytes of a span are damaged.
    pub(crate) fn new(trace: &'a Trace) -> Result<DiffSide<'a>, WireError> {
        let outline = TraceOutline::new(trace, None, trace.spans.len())?;
        let mut siblings: BTreeMap<i64, usize> = BTreeMap::new();
        let number = |parent: &i64| {
            let count = siblings.entry((*parent).max(-1)).or_default();
            *count += 1;
            *count - 1
        };
        let number = outline.parent.iter().map(number).collect();
        Ok(DiffSide { trace, outline, number })
    }

    fn view(&self, at: usize) -> Result<SpanView<'_>, WireError> {
        SpanView::parse(&self.trace.spans[self.outline.place[at]].bytes)
    }

    /// The numbers of the ancestors and the span itself, starting from the root.
    fn path(&self, at: usize) -> Vec<usize> {
        let above = |at: &usize| usize::try_from(self.outline.parent[*at]).ok();
        let mut path: Vec<usize> =
            std::iter::successors(Some(at), above).map(|at| self.number[at]).collect();
        path.reverse();
        path
    }

    fn reference(&self, at: usize, path: Vec<usize>) -> PatchSpan {
        let outline = &self.outline;
        PatchSpan {
            path,
            service: outline.services[outline.service[at] as usize].clone(),
            name: outline.names[outline.name[at] as usize].clone(),
            kind: kind_name(outline.kind[at]).to_owned(),
            duration_nanos: None,
            status: None,
        }
    }

    fn snapshot(&self, at: usize, path: Vec<usize>) -> PatchSpan {
        PatchSpan {
            duration_nanos: Some(self.outline.length[at]),
            status: Some(status_name(self.outline.status[at]).to_owned()),
            ..self.reference(at, path)
        }
    }
}

/// How many numbers the paths in a patch may still have.
struct PathBudget {
    /// `None` once a path did not fit, which truncates the patch.
    room: Option<usize>,
}

impl PathBudget {
    fn path(&mut self, side: &DiffSide<'_>, at: usize) -> Option<Vec<usize>> {
        let room = self.room?;
        let path = side.path(at);
        self.room = room.checked_sub(path.len());
        self.room.map(|_| path)
    }
}

/// Writes the [`clew_api::diff::TracePatch`] that turns `base` into `compare`, a span at a time.
///
/// # Errors
/// If the bytes of a span are damaged, or `out` fails.
pub(crate) fn diff_json(
    base: &DiffSide<'_>,
    compare: &DiffSide<'_>,
    out: &mut impl Write,
) -> io::Result<()> {
    let matches = SpanAlignment::new(&base.outline, &compare.outline);
    let mut budget = PathBudget { room: Some(PATH_NUMBERS_MAX) };
    write!(out, r#"{{"version":"{PATCH_FORMAT}""#)?;
    for (key, trace) in [("base", base.trace), ("compare", compare.trace)] {
        write!(out, r#","{key}":"#)?;
        let side = PatchTrace { trace_id: trace.id.to_string(), span_count: trace.spans.len() };
        serde_json::to_writer(&mut *out, &side)?;
    }
    out.write_all(br#","modified":["#)?;
    let (mut modified, mut fields, mut attributes) = (0, 0, 0);
    for (at, found) in matches.compare_to_base.iter().enumerate() {
        let Some(found) = found else { continue };
        let mut changes = field_changes(base, *found, compare, at);
        fields += changes.len();
        let others = attribute_changes(&base.view(*found)?, &compare.view(at)?)?;
        attributes += others.len();
        changes.extend(others);
        if !changes.is_empty() {
            let Some(path) = budget.path(compare, at) else { break };
            let entry = ModifiedSpan { span: compare.reference(at, path), changes };
            write_element(modified, &entry, out)?;
            modified += 1;
        }
    }
    out.write_all(br#"],"added":["#)?;
    for (position, at) in unmatched(&matches.compare_to_base).enumerate() {
        let Some(path) = budget.path(compare, at) else { break };
        let (index, parent) = path.split_last().map_or((0, &[][..]), |(last, rest)| (*last, rest));
        let target = PatchTarget {
            parent_path: Some(parent.to_vec()),
            index: Some(index),
            ..PatchTarget::default()
        };
        let entry = AddedOrRemovedSpan { target, span: compare.snapshot(at, path) };
        write_element(position, &entry, out)?;
    }
    out.write_all(br#"],"removed":["#)?;
    for (position, at) in unmatched(&matches.base_to_compare).enumerate() {
        let Some(path) = budget.path(base, at) else { break };
        let target = PatchTarget { path: Some(path.clone()), ..PatchTarget::default() };
        let entry = AddedOrRemovedSpan { target, span: base.snapshot(at, path) };
        write_element(position, &entry, out)?;
    }
    let matched = matches.base_to_compare.iter().flatten().count();
    let stats = serde_json::to_string(&PatchStats {
        span_count_a: matches.base_to_compare.len(),
        span_count_b: matches.compare_to_base.len(),
        matched_spans: matched,
        modified_spans: modified,
        added_spans: matches.compare_to_base.len() - matched,
        removed_spans: matches.base_to_compare.len() - matched,
        field_changes: fields,
        attribute_changes: attributes,
        event_changes: 0,
        truncated: budget.room.is_none(),
    })?;
    write!(out, r#"],"stats":{stats},"warnings":[]}}"#)
}

fn unmatched(partners: &[Option<usize>]) -> impl Iterator<Item = usize> {
    (0..partners.len()).filter(|at| partners[*at].is_none())
}

fn write_element(
    position: usize,
    element: &impl Serialize,
    out: &mut impl Write,
) -> io::Result<()> {
    out.write_all(if position == 0 { b"" } else { b"," })?;
    Ok(serde_json::to_writer(out, element)?)
}

fn field_changes(
    base: &DiffSide<'_>,
    at: usize,
    compare: &DiffSide<'_>,
    other: usize,
) -> Vec<PatchChange> {
    let change = |name: &str, before: Value, after: Value| {
        let target = PatchTarget {
            kind: PatchTargetKind::Field,
            name: Some(name.to_owned()),
            ..PatchTarget::default()
        };
        PatchChange { op: PatchOperation::Modify, target, before, after }
    };
    let mut changes = Vec::new();
    let (before, after) = (base.outline.length[at], compare.outline.length[other]);
    #[allow(clippy::cast_precision_loss, reason = "the tolerance is a quarter")]
    let tolerance = DURATION_FLOOR + DURATION_SHARE * before.max(after) as f64;
    #[allow(clippy::cast_precision_loss, reason = "the tolerance is a quarter")]
    if before.abs_diff(after) as f64 > tolerance {
        changes.push(change("duration_nanos", before.into(), after.into()));
    }
    let [before, after] = [base.outline.status[at], compare.outline.status[other]].map(status_name);
    if before != after {
        changes.push(change("status", before.into(), after.into()));
    }
    changes
}

pub(crate) fn attribute_changes(
    base: &SpanView<'_>,
    compare: &SpanView<'_>,
) -> Result<Vec<PatchChange>, WireError> {
    let all = |span: &SpanView<'_>| -> Result<BTreeMap<String, Value>, WireError> {
        let pair = |pair: Result<clew_model::otlp::KeyValueView<'_>, _>| {
            let pair = pair?;
            Ok((pair.key.to_owned(), value_json(pair.value)?))
        };
        span.attributes().map(pair).collect()
    };
    let (before, mut after) = (all(base)?, all(compare)?);
    let change = |op, key: &str, before: Value, after: Value| {
        let target = PatchTarget {
            kind: PatchTargetKind::Attribute,
            scope: Some("span".to_owned()),
            key: Some(key.to_owned()),
            ..PatchTarget::default()
        };
        PatchChange { op, target, before, after }
    };
    let mut changes = Vec::new();
    for (key, before) in before {
        match after.remove(&key) {
            Some(after) if after == before => {}
            Some(after) => changes.push(change(PatchOperation::Modify, &key, before, after)),
            None => changes.push(change(PatchOperation::Remove, &key, before, Value::Null)),
        }
    }
    changes.extend(
        after.into_iter().map(|(key, after)| change(PatchOperation::Add, &key, Value::Null, after)),
    );
    Ok(changes)
}

/// A value as plain JSON.
pub(crate) fn value_json(value: AnyValueView<'_>) -> Result<Value, WireError> {
    // The text is valid JSON, so only its depth could be refused.
    plain_json::format_value(value)?.parse().map_err(|_| WireError::TooDeep)
}

pub(crate) fn kind_name(kind: i32) -> &'static str {
    let known = usize::try_from(kind).ok().and_then(|at| SpanKind::ALL.get(at));
    known.unwrap_or(&SpanKind::Unspecified).as_str()
}

pub(crate) fn status_name(code: i32) -> &'static str {
    let known = usize::try_from(code).ok().and_then(|at| SpanStatus::ALL.get(at));
    known.unwrap_or(&SpanStatus::Unset).as_str()
}
