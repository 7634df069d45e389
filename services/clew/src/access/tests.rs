//! Every public route, with missing, wrong, expired and valid credentials, and those of another
//! tenant.

mod discovery;
mod sign_on;

use std::collections::BTreeSet;
use std::path::Path;

use axum::body::Body;
use axum::http::Method;
use axum::middleware::map_request;
use clew_access::{ApiToken, CredentialEntry, JwtConfig, Permission};
use clew_bucket::Bucket;
use clew_catalog::SharedTopology;
use clew_net::rpc::{Channel, ChannelPool, Dialer};
use clew_wiring::ClusterRouter;
use serde_json::{Value, json};
use tokio::sync::watch;
use tonic::service::RoutesBuilder;
use tower::ServiceExt as _;

use self::sign_on::{MockProvider, TokenSigner};
use super::*;
use crate::status::{ProcessStatus, route_access};

/// The paths of a router, which only its debug output shows.
fn paths(port: PortKind, router: &Router) -> BTreeSet<(PortKind, String)> {
    let shown = format!("{router:?}");
    let parts = shown.split("RouteId(").filter_map(|part| part.split_once("): \""));
    let paths = parts.filter_map(|(_, rest)| rest.split('"').next());
    let paths = paths.filter(|path| path.starts_with('/') && !path.contains("__private"));
    paths.map(|path| (port, path.to_owned())).collect()
}

/// The routes that the process has.
fn served_routes() -> BTreeSet<(PortKind, String)> {
    let (deps, config) = (Deps::system(1), Config::default());
    let (_, topology) = watch::channel(SharedTopology::default());
    let pool = ChannelPool::new(Dialer::new(&deps.clock, None));
    let router = ClusterRouter::new(topology, pool, "here", None, deps.clock.clone());
    let router = Arc::new(router);
    let bucket = Bucket::memory(&deps);
    let parts = clew_distributor::DistributorDeps {
        router: router.clone(),
        bucket: bucket.clone(),
        multitenancy_enabled: true,
    };
    let distributor = config.distributor.clone().build(deps.clone(), parts).unwrap();
    let parts = clew_querier::QuerierDeps {
        metastore: Channel::local(RoutesBuilder::default().routes()),
        shards: router,
        bucket,
        version: clew_querier::VersionInfo::default(),
        http_client: None,
    };
    let querier = config.querier.clone().build(deps.clone(), parts).unwrap();
    let status = ProcessStatus::new(&config, &deps);
    let mut all = paths(PortKind::Otlp, &distributor.router());
    all.extend(paths(PortKind::JaegerCollector, &distributor.jaeger_router()));
    all.extend(paths(PortKind::Api, &querier.router()));
    all.extend(paths(PortKind::JaegerQuery, &querier.jaeger_router(None, 3200)));
    all.extend(paths(PortKind::Zipkin, &distributor.zipkin_router()));
    all.extend(paths(PortKind::Zipkin, &querier.zipkin_router()));
    all.extend(paths(PortKind::Api, &status.router()));
    all
}

fn requirement(port: PortKind, method: &Method, path: &str) -> AccessRequirement {
    port.requirement(&RouteTable::new(route_access(), "", false), method, path).unwrap()
}

/// The file shows a reviewer when a permission changes, and `test_all_routes.py` walks its routes.
#[tokio::test]
async fn the_golden_file_has_every_route() {
    let line = |(port, path): (PortKind, String)| {
        let [get, post] =
            [Method::GET, Method::POST].map(|method| requirement(port, &method, &path));
        format!("{port:?} {path} GET={get:?} POST={post:?}\n")
    };
    let served: String = served_routes().into_iter().map(line).collect();
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/routes.txt");
    if std::env::var_os("CLEW_UPDATE_GOLDEN").is_some() {
        std::fs::write(&file, &served).unwrap();
    }
    assert_eq!(served, std::fs::read_to_string(file).unwrap(), "run `make generate`");
}

#[test]
fn openapi_describes_every_route_of_the_api_port() {
    let lines = include_str!("../../../../docs/reference/openapi.yaml").lines();
    let described = lines
        .filter(|line| line.starts_with("  /"))
        .map(|line| line.trim().trim_end_matches(':').to_owned());
    let over_http = route_access().filter(|route| !route.path.starts_with("/tempopb."));
    let declared = over_http.map(|route| route.path.replace("{*rest}", "{tag}/values"));
    assert_eq!(described.collect::<BTreeSet<_>>(), declared.collect());
}

