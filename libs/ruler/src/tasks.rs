//! Starts the ruler's periodic tasks.

use std::sync::Arc;

use clew_runtime::StopToken;

use crate::http_client::HttpClient;
use crate::remote_write;
use crate::ruler::Ruler;
use crate::slo::{alerts, recorder};

impl Ruler {
    /// Records SLOs until `stop`. With a `client`, it also sends alerts and metrics.
    pub async fn run(self: &Arc<Self>, client: Option<Arc<dyn HttpClient>>, stop: &StopToken) {
        let remote_write = remote_write::run(self, client.clone(), stop);
        futures::join!(remote_write, alerts::run(self, client, stop), recorder::run(self, stop));
    }
}
