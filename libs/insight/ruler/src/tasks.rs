//! Starts the ruler's periodic tasks.

use std::sync::Arc;

use clew_runtime::StopToken;
use futures::future::BoxFuture;

use crate::alert_rule;
use crate::http_client::HttpClient;
use crate::incidents::watcher;
use crate::notify;
use crate::remote_write;
use crate::ruler::Ruler;
use crate::slo::{alerts, recorder};

impl Ruler {
    /// Watches for incidents and records SLOs until `stop`. With a `client`, it also sends alerts and metrics.
    pub fn run<'a>(
        self: &'a Arc<Self>,
        client: Option<Arc<dyn HttpClient>>,
        stop: &'a StopToken,
    ) -> BoxFuture<'a, ()> {
        if let Some(client) = client {
            self.http_client.get_or_init(|| client);
        }
        Box::pin(async move {
            futures::join!(
                Box::pin(watcher::run(self, stop)),
                Box::pin(notify::incidents::run(self, stop)),
                remote_write::run(self, stop),
                alerts::run(self, stop),
                Box::pin(alert_rule::notifier::run(self, stop)),
                recorder::run(self, stop)
            );
        })
    }
}
