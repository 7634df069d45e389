//! The difference between two traces, in Tempo's format `trace-patch-v0`: spans that were added,
//! removed or changed.

use std::collections::BTreeMap;
use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clew_model::Trace;
use clew_model::otlp::view::{AnyValueView, SpanView, array_elements, list_entries};
use clew_model::wire::WireError;
use clew_query::{SpanAlignment, TraceOutline};
use clew_traceql::{SpanKind, SpanStatus};
use serde_json::{Value, json};

/// Durations with a smaller relative difference count as equal, because they vary between runs.
const DURATION_SHARE: f64 = 0.25;
const DURATION_FLOOR: f64 = 1e6;

/// The position of a span is written as a list with a number per ancestor. This is the maximum
/// total length of these lists.
const PATH_NUMBERS_MAX: usize = 1_000_000;

/// Maximum depth of nested values. Deeper ones are left out.
const DEPTH_MAX: usize = 32;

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

    fn kind(&self, at: usize) -> &'static str {
        let kind = usize::try_from(self.outline.kind[at]).ok();
        let kinds = [
            SpanKind::Unspecified,
            SpanKind::Internal,
            SpanKind::Server,
            SpanKind::Client,
            SpanKind::Producer,
            SpanKind::Consumer,
        ];
        kind.and_then(|at| kinds.get(at)).unwrap_or(&SpanKind::Unspecified).as_str()
    }

    fn status(&self, at: usize) -> &'static str {
        match self.outline.status[at] {
            1 => SpanStatus::Ok.as_str(),
            2 => SpanStatus::Error.as_str(),
            _ => SpanStatus::Unset.as_str(),
        }
    }

    fn reference(&self, at: usize, path: &[usize]) -> Value {
        let outline = &self.outline;
        json!({
            "path": path,
            "service": outline.services[outline.service[at] as usize],
            "name": outline.names[outline.name[at] as usize],
            "kind": self.kind(at),
        })
    }

    fn snapshot(&self, at: usize, path: &[usize]) -> Value {
        let mut span = self.reference(at, path);
        span["duration_nanos"] = self.outline.length[at].into();
        span["status"] = self.status(at).into();
        span
    }
}

/// Tracks the size of the patch, and truncates it when it gets too large.
struct PatchBuilder {
    room: usize,
    is_cut: bool,
}

impl PatchBuilder {
    fn path(&mut self, side: &DiffSide<'_>, at: usize) -> Option<Vec<usize>> {
        if self.is_cut {
            return None;
        }
        let path = side.path(at);
        match self.room.checked_sub(path.len()) {
            Some(room) => self.room = room,
            None => self.is_cut = true,
        }
        (!self.is_cut).then_some(path)
    }
}

