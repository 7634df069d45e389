//! JSON Web Tokens of an identity provider: whether it signed them for Clew, and what they allow.

use std::collections::BTreeSet;

use clew_model::UnixNanos;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::credentials::{NAME_BYTES_MAX, tenants_of};
use crate::{Credential, Denial, Keys, Right, Tenants};

/// How much the clock of the provider may differ, in seconds.
const LEEWAY: u64 = 60;

/// Which claim is the name of somebody: the first that there is.
const NAMES: [&str; 4] = ["email", "preferred_username", "client_id", "sub"];

/// JSON Web Tokens of an identity provider that give access.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct JwtConfig {
    /// The claim `iss` of the tokens, usually the address of the provider. Empty: no such tokens.
    pub issuer: String,
    /// The claim `aud` of tokens that are meant for Clew; one of several is enough.
    pub audience: Vec<String>,
    /// Where the provider has its public keys (JWKS): an `https://` address, or a file.
    pub keys: String,
    /// Claim that lists the rights of somebody: `write`, `read`, `delete`, `operate`. Other words
    /// in it are ignored. `a.b` stands for `b` within `a`.
    pub rights_claim: String,
    /// Rights of tokens without that claim.
    pub rights: Vec<String>,
    /// Claim that lists the tenants of somebody, or `*` for all.
    pub tenants_claim: String,
    /// Tenants of tokens without that claim.
    pub tenants: Vec<String>,
}

impl Default for JwtConfig {
    fn default() -> Self {
        JwtConfig {
            issuer: String::new(),
            audience: Vec::new(),
            keys: String::new(),
            rights_claim: "clew_rights".to_owned(),
            rights: Vec::new(),
            tenants_claim: "clew_tenants".to_owned(),
            tenants: Vec::new(),
        }
    }
}

/// A provider whose tokens give access.
#[derive(Debug, Clone)]
pub struct Issuer {
    config: JwtConfig,
    /// Of tokens that do not say it.
    rights: BTreeSet<Right>,
    tenants: Tenants,
    multitenancy: bool,
}

impl Issuer {
    /// The provider that the settings name, if they do.
    ///
    /// # Errors
    /// The name of a setting that cannot work, and why.
    pub fn new(
        config: &JwtConfig,
        multitenancy: bool,
    ) -> Result<Option<Issuer>, (&'static str, String)> {
        let JwtConfig { issuer, audience, keys, rights, tenants, .. } = config;
        if issuer.is_empty() {
            return match (audience.is_empty(), keys.is_empty()) {
                (true, true) => Ok(None),
                _ => Err(("issuer", "empty: set the claim `iss` of the tokens".to_owned())),
            };
        }
        if audience.is_empty() {
            let message = "empty: set the claim `aud` of tokens that are meant for Clew. Otherwise, \
                           those for any other service of the provider would give access";
            return Err(("audience", message.to_owned()));
        }
        if keys.is_empty() {
            let message = "empty: set the address that the provider calls `jwks_uri`, or a file";
            return Err(("keys", message.to_owned()));
        }
        let rights = rights.iter().map(|right| {
            right
                .parse()
                .map_err(|message| ("rights", format!("unknown right {right:?}: {message}")))
        });
        let rights = rights.collect::<Result<BTreeSet<Right>, _>>()?;
        let tenants = tenants_of(tenants, false, multitenancy);
        let tenants = tenants.map_err(|message| ("tenants", message))?;
        Ok(Some(Issuer { config: config.clone(), rights, tenants, multitenancy }))
    }

    /// Who the provider says that the owner of a token is.
    ///
    /// # Errors
    /// A [`Denial`] saying what is wrong with the token; [`Denial::UnknownKey`] if newer keys may
    /// help.
    pub fn identify(&self, token: &str, keys: &Keys, now: UnixNanos) -> Result<Credential, Denial> {
        let claims = keys.open(token, &self.config)?;
        self.credential(&claims, now.as_seconds())
    }

    /// What the owner of a token with these claims may do.
    fn credential(&self, claims: &Map<String, Value>, now: u64) -> Result<Credential, Denial> {
        let text = |name: &&str| claims.get(*name).and_then(Value::as_str);
        let name = shown(NAMES.iter().find_map(text).unwrap_or("somebody"));
        let odd = |name: &str| Denial::invalid(format!("`{name}` is missing or no time"));
        let time = |name: &str| claims.get(name).map(|time| seconds(time).ok_or_else(|| odd(name)));
        let end = time("exp").unwrap_or_else(|| Err(odd("exp")))?;
        if end.saturating_add(LEEWAY) <= now {
            return Err(Denial::Expired { name });
        }
        if time("nbf").transpose()?.is_some_and(|begin| begin > now.saturating_add(LEEWAY)) {
            return Err(Denial::invalid("it is not valid yet (`nbf`)"));
        }
        // Words for other services are none of our business.
        let rights = match find(claims, &self.config.rights_claim) {
            Some(claim) => words(claim).iter().filter_map(|word| word.parse().ok()).collect(),
            None => self.rights.clone(),
        };
        let claim = &self.config.tenants_claim;
        let tenants = match find(claims, claim).filter(|_| self.multitenancy) {
            Some(found) => tenants_of(&words(found), false, true)
                .map_err(|reason| Denial::invalid(format!("`{claim}`: {reason}")))?,
            None => self.tenants.clone(),
        };
        Ok(Credential { name, rights, tenants, expires: Some(UnixNanos::from_seconds(end)) })
    }
}

