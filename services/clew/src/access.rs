//! Access control of the public ports: one layer around each router, which lets a request pass or
//! refuses it. Whether it may pass is decided in `clew_access`.

mod audit;
mod file;
mod keys;
mod refusal;

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use clew_access::{
    AccessDenial, AccessRequirement, Authenticator, Credential, Credentials, JwtIssuer, RouteTable,
    SigningKeys, check_site, otlp_requirement,
};
use clew_config::ConfigError;
use clew_net::http_server::ConnectionId;
use clew_net::tls::ClientNames;
use clew_runtime::{Clock, Deps, StopToken};
use clew_wiring::{Config, Role};
use parking_lot::Mutex;
use prometheus::IntCounterVec;

use self::file::AccessFile;
use self::keys::JwksSource;
use crate::http_client::FileFetcher;

/// How long the log is quiet after a refusal, for each reason. The metric counts all.
const QUIET: Duration = Duration::from_secs(60);

/// What a public port serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortKind {
    Api,
    Otlp,
}

/// Decides who may use the public ports. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AccessControl(Option<Arc<AccessGuard>>);

struct AccessGuard {
    file: Option<AccessFile>,
    /// Whose JSON Web Tokens give access, and where it has its keys.
    issuer: Option<(JwtIssuer, JwksSource)>,
    routes: RouteTable,
    clock: Clock,
    refused: IntCounterVec,
    /// When the log last had each reason for a refusal, and each warning about a token. Both come
    /// from the settings and the code, so their number is limited.
    logged: Mutex<HashMap<String, Duration>>,
}

impl AccessControl {
    /// Access control as the settings want it; off if they name neither a file nor an identity
    /// provider.
    ///
    /// # Errors
    /// [`ConfigError`] if one of them cannot be used.
    pub(crate) fn load(
        config: &Config,
        http_client: Arc<dyn FileFetcher>,
        deps: &Deps,
    ) -> Result<AccessControl, ConfigError> {
        let issuer = config.access.issuer(config.multitenancy_enabled)?;
        if config.access.file.is_empty() && issuer.is_none() {
            if let Some(addr) = open_to_all(config) {
                tracing::warn!(
                    addr,
                    "access control is off: anybody who reaches this machine can read, write and delete \
                     traces. Create credentials with `clew token new NAME --rights read,write --file \
                     access.yaml`, and start with --set access.file=access.yaml"
                );
            }
            return Ok(AccessControl(None));
        }
        let refused = deps.metrics.counters(
            "clew_access_refused_total",
            "Requests refused by access control, by reason.",
            &["reason"],
        );
        let (path, multitenancy) = (&config.access.file, config.multitenancy_enabled);
        let file = (!path.is_empty()).then(|| file::open(path, multitenancy, &deps.metrics));
        let file = file.transpose()?;
        let by_certificate = file.as_ref().is_some_and(|file| file.current().has_certificates());
        if by_certificate && config.server.tls.client_ca_file.is_empty() {
            tracing::warn!(
                path,
                "clients show no certificates, so credentials with one do not count here: set \
                 server.tls.client_ca_file"
            );
        }
        let issuer = issuer.map(|issuer| {
            JwksSource::new(&config.access.jwt, http_client, deps).map(|source| (issuer, source))
        });
        Ok(AccessControl(Some(Arc::new(AccessGuard {
            file,
            issuer: issuer.transpose()?,
            routes: RouteTable::new(
                &config.querier.http_api_prefix,
                config.access.anonymous_status,
            ),
            clock: deps.clock.clone(),
            refused,
            logged: Mutex::default(),
        }))))
    }

    /// Uses a changed file and new keys of the identity provider, until `stop`.
    pub(crate) async fn watch(self, stop: StopToken) {
        let AccessControl(Some(guard)) = self else { return };
        let file = async {
            if let Some(file) = &guard.file {
                file.watch(&guard.clock, &stop).await;
            }
        };
        let keys = async {
            if let Some((_, source)) = &guard.issuer {
                source.watch(&stop).await;
            }
        };
        futures::join!(file, keys);
    }

    /// The routes of a port, for those who may use them.
    pub(crate) fn guard(&self, port: PortKind, router: Router) -> Router {
        match &self.0 {
            None => router,
            Some(guard) => {
                router.layer(from_fn_with_state((guard.clone(), port), authorize_request))
            }
        }
    }
}

