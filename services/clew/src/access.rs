//! Access control of the public ports: a middleware around each router. `clew_access` makes the
//! decisions.

mod audit;
mod cookies;
mod file;
mod keys;
mod oidc_client;
mod port;
mod refusal;
mod resource_metadata;
pub(crate) mod sign_in;
mod single_tenant;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::extract::{Request, State};
use axum::http::header::USER_AGENT;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, StatusCode, Version};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Router};
use clew_access::{
    AccessDenial, AccessRequirement, AllowedHosts, AnonymousAccess, Authenticator, Credential,
    Credentials, JwtIssuer, RouteTable, SigningKeys, TokenHash, WRITE, check_site, has_admin_token,
    requested_host,
};
use clew_cluster_client::MetastoreClient;
use clew_config::ConfigError;
use clew_config::watched_file::WatchedFile;
use clew_net::http_server::ConnectionId;
use clew_net::tls::ClientNames;
use clew_runtime::{Clock, Deps, Rng, StopToken};
use clew_wiring::{Config, PublicServices, Role, WriteGate, is_exposed};
use parking_lot::Mutex;
use prometheus::IntCounterVec;

use self::audit::{AuditedRequest, peer_address};
pub(crate) use self::cookies::SessionCookie;
use self::file::AccessFile;
use self::keys::JwksSource;
use self::oidc_client::OidcClient;
pub(crate) use self::port::PortKind;
use self::resource_metadata::ProtectedResourceMetadata;
use self::single_tenant::SingleTenantGuard;
use crate::http_client::FileFetcher;
use crate::protocol_ports::enabled_ports;

/// How long repeated refusals with the same reason are not logged. The metric counts all.
const LOG_SUPPRESSION_PERIOD: Duration = Duration::from_secs(60);

/// Tells the web UI to sign in. `Basic` would make the browser ask for a password instead.
const SIGN_IN_CHALLENGE: &str = "Bearer realm=\"Clew\", sign_in=\"true\"";

/// Decides who may use the public ports. Cheap to clone.
#[derive(Clone)]
pub(crate) struct AccessControl(Arc<AccessGuard>);

struct AccessGuard {
    file: Option<AccessFile>,
    /// The identity provider, and the source of its keys.
    issuer: Option<(JwtIssuer, JwksSource)>,
    /// Only together with `issuer`.
    oidc: Option<OidcClient>,
    metadata: Option<ProtectedResourceMetadata>,
    /// The rules that apply if there is neither a file nor a provider.
    anonymous: Option<AnonymousAccess>,
    /// Only together with `anonymous`.
    admin_token: Option<WatchedFile<TokenHash>>,
    /// `None` with TLS, where a browser already refuses a name that the certificate lacks.
    hosts: Option<AllowedHosts>,
    /// Whether other machines can reach a public port.
    is_exposed: bool,
    ui_url: String,
    api_prefix: String,
    /// Only without multitenancy. It is set before any route with data is served.
    single_tenant: OnceLock<SingleTenantGuard>,
    routes: RouteTable,
    writes: WriteGate,
    clock: Clock,
    rng: Rng,
    refused: IntCounterVec,
    /// When each denial reason and token warning was last logged. Both come from the settings and
    /// the code, so their number is bounded.
    logged: Mutex<HashMap<String, Duration>>,
}

impl AccessControl {
    /// Builds access control from the settings. Admitted writes go on through `writes`.
    ///
    /// # Errors
    /// [`ConfigError`] if the access file, the identity provider or the admin token cannot be used.
    pub(crate) fn load(
        config: &Config,
        http_client: Arc<dyn FileFetcher>,
        writes: WriteGate,
        deps: &Deps,
    ) -> Result<AccessControl, ConfigError> {
        let issuer = config.access.issuer(config.multitenancy_enabled)?;
        let is_off = config.access.file.is_empty() && issuer.is_none();
        let admin_token = if is_off { load_admin_token(config, deps)? } else { None };
        let anonymous = is_off.then(|| load_anonymous_access(config));
        let (is_exposed, ui_url) = (exposed_address(config).is_some(), &config.querier.slo.ui_url);
        let names = config.access.allowed_hosts.iter().chain([ui_url]).map(String::as_str);
        let hosts = (!config.server.tls.is_on()?).then(|| AllowedHosts::new(names, is_exposed));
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
        let oidc = OidcClient::new(&config.access, http_client.clone(), &deps.clock)?;
        let issuer = issuer.map(|issuer| {
            JwksSource::new(&config.access.jwt, http_client, deps).map(|source| (issuer, source))
        });
        Ok(AccessControl(Arc::new(AccessGuard {
            file,
            issuer: issuer.transpose()?,
            metadata: ProtectedResourceMetadata::new(config),
            anonymous,
            admin_token,
            hosts,
            is_exposed,
            ui_url: ui_url.clone(),
            api_prefix: config.querier.http_api_prefix.clone(),
            single_tenant: OnceLock::new(),
            writes,
            routes: RouteTable::new(
                crate::status::route_access(),
                &config.querier.http_api_prefix,
                config.access.anonymous_status,
            )
            .with_anonymous_ui(oidc.is_some()),
            oidc,
            clock: deps.clock.clone(),
            rng: deps.rng.clone(),
            refused,
            logged: Mutex::default(),
        })))
    }

