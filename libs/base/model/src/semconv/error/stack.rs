//! Finds the frames of the application in the stack traces of Java, .NET, Node, Python, Go, Ruby and
//! PHP.
//!
//! For a fingerprint, a frame is reduced to what stays the same from one build to the next: it has no
//! line number, no directory, and none of the numbers that compilers give to closures.

mod packages;
mod scripts;

use super::template::{message_template, truncate_name};
use crate::semconv::CountingRules;

/// With fewer frames, all callers of a helper that throws would look the same.
const FRAMES_MAX: usize = 3;

/// The frames of an unknown library may fill the top, so this many other publishers add one each.
const FURTHER_PUBLISHERS_MAX: usize = 2;

const NODE_LIBRARY_PATHS: &[&str] = &["node_modules", "node:"];
const GO_LIBRARY_PATHS: &[&str] = &["@v", "/vendor/"];

/// The first elements of the names of functions in Go's standard library.
const GO_STANDARD_PACKAGES: &[&str] = &[
    "bufio", "bytes", "context", "crypto", "database", "encoding", "errors", "fmt", "internal",
    "io", "log", "net", "os", "panic", "reflect", "runtime", "slices", "sort", "strconv",
    "strings", "sync", "time",
];

/// How the name of a frame is made from its parts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FrameNaming {
    /// The function has its package and class, and the file adds nothing.
    Package,
    /// The same in Go, whose libraries have paths.
    Function,
    FunctionInFile,
}

#[derive(Debug, Clone, Copy)]
struct StackFrame<'a> {
    naming: FrameNaming,
    function: &'a str,
    /// Empty if it is unknown, like `line`.
    path: &'a str,
    line: &'a str,
    is_called_by_proxy: bool,
}

impl<'a> StackFrame<'a> {
    const fn in_file(function: &'a str, path: &'a str, line: &'a str) -> StackFrame<'a> {
        let naming = FrameNaming::FunctionInFile;
        StackFrame { naming, function, path, line, is_called_by_proxy: false }
    }

    /// The function, if only its package tells whose it is.
    fn package(&self) -> Option<&'a str> {
        (self.naming == FrameNaming::Package).then_some(self.function)
    }

    fn name(&self) -> String {
        match self.naming {
            FrameNaming::FunctionInFile => function_in_file(self.function, self.path),
            _ => without_ordinals(self.function),
        }
    }

    fn location(&self) -> String {
        let file = self.path.rsplit(['/', '\\']).next().unwrap_or_default();
        let line = self.line.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default();
        truncate_name(&match (self.function, line) {
            (_, "") => return self.name(),
            ("", _) => format!("{file}:{line}"),
            (function, _) => format!("{function} ({file}:{line})"),
        })
    }
}

/// Where an exception was thrown.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ApplicationStack<'a> {
    /// The innermost first.
    pub(super) frames: Vec<String>,
    /// The same with files and lines.
    pub(super) locations: Vec<String>,
    /// The class of the innermost exception that this one wraps, or in Python the statement that
    /// failed.
    pub(super) detail: &'a str,
}

impl<'a> ApplicationStack<'a> {
    /// `code` is the class or function that the span is about, if it says so.
    pub(super) fn parse(stack: &'a str, code: Option<&str>, rules: CountingRules) -> Self {
        let is_v3 = rules >= CountingRules::V3;
        let (frames, detail) = if stack.contains("\", line ") {
            scripts::python_frames(stack)
        } else if stack.contains(".go:") {
            (stack.lines().zip(stack.lines().skip(1)).filter_map(go_frame).collect(), "")
        } else if is_v3 && stack.contains(".rb:") && stack.contains(":in ") {
            (scripts::ruby_frames(stack), "")
        } else if is_v3 && stack.contains("#0 ") && stack.contains(".php") {
            (scripts::php_frames(stack), "")
        } else {
            let (mut frames, detail) = at_frames(stack);
            match is_v3 {
                true => packages::retain_own(&mut frames, code),
                false => frames.retain(|of| !of.package().is_some_and(packages::is_v2_library)),
            }
            (frames, detail)
        };
        ApplicationStack { detail, ..top(&frames, if is_v3 { FURTHER_PUBLISHERS_MAX } else { 0 }) }
    }
}

