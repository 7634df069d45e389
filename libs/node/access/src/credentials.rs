//! Authentication against the access file, and authorization.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clew_model::time::parse_timestamp;
use clew_model::{TenantId, UnixNanos};
use http::header::AUTHORIZATION;
use http::{HeaderMap, HeaderName, HeaderValue};
use jiff::fmt::temporal::Pieces;

use crate::claims::NAME_BYTES_MAX;
use crate::file::AuthMethod;
use crate::{
    AccessDenial, AccessFileError, AccessRequirement, CredentialEntry, Permission, TokenHash,
};

/// The header that names tenants.
const TENANT_HEADER: HeaderName = HeaderName::from_static(clew_model::TENANT_HEADER);

/// Stands for all tenants.
const ALL: &str = "*";

/// How much of the names in a certificate is shown, in characters.
const NAMES_SHOWN_MAX: usize = 200;

/// The credentials of the access file, indexed by token hash or certificate name.
#[derive(Debug, Default)]
pub struct Credentials {
    by_auth_method: HashMap<AuthMethod, Arc<Credential>>,
}

/// An authenticated identity and its permissions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credential {
    /// The name for logs and messages.
    pub name: String,
    /// The tenants that each permission applies to.
    pub permissions: BTreeMap<Permission, TenantScope>,
    /// The expiry time.
    pub expires: Option<UnixNanos>,
    /// What the operator should know about how a token got these permissions.
    pub warnings: Vec<String>,
}

/// The tenants that a credential is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TenantScope {
    /// All, including future ones.
    All,
    /// Only the listed tenants.
    Only(BTreeSet<TenantId>),
}

impl TenantScope {
    /// No tenant at all.
    pub(crate) const NONE: TenantScope = TenantScope::Only(BTreeSet::new());

    /// Adds the tenants of `other`.
    pub(crate) fn extend(&mut self, other: &TenantScope) {
        match (&mut *self, other) {
            (TenantScope::All, _) => {}
            (_, TenantScope::All) => *self = TenantScope::All,
            (TenantScope::Only(own), TenantScope::Only(more)) => own.extend(more.iter().cloned()),
        }
    }
}

impl Credentials {
    /// Checks the entries of a file, for a process with or without multitenancy.
    ///
    /// # Errors
    /// [`AccessFileError`] naming the credential and the fix.
    pub fn new(
        entries: &[CredentialEntry],
        multitenancy: bool,
    ) -> Result<Credentials, AccessFileError> {
        let mut by_auth_method = HashMap::new();
        for (at, entry) in entries.iter().enumerate() {
            let entry_error =
                |message: String| AccessFileError::for_entry(at + 1, &entry.name, message);
            let credential = Credential::from_entry(entry, multitenancy).map_err(entry_error)?;
            let method = entry.auth_method().map_err(|message| entry_error(message.to_owned()))?;
            if by_auth_method.insert(method, Arc::new(credential)).is_some() {
                return Err(entry_error(
                    "another entry has the same token or certificate".to_owned(),
                ));
            }
        }
        Ok(Credentials { by_auth_method })
    }

    /// The number of entries.
    pub fn len(&self) -> usize {
        self.by_auth_method.len()
    }

    /// Whether there are no credentials.
    pub fn is_empty(&self) -> bool {
        self.by_auth_method.is_empty()
    }

    /// Whether any entry authenticates by client certificate.
    pub fn has_certificates(&self) -> bool {
        self.by_auth_method.keys().any(|method| matches!(method, AuthMethod::Certificate(_)))
    }

    /// Authenticates a request by its headers or, if they have no credentials, by the `names` in
    /// the client certificate.
    ///
    /// # Errors
    /// [`AccessDenial`] if no valid credential matches.
    pub fn identify(
        &self,
        headers: &HeaderMap,
        names: &[String],
        now: UnixNanos,
    ) -> Result<Arc<Credential>, AccessDenial> {
        let by_token =
            |token: &str| self.by_auth_method.get(&AuthMethod::Token(TokenHash::from_token(token)));
        let credential = match PresentedCredential::from_headers(headers) {
            Ok(PresentedCredential::Bearer(token)) => by_token(&token).ok_or(AccessDenial::Unknown),
            Ok(PresentedCredential::Basic { user, password }) => {
                let found = by_token(&password).filter(|credential| credential.name == user);
                found.ok_or(AccessDenial::Unknown)
            }
            Err(AccessDenial::Missing) if !names.is_empty() => self.find_by_certificate(names),
            Err(denial) => Err(denial),
        }?;
        if credential.expires.is_some_and(|end| end <= now) {
            return Err(AccessDenial::Expired { name: credential.name.clone() });
        }
        Ok(credential.clone())
    }

