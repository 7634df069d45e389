//! The stack traces of Python, Ruby and PHP, whose paths tell libraries apart.

use super::{StackFrame, contains_any};

const PYTHON_LIBRARY_PATHS: &[&str] =
    &["-packages", "/lib/python", "/lib64/python", "\\Lib\\", "<"];
const RUBY_LIBRARY_PATHS: &[&str] = &["/gems/", "/lib/ruby/", "/rubygems/", "<internal:"];
const PHP_LIBRARY_PATHS: &[&str] = &["/vendor/", "\\vendor\\"];

/// The frames, and the statement in the innermost one.
pub(super) fn python_frames(stack: &str) -> (Vec<StackFrame<'_>>, &str) {
    let (mut below, mut statement) = ("", None);
    let frames = stack.lines().rev().filter_map(|line| {
        let source = std::mem::replace(&mut below, line);
        // Exception groups have a margin.
        let margin = [' ', '|'];
        let frame = line.trim_start_matches(margin);
        let (path, rest) = frame.strip_prefix("File \"")?.split_once("\", line ")?;
        let (number, function) =
            rest.split_once(", in ").filter(|_| !contains_any(path, PYTHON_LIBRARY_PATHS))?;
        let code = source.trim_start_matches(margin);
        let is_indented = source.len() - code.len() > line.len() - frame.len();
        statement.get_or_insert(if is_indented { code } else { "" });
        Some(StackFrame::in_file(function, path, number))
    });
    (frames.collect(), statement.unwrap_or_default())
}

/// Lines are like `from /app/cart.rb:12:in 'Cart#total'`. The first may end with the message.
pub(super) fn ruby_frames(stack: &str) -> Vec<StackFrame<'_>> {
    let frames = stack.lines().filter_map(|line| {
        let (place, rest) = line.trim_ascii().trim_start_matches("from ").split_once(":in ")?;
        let (path, number) = place.rsplit_once(':')?;
        let (method, _) = rest.strip_prefix(['`', '\''])?.split_once('\'')?;
        // Such as `block (2 levels) in total`.
        let method = method.rsplit(" in ").next()?;
        // Views are compiled to methods whose names differ from one process to the next.
        let method = if path.ends_with(".rb") { method } else { "" };
        (!contains_any(path, RUBY_LIBRARY_PATHS)).then(|| StackFrame::in_file(method, path, number))
    });
    frames.collect()
}

/// A line such as `#0 /app/Cart.php(12): App\Tax->add()` has a function and the place of its caller.
/// The place in the innermost function is in the line before the first.
pub(super) fn php_frames(stack: &str) -> Vec<StackFrame<'_>> {
    let (mut frames, mut place) = (Vec::new(), None);
    // The innermost exception comes first.
    for line in stack.split("\n\nNext ").next().unwrap_or_default().lines() {
        let numbered = line.strip_prefix('#').and_then(|rest| rest.split_once(' '));
        let Some((_, call)) = numbered else {
            let thrown = line.rsplit_once(" in ").and_then(|(_, at)| at.rsplit_once(':'));
            place = thrown.filter(|(path, _)| path.ends_with(".php")).or(place);
            continue;
        };
        let (caller, function) = call.split_once(": ").unwrap_or_default();
        let function = function.split('(').next().unwrap_or_default();
        // The name of a closure may have its line in it.
        let function = if function.contains("{closure") { "{closure}" } else { function };
        let next = caller.strip_suffix(')').and_then(|caller| caller.rsplit_once('('));
        if let Some((path, number)) = std::mem::replace(&mut place, next)
            && !contains_any(path, PHP_LIBRARY_PATHS)
        {
            frames.push(StackFrame::in_file(function, path, number));
        }
    }
    frames
}
