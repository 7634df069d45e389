//! Authentication and authorization against an access file.

use std::collections::BTreeSet;

use base64::Engine as _;
use clew_access::{
    AccessDenial, AccessRequirement, ApiToken, CredentialEntry, Credentials, Permission,
    TenantScope,
};
use clew_model::UnixNanos;
use http::{HeaderMap, HeaderValue};
use proptest::prelude::*;
use serde_json::{Value, json};

const NOW: UnixNanos = UnixNanos::from_seconds(1_800_000_000);

fn entry(number: u8, rights: &[Permission], tenants: &[&str]) -> CredentialEntry {
    CredentialEntry {
        name: format!("user-{number}"),
        hash: Some(ApiToken::from_random([number; 32]).hash()),
        certificate: None,
        rights: rights.to_vec(),
        tenants: tenants.iter().map(ToString::to_string).collect(),
        expires: None,
    }
}

fn with(name: &'static str, value: &str) -> HeaderMap {
    let mut headers = HeaderMap::new();
    headers.insert(name, HeaderValue::from_str(value).unwrap());
    headers
}

fn bearer(number: u8) -> HeaderMap {
    with("authorization", &format!("Bearer {}", ApiToken::from_random([number; 32]).reveal()))
}

fn basic(user: &str, password: &str) -> HeaderMap {
    let pair = base64::engine::general_purpose::STANDARD.encode(format!("{user}:{password}"));
    with("authorization", &format!("Basic {pair}"))
}

#[test]
fn a_token_works_as_bearer_and_as_password() {
    let credentials = Credentials::new(&[entry(1, &[Permission::Read], &[])], false).unwrap();
    let token = ApiToken::from_random([1; 32]);
    let name = |headers: &HeaderMap| {
        credentials.identify(headers, &[], NOW).map(|credential| credential.name.clone())
    };
    assert_eq!(name(&bearer(1)), Ok("user-1".to_owned()));
    assert_eq!(name(&basic("user-1", token.reveal())), Ok("user-1".to_owned()));
    let lower = with("authorization", &format!("bearer   {} ", token.reveal()));
    assert_eq!(name(&lower), Ok("user-1".to_owned()));
    for unknown in [bearer(2), basic("other", token.reveal()), basic("user-1", ""), basic("", "")] {
        assert_eq!(name(&unknown), Err(AccessDenial::Unknown));
    }
    // The hash in the file opens nothing.
    let hash = with("authorization", &format!("Bearer {}", token.hash()));
    assert_eq!(name(&hash), Err(AccessDenial::Unknown));
    assert_eq!(name(&HeaderMap::new()), Err(AccessDenial::Missing));
    for text in ["", "Bearer", token.reveal(), "Basic !", "Basic YQ==", "Negotiate YQ=="] {
        assert_eq!(name(&with("authorization", text)), Err(AccessDenial::Malformed), "{text}");
    }
    let mut twice = bearer(1);
    twice.append("authorization", bearer(1)["authorization"].clone());
    assert_eq!(name(&twice), Ok("user-1".to_owned()));
    twice.append("authorization", bearer(2)["authorization"].clone());
    assert_eq!(name(&twice), Err(AccessDenial::Malformed));
}

#[test]
fn tokens_expire_and_can_overlap() {
    let old = CredentialEntry {
        expires: Some("2027-01-15T08:00:00Z".to_owned()),
        ..entry(1, &[Permission::Read], &[])
    };
    let new = CredentialEntry { name: old.name.clone(), ..entry(2, &[Permission::Read], &[]) };
    let credentials = Credentials::new(&[old, new], false).unwrap();
    assert_eq!(credentials.len(), 2);
    let before = UnixNanos(NOW.0 - 1);
    assert!(credentials.identify(&bearer(1), &[], before).is_ok());
    let expired = AccessDenial::Expired { name: "user-1".to_owned() };
    assert_eq!(credentials.identify(&bearer(1), &[], NOW), Err(expired));
    assert!(credentials.identify(&bearer(2), &[], NOW).is_ok());
    for (end, is_valid) in [
        ("2027-01-15", false),
        ("2027-01-16", true),
        ("1900-01-01T00:00:00Z", false),
        ("9999-12-31T23:59:59Z", true),
    ] {
        let entry =
            CredentialEntry { expires: Some(end.to_owned()), ..entry(1, &[Permission::Read], &[]) };
        let credentials = Credentials::new(&[entry], false).unwrap();
        assert_eq!(credentials.identify(&bearer(1), &[], NOW).is_ok(), is_valid, "{end}");
    }
}

