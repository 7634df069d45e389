//! Tells the frames of the application from those of libraries, where frames have no path: in Java
//! and .NET, and in PHP if it imitates Java.

use super::StackFrame;

/// The packages of runtimes and common libraries in Java and .NET, whose frames have no path.
const LIBRARY_PACKAGES: &[&str] = &[
    "java.",
    "javax.",
    "jakarta.",
    "jdk.",
    "sun.",
    "kotlin.",
    "kotlinx.",
    "scala.",
    "akka.",
    "feign.",
    "okhttp3.",
    "okio.",
    "oracle.",
    "reactor.",
    "redis.clients.",
    "retrofit2.",
    "software.amazon.",
    "com.amazonaws.",
    "com.fasterxml.",
    "com.google.",
    "com.microsoft.",
    "com.mongodb.",
    "com.mysql.",
    "com.rabbitmq.",
    "com.sun.",
    "com.zaxxer.",
    "io.grpc.",
    "io.javalin.",
    "io.ktor.",
    "io.lettuce.",
    "io.micrometer.",
    "io.micronaut.",
    "io.netty.",
    "io.opentelemetry.",
    "io.quarkus.",
    "io.undertow.",
    "io.vertx.",
    "org.apache.",
    "org.eclipse.",
    "org.glassfish.",
    "org.hibernate.",
    "org.jboss.",
    "org.jooq.",
    "org.mariadb.",
    "org.postgresql.",
    "org.springframework.",
    "System.",
    "Microsoft.",
    "Azure.",
    "Dapper.",
    "Grpc.",
    "MySqlConnector.",
    "Newtonsoft.",
    "Npgsql.",
    "OpenTelemetry.",
    "Polly.",
    "StackExchange.",
    "lambda_method",
];

/// Those that the rules from V3 on know in addition.
const FURTHER_LIBRARY_PACKAGES: &[&str] = &[
    "com.p6spy.",
    "io.github.resilience4j.",
    "io.r2dbc.",
    "io.sentry.",
    "net.bytebuddy.",
    "net.ttddyy.",
    "org.aspectj.",
    "org.h2.",
    "org.mybatis.",
    "Doctrine.",
    "GuzzleHttp.",
    "Illuminate.",
    "Laravel.",
    "PDO",
    "Slim.",
    "Symfony.",
    "{main}",
];

fn is_among(function: &str, packages: &[&str]) -> bool {
    packages.iter().any(|package| function.starts_with(package))
}

pub(super) fn is_v2_library(function: &str) -> bool {
    is_among(function, LIBRARY_PACKAGES)
}

/// The first `count` parts of a name, with the dot after them.
fn leading_parts(name: &str, count: usize) -> Option<&str> {
    name.match_indices('.').nth(count - 1).map(|(at, _)| &name[..=at])
}

/// Who has published a function: `com.shop.` or `Shop.`.
pub(super) fn publisher(function: &str) -> &str {
    let is_domain = function.find('.').is_some_and(|length| length <= 3)
        && function.starts_with(|c: char| c.is_ascii_lowercase());
    leading_parts(function, if is_domain { 2 } else { 1 }).unwrap_or_default()
}

/// Keeps the frames of the application. No list of libraries is complete, so this also goes by the
/// class that the span names as its `code`, and by who is called by a proxy of the JDK.
pub(super) fn retain_own(frames: &mut Vec<StackFrame<'_>>, code: Option<&str>) {
    let is_listed =
        |function: &str| is_v2_library(function) || is_among(function, FURTHER_LIBRARY_PACKAGES);
    // A sample of a framework has its package, as in `org.springframework.samples`.
    let sample = code.and_then(|code| leading_parts(code, 3)).filter(|of| of.contains(".sample"));
    frames.retain(|frame| {
        frame.package().is_none_or(|function| {
            !is_listed(function) || sample.is_some_and(|own| function.starts_with(own))
        })
    });
    let of_span = code.map(publisher).filter(|of| !of.is_empty());
    let is_of_span = |frame: &StackFrame<'_>| frame.package().map(publisher) == of_span;
    if of_span.is_some() && frames.iter().any(is_of_span) {
        return frames.retain(is_of_span);
    }
    let handlers = frames.iter().filter(|frame| frame.is_called_by_proxy);
    let handlers = Vec::from_iter(handlers.filter_map(StackFrame::package).map(publisher));
    let is_own = |frame: &StackFrame<'_>| {
        frame.package().is_none_or(|function| !handlers.contains(&publisher(function)))
    };
    if frames.iter().any(is_own) {
        frames.retain(is_own);
    }
}
