//! Converts the several keys of Tempo's storage section into Clew's bucket settings.

use clew_config::yaml;
use serde_json::{Value, json};

use super::outcome::{KeyOutcome, MigratedSection};

const TRACE: &str = "storage.trace";
const OTHER_LAYOUT: &str = "below a prefix of its own, since Clew's objects differ from Tempo's";

impl MigratedSection {
    fn set(&mut self, key: &str, value: impl Into<Value>) {
        self.settings.push((key.to_owned(), value.into()));
    }

    fn record_mapped(&mut self, path: &str, key: &str, note: &str) {
        let outcome = KeyOutcome::Set { key: key.to_owned(), note: note.to_owned() };
        self.outcomes.push((format!("{TRACE}.{path}"), outcome));
    }

    fn record_skipped(&mut self, path: &str, reason: &str) {
        self.outcomes.push((format!("{TRACE}.{path}"), KeyOutcome::Skipped(reason.to_owned())));
    }

    fn record_secret(&mut self, path: &str, variable: &str) {
        self.record_skipped(path, &format!("secrets are not copied: set {variable}"));
    }
}

/// Converts `storage.trace`.
pub(super) fn migrate_bucket(tempo: &Value) -> MigratedSection {
    let trace = &tempo["storage"]["trace"];
    let mut migrated = MigratedSection::default();
    match trace["backend"].as_str().map(str::to_lowercase).as_deref() {
        Some("s3") => migrate_s3(&trace["s3"], &mut migrated),
        Some("gcs") => migrate_gcs(&trace["gcs"], &mut migrated),
        Some("azure") => migrate_azure(&trace["azure"], &mut migrated),
        Some("local") => {
            migrated.record_skipped(
                "local.path",
                "blocks are kept in data_dir/bucket, unless bucket.url is set",
            );
        }
        _ => return migrated,
    }
    migrated.record_mapped("backend", "bucket.url", "as the scheme of the URL");
    migrated
}

fn bool_field(from: &Value, key: &str) -> Option<bool> {
    string_field(from, key).and_then(yaml::as_bool)
}

fn string_field<'a>(from: &'a Value, key: &str) -> Option<&'a str> {
    from[key].as_str().filter(|text| !text.is_empty())
}

/// Sets the URL to `scheme://bucket/prefix/clew`, a separate prefix beside Tempo's blocks.
fn migrate_url(
    from: &Value,
    provider: &str,
    scheme: &str,
    bucket: &str,
    migrated: &mut MigratedSection,
) {
    let Some(name) = string_field(from, bucket) else { return };
    let prefix =
        string_field(from, "prefix").map(|prefix| format!("/{}", prefix.trim_matches('/')));
    migrated.set("bucket.url", format!("{scheme}://{name}{}/clew", prefix.unwrap_or_default()));
    migrated.record_mapped(&format!("{provider}.{bucket}"), "bucket.url", OTHER_LAYOUT);
    migrated.record_mapped(&format!("{provider}.prefix"), "bucket.url", "");
}

/// The region in a standard AWS endpoint: `s3.eu-central-1.amazonaws.com`,
/// `s3-us-west-2.amazonaws.com` or `s3.dualstack.eu-central-1.amazonaws.com`. `None` for others,
/// such as VPC and FIPS endpoints, which must be kept as they are.
fn region_from_endpoint(endpoint: &str) -> Option<&str> {
    let host = endpoint.strip_suffix(".amazonaws.com")?;
    let region = host.strip_prefix("s3.dualstack.").or(host.strip_prefix("s3."));
    let region = region.or(host.strip_prefix("s3-"))?;
    (region.contains('-') && !region.contains('.') && !region.contains("fips")).then_some(region)
}

fn migrate_s3(from: &Value, migrated: &mut MigratedSection) {
    migrate_url(from, "s3", "s3", "bucket", migrated);
    let endpoint = string_field(from, "endpoint").unwrap_or_default();
    let named = region_from_endpoint(endpoint);
    if named.is_some() || endpoint.is_empty() || endpoint == "s3.amazonaws.com" {
        if let Some(region) = string_field(from, "region").or(named) {
            migrated.set("bucket.region", region);
        }
        migrated.set("bucket.path_style", bool_field(from, "forcepathstyle").unwrap_or(false));
        migrated.record_mapped("s3.endpoint", "bucket.region", "which determines the address");
    } else {
        let scheme = if bool_field(from, "insecure") == Some(true) { "http" } else { "https" };
        migrated.set("bucket.endpoint", format!("{scheme}://{endpoint}"));
        migrated.record_mapped("s3.endpoint", "bucket.endpoint", "");
        if let Some(region) = string_field(from, "region") {
            migrated.set("bucket.region", region);
        }
        if let Some(path_style) = bool_field(from, "forcepathstyle") {
            migrated.set("bucket.path_style", path_style);
        }
    }
    migrate_encryption(&from["sse"], migrated);
    migrated.record_mapped("s3.insecure", "bucket.endpoint", "as http:// or https://");
    migrated.record_mapped("s3.region", "bucket.region", "");
    migrated.record_mapped("s3.forcepathstyle", "bucket.path_style", "");
    migrated.record_secret("s3.access_key", "CLEW_BUCKET_ACCESS_KEY_ID");
    migrated.record_secret("s3.secret_key", "CLEW_BUCKET_SECRET_ACCESS_KEY");
    migrated.record_secret("s3.session_token", "CLEW_BUCKET_SESSION_TOKEN");
}

