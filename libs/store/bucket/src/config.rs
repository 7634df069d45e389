//! The location and credentials of the bucket, validated before anything is opened.

use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use clew_config::{Secret, hide_password};
use clew_runtime::units::HumanDuration;
use serde::{Deserialize, Serialize};

use crate::key;

/// A setting that does not describe a usable bucket. Its text begins with the setting's key.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BucketConfigError {
    /// A value that is not allowed.
    #[error("bucket.{key}: invalid value {value:?}: use {allowed}")]
    Value {
        key: &'static str,
        /// The given value; never a secret.
        value: String,
        allowed: String,
    },
    /// A setting that the provider of the URL does not have.
    #[error("bucket.{key}: only for {providers} URLs, not for {url:?}")]
    OtherProvider {
        key: &'static str,
        /// The schemes that have it.
        providers: &'static str,
        url: String,
    },
    /// A setting that needs another one.
    #[error("bucket.{key}: set {needs} as well")]
    Incomplete {
        key: &'static str,
        /// The missing setting.
        needs: &'static str,
    },
    /// The provider's client library rejects the settings.
    #[error("bucket.url: cannot use {url}: {message}")]
    Provider { url: String, message: String },
}

/// How a store encrypts what is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Encryption {
    /// As configured for the bucket.
    #[default]
    Default,
    /// With keys of S3 (SSE-S3).
    S3,
    /// With a key of KMS (SSE-KMS).
    Kms,
    /// Twice, with a key of KMS (DSSE-KMS).
    KmsDsse,
    /// With a key that is sent with every request (SSE-C).
    Customer,
}

/// The length of a key of [`Encryption::Customer`], in bytes.
const CUSTOMER_KEY_BYTES: usize = 32;

/// The maximum length of a KMS key ID in the KMS API, in bytes.
const KMS_KEY_ID_BYTES_MAX: usize = 2_048;

/// Where the bucket is. Empty texts mean: not given; credentials then come from the provider's
/// usual chain (environment, instance or workload identity).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BucketConfig {
    /// Where the bucket is: a path or `file:///path`, `s3://bucket/prefix`, `gs://bucket/prefix`,
    /// `az://container/prefix`, or `memory://` for tests. Empty: the directory `bucket` in
    /// `data_dir`.
    pub url: String,
    /// `s3`, `gs` and `az`: address of a compatible or private store, as `https://host:port`.
    pub endpoint: String,
    /// `s3`: region of the bucket.
    pub region: String,
    /// `s3`: put the name of the bucket into the path of requests, not into the host name.
    pub path_style: bool,
    /// `s3`: access key ID.
    pub access_key_id: String,
    /// `s3`: secret access key.
    pub secret_access_key: Secret,
    /// `s3`: session token of temporary credentials.
    pub session_token: Secret,
    /// `s3`: server-side encryption of new objects: `default` (as configured for the bucket), `s3`
    /// (SSE-S3), `kms` (SSE-KMS), `kms-dsse` (DSSE-KMS), or `customer` (SSE-C).
    #[serde(deserialize_with = "clew_config::deserialize_keyword")]
    pub sse: Encryption,
    /// `s3` with `kms` or `kms-dsse`: ID, ARN or alias of the key. Empty: the account's default key
    /// for S3.
    pub sse_kms_key_id: String,
    /// `s3` with `kms`: use an S3 bucket key, which needs fewer requests to KMS.
    pub sse_bucket_key: bool,
    /// `s3` with `customer`: the key, 32 bytes in base64. Objects written with another key cannot
    /// be read.
    pub sse_customer_key: Secret,
    /// `gs`: file with the key of the service account.
    pub service_account_path: String,
    /// `az`: name of the storage account.
    pub account_name: String,
    /// `az`: key of the storage account.
    pub account_key: Secret,
    /// `s3`, `gs` and `az`: repeat a read that takes this much longer than its size suggests, and
    /// use the first response. At most one read in ten is repeated. 0: never.
    pub hedge_after: HumanDuration,
}

