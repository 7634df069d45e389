//! Validation of JSON Web Tokens.

use aws_lc_rs::hmac;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair as _};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use clew_access::{
    AccessDenial, Credential, JwtConfig, JwtIssuer, Permission, SigningKeys, TenantScope,
};
use clew_model::UnixNanos;
use proptest::prelude::*;
use serde_json::{Value, json};

const NOW: UnixNanos = UnixNanos::from_seconds(1_800_000_000);

fn encode_segment(value: &Value) -> String {
    URL_SAFE_NO_PAD.encode(value.to_string())
}

fn generate_key_pair() -> EcdsaKeyPair {
    let random = SystemRandom::new();
    let made = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap();
    EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, made.as_ref()).unwrap()
}

/// The public half, as providers publish it.
fn jwk(pair: &EcdsaKeyPair, id: &str) -> Value {
    let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
    let [x, y] = [x, y].map(|number| URL_SAFE_NO_PAD.encode(number));
    json!({"kty": "EC", "crv": "P-256", "use": "sig", "kid": id, "x": x, "y": y})
}

fn key_set(keys: &[Value]) -> SigningKeys {
    SigningKeys::parse(json!({"keys": keys}).to_string().as_bytes()).unwrap()
}

fn sign(pair: &EcdsaKeyPair, header: &Value, claims: &Value) -> String {
    let signed = format!("{}.{}", encode_segment(header), encode_segment(claims));
    let signature = pair.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

fn issuer() -> JwtIssuer {
    let config = JwtConfig {
        issuer: "https://id.example".to_owned(),
        audience: vec!["clew".to_owned(), "traces".to_owned()],
        keys: "keys.json".to_owned(),
        rights: vec!["read".to_owned()],
        ..JwtConfig::default()
    };
    JwtIssuer::new(&config, false).unwrap().unwrap()
}

fn claims(change: impl FnOnce(&mut Value)) -> Value {
    let end = NOW.as_seconds() + 60;
    let mut claims = json!({"iss": "https://id.example", "aud": "clew", "exp": end, "sub": "ada"});
    change(&mut claims);
    claims
}

#[test]
fn tokens_are_for_clew_and_of_its_provider() {
    let pair = generate_key_pair();
    let keys = key_set(&[jwk(&pair, "a")]);
    let header = json!({"alg": "ES256", "kid": "a"});
    let identify = |claims: &Value| issuer().identify(&sign(&pair, &header, claims), &keys, NOW);
    let credential = identify(&claims(|_| ())).unwrap();
    assert_eq!(
        (credential.name.as_str(), credential.permissions.contains_key(&Permission::Read)),
        ("ada", true)
    );
    identify(&claims(|claims| claims["aud"] = json!(["other", "clew"]))).unwrap();
    for (claim, value, word) in [
        ("aud", json!("other"), "`aud`"),
        ("aud", json!(["clew2", "Clew"]), "`aud`"),
        ("aud", json!({}), "`aud`"),
        ("iss", json!("https://id.example/"), "`iss`"),
        ("exp", json!(NOW.as_seconds() - 60), "expired"),
        ("nbf", json!(NOW.as_seconds() + 61), "`nbf`"),
    ] {
        let error = identify(&claims(|claims| claims[claim] = value)).unwrap_err().to_string();
        assert!(error.contains(word), "{error}");
    }
    for claim in ["aud", "iss", "exp"] {
        let without = claims(|claims| drop(claims.as_object_mut().unwrap().remove(claim)));
        let error = identify(&without).unwrap_err().to_string();
        assert!(error.contains(&format!("`{claim}`")), "{error}");
    }
}

/// The algorithm of a token is chosen by the key, not by who made the token.
#[test]
fn only_the_key_of_the_provider_signs() {
    let [ours, other] = [generate_key_pair(), generate_key_pair()];
    let keys = key_set(&[jwk(&ours, "a"), json!({"kty": "oct", "kid": "b", "k": "c2VjcmV0"})]);
    assert_eq!(keys.len(), 1);
    let claims = claims(|_| ());
    let refused = |token: &str| issuer().identify(token, &keys, NOW).unwrap_err();
    let header = |alg: &str, kid: &str| json!({"alg": alg, "kid": kid});
    let is_invalid = |token: &str| matches!(refused(token), AccessDenial::Invalid { .. });

    assert!(is_invalid(&sign(&other, &header("ES256", "a"), &claims)));
    assert_eq!(refused(&sign(&ours, &header("ES256", "c"), &claims)), AccessDenial::UnknownKey);
    for alg in ["none", "NONE", "ES384", "RS256", "EdDSA", "HS256"] {
        assert!(is_invalid(&sign(&ours, &header(alg, "a"), &claims)), "{alg}");
        let unsigned =
            format!("{}.{}.", encode_segment(&header(alg, "a")), encode_segment(&claims));
        assert!(is_invalid(&unsigned), "{alg}");
    }
    // The public key as a shared secret.
    let signed = format!("{}.{}", encode_segment(&header("HS256", "a")), encode_segment(&claims));
    for secret in [ours.public_key().as_ref(), jwk(&ours, "a").to_string().as_bytes()] {
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, secret), signed.as_bytes());
        assert!(is_invalid(&format!("{signed}.{}", URL_SAFE_NO_PAD.encode(tag))));
    }
    // A key that comes with the token.
    let mut own = header("ES256", "a");
    own["jwk"] = jwk(&other, "a");
    assert!(is_invalid(&sign(&other, &own, &claims)));
    // Other claims under the same signature.
    let good = sign(&ours, &header("ES256", "a"), &claims);
    let [head, _, signature] = good.split('.').collect::<Vec<_>>()[..] else { panic!() };
    let changed =
        encode_segment(&json!({"iss": "https://id.example", "aud": "clew", "exp": u64::MAX}));
    assert!(is_invalid(&format!("{head}.{changed}.{signature}")));
    assert!(issuer().identify(&good, &keys, NOW).is_ok());
}

