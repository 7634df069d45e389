//! Requests of a running node to servers outside of the cluster. Certificates are checked with the
//! CAs of the operating system.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use clew_querier::{Outside, Posted};
use clew_tools::web;
use http::{HeaderMap, header};
use reqwest::redirect::Policy;
use tokio::sync::OnceCell;

/// The largest file that is fetched, in bytes.
const FILE_BYTES_MAX: usize = 1 << 20;

/// The longest text of an answer that is kept.
const TEXT_BYTES_MAX: usize = 1_024;

/// Posts over HTTP and HTTPS. The client is made when it is needed first: most nodes never do.
#[derive(Debug, Default)]
pub(crate) struct Web(OnceCell<reqwest::Client>);

#[async_trait]
impl Outside for Web {
    async fn post(&self, url: &str, headers: HeaderMap, body: Bytes) -> Result<Posted, String> {
        let made = async || reqwest::Client::builder().build();
        let client = self.0.get_or_try_init(made).await.map_err(|error| web::causes(&error))?;
        let sent = client.post(url).headers(headers).body(body).send().await;
        let mut response = sent.map_err(|error| web::causes(&error))?;
        let status = response.status();
        let retry_after = response.headers().get(header::RETRY_AFTER);
        let retry_after = retry_after.and_then(|value| value.to_str().ok()?.parse().ok());
        let mut text = Vec::new();
        while text.len() < TEXT_BYTES_MAX
            && let Ok(Some(part)) = response.chunk().await
        {
            text.extend_from_slice(&part[..part.len().min(TEXT_BYTES_MAX - text.len())]);
        }
        let text = String::from_utf8_lossy(&text).trim().to_owned();
        Ok(Posted { status, retry_after: retry_after.map(Duration::from_secs), text })
    }
}

/// Gets small files from servers outside of the cluster.
#[async_trait]
pub(crate) trait Fetch: Send + Sync {
    /// What is at an address.
    ///
    /// # Errors
    /// Why there is nothing, for people.
    async fn get(&self, url: &reqwest::Url) -> Result<Vec<u8>, String>;
}

/// Gets them over HTTP and HTTPS, and only from where it is told to: redirects are errors.
#[derive(Debug, Default)]
pub(crate) struct Files(OnceCell<reqwest::Client>);

#[async_trait]
impl Fetch for Files {
    async fn get(&self, url: &reqwest::Url) -> Result<Vec<u8>, String> {
        let made = async || reqwest::Client::builder().redirect(Policy::none()).build();
        let client = self.0.get_or_try_init(made).await.map_err(|error| web::causes(&error))?;
        let answer = web::send(client.get(url.clone()), FILE_BYTES_MAX).await?;
        if answer.status == 200 {
            Ok(answer.body)
        } else {
            Err(format!("it returned status {}", answer.status))
        }
    }
}