/// An entry of the access file, whose name and token derive from `number`.
fn entry(number: u8, rights: &[Permission], tenant: &str, expires: Option<&str>) -> String {
    let entry = CredentialEntry {
        name: format!("user-{number}"),
        hash: Some(ApiToken::from_random([number; 32]).hash()),
        certificate: None,
        rights: rights.to_vec(),
        tenants: vec![tenant.to_owned()],
        expires: expires.map(str::to_owned),
    };
    clew_wiring::access_file::format_entry(&entry).unwrap()
}

fn load(config: &Config) -> Result<AccessControl, ConfigError> {
    let provider = Arc::new(MockProvider::default());
    AccessControl::load(config, provider, WriteGate::default(), &Deps::system(1))
}

/// What is behind the guard.
fn reached() -> Router {
    Router::new().fallback(async || "reached")
}

fn access(file: &Path, more: impl FnOnce(&mut Config)) -> AccessControl {
    let mut config = Config { multitenancy_enabled: true, ..Config::default() };
    config.access.file = file.display().to_string();
    more(&mut config);
    load(&config).unwrap()
}

/// The token with this number, as a header has it.
fn bearer(number: u8) -> String {
    format!("Bearer {}", ApiToken::from_random([number; 32]).reveal())
}

/// The status of a request for tenant `a`; over gRPC, the one that its code stands for.
async fn request_status(router: &Router, path: &str, grpc: bool, credentials: Option<&str>) -> u16 {
    let mut request = Request::post(path.replace(['{', '}', '*'], "")).header("x-scope-orgid", "a");
    if let Some(credentials) = credentials {
        request = request.header("authorization", credentials);
    }
    if grpc {
        request = request.header("content-type", "application/grpc");
    }
    let response = router.clone().oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    match response.headers().get("grpc-status").map(|code| code.to_str().unwrap()) {
        None => response.status().as_u16(),
        Some("16") => 401,
        Some("7") => 403,
        Some(other) => panic!("{path}: {other}"),
    }
}

#[tokio::test]
async fn every_route_enforces_its_permission() {
    let dir = tempfile::tempdir().unwrap();
    let [file, keys] = ["access.yaml", "keys.json"].map(|name| dir.path().join(name));
    let signer = TokenSigner::new("first");
    std::fs::write(&keys, signer.keys()).unwrap();
    let [wrong, expired, foreign, lacking, right] = [9, 1, 2, 3, 4].map(bearer);
    let routes = served_routes();
    for ((port, path), method) in
        routes.iter().flat_map(|route| [(route, Method::GET), (route, Method::POST)])
    {
        let requirement = &requirement(*port, &method, path);
        let (AccessRequirement::Tenant(wanted) | AccessRequirement::Cluster(wanted)) = requirement
        else {
            continue;
        };
        let others: Vec<Permission> =
            Permission::ALL.into_iter().filter(|other| !other.includes(*wanted)).collect();
        let text = [
            entry(1, &Permission::ALL, "*", Some("2020-01-01T00:00:00Z")),
            entry(2, &Permission::ALL, "b", None),
            entry(3, &others, "*", None),
            entry(4, &[*wanted], "a", None),
        ];
        std::fs::write(&file, text.concat()).unwrap();
        let with_provider = |config: &mut Config| {
            let keys = keys.display().to_string();
            config.access.jwt = JwtConfig { keys, ..sign_on::settings() };
        };
        let set_method = map_request(move |mut request: Request| {
            *request.method_mut() = method.clone();
            async { request }
        });
        let router = access(&file, with_provider).guard(*port, reached()).layer(set_method);
        let jwt = |rights: &[Permission], claim: &str, value: Value| {
            signer.token(json!({"clew_rights": rights, "clew_tenants": ["a"], claim: value}))
        };
        // What is about the whole cluster is not limited to a tenant.
        let of_foreign =
            if matches!(requirement, AccessRequirement::Cluster(_)) { 200 } else { 403 };
        for grpc in [false, true] {
            for (token, expected) in [
                (None, 401),
                (Some(&wrong), 401),
                (Some(&expired), 401),
                (Some(&foreign), of_foreign),
                (Some(&lacking), 403),
                (Some(&right), 200),
                (Some(&jwt(&Permission::ALL, "exp", json!(1_577_836_800))), 401),
                (Some(&jwt(&Permission::ALL, "aud", json!("other"))), 401),
                (Some(&jwt(&Permission::ALL, "clew_tenants", json!(["b"]))), of_foreign),
                (Some(&jwt(&others, "sub", json!("ada"))), 403),
                (Some(&jwt(&[*wanted], "sub", json!("ada"))), 200),
            ] {
                let status = request_status(&router, path, grpc, token.map(String::as_str)).await;
                assert_eq!(status, expected, "{path} with {token:?}");
            }
        }
    }
}

