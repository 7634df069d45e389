//! Builds a backend from settings. Only this module knows each provider's builder.

use std::path::Path;
use std::sync::Arc;

use clew_config::hide_password;
use clew_runtime::Deps;
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::memory::InMemory;
use object_store::{ClientConfigKey, RetryConfig, StaticCredentialProvider};

use crate::backend::StorageBackend;
use crate::config::{BucketConfig, BucketConfigError, BucketUrl, Encryption, is_loopback};
use crate::disk::DiskBackend;
use crate::http_client::StoreConnector;
use crate::remote::RemoteBackend;
use crate::server_time::ServerTime;

const CONNECT_TIMEOUT: &str = "5s";

/// Longer than any timeout of the retry policy, so that the policy decides.
const REQUEST_TIMEOUT: &str = "600s";

/// How a local directory is opened.
pub(crate) type DiskOpenMode = fn(&Path, &Deps) -> Result<DiskBackend, BucketConfigError>;

/// The backend that the settings describe.
pub(crate) fn connect(
    config: &BucketConfig,
    deps: &Deps,
    open_disk: DiskOpenMode,
    time: &ServerTime,
) -> Result<Arc<dyn StorageBackend>, BucketConfigError> {
    config.validate()?;
    let refused = |error: object_store::Error| BucketConfigError::Provider {
        url: config.url.clone(),
        message: error.to_string(),
    };
    Ok(Arc::new(match config.parse_url()? {
        BucketUrl::Disk(root) => return Ok(Arc::new(open_disk(&root, deps)?)),
        BucketUrl::Memory => RemoteBackend::new(Arc::new(InMemory::new())),
        BucketUrl::S3 { bucket, prefix } => {
            let builder = with_encryption(
                s3(config, &bucket)?.with_http_connector(StoreConnector(time.clone())),
                config,
            )
            .map_err(refused)?;
            let get = |key| builder.get_config_value(&key);
            let endpoint =
                get(AmazonS3ConfigKey::S3Endpoint).or_else(|| get(AmazonS3ConfigKey::Endpoint));
            let allow_http = get(AmazonS3ConfigKey::Client(ClientConfigKey::AllowHttp));
            check_endpoint(config, endpoint, allow_http, "AWS_ALLOW_HTTP")?;
            let with_checksums = builder.clone().with_checksum_algorithm(Checksum::SHA256);
            RemoteBackend::over_network(builder.build().map_err(refused)?, &prefix)
                .with_checksum_client(with_checksums.build().map_err(refused)?)
        }
        BucketUrl::Gs { bucket, prefix } => {
            let builder = gs(config, &bucket).with_http_connector(StoreConnector(time.clone()));
            let get = |key| builder.get_config_value(&key);
            let allow_http = get(GoogleConfigKey::Client(ClientConfigKey::AllowHttp));
            check_endpoint(config, get(GoogleConfigKey::BaseUrl), allow_http, "GOOGLE_ALLOW_HTTP")?;
            RemoteBackend::over_network(builder.build().map_err(refused)?, &prefix)
        }
        BucketUrl::Az { container, prefix } => {
            let builder = az(config, &container)?.with_http_connector(StoreConnector(time.clone()));
            let get = |key| builder.get_config_value(&key);
            let allow_http = get(AzureConfigKey::Client(ClientConfigKey::AllowHttp));
            // The client has an address of its own for the emulator.
            let endpoint = get(AzureConfigKey::Endpoint)
                .filter(|_| !is_true(get(AzureConfigKey::UseEmulator)));
            check_endpoint(config, endpoint, allow_http, "AZURE_ALLOW_HTTP")?;
            RemoteBackend::over_network(builder.build().map_err(refused)?, &prefix)
        }
    }))
}

/// Adds the bucket to the host name, as `object_store` expects for virtual-hosted requests.
fn with_bucket_in_host(endpoint: &str, bucket: &str) -> String {
    let Some((scheme, host)) = endpoint.split_once("://") else { return endpoint.to_owned() };
    if host.strip_prefix(bucket).is_some_and(|rest| rest.starts_with('.')) {
        return endpoint.to_owned();
    }
    format!("{scheme}://{bucket}.{host}")
}

