//! The readings of `key=value`: users know neither the scope of an attribute nor its type.

use clew_model::semconv::ErrorRole;
use clew_traceql::conditions::{SERVICE_FIELD, all_of, escape_regex};
use clew_traceql::{AttributeScope, FieldRef, Intrinsic, SpanKind, SpanStatus, Static, ValueType};

use crate::keys::{AttributeReach, fields_of_key, known_fields};
use crate::lexer::{ComparedValue, Comparison, time_unit};

/// The parts of a comparison in TraceQL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    pub field: String,
    pub operator: &'static str,
    pub value: String,
}

impl Condition {
    fn new(field: &FieldRef, operator: &'static str, value: impl ToString) -> Condition {
        Condition { field: field.to_string(), operator, value: value.to_string() }
    }
}

/// Conditions that must all hold.
pub(crate) type Reading = Vec<Condition>;

pub(crate) fn write_reading(reading: &Reading) -> String {
    let parts = reading
        .iter()
        .map(|Condition { field, operator, value }| format!("{field} {operator} {value}"));
    all_of(parts)
}

/// Whether TraceQL reads the text as the same number. Longer ones may overflow, and `007` is a name.
pub(crate) fn is_number(text: &str) -> bool {
    let unsigned = text.strip_prefix('-').unwrap_or(text);
    let (whole, fraction) = unsigned.split_once('.').unwrap_or((unsigned, "0"));
    let is_digits = |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_digit());
    is_digits(whole)
        && is_digits(fraction)
        && whole.len() <= 18
        && (whole == "0" || !whole.starts_with('0'))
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
        let [value] = &self.values[..] else { return false };
        let is_attribute = known_fields(self.key).is_none_or(|fields| {
            matches!(fields.last(), Some(FieldRef::Attribute { scope: None, .. }))
        });
        (self.has_colon || is_among_words && !self.key.contains('.'))
            && is_attribute
            && self.error_flag(value).is_none()
    }

    /// The ways in which a span can match, the most likely first.
    pub(crate) fn readings(&self, reach: AttributeReach) -> Vec<Reading> {
        let (fields, mut readings) = (fields_of_key(self.key, reach), Vec::new());
        for value in &self.values {
            match self.error_flag(value) {
                Some(condition) => readings.push(vec![condition]),
                None => readings
                    .extend(fields.iter().flat_map(|field| self.field_readings(field, value))),
            }
        }
        readings
    }

    /// `error=true`, as in Jaeger.
    fn error_flag(&self, value: &ComparedValue) -> Option<Condition> {
        let flag = value.text.to_lowercase().parse::<bool>().ok()?;
        let operator = if flag == (self.operator == "=") { "=" } else { "!=" };
        (self.key.eq_ignore_ascii_case("error") && self.is_equality())
            .then(|| Condition::new(&FieldRef::intrinsic(Intrinsic::Status), operator, "error"))
    }

    fn is_equality(&self) -> bool {
        matches!(self.operator, "=" | "!=")
    }

    fn field_readings(&self, field: &FieldRef, value: &ComparedValue) -> Vec<Reading> {
        let FieldRef::Intrinsic { intrinsic, .. } = field else {
            return self.value_readings(field, value);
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
            _ => return self.value_readings(field, value),
        };
        if let Some(literal) = literal {
            return vec![vec![Condition::new(field, self.operator, literal)]];
        }
        // Not a keyword of the intrinsic, so this is about an attribute.
        let is_code = *intrinsic == Intrinsic::Status
            && (is_number(&value.text) || status_class(&value.text).is_some());
        let codes = ErrorRole::HttpCode.attributes().filter(|_| is_code);
        let fields = codes.map(|name| FieldRef::attribute(Some(AttributeScope::Span), name));
        fields
            .chain([FieldRef::attribute(None, self.key)])
            .flat_map(|field| self.value_readings(&field, value))
            .collect()
    }

    /// An attribute may have `42` as a number or as text.
    fn value_readings(&self, field: &FieldRef, value: &ComparedValue) -> Vec<Reading> {
        let (operator, text) = (self.operator, value.text.as_str());
        let is_equal = operator == "=";
        let literal = |operator, literal: &str| vec![Condition::new(field, operator, literal)];
        let string =
            |operator, text: &str| vec![Condition::new(field, operator, Static::string(text))];
        let pattern = |pattern: String| string(if is_equal { "=~" } else { "!~" }, &pattern);
        let is_text = field.value_type() == ValueType::String || field.to_string() == SERVICE_FIELD;
        let lower = text.to_lowercase();
        if value.is_quoted || operator.ends_with('~') {
            vec![string(operator, text)]
        } else if !self.is_equality() || field.value_type() == ValueType::Number {
            vec![if is_number(text) && !is_text {
                literal(operator, text)
            } else {
                string(operator, text)
            }]
        } else if text == "nil" {
            vec![literal(operator, "nil")]
        } else if text == "*" {
            vec![literal(if is_equal { "!=" } else { "=" }, "nil")]
        } else if text.contains('*') {
            vec![pattern(Vec::from_iter(text.split('*').map(escape_regex)).join(".*"))]
        } else if let Some(class) = status_class(text).filter(|_| !is_text) {
            let bound = |operator, class: u32| Condition::new(field, operator, class * 100);
            let as_text = pattern(format!("{class}[0-9xX]{{2}}"));
            match is_equal {
                true => vec![vec![bound(">=", class), bound("<", class + 1)], as_text],
                false => vec![as_text, vec![bound("<", class)], vec![bound(">=", class + 1)]],
            }
        } else if !is_text && (is_number(text) || lower.parse::<bool>().is_ok()) {
            vec![literal(operator, &lower), string(operator, text)]
        } else {
            vec![string(operator, text)]
        }
    }
}

/// A number without a unit is in milliseconds.
fn duration_literal(text: &str) -> Option<String> {
    let (number, unit) = text.split_at(text.rfind(|c: char| c.is_ascii_digit())? + 1);
    let is_plain = text.chars().all(|c| c.is_alphanumeric() || c == '.')
        && text.trim_start_matches('.').starts_with(|c: char| c.is_ascii_digit());
    let unit = if unit.is_empty() { "ms" } else { time_unit(unit).unwrap_or(unit) };
    is_plain.then(|| format!("{number}{unit}"))
}
