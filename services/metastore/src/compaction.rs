//! The service for compactors: jobs, garbage, and the liveness of objects in the bucket.
//!
//! The leader plans from its state and proposes the result. If another command has made the plan
//! invalid, the catalog refuses it.

use std::time::Duration;

use bytes::Bytes;
use clew_catalog::{
    AbandonJob, BeginJob, CatalogState, CompactionJob, CompactionOptions, Deletion, DeletionScope,
    DropBlocks, EvidenceKey, FAILURE_WEIGHT_TIMEOUT, FailureCount, InputFailure, JOB_LEASE_MAX,
    JobOutcome, ObjectKey, ObjectLiveness, ObjectMeta, QuarantinedBlock, RequestId, Retention,
    SamplingAges, Timeline,
};
use clew_model::{TenantId, inject_bug};
use clew_proto::metastore::v1 as proto;
use clew_proto::metastore::v1::compaction_service_client::CompactionServiceClient;
use clew_proto::metastore::v1::compaction_service_server::{
    CompactionService, CompactionServiceServer,
};
use tonic::{Request, Response, Status};

use crate::MetastoreError;
use crate::documents::{list_documents, list_slo_records};
use crate::leader::{forwarded, is_forwarded};
use crate::member::Metastore;
use crate::time::TrustedTime;

/// Maximum number of keys in a request or response.
const KEYS_MAX: usize = 10_000;

/// Less uncounted time than this is not reported.
const UNCOUNTED_MIN: Duration = Duration::from_secs(3_600);

/// How often planning is retried after a conflict, before the worker gets no job.
const PLANS_MAX: usize = 4;

impl Metastore {
    /// The service that compactors use.
    pub fn compaction_server(&self) -> CompactionServiceServer<Metastore> {
        let limit = clew_net::rpc::MESSAGE_BYTES_MAX;
        CompactionServiceServer::new(self.clone())
            .max_decoding_message_size(limit)
            .max_encoding_message_size(limit)
    }

    async fn lease(
        &self,
        message: proto::LeaseRequest,
        is_forwarded: bool,
    ) -> Result<proto::LeaseResponse, MetastoreError> {
        let call = |channel| {
            let mut client = CompactionServiceClient::new(channel)
                .max_decoding_message_size(clew_net::rpc::MESSAGE_BYTES_MAX);
            let request = forwarded(message.clone());
            async move { client.lease(request).await }
        };
        if let Some(response) = self.0.forward_to_leader(is_forwarded, call).await? {
            return Ok(response);
        }
        let lease = Duration::from_millis(message.lease_millis).min(JOB_LEASE_MAX);
        let (options, request) = (options(message.options, lease)?, request_id(&message.request)?);
        // A deposed leader must not plan from stale state.
        self.0.group.read_index().await?;
        // The plans need the level to which the metastore is about to raise the catalog.
        if self.inspect(|state| state.feature_level()) < self.0.features.oldest {
            return Ok(proto::LeaseResponse::default());
        }
        let time = self.0.trusted_time();
        let now = &time.timeline;
        self.expire_jobs(&options, now).await?;
        let dropped = self.drop_expired(&options, &time).await?;
        if let Err(error) = self.prune_backups_for_deletions().await {
            tracing::warn!(%error, "a deletion waits for old backups of the catalog to be deleted");
        }
        // Rollup jobs remove expired spans, so they need a trusted clock just like dropping does.
        let rollups = options.rollups.filter(|_| time.is_confirmed);
        let sampling = match time.is_confirmed {
            true => self.inspect(|state| state.sampling_ages(options.sampling)),
            false => SamplingAges::default(),
        };
        let options = CompactionOptions { rollups, sampling, ..options };
        // A worker repeats its request to see how the catalog has changed since its job began.
        let mut leased =
            self.inspect(|state| Some(state.jobs().find(|job| job.request == request)?.job));
        for _ in 0..PLANS_MAX {
            if leased.is_some() {
                break;
            }
            let plan = self.inspect(|state| state.plan_job(&options, now));
            inject_bug!("bug::trust_own_clock", let plan = self.inspect(|state| state.plan_job(&options, time.clocks.own)));
            let Some(plan) = plan else {
                self.0.backlog.record_idle_compactor(self.0.deps.clock.monotonic());
                break;
            };
            let begin = BeginJob {
                inputs: plan.inputs,
                level: plan.level,
                worker: message.worker.clone(),
                request,
                expires_at: self.0.stamp().saturating_add(lease),
            };
            if let JobOutcome::Begun { job } = self.0.propose(begin, true).await? {
                leased = Some(job);
            }
        }
        let spec = self.inspect(|state| state.job_spec(leased?, &options, now));
        let job = spec.map(|spec| Bytes::from(spec.encode())).unwrap_or_default();
        Ok(self.inspect(|state| proto::LeaseResponse {
            job,
            dropped,
            parked: state.failure_counts().filter(|(_, failures)| failures.is_parked()).count()
                as u64,
            live: state.objects().len() as u64,
            dead: state.dead().len() as u64,
            jobs: state.jobs().len() as u64,
            deletions: state.deletions().filter(|d| d.done_at.is_none()).count() as u64,
        }))
    }

