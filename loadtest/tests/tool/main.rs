//! Tests the whole tool against a mock server: a correct server passes, and every injected bug is
//! detected. The mock evaluates queries naively over decoded spans, so a clean verification also
//! shows that the expected results agree with such an evaluation.

#![allow(clippy::unwrap_used, reason = "a test may panic")]

mod server;
mod stored;
mod values;

use std::sync::Arc;
use std::time::Duration;

use clew_loadtest::check::SearchOrder;
use clew_loadtest::measure::RunTotals;
use clew_loadtest::queries::{QueryTimer, RepeatCounts, measure};
use clew_loadtest::send::{RunContext, SendLimit, SendPlan, run};
use clew_loadtest::target::{Compression, OtlpExporter, Protocol, RequestOptions, TempoClient};
use clew_loadtest::verify::{GroundTruth, VerifyOptions, VerifyReport, verify};
use clew_runtime::Deps;
use clew_workload::DataSet;

use crate::server::{ExportBehavior, MockBug, MockServer};

/// The server compares each query with every span, so there are few. Each wave is one request.
const TRACES: u64 = 18;
const WAVE_TRACES: u64 = 2;

struct TestScenario {
    protocol: Protocol,
    compression: Compression,
    tenants: u64,
    behavior: ExportBehavior,
    send_limit: SendLimit,
    traces: u64,
    wave_traces: u64,
}

impl TestScenario {
    fn new(protocol: Protocol) -> TestScenario {
        TestScenario {
            protocol,
            compression: Compression::None,
            tenants: 1,
            behavior: ExportBehavior::Always,
            send_limit: SendLimit::Traces,
            traces: TRACES,
            wave_traces: WAVE_TRACES,
        }
    }

    /// Waves that are large enough for their traces to arrive in several requests.
    fn with_large_waves(self, waves: u64) -> TestScenario {
        TestScenario { traces: 64 * waves, wave_traces: 64, ..self }
    }

    fn data_set(&self) -> DataSet {
        DataSet {
            seed: 7,
            interval_nanos: 5_000_000,
            concurrent_traces: self.wave_traces,
            tenants: self.tenants,
            ..DataSet::reference(self.traces)
        }
    }

    /// Sends everything to a fresh server.
    async fn send(self) -> LoadedMock {
        let deps = Deps::system(2);
        let server = MockServer::start(self.behavior, &deps.tasks).await;
        let request_options = RequestOptions {
            headers: vec![("X-Test".to_owned(), "yes".to_owned())],
            timeout: Duration::from_secs(30),
            tenant_header: self.tenants > 1,
        };
        let clock = deps.clock.clone();
        let url = server.url();
        let otlp = OtlpExporter::new(
            &url,
            self.protocol,
            self.compression,
            2,
            request_options.clone(),
            clock.clone(),
        );
        let tempo = TempoClient::new(&url, request_options, clock).unwrap();
        let plan = SendPlan {
            connections: 2,
            in_flight: 2,
            retry_for: Duration::from_secs(60),
            tenant_header: self.tenants > 1,
            ..SendPlan::new(self.data_set(), self.send_limit)
        };
        let context = RunContext::new(otlp.unwrap(), tempo.clone());
        let stats = Arc::clone(&context.stats);
        let outcome = run(&plan, context, &deps, |_, _| {}).await.unwrap();
        let truth = GroundTruth::new(outcome.ledger, &deps.tasks).await.unwrap();
        LoadedMock { server, truth, tempo, totals: stats.totals(), deps }
    }
}

struct LoadedMock {
    server: MockServer,
    truth: GroundTruth,
    tempo: TempoClient,
    totals: RunTotals,
    deps: Deps,
}

impl LoadedMock {
    async fn verify(&self, order: SearchOrder) -> VerifyReport {
        let verify_options = VerifyOptions { traces: usize::MAX, order };
        verify(&self.truth, &self.tempo, verify_options, |_| {}).await.unwrap()
    }

    async fn assert_clean(&self) {
        let verified = self.verify(SearchOrder::Newest).await;
        assert_eq!(verified.findings.kept, Vec::new());
    }

