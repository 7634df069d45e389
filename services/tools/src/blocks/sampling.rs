//! `clew sampling` on the bucket: tries rules on its newest traces, or explains their decision for one.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::Duration;

use clew_compactor::{RuleEvaluator, SamplingDecision};
use clew_model::trace::TraceSummary;
use clew_model::{TenantId, Trace, TraceId};
use clew_proto::metastore::v1::SamplingRequest;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_runtime::ServiceError;
use clew_runtime::units::HumanDuration;
use clew_sampling::{SamplingRuleSet, TenantSamplingRules, TopSpan};

use super::analyse::ratio;
use super::read::{BlockReader, log_records};
use super::{all_blocks, connect_from_settings, fetch_view, object_error, parse_tenant};
use crate::cli::{SamplingArgs, SamplingCommand, TryRulesArgs};
use crate::metastore::MetastoreConnection;
use crate::sampling::read_rules;
use crate::terminal::escape;

/// Kinds of requests that are listed, those with the most spans first.
const KINDS_SHOWN: usize = 20;

/// The number of sample trace IDs that are shown for kept and for removed traces.
const EXAMPLES: usize = 10;

/// Traces and their spans.
#[derive(Debug, Clone, Copy, Default)]
struct TraceCount {
    traces: u64,
    spans: u64,
}

impl TraceCount {
    fn add(&mut self, trace: &Trace) {
        self.traces += 1;
        self.spans += trace.spans.len() as u64;
    }
}

/// What rules would do to some traces.
struct SamplingPreview {
    /// For each age at which traces are removed.
    evaluators: Vec<(Duration, RuleEvaluator, TraceCount)>,
    all: TraceCount,
    /// By root service and operation and whether there are errors: all traces, and those that stay
    /// at the highest age.
    kinds: BTreeMap<(String, String, bool), (TraceCount, TraceCount)>,
    examples: [Vec<TraceId>; 2],
}

pub(crate) async fn run(sampling: SamplingArgs) -> Result<String, String> {
    let SamplingArgs { member, command } = sampling;
    let (tenant, rules, options, spans_max, only) = match command {
        SamplingCommand::Try(args) => {
            let TryRulesArgs { file, json, spans_max, caller, settings, range, .. } = *args;
            let file = file.filter(|_| !json && !range.is_given()).ok_or(
                "--target, --json and a time range need the query API: add its address, as in \
                 --url http://127.0.0.1:3200",
            )?;
            let rules = SamplingRuleSet::parse(&read_rules(&file)?);
            let rules = rules.map_err(|error| error.to_string())?;
            (caller.tenant, Some(rules), settings, spans_max, None)
        }
        SamplingCommand::Why { trace, tenant, options } => {
            let id = TraceId::parse_padded(&trace).map_err(|error| format!("{trace}: {error}"))?;
            (tenant, None, *options, u64::MAX, Some(id))
        }
    };
    let tenant = match tenant {
        Some(name) => parse_tenant(&name)?,
        None => TenantId::single(),
    };
    let config = options.settings()?;
    let general = config.compactor.rules()?;
    let (bucket, metastore) = connect_from_settings(config, member)?;
    let rules = match rules {
        Some(rules) => Some(rules),
        None => fetch_api_rules(&metastore, &tenant).await?,
    };
    // Warnings about the rules in the settings were printed when those were loaded.
    for warning in rules.iter().flat_map(SamplingRuleSet::warnings) {
        eprintln!("clew: warning: {warning}");
    }
    let rules = rules.unwrap_or(general).for_tenant(&tenant);
    let view = fetch_view(&metastore, Some(tenant.as_str())).await?;
    let mut objects = all_blocks(&view);
    objects.sort_by_key(|(_, object)| std::cmp::Reverse(object.data_at));
    let mut report = SamplingPreview::new(&rules);
    let mut found: Vec<Trace> = Vec::new();
    for (tenant, object) in objects {
        let Some(block_meta) = object.block(&tenant).filter(|block_meta| block_meta.spans > 0)
        else {
            continue;
        };
        if report.all.spans >= spans_max || only.is_some_and(|id| !block_meta.may_hold(&id)) {
            continue;
        }
        let at_object = |error| object_error(object.key, &error);
        let reader = BlockReader::open(&bucket, object.key, block_meta).await.map_err(at_object)?;
        let pages = match &only {
            Some(id) if !reader.block.filter().contains(id) => 0..0,
            Some(id) => reader.block.pages().pages_for_trace(id),
            None => reader.page_numbers(),
        };
        let mut logs = BTreeMap::new();
        if rules.reads_events() && !pages.is_empty() {
            logs = log_records(&bucket, object.key, block_meta).await.map_err(at_object)?;
        }
        let with_logs = |mut trace: Trace| {
            if let Some(carriers) = logs.get(&trace.id) {
                trace.append_logs(carriers);
            }
            trace
        };
        let mut last: Option<Trace> = None;
        for number in pages {
            for trace in reader.page(number).await.map_err(at_object)? {
                match (&only, &mut last) {
                    (Some(id), _) if trace.id == *id => found.push(with_logs(trace)),
                    (Some(_), _) => {}
                    (None, Some(known)) if known.id == trace.id => known.spans.extend(trace.spans),
                    (None, last) => {
                        if let Some(whole) = last.replace(trace) {
                            report.add(&with_logs(whole));
                        }
                    }
                }
            }
        }
        if let Some(whole) = last {
            report.add(&with_logs(whole));
        }
    }
    match only {
        None => Ok(report.text()),
        Some(id) => {
            let trace = Trace::merge(found).filter(|trace| !trace.spans.is_empty());
            let trace = trace.ok_or_else(|| format!("there is no trace {id} in the bucket"))?;
            Ok(explain_decisions(&trace, &rules))
        }
    }
}

