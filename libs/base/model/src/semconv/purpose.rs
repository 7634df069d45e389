//! What a span is for, where its kind does not tell. The lists are part of the rules from
//! [`V2`](super::CountingRules::V2) on.

use super::PeerRole::{BatchSize, MessagingOperation, Path, Queue, QueueTemplate, Route, Service};
use super::{CountingRules, PeerRole};

/// The numbers are stored.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum SpanPurpose {
    /// What its kind says.
    #[default]
    Ordinary = 0,
    /// Creates one message, which another span may send in a batch.
    Create = 1,
    /// Fetches messages, which other spans may process.
    Receive = 2,
    Process = 3,
    /// Talks to a broker or a database, but is no message or query of its own.
    Auxiliary = 4,
    HealthCheck = 5,
    /// Tests a connection of a pool.
    Validation = 6,
}

/// The values of [`PeerRole::MessagingOperation`]. All others send a message.
pub const MESSAGING_OPERATIONS: &[(SpanPurpose, &[&str])] = &[
    (SpanPurpose::Create, &["create"]),
    (SpanPurpose::Receive, &["receive", "poll"]),
    (SpanPurpose::Process, &["process", "deliver"]),
    (SpanPurpose::Auxiliary, &["settle", "ack", "nack", "reject", "commit"]),
];

impl SpanPurpose {
    /// In the order of their numbers.
    pub const ALL: [SpanPurpose; 7] = [
        SpanPurpose::Ordinary,
        SpanPurpose::Create,
        SpanPurpose::Receive,
        SpanPurpose::Process,
        SpanPurpose::Auxiliary,
        SpanPurpose::HealthCheck,
        SpanPurpose::Validation,
    ];

    /// The purpose of a span that names a queue. `value` is as for
    /// [`PeerNaming::choose`](super::PeerNaming::choose).
    pub fn from_messaging<'a>(
        value: impl Fn(usize) -> Option<&'a str>,
        is_client: bool,
        rules: CountingRules,
    ) -> SpanPurpose {
        let first = |role: PeerRole| role.positions(rules).find_map(&value);
        let Some(operation) = first(MessagingOperation) else {
            // Such as `basic.ack` and `queue.declare`.
            let is_command =
                is_client && [QueueTemplate, Queue, Service].into_iter().find_map(first).is_none();
            return if is_command { SpanPurpose::Auxiliary } else { SpanPurpose::Ordinary };
        };
        match MESSAGING_OPERATIONS.iter().find(|(_, names)| names.contains(&operation)) {
            Some((SpanPurpose::Receive, _)) if first(BatchSize) == Some("0") => {
                SpanPurpose::Auxiliary
            }
            Some((purpose, _)) => *purpose,
            None => SpanPurpose::Ordinary,
        }
    }
}

impl PeerRole {
    /// Whether it is read from server spans, instead of from those that have a peer.
    pub const fn is_of_server(self) -> bool {
        matches!(self, Route | Path)
    }
}

/// The last words in the names of spans that open a connection, or take one from a pool.
pub const CONNECT_WORDS: &[&str] = &["connect", "dial", "acquire", "getConnection"];

/// The spans that `otelsql` adds to that of a query.
pub const QUERY_PART_NAMES: &[&str] = &["sql.rows", "sql.conn.prepare", "sql.conn.reset_session"];

/// The instrumentation scope of MySQL's driver for Java, which has a span for each step of its
/// protocol. These three are part of the rules from [`V3`](super::CountingRules::V3) on.
pub const MYSQL_DRIVER_SCOPE: &str = "MySQL Connector/J";

/// The start of the names of its steps that are queries.
pub const MYSQL_QUERY_PREFIX: &str = "Execute ";

/// The step in which it connects.
pub const MYSQL_CONNECT_NAME: &str = "Create connection";

/// The client spans that Node and Go's `otelhttptrace` add below that of a call.
pub const CALL_STEP_NAMES: &[&str] = &[
    "dns.lookup",
    "http.getconn",
    "http.dns",
    "http.connect",
    "http.tls",
    "http.headers",
    "http.send",
    "http.receive",
];

const HTTP_METHODS: &[&str] = &["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// These end a health check, whatever comes before them.
const PROBE_NAMES: &[&str] =
    &["healthz", "readyz", "livez", "healthcheck", "health-check", "health_check"];

/// These have other meanings too, as in `/orders/{id}/ready`.
const PROBE_WORDS: &[&str] =
    &["health", "healthy", "ready", "readiness", "liveness", "ping", "heartbeat", "prometheus"];

/// The segments that may surround [`PROBE_WORDS`].
const PROBE_CONTEXT: &[&str] =
    &["", "-", "**", "api", "v1", "actuator", "q", "internal", "management", "status", "live"];

fn is_one_of(word: &str, words: &[&str]) -> bool {
    words.iter().any(|listed| listed.eq_ignore_ascii_case(word))
}

/// Whether a client span of this name only gets a connection: `connect`, `pg-pool.connect`.
pub fn is_connect_name(name: &str) -> bool {
    !name.contains(' ')
        && name.rsplit(['.', '-']).next().is_some_and(|word| is_one_of(word, CONNECT_WORDS))
}

/// Whether a span's name is only `GET` or `HTTP GET`.
pub fn is_http_method(name: &str) -> bool {
    is_one_of(name.strip_prefix("HTTP ").unwrap_or(name), HTTP_METHODS)
}

/// Whether a span's name tells an endpoint, as `GET /cart` and `shop.Cart/Get` do, and `cart:80/*`
/// does not.
pub fn names_endpoint(name: &str) -> bool {
    name.split_once('/').is_some_and(|(_, path)| !is_catch_all(path))
}

pub(super) fn is_catch_all(route: &str) -> bool {
    matches!(route, "*" | "**" | "/*" | "/**")
}

/// Whether a span's name, a route or a path is that of a probe or of a scrape of metrics.
pub fn is_health_check(name_or_path: &str) -> bool {
    let text = name_or_path.split('?').next().unwrap_or_default();
    let mut segments = text.rsplit(['/', ' ']).map(|segment| segment.trim_matches('_'));
    let last = segments.find(|segment| !is_one_of(segment, PROBE_CONTEXT)).unwrap_or_default();
    if is_one_of(last, PROBE_WORDS) {
        let lists = [PROBE_WORDS, PROBE_CONTEXT, HTTP_METHODS, &["HTTP"]];
        return text.contains('/')
            && segments.all(|segment| lists.iter().any(|words| is_one_of(segment, words)));
    }
    match last {
        "metrics" => text.rsplit(' ').next() == Some("/metrics"),
        "Check" | "Watch" => text.contains("grpc.health."),
        _ => is_one_of(last, PROBE_NAMES),
    }
}

/// The same for a route that is a regular expression, such as Django's `^healthcheck/$`. It is part of
/// the rules from [`V4`](super::CountingRules::V4) on.
pub fn is_health_check_pattern(name_or_route: &str) -> bool {
    name_or_route
        .strip_suffix('$')
        .is_some_and(|pattern| is_health_check(&pattern.trim_end_matches('?').replace('^', "/")))
}
