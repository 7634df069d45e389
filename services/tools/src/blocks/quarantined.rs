//! `clew block quarantined` and `clew block lift`: the damaged blocks that queries skip.

use std::fmt::Write as _;

use clew_catalog::{LiftQuarantine, LiftQuarantineOutcome, ObjectKey, ObjectMeta, TenantBlock};
use clew_model::time::format_rfc3339;
use clew_model::{TenantId, UnixNanos};
use clew_proto::metastore::v1::{QuarantinedBlock, QuarantinedRequest};
use serde_json::{Value, json};

use crate::metastore::MetastoreConnection;

/// A quarantined block.
#[derive(Debug, Clone)]
pub(crate) struct QuarantineRow {
    pub(crate) object: ObjectKey,
    /// The size of the object.
    pub(crate) size: u64,
    pub(crate) block: TenantBlock,
    /// Why it was quarantined.
    pub(crate) reason: String,
    /// When it was quarantined.
    pub(crate) at: UnixNanos,
}

/// All quarantined blocks, by tenant.
pub(crate) async fn quarantined(
    metastore: &MetastoreConnection,
) -> Result<Vec<QuarantineRow>, String> {
    let response = metastore.compaction().quarantined(QuarantinedRequest {}).await;
    let blocks = response.map_err(|status| metastore.with_address(status))?.into_inner().blocks;
    let rows: Result<_, String> = blocks.into_iter().map(decode_row).collect();
    rows.map_err(|error| format!("{}: {error}", metastore.addr))
}

fn decode_row(block: QuarantinedBlock) -> Result<QuarantineRow, String> {
    let QuarantinedBlock { object, reason, at_unix_nanos } = block;
    let object = ObjectMeta::decode(&object).map_err(|error| error.to_string())?;
    let (key, size) = (object.key, object.size);
    let block = object.tenants.into_iter().next().ok_or("a block is missing")?;
    Ok(QuarantineRow { object: key, size, block, reason, at: UnixNanos(at_unix_nanos) })
}

/// The quarantined blocks, as text or JSON.
pub(super) async fn list(metastore: &MetastoreConnection, as_json: bool) -> Result<String, String> {
    let blocks = quarantined(metastore).await?;
    if as_json {
        let blocks = blocks.iter().map(|row| {
            json!({
                "object": row.object.to_string(),
                "tenant": row.block.tenant.as_str(),
                "spans": row.block.spans,
                "traces": row.block.traces,
                "startUnixNano": row.block.min_time.0.to_string(),
                "endUnixNano": row.block.max_time.0.to_string(),
                "reason": row.reason,
                "quarantinedUnixNano": row.at.0.to_string(),
            })
        });
        return Ok(format!("{:#}\n", Value::Array(blocks.collect())));
    }
    let mut text = String::from("OBJECT\tTENANT\tSPANS\tFROM\tTO\tSINCE\tREASON\n");
    for QuarantineRow { object, block, reason, at, .. } in &blocks {
        let TenantBlock { tenant, spans, min_time, max_time, .. } = block;
        // Writing into a string does not fail.
        let _ = writeln!(
            text,
            "{object}\t{tenant}\t{spans}\t{}\t{}\t{}\t{}",
            format_rfc3339(*min_time),
            format_rfc3339(*max_time),
            format_rfc3339(*at),
            reason.replace(['\n', '\t'], " "),
        );
    }
    Ok(text)
}

/// Lets queries read the blocks of these objects again, or all quarantined ones if none is given.
pub(super) async fn lift(
    metastore: &MetastoreConnection,
    names: &[String],
    tenant: Option<&TenantId>,
) -> Result<String, String> {
    let mut row = quarantined(metastore).await?;
    row.retain(|row| tenant.is_none_or(|tenant| row.block.tenant == *tenant));
    let is_known = |name: &String| row.iter().any(|row| row.object.to_string() == *name);
    if let Some(name) = names.iter().find(|name| !is_known(name)) {
        return Err(match tenant {
            Some(tenant) => format!("{name} has no quarantined block of tenant {tenant}"),
            None => format!("{name} has no quarantined block"),
        });
    }
    let is_wanted = |row: &&QuarantineRow| {
        names.is_empty() || names.iter().any(|name| row.object.to_string() == *name)
    };
    let mut lifted = 0;
    for row in row.iter().filter(is_wanted) {
        lifted += u64::from(lift_one(metastore, row).await?);
    }
    Ok(format!("released {lifted} blocks\n"))
}

/// Whether the block was still quarantined.
pub(crate) async fn lift_one(
    metastore: &MetastoreConnection,
    row: &QuarantineRow,
) -> Result<bool, String> {
    let (object, tenant) = (row.object, row.block.tenant.clone());
    Ok(metastore.apply(LiftQuarantine { object, tenant }).await? == LiftQuarantineOutcome::Lifted)
}