    fn find_by_certificate(&self, names: &[String]) -> Result<&Arc<Credential>, AccessDenial> {
        let methods = names.iter().cloned().map(AuthMethod::Certificate);
        let mut found = methods.filter_map(|method| self.by_auth_method.get(&method));
        let first = found
            .next()
            .ok_or_else(|| AccessDenial::UnknownCertificate { names: format_names(names) })?;
        // Which one is meant must not depend on the order of names.
        if found.all(|other| Arc::ptr_eq(first, other)) {
            Ok(first)
        } else {
            Err(AccessDenial::Ambiguous { names: format_names(names) })
        }
    }
}

/// Names of a certificate for a message.
fn format_names(names: &[String]) -> String {
    names.join(", ").chars().filter(|c| !c.is_control()).take(NAMES_SHOWN_MAX).collect()
}

/// The bearer token in `Authorization`, if there is one.
pub(crate) fn bearer_token(headers: &HeaderMap) -> Option<String> {
    match PresentedCredential::from_headers(headers) {
        Ok(PresentedCredential::Bearer(token)) => Some(token),
        _ => None,
    }
}

/// The text of a header, unless it is repeated with different values. Some versions of Grafana send
/// the headers of a data source twice on gRPC streams.
pub(crate) fn single_value<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    let mut values = headers.get_all(name).iter();
    let first = values.next()?;
    first.to_str().ok().filter(|_| values.all(|other| other == first)).map(str::trim)
}

/// The contents of the `Authorization` header.
enum PresentedCredential {
    Bearer(String),
    Basic { user: String, password: String },
}

impl PresentedCredential {
    fn from_headers(headers: &HeaderMap) -> Result<PresentedCredential, AccessDenial> {
        if !headers.contains_key(AUTHORIZATION) {
            return Err(AccessDenial::Missing);
        }
        let text = single_value(headers, &AUTHORIZATION);
        let (scheme, rest) =
            text.and_then(|text| text.split_once(' ')).ok_or(AccessDenial::Malformed)?;
        if scheme.eq_ignore_ascii_case("bearer") {
            return Ok(PresentedCredential::Bearer(rest.trim().to_owned()));
        }
        if !scheme.eq_ignore_ascii_case("basic") {
            return Err(AccessDenial::Malformed);
        }
        let decoded = STANDARD.decode(rest.trim()).ok().and_then(|all| String::from_utf8(all).ok());
        let pair = decoded.as_deref().and_then(|pair| pair.split_once(':'));
        let (user, password) = pair.ok_or(AccessDenial::Malformed)?;
        Ok(PresentedCredential::Basic { user: user.to_owned(), password: password.to_owned() })
    }
}

impl Credential {
    fn from_entry(entry: &CredentialEntry, multitenancy: bool) -> Result<Credential, String> {
        let CredentialEntry { name, rights, tenants, expires, .. } = entry;
        let is_name = !name.is_empty() && name.len() <= NAME_BYTES_MAX;
        if !is_name || name.contains(|c: char| c == ':' || c.is_control()) {
            return Err(format!(
                "invalid name: use 1 to {NAME_BYTES_MAX} characters, without colons"
            ));
        }
        if rights.is_empty() {
            return Err(
                "no rights: list some of write, read, delete, mute, annotate, operate and monitor"
                    .to_owned(),
            );
        }
        let expires = expires.as_deref().map(parse_expiry).transpose()?;
        let needs_tenants = rights.iter().any(|permission| permission.requires_tenants());
        // An operator without a list of tenants operates the whole cluster.
        let tenants = if tenants.is_empty() && !needs_tenants {
            TenantScope::All
        } else {
            parse_tenants(tenants, needs_tenants, multitenancy)?
        };
        let permissions = rights.iter().map(|permission| (*permission, tenants.clone())).collect();
        Ok(Credential { name: name.clone(), permissions, expires, warnings: Vec::new() })
    }

