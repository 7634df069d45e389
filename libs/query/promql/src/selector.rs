//! Series selectors.

use std::sync::Arc;

use promql_parser::label::{MatchOp, Matcher, Matchers};
use promql_parser::parser::{Expr, VectorSelector};

use crate::error::PromqlError;
use crate::guard;
use crate::labels::{Labels, NAME};
use crate::pattern::{RegexCompiler, literal_alternatives};

/// A name and conditions on labels, such as `calls_total{service="shop"}`.
#[derive(Debug, Clone, PartialEq)]
pub struct SeriesSelector {
    name: Option<String>,
    /// A series matches if it meets all conditions of any of these.
    alternatives: Vec<Vec<Matcher>>,
    /// Approximate size in memory.
    bytes: usize,
}

/// A condition on a label.
#[derive(Debug, Clone, Copy)]
pub struct LabelMatcher<'a>(&'a Matcher);

impl<'a> LabelMatcher<'a> {
    pub fn label(self) -> &'a str {
        &self.0.name
    }

    /// `=`, `!=`, `=~` or `!~`.
    pub const fn operator(self) -> &'static str {
        match self.0.op {
            MatchOp::Equal => "=",
            MatchOp::NotEqual => "!=",
            MatchOp::Re(_) => "=~",
            MatchOp::NotRe(_) => "!~",
        }
    }

    /// The string, or the regular expression for the whole value.
    pub fn value(self) -> &'a str {
        &self.0.value
    }

    /// Whether a label's value meets the condition. A missing label counts as empty.
    pub fn holds(self, value: &str) -> bool {
        self.0.is_match(value)
    }
}

impl SeriesSelector {
    /// The conditions on labels, or `None` if there are alternatives.
    pub fn conditions(&self) -> Option<impl Iterator<Item = LabelMatcher<'_>>> {
        let [matchers] = self.alternatives.as_slice() else { return None };
        Some(matchers.iter().map(LabelMatcher))
    }

    /// Parses a selector on its own.
    ///
    /// # Errors
    /// [`PromqlError`] if the text is anything else.
    pub fn parse(text: &str) -> Result<SeriesSelector, PromqlError> {
        match guard::parse(text)? {
            Expr::VectorSelector(selector)
                if selector.offset.is_none() && selector.at.is_none() =>
            {
                SeriesSelector::compile(&selector, &mut RegexCompiler::default())
            }
            _ => Err(PromqlError::Syntax(
                "expected a series selector such as {service=\"a\"}".into(),
            )),
        }
    }

    pub(crate) fn compile(
        selector: &VectorSelector,
        regexes: &mut RegexCompiler,
    ) -> Result<SeriesSelector, PromqlError> {
        let VectorSelector { name, matchers, .. } = selector;
        let mut alternatives = match matchers.or_matchers.is_empty() {
            true => vec![matchers.matchers.clone()],
            false => matchers.or_matchers.clone(),
        };
        let (mut bytes, compiled_before) = (0, regexes.bytes());
        for Matcher { op, name, value } in alternatives.iter_mut().flatten() {
            bytes += size_of::<Matcher>() + name.len() + value.len();
            if let MatchOp::Re(regex) | MatchOp::NotRe(regex) = op {
                *regex = regexes.compile(value)?;
            }
        }
        bytes += regexes.bytes() - compiled_before;
        Ok(SeriesSelector { name: name.clone(), alternatives, bytes })
    }

    /// Approximate size in memory.
    pub const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Work units for matching one series.
    pub(crate) fn match_work(&self) -> usize {
        10 * self.alternatives.iter().map(Vec::len).sum::<usize>()
    }

    /// Whether the name of the metric, or a condition on it, contains this text.
    pub(crate) fn mentions(&self, text: &str) -> bool {
        let mut matchers = self.alternatives.iter().flatten();
        self.name.as_ref().is_some_and(|name| name.contains(text))
            || matchers.any(|matcher| {
                matcher.name == NAME
                    && matches!(matcher.op, MatchOp::Equal | MatchOp::Re(_))
                    && matcher.value.contains(text)
            })
    }

    /// Whether it has a condition that only series with this label can meet.
    pub(crate) fn requires(&self, label: &str) -> bool {
        let mut matchers = self.alternatives.iter().flatten();
        matchers.any(|matcher| matcher.name == label && !matcher.is_match(""))
    }

    /// A selector that matches every series.
    pub(crate) fn any() -> SeriesSelector {
        SeriesSelector { name: None, alternatives: vec![Vec::new()], bytes: 0 }
    }

    /// The labels that it has conditions on.
    pub(crate) fn labels(&self) -> impl Iterator<Item = &str> {
        self.alternatives.iter().flatten().map(|matcher| matcher.name.as_str())
    }

    /// Whether the value of a label can decide if a series matches. Dashboards write `=~".*"` for
    /// all values.
    pub(crate) fn constrains(&self, label: &str) -> bool {
        let is_any = |one: &Matcher| matches!(one.op, MatchOp::Re(_)) && one.value == ".*";
        self.alternatives.iter().flatten().any(|one| one.name == label && !is_any(one))
    }

    /// The allowed values of a label, if the selector restricts it to a fixed list.
    pub(crate) fn values(&self, label: &str) -> Option<Vec<Arc<str>>> {
        let listed = |matcher: &Matcher| match matcher.op {
            MatchOp::Equal => Some(vec![matcher.value.clone()]),
            MatchOp::Re(_) => literal_alternatives(&matcher.value),
            MatchOp::NotEqual | MatchOp::NotRe(_) => None,
        };
        let mut values = Vec::new();
        for matchers in &self.alternatives {
            let own = matchers.iter().filter(|matcher| matcher.name == label);
            values.extend(own.filter_map(listed).min_by_key(Vec::len)?.into_iter().map(Arc::from));
        }
        values.sort_unstable();
        values.dedup();
        Some(values)
    }

    /// Whether a series can match, given the `value` of each label, or `None` if it is unknown.
    pub(crate) fn may_match<'a>(&self, value: impl Fn(&str) -> Option<&'a str>) -> bool {
        let holds = |one: &Matcher| value(&one.name).is_none_or(|value| one.is_match(value));
        self.alternatives.iter().any(|matchers| matchers.iter().all(holds))
    }

    /// The name of the metric, if the selector has one.
    pub fn metric(&self) -> Option<&str> {
        let certain = || {
            let mut matchers = self.alternatives.first()?.iter();
            matchers.find(|matcher| matcher.name == NAME && matcher.op == MatchOp::Equal)
        };
        self.name.as_deref().or_else(|| certain().map(|matcher| matcher.value.as_str()))
    }

    /// Whether a metric with this name can match.
    pub fn names(&self, name: &str) -> bool {
        self.name.as_ref().is_none_or(|wanted| wanted == name)
            && self.alternatives.iter().any(|matchers| {
                matchers.iter().all(|matcher| matcher.name != NAME || matcher.is_match(name))
            })
    }

    pub fn matches(&self, labels: &Labels) -> bool {
        self.name.as_ref().is_none_or(|wanted| wanted == labels.get(NAME))
            && self.may_match(|label| Some(labels.get(label)))
    }
}