    /// From now on, refuses requests that count on several tenants.
    pub(crate) fn guard_single_tenant(&self, services: &PublicServices) {
        let catalog = MetastoreClient::new(services.metastore.clone(), self.0.clock.clone());
        let topology = services.topology.clone();
        self.0.single_tenant.get_or_init(|| SingleTenantGuard { topology, catalog });
    }

    /// Reloads the access file, the admin token and the identity provider's keys, until `stop`.
    pub(crate) async fn watch(self, stop: StopToken) {
        let AccessControl(guard) = self;
        let file = async {
            if let Some(file) = &guard.file {
                file.watch(&guard.clock, &stop).await;
            }
        };
        let admin_token = async {
            if let Some(file) = &guard.admin_token {
                file.watch(&guard.clock, &stop).await;
            }
        };
        let keys = async {
            if let Some((_, source)) = &guard.issuer {
                source.watch(&stop).await;
            }
        };
        futures::join!(file, admin_token, keys);
    }

    /// Wraps the routes of a port in the authorization middleware.
    pub(crate) fn guard(&self, port: PortKind, router: Router) -> Router {
        let router =
            if port == PortKind::Api { router.layer(Extension(self.clone())) } else { router };
        router.layer(from_fn_with_state((self.0.clone(), port), authorize_request))
    }
}

fn load_admin_token(
    config: &Config,
    deps: &Deps,
) -> Result<Option<WatchedFile<TokenHash>>, ConfigError> {
    // A process without data may have no disk that it can write to.
    if let Err(error) = config.create_admin_token(&deps.rng) {
        tracing::warn!("there is no admin token: {error}");
        return Ok(None);
    }
    config.watch_admin_token(file::failure_gauge(&deps.metrics)).map(Some)
}

fn load_anonymous_access(config: &Config) -> AnonymousAccess {
    let permissions = config.access.anonymous.clone();
    let needs_certificate = !config.server.tls.client_ca_file.is_empty();
    if let Some(addr) = exposed_address(config).filter(|_| !needs_certificate) {
        let granted = Vec::from_iter(permissions.iter().map(|permission| permission.as_str()));
        tracing::warn!(
            addr,
            "access control is off: anybody who reaches this machine has the permissions [{}]. All \
             others need the admin token in {}. To require tokens, create them with `clew token new \
             NAME --rights read,write --file access.yaml`, and name that file in access.file or, in \
             the Helm chart, put it into the Secret access.existingSecret",
            granted.join(", "),
            config.admin_token_path().display()
        );
    }
    AnonymousAccess { permissions }
}

