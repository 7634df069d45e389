//! Environments and namespaces. A service is its namespace and name, in an environment.

use serde::{Deserialize, Serialize};

/// The parameters that limit a request to some services.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ScopeQuery {
    /// Only this deployment environment. `<none>` selects the services without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// Only this `service.namespace`. `<none>` selects the services without one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
}

impl ScopeQuery {
    /// Selects the services that lack the attribute. An empty parameter is one that is not set.
    pub const NONE: &str = "<none>";

    /// The parameters that are set.
    pub fn parameters(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [("environment", &self.environment), ("namespace", &self.namespace)];
        all.into_iter().filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }
}

/// What tells a service from others of its name.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema, ts_rs::TS), ts(optional_fields))]
pub struct ScopeLabels {
    /// Left out if there is none, like `environment`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub namespace: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[cfg_attr(test, ts(as = "Option<_>"))]
    pub environment: String,
}

impl ScopeLabels {
    pub fn new(namespace: &str, environment: &str) -> ScopeLabels {
        ScopeLabels { namespace: namespace.to_owned(), environment: environment.to_owned() }
    }

    /// Such as `shop/api`.
    pub fn qualify(&self, service: &str) -> String {
        match self.namespace.as_str() {
            "" => service.to_owned(),
            namespace => format!("{namespace}/{service}"),
        }
    }

    /// Such as `shop/api in staging`.
    pub fn describe(&self, service: &str) -> String {
        match self.environment.as_str() {
            "" => self.qualify(service),
            environment => format!("{} in {environment}", self.qualify(service)),
        }
    }

    /// The parameters for the labels that it has.
    pub fn to_query(&self) -> ScopeQuery {
        let given = |label: &str| (!label.is_empty()).then(|| label.to_owned());
        ScopeQuery { environment: given(&self.environment), namespace: given(&self.namespace) }
    }
}
