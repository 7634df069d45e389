//! `clew block parked` and `clew block unpark`: the objects that compaction skips.

use std::fmt::Write as _;

use clew_catalog::{ObjectKey, Unpark};
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_net::rpc::MESSAGE_BYTES_MAX;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_proto::metastore::v1::{ParkedObject, ParkedRequest};
use clew_runtime::ServiceError;
use serde_json::{Value, json};

use crate::metastore::{MetastoreConnection, apply};

async fn parked(metastore: &MetastoreConnection) -> Result<Vec<ParkedObject>, String> {
    let MetastoreConnection { addr, channel } = metastore;
    let mut client =
        CompactionServiceClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let response = client.parked(ParkedRequest {}).await;
    let response = response.map_err(|status| format!("{addr}: {}", ServiceError::from(status)))?;
    Ok(response.into_inner().objects)
}

/// The parked objects, as text or JSON.
pub(super) async fn list(metastore: &MetastoreConnection, as_json: bool) -> Result<String, String> {
    let objects = parked(metastore).await?;
    if as_json {
        let objects = objects.iter().map(|object| {
            json!({
                "object": object.object,
                "reason": object.reason,
                "parkedUnixNano": object.at_unix_nanos.to_string(),
            })
        });
        return Ok(format!("{:#}\n", Value::Array(objects.collect())));
    }
    let mut text = String::from("OBJECT\tSINCE\tREASON\n");
    for ParkedObject { object, reason, at_unix_nanos } in &objects {
        let since = format_rfc3339(UnixNanos(*at_unix_nanos));
        let _ = writeln!(text, "{object}\t{since}\t{}", reason.replace(['\n', '\t'], " "));
    }
    Ok(text)
}

/// Lets compaction try these objects again, or all parked ones if none is given.
pub(super) async fn unpark(
    metastore: &MetastoreConnection,
    names: Vec<String>,
) -> Result<String, String> {
    let MetastoreConnection { addr, channel } = metastore;
    let parked = parked(metastore).await?;
    let is_parked = |name: &String| parked.iter().any(|object| object.object == *name);
    if let Some(name) = names.iter().find(|name| !is_parked(name)) {
        return Err(format!("{name} is not parked"));
    }
    let selected =
        parked.iter().filter(|object| names.is_empty() || names.contains(&object.object));
    let objects = selected.map(|object| ObjectKey::parse(&object.object));
    let objects: Vec<ObjectKey> =
        objects.collect::<Result<_, _>>().map_err(|error| error.to_string())?;
    let count = match objects.is_empty() {
        true => 0,
        false => {
            let done = apply(channel, Unpark { objects }).await;
            done.map_err(|error| format!("{addr}: {error}"))?
        }
    };
    Ok(format!("{count} objects unparked\n"))
}