#[test]
fn keys_that_sign_nothing_are_left_out() {
    let pair = generate_key_pair();
    let with = |name: &str, value: Value| {
        let mut key = jwk(&pair, "a");
        key[name] = value;
        SigningKeys::parse(json!({"keys": [key, 7, {"kty": "new"}]}).to_string().as_bytes())
    };
    assert_eq!(with("key_ops", json!(["verify", "encrypt"])).unwrap().len(), 1);
    assert_eq!(with("alg", json!("ES256")).unwrap().len(), 1);
    for (name, value) in [
        ("use", json!("enc")),
        ("key_ops", json!(["encrypt", "wrapKey"])),
        ("key_ops", json!(["deriveKey"])),
        ("alg", json!("ES384")),
        ("alg", json!("ECDH-ES")),
        ("crv", json!("P-521")),
        ("x", json!("!")),
    ] {
        assert!(with(name, value).is_err(), "{name}");
    }
    for text in ["", "[]", "{}", "{\"keys\": {}}", "{\"keys\": []}"] {
        assert!(SigningKeys::parse(text.as_bytes()).is_err(), "{text}");
    }
    // One without a name is for tokens that name none.
    let mut nameless = jwk(&pair, "");
    nameless.as_object_mut().unwrap().remove("kid");
    let keys = key_set(&[nameless]);
    let token = sign(&pair, &json!({"alg": "ES256"}), &claims(|_| ()));
    assert!(issuer().identify(&token, &keys, NOW).is_ok());
}