fn migrate_encryption(sse: &Value, migrated: &mut MigratedSection) {
    let kind = match string_field(sse, "type") {
        Some("SSE-S3") => "s3",
        Some("SSE-KMS") => "kms",
        Some("SSE-C") => {
            migrated.record_skipped("s3.sse.type", "set bucket.sse=customer and its key");
            migrated.record_secret("s3.sse.encryption_key", "CLEW_BUCKET_SSE_CUSTOMER_KEY");
            return;
        }
        _ => return,
    };
    migrated.set("bucket.sse", kind);
    migrated.record_mapped("s3.sse.type", "bucket.sse", "");
    if let Some(key) = string_field(sse, "kms_key_id") {
        migrated.set("bucket.sse_kms_key_id", key);
        migrated.record_mapped("s3.sse.kms_key_id", "bucket.sse_kms_key_id", "");
    }
    migrated.record_skipped("s3.sse.kms_encryption_context", "Clew has no such setting");
}

fn migrate_gcs(from: &Value, migrated: &mut MigratedSection) {
    migrate_url(from, "gcs", "gs", "bucket_name", migrated);
    let endpoint = string_field(from, "endpoint").unwrap_or_default();
    let (scheme, rest) = endpoint.split_once("://").unwrap_or(("https", endpoint));
    // Tempo uses the JSON API below a path, and Clew the XML API at the root.
    let host = rest.split('/').next().unwrap_or_default();
    if !host.is_empty() && host != "storage.googleapis.com" {
        migrated.set("bucket.endpoint", format!("{scheme}://{host}"));
    }
    migrated.record_mapped(
        "gcs.endpoint",
        "bucket.endpoint",
        "only the scheme and host are kept, and nothing is set for storage.googleapis.com",
    );
    migrated.record_skipped(
        "gcs.insecure",
        "for an emulator, use a service account with disable_oauth",
    );
}

fn migrate_azure(from: &Value, migrated: &mut MigratedSection) {
    migrate_url(from, "azure", "az", "container_name", migrated);
    if let Some(account) = string_field(from, "storage_account_name") {
        migrated.set("bucket.account_name", account);
    }
    migrated.record_mapped("azure.storage_account_name", "bucket.account_name", "");
    migrated.record_secret("azure.storage_account_key", "CLEW_BUCKET_ACCOUNT_KEY");
    if let Some(suffix) =
        string_field(from, "endpoint_suffix").filter(|s| *s != "blob.core.windows.net")
    {
        let account = string_field(from, "storage_account_name").unwrap_or_default();
        migrated.set("bucket.endpoint", json!(format!("https://{account}.{suffix}")));
    }
    migrated.record_mapped("azure.endpoint_suffix", "bucket.endpoint", "");
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(trace: Value) -> Vec<(String, Value)> {
        migrate_bucket(&json!({"storage": {"trace": trace}})).settings
    }

    #[test]
    fn each_provider_has_an_address() {
        let s3 = settings(json!({"backend": "s3", "s3": {
            "bucket": "traces", "endpoint": "s3.dualstack.eu-central-1.amazonaws.com"}}));
        assert!(s3.contains(&("bucket.url".to_owned(), json!("s3://traces/clew"))));
        assert!(s3.contains(&("bucket.region".to_owned(), json!("eu-central-1"))));
        let old = settings(json!({"backend": "s3", "s3": {
            "bucket": "traces", "endpoint": "s3-us-west-2.amazonaws.com",
            "sse": {"type": "SSE-KMS", "kms_key_id": "alias/traces"}}}));
        for (key, value) in [
            ("bucket.region", "us-west-2"),
            ("bucket.sse", "kms"),
            ("bucket.sse_kms_key_id", "alias/traces"),
        ] {
            assert!(old.contains(&(key.to_owned(), json!(value))), "{key}: {old:?}");
        }
        for private in
            ["bucket.vpce-1a2b.s3.eu-west-1.vpce.amazonaws.com", "s3-fips.us-east-1.amazonaws.com"]
        {
            let kept = settings(json!({"backend": "s3", "s3": {
                "bucket": "traces", "region": "eu-west-1", "endpoint": private}}));
            assert!(
                kept.contains(&("bucket.endpoint".to_owned(), json!(format!("https://{private}"))))
            );
        }
        let gcs = settings(json!({"backend": "gcs", "gcs": {
            "bucket_name": "traces", "prefix": "/a/"}}));
        assert_eq!(gcs, [("bucket.url".to_owned(), json!("gs://traces/a/clew"))]);
        for (endpoint, expected) in [
            ("https://storage.googleapis.com/storage/v1/", None),
            (
                "https://storage-me.p.googleapis.com/storage/v1/",
                Some("https://storage-me.p.googleapis.com"),
            ),
            ("gcs:4443", Some("https://gcs:4443")),
        ] {
            let gcs = settings(json!({"backend": "gcs", "gcs": {
                "bucket_name": "traces", "endpoint": endpoint}}));
            let found = gcs.iter().find(|(key, _)| key == "bucket.endpoint");
            assert_eq!(found.and_then(|(_, value)| value.as_str()), expected);
        }
        let azure = settings(json!({"backend": "azure", "azure": {
            "container_name": "traces", "storage_account_name": "account"}}));
        assert!(azure.contains(&("bucket.account_name".to_owned(), json!("account"))));
        assert!(settings(json!({"backend": "local", "local": {"path": "/x"}})).is_empty());
        assert!(settings(json!({})).is_empty());
    }
}