    async fn expire_jobs(
        &self,
        options: &CompactionOptions,
        now: &Timeline,
    ) -> Result<(), MetastoreError> {
        let silent: Vec<_> = self.inspect(|state| {
            let expired = state.expired_jobs(options, now);
            state.jobs().filter(|known| expired.contains(&known.job)).cloned().collect()
        });
        for CompactionJob { job, inputs, worker, .. } in silent {
            tracing::warn!(%job, worker, "cancelled a compaction, because its compactor has not \
                                          responded");
            let strike = |object: ObjectKey| InputFailure {
                object,
                count: FAILURE_WEIGHT_TIMEOUT,
                reason: format!("{worker} stopped responding during a compaction"),
            };
            let failures = inputs.into_iter().map(strike).collect();
            self.0.propose(AbandonJob { job, failures }, true).await?;
        }
        Ok(())
    }

    /// Drops expired objects and blocks, and returns their number.
    async fn drop_expired(
        &self,
        options: &CompactionOptions,
        time: &TrustedTime,
    ) -> Result<u64, MetastoreError> {
        let evidence = self.inspect(|state| state.plan_evidence_drops(options, &time.timeline));
        if let Some(evidence) = evidence.filter(|_| time.is_confirmed) {
            self.0.propose(evidence, true).await?;
        }
        let drops = self.inspect(|state| state.plan_drops(options, &time.timeline));
        inject_bug!("bug::trust_own_clock", let drops = self.inspect(|state| state.plan_drops(options, time.clocks.own)));
        self.0.time.record_held_back(self.held_back_by_clock(options, time, drops.as_ref()));
        let Some(drops) = drops.filter(|_| time.is_confirmed) else { return Ok(0) };
        let DropBlocks { objects, blocks } = &drops;
        let count = objects.len() + blocks.len();
        tracing::info!(
            objects = objects.len(),
            blocks = blocks.len(),
            "retention deletes expired data"
        );
        self.0.propose(drops, true).await?;
        Ok(count as u64)
    }

    /// The number of expired objects and blocks that are kept because the clock is unconfirmed.
    fn held_back_by_clock(
        &self,
        options: &CompactionOptions,
        time: &TrustedTime,
        drops: Option<&DropBlocks>,
    ) -> usize {
        let count = |drops: &DropBlocks| drops.objects.len() + drops.blocks.len();
        let due = drops.map_or(0, count);
        let TrustedTime { timeline, clocks, is_confirmed } = time;
        if !is_confirmed {
            // As long as no other clock is known there is nothing to check.
            return if clocks.nodes.is_empty() && clocks.bucket.is_none() { 0 } else { due };
        }
        if timeline.uncounted(clocks.own) < UNCOUNTED_MIN {
            return 0;
        }
        let mut believed = timeline.clone();
        believed.count_until(clocks.own);
        let by_clock = self.inspect(|state| state.plan_drops(options, &believed));
        by_clock.as_ref().map_or(0, count).saturating_sub(due)
    }