impl Default for BucketConfig {
    fn default() -> Self {
        BucketConfig {
            url: "memory://".to_owned(),
            endpoint: String::new(),
            region: String::new(),
            path_style: true,
            access_key_id: String::new(),
            secret_access_key: Secret::default(),
            session_token: Secret::default(),
            sse: Encryption::Default,
            sse_kms_key_id: String::new(),
            sse_bucket_key: false,
            sse_customer_key: Secret::default(),
            service_account_path: String::new(),
            account_name: String::new(),
            account_key: Secret::default(),
            hedge_after: HumanDuration::millis(500),
        }
    }
}

/// A parsed bucket URL.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BucketUrl {
    Memory,
    Disk(PathBuf),
    S3 { bucket: String, prefix: String },
    Gs { bucket: String, prefix: String },
    Az { container: String, prefix: String },
}

impl BucketConfig {
    /// Default settings for the bucket at `url`.
    pub fn from_url(url: impl Into<String>) -> BucketConfig {
        BucketConfig { url: url.into(), ..BucketConfig::default() }
    }

    /// Whether the bucket is lost when the process ends.
    pub fn is_in_memory(&self) -> bool {
        self.parse_url() == Ok(BucketUrl::Memory)
    }

    /// Checks the settings without opening anything.
    ///
    /// # Errors
    /// [`BucketConfigError`] names the setting, the value and what is allowed.
    pub fn validate(&self) -> Result<(), BucketConfigError> {
        let parsed = self.parse_url()?;
        let is_s3 = matches!(parsed, BucketUrl::S3 { .. });
        let is_az = matches!(parsed, BucketUrl::Az { .. });
        let is_gs = matches!(parsed, BucketUrl::Gs { .. });
        let is_set = |secret: &Secret| !secret.reveal().is_empty();
        let settings = [
            ("endpoint", !self.endpoint.is_empty(), is_s3 || is_gs || is_az, "s3, gs and az"),
            ("region", !self.region.is_empty(), is_s3, "s3"),
            ("access_key_id", !self.access_key_id.is_empty(), is_s3, "s3"),
            ("secret_access_key", is_set(&self.secret_access_key), is_s3, "s3"),
            ("session_token", is_set(&self.session_token), is_s3, "s3"),
            ("sse", self.sse != Encryption::Default, is_s3, "s3"),
            ("sse_kms_key_id", !self.sse_kms_key_id.is_empty(), is_s3, "s3"),
            ("sse_bucket_key", self.sse_bucket_key, is_s3, "s3"),
            ("sse_customer_key", is_set(&self.sse_customer_key), is_s3, "s3"),
            ("service_account_path", !self.service_account_path.is_empty(), is_gs, "gs"),
            ("account_name", !self.account_name.is_empty(), is_az, "az"),
            ("account_key", is_set(&self.account_key), is_az, "az"),
        ];
        for (key, given, fits, providers) in settings {
            if given && !fits {
                let url = hide_password(&self.url);
                return Err(BucketConfigError::OtherProvider { key, providers, url });
            }
        }
        let is_url = self.endpoint.starts_with("http://") || self.endpoint.starts_with("https://");
        if !self.endpoint.is_empty() && !is_url {
            return Err(BucketConfigError::Value {
                key: "endpoint",
                value: self.endpoint.clone(),
                allowed: "http://host:port or https://host:port".to_owned(),
            });
        }
        let pairs = [
            ("access_key_id", !self.access_key_id.is_empty(), "secret_access_key"),
            ("secret_access_key", is_set(&self.secret_access_key), "access_key_id"),
        ];
        if let [(key, true, needs), (_, false, _)] | [(_, false, _), (key, true, needs)] = pairs {
            return Err(BucketConfigError::Incomplete { key, needs });
        }
        if is_set(&self.account_key) && self.account_name.is_empty() {
            return Err(BucketConfigError::Incomplete {
                key: "account_key",
                needs: "account_name",
            });
        }
        self.validate_encryption()
    }

