//! The candidates of a comparison. A source has thousands, and few of them are shown, so their
//! texts share one buffer instead of having an allocation each.

use std::cmp::Ordering;
use std::ops::Range;

use clew_block::LentValue;
use clew_traceql::series::Exact;
use clew_traceql::value::Static;

/// A value that refers to a buffer of texts.
#[derive(Debug, Clone)]
pub(super) enum KeptValue {
    Text(Range<usize>),
    Other(Exact),
}

impl KeptValue {
    pub(super) fn new(value: LentValue<'_>, texts: &mut String) -> KeptValue {
        match value {
            LentValue::Text(text) => {
                texts.push_str(text);
                KeptValue::Text(texts.len() - text.len()..texts.len())
            }
            LentValue::Other(other) => KeptValue::Other(Exact(other)),
        }
    }

    pub(super) fn get<'a>(&'a self, texts: &'a str) -> Value<'a> {
        match self {
            KeptValue::Text(range) => Value::Text(&texts[range.clone()]),
            KeptValue::Other(other) => Value::Other(other),
        }
    }

    /// Copies the text to another buffer, and refers to that from now on.
    pub(super) fn move_text(&mut self, from: &str, to: &mut String) {
        if let KeptValue::Text(range) = self {
            *self = KeptValue::new(LentValue::Text(&from[range.clone()]), to);
        }
    }
}

/// Compares like an [`Exact`] value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Value<'a> {
    Text(&'a str),
    /// Never a string.
    Other(&'a Exact),
}

impl<'a> Value<'a> {
    pub(super) fn of(value: &'a Exact) -> Value<'a> {
        match &value.0 {
            Static::String(text) => Value::Text(text),
            _ => Value::Other(value),
        }
    }

    pub(super) fn to_static(self) -> Static {
        match self {
            Value::Text(text) => Static::string(text),
            Value::Other(other) => other.0.clone(),
        }
    }
}

impl Ord for Value<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Value::Text(own), Value::Text(other)) => own.cmp(other),
            (Value::Other(own), Value::Other(other)) => own.cmp(other),
            _ => Exact(self.to_static()).cmp(&Exact(other.to_static())),
        }
    }
}

impl PartialOrd for Value<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use clew_traceql::value::Status;

    use super::*;

    #[test]
    fn kept_values_compare_like_the_originals() {
        let all = [
            Static::string("b"),
            Static::Int(7),
            Static::string(""),
            Static::Status(Status::Ok),
            Static::string("ä"),
        ];
        let (mut texts, mut moved) = (String::new(), String::from("other"));
        let mut kept = all.each_ref().map(|value| KeptValue::new(value.into(), &mut texts));
        kept.iter_mut().rev().for_each(|value| value.move_text(&texts, &mut moved));
        let all = all.map(Exact);
        for (kept, original) in kept.iter().zip(&all) {
            assert_eq!(kept.get(&moved).to_static(), original.0);
            for other in &all {
                assert_eq!(kept.get(&moved).cmp(&Value::of(other)), original.cmp(other));
            }
        }
    }
}
