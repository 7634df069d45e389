//! All settings of a process. A single node and the nodes of a cluster can share one file.

use std::time::Duration;

use clap::ValueEnum;
use clew_access::{JwtIssuer, Permission};
use clew_config::{ConfigError, Secret};
use clew_model::TenantId;
use clew_model::semconv::CountingRules;
use clew_model::tenant::check_rule_tenants;
use clew_net::http_server::ListenerLimits;
use clew_rollup::RollupOptions;
use clew_runtime::Clock;
use clew_runtime::units::{AutoBytes, HumanDuration};
use serde::{Deserialize, Serialize};

/// A role of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Accepts spans and sends them to the ingesters.
    Distributor,
    /// Stores recent spans and writes blocks to the bucket.
    Ingester,
    /// Keeps the catalog of nodes, shards and blocks.
    Metastore,
    /// Merges blocks and deletes expired data.
    Compactor,
    /// Answers queries.
    Querier,
}

impl Role {
    pub const ALL: [Role; 5] =
        [Role::Distributor, Role::Ingester, Role::Metastore, Role::Compactor, Role::Querier];

    pub const fn as_str(self) -> &'static str {
        match self {
            Role::Distributor => "distributor",
            Role::Ingester => "ingester",
            Role::Metastore => "metastore",
            Role::Compactor => "compactor",
            Role::Querier => "querier",
        }
    }
}

/// All settings of a process.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Config {
    /// Roles that this process runs.
    #[serde(deserialize_with = "clew_config::deserialize_keywords")]
    pub roles: Vec<Role>,
    /// Directory for the data of this node.
    pub data_dir: String,
    /// Host on which the public ports listen, unless their own setting names one. `0.0.0.0` lets
    /// other machines send and read.
    pub listen_host: String,
    /// Address of the query API.
    pub http_addr: String,
    /// Address for OTLP over gRPC.
    pub otlp_grpc_addr: String,
    /// Address for OTLP over HTTP.
    pub otlp_http_addr: String,
    /// Address for the other nodes of the cluster. Beyond loopback, it needs `rpc.tls`.
    pub rpc_addr: String,
    /// How long to keep serving after SIGTERM while reporting "not ready", so that load balancers
    /// stop sending requests first.
    pub shutdown_delay: HumanDuration,
    /// Take the tenant from the `X-Scope-OrgID` header. Otherwise all data belongs to a single
    /// tenant.
    pub multitenancy_enabled: bool,
    /// Memory for the data of all queries that this process runs. `auto` is a quarter of the memory
    /// that the process may use: the limit of its container, or the memory of the machine.
    pub read_memory_max: AutoBytes,
    /// The longest gap between the parts of a trace that ingesters keep track of. Queries find parts
    /// that are further apart by look-ups, which cost more. Use the same value on all nodes.
    pub trace_horizon: HumanDuration,
    /// The most log records that a trace keeps: those of the highest levels and, within a level,
    /// the first and the last. Responses say how many were dropped. Use the same value on all nodes.
    pub trace_logs_max: u32,
    pub node: NodeConfig,
    pub rpc: RpcConfig,
    pub server: ServerConfig,
    pub access: AccessConfig,
    pub jaeger: crate::protocol_config::JaegerConfig,
    pub zipkin: crate::protocol_config::ZipkinConfig,
    pub bucket: clew_bucket::BucketConfig,
    pub telemetry: crate::telemetry::TelemetryConfig,
    pub span_metrics: crate::span_metrics::SpanMetricsConfig,
    pub distributor: clew_distributor::DistributorConfig,
    pub ingester: clew_ingester::IngesterConfig,
    pub metastore: clew_metastore::MetastoreConfig,
    pub compactor: clew_compactor::CompactorConfig,
    pub querier: clew_querier::QuerierConfig,
}

/// The identity of this node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeConfig {
    /// Name of the node. It must be unique in the cluster and survive restarts. Empty: the node's
    /// address.
    pub name: String,
    /// Failure zone of the node. Replicas of a shard are spread across zones. Empty: unknown.
    pub zone: String,
    /// Address at which other nodes reach this one, as `host:port`. Empty: `rpc_addr`.
    pub advertise_addr: String,
}

