//! The names in the certificate of a client, as `openssl x509 -text` prints them: `DNS:host`,
//! `URI:spiffe://…` and `CN=name`.

use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use webpki::EndEntityCert;
use x509_cert::der::oid::db::rfc4519::COMMON_NAME;
use x509_cert::der::{Reader as _, SliceReader, Tag, Tagged as _};
use x509_cert::name::RelativeDistinguishedName;

/// The types of strings that are ASCII or UTF-8.
const TEXT_TAGS: [Tag; 3] = [Tag::Utf8String, Tag::PrintableString, Tag::Ia5String];

/// A request extension with the names in the verified client certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientNames(pub Arc<[String]>);

impl ClientNames {
    /// Extracts the names; none if the certificate cannot be parsed.
    pub fn from_certificate(certificate: &CertificateDer<'_>) -> ClientNames {
        let Ok(parsed) = EndEntityCert::try_from(certificate) else {
            return ClientNames::default();
        };
        let uris = parsed.valid_uri_names().map(|name| format!("URI:{name}"));
        let hosts =
            parsed.valid_dns_names().map(|name| format!("DNS:{}", name.to_ascii_lowercase()));
        let common = common_name(parsed.subject()).map(|name| format!("CN={name}"));
        ClientNames(uris.chain(hosts).chain(common).collect())
    }
}

/// The common name of a subject. A subject with several is ambiguous, and has none.
fn common_name(subject: &[u8]) -> Option<String> {
    let mut reader = SliceReader::new(subject).ok()?;
    let mut names = Vec::new();
    while !reader.is_finished() {
        let attributes = reader.decode::<RelativeDistinguishedName>().ok()?;
        names.extend(attributes.iter().filter(|attribute| attribute.oid == COMMON_NAME).cloned());
    }
    let [name] = names.as_slice() else { return None };
    let text = std::str::from_utf8(name.value.value()).ok()?;
    TEXT_TAGS.contains(&name.value.tag()).then(|| text.to_owned())
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::pem::PemObject as _;

    use super::*;

    #[test]
    fn a_certificate_has_names() {
        let pem = include_bytes!("../../../tests/certificates/ours-other-name.pem");
        let names = ClientNames::from_certificate(&CertificateDer::from_pem_slice(pem).unwrap());
        assert_eq!(*names.0, ["DNS:example.com", "CN=example.com"]);
        assert_eq!(
            ClientNames::from_certificate(&CertificateDer::from(vec![0x30, 0])),
            ClientNames::default()
        );
    }

    /// A subject of common names, each with the tag of its text.
    fn subject(names: &[(u8, &str)]) -> Vec<u8> {
        let wrap = |tag: u8, inner: Vec<u8>| {
            [vec![tag, u8::try_from(inner.len()).unwrap()], inner].concat()
        };
        let pairs = names.iter().map(|(tag, name)| {
            let value = wrap(*tag, name.as_bytes().to_vec());
            wrap(0x31, wrap(0x30, [wrap(0x06, COMMON_NAME.as_bytes().to_vec()), value].concat()))
        });
        pairs.collect::<Vec<_>>().concat()
    }

    #[test]
    fn only_a_clear_common_name_counts() {
        assert_eq!(common_name(&subject(&[(0x0c, "zoë")])).as_deref(), Some("zoë"));
        assert_eq!(common_name(&subject(&[(0x13, "a"), (0x13, "b")])), None);
        assert_eq!(common_name(&subject(&[(0x1e, "a")])), None);
        assert_eq!(common_name(&[]), None);
        let whole = subject(&[(0x0c, "name")]);
        for end in 1..whole.len() {
            assert_eq!(common_name(&whole[..end]), None);
        }
    }
}
