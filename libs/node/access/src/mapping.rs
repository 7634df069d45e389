//! Mappings from groups, roles and other claims to permissions and tenants:
//! `[PERMISSIONS] [for TENANTS] when CLAIM = VALUE`.

use std::collections::BTreeSet;

use crate::claims::{JwtClaims, split_list};
use crate::credentials::parse_tenants;
use crate::{Permission, TenantScope};

const SYNTAX: &str =
    "write `PERMISSIONS for TENANTS when CLAIM = VALUE`, such as `read for shop when groups = sre`";

/// What tokens with a certain value in a claim are granted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClaimMapping {
    /// Empty if the mapping only adds tenants to the token.
    pub(crate) rights: BTreeSet<Permission>,
    /// `None` for the tenants that the token has.
    pub(crate) tenants: Option<TenantScope>,
    pub(crate) claim: String,
    value: String,
}

impl ClaimMapping {
    /// # Errors
    /// What is wrong with the text, and how to write it.
    pub(crate) fn parse(text: &str, multitenancy: bool) -> Result<ClaimMapping, String> {
        let (grant, condition) = split_at_keyword(text, "when").ok_or(SYNTAX)?;
        // The value may contain anything, such as `CN=SRE,OU=Groups`.
        let (claim, value) = condition.split_once('=').ok_or(SYNTAX)?;
        let (claim, value) = (claim.trim(), unquote(value.trim_start_matches('=').trim()));
        if claim.is_empty() || claim.contains([' ', '!']) || value.is_empty() {
            return Err(SYNTAX.to_owned());
        }
        let (rights, tenants) = match split_at_keyword(grant, "for") {
            Some((rights, tenants)) => (rights, Some(parse_tenant_list(tenants, multitenancy)?)),
            None => (grant, None),
        };
        let rights = Permission::parse_all(split_list(rights))?;
        if rights.is_empty() && tenants.is_none() {
            return Err(SYNTAX.to_owned());
        }
        Ok(ClaimMapping { rights, tenants, claim: claim.to_owned(), value: value.to_owned() })
    }

    pub(crate) fn matches(&self, claims: &JwtClaims) -> bool {
        claims.contains(&self.claim, &self.value)
    }
}

fn parse_tenant_list(text: &str, multitenancy: bool) -> Result<TenantScope, String> {
    if !multitenancy {
        return Err("remove `for`, or turn on multitenancy_enabled".to_owned());
    }
    let tenants: Vec<String> = split_list(text).map(|id| unquote(id).to_owned()).collect();
    parse_tenants(&tenants, true, multitenancy)
}

/// The text before and after the first word that is `keyword`, in any letter case.
fn split_at_keyword<'a>(text: &'a str, keyword: &str) -> Option<(&'a str, &'a str)> {
    let mut start = 0;
    for word in text.split_inclusive(char::is_whitespace) {
        if word.trim_end().eq_ignore_ascii_case(keyword) {
            return Some((&text[..start], &text[start + word.len()..]));
        }
        start += word.len();
    }
    None
}

fn unquote(text: &str) -> &str {
    let inside = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    inside('"').or_else(|| inside('\'')).unwrap_or(text)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn spellings_mean_the_same() {
        let parse = |text| ClaimMapping::parse(text, true).unwrap();
        let plain = parse("read delete for a b when groups = CN=Ops for a day,OU=x");
        assert_eq!(plain.rights, BTreeSet::from([Permission::Read, Permission::Delete]));
        assert_eq!((&*plain.claim, &*plain.value), ("groups", "CN=Ops for a day,OU=x"));
        for other in [
            "Read, delete FOR a,b WHEN groups=CN=Ops for a day,OU=x",
            " delete,read\tfor 'b', \"a\"  when groups == \"CN=Ops for a day,OU=x\" ",
        ] {
            assert_eq!(parse(other), plain, "{other}");
        }
    }

    #[test]
    fn mistakes_are_explained() {
        for (text, multitenancy, expected) in [
            ("read", true, "PERMISSIONS for TENANTS"),
            ("when groups = a", true, "PERMISSIONS for TENANTS"),
            ("read when groups", true, "PERMISSIONS for TENANTS"),
            ("read when groups =", true, "PERMISSIONS for TENANTS"),
            ("read when groups != a", true, "PERMISSIONS for TENANTS"),
            ("reed when groups = a", true, "unknown permission \"reed\""),
            ("read for when groups = a", true, "no tenants"),
            ("read for a/b when groups = a", true, "invalid tenant"),
            ("read for a when groups = a", false, "multitenancy_enabled"),
        ] {
            let error = ClaimMapping::parse(text, multitenancy).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    proptest! {
        #[test]
        fn no_text_panics(text in "(read|for|when|[ =,'\"\u{a0}é*]|\\PC){0,20}") {
            let _ = ClaimMapping::parse(&text, true);
        }
    }
}