#[test]
fn denial_names_actual_and_expected_claims() {
    // Without any keys: the cause is reported even if another provider signed the token.
    let refuse = |claims: Value| {
        let token = sign(&generate_key_pair(), &json!({"alg": "ES256", "kid": "other"}), &claims);
        issuer().identify(&token, &SigningKeys::default(), NOW).unwrap_err().to_string()
    };
    for (claims, came) in [
        (json!({"iss": "https://id.example", "aud": "account"}), r#"`aud` "account""#),
        (json!({"iss": "https://id.example", "client_id": "clew"}), "no `aud`"),
        (
            json!({"iss": "https://sts.example/", "aud": ["a"]}),
            r#""https://sts.example/" and `aud` ["a"]"#,
        ),
        (json!({"iss": "a\nb".repeat(9_000), "aud": "x".repeat(9_000)}), r#""a\nba"#),
    ] {
        let error = refuse(claims);
        for part in [came, r#"issuer "https://id.example""#, r#"["clew", "traces"]"#] {
            assert!(error.contains(part) && error.len() < 1_000, "{error}");
        }
    }
}

#[test]
fn logout_tokens_are_refused() {
    let pair = generate_key_pair();
    let keys = key_set(&[jwk(&pair, "a")]);
    let logout = json!({"http://schemas.openid.net/event/backchannel-logout": {}});
    for (typ, claim, value, is_accepted) in [
        ("JWT", "typ", json!("ID"), true),
        ("at+jwt", "typ", json!("Bearer"), true),
        ("JWT", "events", json!({"summit": "speaker"}), true),
        ("JWT", "events", logout, false),
        ("logout+jwt", "sid", json!("1"), false),
        ("application/Logout+JWT", "sid", json!("1"), false),
        ("secevent+jwt", "sid", json!("1"), false),
        ("JWT", "typ", json!("Logout"), false),
        ("JWT", "typ", json!("Refresh"), false),
    ] {
        let header = json!({"alg": "ES256", "kid": "a", "typ": typ});
        let token = sign(&pair, &header, &claims(|claims| claims[claim] = value));
        let result = issuer().identify(&token, &keys, NOW);
        assert_eq!(result.is_ok(), is_accepted, "{typ}, {claim}: {result:?}");
    }
}

/// The owner of a token with the claims `extra`, with multitenancy and these settings.
fn sign_in(settings: &Value, extra: &Value) -> Credential {
    let mut config = json!(JwtConfig::default());
    let provider = json!({"issuer": "https://id.example", "audience": ["clew"]});
    let merge = |all: &mut Value, more: &Value| {
        all.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    };
    merge(&mut config, &provider);
    merge(&mut config, settings);
    let issuer = JwtIssuer::new(&serde_json::from_value(config).unwrap(), true).unwrap().unwrap();
    let pair = generate_key_pair();
    let keys = key_set(&[jwk(&pair, "a")]);
    let token = sign(&pair, &json!({"alg": "ES256"}), &claims(|claims| merge(claims, extra)));
    issuer.identify(&token, &keys, NOW).unwrap()
}

/// Such as `read:a,b delete:a`.
fn format_permissions(credential: &Credential) -> String {
    let permissions = credential.permissions.iter().map(|(permission, tenants)| {
        let tenants = match tenants {
            TenantScope::All => vec!["*"],
            TenantScope::Only(ids) => ids.iter().map(|id| id.as_str()).collect(),
        };
        format!("{}:{}", permission.as_str(), tenants.join(","))
    });
    permissions.collect::<Vec<_>>().join(" ")
}

#[test]
fn tenants_are_found_where_providers_put_them() {
    for (claim, extra, expected, warning) in [
        ("kubernetes.io.namespace", json!({"kubernetes.io": {"namespace": "shop"}}), "shop", None),
        ("a.b.c.d.e", json!({"a.b.c": {}, "a": {"b.c": {"d.e": "shop"}}}), "shop", None),
        (
            "https://a.example/app.teams",
            json!({"https://a.example/app": {"teams": ["a"]}}),
            "a",
            None,
        ),
        ("groups", json!({"groups": ["Domain Users", "/shop", "billing", null]}), "billing", None),
        ("groups", json!({"groups": ["Domain Users"]}), "", None),
        ("custom:tenants", json!({"custom:tenants": "a, b"}), "a,b", None),
        ("org", json!({"org": 42}), "42", None),
        ("org", json!({"org": {"id": "a"}}), "", None),
        (
            "groups",
            json!({"_claim_names": {"groups": "src1"}}),
            "",
            Some("left the claim `groups` out"),
        ),
        ("groups", json!({"hasgroups": true}), "", Some("left the claim `groups` out")),
        ("grops", json!({"groups": ["a"]}), "*", Some("no claim `grops`, so access.jwt.tenants")),
        ("clew_tenants", json!({}), "*", None),
    ] {
        let settings = json!({"rights": ["read"], "tenants": ["*"], "tenants_claim": claim});
        let credential = sign_in(&settings, &extra);
        let (permissions, warnings) = (format_permissions(&credential), &credential.warnings);
        assert_eq!(permissions, format!("read:{expected}"), "{claim} in {extra}");
        assert_eq!(warnings.len(), usize::from(warning.is_some()), "{warnings:?}");
        assert!(warning.is_none_or(|text| warnings[0].contains(text)), "{warnings:?}");
    }
}

#[test]
fn groups_and_roles_are_mapped() {
    let settings = json!({"mappings": [
        "read when realm_access.roles = clew-read",
        "read when roles = Traces.Read",
        "read when permissions = read:traces",
        "write when scope = traces/write",
        "for shop when groups = /shop",
        "read for * when groups = Domain Users",
        "delete for billing when cognito:groups = Admins",
        "write for shop when kubernetes.io.namespace = shop-eu",
    ]});
    for (extra, expected) in [
        (json!({}), ""),
        (json!({"realm_access": {"roles": ["x", "clew-read"]}, "groups": ["/shop"]}), "read:shop"),
        (
            json!({"roles": ["Traces.Read"], "clew_tenants": ["a"], "groups": "/shop"}),
            "read:a,shop",
        ),
        (json!({"permissions": ["read:traces"]}), "read:"),
        (json!({"scope": "openid traces/write", "groups": ["/shop"]}), "write:shop"),
        (json!({"kubernetes.io": {"namespace": "shop-eu"}}), "write:shop"),
        // The tenants of one mapping do not widen the permissions of another.
        (json!({"groups": "Domain Users", "cognito:groups": ["Admins"]}), "read:* delete:billing"),
        (json!({"groups": ["Domain Users"], "clew_rights": ["delete"]}), "read:* delete:"),
        (json!({"groups": ["/shop"], "cognito:groups": ["Admins"]}), "delete:billing"),
        // Similar values, and the right value in another claim.
        (json!({"cognito:groups": "Former Admins", "roles": ["traces.read", "clew-read"]}), ""),
    ] {
        assert_eq!(format_permissions(&sign_in(&settings, &extra)), expected, "{extra}");
    }
}

proptest! {
    #[test]
    fn arbitrary_tokens_and_keys_do_not_panic(token in "[\\PC.]{0,60}", keys in ".{0,60}") {
        let _ = SigningKeys::parse(keys.as_bytes());
        prop_assert!(issuer().identify(&token, &SigningKeys::default(), NOW).is_err());
    }
}
