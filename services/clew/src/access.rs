//! Access control of the public ports: a middleware around each router. `clew_access` makes the
//! decisions.

mod audit;
mod file;
mod keys;
mod port;
mod refusal;
mod resource_metadata;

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
    SigningKeys, check_site,
};
use clew_config::ConfigError;
use clew_net::tls::ClientNames;
use clew_runtime::{Clock, Deps, StopToken};
use clew_wiring::{Config, Role};
use parking_lot::Mutex;
use prometheus::IntCounterVec;

use self::audit::peer_address;
use self::file::AccessFile;
use self::keys::JwksSource;
pub(crate) use self::port::PortKind;
use self::resource_metadata::ProtectedResourceMetadata;
use crate::http_client::FileFetcher;
use crate::protocol_ports::enabled_ports;

/// How long repeated refusals with the same reason are not logged. The metric counts all.
const LOG_SUPPRESSION_PERIOD: Duration = Duration::from_secs(60);

/// Decides who may use the public ports. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AccessControl(Option<Arc<AccessGuard>>);

struct AccessGuard {
    file: Option<AccessFile>,
    /// The identity provider, and the source of its keys.
    issuer: Option<(JwtIssuer, JwksSource)>,
    metadata: Option<ProtectedResourceMetadata>,
    routes: RouteTable,
    clock: Clock,
    refused: IntCounterVec,
    /// When each denial reason and token warning was last logged. Both come from the settings and
    /// the code, so their number is bounded.
    logged: Mutex<HashMap<String, Duration>>,
}

impl AccessControl {
    /// Builds access control from the settings. It is off without an access file and an identity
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
            if let Some(addr) = unprotected_address(config) {
                tracing::warn!(
                    addr,
                    "access control is off: anybody who reaches this machine can read, write and delete \
                     traces. Create credentials with `clew token new NAME --rights read,write --file \
                     access.yaml`, and name that file in access.file or, in the Helm chart, put it into \
                     the Secret access.existingSecret"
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
                 server.tls.client_ca_file or, in the Helm chart, server.tls.clientSecret"
            );
        }
        let issuer = issuer.map(|issuer| {
            JwksSource::new(&config.access.jwt, http_client, deps).map(|source| (issuer, source))
        });
        Ok(AccessControl(Some(Arc::new(AccessGuard {
            file,
            issuer: issuer.transpose()?,
            metadata: ProtectedResourceMetadata::new(config),
            routes: RouteTable::new(
                crate::status::route_access(),
                &config.querier.http_api_prefix,
                config.access.anonymous_status,
            ),
            clock: deps.clock.clone(),
            refused,
            logged: Mutex::default(),
        }))))
    }

    /// Reloads the access file and the identity provider's keys, until `stop`.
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

    /// Wraps the routes of a port in the authorization middleware.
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
fn unprotected_address(config: &Config) -> Option<&str> {
    let is_open =
        |addr: &&str| addr.parse::<SocketAddr>().is_ok_and(|addr| addr.ip().is_unspecified());
    let otlp = [&*config.otlp_grpc_addr, &config.otlp_http_addr];
    let otlp = otlp.into_iter().filter(|_| config.runs(Role::Distributor));
    let others = enabled_ports(config).map(|port| port.addr);
    let open = std::iter::once(&*config.http_addr).chain(otlp).chain(others).find(is_open);
    open.filter(|_| config.server.tls.client_ca_file.is_empty())
}

async fn authorize_request(
    State((guard, port)): State<(Arc<AccessGuard>, PortKind)>,
    request: Request,
    next: Next,
) -> Response {
    let (mut head, body) = request.into_parts();
    let metadata = guard.metadata.as_ref().filter(|_| port == PortKind::Api);
    if let Some(response) = metadata.and_then(|metadata| metadata.respond(&head)) {
        return response;
    }
    match guard.admit(port, &mut head).await {
        Ok(true) => next.run(Request::from_parts(head, body)).await,
        Ok(false) => (StatusCode::NOT_FOUND, "no such path\n").into_response(),
        Err(denial) => {
            guard.record_denial(&denial, &head);
            let challenge = metadata.and_then(|metadata| metadata.challenge(&head));
            refusal::denial_response(port, &denial, challenge, (head, body), &guard.clock).await
        }
    }
}

impl AccessGuard {
    /// Authenticates and authorizes a request. Returns `false` if its path is not in the route
    /// table. The credential of an admitted request is added to its extensions.
    async fn admit(&self, port: PortKind, head: &mut Parts) -> Result<bool, AccessDenial> {
        let requirement = port.requirement(&self.routes, &head.method, head.uri.path());
        if requirement == Some(AccessRequirement::Nothing) {
            return Ok(true);
        }
        let names = head.extensions.get::<ClientNames>().cloned().unwrap_or_default();
        let who = self.identify(&head.headers, &names.0).await?;
        for warning in who.warnings.iter().filter(|warning| self.should_log(warning)) {
            tracing::warn!(who = who.name, "{warning}");
        }
        let Some(requirement) = requirement else { return Ok(false) };
        let Parts { method, uri, headers, .. } = head;
        who.authorize(requirement, headers)?;
        check_site(requirement, method, uri, headers)?;
        audit::log_change(&who, requirement, head);
        head.extensions.insert(who);
        Ok(true)
    }

    /// Authenticates a request, and refreshes the keys if its token needs an unknown one.
    async fn identify(
        &self,
        headers: &HeaderMap,
        names: &[String],
    ) -> Result<Arc<Credential>, AccessDenial> {
        let (credentials, now) = (self.file_credentials(), self.clock.now_unix());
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

    /// The current credentials of the access file.
    fn file_credentials(&self) -> Arc<Credentials> {
        self.file.as_ref().map(AccessFile::current).unwrap_or_default()
    }

    /// Counts a denial, and logs it with a rate limit.
    fn record_denial(&self, denial: &AccessDenial, head: &Parts) {
        let reason = denial.reason();
        self.refused.with_label_values(&[reason]).inc();
        if self.should_log(reason) {
            let (peer, path) = (peer_address(head), head.uri.path());
            tracing::warn!(peer, path, reason, "refused a request: {denial}");
        }
    }

    /// Whether `topic` was not logged recently. If so, records it as logged.
    fn should_log(&self, topic: &str) -> bool {
        let (now, mut logged) = (self.clock.monotonic(), self.logged.lock());
        let is_due = logged
            .get(topic)
            .is_none_or(|last| now.saturating_sub(*last) >= LOG_SUPPRESSION_PERIOD);
        if is_due {
            logged.insert(topic.to_owned(), now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests;
