//! The readings of a comparison: users know neither the scope of an attribute nor its type.

use clew_model::logs::LEVEL;
use clew_model::semconv::ErrorRole;
use clew_traceql::conditions::{SERVICE_FIELD, all_of, any_of};
use clew_traceql::{AttributeScope, FieldRef, Intrinsic, SpanKind, SpanStatus, Static, ValueType};

use crate::comparison::{Comparison, ComparisonNotation, time_unit};
use crate::ids::{TraceMention, is_span_key, names_trace, span_id};
use crate::keys::{AttributeReach, fields_of_key, is_level_key, is_path_key, known_fields};
use crate::levels::level_readings;
use crate::numbers::{DIGITS_MAX, NUMBER_PATTERN, above_pattern, is_number, ranges_with_prefix};
use crate::spellings::{other_cases, part_pattern};
use crate::stored::AttributeNames;
use crate::values::{ComparedValue, ValueTest};

/// The parts of a comparison in TraceQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldComparison {
    pub field: String,
    pub operator: &'static str,
    pub value: String,
}

impl FieldComparison {
    pub(crate) fn new(
        field: &FieldRef,
        operator: &'static str,
        value: impl ToString,
    ) -> FieldComparison {
        FieldComparison { field: field.to_string(), operator, value: value.to_string() }
    }
}

/// Conditions that must all hold.
pub(crate) type Reading = Vec<FieldComparison>;

fn write_reading(reading: &Reading) -> String {
    let parts = reading
        .iter()
        .map(|FieldComparison { field, operator, value }| format!("{field} {operator} {value}"));
    all_of(parts)
}

/// Where a comparison stands in a search.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ClauseContext<'a> {
    pub(crate) stored: &'a AttributeNames,
    pub(crate) reach: AttributeReach,
    /// A span passes a filter if one of its events does. So with a negation, nearly every span that
    /// logs twice would pass, and events are only read where the key names them.
    pub(crate) is_negated: bool,
}

impl ClauseContext<'_> {
    pub(crate) const fn negated(self) -> Self {
        ClauseContext { reach: AttributeReach::Trace, is_negated: !self.is_negated, ..self }
    }
}

