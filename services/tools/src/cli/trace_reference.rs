//! A trace on the command line: its ID, a header such as `traceparent`, or a link to it in the web UI.

use clew_model::TraceId;
use clew_search_syntax::TraceMention;
use reqwest::Url;

use super::connection::{ApiArgs, DEFAULT_URL, TENANT_VARIABLE, has_value};

#[derive(Debug, Clone)]
pub(crate) struct TraceReference {
    pub(crate) id: TraceId,
    /// The span that a link or a header selects.
    pub(crate) span: Option<String>,
    server: Option<String>,
    tenant: Option<String>,
}

impl TraceReference {
    pub(super) fn parse(text: &str) -> Result<TraceReference, String> {
        let Some((server, rest)) = text.trim().split_once("#/trace/") else {
            if text.contains("://") {
                return Err("a link to a trace ends in #/trace/ID".to_owned());
            }
            let (id, span) = parse_id(text)?;
            return Ok(TraceReference { id, span, server: None, tenant: None });
        };
        let (id, query) = rest.split_once('?').unwrap_or((rest, ""));
        let mut url = Url::parse(server).map_err(|error| format!("invalid link: {error}"))?;
        url.set_query(Some(query));
        let parameter = |name: &str| {
            url.query_pairs().find(|(key, _)| key == name).map(|(_, value)| value.into_owned())
        };
        Ok(TraceReference {
            id: parse_id(id)?.0,
            span: parameter("span").map(|span| format!("{span:0>16}")),
            server: Some(server.to_owned()),
            tenant: parameter("tenant"),
        })
    }

    /// Takes from a link what the command line leaves open. Anybody may have written the link, so it
    /// never decides where credentials are sent.
    pub(crate) fn complete(&self, mut api: ApiArgs) -> ApiArgs {
        let login = &api.caller.login;
        let is_anonymous = login.token.is_none() && login.certificate.is_none();
        if let Some(server) = &self.server
            && is_anonymous
            && api.server.url == DEFAULT_URL
        {
            api.server.url.clone_from(server);
        }
        let is_inherited = |tenant: &str| has_value(TENANT_VARIABLE, tenant);
        if self.tenant.is_some() && api.caller.tenant.as_deref().is_none_or(is_inherited) {
            api.caller.tenant.clone_from(&self.tenant);
        }
        api
    }
}

/// The trace, and the span that a header names along with it.
fn parse_id(text: &str) -> Result<(TraceId, Option<String>), String> {
    match TraceMention::parse(text) {
        Some(found) => Ok((found.trace, found.span.map(|span| span.to_string()))),
        None => TraceId::parse_padded(text.trim())
            .map(|id| (id, None))
            .map_err(|error| error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::connection::{CallerArgs, ServerArgs};

    #[test]
    fn a_link_names_the_server_only_without_credentials() {
        let link = TraceReference::parse("https://clew.example/a/#/trace/ab?tenant=x%7Cy").unwrap();
        let server = ServerArgs { url: DEFAULT_URL.to_owned() };
        let mut api = ApiArgs { server, caller: CallerArgs::default() };
        assert_eq!(link.complete(api.clone()).server.url, "https://clew.example/a/");
        api.caller.login.certificate = Some("me.pem".into());
        let api = link.complete(api);
        assert_eq!((&*api.server.url, api.caller.tenant.as_deref()), (DEFAULT_URL, Some("x|y")));
    }
}
