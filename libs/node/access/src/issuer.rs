//! JSON Web Tokens of an identity provider: whether it signed them for Clew, and what they allow.

use std::collections::{BTreeMap, BTreeSet};

use clew_model::UnixNanos;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::claims::JwtClaims;
use crate::credentials::{filter_tenants, parse_tenants};
use crate::keys::UnverifiedToken;
use crate::mapping::ClaimMapping;
use crate::{AccessDenial, Credential, Permission, SigningKeys, TenantScope};

/// How much the clock of the provider may differ, in seconds.
const LEEWAY: u64 = 60;

/// How much of a claim a refusal repeats, in characters.
const QUOTED_CHARS_MAX: usize = 300;

const DEFAULT_RIGHTS_CLAIM: &str = "clew_rights";
const DEFAULT_TENANTS_CLAIM: &str = "clew_tenants";

/// Types of tokens that a provider signs for its clients, but that do not represent a session. The
/// first two are in the header; Keycloak has the others in a claim.
const REFUSED_TYPES: [&str; 5] = ["logout+jwt", "secevent+jwt", "logout", "refresh", "offline"];

/// JSON Web Tokens of an identity provider that give access.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JwtConfig {
    /// The claim `iss` of the tokens, usually the address of the provider. Empty: no such tokens.
    pub issuer: String,
    /// The claim `aud` of tokens that are meant for Clew; one of several is enough.
    pub audience: Vec<String>,
    /// Where the provider has its public keys (JWKS): an `https://` address, or a file. Empty:
    /// Clew finds them by OpenID Connect Discovery from the issuer.
    pub keys: String,
    /// Claim that lists permissions: `write`, `read`, `mute`, `annotate`, `delete`, `operate`, `monitor`. Other words
    /// in it are ignored. `a.b` stands for `b` within `a`; keys may contain dots themselves.
    pub rights_claim: String,
    /// Permissions of tokens without that claim.
    pub rights: Vec<String>,
    /// Claim that lists the tenants of a user, or `*` for all. Values that are no valid tenant
    /// IDs are ignored.
    pub tenants_claim: String,
    /// Tenants of tokens without that claim.
    pub tenants: Vec<String>,
    /// Permissions and tenants for groups and roles, in addition to those above. Each is written
    /// like `read for shop when groups = sre`
    /// ([syntax](../operations/security.md#groups-and-roles)).
    pub mappings: Vec<String>,
}

impl Default for JwtConfig {
    fn default() -> Self {
        JwtConfig {
            issuer: String::new(),
            audience: Vec::new(),
            keys: String::new(),
            rights_claim: DEFAULT_RIGHTS_CLAIM.to_owned(),
            rights: Vec::new(),
            tenants_claim: DEFAULT_TENANTS_CLAIM.to_owned(),
            tenants: Vec::new(),
            mappings: Vec::new(),
        }
    }
}

/// A provider whose tokens give access.
#[derive(Debug, Clone)]
pub struct JwtIssuer {
    config: JwtConfig,
    /// Defaults for tokens without the claims.
    rights: BTreeSet<Permission>,
    tenants: TenantScope,
    mappings: Vec<ClaimMapping>,
    multitenancy: bool,
}

