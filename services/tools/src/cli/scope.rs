//! The options that limit a command to some services.

use clap::Args;
use clew_api::ScopeQuery;

#[derive(Debug, Clone, Default, Args)]
pub(crate) struct ScopeArgs {
    #[arg(
        long,
        value_name = "NAME",
        help = "Only this deployment environment; '<none>' for services without one"
    )]
    environment: Option<String>,
    #[arg(
        long,
        value_name = "NAME",
        help = "Only this service.namespace; '<none>' for services without one"
    )]
    namespace: Option<String>,
}

impl ScopeArgs {
    pub(crate) fn to_query(&self) -> ScopeQuery {
        ScopeQuery { environment: self.environment.clone(), namespace: self.namespace.clone() }
    }

    /// Every parameter, with its value if it is set.
    pub(crate) fn parameters(&self) -> [(&'static str, Option<String>); 2] {
        [("environment", self.environment.clone()), ("namespace", self.namespace.clone())]
    }
}
