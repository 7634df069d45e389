//! Times, time ranges, limits and tenants, as all routes, MCP tools and commands read them.

mod number;
mod range;
mod tenant;
mod time;

pub use self::number::{LimitBounds, parse_bool, parse_integer};
pub use self::range::{DEFAULT_LOOKBACK, TimeBounds, TimeRangeParams, require_length};
pub use self::tenant::{TenantPolicy, TenantsError, parse_tenants};
pub use self::time::{TimeExpr, format_duration, format_time, parse_duration, parse_step};

/// How many characters of a refused value an error repeats.
const QUOTED_CHARS_MAX: usize = 100;

/// Why a parameter was refused. The message names the parameter, and says what to use instead.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParamError(String);

impl ParamError {
    /// The parameter `name` cannot have the value `text`.
    pub fn invalid(name: &str, text: &str, advice: &str) -> ParamError {
        let shown = clew_model::text::shorten(text, QUOTED_CHARS_MAX);
        ParamError(format!("invalid {name}: \"{}\"; {advice}", shown.escape_debug()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refused_value_is_escaped_and_shortened() {
        let message = |text: &str| ParamError::invalid("a", text, "use b").to_string();
        assert_eq!(message("\"\x1b"), r#"invalid a: "\"\u{1b}"; use b"#);
        assert_eq!(
            message(&"ü".repeat(101)),
            format!("invalid a: \"{}…\"; use b", "ü".repeat(100))
        );
    }
}