impl JwtIssuer {
    /// Validates the settings; `None` if they configure no provider.
    ///
    /// # Errors
    /// The name of a setting that cannot work, and why.
    pub fn new(
        config: &JwtConfig,
        multitenancy: bool,
    ) -> Result<Option<JwtIssuer>, (&'static str, String)> {
        let JwtConfig { issuer, audience, keys, rights, tenants, mappings, .. } = config;
        if issuer.is_empty() {
            return match (audience.is_empty(), keys.is_empty(), mappings.is_empty()) {
                (true, true, true) => Ok(None),
                _ => Err(("issuer", "empty: set the claim `iss` of the tokens".to_owned())),
            };
        }
        if audience.is_empty() {
            let message = "empty: set the claim `aud` of tokens that are meant for Clew. Otherwise, \
                           those for any other service of the provider would give access";
            return Err(("audience", message.to_owned()));
        }
        if keys.is_empty() && !issuer.contains("://") {
            let message = "empty, and the issuer is no address to discover them at: set the address \
                           that the provider calls `jwks_uri`, or a file";
            return Err(("keys", message.to_owned()));
        }
        let rights = Permission::parse_all(rights.iter().map(String::as_str));
        let rights = rights.map_err(|message| ("rights", message))?;
        let tenants = parse_tenants(tenants, false, multitenancy);
        let tenants = tenants.map_err(|message| ("tenants", message))?;
        let mappings = mappings.iter().map(|text| {
            ClaimMapping::parse(text, multitenancy)
                .map_err(|message| ("mappings", format!("{text:?}: {message}")))
        });
        let mappings = mappings.collect::<Result<_, _>>()?;
        Ok(Some(JwtIssuer { config: config.clone(), rights, tenants, mappings, multitenancy }))
    }

    /// Verifies a token and returns the credential that it stands for.
    ///
    /// # Errors
    /// An [`AccessDenial`] saying what is wrong with the token; [`AccessDenial::UnknownKey`] if
    /// newer keys may help.
    pub fn identify(
        &self,
        token: &str,
        keys: &SigningKeys,
        now: UnixNanos,
    ) -> Result<Credential, AccessDenial> {
        let token = UnverifiedToken::parse(token)?;
        // Before the signature, so that a token for another service is refused with the real cause,
        // and does not make Clew ask the provider for keys.
        self.check_issuer_and_audience(&token.claims)?;
        check_type(&token)?;
        self.build_credential(&keys.verify(&token)?, now.as_seconds())
    }

    fn check_issuer_and_audience(&self, claims: &JwtClaims) -> Result<(), AccessDenial> {
        let JwtConfig { issuer, audience, .. } = &self.config;
        let cause = if !claims.contains("iss", issuer) {
            "it is from another issuer"
        } else if !audience.iter().any(|expected| claims.contains("aud", expected)) {
            "it is meant for another service"
        } else {
            return Ok(());
        };
        let [iss, aud] = ["iss", "aud"].map(|name| match claims.get(name) {
            Some(value) => format!("`{name}` {:.QUOTED_CHARS_MAX$}", value.to_string()),
            None => format!("no `{name}`"),
        });
        Err(AccessDenial::invalid(format!(
            "{cause}: it has {iss} and {aud}, but Clew expects the issuer {issuer:?} \
             (access.jwt.issuer) and one of the audiences {audience:?} (access.jwt.audience)"
        )))
    }

    /// Checks the validity period and builds the credential.
    fn build_credential(&self, claims: &JwtClaims, now: u64) -> Result<Credential, AccessDenial> {
        let name = claims.owner();
        let invalid_time =
            |name: &str| AccessDenial::invalid(format!("`{name}` is missing or no time"));
        let time = |name: &str| {
            claims.get(name).map(|time| claim_seconds(time).ok_or_else(|| invalid_time(name)))
        };
        let end = time("exp").unwrap_or_else(|| Err(invalid_time("exp")))?;
        if end.saturating_add(LEEWAY) <= now {
            return Err(AccessDenial::Expired { name });
        }
        if time("nbf").transpose()?.is_some_and(|begin| begin > now.saturating_add(LEEWAY)) {
            return Err(AccessDenial::invalid("it is not valid yet (`nbf`)"));
        }
        Ok(Credential {
            name,
            permissions: self.resolve_permissions(claims),
            expires: Some(UnixNanos::from_seconds(end)),
            warnings: self.find_missing_claims(claims),
        })
    }