/// A name for logs and messages.
fn shown(name: &str) -> String {
    let clean = name.chars().map(|c| if c.is_control() { ' ' } else { c });
    clean.take(NAME_BYTES_MAX).collect()
}

/// Some providers write times with fractions.
#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
fn seconds(time: &Value) -> Option<u64> {
    time.as_u64().or_else(|| time.as_f64().map(|time| time as u64))
}

/// A claim by its name, or by the way to it: some providers have `resource_access.clew.roles`.
fn find<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    claims.get(name).or_else(|| {
        let (first, rest) = name.split_once('.')?;
        find(claims.get(first)?.as_object()?, rest)
    })
}

/// A list, or a text with spaces as in `scope`.
fn words(claim: &Value) -> Vec<String> {
    match claim {
        Value::String(text) => text.split_whitespace().map(str::to_owned).collect(),
        Value::Array(items) => items.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn texts(all: &[&str]) -> Vec<String> {
        all.iter().map(ToString::to_string).collect()
    }

    fn credential(defaults: [&[&str]; 2], claims: Value) -> Result<Credential, Denial> {
        let [rights, tenants] = defaults.map(texts);
        let [issuer, keys] = ["https://id.example", "keys.json"].map(str::to_owned);
        let config = JwtConfig {
            rights_claim: "access.roles".to_owned(),
            tenants_claim: "groups".to_owned(),
            issuer,
            audience: texts(&["clew"]),
            keys,
            rights,
            tenants,
        };
        let issuer = Issuer::new(&config, true).unwrap().unwrap();
        issuer.credential(claims.as_object().unwrap(), 1_000)
    }

    #[test]
    fn a_token_says_who_may_do_what() {
        let roles = json!({"roles": ["read", "admin"]});
        let claims =
            json!({"exp": 1_000, "sub": "7", "email": "a@b", "access": roles, "groups": "a b"});
        let made = credential([&["write"], &["*"]], claims).unwrap();
        assert_eq!((&*made.name, made.rights), ("a@b", BTreeSet::from([Right::Read])));
        assert!(matches!(made.tenants, Tenants::Only(tenants) if tenants.len() == 2));
        let plain = credential([&["read"], &["*"]], json!({"exp": 941.5, "sub": "7"})).unwrap();
        assert_eq!((plain.rights, plain.tenants), (BTreeSet::from([Right::Read]), Tenants::All));
        // An empty claim is an answer, too.
        let claims = json!({"exp": 2_000, "access.roles": [], "groups": []});
        let nothing = credential([&["read"], &["*"]], claims).unwrap();
        assert_eq!(nothing.rights, BTreeSet::new());
        assert_eq!(nothing.tenants, Tenants::Only(BTreeSet::new()));
    }

    #[test]
    fn what_is_not_valid_is_refused() {
        for (claims, word) in [
            (json!({}), "`exp`"),
            (json!({"exp": 940}), "expired"),
            (json!({"exp": -1}), "expired"),
            (json!({"exp": "soon"}), "`exp` is missing or no time"),
            (json!({"exp": 2_000, "nbf": 1_061}), "not valid yet"),
            (json!({"exp": 2_000, "nbf": []}), "`nbf` is missing or no time"),
            (json!({"exp": 2_000, "groups": ["a/b"]}), "`groups`: invalid tenant"),
        ] {
            let error = credential([&["read"], &["*"]], claims).unwrap_err().to_string();
            assert!(error.contains(word), "{error}");
        }
    }

    #[test]
    fn settings_that_would_let_others_in_are_refused() {
        let full = JwtConfig {
            issuer: "https://id.example".to_owned(),
            audience: texts(&["clew"]),
            keys: "keys.json".to_owned(),
            ..JwtConfig::default()
        };
        let wrong = |change: fn(&mut JwtConfig)| {
            let mut config = full.clone();
            change(&mut config);
            Issuer::new(&config, false).unwrap_err().0
        };
        assert!(Issuer::new(&full, false).unwrap().is_some());
        assert!(Issuer::new(&JwtConfig::default(), false).unwrap().is_none());
        assert_eq!(wrong(|config| config.issuer.clear()), "issuer");
        assert_eq!(wrong(|config| config.audience.clear()), "audience");
        assert_eq!(wrong(|config| config.keys.clear()), "keys");
        assert_eq!(wrong(|config| config.rights = texts(&["reed"])), "rights");
        assert_eq!(wrong(|config| config.tenants = texts(&["a"])), "tenants");
    }
}
