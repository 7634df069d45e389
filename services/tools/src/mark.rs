//! `clew mark`: records a deploy, a flag, or a note on an incident.

use clew_api::documents::DocumentKind;
use clew_api::markers::Marker;
use clew_api::{ScopeQuery, parse_variant};
use clew_runtime::Rng;
use reqwest::Method;
use serde_json::json;

use crate::api_client::ApiClient;
use crate::cli::MarkArgs;
use crate::terminal::escape;

/// Runs `clew mark` and returns what to print.
pub async fn run(args: MarkArgs) -> Result<String, String> {
    let MarkArgs { text, marker_type, service, scope, incident, at, name, author, api } = args;
    let ScopeQuery { environment, namespace } = scope.to_query();
    let marker_type = marker_type.as_deref().and_then(parse_variant);
    let marker = Marker { text, time: at, marker_type, service, environment, namespace, incident };
    let name = name.unwrap_or_else(|| format!("{:016x}", Rng::from_os().next_u64()));
    api.note_inherited();
    let client = ApiClient::new(&api)?;
    let request =
        client.request(Method::PUT, &DocumentKind::Marker.path(&name), &author.parameters());
    let stored: Marker = client.fetch(request.body(json!(marker).to_string())).await?;
    Ok(escape(&format!("marker {name} is at {}", stored.time.unwrap_or_default())) + "\n")
}