fn s3(config: &BucketConfig, bucket: &str) -> Result<AmazonS3Builder, BucketConfigError> {
    use AmazonS3ConfigKey::{AccessKeyId, Endpoint, Region, S3Endpoint, SecretAccessKey, Token};
    let mut builder = AmazonS3Builder::from_env()
        .with_bucket_name(bucket)
        .with_virtual_hosted_style_request(!config.path_style)
        // Not every store supports bulk deletes; Google's S3 interface does not.
        .with_disable_bulk_delete(true)
        .with_retry(no_retries());
    let proxy = builder.get_config_value(&AmazonS3ConfigKey::Client(ClientConfigKey::ProxyUrl));
    for (key, value) in client_options(config, proxy.is_some()) {
        builder = builder.with_config(AmazonS3ConfigKey::Client(key), value);
    }
    if !config.endpoint.is_empty() {
        let endpoint = if config.path_style {
            config.endpoint.clone()
        } else {
            with_bucket_in_host(&config.endpoint, bucket)
        };
        // Set both, or `AWS_ENDPOINT_URL_S3` would override the configured endpoint.
        builder =
            builder.with_config(AmazonS3ConfigKey::S3Endpoint, &endpoint).with_endpoint(endpoint);
    }
    if !config.region.is_empty() {
        builder = builder.with_region(&config.region);
    }
    let token = trimmed(config, "session_token", config.session_token.reveal())?;
    if !config.access_key_id.is_empty() {
        // Replace all credentials: a session token in the environment belongs to another key.
        let credential = AwsCredential {
            key_id: trimmed(config, "access_key_id", &config.access_key_id)?,
            secret_key: trimmed(config, "secret_access_key", config.secret_access_key.reveal())?,
            token: (!token.is_empty()).then_some(token),
        };
        builder = builder.with_credentials(Arc::new(StaticCredentialProvider::new(credential)));
    } else if !token.is_empty() {
        builder = builder.with_token(token);
    }
    for key in [AccessKeyId, SecretAccessKey, Token, Region, Endpoint, S3Endpoint] {
        if let Some(value) = builder.get_config_value(&key) {
            builder = builder.with_config(key, trimmed(config, key.as_ref(), &value)?);
        }
    }
    Ok(builder)
}

/// Adds server-side encryption. KMS settings are sent with writes, a customer's key with every
/// request.
fn with_encryption(
    mut builder: AmazonS3Builder,
    config: &BucketConfig,
) -> Result<AmazonS3Builder, object_store::Error> {
    let kind = match config.sse {
        Encryption::Default => return Ok(builder),
        Encryption::S3 => "AES256",
        Encryption::Kms => "aws:kms",
        Encryption::KmsDsse => "aws:kms:dsse",
        Encryption::Customer => "sse-c",
    };
    let bucket_key = if config.sse_bucket_key { "true" } else { "" };
    let options = [
        ("aws_server_side_encryption", kind),
        ("aws_sse_kms_key_id", config.sse_kms_key_id.as_str()),
        ("aws_sse_bucket_key_enabled", bucket_key),
        ("aws_sse_customer_key_base64", config.sse_customer_key.reveal()),
    ];
    for (option, value) in options.into_iter().filter(|(_, value)| !value.is_empty()) {
        builder = builder.with_config(option.parse::<AmazonS3ConfigKey>()?, value);
    }
    Ok(builder)
}

fn gs(config: &BucketConfig, bucket: &str) -> GoogleCloudStorageBuilder {
    let mut builder =
        GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_retry(no_retries());
    let proxy = builder.get_config_value(&GoogleConfigKey::Client(ClientConfigKey::ProxyUrl));
    for (key, value) in client_options(config, proxy.is_some()) {
        builder = builder.with_config(GoogleConfigKey::Client(key), value);
    }
    if !config.endpoint.is_empty() {
        builder = builder.with_base_url(config.endpoint.trim_end_matches('/'));
    }
    if config.service_account_path.is_empty() {
        builder
    } else {
        builder.with_service_account_path(&config.service_account_path)
    }
}

fn az(config: &BucketConfig, container: &str) -> Result<MicrosoftAzureBuilder, BucketConfigError> {
    use AzureConfigKey::{
        AccessKey, AccountName, AuthorityId, ClientId, ClientSecret, Endpoint, SasKey, Token,
    };
    let mut builder =
        MicrosoftAzureBuilder::from_env().with_container_name(container).with_retry(no_retries());
    let proxy = builder.get_config_value(&AzureConfigKey::Client(ClientConfigKey::ProxyUrl));
    for (key, value) in client_options(config, proxy.is_some()) {
        builder = builder.with_config(AzureConfigKey::Client(key), value);
    }
    if !config.endpoint.is_empty() {
        builder = builder.with_endpoint(config.endpoint.clone());
    }
    if !config.account_name.is_empty() {
        builder = builder.with_account(&config.account_name);
    }
    if !config.account_key.reveal().is_empty() {
        builder = builder.with_access_key(config.account_key.reveal());
    }
    for key in
        [AccountName, AccessKey, SasKey, Token, ClientId, ClientSecret, AuthorityId, Endpoint]
    {
        if let Some(value) = builder.get_config_value(&key) {
            builder = builder.with_config(key, trimmed(config, key.as_ref(), &value)?);
        }
    }
    Ok(builder)
}

