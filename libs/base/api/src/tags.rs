//! The names and values of attributes, in both versions of Tempo's API.

use serde::{Deserialize, Serialize};

use crate::PartialNotice;
use crate::stats::QueryStats;

/// Names without their scopes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TagNamesV1 {
    pub tag_names: Vec<String>,
    #[serde(default)]
    pub metrics: QueryStats,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// Names by scope.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TagNamesV2 {
    pub scopes: Vec<ScopeTags>,
    #[serde(default)]
    pub metrics: QueryStats,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct ScopeTags {
    pub name: String,
    pub tags: Vec<String>,
}

/// Values without their types.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TagValuesV1 {
    pub tag_values: Vec<String>,
    #[serde(default)]
    pub metrics: QueryStats,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

/// Values with their types.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
#[serde(rename_all = "camelCase")]
pub struct TagValuesV2 {
    pub tag_values: Vec<TypedValue>,
    #[serde(default)]
    pub metrics: QueryStats,
    #[serde(flatten)]
    pub partial: PartialNotice,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS))]
pub struct TypedValue {
    #[serde(rename = "type")]
    pub kind: String,
    pub value: String,
}

#[cfg(test)]
pub(crate) fn describe(api: &mut crate::generate::ApiDescription) {
    api.body::<TagNamesV1>();
    api.body::<TagNamesV2>();
    api.body::<TagValuesV1>();
    api.body::<TagValuesV2>();
}