#[test]
fn a_certificate_stands_for_a_token() {
    let credentials = |certificates: &[&str]| {
        let listed = certificates.iter().zip(0..).map(|(certificate, number)| {
            let certificate = Some((*certificate).to_owned());
            let entry = entry(number, &[Permission::Read], &[]);
            CredentialEntry { hash: None, certificate, ..entry }
        });
        Credentials::new(&listed.collect::<Vec<_>>(), false)
    };
    let file = credentials(&["DNS:Shop.internal", "URI:spiffe://x/Shop", "CN=shop"]).unwrap();
    assert!(file.has_certificates());
    let credential = |headers: &HeaderMap, names: &[&str]| {
        let names: Vec<String> = names.iter().map(ToString::to_string).collect();
        file.identify(headers, &names, NOW).map(|credential| credential.name.clone())
    };
    let none = HeaderMap::new();
    let user = |number: u8| Ok(format!("user-{number}"));
    assert_eq!(credential(&none, &["DNS:other", "DNS:shop.internal"]), user(0));
    assert_eq!(credential(&none, &["URI:spiffe://x/Shop", "CN=other"]), user(1));
    assert_eq!(credential(&none, &["CN=shop", "CN=shop"]), user(2));
    // Names of another kind, in other letters, or that begin alike.
    for other in ["CN=shop.internal", "URI:spiffe://x/shop", "CN=Shop", "DNS:shop", "URI:CN=shop"] {
        assert!(
            matches!(credential(&none, &[other]), Err(AccessDenial::UnknownCertificate { names }) if names == other)
        );
    }
    let both = credential(&none, &["CN=shop", "DNS:shop.internal"]);
    assert!(matches!(both, Err(AccessDenial::Ambiguous { .. })));
    // A token counts first, and a wrong one does not fall back to the certificate.
    assert_eq!(credential(&bearer(1), &["CN=shop"]), Err(AccessDenial::Unknown));
    assert_eq!(credential(&none, &[]), Err(AccessDenial::Missing));
    for wrong in ["shop", "DNS:", "dns:shop", "CN: shop", ""] {
        let error = credentials(&[wrong]).unwrap_err().to_string();
        assert!(error.contains("invalid certificate"), "{error}");
    }
}

#[test]
fn mistakes_in_the_file_are_named_without_secrets() {
    let good = json!(entry(1, &[Permission::Read], &["a"]));
    let with = |key: &str, value: Value| {
        let mut changed = good.clone();
        changed[key] = value;
        json!([changed])
    };
    for (document, multitenancy, word) in [
        (json!([good]), false, "multitenancy_enabled is off"),
        (with("tenants", json!(null)), true, "no tenants"),
        (with("tenants", json!(["a/b"])), true, "invalid tenant"),
        (with("tenants", json!({"a": "clew_canary"})), true, "use a list"),
        (with("rights", json!(["reed"])), true, "unknown permission \"reed\""),
        (with("rights", json!([])), true, "no rights"),
        (with("name", json!("a:b")), true, "without colons"),
        (json!([good, good]), true, "credential 2 (user-1): another entry has the same token"),
        (with("tenant", json!(["a"])), true, "unknown field `tenant`"),
        (with("expires", json!("soon")), true, "2027-01-31T"),
        (json!("clew_canary"), false, "not a list"),
        (json!(["clew_canary"]), false, "use name, hash"),
        (with("hash", json!("clew_canary")), true, "clew token new"),
        (with("hash", json!(123_454_321)), true, "clew token new"),
        (with("hash", json!(null)), true, "set exactly one of `hash`"),
        (with("certificate", json!("CN=a")), true, "set exactly one of `hash`"),
    ] {
        let entries = CredentialEntry::parse_all(document.clone());
        let credentials = entries.and_then(|entries| Credentials::new(&entries, multitenancy));
        let error = credentials.unwrap_err().to_string();
        assert!(error.contains(word), "{document}: {error}");
        assert!(!error.contains("canary") && !error.contains("123454321"), "{error}");
    }
}