    async fn check(
        &self,
        message: proto::CheckRequest,
    ) -> Result<proto::CheckResponse, MetastoreError> {
        if message.objects.len() > KEYS_MAX {
            return Err(MetastoreError::BadRequest(format!("more than {KEYS_MAX} objects")));
        }
        // The bucket was listed before, so anything registered by now was not dead then.
        self.0.read_barrier().await?;
        Ok(self.inspect(|state| {
            let mut response = proto::CheckResponse {
                ahead: state.deletion_blocker().unwrap_or_default(),
                ..proto::CheckResponse::default()
            };
            for name in message.objects {
                let (is_behind, liveness) = if let Ok(key) = ObjectKey::parse(&name) {
                    (state.is_behind(&key), state.liveness(&key))
                } else if let Some(key) = EvidenceKey::parse(&name) {
                    (key.revision > state.revision(), state.evidence_liveness(&key))
                } else {
                    continue;
                };
                match liveness {
                    _ if is_behind => response.ahead = name,
                    // If the restore was a mistake, another one may need the object.
                    ObjectLiveness::Dead if state.retention_pause().is_some() => {}
                    ObjectLiveness::Dead => response.dead.push(name),
                    ObjectLiveness::Registered => response.registered.push(name),
                    ObjectLiveness::MayRegister => {}
                }
            }
            response
        }))
    }

    async fn garbage(
        &self,
        message: proto::GarbageRequest,
    ) -> Result<proto::GarbageResponse, MetastoreError> {
        self.0.read_barrier().await?;
        let max = usize::try_from(message.max).unwrap_or(KEYS_MAX).min(KEYS_MAX);
        let (grace, now) = (Duration::from_nanos(message.grace), self.0.trusted_time().timeline);
        let garbage = self.inspect(|state| state.garbage(grace, &now, max));
        let evidence =
            self.inspect(|state| state.evidence_garbage(grace, &now, max - garbage.len()));
        let evidence = evidence.iter().map(EvidenceKey::to_string);
        let objects = garbage.iter().map(ObjectKey::to_string).chain(evidence).collect();
        Ok(proto::GarbageResponse { objects })
    }

    /// Responds from the current catalog.
    async fn read<T>(
        &self,
        method: &'static str,
        read: impl FnOnce(&CatalogState) -> T,
    ) -> Result<Response<T>, Status> {
        self.read_for(method, Ok(()), |state, ()| read(state)).await
    }

    /// The same with a parsed argument. An invalid one is counted, and waits for no leader.
    async fn read_for<A, T>(
        &self,
        method: &'static str,
        argument: Result<A, MetastoreError>,
        read: impl FnOnce(&CatalogState, A) -> T,
    ) -> Result<Response<T>, Status> {
        let response = async {
            let argument = argument?;
            self.0.read_barrier().await?;
            Ok(self.inspect(|state| read(state, argument)))
        };
        self.instrumented(method, response).await
    }
}

fn parse_tenant(name: &str) -> Result<TenantId, MetastoreError> {
    TenantId::parse(name).map_err(MetastoreError::bad_request)
}

/// An empty name stands for all tenants.
fn parse_tenant_filter(name: &str) -> Result<Option<TenantId>, MetastoreError> {
    (!name.is_empty()).then(|| parse_tenant(name)).transpose()
}

fn quarantined_block(
    quarantine: &QuarantinedBlock,
    object: &ObjectMeta,
) -> proto::QuarantinedBlock {
    let tenants = object.block(&quarantine.tenant).cloned().into_iter().collect();
    let alone = ObjectMeta { tenants, ..object.clone() };
    proto::QuarantinedBlock {
        object: alone.encode().into(),
        reason: quarantine.reason.clone(),
        at_unix_nanos: quarantine.at.0,
    }
}

