//! Candidate values of a comparison. A source has thousands and few are shown, so their strings
//! share one buffer instead of being allocated one by one.

use std::cmp::Ordering;
use std::ops::Range;

use clew_block::BorrowedValue;
use clew_traceql::series::LabelValue;
use clew_traceql::value::Static;

/// A value whose string is stored in a shared buffer.
#[derive(Debug, Clone)]
pub(super) enum BufferedValue {
    Text(Range<usize>),
    Other(LabelValue),
}

impl BufferedValue {
    pub(super) fn new(value: BorrowedValue<'_>, texts: &mut String) -> BufferedValue {
        match value {
            BorrowedValue::Text(text) => {
                texts.push_str(text);
                BufferedValue::Text(texts.len() - text.len()..texts.len())
            }
            BorrowedValue::Other(other) => BufferedValue::Other(LabelValue(other)),
        }
    }

    pub(super) fn get<'a>(&'a self, texts: &'a str) -> CompareValue<'a> {
        match self {
            BufferedValue::Text(range) => CompareValue::Text(&texts[range.clone()]),
            BufferedValue::Other(other) => CompareValue::Other(other),
        }
    }

    /// Copies the text to another buffer, and refers to that from now on.
    pub(super) fn move_text(&mut self, from: &str, to: &mut String) {
        if let BufferedValue::Text(range) = self {
            *self = BufferedValue::new(BorrowedValue::Text(&from[range.clone()]), to);
        }
    }
}

/// A borrowed value that is ordered like a [`LabelValue`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum CompareValue<'a> {
    Text(&'a str),
    /// Never a string.
    Other(&'a LabelValue),
}

impl<'a> CompareValue<'a> {
    pub(super) fn from_label(value: &'a LabelValue) -> CompareValue<'a> {
        match &value.0 {
            Static::String(text) => CompareValue::Text(text),
            _ => CompareValue::Other(value),
        }
    }

    pub(super) fn to_static(self) -> Static {
        match self {
            CompareValue::Text(text) => Static::string(text),
            CompareValue::Other(other) => other.0.clone(),
        }
    }
}

impl Ord for CompareValue<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (CompareValue::Text(own), CompareValue::Text(other)) => own.cmp(other),
            (CompareValue::Other(own), CompareValue::Other(other)) => own.cmp(other),
            _ => LabelValue(self.to_static()).cmp(&LabelValue(other.to_static())),
        }
    }
}

impl PartialOrd for CompareValue<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

#[cfg(test)]
mod tests {
    use clew_traceql::value::SpanStatus;

    use super::*;

    #[test]
    fn kept_values_compare_like_the_originals() {
        let all = [
            Static::string("b"),
            Static::Int(7),
            Static::string(""),
            Static::Status(SpanStatus::Ok),
            Static::string("ä"),
        ];
        let (mut texts, mut moved) = (String::new(), String::from("other"));
        let mut kept = all.each_ref().map(|value| BufferedValue::new(value.into(), &mut texts));
        kept.iter_mut().rev().for_each(|value| value.move_text(&texts, &mut moved));
        let all = all.map(LabelValue);
        for (kept, original) in kept.iter().zip(&all) {
            assert_eq!(kept.get(&moved).to_static(), original.0);
            for other in &all {
                assert_eq!(
                    kept.get(&moved).cmp(&CompareValue::from_label(other)),
                    original.cmp(other)
                );
            }
        }
    }
}
