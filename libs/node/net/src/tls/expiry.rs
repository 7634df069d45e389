//! When a certificate expires.

use x509_cert::certificate::{CertificateInner, Raw};
use x509_cert::der::Decode as _;

/// The end of a certificate's validity in Unix seconds, or `None` if `der` is not a certificate.
pub(super) fn not_after(der: &[u8]) -> Option<u64> {
    let certificate = CertificateInner::<Raw>::from_der(der).ok()?;
    Some(certificate.tbs_certificate().validity().not_after.to_unix_duration().as_secs())
}

#[cfg(test)]
mod tests {
    use rustls::pki_types::CertificateDer;
    use rustls::pki_types::pem::PemObject as _;

    use super::*;

    #[test]
    fn damaged_certificates_do_not_panic() {
        let pem = include_bytes!("../../../tests/certificates/ours-2060.pem");
        let mut der = CertificateDer::from_pem_slice(pem).unwrap().to_vec();
        // Behind 2049 times have four digits for the year.
        assert_eq!(not_after(&der), Some(2_840_140_800));
        for at in 0..der.len() {
            assert_eq!(not_after(&der[..at]), None);
        }
        for at in 0..der.len() {
            der[at] ^= 0xff;
            let _ = not_after(&der);
            der[at] ^= 0xff;
        }
    }
}