fn parked_object((key, failures): (&ObjectKey, &FailureCount)) -> proto::ParkedObject {
    proto::ParkedObject {
        object: key.to_string(),
        reason: failures.reason.clone(),
        at_unix_nanos: failures.at.0,
    }
}

fn record(deletion: &Deletion) -> proto::DeletionRecord {
    proto::DeletionRecord {
        id: deletion.id.0,
        tenant: deletion.tenant.to_string(),
        query: deletion.query.clone(),
        whole_tenant: deletion.scope == DeletionScope::Tenant,
        series: matches!(deletion.scope, DeletionScope::Series(_)),
        named: deletion.named,
        at_unix_nanos: deletion.at.0,
        done_unix_nanos: deletion.done_at.map_or(0, |at| at.0),
        traces: deletion.traces,
        spans: deletion.spans,
    }
}

fn options(
    message: Option<proto::CompactionOptions>,
    lease: Duration,
) -> Result<CompactionOptions, MetastoreError> {
    let message = message.ok_or_else(|| MetastoreError::bad_request("options are missing"))?;
    let number = |value: u32| usize::try_from(value).unwrap_or(usize::MAX);
    let span = Duration::from_nanos;
    Ok(CompactionOptions {
        fan_in: number(message.fan_in).max(2),
        input_bytes_max: message.input_bytes_max,
        levels: message.levels,
        window: span(message.window),
        settle: span(message.settle),
        own_object_bytes: message.own_object_bytes,
        retention: Retention {
            age: (message.retention_age > 0).then(|| span(message.retention_age)),
            bytes: (message.retention_bytes > 0).then_some(message.retention_bytes),
        },
        rollups: message.retention_rollups.map(|kept| match kept {
            0 => Duration::MAX,
            kept => span(kept),
        }),
        sampling: sampling_ages(message.sampling)?,
        lease,
        deletion_delay: span(message.deletion_delay),
        grace: span(message.grace),
        horizon: span(message.horizon),
    })
}

fn sampling_ages(messages: Vec<proto::SamplingAges>) -> Result<SamplingAges, MetastoreError> {
    let mut sampling = SamplingAges::default();
    for message in messages {
        let ages = message.ages.into_iter().map(Duration::from_nanos).collect();
        match parse_tenant_filter(&message.tenant)? {
            None => sampling.common = ages,
            Some(tenant) => drop(sampling.own.insert(tenant, ages)),
        }
    }
    Ok(sampling)
}

fn request_id(bytes: &[u8]) -> Result<RequestId, MetastoreError> {
    let id = bytes.try_into().map_err(|_| MetastoreError::bad_request("request id"))?;
    Ok(RequestId(id))
}

#[tonic::async_trait]
impl CompactionService for Metastore {
    async fn lease(
        &self,
        request: Request<proto::LeaseRequest>,
    ) -> Result<Response<proto::LeaseResponse>, Status> {
        let is_forwarded = is_forwarded(request.metadata());
        self.instrumented("lease", Metastore::lease(self, request.into_inner(), is_forwarded)).await
    }

    async fn garbage(
        &self,
        request: Request<proto::GarbageRequest>,
    ) -> Result<Response<proto::GarbageResponse>, Status> {
        self.instrumented("garbage", Metastore::garbage(self, request.into_inner())).await
    }

    async fn check(
        &self,
        request: Request<proto::CheckRequest>,
    ) -> Result<Response<proto::CheckResponse>, Status> {
        self.instrumented("check", Metastore::check(self, request.into_inner())).await
    }

    async fn deletions(
        &self,
        request: Request<proto::DeletionsRequest>,
    ) -> Result<Response<proto::DeletionsResponse>, Status> {
        let tenant = parse_tenant_filter(&request.into_inner().tenant);
        self.read_for("deletions", tenant, |state, tenant| {
            let wanted = state.deletions().rev();
            let wanted = wanted.filter(|d| tenant.as_ref().is_none_or(|t| d.tenant == *t));
            let deletions = wanted.take(KEYS_MAX).map(|deletion| record(deletion)).collect();
            proto::DeletionsResponse { deletions }
        })
        .await
    }