#[test]
fn an_operator_without_tenants_is_one_of_all_tenants() {
    let credentials = Credentials::new(&[entry(1, &[Permission::Operate], &[])], true).unwrap();
    let credential = credentials.identify(&bearer(1), &[], NOW).unwrap();
    assert_eq!(
        credential.authorize(
            AccessRequirement::Tenant(Permission::Operate),
            &mut with("x-scope-orgid", "b")
        ),
        Ok(())
    );
}

#[test]
fn a_star_grants_all_tenants() {
    let credentials = Credentials::new(&[entry(1, &[Permission::Read], &["*"])], true).unwrap();
    let credential = credentials.identify(&bearer(1), &[], NOW).unwrap();
    assert_eq!(credential.permissions[&Permission::Read], TenantScope::All);
    let mut headers = with("x-scope-orgid", "a|b");
    assert_eq!(
        credential.authorize(AccessRequirement::Tenant(Permission::Read), &mut headers),
        Ok(())
    );
}

#[test]
fn the_only_tenant_need_not_be_named() {
    let entries =
        [entry(1, &[Permission::Read], &["a"]), entry(2, &[Permission::Read], &["a", "b"])];
    let credentials = Credentials::new(&entries, true).unwrap();
    for (number, expected) in [(1, Some("a")), (2, None)] {
        for mut headers in [HeaderMap::new(), with("x-scope-orgid", "")] {
            let credential = credentials.identify(&bearer(number), &[], NOW).unwrap();
            credential
                .authorize(AccessRequirement::Tenant(Permission::Read), &mut headers)
                .unwrap();
            let named = headers.get("x-scope-orgid").map(|value| value.to_str().unwrap());
            assert_eq!(named.filter(|named| !named.is_empty()), expected);
        }
    }
}

proptest! {
    #[test]
    fn only_what_was_granted_is_allowed(
        rights in prop::sample::subsequence(Permission::ALL.to_vec(), 1..=5),
        own in prop::sample::subsequence(vec!["a", "b", "a.b"], 1..=3),
        requested in prop::sample::select(Permission::ALL.to_vec()),
        named in prop::collection::vec(prop::collection::vec("[ab.]{0,3}", 1..3), 0..3),
    ) {
        let credentials = Credentials::new(&[entry(1, &rights, &own)], true).unwrap();
        let credential = credentials.identify(&bearer(1), &[], NOW).unwrap();
        let mut headers = HeaderMap::new();
        for ids in &named {
            headers.append("x-scope-orgid", HeaderValue::from_str(&ids.join("|")).unwrap());
        }
        let allowed = credential.authorize(AccessRequirement::Tenant(requested), &mut headers).is_ok();
        let own: BTreeSet<&str> = own.into_iter().chain([""]).collect();
        let is_own = named.iter().flatten().all(|id| own.contains(id.as_str()));
        let is_included = [Permission::Monitor, Permission::Mute, Permission::Annotate].contains(&requested) && rights.contains(&Permission::Operate);
        let is_granted = rights.contains(&requested) || is_included;
        prop_assert_eq!(allowed, is_granted && is_own);
        prop_assert_eq!(credential.authorize(AccessRequirement::Cluster(requested), &mut headers).is_ok(), is_granted);
    }

    #[test]
    fn arbitrary_headers_are_refused(header in "\\PC{0,40}") {
        if let Ok(value) = HeaderValue::from_str(&header) {
            let mut headers = HeaderMap::new();
            headers.insert("authorization", value);
            prop_assert!(Credentials::default().identify(&headers, &[], NOW).is_err());
        }
    }
}
