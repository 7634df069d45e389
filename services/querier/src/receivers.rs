//! `/api/receivers`: lists the receivers of a tenant's notifications, and tests them.

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::response::Response;
use axum::routing::any;
use clew_access::{OPERATE, READ, Route};
use clew_api::receivers::{
    RECEIVERS_PATH, RECEIVERS_TEST_PATH, ReceiverTestRequest, ReceiverTestResponse,
};
use http::Method;
use http::request::Parts;

use crate::http::admission::run_limited;
use crate::http::body::parse_document;
use crate::http::error::{ApiError, require_method};
use crate::http::response::serialize_json;
use crate::http::tenant::single_tenant;
use crate::state::{ApiRoute, QuerierState};

const SEVERAL_TENANTS: &str = "receivers are listed and tested for a single tenant";

pub(crate) fn routes() -> Vec<ApiRoute> {
    vec![
        Route::new(RECEIVERS_PATH, READ, any(list)),
        Route::new(RECEIVERS_TEST_PATH, OPERATE, any(send_test)),
    ]
}

async fn list(State(api): State<Arc<QuerierState>>, head: Parts) -> Response {
    run_limited(&api, "receivers", &head.headers, async {
        require_method(&head.method, Method::GET)?;
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        serialize_json(&Box::pin(api.ruler.list_receivers(&tenant)).await)
    })
    .await
}

async fn send_test(State(api): State<Arc<QuerierState>>, head: Parts, body: Bytes) -> Response {
    run_limited(&api, "receivers_test", &head.headers, async {
        require_method(&head.method, Method::POST)?;
        // Ignoring `?name=a` would page everybody.
        if head.uri.query().is_some_and(|query| !query.is_empty()) {
            return Err(ApiError::bad_request("name the receiver in the body: {\"name\": \"…\"}"));
        }
        let tenant = single_tenant(&head.headers, &api.config, SEVERAL_TENANTS)?;
        let ReceiverTestRequest { name } = match body.is_empty() {
            true => ReceiverTestRequest::default(),
            false => serde_json::from_value(parse_document(&body, "the request is")?)
                .map_err(|error| ApiError::bad_request(format!("invalid request: {error}")))?,
        };
        let results = Box::pin(api.ruler.test_receivers(&tenant, name.as_deref())).await?;
        serialize_json(&ReceiverTestResponse { results })
    })
    .await
}