    fn validate_encryption(&self) -> Result<(), BucketConfigError> {
        let incomplete = |key, needs| Err(BucketConfigError::Incomplete { key, needs });
        let is_kms = matches!(self.sse, Encryption::Kms | Encryption::KmsDsse);
        if !self.sse_kms_key_id.is_empty() && !is_kms {
            return incomplete("sse_kms_key_id", "sse=kms or sse=kms-dsse");
        }
        // The ID is sent in a header.
        let is_id = self.sse_kms_key_id.bytes().all(|byte| byte.is_ascii_graphic());
        if !is_id || self.sse_kms_key_id.len() > KMS_KEY_ID_BYTES_MAX {
            return Err(BucketConfigError::Value {
                key: "sse_kms_key_id",
                value: self.sse_kms_key_id.clone(),
                allowed: "the ID, ARN or alias of a key".to_owned(),
            });
        }
        if self.sse_bucket_key && self.sse != Encryption::Kms {
            return incomplete("sse_bucket_key", "sse=kms");
        }
        let key = self.sse_customer_key.reveal();
        match (self.sse == Encryption::Customer, key.is_empty()) {
            (false, true) => return Ok(()),
            (false, false) => return incomplete("sse_customer_key", "sse=customer"),
            (true, true) => return incomplete("sse", "sse_customer_key"),
            (true, false) => {}
        }
        if BASE64.decode(key).map_or(0, |key| key.len()) != CUSTOMER_KEY_BYTES {
            return Err(BucketConfigError::Value {
                key: "sse_customer_key",
                value: "<secret>".to_owned(),
                allowed: format!("{CUSTOMER_KEY_BYTES} bytes in base64"),
            });
        }
        if self.endpoint.starts_with("http://") && !is_loopback(&self.endpoint) {
            return Err(BucketConfigError::Value {
                key: "endpoint",
                value: self.endpoint.clone(),
                allowed: "https:// with sse=customer, because every request contains the key"
                    .to_owned(),
            });
        }
        Ok(())
    }

    pub(crate) fn parse_url(&self) -> Result<BucketUrl, BucketConfigError> {
        let invalid = |allowed: &str| BucketConfigError::Value {
            key: "url",
            value: hide_password(&self.url),
            allowed: allowed.to_owned(),
        };
        const SCHEMES: &str = "a path, file:///path, s3://bucket/prefix, gs://bucket/prefix, \
                               az://container/prefix or memory://";
        let Some((scheme, rest)) = self.url.split_once("://") else {
            if self.url.is_empty() {
                return Err(invalid(SCHEMES));
            }
            // `s3:/traces` would be a directory named `s3:`.
            let scheme = self.url.split_once([':', '/']).map(|(scheme, _)| scheme);
            return match scheme.and_then(canonical_scheme) {
                Some(scheme) if has_malformed_scheme(&self.url) => Err(invalid(&format!(
                    "{scheme}://bucket/prefix, or ./ before the name of a directory"
                ))),
                _ => Ok(BucketUrl::Disk(PathBuf::from(&self.url))),
            };
        };
        match scheme {
            "memory" if rest.is_empty() => Ok(BucketUrl::Memory),
            "memory" => Err(invalid("memory:// without a path")),
            // Percent escapes would be ambiguous, and a plain path can always be used instead.
            "file" if rest.starts_with('/') && !rest.contains(['%', '?', '#']) => {
                Ok(BucketUrl::Disk(PathBuf::from(rest)))
            }
            "file" => Err(invalid("file:// with an absolute path without %, ? and #")),
            "s3" | "gs" | "az" | "azure" => {
                let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
                let prefix = prefix.trim_end_matches('/').to_owned();
                let in_bucket = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
                if bucket.is_empty() || bucket.len() > 255 || !bucket.chars().all(in_bucket) {
                    return Err(invalid("a bucket name of letters, digits and - _ ."));
                }
                if !prefix.is_empty() && key::check(&prefix).is_err() {
                    return Err(invalid(
                        "a prefix of letters, digits and - _ . = / without dot parts",
                    ));
                }
                let bucket = bucket.to_owned();
                Ok(match scheme {
                    "s3" => BucketUrl::S3 { bucket, prefix },
                    "gs" => BucketUrl::Gs { bucket, prefix },
                    _ => BucketUrl::Az { container: bucket, prefix },
                })
            }
            _ => Err(match canonical_scheme(scheme) {
                Some(known) => invalid(&format!("{known}://{rest}")),
                None => invalid(SCHEMES),
            }),
        }
    }
}