/// Writes the changes that turn `base` into `compare`, a span at a time.
///
/// # Errors
/// If the bytes of a span are damaged, or `out` fails.
pub(crate) fn diff_json(
    base: &DiffSide<'_>,
    compare: &DiffSide<'_>,
    out: &mut impl Write,
) -> io::Result<()> {
    let matches = SpanAlignment::new(&base.outline, &compare.outline);
    let mut patch = PatchBuilder { room: PATH_NUMBERS_MAX, is_cut: false };
    let [of_base, of_compare] = [base.trace, compare.trace]
        .map(|trace| json!({ "traceId": trace.id.to_string(), "spanCount": trace.spans.len() }));
    write!(out, r#"{{"version":"trace-patch-v0","base":{of_base},"compare":{of_compare}"#)?;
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
            let Some(path) = patch.path(compare, at) else { break };
            let entry = json!({ "span": compare.reference(at, &path), "changes": changes });
            write_element(modified, &entry, out)?;
            modified += 1;
        }
    }
    out.write_all(br#"],"added":["#)?;
    for (position, at) in unmatched(&matches.compare_to_base).enumerate() {
        let Some(path) = patch.path(compare, at) else { break };
        let (index, parent) = path.split_last().map_or((0, &[][..]), |(last, rest)| (*last, rest));
        let target = json!({ "type": "span", "parentPath": parent, "index": index });
        let entry = json!({ "target": target, "span": compare.snapshot(at, &path) });
        write_element(position, &entry, out)?;
    }
    out.write_all(br#"],"removed":["#)?;
    for (position, at) in unmatched(&matches.base_to_compare).enumerate() {
        let Some(path) = patch.path(base, at) else { break };
        let target = json!({ "type": "span", "path": path });
        let entry = json!({ "target": target, "span": base.snapshot(at, &path) });
        write_element(position, &entry, out)?;
    }
    let matched = matches.base_to_compare.iter().flatten().count();
    let stats = json!({
        "spanCountA": matches.base_to_compare.len(),
        "spanCountB": matches.compare_to_base.len(),
        "matchedSpans": matched,
        "modifiedSpans": modified,
        "addedSpans": matches.compare_to_base.len() - matched,
        "removedSpans": matches.base_to_compare.len() - matched,
        "fieldChanges": fields,
        "attributeChanges": attributes,
        "eventChanges": 0,
        "truncated": patch.is_cut,
    });
    write!(out, r#"],"stats":{stats},"warnings":[]}}"#)
}

fn unmatched(partners: &[Option<usize>]) -> impl Iterator<Item = usize> {
    (0..partners.len()).filter(|at| partners[*at].is_none())
}

fn write_element(position: usize, element: &Value, out: &mut impl Write) -> io::Result<()> {
    out.write_all(if position == 0 { b"" } else { b"," })?;
    Ok(serde_json::to_writer(out, element)?)
}

fn field_changes(
    base: &DiffSide<'_>,
    at: usize,
    compare: &DiffSide<'_>,
    other: usize,
) -> Vec<Value> {
    let change = |name: &str, before: Value, after: Value| {
        let target = json!({ "type": "field", "name": name });
        json!({ "op": "modify", "target": target, "before": before, "after": after })
    };
    let mut changes = Vec::new();
    let (before, after) = (base.outline.length[at], compare.outline.length[other]);
    #[allow(clippy::cast_precision_loss, reason = "the tolerance is a quarter")]
    let tolerance = DURATION_FLOOR + DURATION_SHARE * before.max(after) as f64;
    #[allow(clippy::cast_precision_loss, reason = "the tolerance is a quarter")]
    if before.abs_diff(after) as f64 > tolerance {
        changes.push(change("duration_nanos", before.into(), after.into()));
    }
    let (before, after) = (base.status(at), compare.status(other));
    if before != after {
        changes.push(change("status", before.into(), after.into()));
    }
    changes
}

pub(crate) fn attribute_changes(
    base: &SpanView<'_>,
    compare: &SpanView<'_>,
) -> Result<Vec<Value>, WireError> {
    let all = |span: &SpanView<'_>| -> Result<BTreeMap<String, Value>, WireError> {
        let pair = |pair: Result<clew_model::otlp::KeyValueView<'_>, _>| {
            let pair = pair?;
            Ok((pair.key.to_owned(), value_json(&pair.value, 0)?))
        };
        span.attributes().map(pair).collect()
    };
    let (before, mut after) = (all(base)?, all(compare)?);
    let change = |op: &str, key: &str, before: Value, after: Value| {
        let target = json!({ "type": "attribute", "scope": "span", "key": key });
        json!({ "op": op, "target": target, "before": before, "after": after })
    };
    let mut changes = Vec::new();
    for (key, before) in before {
        match after.remove(&key) {
            Some(after) if after == before => {}
            Some(after) => changes.push(change("modify", &key, before, after)),
            None => changes.push(change("remove", &key, before, Value::Null)),
        }
    }
    changes.extend(after.into_iter().map(|(key, after)| change("add", &key, Value::Null, after)));
    Ok(changes)
}

/// A value as plain JSON.
pub(crate) fn value_json(value: &AnyValueView<'_>, depth: usize) -> Result<Value, WireError> {
    Ok(match value {
        _ if depth > DEPTH_MAX => Value::Null,
        AnyValueView::Empty => Value::Null,
        AnyValueView::String(text) => (*text).into(),
        AnyValueView::Bool(truth) => (*truth).into(),
        AnyValueView::Int(number) => (*number).into(),
        AnyValueView::Double(number) => (*number).into(),
        AnyValueView::Bytes(bytes) => STANDARD.encode(bytes).into(),
        AnyValueView::Array(raw) => {
            let values = array_elements(raw).map(|value| value_json(&value?, depth + 1));
            values.collect::<Result<Vec<_>, _>>()?.into()
        }
        AnyValueView::KeyValueList(raw) => {
            let pairs = list_entries(raw).map(|pair| {
                let pair = pair?;
                Ok::<_, WireError>((pair.key.to_owned(), value_json(&pair.value, depth + 1)?))
            });
            Value::Object(pairs.collect::<Result<_, _>>()?)
        }
    })
}
