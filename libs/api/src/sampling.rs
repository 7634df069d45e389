//! `/api/sampling`: the rules by which a tenant's traces are downsampled with age.

use serde::{Deserialize, Serialize};

use crate::NumberOrText;

/// The rules of a tenant, with the same keys as in the settings.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
#[serde(deny_unknown_fields)]
pub struct SamplingRules {
    /// Each is `keep SHARE [after AGE] [when QUERY]`. The first that applies decides.
    pub rules: Vec<String>,
    /// The budget for rules with `keep some`, such as `50GiB`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_day: Option<NumberOrText>,
    /// Ignored in requests, so that a response can be edited and sent back.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(extend("readOnly" = true)), ts(as = "Option<_>"))]
    pub warnings: Vec<String>,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<SamplingRules>();
}
