//! The encodings of numbers, texts and IDs.

use std::time::Duration;

use clew_model::{TenantId, TraceId, UnixNanos, wire};
use clew_ring::{NodeId, SHARDS_MAX, ShardId};

use super::{MessageFields, MessageWriter, Result, WireField, ensure};
use crate::document::DocumentKind;
use crate::error::CatalogDecodeError;
use crate::evidence::EvidenceKey;
use crate::feature::FeatureLevel;
use crate::ids::{
    ClusterId, DeletionId, DiskId, Incarnation, JobId, LogPosition, ReplicaId, RequestId,
};
use crate::member::{NodeState, RoleSet};
use crate::setting_version::SettingVersion;

impl WireField for u64 {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        wire::put_varint_field(&mut out.bytes, number, *self);
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        found.last(wire::ProtobufField::varint)
    }

    fn is_zero(&self) -> bool {
        *self == 0
    }
}

impl WireField for UnixNanos {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        wire::put_fixed64_field(&mut out.bytes, number, self.0);
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        found.last(wire::ProtobufField::fixed64).map(UnixNanos)
    }

    fn is_zero(&self) -> bool {
        self.0 == 0
    }
}

impl WireField for String {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        wire::put_bytes_field(&mut out.bytes, number, self.as_bytes());
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        found.last(wire::ProtobufField::text).map(str::to_owned)
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }
}

impl WireField for Vec<u8> {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        wire::put_bytes_field(&mut out.bytes, number, self);
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        found.last(wire::ProtobufField::bytes).map(<[u8]>::to_vec)
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }
}

impl WireField for [u8; 16] {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        wire::put_bytes_field(&mut out.bytes, number, self);
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        let bytes = found.last(wire::ProtobufField::bytes)?;
        bytes.try_into().map_err(|_| CatalogDecodeError::Inconsistent { what: "id" })
    }
}

/// One field, with 16 bytes for each ID.
impl WireField for Vec<TraceId> {
    fn put(&self, out: &mut MessageWriter, number: u32) {
        out.nested(number, |out| out.bytes.extend(self.iter().flat_map(|id| id.0)));
    }

    fn get(found: MessageFields<'_>) -> Result<Self> {
        let (ids, rest) = found.last(wire::ProtobufField::bytes)?.as_chunks();
        ensure(rest.is_empty(), "trace ids")?;
        Ok(ids.iter().copied().map(TraceId).collect())
    }

    fn is_zero(&self) -> bool {
        self.is_empty()
    }
}

/// A type that is encoded as a simpler one.
pub(crate) trait WireScalar: Sized {
    type As;

    fn stored(&self) -> Self::As;

    fn from_stored(stored: Self::As) -> Result<Self>;
}

/// Each row has a type, the simpler one, what errors call it, and the conversions to and from the
/// simpler one. The second returns `None` for an impossible value.
macro_rules! stored {
    ($($type:ty as $as:ty, $what:literal, $to:expr, $from:expr;)+) => {$(
        impl WireScalar for $type {
            type As = $as;

            fn stored(&self) -> $as {
                let to: fn(&Self) -> $as = $to;
                to(self)
            }

            fn from_stored(stored: $as) -> Result<Self> {
                let from: fn($as) -> Option<Self> = $from;
                from(stored).ok_or(CatalogDecodeError::Inconsistent { what: $what })
            }
        }

        impl WireField for $type {
            fn put(&self, out: &mut MessageWriter, number: u32) {
                self.stored().put(out, number);
            }

            fn get(found: MessageFields<'_>) -> Result<Self> {
                Self::from_stored(WireField::get(found)?)
            }

            fn is_zero(&self) -> bool {
                self.stored().is_zero()
            }
        }
    )+};
}

stored! {
    u32 as u64, "number", |n| u64::from(*n), |n| n.try_into().ok();
    bool as u64, "flag", |flag| u64::from(*flag), |n| Some(n != 0);
    Duration as u64, "duration",
        |time| time.as_nanos().try_into().unwrap_or(u64::MAX),
        |nanos| Some(Duration::from_nanos(nanos));
    SettingVersion as u64, "version", |version| version.0, |n| Some(SettingVersion(n));
    Incarnation as u64, "incarnation", |id| id.0, |n| Some(Incarnation(n));
    ReplicaId as u64, "replica", |id| id.0, |n| Some(ReplicaId(n));
    JobId as u64, "job", |id| id.0, |n| Some(JobId(n));
    DeletionId as u64, "deletion", |id| id.0, |n| Some(DeletionId(n));
    ShardId as u32, "shard", |id| id.0, |n| (n < SHARDS_MAX).then_some(ShardId(n));
    RoleSet as u32, "roles", |roles| roles.0, |bits| Some(RoleSet(bits));
    ClusterId as [u8; 16], "cluster", |id| id.0, |bytes| Some(ClusterId(bytes));
    DiskId as [u8; 16], "disk", |id| id.0, |bytes| Some(DiskId(bytes));
    RequestId as [u8; 16], "request", |id| id.0, |bytes| Some(RequestId(bytes));
    TenantId as String, "tenant", |id| id.as_str().to_owned(), |name| TenantId::parse(&name).ok();
    NodeId as String, "node", |id| id.as_str().to_owned(), |name| NodeId::parse(&name).ok();
    EvidenceKey as String, "evidence", ToString::to_string, |key| EvidenceKey::parse(&key);
    // Releases before feature levels wrote none.
    FeatureLevel as u32, "feature level",
        |level| level.0,
        |n| Some(FeatureLevel(n).max(FeatureLevel::FIRST));
    NodeState as u32, "node state",
        |state| match state { NodeState::Active => 0, NodeState::Draining => 1 },
        |n| [NodeState::Active, NodeState::Draining].into_iter().find(|state| state.stored() == n);
    DocumentKind as u32, "kind of document", |kind| *kind as u32, DocumentKind::from_number;
    // A missing position is the one before the first entry.
    LogPosition as Option<(u64, u64, u64)>, "log point",
        |point| Some((point.term, point.leader, point.index)),
        |point| {
            let (term, leader, index) = point.unwrap_or_default();
            Some(LogPosition { term, leader, index })
        };
}
