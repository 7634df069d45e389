//! Tracks request bodies that are still arriving, and chooses which to evict when memory runs
//! short.
//!
//! A slow or dead sender only harms itself. The first upload to be evicted is the one that has not
//! grown for the longest time, if that is longer than senders usually pause. After that, it is one
//! from the tenant, and within it the connection, with the most bytes.

use std::collections::BTreeMap;
use std::time::Duration;

use clew_model::TenantId;
use clew_net::http_server::ConnectionId;
use futures::channel::oneshot;
use http::Extensions;

/// An upload that has not grown for this long counts as stalled.
const STALL: Duration = Duration::from_secs(1);

/// The sender of an upload.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub(crate) struct UploadSender {
    pub(crate) tenant: TenantId,
    /// `None` for requests that do not come over a socket.
    pub(crate) connection: Option<ConnectionId>,
}

impl UploadSender {
    /// The sender of a request with these extensions.
    pub(crate) fn from_extensions(tenant: &TenantId, extensions: &Extensions) -> UploadSender {
        UploadSender { tenant: tenant.clone(), connection: extensions.get().copied() }
    }
}

/// Identifies an upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct UploadId(u64);

/// Completes when the upload is evicted.
pub(crate) type UploadEviction = oneshot::Receiver<()>;

struct UploadState {
    sender: UploadSender,
    bytes: u64,
    grew_at: Duration,
    evict: oneshot::Sender<()>,
}

/// All uploads in progress.
#[derive(Default)]
pub(crate) struct UploadTracker {
    next: u64,
    /// Oldest first.
    open: BTreeMap<UploadId, UploadState>,
    bytes: u64,
}

impl UploadTracker {
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// The bytes received so far, of all uploads.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Registers a new, empty upload.
    pub(crate) fn begin(
        &mut self,
        sender: UploadSender,
        now: Duration,
    ) -> (UploadId, UploadEviction) {
        let (evict, eviction) = oneshot::channel();
        let id = UploadId(self.next);
        self.next += 1;
        self.open.insert(id, UploadState { sender, bytes: 0, grew_at: now, evict });
        (id, eviction)
    }

    /// Counts more bytes of an upload. Returns false if it was evicted.
    pub(crate) fn grow(&mut self, id: UploadId, bytes: u64, now: Duration) -> bool {
        let Some(upload) = self.open.get_mut(&id) else { return false };
        upload.bytes += bytes;
        upload.grew_at = now;
        self.bytes += bytes;
        true
    }

    /// Removes an upload and returns its size; `None` if it was evicted.
    pub(crate) fn end(&mut self, id: UploadId) -> Option<u64> {
        let upload = self.open.remove(&id)?;
        self.bytes -= upload.bytes;
        Some(upload.bytes)
    }

    /// Evicts the upload that has stalled for the longest time, if there is one.
    pub(crate) fn evict_stalled(&mut self, now: Duration) -> bool {
        let longest = self.open.iter().min_by_key(|(_, upload)| upload.grew_at);
        let stalled = longest.filter(|(_, upload)| now.saturating_sub(upload.grew_at) >= STALL);
        let Some((&id, _)) = stalled else { return false };
        self.evict(id)
    }

    /// Evicts an upload of the sender with the most bytes, counting `more` bytes for the upload
    /// `id`. Returns false if that is the sender of `id` itself.
    pub(crate) fn evict_largest(&mut self, id: UploadId, more: u64) -> bool {
        let Some(own) = self.open.get(&id).map(|upload| upload.sender.clone()) else {
            return false;
        };
        let mut tenants = BTreeMap::from([(&own.tenant, more)]);
        let mut connections = BTreeMap::from([(&own, more)]);
        for UploadState { sender, bytes, .. } in self.open.values() {
            *tenants.entry(&sender.tenant).or_default() += bytes;
            *connections.entry(sender).or_default() += bytes;
        }
        // In a tie, the sender that asks for more loses.
        let heaviest = connections
            .into_iter()
            .max_by_key(|(sender, bytes)| (tenants[&sender.tenant], *bytes, **sender == own));
        let Some(heaviest) = heaviest.map(|(sender, _)| sender).filter(|sender| **sender != own)
        else {
            return false;
        };
        let newest = self.open.iter().rev().find(|(_, upload)| upload.sender == *heaviest);
        let Some((&newest, _)) = newest else { return false };
        self.evict(newest)
    }

    fn evict(&mut self, id: UploadId) -> bool {
        let Some(upload) = self.open.remove(&id) else { return false };
        self.bytes -= upload.bytes;
        // Its request may have ended just now.
        let _ = upload.evict.send(());
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sender(tenant: &str, port: u16) -> UploadSender {
        let connection = Some(ConnectionId(([127, 0, 0, 1], port).into()));
        UploadSender { tenant: TenantId::parse(tenant).unwrap(), connection }
    }

    const NOW: Duration = Duration::from_secs(100);

    /// Bodies of these senders and sizes.
    fn uploads<const N: usize>(
        of: [(&str, u16, u64); N],
    ) -> (UploadTracker, [UploadId; N], [UploadEviction; N]) {
        let mut uploads = UploadTracker::default();
        let begun = of.map(|(tenant, port, bytes)| {
            let (id, eviction) = uploads.begin(sender(tenant, port), NOW);
            assert!(uploads.grow(id, bytes, NOW));
            (id, eviction)
        });
        let ids = begun.each_ref().map(|(id, _)| *id);
        (uploads, ids, begun.map(|(_, eviction)| eviction))
    }

    #[test]
    fn the_body_that_stalls_for_longest_goes_first() {
        let (mut uploads, [a, b, c], mut eviction) =
            uploads([("a", 1, 5), ("a", 2, 50), ("a", 3, 500)]);
        assert!(!uploads.evict_stalled(NOW), "all of them grew just now");
        let later = NOW + STALL;
        assert!(uploads.grow(a, 1, later));
        assert!(uploads.grow(c, 1, NOW + STALL / 2));
        assert!(uploads.evict_stalled(later));
        assert!(!uploads.evict_stalled(later), "the others pause");
        assert_eq!(eviction[1].try_recv(), Ok(Some(())));
        assert_eq!(eviction[0].try_recv(), Ok(None));
        assert_eq!((uploads.len(), uploads.bytes()), (2, 507));
        assert!(!uploads.grow(b, 1, later));
        assert_eq!((uploads.end(b), uploads.end(a)), (None, Some(6)));
    }

    #[test]
    fn the_heaviest_sender_is_evicted_next() {
        let (mut uploads, [small, ..], mut eviction) =
            uploads([("small", 1, 10), ("big", 2, 60), ("big", 3, 30), ("big", 3, 40)]);
        // The heaviest tenant, its heaviest connection, and of that the newest upload.
        assert!(uploads.evict_largest(small, 10));
        assert_eq!(eviction[3].try_recv(), Ok(Some(())));
        assert!(uploads.evict_largest(small, 10));
        assert_eq!(eviction[1].try_recv(), Ok(Some(())));
        // Including the requested bytes, the small tenant is as large as the other.
        assert!(!uploads.evict_largest(small, 20));
        assert_eq!((uploads.len(), uploads.bytes()), (2, 40));
    }
}
