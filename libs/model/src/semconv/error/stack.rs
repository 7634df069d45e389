//! Finds the frames of the application in the stack traces of Java, .NET, Node, Python and Go.
//!
//! A frame is reduced to what stays the same from one build to the next: it has no line number, no
//! directory, and none of the numbers that compilers give to closures.

use super::template::{message_template, truncate_name};

/// With fewer frames, all callers of a helper that throws would look the same.
const FRAMES_MAX: usize = 3;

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

const NODE_LIBRARY_PATHS: &[&str] = &["node_modules", "node:"];
const PYTHON_LIBRARY_PATHS: &[&str] =
    &["-packages", "/lib/python", "/lib64/python", "\\Lib\\", "<"];
const GO_LIBRARY_PATHS: &[&str] = &["@v", "/vendor/"];

/// The first elements of the names of functions in Go's standard library.
const GO_STANDARD_PACKAGES: &[&str] = &[
    "bufio", "bytes", "context", "crypto", "database", "encoding", "errors", "fmt", "internal",
    "io", "log", "net", "os", "panic", "reflect", "runtime", "slices", "sort", "strconv",
    "strings", "sync", "time",
];

/// Where an exception was thrown.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ApplicationStack<'a> {
    /// The innermost first.
    pub(super) frames: Vec<String>,
    /// The class of the innermost exception that this one wraps, or in Python the statement that
    /// failed.
    pub(super) detail: &'a str,
}

impl<'a> ApplicationStack<'a> {
    pub(super) fn parse(stack: &'a str) -> ApplicationStack<'a> {
        if stack.contains("\", line ") {
            return parse_python(stack);
        }
        if stack.contains(".go:") {
            let pairs = stack.lines().zip(stack.lines().skip(1));
            return ApplicationStack { frames: top(pairs.filter_map(go_frame)), detail: "" };
        }
        // Java prints causes last, and without the frames that they share with their wrappers.
        let exceptions = stack.rsplit("\nCaused by: ");
        let cause = exceptions.clone().next().filter(|cause| cause.len() < stack.len());
        let lines = exceptions.flat_map(|exception| {
            exception
                .lines()
                .map(str::trim_ascii)
                .take_while(|line| !line.starts_with("Suppressed: "))
        });
        ApplicationStack {
            frames: top(lines.filter_map(|line| at_frame(line.strip_prefix("at ")?))),
            detail: cause
                .and_then(|cause| cause.split([':', '\r', '\n']).next())
                .unwrap_or_default(),
        }
    }
}

/// The first distinct frames. The depth of a recursion does not matter.
fn top(frames: impl Iterator<Item = String>) -> Vec<String> {
    let mut top = Vec::new();
    for frame in frames {
        if !top.contains(&frame) {
            top.push(frame);
        }
        if top.len() == FRAMES_MAX {
            break;
        }
    }
    top
}

fn contains_any(path: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| path.contains(part))
}

fn function_in_file(function: &str, path: &str) -> String {
    let file = path.rsplit(['/', '\\']).next().unwrap_or(path);
    // Bundlers put a hash between the name and the extension.
    let file =
        if file.matches(['.', '-']).count() > 1 { message_template(file) } else { file.to_owned() };
    truncate_name(&if function.is_empty() { file } else { format!("{function} ({file})") })
}

/// Removes the numbers from `lambda$load$3`, `<Load>d__12` and `load.func2`.
fn without_ordinals(function: &str) -> String {
    let mut name = truncate_name(function);
    if name.bytes().any(|byte| byte.is_ascii_digit()) {
        for c in std::mem::take(&mut name).chars() {
            let marks = ["$", "_", ".", "|", ".func", "DisplayClass"];
            if !c.is_ascii_digit() || !marks.iter().any(|mark| name.ends_with(mark)) {
                name.push(c);
            }
        }
    }
    name
}

/// A line of Java, .NET or Node, after its `at`.
fn at_frame(frame: &str) -> Option<String> {
    let frame = frame.strip_prefix("async ").unwrap_or(frame);
    let (function, place) = frame.split_once('(').unwrap_or(("", frame));
    if function.is_empty() || function.ends_with(' ') {
        // Node. Built-in functions have no position.
        let place = place.trim_end_matches([')', ' ', '{']);
        let path = place.trim_end_matches(|c: char| c == ':' || c.is_ascii_digit());
        let is_own = place[path.len()..].starts_with(':')
            && !path.starts_with("internal/")
            && !contains_any(path, NODE_LIBRARY_PATHS);
        return is_own.then(|| function_in_file(function.trim_end(), path));
    }
    let is_generated = contains_any(function, &["$$", "$Proxy"]);
    // A class loader and a module may precede the class.
    let function = function.rsplit('/').next()?;
    let is_library = LIBRARY_PACKAGES.iter().any(|package| function.starts_with(package));
    (!is_generated && !is_library).then(|| without_ordinals(function))
}

fn go_frame((call, place): (&str, &str)) -> Option<String> {
    let (path, _) = place.split_once(".go:")?;
    let call = call.trim();
    let function =
        call.rsplit_once('(').filter(|_| call.ends_with(')')).map_or(call, |(name, _)| name);
    let is_own = !function.contains([' ', ':'])
        && !GO_STANDARD_PACKAGES.contains(&function.split(['.', '/']).next()?)
        && !contains_any(path, GO_LIBRARY_PATHS);
    is_own.then(|| without_ordinals(function))
}

fn parse_python(stack: &str) -> ApplicationStack<'_> {
    let (mut below, mut statement) = ("", None);
    let frames = top(stack.lines().rev().filter_map(|line| {
        let source = std::mem::replace(&mut below, line);
        // Exception groups have a margin.
        let margin = [' ', '|'];
        let frame = line.trim_start_matches(margin);
        let (path, rest) = frame.strip_prefix("File \"")?.split_once("\", line ")?;
        let (_, function) =
            rest.split_once(", in ").filter(|_| !contains_any(path, PYTHON_LIBRARY_PATHS))?;
        let code = source.trim_start_matches(margin);
        let is_indented = source.len() - code.len() > line.len() - frame.len();
        statement.get_or_insert(if is_indented { code } else { "" });
        Some(function_in_file(function, path))
    }));
    ApplicationStack { frames, detail: statement.unwrap_or_default() }
}
