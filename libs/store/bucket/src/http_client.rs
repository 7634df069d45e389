//! The HTTP client below all providers. It notes the store's clock, and cleans error responses.
//!
//! The body of an error ends up in logs and on status pages. S3 repeats the signed headers there,
//! including session tokens and encryption keys, and a proxy may repeat the whole request.

use async_trait::async_trait;
use futures::StreamExt;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpResponseBody, HttpService,
    ReqwestConnector,
};
use serde_json::Value;

use crate::error_response::xml_element;
use crate::server_time::ServerTime;

/// The rest of an error's body is not read.
const BODY_BYTES_MAX: usize = 64 << 10;
const FIELD_CHARS_MAX: usize = 500;

/// What is kept of an error: its XML element, and its places in the JSON of token services.
const KEPT_FIELDS: [(&str, &[&str]); 3] = [
    ("Code", &[]),
    ("Message", &["/error_description", "/error/message", "/message", "/error"]),
    ("RequestId", &[]),
];

/// The names of headers with credentials end with one of these.
const SECRET_HEADERS: [&str; 3] = ["authorization", "-token", "-key"];

#[derive(Debug)]
pub(crate) struct StoreConnector(pub(crate) ServerTime);

impl HttpConnector for StoreConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let client = ReqwestConnector::default().connect(options)?;
        Ok(HttpClient::new(StoreClient { client, time: self.0.clone() }))
    }
}

#[derive(Debug)]
struct StoreClient {
    client: HttpClient,
    time: ServerTime,
}

#[async_trait]
impl HttpService for StoreClient {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_secret = |name: &str| SECRET_HEADERS.iter().any(|end| name.ends_with(end));
        let headers = request.headers().iter().filter(|(name, _)| is_secret(name.as_str()));
        let headers = Vec::from_iter(headers.map(|(_, value)| value.clone()));
        let response = self.client.execute(request).await?;
        self.time.observe(&response);
        if response.status().is_success() {
            return Ok(response);
        }
        // A word such as `Bearer` may precede the secret.
        let secrets = Vec::from_iter(
            headers.iter().filter_map(|value| value.to_str().ok()?.split_whitespace().last()),
        );
        let (head, body) = response.into_parts();
        let summary = summarize_error(&read_start(body).await?, &secrets);
        Ok(HttpResponse::from_parts(head, summary.into()))
    }
}

async fn read_start(body: HttpResponseBody) -> Result<String, HttpError> {
    let (mut chunks, mut start) = (body.bytes_stream(), Vec::new());
    while start.len() < BODY_BYTES_MAX
        && let Some(chunk) = chunks.next().await
    {
        start.extend_from_slice(&chunk?);
    }
    Ok(String::from_utf8_lossy(&start).into_owned())
}

/// The code, the message and the request ID of an error, as XML elements on one line.
fn summarize_error(body: &str, secrets: &[&str]) -> String {
    let json = serde_json::from_str::<Value>(body).unwrap_or_default();
    let element = |(name, pointers): &(&str, &[&str])| {
        let in_json = || pointers.iter().find_map(|pointer| json.pointer(pointer)?.as_str());
        let text = xml_element(body, name).or_else(in_json)?.to_owned();
        let text = secrets.iter().fold(text, |text, secret| text.replace(secret, "[secret]"));
        let text = text.replace(char::is_control, " ");
        Some(format!("<{name}>{text:.FIELD_CHARS_MAX$}</{name}>"))
    };
    match String::from_iter(KEPT_FIELDS.iter().filter_map(element)) {
        kept if kept.is_empty() && !body.trim().is_empty() => {
            "a response without an error code, perhaps from a proxy".to_owned()
        }
        kept => kept,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_code_message_and_request_id_are_kept() {
        let summary = |body| summarize_error(body, &["s3cr3t"]);
        assert_eq!(
            summary(
                "<Error><Code>Bad</Code><Message>s3cr3t\nis old</Message><Bytes>73 33</Bytes><RequestId>7</RequestId></Error>"
            ),
            "<Code>Bad</Code><Message>[secret] is old</Message><RequestId>7</RequestId>"
        );
        assert_eq!(
            summary(r#"{"error_description": "no such client", "assertion": "x"}"#),
            "<Message>no such client</Message>"
        );
        assert!(
            summary("<html>GET / x-amz-security-token: s3%63r3t</html>")
                .starts_with("a response without")
        );
        assert_eq!(summary(""), "");
    }
}