/// The internal port.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RpcConfig {
    pub tls: clew_net::tls::MutualTlsConfig,
}

/// The public ports: the query API, OTLP over gRPC and HTTP, and Jaeger's and Zipkin's over TCP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ServerConfig {
    /// How long an idle HTTP/1 connection stays open. Use more than the idle timeout of a load
    /// balancer in front of Clew.
    pub idle_timeout: HumanDuration,
    /// Maximum number of idle connections per port. Beyond it, the connection that has been idle
    /// the longest is closed.
    pub idle_connections_max: usize,
    pub tls: clew_net::tls::ServerTlsConfig,
}

/// Who may use the public ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessConfig {
    /// YAML file with the credentials for the public ports. `clew token new` adds
    /// entries to it. Changes take effect within seconds. Empty, and without `access.jwt`:
    /// access control is off.
    pub file: String,
    /// While access control is off: the permissions of other machines. This machine, and whoever has
    /// the admin token, has all.
    #[serde(deserialize_with = "clew_config::deserialize_keywords")]
    pub anonymous: Vec<Permission>,
    /// While access control is off: the file with the admin token. Empty: Clew creates `admin-token`
    /// in `data_dir`.
    pub admin_token_file: String,
    /// While access control is off: further names by which clients may call Clew, such as
    /// `traces.example.com` or `*.example.com`. Addresses, `localhost`, names of private networks
    /// and the host of `querier.slo.ui_url` need no entry.
    pub allowed_hosts: Vec<String>,
    /// Serve `/metrics` and `/status` without credentials.
    pub anonymous_status: bool,
    pub jwt: clew_access::JwtConfig,
    pub sign_in: SignInConfig,
}

/// Lets people sign in to the web UI and to `clew login` at the provider `access.jwt.issuer`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignInConfig {
    /// Clew's client ID at the provider. It also counts as an `access.jwt.audience`. Empty: no sign-in.
    pub client_id: String,
    /// Empty for a public client.
    pub client_secret: Secret,
    /// The scopes to ask for besides `openid`. Empty: those of `email`, `profile` and
    /// `offline_access` that the provider supports.
    pub scopes: Vec<String>,
}

impl Default for AccessConfig {
    fn default() -> Self {
        AccessConfig {
            file: String::new(),
            anonymous: vec![Permission::Write, Permission::Read, Permission::Monitor],
            admin_token_file: String::new(),
            allowed_hosts: Vec::new(),
            anonymous_status: false,
            jwt: clew_access::JwtConfig::default(),
            sign_in: SignInConfig::default(),
        }
    }
}

impl AccessConfig {
    /// The identity provider whose tokens give access, if there is one.
    pub fn issuer(&self, multitenancy: bool) -> Result<Option<JwtIssuer>, ConfigError> {
        let mut jwt = self.jwt.clone();
        jwt.audience.extend(Some(self.sign_in.client_id.clone()).filter(|id| !id.is_empty()));
        let made = JwtIssuer::new(&jwt, multitenancy);
        made.map_err(|(key, message)| config_error(&format!("access.jwt.{key}"), &message))
    }
}

impl Default for ServerConfig {
    fn default() -> Self {
        let ListenerLimits { idle_timeout, idle_max, .. } = ListenerLimits::default();
        ServerConfig {
            idle_timeout: HumanDuration(idle_timeout),
            idle_connections_max: idle_max,
            tls: clew_net::tls::ServerTlsConfig::default(),
        }
    }
}

impl ServerConfig {
    /// The limits of a public port.
    pub fn limits(&self) -> ListenerLimits {
        ListenerLimits {
            idle_timeout: self.idle_timeout.0,
            idle_max: self.idle_connections_max,
            ..ListenerLimits::default()
        }
    }
}

