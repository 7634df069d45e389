//! `clew block parked` and `clew block unpark`: the objects that compaction skips.

use std::fmt::Write as _;

use clew_catalog::{ObjectKey, Unpark};
use clew_model::UnixNanos;
use clew_model::time::format_rfc3339;
use clew_proto::metastore::v1::{ParkedObject, ParkedRequest};
use serde_json::{Value, json};

use crate::metastore::MetastoreConnection;

async fn parked(metastore: &MetastoreConnection) -> Result<Vec<ParkedObject>, String> {
    let response = metastore.compaction().parked(ParkedRequest {}).await;
    Ok(response.map_err(|status| metastore.with_address(status))?.into_inner().objects)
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
    let count = if objects.is_empty() { 0 } else { metastore.apply(Unpark { objects }).await? };
    Ok(format!("{count} objects unparked\n"))
}
