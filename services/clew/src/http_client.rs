//! Requests of a running node to servers outside of the cluster. Certificates are checked with the
//! CAs of the operating system.

mod post;

use async_trait::async_trait;
use clew_client::http::{LazyClient, send};

pub(crate) use self::post::ReqwestClient;

/// The largest file that is fetched, in bytes.
const FILE_BYTES_MAX: usize = 1 << 20;

/// Gets small files from servers outside of the cluster.
#[async_trait]
pub(crate) trait FileFetcher: Send + Sync {
    /// Fetches the body at a URL.
    ///
    /// # Errors
    /// A message for the operator.
    async fn get(&self, url: &reqwest::Url) -> Result<Vec<u8>, String>;
}

/// Fetches files over HTTP and HTTPS. Redirects are errors.
#[derive(Debug, Default)]
pub(crate) struct HttpFileFetcher(LazyClient);

#[async_trait]
impl FileFetcher for HttpFileFetcher {
    async fn get(&self, url: &reqwest::Url) -> Result<Vec<u8>, String> {
        let client = self.0.get().await?;
        let response = send(client.get(url.clone()), FILE_BYTES_MAX).await?;
        if response.status == 200 {
            Ok(response.body)
        } else {
            Err(format!("it returned status {}", response.status))
        }
    }
}
