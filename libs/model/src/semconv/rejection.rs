//! The answers by which a server refuses a request without failing. The lists are part of the rules
//! from [`V4`](super::CountingRules::V4) on.

use super::error::code_text;
use crate::otlp::AnyValueView;

/// The caller is unknown, is not allowed, asks for what does not exist, or asks too often.
pub const HTTP_REJECTIONS: [u16; 4] = [401, 403, 404, 429];

/// The same in gRPC, by number and by name.
pub const RPC_REJECTIONS: [(u16, &str); 4] = [
    (16, "UNAUTHENTICATED"),
    (7, "PERMISSION_DENIED"),
    (5, "NOT_FOUND"),
    (8, "RESOURCE_EXHAUSTED"),
];

pub(super) fn is_http_rejection(code: AnyValueView<'_>) -> bool {
    number(code).is_some_and(|code| HTTP_REJECTIONS.contains(&code))
}

/// Connect has the same names in lower case.
pub(super) fn is_rpc_rejection(code: AnyValueView<'_>) -> bool {
    let is_named =
        |name: &str| matches!(code, AnyValueView::String(text) if text.eq_ignore_ascii_case(name));
    let code_number = number(code);
    RPC_REJECTIONS.iter().any(|(number, name)| code_number == Some(*number) || is_named(name))
}

/// Whether a [type of error](super::SpanError::error_type), such as `HTTP 404`, is a rejection.
pub fn is_rejection_type(error_type: &str) -> bool {
    let code = error_type.strip_prefix("HTTP ").unwrap_or(error_type);
    is_http_rejection(AnyValueView::String(code))
        || RPC_REJECTIONS.iter().any(|(_, name)| name.eq_ignore_ascii_case(code))
}

fn number(code: AnyValueView<'_>) -> Option<u16> {
    match code {
        AnyValueView::Int(number) => u16::try_from(number).ok(),
        _ => code_text(code)?.parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use AnyValueView::{Double, Int, String};

    use super::*;

    #[test]
    fn a_rejection_is_recognised_in_any_spelling() {
        for code in [Int(429), String("404"), Double(401.0), String("\"403\"")] {
            assert!(is_http_rejection(code), "{code:?}");
        }
        for code in [Int(200), Int(400), Int(503), Int(65_536 + 404), String("")] {
            assert!(!is_http_rejection(code), "{code:?}");
        }
        assert!(
            [Int(8), String("NOT_FOUND"), String("not_found")].into_iter().all(is_rpc_rejection)
        );
        assert!(![Int(0), Int(14), String("UNAVAILABLE")].into_iter().any(is_rpc_rejection));
        assert!(["HTTP 404", "429", "UNAUTHENTICATED"].into_iter().all(is_rejection_type));
        assert!(!["HTTP 500", "5", "NotFoundError"].into_iter().any(is_rejection_type));
    }
}