#[tokio::test]
async fn pages_need_credentials_but_readiness_does_not() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("access.yaml");
    std::fs::write(&file, entry(1, &[Permission::Write], "b", None)).unwrap();
    let closed = access(&file, |_| ()).guard(PortKind::Api, reached());
    let open = access(&file, |config| config.access.anonymous_status = true);
    let open = open.guard(PortKind::Api, reached());
    for (router, path, anonymous, known) in [
        (&closed, "/ready", 200, 200),
        (&closed, "/", 401, 200),
        (&closed, "/ui/b/app.js", 401, 200),
        (&closed, "/metrics", 401, 403),
        (&open, "/metrics", 200, 200),
        (&open, "/status/config", 200, 200),
        (&open, "/flush", 401, 403),
        // Not in the table, so it is not there.
        (&closed, "/new", 401, 404),
    ] {
        assert_eq!(request_status(router, path, false, None).await, anonymous, "{path}");
        assert_eq!(request_status(router, path, false, Some(&bearer(1))).await, known, "{path}");
    }
}

#[tokio::test]
async fn a_changed_file_is_reloaded_unless_invalid() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("access.yaml");
    std::fs::write(&file, entry(1, &[Permission::Read], "a", None)).unwrap();
    let access = access(&file, |_| ());
    let router = access.guard(PortKind::Api, reached());
    let guard = access.0.as_ref();
    let both = async || {
        guard.file.as_ref().unwrap().reload();
        let [first, second] = [1, 2].map(bearer);
        let searched = request_status(&router, "/api/search", false, Some(&first)).await;
        [searched, request_status(&router, "/", false, Some(&second)).await]
    };
    assert_eq!(both().await, [200, 401]);
    std::fs::write(&file, "- oops").unwrap();
    assert_eq!(both().await, [200, 401]);
    std::fs::write(&file, entry(2, &[Permission::Read], "a", None)).unwrap();
    assert_eq!(both().await, [401, 200]);
    std::fs::remove_file(&file).unwrap();
    assert_eq!(both().await, [401, 200]);
    // An empty file is valid, and revokes all access.
    std::fs::write(&file, "").unwrap();
    assert_eq!(both().await, [401, 401]);
}

#[tokio::test]
async fn a_file_that_cannot_be_used_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = Config::default();
    config.access.file = dir.path().join("none.yaml").display().to_string();
    let error = load(&config).err().unwrap().to_string();
    assert!(
        error.starts_with("config key access.file: ") && error.contains("none.yaml"),
        "{error}"
    );
}

#[test]
fn a_process_that_other_machines_can_reach_is_noticed() {
    let with = |change: fn(&mut Config)| {
        let mut config = Config::default();
        change(&mut config);
        config.resolve_listen_host();
        exposed_address(&config).map(str::to_owned)
    };
    assert_eq!(with(|_| ()), None);
    let all = |config: &mut Config| config.listen_host = "0.0.0.0".to_owned();
    assert_eq!(with(all), Some("0.0.0.0:3200".to_owned()));
    let only_otlp = |config: &mut Config| config.otlp_grpc_addr = "10.0.0.1:4317".to_owned();
    assert_eq!(with(only_otlp), Some("10.0.0.1:4317".to_owned()));
    let nothing = |config: &mut Config| {
        config.otlp_grpc_addr = "0.0.0.0:4317".to_owned();
        config.roles = vec![Role::Querier];
    };
    assert_eq!(with(nothing), None);
}

/// A request without a peer address counts as one from another machine.
#[tokio::test]
async fn without_access_control_other_machines_need_the_admin_token_for_every_change() {
    let dir = tempfile::tempdir().unwrap();
    let config = Config { data_dir: dir.path().display().to_string(), ..Config::default() };
    let (access, admin) =
        (load(&config).unwrap(), format!("Bearer {}", config.admin_token().unwrap()));
    let mut changes = 0;
    for (port, path) in served_routes() {
        let router = access.guard(port, reached());
        let is_change = requirement(port, &Method::POST, &path).is_change();
        changes += usize::from(is_change);
        let expected = if is_change { 401 } else { 200 };
        for (token, expected) in
            [(None, expected), (Some(bearer(9)), expected), (Some(admin.clone()), 200)]
        {
            let status = request_status(&router, &path, false, token.as_deref()).await;
            assert_eq!(status, expected, "{path} with {token:?}");
        }
    }
    assert!(changes > 5);
}
