//! The result of a tool: JSON that stays within a budget of tokens, and says what it leaves out.

use serde_json::{Map, Value};

use super::tokens::{estimate_tokens, shorten_text, shorten_value};

/// The budget of a whole result.
const REPORT_TOKENS_MAX: usize = 8_000;

/// The budgets of its parts. They leave room for at least one row, so that paging always advances.
const FIELDS_TOKENS_MAX: usize = 1_500;
const NOTES_TOKENS_MAX: usize = 1_500;
const ROW_TOKENS_MAX: usize = 1_500;
const LINK_TOKENS_MAX: usize = 800;

/// Reserved for the name of each list, and for the note that says what it lacks.
const LIST_TOKENS: usize = 130;

/// No more rows than this can fit, so no more are built.
const ROWS_MAX: usize = 2_000;

/// A list in a report, with the most important rows first.
pub(super) struct ReportList {
    name: &'static str,
    /// The rows from `offset` on.
    rows: Vec<Value>,
    /// `None` if the argument `offset` does not apply to this list.
    offset: Option<usize>,
    /// The number of rows that offsets can reach.
    available: usize,
    /// The number of rows that exist. `None` if there are more, which were not counted.
    total: Option<usize>,
    /// How else to get the other rows, as a sentence.
    advice: &'static str,
}

impl ReportList {
    /// The rows from `offset` on. Only these are built.
    pub(super) fn page<T>(
        name: &'static str,
        items: &[T],
        offset: usize,
        row: impl FnMut(&T) -> Value,
    ) -> ReportList {
        let rows = items.iter().skip(offset).take(ROWS_MAX).map(row).collect();
        let (offset, available) = (Some(offset), items.len());
        ReportList { name, rows, offset, available, total: Some(available), advice: "" }
    }

    /// A few rows, which are the same at every offset.
    pub(super) fn top(name: &'static str, rows: Vec<Value>, total: usize) -> ReportList {
        ReportList { name, rows, offset: None, available: 0, total: Some(total), advice: "" }
    }

    /// For items that are only the first of all that exist.
    pub(super) fn with_total(self, total: Option<usize>) -> ReportList {
        ReportList { total, ..self }
    }

    pub(super) fn with_advice(self, advice: &'static str) -> ReportList {
        ReportList { advice, ..self }
    }

    pub(super) fn with_limit(mut self, rows: usize) -> ReportList {
        self.rows.truncate(rows);
        self
    }

    /// What is missing if only so many rows are shown.
    fn describe_omission(&self, shown: usize) -> Option<String> {
        if self.total == Some(shown) {
            return None;
        }
        let (name, offset) = (self.name, self.offset.unwrap_or(0));
        let end = offset.saturating_add(shown);
        let total = self.total.map_or("an unknown number".to_owned(), |total| total.to_string());
        let mut note = match shown {
            0 => format!("{name}: none of {total} at offset={offset}."),
            _ => format!("{name}: {} to {end} of {total}.", offset + 1),
        };
        if end < self.available {
            note += &format!(" For more, repeat the call with offset={end}.");
        }
        if self.total.is_none_or(|total| end < total) && !self.advice.is_empty() {
            note = format!("{note} {}", self.advice);
        }
        Some(note)
    }
}

/// What a tool found.
pub(super) struct ToolReport {
    fields: Value,
    /// A text that already fits, and must not be shortened.
    excerpt: Option<String>,
    lists: Vec<ReportList>,
    notes: Vec<String>,
    link: String,
}

impl ToolReport {
    /// `fields` is an object, and `link` leads to the same in the web UI.
    pub(super) fn new(fields: Value, link: String) -> ToolReport {
        ToolReport { fields, excerpt: None, lists: Vec::new(), notes: Vec::new(), link }
    }

    pub(super) fn with_list(mut self, list: ReportList) -> ToolReport {
        self.lists.push(list);
        self
    }

    pub(super) fn with_excerpt(self, excerpt: &str) -> ToolReport {
        ToolReport { excerpt: Some(excerpt.to_owned()), ..self }
    }

    pub(super) fn with_notes(
        mut self,
        notes: impl IntoIterator<Item = impl Into<String>>,
    ) -> ToolReport {
        for note in notes.into_iter().map(Into::into) {
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
        self
    }

    pub(super) fn render(self) -> String {
        let mut report = match shorten_value(&self.fields, FIELDS_TOKENS_MAX) {
            Value::Object(fields) => fields,
            text => Map::from_iter([("summary".to_owned(), text)]),
        };
        report.extend(self.excerpt.map(|text| ("text".to_owned(), text.into())));
        let note_tokens = NOTES_TOKENS_MAX / self.notes.len().max(1);
        let mut notes = Vec::from_iter(self.notes.iter().map(|it| shorten_text(it, note_tokens)));
        // A link that is cut would lead to something else, so it loses all of its parameters.
        let link = match estimate_tokens(&self.link) > LINK_TOKENS_MAX {
            true => shorten_text(self.link.split('?').next().unwrap_or_default(), LINK_TOKENS_MAX),
            false => self.link,
        };
        let used = estimate_tokens(&serde_json::json!([report, notes, link]).to_string());
        let room = REPORT_TOKENS_MAX.saturating_sub(used + LIST_TOKENS * (self.lists.len() + 1));
        for (list, rows) in self.lists.iter().zip(fill_lists(&self.lists, room)) {
            notes.extend(list.describe_omission(rows.len()));
            report.insert(list.name.to_owned(), rows.into());
        }
        if !notes.is_empty() {
            report.insert("notes".to_owned(), notes.into());
        }
        report.insert("link".to_owned(), link.into());
        Value::Object(report).to_string()
    }
}

/// The rows that fit into `room` tokens. Lists take turns, so that a long one hides no other.
fn fill_lists(lists: &[ReportList], mut room: usize) -> Vec<Vec<Value>> {
    let row_tokens = ROW_TOKENS_MAX.min(room / lists.len().max(1)).saturating_sub(1);
    let mut shown = vec![Vec::new(); lists.len()];
    for turn in 0..ROWS_MAX {
        for (list, shown) in lists.iter().zip(&mut shown) {
            let Some(row) = list.rows.get(turn).filter(|_| shown.len() == turn) else { continue };
            let row = shorten_value(row, row_tokens);
            if let Some(left) = room.checked_sub(estimate_tokens(&row.to_string()) + 1) {
                room = left;
                shown.push(row);
            }
        }
    }
    shown
}

/// An object without these fields, and without those that say nothing.
pub(super) fn without(object: &Value, names: &[&str]) -> Value {
    let is_empty = |value: &Value| value.is_null() || value == "" || *value == Value::Array(vec![]);
    let fields = object.as_object().into_iter().flatten();
    let kept = fields.filter(|(name, value)| !names.contains(&name.as_str()) && !is_empty(value));
    kept.map(|(name, value)| (name.clone(), value.clone())).collect()
}

/// Whole numbers stay exact. Fractions keep four significant digits, and all before the point.
pub(super) fn round_number(number: f64) -> Value {
    if !number.is_finite() {
        return number.to_string().into();
    }
    let text =
        if number.abs() < 1_000.0 { format!("{number:.3e}") } else { format!("{number:.0}") };
    let rounded = text.parse().unwrap_or(number);
    rounded.to_string().parse::<i64>().map_or(rounded.into(), Value::from)
}

/// Milliseconds, with all digits.
pub(super) fn millis(nanos: u64) -> Value {
    match nanos % 1_000_000 {
        0 => (nanos / 1_000_000).into(),
        _ => (nanos as f64 / 1e6).into(),
    }
}