/// Labels that every matching series has, except for its name.
pub(crate) fn equality_labels(Matchers { matchers, or_matchers }: &Matchers) -> Labels {
    let once = |matcher: &&Matcher| {
        or_matchers.is_empty()
            && matcher.name != NAME
            && matcher.op == MatchOp::Equal
            && matchers.iter().filter(|other| other.name == matcher.name).count() == 1
    };
    let pair = |matcher: &Matcher| (matcher.name.clone().into(), matcher.value.as_str().into());
    Labels::new(matchers.iter().filter(once).map(pair))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn series(pairs: &[(&'static str, &str)]) -> Labels {
        Labels::new(pairs.iter().map(|(name, value)| ((*name).into(), (*value).into())))
    }

    #[test]
    fn every_matcher_works_as_in_prometheus() {
        let shop = series(&[(NAME, "calls"), ("service", "shop"), ("kind", "server")]);
        for (text, expected) in [
            ("calls", true),
            ("other", false),
            ("{service=\"shop\"}", true),
            ("calls{service!=\"shop\"}", false),
            ("calls{service=~\"sh.*\"}", true),
            ("calls{service=~\"sh\"}", false),
            ("calls{service!~\"x|shop\"}", false),
            ("calls{namespace=\"\"}", true),
            ("calls{namespace!=\"\"}", false),
            ("{__name__=~\"ca.+\"}", true),
            ("{__name__!=\"\"}", true),
            ("{service=\"x\" or kind=\"server\"}", true),
        ] {
            let selector = SeriesSelector::parse(text).unwrap();
            assert_eq!(selector.matches(&shop), expected, "{text}");
            assert!(selector.names("calls") || !expected, "{text}");
        }
        assert!(!SeriesSelector::parse("{__name__=\"a\",service=\"b\"}").unwrap().names("c"));
        let statement = series(&[("span_name", "SELECT *\nFROM {table}")]);
        assert!(
            SeriesSelector::parse("{span_name=~\"SELECT.+{table}\"}").unwrap().matches(&statement)
        );
    }

    #[test]
    fn listed_values_are_found() {
        for (text, expected) in [
            ("{a='x'}", Some("x")),
            ("{a=~`(y|x\\.z|b-c)`}", Some("b-c,x.z,y")),
            ("{a=~'x|', b='1'}", Some(",x")),
            ("{a='x' or a=~'y|x'}", Some("x,y")),
            ("{a='x' or b='y'}", None),
            ("{a!='x', b='1'}", None),
            ("{a=~'x.z'}", None),
            ("{a=~'(x)|(y)'}", None),
            ("{a=~'(?i)x'}", None),
            ("{a=~`x\\d`}", None),
        ] {
            let values = SeriesSelector::parse(text).unwrap().values("a");
            assert_eq!(values.map(|values| values.join(",")).as_deref(), expected, "{text}");
        }
    }

    #[test]
    fn other_expressions_are_refused() {
        for text in ["", "1", "rate(a[1m])", "a offset 5m", "a[5m]", "{}", "a{b=~\"(\"}"] {
            assert!(SeriesSelector::parse(text).is_err(), "{text}");
        }
    }
}