    /// A mapping with both permissions and tenants grants exactly these. All other permissions of a
    /// token apply to all of its other tenants.
    fn resolve_permissions(&self, claims: &JwtClaims) -> BTreeMap<Permission, TenantScope> {
        // Defaults apply if the claim is absent, but not if it was left out for being too large.
        let words = |claim: &str| {
            claims.words(claim).or_else(|| claims.is_distributed(claim).then(Vec::new))
        };
        // Ignore values that are meant for other services.
        let mut rights = match words(&self.config.rights_claim) {
            Some(words) => words.iter().filter_map(|word| word.parse().ok()).collect(),
            None => self.rights.clone(),
        };
        let mut tenants = match words(&self.config.tenants_claim).filter(|_| self.multitenancy) {
            Some(words) => filter_tenants(&words),
            None => self.tenants.clone(),
        };
        let mut permissions = BTreeMap::new();
        let mut grant = |rights: &BTreeSet<Permission>, tenants: &TenantScope| {
            for permission in rights {
                permissions.entry(*permission).or_insert(TenantScope::NONE).extend(tenants);
            }
        };
        for mapping in self.mappings.iter().filter(|mapping| mapping.matches(claims)) {
            match &mapping.tenants {
                None => rights.extend(&mapping.rights),
                Some(mapped) if mapping.rights.is_empty() => tenants.extend(mapped),
                Some(mapped) => grant(&mapping.rights, mapped),
            }
        }
        grant(&rights, &tenants);
        permissions
    }

    /// Warnings about claims that the settings rely on, but that the token does not have.
    fn find_missing_claims(&self, claims: &JwtClaims) -> Vec<String> {
        let JwtConfig { rights_claim, rights, tenants_claim, tenants, .. } = &self.config;
        let mut warnings = Vec::new();
        let mapped = self.mappings.iter().map(|mapping| &mapping.claim);
        let mut used = [rights_claim, tenants_claim].into_iter().chain(mapped);
        if let Some(claim) = used.find(|claim| claims.is_distributed(claim)) {
            warnings.push(format!(
                "the provider left the claim `{claim}` out of a token, so it grants nothing: have the \
                 provider send fewer groups, or use roles"
            ));
        }
        // An operator who sets a custom claim expects tokens to have it, and may have misspelled
        // it.
        for (claim, standard, setting, defaults) in [
            (rights_claim, DEFAULT_RIGHTS_CLAIM, "rights", rights),
            (tenants_claim, DEFAULT_TENANTS_CLAIM, "tenants", tenants),
        ] {
            let is_missing = claims.get(claim).is_none() && !claims.is_distributed(claim);
            if is_missing && claim != standard && !defaults.is_empty() {
                warnings.push(format!(
                    "a token has no claim `{claim}`, so access.jwt.{setting} applies: {defaults:?}"
                ));
            }
        }
        warnings
    }
}

/// Refuses logout tokens and the like, which have the same issuer, audience and key as ID tokens.
fn check_type(token: &UnverifiedToken<'_>) -> Result<(), AccessDenial> {
    let types = [token.header.typ.as_deref(), token.claims.get("typ").and_then(Value::as_str)];
    let mut types = types.into_iter().flatten().map(str::to_ascii_lowercase);
    let is_refused =
        |name: &String| REFUSED_TYPES.contains(&name.trim_start_matches("application/"));
    let instead = "send an ID token or an access token";
    if let Some(name) = types.find(is_refused) {
        return Err(AccessDenial::invalid(format!(
            "its type (`typ`) is {name:.QUOTED_CHARS_MAX$}: {instead}"
        )));
    }
    // The type is optional. Events are named by URIs (RFC 8417), unlike a custom claim of this
    // name.
    let events = token.claims.get("events").and_then(Value::as_object);
    if events.is_some_and(|events| events.keys().any(|event| event.contains(':'))) {
        return Err(AccessDenial::invalid(format!(
            "it reports a logout or another event (`events`): {instead}"
        )));
    }
    Ok(())
}

