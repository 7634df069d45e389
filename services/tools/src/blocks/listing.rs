//! `clew block list` and `show`: blocks as text and as JSON.

use std::fmt::Write as _;
use std::sync::Arc;

use clew_block::Block;
use clew_catalog::{CatalogView, ObjectMeta, TenantBlock};
use clew_model::TenantId;
use clew_model::time::format_rfc3339;
use serde_json::{Value, json};

pub(super) fn text(view: &CatalogView) -> String {
    let mut text = String::from("OBJECT\tLEVEL\tTENANT\tBYTES\tSPANS\tTRACES\tSPLIT\tFROM\tTO\n");
    for (tenant, object) in all_blocks(view) {
        let Some(block) = object.block(&tenant) else { continue };
        // Writing into a string does not fail.
        let _ = writeln!(
            text,
            "{}\t{}\t{tenant}\t{}\t{}\t{}\t{}\t{}\t{}",
            object.key,
            object.level,
            block.length,
            block.spans,
            block.traces,
            block.splits,
            format_rfc3339(block.min_time),
            format_rfc3339(block.max_time),
        );
    }
    text
}

pub(super) fn json(view: &CatalogView) -> String {
    let blocks = all_blocks(view).into_iter().filter_map(|(tenant, object)| {
        let block = object.block(&tenant)?;
        Some(block_json(&object, block))
    });
    format!("{:#}\n", Value::Array(blocks.collect()))
}

fn block_json(object: &ObjectMeta, block: &TenantBlock) -> Value {
    json!({
        "object": object.key.to_string(),
        "level": object.level,
        "objectBytes": object.size,
        "tenant": block.tenant.as_str(),
        "offset": block.offset,
        "bytes": block.length,
        "spans": block.spans,
        "traces": block.traces,
        "splitTraces": block.splits,
        "logRecords": block.logs.as_ref().map_or(0, |logs| logs.records),
        "startUnixNano": block.min_time.0.to_string(),
        "endUnixNano": block.max_time.0.to_string(),
        "registeredUnixNano": object.created_at.0.to_string(),
    })
}

/// A block with the data in its footer.
pub(super) fn describe(object: &ObjectMeta, block_meta: &TenantBlock, block: &Block) -> Value {
    let footer = block.footer();
    let sections: Vec<Value> = footer
        .sections
        .iter()
        .map(|section| {
            json!({
                "kind": clew_block::SectionKind::name_from_code(section.kind),
                "bytes": section.bytes.end - section.bytes.start,
                "rawBytes": section.raw_length,
            })
        })
        .collect();
    let mut described = block_json(object, block_meta);
    described["formatVersion"] = json!(footer.version as u16);
    described["replaces"] = json!(footer.lineage);
    described["pages"] = json!(block.pages().entries().len());
    described["sections"] = Value::Array(sections);
    described
}

pub(super) fn all_blocks(view: &CatalogView) -> Vec<(TenantId, Arc<ObjectMeta>)> {
    let tenants: Vec<&TenantId> = view.tenants().collect();
    let blocks = tenants.into_iter().flat_map(|tenant| {
        view.blocks(tenant).map(|(object, _)| (tenant.clone(), Arc::clone(object)))
    });
    blocks.collect()
}