    /// Checks that this credential meets the requirement. If the request names no tenant and the
    /// credential has exactly one, sets the tenant header to it.
    ///
    /// # Errors
    /// An [`AccessDenial`] saying what the credential lacks.
    pub fn authorize(
        &self,
        requirement: AccessRequirement,
        headers: &mut HeaderMap,
    ) -> Result<(), AccessDenial> {
        let (AccessRequirement::Tenant(permission) | AccessRequirement::Cluster(permission)) =
            requirement
        else {
            return Ok(());
        };
        let granted = self.permissions.iter().filter(|(own, _)| own.includes(permission));
        let tenants = granted.map(|(_, tenants)| Cow::Borrowed(tenants)).reduce(|mut all, more| {
            all.to_mut().extend(&more);
            all
        });
        let tenants = tenants.ok_or_else(|| AccessDenial::MissingPermission {
            name: self.name.clone(),
            permission,
        })?;
        let (AccessRequirement::Tenant(_), TenantScope::Only(own)) = (requirement, &*tenants)
        else {
            return Ok(());
        };
        if own.is_empty() {
            return Err(AccessDenial::NoTenant { name: self.name.clone() });
        }
        // Check every tenant in every header, so that it does not matter which one is used later.
        let given = headers.get_all(TENANT_HEADER).into_iter();
        let given = given.flat_map(|value| value.as_bytes().split(|byte| *byte == b'|'));
        let mut named = given.filter(|id| !id.is_empty()).peekable();
        let is_own = |id: &[u8]| own.iter().any(|own| own.as_str().as_bytes() == id);
        if named.peek().is_some() {
            if named.all(is_own) {
                return Ok(());
            }
            let own = own.iter().map(TenantId::as_str).collect::<Vec<_>>().join(", ");
            return Err(AccessDenial::Tenant { name: self.name.clone(), own });
        }
        drop(named);
        // With several tenants, the client has to name one, as without access control.
        if let (Some(tenant), 1) = (own.first(), own.len())
            && let Ok(value) = HeaderValue::from_str(tenant.as_str())
        {
            headers.insert(TENANT_HEADER, value);
        }
        Ok(())
    }
}

fn parse_expiry(text: &str) -> Result<UnixNanos, String> {
    if let Ok(end) = parse_timestamp(text) {
        return Ok(end);
    }
    // Times beyond its range, such as the year 9999, are a way to say "never".
    match Pieces::parse(text.trim()).map(|end| end.date().year()) {
        Ok(..=1970) => Ok(UnixNanos(0)),
        Ok(2554..) => Ok(UnixNanos(u64::MAX)),
        _ => Err("invalid expires: use a time such as 2027-01-31T00:00:00Z".to_owned()),
    }
}

/// The tenants among `names`. The rest is ignored: providers list groups that have nothing to do
/// with Clew.
pub(crate) fn filter_tenants(names: &[impl AsRef<str>]) -> TenantScope {
    let names = || names.iter().map(AsRef::as_ref);
    if names().any(|name| name == ALL) {
        return TenantScope::All;
    }
    TenantScope::Only(names().filter_map(|name| TenantId::parse(name).ok()).collect())
}

/// The tenants in a list; all of them without multitenancy.
pub(crate) fn parse_tenants(
    given: &[String],
    needed: bool,
    multitenancy: bool,
) -> Result<TenantScope, String> {
    if !multitenancy {
        return match given {
            [] => Ok(TenantScope::All),
            _ => Err("it is for some tenants, but multitenancy_enabled is off, so there is only \
                      one: remove `tenants`, or turn on multitenancy_enabled"
                .to_owned()),
        };
    }
    if given.is_empty() && needed {
        return Err("no tenants: list those that it may access, or `\"*\"` for all".to_owned());
    }
    if given.iter().any(|tenant| tenant == ALL) {
        return Ok(TenantScope::All);
    }
    let tenants = given.iter().map(|tenant| TenantId::parse(tenant));
    let tenants = tenants.collect::<Result<BTreeSet<_>, _>>();
    tenants.map(TenantScope::Only).map_err(|error| format!("invalid tenant: {error}"))
}