/// The first public port that listens on all interfaces and asks for no certificate.
fn open_to_all(config: &Config) -> Option<&str> {
    let is_open =
        |addr: &&str| addr.parse::<SocketAddr>().is_ok_and(|addr| addr.ip().is_unspecified());
    let otlp = [&*config.otlp_grpc_addr, &config.otlp_http_addr];
    let otlp = otlp.into_iter().filter(|_| config.runs(Role::Distributor));
    let open = std::iter::once(&*config.http_addr).chain(otlp).find(is_open);
    open.filter(|_| config.server.tls.client_ca_file.is_empty())
}

async fn authorize_request(
    State((guard, port)): State<(Arc<AccessGuard>, PortKind)>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    match guard.admit(port, &mut head).await {
        Ok(true) => next.run(Request::from_parts(head, body)).await,
        Ok(false) => (StatusCode::NOT_FOUND, "no such path\n").into_response(),
        Err(denial) => {
            guard.record_denial(&denial, &head);
            refusal::denial_response(port, &denial, (head, body), &guard.clock).await
        }
    }
}

impl AccessGuard {
    /// Whether there is something at this path for those who may see it.
    async fn admit(&self, port: PortKind, head: &mut Parts) -> Result<bool, AccessDenial> {
        let need = match port {
            PortKind::Api => self.routes.requirement(&head.method, head.uri.path()),
            PortKind::Otlp => Some(otlp_requirement(&head.method)),
        };
        if need == Some(AccessRequirement::Nothing) {
            return Ok(true);
        }
        let names = head.extensions.get::<ClientNames>().cloned().unwrap_or_default();
        let who = self.identify(&head.headers, &names.0).await?;
        for warning in who.warnings.iter().filter(|warning| self.should_log(warning)) {
            tracing::warn!(who = who.name, "{warning}");
        }
        let Some(need) = need else { return Ok(false) };
        let Parts { method, uri, headers, .. } = head;
        who.authorize(need, headers)?;
        check_site(need, method, uri, headers)?;
        audit::log_change(&who, need, head);
        Ok(true)
    }

    /// Who sends a request.
    async fn identify(
        &self,
        headers: &HeaderMap,
        names: &[String],
    ) -> Result<Arc<Credential>, AccessDenial> {
        let (credentials, now) = (self.identify_from_file(), self.clock.now_unix());
        let Some((issuer, source)) = &self.issuer else {
            return credentials.identify(headers, names, now);
        };
        let authenticate = |keys: &SigningKeys| {
            Authenticator { credentials: &credentials, issuer, keys }
                .authenticate(headers, names, now)
        };
        let found = authenticate(&source.current_keys());
        if found != Err(AccessDenial::UnknownKey) {
            return found;
        }
        let keys = source
            .refresh()
            .await
            .map_err(|retry_after| AccessDenial::Unreachable { retry_after })?;
        authenticate(&keys)
    }

    /// Who the file names.
    fn identify_from_file(&self) -> Arc<Credentials> {
        self.file.as_ref().map(AccessFile::current).unwrap_or_default()
    }

    /// Counts a refusal, and logs it now and then.
    fn record_denial(&self, denial: &AccessDenial, head: &Parts) {
        let reason = denial.reason();
        self.refused.with_label_values(&[reason]).inc();
        if self.should_log(reason) {
            let (peer, path) = (peer_address(head), head.uri.path());
            tracing::warn!(peer, path, reason, "refused a request: {denial}");
        }
    }

    /// Whether the log has been quiet about `topic` for long enough. If so, that time starts again.
    fn should_log(&self, topic: &str) -> bool {
        let (now, mut logged) = (self.clock.monotonic(), self.logged.lock());
        let is_due = logged.get(topic).is_none_or(|last| now.saturating_sub(*last) >= QUIET);
        if is_due {
            logged.insert(topic.to_owned(), now);
        }
        is_due
    }
}

fn peer_address(head: &Parts) -> String {
    head.extensions.get::<ConnectionId>().map(|id| id.0.to_string()).unwrap_or_default()
}

#[cfg(test)]
mod tests;
