//! The cut through the log of a shard: which entries are read from its head, and which objects
//! contain the earlier ones.

use std::sync::Arc;

use clew_catalog::{Incarnation, ObjectMeta, ShardId, ShardView};
use clew_engine::decode_ids;
use clew_model::{ErrorKind, TenantId, TraceId};
use clew_proto::query::v1::Cut;
use clew_proto::shard::v1::cut_response::{self, Taken};
use clew_proto::shard::v1::{Behind, CutLease, CutRequest};
use clew_runtime::ServiceError;

use crate::routing::{ShardClient, ShardClients};

/// How many times a shard may report another flush before the query takes a new view.
const BEHIND_MAX: usize = 8;

/// The state of a shard as seen by one query.
#[derive(Debug, Clone)]
pub(crate) struct ShardSnapshot {
    /// The entries to read from the head.
    pub(crate) cut: Cut,
    /// Objects that are not in the view yet, oldest first.
    pub(crate) objects: Vec<Arc<ObjectMeta>>,
    /// The split traces among those entries.
    pub(crate) split_ids: Vec<TraceId>,
}

/// Why there is no cut for a shard.
#[derive(Debug)]
pub(crate) enum ShardSnapshotError {
    /// The leader no longer knows all objects since the view's watermark.
    TooOld,
    /// The shard does not respond.
    Unavailable(ServiceError),
}

impl ShardClients {
    /// Determines which entries of a shard's log a query of `tenant` reads.
    pub(crate) async fn cut(
        &self,
        tenant: &TenantId,
        view: &ShardView,
        lease: CutLease,
    ) -> Result<ShardSnapshot, ShardSnapshotError> {
        let mut objects = Vec::new();
        let mut request = CutRequest {
            tenant: tenant.to_string(),
            shard: view.shard.0,
            incarnation: view.incarnation.0,
            watermark: view.watermark.index,
            lease: Some(lease),
            upto: None,
        };
        for _ in 0..BEHIND_MAX {
            match self.request_cut(&request).await? {
                cut_response::CutResult::Taken(taken) => {
                    return ShardSnapshot::new(&request, &taken, objects);
                }
                cut_response::CutResult::Behind(behind) => {
                    let from = request.watermark;
                    let Some(more) = covering_objects(view.shard, view.incarnation, from, &behind)
                    else {
                        return Err(ShardSnapshotError::TooOld);
                    };
                    objects.extend(more);
                    request.watermark = behind.watermark;
                }
                cut_response::CutResult::TooOld(_) => return Err(ShardSnapshotError::TooOld),
            }
        }
        Err(ShardSnapshotError::TooOld)
    }

    /// Extends a cut back to an earlier watermark. `None` if the leader has dropped those entries.
    pub(crate) async fn cut_from(
        &self,
        tenant: &TenantId,
        Cut { shard, incarnation, upto, .. }: Cut,
        watermark: u64,
    ) -> Option<ShardSnapshot> {
        let (tenant, upto) = (tenant.to_string(), Some(upto));
        let request = CutRequest { tenant, shard, incarnation, watermark, lease: None, upto };
        let cut_response::CutResult::Taken(taken) = self.request_cut(&request).await.ok()? else {
            return None;
        };
        ShardSnapshot::new(&request, &taken, Vec::new()).ok()
    }

    async fn request_cut(
        &self,
        request: &CutRequest,
    ) -> Result<cut_response::CutResult, ShardSnapshotError> {
        let call = |client: ShardClient| client.cut(request.clone());
        match self.call_with_deadline(ShardId(request.shard), call).await {
            Ok(response) => {
                response.cut_result.ok_or_else(|| invalid_response("an empty response"))
            }
            // The log of the shard was recreated since the view was taken.
            Err(error) if error.kind == ErrorKind::Conflict => Err(ShardSnapshotError::TooOld),
            Err(error) => Err(ShardSnapshotError::Unavailable(error)),
        }
    }
}

impl ShardSnapshot {
    fn new(
        &CutRequest { shard, incarnation, watermark, .. }: &CutRequest,
        taken: &Taken,
        objects: Vec<Arc<ObjectMeta>>,
    ) -> Result<ShardSnapshot, ShardSnapshotError> {
        let &Taken { upto, stretch, has_logs, .. } = taken;
        let split_ids =
            decode_ids(&taken.split_ids).map_err(|error| invalid_response(&error.to_string()))?;
        if upto < watermark {
            return Err(invalid_response("a cut that ends before it begins"));
        }
        let cut = Cut { shard, incarnation, watermark, upto, stretch, has_logs, ..Cut::default() };
        Ok(ShardSnapshot { cut, objects, split_ids })
    }
}

/// The objects of `behind` if they cover the log from `from` to its watermark, without gaps or
/// overlaps. Otherwise, it is safer to fetch a new view.
fn covering_objects(
    shard: ShardId,
    incarnation: Incarnation,
    from: u64,
    behind: &Behind,
) -> Option<Vec<Arc<ObjectMeta>>> {
    let mut objects = Vec::with_capacity(behind.objects.len());
    let mut border = from;
    for encoded in &behind.objects {
        let object = ObjectMeta::decode(encoded).ok()?;
        let belongs = object.shard() == shard && object.incarnation() == Some(incarnation);
        if !belongs || object.from != border || object.validate().is_err() {
            return None;
        }
        border = object.through.index;
        objects.push(Arc::new(object));
    }
    (border == behind.watermark && border > from).then_some(objects)
}

fn invalid_response(what: &str) -> ShardSnapshotError {
    let message = format!("invalid response from the shard: {what}");
    ShardSnapshotError::Unavailable(ServiceError::new(ErrorKind::Internal, "shard_answer", message))
}

#[cfg(test)]
mod tests {
    use clew_catalog::{LogPosition, ObjectKey};
    use clew_model::UnixNanos;

    use super::*;

    fn object(shard: u32, incarnation: u64, from: u64, through: u64) -> bytes::Bytes {
        let object = ObjectMeta {
            key: ObjectKey::flush(ShardId(shard), Incarnation(incarnation), through, 1),
            size: 10,
            from,
            through: LogPosition { term: 1, leader: 1, index: through },
            level: 0,
            created_at: UnixNanos(0),
            data_at: UnixNanos(0),
            revision: 0,
            tenants: Vec::new(),
        };
        object.encode().into()
    }

    fn covered(watermark: u64, objects: Vec<bytes::Bytes>) -> Option<usize> {
        let behind = Behind { watermark, objects };
        covering_objects(ShardId(1), Incarnation(2), 10, &behind).map(|objects| objects.len())
    }

    #[test]
    fn objects_that_cover_the_difference_are_taken() {
        assert_eq!(covered(30, vec![object(1, 2, 10, 20), object(1, 2, 20, 30)]), Some(2));
    }

    #[test]
    fn gaps_and_overlaps_make_the_view_too_old() {
        let good = || object(1, 2, 10, 20);
        for (watermark, objects) in [
            (20, vec![]),
            (10, vec![]),
            (30, vec![good()]),
            (30, vec![good(), object(1, 2, 21, 30)]),
            (30, vec![good(), object(1, 2, 19, 30)]),
            (30, vec![object(1, 2, 20, 30), good()]),
            (20, vec![object(0, 2, 10, 20)]),
            (20, vec![object(1, 3, 10, 20)]),
            (20, vec![good(), bytes::Bytes::from_static(b"\xff")]),
        ] {
            assert_eq!(covered(watermark, objects), None);
        }
    }
}
