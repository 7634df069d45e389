//! Writes conditions of span filters as text, with the attribute names of
//! [`clew_model::semconv`]. Every result can be an operand of `&&`.

use std::ops::RangeInclusive;

use clew_model::semconv::{
    CountingRules, ENVIRONMENT_ATTRIBUTES, FAILURE_RULE, HTTP_REJECTIONS, JSON_RPC_INTERNAL_ERROR,
    PeerRole, RPC_REJECTIONS, rpc_rejection_names,
};

use crate::value::Static;

pub const SERVICE_FIELD: &str = "resource.service.name";
pub const NAMESPACE_FIELD: &str = "resource.service.namespace";
pub const VERSION_FIELD: &str = "resource.service.version";

/// The spans in which a service handles a request or a message.
pub const ENTRY_SPANS: &str = "(kind = server || kind = consumer)";

pub fn equals(field: &str, text: &str) -> String {
    format!("{field} = {}", Static::string(text))
}

pub fn all_of(conditions: impl IntoIterator<Item = String>) -> String {
    let conditions = Vec::from_iter(conditions);
    if conditions.is_empty() { "true".to_owned() } else { conditions.join(" && ") }
}

pub fn any_of(conditions: impl IntoIterator<Item = String>) -> String {
    // In TraceQL, `&&` binds no tighter than `||`.
    let group =
        |each: &String| if each.contains(" && ") { format!("({each})") } else { each.clone() };
    match Vec::from_iter(conditions).as_slice() {
        [] => "false".to_owned(),
        [only] => only.clone(),
        all => format!("({})", Vec::from_iter(all.iter().map(group)).join(" || ")),
    }
}

/// A span has none of the fields.
pub fn lacks(fields: &[String]) -> String {
    all_of(fields.iter().map(|field| format!("{field} = nil")))
}

/// The first of the fields that a span has is `text`.
pub fn first_equals(fields: &[String], text: &str) -> String {
    match fields {
        [first, rest @ ..] if !rest.is_empty() => {
            any_of([equals(first, text), all_of([lacks(&fields[..1]), first_equals(rest, text)])])
        }
        _ => any_of(fields.iter().map(|field| equals(field, text))),
    }
}

/// An empty name selects the spans without one, which TraceQL does not let `= nil` do.
pub fn service_equals(name: &str) -> String {
    if name.is_empty() {
        format!("!({SERVICE_FIELD} != \"\")")
    } else {
        equals(SERVICE_FIELD, name)
    }
}

/// An empty name selects the spans without a namespace.
pub fn namespace_equals(name: &str) -> String {
    let absent = name.is_empty().then(|| format!("{NAMESPACE_FIELD} = nil"));
    any_of(absent.into_iter().chain([equals(NAMESPACE_FIELD, name)]))
}

/// The fields that name the environment, by priority.
pub fn environment_fields() -> Vec<String> {
    ENVIRONMENT_ATTRIBUTES.iter().map(|name| format!("resource.{name}")).collect()
}

/// An empty name selects the spans without an environment.
pub fn environment_equals(name: &str) -> String {
    let fields = environment_fields();
    if name.is_empty() { lacks(&fields) } else { first_equals(&fields, name) }
}

/// The fields that have these roles under some rules, by priority.
pub fn peer_fields(roles: &[PeerRole], rules: CountingRules) -> Vec<String> {
    let names = roles.iter().flat_map(|role| role.attributes(rules));
    names.map(|name| format!("span.{name}")).collect()
}

/// A span has the status code of a rejection, as a number or as a string, and matched no failure rule.
pub fn is_rejected() -> String {
    let has_code = |role, numbers: &[RangeInclusive<u16>], pattern: &str| {
        let pattern = Static::string(pattern);
        Vec::from_iter(peer_fields(&[role], CountingRules::LATEST).iter().flat_map(|field| {
            let as_numbers = numbers.iter().map(move |range| match (range.start(), range.end()) {
                (first, last) if first == last => format!("{field} = {first}"),
                (first, last) => format!("{field} >= {first} && {field} <= {last}"),
            });
            as_numbers.chain([format!("{field} =~ {pattern}")])
        }))
    };
    let http = has_code(PeerRole::HttpStatus, &[HTTP_REJECTIONS], "4[0-9][0-9]");
    let numbers = RPC_REJECTIONS.into_iter().flatten().map(|code| code.to_string());
    let texts = Vec::from_iter(numbers.chain(rpc_rejection_names().map(str::to_owned)));
    let rpc = has_code(PeerRole::RpcStatus, &RPC_REJECTIONS, &format!("(?i){}", texts.join("|")));
    let fields = peer_fields(&[PeerRole::JsonRpcError], CountingRules::LATEST);
    let json_rpc = fields.iter().flat_map(|field| {
        let internal = JSON_RPC_INTERNAL_ERROR;
        [
            format!("{field} != 0 && {field} != {internal}"),
            format!(r#"{field} =~ "-?[1-9][0-9]*" && {field} != "{internal}""#),
        ]
    });
    let has_code = any_of(http.into_iter().chain(rpc).chain(json_rpc));
    format!("({has_code} && span.{FAILURE_RULE} = nil)")
}

/// The port of a URL, if it has one, for [`url_has_host`].
pub const ANY_PORT: &str = "(:[0-9]+)?";

/// A URL has this host, followed by what the regular expression `port` matches.
pub fn url_has_host(field: &str, host: &str, port: &str) -> String {
    let pattern =
        format!(r"(?s)([^/?#]*://)?([^/?#]*@)?\[?{}\]?{port}([/?#].*)?", escape_regex(host));
    format!("{field} =~ {}", Static::string(&pattern))
}

/// A regular expression that matches exactly `text`.
pub fn escape_regex(text: &str) -> String {
    let escape = |c: char| r"\.+*?()|[]{}^$".contains(c).then_some('\\');
    text.chars().flat_map(|c| escape(c).into_iter().chain([c])).collect()
}

#[cfg(test)]
mod tests {
    use clew_model::semconv::{
        ErrorRole, PEER_ATTRIBUTES, SERVICE_NAME, SERVICE_NAMESPACE, SERVICE_VERSION,
    };

    use super::*;

    #[test]
    fn the_tables_give_valid_fields() {
        assert_eq!(
            [SERVICE_NAME, SERVICE_NAMESPACE, SERVICE_VERSION].map(|of| format!("resource.{of}")),
            [SERVICE_FIELD, NAMESPACE_FIELD, VERSION_FIELD]
        );
        let roles = Vec::from_iter(PEER_ATTRIBUTES.iter().map(|attribute| attribute.role));
        let errors = ErrorRole::Type.fields().chain(ErrorRole::Message.fields());
        let peers = peer_fields(&roles, CountingRules::LATEST);
        for field in errors.map(|field| field.to_string()).chain(peers) {
            assert!(crate::parse(&format!("{{ {} }}", equals(&field, "a\"b"))).is_ok(), "{field}");
        }
    }

    #[test]
    fn the_condition_for_rejections_is_valid() {
        assert!(crate::parse(&format!("{{ {} }}", is_rejected())).is_ok());
    }

    #[test]
    fn a_later_field_only_counts_without_the_earlier_ones() {
        assert_eq!(
            first_equals(&[".a", ".b", ".c"].map(str::to_owned), "x"),
            r#"(.a = "x" || (.a = nil && (.b = "x" || (.b = nil && .c = "x"))))"#
        );
    }
}
