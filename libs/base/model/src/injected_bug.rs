//! Injected bugs, which a test enables to verify that its checks detect them. They only exist in
//! builds with the feature `failpoints`.

/// Marks code that is **not part of Clew's behaviour**: it runs only if a test has switched on the
/// named bug. Readers of the surrounding code can skip it.
///
/// - `inject_bug!("bug::name", expression)` evaluates the expression, which may leave the function.
/// - `inject_bug!("bug::name", let variable = expression)` gives a variable a wrong value.
#[macro_export]
macro_rules! inject_bug {
    ($name:literal, let $variable:ident = $wrong:expr) => {
        let $variable = if $crate::is_bug_injected($name) { $wrong } else { $variable };
    };
    ($name:literal, $effect:expr) => {
        if $crate::is_bug_injected($name) {
            $effect;
        }
    };
}

/// Whether a test has switched on the named bug. Production code uses [`inject_bug!`].
#[inline]
pub fn is_bug_injected(name: &str) -> bool {
    #[cfg(feature = "failpoints")]
    fail::fail_point!(name, |_| true);
    let _ = name;
    false
}