/// The rules that were set for a tenant by API, if there are any.
async fn fetch_api_rules(
    metastore: &MetastoreConnection,
    tenant: &TenantId,
) -> Result<Option<SamplingRuleSet>, String> {
    let MetastoreConnection { addr, channel, .. } = metastore;
    let request = SamplingRequest { tenant: tenant.to_string() };
    let known = CompactionServiceClient::new(channel.clone()).sampling(request).await;
    let known =
        known.map_err(|status| format!("{addr}: {}", ServiceError::from(status)))?.into_inner();
    let rules = known.is_set.then(|| SamplingRuleSet::parse(&known.rules)).transpose();
    rules.map_err(|error| format!("{addr}: {error}"))
}

/// The decision for a trace at each age, with the deciding rule.
fn explain_decisions(trace: &Trace, rules: &TenantSamplingRules) -> String {
    let mut text = String::from("FROM AGE\tTRACE\tRULE\n");
    let ages = rules.ages();
    for age in std::iter::once(Duration::ZERO).chain(ages) {
        let (rule, decision) = RuleEvaluator::new(rules, age).evaluate(trace);
        let outcome = match decision {
            SamplingDecision::Keep => "stays",
            SamplingDecision::Drop => "goes",
            SamplingDecision::DependsOnBudget => "may go",
        };
        let rule = rule.as_deref().unwrap_or("-");
        let _ = writeln!(text, "{}\t{outcome}\t{rule}", HumanDuration(age));
        if decision == SamplingDecision::Drop {
            break;
        }
    }
    text
}

impl SamplingPreview {
    fn new(rules: &TenantSamplingRules) -> SamplingPreview {
        let evaluator = |age| (age, RuleEvaluator::new(rules, age), TraceCount::default());
        SamplingPreview {
            evaluators: rules.ages().into_iter().map(evaluator).collect(),
            all: TraceCount::default(),
            kinds: BTreeMap::new(),
            examples: Default::default(),
        }
    }

    fn add(&mut self, trace: &Trace) {
        self.all.add(trace);
        let mut stays = true;
        for (_, evaluator, kept) in &mut self.evaluators {
            stays = evaluator.evaluate(trace).1 != SamplingDecision::Drop;
            if stays {
                kept.add(trace);
            }
        }
        let TraceSummary { root_service, root_name, error_count, .. } = trace.summary();
        let root = root_service.as_deref().zip(root_name.as_deref());
        let top = root.or_else(|| TopSpan::find(trace).map(|top| (top.service, top.name)));
        let (service, name) = top.unwrap_or(("-", "-"));
        let kind = (escape(service), escape(name), error_count > 0);
        let (all, kept) = self.kinds.entry(kind).or_default();
        all.add(trace);
        if stays {
            kept.add(trace);
        }
        let examples = &mut self.examples[usize::from(stays)];
        if examples.len() < EXAMPLES {
            examples.push(trace.id);
        }
    }

    fn text(&self) -> String {
        let TraceCount { traces, spans } = self.all;
        let percent = |part: u64, of: u64| 100.0 * ratio(part, of);
        let mut text = format!("{traces} traces with {spans} spans\n\nFROM AGE\tTRACES\tSPANS\n");
        for (age, _, kept) in &self.evaluators {
            let (traces, spans) = (percent(kept.traces, traces), percent(kept.spans, spans));
            let _ = writeln!(text, "{}\t{traces:.1}%\t{spans:.1}%", HumanDuration(*age));
        }
        text.push_str("\nSERVICE\tOPERATION\tERRORS\tTRACES\tSTAY\n");
        let mut kinds: Vec<_> = self.kinds.iter().collect();
        kinds.sort_by_key(|(_, (all, _))| std::cmp::Reverse(all.spans));
        for ((service, name, errors), (all, kept)) in kinds.into_iter().take(KINDS_SHOWN) {
            let errors = if *errors { "yes" } else { "no" };
            let stay = kept.traces;
            let _ = writeln!(text, "{service}\t{name}\t{errors}\t{}\t{stay}", all.traces);
        }
        for (examples, word) in self.examples.iter().zip(["go", "stay"]) {
            let _ = writeln!(text, "\nExamples of traces that {word}:");
            examples.iter().for_each(|id| text.push_str(&format!("  {id}\n")));
        }
        text
    }
}
