//! Reads, writes and removes documents: SLOs, alert rules, boards, markers and failure rules.

mod check;

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::response::Response;
use axum::routing::any;
use clew_access::{ANNOTATE, AccessRequirement, ChangedValues, Credential, OPERATE, READ, Route};
use clew_api::ApiQuery as _;
use clew_api::documents::{
    DocumentReport, DocumentVersionReport, DocumentsQuery, DocumentsResponse,
};
use clew_api::params::ParamError;
use clew_catalog::{DocumentKey, DocumentKind, SetDocument, SettingVersion};
use clew_coordinator::PartialResult;
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_proto::metastore::v1::StoredDocument;
use clew_rollup::truncate_text;
use http::request::Parts;
use http::{Method, StatusCode};
use serde_json::Value;

use self::check::{CheckedDocument, check_document};
use crate::http::admission::run_limited;
use crate::http::body::parse_document;
use crate::http::error::{ApiError, QueryOutcome};
use crate::http::precondition::{change_error, check_precondition, format_etag, with_etag};
use crate::http::query::{QueryHandler, handle};
use crate::http::query_string::QueryParams;
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::state::{ApiRoute, QuerierState};

pub(crate) const SEVERAL_TENANTS: &str = "a document must belong to a single tenant";

pub(crate) fn routes() -> Vec<ApiRoute> {
    let of_kind = |path, needs: AccessRequirement, route, kind| {
        let handler = move |State(api), Path(name), head: Parts, body: Bytes| {
            handle_document(api, route, kind, name, head, body)
        };
        Route::new(path, needs, any(handler)).readable()
    };
    vec![
        Route::new(DocumentsQuery::PATH, READ, any(handle::<DocumentsQuery>)),
        of_kind("/api/slos/{name}", OPERATE, "slo", DocumentKind::Slo),
        of_kind("/api/alert-rules/{name}", OPERATE, "alert_rule", DocumentKind::AlertRule),
        of_kind("/api/boards/{name}", ANNOTATE, "board", DocumentKind::Board),
        of_kind("/api/markers/{name}", ANNOTATE, "marker", DocumentKind::Marker),
        of_kind("/api/failure-rules/{name}", OPERATE, "failure_rule", DocumentKind::FailureRule),
    ]
}

/// `PUT` stores a document, `GET` returns it, `DELETE` removes it.
async fn handle_document(
    api: Arc<QuerierState>,
    route: &'static str,
    kind: DocumentKind,
    name: String,
    head: Parts,
    body: Bytes,
) -> Response {
    run_limited(&api, route, &head.headers, async {
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        if ![Method::GET, Method::PUT, Method::DELETE].contains(&head.method) {
            return Err(ApiError::wrong_method("GET, PUT or DELETE"));
        }
        let written = (head.method == Method::PUT)
            .then(|| parse_document(&body, &format!("the {} is", kind.noun())))
            .transpose()?;
        let stored = api.coordinator.documents(&tenant, kind, Some(&name)).await?.pop();
        let stored = stored.map(|stored| stored.content).unwrap_or_default();
        let key = DocumentKey { tenant, kind, name };
        if let Some(written) = written {
            let CheckedDocument { mut content, warnings } =
                Box::pin(check_document(&api, &key, written, &stored)).await?;
            let version = Box::pin(change(&api, &head, key, &stored, content.to_string())).await?;
            if !warnings.is_empty() {
                content["warnings"] = warnings.into();
            }
            return Ok(with_etag(serialize_json(&content)?, version));
        }
        let Ok(content) = serde_json::from_str::<Value>(&stored) else {
            let origin = if kind == DocumentKind::Slo { " that was set by API" } else { "" };
            let message = format!("there is no {} {:?}{origin}", kind.noun(), key.name);
            return Err(ApiError::new(StatusCode::NOT_FOUND, message));
        };
        if head.method == Method::GET {
            return Ok(with_etag(serialize_json(&content)?, SettingVersion::of_document(&stored)));
        }
        Box::pin(change(&api, &head, key, &stored, String::new())).await?;
        serialize_json(&content)
    })
    .await
}

/// Replaces the `stored` content. Returns the new version.
async fn change(
    api: &QuerierState,
    head: &Parts,
    key: DocumentKey,
    stored: &str,
    content: String,
) -> Result<SettingVersion, ApiError> {
    let parameters = QueryParams::from_url(&head.uri)?;
    let what = format!("the {} {:?}", key.kind.noun(), key.name);
    let replaces = check_precondition(&head.headers, SettingVersion::of_document(stored), &what);
    if parameters.flag("dry_run")? {
        return replaces.map(|_| SettingVersion::of_document(&content));
    }
    let [from, to] = [stored, &content].map(|text| serde_json::from_str::<Value>(text).ok());
    ChangedValues::record(head, from, to);
    let caller = head.extensions.get::<Arc<Credential>>().map(|who| who.name.as_str());
    let author = truncate_text(caller.or(parameters.get("author")).unwrap_or_default());
    let command = SetDocument { key, content, author: author.to_owned(), replaces: replaces? };
    api.ruler.set_document(command).await.map_err(change_error)
}

impl QueryHandler for DocumentsQuery {
    const ROUTE: &str = "documents";

    fn parse(parameters: &QueryParams) -> Result<Self, ApiError> {
        let kind = parameters.parse_with("kind", |name, text| {
            DocumentKind::parse(text).map_err(|advice| ParamError::invalid(name, text, advice))
        })?;
        Ok(DocumentsQuery { kind, name: parameters.text("name") })
    }

    async fn run(self, api: &QuerierState, tenants: &[TenantId]) -> QueryOutcome<Self::Response> {
        let [tenant] = tenants else { return Err(ApiError::bad_request(SEVERAL_TENANTS)) };
        let mut documents = Vec::new();
        for kind in self.kind.map_or(DocumentKind::ALL.to_vec(), |kind| vec![kind]) {
            for stored in api.coordinator.documents(tenant, kind, self.name.as_deref()).await? {
                let versions = std::iter::once(&stored).chain(&stored.earlier);
                let versions = versions.map(describe_version).collect();
                documents.push(DocumentReport { kind, name: stored.name, versions });
            }
        }
        Ok(PartialResult::complete(DocumentsResponse { documents }))
    }
}

fn describe_version(stored: &StoredDocument) -> DocumentVersionReport {
    let seconds = UnixNanos(stored.written_unix_nanos).as_seconds();
    DocumentVersionReport {
        content: serde_json::from_str(&stored.content).unwrap_or_default(),
        etag: format_etag(SettingVersion::of_document(&stored.content)),
        author: Some(stored.author.clone()).filter(|author| !author.is_empty()),
        time: (seconds > 0).then(|| format_rfc3339(UnixNanos::from_seconds(seconds))),
    }
}