/// The first distinct frames, and the first of some further publishers. The depth of a recursion does
/// not matter.
fn top(frames: &[StackFrame<'_>], further_max: usize) -> ApplicationStack<'static> {
    let (mut top, mut publishers) = (ApplicationStack::default(), Vec::new());
    for frame in frames {
        let publisher = frame.package().map_or("", packages::publisher);
        if top.frames.len() >= FRAMES_MAX && publishers.contains(&publisher) {
            continue;
        }
        if top.frames.len() >= FRAMES_MAX + further_max {
            break;
        }
        let name = frame.name();
        if !top.frames.contains(&name) {
            top.frames.push(name);
            top.locations.push(frame.location());
            publishers.push(publisher);
        }
    }
    top
}

/// The type and the message of the innermost exception, if a stack trace has several.
pub(super) fn innermost_exception(stack: &str) -> Option<(&str, &str)> {
    // Python and PHP print it first, Java and .NET last.
    let wrapped = ["\nThe above exception was the direct cause", "\nDuring handling of the above"];
    let line = match wrapped.iter().filter_map(|mark| stack.find(mark)).min() {
        Some(end) => {
            let is_margin =
                |line: &&str| line.starts_with([' ', '\t']) || line.starts_with("Traceback");
            let lines = stack[..end].lines().skip_while(is_margin);
            lines.into_iter().find(|line| !line.is_empty())?
        }
        None if stack.contains("\n\nNext ") => stack.lines().next()?,
        None => {
            let marks = ["\nCaused by: ", " ---> ", "[cause]: "];
            let starts = marks.iter().filter_map(|mark| Some(stack.rfind(mark)? + mark.len()));
            stack[starts.max()?..].lines().next()?
        }
    };
    let (class, message) = line.split_once(": ").unwrap_or((line, ""));
    // .NET may add a code in parentheses.
    Some((class.split(" (").next()?.trim(), message.trim())).filter(|of| !of.0.contains(' '))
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

/// The frames of Java, .NET or Node, and the class of the innermost cause.
fn at_frames(stack: &str) -> (Vec<StackFrame<'_>>, &str) {
    // Java prints causes last, and without the frames that they share with their wrappers.
    let exceptions = stack.rsplit("\nCaused by: ");
    let cause = exceptions.clone().next().filter(|cause| cause.len() < stack.len());
    let lines = exceptions.flat_map(|exception| {
        exception.lines().map(str::trim_ascii).take_while(|line| !line.starts_with("Suppressed: "))
    });
    let (mut frames, mut follows_frame) = (Vec::<StackFrame<'_>>::new(), false);
    for line in lines.filter_map(|line| line.strip_prefix("at ")) {
        if let Some(called) = frames.last_mut().filter(|_| follows_frame) {
            called.is_called_by_proxy = line.contains("$Proxy");
        }
        let frame = at_frame(line);
        follows_frame = frame.is_some();
        frames.extend(frame);
    }
    (frames, cause.and_then(|cause| cause.split([':', '\r', '\n']).next()).unwrap_or_default())
}

/// A line of Java, .NET or Node, after its `at`.
fn at_frame(frame: &str) -> Option<StackFrame<'_>> {
    let frame = frame.strip_prefix("async ").unwrap_or(frame);
    let (function, place) = frame.split_once('(').unwrap_or(("", frame));
    if function.is_empty() || function.ends_with(' ') {
        // Node. Built-in functions have no position.
        let place = place.trim_end_matches([')', ' ', '{']);
        let path = place.trim_end_matches(|c: char| c == ':' || c.is_ascii_digit());
        let line = place[path.len()..].strip_prefix(':')?;
        let is_own = !path.starts_with("internal/") && !contains_any(path, NODE_LIBRARY_PATHS);
        return is_own.then(|| StackFrame::in_file(function.trim_end(), path, line));
    }
    if contains_any(function, &["$$", "$Proxy"]) {
        return None;
    }
    let (path, line) = match place.split_once(") in ") {
        Some((_, place)) => place.rsplit_once(":line "),
        None => place.split_once(':'),
    }
    .unwrap_or_default();
    // A class loader and a module may precede the class.
    let frame = StackFrame::in_file(function.rsplit('/').next()?, path, line);
    Some(StackFrame { naming: FrameNaming::Package, ..frame })
}

fn go_frame<'a>((call, place): (&'a str, &'a str)) -> Option<StackFrame<'a>> {
    let (path, line) = place.split_once(".go:")?;
    let call = call.trim();
    let function =
        call.rsplit_once('(').filter(|_| call.ends_with(')')).map_or(call, |(name, _)| name);
    let is_own = !function.contains([' ', ':'])
        && !GO_STANDARD_PACKAGES.contains(&function.split(['.', '/']).next()?)
        && !contains_any(path, GO_LIBRARY_PATHS);
    let frame = StackFrame::in_file(function, place[..path.len() + ".go".len()].trim(), line);
    is_own.then_some(StackFrame { naming: FrameNaming::Function, ..frame })
}
