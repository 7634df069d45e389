//! The public keys of an identity provider (JWKS, RFC 7517), and the tokens that they sign. The
//! crate `jsonwebtoken` reads and verifies both.

use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::jwk::{
    AlgorithmParameters, CommonParameters, EllipticCurve, Jwk, KeyAlgorithm, KeyOperations,
    PublicKeyUse,
};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, DecodingKeyKind, Header, Validation};
use serde::Deserialize;
use serde_json::Value;

use crate::AccessDenial;
use crate::claims::JwtClaims;

/// A token whose signature has not been checked. Its claims can be a reason to refuse it, but not
/// to accept it.
pub(crate) struct UnverifiedToken<'a> {
    text: &'a str,
    pub(crate) header: Header,
    pub(crate) claims: JwtClaims,
}

impl UnverifiedToken<'_> {
    pub(crate) fn parse(text: &str) -> Result<UnverifiedToken<'_>, AccessDenial> {
        let token = jsonwebtoken::dangerous::insecure_decode(text).map_err(to_denial)?;
        Ok(UnverifiedToken { text, header: token.header, claims: token.claims })
    }
}

/// The keys that sign tokens.
#[derive(Debug, Default)]
pub struct SigningKeys(Vec<SigningKey>);

#[derive(Debug)]
struct SigningKey {
    id: Option<String>,
    /// The key determines the allowed algorithms. The header of a token is not trusted.
    algorithms: Vec<Algorithm>,
    public: DecodingKey,
}

/// What is wrong with a set of keys.
#[derive(Debug, thiserror::Error)]
pub enum JwksError {
    #[error("invalid set of keys (JWKS): {0}")]
    Json(serde_json::Error),
    #[error("it contains no public key for signatures")]
    Empty,
}

/// Keys are parsed one by one, so that an unsupported key does not invalidate the set.
#[derive(Deserialize)]
struct JwksDocument {
    keys: Vec<Value>,
}

impl SigningKeys {
    /// Reads a set of keys. Those that cannot check signatures are left out.
    ///
    /// # Errors
    /// [`JwksError`] if none is left.
    pub fn parse(text: &[u8]) -> Result<SigningKeys, JwksError> {
        let set: JwksDocument = serde_json::from_slice(text).map_err(JwksError::Json)?;
        let keys = set
            .keys
            .into_iter()
            .filter_map(|key| SigningKey::from_jwk(serde_json::from_value(key).ok()?));
        let keys: Vec<SigningKey> = keys.collect();
        if keys.is_empty() { Err(JwksError::Empty) } else { Ok(SigningKeys(keys)) }
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The claims of a token that one of the keys has signed. The caller checks them: the crate
    /// would read the system's clock, and does not tell which values it found.
    ///
    /// # Errors
    /// [`AccessDenial::UnknownKey`] if it was signed with another key, [`AccessDenial::Invalid`] if
    /// it is not valid.
    pub(crate) fn verify(&self, token: &UnverifiedToken<'_>) -> Result<JwtClaims, AccessDenial> {
        let header = &token.header;
        if header.crit.is_some() {
            return Err(AccessDenial::invalid("it needs an unknown extension (`crit`)"));
        }
        let key = self.find(header.kid.as_deref()).ok_or(AccessDenial::UnknownKey)?;
        let algorithms = key.algorithms.clone();
        let mut validation = Validation {
            algorithms,
            validate_exp: false,
            validate_aud: false,
            ..Validation::default()
        };
        validation.required_spec_claims.clear();
        Ok(jsonwebtoken::decode(token.text, &key.public, &validation).map_err(to_denial)?.claims)
    }

    /// A token need not name the key if there is only one.
    fn find(&self, id: Option<&str>) -> Option<&SigningKey> {
        match id {
            Some(_) => self.0.iter().find(|key| key.id.as_deref() == id),
            None => self.0.first().filter(|_| self.0.len() == 1),
        }
    }
}

impl SigningKey {
    fn from_jwk(jwk: Jwk) -> Option<SigningKey> {
        let public = without_padding(DecodingKey::from_jwk(&jwk).ok()?);
        let Jwk { common, algorithm } = jwk;
        let mut algorithms = supported_algorithms(&algorithm).to_vec();
        if let Some(only) = common.key_algorithm {
            algorithms.retain(|algorithm| KeyAlgorithm::from(*algorithm) == only);
        }
        let is_usable = is_for_signatures(&common) && !algorithms.is_empty();
        is_usable.then_some(SigningKey { id: common.key_id, algorithms, public })
    }
}

/// A key can state its purpose in `use`, in `key_ops`, in both or in neither.
fn is_for_signatures(key: &CommonParameters) -> bool {
    let operations = key.key_operations.as_deref().unwrap_or_default();
    let signs = |operation: &KeyOperations| {
        matches!(operation, KeyOperations::Verify | KeyOperations::Sign)
    };
    key.public_key_use.as_ref().is_none_or(|purpose| *purpose == PublicKeyUse::Signature)
        && (operations.is_empty() || operations.iter().any(signs))
}

fn supported_algorithms(key: &AlgorithmParameters) -> &'static [Algorithm] {
    match key {
        AlgorithmParameters::RSA(_) => AlgorithmFamily::Rsa.algorithms(),
        AlgorithmParameters::EllipticCurve(key) => match key.curve {
            EllipticCurve::P256 => &[Algorithm::ES256],
            EllipticCurve::P384 => &[Algorithm::ES384],
            _ => &[],
        },
        AlgorithmParameters::OctetKeyPair(key) if key.curve == EllipticCurve::Ed25519 => {
            &[Algorithm::EdDSA]
        }
        // This includes shared secrets: anyone who can read one can sign with it.
        _ => &[],
    }
}

/// Some providers write the numbers of RSA keys with a leading zero, which the verifier rejects.
fn without_padding(key: DecodingKey) -> DecodingKey {
    let DecodingKeyKind::RsaModulusExponent { n, e } = key.kind() else { return key };
    let [n, e] =
        [n, e].map(|number| &number[number.iter().take_while(|byte| **byte == 0).count()..]);
    DecodingKey::from_rsa_raw_components(n, e)
}

fn to_denial(error: Error) -> AccessDenial {
    match error.kind() {
        ErrorKind::InvalidSignature => AccessDenial::invalid("its signature is wrong"),
        ErrorKind::InvalidAlgorithm => {
            AccessDenial::invalid("its key is not for this algorithm (`alg`)")
        }
        _ => AccessDenial::invalid("it cannot be read, or has an unknown algorithm (`alg`)"),
    }
}