/// The first digit of a class of status codes, such as `5xx`.
fn status_class(text: &str) -> Option<u32> {
    match text.as_bytes() {
        [digit @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'] => Some(u32::from(digit - b'0')),
        _ => None,
    }
}

impl Comparison<'_> {
    /// Whether it may just as well be a part of a message, as in `rpc error: code = Unavailable` and
    /// `redis:6379`.
    pub(crate) fn may_be_text(&self, is_among_words: bool) -> bool {
        if self.notation == ComparisonNotation::Prose {
            return true;
        }
        let is_attribute = known_fields(self.key).is_none_or(|fields| {
            matches!(fields.last(), Some(FieldRef::Attribute { scope: None, .. }))
        });
        let is_plain = |(operator, value)| self.error_flag(operator, value).is_none();
        (self.notation == ComparisonNotation::Colon || is_among_words && !self.key.contains('.'))
            && is_attribute
            && self.test.single().map_or(is_among_words, is_plain)
    }

    /// The ways in which a span can pass a part of the test, in TraceQL.
    pub(crate) fn alternatives(&self, test: &ValueTest, context: ClauseContext<'_>) -> Vec<String> {
        let write = |test, context| any_of(self.alternatives(test, context));
        match test {
            ValueTest::Any(tests) => {
                tests.iter().flat_map(|test| self.alternatives(test, context)).collect()
            }
            ValueTest::All(tests) => vec![all_of(tests.iter().map(|test| write(test, context)))],
            ValueTest::Not(test) => vec![format!("!({})", write(test, context.negated()))],
            _ => self.readings(test, context).iter().map(write_reading).collect(),
        }
    }

    /// The same for a test that has no parts, the most likely first.
    pub(crate) fn readings(&self, test: &ValueTest, context: ClauseContext<'_>) -> Vec<Reading> {
        let asks_for_absence = test.single().is_some_and(|(operator, value)| {
            !value.is_quoted
                && matches!((operator, value.text.as_str()), ("=", "nil") | ("!=", "*"))
        });
        let mut fields = fields_of_key(self.key, context.reach);
        if is_path_key(self.key) {
            fields = context.stored.resolve_paths(fields);
        }
        if (context.is_negated || asks_for_absence) && !fields[0].is_event() {
            fields.retain(|field| !field.is_event());
        }
        let mut readings: Vec<Reading> = match test {
            ValueTest::Compare(operator, value) => self.compare(&fields, operator, value),
            ValueTest::Range([(above, lower), (below, upper)]) => conjunctions(
                self.compare(&fields, above, lower),
                &self.compare(&fields, below, upper),
            ),
            ValueTest::Array(whole, elements) => {
                let each = elements.iter().map(|element| self.compare(&fields, "=", element));
                let with_all =
                    each.reduce(|all, next| conjunctions(all, &next)).unwrap_or_default();
                [self.compare(&fields, "=", whole), with_all].concat()
            }
            ValueTest::Any(_) | ValueTest::All(_) | ValueTest::Not(_) => Vec::new(),
        };
        if self.notation == ComparisonNotation::Prose {
            // `duration: unknown` is a message, not a mistake.
            readings.retain(|reading| {
                clew_traceql::parse(&format!("{{ {} }}", write_reading(reading))).is_ok()
            });
        }
        readings
    }

    fn compare(
        &self,
        fields: &[FieldRef],
        operator: &'static str,
        value: &ComparedValue,
    ) -> Vec<Reading> {
        if let Some(condition) = self.error_flag(operator, value) {
            return vec![vec![condition]];
        }
        let id = self.id_reading(operator, value);
        let literal = || {
            let own = fields.iter().flat_map(|field| self.field_readings(field, operator, value));
            id.iter().cloned().chain(own.filter(|reading| Some(reading) != id.as_ref()))
        };
        match self.compare_levels(fields, operator, value) {
            Some(levels) if operator == "=" => literal().chain(levels).collect(),
            Some(levels) => levels,
            None => literal().collect(),
        }
    }

    /// `spanId=…` and `traceparent=00-…` name a span or a trace, but may also be attributes.
    fn id_reading(&self, operator: &'static str, value: &ComparedValue) -> Option<Reading> {
        let (intrinsic, id) = match operator {
            "=" if is_span_key(self.key) => (Intrinsic::SpanId, span_id(&value.text)?.to_string()),
            "=" if names_trace(self.key) => {
                (Intrinsic::TraceId, TraceMention::parse(&value.text)?.trace.to_string())
            }
            _ => return None,
        };
        Some(vec![FieldComparison::new(
            &FieldRef::intrinsic(intrinsic),
            operator,
            Static::string(&id),
        )])
    }

    /// `level>=warn`, and Datadog's `status:warn`.
    fn compare_levels(
        &self,
        fields: &[FieldRef],
        operator: &str,
        value: &ComparedValue,
    ) -> Option<Vec<Reading>> {
        if is_level_key(self.key.trim_start_matches('@')) {
            return level_readings(fields, operator, &value.text);
        }
        let is_status = self.key == "status" && self.notation == ComparisonNotation::Colon;
        let level = FieldRef::attribute(Some(AttributeScope::Event), LEVEL);
        let is_level = ["debug", "info", "warn", "warning"].contains(&value.text.as_str());
        level_readings(&[level], operator, &value.text).filter(|_| is_status && is_level)
    }

    /// `error=true`, as in Jaeger.
    fn error_flag(&self, operator: &str, value: &ComparedValue) -> Option<FieldComparison> {
        let flag = value.text.to_lowercase().parse::<bool>().ok()?;
        let is_flag =
            ["error", "haserror", "has_error"].contains(&self.key.to_lowercase().as_str());
        let wanted = if flag == (operator == "=") { "=" } else { "!=" };
        (is_flag && matches!(operator, "=" | "!="))
            .then(|| FieldComparison::new(&FieldRef::intrinsic(Intrinsic::Status), wanted, "error"))
    }

    fn field_readings(
        &self,
        field: &FieldRef,
        operator: &'static str,
        value: &ComparedValue,
    ) -> Vec<Reading> {
        let FieldRef::Intrinsic { intrinsic, .. } = field else {
            return value_readings(field, operator, value);
        };
        let lower = value.text.to_lowercase();
        let literal = match intrinsic {
            Intrinsic::Status => SpanStatus::from_word(&lower).map(|_| lower),
            Intrinsic::Kind => SpanKind::from_word(&lower).map(|_| lower),
            Intrinsic::Duration | Intrinsic::TraceDuration | Intrinsic::EventTimeSinceStart => {
                // TraceQL then says what is wrong with it.
                Some(
                    duration_literal(&lower)
                        .unwrap_or_else(|| Static::string(&value.text).to_string()),
                )
            }
            _ => return value_readings(field, operator, value),
        };
        if let Some(literal) = literal {
            return vec![vec![FieldComparison::new(field, operator, literal)]];
        }
        // Not a keyword of the intrinsic, so this is about an attribute.
        let is_code = *intrinsic == Intrinsic::Status
            && (is_number(value.text.trim_end_matches('*')) || status_class(&value.text).is_some());
        let codes = ErrorRole::HttpCode.attributes().filter(|_| is_code);
        let fields = codes.map(|name| FieldRef::attribute(Some(AttributeScope::Span), name));
        fields
            .chain([FieldRef::attribute(None, self.key.trim_start_matches('@'))])
            .flat_map(|field| value_readings(&field, operator, value))
            .collect()
    }
}

