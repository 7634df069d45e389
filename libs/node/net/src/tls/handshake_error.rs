//! Explains why a connection failed, for the person who has to repair it.

use std::fmt::Write as _;
use std::io;

use rustls::{AlertDescription, CertificateError, Error, InvalidMessage};

/// The reason if the other side does not speak TLS.
pub(crate) const PLAIN_TEXT: &str = "plain_text";

/// Why a handshake failed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FailedHandshake {
    /// The value of the `reason` label in metrics.
    pub(crate) reason: &'static str,
    /// What the other side did.
    pub(crate) text: String,
}

impl FailedHandshake {
    /// Classifies a TLS error; `None` if the connection just closed, as that of a TCP probe does.
    pub(crate) fn from_error(error: &io::Error) -> Option<FailedHandshake> {
        let error = error.get_ref()?.downcast_ref::<Error>()?;
        let refusal = |reason, text: String| Some(FailedHandshake { reason, text });
        match error {
            Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
                refusal(PLAIN_TEXT, "it does not speak TLS".to_owned())
            }
            Error::NoCertificatesPresented => {
                refusal("no_certificate", "it sent no certificate".to_owned())
            }
            Error::InvalidCertificate(error) => {
                let why = describe_certificate_error(error);
                refusal("certificate", format!("invalid certificate: {why}"))
            }
            Error::AlertReceived(alert) => {
                let text = describe_alert(*alert);
                refusal("refused_by_peer", text)
            }
            other => refusal("other", other.to_string()),
        }
    }
}

/// What is wrong with a certificate.
pub(super) fn describe_certificate_error(error: &CertificateError) -> String {
    match error {
        CertificateError::UnknownIssuer | CertificateError::BadSignature => {
            "not signed by a known CA".to_owned()
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => "expired".to_owned(),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            "not valid yet".to_owned()
        }
        CertificateError::NotValidForNameContext { expected, presented } => {
            let mut text = format!("not valid for the name {}", expected.to_str());
            if !presented.is_empty() {
                // Writing into a string does not fail.
                let _ = write!(text, ", only for {}", presented.join(", "));
            }
            text
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => {
            "not valid for this purpose: its extended key usage must include both server and \
             client, or be absent"
                .to_owned()
        }
        other => other.to_string(),
    }
}

fn describe_alert(alert: AlertDescription) -> String {
    match alert {
        AlertDescription::CertificateRequired => {
            "it requires a certificate, but got none".to_owned()
        }
        AlertDescription::UnknownCA => "it does not know the CA of our certificate".to_owned(),
        AlertDescription::CertificateExpired => "our certificate has expired".to_owned(),
        AlertDescription::BadCertificate
        | AlertDescription::UnsupportedCertificate
        | AlertDescription::CertificateRevoked
        | AlertDescription::CertificateUnknown
        | AlertDescription::AccessDenied => {
            format!("it rejected our certificate ({alert:?})")
        }
        other => format!("it ended the handshake ({other:?})"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn classify(error: Error) -> FailedHandshake {
        FailedHandshake::from_error(&io::Error::new(io::ErrorKind::InvalidData, error)).unwrap()
    }

    #[test]
    fn handshake_errors_are_explained() {
        let plain = classify(Error::InvalidMessage(InvalidMessage::InvalidContentType));
        assert_eq!((plain.reason, &*plain.text), ("plain_text", "it does not speak TLS"));
        let unknown = classify(Error::InvalidCertificate(CertificateError::UnknownIssuer));
        assert_eq!(unknown.reason, "certificate");
        assert!(unknown.text.contains("not signed by a known CA"), "{unknown:?}");
        let refused = classify(Error::AlertReceived(AlertDescription::UnknownCA));
        assert_eq!(refused.reason, "refused_by_peer");
        assert_eq!(
            FailedHandshake::from_error(&io::Error::from(io::ErrorKind::UnexpectedEof)),
            None
        );
    }
}