impl Default for Config {
    fn default() -> Self {
        Config {
            roles: Role::ALL.to_vec(),
            data_dir: ".clew".to_owned(),
            listen_host: "127.0.0.1".to_owned(),
            http_addr: ":3200".to_owned(),
            otlp_grpc_addr: ":4317".to_owned(),
            otlp_http_addr: ":4318".to_owned(),
            rpc_addr: "127.0.0.1:9095".to_owned(),
            shutdown_delay: HumanDuration::seconds(0),
            multitenancy_enabled: false,
            read_memory_max: AutoBytes::Auto,
            trace_horizon: HumanDuration::seconds(3_600),
            trace_logs_max: clew_model::logs::TraceLogCap::default().0,
            node: NodeConfig::default(),
            rpc: RpcConfig::default(),
            server: ServerConfig::default(),
            access: AccessConfig::default(),
            jaeger: crate::JaegerConfig::default(),
            zipkin: crate::ZipkinConfig::default(),
            bucket: clew_bucket::BucketConfig::from_url(""),
            telemetry: crate::telemetry::TelemetryConfig::default(),
            span_metrics: crate::SpanMetricsConfig::default(),
            distributor: clew_distributor::DistributorConfig::default(),
            ingester: clew_ingester::IngesterConfig::default(),
            metastore: clew_metastore::MetastoreConfig::default(),
            compactor: clew_compactor::CompactorConfig::default(),
            querier: clew_querier::QuerierConfig::default(),
        }
    }
}

impl Config {
    /// Whether this process runs the role.
    pub fn runs(&self, role: Role) -> bool {
        self.roles.contains(&role)
    }

    /// Whether one of its roles keeps a raft log.
    pub fn has_log(&self) -> bool {
        self.runs(Role::Metastore) || self.runs(Role::Ingester)
    }

    /// Whether other nodes call this one. Queriers read blocks for each other.
    pub fn has_internal_port(&self) -> bool {
        self.has_log() || self.runs(Role::Querier)
    }

    /// The address at which other nodes reach this one.
    pub fn advertised_addr(&self) -> &str {
        let given = &self.node.advertise_addr;
        if given.is_empty() { &self.rpc_addr } else { given }
    }

    /// The addresses of the metastore's members, with names resolved. A single node is the only
    /// member. Waits for names that cannot be resolved yet.
    pub(crate) async fn metastore_members(
        &self,
        clock: &Clock,
    ) -> Result<Vec<String>, ConfigError> {
        let mut members = Vec::new();
        for member in &self.metastore.members {
            let Some(name) = member.strip_prefix(DNS) else {
                members.push(member.clone());
                continue;
            };
            members.extend(resolve(name, clock).await);
        }
        if members.is_empty() {
            members.push(self.advertised_addr().to_owned());
        }
        members.sort();
        members.dedup();
        if self.runs(Role::Metastore) && !members.iter().any(|m| m == self.advertised_addr()) {
            let message = format!(
                "the address of this node, {}, is not one of {}",
                self.advertised_addr(),
                members.join(", ")
            );
            return Err(config_error("metastore.members", &message));
        }
        Ok(members)
    }

    /// The tenant of the spans that this process receives over UDP; `None` if it receives none.
    ///
    /// # Errors
    /// [`ConfigError`] if the tenant is invalid, or missing where UDP would bypass a check.
    pub fn jaeger_udp_tenant(&self) -> Result<Option<TenantId>, ConfigError> {
        if !self.runs(Role::Distributor) {
            return Ok(None);
        }
        let is_protected = !self.access.file.is_empty()
            || !self.server.tls.client_ca_file.is_empty()
            || self.access.issuer(self.multitenancy_enabled)?.is_some();
        self.jaeger.udp_tenant(self.multitenancy_enabled, is_protected)
    }

    /// The name of this node.
    pub fn node_name(&self) -> &str {
        let given = &self.node.name;
        if given.is_empty() { self.advertised_addr() } else { given }
    }

    /// The bucket. By default, it is a directory in `data_dir`.
    pub fn bucket(&self) -> clew_bucket::BucketConfig {
        let mut bucket = self.bucket.clone();
        if bucket.url.is_empty() {
            bucket.url = format!("{}/bucket", self.data_dir);
        }
        bucket
    }

    /// The URL of the bucket, without its password.
    pub fn redacted_bucket_url(&self) -> String {
        clew_config::hide_password(&self.bucket().url)
    }

    /// How all roles count spans, once the cluster supports the latest rules.
    pub(crate) fn rollup_options(&self) -> RollupOptions {
        let weight_attribute = self.querier.query.weight_attribute.as_str();
        RollupOptions {
            rules: CountingRules::LATEST,
            replace_ids: self.ingester.replace_ids,
            dimensions: self
                .span_metrics
                .dimensions
                .iter()
                .map(|name| name.as_str().into())
                .collect(),
            weight_attribute: (!weight_attribute.is_empty()).then(|| weight_attribute.into()),
            prefers_address: self.span_metrics.prefer_peer_address,
        }
    }