/// Joins each reading with those of `others` that have the same field and the same type.
fn conjunctions(readings: Vec<Reading>, others: &[Reading]) -> Vec<Reading> {
    let subject = |reading: &Reading| {
        reading.first().map(|first| (first.field.clone(), first.value.starts_with(['"', '`'])))
    };
    let join = |mut reading: Reading| {
        let other = others.iter().find(|other| subject(other) == subject(&reading))?;
        reading.extend(other.iter().filter(|new| new.value != number_literal()).cloned());
        Some(reading)
    };
    readings.into_iter().filter_map(join).collect()
}

fn number_literal() -> String {
    Static::string(NUMBER_PATTERN).to_string()
}

/// An attribute may have `42` as a number or as text.
fn value_readings(field: &FieldRef, operator: &'static str, value: &ComparedValue) -> Vec<Reading> {
    let (text, is_equal) = (value.text.as_str(), operator == "=");
    let literal = |operator, literal: &str| vec![FieldComparison::new(field, operator, literal)];
    let string =
        |operator, text: &str| vec![FieldComparison::new(field, operator, Static::string(text))];
    let pattern = |pattern: String| string(if is_equal { "=~" } else { "!~" }, &pattern);
    let between = |(first, end): (u64, u64)| {
        vec![FieldComparison::new(field, ">=", first), FieldComparison::new(field, "<", end)]
    };
    let is_text = field.value_type() == ValueType::String || field.to_string() == SERVICE_FIELD;
    let lower = text.to_lowercase();
    let cases = if is_text { Vec::new() } else { other_cases(text) };
    if !cases.is_empty() && matches!(operator, "=" | "!=") {
        let each = [text]
            .into_iter()
            .chain(cases.iter().map(String::as_str))
            .map(|text| string(operator, text));
        if is_equal { each.collect() } else { vec![each.flatten().collect()] }
    } else if value.is_quoted || operator.ends_with('~') {
        vec![string(operator, text)]
    } else if !matches!(operator, "=" | "!=") || field.value_type() == ValueType::Number {
        if is_text || !is_number(text) {
            return vec![string(operator, text)];
        }
        let as_text =
            order_as_text(field, operator, text).filter(|_| field.value_type() == ValueType::Any);
        [literal(operator, text)].into_iter().chain(as_text).collect()
    } else if text == "nil" {
        vec![literal(operator, "nil")]
    } else if text == "*" {
        vec![literal(if is_equal { "!=" } else { "=" }, "nil")]
    } else if text.contains('*') {
        let is_http_code = ErrorRole::HttpCode.attributes().any(|name| name == field.key());
        let digits_max = if is_http_code || field.key() == "status" { 3 } else { DIGITS_MAX };
        let prefix = text.strip_suffix('*').filter(|_| is_equal && !is_text).unwrap_or_default();
        let as_text = pattern(Vec::from_iter(text.split('*').map(part_pattern)).join(".*"));
        [as_text]
            .into_iter()
            .chain(ranges_with_prefix(prefix, digits_max).into_iter().map(between))
            .collect()
    } else if let Some(class) = status_class(text).filter(|_| !is_text) {
        let (first, end) = (u64::from(class) * 100, u64::from(class + 1) * 100);
        let as_text = pattern(format!("{class}[0-9xX]{{2}}"));
        match is_equal {
            true => vec![between((first, end)), as_text],
            false => {
                vec![as_text, literal("<", &first.to_string()), literal(">=", &end.to_string())]
            }
        }
    } else if !is_text && (is_number(text) || lower.parse::<bool>().is_ok()) {
        vec![literal(operator, &lower), string(operator, text)]
    } else {
        vec![string(operator, text)]
    }
}

/// Compares a text with a number by value. As texts, `"1000"` would be less than `"500"`.
fn order_as_text(field: &FieldRef, operator: &str, bound: &str) -> Option<Reading> {
    let above = Static::string(&above_pattern(bound, matches!(operator, ">=" | "<"))?);
    Some(match operator {
        ">" | ">=" => vec![FieldComparison::new(field, "=~", above)],
        _ => {
            vec![
                FieldComparison::new(field, "=~", number_literal()),
                FieldComparison::new(field, "!~", above),
            ]
        }
    })
}

/// A number without a unit is in milliseconds.
fn duration_literal(text: &str) -> Option<String> {
    let (number, unit) = text.split_at(text.rfind(|c: char| c.is_ascii_digit())? + 1);
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || c == '.')
        && text.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit());
    let unit = if unit.is_empty() { "ms" } else { time_unit(unit).unwrap_or(unit) };
    is_plain.then(|| format!("{number}{unit}"))
}
