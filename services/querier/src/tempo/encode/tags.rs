//! Responses to requests for tag names and values.

use clew_api::stats::QueryStats;
use clew_api::tags::{ScopeTags, TagNamesV1, TagNamesV2, TagValuesV1, TagValuesV2, TypedValue};
use clew_api::{PartialNotice, Uint64};
use clew_proto::tempopb::{
    MetadataMetrics, SearchTagValuesResponse, SearchTagValuesV2Response, SearchTagsResponse,
    SearchTagsV2Response,
};

/// The names in the scope `intrinsic`, in Tempo's order. Like Tempo, this omits `span:childCount`
/// and the nested set fields.
pub(crate) const INTRINSIC_NAMES: [&str; 25] = [
    "duration",
    "event:name",
    "event:timeSinceStart",
    "instrumentation:name",
    "instrumentation:version",
    "kind",
    "link:spanID",
    "link:traceID",
    "name",
    "rootName",
    "rootServiceName",
    "span:duration",
    "span:id",
    "span:kind",
    "span:name",
    "span:parentID",
    "span:status",
    "span:statusMessage",
    "status",
    "statusMessage",
    "trace:duration",
    "trace:id",
    "trace:rootName",
    "trace:rootService",
    "traceDuration",
];

pub(crate) fn names_v1(found: SearchTagsResponse, partial: PartialNotice) -> TagNamesV1 {
    TagNamesV1 { tag_names: found.tag_names, metrics: query_stats(found.metrics), partial }
}

pub(crate) fn names_v2(found: SearchTagsV2Response, partial: PartialNotice) -> TagNamesV2 {
    let scopes =
        found.scopes.into_iter().map(|scope| ScopeTags { name: scope.name, tags: scope.tags });
    TagNamesV2 { scopes: scopes.collect(), metrics: query_stats(found.metrics), partial }
}

pub(crate) fn values_v1(found: SearchTagValuesResponse, partial: PartialNotice) -> TagValuesV1 {
    TagValuesV1 { tag_values: found.tag_values, metrics: query_stats(found.metrics), partial }
}

pub(crate) fn values_v2(found: SearchTagValuesV2Response, partial: PartialNotice) -> TagValuesV2 {
    let values =
        found.tag_values.into_iter().map(|tag| TypedValue { kind: tag.r#type, value: tag.value });
    TagValuesV2 { tag_values: values.collect(), metrics: query_stats(found.metrics), partial }
}

fn query_stats(metrics: Option<MetadataMetrics>) -> QueryStats {
    let metrics = metrics.unwrap_or_default();
    QueryStats {
        total_blocks: metrics.total_blocks,
        completed_jobs: metrics.completed_jobs,
        total_jobs: metrics.total_jobs,
        inspected_bytes: Uint64(metrics.inspected_bytes),
        total_block_bytes: Uint64(metrics.total_block_bytes),
        backend_reads: Uint64(metrics.backend_reads),
        backend_bytes: Uint64(metrics.backend_bytes),
        ..QueryStats::default()
    }
}

#[cfg(test)]
mod tests {
    use clew_proto::tempopb::{SearchTagsV2Scope, TagValue};

    use super::*;

    #[test]
    fn tag_responses_are_encoded_as_in_tempo() {
        let text = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
        let metrics = Some(MetadataMetrics { inspected_bytes: 7, ..MetadataMetrics::default() });
        let response = SearchTagsResponse { tag_names: text(&["a", "b"]), metrics: None };
        assert_eq!(
            serde_json::to_string(&names_v1(response, PartialNotice::default())).unwrap(),
            r#"{"tagNames":["a","b"],"metrics":{}}"#
        );
        let scope = SearchTagsV2Scope { name: "span".to_owned(), tags: text(&["a"]) };
        let response = SearchTagsV2Response { scopes: vec![scope], metrics };
        assert_eq!(
            serde_json::to_string(&names_v2(response, PartialNotice::default())).unwrap(),
            r#"{"scopes":[{"name":"span","tags":["a"]}],"metrics":{"inspectedBytes":"7"}}"#
        );
        let response = SearchTagValuesResponse { tag_values: text(&["x"]), metrics: None };
        assert_eq!(
            serde_json::to_string(&values_v1(response, PartialNotice::new(Some("m".to_owned()))))
                .unwrap(),
            r#"{"tagValues":["x"],"metrics":{},"status":"PARTIAL","message":"m"}"#
        );
        let value = TagValue { r#type: "keyword".to_owned(), value: "error".to_owned() };
        let response = SearchTagValuesV2Response { tag_values: vec![value], metrics: None };
        assert_eq!(
            serde_json::to_string(&values_v2(response, PartialNotice::default())).unwrap(),
            r#"{"tagValues":[{"type":"keyword","value":"error"}],"metrics":{}}"#
        );
    }

    #[test]
    fn the_intrinsics_are_sorted_and_unique() {
        assert!(INTRINSIC_NAMES.windows(2).all(|pair| pair[0] < pair[1]));
    }
}