/// Maps the schemes that other programs use for a provider to Clew's.
fn canonical_scheme(name: &str) -> Option<&'static str> {
    match name.to_ascii_lowercase().as_str() {
        "s3" | "s3a" | "s3n" | "aws" => Some("s3"),
        "gs" | "gcs" | "google" => Some("gs"),
        "az" | "azure" | "abs" | "azblob" | "wasb" | "wasbs" => Some("az"),
        "file" => Some("file"),
        _ => None,
    }
}

/// Whether a text without `://` was meant to have it: `s3:/bucket`, `s3:bucket` or `s3//bucket`.
fn has_malformed_scheme(url: &str) -> bool {
    let at = url.find([':', '/']).unwrap_or(url.len());
    url[at..].starts_with(':') || url[at..].starts_with("//")
}

/// Whether an `http://` endpoint is on the loopback interface.
pub(crate) fn is_loopback(endpoint: &str) -> bool {
    let host = endpoint.trim_start_matches("http://");
    ["127.0.0.1", "[::1]", "localhost"].iter().any(|local| {
        host.strip_prefix(local).is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/']))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Why the settings of an S3 bucket are refused after a change.
    fn message(change: impl FnOnce(&mut BucketConfig)) -> String {
        let mut config = BucketConfig::from_url("s3://traces");
        change(&mut config);
        config.validate().unwrap_err().to_string()
    }

    #[test]
    fn urls_are_parsed() {
        let parsed = |url| BucketConfig::from_url(url).parse_url();
        assert_eq!(parsed("memory://"), Ok(BucketUrl::Memory));
        assert_eq!(parsed("data/bucket"), Ok(BucketUrl::Disk("data/bucket".into())));
        assert_eq!(parsed("file:///var/clew"), Ok(BucketUrl::Disk("/var/clew".into())));
        for directory in ["s3", "s3/traces", "./s3:x", "azure", "a:b"] {
            assert_eq!(parsed(directory), Ok(BucketUrl::Disk(directory.into())));
        }
        let (bucket, prefix) = ("traces".to_owned(), "a/b".to_owned());
        assert_eq!(parsed("s3://traces/a/b/"), Ok(BucketUrl::S3 { bucket, prefix }));
        let (bucket, prefix) = ("traces".to_owned(), String::new());
        assert_eq!(parsed("gs://traces"), Ok(BucketUrl::Gs { bucket, prefix }));
        let (container, prefix) = ("traces".to_owned(), String::new());
        assert_eq!(parsed("azure://traces/"), Ok(BucketUrl::Az { container, prefix }));
    }

    #[test]
    fn wrong_settings_are_named_with_what_is_allowed() {
        for (url, part) in [
            ("", "a path, file:///path"),
            ("ftp://x", "s3://bucket/prefix"),
            ("s3://", "a bucket name"),
            ("s3://a b", "a bucket name"),
            ("s3://a/../b", "a prefix"),
            ("file://relative", "an absolute path"),
            ("file:///a%20b", "an absolute path"),
            ("memory://x", "without a path"),
            ("s3:/traces", "s3://bucket/prefix"),
            ("S3:traces", "s3://bucket/prefix"),
            ("s3//traces", "s3://bucket/prefix"),
            ("gcs://traces/a", "gs://traces/a"),
            ("S3://traces", "s3://traces"),
            ("s3://me:secret@traces", "me:<secret>@traces"),
        ] {
            let text = BucketConfig::from_url(url).validate().unwrap_err().to_string();
            assert!(text.contains("bucket.url") && text.contains(part), "{url}: {text}");
        }
        assert_eq!(
            message(|c| c.account_name = "x".to_owned()),
            "bucket.account_name: only for az URLs, not for \"s3://traces\""
        );
        assert_eq!(
            message(|c| c.endpoint = "minio:9000".to_owned()),
            "bucket.endpoint: invalid value \"minio:9000\": use http://host:port or \
             https://host:port"
        );
        assert_eq!(
            message(|c| c.access_key_id = "x".to_owned()),
            "bucket.access_key_id: set secret_access_key as well"
        );
        assert_eq!(
            message(|c| c.secret_access_key = "hush".to_owned().into()),
            "bucket.secret_access_key: set access_key_id as well"
        );
    }

    #[test]
    fn encryption_is_checked() {
        let key = "bucket.sse_customer_key: ";
        assert_eq!(
            message(|c| c.sse_kms_key_id = "alias/clew".to_owned()),
            "bucket.sse_kms_key_id: set sse=kms or sse=kms-dsse as well"
        );
        assert_eq!(
            message(|c| c.sse = Encryption::Customer),
            "bucket.sse: set sse_customer_key as well"
        );
        assert_eq!(
            message(|c| c.sse_customer_key = "hush".to_owned().into()),
            format!("{key}set sse=customer as well")
        );
        let with_key = |c: &mut BucketConfig, key: &str| {
            c.sse = Encryption::Customer;
            c.sse_customer_key = key.to_owned().into();
        };
        for invalid in ["hush", "aHVzaA==", &"A".repeat(44), &"A".repeat(64)] {
            let error = message(|config| with_key(config, invalid));
            assert_eq!(error, format!("{key}invalid value \"<secret>\": use 32 bytes in base64"));
        }
        let mut config = BucketConfig::from_url("s3://traces");
        with_key(&mut config, &BASE64.encode([7; 32]));
        assert_eq!(config.validate(), Ok(()));
        config.endpoint = "http://127.0.0.1:9000".to_owned();
        assert_eq!(config.validate(), Ok(()));
        for open in ["http://minio:9000", "http://127.0.0.1.example.org"] {
            config.endpoint = open.to_owned();
            let error = config.validate().unwrap_err().to_string();
            assert!(error.contains("use https://"), "{error}");
        }
        let mut config =
            BucketConfig { sse: Encryption::Kms, ..BucketConfig::from_url("s3://traces") };
        config.sse_bucket_key = true;
        config.sse_kms_key_id = "arn:aws:kms:eu-central-1:111122223333:key/1234".to_owned();
        assert_eq!(config.validate(), Ok(()));
        config.sse = Encryption::KmsDsse;
        let error = config.validate().unwrap_err().to_string();
        assert_eq!(error, "bucket.sse_bucket_key: set sse=kms as well");
        config.sse_bucket_key = false;
        config.sse_kms_key_id = "a\r\nx-other: header".to_owned();
        assert!(config.validate().unwrap_err().to_string().contains("bucket.sse_kms_key_id"));
        let gs = BucketConfig { sse: Encryption::S3, ..BucketConfig::from_url("gs://traces") };
        let error = gs.validate().unwrap_err().to_string();
        assert_eq!(error, "bucket.sse: only for s3 URLs, not for \"gs://traces\"");
    }

    #[test]
    fn secrets_are_not_printed() {
        let secret_access_key = "hush".to_owned().into();
        let config = BucketConfig { secret_access_key, ..BucketConfig::from_url("s3://traces") };
        assert!(!format!("{config:?}").contains("hush"));
    }
}
