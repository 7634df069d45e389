//! The answers by which a server refuses a request without failing. They are part of the rules from
//! [`V4`] on.

use std::ops::RangeInclusive;

use super::CountingRules::{self, V4, V5};
use super::error::{GRPC_CODES, code_text};
use crate::otlp::AnyValueView;

/// The status codes by which HTTP blames the caller.
pub const HTTP_REJECTIONS: RangeInclusive<u16> = 400..=499;

/// The codes of gRPC that stand for these, from `INVALID_ARGUMENT` to `UNAUTHENTICATED`.
pub const RPC_REJECTIONS: [RangeInclusive<u16>; 3] = [3..=3, 5..=11, 16..=16];

/// How the conventions record that JSON-RPC cannot parse a request, or find its method or parameters.
const JSON_RPC_REJECTIONS: [&str; 4] = ["-32700", "-32600", "-32601", "-32602"];

/// The only code by which JSON-RPC blames the server. Applications number their own refusals.
pub const JSON_RPC_INTERNAL_ERROR: i64 = -32603;

/// All that [`V4`] knows: the caller is unknown, is not allowed, asks for what does not exist, or asks
/// too often.
const HTTP_REJECTIONS_V4: [u16; 4] = [401, 403, 404, 429];
const RPC_REJECTIONS_V4: [u16; 4] = [16, 7, 5, 8];

/// Stand for the codes of all rejections that [`V4`] knows, and for the others. Of several values of
/// an attribute, the smallest counts, so the first must be the smaller one.
const REJECTED: &str = "rejected";
const REJECTED_FROM_V5: &str = "rejected from V5";

/// Whether some rules take the [text](super::PeerAttribute::text) of a status code for a rejection.
pub fn is_rejection_text(text: &str, rules: CountingRules) -> bool {
    rules >= if text == REJECTED { V4 } else { V5 }
}

/// The texts by which RPC frameworks report a rejection. Connect has those of gRPC in lower case.
pub fn rpc_rejection_names() -> impl Iterator<Item = &'static str> {
    let codes = RPC_REJECTIONS.into_iter().flatten();
    codes.map(|code| GRPC_CODES[usize::from(code) - 1]).chain(JSON_RPC_REJECTIONS)
}

pub(super) fn http_rejection(code: AnyValueView<'_>) -> Option<&'static str> {
    let code = number(code).filter(|code| HTTP_REJECTIONS.contains(code))?;
    Some(if HTTP_REJECTIONS_V4.contains(&code) { REJECTED } else { REJECTED_FROM_V5 })
}

pub(super) fn rpc_rejection(code: AnyValueView<'_>) -> Option<&'static str> {
    let is_named =
        |name: &str| matches!(code, AnyValueView::String(text) if text.eq_ignore_ascii_case(name));
    let code_number = number(code);
    let is_code = |of: u16| code_number == Some(of) || is_named(GRPC_CODES[usize::from(of) - 1]);
    match RPC_REJECTIONS.into_iter().flatten().find(|of| is_code(*of)) {
        Some(of) if RPC_REJECTIONS_V4.contains(&of) => Some(REJECTED),
        Some(_) => Some(REJECTED_FROM_V5),
        None => JSON_RPC_REJECTIONS.into_iter().any(is_named).then_some(REJECTED_FROM_V5),
    }
}

pub(super) fn json_rpc_rejection(code: AnyValueView<'_>) -> Option<&'static str> {
    let code: i64 = code_text(code)?.parse().ok()?;
    (code != 0 && code != JSON_RPC_INTERNAL_ERROR).then_some(REJECTED_FROM_V5)
}

/// Whether a [type of error](super::SpanError::error_type), such as `HTTP 404`, is a rejection.
pub fn is_rejection_type(error_type: &str) -> bool {
    let code = error_type.strip_prefix("HTTP ").unwrap_or(error_type);
    http_rejection(AnyValueView::String(code)).is_some()
        || rpc_rejection_names().any(|name| name.eq_ignore_ascii_case(code))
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

    /// The first rules that take a code for a rejection.
    fn since(text: Option<&str>) -> Option<CountingRules> {
        let text = text?;
        CountingRules::ALL.into_iter().find(|rules| is_rejection_text(text, *rules))
    }

    #[test]
    fn a_rejection_is_recognised_in_any_spelling() {
        for code in [Int(429), String("404"), Double(401.0), String("\"403\"")] {
            assert_eq!(since(http_rejection(code)), Some(V4), "{code:?}");
        }
        for code in [Int(400), String("422"), Int(409), Int(499)] {
            assert_eq!(since(http_rejection(code)), Some(V5), "{code:?}");
        }
        for code in [Int(200), Int(399), Int(500), Int(65_536 + 404), String("")] {
            assert_eq!(http_rejection(code), None, "{code:?}");
        }
        for code in [Int(8), String("NOT_FOUND"), String("unauthenticated")] {
            assert_eq!(since(rpc_rejection(code)), Some(V4), "{code:?}");
        }
        for code in [Int(3), String("failed_precondition"), String("-32602")] {
            assert_eq!(since(rpc_rejection(code)), Some(V5), "{code:?}");
        }
        for code in [Int(0), Int(1), Int(4), Int(14), String("UNAVAILABLE"), String("-32603")] {
            assert_eq!(rpc_rejection(code), None, "{code:?}");
        }
        let codes = [Int(-32601), String("-32001"), Int(-32603), Int(0)];
        assert_eq!(codes.map(|of| since(json_rpc_rejection(of))), [Some(V5), Some(V5), None, None]);
        assert!(["HTTP 422", "429", "UNAUTHENTICATED"].into_iter().all(is_rejection_type));
        assert!(!["HTTP 500", "5", "NotFoundError"].into_iter().any(is_rejection_type));
    }
}