    /// The settings that say where the bucket is. One in `data_dir` moves with that directory.
    pub(crate) fn bucket_location(&self) -> String {
        let clew_bucket::BucketConfig { url, endpoint, account_name, .. } = &self.bucket;
        let url = if url.is_empty() { "the bucket in data_dir" } else { url };
        let parts = [url, endpoint.as_str(), account_name.as_str()];
        let parts = parts.into_iter().filter(|part| !part.is_empty());
        parts.map(clew_config::hide_password).collect::<Vec<_>>().join(" at ")
    }

    /// Checks the settings, alone and together.
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.roles.is_empty() {
            let message =
                "no roles: use some of distributor, ingester, metastore, compactor and querier";
            return Err(config_error("roles", message));
        }
        if self.read_memory_max.bytes_or(u64::MAX) < clew_runtime::memory_budget::BUDGET_MIN {
            let message =
                format!("invalid value {}: use auto or at least 32MiB", self.read_memory_max);
            return Err(config_error("read_memory_max", &message));
        }
        self.rpc.tls.is_on()?;
        self.server.tls.is_on()?;
        self.access.issuer(self.multitenancy_enabled)?;
        self.jaeger_udp_tenant()?;
        if let Some(error) = self.validation_error() {
            let (key, message) = error.split_once(": ").unwrap_or(("config", &error));
            return Err(config_error(key.trim_start_matches("config key "), message));
        }
        // Queries read the blocks in their view of the catalog, which may be as old as this.
        let longest = self.querier.view_age_max.0.saturating_add(self.querier.query_timeout.0);
        if self.compactor.grace.0 < longest {
            let message = format!(
                "invalid value {}: it must be at least querier.view_age_max plus \
                 querier.query_timeout, so that running queries can still read blocks that have \
                 been replaced",
                self.compactor.grace
            );
            return Err(config_error("compactor.grace", &message));
        }
        self.check_sampling()?;
        self.check_tenants("distributor.redaction.rules", &self.distributor.redaction.tenants())?;
        let members = &self.metastore.members;
        if !self.runs(Role::Metastore) && members.is_empty() {
            let message = "empty, but this process does not run the metastore: list the internal \
                           addresses of the nodes that do, as host:9095";
            return Err(config_error("metastore.members", message));
        }
        if let Some(member) = members.iter().find(|member| !is_address(member)) {
            let message = format!("invalid address {member:?}: use host:port");
            return Err(config_error("metastore.members", &message));
        }
        let has_names = members.iter().any(|member| member.starts_with(DNS));
        let own = self.advertised_addr().to_owned();
        if !self.node.advertise_addr.is_empty() && !is_address(&own) {
            let message = format!("invalid address {own:?}: use host:port");
            return Err(config_error("node.advertise_addr", &message));
        }
        let is_member = members.contains(&own) || members.is_empty() || has_names;
        if self.runs(Role::Metastore) && !is_member {
            let message = format!(
                "this node runs the metastore, but its address {own} (node.advertise_addr or \
                 rpc_addr) is not in the list"
            );
            return Err(config_error("metastore.members", &message));
        }
        if !members.is_empty() && (own.starts_with("0.0.0.0:") || own.starts_with("[::]:")) {
            let message =
                format!("other nodes cannot connect to {own}: set an address that they can reach");
            return Err(config_error("node.advertise_addr", &message));
        }
        let has_peers = members.iter().any(|member| *member != own);
        let uses_bucket = self.roles.iter().any(|role| *role != Role::Distributor);
        if has_peers && uses_bucket && self.bucket.url.is_empty() {
            let message = "empty, but metastore.members names other nodes, which could not read the \
                           blocks on this one: set a bucket that all nodes share";
            return Err(config_error("bucket.url", message));
        }
        self.check_internal_port()
    }

    /// A trace is sampled as a whole, so all its fragments have to be in blocks before a rule
    /// applies.
    pub(crate) fn check_sampling(&self) -> Result<(), ConfigError> {
        let rules = self.compactor.rules().unwrap_or_default();
        self.check_tenants("compactor.sampling.rules", &rules.tenants())?;
        let has_budget = self.compactor.sampling.bytes_per_day.0 > 0;
        let checked = rules.check(self.trace_horizon.0, has_budget);
        checked.map_err(|error| config_error("compactor.sampling.rules", &error.to_string()))
    }

    fn check_tenants(&self, key: &str, tenants: &[TenantId]) -> Result<(), ConfigError> {
        check_rule_tenants(tenants, self.multitenancy_enabled)
            .map_err(|error| config_error(key, &error.to_string()))
    }

    /// The first invalid setting of any section, as `key: message`.
    fn validation_error(&self) -> Option<String> {
        let text = |error: &dyn std::error::Error| error.to_string();
        let distributor =
            self.runs(Role::Distributor).then(|| self.distributor.validate().err()).flatten();
        let querier = self.runs(Role::Querier).then(|| self.querier.validate().err()).flatten();
        // Without a URL, the bucket's settings may be incomplete: the URL can come from an
        // environment variable.
        let has_url = !self.bucket.url.is_empty();
        let bucket = has_url.then(|| self.bucket.validate().err()).flatten();
        let errors = [
            self.telemetry.validation_error(),
            self.span_metrics.validation_error(),
            bucket.map(|error| text(&error)),
            distributor.map(|error| text(&error)),
            self.metastore.validation_error(),
            self.ingester.validation_error(),
            self.compactor.validation_error(),
            querier.map(|error| text(&error)),
        ];
        errors.into_iter().flatten().next()
    }

    /// The settings as YAML, secrets hidden.
    pub fn to_yaml(&self) -> Result<String, ConfigError> {
        let shown = clew_config::redact_tree(self)?;
        clew_config::yaml::to_string(&shown).map_err(|error| config_error("config", &error))
    }
}

