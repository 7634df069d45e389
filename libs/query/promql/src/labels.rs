//! The labels of a series.

use std::borrow::Cow;
use std::sync::Arc;

/// The label with the name of the metric.
pub const NAME: &str = "__name__";

/// Names and values, sorted by name. An empty value is the same as a missing label.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Labels(Vec<(Cow<'static, str>, Arc<str>)>);

impl Labels {
    /// Creates labels from distinct names in any order.
    pub fn new(pairs: impl IntoIterator<Item = (Cow<'static, str>, Arc<str>)>) -> Labels {
        let mut pairs: Vec<_> = pairs.into_iter().filter(|(_, value)| !value.is_empty()).collect();
        pairs.sort_unstable();
        pairs.shrink_to_fit();
        Labels(pairs)
    }

    /// The value of a label, which is empty if the label is missing.
    pub fn get(&self, name: &str) -> &str {
        let found = self.0.iter().find(|(known, _)| known == name);
        found.map_or("", |(_, value)| value)
    }

    /// Names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Arc<str>)> {
        self.0.iter().map(|(name, value)| (name.as_ref(), value))
    }

    /// Approximate size in memory. Strings count in full, although they are often shared.
    pub fn bytes(&self) -> usize {
        let pairs = self.0.iter().map(|(name, value)| Labels::pair_bytes(name, value.len()));
        size_of::<Labels>() + pairs.sum::<usize>()
    }

    pub(crate) const fn pair_bytes(name: &str, value_bytes: usize) -> usize {
        size_of::<(Cow<'static, str>, Arc<str>)>() + name.len() + value_bytes
    }

    /// The labels whose names meet a condition.
    pub(crate) fn filter_names(&self, keep: impl Fn(&str) -> bool) -> Labels {
        let mut pairs = Vec::with_capacity(self.0.len());
        pairs.extend(self.0.iter().filter(|(name, _)| keep(name)).cloned());
        Labels(pairs)
    }

    /// The labels without the name of the metric.
    pub(crate) fn without_name(&self) -> Labels {
        self.filter_names(|name| name != NAME)
    }

    /// These labels and some that they do not have yet.
    pub(crate) fn extended<'a>(
        &self,
        more: impl Iterator<Item = (&'static str, &'a Arc<str>)>,
    ) -> Labels {
        let more = more.map(|(name, value)| (name.into(), Arc::clone(value)));
        Labels::new(self.0.iter().cloned().chain(more))
    }

    /// Sets the value of a label.
    pub(crate) fn with(&self, name: Cow<'static, str>, value: Arc<str>) -> Labels {
        let others = self.filter_names(|known| known != name);
        Labels::new(others.0.into_iter().chain([(name, value)]))
    }
}

impl std::fmt::Display for Labels {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("{")?;
        for (at, (name, value)) in self.0.iter().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            write!(f, "{comma}{name}={value:?}")?;
        }
        f.write_str("}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labels_are_sorted_and_never_empty() {
        let pairs = [("b", "2"), ("a", "1"), ("c", "")];
        let labels = Labels::new(pairs.map(|(name, value)| (name.into(), value.into())));
        assert_eq!(labels.to_string(), "{a=\"1\", b=\"2\"}");
        assert_eq!((labels.get("b"), labels.get("c")), ("2", ""));
        assert_eq!(labels.with("b".into(), "".into()).to_string(), "{a=\"1\"}");
        assert_eq!(labels.with("0".into(), "x".into()).to_string(), "{0=\"x\", a=\"1\", b=\"2\"}");
    }
}