/// The first public port that other machines can reach.
fn exposed_address(config: &Config) -> Option<&str> {
    let otlp = [&*config.otlp_grpc_addr, &config.otlp_http_addr];
    let otlp = otlp.into_iter().filter(|_| config.runs(Role::Distributor));
    let others = enabled_ports(config).map(|port| port.addr);
    std::iter::once(&*config.http_addr).chain(otlp).chain(others).find(|addr| is_exposed(addr))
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
    let requirement = port.requirement(&guard.routes, &head.method, head.uri.path());
    let has_sign_in = port == PortKind::Api && guard.oidc.is_some();
    if has_sign_in {
        cookies::use_session_cookie(&mut head);
    }
    let change = requirement.filter(|needs| needs.is_change());
    match guard.admit(port, requirement, &mut head).await {
        // The permission of a route says whether it writes, so no route can go around the gate.
        Ok(Some(who)) if requirement == Some(WRITE) || change.is_some() => {
            let audited = change.map(|needs| {
                let audited = AuditedRequest::new(&who, &mut head);
                audited.log_start(needs);
                audited
            });
            let request = Request::from_parts(head, body);
            let response = guard.writes.pass(request, |request| next.run(request)).await;
            if let Some(audited) = audited {
                audited.end(response.status());
            }
            response
        }
        Ok(Some(_)) => next.run(Request::from_parts(head, body)).await,
        Ok(None) => (StatusCode::NOT_FOUND, "no such path\n").into_response(),
        Err(denial) => {
            guard.record_denial(&denial, &head);
            // Strangers are left out, because they could fill the log.
            if let Some(who) = change.and(head.extensions.get::<Arc<Credential>>().cloned()) {
                AuditedRequest::new(&who.name, &mut head).end(denial.status());
            }
            let agent = head.headers.get(USER_AGENT).filter(|_| has_sign_in);
            let sign_in = agent.filter(|agent| agent.as_bytes().starts_with(b"Mozilla/"));
            let challenge = metadata.and_then(|metadata| metadata.challenge(&head));
            let challenge =
                challenge.or(sign_in.map(|_| HeaderValue::from_static(SIGN_IN_CHALLENGE)));
            refusal::denial_response(port, &denial, challenge, (head, body), &guard.clock).await
        }
    }
}

impl AccessGuard {
    /// Authenticates and authorizes a request. Returns who has asked, or `None` if the path is not in
    /// the route table.
    async fn admit(
        &self,
        port: PortKind,
        requirement: Option<AccessRequirement>,
        head: &mut Parts,
    ) -> Result<Option<String>, AccessDenial> {
        if requirement == Some(AccessRequirement::Nothing) {
            return Ok(Some(String::new()));
        }
        let who = match &self.anonymous {
            Some(anonymous) => self.admit_anonymous(anonymous, port, requirement, head)?.into(),
            None => match self.admit_credential(requirement, head).await? {
                Some(who) => who,
                None => return Ok(None),
            },
        };
        if let Some(requirement) = requirement {
            check_site(requirement, head, &self.ui_url)?;
            if let Some(single_tenant) = self.single_tenant.get() {
                single_tenant.check(requirement, &head.headers).await?;
            }
        }
        Ok(Some(who))
    }

    /// Decides while access control is off. Returns who has asked, for the log.
    fn admit_anonymous(
        &self,
        anonymous: &AnonymousAccess,
        port: PortKind,
        requirement: Option<AccessRequirement>,
        head: &Parts,
    ) -> Result<&'static str, AccessDenial> {
        let is_admin =
            self.admin_token.as_ref().is_some_and(|file| has_admin_token(head, &file.current()));
        if is_admin || head.extensions.get::<ClientNames>().is_some() {
            return Ok("admin");
        }
        // Collectors on other machines may use any name. For pages, the receivers check the origin.
        let is_sender = requirement == Some(WRITE) && port != PortKind::Api && self.is_exposed;
        // Browsers only speak HTTP/2 with TLS.
        if let Some(hosts) = self.hosts.as_ref().filter(|_| head.version < Version::HTTP_2)
            && !is_sender
            && let Some(host) = requested_host(head).filter(|host| !hosts.allows(host))
        {
            return Err(AccessDenial::UnknownHost { host });
        }
        let peer = head.extensions.get::<ConnectionId>().map(|id| id.0.ip());
        requirement.map_or(Ok(()), |needs| anonymous.authorize(needs, peer, head))?;
        Ok("anonymous")
    }

    /// Decides while access control is on. Returns the name of the credential, which is added to the
    /// extensions of the request; `None` if there is no such route.
    async fn admit_credential(
        &self,
        requirement: Option<AccessRequirement>,
        head: &mut Parts,
    ) -> Result<Option<String>, AccessDenial> {
        let names = head.extensions.get::<ClientNames>().cloned().unwrap_or_default();
        let who = self.identify(&head.headers, &names.0).await?;
        for warning in who.warnings.iter().filter(|warning| self.should_log(warning)) {
            tracing::warn!(who = who.name, "{warning}");
        }
        let Some(requirement) = requirement else { return Ok(None) };
        head.extensions.insert(who.clone());
        who.authorize(requirement, &mut head.headers)?;
        Ok(Some(who.name.clone()))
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