    async fn parked(
        &self,
        _: Request<proto::ParkedRequest>,
    ) -> Result<Response<proto::ParkedResponse>, Status> {
        self.read("parked", |state| {
            let parked = state.failure_counts().filter(|(_, failures)| failures.is_parked());
            proto::ParkedResponse { objects: parked.take(KEYS_MAX).map(parked_object).collect() }
        })
        .await
    }

    async fn tenants(
        &self,
        _: Request<proto::TenantsRequest>,
    ) -> Result<Response<proto::TenantsResponse>, Status> {
        self.read("tenants", |state| {
            let known = state.tenant_settings().take(KEYS_MAX);
            let nanos = |age: Duration| u64::try_from(age.as_nanos()).unwrap_or(u64::MAX);
            let tenants = known.map(|(tenant, settings)| proto::TenantSettings {
                tenant: tenant.to_string(),
                retention_nanos: settings.age.map(nanos),
                retention_bytes: settings.bytes,
            });
            proto::TenantsResponse { tenants: tenants.collect() }
        })
        .await
    }

    async fn incidents(
        &self,
        request: Request<proto::IncidentsRequest>,
    ) -> Result<Response<proto::IncidentsResponse>, Status> {
        let proto::IncidentsRequest { tenant, id, mutes_only } = request.into_inner();
        self.read_for("incidents", parse_tenant_filter(&tenant), |state, tenant| {
            let records: Vec<_> = match &tenant {
                Some(tenant) => state.incidents(tenant).collect(),
                None => state.recent_incidents().collect(),
            };
            let last_deletion = tenant.as_ref().map_or(0, |of| state.last_deletion_revision(of));
            let wanted =
                records.into_iter().filter(|of| !mutes_only && id.is_none_or(|id| id == of.id));
            let incidents = Vec::from_iter(wanted.map(|record| proto::EncodedIncident {
                tenant: record.tenant.to_string(),
                record: Bytes::copy_from_slice(&record.bytes),
            }));
            let mutes = tenant.iter().flat_map(|of| state.mutes(of)).map(str::to_owned).collect();
            proto::IncidentsResponse { incidents, revision: state.revision(), last_deletion, mutes }
        })
        .await
    }

    async fn slos(
        &self,
        request: Request<proto::DocumentsRequest>,
    ) -> Result<Response<proto::DocumentsResponse>, Status> {
        let request = request.into_inner();
        match request.records_of.as_str() {
            "" => {
                let read = |state: &CatalogState, tenant: Option<TenantId>| {
                    list_documents(state, tenant.as_ref(), &request)
                };
                self.read_for("documents", parse_tenant_filter(&request.tenant), read).await
            }
            tenant => self.read_for("slo_records", parse_tenant(tenant), list_slo_records).await,
        }
    }

    async fn sampling(
        &self,
        request: Request<proto::SamplingRequest>,
    ) -> Result<Response<proto::SamplingResponse>, Status> {
        self.read_for("sampling", parse_tenant(&request.into_inner().tenant), |state, tenant| {
            match state.sampling().find(|(known, _)| **known == tenant) {
                Some((_, sampling)) => proto::SamplingResponse {
                    is_set: true,
                    rules: sampling.rules.clone(),
                    bytes_per_day: sampling.bytes_per_day,
                },
                None => proto::SamplingResponse::default(),
            }
        })
        .await
    }

    async fn quarantined(
        &self,
        _: Request<proto::QuarantinedRequest>,
    ) -> Result<Response<proto::QuarantinedResponse>, Status> {
        self.read("quarantined", |state| {
            let known = state.quarantined().take(KEYS_MAX);
            let blocks = known.map(|(quarantine, object)| quarantined_block(quarantine, object));
            proto::QuarantinedResponse { blocks: blocks.collect() }
        })
        .await
    }
}