    /// The subjects that have mismatches when the server has `bug`.
    async fn mismatch_subjects(&self, bug: MockBug) -> Vec<String> {
        self.server.set_bug(bug);
        let verified = self.verify(SearchOrder::Newest).await;
        self.server.set_bug(MockBug::None);
        verified.findings.counts.into_keys().collect()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_correct_server_passes_over_http() {
    let sent = TestScenario {
        compression: Compression::Zstd,
        tenants: 3,
        traces: 48,
        wave_traces: 16,
        ..TestScenario::new(Protocol::Http)
    };
    let sent = sent.send().await;
    assert_eq!(sent.totals.spans_acked, sent.server.span_count());
    assert_eq!((sent.totals.attempts_retried, sent.totals.requests_unknown), (0, 0));
    let verified = sent.verify(SearchOrder::Newest).await;
    assert_eq!(verified.findings.kept, Vec::new());
    assert!(verified.closed);
    assert_eq!(verified.traces, 48);
    assert_eq!(verified.spans, sent.totals.spans_acked);
    assert!(verified.searches.values().sum::<u64>() > 100);
    assert_eq!(verified.searches.len(), sent.truth.classes.len());
    assert_eq!(sent.verify(SearchOrder::Any).await.findings.kept, Vec::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transient_failures_are_retried_over_both_protocols() {
    for protocol in [Protocol::Grpc, Protocol::Http] {
        for behavior in [ExportBehavior::RefusesThird, ExportBehavior::LosesThirdResponse] {
            let sent = TestScenario { behavior, ..TestScenario::new(protocol) }.send().await;
            assert!(sent.totals.attempts_retried > 3, "{:?}", sent.totals);
            assert_eq!(sent.totals.requests_unknown, 0);
            assert_eq!(sent.totals.spans_acked, sent.server.span_count());
            sent.assert_clean().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unacknowledged_spans_are_not_checked() {
    for behavior in [ExportBehavior::RejectsThird, ExportBehavior::BreaksThird] {
        for protocol in [Protocol::Grpc, Protocol::Http] {
            let sent = TestScenario { behavior, ..TestScenario::new(protocol) }.send().await;
            assert!(sent.totals.requests_unknown > 2, "{:?}", sent.totals);
            let verified = sent.verify(SearchOrder::Newest).await;
            assert_eq!(verified.findings.kept, Vec::new());
            assert!(!verified.closed);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trace_may_lack_the_spans_of_one_unacknowledged_request() {
    let scenario = TestScenario::new(Protocol::Grpc).with_large_waves(1);
    let sent = TestScenario { behavior: ExportBehavior::RejectsThird, ..scenario }.send().await;
    assert!(sent.totals.requests_unknown > 0, "{:?}", sent.totals);
    sent.assert_clean().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_span_is_detected() {
    let sent = TestScenario::new(Protocol::Http).send().await;
    assert!(sent.mismatch_subjects(MockBug::LosesSpan).await.contains(&"by id".to_owned()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_run_ends_with_a_whole_wave() {
    let sent =
        TestScenario { send_limit: SendLimit::Spans(100), ..TestScenario::new(Protocol::Grpc) }
            .send()
            .await;
    let data_set = &sent.truth.ledger.data_set;
    assert_eq!(data_set.traces % data_set.concurrent_traces, 0);
    assert!(data_set.traces < TRACES);
    assert!(sent.totals.spans_acked >= 100);
    sent.assert_clean().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn measured_queries_are_checked() {
    // The first wave must have a link to search for.
    let sent = TestScenario { traces: 16, wave_traces: 16, ..TestScenario::new(Protocol::Http) }
        .send()
        .await;
    let run_queries = async || {
        let repeats = RepeatCounts { queries: 2, time: Duration::ZERO };
        let verify_options = VerifyOptions { traces: 10, order: SearchOrder::Newest };
        let timer = QueryTimer { process: None, repeats, clock: &sent.deps.clock };
        measure(&sent.truth, &sent.tempo, timer, verify_options, &[], |_| {}).await.unwrap()
    };
    let (costs, findings) = run_queries().await;
    assert_eq!(findings.kept, Vec::new());
    assert_eq!(costs.len(), 18);
    assert!(costs.iter().all(|cost| cost.latency.count >= 2 && cost.wrong == 0));
    sent.server.set_bug(MockBug::DropsResult);
    let (costs, findings) = run_queries().await;
    assert!(findings.total() > 0);
    assert!(costs.iter().any(|cost| cost.class == "method POST, all" && cost.wrong == 2));
}

mod long {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    #[ignore = "takes long: make test-long"]
    async fn every_injected_bug_is_detected() {
        let sent = TestScenario { tenants: 2, ..TestScenario::new(Protocol::Http) }
            .with_large_waves(2)
            .send()
            .await;
        sent.assert_clean().await;
        let has = |found: &[String], subject: &str| found.iter().any(|s| s == subject);
        for bug in [MockBug::LosesSpan, MockBug::DoublesSpan, MockBug::ChangesSpan] {
            let found = sent.mismatch_subjects(bug).await;
            assert!(has(&found, "by id"), "{bug:?}: {found:?}");
        }
        let found = sent.mismatch_subjects(MockBug::LosesTrace).await;
        assert!(has(&found, "by id") && has(&found, "everything"), "{found:?}");
        for bug in
            [MockBug::SwapsResults, MockBug::RepeatsResult, MockBug::DropsResult, MockBug::Partial]
        {
            let found = sent.mismatch_subjects(bug).await;
            assert!(has(&found, "method POST, all"), "{bug:?}: {found:?}");
            assert!(!has(&found, "by id"), "{bug:?}: {found:?}");
        }
        let found = sent.mismatch_subjects(MockBug::MixesTenants).await;
        assert!(has(&found, "by id, other tenant") && has(&found, "everything"), "{found:?}");
        let found = sent.mismatch_subjects(MockBug::InventsTraces).await;
        assert!(has(&found, "by id, never sent"), "{found:?}");
        let found = sent.mismatch_subjects(MockBug::ForgetsTag).await;
        assert_eq!(found, ["attribute names", "attribute values"]);
        sent.assert_clean().await;
    }
}
