//! However a query is spelled, it finds the same spans, and assembles none that it does not return.

use std::collections::BTreeSet;
use std::sync::Arc;

use clew_engine::QueryLimits;
use clew_model::TraceId;
use clew_proto::query::v1::{MetricsRequest, SearchRequest};
use clew_runtime::Rng;
use clew_test_features::sampled_cases;
use proptest::prelude::*;

use super::counting_source::CountingSource;
use super::filters::{FilterModel, KIND, STATUS, column_filters, quoted};
use super::pipelines::joined_filters;
use super::run;
use super::spans::AttributeValue;
use super::world::{Layout, World, layouts};

/// The same filters in random other words.
pub fn respelled(
    filters: impl Strategy<Value = FilterModel>,
) -> impl Strategy<Value = FilterModel> {
    (filters, any::<u64>()).prop_map(|(filter, seed)| {
        let text = respell(&filter, &Rng::seeded(seed));
        FilterModel::Respelled(Box::new(filter), text)
    })
}

fn pick(mut choices: Vec<String>, rng: &Rng) -> String {
    let at = rng.next_u64() % choices.len() as u64;
    choices.swap_remove(usize::try_from(at).unwrap())
}

fn respell(filter: &FilterModel, rng: &Rng) -> String {
    let mut choices = alternatives(filter, rng);
    choices.push(filter.text());
    let text = pick(choices, rng);
    let padded = vec![
        format!("({text}) && true"),
        format!("1 = 1 && ({text})"),
        format!("false || ({text})"),
        format!("!(!({text}))"),
        format!("({text}) && ({text})"),
        format!("({text}) && name =~ \".*\""),
        format!("({text}) || 2s < 1s"),
    ];
    pick(vec![text, pick(padded, rng)], rng)
}

fn alternatives(filter: &FilterModel, rng: &Rng) -> Vec<String> {
    let reversed = |parts: &[FilterModel], prefix: &str, op: &str| {
        let parts = parts.iter().rev().map(|part| format!("{prefix}({})", respell(part, rng)));
        Vec::from_iter(parts).join(op)
    };
    let mirrored = |op: &'static str| match op {
        "<" => ">",
        ">=" => "<=",
        symmetric => symmetric,
    };
    match filter {
        FilterModel::Test(field, op @ ("=" | "!="), AttributeValue::Text(text)) => {
            let op = if *op == "=" { "=~" } else { "!~" };
            vec![format!("{field} {op} \"{text}\""), format!("{field} {op} \"({text}|{text})\"")]
        }
        FilterModel::Test(field, op, value) => {
            vec![format!("{} {} {field}", quoted(value), mirrored(op))]
        }
        FilterModel::Nil(field, present) => {
            vec![format!("!({field} {} nil)", if *present { "=" } else { "!=" })]
        }
        FilterModel::Status(status) => {
            let status = STATUS[usize::from(*status)];
            let others = STATUS.iter().filter(|other| **other != status);
            let others = Vec::from_iter(others.map(|other| format!("span:status != {other}")));
            vec![format!("!(status != {status})"), others.join(" && ")]
        }
        FilterModel::Kind(kind) => vec![format!("!(kind = {})", KIND[usize::from(*kind)])],
        FilterModel::Duration(op, nanos) => vec![
            format!("{nanos}ns {} span:duration", mirrored(op)),
            format!("!(duration {} {nanos}ns)", if *op == "<" { ">=" } else { "<" }),
            format!("duration + 1ns {op} {}ns", nanos + 1),
        ],
        FilterModel::TraceDuration(nanos) => vec![format!("!(traceDuration <= {nanos}ns)")],
        FilterModel::IsRoot => vec!["nestedSetParent = -1".to_owned()],
        FilterModel::Not(inner) => vec![format!("!({})", respell(inner, rng))],
        FilterModel::And(parts) => {
            vec![reversed(parts, "", " && "), format!("!({})", reversed(parts, "!", " || "))]
        }
        FilterModel::Or(parts) => {
            vec![reversed(parts, "", " || "), format!("!({})", reversed(parts, "!", " && "))]
        }
        FilterModel::Event(..) | FilterModel::Constant(_) | FilterModel::Respelled(..) => {
            Vec::new()
        }
    }
}

/// Only pages have the order of an array's elements, and its boundaries.
fn without_arrays(mut layout: Layout) -> Layout {
    for span in layout.traces.iter_mut().flat_map(|trace| &mut trace.spans) {
        for value in [&mut span.a, &mut span.b] {
            value.take_if(|value| matches!(value, AttributeValue::Texts(_)));
        }
    }
    layout
}

/// A world whose leaves record the traces that they assemble.
async fn counting_world(layout: &Layout) -> (World, Vec<Arc<CountingSource>>) {
    let mut world = World::build(layout, QueryLimits::default()).await;
    let mut counting = Vec::new();
    for source in world.leaves.iter_mut().flatten() {
        let wrapped = CountingSource::new(Arc::clone(source));
        counting.push(Arc::clone(&wrapped));
        *source = wrapped;
    }
    (world, counting)
}

/// The traces that were assembled since the last call, except for those that have to be merged: split
/// ones, and those with a span that was sent twice.
async fn take_assembled(
    layout: &Layout,
    world: &World,
    sources: &[Arc<CountingSource>],
) -> BTreeSet<u8> {
    let split: BTreeSet<TraceId> = world.split().await;
    let assembled = sources.iter().flat_map(|source| std::mem::take(&mut *source.assembled.lock()));
    let whole: BTreeSet<u8> =
        assembled.filter(|id| !split.contains(id)).map(|id| id.0[0]).collect();
    &whole - &layout.traces_with_duplicates()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(sampled_cases(1000)))]

    #[test]
    fn every_spelling_agrees_with_the_model_and_assembles_only_what_it_returns(
        layout in layouts().prop_map(without_arrays),
        pipeline in joined_filters(respelled(column_filters()).boxed()),
    ) {
        let query = pipeline.text();
        let matched = layout.traces.iter().map(|trace| (trace.id, pipeline.spans(trace).len()));
        let expected = BTreeSet::from_iter(matched.filter(|(_, spans)| *spans > 0));
        let search = SearchRequest { query: query.clone(), limit: 100, ..Default::default() };
        let metrics = MetricsRequest {
            query: format!("{query} | count_over_time()"),
            step_nanos: 1000,
            steps: 1,
            series_max: 1,
            as_stored: true,
            split_by_result: true,
            ..MetricsRequest::default()
        };
        run(async {
            let (world, sources) = counting_world(&layout).await;

            let found = world.search(&search).await.unwrap().traces;
            let found = BTreeSet::from_iter(found.iter().map(|trace| {
                let spanset = &trace.metadata.as_ref().unwrap().span_sets[0];
                (trace.trace_id[0], spanset.matched as usize)
            }));
            prop_assert_eq!(&found, &expected, "{}", query);
            let returned = BTreeSet::from_iter(found.iter().map(|(id, _)| *id));
            let assembled = take_assembled(&layout, &world, &sources).await;
            prop_assert!(assembled.is_subset(&returned), "{} assembles {:?}", query, assembled);

            let spans: usize = expected.iter().map(|(_, spans)| spans).sum();
            let series = world.metrics(&metrics).await.unwrap();
            let spans = f64::from(u32::try_from(spans).unwrap());
            prop_assert_eq!(&series[0].values, &[spans], "{}", metrics.query);
            let assembled = take_assembled(&layout, &world, &sources).await;
            prop_assert!(assembled.is_empty(), "{} assembles {:?}", metrics.query, assembled);
            Ok(())
        })?;
    }
}