/// A setting without the line break that a file or a Secret often ends with. The client panics if it
/// cannot put a value into a header.
fn trimmed(config: &BucketConfig, name: &str, value: &str) -> Result<String, BucketConfigError> {
    let value = value.trim_start_matches('\u{feff}').trim();
    if value.contains(char::is_control) {
        let message = format!("{name} contains a line break or another control character");
        return Err(BucketConfigError::Provider { url: config.url.clone(), message });
    }
    Ok(value.to_owned())
}

/// The options of the HTTP client that Clew decides. All others may come from the environment.
fn client_options(
    config: &BucketConfig,
    has_own_proxy: bool,
) -> impl Iterator<Item = (ClientConfigKey, &'static str)> {
    let timeouts = [
        (ClientConfigKey::ConnectTimeout, CONNECT_TIMEOUT),
        (ClientConfigKey::Timeout, REQUEST_TIMEOUT),
    ];
    let is_http = config.endpoint.starts_with("http://");
    // The client only ignores `HTTP_PROXY` if it has a proxy of its own, so it gets one that
    // excludes every host.
    let no_proxy = [
        (ClientConfigKey::ProxyUrl, "http://localhost"),
        (ClientConfigKey::ProxyExcludes, "*,0.0.0.0/0,::/0"),
    ];
    let is_direct = is_loopback(&config.endpoint) && !has_own_proxy;
    timeouts
        .into_iter()
        .chain(is_http.then_some((ClientConfigKey::AllowHttp, "true")))
        .chain(no_proxy.into_iter().filter(move |_| is_direct))
}

/// Checks an endpoint that may come from the environment. The client would accept it, and then fail
/// every request with "builder error".
fn check_endpoint(
    config: &BucketConfig,
    endpoint: Option<String>,
    allow_http: Option<String>,
    allow_http_variable: &str,
) -> Result<(), BucketConfigError> {
    let Some(endpoint) = endpoint.map(|endpoint| endpoint.to_ascii_lowercase()) else {
        return Ok(());
    };
    let problem = match endpoint.split_once("://") {
        Some(("http", _)) if !is_true(allow_http) => {
            format!("uses plain HTTP: set {allow_http_variable}=true, or bucket.endpoint")
        }
        Some(("http", _)) if config.sse == Encryption::Customer && !is_loopback(&endpoint) => {
            "needs https:// with sse=customer, because every request contains the key".to_owned()
        }
        Some(("http" | "https", _)) => return Ok(()),
        _ => "must begin with http:// or https://".to_owned(),
    };
    let message =
        format!("the endpoint {:?} in the environment {problem}", hide_password(&endpoint));
    Err(BucketConfigError::Provider { url: config.url.clone(), message })
}

/// Whether `object_store` reads the value of an option as true.
fn is_true(value: Option<String>) -> bool {
    value.is_some_and(|value| ["1", "true", "on", "yes", "y"].contains(&&*value.to_lowercase()))
}

/// [`Bucket`](crate::Bucket) retries instead, with its own clock, budget and metrics.
fn no_retries() -> RetryConfig {
    RetryConfig { max_retries: 0, ..RetryConfig::default() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_goes_into_the_host_once() {
        let placed = |endpoint| with_bucket_in_host(endpoint, "traces");
        assert_eq!(placed("https://s3.example:9000"), "https://traces.s3.example:9000");
        assert_eq!(placed("https://traces.s3.example"), "https://traces.s3.example");
        assert_eq!(placed("http://traces2.example"), "http://traces.traces2.example");
    }

    #[test]
    fn cloud_buckets_open_without_being_reached() {
        let deps = Deps::system(1);
        let time = ServerTime::new(&deps.clock);
        let connect = |config: &BucketConfig| connect(config, &deps, DiskBackend::open, &time);
        let s3 = BucketConfig {
            endpoint: "http://127.0.0.1:9".to_owned(),
            access_key_id: "id".to_owned(),
            secret_access_key: "secret".to_owned().into(),
            region: "eu-central-1".to_owned(),
            ..BucketConfig::from_url("s3://traces/prefix")
        };
        assert!(connect(&s3).is_ok());
        let az = BucketConfig {
            account_name: "account".to_owned(),
            account_key: "c2VjcmV0".to_owned().into(),
            ..BucketConfig::from_url("az://traces")
        };
        assert!(connect(&az).is_ok());
        assert!(connect(&BucketConfig::from_url("gs://traces")).is_ok());
        let gs = BucketConfig {
            endpoint: "https://storage-private.p.googleapis.com/".to_owned(),
            ..BucketConfig::from_url("gs://traces")
        };
        assert!(connect(&gs).is_ok());
        let gs = BucketConfig {
            service_account_path: "/nowhere/at/all.json".to_owned(),
            ..BucketConfig::from_url("gs://traces")
        };
        let error = connect(&gs).err().unwrap().to_string();
        assert!(error.starts_with("bucket.url: cannot use gs://traces"), "{error}");
    }
}