/// Some providers write times with fractions.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
fn claim_seconds(time: &Value) -> Option<u64> {
    time.as_u64().or_else(|| time.as_f64().map(|time| time as u64))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn strings(all: &[&str]) -> Vec<String> {
        all.iter().map(ToString::to_string).collect()
    }

    fn build_credential(defaults: [&[&str]; 2], claims: Value) -> Result<Credential, AccessDenial> {
        let [rights, tenants] = defaults.map(strings);
        let [issuer, keys] = ["https://id.example", "keys.json"].map(str::to_owned);
        let config = JwtConfig {
            rights_claim: "access.roles".to_owned(),
            tenants_claim: "groups".to_owned(),
            issuer,
            audience: strings(&["clew"]),
            keys,
            rights,
            tenants,
            mappings: Vec::new(),
        };
        let issuer = JwtIssuer::new(&config, true).unwrap().unwrap();
        issuer.build_credential(&serde_json::from_value(claims).unwrap(), 1_000)
    }

    #[test]
    fn claims_determine_name_and_permissions() {
        let roles = json!({"roles": ["read", "admin"]});
        let claims =
            json!({"exp": 1_000, "sub": "7", "email": "a@b", "access": roles, "groups": "a b"});
        let made = build_credential([&["write"], &["*"]], claims).unwrap();
        assert_eq!(made.name, "a@b");
        assert_eq!(
            made.permissions,
            BTreeMap::from([(Permission::Read, filter_tenants(&["a", "b"]))])
        );
        let plain =
            build_credential([&["read"], &["*"]], json!({"exp": 941.5, "sub": "7"})).unwrap();
        assert_eq!(plain.permissions, BTreeMap::from([(Permission::Read, TenantScope::All)]));
        // An empty claim overrides the defaults.
        let no_rights =
            build_credential([&["read"], &["*"]], json!({"exp": 2_000, "access.roles": []}));
        assert_eq!(no_rights.unwrap().permissions, BTreeMap::new());
        let no_tenants = build_credential([&["read"], &["*"]], json!({"exp": 2_000, "groups": []}));
        assert_eq!(
            no_tenants.unwrap().permissions,
            BTreeMap::from([(Permission::Read, TenantScope::NONE)])
        );
    }

    #[test]
    fn invalid_time_claims_are_refused() {
        for (claims, word) in [
            (json!({}), "`exp`"),
            (json!({"exp": 940}), "expired"),
            (json!({"exp": -1}), "expired"),
            (json!({"exp": "soon"}), "`exp` is missing or no time"),
            (json!({"exp": 2_000, "nbf": 1_061}), "not valid yet"),
            (json!({"exp": 2_000, "nbf": []}), "`nbf` is missing or no time"),
        ] {
            let error = build_credential([&["read"], &["*"]], claims).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }

    #[test]
    fn settings_that_would_let_others_in_are_refused() {
        let full = JwtConfig {
            issuer: "https://id.example".to_owned(),
            audience: strings(&["clew"]),
            keys: "keys.json".to_owned(),
            ..JwtConfig::default()
        };
        let wrong = |change: fn(&mut JwtConfig)| {
            let mut config = full.clone();
            change(&mut config);
            JwtIssuer::new(&config, false).unwrap_err().0
        };
        assert!(JwtIssuer::new(&full, false).unwrap().is_some());
        assert!(JwtIssuer::new(&JwtConfig::default(), false).unwrap().is_none());
        assert_eq!(wrong(|config| config.issuer.clear()), "issuer");
        assert_eq!(wrong(|config| config.audience.clear()), "audience");
        let undiscoverable =
            JwtConfig { issuer: "id".to_owned(), keys: String::new(), ..full.clone() };
        assert_eq!(JwtIssuer::new(&undiscoverable, false).unwrap_err().0, "keys");
        assert_eq!(wrong(|config| config.mappings = strings(&["read"])), "mappings");
        assert_eq!(wrong(|config| config.rights = strings(&["reed"])), "rights");
        assert_eq!(wrong(|config| config.tenants = strings(&["a"])), "tenants");
    }
}