/// Prefix of a name that stands for all its addresses.
const DNS: &str = "dns:";

/// The delay between attempts to resolve such a name.
const LOOKUP_DELAY: Duration = Duration::from_secs(1);

/// The addresses of `host:port`, as soon as there are any.
async fn resolve(name: &str, clock: &Clock) -> Vec<String> {
    loop {
        match tokio::net::lookup_host(name).await {
            Ok(found) => return found.map(|addr| addr.to_string()).collect(),
            Err(error) => tracing::warn!(
                target: "clew::roles",
                %error,
                "waiting for the metastore: cannot resolve {name}"
            ),
        }
        clock.sleep(LOOKUP_DELAY).await;
    }
}

fn is_address(member: &str) -> bool {
    let address = member.strip_prefix(DNS).unwrap_or(member);
    let Some((host, port)) = address.rsplit_once(':') else { return false };
    let is_bare_v6 = host.contains(':') && !(host.starts_with('[') && host.ends_with(']'));
    let is_host = !host.is_empty() && !host.contains('/') && !is_bare_v6;
    is_host && port.parse::<u16>().is_ok_and(|port| port > 0)
}

pub(crate) fn config_error(key: &str, message: &str) -> ConfigError {
    ConfigError::Key { key: key.to_owned(), message: message.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(yaml: &str) -> Result<Config, ConfigError> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("clew.yaml");
        std::fs::write(&path, yaml).unwrap();
        let config: Config = clew_config::load(Some(&path), Vec::new(), &[])?.config;
        config.check()?;
        Ok(config)
    }

    #[test]
    fn printed_config_round_trips() {
        let config = Config::default();
        assert_eq!(load(&config.to_yaml().unwrap()).unwrap(), config);
    }

    /// Merging the smallest usual flushes gives a block that is not merged again.
    #[test]
    fn flushes_that_are_not_small_are_merged_once() {
        const SPAN_BYTES: u64 = 50;
        let Config { ingester, compactor, .. } = Config::default();
        let fan_in = u64::from(compactor.fan_in);
        let merged = fan_in * u64::from(ingester.flush.spans_min) * SPAN_BYTES;
        assert!(merged > compactor.input_bytes_max.0 / fan_in);
    }

    #[test]
    fn members_that_cannot_work_are_named() {
        for (yaml, word) in [
            ("roles: [querier]\n", "metastore.members"),
            ("metastore: {members: [\"http://a:9095\"]}\n", "use host:port"),
            ("metastore: {members: [\"fd00::1:9095\"]}\n", "use host:port"),
            ("metastore: {members: [\"a:9095\"]}\n", "not in the list"),
            ("node: {advertise_addr: \"fd00::1:9095\"}\n", "use host:port"),
            (
                "rpc_addr: 0.0.0.0:9095\nmetastore: {members: [\"0.0.0.0:9095\"]}\n",
                "node.advertise_addr",
            ),
        ] {
            let error = load(yaml).unwrap_err().to_string();
            assert!(error.contains(word), "{yaml}: {error}");
        }
        let load = |yaml: &str| load(&format!("{yaml}bucket: {{url: /mnt/shared}}\n"));
        load("metastore: {members: [\"127.0.0.1:9095\", \"b:9095\"]}\n").unwrap();
        load("roles: [querier]\nmetastore: {members: [\"dns:meta:9095\"]}\n").unwrap();
    }

    #[test]
    fn read_memory_is_a_size_or_auto() {
        for (given, expected) in [
            ("auto", AutoBytes::Auto),
            ("1GiB", AutoBytes::Bytes(1 << 30)),
            ("67108864", AutoBytes::Bytes(64 << 20)),
        ] {
            let config = load(&format!("read_memory_max: {given}\n")).unwrap();
            assert_eq!(config.read_memory_max, expected);
        }
        for given in ["0", "31MiB", "much"] {
            let error = load(&format!("read_memory_max: {given}\n")).unwrap_err().to_string();
            assert!(error.contains("read_memory_max") && error.contains("auto"), "{error}");
        }
    }

    #[test]
    fn incomplete_tls_settings_are_rejected() {
        for (yaml, key) in [
            ("rpc: {tls: {ca_file: a, cert_file: b}}\n", "rpc.tls.key_file"),
            ("rpc: {tls: {cert_file: b, key_file: c}}\n", "rpc.tls.ca_file"),
            ("server: {tls: {client_ca_file: a}}\n", "server.tls.cert_file"),
        ] {
            let error = load(yaml).unwrap_err().to_string();
            assert!(error.contains(key), "{yaml}: {error}");
        }
        load("server: {tls: {cert_file: b, key_file: c}}\n").unwrap();
    }

    #[test]
    fn an_unknown_role_lists_the_known_ones() {
        let error = load("roles: [gardener]\n").unwrap_err().to_string();
        assert!(error.contains("gardener") && error.contains("ingester"), "{error}");
    }

    #[test]
    fn a_bucket_that_cannot_be_opened_is_refused() {
        for (url, fix) in [("s3:/traces", "s3://bucket/prefix"), ("gcs://x", "gs://x")] {
            let error = load(&format!("bucket: {{url: '{url}'}}\n")).unwrap_err().to_string();
            assert!(error.starts_with("config key bucket.url: ") && error.contains(fix), "{error}");
        }
    }

    #[test]
    fn each_section_is_checked_before_anything_starts() {
        for (yaml, key) in [
            ("telemetry: {trace_ratio: 2}\n", "telemetry.trace_ratio"),
            ("telemetry: {log_level: 'a=b=c'}\n", "telemetry.log_level"),
            ("distributor: {spans_max: 0}\n", "distributor.spans_max"),
            ("querier: {query_timeout: 0s}\n", "querier.query_timeout"),
            ("compactor: {sampling: {rules: [keep 10%]}}\n", "compactor.sampling.rules"),
            ("compactor: {sampling: {rules: [keep 9% after 1h]}}\n", "compactor.sampling.rules"),
        ] {
            let error = load(yaml).unwrap_err().to_string();
            assert!(error.starts_with(&format!("config key {key}: ")), "{yaml}: {error}");
        }
        // Only the settings of its own roles matter to a process.
        load("roles: [metastore]\nquerier: {query_timeout: 0s}\n").unwrap();
    }

    #[test]
    fn bucket_keys_are_secrets() {
        let config = load("bucket:\n  secret_access_key: canary\n").unwrap();
        let text = config.to_yaml().unwrap();
        assert!(text.contains("secret_access_key") && !text.contains("canary"), "{text}");
    }
}
